//! The cases that the swarm has learned, and which of them a goal resembles. Pure.

use std::collections::BTreeSet;

use pagi_memory::lexical::term_set;
use pagi_planner::without_literals;
use pagi_playbook::{Case, State};

/// Minimum share of words that a goal and a case must have in common.
const MIN_OVERLAP: f64 = 0.7;

/// A learned case with its counts.
#[derive(Clone, Debug, PartialEq)]
pub struct KnownCase {
    /// The case.
    pub case: Case,
    /// Times it helped.
    pub helpful: u64,
    /// Times it did not.
    pub harmful: u64,
}

/// The cases of a playbook.
pub(crate) fn known_cases(playbook: &State) -> Vec<KnownCase> {
    let known = |(case, tally): (&Case, pagi_playbook::Tally)| KnownCase {
        case: case.clone(),
        helpful: tally.helpful,
        harmful: tally.harmful,
    };
    playbook.cases().map(known).collect()
}

/// The cases of `playbook` whose words are nearly those of `goal`, the closest first. They only make their tools
/// likelier: the planner still reads the goal, and takes every argument from it.
#[must_use]
pub fn similar_cases(playbook: &State, goal: &str) -> Vec<Case> {
    let mut words = term_set(&without_literals(goal));
    words.retain(|word| !word.contains(|c: char| c.is_ascii_digit()));
    let overlap = |case: &Case| {
        let own: BTreeSet<String> = case.terms.iter().cloned().collect();
        words.intersection(&own).count() as f64 / words.union(&own).count().max(1) as f64
    };
    let helpful = playbook
        .cases()
        .filter(|(_, tally)| tally.helpful >= tally.harmful);
    let mut found: Vec<(f64, &Case)> = helpful.map(|(case, _)| (overlap(case), case)).collect();
    found.retain(|(overlap, _)| *overlap >= MIN_OVERLAP);
    found.sort_by(|a, b| b.0.total_cmp(&a.0));
    found.into_iter().map(|(_, case)| case.clone()).collect()
}

/// The cases of `playbook` that share a word with `goal`. A model's context may show any of them.
pub(crate) fn related_cases(playbook: &State, goal: &str) -> Vec<Case> {
    let words = term_set(goal);
    // The context's search stems the keywords once more.
    let is_related = |case: &&Case| {
        case.terms.iter().any(|term| words.contains(term))
            || !words.is_disjoint(&term_set(&case.terms.join(" ")))
    };
    let cases = playbook.cases().map(|(case, _)| case);
    cases.filter(is_related).cloned().collect()
}
