//! Finds the words that fill a tool's parameters: a linear-chain conditional random field (Lafferty et al. 2001)
//! over BIO labels, trained on the tool's examples.

use std::{hash::Hash, ops::Range};

use rustc_hash::{FxBuildHasher, FxHashMap};

/// Number of passes over the examples. Few examples get more, up to [`MAX_PASSES`].
const PASSES: usize = 12;
const MAX_PASSES: usize = 40;
/// Initial step of AdaGrad.
const STEP: f32 = 0.25;
/// Weight decay of each update.
const DECAY: f32 = 0.004;

/// A hashed property of a token.
pub(crate) type Feature = u64;

pub(crate) fn feature(of: impl Hash) -> Feature {
    std::hash::BuildHasher::hash_one(&FxBuildHasher, of)
}

/// What the tagger sees of a token.
#[derive(Default)]
pub(crate) struct Observation {
    pub(crate) features: Vec<Feature>,
    /// Features that name a rare word. They are hidden in every other pass, since new requests bring new values.
    pub(crate) rare: Vec<Feature>,
}

/// A request whose slots are known: for each token, its slot or none.
pub(crate) type Labelled = (Vec<Observation>, Vec<Option<usize>>);

/// The slots found in a request.
pub(crate) struct Tagged {
    /// Each slot with its tokens, in the order of the request.
    pub(crate) spans: Vec<(usize, Range<usize>)>,
    /// For each token, the probability that its slot, or its having none, is right.
    pub(crate) confidence: Vec<f32>,
}

/// A trained tagger. Label 0 is "outside"; slot `s` begins with `2s + 1` and goes on with `2s + 2`.
pub(crate) struct Tagger {
    labels: usize,
    /// The row of each feature in `weights`. The first `labels + 1` rows are the transitions from each label and
    /// from the start.
    rows: FxHashMap<Feature, usize>,
    weights: Vec<f32>,
}

fn slot_of(label: usize) -> Option<usize> {
    Some(label.checked_sub(1)? / 2)
}

fn continues(label: usize) -> bool {
    label > 0 && label.is_multiple_of(2)
}

/// The probabilities of labels given a whole request.
struct Lattice {
    /// For each token and label, the exponential of its score.
    emission: Vec<Vec<f32>>,
    forward: Vec<Vec<f32>>,
    backward: Vec<Vec<f32>>,
}

fn normalised(mut values: Vec<f32>) -> Vec<f32> {
    let sum = values.iter().sum::<f32>().max(f32::MIN_POSITIVE);
    values.iter_mut().for_each(|value| *value /= sum);
    values
}

impl Lattice {
    fn marginal(&self, at: usize) -> Vec<f32> {
        let pairs = self.forward[at].iter().zip(&self.backward[at]);
        normalised(
            pairs
                .map(|(forward, backward)| forward * backward)
                .collect(),
        )
    }
}

impl Tagger {
    pub(crate) fn train(slots: usize, examples: &[Labelled]) -> Self {
        let labels = 2 * slots + 1;
        let mut rows = FxHashMap::default();
        for seen in examples.iter().flat_map(|(tokens, _)| tokens) {
            for feature in seen.features.iter().chain(&seen.rare) {
                let next = labels + 1 + rows.len();
                rows.entry(*feature).or_insert(next);
            }
        }
        let weights = vec![0.0; (labels + 1 + rows.len()) * labels];
        let mut squares = vec![0.1; weights.len()];
        let mut tagger = Self {
            labels,
            rows,
            weights,
        };
        let mut order: Vec<usize> = (0..examples.len()).collect();
        for pass in 0..(1200 / examples.len().max(1)).clamp(PASSES, MAX_PASSES) {
            order.sort_by_key(|at| feature((pass, *at)).rotate_left(29));
            for &at in &order {
                tagger.learn(&examples[at], (pass + at).is_multiple_of(2), &mut squares);
            }
        }
        tagger
    }

    /// The rows of each token's features.
    fn rows_of(&self, tokens: &[Observation], with_rare: bool) -> Vec<Vec<usize>> {
        let rows = |seen: &Observation| {
            let rare = seen.rare.iter().filter(|_| with_rare);
            let all = seen.features.iter().chain(rare);
            all.filter_map(|one| self.rows.get(one).copied()).collect()
        };
        tokens.iter().map(rows).collect()
    }

    /// The exponential of each transition's score, by `from * labels + to`; the start is `from == labels`.
    fn transitions(&self) -> Vec<f32> {
        let weight = |(at, weight): (usize, &f32)| {
            let (from, to) = (at / self.labels, at % self.labels);
            let is_allowed = !continues(to) || from < self.labels && slot_of(from) == slot_of(to);
            if is_allowed { weight.exp() } else { 0.0 }
        };
        let weights = self.weights.iter().take((self.labels + 1) * self.labels);
        weights.enumerate().map(weight).collect()
    }

