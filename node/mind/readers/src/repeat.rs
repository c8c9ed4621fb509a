//! Repetitions in English, and their forms as words and as cron fields.

use jiff::civil::{Date, Time, Weekday};

use crate::{
    clock::{self, DAY_SECONDS, Length},
    day::{self, WEEKDAYS},
    numbers::ordinal,
    tokens::Words,
};

/// What repeats. An empty list or `None` is filled from the other words of the sentence, or by a default.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Repeat {
    /// Seconds of elapsed time.
    Interval(i64),
    Daily,
    Weekly(Vec<Weekday>),
    Monthly(Option<i8>),
    LastOfMonth,
    /// Month and day.
    Yearly(Option<(i8, i8)>),
    /// "Every other Monday", which the scheduler cannot express.
    Unsupported,
}

fn weekdays(from: Weekday, to: Weekday) -> Vec<Weekday> {
    from.cycle_forward()
        .take(to.since(from) as usize + 1)
        .collect()
}

/// "Monday, Wednesday and Friday", "Monday to Friday", "weekdays".
fn listed_days(words: &Words, at: usize) -> Option<(Repeat, usize)> {
    if let Some(end) = words.take(
        at,
        "weekday|weekdays|workday|workdays|week day|work day|working day|business day",
    ) {
        return Some((
            Repeat::Weekly(weekdays(Weekday::Monday, Weekday::Friday)),
            end,
        ));
    }
    if words.is(at, "weekend|weekends") {
        return Some((
            Repeat::Weekly(vec![Weekday::Saturday, Weekday::Sunday]),
            at + 1,
        ));
    }
    let named = |at| {
        let word = words.get(at);
        day::short_weekday(word).or_else(|| day::weekday(word.strip_suffix('s')?))
    };
    let (mut days, mut end) = (vec![named(at)?], at + 1);
    if let Some(last) = words.take(end, "to|through|thru|-").and_then(named) {
        return Some((Repeat::Weekly(weekdays(days[0], last)), end + 2));
    }
    while let next = words.skip(words.skip(end, ", and|and|,|&"), "every")
        && let Some(day) = named(next)
    {
        // "Monday-Friday" has lost its hyphen.
        match days[..] {
            [first] if words.written(end - 1..next + 1).contains('-') => {
                days = weekdays(first, day)
            }
            _ => days.push(day),
        }
        end = next + 1;
    }
    days.sort_by_key(|day| day.to_monday_zero_offset());
    days.dedup();
    Some((Repeat::Weekly(days), end))
}

fn by_length(length: Length) -> Repeat {
    match (length.months, length.days, length.seconds) {
        (0, 1, 0) => Repeat::Daily,
        (0, 7, 0) => Repeat::Weekly(Vec::new()),
        (1, 0, 0) => Repeat::Monthly(None),
        (12, 0, 0) => Repeat::Yearly(None),
        (0, ..) if length.in_seconds() > 0 => Repeat::Interval(length.in_seconds()),
        _ => Repeat::Unsupported,
    }
}

/// What follows "every".
fn after_every(words: &Words, at: usize) -> Option<(Repeat, usize)> {
    if let Some(end) = words.take(at, "month on the last day") {
        return Some((Repeat::LastOfMonth, end));
    }
    let nth = ordinal(words, at)
        .map(|(_, end)| end)
        .or(words.take(at, "other|last"));
    if let Some(next) = nth {
        if let Some(end) = words.take(next, "of the month|day of the month") {
            let day = day::day_number(words, at).map(|(day, _)| Repeat::Monthly(Some(day)));
            return Some((day.unwrap_or(Repeat::LastOfMonth), end));
        }
        if clock::unit(words, next).is_some() || listed_days(words, next).is_some() {
            return Some((Repeat::Unsupported, next + 1));
        }
    }
    if let Some(month) = day::month(words.get(at)) {
        let date = day::day_number(words, at + 1);
        let yearly = date.map(|(day, end)| (Repeat::Yearly(Some((month, day))), end));
        return yearly.or(Some((Repeat::Unsupported, at + 1)));
    }
    if clock::day_part(words.get(at)).is_some() {
        return Some((Repeat::Daily, at));
    }
    listed_days(words, at).or_else(|| {
        let (length, end) =
            clock::length(words, at).or_else(|| Some((clock::unit(words, at)?, at + 1)))?;
        Some((by_length(length), end))
    })
}

