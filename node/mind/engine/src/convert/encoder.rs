//! Encoders for text embeddings: BERT (Devlin et al. 2018, arXiv:1810.04805) and MPNet (Song et al. 2020,
//! arXiv:2004.09297).

use rten_onnx::onnx::DataType;
use serde::Deserialize;

use super::{
    Builder,
    graph::{Attribute, Graph},
    names::TOKENS,
};
use crate::{error::ModelFault, meaning::MOST_TOKENS};

/// Largest size of a weight in steps. With 127, the sums of processors without VNNI would overflow.
const MAX_STEP: f32 = 64.0;
/// The smallest token distance in each relative-position bucket. Each direction has these 16 buckets.
const DISTANCES: [usize; 16] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 12, 16, 23, 32, 46, 64, 91];

/// The architecture of an encoder.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    Bert,
    MpNet,
}

impl Family {
    /// The position index of the first token. Lower indices are reserved for padding.
    fn first_position(self) -> usize {
        match self {
            Self::Bert => 0,
            Self::MpNet => 2,
        }
    }

    /// The names of the attention's weights in a layer: query, key, value, output and normalisation.
    fn attention(self) -> [&'static str; 5] {
        match self {
            Self::Bert => [
                "self.query",
                "self.key",
                "self.value",
                "output.dense",
                "output.LayerNorm",
            ],
            Self::MpNet => ["attn.q", "attn.k", "attn.v", "attn.o", "LayerNorm"],
        }
    }
}

/// The model's settings from `config.json`.
#[derive(Deserialize)]
pub(super) struct Config {
    hidden_size: usize,
    num_attention_heads: usize,
    num_hidden_layers: usize,
    layer_norm_eps: f32,
}

/// The graph: `[texts, tokens]` in, `[texts, tokens, width]` out.
pub(super) fn build(
    family: Family,
    config: &Config,
    parts: Builder,
    progress: &mut dyn FnMut(f32),
) -> Result<Graph, ModelFault> {
    let mut encoder = Encoder {
        family,
        config,
        parts,
    };
    let mut hidden = encoder.embedding()?;
    if family == Family::MpNet {
        encoder.distance_bias()?;
    }
    for layer in 0..config.num_hidden_layers {
        hidden = encoder.layer(&format!("encoder.layer.{layer}"), &hidden)?;
        progress((layer + 1) as f32 / (config.num_hidden_layers + 1) as f32);
    }
    let mut graph = encoder.parts.graph;
    graph.output(&hidden, &[None, None, Some(config.hidden_size)]);
    Ok(graph)
}

struct Encoder<'a> {
    family: Family,
    config: &'a Config,
    parts: Builder,
}

