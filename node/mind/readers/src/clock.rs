//! Times of day and lengths of time in English. Each reader returns the value and the position after it.

use jiff::{Span, civil::Time};

use crate::{
    day,
    numbers::{index, is_pronoun, number, whole},
    tokens::{Words, back},
};

pub(crate) const DAY_SECONDS: i64 = 86_400;
/// Words that may follow a time. After any other, "at 5" may be a count or an address.
pub(crate) const AFTER_TIME: &str = "to|on|in|at|for|about|that|and|or|so|please|i|we|you|me|my|the|this|next|every|\
    each|today|tomorrow|tonight|daily|with|remind|set|tell|check|if|then|sharp|is|of|before|after|until|except|fall|be";

/// How a time of day was written.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Notation {
    /// "5 pm", "17:00", "05:00", "noon".
    Exact,
    /// "5:30", which may be either half of the day.
    Digits,
    /// "At 5", "half past five".
    Spoken,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Clock {
    pub(crate) hour: i64,
    /// Minutes after the hour; negative in "ten to six".
    pub(crate) minutes: i64,
    pub(crate) notation: Notation,
}

/// A part of the day; its value is the default hour.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum DayPart {
    Morning = 9,
    Afternoon = 15,
    Evening = 18,
    Night = 21,
}

impl Clock {
    pub(crate) fn exact(hour: i64, minutes: i64) -> Self {
        Self {
            hour,
            minutes,
            notation: Notation::Exact,
        }
    }

    /// The time of day; `None` if it contradicts `part`. A bare hour from 1 to 6 is in the afternoon.
    pub(crate) fn time(self, part: Option<DayPart>) -> Option<Time> {
        use DayPart::{Afternoon, Evening, Morning, Night};
        let hour = match (self.notation, self.hour, part) {
            (Notation::Exact, 13.., Some(Morning))
            | (Notation::Exact, 6..12, Some(Afternoon | Evening | Night)) => return None,
            (Notation::Exact, hour, _) => hour,
            (_, hour @ (..=4 | 12), Some(Night)) | (_, hour @ 12, Some(Evening)) => hour % 12,
            (_, hour, Some(Morning)) => hour % 12,
            (_, hour, Some(_)) | (_, hour @ 1..=6, None) => hour % 12 + 12,
            (_, hour, None) => hour,
        };
        let minutes = (hour * 60 + self.minutes).rem_euclid(24 * 60);
        Time::new((minutes / 60) as i8, (minutes % 60) as i8, 0, 0).ok()
    }
}

pub(crate) fn day_part(word: &str) -> Option<DayPart> {
    Some(match word.strip_suffix('s').unwrap_or(word) {
        "morning" => DayPart::Morning,
        "afternoon" => DayPart::Afternoon,
        "evening" => DayPart::Evening,
        "night" => DayPart::Night,
        _ => return None,
    })
}

/// "Half past", "ten to": the minutes that are added to the hour.
fn minutes_first(words: &Words, at: usize) -> Option<(i64, usize)> {
    let start = words.skip(at, "a");
    let (minutes, end) = match words.get(start) {
        "half" => (30, start + 1),
        "quarter" => (15, start + 1),
        _ => whole(words, at).filter(|(minutes, _)| (1..30).contains(minutes))?,
    };
    let link = words.skip(end, "minutes");
    // "From 5 to 6" is a range, and "add 5 to 6" a sum.
    let is_time = link > end
        || words.is(start, "quarter")
        || words.take(start, "half before").is_some()
        || words.follows(at, "at") && minutes % 5 == 0;
    // In "at ten to call Bob" no hour follows, so ten is the hour.
    let has_hour = words.is(link + 1, "noon|midday|midnight")
        || hour_first(words, link + 1).is_some() && !is_pronoun(words, link + 1);
    match words.get(link) {
        _ if !has_hour => None,
        "past" => Some((minutes, link + 1)),
        "after" if is_time => Some((minutes, link + 1)),
        "to" | "till" | "before" if is_time => Some((-minutes, link + 1)),
        _ => None,
    }
}

