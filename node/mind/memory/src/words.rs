//! The words of a note or a question, in order. Unlike [`crate::lexical::terms`], numbers and pronouns are kept.

use std::collections::BTreeSet;

use rust_stemmers::{Algorithm, Stemmer};

use crate::{
    introduction::own_name,
    lexical::{is_function_word, is_unspaced, terms},
};

/// English verb forms that the stemmer does not reduce, each with its base form.
#[rustfmt::skip]
const IRREGULAR: &[(&str, &str)] = &[
    ("ate", "eat"), ("began", "begin"), ("bought", "buy"), ("broke", "break"), ("brought", "bring"),
    ("came", "come"), ("chose", "choose"), ("drank", "drink"), ("drove", "drive"), ("flew", "fly"),
    ("found", "find"), ("gave", "give"), ("given", "give"), ("goes", "go"), ("got", "get"), ("grew", "grow"),
    ("hid", "hide"), ("hidden", "hide"), ("kept", "keep"), ("left", "leave"), ("lent", "lend"), ("lost", "lose"),
    ("made", "make"), ("met", "meet"), ("paid", "pay"), ("ran", "run"), ("said", "say"), ("saw", "see"),
    ("sent", "send"), ("sold", "sell"), ("spent", "spend"), ("taken", "take"), ("told", "tell"), ("took", "take"),
    ("went", "go"), ("won", "win"), ("wrote", "write"),
];

/// Function words that [`is_function_word`] lacks.
const MORE_FUNCTION_WORDS: &[&str] = &[
    "mine",
    "myself",
    "many",
    "please",
    "shall",
    "must",
    "might",
    "still",
    "currently",
    "exactly",
];

/// One word of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Word {
    /// In lower case, without a clitic such as "'s".
    pub(crate) text: String,
    /// The stem of a content word; `None` for a function word.
    pub(crate) stem: Option<String>,
    /// It was followed by "'s".
    pub(crate) is_possessive: bool,
    /// It began with a capital letter inside a sentence.
    pub(crate) is_name: bool,
}

impl Word {
    pub(crate) fn is_in(&self, words: &[&str]) -> bool {
        words.contains(&self.text.as_str())
    }

    pub(crate) fn has_digit(&self) -> bool {
        self.text.chars().any(char::is_numeric)
    }
}

/// The words of `text`. Scripts without spaces yield character bigrams, and "don't" yields "do" and "not".
/// "Call me Robin" also yields "my" and "name", the words by which it is asked for.
pub(crate) fn words(text: &str) -> Vec<Word> {
    let stemmer = Stemmer::create(Algorithm::English);
    let text = text.replace('’', "'");
    let mut found: Vec<Word> = Vec::new();
    for token in text.split(|c: char| !(c.is_alphanumeric() || is_unspaced(c) || "'-".contains(c)))
    {
        let characters: Vec<char> = token.chars().collect();
        for run in characters.chunk_by(|a, b| is_unspaced(*a) == is_unspaced(*b)) {
            let run: String = run.iter().collect();
            if run.starts_with(is_unspaced) {
                found.extend(terms(&run).into_iter().map(|bigram| Word {
                    stem: Some(bigram.clone()),
                    text: bigram,
                    is_possessive: false,
                    is_name: false,
                }));
            } else {
                for part in hyphen_parts(&run) {
                    push_spaced(&stemmer, &part, &mut found);
                }
            }
        }
    }
    if let Some(at) = own_name(&found) {
        found.splice(at..at, words("my name"));
    }
    found
}

/// Splits at hyphens, but joins words such as "Wi-Fi" and "e-mail", which are also written without one.
fn hyphen_parts(token: &str) -> Vec<String> {
    let is_affix = |part: &str| part.len() <= 2 && part.chars().all(char::is_alphabetic);
    match token.split('-').collect::<Vec<_>>().as_slice() {
        [first, last] if is_affix(first) || is_affix(last) => vec![format!("{first}{last}")],
        parts => parts.iter().map(|part| (*part).to_owned()).collect(),
    }
}

fn push_spaced(stemmer: &Stemmer, token: &str, found: &mut Vec<Word>) {
    let token = token.trim_matches('\'');
    if token.is_empty() {
        return;
    }
    let lower = token.to_lowercase();
    let (text, clitic) = match lower.rsplit_once('\'') {
        Some((text, "t")) if ["can", "won"].contains(&text) => ("can", "t"),
        Some((text, "t")) => (text.strip_suffix('n').unwrap_or(text), "t"),
        Some((text, clitic @ ("s" | "m" | "re" | "ve" | "ll" | "d"))) => (text, clitic),
        _ => (lower.as_str(), ""),
    };
    let is_content = !is_function_word(text) && !MORE_FUNCTION_WORDS.contains(&text);
    let base = IRREGULAR.iter().find(|(form, _)| *form == text);
    let base = base.map_or(text, |(_, base)| base);
    found.push(Word {
        text: text.to_owned(),
        stem: is_content.then(|| stemmer.stem(base).into_owned()),
        is_possessive: is_content && clitic == "s",
        is_name: !found.is_empty() && token.starts_with(char::is_uppercase),
    });
    if clitic == "t" {
        push_spaced(stemmer, "not", found);
    }
}

/// The distinct stems of the content words of `text`.
pub(crate) fn stems(text: &str) -> BTreeSet<String> {
    words(text)
        .into_iter()
        .filter_map(|word| word.stem)
        .collect()
}

/// `text` without differences of case, spacing and final punctuation. Notes are the same if this is.
pub(crate) fn normalized(text: &str) -> String {
    let spaced = text.split_whitespace().collect::<Vec<_>>().join(" ");
    spaced
        .trim_end_matches(['.', '?', '。', '？'])
        .to_lowercase()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn spellings_and_forms_of_a_word_have_one_stem() {
        for (one, other) in [
            ("Wi-Fi", "WiFi"),
            ("Anna’s keys", "the key of anna"),
            ("we met", "meeting"),
            ("guest-room 12", "guest room 12"),
            ("I don't swim", "swimming"),
        ] {
            assert_eq!(stems(one), stems(other));
        }
    }

    proptest! {
        #[test]
        fn any_text_can_be_read(text in ".{0,60}") {
            let _ = words(&text);
        }
    }
}
