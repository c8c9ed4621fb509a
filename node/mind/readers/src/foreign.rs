//! Puts the time words of German, French, Spanish and Chinese into English, so that one grammar reads them all.
//!
//! `duckling` 0.4 has these languages, but drops parts of everyday phrases in silence: it reads 下个星期一 (next
//! Monday) as one o'clock.

use crate::{
    Language,
    day::{self, MONTHS},
    numbers::index,
    tokens::{Token, Words, back},
};

/// Stands for every word that says nothing about time, so that none is taken for an English one.
const OTHER: &str = "foreignword";
/// Lines of a language, an English phrase and its foreign forms. `hourmark` is "Uhr", "h" or 点 after an hour.
const PHRASES: &str = include_str!("time_words.tsv");
const CHINESE_DIGITS: &str = "零 一 二 三 四 五 六 七 八 九";

/// The tokens of `text` in English. Each keeps the place of the words that it stands for.
pub(crate) fn in_english(text: &str, language: Language) -> Words<'_> {
    let words = Words::new(text);
    let code = match language {
        Language::English => return words,
        Language::German => "de\t",
        Language::French => "fr\t",
        Language::Spanish => "es\t",
        Language::Chinese => "zh\t",
    };
    let lines = PHRASES
        .lines()
        .filter_map(|line| line.strip_prefix(code)?.split_once('\t'));
    let phrases: Vec<(&str, &str)> = lines.collect();
    let (mut tokens, mut at) = (Vec::new(), 0);
    while at < words.len() {
        let known = phrases.iter().filter_map(|(english, forms)| {
            let end = forms
                .split('|')
                .filter_map(|form| words.take(at, form))
                .max()?;
            Some(((*english).to_owned(), end))
        });
        let word = words.get(at);
        let is_kept = !word.starts_with(char::is_alphabetic);
        let (english, end) = known
            .max_by_key(|(_, end)| *end)
            .or_else(|| chinese_number(&words, at))
            .unwrap_or_else(|| {
                (
                    if is_kept {
                        word.replace('：', ":")
                    } else {
                        OTHER.to_owned()
                    },
                    at + 1,
                )
            });
        let span = words.span(at..end);
        tokens.extend(english.split(' ').map(|word| Token {
            word: word.to_owned(),
            span: span.clone(),
        }));
        at = end;
    }
    let mut words = Words { text, tokens };
    for at in 1..words.len() {
        reorder(&mut words, at, language);
    }
    words
}

/// A number below 100 in Chinese characters, as digits.
fn chinese_number(words: &Words, at: usize) -> Option<(String, usize)> {
    let digit = |at| index(CHINESE_DIGITS, words.get(at)).or(words.is(at, "两").then_some(2));
    let Some(end) = words.take(at + usize::from(digit(at).is_some()), "十") else {
        return Some((digit(at)?.to_string(), at + 1));
    };
    let value = digit(at).unwrap_or(1) * 10 + digit(end).unwrap_or(0);
    Some((value.to_string(), end + usize::from(digit(end).is_some())))
}

/// Mends the word at `at` and the one before, where meaning or order depends on the neighbours.
fn reorder(words: &mut Words, at: usize, language: Language) {
    let previous = words.get(at - 1).to_owned();
    let count = previous.parse::<usize>().ok();
    let is_named = day::weekday(&previous).is_some() || words.follows(at, "week|month|year");
    let month = count.and_then(|count| MONTHS.split(' ').nth(count.checked_sub(1)?));
    let (first, second) = match (words.get(at), language) {
        // "Dans 2 heures" is a length, "à 2 heures" a time.
        ("hourmark", Language::French)
            if words.is(back(at, 2), "in|every|for") || previous == "every" =>
        {
            (previous, "hours".into())
        }
        // "Am 5." and "5. Mai".
        (".", Language::German)
            if count.is_some()
                && (words.is(back(at, 2), "on") || day::month(words.get(at + 1)).is_some()) =>
        {
            (previous, "th".into())
        }
        // "Lundi prochain".
        (word @ ("next" | "last"), Language::French | Language::Spanish) if is_named => {
            (word.to_owned(), previous)
        }
        ("month", Language::Chinese) if let Some(month) = month => (month.to_owned(), "the".into()),
        _ => return,
    };
    (words.tokens[at - 1].word, words.tokens[at].word) = (first, second);
}
