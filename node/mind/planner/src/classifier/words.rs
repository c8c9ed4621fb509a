//! Compares a request with each class of examples by its words.

use rustc_hash::FxHashMap;

/// Weight of a pair of terms, relative to a single term.
const PAIR: f32 = 0.6;
/// Fraction of the classes that must use a term for it to be a function word.
const FUNCTION_SHARE: f32 = 0.13;
/// Number of passes of the logistic regression over the texts.
const PASSES: usize = 3;
/// Its learning rate.
const STEP: f32 = 1.0;
/// Added to each count of the general language model.
const SMOOTHING: f32 = 0.3;

/// A term's number. A term that no example has gets [`UNKNOWN`].
type Id = u32;
const UNKNOWN: Id = Id::MAX;
/// Stands before the first term, and for the missing second term of a single one.
const EDGE: Id = Id::MAX - 1;

/// One term, or two in a row.
type Gram = (Id, Id);
/// A TF-IDF vector of length 1.
type Sparse = Vec<(Gram, f32)>;

/// How often a class has a gram.
struct Usage {
    class: u32,
    count: f32,
    /// For a single term: how many different terms follow it.
    followers: f32,
    /// Its weight in the class's centroid, which has length 1.
    weight: f32,
    /// Its coefficient in the logistic regression.
    coefficient: f32,
}

#[derive(Default)]
struct Postings {
    classes: Vec<Usage>,
    /// Each text that has the gram, with its weight there.
    texts: Vec<(u32, f32)>,
}

/// An inverted index of the texts of all classes.
pub(crate) struct WordIndex {
    ids: FxHashMap<String, Id>,
    grams: FxHashMap<Gram, Postings>,
    /// For each class, its number of terms and of different terms.
    sizes: Vec<(f32, f32)>,
    texts: usize,
}

fn grams(ids: &[Id]) -> impl Iterator<Item = Gram> {
    let before = [EDGE].into_iter().chain(ids.iter().copied());
    let singles = ids.iter().map(|id| (*id, EDGE));
    singles.chain(before.zip(ids.iter().copied()))
}

impl WordIndex {
    /// Indexes the terms of each text of each class.
    pub(crate) fn new(classes: &[Vec<Vec<String>>]) -> Self {
        let mut index = Self {
            ids: FxHashMap::default(),
            grams: FxHashMap::default(),
            sizes: Vec::new(),
            texts: 0,
        };
        for term in classes.iter().flatten().flatten() {
            if !index.ids.contains_key(term) {
                index.ids.insert(term.clone(), index.ids.len() as Id);
            }
        }
        for texts in classes {
            index.count(texts);
        }
        for (class, texts) in classes.iter().enumerate() {
            let mut centroid: FxHashMap<Gram, f32> = FxHashMap::default();
            for terms in texts {
                for (gram, weight) in index.vector(terms) {
                    *centroid.entry(gram).or_default() += weight;
                    let postings = index.grams.entry(gram).or_default();
                    postings.texts.push((index.texts as u32, weight));
                }
                index.texts += 1;
            }
            // The root keeps a class's most frequent words from hiding the others.
            let length = centroid.values().sum::<f32>().sqrt();
            for (gram, sum) in centroid {
                let usages = index.grams.entry(gram).or_default().classes.iter_mut();
                for usage in usages.filter(|usage| usage.class as usize == class) {
                    usage.weight = sum.sqrt() / length;
                }
            }
        }
        index
    }

    /// Fits a multinomial logistic regression, which learns the words that tell close classes apart. A class has
    /// coefficients only for its own grams, which keeps it small and quick.
    pub(crate) fn fit(&mut self, classes: &[Vec<Vec<String>>]) {
        let labelled = classes
            .iter()
            .enumerate()
            .flat_map(|(class, texts)| texts.iter().map(move |terms| (class, terms)));
        let examples: Vec<(usize, Sparse)> = labelled
            .map(|(class, terms)| (class, self.present(terms)))
            .collect();
        let mut order: Vec<usize> = (0..examples.len()).collect();
        for pass in 0..PASSES {
            order.sort_by_cached_key(|at| crate::tagger::feature((pass, *at)).rotate_left(29));
            for (class, grams) in order.iter().map(|at| &examples[*at]) {
                let mut errors: Vec<f32> =
                    self.softmax(grams).iter().map(|log| -log.exp()).collect();
                errors[*class] += 1.0;
                for (gram, value) in grams {
                    for usage in self
                        .grams
                        .get_mut(gram)
                        .into_iter()
                        .flat_map(|postings| &mut postings.classes)
                    {
                        usage.coefficient += STEP * value * errors[usage.class as usize];
                    }
                }
            }
        }
    }

    /// The grams of `terms`, function words and all, each with the same weight.
    fn present(&self, terms: &[String]) -> Sparse {
        let mut all: Vec<Gram> = grams(&self.ids_of(terms)).collect();
        all.sort_unstable();
        all.dedup();
        let weight = (all.len() as f32 / 8.0).max(1.0).sqrt().recip();
        all.into_iter().map(|gram| (gram, weight)).collect()
    }

    /// The logarithm of each class's probability under the logistic regression.
    fn softmax(&self, grams: &Sparse) -> Vec<f32> {
        let mut scores = vec![0.0; self.sizes.len()];
        for (gram, value) in grams {
            for usage in self.usages(*gram) {
                scores[usage.class as usize] += value * usage.coefficient;
            }
        }
        let best = scores.iter().copied().fold(f32::MIN, f32::max);
        let total = best
            + scores
                .iter()
                .map(|score| (score - best).exp())
                .sum::<f32>()
                .ln();
        scores.iter_mut().for_each(|score| *score -= total);
        scores
    }

