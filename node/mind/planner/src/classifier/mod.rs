//! Which tool a request is for.
//!
//! Each tool and each [topic](crate::topics) that no tool serves is a class of texts: its description, then its
//! examples. A request is compared with every class by words and, given a model, by meaning. A [`Network`] turns
//! these scores into a probability. It never sees which tool it judges, so built-in tools and the user's are alike.

mod network;
mod words;

use std::ops::Range;

use pagi_model::Vector;

use self::network::{NETWORKS, Network};
pub(crate) use self::words::WordIndex;
use crate::text::{literals_in_words, terms};

/// Maximum number of a tool's examples that are embedded, since the first goal waits for them.
const EMBEDDED_PER_TOOL: usize = 140;
/// Maximum number of a topic's examples that are embedded.
const EMBEDDED_PER_TOPIC: usize = 10;
/// Maximum number of a request's terms that are compared.
const MAX_TERMS: usize = 40;
/// Number of the first terms, which tell a question from an order or a statement.
const OPENING: usize = 3;
/// Number of the best tools by each kind of score that become candidates.
const CANDIDATES: usize = 2;
/// Maximum difference of two nearest cosines that count as equal. The means of a class may differ more, by its name.
const TIE: f32 = 0.005;
/// How sharply the best topics stand out when a request is related to a tool through them.
const SHARPNESS: f32 = 20.0;

/// Embeds a text; `None` if the model fails.
pub type Embed<'a> = &'a dyn Fn(&str) -> Option<Vector>;

/// What a model for meaning makes of the examples.
pub struct Encoder {
    /// The vector of each of [`Planner::texts_to_embed`](crate::Planner::texts_to_embed), in order.
    pub vectors: Vec<Vector>,
    /// It gives a sentence and its translation similar vectors.
    pub is_multilingual: bool,
}

/// What a request is compared by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Evidence {
    /// Words alone, without a model.
    Words,
    /// Words, and a model's vectors.
    WordsAndMeaning,
    /// A multilingual model's vectors alone, for a request in another language than the examples.
    Meaning,
}

/// A request's similarity to one class, by words or by meaning.
#[derive(Clone, Copy, Default)]
struct Similarity {
    nearest: f32,
    /// The mean of the three nearest texts.
    neighbours: f32,
    centroid: f32,
    description: f32,
    /// For a tool: how close it is to the topics that the request resembles.
    through_topics: f32,
}

impl Similarity {
    /// From the cosines to a class's texts, the description first.
    fn new(cosines: &[f32], centroid: f32) -> Self {
        let mut best = [0.0_f32; 3];
        for cosine in cosines {
            if *cosine > best[2] {
                best[2] = *cosine;
                best.sort_by(|a, b| b.total_cmp(a));
            }
        }
        Self {
            nearest: best[0],
            neighbours: best.iter().sum::<f32>() / cosines.len().clamp(1, 3) as f32,
            centroid,
            description: cosines.first().copied().unwrap_or_default(),
            through_topics: 0.0,
        }
    }

    fn overall(&self) -> f32 {
        f32::midpoint(self.neighbours, self.centroid)
    }

    fn values(&self) -> [f32; 5] {
        [
            self.nearest,
            self.neighbours,
            self.centroid,
            self.description,
            self.through_topics,
        ]
    }
}

/// The classes' vectors.
struct MeaningIndex {
    /// For each class, the vectors of its description and of some examples.
    texts: Vec<Vec<Vector>>,
    centroids: Vec<Vector>,
    /// For each tool, its cosine to each topic.
    relations: Vec<Vec<f32>>,
    is_multilingual: bool,
}

/// At most `most` of a class's examples, evenly spread, after its description. Gives their indexes.
fn sample(texts: usize, most: usize) -> impl Iterator<Item = usize> {
    let examples = texts.saturating_sub(1);
    let taken = examples.min(most);
    [0].into_iter()
        .chain((0..taken).map(move |at| 1 + at * examples / taken))
}

