//! Who keeps which copy. Pure: reports and the time come in; reports, fetches and documents go out.
//!
//! A policy is known to its owner and to the nodes that keep a copy. They poll each other four times per patience
//! period (the policy's timeout for silent nodes). Any node that has the content replaces lost copies, so no
//! single node is needed, not even the owner. No consensus is needed either: all rank the nodes by the same hash
//! (rendezvous hashing) and so invite the same ones. If that gives too many copies, the lowest-ranked nodes drop
//! theirs.

mod plan;
mod record;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use pagi_api::storage::{CopyState, CopyView, Offer, PolicyView};
use pagi_messages::{Did, Verified};
use serde_json::Value;

use self::record::{Holder, Record};
use crate::{
    Changes,
    report::{Entry, Policy, Report, Stage},
};

/// The prefix of policy documents; the owner and the name follow.
pub(crate) const DOCUMENTS: &str = "pinning/policies/";
/// Maximum number of active policies per owner.
pub(crate) const PER_OWNER: usize = 256;
/// Maximum number of stored policies of other owners, active or not.
const OF_OTHERS: usize = 512;
/// How long a copy beyond the quota waits for another node to take it over, milliseconds.
const HANDOVER_MS: u64 = 3_600_000;

/// What is known of another node.
#[derive(Debug, Default)]
struct Peer {
    asking: Option<Asking>,
    asked_ms: Option<u64>,
    answered_ms: Option<u64>,
    /// When requests to this peer began to go unanswered.
    failing_ms: Option<u64>,
    offers: bool,
    changes: u64,
    /// This node's `changes` and the peer's at the last exchange of entries.
    synced: Option<(u64, u64)>,
}

/// A request in flight.
#[derive(Debug)]
struct Asking {
    changes: u64,
    /// The keys of its entries, and whether each was an invitation.
    keys: Vec<(String, bool)>,
}

/// Content to fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fetch {
    pub(crate) key: String,
    pub(crate) owner: Did,
    pub(crate) cid: String,
    pub(crate) bytes: u64,
    pub(crate) sources: Vec<Did>,
}

/// See the module documentation.
#[derive(Debug)]
pub(crate) struct Copies {
    me: Did,
    swarm: String,
    offer: Offer,
    records: BTreeMap<String, Record>,
    peers: BTreeMap<Did, Peer>,
    changes: u64,
    /// Keys of the records that differ from their documents.
    dirty: BTreeSet<String>,
}

/// What identifies a policy.
pub(crate) fn key(owner: &Did, name: &str) -> String {
    format!("{owner}/{name}")
}

impl Copies {
    pub(crate) fn new(me: Did, swarm: String, offer: Offer, now_ms: u64) -> Self {
        Self {
            me,
            swarm,
            offer,
            records: BTreeMap::new(),
            peers: BTreeMap::new(),
            // Start from the clock, so that peers notice a restart.
            changes: now_ms,
            dirty: BTreeSet::new(),
        }
    }

    /// Loads a stored policy; `None` if it cannot be parsed.
    pub(crate) fn load(&mut self, document: Value) -> Option<()> {
        let record = Record::load(document)?;
        self.records.insert(record.key(), record);
        Some(())
    }

    /// Takes the changes that must be persisted before anything is answered or sent.
    pub(crate) fn take_changes(&mut self) -> Changes {
        let keys = std::mem::take(&mut self.dirty).into_iter();
        let document = |key: &String| self.records.get(key).map(Record::document);
        keys.map(|key| (format!("{DOCUMENTS}{key}"), document(&key)))
            .collect()
    }

    /// Whether there is anything to watch.
    pub(crate) fn is_active(&self) -> bool {
        let mut records = self.records.values();
        records.any(|record| record.wanted || !record.holders.is_empty())
    }

    pub(crate) fn offer(&self) -> &Offer {
        &self.offer
    }

    /// Bytes used or reserved for other owners.
    pub(crate) fn used(&self) -> u64 {
        self.of_others().map(Record::charge).sum()
    }

    fn of_others(&self) -> impl Iterator<Item = &Record> {
        let records = self.records.values();
        records.filter(|record| *record.owner() != self.me)
    }

    /// This node's newest policy of a name, even a withdrawn one.
    pub(crate) fn own(&self, name: &str) -> Option<&Policy> {
        self.records.get(&key(&self.me, name)).map(Record::body)
    }

    pub(crate) fn in_force(&self, owner: &Did) -> usize {
        let records = self.records.values();
        records
            .filter(|it| it.wanted && it.owner() == owner)
            .count()
    }

    /// Changes the offer. Copies that no longer fit are handed over.
    pub(crate) fn set_offer(&mut self, offer: Offer, now_ms: u64) {
        self.offer = offer;
        self.changes += 1;
        let mut free = self.offer.quota;
        for (key, record) in &mut self.records {
            if !record.wanted || *record.owner() == self.me {
                continue;
            }
            if welcomes(&self.offer, record.owner()) && record.charge() <= free {
                free -= record.charge();
                record.leaves_ms = None;
            } else if record.has_content() {
                record.leaves_ms.get_or_insert(now_ms + HANDOVER_MS);
            } else {
                record.let_go(now_ms);
            }
            self.dirty.insert(key.clone());
        }
    }