/// The repetition that begins at `at`, and the position after it.
pub(crate) fn read(words: &Words, at: usize) -> Option<(Repeat, usize)> {
    if let Some(next) = words.take(
        at,
        "every single|every|each|once every|once a|once an|once per",
    ) {
        return after_every(words, next);
    }
    if let Some(next) = words.take(at, "twice a|twice an|twice per|times a|times per") {
        return clock::unit(words, next).map(|_| (Repeat::Unsupported, next + 1));
    }
    let start = words.skip(at, "the");
    let of_month = |at| {
        words.take(
            words.skip(at, "day"),
            "of every month|of each month|every month",
        )
    };
    if let Some(end) = words.take(start, "last|end").and_then(of_month) {
        return Some((Repeat::LastOfMonth, end));
    }
    if let Some((day, next)) = day::day_number(words, start)
        && ordinal(words, start).is_some()
        && let Some(end) = of_month(next)
    {
        return Some((Repeat::Monthly(Some(day)), end));
    }
    let word = words.get(at);
    let is_plural = word.ends_with("days") && word != "days" || word == "weekends";
    // In "my daily report" and "the weekly meeting" the word describes a thing.
    let is_adjective = words.follows(at, "my|the|our|your|his|her|their|a|an")
        && !words.is(at + 1, "reminder|alarm|basis");
    let repeat = match word {
        _ if is_adjective => return None,
        _ if is_plural => return listed_days(words, at),
        "hourly" => Repeat::Interval(3600),
        "daily" | "everyday" => Repeat::Daily,
        "weekly" => Repeat::Weekly(Vec::new()),
        "monthly" => Repeat::Monthly(None),
        "yearly" | "annually" => Repeat::Yearly(None),
        "biweekly" | "fortnightly" | "quarterly" | "nightly" => Repeat::Unsupported,
        _ => return None,
    };
    Some((repeat, at + 1))
}

impl Repeat {
    pub(crate) fn includes(&self, date: Date) -> bool {
        match self {
            Self::Daily => true,
            Self::Weekly(days) => days.contains(&date.weekday()),
            Self::Monthly(day) => *day == Some(date.day()),
            Self::LastOfMonth => date == date.last_of_month(),
            Self::Yearly(day) => *day == Some((date.month(), date.day())),
            Self::Interval(_) | Self::Unsupported => false,
        }
    }

    /// The cron line of a repetition by the calendar whose first run is on `first`.
    pub(crate) fn cron(&self, first: Date, time: Time) -> String {
        let days = match self {
            Self::Weekly(days) => {
                let numbers = days
                    .iter()
                    .map(|day| day.to_sunday_zero_offset().to_string());
                format!("* * {}", numbers.collect::<Vec<_>>().join(","))
            }
            Self::Monthly(_) => format!("{} * *", first.day()),
            Self::LastOfMonth => "L * *".into(),
            Self::Yearly(_) => format!("{} {} *", first.day(), first.month()),
            _ => "* * *".into(),
        };
        format!("{} {} {days}", time.minute(), time.hour())
    }

    /// Words that read back as the same repetition.
    pub(crate) fn words(&self, first: Date, time: Time) -> String {
        let days = match self {
            Self::Interval(seconds) => return interval_in_words(*seconds),
            Self::Weekly(days) if *days == weekdays(Weekday::Monday, Weekday::Friday) => {
                "weekday".into()
            }
            Self::Weekly(days) => {
                let name = |day: &Weekday| {
                    let name = WEEKDAYS
                        .split(' ')
                        .nth(day.to_monday_zero_offset() as usize)?;
                    Some(name[..1].to_uppercase() + &name[1..])
                };
                days.iter()
                    .filter_map(name)
                    .collect::<Vec<_>>()
                    .join(" and ")
            }
            Self::Monthly(_) => {
                let ending = match first.day() {
                    1 | 21 | 31 => "st",
                    2 | 22 => "nd",
                    3 | 23 => "rd",
                    _ => "th",
                };
                format!("month on the {}{ending}", first.day())
            }
            Self::LastOfMonth => "month on the last day".into(),
            Self::Yearly(_) => first.strftime("year on %-d %B").to_string(),
            _ => "day".into(),
        };
        format!("every {days} at {}", time.strftime("%H:%M"))
    }
}

fn interval_in_words(seconds: i64) -> String {
    // "Every day" would read back as a time by the calendar.
    let days =
        Some((DAY_SECONDS, "day")).filter(|_| ![DAY_SECONDS, 7 * DAY_SECONDS].contains(&seconds));
    let mut units = days.into_iter().chain([(3600, "hour"), (60, "minute")]);
    let (length, unit) = units
        .find(|(length, _)| seconds % length == 0)
        .unwrap_or((1, "second"));
    match seconds / length {
        1 => format!("every {unit}"),
        count => format!("every {count} {unit}s"),
    }
}
