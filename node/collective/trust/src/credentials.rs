//! The credentials a node keeps, their revocations, and the resulting reputation.

use std::sync::{Arc, PoisonError};

use pagi_api::{
    ApiError, Thing,
    budget::Kind,
    now_ms, now_text,
    trust::{AddCredential, CredentialView},
};
use pagi_credentials::reputation::Standing;
use pagi_credentials::{
    Claims, CredentialError, StatusEntry, StatusList, Verified, issue, list_id, proof, verify,
};
use pagi_messages::{Did, SigningIdentity, cid_of};
use pagi_store::{AuditRecord, Batch, Store};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use uuid::Uuid;

use crate::{
    credential_store::{CredentialStore, Kept, Reputations, is_sound, refused},
    foreign::ForeignCredentials,
    revocations::Account,
};

/// Number of stored credentials at which no more are accepted from peers.
const MAX_KEPT: usize = 10_000;

/// Maximum number of issuers whose status lists are kept. Issuers with a credential here are never evicted.
const MAX_LISTS: usize = 256;

/// Access to the keys of this node's twins, and to the key rotations of others.
pub trait Keys: Send + Sync {
    /// The key with this DID, where a twin of this node has it or had it.
    ///
    /// # Errors
    /// [`ApiError`] where it cannot be read.
    fn signing(&self, did: &str) -> Result<Option<SigningIdentity>, ApiError>;

    /// The current DID for `did`: itself, or its successor after a key rotation.
    ///
    /// # Errors
    /// [`ApiError`] where the store fails.
    fn current(&self, did: &Did) -> Result<Did, ApiError>;
}

/// Why a credential is not trusted.
#[derive(Debug, thiserror::Error)]
pub enum Doubt {
    /// It is invalid.
    #[error(transparent)]
    Bad(#[from] CredentialError),
    /// It may have been revoked, and this node cannot check that.
    #[error("whether it was revoked is not known: the status list of its issuer {0} was not found")]
    Unchecked(Did),
}

/// The result of receiving a credential or a status list.
#[derive(Debug, PartialEq, Eq)]
pub enum Heard {
    /// It was new and is kept.
    New,
    /// It was known, or something newer is.
    Known,
    /// It is valid, but not relevant to this node.
    Passing,
    /// It is invalid.
    Bad(String),
}

/// The credentials.
pub struct Credentials {
    /// Those whose contexts are not ours.
    pub foreign: ForeignCredentials,
    node: Did,
    store: Store,
    keys: Arc<dyn Keys>,
    /// Held while a status list changes.
    writing: Mutex<()>,
    /// Verified cache of the stored credentials. Behind a lock because it is used from anywhere; never held
    /// across an await.
    known: std::sync::Mutex<Option<CredentialStore>>,
}

fn id_of(document: &Value) -> Result<String, ApiError> {
    let bytes = proof::canonical(document).map_err(|error| ApiError::invalid(error.to_string()))?;
    Ok(cid_of(&bytes).to_string())
}

impl Credentials {
    /// The credentials in `store`. `node` and its twins are the trust roots.
    #[must_use]
    pub fn new(node: Did, store: Store, keys: Arc<dyn Keys>) -> Self {
        Self {
            foreign: ForeignCredentials::new(store.clone()),
            node,
            store,
            keys,
            writing: Mutex::default(),
            known: std::sync::Mutex::default(),
        }
    }

    /// Runs `with` on the cache, which is loaded from the store on first use.
    fn known<T>(&self, with: impl FnOnce(&mut CredentialStore) -> T) -> Result<T, ApiError> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let known = match &mut *known {
            Some(known) => known,
            empty => {
                let kept = self.store.documents("credential/")?;
                let kept = kept.into_iter().filter_map(|(name, value)| {
                    let id = name.strip_prefix("credential/")?.to_owned();
                    Some((id, serde_json::from_value(value).ok()?))
                });
                let lists = self.store.documents("status/")?;
                // Earlier versions kept one list, and no list of lists.
                let lists = lists.into_iter().flat_map(|(_, lists)| match lists {
                    Value::Array(lists) => lists,
                    list => vec![list],
                });
                empty.insert(CredentialStore::new(kept, lists, now_ms() / 1000))
            }
        };
        Ok(with(known))
    }

    /// Stores a credential and adds it to the cache.
    async fn keep(&self, id: String, kept: Kept, batch: Batch) -> Result<(), ApiError> {
        let batch = batch.document(format!("credential/{id}"), json!(kept));
        self.store.write(batch).await?;
        self.known(|known| known.put(id, kept, now_ms() / 1000))
    }

