//! How much of the DHT's memory others may fill, and whose share makes room when it is full. Pure: time
//! comes in as an argument.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use libp2p::PeerId;
use libp2p::kad::RecordKey;

/// Maximum keys stored per peer.
pub(crate) const PER_PEER: usize = 1024;
/// How long a key counts: as long as the DHT keeps it.
const KEPT: Duration = Duration::from_secs(48 * 3600);
/// Interval between scans for expired keys.
const LOOK: Duration = Duration::from_secs(60);

/// A key and the peer that sent it.
pub(crate) type Entry = (PeerId, RecordKey);

/// See the module documentation.
#[derive(Debug)]
pub(crate) struct Quota {
    /// Maximum keys of all peers together.
    most: usize,
    peers: HashMap<PeerId, HashMap<RecordKey, Instant>>,
    total: usize,
    expired: Option<Instant>,
}

impl Quota {
    /// A quota of `most` keys for all peers together.
    pub(crate) fn new(most: usize) -> Self {
        Quota {
            most,
            peers: HashMap::new(),
            total: 0,
            expired: None,
        }
    }

    /// Adds a key for a peer and returns the entries to evict: if the quota is full, the oldest key of the
    /// peer that holds the most. Returns `None` if there is no room. An existing key can always be renewed.
    pub(crate) fn take(
        &mut self,
        peer: PeerId,
        key: &RecordKey,
        now: Instant,
    ) -> Option<Vec<Entry>> {
        let keys = self.peers.get_mut(&peer);
        let held = keys.as_ref().map_or(0, |keys| keys.len());
        if let Some(at) = keys.and_then(|keys| keys.get_mut(key)) {
            *at = now;
            return Some(Vec::new());
        }
        if held >= PER_PEER {
            return None;
        }
        let mut gone = Vec::new();
        if self.total >= self.most {
            let (fullest, keys) = self.peers.iter().max_by_key(|(_, keys)| keys.len())?;
            if keys.len() <= held + 1 {
                return None;
            }
            let (oldest, _) = keys.iter().min_by_key(|(_, at)| **at)?;
            let entry = (*fullest, oldest.clone());
            self.remove(&entry);
            gone.push(entry);
        }
        let keys = self.peers.entry(peer).or_default();
        keys.insert(key.clone(), now);
        self.total += 1;
        Some(gone)
    }

    fn remove(&mut self, (peer, key): &Entry) {
        if let Some(keys) = self.peers.get_mut(peer)
            && keys.remove(key).is_some()
        {
            self.total -= 1;
        }
    }

    /// Whether any peer sent this key.
    pub(crate) fn has(&self, key: &RecordKey) -> bool {
        self.peers.values().any(|keys| keys.contains_key(key))
    }

    /// Keys kept now.
    pub(crate) fn len(&self) -> usize {
        self.total
    }

    /// Removes and returns the expired entries. Scans at most once a minute and returns `None` in between.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Vec<Entry>> {
        let lately = |at: Instant| now.saturating_duration_since(at) < LOOK;
        if self.expired.is_some_and(lately) {
            return None;
        }
        self.expired = Some(now);
        let mut gone = Vec::new();
        self.peers.retain(|peer, keys| {
            keys.retain(|key, at| {
                let kept = now.saturating_duration_since(*at) < KEPT;
                if !kept {
                    gone.push((*peer, key.clone()));
                }
                kept
            });
            !keys.is_empty()
        });
        self.total = self.peers.values().map(HashMap::len).sum();
        Some(gone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: usize) -> RecordKey {
        RecordKey::new(&n.to_be_bytes())
    }

    #[test]
    fn one_peer_cannot_take_the_place_of_others() {
        let now = Instant::now();
        const TOTAL: usize = 16_384;
        let mut quota = Quota::new(TOTAL);
        let (greedy, modest) = (PeerId::random(), PeerId::random());
        let taken = (0..5000).filter(|n| quota.take(greedy, &key(*n), now).is_some());
        assert_eq!(taken.count(), PER_PEER);
        assert!(quota.take(greedy, &key(0), now).is_some(), "renewed");
        assert!(quota.take(modest, &key(0), now).is_some());
        for _ in 0..30 {
            let sybil = PeerId::random();
            for n in 0..PER_PEER {
                quota.take(sybil, &key(n), now);
            }
        }
        assert_eq!(quota.total, TOTAL);
        // However full it is, whoever has little finds room, and what it has stays.
        let late = PeerId::random();
        for n in 0..10 {
            let gone = quota.take(late, &key(n), now).unwrap();
            assert!(matches!(&gone[..], [(peer, _)] if *peer != late && *peer != modest));
        }
        assert_eq!((quota.total, quota.peers[&late].len()), (TOTAL, 10));
        assert_eq!(quota.peers[&modest].len(), 1);
        let gone = quota.expire(now + KEPT).unwrap();
        assert_eq!((gone.len(), quota.total, quota.peers.len()), (TOTAL, 0, 0));
        assert!(quota.expire(now + KEPT).is_none());
    }

    #[test]
    fn who_holds_most_pushes_nobody_out() {
        let now = Instant::now();
        let mut quota = Quota::new(4);
        let (one, other) = (PeerId::random(), PeerId::random());
        for n in 0..2 {
            assert!(quota.take(one, &key(n), now).is_some());
            assert!(quota.take(other, &key(n), now).is_some());
        }
        assert!(quota.take(one, &key(9), now).is_none());
        assert!(quota.has(&key(1)) && !quota.has(&key(9)));
        assert_eq!(quota.len(), 4);
    }
}
