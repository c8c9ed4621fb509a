//! Decides on which relays to hold a reservation. Pure: time comes in as an argument, what to do
//! goes out as a list.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use libp2p::PeerId;

/// Number of relays to hold a reservation on, since one may fail. If other relays fill these slots, up to
/// as many user-chosen relays are added, so that no outsider can control all routes to this node.
const WANTED: usize = 2;
/// Maximum relays tracked, unless the user chose them.
const MAX_KNOWN: usize = 32;
/// How long a relay may take to answer.
const ANSWER_TIME: Duration = Duration::from_secs(20);
/// Longest pause after a refusal.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// Peers that offer to relay, and where we stand with each.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    known: HashMap<PeerId, Relay>,
}

#[derive(Debug)]
struct Relay {
    /// Whether it is one of the user's choice.
    chosen: bool,
    state: State,
    failures: u32,
    next: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Asked(Instant),
    Reserved,
}

impl Relays {
    /// A connected peer offers to relay; `chosen` is one that the user named.
    pub(crate) fn offered(&mut self, peer: PeerId, chosen: bool, now: Instant) {
        if chosen || self.known.len() < MAX_KNOWN {
            self.known.entry(peer).or_insert(Relay {
                chosen,
                state: State::Idle,
                failures: 0,
                next: now,
            });
        }
    }

    /// A peer is gone or offers nothing any more.
    pub(crate) fn gone(&mut self, peer: &PeerId) {
        self.known.remove(peer);
    }

    /// A relay has granted a reservation.
    pub(crate) fn reserved(&mut self, peer: &PeerId) {
        if let Some(relay) = self.known.get_mut(peer) {
            relay.state = State::Reserved;
            relay.failures = 0;
        }
    }

    /// A relay has refused, or a reservation has ended.
    pub(crate) fn failed(&mut self, peer: &PeerId, now: Instant) {
        if let Some(relay) = self.known.get_mut(peer) {
            relay.state = State::Idle;
            relay.failures = relay.failures.saturating_add(1);
            relay.next = now + Duration::from_secs(1 << relay.failures.min(9)).min(MAX_PAUSE);
        }
    }

    /// A reservation was given back.
    pub(crate) fn released(&mut self, peer: &PeerId) {
        if let Some(relay) = self.known.get_mut(peer) {
            relay.state = State::Idle;
        }
    }

    /// The relays to ask for a reservation; each counts as asked from here on.
    pub(crate) fn due(&mut self, now: Instant) -> Vec<PeerId> {
        for relay in self.known.values_mut() {
            if matches!(relay.state, State::Asked(since) if now >= since + ANSWER_TIME) {
                relay.state = State::Idle;
                relay.failures = relay.failures.saturating_add(1);
                relay.next = now + MAX_PAUSE;
            }
        }
        let busy = || self.known.values().filter(|r| r.state != State::Idle);
        let mut open = busy().count();
        let mut chosen = busy().filter(|relay| relay.chosen).count();
        let mut ready: Vec<(&PeerId, &mut Relay)> = self
            .known
            .iter_mut()
            .filter(|(_, relay)| relay.state == State::Idle && relay.next <= now)
            .collect();
        ready.sort_by_key(|(peer, relay)| (!relay.chosen, relay.failures, **peer));
        let mut asked = Vec::new();
        for (peer, relay) in ready {
            if open < WANTED || (relay.chosen && chosen < WANTED) {
                open += 1;
                chosen += usize::from(relay.chosen);
                relay.state = State::Asked(now);
                asked.push(*peer);
            }
        }
        asked
    }

    /// Whether a relay holds a reservation for this node, or is asked to.
    pub(crate) fn counts_on(&self, peer: &PeerId) -> bool {
        let relay = self.known.get(peer);
        relay.is_some_and(|relay| relay.state != State::Idle)
    }

    /// Relays that hold a reservation for this node, by peer id.
    pub(crate) fn held(&self) -> Vec<PeerId> {
        let mut held: Vec<PeerId> = self
            .known
            .iter()
            .filter(|(_, relay)| relay.state == State::Reserved)
            .map(|(peer, _)| *peer)
            .collect();
        held.sort();
        held
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_relays_are_asked_and_a_third_takes_over() {
        let now = Instant::now();
        let mut relays = Relays::default();
        for _ in 0..3 {
            relays.offered(PeerId::random(), true, now);
        }
        let asked = relays.due(now);
        assert_eq!(asked.len(), 2);
        assert!(relays.due(now).is_empty(), "both are busy");
        relays.reserved(&asked[0]);
        relays.failed(&asked[1], now);
        let third = relays.due(now);
        assert!(third.len() == 1 && !asked.contains(&third[0]));
        relays.reserved(&third[0]);
        assert_eq!(relays.held().len(), 2);
        relays.gone(&asked[0]);
        assert_eq!(relays.due(now + MAX_PAUSE), [asked[1]]);
    }

    #[test]
    fn others_relay_where_the_chosen_are_gone_and_keep_none_of_them_out() {
        let now = Instant::now();
        let chosen = PeerId::random();
        let mut relays = Relays::default();
        relays.offered(chosen, true, now);
        for _ in 0..2 * MAX_KNOWN {
            relays.offered(PeerId::random(), false, now);
        }
        assert_eq!(relays.known.len(), MAX_KNOWN);
        let asked = relays.due(now);
        assert_eq!((asked.len(), asked[0]), (WANTED, chosen));
        asked.iter().for_each(|relay| relays.reserved(relay));
        relays.gone(&chosen);
        let next = relays.due(now);
        assert!(next.len() == 1 && !asked.contains(&next[0]));
        relays.reserved(&next[0]);
        // It comes back while two others relay, and many more offer to.
        relays.offered(PeerId::random(), false, now);
        relays.offered(chosen, true, now);
        assert_eq!(relays.due(now), [chosen]);
        assert!(relays.due(now).is_empty());
    }

    #[test]
    fn a_relay_that_refuses_is_asked_ever_more_seldom() {
        let start = Instant::now();
        let relay = PeerId::random();
        let mut relays = Relays::default();
        relays.offered(relay, true, start);
        let mut now = start;
        let mut pauses = Vec::new();
        for _ in 0..10 {
            assert_eq!(relays.due(now), [relay]);
            relays.failed(&relay, now);
            let failed = now;
            while relays.due(now).is_empty() {
                now += Duration::from_secs(1);
            }
            pauses.push((now - failed).as_secs());
            relays.released(&relay);
        }
        assert_eq!(pauses, [2, 4, 8, 16, 32, 64, 128, 256, 300, 300]);
    }

    #[test]
    fn a_silent_relay_is_given_up_for_a_while() {
        let now = Instant::now();
        let relay = PeerId::random();
        let mut relays = Relays::default();
        relays.offered(relay, true, now);
        assert_eq!(relays.due(now), [relay]);
        let later = now + ANSWER_TIME;
        assert!(relays.due(later).is_empty() && relays.held().is_empty());
        assert_eq!(relays.due(later + MAX_PAUSE), [relay]);
    }
}
