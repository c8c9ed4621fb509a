//! Runs a language model one token at a time, as needed for generating text.
//!
//! The engine processes long prompts at full speed, but on x86 it generates at half the possible speed. So this
//! module owns the weights and computes single tokens itself, and the engine borrows the weights for prompts. It
//! reimplements the network of [`convert`](crate::convert); a test checks that the two agree.

mod kernels;

use std::{cell::RefCell, fs::File, path::Path};

use rayon::prelude::*;
use rten::{Model, NodeId, ValueOrView};
use rten_onnx::onnx::{DataType, GraphProto, ModelProto};
use rten_tensor::{AsView, NdTensor, NdTensorView};

use self::kernels::{Kernels, WEIGHTS_PER_VECTOR};
use crate::{
    convert::{BLOCK, Blocks, described},
    error::ModelFault,
};

/// Keys or values of one layer, `[1, heads, tokens, size]`.
pub(crate) type Cache = NdTensor<f32, 4>;

/// The weights of a model of the Llama family.
pub(crate) struct Decoder {
    kernels: Kernels,
    /// The 8-bit token embeddings, and one scale per token.
    embedding: (Vec<u8>, Vec<f32>),
    layers: Vec<Layer>,
    last_norm: Vec<f32>,
    /// Two matrices whose summed products are the next-token scores.
    scores: [Matrix; 2],
    /// The rotary tables `cos` and `sin` each hold half a head of values per position.
    cos: Vec<f32>,
    sin: Vec<f32>,
    /// Dimension of one head.
    head_size: usize,
    epsilon: f32,
}

struct Layer {
    norm: Vec<f32>,
    qkv: Matrix,
    /// Empty if the model has no such bias.
    qkv_bias: Vec<f32>,
    out: Matrix,
    norm2: Vec<f32>,
    gate: Matrix,
    up: Matrix,
    down: Matrix,
}

struct Matrix {
    /// The name of its node in the graph.
    name: String,
    blocks: Blocks,
}

/// Loads the model at `path` for the engine, and also a [`Decoder`] if the processor and the model support one.
///
/// # Errors
/// [`ModelFault::File`], [`ModelFault::Damaged`].
pub(crate) fn load(path: &Path) -> Result<(Model, Option<Decoder>), ModelFault> {
    let damaged = |error: &dyn std::fmt::Display| ModelFault::damaged(path, &error.to_string());
    if let Some(kernels) = Kernels::detect() {
        let file = File::open(path).map_err(|error| ModelFault::file(path, &error))?;
        let mut proto = ModelProto::parse_file(file).map_err(|error| damaged(&error))?;
        let graph = proto.graph.as_mut();
        if let Some(decoder) = graph.and_then(|graph| Decoder::take(kernels, Source(graph))) {
            let rest = proto.write_buf().map_err(|error| damaged(&error))?;
            let model = Model::load(rest).map_err(|error| damaged(&error))?;
            return Ok((model, Some(decoder)));
        }
    }
    Ok((
        Model::load_file(path).map_err(|error| damaged(&error))?,
        None,
    ))
}

/// A graph from which weights are being extracted.
struct Source<'a>(&'a mut GraphProto);

