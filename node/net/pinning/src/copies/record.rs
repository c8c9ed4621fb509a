//! One policy as a node knows it.

use std::collections::BTreeMap;

use pagi_messages::{Did, Signed, Verified};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::report::{Policy, Stage};

/// Maximum number of other nodes tracked per policy.
pub(super) const MAX_HOLDERS: usize = 32;

/// Another node that takes part in a policy, by its own report or by another node's.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Holder {
    /// The stage that the node itself reported for this version.
    pub(super) stage: Option<Stage>,
    /// Whether the node sees enough copies without counting ours.
    pub(super) spares_me: bool,
}

impl Holder {
    pub(super) fn at(stage: Stage) -> Self {
        Self {
            stage: Some(stage),
            spares_me: false,
        }
    }
}

#[derive(Debug)]
pub(super) struct Record {
    pub(super) policy: Verified<Policy>,
    /// Whether this node keeps or is fetching a copy. If not, the record serves to reject older versions.
    pub(super) wanted: bool,
    /// The root on disk, which may be that of an older version, and its bytes.
    pub(super) copy: Option<(String, u64)>,
    /// When the copy is dropped even if no other node has taken it over.
    pub(super) leaves_ms: Option<u64>,
    /// Before this time nothing is fetched and no invitation is accepted.
    pub(super) rests_ms: u64,
    /// The other nodes tracked for this policy. If not `wanted`: those still to be told that there
    /// is no copy here.
    pub(super) holders: BTreeMap<Did, Holder>,
    /// Nodes that declined, and when.
    pub(super) refused: BTreeMap<Did, u64>,
    /// A hash of the last reported state, to detect changes.
    pub(super) fingerprint: u64,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    policy: Signed<Policy>,
    wanted: bool,
    copy: Option<String>,
    bytes: u64,
    leaves_ms: Option<u64>,
    holders: Vec<Did>,
}

impl Record {
    pub(super) fn new(policy: Verified<Policy>, now_ms: u64) -> Self {
        Self {
            policy,
            wanted: false,
            copy: None,
            leaves_ms: None,
            rests_ms: now_ms,
            holders: BTreeMap::new(),
            refused: BTreeMap::new(),
            fingerprint: 0,
        }
    }

    pub(super) fn load(document: Value) -> Option<Self> {
        let stored: Stored = serde_json::from_value(document).ok()?;
        let mut record = Self {
            wanted: stored.wanted,
            copy: stored.copy.map(|cid| (cid, stored.bytes)),
            leaves_ms: stored.leaves_ms,
            ..Self::new(stored.policy.verify().ok()?, 0)
        };
        for node in &stored.holders {
            record.introduce(node);
        }
        Some(record)
    }

    pub(super) fn document(&self) -> Value {
        let (copy, bytes) = self.copy.clone().unzip();
        json!(Stored {
            policy: self.policy.as_signed().clone(),
            wanted: self.wanted,
            copy,
            bytes: bytes.unwrap_or(0),
            leaves_ms: self.leaves_ms,
            holders: self.holders.keys().cloned().collect(),
        })
    }

    pub(super) fn owner(&self) -> &Did {
        self.policy.author()
    }

    pub(super) fn body(&self) -> &Policy {
        self.policy.body()
    }

    pub(super) fn key(&self) -> String {
        super::key(self.owner(), &self.body().name)
    }

    pub(super) fn patience_ms(&self) -> u64 {
        u64::from(self.body().patience_s) * 1000
    }

    pub(super) fn has_content(&self) -> bool {
        let copy = self.copy.as_ref();
        copy.is_some_and(|(cid, _)| *cid == self.body().cid)
    }

    pub(super) fn stage(&self) -> Stage {
        match (self.wanted, self.has_content(), self.leaves_ms) {
            (false, ..) => Stage::Absent,
            (_, false, _) => Stage::Fetching,
            (.., Some(_)) => Stage::Leaving,
            _ => Stage::Holds,
        }
    }

    /// Bytes on disk plus bytes still to be fetched.
    pub(super) fn charge(&self) -> u64 {
        let coming = self.stage() == Stage::Fetching;
        let here = self.copy.as_ref().map_or(0, |(_, bytes)| *bytes);
        here + if coming { self.body().bytes } else { 0 }
    }

    /// Switches to a newer version. Reports about the older one are discarded.
    pub(super) fn renew(&mut self, policy: Verified<Policy>, now_ms: u64) {
        self.policy = policy;
        self.rests_ms = now_ms;
        self.refused.clear();
        for holder in self.holders.values_mut() {
            *holder = Holder::default();
        }
        if self.body().copies == 0 || self.leaves_ms.is_some() {
            self.let_go(now_ms);
        }
    }

    pub(super) fn let_go(&mut self, rests_ms: u64) {
        (self.wanted, self.copy, self.leaves_ms) = (false, None, None);
        self.rests_ms = rests_ms;
    }

    /// Starts tracking a node; returns whether it was added.
    pub(super) fn introduce(&mut self, node: &Did) -> bool {
        let room = self.holders.len() < MAX_HOLDERS || node == self.owner();
        let new = room && !self.holders.contains_key(node);
        if new {
            self.holders.insert(node.clone(), Holder::default());
        }
        new
    }

    /// Records a node's report; returns whether the set of tracked nodes changed. The owner stays in the set,
    /// because withdrawals come from the owner.
    pub(super) fn set_holder(&mut self, node: &Did, holder: Holder) -> bool {
        let absent = holder.stage == Some(Stage::Absent) && node != self.owner();
        if absent || !self.wanted {
            return self.holders.remove(node).is_some();
        }
        let new = self.introduce(node);
        if let Some(known) = self.holders.get_mut(node) {
            *known = holder;
        }
        new
    }
}
