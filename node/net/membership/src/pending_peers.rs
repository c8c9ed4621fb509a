//! Tracks the handshake state and deadlines of peers, and past refusals. Pure: time comes in as an argument.

use std::collections::BTreeMap;

use pagi_bootstrap::wire::Remedy;
use pagi_messages::Did;

/// Time a peer has to prove its membership, in milliseconds.
pub const GRACE_MS: u64 = 10_000;
/// Pause between two attempts to ask a peer, milliseconds.
const ASK_AGAIN_MS: u64 = 2_000;
/// Duration of a peer's first ban, in milliseconds. It doubles with each further refusal.
const FIRST_BAN_MS: u64 = 15_000;
/// Maximum time a refused peer takes to disconnect, in milliseconds.
pub const LEAVES_MS: u64 = 5_000;
/// Maximum duration of a ban, in milliseconds.
pub const LONGEST_BAN_MS: u64 = 900_000;
/// Maximum number of nodes in a [`Ledger`].
const MAX_REMEMBERED: usize = 256;

/// A connected peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guest {
    since_ms: u64,
    asked_ms: Option<u64>,
    /// This node has let it in.
    pub admitted: bool,
    /// It was a member already when it connected.
    pub was_member: bool,
    /// It has let this node in.
    pub welcomed: bool,
    /// The digest of its notices, once it has sent one.
    pub digest: Option<String>,
    /// When this node began to disconnect it.
    leaving: Option<u64>,
}

/// An action that is due for a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Due {
    /// Ask it again to let this node in.
    Ask(Did),
    /// It was not admitted within the grace period.
    Expired(Did),
}

/// The connected peers.
#[derive(Clone, Debug, Default)]
pub struct PendingPeers {
    guests: BTreeMap<Did, Guest>,
}

impl PendingPeers {
    /// A peer connected.
    pub fn arrived(&mut self, did: Did, now_ms: u64) {
        self.guests.entry(did).or_insert(Guest {
            since_ms: now_ms,
            asked_ms: None,
            admitted: false,
            was_member: false,
            welcomed: false,
            digest: None,
            leaving: None,
        });
    }

    /// Its last connection closed.
    pub fn left(&mut self, did: &Did) {
        self.guests.remove(did);
    }

    /// A connected peer.
    pub fn guest(&mut self, did: &Did) -> Option<&mut Guest> {
        self.guests.get_mut(did)
    }

    /// Marks a peer as being disconnected. Returns `false` if it was marked already.
    pub fn leaving(&mut self, did: &Did, now_ms: u64) -> bool {
        match self.guests.get_mut(did) {
            Some(guest) => {
                guest.admitted = false;
                let news = guest.leaving.is_none();
                guest.leaving.get_or_insert(now_ms);
                news
            }
            None => true,
        }
    }

    /// Whether the peer was refused a moment ago and is still connected.
    pub fn is_leaving(&self, did: &Did, now_ms: u64) -> bool {
        let leaving = self.guests.get(did).and_then(|guest| guest.leaving);
        leaving.is_some_and(|since| now_ms < since.saturating_add(LEAVES_MS))
    }

    /// Whether nothing can become due, so that no timer is needed.
    pub fn is_settled(&self) -> bool {
        self.guests
            .values()
            .all(|guest| guest.admitted && guest.welcomed && guest.leaving.is_none())
    }

    /// What is to be done at `now_ms`.
    pub fn due(&mut self, now_ms: u64) -> Vec<Due> {
        let mut due = Vec::new();
        // Drop refused peers whose disconnect was never reported.
        self.guests.retain(|_, guest| {
            guest.leaving.is_none() || now_ms < guest.since_ms.saturating_add(LONGEST_BAN_MS)
        });
        for (did, guest) in &mut self.guests {
            if guest.leaving.is_some() {
                continue;
            }
            if !guest.admitted && now_ms >= guest.since_ms.saturating_add(GRACE_MS) {
                due.push(Due::Expired(did.clone()));
                continue;
            }
            let again = guest
                .asked_ms
                .is_none_or(|asked| now_ms >= asked.saturating_add(ASK_AGAIN_MS));
            if !guest.welcomed && again {
                guest.asked_ms = Some(now_ms);
                due.push(Due::Ask(did.clone()));
            }
        }
        due
    }

    /// Number of peers that have not yet admitted this node, excluding those being disconnected.
    pub fn undecided(&self) -> usize {
        let open = |guest: &&Guest| !guest.welcomed && guest.leaving.is_none();
        self.guests.values().filter(open).count()
    }

    /// Gives the peer a new grace period.
    pub fn extend(&mut self, did: &Did, now_ms: u64) {
        if let Some(guest) = self.guests.get_mut(did) {
            guest.since_ms = now_ms;
        }
    }

    /// Makes the next question to the peer due, unless it has let this node in.
    pub fn ask_again(&mut self, did: &Did) {
        if let Some(guest) = self.guests.get_mut(did) {
            guest.asked_ms = None;
        }
    }