impl Encoder<'_> {
    fn head_size(&self) -> usize {
        self.config.hidden_size / self.config.num_attention_heads.max(1)
    }

    /// Adds a node of the standard domain that has one output.
    fn node(
        &mut self,
        name: &str,
        kind: &str,
        inputs: &[&str],
        attributes: &[(&str, Attribute)],
    ) -> String {
        self.parts
            .graph
            .node(name, ("", kind), inputs, &[], attributes)
    }

    fn embedding(&mut self) -> Result<String, ModelFault> {
        let (width, size) = (self.config.hidden_size, self.head_size());
        let graph = &mut self.parts.graph;
        graph.input(TOKENS, DataType::INT64, &[None, None]);
        for axis in 0..3 {
            graph.integers(&format!("axis{axis}"), &[axis]);
        }
        graph.integers("by_head", &[0, 0, -1, size as i64]);
        graph.integers("heads_joined", &[0, 0, -1]);
        graph.floats("attention_scale", &[], &[1.0 / (size as f32).sqrt()]);
        self.node(
            "length",
            "Shape",
            &[TOKENS],
            &[("start", Attribute::Int(1))],
        );

        let words = self.parts.embedding("embeddings.word_embeddings.weight")?;
        let table = self
            .parts
            .weights
            .read("embeddings.position_embeddings.weight")?;
        let first = self.family.first_position();
        let used = table.data.get(first * width..(first + MOST_TOKENS) * width);
        let used = used.ok_or_else(|| ModelFault::engine("the model knows too few positions"))?;
        let mut used = used.to_vec();
        if self.family == Family::Bert {
            // Every token is of the first type, so that type's embedding is added here once.
            let types = self
                .parts
                .weights
                .read("embeddings.token_type_embeddings.weight")?;
            for (value, of_type) in used.iter_mut().zip(types.data.iter().take(width).cycle()) {
                *value += of_type;
            }
        }
        self.parts
            .graph
            .floats("all_positions", &[MOST_TOKENS, width], &used);
        let positions = self.cut("positions", "all_positions", "axis0");
        self.normal("embeddings.LayerNorm", [&words, &positions])
    }

    /// Adds each head's attention bias for the distance between two tokens, `[heads, tokens, tokens]`.
    fn distance_bias(&mut self) -> Result<(), ModelFault> {
        let heads = self.config.num_attention_heads;
        let table = self
            .parts
            .weights
            .read("encoder.relative_attention_bias.weight")?;
        let mut bias = Vec::new();
        for head in 0..heads {
            for (from, to) in
                (0..MOST_TOKENS).flat_map(|from| (0..MOST_TOKENS).map(move |to| (from, to)))
            {
                let class = DISTANCES.partition_point(|least| *least <= from.abs_diff(to)) - 1;
                let class = class + if to > from { DISTANCES.len() } else { 0 };
                bias.push(
                    table
                        .data
                        .get(class * heads + head)
                        .copied()
                        .unwrap_or_default(),
                );
            }
        }
        let shape = [heads, MOST_TOKENS, MOST_TOKENS];
        self.parts.graph.floats("all_bias", &shape, &bias);
        let rows = self.cut("bias.rows", "all_bias", "axis1");
        self.cut("bias", &rows, "axis2");
        Ok(())
    }

    /// Slices `table` along `axis` to the length of the input.
    fn cut(&mut self, name: &str, table: &str, axis: &str) -> String {
        self.node(name, "Slice", &[table, "axis0", "length", axis], &[])
    }

    fn layer(&mut self, layer: &str, hidden: &str) -> Result<String, ModelFault> {
        let own = |name: &str| format!("{layer}.{name}");
        let names = self.family.attention();
        let [query, key, value, output, normal] =
            names.map(|name| own(&format!("attention.{name}")));
        let query = self.heads(&query, hidden, &[0, 2, 1, 3])?;
        let key = self.heads(&key, hidden, &[0, 2, 3, 1])?;
        let value = self.heads(&value, hidden, &[0, 2, 1, 3])?;
        let scores = self.node(&own("scores"), "MatMul", &[&query, &key], &[]);
        let scaled = self.node(&own("scaled"), "Mul", &[&scores, "attention_scale"], &[]);
        let biased = match self.family {
            Family::Bert => scaled,
            Family::MpNet => self.node(&own("biased"), "Add", &[&scaled, "bias"], &[]),
        };
        let shares = self.node(&own("shares"), "Softmax", &[&biased], &[]);
        let mixed = self.node(&own("mixed"), "MatMul", &[&shares, &value], &[]);
        let order = [("perm", Attribute::Ints(&[0, 2, 1, 3]))];
        let by_token = self.node(&own("by_token"), "Transpose", &[&mixed], &order);
        let joined = self.node(&own("joined"), "Reshape", &[&by_token, "heads_joined"], &[]);
        let attended = self.linear(&output, &joined)?;
        let hidden = self.normal(&normal, [hidden, &attended])?;

        let wide = self.linear(&own("intermediate.dense"), &hidden)?;
        let active = self.node(&own("active"), "Gelu", &[&wide], &[]);
        let narrow = self.linear(&own("output.dense"), &active)?;
        self.normal(&own("output.LayerNorm"), [&hidden, &narrow])
    }

    /// A projection, split into heads, with its axes in `order`.
    fn heads(
        &mut self,
        name: &str,
        input: &str,
        order: &'static [i64],
    ) -> Result<String, ModelFault> {
        let projected = self.linear(name, input)?;
        let split = self.node(
            &format!("{name}.split"),
            "Reshape",
            &[&projected, "by_head"],
            &[],
        );
        let order = [("perm", Attribute::Ints(order))];
        Ok(self.node(&format!("{name}.heads"), "Transpose", &[&split], &order))
    }

    fn linear(&mut self, name: &str, input: &str) -> Result<String, ModelFault> {
        let product = match self.family {
            Family::Bert => self.integer_product(name, input)?,
            Family::MpNet => self.parts.joined(name, input, &[name.to_owned()])?,
        };
        let bias = self.parts.whole(&format!("{name}.bias"))?;
        Ok(self.node(&format!("{name}.sum"), "Add", &[&product, &bias], &[]))
    }

    /// Multiplies `input` by a matrix of bytes with one scale per output. This is faster for batches than 4-bit
    /// blocks, and more exact.
    fn integer_product(&mut self, name: &str, input: &str) -> Result<String, ModelFault> {
        let own = |part: &str| format!("{name}.{part}");
        let matrix = self.parts.weights.read(&own("weight"))?;
        let (outputs, inputs) = self.parts.matrix(name, &matrix)?;
        let rows = matrix.data.chunks_exact(inputs.max(1));
        let largest = |row: &[f32]| {
            row.iter()
                .fold(f32::MIN_POSITIVE, |most, one| most.max(one.abs()))
        };
        let scales: Vec<f32> = rows.clone().map(|row| largest(row) / MAX_STEP).collect();
        let mut steps = Vec::with_capacity(matrix.data.len());
        for at in 0..inputs {
            let column = rows.clone().zip(&scales);
            steps.extend(column.map(|(row, scale)| ((row[at] / scale).round() as i8) as u8));
        }
        let [weights, weight_scales, bytes, step, zero] =
            ["steps", "scales", "input", "input.scale", "input.zero"].map(own);
        let graph = &mut self.parts.graph;
        graph.raw(&weights, DataType::INT8, &[inputs, outputs], steps);
        graph.floats(&weight_scales, &[outputs], &scales);
        graph.node(
            &bytes,
            ("", "DynamicQuantizeLinear"),
            &[input],
            &[&step, &zero],
            &[],
        );
        let whole = self.node(
            &own("whole"),
            "MatMulInteger",
            &[&bytes, &weights, &zero],
            &[],
        );
        let float = [("to", Attribute::Int(i64::from(DataType::FLOAT.0)))];
        let floats = self.node(&own("floats"), "Cast", &[&whole], &float);
        let scale = self.node(&own("scale"), "Mul", &[&step, &weight_scales], &[]);
        Ok(self.node(name, "Mul", &[&floats, &scale], &[]))
    }

    /// The normalised sum of two values.
    fn normal(&mut self, name: &str, terms: [&str; 2]) -> Result<String, ModelFault> {
        let sum = self.node(&format!("{name}.sum"), "Add", &terms, &[]);
        let scale = self.parts.whole(&format!("{name}.weight"))?;
        let bias = self.parts.whole(&format!("{name}.bias"))?;
        let epsilon = [("epsilon", Attribute::Float(self.config.layer_norm_eps))];
        Ok(self.node(name, "LayerNormalization", &[&sum, &scale, &bias], &epsilon))
    }
}
