//! Words of a text, and Okapi BM25 over small collections.
//!
//! BM25 as in Robertson and Zaragoza, "The Probabilistic Relevance Framework: BM25 and Beyond"
//! (2009), with k1 = 1.2, b = 0.75 and the non-negative idf `ln(1 + (N - n + 0.5) / (n + 0.5))`.

use std::collections::{BTreeMap, BTreeSet};

use rust_stemmers::{Algorithm, Stemmer};
use unicode_segmentation::UnicodeSegmentation;

/// Words that carry no meaning of their own.
const FUNCTION_WORDS: &[&str] = &[
    "a",
    "about",
    "above",
    "after",
    "again",
    "all",
    "also",
    "am",
    "an",
    "and",
    "any",
    "anything",
    "are",
    "as",
    "at",
    "be",
    "because",
    "been",
    "before",
    "being",
    "below",
    "between",
    "both",
    "but",
    "by",
    "can",
    "could",
    "did",
    "do",
    "does",
    "doing",
    "down",
    "during",
    "each",
    "else",
    "ever",
    "every",
    "everything",
    "few",
    "for",
    "from",
    "further",
    "had",
    "has",
    "have",
    "having",
    "he",
    "her",
    "here",
    "hers",
    "him",
    "his",
    "how",
    "i",
    "if",
    "in",
    "into",
    "is",
    "it",
    "its",
    "just",
    "me",
    "more",
    "most",
    "much",
    "my",
    "no",
    "nor",
    "not",
    "now",
    "of",
    "off",
    "on",
    "once",
    "only",
    "or",
    "other",
    "our",
    "ours",
    "out",
    "over",
    "own",
    "s",
    "same",
    "she",
    "should",
    "so",
    "some",
    "something",
    "such",
    "t",
    "than",
    "that",
    "the",
    "their",
    "theirs",
    "them",
    "then",
    "there",
    "these",
    "they",
    "this",
    "those",
    "through",
    "to",
    "too",
    "under",
    "until",
    "up",
    "us",
    "very",
    "was",
    "we",
    "were",
    "what",
    "whats",
    "when",
    "where",
    "which",
    "while",
    "who",
    "whom",
    "whose",
    "why",
    "will",
    "with",
    "would",
    "you",
    "your",
    "yours",
];

/// Words that ask for something without saying what.
const ASKING_WORDS: &[&str] = &[
    "check",
    "report",
    "show",
    "tell",
    "give",
    "get",
    "please",
    "need",
    "want",
    "let",
    "know",
    "make",
    "run",
    "use",
    "using",
    "see",
    "look",
    "whether",
    "say",
    "help",
    "kindly",
    "thing",
    "things",
    "right",
    "current",
    "currently",
    "percent",
];

/// Whether a word in lower case carries no meaning of its own.
pub(crate) fn is_function_word(word: &str) -> bool {
    FUNCTION_WORDS.contains(&word)
}

/// Whether this character's script is written without spaces between words, or with
/// grammatical endings attached, as in Korean.
pub(crate) fn is_unspaced(c: char) -> bool {
    matches!(c,
        // Thai and Lao, Burmese, Khmer, Japanese syllables, Chinese characters, Korean.
        '\u{e00}'..='\u{eff}' | '\u{1000}'..='\u{109f}' | '\u{1780}'..='\u{17ff}' | '\u{3041}'..='\u{30ff}'
        | '\u{3400}'..='\u{9fff}' | '\u{ac00}'..='\u{d7a3}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}')
}

/// The stems of the meaningful words of `text`, in order, with repeats.
///
/// Splits at Unicode word boundaries and inside `snake_case` and `camelCase`; drops numbers, function words and
/// words that merely ask ("show", "check"). Scripts without spaces yield character bigrams, as in search engines.
#[must_use]
pub fn terms(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let spaced = rest.find(is_unspaced).unwrap_or(rest.len());
        let (words, after) = rest.split_at(spaced);
        spaced_terms(words, &mut found);
        let end = after.find(|c| !is_unspaced(c)).unwrap_or(after.len());
        let (run, after) = after.split_at(end);
        let characters: Vec<char> = run.chars().collect();
        match characters.as_slice() {
            [one] => found.push(one.to_string()),
            many => found.extend(many.windows(2).map(|pair| pair.iter().collect::<String>())),
        }
        rest = after;
    }
    found
}

fn spaced_terms(text: &str, found: &mut Vec<String>) {
    let stemmer = Stemmer::create(Algorithm::English);
    for word in text.unicode_words() {
        for part in split_identifier(word) {
            let lower = part.to_lowercase();
            let bare = without_possessive(&lower);
            if lower
                .chars()
                .all(|c| c.is_numeric() || c == '.' || c == ',')
                || FUNCTION_WORDS.contains(&bare)
                || ASKING_WORDS.contains(&bare)
            {
                continue;
            }
            if bare.chars().count() > 1 {
                found.push(stemmer.stem(bare).into_owned());
            }
        }
    }
}

