//! The credentials a node keeps, each verified once. Pure: documents and the time come in.

use std::{collections::BTreeMap, sync::Arc};

use pagi_credentials::reputation::{Flow, Standing, Vouch, standings};
use pagi_credentials::{
    Claims, CredentialError, ProofError, StatusList, Verified, list_id, status::PLACES, verify,
};
use pagi_messages::Did;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::credentials::Heard;

/// How long computed standings are cached, in seconds. Vouches lose weight only over days.
const RECKONED_S: u64 = 10;
/// How long computed standings are cached for frequent callers, in seconds.
const GOOD_FOR_S: u64 = 60;
/// How long others' credentials are kept after they expire, in seconds.
const KEPT_ON_S: u64 = 24 * 3600;
/// Maximum number of status lists per issuer that are shared with peers. A well-behaved issuer needs only one,
/// because each new list covers the previous one.
const MAX_LISTS: usize = 4;
/// One issuer may fill at most `1 / SHARE` of the credential store.
const SHARE: usize = 10;
/// Later than the end of any credential, seconds since 1970: the year 9999.
const FAR_S: u64 = 253_402_300_799;

/// A credential as it is kept.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Kept {
    pub document: Value,
    /// Whether a twin of this node issued it.
    pub own: bool,
    /// Whether it is shared with the swarm.
    pub public: bool,
}

#[derive(Debug)]
struct Slot {
    kept: Kept,
    /// Its content, once its signature is verified.
    verified: Option<Verified>,
    /// When it expires, in seconds since 1970. A credential that is never valid counts as expired.
    until_s: Option<u64>,
}

/// The status lists of one issuer. They are decompressed on demand, because a few bytes can expand to a megabyte.
#[derive(Debug, Default)]
struct Lists {
    /// The union of all their revocations, in the format of [`StatusList::encoded`].
    taken: String,
    /// The lists shared with peers. None of them covers another.
    told: Vec<Value>,
}

impl Lists {
    fn taken(&self, issuer: &Did) -> StatusList {
        StatusList::decoded(issuer, &self.taken).unwrap_or_else(|_| StatusList::new(issuer))
    }

    /// The lists shared with peers, decompressed.
    fn told(&self, issuer: &Did) -> impl Iterator<Item = (StatusList, &Value)> {
        self.told.iter().filter_map(move |document| {
            let encoded = document["credentialSubject"]["encodedList"].as_str()?;
            Some((StatusList::decoded(issuer, encoded).ok()?, document))
        })
    }
}

/// Whether a status list has the form that nodes issue. A list with an expiry could cover an honest one, replace
/// it on other nodes, and expire an hour later.
pub fn is_sound(list: &StatusList, document: &Value) -> bool {
    let ends = [&document["validUntil"], &document["proof"]["expires"]];
    list.id == list_id(&list.issuer)
        && list.get(PLACES).is_none()
        && ends.iter().all(|end| end.is_null())
}

/// Everybody's standing.
pub type Reputations = Arc<BTreeMap<Did, Standing>>;

#[derive(Debug)]
struct Reckoned {
    roots: Vec<Did>,
    at_s: u64,
    standings: Reputations,
}

/// The known credentials by id, and the known status lists by issuer.
#[derive(Debug, Default)]
pub struct CredentialStore {
    slots: BTreeMap<String, Slot>,
    lists: BTreeMap<Did, Lists>,
    reckoned: Option<Reckoned>,
}

/// Classifies a notice that failed with `error`. Clocks differ and messages take time, so a notice that is only
/// early or late is not blamed on the peer that forwarded it.
pub fn refused(error: &CredentialError) -> Heard {
    match error {
        CredentialError::NotYetValid { .. }
        | CredentialError::Expired { .. }
        | CredentialError::Proof(ProofError::Expired { .. }) => Heard::Known,
        _ => Heard::Bad(error.to_string()),
    }
}

fn seconds(time: i64) -> u64 {
    u64::try_from(time).unwrap_or(0)
}