    fn lattice(&self, rows: &[Vec<usize>], transitions: &[f32]) -> Lattice {
        let labels = self.labels;
        let emit = |rows: &Vec<usize>| {
            let score = |label| {
                rows.iter()
                    .map(|row| self.weights[row * labels + label])
                    .sum()
            };
            let scores: Vec<f32> = (0..labels).map(score).collect();
            let best = scores.iter().copied().fold(f32::MIN, f32::max);
            scores
                .iter()
                .map(|score| (score - best).max(-30.0).exp())
                .collect()
        };
        let emission: Vec<Vec<f32>> = rows.iter().map(emit).collect();
        let mut forward: Vec<Vec<f32>> = Vec::new();
        for emitted in &emission {
            let arriving = |to: usize| match forward.last() {
                None => transitions[labels * labels + to],
                Some(before) => (0..labels)
                    .map(|from| before[from] * transitions[from * labels + to])
                    .sum(),
            };
            let next = (0..labels).map(|to| arriving(to) * emitted[to]).collect();
            forward.push(normalised(next));
        }
        let mut backward = vec![vec![1.0; labels]; rows.len()];
        for at in (1..rows.len()).rev() {
            let leaving = |from: usize| {
                let onward =
                    |to| transitions[from * labels + to] * emission[at][to] * backward[at][to];
                (0..labels).map(onward).sum()
            };
            backward[at - 1] = normalised((0..labels).map(leaving).collect());
        }
        Lattice {
            emission,
            forward,
            backward,
        }
    }

    /// One step of gradient ascent on the likelihood of an example.
    fn learn(&mut self, (tokens, slots): &Labelled, with_rare: bool, squares: &mut [f32]) {
        let labels = self.labels;
        let (rows, transitions) = (self.rows_of(tokens, with_rare), self.transitions());
        let lattice = self.lattice(&rows, &transitions);
        let mut update = |at: usize, gradient: f32| {
            let gradient = gradient - DECAY * self.weights[at];
            squares[at] += gradient * gradient;
            self.weights[at] += STEP * gradient / squares[at].sqrt();
        };
        let mut of_transitions = vec![0.0; transitions.len()];
        let mut before = labels;
        for (at, slot) in slots.iter().enumerate() {
            let goes_on = at > 0 && slots[at - 1] == *slot;
            let right = slot.map_or(0, |slot| 2 * slot + 1 + usize::from(goes_on));
            let marginal = lattice.marginal(at);
            for row in &rows[at] {
                for (label, probability) in marginal.iter().enumerate() {
                    update(
                        row * labels + label,
                        f32::from(label == right) - probability,
                    );
                }
            }
            let (first, expected) = match at {
                0 => (labels * labels, marginal),
                _ => {
                    let pair = |pair: usize| {
                        let (from, to) = (pair / labels, pair % labels);
                        let onward = lattice.emission[at][to] * lattice.backward[at][to];
                        lattice.forward[at - 1][from] * transitions[pair] * onward
                    };
                    (0, normalised((0..labels * labels).map(pair).collect()))
                }
            };
            for (gradient, expected) in of_transitions[first..].iter_mut().zip(expected) {
                *gradient -= expected;
            }
            of_transitions[before * labels + right] += 1.0;
            before = right;
        }
        for (at, gradient) in of_transitions.into_iter().enumerate() {
            update(at, gradient);
        }
    }

    /// The most probable labels (Viterbi).
    fn best_labels(&self, emission: &[Vec<f32>], transitions: &[f32]) -> Vec<usize> {
        let labels = self.labels;
        let best = |scores: &mut dyn Iterator<Item = (usize, f32)>| {
            scores
                .max_by(|a, b| a.1.total_cmp(&b.1))
                .unwrap_or_default()
        };
        let mut scores = vec![0.0; labels + 1];
        scores[labels] = 1.0;
        let mut origins: Vec<Vec<usize>> = Vec::new();
        for emitted in emission {
            let arrive = |to: usize| {
                let via =
                    |(from, score): (usize, &f32)| (from, score * transitions[from * labels + to]);
                let (from, score) = best(&mut scores.iter().enumerate().map(via));
                (from, score * emitted[to])
            };
            let (from, next): (Vec<usize>, Vec<f32>) = (0..labels).map(arrive).unzip();
            origins.push(from);
            scores = normalised(next);
        }
        let mut label = best(&mut scores.into_iter().enumerate()).0;
        let mut path = vec![0; origins.len()];
        for (at, from) in origins.iter().enumerate().rev() {
            path[at] = label;
            label = from.get(label).copied().unwrap_or_default();
        }
        path
    }

    pub(crate) fn tag(&self, tokens: &[Observation]) -> Tagged {
        let transitions = self.transitions();
        let lattice = self.lattice(&self.rows_of(tokens, true), &transitions);
        let (mut spans, mut confidence) = (Vec::<(usize, Range<usize>)>::new(), Vec::new());
        for (at, label) in self
            .best_labels(&lattice.emission, &transitions)
            .into_iter()
            .enumerate()
        {
            let slot = slot_of(label);
            match (slot, spans.last_mut()) {
                (Some(slot), Some((last, span))) if *last == slot && span.end == at => {
                    span.end += 1
                }
                (Some(slot), _) => spans.push((slot, at..at + 1)),
                (None, _) => {}
            }
            let marginal = lattice.marginal(at).into_iter().enumerate();
            let agreeing = marginal.filter(|(label, _)| slot_of(*label) == slot);
            confidence.push(agreeing.map(|(_, probability)| probability).sum());
        }
        Tagged { spans, confidence }
    }
}
