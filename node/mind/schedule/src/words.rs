//! Reads when a schedule runs, and whether its goal is a reminder. Pure.

use jiff::{Timestamp, ZonedDateTime, civil::DateTime};
use pagi_messages::EventType;
use pagi_readers::{Timing, Unclear};

use crate::trigger::Trigger;

/// Why an expression gives no usable trigger.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum WhenError {
    #[error(
        "is not understood; try \"in 2 hours\", \"tomorrow at 9\", \"every weekday at 9:00\", \"0 9 * * 1\" or \"on EVENT_TYPE\""
    )]
    Unreadable,
    #[error("is not clear. {0}")]
    Unclear(Unclear),
    #[error("has passed, or never comes")]
    Never,
    #[error("is an event that runs cause themselves, so it would never stop")]
    Loop,
}

/// The trigger that `when` names at `now`. Every word must be used, because a guess would run at the wrong time.
pub(crate) fn parse(when: &str, now: &ZonedDateTime) -> Result<Trigger, WhenError> {
    let when = when.trim();
    if let Some(folder) = when.strip_prefix("on change in ") {
        return Ok(Trigger::Folder(folder.into()));
    }
    let kind = when.strip_prefix("on ").and_then(|name| name.parse().ok());
    match (
        in_figures(when, now).map_or_else(|| in_words(when, now), Ok),
        kind,
    ) {
        (Ok(trigger), _) => trigger
            .next(now.timestamp().as_second(), now.time_zone())
            .map(|_| trigger)
            .ok_or(WhenError::Never),
        (Err(WhenError::Unreadable), Some(kind)) => on_event(kind),
        (Err(error), _) => Err(error),
    }
}

fn on_event(kind: EventType) -> Result<Trigger, WhenError> {
    use EventType::*;
    match kind {
        GoalReceived
        | WorkingMemoryAppended
        | ContextBuilt
        | InferenceRequested
        | InferenceCompleted
        | PlanGenerated
        | ToolExecuted
        | ActionRequested
        | EthicsRefused
        | ScheduleRan => Err(WhenError::Loop),
        kind => Ok(Trigger::Event(kind)),
    }
}

/// A cron line, or a date and time as in ISO 8601.
fn in_figures(when: &str, now: &ZonedDateTime) -> Option<Trigger> {
    let fields: Vec<&str> = when.split_whitespace().collect();
    if (fields.len() == 5 || when.starts_with('@')) && when.parse::<croner::Cron>().is_ok() {
        return Some(Trigger::Cron(fields.join(" ")));
    }
    // A date alone would be midnight here, but it means the default hour.
    if !when.contains([':', 'T']) {
        return None;
    }
    let at = when
        .parse::<Timestamp>()
        .or_else(|_| now.time_zone().to_timestamp(when.parse::<DateTime>()?));
    Some(Trigger::Once(at.ok()?.as_second()))
}

fn in_words(when: &str, now: &ZonedDateTime) -> Result<Trigger, WhenError> {
    match pagi_readers::timing(when, now).map(|(_, timing)| timing) {
        Ok(Timing::Once(at)) => Ok(Trigger::Once(at.timestamp().as_second())),
        Ok(Timing::Cron(line)) => Ok(Trigger::Cron(line)),
        Ok(Timing::Interval { seconds }) => Ok(Trigger::Interval {
            start: now.timestamp().as_second(),
            seconds,
        }),
        Err(Unclear::NoTime | Unclear::Leftover(_)) => Err(WhenError::Unreadable),
        Err(Unclear::Past) => Err(WhenError::Never),
        Err(unclear) => Err(WhenError::Unclear(unclear)),
    }
}

/// `text` after the first of `prefixes` that it begins with, as whole words in any case.
fn after<'a>(text: &'a str, prefixes: &[&str]) -> Option<&'a str> {
    prefixes.iter().find_map(|prefix| {
        let (head, rest) = text.split_at_checked(prefix.len())?;
        let is_space = |c: char| c.is_whitespace() || c == ':';
        (head.eq_ignore_ascii_case(prefix) && rest.starts_with(is_space))
            .then(|| rest.trim_start_matches(is_space))
    })
}

/// The text of a schedule whose goal is written as a reminder: "call Anna" for "Remind me to call Anna".
pub(crate) fn reminder(goal: &str) -> Option<String> {
    let mut goal = goal.trim();
    while let Some(rest) = after(
        goal,
        &["please", "can you", "could you", "would you", "will you"],
    ) {
        goal = rest;
    }
    let text = after(
        goal,
        &[
            "remind me",
            "remind us",
            "set a reminder for",
            "set a reminder",
        ],
    )?;
    // "Remind me if …" has a condition to check, so it is not a plain reminder.
    let is_plain = !text.is_empty() && after(text, &["if", "when"]).is_none();
    is_plain.then(|| {
        after(text, &["to", "that", "about", "of"])
            .unwrap_or(text)
            .to_owned()
    })
}
