//! Puts the pieces of a sentence together into one time.

use std::ops::Range;

use jiff::{
    ToSpan, ZonedDateTime,
    civil::{Date, Time},
};

use crate::{
    Language, MAX_TEXT_BYTES,
    clock::{Clock, DayPart, Length, Notation},
    day::{Day, SEARCHED_DAYS},
    foreign, leftover,
    pieces::{self, Part, Piece},
    repeat::Repeat,
    tokens::Words,
};

/// Words that put a bare hour in the morning.
const MORNING_WORDS: &str = "morning|breakfast|wake|alarm";

/// The time that a sentence names.
#[derive(Clone, Debug, PartialEq)]
pub struct When {
    /// The words that name it.
    pub spans: Vec<Range<usize>>,
    /// What the scheduler takes: a local date and time as in ISO 8601, or a repetition in fixed words.
    pub schedule: String,
    /// The time, or the first run of a repetition.
    pub start: ZonedDateTime,
    /// The words name the day; otherwise it is the next on which the hour comes.
    pub has_day: bool,
    /// The words name the hour; otherwise it is a default, such as 9:00 or 18:00 for "evening".
    pub has_hour: bool,
    /// It comes again and again.
    pub repeats: bool,
    /// The time as it is said back: "Sunday, 27 December 2026 at 20:00", "every Monday at 09:00".
    pub words: String,
}

/// Why a sentence names no single time. It displays as a question to the user.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Unclear {
    /// It names none.
    #[error("When? You can say \"tomorrow at 9\", \"in 2 hours\" or \"every Monday at 8:30\".")]
    NoTime,
    /// It names several, or one with several readings; there are two or three.
    #[error("Do you mean {}?", .0.iter().map(|one| one.words.as_str()).collect::<Vec<_>>().join(", or "))]
    Ambiguous(Vec<When>),
    /// It names a period, such as "next week".
    #[error("When exactly? I need one day or time, not a period.")]
    Range,
    /// These words belong to the time, but cannot be applied.
    #[error("I cannot work out the time from \"{0}\". Which day and time do you mean?")]
    Leftover(String),
    /// It is over.
    #[error("That time has passed. Which time do you mean?")]
    Past,
}

/// When a schedule runs.
#[derive(Clone, Debug, PartialEq)]
pub enum Timing {
    /// At one time.
    Once(ZonedDateTime),
    /// After each interval of elapsed time.
    Interval {
        /// The interval; positive.
        seconds: i64,
    },
    /// By a cron line of five fields, in local time.
    Cron(String),
}

/// "Sunday, 27 December 2026".
#[must_use]
pub fn day_in_words(date: Date) -> String {
    date.strftime("%A, %-d %B %Y").to_string()
}

/// "Sunday, 27 December 2026 at 20:00".
#[must_use]
pub fn time_in_words(time: &ZonedDateTime) -> String {
    format!(
        "{} at {}",
        day_in_words(time.date()),
        time.strftime("%H:%M")
    )
}

/// The one time that a sentence names, even in several pieces: "tonight … at eight pm".
///
/// A day without an hour means 9:00. An hour from 1 to 6 without "am" is in the afternoon, one from 7 to 11 in the
/// morning. With `future`, as for a reminder, the time must lie ahead: "at 8" in the afternoon is 20:00. Without it,
/// such an hour that has passed today and has no day is [`Unclear::Ambiguous`].
///
/// # Errors
/// [`Unclear`], which says what to ask.
pub fn when(
    text: &str,
    now: &ZonedDateTime,
    language: Language,
    future: bool,
) -> Result<When, Unclear> {
    if text.len() > MAX_TEXT_BYTES {
        return Err(Unclear::NoTime);
    }
    let words = foreign::in_english(text, language);
    let pieces = match pieces::bare(&words) {
        Some(piece) => vec![piece],
        None => pieces::read(&words, now),
    };
    let reader = Reader {
        words: &words,
        now,
        future,
    };
    leftover::check(&words, &pieces, future)?;
    reader.one(pieces).map(|(when, _)| when)
}

/// The day that an English phrase or an ISO 8601 date names; it may be past.
///
/// # Errors
/// As [`when`]. A repetition is [`Unclear::Range`].
pub fn date(phrase: &str, now: &ZonedDateTime) -> Result<Date, Unclear> {
    if let Ok(date) = phrase.trim().parse() {
        return Ok(date);
    }
    let time = when(phrase, now, Language::English, false)?;
    (!time.repeats)
        .then(|| time.start.date())
        .ok_or(Unclear::Range)
}

