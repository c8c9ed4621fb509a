//! Schedules this node's provider announcements in a DHT. Pure: time comes in as an argument.
//!
//! libp2p sends an announcement once and then twice a day, whether or not any peer received it.

use std::collections::{HashSet, VecDeque};
use std::time::{Duration, Instant};

use libp2p::kad::RecordKey;

/// Maximum concurrent announcements.
const AT_ONCE: usize = 16;
/// Pause after an announcement that reached no peer.
const PAUSE: Duration = Duration::from_secs(20);
/// Minimum interval between two rounds of announcing all keys.
const ROUND: Duration = Duration::from_secs(60);

/// See the module documentation. `T` is what announcements depend on, such as the addresses they name. When
/// it changes, all keys are announced again.
#[derive(Debug)]
pub(crate) struct Announcer<T> {
    basis: Option<T>,
    /// When the last round of announcing all keys began.
    began: Option<Instant>,
    waiting: VecDeque<RecordKey>,
    under_way: HashSet<RecordKey>,
    /// When an announcement last ended without reaching a peer.
    unheard: Option<Instant>,
}

impl<T: PartialEq> Announcer<T> {
    /// An announcer with an empty queue.
    pub(crate) fn new() -> Self {
        Announcer {
            basis: None,
            began: None,
            waiting: VecDeque::new(),
            under_way: HashSet::new(),
            unheard: None,
        }
    }

    /// Adds a key to the front of the queue.
    pub(crate) fn add(&mut self, key: RecordKey) {
        if !self.waiting.contains(&key) {
            self.waiting.push_front(key);
        }
    }

    /// Returns the keys to announce now and marks them as in flight. `basis` is `None` when there is no
    /// peer to announce to, or nothing to announce. `all` returns every key, in order.
    pub(crate) fn due(
        &mut self,
        basis: Option<T>,
        all: impl FnOnce() -> Vec<RecordKey>,
        now: Instant,
    ) -> Vec<RecordKey> {
        if basis.is_none() {
            self.basis = None;
            return Vec::new();
        }
        let within = |since: Option<Instant>, time: Duration| {
            since.is_some_and(|at| now.saturating_duration_since(at) < time)
        };
        if basis != self.basis && !within(self.began, ROUND) {
            self.basis = basis;
            self.began = Some(now);
            self.waiting = all().into();
            self.unheard = None;
        }
        if within(self.unheard, PAUSE) {
            return Vec::new();
        }
        let room = AT_ONCE.saturating_sub(self.under_way.len());
        let due: Vec<RecordKey> = self.waiting.drain(..room.min(self.waiting.len())).collect();
        self.under_way.extend(due.iter().cloned());
        due
    }

    /// Records the end of an announcement. If it reached no peer, it is retried.
    pub(crate) fn ended(&mut self, key: &RecordKey, heard: bool, now: Instant) {
        self.under_way.remove(key);
        if !heard {
            self.unheard = Some(now);
            if !self.waiting.contains(key) {
                self.waiting.push_back(key.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(count: u8) -> Vec<RecordKey> {
        (0..count).map(|n| RecordKey::new(&[n])).collect()
    }

    #[test]
    fn what_was_told_to_nobody_is_told_to_the_first_who_comes_and_after_being_alone() {
        let start = Instant::now();
        let mut announcer = Announcer::new();
        let all = || keys(3);
        for key in keys(2) {
            announcer.ended(&key, false, start);
        }
        assert!(announcer.due(None, all, start + PAUSE).is_empty());
        assert_eq!(announcer.due(Some("here"), all, start), keys(3));
        for key in keys(3) {
            announcer.ended(&key, true, start);
        }
        assert!(announcer.due(Some("here"), all, start + ROUND).is_empty());
        assert!(announcer.due(None, all, start + ROUND).is_empty());
        assert_eq!(announcer.due(Some("here"), all, start + ROUND), keys(3));
    }

    #[test]
    fn other_addresses_are_told_but_not_at_every_turn() {
        let start = Instant::now();
        let mut announcer = Announcer::new();
        let all = || keys(1);
        let told = (0..600u32).filter(|second| {
            let now = start + Duration::from_secs((*second).into());
            let due = announcer.due(Some(*second), all, now);
            for key in &due {
                announcer.ended(key, true, now);
            }
            !due.is_empty()
        });
        assert_eq!(told.count(), 10);
    }

    #[test]
    fn few_are_under_way_at_once_and_what_nobody_heard_comes_again() {
        let start = Instant::now();
        let mut announcer = Announcer::new();
        let due = announcer.due(Some(1), || keys(40), start);
        assert_eq!(due, keys(40)[..AT_ONCE]);
        assert!(announcer.due(Some(1), Vec::new, start).is_empty());
        announcer.add(RecordKey::new(&[99u8]));
        announcer.ended(&due[0], true, start);
        assert_eq!(
            announcer.due(Some(1), Vec::new, start),
            [RecordKey::new(&[99u8])],
            "what is new goes first"
        );
        announcer.ended(&due[1], false, start);
        assert!(announcer.due(Some(1), Vec::new, start).is_empty());
        let mut told = Vec::new();
        let mut now = start + PAUSE;
        loop {
            let due = announcer.due(Some(1), Vec::new, now);
            if due.is_empty() {
                break;
            }
            for key in due {
                announcer.ended(&key, true, now);
                told.push(key);
            }
            now += Duration::from_secs(1);
        }
        assert_eq!(told.len(), 40 - AT_ONCE + 1);
        assert_eq!(told.last(), Some(&due[1]));
    }
}
