//! How much each member may add to the history in an hour. Sans-IO.
//!
//! Merged artifacts stay on every node permanently, so gates that check one artifact at a time cannot keep
//! one member from filling all disks.

use std::collections::BTreeMap;

use pagi_messages::Did;

/// Bytes of artifacts a node may add in an hour: more than a hundred common lessons.
pub const BYTES_PER_HOUR: u64 = 256 * 1024;
/// Time in which a node's budget refills completely, in milliseconds.
pub const HOUR_MS: u64 = 3_600_000;

/// What nodes have added lately.
#[derive(Clone, Debug, Default)]
pub struct Allowance {
    /// Per node: the bytes still counted against its budget, and when that was calculated.
    spent: BTreeMap<Did, (u64, u64)>,
}

/// How many of the `spent` bytes still count at `now_ms`.
fn left((spent, at_ms): (u64, u64), now_ms: u64) -> u64 {
    let passed = now_ms.saturating_sub(at_ms);
    spent.saturating_sub(BYTES_PER_HOUR.saturating_mul(passed) / HOUR_MS)
}

impl Allowance {
    /// Charges `bytes` to the first of `nodes` that has enough budget at `now_ms`. Returns whether one had.
    pub fn take<'a>(
        &mut self,
        nodes: impl IntoIterator<Item = &'a Did>,
        bytes: usize,
        now_ms: u64,
    ) -> bool {
        self.spent.retain(|_, spent| left(*spent, now_ms) > 0);
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        for node in nodes {
            let before = self.spent.get(node).map_or(0, |spent| left(*spent, now_ms));
            let after = before.saturating_add(bytes);
            if after <= BYTES_PER_HOUR {
                self.spent.insert(node.clone(), (after, now_ms));
                return true;
            }
        }
        false
    }

    /// Whether `node` has any budget left at `now_ms`.
    #[must_use]
    pub fn has_left(&self, node: &Did, now_ms: u64) -> bool {
        let spent = self.spent.get(node);
        spent.is_none_or(|spent| left(*spent, now_ms) < BYTES_PER_HOUR)
    }

    /// Charges `bytes` that cannot be split to `node`, if it has any budget left, and returns whether it had.
    /// This may overdraw the budget; the node then waits longer.
    pub fn owe(&mut self, node: &Did, bytes: usize, now_ms: u64) -> bool {
        if !self.has_left(node, now_ms) {
            return false;
        }
        let before = self.spent.get(node).map_or(0, |spent| left(*spent, now_ms));
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        let after = before.saturating_add(bytes);
        self.spent.insert(node.clone(), (after, now_ms));
        true
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    #[test]
    fn each_node_has_its_own_and_it_comes_back_with_time() {
        let [one, two] = [1, 2].map(|n| SigningIdentity::from_seed(&[n; 32]).did().clone());
        let mut allowance = Allowance::default();
        let quarter = 64 * 1024;
        for _ in 0..4 {
            assert!(allowance.take([&one], quarter, 1_000));
        }
        assert!(!allowance.take([&one], 1, 1_000));
        assert!(allowance.take([&two], quarter, 1_000));
        assert!(!allowance.take([&one], quarter, 1_000 + HOUR_MS / 4 - 1));
        assert!(allowance.take([&one], quarter, 1_000 + HOUR_MS / 4));
        // A twin that two nodes claim is heard while one of them may speak.
        assert!(allowance.take([&one, &two], quarter, 1_000 + HOUR_MS / 4));
        // A clock that goes back gives nothing and takes nothing.
        assert!(!allowance.take([&one], quarter, 0));
        assert!(allowance.take([&one], 4 * quarter, u64::MAX));
        assert_eq!(allowance.spent.len(), 1);
    }

    #[test]
    fn what_is_too_much_for_an_hour_takes_hours_to_wear_off() {
        let node = SigningIdentity::from_seed(&[1; 32]).did().clone();
        let mut allowance = Allowance::default();
        assert!(allowance.has_left(&node, 0) && allowance.owe(&node, 2 * 1024 * 1024, 0));
        assert!(!allowance.has_left(&node, 0));
        assert!(!allowance.owe(&node, 1, 7 * HOUR_MS));
        assert!(allowance.owe(&node, 1, 7 * HOUR_MS + 1_000));
    }
}
