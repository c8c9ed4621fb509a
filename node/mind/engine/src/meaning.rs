//! Text embeddings: texts with similar meanings have vectors that point in similar directions.

use std::{
    collections::BTreeMap,
    iter::from_fn,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use rten::{Model, ModelOptions, NodeId, RunOptions, ThreadPool};
use rten_tensor::{AsView, Layout, NdTensor, NdTensorView};

use crate::{error::ModelFault, tokens::Tokens};

/// Maximum length of one model input, in tokens. The model was trained on short texts.
pub(crate) const MOST_TOKENS: usize = 256;
/// Approximate number of tokens per batch, when short texts are batched together.
const AT_ONCE: usize = 512;
/// Number of batches from which on all cores are used, also the one that otherwise stays free.
const MANY_BATCHES: usize = 16;
/// Number of tokens by which consecutive parts of a long text overlap.
const OVERLAP: usize = 32;
/// Maximum number of parts of a long text that are embedded.
const MOST_PARTS: usize = 64;

/// The index of a text, and the tokens of one of its parts.
type Part = (usize, Vec<i32>);

/// A text's normalised embedding, quantised to eight bits per component.
#[derive(Clone, Debug, PartialEq)]
pub struct Vector {
    scale: f32,
    steps: Vec<i8>,
}

impl Vector {
    /// The vector in the direction of `numbers`, of length 1.
    #[must_use]
    pub fn new(numbers: &[f32]) -> Self {
        let length = numbers.iter().map(|one| one * one).sum::<f32>().sqrt();
        let largest = numbers
            .iter()
            .fold(0.0_f32, |most, one| most.max(one.abs()));
        if length <= 0.0 || !length.is_finite() {
            return Self {
                scale: 0.0,
                steps: vec![0; numbers.len()],
            };
        }
        let steps = numbers
            .iter()
            .map(|one| (one / largest * 127.0).round() as i8);
        Self {
            scale: largest / 127.0 / length,
            steps: steps.collect(),
        }
    }

    /// Cosine similarity: 1 for the same meaning, 0 for nothing in common.
    #[must_use]
    pub fn likeness(&self, other: &Self) -> f32 {
        let pairs = self.steps.iter().zip(&other.steps);
        // No vector is long enough to overflow, and a check for it would keep the compiler from using SIMD.
        let sum = pairs
            .map(|(one, two)| i32::from(*one).wrapping_mul(i32::from(*two)))
            .fold(0, i32::wrapping_add);
        sum as f32 * self.scale * other.scale
    }

    /// Its components. Their squares add up to 1, unless all are 0.
    pub fn components(&self) -> impl Iterator<Item = f32> {
        // Rounding has changed the length a little, so it is measured again.
        let squares = self.steps.iter().map(|step| i64::from(*step).pow(2));
        let scale = (squares.sum::<i64>().max(1) as f32).sqrt().recip();
        self.steps.iter().map(move |step| f32::from(*step) * scale)
    }

    /// The vector as bytes, for [`Vector::from_bytes`].
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let steps = self.steps.iter().map(|step| *step as u8);
        self.scale.to_le_bytes().into_iter().chain(steps).collect()
    }

    /// Reads what [`Vector::to_bytes`] wrote; `None` for anything shorter.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (scale, steps) = bytes.split_first_chunk::<4>()?;
        Some(Self {
            scale: f32::from_le_bytes(*scale),
            steps: steps.iter().map(|step| *step as i8).collect(),
        })
    }
}

/// An embedding model: an ONNX encoder with mean pooling over its last layer.
pub(crate) struct Meaning {
    model: Model,
    tokens: Tokens,
    /// The inputs for token ids, attention mask and token type ids.
    inputs: [Option<NodeId>; 3],
    output: NodeId,
    threads: Arc<ThreadPool>,
}

impl Meaning {
    /// Loads the model in `folder`: `model.onnx` and `tokenizer.json`.
    ///
    /// # Errors
    /// [`ModelFault`].
    pub(crate) fn load(folder: &Path, threads: Arc<ThreadPool>) -> Result<Self, ModelFault> {
        let path = folder.join("model.onnx");
        // Otherwise the weights are packed again for every batch, which takes longer than one short text does.
        let model = ModelOptions::with_all_ops()
            .prepack_weights(true)
            .load_file(&path)
            .map_err(|error| ModelFault::damaged(&path, &error.to_string()))?;
        let inputs = ["input_ids", "attention_mask", "token_type_ids"];
        let output = model.output_ids().first().copied();
        Ok(Self {
            inputs: inputs.map(|name| model.find_node(name)),
            output: output.ok_or_else(|| ModelFault::damaged(&path, "it has no output"))?,
            tokens: Tokens::open(&folder.join("tokenizer.json"))?,
            model,
            threads,
        })
    }

    /// The vectors of each text: one, or for a long one several that overlap.
    ///
    /// # Errors
    /// [`ModelFault::Engine`].
    pub(crate) fn read(&self, texts: &[String]) -> Result<Vec<Vec<Vector>>, ModelFault> {
        // Parts of equal length are batched, which halves the time.
        let mut parts: BTreeMap<usize, Vec<Part>> = BTreeMap::new();
        for (at, text) in texts.iter().enumerate() {
            for part in self.parts(text)? {
                parts.entry(part.len()).or_default().push((at, part));
            }
        }
        let batches = parts
            .iter()
            .flat_map(|(length, parts)| parts.chunks((AT_ONCE / length).max(1)));
        let batches: Vec<&[Part]> = batches.collect();
        let embedded = match batches.len() {
            ..MANY_BATCHES => self.run_each(batches.iter().copied(), &self.threads)?,
            _ => self.run_on_all_cores(&batches)?,
        };
        let mut vectors = vec![Vec::new(); texts.len()];
        for (at, vector) in embedded {
            if let Some(vectors) = vectors.get_mut(at) {
                vectors.push(vector);
            }
        }
        Ok(vectors)
    }

