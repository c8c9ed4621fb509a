//! Numbers in digits and in English words. Each reader returns the value and the position after it.

use crate::{Language, Typed, tokens::Words};

const SMALL: &str = "zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen \
    fifteen sixteen seventeen eighteen nineteen";
const TENS: &str = "twenty thirty forty fifty sixty seventy eighty ninety";
const ORDINALS: &str = "first second third fourth fifth sixth seventh eighth ninth tenth eleventh twelfth \
    thirteenth fourteenth fifteenth sixteenth seventeenth eighteenth nineteenth twentieth";
/// The numbers from two to twelve. Their words for "one" are also articles.
const GERMAN: &str = "zwei drei vier fünf sechs sieben acht neun zehn elf zwölf";
const FRENCH: &str = "deux trois quatre cinq six sept huit neuf dix onze douze";
const SPANISH: &str = "dos tres cuatro cinco seis siete ocho nueve diez once doce";
pub(crate) const CURRENCY_SIGNS: &str = "$|€|£|¥";

/// The position of `word` in a list that is separated by spaces.
pub(crate) fn index(list: &str, word: &str) -> Option<i64> {
    (0..)
        .zip(list.split(' '))
        .find_map(|(at, one)| (one == word).then_some(at))
}

/// "12", "3.5" or "1,000". "2,5" is `None`, since the comma may be a decimal mark or separate a list.
pub(crate) fn digits(word: &str) -> Option<f64> {
    if !word
        .bytes()
        .all(|b| b.is_ascii_digit() || b == b'.' || b == b',')
    {
        return None;
    }
    let (whole, fraction) = word.split_once('.').unwrap_or((word, ""));
    let is_grouped = |(at, group): (usize, &str)| group.len() == 3 || at == 0 && group.len() < 3;
    if fraction.contains(',')
        || whole.contains(',') && !whole.split(',').enumerate().all(is_grouped)
    {
        return None;
    }
    let value: f64 = word.replace(',', "").parse().ok()?;
    value.is_finite().then_some(value)
}

/// A whole number in digits, or one below 100 in words.
pub(crate) fn whole(words: &Words, at: usize) -> Option<(i64, usize)> {
    let word = words.get(at);
    if word.bytes().all(|b| b.is_ascii_digit()) {
        return Some((word.parse().ok()?, at + 1));
    }
    let Some(tens) = index(TENS, word).map(|at| at * 10 + 20) else {
        return Some((index(SMALL, word)?, at + 1));
    };
    Some(match index(SMALL, words.get(at + 1)) {
        Some(ones @ 1..=9) => (tens + ones, at + 2),
        _ => (tens, at + 1),
    })
}

/// "3rd", "twenty eighth".
pub(crate) fn ordinal(words: &Words, at: usize) -> Option<(i64, usize)> {
    let word = words.get(at);
    if words.is_glued(at + 1) && words.is(at + 1, "st|nd|rd|th") {
        return Some((word.parse().ok()?, at + 2));
    }
    // An ordinal from another language is one token, since "second" would also be a unit.
    if let Some(value) = word
        .strip_suffix("th")
        .and_then(|digits| digits.parse().ok())
    {
        return Some((value, at + 1));
    }
    if let Some(tens) = index(TENS, word) {
        let ones = index(ORDINALS, words.get(at + 1)).filter(|ones| *ones < 9)?;
        return Some((tens * 10 + 21 + ones, at + 2));
    }
    let value = index(ORDINALS, word).map(|at| at + 1);
    Some((value.or((word == "thirtieth").then_some(30))?, at + 1))
}

fn scale(word: &str) -> Option<f64> {
    let thousands = index("thousand million billion trillion", word)?;
    Some(1000_f64.powf(thousands as f64 + 1.0))
}