fn centroid(vectors: &[Vector]) -> Vector {
    let mut sum: Vec<f32> = Vec::new();
    for vector in vectors {
        sum.resize(vector.components().count(), 0.0);
        sum.iter_mut()
            .zip(vector.components())
            .for_each(|(sum, one)| *sum += one);
    }
    Vector::new(&sum)
}

/// The texts of each class that are embedded. The first `tools` classes are tools.
pub(crate) fn embedded(classes: &[Vec<String>], tools: usize) -> impl Iterator<Item = Vec<String>> {
    classes.iter().enumerate().map(move |(class, texts)| {
        let most = if class < tools {
            EMBEDDED_PER_TOOL
        } else {
            EMBEDDED_PER_TOPIC
        };
        sample(texts.len(), most)
            .map(|at| literals_in_words(&texts[at]))
            .collect()
    })
}

impl MeaningIndex {
    /// `None` if the encoder has too few vectors.
    fn new(classes: &[Vec<String>], tools: usize, encoder: Encoder) -> Option<Self> {
        let mut vectors = encoder.vectors.into_iter();
        let of_class = |texts: Vec<String>| texts.iter().map(|_| vectors.next()).collect();
        let texts: Vec<Vec<Vector>> = embedded(classes, tools)
            .map(of_class)
            .collect::<Option<_>>()?;
        let centroids: Vec<Vector> = texts.iter().map(|vectors| centroid(vectors)).collect();
        let (of_tools, of_topics) = centroids.split_at(tools);
        let relate = |tool: &Vector| of_topics.iter().map(|topic| tool.likeness(topic)).collect();
        Some(Self {
            relations: of_tools.iter().map(relate).collect(),
            texts,
            centroids,
            is_multilingual: encoder.is_multilingual,
        })
    }
}

/// A request's similarity to every class, by words or by meaning.
struct View<'a> {
    classes: Vec<Similarity>,
    /// For each tool, how close it is to each topic.
    relations: &'a [Vec<f32>],
}

/// The index of the largest value.
fn best(values: impl Iterator<Item = f32>) -> usize {
    let best = values.enumerate().max_by(|a, b| a.1.total_cmp(&b.1));
    best.map_or(0, |(at, _)| at)
}

fn largest(values: impl Iterator<Item = f32>) -> f32 {
    values.reduce(f32::max).unwrap_or_default()
}

impl<'a> View<'a> {
    fn new(mut classes: Vec<Similarity>, relations: &'a [Vec<f32>]) -> Self {
        let (tools, topics) = classes.split_at_mut(relations.len());
        let weigh = |topic: &Similarity| (SHARPNESS * topic.overall()).exp();
        let weights: Vec<f32> = topics.iter().map(weigh).collect();
        let total: f32 = weights.iter().sum();
        for (tool, related) in tools.iter_mut().zip(relations) {
            let weighted = weights
                .iter()
                .zip(related)
                .map(|(weight, one)| weight * one);
            tool.through_topics = weighted.sum::<f32>() / total.max(1e-6);
        }
        Self { classes, relations }
    }

    /// A tool's scores, and its lead over the other tools and over the topics.
    fn features(&self, tool: usize, features: &mut Vec<f32>) {
        let (tools, topics) = self.classes.split_at(self.relations.len());
        let own = tools[tool];
        for (at, value) in own.values().into_iter().enumerate() {
            let others = tools.iter().enumerate().filter(|(other, _)| *other != tool);
            features.extend([
                value,
                value - largest(others.map(|(_, other)| other.values()[at])),
            ]);
            if at < 4 {
                features.push(value - largest(topics.iter().map(|topic| topic.values()[at])));
            }
        }
        // The topic that is closest to a tool may be just what the tool does, and is then no rival.
        let related = &self.relations[tool];
        let closest = largest(related.iter().copied());
        let rival = related.get(best(topics.iter().map(Similarity::overall)));
        let rival = rival.copied().unwrap_or_default();
        let unrelated = topics
            .iter()
            .zip(related)
            .filter(|(_, one)| **one < 0.9 * closest);
        let unrelated = largest(unrelated.map(|(topic, _)| topic.overall()));
        let overall = largest(topics.iter().map(Similarity::overall));
        features.extend([
            rival,
            rival / closest.max(1e-3),
            overall - unrelated,
            own.overall() - unrelated,
        ]);
    }
}

