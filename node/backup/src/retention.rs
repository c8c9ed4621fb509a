//! When a snapshot is due, and which ones are kept.

use time::{Duration, OffsetDateTime};

/// Shortest time between two snapshots that a running node takes by itself.
const INTERVAL: Duration = Duration::HOUR;
/// Number of snapshots kept.
pub(crate) const KEPT: usize = 4;
/// Number of the newest snapshots that are always kept.
const ALWAYS_KEPT: usize = 2;

/// Whether a store last written at `changed` needs a snapshot, given the time of the `newest` one.
pub(crate) fn is_due(
    newest: Option<OffsetDateTime>,
    changed: OffsetDateTime,
    now: OffsetDateTime,
) -> bool {
    // A snapshot from the future means that the clock went back; waiting for that time could take years.
    newest.is_none_or(|newest| newest > now || (changed >= newest && now - newest >= INTERVAL))
}

/// The index of a snapshot to delete, if there are too many. `times` is newest first. One snapshot a day is
/// preferred to several, so that damage that is noticed late has not reached them all.
pub(crate) fn surplus(times: &[OffsetDateTime]) -> Option<usize> {
    if times.len() <= KEPT {
        return None;
    }
    let repeats_a_day = |&index: &usize| times[index].date() == times[index - 1].date();
    let repeated = (ALWAYS_KEPT..times.len()).rfind(repeats_a_day);
    Some(repeated.unwrap_or(times.len() - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hour(hour: i64) -> OffsetDateTime {
        OffsetDateTime::UNIX_EPOCH + Duration::hours(hour)
    }

    #[test]
    fn only_a_changed_store_gets_a_snapshot_and_at_most_hourly() {
        let minute = Duration::MINUTE;
        assert!(is_due(None, hour(0), hour(0)));
        assert!(!is_due(Some(hour(5)), hour(4), hour(5000)));
        assert!(!is_due(Some(hour(5)), hour(5) + minute, hour(6) - minute));
        assert!(is_due(Some(hour(5)), hour(5) + minute, hour(6)));
        assert!(is_due(Some(hour(5000)), hour(4), hour(5)));
    }

    #[test]
    fn the_newest_two_and_the_last_of_two_earlier_days_are_kept() {
        let mut times = Vec::new();
        for now in 0..=100 {
            times.insert(0, hour(now));
            while let Some(index) = surplus(&times) {
                times.remove(index);
            }
            assert_eq!(times.len(), KEPT.min(now as usize + 1));
        }
        assert_eq!(times, [100, 99, 95, 71].map(hour));
    }
}