/// A number up to its next "thousand" or "million": "two hundred and five", "2.5", "a dozen".
fn group(words: &Words, at: usize) -> Option<(f64, usize)> {
    let has_unit = words.is(at + 1, "hundred|dozen") || scale(words.get(at + 1)).is_some();
    let (mut value, mut end) = match (digits(words.get(at)), words.get(at)) {
        (Some(value), _) => (value, at + 1),
        (_, "a") if has_unit => (1.0, at + 1),
        (_, "hundred") => (1.0, at),
        _ => whole(words, at).map(|(value, end)| (value as f64, end))?,
    };
    if words.is(end, "dozen") {
        return Some((value * 12.0, end + 1));
    }
    if words.is(end, "hundred") {
        (value, end) = (value * 100.0, end + 1);
        let next = words.skip(end, "and");
        if let Some((rest, after)) = whole(words, next)
            && digits(words.get(next)).is_none()
            && !words.is(after, "hundred")
        {
            (value, end) = (value + rest as f64, after);
        }
    }
    if words.is(end, "point") {
        let (mut decimals, mut next) = (String::new(), end + 1);
        while let Some((part, after)) = whole(words, next) {
            decimals += &part.to_string();
            (next, end) = (after, after);
        }
        value = format!("{value}.{decimals}").parse().ok()?;
    }
    Some((value, end))
}

/// A number without a sign.
pub(crate) fn number(words: &Words, at: usize) -> Option<(f64, usize)> {
    let (mut value, mut end) = group(words, at)?;
    if words.is(end, "k") && words.is_glued(end) {
        return Some((value * 1000.0, end + 1));
    }
    if let Some(after) = words.take(end, "and a half") {
        (value, end) = (value + 0.5, after);
    }
    let mut total = 0.0;
    while let Some(factor) = scale(words.get(end)) {
        (total, value, end) = (total + (value * factor * 1e3).round() / 1e3, 0.0, end + 1);
        let rest = group(words, words.skip(end, "and"));
        let is_smaller =
            |(rest, after): &(f64, usize)| rest * scale(words.get(*after)).unwrap_or(1.0) < factor;
        if let Some(rest) = rest.filter(is_smaller) {
            (value, end) = rest;
        }
    }
    Some((total + value, end)).filter(|(value, _)| value.is_finite())
}

/// Whether `word`, in lower case, is a part of a number in English words.
#[must_use]
pub fn is_number_word(word: &str) -> bool {
    word == "hundred" || index(SMALL, word).or(index(TENS, word)).is_some() || scale(word).is_some()
}

/// The number that all of `text` spells, in digits or in English words.
#[must_use]
pub fn parse_number(text: &str) -> Option<f64> {
    let words = Words::new(text);
    number(&words, 0)
        .filter(|(_, end)| *end == words.len())
        .map(|(value, _)| value)
}

/// Whether the "one" at `at` is a pronoun, as in "which one" and "one of them".
pub(crate) fn is_pronoun(words: &Words, at: usize) -> bool {
    let determiners =
        "the|this|that|which|no|any|some|every|each|another|other|new|old|last|next|first|second";
    words.is(at, "one") && (words.follows(at, determiners) || words.is(at + 1, "of"))
}

/// The number, percentage or ordinal that begins at `at`, with its sign, currency sign and attached unit.
pub(crate) fn mention(words: &Words, at: usize, language: Language) -> Option<(Typed, usize)> {
    let is_english = language == Language::English;
    if is_english && let Some((value, end)) = ordinal(words, at) {
        let is_unit = words.is(at, "second") && words.follows(at, "a|one|per");
        return (!is_unit).then_some((Typed::Ordinal(value), end));
    }
    let is_negative = words.is(at, "-|−") && words.is_glued(at + 1) && !words.is_glued(at);
    let start = words.skip(at + usize::from(is_negative), CURRENCY_SIGNS);
    let foreign = |list| {
        let word = words.get(start);
        let swapped = word.replace('.', "").replace(',', ".");
        let value = index(list, word).map(|at| at as f64 + 2.0);
        let is_decimal = word.rsplit_once('.').is_some_and(|(_, end)| end.len() != 3);
        let value = value.or_else(|| digits(if is_decimal { word } else { &swapped }));
        Some((value?, start + 1))
    };
    let (value, mut end) = match language {
        Language::English if is_pronoun(words, at) => return None,
        Language::English | Language::Chinese => number(words, start)?,
        Language::German => foreign(GERMAN)?,
        Language::French => foreign(FRENCH)?,
        Language::Spanish => foreign(SPANISH)?,
    };
    let value = if is_negative { -value } else { value };
    if let Some(end) = words.take(end, "%|percent|per cent|prozent|pour cent|por ciento") {
        return Some((Typed::Percent(value), end));
    }
    let has_unit = words
        .get(end)
        .starts_with(|c: char| c.is_ascii_alphabetic());
    end += usize::from(words.is_glued(end) && (has_unit || words.is(end, CURRENCY_SIGNS)));
    Some((Typed::Number(value), end))
}
