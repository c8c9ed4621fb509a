//! A local language model: it processes tokens, and scores or generates the next ones.
//!
//! The key-value caches of a few texts are kept, so that a shared prefix is processed only once. The instructions
//! for one goal are then already cached for the next goal of the same kind.

use std::{path::Path, sync::Arc};

use rten::{Model, NodeId, RunOptions, ThreadPool, Value, ValueOrView};
use rten_tensor::{AsView, Layout, NdTensor, Tensor};

use crate::{
    convert::names,
    decoder::{self, Cache, Decoder},
    error::ModelFault,
    grammar::Grammars,
    tokens::Tokens,
};

/// Number of tokens processed per batch. Processing can be cancelled between batches.
const AT_ONCE: usize = 256;
/// Inputs of up to this many tokens are faster one at a time: for a batch, the engine first unpacks every weight.
const ONE_BY_ONE: usize = 3;
/// Inputs of up to this many tokens are faster one at a time with a [`Decoder`] than as a batch.
const ONE_BY_ONE_DECODED: usize = 16;
/// The key-value cache grows in steps of this many tokens.
const GROWTH: usize = 512;
/// Maximum context length (prompt and answer), in tokens. A larger cache would need too much memory.
const MOST_TOKENS: usize = 4096;

/// Maximum number of texts whose key-value cache is kept.
const MOST_KEPT: usize = 3;
/// A common prefix of up to this many tokens counts as coincidence, so the texts get separate caches.
const BY_CHANCE: usize = 16;

/// A loaded model with its key-value caches.
pub struct Language {
    model: Model,
    /// Present if it can process single tokens faster than `model`. It then owns the weights.
    decoder: Option<Decoder>,
    tokens: Tokens,
    grammars: Option<Grammars>,
    threads: Arc<ThreadPool>,
    tokens_in: NodeId,
    wanted: NodeId,
    last: NodeId,
    total: NodeId,
    scores: NodeId,
    layers: Vec<Layer>,
    /// The tokens in the active cache.
    read: Vec<u32>,
    /// Earlier texts and their caches, oldest first.
    earlier: Vec<(Vec<u32>, Vec<Option<Cache>>)>,
}

struct Layer {
    past: NodeId,
    present: NodeId,
    /// `None` while the engine runs, because the engine then owns the cache.
    cache: Option<Cache>,
    heads: usize,
    size: usize,
}

/// Why generation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The model finished its answer.
    Said,
    /// The token limit was reached.
    Limit,
}

impl Language {
    /// Loads the model in `folder`: `model.onnx` as [`convert`](crate::convert) writes it, and `tokenizer.json`.
    ///
    /// # Errors
    /// [`ModelFault`].
    pub(crate) fn load(folder: &Path, threads: Arc<ThreadPool>) -> Result<Self, ModelFault> {
        let path = folder.join("model.onnx");
        let damaged = |reason: &str| ModelFault::damaged(&path, reason);
        let (model, decoder) = decoder::load(&path)?;
        let node = |name: &str| {
            let node = model.find_node(name);
            node.ok_or_else(|| damaged(&format!("it has no `{name}`")))
        };
        let mut layers = Vec::new();
        while let Some(past) = model.find_node(&names::past(layers.len() / 2, "key")) {
            let layer = layers.len() / 2;
            let shape = model.node_info(past).and_then(|info| info.shape());
            let sizes = shape.unwrap_or_default();
            let size = |at: usize| match sizes.get(at) {
                Some(rten::Dimension::Fixed(size)) => Ok(*size),
                _ => Err(damaged("its layers have no fixed size")),
            };
            let (heads, size) = (size(1)?, size(3)?);
            for what in ["key", "value"] {
                layers.push(Layer {
                    past: node(&names::past(layer, what))?,
                    present: node(&names::present(layer, what))?,
                    cache: None,
                    heads,
                    size,
                });
            }
        }
        Ok(Self {
            tokens: Tokens::open(&folder.join("tokenizer.json"))?,
            grammars: None,
            tokens_in: node(names::TOKENS)?,
            wanted: node(names::WANTED)?,
            last: node(names::LAST)?,
            total: node(names::TOTAL)?,
            scores: node(names::SCORES)?,
            model,
            decoder,
            threads,
            layers,
            read: Vec::new(),
            earlier: Vec::new(),
        })
    }

