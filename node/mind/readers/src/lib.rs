//! Finds the numbers, times and places in a sentence.
//!
//! ```
//! use pagi_readers::{Language, when};
//!
//! let now = "2027-01-15T10:00[UTC]".parse().unwrap();
//! let time = when("tonight, feed the cat at eight pm", &now, Language::English, true).unwrap();
//! assert_eq!(time.words, "Friday, 15 January 2027 at 20:00");
//! ```
//!
//! The readers do not guess: what they cannot read completely is [`Unclear`], or `None`. Spans are byte ranges into the
//! given text, on word boundaries.
//!
//! Everyday times are read by a small grammar, which knows which words it left over; the time words of other languages
//! are first put into English. Holidays and rarer calendar phrases go to `duckling`, whose first use takes about a second.

mod arithmetic;
mod clock;
mod day;
mod foreign;
mod leftover;
mod library;
mod numbers;
mod pieces;
mod places;
mod repeat;
#[cfg(test)]
mod tests;
mod tokens;
mod when;

use std::ops::Range;

use jiff::ZonedDateTime;

pub use arithmetic::{Arithmetic, arithmetic};
pub use numbers::{is_number_word, parse_number};
pub use places::{Place, PlaceKind, place};
pub use when::{Timing, Unclear, When, date, day_in_words, time_in_words, timing, when};

use pieces::Part;
use tokens::Words;

/// Maximum length of a text that is read in full, in bytes. In a longer one only digits are read.
const MAX_TEXT_BYTES: usize = 1000;

/// The language of a text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Language {
    /// English.
    #[default]
    English,
    /// German.
    German,
    /// French.
    French,
    /// Spanish.
    Spanish,
    /// Chinese.
    Chinese,
}

/// A value that a text names.
#[derive(Clone, Debug, PartialEq)]
pub struct Mention {
    /// Its words. A time's span includes its preposition, a place's does not.
    pub span: Range<usize>,
    /// What it is.
    pub value: Typed,
}

/// The kind and value of a [`Mention`].
#[derive(Clone, Debug, PartialEq)]
pub enum Typed {
    /// "3.5", "$80", "two hundred and five".
    Number(f64),
    /// "3rd", "twenty first".
    Ordinal(i64),
    /// 25 for "25%".
    Percent(f64),
    /// A day, a time of day or a period; [`when`] gives its value.
    Time,
    /// A length of time. A month counts as 30 days, a year as 365.
    Duration {
        /// The length.
        seconds: i64,
    },
    /// "Every Monday at 9"; [`when`] gives its value.
    Repeat,
    /// A country, state, city or time zone.
    Place(Place),
}

/// Every number, time, duration, repetition and place in `text`, in order and not overlapping.
///
/// "Now" is no mention. In a text of more than 1,000 bytes, only numbers in digits are found.
#[must_use]
pub fn mentions(text: &str, now: &ZonedDateTime, language: Language) -> Vec<Mention> {
    let words = Words::new(text);
    let is_long = text.len() > MAX_TEXT_BYTES;
    let mut found: Vec<(Range<usize>, Typed)> = Vec::new();
    if !is_long {
        let english = foreign::in_english(text, language);
        let pieces = pieces::read(&english, now);
        for group in pieces::groups(&english, &pieces) {
            let value = match group {
                [piece] if let Part::Duration(length) = piece.part => Typed::Duration {
                    seconds: length.in_seconds(),
                },
                _ if group.iter().any(|piece| piece.part.repeats()) => Typed::Repeat,
                _ => Typed::Time,
            };
            let mut range = words.covering(english.span(pieces::extent(group)));
            // One foreign word may have gone into two groups.
            range.start = range
                .start
                .max(found.last().map_or(0, |(last, _)| last.end));
            found.extend((!range.is_empty()).then_some((range, value)));
        }
    }
    let times: Vec<Range<usize>> = found.iter().map(|(range, _)| range.clone()).collect();
    let is_free = |range: Range<usize>| {
        times
            .iter()
            .all(|time| time.end <= range.start || range.end <= time.start)
    };
    let mut at = 0;
    while at < words.len() {
        let place = || places::read(&words, at, language).filter(|(_, end)| is_free(at..*end));
        let value = if is_long {
            numbers::digits(words.get(at)).map(|value| (Typed::Number(value), at + 1))
        } else if let Some((place, end)) = place() {
            Some((Typed::Place(place), end))
        } else {
            numbers::mention(&words, at, language).filter(|(_, end)| is_free(at..*end))
        };
        let end = value.as_ref().map_or(at + 1, |(_, end)| *end);
        found.extend(value.map(|(value, _)| (at..end, value)));
        at = end;
    }
    found.sort_by_key(|(range, _)| range.start);
    let mention = |(range, value)| Mention {
        span: words.span(range),
        value,
    };
    found.into_iter().map(mention).collect()
}
