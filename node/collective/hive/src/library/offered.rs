//! Artifacts of this node that nobody merged yet: when they are announced again, and who refused them.
//! Sans-IO.
//!
//! Each announcement goes to the whole swarm, so they back off until a new term begins. The next MO may
//! accept what one MO refused, so an artifact is given up only after several refusals. If a person on another
//! node rejected it and this node becomes MO, this node's reviewer decides.

use std::collections::{BTreeMap, BTreeSet};

use cid::Cid;
use pagi_messages::Did;
use serde_json::{Value, json};

/// The first wait between two announcements, milliseconds; it doubles each time.
const FIRST_MS: u64 = 10_000;
/// The longest wait between two announcements, milliseconds.
const LONGEST_MS: u64 = 600_000;
/// Number of MOs that must refuse an artifact before it is given up.
const REFUSALS: usize = 3;

/// The announcement state of an artifact offered to the MO.
#[derive(Clone, Debug)]
pub(super) struct Offered {
    due_ms: u64,
    wait_ms: u64,
    refused_by: BTreeSet<Did>,
}

impl Offered {
    /// An artifact that is due at once and was already refused by the MOs in `refused_by`.
    pub(super) fn new(refused_by: BTreeSet<Did>) -> Self {
        Self {
            due_ms: 0,
            wait_ms: FIRST_MS,
            refused_by,
        }
    }

    /// Whether it is to be announced at `now_ms` while `mo` is in office.
    pub(super) fn is_due(&self, mo: Option<&Did>, now_ms: u64) -> bool {
        self.due_ms <= now_ms && mo.is_none_or(|mo| !self.refused_by.contains(mo))
    }

    /// It was announced.
    pub(super) fn announced(&mut self, now_ms: u64) {
        self.due_ms = now_ms.saturating_add(self.wait_ms);
        self.wait_ms = self.wait_ms.saturating_mul(2).min(LONGEST_MS);
    }

    /// Postpones the next announcement to `from_ms`, when the current MO will consider it again.
    pub(super) fn rest(&mut self, from_ms: u64) {
        self.due_ms = from_ms;
    }

    /// Resets the backoff for a new term, whose MO has received no announcement yet.
    pub(super) fn begin_anew(&mut self) {
        self.due_ms = 0;
        self.wait_ms = FIRST_MS;
    }

    /// Records a permanent refusal by `mo`. Returns whether the artifact is still offered to other MOs.
    pub(super) fn refused(&mut self, mo: &Did) -> bool {
        self.refused_by.insert(mo.clone());
        self.refused_by.len() < REFUSALS
    }

    /// Whether an MO has refused it.
    pub(super) fn was_refused(&self) -> bool {
        !self.refused_by.is_empty()
    }
}

/// Which MOs refused each artifact that is still offered, for storage.
pub(super) fn refusals(own: &BTreeMap<Cid, Offered>) -> Value {
    let refused = own.iter().filter(|(_, offered)| offered.was_refused());
    let named: BTreeMap<String, &BTreeSet<Did>> = refused
        .map(|(cid, offered)| (cid.to_string(), &offered.refused_by))
        .collect();
    json!(named)
}

/// Restores the output of [`refusals`], keyed by CID.
pub(super) fn restore(refusals: Option<Value>) -> BTreeMap<String, BTreeSet<Did>> {
    let refusals = refusals.and_then(|value| serde_json::from_value(value).ok());
    refusals.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use pagi_messages::{SigningIdentity, cid_of};

    use super::*;

    fn mo(n: u8) -> Did {
        SigningIdentity::from_seed(&[n; 32]).did().clone()
    }

    #[test]
    fn announcements_become_rarer_until_another_mo_is_in_office() {
        let (first, mut now) = (mo(1), 0);
        let mut offered = Offered::new(BTreeSet::new());
        for wait in [10, 20, 40, 80, 160, 320, 600, 600] {
            assert!(offered.is_due(Some(&first), now));
            offered.announced(now);
            now += wait * 1_000;
            assert!(!offered.is_due(Some(&first), now - 1), "after {wait} s");
        }
        offered.announced(now);
        offered.begin_anew();
        assert!(offered.is_due(Some(&mo(2)), now));
        offered.announced(now);
        assert!(offered.is_due(Some(&mo(2)), now + FIRST_MS));
        offered.rest(now + 2 * FIRST_MS);
        assert!(!offered.is_due(Some(&mo(2)), now + FIRST_MS));
    }

    #[test]
    fn three_mos_have_to_refuse_it_and_none_is_asked_twice() {
        let mut offered = Offered::new(BTreeSet::new());
        assert!(offered.refused(&mo(1)) && offered.refused(&mo(1)));
        offered.begin_anew();
        assert!(!offered.is_due(Some(&mo(1)), 0) && offered.is_due(Some(&mo(2)), 0));
        // A restart forgets none of them.
        let (cid, other) = (cid_of(b"1"), cid_of(b"2"));
        let own = BTreeMap::from([(cid, offered), (other, Offered::new(BTreeSet::new()))]);
        let mut kept = restore(Some(refusals(&own)));
        assert_eq!(kept.len(), 1);
        let mut offered = Offered::new(kept.remove(&cid.to_string()).unwrap());
        assert!(offered.refused(&mo(2)));
        assert!(!offered.refused(&mo(3)));
        assert!(restore(None).is_empty());
    }
}