    pub(crate) fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    /// The grammars for this model's tokens. They are made when they are first needed.
    pub(crate) fn grammars(&mut self) -> Result<&Grammars, ModelFault> {
        let grammars = match self.grammars.take() {
            Some(grammars) => grammars,
            None => Grammars::new(&self.tokens, self.end()?)?,
        };
        Ok(self.grammars.insert(grammars))
    }

    /// How many more tokens fit after a text that is `tokens` long.
    ///
    /// # Errors
    /// [`ModelFault::TooLong`] if none fit.
    pub(crate) fn room(&self, tokens: usize) -> Result<usize, ModelFault> {
        let most = MOST_TOKENS;
        let room = most.checked_sub(tokens).filter(|room| *room > 0);
        room.ok_or(ModelFault::TooLong { tokens, most })
    }

    /// Processes `text` and returns the next-token scores. A cached prefix is not processed again.
    ///
    /// # Errors
    /// [`ModelFault::TooLong`], [`ModelFault::Engine`], and [`ModelFault::Stopped`] once `stopped` returns true.
    pub(crate) fn next(
        &mut self,
        text: &[u32],
        stopped: &dyn Fn() -> bool,
    ) -> Result<Vec<f32>, ModelFault> {
        if text.is_empty() || text.len() > MOST_TOKENS {
            return Err(ModelFault::TooLong {
                tokens: text.len(),
                most: MOST_TOKENS,
            });
        }
        self.turn_to(text);
        // The last token is always processed again, to get the scores.
        let same = alike(&self.read, text).min(text.len() - 1);
        self.back_to(same);
        let mut scores = Vec::new();
        let rest = text.get(same..).unwrap_or_default();
        if rest.len() <= ONE_BY_ONE_DECODED && self.decoder.is_some() {
            return if stopped() {
                Err(ModelFault::Stopped)
            } else {
                self.decode(rest)
            };
        }
        let at_once = if rest.len() <= ONE_BY_ONE { 1 } else { AT_ONCE };
        for part in rest.chunks(at_once) {
            if stopped() {
                return Err(ModelFault::Stopped);
            }
            scores = self.run(part)?;
        }
        Ok(scores)
    }

    /// Switches to the cache that shares the longest prefix with `text`.
    fn turn_to(&mut self, text: &[u32]) {
        let earlier = self.earlier.iter().map(|(read, _)| alike(read, text));
        let best = earlier.enumerate().max_by_key(|(_, same)| *same);
        let best = best.filter(|(_, same)| *same > BY_CHANCE.max(alike(&self.read, text)));
        let is_new = self.read.len() > BY_CHANCE && alike(&self.read, text) <= BY_CHANCE;
        if best.is_none() && !is_new {
            return;
        }
        let (read, caches) = match best {
            Some((at, _)) => self.earlier.remove(at),
            None => (Vec::new(), Vec::new()),
        };
        let last = std::mem::replace(&mut self.read, read);
        let mut caches = caches.into_iter();
        let put = |layer: &mut Layer| std::mem::replace(&mut layer.cache, caches.next().flatten());
        let last_caches = self.layers.iter_mut().map(put).collect();
        self.earlier.push((last, last_caches));
        if self.earlier.len() >= MOST_KEPT {
            self.earlier.remove(0);
        }
    }

    /// Truncates the active cache to its first `count` tokens.
    fn back_to(&mut self, count: usize) {
        self.read.truncate(count);
        for layer in &mut self.layers {
            if let Some(cache) = &mut layer.cache {
                let count = count.min(cache.size(2));
                cache.clip_dim(2, 0..count);
            }
        }
    }

