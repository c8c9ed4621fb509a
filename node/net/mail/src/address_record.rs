//! Announces the location of this node and its twins in the swarm's DHT, and looks up others.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use pagi_messages::{Did, SigningIdentity};
use pagi_swarm::{Swarm, SwarmError};

use crate::Mail;

/// Interval between announcements. Records are valid for a day, but the peers that store them may leave.
const AGAIN: Duration = Duration::from_secs(30 * 60);
/// Retry delay after a failed announcement, as when the node has no peers.
const SOON: Duration = Duration::from_secs(30);
/// Timeout for a DHT lookup.
const SEARCH_TIME: Duration = Duration::from_secs(5);
/// Timeout for dialling the node that a lookup found.
const DIAL_TIME: Duration = Duration::from_secs(10);
/// How long a result for a DID is cached.
const LATELY: Duration = Duration::from_secs(10);

/// A short-lived cache by DID, so that many messages for one recipient need only one lookup.
pub struct Lately<T>(Mutex<BTreeMap<Did, (Instant, T)>>);

impl<T> Default for Lately<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone> Lately<T> {
    /// The cached value for `did`, unless it has expired at `now`.
    pub fn of(&self, did: &Did, now: Instant) -> Option<T> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (at, found) = known.get(did)?;
        (now.saturating_duration_since(*at) < LATELY).then(|| found.clone())
    }

    /// Caches `found` for `did` at `now`.
    pub fn note(&self, did: &Did, found: T, now: Instant) {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|_, (at, _)| now.saturating_duration_since(*at) < LATELY);
        known.insert(did.clone(), (now, found));
    }
}

/// Periodically announces the location of this node and its active twins.
pub async fn announce(swarm: Swarm, node: SigningIdentity, mail: Mail) {
    loop {
        let mut identities = vec![node.clone()];
        let twins = mail.store().list_twins().unwrap_or_default();
        for twin in twins.iter().filter(|twin| twin.state["status"] == "active") {
            match mail.keys().twin(&twin.twin_id, &twin.did) {
                Ok(identity) => identities.push(identity),
                Err(error) => {
                    tracing::warn!(twin_id = twin.twin_id, %error, "a twin without a key")
                }
            }
        }
        let mut pause = AGAIN;
        for identity in identities {
            match swarm.announce(&identity).await {
                Ok(()) => {}
                Err(SwarmError::Closed) => return,
                Err(error) => {
                    tracing::debug!(did = %identity.did(), %error, "whereabouts not announced");
                    pause = SOON;
                }
            }
        }
        tokio::time::sleep(pause).await;
    }
}

/// Looks up the node that a DID's own record names, and tries to connect to it.
pub async fn node_of(swarm: &Swarm, did: &Did) -> Option<Did> {
    let found = swarm.resolve(did, SEARCH_TIME).await.ok()??;
    let node = Did::from_peer_id(&found.peer_id).ok()?;
    // An offline node answers at none of its addresses.
    let dial = swarm.dial_peer(&found.peer_id, &found.addrs);
    let reached = tokio::time::timeout(DIAL_TIME, dial).await;
    if !reached.is_ok_and(|reached| reached.is_ok()) {
        tracing::debug!(%did, %node, "the node was found and not reached");
    }
    Some(node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_found_out_is_relied_upon_for_a_moment() {
        let did = |n: u8| SigningIdentity::from_seed(&[n; 32]).did().clone();
        let (known, start) = (Lately::default(), Instant::now());
        known.note(&did(1), "here", start);
        assert_eq!(known.of(&did(1), start + LATELY / 2), Some("here"));
        assert_eq!(known.of(&did(2), start), None);
        assert_eq!(known.of(&did(1), start + LATELY), None);
        known.note(&did(2), "there", start + LATELY);
        assert_eq!(known.of(&did(1), start), None, "it takes no room any more");
    }
}
