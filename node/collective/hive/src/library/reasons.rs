//! Why this node refused artifacts. An MO announces a refusal once. An author that missed it, or did not
//! follow that MO at the time, keeps announcing its artifact and gets the refusal again. Sans-IO.
//!
//! Each refusal goes to the whole swarm. So between two reminders a refusal is repeated at most once, and
//! repeats per announcer are limited: no peer can make an MO flood the swarm.

use std::collections::BTreeMap;

use cid::Cid;
use pagi_messages::{Did, Gate};

/// Maximum length of a reason kept by this node and by the author, in characters.
pub(super) const MAX_CHARS: usize = 500;
/// Maximum number of reasons remembered.
const MAX_REASONS: usize = 4096;
/// Maximum number of refusals repeated for one announcer between two reminders.
const REPEATED_FOR_ONE: usize = 16;

/// Reasons by artifact.
#[derive(Clone, Debug, Default)]
pub(super) struct Reasons {
    all: BTreeMap<Cid, (Gate, String)>,
    /// What was repeated since the last reminder, and for whom.
    repeated: BTreeMap<Cid, Did>,
}

impl Reasons {
    /// An artifact is refused.
    pub(super) fn keep(&mut self, cid: Cid, gate: Gate, reason: &str) {
        let reason = reason.chars().take(MAX_CHARS).collect();
        self.all.insert(cid, (gate, reason));
        if self.all.len() > MAX_REASONS {
            // CIDs are hashes, so this evicts an arbitrary entry.
            self.all.pop_first();
        }
    }

    /// The refusal to resend when `from` announces a refused artifact again. `None` if rate-limited.
    pub(super) fn repeat(&mut self, cid: &Cid, from: &Did) -> Option<(Gate, String)> {
        let reason = self.all.get(cid)?;
        let theirs = self.repeated.values().filter(|one| *one == from).count();
        if self.repeated.contains_key(cid) || theirs >= REPEATED_FOR_ONE {
            return None;
        }
        self.repeated.insert(*cid, from.clone());
        Some(reason.clone())
    }

    /// Resets the rate limit; called at each reminder.
    pub(super) fn remind(&mut self) {
        self.repeated.clear();
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::{SigningIdentity, cid_of};

    use super::*;

    #[test]
    fn a_refusal_is_repeated_now_and_then_and_one_announcer_hears_only_so_many() {
        let [loud, quiet] = [1, 2].map(|n| SigningIdentity::from_seed(&[n; 32]).did().clone());
        let cids: Vec<Cid> = (0..100_u32).map(|n| cid_of(&n.to_le_bytes())).collect();
        let (last, others) = cids.split_last().unwrap();
        let mut reasons = Reasons::default();
        assert_eq!(reasons.repeat(last, &quiet), None, "it was not refused");
        for cid in &cids {
            reasons.keep(*cid, Gate::Review, "it misleads");
        }
        for _ in 0..2 {
            for most in [REPEATED_FOR_ONE, 0] {
                let told = others.iter().flat_map(|cid| reasons.repeat(cid, &loud));
                assert_eq!(told.count(), most);
            }
            let told = reasons.repeat(last, &quiet);
            assert_eq!(told, Some((Gate::Review, "it misleads".to_owned())));
            assert_eq!(reasons.repeat(last, &quiet), None, "it was said just now");
            reasons.remind();
        }
    }

    #[test]
    fn the_memory_is_bounded() {
        let mut reasons = Reasons::default();
        for n in 0..5_000_u32 {
            reasons.keep(cid_of(&n.to_le_bytes()), Gate::Size, &"x".repeat(1_000));
        }
        assert_eq!(reasons.all.len(), MAX_REASONS);
        assert!(
            reasons
                .all
                .values()
                .all(|(_, text)| text.len() == MAX_CHARS)
        );
    }
}
