//! Places for requests that are answered at the same time: one peer cannot take all of them.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests answered at the same time, of all peers together.
const ALL: usize = 16;
/// The same of one peer.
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
    /// Waits for a place for a request of `peer`; dropping what it gives frees the place. `None` never
    /// comes in practice: nobody closes the semaphores.
    pub async fn take(&self, peer: &str) -> Option<[OwnedSemaphorePermit; 2]> {
        // A peer's further requests wait here, where they are in nobody's way.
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