    /// It answered, and need not be asked again while it is connected.
    pub fn answered(&mut self, did: &Did) {
        if let Some(guest) = self.guests.get_mut(did) {
            guest.asked_ms = Some(u64::MAX);
        }
    }
}

/// One node in a [`Ledger`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Why.
    pub reason: String,
    /// What may help.
    pub remedy: Remedy,
    /// Time of the last refusal, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Number of consecutive refusals.
    pub times: u32,
}

/// Nodes that were refused, or that refused.
#[derive(Clone, Debug, Default)]
pub struct Ledger(BTreeMap<Did, Entry>);

impl Ledger {
    /// Records a refusal. Returns how long to ban the node, in milliseconds.
    pub fn note(&mut self, did: &Did, reason: &str, now_ms: u64) -> u64 {
        self.note_with(did, reason, Remedy::default(), now_ms)
    }

    /// Like [`Ledger::note`], for a refusal that names its remedy.
    pub fn note_with(&mut self, did: &Did, reason: &str, remedy: Remedy, now_ms: u64) -> u64 {
        if self.0.len() >= MAX_REMEMBERED && !self.0.contains_key(did) {
            let oldest = self.0.iter().min_by_key(|(_, entry)| entry.at_ms);
            if let Some(oldest) = oldest.map(|(did, _)| did.clone()) {
                self.0.remove(&oldest);
            }
        }
        let entry = self.0.entry(did.clone()).or_insert(Entry {
            reason: String::new(),
            remedy,
            at_ms: 0,
            times: 0,
        });
        entry.times = entry.times.saturating_add(1);
        reason.clone_into(&mut entry.reason);
        entry.remedy = remedy;
        entry.at_ms = now_ms;
        let doublings = (entry.times - 1).min(16);
        FIRST_BAN_MS
            .saturating_mul(1 << doublings)
            .min(LONGEST_BAN_MS)
    }

    /// Forgets the refusals recorded for `did`. Returns whether there were any.
    pub fn clear(&mut self, did: &Did) -> bool {
        self.0.remove(did).is_some()
    }

    /// The nodes, latest first.
    pub fn list(&self) -> Vec<(&Did, &Entry)> {
        let mut all: Vec<_> = self.0.iter().collect();
        all.sort_by_key(|(_, entry)| std::cmp::Reverse(entry.at_ms));
        all
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    fn did(seed: u8) -> Did {
        SigningIdentity::from_seed(&[seed; 32]).did().clone()
    }

    #[test]
    fn a_guest_is_asked_until_it_answers_and_sent_away_when_its_time_is_up() {
        let mut door = PendingPeers::default();
        let (silent, member) = (did(1), did(2));
        door.arrived(silent.clone(), 1_000);
        door.arrived(member.clone(), 1_000);
        let asked = door.due(1_000);
        assert_eq!(asked.len(), 2);
        assert!(door.due(1_500).is_empty());
        let guest = door.guest(&member).unwrap();
        (guest.admitted, guest.welcomed) = (true, true);
        assert_eq!(door.undecided(), 1);
        assert_eq!(door.due(3_000), [Due::Ask(silent.clone())]);
        door.answered(&silent);
        assert!(door.due(9_000).is_empty());
        assert_eq!(door.due(11_000), [Due::Expired(silent.clone())]);
        assert!(!door.is_leaving(&silent, 11_000));
        assert!(door.leaving(&silent, 11_000) && !door.leaving(&silent, 12_000));
        assert!(door.is_leaving(&silent, 15_999) && !door.is_leaving(&silent, 16_000));
        assert!(door.due(99_000).is_empty());
        assert_eq!(door.undecided(), 0);
        // It comes back: its time starts anew.
        door.left(&silent);
        door.arrived(silent.clone(), 100_000);
        assert_eq!(door.due(100_000), [Due::Ask(silent)]);
    }

    #[test]
    fn each_refusal_in_a_row_keeps_away_for_longer() {
        let mut ledger = Ledger::default();
        let one = did(1);
        let times: Vec<u64> = (0..9).map(|n| ledger.note(&one, "no", n)).collect();
        assert_eq!(times[..3], [15_000, 30_000, 60_000]);
        assert_eq!(times[8], LONGEST_BAN_MS);
        assert_eq!(ledger.list()[0].1.times, 9);
        ledger.clear(&one);
        assert_eq!(ledger.note(&one, "no", 9), 15_000);
        for seed in 2..=u8::MAX {
            ledger.note(&did(seed), "no", u64::from(seed) + 100);
        }
        ledger.note(&did(0), "no", 1_000);
        ledger.note(
            &SigningIdentity::from_seed(&[[1; 16], [2; 16]].concat().try_into().unwrap())
                .did()
                .clone(),
            "no",
            2_000,
        );
        assert!(ledger.list().len() <= MAX_REMEMBERED);
        assert_eq!(ledger.list()[0].1.at_ms, 2_000);
    }
}