    /// Stores a status list and adds it to the cache. The caller holds `writing`.
    async fn keep_list(
        &self,
        list: StatusList,
        document: Value,
        mut batch: Batch,
    ) -> Result<(), ApiError> {
        let name = |issuer: &Did| format!("status/{issuer}");
        let (stored, spare) = self.known(|known| {
            let spare = known.spare_list(MAX_LISTS, |did| *did == list.issuer || self.is_own(did));
            (known.stored_with(&list, document.clone()), spare)
        })?;
        batch = batch.document(name(&list.issuer), json!(stored));
        if let Some(spare) = &spare {
            batch = batch.document_gone(name(spare));
        }
        self.store.write(batch).await?;
        self.known(|known| {
            known.put_list(list, document);
            if let Some(spare) = spare {
                known.remove_lists(&spare);
            }
        })
    }

    /// Signs the status list of `account`, and stores both. The caller holds `writing`.
    async fn tell(
        &self,
        issuer: &SigningIdentity,
        account: &Account,
        batch: Batch,
    ) -> Result<(), ApiError> {
        let now = now_ms() / 1000;
        let document = account
            .list(issuer.did())
            .issue(issuer, now)
            .map_err(|error| ApiError::invalid(error.to_string()))?;
        let list = StatusList::verify(&document, now).map_err(ApiError::internal)?;
        let batch = batch.document(Account::name(issuer.did()), json!(account));
        self.keep_list(list, document, batch).await
    }

