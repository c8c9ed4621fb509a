//! Notices when a node's key runs on two machines at once, as after its data directory was copied.
//!
//! The two never connect to each other, because the network treats them as one node. So each node picks a random
//! instance id at startup and sends it to a few peers periodically. A peer that receives one id, then another,
//! then the first again has seen two processes. A restart looks different, because the old id never comes back.

use std::{
    collections::HashMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use pagi_messages::{Did, Request};
use pagi_swarm::Swarm;
use tokio::sync::Notify;
use uuid::Uuid;

/// Interval at which a node sends its instance id.
const INTERVAL: Duration = Duration::from_secs(15);
/// How long a peer may take to reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of peers that the instance id is sent to.
const WITNESSES: usize = 2;
/// How long a copy counts as running after it was last noticed.
const NOTICED_FOR: Duration = Duration::from_secs(90);
/// Maximum number of peers whose instance ids are kept. Beyond that, all are forgotten.
const MAX_PEERS: usize = 4096;
/// The reply that says: another process has used this key since you last asked.
const COPY: &[u8] = b"copy";

/// The last two different instance ids of each peer, the latest first. Pure.
#[derive(Default)]
struct Starts(HashMap<String, [Option<Uuid>; 2]>);

impl Starts {
    /// Records that `peer` sent `start`. Returns whether it sent another id since it last sent this one.
    fn note(&mut self, peer: &str, start: Uuid) -> bool {
        if self.0.len() >= MAX_PEERS && !self.0.contains_key(peer) {
            self.0.clear();
        }
        let known = self.0.entry(peer.to_owned()).or_default();
        let [latest, before] = *known;
        if latest != Some(start) {
            *known = [Some(start), latest];
        }
        before == Some(start)
    }
}

/// Detects copies of this node, and tells peers about copies of themselves.
#[derive(Default)]
pub struct Copies {
    starts: Mutex<Starts>,
    /// The peer that last noticed a copy of this node, and when.
    noticed: Mutex<Option<(Did, Instant)>>,
    /// Notify it when a peer has connected.
    pub peer_came: Notify,
}

impl Copies {
    /// The reply to a [`Request::Instance`] of `peer`; `None` if `body` is not an instance id.
    pub fn reply(&self, peer: &str, body: &[u8]) -> Option<Vec<u8>> {
        let start = Uuid::from_slice(body).ok()?;
        let mut starts = self.starts.lock().unwrap_or_else(PoisonError::into_inner);
        Some(if starts.note(peer, start) {
            COPY.to_vec()
        } else {
            Vec::new()
        })
    }

    /// The peer that recently saw a copy of this node.
    pub fn witness(&self) -> Option<Did> {
        let noticed = self.noticed.lock().unwrap_or_else(PoisonError::into_inner);
        let (witness, at) = noticed.as_ref()?;
        (at.elapsed() < NOTICED_FOR).then(|| witness.clone())
    }

    /// Sends this process's instance id to peers until the network stops.
    pub async fn watch(self: Arc<Self>, swarm: Swarm) {
        let request = Request::Instance.encode(Uuid::new_v4().as_bytes());
        let (mut told, mut due) = (Vec::new(), Instant::now());
        while let Ok(peers) = swarm.peers().await {
            let members = peers
                .into_iter()
                .filter(|peer| peer.member && peer.admitted);
            let mut witnesses: Vec<String> = members.map(|peer| peer.peer_id).collect();
            // Both copies choose the same ones, and other nodes choose others.
            witnesses.sort_by_cached_key(|peer| {
                let mut hasher = DefaultHasher::new();
                (swarm.peer_id(), peer).hash(&mut hasher);
                hasher.finish()
            });
            witnesses.truncate(WITNESSES);
            if Instant::now() >= due {
                (told, due) = (Vec::new(), Instant::now() + INTERVAL);
            }
            for peer in witnesses.iter().filter(|peer| !told.contains(*peer)) {
                let reply = swarm.request(peer, request.clone(), REPLY_TIMEOUT).await;
                if let (Ok(COPY), Ok(witness)) = (reply.as_deref(), Did::from_peer_id(peer)) {
                    self.notice(witness);
                }
            }
            told = witnesses;
            let _ = tokio::time::timeout_at(due.into(), self.peer_came.notified()).await;
        }
    }

    fn notice(&self, witness: Did) {
        if self.witness().is_none() {
            tracing::error!(%witness, "another node runs with the same key as this one; `pagi doctor` says what to do");
        }
        *self.noticed.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((witness, Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_that_take_turns_are_copies_and_restarts_are_not() {
        let noticed = |said: &[(&str, u128)]| -> Vec<bool> {
            let mut starts = Starts::default();
            let note = |(peer, start): &(&str, u128)| starts.note(peer, Uuid::from_u128(*start));
            said.iter().map(note).collect()
        };
        let restarts = [
            ("a", 1),
            ("a", 1),
            ("a", 2),
            ("b", 1),
            ("a", 2),
            ("a", 3),
            ("a", 3),
        ];
        assert!(!noticed(&restarts).contains(&true));
        let copies = [("a", 1), ("a", 2), ("a", 1), ("a", 2), ("a", 2)];
        assert_eq!(noticed(&copies), [false, false, true, true, false]);
    }
}