/// Maps each stem in `texts` to its shortest word, for display in place of the stem.
#[must_use]
pub fn spoken<'a>(texts: impl IntoIterator<Item = &'a str>) -> BTreeMap<String, String> {
    let mut words: BTreeMap<String, String> = BTreeMap::new();
    for text in texts {
        for part in text.unicode_words().flat_map(split_identifier) {
            let lower = part.to_lowercase();
            let word = without_possessive(&lower).to_owned();
            let stems = terms(&word);
            let [stem] = stems.as_slice() else { continue };
            let known = words.get(stem);
            if known.is_none_or(|known| (word.len(), &word) < (known.len(), known)) {
                words.insert(stem.clone(), word);
            }
        }
    }
    words
}

fn without_possessive(word: &str) -> &str {
    let bare = word.strip_suffix("'s").or(word.strip_suffix("’s"));
    bare.unwrap_or(word)
}

/// The distinct [`terms`] of `text`.
#[must_use]
pub fn term_set(text: &str) -> BTreeSet<String> {
    terms(text).into_iter().collect()
}

/// The parts of a `snake_case`, `kebab-case` or `camelCase` word.
#[must_use]
pub fn split_identifier(word: &str) -> Vec<String> {
    let mut parts = Vec::new();
    let mut part = String::new();
    let mut previous_lower = false;
    for c in word.chars() {
        if c == '_' || c == '-' {
            if !part.is_empty() {
                parts.push(std::mem::take(&mut part));
            }
            previous_lower = false;
            continue;
        }
        if c.is_uppercase() && previous_lower {
            parts.push(std::mem::take(&mut part));
        }
        previous_lower = c.is_lowercase();
        part.push(c);
    }
    if !part.is_empty() {
        parts.push(part);
    }
    parts
}

/// A small collection to rank by words.
#[derive(Clone, Debug, Default)]
pub struct Bm25 {
    documents: Vec<BTreeMap<String, f64>>,
    lengths: Vec<f64>,
    total_length: f64,
    /// For each term, the documents that have it.
    postings: BTreeMap<String, Vec<usize>>,
}

const K1: f64 = 1.2;
const B: f64 = 0.75;

