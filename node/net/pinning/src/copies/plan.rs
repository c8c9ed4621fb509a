//! What a node does on its own initiative: drop copies, invite other nodes, and poll them.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use pagi_messages::{Did, Verified};
use sha2::{Digest, Sha256};

use super::{
    Asking, Copies, HANDOVER_MS, Peer,
    record::{MAX_HOLDERS, Record},
};
use crate::report::{Entry, MAX_ENTRIES, Policy, Report, Stage};

/// How many times a holder is polled within a policy's patience.
const ROUNDS: u64 = 4;
/// The minimum interval between updates sent to one node, in milliseconds.
const GAP_MS: u64 = 1000;
/// Milliseconds of silence after which a node is no longer polled. It makes contact itself when it is back.
const FORGET_MS: u64 = 2 * 86_400_000;
/// Maximum number of requests in flight.
const IN_FLIGHT: usize = 32;
/// How many nodes are asked at a time whether they offer storage.
const LOOK_AHEAD: usize = 8;

/// Lower is better. The owner comes first, since it never lets its copy go.
fn rank(record: &Record, node: &Did) -> u64 {
    if node == record.owner() {
        return 0;
    }
    let hash = Sha256::digest(format!("{} {node}", record.key()));
    hash.iter()
        .take(8)
        .fold(0, |n, byte| n << 8 | u64::from(*byte))
}

impl Copies {
    /// The requests to send now; `nodes` are the other nodes of the swarm. To be called after every input,
    /// and each second while [`Copies::is_active`].
    pub(crate) fn step(&mut self, nodes: &[Did], now_ms: u64) -> Vec<(Did, Report)> {
        self.tidy(nodes, now_ms);
        self.note_changes(now_ms);
        // For each node to ask, the keys of the policies that it is invited to.
        let mut due: BTreeMap<Did, Vec<String>> = BTreeMap::new();
        for record in self.of_this_swarm() {
            for (node, holder) in &record.holders {
                if self.is_due(record, node, holder.stage.is_none(), now_ms) {
                    due.entry(node.clone()).or_default();
                }
            }
            for (node, invite) in self.candidates(record, nodes, now_ms) {
                let keys = due.entry(node.clone()).or_default();
                keys.extend(invite.then(|| record.key()));
            }
        }
        let busy = self.peers.values().filter(|it| it.asking.is_some()).count();
        let mut requests = Vec::new();
        for (node, invited) in due.into_iter().take(IN_FLIGHT.saturating_sub(busy)) {
            let request = self.request(&node, &invited, now_ms);
            requests.push((node, request));
        }
        requests
    }

    /// Copies for another swarm stay, but are not reported in this one.
    fn of_this_swarm(&self) -> impl Iterator<Item = &Record> {
        let records = self.records.values();
        records.filter(|record| record.body().swarm == self.swarm)
    }

    fn tidy(&mut self, nodes: &[Did], now_ms: u64) {
        let spare = self.records.values().filter(|it| self.may_go(it, now_ms));
        let spare: Vec<String> = spare.map(Record::key).collect();
        let again_ms = |record: &Record| again_ms(record, nodes);
        for (key, record) in &mut self.records {
            let (watched, owner) = (record.holders.len(), record.owner().clone());
            let limit = match watched < MAX_HOLDERS {
                true => FORGET_MS,
                false => record.patience_ms(),
            };
            record.holders.retain(|node, _| {
                let stays = record.wanted && *node == owner;
                stays || silence(self.peers.get(node), now_ms) < limit
            });
            let again = again_ms(record);
            record.refused.retain(|_, at| now_ms < *at + again);
            if spare.contains(key) {
                record.let_go(now_ms);
            } else if record.holders.len() == watched {
                continue;
            }
            self.dirty.insert(key.clone());
        }
        self.peers.retain(|node, peer| {
            let mut records = self.records.values();
            peer.asking.is_some()
                || nodes.contains(node)
                || records.any(|record| record.holders.contains_key(node))
        });
    }

    /// Whether this node's copy is no longer needed.
    fn may_go(&self, record: &Record, now_ms: u64) -> bool {
        let copies = usize::from(record.body().copies);
        // Only recent confirmations count: one copy too many costs less than one too few.
        let confirmed = |node: &Did| {
            self.peers.get(node).is_some_and(|peer| {
                let fresh = |at: u64| now_ms <= at + record.patience_ms() / ROUNDS + GAP_MS;
                peer.failing_ms.is_none()
                    && peer.answered_ms.is_some_and(fresh)
                    && peer
                        .synced
                        .is_some_and(|(_, theirs)| theirs == peer.changes)
            })
        };
        let mut sure = self.others_at(record, Stage::Holds, now_ms);
        // A holder that cannot reach one of the others would only invite again.
        let spared = |node: &Did| record.holders.get(node).is_some_and(|it| it.spares_me);
        let spared = sure.iter().all(spared);
        sure.retain(confirmed);
        match (record.stage(), record.leaves_ms) {
            (Stage::Leaving, Some(at)) => {
                // This may be the last copy, so the confirmation must have come after the offer ended.
                let answers = sure.iter().filter_map(|it| self.peers.get(it)?.answered_ms);
                now_ms >= at || answers.max().is_some_and(|last| last + HANDOVER_MS > at)
            }
            (Stage::Holds, _) if spared && sure.len() >= copies => {
                let mine = rank(record, &self.me);
                sure.iter().filter(|node| rank(record, node) < mine).count() >= copies
            }
            _ => false,
        }
    }

    /// Other nodes that reported `stage` and have not timed out since.
    pub(super) fn others_at(&self, record: &Record, stage: Stage, now_ms: u64) -> Vec<Did> {
        let at = record.holders.iter().filter(|(node, holder)| {
            holder.stage == Some(stage) && !self.is_lost(record, node, now_ms)
        });
        at.map(|(node, _)| node.clone()).collect()
    }