impl Source<'_> {
    fn place(&self, name: &str) -> Option<usize> {
        let mut tensors = self.0.initializer.iter();
        tensors.position(|tensor| tensor.name.as_deref() == Some(name))
    }

    /// Removes a tensor from the graph and declares it as an input instead. Returns its shape and bytes.
    fn take(&mut self, name: &str, kind: DataType) -> Option<(Vec<usize>, Vec<u8>)> {
        let tensor = self.0.initializer.swap_remove(self.place(name)?);
        let shape = tensor.dims.iter().map(|size| usize::try_from(*size).ok());
        let shape: Vec<usize> = shape.collect::<Option<_>>()?;
        let sizes: Vec<_> = shape.iter().copied().map(Some).collect();
        self.0.input.push(described(name, kind, &sizes));
        Some((shape, tensor.raw_data.map(RefCell::into_inner)?))
    }

    /// Copies a small tensor.
    fn floats(&self, name: &str) -> Option<Vec<f32>> {
        let bytes = self.0.initializer[self.place(name)?].raw_data.as_ref()?;
        Some(floats(&bytes.borrow()))
    }

    fn matrix(&mut self, name: &str) -> Option<Matrix> {
        let (shape, packed) = self.take(&format!("{name}.quants"), DataType::UINT8)?;
        let scales = floats(&self.take(&format!("{name}.scales"), DataType::FLOAT)?.1);
        let (rows, columns) = (*shape.first()?, shape.get(1)?.checked_mul(BLOCK)?);
        let fits = rows.checked_mul(columns)? == 2 * packed.len()
            && scales.len() * BLOCK == 2 * packed.len()
            && !packed.is_empty()
            && columns.is_multiple_of(WEIGHTS_PER_VECTOR);
        let blocks = Blocks {
            rows,
            columns,
            packed,
            scales,
        };
        let name = name.to_owned();
        fits.then_some(Matrix { name, blocks })
    }

    fn layer(&mut self, at: usize) -> Option<Layer> {
        let norm = |name: &str| self.floats(&format!("model.layers.{at}.{name}_layernorm.weight"));
        Some(Layer {
            norm: norm("input")?,
            norm2: norm("post_attention")?,
            qkv_bias: self.floats(&format!("{at}.qkv.bias")).unwrap_or_default(),
            qkv: self.matrix(&format!("{at}.qkv"))?,
            out: self.matrix(&format!("{at}.out"))?,
            gate: self.matrix(&format!("{at}.gate"))?,
            up: self.matrix(&format!("{at}.up"))?,
            down: self.matrix(&format!("{at}.down"))?,
        })
    }
}

fn floats(bytes: &[u8]) -> Vec<f32> {
    let (fours, _) = bytes.as_chunks();
    fours.iter().copied().map(f32::from_le_bytes).collect()
}

impl Decoder {
    /// Extracts the weights. `None` if the graph does not have the structure that this module expects.
    fn take(kernels: Kernels, mut source: Source<'_>) -> Option<Self> {
        let count = (0..).take_while(|at| source.place(&format!("{at}.qkv.quants")).is_some());
        let layers = (0..count.count()).map(|at| source.layer(at));
        let layers = layers.collect::<Option<_>>()?;
        let half = *source.0.initializer[source.place("cos")?].dims.get(1)?;
        let mut attributes = source.0.node.iter().flat_map(|node| &node.attribute);
        let epsilon = attributes
            .find(|one| one.name.as_deref() == Some("epsilon"))?
            .f?;
        let decoder = Self {
            kernels,
            layers,
            epsilon,
            head_size: usize::try_from(half)
                .ok()?
                .checked_mul(2)
                .filter(|size| *size > 0)?,
            embedding: (
                source.take("embedding.steps", DataType::INT8)?.1,
                source.floats("embedding.scales")?,
            ),
            last_norm: source.floats("model.norm.weight")?,
            scores: [
                source.matrix("scores.first")?,
                source.matrix("scores.rest")?,
            ],
            cos: source.floats("cos")?,
            sin: source.floats("sin")?,
        };
        let (steps, scales) = &decoder.embedding;
        (steps.len() == scales.len() * decoder.last_norm.len()).then_some(decoder)
    }

    /// The weights that were extracted from `model`, to be passed back to it as inputs.
    pub(crate) fn lend(&self, model: &Model) -> Vec<(NodeId, ValueOrView<'_>)> {
        let (steps, scales) = &self.embedding;
        let steps: &[i8] = bytemuck::cast_slice(steps);
        let steps = NdTensorView::from_data([scales.len(), self.last_norm.len()], steps);
        let mut lent = vec![("embedding.steps".to_owned(), steps.into())];
        let layers = self.layers.iter();
        let matrices = layers.flat_map(|it| [&it.qkv, &it.out, &it.gate, &it.up, &it.down]);
        for Matrix { name, blocks } in matrices.chain(&self.scores) {
            let (rows, count) = (blocks.rows, blocks.columns / BLOCK);
            let packed = NdTensorView::from_data([rows, count, BLOCK / 2], &blocks.packed[..]);
            let scales = NdTensorView::from_data([rows, count], &blocks.scales[..]);
            lent.push((format!("{name}.quants"), packed.into()));
            lent.push((format!("{name}.scales"), scales.into()));
        }
        let found = |(name, value): (String, _)| Some((model.find_node(&name)?, value));
        lent.into_iter().filter_map(found).collect()
    }

