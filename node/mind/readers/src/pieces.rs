//! Finds the pieces that a time is made of, such as "tomorrow", "evening" and "at six".

use std::ops::Range;

use jiff::{ZonedDateTime, civil::Date};

use crate::{
    clock::{self, Clock, DayPart, Length, Notation},
    day::{self, Day, Days},
    library,
    numbers::whole,
    repeat::{self, Repeat},
    tokens::Words,
};

const PREPOSITIONS: &str = "at around|at about|at|@|on|for|by|around|until|till|since";

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Part {
    Clock(Clock),
    DayPart(DayPart),
    Day(Day),
    /// "In two hours", "three days ago".
    Offset(Length),
    Repeat(Repeat),
    /// "Next week", "in March": longer than a day, or not tied to today.
    Period,
    /// "For ten minutes": no point in time.
    Duration(Length),
}

impl Part {
    pub(crate) fn repeats(&self) -> bool {
        matches!(self, Self::Repeat(_))
    }

    pub(crate) fn is_duration(&self) -> bool {
        matches!(self, Self::Duration(_))
    }
}

/// A part and its tokens. "Tonight" is two pieces with the same tokens.
#[derive(Clone, Debug)]
pub(crate) struct Piece {
    pub(crate) range: Range<usize>,
    pub(crate) part: Part,
}

/// The pieces of a text, in order.
pub(crate) fn read(words: &Words, now: &ZonedDateTime) -> Vec<Piece> {
    let days = Days {
        words,
        today: now.date(),
        known: library::days(words, now.date()),
    };
    let (mut pieces, mut at) = (Vec::<Piece>::new(), 0);
    while at < words.len() {
        let continues = pieces
            .last()
            .is_some_and(|last| last.range.end == at && !last.part.is_duration());
        let start = words.skip(at, PREPOSITIONS);
        let Some((parts, end)) = parts_at(&days, start, continues) else {
            at += 1;
            continue;
        };
        pieces.extend(parts.into_iter().map(|part| Piece {
            range: at..end,
            part,
        }));
        at = end;
    }
    pieces
}

/// The parts that begin at `at`; `continues` says that another piece ends right before.
fn parts_at(days: &Days, at: usize, continues: bool) -> Option<(Vec<Part>, usize)> {
    let words = days.words;
    let one = |part, end| Some((vec![part], end));
    if let Some((repeat, end)) = repeat::read(words, at) {
        return one(Part::Repeat(repeat), end);
    }
    if let Some((day, end)) = days.read(at) {
        return one(Part::Day(day), end);
    }
    // The "T" of "2027-03-01T14:00".
    let start = at + usize::from(continues && words.is(at, "t") && words.is_glued(at));
    if let Some((clock, end)) = clock::clock(words, start) {
        return one(Part::Clock(clock), end);
    }
    if let Some(found) = part_of_day(words, at, days.today, continues) {
        return Some(found);
    }
    if let Some((part, end)) = relative(words, at) {
        return one(part, end);
    }
    one(Part::Period, period(words, at)?)
}

fn part_of_day(
    words: &Words,
    at: usize,
    today: Date,
    continues: bool,
) -> Option<(Vec<Part>, usize)> {
    let on = |date, part, end| Some((vec![Part::Day(Day::on(date)), Part::DayPart(part)], end));
    if let Some(end) = words.take(words.skip(at, "later"), "tonight|tonite") {
        return on(today, DayPart::Night, end);
    }
    if let Some(end) = words.take(at, "last night") {
        return on(today.yesterday().ok()?, DayPart::Night, end);
    }
    let start = words.skip(at, "in the|later this|this");
    let part = clock::day_part(words.get(start))?;
    if words.follows(start, "this") {
        return on(today, part, start + 1);
    }
    // By itself, "morning" is a greeting or describes a thing.
    (start > at || continues || words.follows(at, "at"))
        .then(|| (vec![Part::DayPart(part)], start + 1))
}

/// "In two hours", "five days from now", "a week ago", or a mere length.
fn relative(words: &Words, at: usize) -> Option<(Part, usize)> {
    let start = words.skip(at, "in about|in exactly|in another|in|after another|after");
    let (length, end) = clock::length(words, start)?;
    if let Some(end) = words.take(end, "ago") {
        return Some((Part::Offset(length.negated()), end));
    }
    if let Some(end) = words.take(end, "from now|from right now|later|hence") {
        return Some((Part::Offset(length), end));
    }
    if start == at {
        return Some((Part::Duration(length), end));
    }
    // In "in 3 days from today" the day begins after "in".
    let is_anchored = words.take(end, "from today|from tomorrow").is_some();
    (!is_anchored).then(|| (Part::Offset(length), words.skip(end, "' time|time")))
}

fn period(words: &Words, at: usize) -> Option<usize> {
    let start = words.take(at, "this coming|this|next|last|the next|the coming");
    if let Some(end) = start.and_then(|at| {
        words.take(
            at,
            "week|weekend|month|year|spring|summer|autumn|fall|winter",
        )
    }) {
        return Some(end);
    }
    let start = start.or(words.take(at, "in"));
    let is_month = |at: &usize| {
        day::month(words.get(*at)).is_some() && day::day_number(words, at + 1).is_none()
    };
    let month = start.filter(is_month).map(|at| at + 1);
    month.or(words.take(
        at,
        "the weekend|the next day|the following day|the previous day",
    ))
}

/// The time in a text that is nothing but a number or a length, as the answer to "When?" may be.
pub(crate) fn bare(words: &Words) -> Option<Piece> {
    let (part, end) = match clock::length(words, 0) {
        Some((length, end)) => (Part::Offset(length), end),
        None => {
            let (hour, end) = whole(words, 0).filter(|(hour, _)| (1..24).contains(hour))?;
            let notation = if hour > 12 {
                Notation::Exact
            } else {
                Notation::Spoken
            };
            (
                Part::Clock(Clock {
                    hour,
                    minutes: 0,
                    notation,
                }),
                end,
            )
        }
    };
    words.is_all(0..end).then_some(Piece {
        range: 0..end,
        part,
    })
}

/// The runs of pieces that stand next to each other. A duration stands alone.
pub(crate) fn groups<'a>(words: &Words, pieces: &'a [Piece]) -> Vec<&'a [Piece]> {
    let touch = |left: &Piece, right: &Piece| {
        let is_near = right.range.start <= words.skip(left.range.end, ",|of");
        is_near && !left.part.is_duration() && !right.part.is_duration()
    };
    pieces.chunk_by(touch).collect()
}

/// The tokens from the first piece to the last.
pub(crate) fn extent(pieces: &[Piece]) -> Range<usize> {
    let ends = pieces.first().zip(pieces.last());
    ends.map_or(0..0, |(first, last)| first.range.start..last.range.end)
}