impl Slot {
    fn new(kept: Kept, now_s: u64) -> Self {
        let verified = verify(&kept.document, now_s).ok();
        let until_s = match &verified {
            Some(verified) => verified.valid_until_s.map(seconds),
            // It is expired, not yet valid, or corrupt.
            None => match verify(&kept.document, FAR_S) {
                Ok(verified) => verified.valid_until_s.map(seconds),
                Err(CredentialError::Expired { valid_until, .. }) => Some(seconds(valid_until)),
                Err(_) => Some(0),
            },
        };
        Self {
            kept,
            verified,
            until_s,
        }
    }

    /// The credential's content, if it is valid at `now_s`.
    fn at(&mut self, now_s: u64) -> Option<&Verified> {
        if self.until_s.is_some_and(|until| until < now_s) {
            return None;
        }
        // A credential that arrived early may be valid by now, and a proof may expire before its credential.
        if self.verified.is_none() || !self.kept.document["proof"]["expires"].is_null() {
            self.verified = verify(&self.kept.document, now_s).ok();
        }
        self.verified.as_ref().filter(|verified| {
            verified
                .valid_from_s
                .is_none_or(|from| seconds(from) <= now_s)
        })
    }
}

fn status(
    lists: &BTreeMap<Did, Lists>,
    verified: &Verified,
) -> Option<Result<(), CredentialError>> {
    if verified.status.is_none() {
        return Some(Ok(()));
    }
    let taken = lists.get(&verified.issuer)?.taken(&verified.issuer);
    Some(verified.check_status(&taken))
}

impl CredentialStore {
    /// Holds stored credentials and status lists, as [`CredentialStore::stored_with`] gives them.
    pub fn new(
        kept: impl IntoIterator<Item = (String, Kept)>,
        lists: impl IntoIterator<Item = Value>,
        now_s: u64,
    ) -> Self {
        let slots = kept
            .into_iter()
            .map(|(id, kept)| (id, Slot::new(kept, now_s)));
        let mut store = Self {
            slots: slots.collect(),
            ..Self::default()
        };
        for document in lists {
            let issuer = document["issuer"].as_str().map(str::parse::<Did>);
            if let (Some(Ok(issuer)), Some(taken)) = (issuer, document["taken"].as_str()) {
                store.lists.entry(issuer).or_default().taken = taken.to_owned();
            } else if let Ok(list) = StatusList::verify(&document, now_s) {
                store.put_list(list, document);
            }
        }
        store
    }

    /// Inserts or replaces a credential.
    pub fn put(&mut self, id: String, kept: Kept, now_s: u64) {
        self.slots.insert(id, Slot::new(kept, now_s));
        self.reckoned = None;
    }

    /// Removes credentials.
    pub fn remove(&mut self, ids: &[String]) {
        for id in ids {
            self.slots.remove(id);
        }
        self.reckoned = None;
    }

    /// Adds an issuer's status list, replacing the lists it covers. Its revocations are permanent. If the issuer
    /// already has `MAX_LISTS` shared lists, the new one is not shared. Otherwise lists signed with a stolen key
    /// could evict an honest list, and its revocations with it.
    pub fn put_list(&mut self, list: StatusList, document: Value) {
        self.reckoned = None;
        let lists = self.with_list(&list, document);
        self.lists.insert(list.issuer, lists);
    }

    fn with_list(&self, list: &StatusList, document: Value) -> Lists {
        let mut told = self.beside(list);
        if told.len() < MAX_LISTS {
            told.push(document);
        }
        let mut taken = self.taken_by(&list.issuer);
        taken.join(list);
        Lists {
            taken: taken.encoded(),
            told,
        }
    }

    /// The documents to store for the issuer's status lists once `list` is added.
    pub fn stored_with(&self, list: &StatusList, document: Value) -> Vec<Value> {
        let Lists { taken, told } = self.with_list(list, document);
        let taken = json!({"issuer": list.issuer, "taken": taken});
        std::iter::once(taken).chain(told).collect()
    }