/// The classes, indexed.
pub(crate) struct Classifier {
    pub(crate) words: WordIndex,
    /// Where each class's texts lie in `words`.
    ranges: Vec<Range<usize>>,
    /// For each tool, how close it is to each topic by words.
    relations: Vec<Vec<f32>>,
    meaning: Option<MeaningIndex>,
}

/// A request compared with every class.
pub(crate) struct Comparison<'a> {
    classifier: &'a Classifier,
    /// With each class's log odds by its language model, for all terms and for the first ones, and by regression.
    words: Option<(View<'a>, [Vec<f32>; 3])>,
    meaning: Option<View<'a>>,
    length: usize,
}

impl Classifier {
    /// Indexes `classes`, of which the first `tools` are tools. Each has its description first.
    pub(crate) fn new(classes: &[Vec<String>], tools: usize, encoder: Option<Encoder>) -> Self {
        let of_texts = |texts: &Vec<String>| texts.iter().map(|text| terms(text)).collect();
        let all: Vec<Vec<Vec<String>>> = classes.iter().map(of_texts).collect();
        let mut words = WordIndex::new(&all);
        words.fit(&all);
        let mut end = 0;
        let ranges = classes.iter().map(|texts| {
            end += texts.len();
            end - texts.len()..end
        });
        let ranges: Vec<Range<usize>> = ranges.collect();
        let relate = |texts: &Vec<Vec<String>>| {
            let mut sums = vec![0.0; classes.len() - tools];
            let chosen: Vec<usize> = sample(texts.len(), EMBEDDED_PER_TOPIC).collect();
            for at in &chosen {
                let (to_texts, to_centroids) = words.cosines(&texts[*at]);
                for (topic, sum) in (tools..).zip(&mut sums) {
                    *sum +=
                        (to_centroids[topic] + to_texts[ranges[topic].start]) / chosen.len() as f32;
                }
            }
            sums
        };
        Self {
            relations: all[..tools].iter().map(relate).collect(),
            meaning: encoder.and_then(|encoder| MeaningIndex::new(classes, tools, encoder)),
            words,
            ranges,
        }
    }

    pub(crate) fn has_meaning(&self) -> bool {
        self.meaning.is_some()
    }

    pub(crate) fn is_multilingual(&self) -> bool {
        self.meaning
            .as_ref()
            .is_some_and(|index| index.is_multilingual)
    }

    /// Compares a request by its `terms` and its `vector`, as far as they are given.
    pub(crate) fn compare(
        &self,
        terms: Option<&[String]>,
        vector: Option<&Vector>,
    ) -> Comparison<'_> {
        let terms = terms.map(|terms| &terms[..terms.len().min(MAX_TERMS)]);
        let words = terms.map(|terms| {
            let (texts, centroids) = self.words.cosines(terms);
            let classes = self.ranges.iter().zip(centroids);
            let classes =
                classes.map(|(range, centroid)| Similarity::new(&texts[range.clone()], centroid));
            (
                View::new(classes.collect(), &self.relations),
                [
                    self.words.log_odds(terms),
                    self.words.log_odds(&terms[..terms.len().min(OPENING)]),
                    self.words.log_probabilities(terms),
                ],
            )
        });
        let meaning = self.meaning.as_ref().zip(vector).map(|(index, vector)| {
            let class = |(texts, centroid): (&Vec<Vector>, &Vector)| {
                let cosines: Vec<f32> = texts.iter().map(|text| text.likeness(vector)).collect();
                Similarity::new(&cosines, centroid.likeness(vector))
            };
            let classes = index.texts.iter().zip(&index.centroids).map(class);
            View::new(classes.collect(), &index.relations)
        });
        Comparison {
            classifier: self,
            length: terms.map_or(0, <[String]>::len),
            words,
            meaning,
        }
    }

    /// The index of the tool's example that is nearest to `vector`.
    pub(crate) fn nearest_example(&self, tool: usize, vector: &Vector) -> Option<usize> {
        let texts = self.meaning.as_ref()?.texts.get(tool)?;
        let nearest = best(texts.iter().map(|text| text.likeness(vector)));
        sample(self.ranges[tool].len(), EMBEDDED_PER_TOOL)
            .nth(nearest)?
            .checked_sub(1)
    }
}