    /// Gives each core whole batches, which scales better than dividing each of their small operations.
    fn run_on_all_cores(&self, batches: &[&[Part]]) -> Result<Vec<(usize, Vector)>, ModelFault> {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let next = AtomicUsize::new(0);
        let work = || {
            let take = || batches.get(next.fetch_add(1, Ordering::Relaxed)).copied();
            self.run_each(from_fn(take), &Arc::new(ThreadPool::with_num_threads(1)))
        };
        thread::scope(|scope| {
            // A thread that cannot be started leaves its share to the others.
            let start = |_| thread::Builder::new().spawn_scoped(scope, work).ok();
            let others: Vec<_> = (1..cores.min(batches.len())).filter_map(start).collect();
            let mut embedded = work()?;
            for other in others {
                let ended = |_| ModelFault::engine("a thread ended; the log says why");
                embedded.extend(other.join().map_err(ended)??);
            }
            Ok(embedded)
        })
    }

    /// The vector of each part in `batches`, with the index of its text.
    fn run_each<'a>(
        &self,
        batches: impl Iterator<Item = &'a [Part]>,
        threads: &Arc<ThreadPool>,
    ) -> Result<Vec<(usize, Vector)>, ModelFault> {
        let mut embedded = Vec::new();
        for batch in batches {
            let tokens: Vec<i32> = batch.iter().flat_map(|(_, part)| part).copied().collect();
            let vectors = self.run([batch.len(), tokens.len() / batch.len()], tokens, threads)?;
            embedded.extend(batch.iter().map(|(at, _)| *at).zip(vectors));
        }
        Ok(embedded)
    }

    /// The tokens of a text, in parts that the model can read.
    fn parts(&self, text: &str) -> Result<Vec<Vec<i32>>, ModelFault> {
        let tokens = self.tokens.read(text)?;
        let [begin, inner @ .., end] = tokens.as_slice() else {
            return Ok(Vec::new());
        };
        let room = MOST_TOKENS - 2;
        let mut parts = Vec::new();
        let mut from = 0;
        while parts.len() < MOST_PARTS {
            let to = (from + room).min(inner.len());
            let part = inner.get(from..to).unwrap_or_default();
            let part = [begin].into_iter().chain(part).chain([end]);
            parts.push(part.map(|token| *token as i32).collect());
            if to == inner.len() {
                break;
            }
            from = to - OVERLAP;
        }
        Ok(parts)
    }

    /// Embeds a batch of equally long texts. Each embedding is the mean of the model's outputs for its tokens.
    fn run(
        &self,
        shape: [usize; 2],
        tokens: Vec<i32>,
        threads: &Arc<ThreadPool>,
    ) -> Result<Vec<Vector>, ModelFault> {
        let filled = |value| NdTensor::full(shape, value);
        let values = [NdTensor::from_data(shape, tokens), filled(1), filled(0)];
        let inputs = self.inputs.iter().zip(values);
        let inputs = inputs.filter_map(|(input, value)| Some(((*input)?, value.into())));
        let options = RunOptions::default().with_thread_pool(Some(threads.clone()));
        let run = self
            .model
            .run(inputs.collect(), &[self.output], Some(options));
        let hidden = run.map_err(ModelFault::engine)?.pop();
        let hidden = hidden.ok_or_else(|| ModelFault::engine("it gave nothing"))?;
        let hidden: NdTensorView<f32, 3> = (&hidden).try_into().map_err(ModelFault::engine)?;
        let width = hidden.size(2).max(1);
        let numbers = hidden.to_vec();
        let texts = numbers.chunks_exact(width * shape[1]);
        Ok(texts
            .map(|text| {
                let mut sum = vec![0.0_f32; width];
                for token in text.chunks_exact(width) {
                    for (sum, value) in sum.iter_mut().zip(token) {
                        *sum += value;
                    }
                }
                Vector::new(&sum)
            })
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn likeness_is_that_of_directions() {
        let (one, same) = (
            Vector::new(&[3.0, 4.0, 0.0]),
            Vector::new(&[30.0, 40.0, 0.0]),
        );
        assert!((one.likeness(&same) - 1.0).abs() < 0.01);
        assert!(one.likeness(&Vector::new(&[0.0, 0.0, 2.0])).abs() < 0.01);
        assert!(one.likeness(&Vector::new(&[-3.0, -4.0, 0.0])) < -0.99);
        assert_eq!(one.likeness(&Vector::new(&[0.0; 3])), 0.0);
    }

    #[test]
    fn components_have_unit_length() {
        let components: Vec<f32> = Vector::new(&[3.0, -4.0]).components().collect();
        assert!((components[0] - 0.6).abs() < 0.01 && (components[1] + 0.8).abs() < 0.01);
        assert!((components[0].hypot(components[1]) - 1.0).abs() < 1e-6);
        assert!(Vector::new(&[0.0; 2]).components().eq([0.0; 2]));
    }

    #[test]
    fn vectors_come_back_from_their_bytes() {
        let vector = Vector::new(&[0.1, -0.7, 0.3]);
        assert_eq!(Vector::from_bytes(&vector.to_bytes()), Some(vector));
        assert_eq!(Vector::from_bytes(&[1, 2]), None);
    }
}
