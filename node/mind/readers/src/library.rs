//! The days that `duckling` reads: holidays, and phrases such as "the last Friday of March".

use std::ops::Range;

use chrono::Datelike;
use duckling::{
    Context, DimensionKind, DimensionValue, Grain, Lang, Locale, Options, TimePoint, TimeValue,
};
use jiff::{ToSpan, civil::Date};

use crate::{
    clock::AFTER_TIME,
    day::{self, Day},
    numbers::ordinal,
    tokens::Words,
};

/// Maximum phrases of one text that are given to the library.
const MAX_PHRASES: usize = 3;
/// `holidayword` stands for a foreign holiday whose date is not known.
const HOLIDAYS: &str = "holidayword|christmas|xmas|easter|thanksgiving|halloween|new year|new years|good friday|black friday|\
    valentine day|valentines day|mother day|mothers day|father day|fathers day|labor day|memorial day|boxing day|\
    independence day|veterans day|st patrick day|st patricks day";
/// Phrases that the library knows only in other words.
const SPELLINGS: [(&str, &str); 7] = [
    ("christmas eve", "december 24"),
    ("the month", "this month"),
    ("new year ", "new year's "),
    ("valentine day", "valentine's day"),
    ("mother day", "mother's day"),
    ("father day", "father's day"),
    ("patrick day", "patrick's day"),
];

/// The day that the whole of `phrase` names, from `today` on.
fn parse(phrase: &str, today: Date) -> Option<Date> {
    let reference = chrono::NaiveDate::from_ymd_opt(
        today.year().into(),
        today.month() as u32,
        today.day() as u32,
    )?;
    let locale = Locale::new(Lang::EN, None);
    let context = Context::new(
        reference.and_hms_opt(0, 0, 0)?.and_utc().fixed_offset(),
        locale,
    );
    let entities = std::panic::catch_unwind(|| {
        duckling::parse(
            phrase,
            &locale,
            &[DimensionKind::Time],
            &context,
            &Options::default(),
        )
    });
    let entity = entities
        .ok()?
        .into_iter()
        .find(|entity| entity.body == phrase)?;
    let DimensionValue::Time(TimeValue::Single {
        value: TimePoint::Naive {
            value,
            grain: Grain::Day,
        },
        ..
    }) = entity.value
    else {
        return None;
    };
    Date::new(
        value.year().try_into().ok()?,
        value.month() as i8,
        value.day() as i8,
    )
    .ok()
}

/// The end of the phrase at `at` that the library should read.
fn rare_phrase(words: &Words, at: usize) -> Option<usize> {
    let year = |at| match words.get(at).parse() {
        Ok(1900..2100) => at + 1,
        _ => words.skip(at, "this year|next year|last year"),
    };
    if let Some(end) = words.take(at, HOLIDAYS) {
        let end = year(words.skip(end, "eve|day|sunday|monday"));
        // "Christmas presents" and "a gift for Christmas" name no day.
        let is_introduced = at == 0
            || words.follows(
                at,
                "on|at|is|was|does|will|until|till|since|before|after|by",
            );
        let ends =
            words.is_break(end) || words.is(end, AFTER_TIME) || words.is(end, "morning|evening");
        // The words around a translated name are mostly unknown, so they cannot decide.
        let is_translated = !words
            .written(at..at + 1)
            .to_lowercase()
            .starts_with(words.get(at));
        return (is_translated || is_introduced && ends).then_some(end);
    }
    let unit = ordinal(words, at)
        .map(|(_, end)| end)
        .or(words.take(at, "last"))?;
    let is_day =
        day::weekday(words.get(unit)).is_some() || words.is(at, "last") && words.is(unit, "day");
    let month = words.take(unit + 1, "of|in").filter(|_| is_day)?;
    let named = day::month(words.get(month)).map(|_| year(month + 1));
    named.or(words.take(month, "this month|next month|the month"))
}

/// The days in a text that only the library reads, with their tokens. A phrase that it fails on has no reading.
pub(crate) fn days(words: &Words, today: Date) -> Vec<(Range<usize>, Day)> {
    let read = |at| {
        let range = at..rare_phrase(words, at)?;
        let phrase = range.clone().fold(String::new(), |phrase, at| {
            let is_joined = phrase.is_empty() || words.is_glued(at) && words.is(at, "st|nd|rd|th");
            phrase + if is_joined { "" } else { " " } + words.get(at)
        });
        let is_past = words.follows(at, "was|since")
            && words.take(at, HOLIDAYS).is_some()
            && !phrase.ends_with(" year");
        let from = today.saturating_sub(i64::from(is_past).years());
        let phrase = SPELLINGS.iter().fold(phrase, |phrase, (ours, theirs)| {
            phrase.replace(ours, theirs)
        });
        Some((
            range,
            Day::Dates(parse(&phrase, from).into_iter().collect()),
        ))
    };
    (0..words.len())
        .filter_map(read)
        .take(MAX_PHRASES)
        .collect()
}
