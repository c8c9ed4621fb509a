//! Days in English. Each reader returns the value and the position after it.

use std::ops::Range;

use jiff::{
    ToSpan,
    civil::{Date, Weekday},
};

use crate::{
    clock::{self, AFTER_TIME, Length},
    numbers::{index, ordinal, whole},
    tokens::{Words, back},
};

pub(crate) const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";
pub(crate) const MONTHS: &str =
    "january february march april may june july august september october november december";
/// Days that are searched for a date; 29 February can be eight years away.
pub(crate) const SEARCHED_DAYS: usize = 8 * 366;

/// A day, as far as the words say.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Day {
    /// One date, or several if the words have several readings.
    Dates(Vec<Date>),
    Weekday(Weekday),
    /// A day of the month, of any month or of one.
    OfMonth {
        month: Option<i8>,
        day: i8,
    },
    /// "Two days before …".
    Shifted(Box<Day>, Length),
}

impl Day {
    pub(crate) fn on(date: Date) -> Self {
        Self::Dates(vec![date])
    }

    pub(crate) fn includes(&self, date: Date) -> bool {
        match self {
            Self::Weekday(weekday) => date.weekday() == *weekday,
            Self::OfMonth { month, day } => {
                date.day() == *day && month.is_none_or(|month| month == date.month())
            }
            Self::Dates(dates) => dates.contains(&date),
            Self::Shifted(..) => false,
        }
    }

    /// The readings; an open day is the nearest from `from` on, in steps of `step` days.
    pub(crate) fn dates(&self, from: Date, step: i64) -> Vec<Date> {
        match self {
            Self::Dates(dates) => dates.clone(),
            Self::Shifted(day, by) => {
                let shift = |date: Date| date.checked_add(by.span()?).ok();
                day.dates(from, step)
                    .into_iter()
                    .filter_map(shift)
                    .collect()
            }
            _ => {
                let mut days = from.series(step.days()).take(SEARCHED_DAYS);
                days.find(|date| self.includes(*date)).into_iter().collect()
            }
        }
    }
}

/// A weekday's full name.
pub(crate) fn weekday(word: &str) -> Option<Weekday> {
    Weekday::from_monday_zero_offset(index(WEEKDAYS, word)? as i8).ok()
}

/// A weekday's name or abbreviation.
pub(crate) fn short_weekday(word: &str) -> Option<Weekday> {
    let is_short = ["tues", "thur", "thurs"].contains(&word) || word.len() == 3;
    let full = WEEKDAYS
        .split(' ')
        .find(|day| is_short && day.starts_with(word));
    weekday(full.unwrap_or(word))
}

/// A month's name or abbreviation, from 1.
pub(crate) fn month(word: &str) -> Option<i8> {
    let is_short = word.len() == 3 || word == "sept";
    let is_named = |month: &str| month == word || is_short && month.starts_with(word);
    Some(MONTHS.split(' ').position(is_named)? as i8 + 1)
}

/// "28th", "twenty eighth", "28".
pub(crate) fn day_number(words: &Words, at: usize) -> Option<(i8, usize)> {
    let (day, end) = ordinal(words, at).or_else(|| whole(words, at))?;
    (1..=31).contains(&day).then_some((day as i8, end))
}

/// Reads the days of one text.
pub(crate) struct Days<'a> {
    pub(crate) words: &'a Words<'a>,
    pub(crate) today: Date,
    /// The days that the library found, with their tokens.
    pub(crate) known: Vec<(Range<usize>, Day)>,
}