    /// The status lists of an issuer that are shared with peers. Creates one for a twin of this node that has
    /// issued something but has no list.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn lists_of(&self, issuer: &Did) -> Result<Vec<String>, ApiError> {
        let _writing = self.writing.lock().await;
        let mut known = self.known(|known| known.lists_of(issuer))?;
        if known.is_empty() && Account::of(&self.store, issuer)?.is_some() {
            let identity = self.identity_of(issuer.as_str())?;
            let account = self.account(issuer)?;
            self.tell(&identity, &account, Batch::new()).await?;
            known = self.known(|known| known.lists_of(issuer))?;
        }
        Ok(known.iter().map(Value::to_string).collect())
    }

    /// Removes others' credentials that expired long ago.
    ///
    /// # Errors
    /// [`ApiError`] where the store fails.
    pub async fn sweep(&self) -> Result<(), ApiError> {
        let over = self.known(|known| known.over(now_ms() / 1000))?;
        if over.is_empty() {
            return Ok(());
        }
        let batch = over.iter().fold(Batch::new(), |batch, id| {
            batch.document_gone(format!("credential/{id}"))
        });
        self.store.write(batch).await?;
        self.known(|known| known.remove(&over))
    }

    /// Verifies a credential, and that it is not revoked as far as this node knows.
    ///
    /// # Errors
    /// [`Doubt`].
    pub fn check(&self, document: &Value) -> Result<Verified, Doubt> {
        let verified = verify(document, now_ms() / 1000)?;
        match self.known(|known| known.status(&verified)) {
            Ok(Some(status)) => status?,
            _ => return Err(Doubt::Unchecked(verified.issuer)),
        }
        Ok(verified)
    }

    fn identity_of(&self, did: &str) -> Result<SigningIdentity, ApiError> {
        let key = self.keys.signing(did)?;
        key.ok_or_else(|| {
            ApiError::Conflict(format!("the key of its issuer {did} is not on this node"))
        })
    }

    /// Whether `did` issues as a twin of this node, or did.
    fn is_own(&self, did: &Did) -> bool {
        let twins = self.store.list_twins().unwrap_or_default();
        twins.iter().any(|twin| twin.did == did.as_str())
            || matches!(Account::of(&self.store, did), Ok(Some(_)))
    }

    /// The account of an issuer, with what was revoked before its key came here from a backup.
    fn account(&self, issuer: &Did) -> Result<Account, ApiError> {
        let account = Account::of(&self.store, issuer)?;
        let mut account = account.unwrap_or_default();
        account.revoke(self.known(|known| known.revoked_by(issuer))?);
        Ok(account)
    }

    /// Issues a credential as `issuer`, and keeps it.
    ///
    /// # Errors
    /// [`ApiError`].
    pub async fn issue(
        &self,
        issuer: &SigningIdentity,
        subject: &Did,
        claims: &Claims,
        days: u64,
        public: bool,
    ) -> Result<Value, ApiError> {
        let _writing = self.writing.lock().await;
        let mut account = self.account(issuer.did())?;
        let place = account.give(Uuid::new_v4().as_u64_pair().1);
        let entry = StatusEntry {
            list: list_id(issuer.did()),
            index: place.ok_or_else(|| {
                ApiError::Conflict(
                    "the issuer's status list is full: `pagi key rotate` gives it another key, and \
                     a new list"
                        .to_owned(),
                )
            })?,
        };
        let now = now_ms() / 1000;
        let until = now.saturating_add(days.saturating_mul(24 * 3600));
        let document = issue(issuer, subject, claims, now, until, Some(&entry))
            .map_err(|error| ApiError::invalid(error.to_string()))?;
        let id = id_of(&document)?;
        let audit = AuditRecord::new(
            now_text(),
            issuer.did().as_str(),
            "credential_issued",
            "done",
        )
        .about(subject.as_str())
        .with_detail(json!({"id": id, "type": claims.type_name(), "public": public}));
        let kept = Kept {
            document: document.clone(),
            own: true,
            public,
        };
        // Verifiers need a status list that shows the credential is not revoked.
        if self.known(|known| known.lists_of(issuer.did()).is_empty())? {
            self.tell(issuer, &account, Batch::new()).await?;
        }
        let batch = Batch::new()
            .document(Account::name(issuer.did()), json!(account))
            .audit(audit);
        self.keep(id, kept, batch).await?;
        Ok(document)
    }

    /// Stores a submitted credential. Its revocation status may become known only later.
    ///
    /// # Errors
    /// [`ApiError::Invalid`] if the credential is invalid.
    pub async fn add(&self, request: AddCredential) -> Result<CredentialView, ApiError> {
        if let Err(Doubt::Bad(error)) = self.check(&request.document) {
            return Err(ApiError::invalid(error.to_string()));
        }
        let id = id_of(&request.document)?;
        let own = self.known(|known| known.get(&id).is_some_and(|kept| kept.own))?;
        let kept = Kept {
            document: request.document,
            own,
            public: request.publish,
        };
        self.keep(id.clone(), kept.clone(), Batch::new()).await?;
        self.view(id, kept)
    }

    /// Revokes a credential. Returns it and its issuer, whose status list now has the revocation.
    ///
    /// # Errors
    /// [`ApiError::NotFound`], and [`ApiError::Conflict`] where no twin of this node issued it.
    pub async fn revoke(&self, id: &str) -> Result<(CredentialView, Did), ApiError> {
        let _writing = self.writing.lock().await;
        let kept = self.known(|known| known.get(id).cloned())?;
        let kept = kept.ok_or_else(|| ApiError::NotFound {
            what: Thing::Credential,
            id: id.chars().take(100).collect(),
        })?;
        let id = id.to_owned();
        let issuer = kept.document["issuer"].as_str().unwrap_or_default();
        let issuer = self.identity_of(issuer)?;
        let place = kept.document["credentialStatus"]["statusListIndex"]
            .as_str()
            .and_then(|text| text.parse::<u64>().ok())
            .ok_or_else(|| {
                ApiError::Conflict("the credential has no place in a status list".to_owned())
            })?;
        let mut account = self.account(issuer.did())?;
        account.revoke([place]);
        let audit = AuditRecord::new(
            now_text(),
            issuer.did().as_str(),
            "credential_revoked",
            "done",
        )
        .about(&id);
        self.tell(&issuer, &account, Batch::new().audit(audit))
            .await?;
        Ok((self.view(id, kept)?, issuer.did().clone()))
    }

    /// Handles a credential received from a peer.
    pub async fn hear_credential(&self, document: &str) -> Heard {
        let Ok(document) = serde_json::from_str::<Value>(document) else {
            return Heard::Bad("it is not JSON".to_owned());
        };
        // Check before verifying: most credentials that peers send are known already.
        let id = id_of(&document);
        let is_known = |id| self.known(|known| known.get(id).is_some());
        if id.as_ref().is_ok_and(|id| is_known(id).unwrap_or(false)) {
            return Heard::Known;
        }
        let verified = match verify(&document, now_ms() / 1000) {
            Ok(verified) => verified,
            Err(error) => return refused(&error),
        };
        let room = self.known(|known| known.takes(&verified.issuer, MAX_KEPT));
        let (Ok(id), Ok(true)) = (id, room) else {
            return Heard::Passing;
        };
        // Accept only trusted issuers, so that strangers cannot fill the store.
        let believed = self
            .standing(&verified.issuer)
            .is_ok_and(|standing| standing.standing > 0.0);
        if !believed {
            return Heard::Passing;
        }
        let issuer = Kind::Peer.named(&verified.issuer);
        let Ok(payer) = self
            .store
            .budgets()
            .admit(issuer, document.to_string().len() as u64)
        else {
            return Heard::Passing;
        };
        let kept = Kept {
            document,
            own: false,
            public: true,
        };
        match payer.run(self.keep(id, kept, Batch::new())).await {
            Ok(()) => Heard::New,
            Err(error) => {
                tracing::warn!(%error, "a credential could not be kept");
                Heard::Passing
            }
        }
    }

    /// Handles a status list received from a peer. It is kept if its issuer is `wanted`, is a twin of this node,
    /// or already has a credential or list here.
    pub async fn hear_list(&self, document: &str, wanted: Option<&Did>) -> Heard {
        let Ok(document) = serde_json::from_str::<Value>(document) else {
            return Heard::Bad("it is not JSON".to_owned());
        };
        if self
            .known(|known| known.has_list(&document))
            .unwrap_or(false)
        {
            return Heard::Known;
        }
        let list = match StatusList::verify(&document, now_ms() / 1000) {
            Ok(list) => list,
            Err(error) => return refused(&error),
        };
        if !is_sound(&list, &document) {
            return Heard::Bad("it is no status list that a node makes".to_owned());
        }
        let _writing = self.writing.lock().await;
        let look = self.known(|known| {
            let concerns =
                !known.lists_of(&list.issuer).is_empty() || known.is_issuer(&list.issuer);
            (known.knows(&list), concerns)
        });
        match look {
            Ok((true, _)) => return Heard::Known,
            Ok((false, concerns))
                if concerns || wanted == Some(&list.issuer) || self.is_own(&list.issuer) => {}
            _ => return Heard::Passing,
        }
        match self.keep_list(list, document, Batch::new()).await {
            Ok(()) => Heard::New,
            Err(error) => {
                tracing::warn!(%error, "a status list could not be kept");
                Heard::Passing
            }
        }
    }

    /// The credentials and status lists to share with peers, at most `limit` of each.
    pub fn public(&self, limit: usize) -> (Vec<String>, Vec<String>) {
        self.known(|known| known.public(limit, now_ms() / 1000))
            .unwrap_or_default()
    }

    /// Every credential kept.
    ///
    /// # Errors
    /// [`ApiError`].
    pub fn views(&self) -> Result<Vec<CredentialView>, ApiError> {
        let kept = self.known(|known| known.all())?;
        kept.into_iter()
            .map(|(id, kept)| self.view(id, kept))
            .collect()
    }

    fn view(&self, id: String, kept: Kept) -> Result<CredentialView, ApiError> {
        let status = match self.check(&kept.document) {
            Ok(_) => "valid".to_owned(),
            Err(why) => why.to_string(),
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        Ok(CredentialView {
            issuer: text(&kept.document["issuer"]),
            subject: text(&kept.document["credentialSubject"]["id"]),
            kind: text(&kept.document["type"][1]),
            score: ["reputationScore", "reputation_score"]
                .iter()
                .find_map(|term| kept.document["credentialSubject"][term].as_f64()),
            valid_until: kept.document["validUntil"].as_str().map(str::to_owned),
            status,
            own: kept.own,
            public: kept.public,
            id,
            document: kept.document,
        })
    }

    /// Everybody's standing as this node's twins see it.
    ///
    /// # Errors
    /// [`ApiError`].
    pub fn standings(&self) -> Result<Reputations, ApiError> {
        let mut roots = vec![self.node.clone()];
        for twin in self.store.list_twins()? {
            roots.extend(twin.did.parse::<Did>());
        }
        let current = |did: &Did| match self.keys.current(did) {
            Ok(current) => current,
            Err(error) => {
                tracing::warn!(%did, %error, "whether its key was changed cannot be told");
                did.clone()
            }
        };
        self.known(|known| known.standings(roots, current, now_ms() / 1000))
    }

    /// Invalidates the cached standings after a key rotation.
    pub fn key_changed(&self) {
        let _ = self.known(CredentialStore::reckon_anew);
    }

    /// How much `did` is trusted.
    ///
    /// # Errors
    /// [`ApiError`].
    pub fn standing(&self, did: &Did) -> Result<Standing, ApiError> {
        Ok(self.standings()?.get(did).cloned().unwrap_or_default())
    }

    /// How much `did` is trusted, from 0 to 1. For frequent callers: the value may be up to a minute old.
    pub fn reputation(&self, did: &Did) -> f64 {
        let seen = self.known(|known| known.reckoned(now_ms() / 1000));
        let seen = match seen {
            Ok(Some(seen)) => Ok(seen),
            _ => self.standings(),
        };
        match seen {
            Ok(seen) => seen.get(did).map_or(0.0, |one| one.standing),
            Err(error) => {
                tracing::warn!(%error, "standings cannot be worked out");
                0.0
            }
        }
    }

    /// Whether anything kept here is about `did`.
    pub fn concerns(&self, did: &Did) -> bool {
        self.known(|known| known.concerns(did)).unwrap_or(false)
    }
}