/// The future time or repetition of an English phrase in which every word belongs to the time.
///
/// Unlike in a sentence, "2:30" is taken as written, on the 24-hour clock.
///
/// # Errors
/// As [`when`].
pub fn timing(phrase: &str, now: &ZonedDateTime) -> Result<(When, Timing), Unclear> {
    if phrase.len() > MAX_TEXT_BYTES {
        return Err(Unclear::NoTime);
    }
    let words = Words::new(phrase);
    let mut pieces = pieces::read(&words, now);
    leftover::check(&words, &pieces, true)?;
    pieces.retain(|piece| !piece.part.is_duration());
    let is_used =
        |at: &usize| pieces.iter().any(|piece| piece.range.contains(at)) || words.is(*at, ",|.|of");
    if let Some(at) = (0..words.len())
        .find(|at| !is_used(at))
        .filter(|_| !pieces.is_empty())
    {
        return Err(Unclear::Leftover(words.written(at..at + 1).to_owned()));
    }
    let has_part = pieces
        .iter()
        .any(|piece| matches!(piece.part, Part::DayPart(_)));
    for piece in &mut pieces {
        if let Part::Clock(clock) = &mut piece.part
            && clock.notation == Notation::Digits
            && !has_part
        {
            clock.notation = Notation::Exact;
        }
    }
    Reader {
        words: &words,
        now,
        future: true,
    }
    .one(pieces)
}

/// The pieces of one time, by kind.
#[derive(Default)]
struct Fields {
    clock: Option<Clock>,
    part: Option<DayPart>,
    days: Vec<Day>,
    offset: Option<Length>,
    repeat: Option<Repeat>,
}

impl Fields {
    /// `None` if two pieces of one kind differ.
    fn of(pieces: &[Piece]) -> Option<Self> {
        fn set<T: PartialEq + Clone>(field: &mut Option<T>, value: &T) -> Option<()> {
            (field.get_or_insert_with(|| value.clone()) == value).then_some(())
        }
        let mut fields = Self::default();
        for piece in pieces {
            match &piece.part {
                Part::Clock(clock) => set(&mut fields.clock, clock)?,
                Part::DayPart(part) => set(&mut fields.part, part)?,
                Part::Offset(length) => set(&mut fields.offset, length)?,
                // "Every week on Mondays".
                Part::Repeat(days @ Repeat::Weekly(_))
                    if fields.repeat == Some(Repeat::Weekly(Vec::new())) =>
                {
                    fields.repeat = Some(days.clone());
                }
                Part::Repeat(repeat) => set(&mut fields.repeat, repeat)?,
                Part::Day(day) if !fields.days.contains(day) => fields.days.push(day.clone()),
                Part::Day(_) | Part::Period | Part::Duration(_) => {}
            }
        }
        fields
            .days
            .sort_by_key(|day| matches!(day, Day::Weekday(_)));
        Some(fields)
    }

    /// Whether the hour may be in either half of the day.
    fn has_bare_hour(&self) -> bool {
        self.part.is_none()
            && self
                .clock
                .is_some_and(|clock| clock.notation != Notation::Exact)
    }

    fn time(&self) -> Option<Time> {
        let default = Clock::exact(self.part.unwrap_or(DayPart::Morning) as i64, 0);
        self.clock.unwrap_or(default).time(self.part)
    }
}

type Reading = (When, Timing);

struct Reader<'a> {
    words: &'a Words<'a>,
    now: &'a ZonedDateTime,
    future: bool,
}

