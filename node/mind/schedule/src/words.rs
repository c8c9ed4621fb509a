//! Parses time expressions. Pure. Every word must be understood, because a guess would run at the wrong time.

use std::sync::LazyLock;

use jiff::{
    Span, Timestamp, ZonedDateTime,
    civil::{Date, DateTime, Time},
};
use pagi_api::schedules::Appointment;
use pagi_messages::EventType;
use regex::Regex;

use crate::trigger::Trigger;

/// Why an expression gives no usable trigger.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum WhenError {
    #[error(
        "is not understood; try \"in 2 hours\", \"tomorrow at 9\", \"every weekday at 9:00\", \"0 9 * * 1\" or \"on EVENT_TYPE\""
    )]
    Unreadable,
    #[error("has passed, or never comes")]
    Never,
    #[error("is an event that runs cause themselves, so it would never stop")]
    Loop,
}

/// The weekdays, indexed as in cron (Sunday is 0).
const WEEKDAYS: [&str; 7] = [
    "sunday",
    "monday",
    "tuesday",
    "wednesday",
    "thursday",
    "friday",
    "saturday",
];
/// Parts of the day, each with its default hour.
const DAY_PARTS: [(&str, i8); 4] = [
    ("morning", 9),
    ("afternoon", 15),
    ("evening", 18),
    ("night", 21),
];
const DEFAULT_HOUR: i8 = 9;
const NUMBERS: [&str; 12] = [
    "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven",
    "twelve",
];
/// The maximum length of a time expression, in words.
const MAX_WORDS: usize = 12;

#[allow(
    clippy::expect_used,
    reason = "the patterns are literals, compiled in tests"
)]
fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a literal pattern compiles")
}

static CLOCK: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\bat (\d{1,2})(?:[:.](\d\d))? ?(am|pm|o'clock)?\b"));
static WITHOUT_AT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?:^| )(?:at )?(\d\d?(?:(?:[:.]\d\d)? ?[ap]m|:\d\d))\b"));
/// Matches text that mentions a day or a repetition.
static CALENDAR: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:every|each|next|until|except|before|after|between|tomorrow|tonight|(?:mon|tues|wednes|thurs|fri|satur|sun|week|to)?days?|(?:week|weekend|month|year)s?|january|february|march|april|may|june|july|august|september|october|november|december|\d+(?:st|nd|rd|th)|\d+[./-]\d+|at \d+\w*)\b",
    )
});
static REMIND: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?is)^\s*(?:(?:please|(?:can|could|would|will) you)\s+)*(?:remind (?:me|us)|set a reminder(?: for)?)\b[\s:]*(.+)",
    )
});

static APPOINT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:(?:please|(?:can|could|would|will) you)\s+)*(?:schedule|set up|arrange|plan)\s+((?:an?|my|our)\s+(?:\w+\s+){0,2}(?:meeting|appointment|call|interview)\s+(?:with|about|at|in|on|for|next|this|tomorrow|tonight|\w+day)\b[^;\n]*?)[\s.!?]*$",
    )
});
/// Matches a condition, a second instruction or a time of day. An appointment's subject may contain none of them.
static MORE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:if|unless|and|but|or|not|then|noon|midnight|morning|afternoon|evening|night|\d+ ?[ap]m)\b|[.?!,:]\s|\d:\d",
    )
});