    /// The logarithm of each class's probability for `terms`, once [`WordIndex::fit`] has run.
    pub(crate) fn log_probabilities(&self, terms: &[String]) -> Vec<f32> {
        self.softmax(&self.present(terms))
    }

    /// Counts the grams of the next class.
    fn count(&mut self, texts: &[Vec<String>]) {
        let mut counts: FxHashMap<Gram, f32> = FxHashMap::default();
        for terms in texts {
            grams(&self.ids_of(terms)).for_each(|gram| *counts.entry(gram).or_default() += 1.0);
        }
        counts.insert((EDGE, EDGE), texts.len() as f32);
        let mut followers: FxHashMap<Id, f32> = FxHashMap::default();
        let (mut terms, mut different) = (0.0, 0.0);
        for ((first, second), count) in &counts {
            if *second != EDGE {
                *followers.entry(*first).or_default() += 1.0;
            } else if *first != EDGE {
                (terms, different) = (terms + count, different + 1.0);
            }
        }
        for (gram, count) in counts {
            self.grams.entry(gram).or_default().classes.push(Usage {
                class: self.sizes.len() as u32,
                count,
                followers: followers.get(&gram.0).copied().unwrap_or_default(),
                weight: 0.0,
                coefficient: 0.0,
            });
        }
        self.sizes.push((terms, different));
    }

    fn ids_of(&self, terms: &[String]) -> Vec<Id> {
        let id = |term| self.ids.get(term).copied().unwrap_or(UNKNOWN);
        terms.iter().map(id).collect()
    }

    fn usages(&self, gram: Gram) -> &[Usage] {
        self.grams
            .get(&gram)
            .map_or(&[], |postings| &postings.classes)
    }

    /// The number of classes that use `term`.
    pub(crate) fn classes_with(&self, term: &str) -> usize {
        self.ids
            .get(term)
            .map_or(0, |id| self.usages((*id, EDGE)).len())
    }

    /// Whether so many classes use `term` that it says little about any.
    pub(crate) fn is_function_word(&self, term: &str) -> bool {
        self.classes_with(term) as f32 >= FUNCTION_SHARE * self.sizes.len() as f32
    }

    /// How much `term` says: 0 if every class uses it, 1 if none does.
    pub(crate) fn specificity(&self, term: &str) -> f32 {
        self.idf(self.classes_with(term)) / self.idf(0)
    }

    fn idf(&self, classes: usize) -> f32 {
        ((self.sizes.len() as f32 + 2.0) / (classes as f32 + 1.0)).ln()
    }

    fn vector(&self, terms: &[String]) -> Sparse {
        let mut all: Vec<Gram> = grams(&self.ids_of(terms)).collect();
        all.sort_unstable();
        all.dedup();
        let weigh = |gram: Gram| {
            let idf = |id: Id| self.idf(self.usages((id, EDGE)).len());
            // A pair says no more than its rarer term.
            let weight = match gram.1 {
                EDGE => idf(gram.0),
                second => {
                    PAIR * self
                        .idf(self.usages(gram).len())
                        .min(idf(gram.0).max(idf(second)) + 1.0)
                }
            };
            (gram, weight)
        };
        let mut vector: Sparse = all.into_iter().map(weigh).collect();
        let length = vector
            .iter()
            .map(|(_, weight)| weight * weight)
            .sum::<f32>()
            .sqrt();
        vector
            .iter_mut()
            .for_each(|(_, weight)| *weight /= length.max(1e-6));
        vector
    }

    /// The cosine of `terms` to each text, in the order of [`WordIndex::new`], and to each class's centroid.
    pub(crate) fn cosines(&self, terms: &[String]) -> (Vec<f32>, Vec<f32>) {
        let (mut texts, mut classes) = (vec![0.0; self.texts], vec![0.0; self.sizes.len()]);
        for (gram, weight) in self.vector(terms) {
            let Some(postings) = self.grams.get(&gram) else {
                continue;
            };
            for (text, own) in &postings.texts {
                texts[*text as usize] += weight * own;
            }
            for usage in &postings.classes {
                classes[usage.class as usize] += weight * usage.weight;
            }
        }
        (texts, classes)
    }

    /// For each class, the logarithm of how much likelier `terms` are under its bigram model than under the terms of
    /// all classes. Witten-Bell smoothing makes a class with varied examples expect new words.
    pub(crate) fn log_odds(&self, terms: &[String]) -> Vec<f32> {
        let classes = self.sizes.len();
        let spread = |gram: Gram| {
            let mut counts = vec![(0.0, 0.0); classes];
            for usage in self.usages(gram) {
                counts[usage.class as usize] = (usage.count, usage.followers);
            }
            counts
        };
        // Every class weighs the same in the general model, however many examples it has.
        let total = classes as f32 * 100.0 + SMOOTHING * self.ids.len() as f32;
        let (mut odds, mut before) = (vec![0.0; classes], EDGE);
        for id in self.ids_of(terms) {
            let share = |usage: &Usage| 100.0 * usage.count / self.sizes[usage.class as usize].0;
            let general =
                (self.usages((id, EDGE)).iter().map(share).sum::<f32>() + SMOOTHING) / total;
            let (singles, pairs, contexts) = (
                spread((id, EDGE)),
                spread((before, id)),
                spread((before, EDGE)),
            );
            for (class, (length, different)) in self.sizes.iter().enumerate() {
                let mut own =
                    (singles[class].0 + different * general) / (length + different).max(1.0);
                let (seen, followers) = contexts[class];
                if followers > 0.0 {
                    own = (pairs[class].0 + followers * own) / (seen + followers);
                }
                odds[class] += (own.max(1e-12) / general).ln();
            }
            before = id;
        }
        odds
    }
}
