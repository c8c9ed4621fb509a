//! Detects skew between this machine's clock and those of other nodes. With minutes of skew, nodes refuse
//! each other's messages as too old or too new. Pure.

use std::{collections::BTreeMap, fmt, mem};

use pagi_messages::{Did, wire::MAX_CLOCK_SKEW_MS};

/// Smallest clock skew that is reported, in milliseconds. Lower than the skew at which messages are refused.
const TOLD_MS: i64 = MAX_CLOCK_SKEW_MS as i64 / 2;
/// Interval between clock comparisons, and the delay before the first, in milliseconds.
const EVERY_MS: u64 = 30_000;
/// How long a node's clock sample stays valid, in milliseconds.
const RECENT_MS: u64 = 600_000;
/// Jump of the wall clock against the monotonic clock, in milliseconds, above which the clock is assumed to
/// have been set, or the computer to have slept.
const STEP_MS: u64 = 5_000;
/// Maximum number of nodes whose clocks are compared.
const MOST: usize = 64;

/// How far this machine's clock is from those of other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Difference {
    /// Negative if this machine's clock is behind.
    ahead_ms: i64,
    /// Number of nodes that show the skew.
    nodes: usize,
}

impl fmt::Display for Difference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.ahead_ms.unsigned_abs() / 1_000;
        let (length, unit) = match seconds {
            0..120 => (seconds, "seconds"),
            120..7_200 => (seconds / 60, "minutes"),
            7_200..172_800 => (seconds / 3_600, "hours"),
            _ => (seconds / 86_400, "days"),
        };
        let side = if self.ahead_ms > 0 {
            "ahead of"
        } else {
            "behind"
        };
        let others = if self.nodes == 1 { "node" } else { "nodes" };
        write!(
            formatter,
            "this machine's clock is {length} {unit} {side} {} other {others}",
            self.nodes
        )
    }
}

/// A clock sample taken from one node's messages.
#[derive(Clone, Copy, Debug)]
struct Word {
    /// The smallest age of a message on arrival; negative if its timestamp was in the future. Older messages
    /// were delayed in transit or replayed.
    age_ms: i64,
    /// When the message with the smallest age arrived.
    since: u64,
    /// When the last message arrived.
    last: u64,
}

/// Samples of other nodes' clocks. Times are monotonic unless stated otherwise.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    words: BTreeMap<Did, Word>,
    /// The wall-clock time at which the monotonic clock was zero.
    epoch_ms: u64,
    compared: u64,
    found: Option<Difference>,
}

impl Clocks {
    /// Records a message from `author` that arrived at `now`. It was sent at `sent_ms` by the author's wall
    /// clock and received at `wall_ms` by this machine's. Returns a skew only when it is first detected.
    pub(super) fn heard(
        &mut self,
        author: &Did,
        sent_ms: u64,
        wall_ms: u64,
        now: u64,
    ) -> Option<Difference> {
        let epoch_ms = wall_ms.saturating_sub(now);
        if epoch_ms.abs_diff(self.epoch_ms) > STEP_MS {
            *self = Self {
                epoch_ms,
                compared: now,
                ..Self::default()
            };
        }
        let apart = i64::try_from(wall_ms.abs_diff(sent_ms)).unwrap_or(i64::MAX);
        let age_ms = if sent_ms > wall_ms { -apart } else { apart };
        let newest = Word {
            age_ms,
            since: now,
            last: now,
        };
        let has_room = self.words.len() < MOST;
        match self.words.get_mut(author) {
            Some(word) if word.age_ms < age_ms && now.saturating_sub(word.since) < RECENT_MS => {
                word.last = now;
            }
            Some(word) => *word = newest,
            None if has_room => {
                self.words.insert(author.clone(), newest);
            }
            None => {}
        }
        if now.saturating_sub(self.compared) < EVERY_MS {
            return None;
        }
        self.compared = now;
        self.words
            .retain(|_, word| now.saturating_sub(word.last) < RECENT_MS);
        let found = difference(self.words.values().map(|word| word.age_ms).collect());
        let before = mem::replace(&mut self.found, found);
        found.filter(|_| before.is_none())
    }

    /// The skew at `now`, if the clocks were compared recently.
    pub(super) fn found(&self, now: u64) -> Option<Difference> {
        let lately = now.saturating_sub(self.compared) < RECENT_MS;
        self.found.filter(|_| lately)
    }
}

