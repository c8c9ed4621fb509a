//! Finds where a language model says that it has done something.

use std::sync::LazyLock;

use unicode_segmentation::UnicodeSegmentation;

use crate::{classifier::WordIndex, text::terms};

/// Lines of `claim` or `plain`, a tab, and a sentence.
const SENTENCES: &str = include_str!("../data/claims.tsv");
/// Minimum log odds of a claim against a plain sentence.
const MIN_LOG_ODDS: f32 = 3.0;
/// The same in the answer to a request for an act.
const MIN_LOG_ODDS_IF_ORDERED: f32 = 0.5;
/// Number of a sentence's first terms that are compared: the claim comes first, and then what was done.
const MAX_TERMS: usize = 10;

/// Number of terms up to the verb in "I have booked".
const OPENING: usize = 3;

static INDEX: LazyLock<WordIndex> = LazyLock::new(|| {
    let class = |label: &str| {
        let lines = SENTENCES
            .lines()
            .filter_map(|line| line.strip_prefix(label));
        lines.map(terms).collect()
    };
    WordIndex::new(&[class("claim\t"), class("plain\t")])
});

/// Whether an English `answer` claims an act, as "I have set the reminder" does. If the request `orders_act`, less
/// evidence is enough. With `own_only`, only a sentence in the first person counts, since another one may report
/// what a tool has found.
#[must_use]
pub fn claims_act(answer: &str, orders_act: bool, own_only: bool) -> bool {
    let least = if orders_act {
        MIN_LOG_ODDS_IF_ORDERED
    } else {
        MIN_LOG_ODDS
    };
    answer.unicode_sentences().any(|sentence| {
        let mut terms = terms(sentence);
        terms.truncate(MAX_TERMS);
        let is_own = terms.iter().take(3).any(|term| ["i", "ive", "ill"].contains(&term.as_str()));
        // What was done can be anything, so the first words are weighed by themselves too.
        let is_claim = |terms: &[String]| matches!(INDEX.log_odds(terms)[..], [claim, plain] if claim - plain >= least && claim > 0.0);
        (is_own || !own_only) && (is_claim(&terms) || is_own && is_claim(&terms[..terms.len().min(OPENING)]))
    })
}