/// The trigger that `when` names at `now`.
pub(crate) fn parse(when: &str, now: &ZonedDateTime) -> Result<Trigger, WhenError> {
    let when = when.trim();
    if let Some(folder) = when.strip_prefix("on change in ") {
        return Ok(Trigger::Folder(folder.into()));
    }
    if let Some(trigger) = in_words(when, now).or_else(|| in_figures(when, now)) {
        return trigger
            .next(now.timestamp().as_second(), now.time_zone())
            .map(|_| trigger)
            .ok_or(WhenError::Never);
    }
    use EventType::*;
    match when
        .strip_prefix("on ")
        .and_then(|name| name.parse().ok())
        .ok_or(WhenError::Unreadable)?
    {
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
    let at = when
        .parse::<Timestamp>()
        .or_else(|_| now.time_zone().to_timestamp(when.parse::<DateTime>()?));
    Some(Trigger::Once(at.ok()?.as_second()))
}

fn in_words(when: &str, now: &ZonedDateTime) -> Option<Trigger> {
    let mut text = when.to_lowercase();
    for (word, same) in [
        (",", " "),
        ("each ", "every "),
        ("hourly", "every hour"),
        ("daily", "every day"),
        ("at noon", "at 12pm"),
        ("at midnight", "at 12am"),
        ("tonight", "today night"),
        ("half an hour", "30 minutes"),
        (" in the ", " "),
    ] {
        text = text.replace(word, same);
    }
    let text = WITHOUT_AT.replace(&text, " at $1");
    let rest = CLOCK.replace(&text, "");
    let mut words: Vec<&str> = rest.split_whitespace().collect();
    let part = DAY_PARTS
        .into_iter()
        .find(|(name, _)| words.last() == Some(name))
        .map(|(_, hour)| hour);
    words.pop_if(|_| part.is_some());
    let time = match CLOCK.captures(&text) {
        Some(found) => Some(clock(&found, part)?),
        None => part.and_then(|hour| Time::new(hour, 0, 0, 0).ok()),
    };
    // "Friday night at 1" and "Friday at midnight" may mean either of two days.
    let is_past_midnight = part > Some(17) && time.is_some_and(|time| time.hour() < 6)
        || when.to_lowercase().contains("midnight");
    if is_past_midnight && !matches!(words[..], [] | ["today"] | ["every"] | ["every", "day"]) {
        return None;
    }
    match words.as_slice() {
        ["on", "the", day, "of", "every", "month"] => {
            repeating(&["month", "on", "the", day], time, now)
        }
        ["every", days @ ..] => repeating(days, time, now),
        // "Morning" by itself is a greeting.
        [] if !CLOCK.is_match(&text) => None,
        ["today"] if is_past_midnight => {
            once(&[], time, now).map(|at| Trigger::Once(at.as_second()))
        }
        days => once(days, time, now).map(|at| Trigger::Once(at.as_second())),
    }
}

/// Parses the time of day. `part` is the default hour of the part of the day, if one was named.
fn clock(found: &regex::Captures<'_>, part: Option<i8>) -> Option<Time> {
    let field = |at| found.get(at).map(|one| one.as_str());
    let hour = match (field(1)?.parse::<i8>().ok()?, field(3)) {
        (13.., Some("am" | "pm")) => return None,
        (hour, Some("am")) => hour % 12,
        (hour, Some("pm")) => hour % 12 + 12,
        // "At 2 in the night" is not 14:00.
        (hour @ (0..=5 | 12), _) if part > Some(18) => hour % 12,
        (12, _) if part == Some(18) => 0,
        (hour @ ..12, _) if part > Some(12) => hour + 12,
        // Nobody who says "at 3" means the night; "3:00" is taken as written.
        (hour @ 1..=5, _) if part.is_none() && field(2).is_none() => hour + 12,
        (hour, _) => hour,
    };
    Time::new(hour, field(2).unwrap_or("0").parse().ok()?, 0, 0).ok()
}

fn weekday(word: &str) -> Option<usize> {
    WEEKDAYS
        .iter()
        .position(|day| *day == word.trim_end_matches('s') || day[..3] == *word)
}

/// "2 hours", "an hour and ten minutes", "hour".
fn span(words: &[&str]) -> Option<Span> {
    let figure = |word: &&str| match NUMBERS.iter().position(|number| number == word) {
        Some(at) => (at + 1).to_string(),
        None if ["a", "an"].contains(word) => "1".to_owned(),
        None => (*word).to_owned(),
    };
    let text = words
        .iter()
        .map(figure)
        .collect::<Vec<_>>()
        .join(" ")
        .replace(" and ", " ");
    text.parse::<Span>()
        .or_else(|_| format!("1 {text}").parse())
        .ok()
        .filter(|span| span.is_positive())
}

fn repeating(words: &[&str], time: Option<Time>, now: &ZonedDateTime) -> Option<Trigger> {
    let (days, weekdays): (String, String) = match words {
        [] if time.is_some() => ("*".into(), "*".into()),
        ["day"] => ("*".into(), "*".into()),
        ["weekday" | "workday"] => ("*".into(), "1-5".into()),
        ["weekend"] => ("*".into(), "0,6".into()),
        ["week"] => (
            "*".into(),
            now.weekday().to_sunday_zero_offset().to_string(),
        ),
        ["month"] => ("1".into(), "*".into()),
        ["month", "on", "the", "last", "day"] => ("L".into(), "*".into()),
        ["month", "on", "the", day] => (
            day.trim_end_matches(char::is_alphabetic)
                .parse::<u8>()
                .ok()?
                .to_string(),
            "*".into(),
        ),
        [.., last] if weekday(last).is_some() => {
            let named = words
                .iter()
                .filter(|word| !["and", "week", "on"].contains(word))
                .map(|word| Some(weekday(word)?.to_string()));
            ("*".into(), named.collect::<Option<Vec<_>>>()?.join(","))
        }
        _ => {
            let seconds = span(words)?
                .to_duration(jiff::SpanRelativeTo::days_are_24_hours())
                .ok()?
                .as_secs();
            return (time.is_none() && seconds > 0).then(|| Trigger::Interval {
                start: now.timestamp().as_second(),
                seconds,
            });
        }
    };
    let (minute, hour) = time.map_or((0, DEFAULT_HOUR), |time| (time.minute(), time.hour()));
    Some(Trigger::Cron(format!(
        "{minute} {hour} {days} * {weekdays}"
    )))
}

fn once(words: &[&str], time: Option<Time>, now: &ZonedDateTime) -> Option<Timestamp> {
    let of_day = time.unwrap_or(Time::constant(DEFAULT_HOUR, 0, 0, 0));
    let (today, tomorrow) = (now.date(), now.date().tomorrow().ok()?);
    let soonest = if of_day > now.time() { today } else { tomorrow };
    let first = |from: Date, day: usize| {
        std::iter::successors(Some(from), |date| date.tomorrow().ok())
            .find(|date| date.weekday().to_sunday_zero_offset() as usize == day)
    };
    let date = match words {
        [] if time.is_some() => soonest,
        ["today" | "this"] if time.is_some() => today,
        ["tomorrow"] => tomorrow,
        ["the", "day", "after", "tomorrow"] => tomorrow.tomorrow().ok()?,
        ["in", length @ ..] => {
            let then = now.checked_add(span(length)?).ok()?;
            if time.is_none() {
                return Some(then.timestamp());
            }
            Some(then.date()).filter(|_| {
                span(length).is_some_and(|span| {
                    span.get_hours() == 0 && span.get_minutes() == 0 && span.get_seconds() == 0
                })
            })?
        }
        ["next", "week"] => first(tomorrow, 1)?,
        // "Sun" and "sat" are also ordinary words, so an abbreviation alone is rejected.
        [word] if word.len() == 3 => return None,
        ["next", day] => first(tomorrow, weekday(day)?)?,
        ["on" | "this", day] | [day] => match weekday(day) {
            Some(day) => first(soonest, day)?,
            None => Date::strptime("%Y-%m-%d", day).ok()?,
        },
        _ => named_date(words, soonest)?,
    };
    now.time_zone().to_timestamp(date.to_datetime(of_day)).ok()
}

/// "On January 3rd", "the 3rd of January": the first such day from `soonest` on.
fn named_date(words: &[&str], soonest: Date) -> Option<Date> {
    let mut words: Vec<&str> = words
        .iter()
        .copied()
        .filter(|word| !["on", "the", "of"].contains(word))
        .collect();
    // Digits sort before letters, so the day comes first.
    words.sort_unstable();
    let [day, month] = words[..] else {
        return None;
    };
    let day = day.trim_end_matches(char::is_alphabetic);
    let texts = (soonest.year()..)
        .take(5)
        .map(|year| format!("{year} {month} {day}"));
    texts
        .filter_map(|text| {
            Date::strptime("%Y %B %d", &text)
                .or_else(|_| Date::strptime("%Y %b %d", &text))
                .ok()
        })
        .find(|date| *date >= soonest)
}

/// The subject of a reminder goal such as "Remind me to call Anna".
pub(crate) fn reminder(goal: &str) -> Option<&str> {
    let text = REMIND.captures(goal)?.get(1)?.as_str();
    // "Remind me if …" has a condition to check, so it is not a plain reminder.
    (!text.starts_with("if ") && !text.starts_with("when "))
        .then(|| without_lead(text).unwrap_or(text))
}

fn without_lead(text: &str) -> Option<&str> {
    ["to ", "that ", "about ", "of "]
        .iter()
        .find_map(|lead| text.strip_prefix(lead))
}

/// Splits a goal into when and what: "Remind me tomorrow at 9 to call Anna", "Every Monday check the disk".
/// `is_order` distinguishes an instruction from a statement such as "Every Monday I swim".
#[must_use]
pub fn split_goal(goal: &str, is_order: impl Fn(&str) -> bool) -> Option<(String, String)> {
    let now = ZonedDateTime::now();
    let reminded = REMIND.captures(goal).and_then(|found| found.get(1));
    let words: Vec<&str> = reminded
        .map_or(goal, |text| text.as_str())
        .split_whitespace()
        .collect();
    // In a reminder the time may come before the subject, after it, or both. The same holds for
    // "Check the disk every hour".
    let checks = words
        .first()
        .is_some_and(|verb| verb.eq_ignore_ascii_case("check"))
        && matches!(words.get(1), Some(&("the" | "my" | "this")));
    let tails = |head| {
        0..=if reminded.is_some() || checks || head > 0 {
            MAX_WORDS
        } else {
            0
        }
    };
    let cuts = (0..=MAX_WORDS)
        .rev()
        .flat_map(|head| tails(head).rev().map(move |tail| (head, tail)));
    cuts.filter(|(head, tail)| head + tail < words.len())
        .find_map(|(head, tail)| {
            let end = words.len() - tail;
            let when = [&words[..head], &words[end..]].concat().join(" ");
            let (when, what) = (
                when.trim_end_matches([',', ':', '.', '!', '?']),
                words[head..end].join(" "),
            );
            let is_once = matches!(in_words(when, &now)?, Trigger::Once(_));
            // A part of the time that was not understood must not end up in the subject.
            if tail > 0 && (CALENDAR.is_match(&what) || checks && is_once) {
                return None;
            }
            let (said, rest) = (when.to_lowercase(), what.to_lowercase());
            let has_clock = |text: &str| CLOCK.is_match(text) || WITHOUT_AT.is_match(text);
            if has_clock(&rest)
                && !has_clock(&said)
                && !said.starts_with("in ")
                && !rest.starts_with("that ")
            {
                return None;
            }
            let what = match reminded {
                // "That the meeting is at 3" must keep its trailing time.
                Some(_) if what.starts_with("that ") => {
                    format!("Remind me {}", words[head..].join(" "))
                }
                Some(_) => without_lead(&what).map(|_| format!("Remind me {what}"))?,
                None if rest.starts_with("tell me to ") => {
                    format!("Remind me {}", words[head + 2..end].join(" "))
                }
                None => (is_order(what.split(": ").next()?) || reminder(&what).is_some())
                    .then_some(what)?,
            };
            Some((when.to_owned(), what))
        })
}

/// The appointment of a goal such as "Schedule a meeting with Anna for tomorrow".
#[must_use]
pub fn appointment(goal: &str) -> Option<Appointment> {
    appointment_at(goal, &ZonedDateTime::now())
}

pub(crate) fn appointment_at(goal: &str, now: &ZonedDateTime) -> Option<Appointment> {
    let rest = APPOINT.captures(goal)?.get(1)?.as_str();
    let words: Vec<&str> = rest.split_whitespace().collect();
    (words.len().saturating_sub(MAX_WORDS).max(2)..words.len()).find_map(|cut| {
        let (what, when) = (
            words[..cut].join(" "),
            words[cut..].join(" ").to_lowercase(),
        );
        let when = when.strip_prefix("for ").unwrap_or(&when);
        let Trigger::Once(start_s) = in_words(when, now)? else {
            return None;
        };
        // Appending a time fails to parse if there already is one; "in 2 days" keeps the current time of day.
        let has_hour = when.starts_with("in ")
            || DAY_PARTS.iter().any(|(part, _)| when.contains(part))
            || in_words(&format!("{when} at 23:59"), now).is_none();
        let is_whole = !CALENDAR.is_match(&what) && !MORE.is_match(&what);
        (is_whole && start_s > now.timestamp().as_second()).then_some(Appointment {
            what,
            start_s,
            has_hour,
        })
    })
}