    /// Stores a policy that this node just signed. Unless it is a withdrawal, its content is already on disk.
    pub(crate) fn set_own(&mut self, policy: Verified<Policy>, now_ms: u64) {
        let key = key(&self.me, &policy.body().name);
        let new = || Record::new(policy.clone(), now_ms);
        let record = self.records.entry(key.clone()).or_insert_with(new);
        record.renew(policy, now_ms);
        record.wanted = record.body().copies > 0;
        record.copy = (record.wanted).then(|| (record.body().cid.clone(), record.body().bytes));
        self.dirty.insert(key);
    }

    /// A report without entries.
    pub(crate) fn greeting(&self) -> Report {
        Report {
            offers: self.offer.quota > 0,
            changes: self.changes,
            entries: Vec::new(),
        }
    }

    /// Answers a node's request.
    pub(crate) fn answer(&mut self, from: &Did, request: Report, now_ms: u64) -> Report {
        let entries = request.entries.into_iter();
        let keys: BTreeSet<String> = entries
            .filter_map(|entry| self.learn(from, entry, now_ms))
            .collect();
        if self.is_active() {
            let peer = self.peers.entry(from.clone()).or_default();
            (peer.offers, peer.changes) = (request.offers, request.changes);
            (peer.answered_ms, peer.failing_ms) = (Some(now_ms), None);
        }
        if !keys.is_empty() {
            self.note_changes(now_ms);
        }
        let records = keys.iter().filter_map(|key| self.records.get(key));
        Report {
            entries: records.map(|it| self.entry(it, false, now_ms)).collect(),
            ..self.greeting()
        }
    }

    /// Handles the answer to a request from [`Copies::step`]; `answer` is `None` if none came.
    pub(crate) fn answered(&mut self, from: &Did, answer: Option<Report>, now_ms: u64) {
        let Some(peer) = self.peers.get_mut(from) else {
            return;
        };
        let Some(asking) = peer.asking.take() else {
            return;
        };
        let Some(answer) = answer else {
            peer.failing_ms = peer.failing_ms.or(peer.asked_ms);
            return;
        };
        (peer.offers, peer.changes) = (answer.offers, answer.changes);
        (peer.answered_ms, peer.failing_ms) = (Some(now_ms), None);
        if !asking.keys.is_empty() {
            peer.synced = Some((asking.changes, answer.changes));
        }
        let entries = answer.entries.into_iter();
        let told: BTreeSet<String> = entries
            .filter_map(|entry| self.learn(from, entry, now_ms))
            .collect();
        for (key, invited) in asking.keys {
            let Some(record) = self.records.get_mut(&key) else {
                continue;
            };
            if !told.contains(&key) && record.set_holder(from, Holder::at(Stage::Absent)) {
                self.dirty.insert(key);
            }
            if invited && !record.holders.contains_key(from) {
                record.refused.insert(from.clone(), now_ms);
            }
        }
    }

    /// Merges one received entry. Returns its key if the policy is now known here.
    fn learn(&mut self, from: &Did, entry: Entry<Verified<Policy>>, now_ms: u64) -> Option<String> {
        let (owner, told) = (entry.policy.author().clone(), entry.policy.body().clone());
        let (key, mine) = (key(&owner, &told.name), owner == self.me);
        if told.swarm != self.swarm {
            return None;
        }
        // A node that lost its data gets its own policies and files back from the keepers.
        let asked = told.copies > 0 && (mine || entry.invite);
        let mut record = match self.records.remove(&key) {
            Some(record) => record,
            None if asked && (mine || self.admits(&owner, told.bytes) && self.make_room()) => {
                Record::new(entry.policy.clone(), now_ms)
            }
            None => return None,
        };
        let mut changed = told.version > record.body().version;
        if changed {
            record.renew(entry.policy, now_ms);
            if record.wanted && !mine && !self.admits(&owner, record.charge()) {
                record.let_go(now_ms);
            }
        }
        let current = told == *record.body();
        let rested = now_ms >= record.rests_ms;
        if asked && current && !record.wanted && rested && (mine || self.admits(&owner, told.bytes))
        {
            (record.wanted, changed) = (true, true);
        }
        let others = entry.holders.iter().filter(|node| **node != self.me);
        let seen = others.count() + usize::from(entry.stage == Stage::Holds);
        let holder = match entry.stage {
            // The peer will get the newer version from this node, and then has to fetch it.
            stage if !current && stage != Stage::Absent => Holder::at(Stage::Fetching),
            stage => Holder {
                stage: Some(stage),
                spares_me: seen >= usize::from(told.copies),
            },
        };
        changed |= record.set_holder(from, holder);
        if current && record.wanted {
            let named = entry.holders.iter().chain(&entry.fetching);
            for node in named.chain([&owner]).filter(|node| **node != self.me) {
                changed |= record.introduce(node);
            }
        }
        if changed {
            self.dirty.insert(key.clone());
        }
        self.records.insert(key.clone(), record);
        Some(key)
    }