/// Estimates the skew as the median of the nodes' message ages, so that a few wrong clocks have no effect.
fn difference(mut ages: Vec<i64>) -> Option<Difference> {
    ages.sort_unstable();
    let upper = *ages.get(ages.len() / 2)?;
    let lower = *ages.get(ages.len().saturating_sub(1) / 2)?;
    // With an even count, take the value closest to zero between the two middle ones.
    let ahead_ms = 0_i64.clamp(lower, upper);
    let as_far = |age: &&i64| age.signum() == ahead_ms.signum() && age.abs() >= TOLD_MS;
    let nodes = ages.iter().filter(as_far).count();
    (ahead_ms.abs() >= TOLD_MS).then_some(Difference { ahead_ms, nodes })
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use super::*;

    const WALL: u64 = 1_800_000_000_000;
    const MINUTE: i64 = 60_000;

    fn did(seed: u8) -> Did {
        SigningIdentity::from_seed(&[seed; 32]).did().clone()
    }

    /// A message of the node `seed` that is `age_ms` old when it comes, `now` after the start.
    fn hear(clocks: &mut Clocks, seed: u8, age_ms: i64, now: u64) -> Option<String> {
        let wall = WALL + now;
        let sent = wall.saturating_add_signed(-age_ms);
        let found = clocks.heard(&did(seed), sent, wall, now);
        found.map(|difference| difference.to_string())
    }

    #[test]
    fn a_clock_that_is_off_is_told_once_with_how_far_and_from_how_many() {
        for (ages, told) in [
            (
                [7 * MINUTE, 8 * MINUTE, 0],
                "7 minutes ahead of 2 other nodes",
            ),
            ([-3 * MINUTE; 3], "3 minutes behind 3 other nodes"),
            ([-90_000; 3], "90 seconds behind 3 other nodes"),
            ([300 * MINUTE; 3], "5 hours ahead of 3 other nodes"),
        ] {
            let mut clocks = Clocks::default();
            for (seed, age) in (1..).zip(ages) {
                assert_eq!(hear(&mut clocks, seed, age, 1_000), None, "too early");
            }
            assert_eq!(clocks.found(1_000), None);
            let found = hear(&mut clocks, 1, ages[0], 40_000).unwrap();
            assert_eq!(found, format!("this machine's clock is {told}"));
            assert_eq!(hear(&mut clocks, 1, ages[0], 80_000), None, "once");
            assert_eq!(clocks.found(80_000).unwrap().to_string(), found);
            assert_eq!(clocks.found(80_000 + RECENT_MS), None, "nobody is heard");
        }
    }

    #[test]
    fn one_wrong_clock_among_others_and_old_messages_say_nothing() {
        let mut clocks = Clocks::default();
        hear(&mut clocks, 1, -9 * MINUTE, 0);
        for seed in 2..5 {
            // What somebody repeats is older than what the node says itself.
            hear(&mut clocks, seed, 50, 10);
            hear(&mut clocks, seed, 9 * MINUTE, 20);
        }
        assert_eq!(hear(&mut clocks, 2, 9 * MINUTE, 40_000), None);
        assert_eq!(clocks.found(40_000), None);
        // Two others that disagree with each other.
        let mut clocks = Clocks::default();
        hear(&mut clocks, 1, -9 * MINUTE, 0);
        hear(&mut clocks, 2, 0, 0);
        assert_eq!(hear(&mut clocks, 2, 0, 40_000), None);
    }

    #[test]
    fn a_clock_that_was_set_is_compared_anew() {
        let mut clocks = Clocks::default();
        hear(&mut clocks, 1, -5 * MINUTE, 0);
        assert!(hear(&mut clocks, 1, -5 * MINUTE, 40_000).is_some());
        let right = WALL + 50_000 + 300_000;
        assert_eq!(clocks.heard(&did(1), right, right, 50_000), None);
        assert_eq!(clocks.found(50_000), None);
    }

    #[test]
    fn what_was_said_long_ago_counts_no_more() {
        let mut clocks = Clocks::default();
        // The other node's clock was wrong, and was set.
        hear(&mut clocks, 1, -5 * MINUTE, 0);
        assert!(hear(&mut clocks, 1, 0, 40_000).is_some());
        hear(&mut clocks, 1, 0, RECENT_MS + 1_000);
        assert_eq!(clocks.found(RECENT_MS + 1_000), None);
    }
}
