//! Slots that limit how many requests are answered concurrently. One peer cannot take all of them.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum requests answered concurrently, for all peers together.
const ALL: usize = 16;
/// Maximum requests answered concurrently for one peer.
const OF_ONE_PEER: usize = 4;

/// See the module documentation.
pub struct Places {
    all: Arc<Semaphore>,
    peers: Mutex<HashMap<String, Weak<Semaphore>>>,
}

impl Default for Places {
    fn default() -> Self {
        Self {
            all: Arc::new(Semaphore::new(ALL)),
            peers: Mutex::default(),
        }
    }
}

impl Places {
    /// Waits for a slot for a request of `peer`; dropping the permits frees it. Never `None` in practice,
    /// because the semaphores are never closed.
    pub async fn take(&self, peer: &str) -> Option<[OwnedSemaphorePermit; 2]> {
        // A peer's excess requests wait here, where they do not block other peers.
        let own = self.of(peer).acquire_owned().await.ok()?;
        let common = self.all.clone().acquire_owned().await.ok()?;
        Some([own, common])
    }

    fn of(&self, peer: &str) -> Arc<Semaphore> {
        let mut peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(places) = peers.get(peer).and_then(Weak::upgrade) {
            return places;
        }
        peers.retain(|_, places| places.strong_count() > 0);
        let places = Arc::new(Semaphore::new(OF_ONE_PEER));
        peers.insert(peer.to_owned(), Arc::downgrade(&places));
        places
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_peer_that_asks_without_end_leaves_places_to_others() {
        let places = Places::default();
        let now = |peer: &str| places.take(peer).now_or_never().flatten();
        let held: Vec<_> = (0..100).map_while(|_| now("loud")).collect();
        assert_eq!(held.len(), OF_ONE_PEER);
        let quiet = now("quiet");
        assert!(quiet.is_some());
        drop(held);
        assert!(now("loud").is_some());
        assert_eq!(places.peers.lock().unwrap().len(), 2);
    }
}