    /// Whether this node's offer accepts `bytes` more from `owner`.
    fn admits(&self, owner: &Did, bytes: u64) -> bool {
        welcomes(&self.offer, owner)
            && self.used() + bytes <= self.offer.quota
            && self.in_force(owner) < PER_OWNER
    }

    /// Whether another owner's policy can be stored. Evicts an inactive one if necessary.
    fn make_room(&mut self) -> bool {
        if self.of_others().count() < OF_OTHERS {
            return true;
        }
        let remembered = self.of_others().filter(|record| !record.wanted);
        let Some(oldest) = remembered.min_by_key(|it| it.rests_ms).map(Record::key) else {
            return false;
        };
        self.records.remove(&oldest);
        self.dirty.insert(oldest);
        true
    }

    /// What is to be fetched now.
    pub(crate) fn fetches(&self, now_ms: u64) -> Vec<Fetch> {
        let due = |record: &&Record| {
            record.stage() == Stage::Fetching
                && now_ms >= record.rests_ms
                && record.body().swarm == self.swarm
        };
        let fetch = |record: &Record| {
            let mut sources = self.others_at(record, Stage::Holds, now_ms);
            sources.extend(self.others_at(record, Stage::Leaving, now_ms));
            Fetch {
                key: record.key(),
                owner: record.owner().clone(),
                cid: record.body().cid.clone(),
                bytes: record.body().bytes,
                sources,
            }
        };
        self.records.values().filter(due).map(fetch).collect()
    }

    /// Whether the policy under `key` still needs `cid` to be fetched.
    pub(crate) fn lacks(&self, key: &str, cid: &str) -> bool {
        let record = self.records.get(key);
        record.is_some_and(|it| it.stage() == Stage::Fetching && it.body().cid == cid)
    }

    /// Whether a fetch may continue. A newer version of its policy may allow fewer bytes than the fetch was given.
    pub(crate) fn still_allows(&self, fetch: &Fetch) -> bool {
        let record = self.records.get(&fetch.key);
        self.lacks(&fetch.key, &fetch.cid)
            && record.is_some_and(|it| it.body().bytes >= fetch.bytes)
    }

    /// Records the result of a fetch: the bytes on disk, or `None` if it failed.
    pub(crate) fn fetched(&mut self, key: &str, cid: &str, bytes: Option<u64>, now_ms: u64) {
        let lacks = self.lacks(key, cid);
        let Some(record) = self.records.get_mut(key).filter(|_| lacks) else {
            return;
        };
        match bytes.filter(|bytes| *bytes <= record.body().bytes) {
            Some(bytes) => record.copy = Some((cid.to_owned(), bytes)),
            // An older version stays until the newer one is here.
            None if record.copy.is_some() || *record.owner() == self.me => {
                record.rests_ms = now_ms + record.patience_ms();
            }
            None => record.let_go(now_ms + record.patience_ms()),
        }
        self.dirty.insert(key.to_owned());
    }

    /// The roots that must stay on disk.
    pub(crate) fn roots(&self) -> impl Iterator<Item = &str> {
        let copies = self.records.values().filter_map(|it| it.copy.as_ref());
        copies.map(|(cid, _)| cid.as_str())
    }

    /// The policies in force.
    pub(crate) fn view(&self) -> Vec<PolicyView> {
        let copy = |node: &Did, stage: Option<Stage>| {
            let failing = self
                .peers
                .get(node)
                .is_some_and(|it| it.failing_ms.is_some());
            let state = match stage {
                Some(Stage::Absent) => return None,
                Some(Stage::Holds) if !failing => CopyState::Holds,
                Some(Stage::Fetching) if !failing => CopyState::Fetching,
                Some(Stage::Leaving) if !failing => CopyState::Leaving,
                _ => CopyState::Silent,
            };
            let node = node.to_string();
            Some(CopyView { node, state })
        };
        let view = |record: &Record| {
            let others = record.holders.iter().map(|(node, it)| (node, it.stage));
            let all = [(&self.me, Some(record.stage()))].into_iter().chain(others);
            PolicyView {
                name: record.body().name.clone(),
                owner: record.owner().to_string(),
                mine: *record.owner() == self.me,
                cid: record.body().cid.clone(),
                bytes: record.body().bytes,
                copies: record.body().copies,
                holders: all.filter_map(|(node, stage)| copy(node, stage)).collect(),
            }
        };
        let in_force = self.records.values().filter(|record| record.wanted);
        in_force.map(view).collect()
    }
}

fn welcomes(offer: &Offer, owner: &Did) -> bool {
    let listed = offer.owners.iter().any(|listed| listed == owner.as_str());
    offer.quota > 0 && (listed || offer.owners.is_empty())
}
