//! Classifies texts into kinds, given examples of each kind.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::meaning::Vector;

/// Regularisation strength, which limits overfitting to single examples (the λ of ridge regression).
const HELD_BACK: f32 = 0.05;
/// How fast the kernel decays as two embeddings become less similar.
const FALLOFF: f32 = 2.0;
/// Weight of shared words relative to embedding similarity. Embeddings give a text's topic; words give its intent.
const WORDS: f32 = 1.5;

/// A text and its embedding.
pub type Text = (String, Vector);

/// Kinds of texts, learned from examples.
///
/// A text's score for a kind is the sum of its similarity to the kind's nearest example and a discriminative
/// score. The latter is learned by kernel ridge regression on the examples' vectors and words.
#[derive(Default)]
pub struct Kinds {
    names: Vec<String>,
    /// The kind and embedding of each example.
    texts: Vec<(usize, Vector)>,
    /// For each term, the texts that have it, with its weight there.
    terms: HashMap<String, Vec<(usize, f32)>>,
    /// For each kind, a weight for each of `texts`.
    weights: Vec<Vec<f32>>,
}

impl Kinds {
    /// Trains on `all` examples, each paired with its kind's name. The time is cubic in their number; 2,000 take
    /// about a second.
    #[must_use]
    pub fn learn(all: Vec<(String, Text)>) -> Self {
        let mut kinds = Self::default();
        let names: BTreeSet<&String> = all.iter().map(|(name, _)| name).collect();
        kinds.names = names.into_iter().cloned().collect();
        for (name, (_, meaning)) in &all {
            let kind = kinds.names.binary_search(name).unwrap_or_default();
            kinds.texts.push((kind, meaning.clone()));
        }
        kinds.index(all.iter().map(|(_, (text, _))| text.as_str()));
        kinds.weights = kinds.fit(all.iter().map(|(_, text)| text));
        kinds
    }

    /// The score of `text` for each kind: about 2 if it could be one of the kind's examples, about 0 if it has
    /// nothing in common with them.
    #[must_use]
    pub fn scores(&self, text: &Text) -> BTreeMap<&str, f32> {
        let mut nearest = vec![0.0_f32; self.names.len()];
        for (kind, example) in &self.texts {
            nearest[*kind] = nearest[*kind].max(example.likeness(&text.1));
        }
        let alike = self.alike(text, self.texts.len());
        let apart = self.weights.iter().map(|weights| dot(weights, &alike));
        let scores = nearest.into_iter().zip(apart).map(|(a, b)| a + b);
        self.names.iter().map(String::as_str).zip(scores).collect()
    }

    fn index<'a>(&mut self, texts: impl Iterator<Item = &'a str> + Clone) {
        for (at, text) in texts.clone().enumerate() {
            for term in terms(text) {
                self.terms.entry(term).or_default().push((at, 0.0));
            }
        }
        // A term's weight is known only once all texts are counted.
        for (at, text) in texts.enumerate() {
            for (term, weight) in self.weighed(text) {
                let mut holders = self.terms.get_mut(&term).into_iter().flatten();
                if let Some(holder) = holders.find(|holder| holder.0 == at) {
                    holder.1 = weight;
                }
            }
        }
    }

    /// The terms of `text` with their inverse document frequencies, as a vector of length 1.
    fn weighed(&self, text: &str) -> Vec<(String, f32)> {
        let rarity = |term: String| {
            let holders = self.terms.get(&term).map_or(0, Vec::len);
            let rarity = ((self.texts.len() + 1) as f32 / (holders + 1) as f32).ln();
            (term, rarity)
        };
        let mut terms: Vec<(String, f32)> = terms(text).into_iter().map(rarity).collect();
        let length = terms.iter().map(|(_, one)| one * one).sum::<f32>().sqrt();
        for (_, weight) in &mut terms {
            *weight /= length.max(f32::EPSILON);
        }
        terms
    }

    /// The kernel: how alike `text` is to each of the first `count` known texts.
    fn alike(&self, (text, meaning): &Text, count: usize) -> Vec<f32> {
        let near = |(_, other): &(usize, Vector)| (FALLOFF * (other.likeness(meaning) - 1.0)).exp();
        let mut alike: Vec<f32> = self.texts.iter().take(count).map(near).collect();
        for (term, weight) in self.weighed(text) {
            let holders = self.terms.get(&term).into_iter().flatten();
            for (at, theirs) in holders.take_while(|(at, _)| *at < count) {
                alike[*at] += WORDS * weight * theirs;
            }
        }
        alike
    }

    /// Solves (K + λΩ) W = Y for the known `texts`. A row of Y is 1 at its text's kind. Ω gives less weight to the
    /// examples of kinds that have many.
    fn fit<'a>(&self, texts: impl Iterator<Item = &'a Text>) -> Vec<Vec<f32>> {
        let mut counts = vec![0.0_f32; self.names.len()];
        for (kind, _) in &self.texts {
            counts[*kind] += 1.0;
        }
        let rows = texts
            .zip(&self.texts)
            .enumerate()
            .map(|(at, (text, (kind, _)))| {
                let mut row = self.alike(text, at + 1);
                row[at] += HELD_BACK * counts[*kind].sqrt();
                row
            });
        let lower = cholesky(rows);
        let of_kind = |kind: usize| self.texts.iter().map(move |text| f32::from(text.0 == kind));
        (0..self.names.len())
            .map(|kind| solve(&lower, of_kind(kind).collect()))
            .collect()
    }
}

