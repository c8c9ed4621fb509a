//! Rate limit on the event and audit log entries that outsiders cause. Both logs hold a fixed number of
//! entries, so unlimited writes would push everything else out of them.

use std::time::{Duration, Instant};

use crate::batch::Batch;

/// Burst size: how many batches in a row may write their log entries.
const BURST: u32 = 20;
/// Refill interval: one more batch is allowed per interval. A year at this rate fills most of a log, never all.
const INTERVAL: Duration = Duration::from_secs(180);

/// See the module documentation.
#[derive(Debug)]
pub(crate) struct Outsiders {
    left: u32,
    /// The time up to which `left` was refilled.
    filled: Instant,
    /// Batches whose entries were left out since the last one that was written.
    omitted: u64,
}

impl Outsiders {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            left: BURST,
            filled: now,
            omitted: 0,
        }
    }

    /// Applies the rate limit. Returns the whole batch, noting how many before it lost their log entries, or
    /// the batch without its log entries.
    pub(crate) fn admit(&mut self, batch: Batch, now: Instant) -> Batch {
        while self.left < BURST && now.duration_since(self.filled) >= INTERVAL {
            self.left += 1;
            self.filled += INTERVAL;
        }
        if self.left == BURST {
            self.filled = now;
        }
        if self.left == 0 {
            self.omitted += 1;
            return batch.without_log_entries();
        }
        self.left -= 1;
        batch.noting_omitted(std::mem::take(&mut self.omitted))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::AuditRecord;

    fn batch() -> Batch {
        let record = AuditRecord::new("2026-01-01T00:00:00Z", "gate", "admitted", "refused");
        Batch::new()
            .setting("refusals", json!(1))
            .audit(record.with_detail(json!({"reason": "a stranger"})))
    }

    #[test]
    fn outsiders_cause_a_burst_and_then_an_entry_now_and_then() {
        let start = Instant::now();
        let mut outsiders = Outsiders::new(start);
        let mut whole = |count: u32, now| {
            let batches = (0..count).map(|_| outsiders.admit(batch(), now));
            batches.filter(|batch| batch.log_entries() == 1).count()
        };
        assert_eq!(whole(1_000, start), 20);
        assert_eq!(whole(1_000, start + 3 * INTERVAL), 3);
        let day = Duration::from_secs(86_400);
        assert_eq!(whole(1_000, start + day), 20);
        // What else is in a batch is always written.
        assert!(!outsiders.admit(batch(), start + day).is_empty());
    }

    #[test]
    fn the_next_entry_says_how_many_were_left_out() {
        let start = Instant::now();
        let mut outsiders = Outsiders::new(start);
        for _ in 0..25 {
            let _ = outsiders.admit(batch(), start);
        }
        let next = outsiders.admit(batch(), start + INTERVAL);
        assert!(
            format!("{next:?}").contains("\"omitted_before\": Number(5)"),
            "{next:?}"
        );
    }
}