impl Reader<'_> {
    fn one(&self, mut pieces: Vec<Piece>) -> Result<Reading, Unclear> {
        pieces.retain(|piece| !piece.part.is_duration());
        if pieces.is_empty() {
            return Err(Unclear::NoTime);
        }
        if pieces.iter().any(|piece| piece.part == Part::Period) {
            return Err(Unclear::Range);
        }
        let groups = pieces::groups(self.words, &pieces);
        let mut readings = self.readings(&pieces).unwrap_or_default();
        let is_whole = !readings.is_empty();
        if !is_whole {
            readings.extend(
                groups
                    .iter()
                    .filter_map(|group| self.readings(group))
                    .flatten(),
            );
        } else if self.future
            && let [first, second, ..] = groups[..]
        {
            // In "tomorrow, that the meeting is at 3" the hour may be that of the meeting.
            let mut gap = pieces::extent(first).end..=pieces::extent(second).start;
            // "3:16" by itself may be a verse or a score.
            let is_bare = matches!(second, [Piece { range, part: Part::Clock(clock) }] if range.len() == 1 && clock.notation == Notation::Digits);
            if is_bare || gap.any(|at| self.words.is(at, "that|about|is|are|starts|begins|for")) {
                readings.extend(self.readings(first).unwrap_or_default());
            }
        }
        if is_whole && let Some(other) = self.other_half(&pieces) {
            readings.extend(self.readings(&other).unwrap_or_default());
        }
        let has_hour = readings.iter().all(|(when, _)| when.has_hour);
        let is_today = readings
            .iter()
            .any(|(when, _)| when.start.date() == self.now.date());
        readings.retain(|(when, _)| !self.future || when.start > *self.now);
        readings.dedup_by(|(one, _), (other, _)| one.schedule == other.schedule);
        if readings.len() > 1 {
            let choices = readings.into_iter().take(3).map(|(when, _)| when);
            return Err(Unclear::Ambiguous(choices.collect()));
        }
        match readings.pop() {
            _ if !is_whole => {
                let all = self.words.written(pieces::extent(&pieces));
                Err(Unclear::Leftover(all.to_owned()))
            }
            Some(reading) => Ok(reading),
            // "Today" is not over when its default hour is.
            None if is_today && !has_hour => Err(Unclear::Range),
            None => Err(Unclear::Past),
        }
    }

    /// The pieces with their bare hour in the other half of the day, where the sentence suggests that: "dinner at 7".
    fn other_half(&self, pieces: &[Piece]) -> Option<Vec<Piece>> {
        let fields = Fields::of(pieces).filter(|fields| fields.part.is_none())?;
        let clock = fields
            .clock
            .filter(|clock| clock.notation != Notation::Exact)?;
        let has = |choices| (0..self.words.len()).any(|at| self.words.is(at, choices));
        // On a Friday afternoon, "Friday at 7" may be this evening.
        let is_today =
            fields.days == [Day::Weekday(self.now.weekday())] && fields.time()? <= self.now.time();
        let part = match clock.hour {
            1..=6 if has(MORNING_WORDS) => DayPart::Morning,
            7..=11 if is_today || has("evening|night|dinner|supper|bed") => DayPart::Evening,
            _ => return None,
        };
        let mut pieces = pieces.to_vec();
        pieces.push(Piece {
            range: pieces.last()?.range.clone(),
            part: Part::DayPart(part),
        });
        Some(pieces)
    }

    /// Each time that the pieces may name together; `None` if they do not go together.
    fn readings(&self, pieces: &[Piece]) -> Option<Vec<Reading>> {
        let fields = Fields::of(pieces)?;
        let groups = pieces::groups(self.words, pieces);
        let spans: Vec<_> = groups
            .iter()
            .map(|group| self.words.span(pieces::extent(group)))
            .collect();
        let has_hour =
            fields.clock.is_some() || fields.offset.is_some_and(|offset| offset.seconds != 0);
        let reading = |start: ZonedDateTime, timing: Timing, repeat: Option<String>| {
            let when = When {
                spans: spans.clone(),
                schedule: repeat.clone().unwrap_or_else(|| iso(&start)),
                has_day: !fields.days.is_empty() || fields.offset.is_some() || repeat.is_some(),
                has_hour: has_hour || matches!(timing, Timing::Interval { .. }),
                repeats: repeat.is_some(),
                words: repeat.unwrap_or_else(|| time_in_words(&start)),
                start,
            };
            (when, timing)
        };
        if let Some(repeat) = &fields.repeat {
            let (start, timing, words) = self.repeating(repeat, &fields)?;
            return Some(vec![reading(start, timing, Some(words))]);
        }
        let once = |start: ZonedDateTime| reading(start.clone(), Timing::Once(start), None);
        Some(self.starts(&fields)?.into_iter().map(once).collect())
    }

    fn at(&self, date: Date, time: Time) -> Option<ZonedDateTime> {
        date.to_datetime(time)
            .to_zoned_datetime(self.now.time_zone().clone())
            .ok()
    }

    /// When a bare hour that has passed today comes next: this evening, or else tomorrow.
    fn next_bare_hour(&self, time: Time) -> Option<ZonedDateTime> {
        let (today, evening) = (self.now.date(), time.wrapping_add(12.hours()));
        let is_morning = (0..self.words.len()).any(|at| self.words.is(at, MORNING_WORDS));
        match evening > self.now.time() && !is_morning {
            true => self.at(today, evening),
            false => self.at(today.tomorrow().ok()?, time),
        }
    }

    fn starts(&self, fields: &Fields) -> Option<Vec<ZonedDateTime>> {
        let (now, today, mut time) = (self.now, self.now.date(), fields.time()?);
        let has_passed = self.future && time <= now.time();
        let soonest = if has_passed {
            today.tomorrow().ok()?
        } else {
            today
        };
        let is_past_tense =
            !self.future && (0..self.words.len()).any(|at| self.words.is(at, "was|did|since"));
        let step = if is_past_tense { -1 } else { 1 };
        let dates = match (fields.offset, &fields.days[..]) {
            (Some(offset), []) => {
                let then = now.checked_add(offset.span()?).ok()?;
                if fields.clock.is_none() && fields.part.is_none() {
                    return Some(vec![then]);
                }
                (offset.seconds == 0).then(|| vec![then.date()])?
            }
            (None, []) if fields.has_bare_hour() && time <= now.time() && !is_past_tense => {
                let past = self.at(today, time).filter(|_| !self.future);
                return Some(
                    past.into_iter()
                        .chain([self.next_bare_hour(time)?])
                        .collect(),
                );
            }
            (None, []) => return Some(vec![self.at(soonest, time)?]),
            (None, [day]) => day.dates(soonest, step),
            // "Friday the 13th": the weekday must agree with the date, unless that is the question.
            (None, [day, weekday @ Day::Weekday(_)]) if !matches!(day, Day::Weekday(_)) => {
                let dates = day.dates(soonest, step).into_iter();
                dates
                    .filter(|date| !self.future || weekday.includes(*date))
                    .collect()
            }
            _ => return None,
        };
        if dates == [today] && has_passed && fields.has_bare_hour() && time.hour() < 12 {
            time = time.wrapping_add(12.hours());
        }
        // "Friday at midnight" and "Friday night at 1" may mean either of two days; "tonight at 1" only the later.
        let is_late = matches!(fields.part, Some(DayPart::Evening | DayPart::Night))
            && time.hour() < 6
            || time == Time::midnight() && self.words.text.to_lowercase().contains("midnight");
        let days = |date: Date| [Some(date), date.tomorrow().ok().filter(|_| is_late)];
        let dates = dates.into_iter().flat_map(days).flatten();
        dates.map(|date| self.at(date, time)).collect()
    }

    /// The first run, timing and words of a repetition.
    fn repeating(
        &self,
        repeat: &Repeat,
        fields: &Fields,
    ) -> Option<(ZonedDateTime, Timing, String)> {
        let (today, time) = (self.now.date(), fields.time()?);
        let weekday = |day: &Day| match day {
            Day::Weekday(weekday) => Some(*weekday),
            _ => None,
        };
        let repeat = match (repeat, &fields.days[..]) {
            _ if fields.offset.is_some() => return None,
            (&Repeat::Interval(seconds), []) if fields.clock.is_none() && fields.part.is_none() => {
                let start = self
                    .now
                    .checked_add(jiff::SignedDuration::from_secs(seconds))
                    .ok()?;
                return Some((
                    start,
                    Timing::Interval { seconds },
                    repeat.words(today, time),
                ));
            }
            (Repeat::Weekly(days), []) if days.is_empty() => Repeat::Weekly(vec![today.weekday()]),
            (Repeat::Weekly(days), named) if days.is_empty() => {
                Repeat::Weekly(named.iter().map(weekday).collect::<Option<_>>()?)
            }
            (Repeat::Monthly(None), []) => Repeat::Monthly(Some(1)),
            (Repeat::Monthly(None), &[Day::OfMonth { month: None, day }]) => {
                Repeat::Monthly(Some(day))
            }
            (
                Repeat::Yearly(None),
                &[
                    Day::OfMonth {
                        month: Some(month),
                        day,
                    },
                ],
            ) => Repeat::Yearly(Some((month, day))),
            (repeat, []) => repeat.clone(),
            _ => return None,
        };
        let is_late = fields.part == Some(DayPart::Night) && time.hour() < 6;
        if is_late && repeat != Repeat::Daily {
            return None;
        }
        let dates = today
            .series(1.day())
            .take(SEARCHED_DAYS)
            .filter(|date| repeat.includes(*date));
        let start = dates
            .filter_map(|date| self.at(date, time))
            .find(|start| start > self.now)?;
        let first = start.date();
        Some((
            start,
            Timing::Cron(repeat.cron(first, time)),
            repeat.words(first, time),
        ))
    }
}

/// The local date and time, with its offset only in the hour that comes twice when the clocks go back.
fn iso(start: &ZonedDateTime) -> String {
    let is_plain = start
        .time_zone()
        .to_timestamp(start.datetime())
        .is_ok_and(|at| at == start.timestamp());
    let format = if is_plain {
        "%Y-%m-%dT%H:%M:%S"
    } else {
        "%Y-%m-%dT%H:%M:%S%:z"
    };
    start.strftime(format).to_string()
}