/// The words and significant punctuation of a text, plus their bigrams. All numbers count as the same word.
fn terms(text: &str) -> BTreeSet<String> {
    let mut spaced = String::new();
    for letter in text.to_lowercase().chars() {
        match letter {
            '?' | ':' | '"' | '%' => spaced.extend([' ', letter, ' ']),
            '0'..='9' if spaced.ends_with("0 ") => {}
            '0'..='9' => spaced.push_str(" 0 "),
            _ if letter.is_alphabetic() => spaced.push(letter),
            _ => spaced.push(' '),
        }
    }
    let words = spaced.split_whitespace();
    let pairs = ["^"].into_iter().chain(words.clone()).zip(words.clone());
    let pairs = pairs.map(|(one, other)| format!("{one} {other}"));
    words.map(str::to_owned).chain(pairs).collect()
}

/// The dot product over the length of the shorter one, summed in lanes so that the compiler can use SIMD.
fn dot(one: &[f32], other: &[f32]) -> f32 {
    let length = one.len().min(other.len());
    let ((one, one_rest), (other, other_rest)) = (
        one[..length].as_chunks::<8>(),
        other[..length].as_chunks::<8>(),
    );
    let mut lanes = [0.0_f32; 8];
    for (one, other) in one.iter().zip(other) {
        lanes = std::array::from_fn(|at| lanes[at] + one[at] * other[at]);
    }
    let rest = one_rest.iter().zip(other_rest).map(|(a, b)| a * b);
    lanes.into_iter().chain(rest).sum()
}

/// The lower triangle L with L Lᵀ equal to a symmetric, positive matrix, whose `rows` end at the diagonal.
fn cholesky(rows: impl Iterator<Item = Vec<f32>>) -> Vec<Vec<f32>> {
    let mut lower: Vec<Vec<f32>> = Vec::new();
    for mut row in rows {
        forward(&lower, &mut row);
        if let Some((own, before)) = row.split_last_mut() {
            *own = (*own - dot(before, before)).max(f32::EPSILON).sqrt();
        }
        lower.push(row);
    }
    lower
}

/// Forward substitution: replaces the leading `values` with the y that solves L y = `values`.
fn forward(lower: &[Vec<f32>], values: &mut [f32]) {
    for (at, line) in lower.iter().enumerate() {
        values[at] = (values[at] - dot(line, &values[..at])) / line[at];
    }
}

/// The x with L Lᵀ x = `values`.
fn solve(lower: &[Vec<f32>], mut values: Vec<f32>) -> Vec<f32> {
    forward(lower, &mut values);
    for (at, line) in lower.iter().enumerate().rev() {
        values[at] /= line[at];
        let own = values[at];
        for (value, factor) in values[..at].iter_mut().zip(line) {
            *value -= factor * own;
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_system_of_equations_is_solved() {
        let matrix = [[4.0, 2.0, 0.6], [2.0, 5.0, 1.0], [0.6, 1.0, 3.0]];
        let wanted = [1.0, -2.0, 0.5];
        let rows = matrix
            .iter()
            .enumerate()
            .map(|(at, row)| row[..=at].to_vec());
        let values = matrix.iter().map(|row| dot(row, &wanted));
        for (found, wanted) in solve(&cholesky(rows), values.collect()).iter().zip(wanted) {
            assert!((found - wanted).abs() < 1e-5, "{found}");
        }
    }

    fn text(text: &str, numbers: [f32; 3]) -> Text {
        (text.to_owned(), Vector::new(&numbers))
    }

    #[test]
    fn what_sets_a_kind_apart_counts_more_than_what_all_share() {
        let example = |name: &str, numbers| (name.to_owned(), text("", numbers));
        let kinds = Kinds::learn(vec![
            example("ask", [1.0, 0.2, 0.9]),
            example("ask", [1.0, 0.2, -0.9]),
            example("tell", [1.0, -0.2, 0.8]),
            example("tell", [1.0, -0.2, -0.3]),
        ]);
        let scores = kinds.scores(&text("", [1.0, 0.2, 0.3]));
        assert!(scores["ask"] > scores["tell"], "{scores:?}");
        assert!(Kinds::default().scores(&text("", [1.0; 3])).is_empty());
    }

    #[test]
    fn words_tell_apart_what_is_about_the_same_thing() {
        let dentist = |words: &str| text(words, [1.0, 0.3, 0.0]);
        let kinds = Kinds::learn(vec![
            ("ask".to_owned(), dentist("When is the dentist?")),
            ("tell".to_owned(), dentist("Note that the dentist moved")),
        ]);
        let asked = kinds.scores(&dentist("When is my check-up?"));
        let told = kinds.scores(&dentist("Note that my check-up is at 9"));
        assert!(asked["ask"] > asked["tell"] && told["tell"] > told["ask"]);
    }
}