impl Days<'_> {
    pub(crate) fn read(&self, at: usize) -> Option<(Day, usize)> {
        self.shifted(at).or_else(|| self.simple(at))
    }

    fn simple(&self, at: usize) -> Option<(Day, usize)> {
        let start = self.words.skip(at, "the");
        let known = self
            .known
            .iter()
            .find(|(range, _)| (at..=start).contains(&range.start));
        known
            .map(|(range, day)| (day.clone(), range.end))
            .or_else(|| self.near(at))
            .or_else(|| self.in_digits(at))
            .or_else(|| self.with_month(at))
            .or_else(|| self.by_weekday(at))
            .or_else(|| self.without_month(at))
    }

    /// "The day after tomorrow", "a week from Friday".
    fn shifted(&self, at: usize) -> Option<(Day, usize)> {
        let words = self.words;
        let start = words.skip(at, "the");
        let (length, link) = clock::length(words, at)
            .or_else(|| Some((clock::unit(words, start)?, words.take(start, "day")?)))
            .filter(|(length, _)| length.seconds == 0)?;
        let length = match words.get(link) {
            "after" | "from" => length,
            "before" => length.negated(),
            _ => return None,
        };
        let (day, end) = self.simple(link + 1)?;
        Some((Day::Shifted(Box::new(day), length), end))
    }

    fn near(&self, at: usize) -> Option<(Day, usize)> {
        let days = match self.words.get(at) {
            "today" | "todays" => 0,
            "tomorrow" | "tomorrows" | "tommorow" | "tomorow" | "tommorrow" | "tmrw" | "tmr" => 1,
            "yesterday" | "yesterdays" => -1,
            _ => return None,
        };
        Some((Day::on(self.today.checked_add(days.days()).ok()?), at + 1))
    }

    /// "2027-03-01", "24.12.2027", "12/24/2027", "on 12/24". "3/4" has two readings.
    fn in_digits(&self, at: usize) -> Option<(Day, usize)> {
        let words = self.words;
        if let Ok(date) = Date::strptime("%Y-%m-%d", words.get(at)) {
            return Some((Day::on(date), at + 1));
        }
        let mut end = at + 1;
        while words.is(end, "/") && words.is_glued(end) && words.is_glued(end + 1) {
            end += 2;
        }
        let fields = words.written(at..end).split(['/', '.']);
        let fields: Vec<i16> = fields
            .map(|field| field.parse().ok())
            .collect::<Option<_>>()?;
        let is_slashed = end > at + 1;
        let (first, second, year) = match fields[..] {
            [first, second, year @ 1900..=9999] => (first, second, Some(year)),
            [first, second, year @ 0..100] if is_slashed && words.follows(at, "on|for") => {
                (first, second, Some(2000 + year))
            }
            [first, second] if is_slashed && words.follows(at, "on|for|by") => {
                (first, second, None)
            }
            _ => return None,
        };
        let date = |(day, month): (i16, i16)| {
            let (day, month) = (i8::try_from(day).ok()?, i8::try_from(month).ok()?);
            let open = Day::OfMonth {
                month: Some(month),
                day,
            };
            match year {
                Some(year) => Date::new(year, month, day).ok(),
                None => open.dates(self.today, 1).pop(),
            }
        };
        let orders = [(first, second), (second, first)].into_iter();
        let mut dates: Vec<Date> = orders
            .take(1 + usize::from(is_slashed))
            .filter_map(date)
            .collect();
        dates.dedup();
        (!dates.is_empty()).then_some((Day::Dates(dates), end))
    }

    /// "May ten", "the 3rd of January 2028", "the 5th of next month".
    fn with_month(&self, at: usize) -> Option<(Day, usize)> {
        let words = self.words;
        let (month, day, end) = if let Some(month) = month(words.get(at)) {
            let (day, end) = day_number(words, words.skip(words.skip(at + 1, "."), "the"))?;
            // "You may first check" and "march 5 miles" name no day.
            let is_verb = words.is(at, "may|march")
                && (words.follows(at, "i|you|we|they|it|he|she")
                    || clock::unit(words, end).is_some());
            (!is_verb && !words.is(end, "am|pm")).then_some((month, day, end))?
        } else {
            let (day, end) = day_number(words, words.skip(at, "the"))?;
            let link = words.skip(end, "day of|of");
            if let Some(months) = index("last this next", words.get(link))
                && words.is(link + 1, "month")
            {
                let first = self
                    .today
                    .first_of_month()
                    .checked_add((months - 1).months())
                    .ok()?;
                return Some((Day::on(first.with().day(day).build().ok()?), link + 2));
            }
            let is_verb = words.is(link, "may") && words.is(link + 1, "be|have|not");
            (month(words.get(link)).filter(|_| !is_verb)?, day, link + 1)
        };
        let start = words.skip(end, ",|of|in");
        let year = match (
            index("last this next", words.get(start)),
            whole(words, start),
        ) {
            (Some(years), _) if words.is(start + 1, "year") => {
                Some((i64::from(self.today.year()) + years - 1, start + 2))
            }
            (_, Some((century @ (19 | 20), next))) => whole(words, next)
                .filter(|(year, _)| (10..100).contains(year))
                .map(|(year, end)| (century * 100 + year, end)),
            (_, year) => year.filter(|(year, _)| (1000..3000).contains(year)),
        };
        Some(match year {
            Some((year, end)) => (Day::on(Date::new(year as i16, month, day).ok()?), end),
            None => (
                Day::OfMonth {
                    month: Some(month),
                    day,
                },
                end,
            ),
        })
    }

    /// "On the 28th", but not "on the 3rd floor".
    fn without_month(&self, at: usize) -> Option<(Day, usize)> {
        let words = self.words;
        let start = words.skip(at, "the");
        let (day, end) = ordinal(words, start).filter(|(day, _)| (1..=31).contains(day))?;
        let after_weekday = weekday(words.get(back(at, 1))).is_some();
        let is_introduced = words.follows(at, "on")
            || after_weekday
            || start > at && (day > 3 || words.follows(at, "for|by|until"));
        let after = words.skip(end, "of the month");
        let ends = after > end
            || words.is_break(end)
            || words.is(end, AFTER_TIME) && !words.is(end, "of")
            || words.is(end, "a");
        (ends && (is_introduced || after > end)).then_some((
            Day::OfMonth {
                month: None,
                day: day as i8,
            },
            after,
        ))
    }

    /// "Friday", "next Friday", "Friday next week".
    fn by_weekday(&self, at: usize) -> Option<(Day, usize)> {
        let (words, today) = (self.words, self.today);
        let week = |at| {
            let weeks = index("last this next", words.get(at))?;
            Some((weeks - 1, words.take(at + 1, "week")?))
        };
        let leading = week(at);
        let start = match leading {
            Some((_, end)) => words.skip(end, "on"),
            None => words.skip(at, "this coming|the coming|this past|this|next|last|coming"),
        };
        // "Sun" and "sat" are also ordinary words.
        let is_marked = start > at
            || words.follows(at, "on")
            || clock::clock(words, words.skip(at + 1, "at")).is_some()
                && !words.is(at, "sun|sat|wed");
        let day =
            weekday(words.get(start)).or(short_weekday(words.get(start)).filter(|_| is_marked))?;
        // "The Sunday paper" and "Black Friday deals" name things.
        let ends = words.is_break(at + 1)
            || words.is(at + 1, AFTER_TIME)
            || clock::day_part(words.get(at + 1)).is_some();
        if start == at && words.follows(at, "the|my|black|good") && !ends {
            return None;
        }
        let in_week = |weeks: i64| {
            let days = day.to_monday_zero_offset() - today.weekday().to_monday_zero_offset();
            today.checked_add((weeks * 7 + i64::from(days)).days()).ok()
        };
        if let Some((weeks, end)) = leading.or_else(|| week(words.skip(start + 1, "of"))) {
            return Some((Day::on(in_week(weeks)?), end.max(start + 1)));
        }
        let day = if start > at && words.follows(start, "next") {
            // Early in the week, people disagree on which Friday is "next Friday".
            let mut dates = vec![today.nth_weekday(1, day).ok()?, in_week(1)?];
            dates.dedup();
            Day::Dates(dates)
        } else if start > at && words.follows(start, "last|past") {
            Day::on(today.nth_weekday(-1, day).ok()?)
        } else {
            Day::Weekday(day)
        };
        Some((day, start + 1))
    }
}