impl Comparison<'_> {
    fn views(&self) -> impl Iterator<Item = &View<'_>> {
        self.words.iter().map(|(view, _)| view).chain(&self.meaning)
    }

    pub(crate) fn evidence(&self) -> Evidence {
        match (&self.words, &self.meaning) {
            (_, None) => Evidence::Words,
            (Some(_), Some(_)) => Evidence::WordsAndMeaning,
            (None, Some(_)) => Evidence::Meaning,
        }
    }

    pub(crate) fn network(&self) -> &'static Network {
        match self.evidence() {
            Evidence::Words => &NETWORKS.words,
            Evidence::WordsAndMeaning => &NETWORKS.words_and_meaning,
            Evidence::Meaning => &NETWORKS.meaning,
        }
    }

    /// The tools that are among the best by any score.
    pub(crate) fn candidates(&self) -> Vec<usize> {
        let tools = self.classifier.relations.len();
        let mut found = Vec::new();
        let mut add = |score: &dyn Fn(usize) -> f32, most: usize| {
            let mut ranked: Vec<usize> = (0..tools).collect();
            ranked.sort_by(|a, b| score(*b).total_cmp(&score(*a)));
            found.extend(ranked.into_iter().take(most));
        };
        for view in self.views() {
            add(&|tool| view.classes[tool].overall(), CANDIDATES);
            add(&|tool| view.classes[tool].through_topics, 1);
            add(&|tool| view.classes[tool].description, 1);
        }
        if let Some((_, odds)) = &self.words {
            add(&|tool| odds[0][tool], CANDIDATES);
            add(&|tool| odds[2][tool], 1);
        }
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Whether the request resembles two tools equally.
    pub(crate) fn is_tie(&self, one: usize, other: usize) -> bool {
        self.views().all(|view| {
            let (one, other) = (view.classes[one], view.classes[other]);
            (one.nearest - other.nearest).abs() < TIE
                && (one.overall() - other.overall()).abs() < 6.0 * TIE
        })
    }

    /// The class, tool or topic, that the request resembles most, and its mean cosine to it.
    pub(crate) fn nearest_class(&self) -> (usize, f32) {
        let overall = |class: usize| self.views().map(|view| view.classes[class].overall()).sum();
        let class = best((0..self.classifier.ranges.len()).map(overall));
        (class, overall(class) / self.views().count() as f32)
    }

    /// The features of a tool that come from the comparison.
    pub(crate) fn features(&self, tool: usize) -> Vec<f32> {
        let size = |tool: usize| (self.classifier.ranges[tool].len() as f32).ln() / 5.0;
        let mut features = vec![size(tool)];
        for view in self.views() {
            view.features(tool, &mut features);
        }
        if let Some((_, all)) = &self.words {
            for odds in all {
                let (tools, topics) = odds.split_at(self.classifier.relations.len());
                let others = tools.iter().enumerate().filter(|(other, _)| *other != tool);
                let rivals = [
                    0.0,
                    largest(others.map(|(_, odds)| *odds)),
                    largest(topics.iter().copied()),
                ];
                features
                    .extend(rivals.map(|rival| ((tools[tool] - rival) / 10.0).clamp(-3.0, 3.0)));
            }
            features.extend([
                all[0][tool] / self.length.max(1) as f32,
                (self.length as f32).ln_1p() / 3.0,
            ]);
        }
        if self.words.is_some() && self.meaning.is_some() {
            features.push(f32::from(self.classifier.is_multilingual()));
        }
        features
    }
}