impl Bm25 {
    /// A collection in which every document is a list of weighted texts: a text of weight 3 counts
    /// as if it stood there three times.
    #[must_use]
    pub fn new<'a, D>(documents: impl IntoIterator<Item = D>) -> Self
    where
        D: IntoIterator<Item = (&'a str, f64)>,
    {
        let mut index = Self::default();
        for document in documents {
            let mut counts: BTreeMap<String, f64> = BTreeMap::new();
            for (text, weight) in document {
                for term in terms(text) {
                    *counts.entry(term).or_default() += weight;
                }
            }
            index.push(counts);
        }
        index
    }

    /// Adds a document that is already split into terms.
    pub(crate) fn add_terms(&mut self, terms: impl IntoIterator<Item = String>) {
        let mut counts: BTreeMap<String, f64> = BTreeMap::new();
        for term in terms {
            *counts.entry(term).or_default() += 1.0;
        }
        self.push(counts);
    }

    /// The distinct terms of document `index`.
    pub(crate) fn terms_of(&self, index: usize) -> impl Iterator<Item = &str> {
        let counts = self.documents.get(index).into_iter();
        counts.flat_map(BTreeMap::keys).map(String::as_str)
    }

    /// Whether document `index` has every term of `query`.
    pub(crate) fn has_all(&self, index: usize, query: &BTreeSet<String>) -> bool {
        let counts = self.documents.get(index);
        counts.is_some_and(|counts| query.iter().all(|term| counts.contains_key(term)))
    }

    fn push(&mut self, counts: BTreeMap<String, f64>) {
        for term in counts.keys() {
            let documents = self.postings.entry(term.clone()).or_default();
            documents.push(self.documents.len());
        }
        let length: f64 = counts.values().sum();
        self.total_length += length;
        self.lengths.push(length);
        self.documents.push(counts);
    }

    /// How rare `term` is in the collection; a term no document has is the rarest.
    #[must_use]
    pub fn idf(&self, term: &str) -> f64 {
        let n = self.documents.len() as f64;
        let with = self.postings.get(term).map_or(0, Vec::len) as f64;
        (1.0 + (n - with + 0.5) / (with + 0.5)).ln()
    }

    /// The score of document `index` for the query's distinct terms; 0 where nothing matches.
    #[must_use]
    pub fn score(&self, index: usize, query: &BTreeSet<String>) -> f64 {
        let (Some(counts), Some(length)) = (self.documents.get(index), self.lengths.get(index))
        else {
            return 0.0;
        };
        let average = self.total_length / self.lengths.len().max(1) as f64;
        query
            .iter()
            .filter_map(|term| counts.get(term).map(|count| (term, count)))
            .map(|(term, count)| {
                let norm = K1 * (1.0 - B + B * length / average.max(f64::MIN_POSITIVE));
                self.idf(term) * count * (K1 + 1.0) / (count + norm)
            })
            .sum()
    }

    /// The fraction of the query's weight (by idf) that document `index` matches, 0 to 1. A term found in no
    /// document says little about any of them, so it weighs half as much as a term found in exactly one.
    #[must_use]
    pub fn coverage(&self, index: usize, query: &BTreeSet<String>) -> f64 {
        let Some(counts) = self.documents.get(index) else {
            return 0.0;
        };
        let n = self.documents.len() as f64;
        let unknown = 0.5 * (1.0 + (n - 0.5) / 1.5).max(1.0).ln();
        let weigh = |term: &String| {
            if self.postings.contains_key(term) {
                self.idf(term)
            } else {
                unknown
            }
        };
        let total: f64 = query.iter().map(weigh).sum();
        if total <= 0.0 {
            return 0.0;
        }
        let found: f64 = query
            .iter()
            .filter(|term| counts.contains_key(*term))
            .map(|term| self.idf(term))
            .sum();
        found / total
    }

    /// Documents that match, best first, as (index, score); equal scores keep their order.
    #[must_use]
    pub fn rank(&self, query: &BTreeSet<String>) -> Vec<(usize, f64)> {
        let matching = query.iter().filter_map(|term| self.postings.get(term));
        let matching: BTreeSet<usize> = matching.flatten().copied().collect();
        let mut ranked: Vec<(usize, f64)> = matching
            .into_iter()
            .map(|index| (index, self.score(index, query)))
            .filter(|(_, score)| *score > 0.0)
            .collect();
        ranked.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.cmp(&b.0)));
        ranked
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn words_are_found_in_scripts_without_spaces() {
        for (note, question, other) in [
            (
                "我的生日是五月三日",
                "我的生日是什么时候？",
                "自行车的钥匙在车库里",
            ),
            (
                "제 생일은 5월 3일입니다",
                "내 생일이 언제야?",
                "열쇠는 차고에 있습니다",
            ),
            (
                "ゴミの日は水曜日です",
                "ゴミの日はいつですか？",
                "鍵は車庫にあります",
            ),
            ("วันเกิดของฉันคือวันที่ 3", "วันเกิดของฉันเมื่อไหร่", "กุญแจอยู่ในโรงรถ"),
        ] {
            let asked = term_set(question);
            let shared = |text: &str| term_set(text).intersection(&asked).count();
            assert!(shared(note) > shared(other), "{question}: {asked:?}");
        }
        assert_eq!(terms("買 milk"), ["買", "milk"]);
    }

    #[test]
    fn terms_are_stems_without_function_and_asking_words() {
        assert_eq!(
            terms("Check this machine's health and report anything above 80%"),
            ["machin", "health"]
        );
        assert_eq!(
            terms("system_monitor getTwins"),
            ["system", "monitor", "twin"]
        );
    }

    #[test]
    fn a_stem_has_a_word_that_a_person_reads() {
        let words = spoken(["Machines of this machine's kind", "evaluate_expression"]);
        for (stem, word) in [("machin", "machine"), ("express", "expression")] {
            assert_eq!(words.get(stem).map(String::as_str), Some(word));
        }
        assert!(!words.contains_key("this") && !words.contains_key("of"));
    }

    #[test]
    fn the_rarer_word_decides() {
        let index = Bm25::new([
            vec![("disk usage of the machine", 1.0)],
            vec![("memory of the machine", 1.0)],
            vec![("weather of the day", 1.0)],
        ]);
        let ranked = index.rank(&term_set("memory of my machine"));
        assert_eq!(ranked[0].0, 1);
        assert_eq!(ranked.len(), 2);
        assert!(index.coverage(1, &term_set("memory of my machine")) > 0.99);
        assert_eq!(index.coverage(2, &term_set("memory")), 0.0);
    }

    proptest! {
        #[test]
        fn scores_are_finite_and_never_negative(texts in proptest::collection::vec(".{0,40}", 0..6), query in ".{0,40}") {
            let index = Bm25::new(texts.iter().map(|text| vec![(text.as_str(), 1.0)]));
            let query = term_set(&query);
            for i in 0..texts.len() + 1 {
                let score = index.score(i, &query);
                prop_assert!(score.is_finite() && score >= 0.0);
                let coverage = index.coverage(i, &query);
                prop_assert!((0.0..=1.0 + 1e-9).contains(&coverage));
            }
        }
    }
}