    /// Whether exactly this status list is among the shared ones.
    pub fn has_list(&self, document: &Value) -> bool {
        let issuer = document["issuer"].as_str().map(str::parse::<Did>);
        let lists = issuer.and_then(|issuer| self.lists.get(&issuer.ok()?));
        lists.is_some_and(|lists| lists.told.contains(document))
    }

    /// The issuer's shared status lists that `list` does not cover.
    fn beside(&self, list: &StatusList) -> Vec<Value> {
        let lists = self.lists.get(&list.issuer).into_iter();
        lists
            .flat_map(|lists| lists.told(&list.issuer))
            .filter(|(known, _)| !list.covers(known))
            .map(|(_, document)| document.clone())
            .collect()
    }

    /// All known revocations of an issuer.
    fn taken_by(&self, issuer: &Did) -> StatusList {
        let lists = self.lists.get(issuer);
        lists.map_or_else(|| StatusList::new(issuer), |lists| lists.taken(issuer))
    }

    /// Removes an issuer's status lists.
    pub fn remove_lists(&mut self, issuer: &Did) {
        self.lists.remove(issuer);
        self.reckoned = None;
    }

    /// Picks an issuer whose status lists can be evicted: one that has no credential here and is not `needed`.
    /// Returns `None` while there are fewer than `most` issuers of lists.
    pub fn spare_list(&self, most: usize, needed: impl Fn(&Did) -> bool) -> Option<Did> {
        let mut issuers = self.lists.keys().filter(|_| self.lists.len() >= most);
        issuers
            .find(|did| !self.is_issuer(did) && !needed(did))
            .cloned()
    }

    /// The status list indices that an issuer is known to have revoked.
    pub fn revoked_by(&self, issuer: &Did) -> Vec<u64> {
        self.taken_by(issuer).revoked().collect()
    }

    /// Whether `list` adds nothing: a shared list covers it, or it would not be shared and all its revocations
    /// are known.
    pub fn knows(&self, list: &StatusList) -> bool {
        self.lists.get(&list.issuer).is_some_and(|lists| {
            lists
                .told(&list.issuer)
                .any(|(known, _)| known.covers(list))
                || (self.beside(list).len() >= MAX_LISTS && lists.taken(&list.issuer).covers(list))
        })
    }

    /// The status lists of an issuer that are shared with peers.
    pub fn lists_of(&self, issuer: &Did) -> Vec<Value> {
        let lists = self.lists.get(issuer);
        lists.map_or_else(Vec::new, |lists| lists.told.clone())
    }

    /// Checks a credential against its issuer's status lists. Returns `None` if it has a status entry but no list
    /// of its issuer is known.
    pub fn status(&self, verified: &Verified) -> Option<Result<(), CredentialError>> {
        status(&self.lists, verified)
    }

    /// Whether there is room for another received credential of `issuer`, given a capacity of `most`.
    pub fn takes(&self, issuer: &Did, most: usize) -> bool {
        let slots = self.slots.values();
        let theirs = slots.filter(|slot| slot.kept.document["issuer"] == issuer.as_str());
        self.slots.len() < most && theirs.count() < most.div_ceil(SHARE)
    }

    /// A credential.
    pub fn get(&self, id: &str) -> Option<&Kept> {
        self.slots.get(id).map(|slot| &slot.kept)
    }

    /// All credentials, by id.
    pub fn all(&self) -> Vec<(String, Kept)> {
        let all = self.slots.iter();
        all.map(|(id, slot)| (id.clone(), slot.kept.clone()))
            .collect()
    }

    /// Whether `did` issued a credential that is kept.
    pub fn is_issuer(&self, did: &Did) -> bool {
        self.slots
            .values()
            .any(|slot| slot.kept.document["issuer"] == did.as_str())
    }