    /// Like [`Language::run`], but uses the [`Decoder`].
    fn decode(&mut self, tokens: &[u32]) -> Result<Vec<f32>, ModelFault> {
        // A failure leaves the cache empty.
        let mut read = std::mem::take(&mut self.read);
        let total = read.len() + tokens.len();
        let mut caches: Vec<Cache> = self
            .layers
            .iter_mut()
            .map(|layer| layer.with_room(total))
            .collect();
        let decoder = self.decoder.as_ref();
        let scores = self.threads.run(|| {
            let mut state = Vec::new();
            for token in tokens {
                state = decoder?.read(*token, read.len(), &mut caches)?;
                read.push(*token);
            }
            decoder?.scores(&state)
        });
        let scores =
            scores.ok_or_else(|| ModelFault::engine("its weights do not fit each other"))?;
        for (layer, cache) in self.layers.iter_mut().zip(caches) {
            layer.cache = Some(cache);
        }
        self.read = read;
        Ok(scores)
    }

    /// Processes `tokens` after the cached ones, and returns the next-token scores.
    fn run(&mut self, tokens: &[u32]) -> Result<Vec<f32>, ModelFault> {
        let total = self.read.len() + tokens.len();
        let ints = |tokens: Vec<i32>| -> ValueOrView<'static> {
            NdTensor::from_data([tokens.len()], tokens).into()
        };
        let shown: Vec<i32> = tokens.iter().map(|token| *token as i32).collect();
        let shown = NdTensor::from_data([1, shown.len()], shown);
        let mut inputs: Vec<(NodeId, ValueOrView<'_>)> = vec![
            (self.tokens_in, shown.into()),
            (self.wanted, ints(vec![tokens.len() as i32 - 1])),
            (self.last, ints(vec![total as i32 - 1])),
            (self.total, Tensor::from(total as i32).into()),
        ];
        inputs.extend(
            self.decoder
                .iter()
                .flat_map(|decoder| decoder.lend(&self.model)),
        );
        let mut outputs = vec![self.scores];
        for layer in &mut self.layers {
            inputs.push((layer.past, layer.with_room(total).into()));
            outputs.push(layer.present);
        }
        let options = RunOptions::default().with_thread_pool(Some(self.threads.clone()));
        let run = self.model.run(inputs, &outputs, Some(options));
        let mut values = match run {
            Ok(values) => values.into_iter(),
            Err(error) => {
                // The failed run consumed the caches.
                self.read.clear();
                return Err(ModelFault::engine(error));
            }
        };
        let scores = values.next();
        for (layer, value) in self.layers.iter_mut().zip(values) {
            layer.cache = Cache::try_from(value).ok();
        }
        self.read.extend(tokens);
        scores.map_or_else(|| Err(ModelFault::engine("it gave no scores")), floats)
    }
}

impl Layer {
    /// Takes the layer's cache, growing it if necessary to hold `total` tokens.
    fn with_room(&mut self, total: usize) -> Cache {
        let cache = self.cache.take();
        if let Some(cache) = cache {
            if cache.has_capacity(2, total) {
                return cache;
            }
            let mut larger = self.store(total);
            // Cannot fail: `larger` has enough capacity and the same shape.
            let _ = larger.append(2, &cache);
            return larger;
        }
        self.store(total)
    }

    fn store(&self, total: usize) -> Cache {
        let room = total.next_multiple_of(GROWTH);
        Cache::with_capacity([1, self.heads, room, self.size], 2)
    }
}

/// The length of the common prefix of two texts, in tokens.
fn alike(one: &[u32], other: &[u32]) -> usize {
    let pairs = one.iter().zip(other);
    pairs.take_while(|(a, b)| a == b).count()
}

fn floats(value: Value) -> Result<Vec<f32>, ModelFault> {
    let tensor: Tensor<f32> = value.try_into().map_err(ModelFault::engine)?;
    Ok(tensor.to_vec())
}

/// The token with the highest score.
pub(crate) fn best(scores: &[f32]) -> u32 {
    let scores = scores.iter().enumerate();
    let best = scores.max_by(|a, b| a.1.total_cmp(b.1));
    best.map_or(0, |(token, _)| token as u32)
}