    fn is_lost(&self, record: &Record, node: &Did, now_ms: u64) -> bool {
        silence(self.peers.get(node), now_ms) >= record.patience_ms()
    }

    pub(super) fn entry(&self, it: &Record, invite: bool, now_ms: u64) -> Entry<Verified<Policy>> {
        let at = |stage| match it.wanted {
            true => self.others_at(it, stage, now_ms),
            false => Vec::new(),
        };
        Entry {
            policy: it.policy.clone(),
            stage: it.stage(),
            holders: at(Stage::Holds),
            fetching: at(Stage::Fetching),
            invite,
        }
    }

    /// Increments `changes` for each record whose report entry has changed.
    pub(super) fn note_changes(&mut self, now_ms: u64) {
        let fingerprint = |record: &Record| {
            let mut hasher = DefaultHasher::new();
            (record.body().version, record.stage()).hash(&mut hasher);
            for stage in [Stage::Holds, Stage::Fetching] {
                self.others_at(record, stage, now_ms).hash(&mut hasher);
            }
            hasher.finish()
        };
        let fingerprints: Vec<u64> = self.records.values().map(fingerprint).collect();
        for (record, new) in self.records.values_mut().zip(fingerprints) {
            self.changes += u64::from(std::mem::replace(&mut record.fingerprint, new) != new);
        }
    }

    fn is_due(&self, record: &Record, node: &Did, unknown: bool, now_ms: u64) -> bool {
        let Some(peer) = self.peers.get(node) else {
            return true;
        };
        let news = unknown || peer.synced != Some((self.changes, peer.changes));
        let pause = match peer.failing_ms {
            Some(_) if self.is_lost(record, node, now_ms) => record.patience_ms(),
            None if news => GAP_MS,
            _ => record.patience_ms() / ROUNDS,
        };
        peer.asking.is_none() && peer.asked_ms.is_none_or(|at| now_ms >= at + pause)
    }

    /// If copies are missing: the nodes to invite (`true`), or to ask whether they offer storage (`false`).
    fn candidates<'a>(&self, it: &Record, nodes: &'a [Did], now_ms: u64) -> Vec<(&'a Did, bool)> {
        let counted = it.holders.iter().filter(|(node, holder)| {
            matches!(holder.stage, None | Some(Stage::Holds | Stage::Fetching))
                && !self.is_lost(it, node, now_ms)
        });
        let counted = counted.count() + usize::from(it.stage() == Stage::Holds);
        let mut missing = usize::from(it.body().copies).saturating_sub(counted);
        if missing == 0 || !it.has_content() || it.holders.len() >= MAX_HOLDERS {
            return Vec::new();
        }
        let ready = |peer: &Peer| peer.offers && peer.failing_ms.is_none();
        let worth_asking = |node: &&Did| {
            let stale = |at: u64| now_ms >= at + again_ms(it, nodes);
            let hopeful = |peer: &Peer| {
                ready(peer) || peer.asking.is_some() || peer.asked_ms.is_none_or(stale)
            };
            **node != self.me
                && !it.holders.contains_key(node)
                && !it.refused.contains_key(node)
                && self.peers.get(node).is_none_or(hopeful)
        };
        let ranked = nodes.iter().filter(worth_asking);
        let ranked: BTreeMap<u64, &Did> = ranked.map(|node| (rank(it, node), node)).collect();
        let (mut chosen, mut unsure) = (Vec::new(), 0);
        for node in ranked.into_values() {
            if missing == 0 && (unsure == 0 || unsure >= LOOK_AHEAD) {
                break;
            }
            let peer = self.peers.get(node);
            let (ready, busy) = (
                peer.is_some_and(ready),
                peer.is_some_and(|it| it.asking.is_some()),
            );
            // A node with a request in flight still counts as a candidate, so that all holders
            // choose the same nodes.
            if !busy && (!ready || missing > 0) {
                chosen.push((node, ready));
            }
            unsure += usize::from(!ready);
            missing = missing.saturating_sub(1);
        }
        chosen
    }

    /// Builds the request to `node`. It includes entries only if either side has changes.
    fn request(&mut self, node: &Did, invited: &[String], now_ms: u64) -> Report {
        let peer = self.peers.get(node);
        let synced = peer.is_some_and(|it| it.synced == Some((self.changes, it.changes)));
        let unknown = |it: &Record| it.holders.get(node).is_some_and(|it| it.stage.is_none());
        let full = !synced || !invited.is_empty() || self.of_this_swarm().any(unknown);
        let (mut request, mut keys) = (self.greeting(), Vec::new());
        for record in self.of_this_swarm().filter(|_| full) {
            let key = record.key();
            let invite = invited.contains(&key);
            if (invite || record.holders.contains_key(node)) && keys.len() < MAX_ENTRIES {
                request.entries.push(self.entry(record, invite, now_ms));
                keys.push((key, invite));
            }
        }
        let peer = self.peers.entry(node.clone()).or_default();
        peer.asked_ms = Some(now_ms);
        let changes = self.changes;
        peer.asking = Some(Asking { changes, keys });
        request
    }
}

/// For how long a node has not answered, milliseconds.
fn silence(peer: Option<&Peer>, now_ms: u64) -> u64 {
    let since = peer.and_then(|peer| peer.failing_ms);
    since.map_or(0, |since| now_ms.saturating_sub(since))
}

/// Milliseconds before a node without free storage is asked again. In a large swarm this averages
/// one node a second.
fn again_ms(record: &Record, nodes: &[Did]) -> u64 {
    record.patience_ms().max(nodes.len() as u64 * 1000)
}