    /// Whether a credential that is kept is by `did`, or about it.
    pub fn concerns(&self, did: &Did) -> bool {
        self.is_issuer(did)
            || self
                .slots
                .values()
                .any(|slot| slot.kept.document["credentialSubject"]["id"] == did.as_str())
    }

    /// The valid credentials and the status lists to share with peers at `now_s`, at most `limit` of each.
    pub fn public(&mut self, limit: usize, now_s: u64) -> (Vec<String>, Vec<String>) {
        let credentials = self
            .slots
            .values_mut()
            .filter(|slot| slot.kept.public)
            .filter_map(|slot| {
                slot.at(now_s)?;
                Some(&slot.kept.document)
            })
            .take(limit)
            .map(Value::to_string);
        let lists = self.lists.values().flat_map(|lists| &lists.told);
        (
            credentials.collect(),
            lists.take(limit).map(Value::to_string).collect(),
        )
    }

    /// Ids of others' public credentials that expired more than a day ago. Excludes those that a user added for
    /// this node only, and unreadable ones.
    pub fn over(&self, now_s: u64) -> Vec<String> {
        self.slots
            .iter()
            .filter(|(_, slot)| slot.kept.public && !slot.kept.own)
            .filter(|(_, slot)| {
                slot.until_s
                    .is_some_and(|until| until > 0 && until.saturating_add(KEPT_ON_S) < now_s)
            })
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// The cached standings, if they are recent at `now_s` and nothing has changed since.
    pub fn reckoned(&self, now_s: u64) -> Option<Reputations> {
        let reckoned = self.reckoned.as_ref()?;
        (now_s.abs_diff(reckoned.at_s) < GOOD_FOR_S).then(|| reckoned.standings.clone())
    }

    /// Invalidates the cached standings.
    pub fn reckon_anew(&mut self) {
        self.reckoned = None;
    }

    /// Everybody's standing as `roots` see it at `now_s`, at most a few seconds old. `current` maps a DID whose
    /// key was rotated to its successor, which inherits the vouches by and about the old DID. The result has the
    /// standing under both DIDs.
    pub fn standings(
        &mut self,
        roots: Vec<Did>,
        current: impl Fn(&Did) -> Did,
        now_s: u64,
    ) -> Reputations {
        if let Some(reckoned) = &self.reckoned
            && reckoned.roots == roots
            && (reckoned.at_s..reckoned.at_s + RECKONED_S).contains(&now_s)
        {
            return reckoned.standings.clone();
        }
        let lists = &self.lists;
        let mut heirs: BTreeMap<Did, Did> = BTreeMap::new();
        let mut heir = |did: &Did| match heirs.get(did) {
            Some(heir) => heir.clone(),
            None => {
                let heir = current(did);
                heirs.insert(did.clone(), heir.clone());
                heir
            }
        };
        let vouches: Vec<Vouch> = self
            .slots
            .values_mut()
            .filter_map(|slot| slot.at(now_s))
            // A vouch that arrives before its issuer's list counts until the list arrives. Peers send both.
            .filter(|verified| status(lists, verified).is_none_or(|status| status.is_ok()))
            .filter_map(|verified| match &verified.claims {
                Claims::Reputation {
                    reputation_score, ..
                } => Some(Vouch {
                    issuer: heir(&verified.issuer),
                    subject: heir(&verified.subject),
                    score: *reputation_score,
                    issued_s: verified.valid_from_s.map_or(0, seconds),
                    until_s: verified.valid_until_s.map(seconds),
                }),
                _ => None,
            })
            .collect();
        let mut found = standings(&roots, &vouches, &Flow::default(), now_s);
        for (old, heir) in heirs.into_iter().filter(|(old, heir)| old != heir) {
            if let Some(one) = found.get(&heir).cloned() {
                found.insert(old, one);
            }
        }
        let found = Arc::new(found);
        self.reckoned = Some(Reckoned {
            roots,
            at_s: now_s,
            standings: found.clone(),
        });
        found
    }
}

#[cfg(test)]
mod tests;