/// "6", "6:30", "630", "six thirty", "six oh five".
fn hour_first(words: &Words, at: usize) -> Option<(Clock, usize)> {
    let word = words.get(at);
    let (hour, minutes, notation, end) = if let Some((hour, rest)) = word.split_once([':', '.']) {
        let minutes = rest.strip_suffix(":00").unwrap_or(rest);
        let minutes = Some(minutes).filter(|minutes| minutes.len() == 2)?;
        (
            hour.parse().ok()?,
            minutes.parse().ok()?,
            Notation::Digits,
            at + 1,
        )
    } else {
        let (hour, end) = whole(words, at)?;
        let start = words.skip(end, "oh|o");
        let minutes = whole(words, start).filter(|(minutes, after)| {
            (*minutes >= 10 || start > end || words.get(start).len() == 2)
                && day::month(words.get(words.skip(*after, "of"))).is_none()
                && !words.is(*after, "th|st|nd|rd")
        });
        match minutes {
            _ if hour >= 100 && words.is(end, "am|pm") => {
                (hour / 100, hour % 100, Notation::Spoken, end)
            }
            Some((minutes, after)) => (hour, minutes, Notation::Spoken, after),
            None => (hour, 0, Notation::Spoken, end),
        }
    };
    let is_exact = hour > 12 || hour == 0 || word.starts_with('0');
    let clock = Clock {
        hour,
        minutes,
        notation: if is_exact { Notation::Exact } else { notation },
    };
    ((0..24).contains(&hour) && (0..60).contains(&minutes)).then_some((clock, end))
}

/// A time of day. A bare number counts only where the words around it make it one.
pub(crate) fn clock(words: &Words, at: usize) -> Option<(Clock, usize)> {
    let (shift, start) = minutes_first(words, at).unwrap_or((0, at));
    let noon = words.skip(start, "12|twelve");
    match words.get(noon) {
        "noon" | "midday" => return Some((Clock::exact(12, shift), noon + 1)),
        "midnight" => return Some((Clock::exact(0, shift), noon + 1)),
        _ => {}
    }
    let (mut clock, bare_end) = hour_first(words, start)?;
    clock.minutes += shift;
    let mut end = words.skip(bare_end, "oclock|o clock|hourmark");
    // Other languages put the minutes after their word for "o'clock".
    if words.is(bare_end, "hourmark") && clock.minutes == 0 {
        let half = words.take(end, "half").map(|after| (30, after));
        if let Some((minutes @ 0..60, after)) = half.or_else(|| whole(words, end)) {
            (clock.minutes, end) = (minutes, after);
        }
    }
    if let Some(after) = words.take(end, "am|pm|a m|p m") {
        let is_pm = words.get(end).starts_with('p');
        let hour = clock.hour % 12 + if is_pm { 12 } else { 0 };
        return (clock.hour <= 12 || is_pm).then_some((Clock::exact(hour, clock.minutes), after));
    }
    let is_day =
        |at| words.is(at, "today|tomorrow|tonight") || day::weekday(words.get(at)).is_some();
    let is_part = |at| day_part(words.get(at)).is_some();
    let before_part = words.take(end, "in the|this|at").is_some_and(is_part);
    let ends = words.is_break(end) && !words.is(end, "%|/|*|+|$|€|°")
        || words.is(end, AFTER_TIME)
        || is_day(end);
    let has_minutes = clock.minutes != 0 && !words.get(start).contains('.');
    let is_time = end > bare_end
        || shift != 0
        || words.get(start).contains(':')
        || before_part
        || words.follows(at, "at|@")
            && (ends
                || has_minutes
                || is_day(back(at, 2))
                    && unit(words, end).is_none()
                    && !words.get(end).starts_with(|c: char| c.is_ascii_digit()))
        || words.follows(at, "around") && ends
        || words.follows(at, "about") && words.is(back(at, 2), "at") && ends
        || has_minutes
            && ends
            && (is_day(end) || is_day(back(at, 1)) || words.follows(at, "for|by"))
        || words.is(end, "tonight") && !words.follows(at, "for")
        || is_day(end) && is_part(end + 1) && !words.follows(at, "for");
    is_time.then_some((clock, words.skip(end, "sharp")))
}

