//! Tells whether a request is in the language of the examples.

use pagi_readers::Language;
use whatlang::{Detector, Lang};

use crate::{
    classifier::WordIndex,
    text::{NUMBER, Token, tokens},
};

/// Maximum fraction of a request's words that examples know for its language to be looked into.
const MAX_KNOWN_SHARE: f32 = 0.67;

/// The language of `text`, and whether the examples are in another one.
pub(crate) fn detect(text: &str, index: &WordIndex) -> (Language, bool) {
    let all = tokens(text);
    let is_word = |token: &&Token| {
        token.literal.is_none() && token.term != NUMBER && token.word.contains(char::is_alphabetic)
    };
    // Names are in no language.
    let unnamed = all
        .iter()
        .take(1)
        .chain(all.iter().skip(1).filter(|token| !token.is_capitalised));
    let words: Vec<&Token> = unnamed.filter(is_word).collect();
    let is_known = |token: &&&Token| index.classes_with(&token.term) > 0;
    let known = words.iter().filter(is_known).count() as f32 / words.len().max(1) as f32;
    if words.is_empty() || known > MAX_KNOWN_SHARE && text.is_ascii() {
        return (Language::English, false);
    }
    // Among all languages, a short English sentence with a name is often taken for a rare one.
    let usual = [
        Lang::Eng,
        Lang::Deu,
        Lang::Fra,
        Lang::Spa,
        Lang::Ita,
        Lang::Nld,
        Lang::Por,
    ];
    let found = match whatlang::detect_script(text) {
        Some(whatlang::Script::Latin) => Detector::with_allowlist(usual.to_vec()).detect_lang(text),
        _ => whatlang::detect_lang(text),
    };
    let language = match found {
        Some(Lang::Deu) => Language::German,
        Some(Lang::Fra) => Language::French,
        Some(Lang::Spa) => Language::Spanish,
        Some(Lang::Cmn) => Language::Chinese,
        _ => Language::English,
    };
    let is_english = |token: &&&Token| index.is_function_word(&token.term);
    let english = words.iter().filter(is_english).count() as f32 / words.len() as f32;
    match found == Some(Lang::Eng) || english > 0.3 && known >= 0.5 {
        true => (Language::English, false),
        false => (language, known <= MAX_KNOWN_SHARE),
    }
}
