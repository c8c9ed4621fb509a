//! An index for searching texts by keyword and by meaning. Pure.

use std::collections::HashMap;

use crate::meaning::Vector;

/// The score added when a text contains all words of the query. It breaks ties, and finds names and numbers, which
/// embeddings capture poorly.
const WORDS: f32 = 0.3;

/// An index of texts, each identified by a number.
#[derive(Default)]
pub struct TextIndex {
    entries: Vec<Entry>,
    /// For each word hash, the number of texts that contain it.
    with: HashMap<u64, u32>,
}

struct Entry {
    number: u64,
    /// Hashes of its words, sorted.
    words: Vec<u64>,
    meaning: Vec<Vector>,
}

/// A search result.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Found {
    /// Its number.
    pub number: u64,
    /// How well it fits: about 1 for the same text, about 0 for one that has nothing to do with it.
    pub score: f32,
}

impl TextIndex {
    /// Adds a text by the hashes of its words. Its embedding can be set later.
    pub fn add(&mut self, number: u64, mut words: Vec<u64>) {
        words.sort_unstable();
        words.dedup();
        for word in &words {
            *self.with.entry(*word).or_default() += 1;
        }
        self.entries.push(Entry {
            number,
            words,
            meaning: Vec::new(),
        });
    }

    /// Sets the embedding of the text with this number: one vector, or several for a long text.
    pub fn means(&mut self, number: u64, meaning: Vec<Vector>) {
        let mut entries = self.entries.iter_mut().rev();
        if let Some(entry) = entries.find(|entry| entry.number == number) {
            entry.meaning = meaning;
        }
    }

    /// The best matches, at most `most` of them.
    #[must_use]
    pub fn search(&self, words: &[u64], meaning: Option<&Vector>, most: usize) -> Vec<Found> {
        let count = self.entries.len() as f32;
        // A rare word says more than a common one.
        let weigh = |word: &u64| {
            let with = self.with.get(word).copied().unwrap_or_default() as f32;
            (1.0 + count / (with + 1.0)).ln()
        };
        let words: Vec<(u64, f32)> = words.iter().map(|word| (*word, weigh(word))).collect();
        let all: f32 = words.iter().map(|(_, weight)| weight).sum();
        let mut found: Vec<Found> = self
            .entries
            .iter()
            .map(|entry| {
                let shared = words
                    .iter()
                    .filter(|(word, _)| entry.words.binary_search(word).is_ok());
                let shared: f32 = shared.map(|(_, weight)| weight).sum();
                let alike = meaning.map_or(0.0, |meaning| {
                    let parts = entry.meaning.iter();
                    parts.fold(0.0, |most: f32, part| most.max(part.likeness(meaning)))
                });
                Found {
                    number: entry.number,
                    // One or two shared words mean little: a paraphrased question shares that many with any note.
                    score: alike + WORDS * (shared / all.max(f32::MIN_POSITIVE)).powi(2),
                }
            })
            .filter(|found| found.score > 0.0)
            .collect();
        // On equal scores, the newer text comes first.
        let order = |a: &Found, b: &Found| {
            let by_score = b.score.total_cmp(&a.score);
            by_score.then(b.number.cmp(&a.number))
        };
        if found.len() > most && most > 0 {
            found.select_nth_unstable_by(most - 1, order);
        }
        found.truncate(most);
        found.sort_by(order);
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_and_meaning_add_up() {
        let mut index = TextIndex::default();
        index.add(1, vec![10, 11]);
        index.add(2, vec![11, 12]);
        index.add(3, vec![13]);
        index.means(3, vec![Vector::new(&[0.0, 1.0]), Vector::new(&[1.0, 0.0])]);
        let numbers = |found: Vec<Found>| -> Vec<u64> {
            found.into_iter().map(|found| found.number).collect()
        };
        assert_eq!(numbers(index.search(&[10, 11], None, 9)), [1, 2]);
        let meaning = Vector::new(&[1.0, 0.1]);
        assert_eq!(numbers(index.search(&[11], Some(&meaning), 2)), [3, 2]);
        assert_eq!(numbers(index.search(&[99], None, 2)), [0_u64; 0]);
    }
}
