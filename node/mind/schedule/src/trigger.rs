//! When a schedule is due next. Pure; times are seconds since the Unix epoch.

use std::path::PathBuf;

use croner::Cron;
use jiff::{Timestamp, tz::TimeZone};
use pagi_messages::EventType;
use serde::{Deserialize, Serialize};

/// What makes a schedule run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Trigger {
    Once(i64),
    /// A fixed interval of elapsed time, unaffected by time zone changes.
    Interval {
        start: i64,
        seconds: i64,
    },
    /// A cron expression of five fields, in local time.
    Cron(String),
    Event(EventType),
    Folder(PathBuf),
}

impl Trigger {
    /// The first due time after `after`; `None` if there is none, or the trigger is not time-based.
    pub(crate) fn next(&self, after: i64, zone: &TimeZone) -> Option<i64> {
        match self {
            Self::Once(at) => (*at > after).then_some(*at),
            Self::Interval { start, seconds } => {
                Some(after + seconds - (after - start).checked_rem_euclid(*seconds)?)
            }
            Self::Cron(line) => next_by_cron(line, Timestamp::from_second(after).ok()?, zone)
                .map(Timestamp::as_second),
            Self::Event(_) | Self::Folder(_) => None,
        }
    }

    pub(crate) fn goes_by_time(&self) -> bool {
        !matches!(self, Self::Event(_) | Self::Folder(_))
    }
}

fn next_by_cron(line: &str, after: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
    let cron: Cron = line.parse().ok()?;
    if line.split(' ').nth(1) == Some("*") {
        return Some(
            cron.find_next_occurrence(&after.to_zoned_datetime(zone.clone()), false)
                .ok()?
                .timestamp(),
        );
    }
    // If several hours are listed, croner 5.1 skips a run when the clocks go forward and repeats one when they go
    // back. So it is given local time without a zone.
    let mut local = zone.to_datetime(after);
    loop {
        local = cron.find_next_occurrence(&local, false).ok()?;
        let at = zone.to_timestamp(local).ok()?;
        if at > after {
            return Some(at);
        }
    }
}

/// A time as RFC 3339, with the offset that `zone` has then.
pub(crate) fn local_text(at: i64, zone: &TimeZone) -> String {
    let at = Timestamp::from_second(at).unwrap_or(Timestamp::MAX);
    at.display_with_offset(zone.to_offset(at)).to_string()
}
