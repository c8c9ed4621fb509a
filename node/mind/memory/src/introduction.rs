//! Finds the user's name in a text that gives it without the word "name". Pure.

use crate::{
    question::{NEGATIONS, has, is_number, is_time},
    words::Word,
};

/// Adverbs after "call me", which then asks for a phone call.
const ADVERBS: &[&str] = &[
    "back", "later", "soon", "sometime", "anytime", "first", "early", "late", "asap",
];
/// Common adjectives that are written with a capital letter, as names are.
#[rustfmt::skip]
const PROPER_ADJECTIVES: &[&str] = &[
    "american", "australian", "austrian", "brazilian", "british", "canadian", "chinese", "danish", "dutch", "english",
    "french", "german", "greek", "indian", "irish", "italian", "japanese", "korean", "mexican", "polish", "portuguese",
    "russian", "scottish", "spanish", "swedish", "swiss", "turkish", "buddhist", "catholic", "hindu", "jewish", "muslim",
];

/// The position of the name in "call me Robin", "I go by Robin" or "I am Robin".
pub(crate) fn own_name(words: &[Word]) -> Option<usize> {
    (1..words.len()).find(|at| {
        let (before, rest) = words.split_at(*at);
        let ends_with = |phrase: &str| {
            let mut earlier = before.iter().rev();
            phrase
                .rsplit(' ')
                .all(|text| earlier.next().is_some_and(|word| word.text == text))
        };
        let is_call = ends_with("call me") || ends_with("calls me");
        // "I'm" is the one word "i".
        let is_statement = ["i go by", "i am", "i am called"]
            .into_iter()
            .any(ends_with)
            || *at == 1 && ends_with("i");
        let may_be_name = |word: &Word| {
            // Without its capital, "I go by bus" would give a name.
            (word.is_name || is_call && rest.len() == 1)
                && !(word.is_possessive || is_time(word) || is_number(word))
                && !(word.is_in(ADVERBS) || word.is_in(PROPER_ADJECTIVES))
        };
        let mut name = rest.iter().take_while(|word| word.stem.is_some());
        (is_call || is_statement)
            && rest[0].stem.is_some()
            && name.all(may_be_name)
            && !has(before, NEGATIONS)
    })
}
