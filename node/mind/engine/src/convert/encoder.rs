//! MPNet, an encoder for text embeddings (Song et al. 2020, arXiv:2004.09297).

use rten_onnx::onnx::DataType;
use serde::Deserialize;

use super::{
    Builder,
    graph::{Attribute, Graph},
    names::TOKENS,
};
use crate::{error::ModelFault, meaning::MOST_TOKENS};

/// The position index of the first token. Lower indices are reserved for padding.
const FIRST_POSITION: usize = 2;
/// The smallest token distance in each relative-position bucket. Each direction has these 16 buckets.
const DISTANCES: [usize; 16] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 12, 16, 23, 32, 46, 64, 91];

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
    config: &Config,
    parts: Builder,
    progress: &mut dyn FnMut(f32),
) -> Result<Graph, ModelFault> {
    let mut encoder = Encoder { config, parts };
    let mut hidden = encoder.embedding()?;
    encoder.distance_bias()?;
    for layer in 0..config.num_hidden_layers {
        hidden = encoder.layer(&format!("encoder.layer.{layer}"), &hidden)?;
        progress((layer + 1) as f32 / (config.num_hidden_layers + 1) as f32);
    }
    let mut graph = encoder.parts.graph;
    graph.output(&hidden, &[None, None, Some(config.hidden_size)]);
    Ok(graph)
}

struct Encoder<'a> {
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
        let used = FIRST_POSITION * width..(FIRST_POSITION + MOST_TOKENS) * width;
        let used = table.data.get(used);
        let used = used.ok_or_else(|| ModelFault::engine("the model knows too few positions"))?;
        self.parts
            .graph
            .floats("all_positions", &[MOST_TOKENS, width], used);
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
        let query = self.heads(&own("attention.attn.q"), hidden, &[0, 2, 1, 3])?;
        let key = self.heads(&own("attention.attn.k"), hidden, &[0, 2, 3, 1])?;
        let value = self.heads(&own("attention.attn.v"), hidden, &[0, 2, 1, 3])?;
        let scores = self.node(&own("scores"), "MatMul", &[&query, &key], &[]);
        let scaled = self.node(&own("scaled"), "Mul", &[&scores, "attention_scale"], &[]);
        let biased = self.node(&own("biased"), "Add", &[&scaled, "bias"], &[]);
        let shares = self.node(&own("shares"), "Softmax", &[&biased], &[]);
        let mixed = self.node(&own("mixed"), "MatMul", &[&shares, &value], &[]);
        let order = [("perm", Attribute::Ints(&[0, 2, 1, 3]))];
        let by_token = self.node(&own("by_token"), "Transpose", &[&mixed], &order);
        let joined = self.node(&own("joined"), "Reshape", &[&by_token, "heads_joined"], &[]);
        let attended = self.linear(&own("attention.attn.o"), &joined)?;
        let hidden = self.normal(&own("attention.LayerNorm"), [hidden, &attended])?;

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
        let product = self.parts.joined(name, input, &[name.to_owned()])?;
        let bias = self.parts.whole(&format!("{name}.bias"))?;
        Ok(self.node(&format!("{name}.sum"), "Add", &[&product, &bias], &[]))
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
