//! Finds where a language model says that it has done something.

use std::sync::LazyLock;

use unicode_segmentation::UnicodeSegmentation;

use crate::{classifier::WordIndex, text::terms};

/// Lines of `claim` or `plain`, a tab, and a sentence.
const SENTENCES: &str = include_str!("../data/claims.tsv");
/// Minimum log odds of a claim against a plain sentence.
const MIN_LOG_ODDS: f32 = 3.0;
/// Number of a sentence's first terms that are compared: the claim comes first, and then what was done.
const MAX_TERMS: usize = 10;

static INDEX: LazyLock<WordIndex> = LazyLock::new(|| {
    let class = |label: &str| {
        let lines = SENTENCES
            .lines()
            .filter_map(|line| line.strip_prefix(label));
        lines.map(terms).collect()
    };
    WordIndex::new(&[class("claim\t"), class("plain\t")])
});

/// The first sentence of an English `answer` that claims an act, such as "I have set the reminder".
#[must_use]
pub fn claimed_act(answer: &str) -> Option<&str> {
    answer.unicode_sentences().map(str::trim).find(|sentence| {
        let mut terms = terms(sentence);
        terms.truncate(MAX_TERMS);
        matches!(INDEX.log_odds(&terms)[..], [claim, plain] if claim - plain >= MIN_LOG_ODDS && claim > 0.0)
    })
}

/// Whether `answer` claims an act in the first person. Other claims may only report what a tool has found.
#[must_use]
pub fn claims_as_own(answer: &str) -> bool {
    let is_own = |sentence: &&str| {
        terms(sentence)
            .iter()
            .take(3)
            .any(|term| ["i", "ive", "ill"].contains(&term.as_str()))
    };
    answer
        .unicode_sentences()
        .filter(is_own)
        .any(|sentence| claimed_act(sentence).is_some())
}