/// A length of time. Months and days are kept apart, since their lengths vary.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Length {
    pub(crate) months: i64,
    pub(crate) days: i64,
    pub(crate) seconds: i64,
}

impl Length {
    pub(crate) fn in_seconds(self) -> i64 {
        (self.months / 12 * 365 + self.months % 12 * 30 + self.days) * DAY_SECONDS + self.seconds
    }

    pub(crate) fn negated(self) -> Self {
        Self {
            months: -self.months,
            days: -self.days,
            seconds: -self.seconds,
        }
    }

    pub(crate) fn span(self) -> Option<Span> {
        let span = Span::new().try_months(self.months).ok()?;
        span.try_days(self.days)
            .ok()?
            .try_seconds(self.seconds)
            .ok()
    }

    /// Adds `count` of a unit; `None` for absurd counts and for fractions of months.
    fn plus(mut self, count: f64, unit: Self) -> Option<Self> {
        let (months, days) = (count * unit.months as f64, count * unit.days as f64);
        if count > 1e7 || months.fract() != 0.0 {
            return None;
        }
        self.months += months as i64;
        self.days += days as i64;
        self.seconds +=
            (count * unit.seconds as f64 + days.fract() * DAY_SECONDS as f64).round() as i64;
        Some(self)
    }
}

/// The length of the unit at `at`.
pub(crate) fn unit(words: &Words, at: usize) -> Option<Length> {
    let word = words.get(at);
    // A single letter is a unit only after "in" or "every": "5m" may be metres.
    let is_short = words.is_glued(at) && words.is(back(at, 2), "in|every");
    let name = match index("s m h d", word).filter(|_| is_short) {
        Some(at) => ["second", "minute", "hour", "day"].get(at as usize)?,
        None => word.strip_suffix('s').unwrap_or(word),
    };
    let (months, days, seconds) = match name {
        "second" | "sec" => (0, 0, 1),
        "minute" | "min" => (0, 0, 60),
        "hour" | "hr" => (0, 0, 3600),
        "day" => (0, 1, 0),
        "week" => (0, 7, 0),
        "fortnight" => (0, 14, 0),
        "month" => (1, 0, 0),
        "year" => (12, 0, 0),
        _ => return None,
    };
    Some(Length {
        months,
        days,
        seconds,
    })
}

fn count(words: &Words, at: usize) -> Option<(f64, usize)> {
    let phrases = [
        ("half an|half a|a half|half", 0.5),
        ("a quarter of an|quarter of an|a quarter", 0.25),
        ("three quarters of an", 0.75),
        ("a couple of|a couple", 2.0),
    ];
    let phrase = |(phrases, value)| Some((value, words.take(at, phrases)?));
    // "A second opinion" is no length.
    let is_article =
        words.is(at, "a|an") && (!words.is(at + 1, "second") || words.follows(at, "in"));
    let found = phrases
        .into_iter()
        .find_map(phrase)
        .or_else(|| number(words, at));
    found.or(is_article.then_some((1.0, at + 1)))
}

/// "Two hours", "an hour and a half", "1 hour 10 minutes".
pub(crate) fn length(words: &Words, at: usize) -> Option<(Length, usize)> {
    let (mut total, mut end, mut next) = (Length::default(), at, at);
    while let Some((count, after)) = count(words, next)
        && let after = words.skip(after, "more")
        && let Some(unit) = unit(words, after)
    {
        (total, end) = (total.plus(count, unit)?, after + 1);
        if let Some(after) = words.take(end, "and a half") {
            (total, end) = (total.plus(0.5, unit)?, after);
        }
        next = words.skip(end, "and");
    }
    (end > at).then_some((total, end))
}
