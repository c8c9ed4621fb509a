//! The time by which things may expire. A clock that is set far ahead for a moment makes everything look
//! expired, and what is deleted by it does not come back when it is set right.

use std::time::{Duration, Instant};

/// A wall clock that ran so much farther than the time that passed was set, milliseconds.
const JUMP_MS: u64 = 60_000;
/// How long such a clock is not believed.
const DOUBT: Duration = Duration::from_secs(600);

/// A wall clock that is not believed for some minutes after it jumped ahead, as it also does where the
/// machine slept. Pure: both times come in as arguments.
#[derive(Clone, Copy, Debug, Default)]
pub struct SureClock {
    /// What it was last believed to say, and when.
    last: Option<(u64, Instant)>,
    /// Since when it is ahead.
    ahead: Option<Instant>,
}

impl SureClock {
    /// How late it surely is, milliseconds since the Unix epoch, where the wall clock says `wall_ms` at
    /// the moment `now`.
    pub fn sure(&mut self, wall_ms: u64, now: Instant) -> u64 {
        if let Some((last_ms, at)) = self.last {
            let passed = now.saturating_duration_since(at).as_millis();
            let passed = u64::try_from(passed).unwrap_or(u64::MAX);
            let sure_ms = last_ms.saturating_add(passed);
            if wall_ms > sure_ms.saturating_add(JUMP_MS) {
                let ahead = *self.ahead.get_or_insert(now);
                if now.saturating_duration_since(ahead) < DOUBT {
                    return sure_ms;
                }
            }
        }
        (self.last, self.ahead) = (Some((wall_ms, now)), None);
        wall_ms
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_set_ahead_is_believed_after_a_while_only() {
        const DAYS: u64 = 3 * 24 * 3_600_000;
        let (start, doubt) = (Instant::now(), DOUBT.as_secs());
        let mut clock = SureClock::default();
        let mut sure = |wall_ms, s| clock.sure(wall_ms, start + Duration::from_secs(s));
        assert_eq!(sure(1_000, 0), 1_000);
        assert_eq!(sure(31_500, 30), 31_500, "clocks drift");
        assert_eq!(sure(DAYS, 60), 61_500, "far ahead for one look");
        assert_eq!(sure(91_000, 90), 91_000);
        // For good this time.
        assert_eq!(sure(DAYS, 100), 101_000);
        assert_eq!(sure(DAYS, 99 + doubt), (100 + doubt) * 1_000);
        assert_eq!(sure(DAYS, 100 + doubt), DAYS);
        assert_eq!(sure(DAYS + 1_000, 101 + doubt), DAYS + 1_000);
        assert_eq!(
            sure(5, 102 + doubt),
            5,
            "nothing expires by a clock set back"
        );
    }
}