    /// Processes `token` at `position` and returns the hidden state. `caches` holds each layer's keys and then its
    /// values, with room for one more token. `None` if the weights' shapes do not match.
    pub(crate) fn read(
        &self,
        token: u32,
        position: usize,
        caches: &mut [Cache],
    ) -> Option<Vec<f32>> {
        let (steps, scales) = &self.embedding;
        let (token, width) = (token as usize, self.last_norm.len());
        let (steps, scale) = (
            steps.get(token * width..)?.get(..width)?,
            scales.get(token)?,
        );
        let mut state: Vec<f32> = steps
            .iter()
            .map(|step| f32::from(*step as i8) * scale)
            .collect();
        for (layer, [keys, values]) in self.layers.iter().zip(caches.as_chunks_mut().0) {
            let mut qkv = self.times(&layer.qkv, &self.normal(&state, &layer.norm))?;
            add(&mut qkv, &layer.qkv_bias);
            let attended = self.attend(&mut qkv, position, keys, values)?;
            add(&mut state, &self.times(&layer.out, &attended)?);

            let normal = self.normal(&state, &layer.norm2);
            let mut wide = self.times(&layer.up, &normal)?;
            for (one, gate) in wide.iter_mut().zip(self.times(&layer.gate, &normal)?) {
                *one *= gate / (1.0 + (-gate).exp());
            }
            add(&mut state, &self.times(&layer.down, &wide)?);
        }
        Some(state)
    }

    /// The next-token scores for a `state` returned by [`Decoder::read`].
    pub(crate) fn scores(&self, state: &[f32]) -> Option<Vec<f32>> {
        let normal = self.normal(state, &self.last_norm);
        let mut scores = self.times(&self.scores[0], &normal)?;
        add(&mut scores, &self.times(&self.scores[1], &normal)?);
        Some(scores)
    }

    fn times(&self, matrix: &Matrix, vector: &[f32]) -> Option<Vec<f32>> {
        (vector.len() == matrix.blocks.columns).then(|| self.kernels.times(&matrix.blocks, vector))
    }

    /// Root mean square normalisation.
    fn normal(&self, state: &[f32], weights: &[f32]) -> Vec<f32> {
        let square = state.iter().map(|one| one * one).sum::<f32>() / state.len() as f32;
        let scale = (square + self.epsilon).sqrt().recip();
        let pairs = state.iter().zip(weights);
        pairs.map(|(one, weight)| one * scale * weight).collect()
    }

    /// Grouped-query attention with rotary positions. `qkv` holds the heads of queries, keys and values.
    fn attend(
        &self,
        qkv: &mut [f32],
        position: usize,
        keys: &mut Cache,
        values: &mut Cache,
    ) -> Option<Vec<f32>> {
        let (size, half) = (self.head_size, self.head_size / 2);
        let pairs = rten_tensor::Layout::size(keys, 1);
        let (turned, value) = qkv.split_at_mut_checked(qkv.len().checked_sub(pairs * size)?)?;
        let angles = position * half..(position + 1) * half;
        let (cos, sin) = (self.cos.get(angles.clone())?, self.sin.get(angles)?);
        for head in turned.chunks_exact_mut(size) {
            let (low, high) = head.split_at_mut(half);
            for ((low, high), (cos, sin)) in low.iter_mut().zip(high).zip(cos.iter().zip(sin)) {
                (*low, *high) = (*low * cos - *high * sin, *high * cos + *low * sin);
            }
        }
        let (queries, key) = turned.split_at_checked(turned.len().checked_sub(pairs * size)?)?;
        let shape = [1, pairs, 1, size];
        keys.append(2, &NdTensorView::from_data(shape, key)).ok()?;
        values
            .append(2, &NdTensorView::from_data(shape, &*value))
            .ok()?;

        let shared = queries
            .len()
            .checked_div(pairs)
            .filter(|numbers| *numbers > 0)?;
        let groups = queries.par_chunks_exact(shared).enumerate();
        let groups = groups.take(pairs).map(|(pair, queries)| {
            let (keys, values) = (
                keys.slice((0, pair)).data()?,
                values.slice((0, pair)).data()?,
            );
            let heads = queries.chunks_exact(size);
            Some(
                heads
                    .flat_map(|query| self.kernels.attend(query, keys, values))
                    .collect(),
            )
        });
        Some(groups.collect::<Option<Vec<Vec<f32>>>>()?.concat())
    }
}

fn add(sum: &mut [f32], other: &[f32]) {
    for (sum, other) in sum.iter_mut().zip(other) {
        *sum += other;
    }
}
