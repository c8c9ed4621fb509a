//! Language models of the Llama family: SmolLM, Llama, Qwen 2.
//!
//! The output matrix affects quality the most, so it keeps eight bits, stored as the sum of two 4-bit matrices.

use rten_onnx::onnx::DataType;
use serde::Deserialize;

use super::{
    Builder,
    graph::{Attribute, Graph, MICROSOFT},
};
use crate::error::ModelFault;

/// The model's settings from `config.json`.
#[derive(Deserialize)]
pub(super) struct Config {
    hidden_size: usize,
    num_attention_heads: usize,
    num_key_value_heads: Option<usize>,
    head_dim: Option<usize>,
    num_hidden_layers: usize,
    max_position_embeddings: usize,
    rms_norm_eps: f32,
    #[serde(default = "usual_theta")]
    rope_theta: f64,
    #[serde(default)]
    tie_word_embeddings: bool,
}

fn usual_theta() -> f64 {
    10_000.0
}

/// Names of inputs and outputs that the engine looks for.
pub(crate) mod names {
    /// Input tokens, `[1, tokens]`.
    pub(crate) const TOKENS: &str = "input_ids";
    /// The input positions for which next-token scores are wanted, `[wanted]`.
    pub(crate) const WANTED: &str = "wanted";
    /// Total sequence length including the input tokens, minus one, `[1]`.
    pub(crate) const LAST: &str = "seqlens_k";
    /// Total sequence length including the input tokens.
    pub(crate) const TOTAL: &str = "total_sequence_length";
    /// Scores of the next token, `[1, wanted, vocabulary]`.
    pub(crate) const SCORES: &str = "logits";
    /// The key-value cache of earlier tokens, `[1, heads, tokens, size]`.
    pub(crate) fn past(layer: usize, what: &str) -> String {
        format!("past_key_values.{layer}.{what}")
    }
    /// The key-value cache with the input tokens added.
    pub(crate) fn present(layer: usize, what: &str) -> String {
        format!("present.{layer}.{what}")
    }
}

/// The graph, with the inputs and outputs of [`names`].
pub(super) fn build(
    config: Config,
    parts: Builder,
    progress: &mut dyn FnMut(f32),
) -> Result<Graph, ModelFault> {
    let mut decoder = Decoder {
        heads: config.num_attention_heads,
        pairs: config
            .num_key_value_heads
            .unwrap_or(config.num_attention_heads),
        size: config
            .head_dim
            .unwrap_or(config.hidden_size / config.num_attention_heads.max(1)),
        config,
        parts,
    };
    decoder.inputs();
    let mut hidden = decoder.parts.embedding("model.embed_tokens.weight")?;
    let layers = decoder.config.num_hidden_layers;
    for layer in 0..layers {
        hidden = decoder.layer(layer, &hidden)?;
        progress((layer + 1) as f32 / (layers + 2) as f32);
    }
    decoder.scores(&hidden)?;
    Ok(decoder.parts.graph)
}

struct Decoder {
    config: Config,
    /// Attention heads.
    heads: usize,
    /// Heads for keys and values; several attention heads may share one.
    pairs: usize,
    /// Dimension of one head.
    size: usize,
    parts: Builder,
}

impl Decoder {
    fn inputs(&mut self) {
        let graph = &mut self.parts.graph;
        graph.input(names::TOKENS, DataType::INT64, &[Some(1), None]);
        graph.input(names::WANTED, DataType::INT64, &[None]);
        graph.input(names::LAST, DataType::INT32, &[Some(1)]);
        graph.input(names::TOTAL, DataType::INT32, &[]);
        let cache = [Some(1), Some(self.pairs), None, Some(self.size)];
        for layer in 0..self.config.num_hidden_layers {
            for what in ["key", "value"] {
                graph.input(&names::past(layer, what), DataType::FLOAT, &cache);
                graph.output(&names::present(layer, what), &cache);
            }
        }
        let (longest, half) = (self.config.max_position_embeddings, self.size / 2);
        let turn = |position: usize, at: usize| {
            let speed = libm::pow(self.config.rope_theta, -2.0 * at as f64 / self.size as f64);
            position as f64 * speed
        };
        let table = |of: fn(f64) -> f64| -> Vec<f32> {
            (0..longest)
                .flat_map(|position| (0..half).map(move |at| (position, at)))
                .map(|(position, at)| of(turn(position, at)) as f32)
                .collect()
        };
        // Use `libm`, not the system's functions: the file must have the same bytes on every machine.
        let (cos, sin) = (table(libm::cos), table(libm::sin));
        self.parts.graph.floats("cos", &[longest, half], &cos);
        self.parts.graph.floats("sin", &[longest, half], &sin);
    }

    fn layer(&mut self, layer: usize, hidden: &str) -> Result<String, ModelFault> {
        let own = |name: &str| format!("model.layers.{layer}.{name}");
        let node = |name: &str| format!("{layer}.{name}");
        let normal = self.normal(&node("norm"), hidden, &own("input_layernorm.weight"))?;

        let names = ["q_proj", "k_proj", "v_proj"].map(|name| own(&format!("self_attn.{name}")));
        let mut projected = self.parts.joined(&node("qkv"), &normal, &names)?;
        if self.parts.weights.has(&format!("{}.bias", names[0])) {
            let mut bias = Vec::new();
            for name in &names {
                bias.extend(self.parts.weights.read(&format!("{name}.bias"))?.data);
            }
            let name = node("qkv.bias");
            self.parts.graph.floats(&name, &[bias.len()], &bias);
            let inputs = [projected.as_str(), &name];
            projected = self
                .parts
                .graph
                .node(&node("qkv.sum"), ("", "Add"), &inputs, &[], &[]);
        }
        let attended = self.attention(layer, &projected);
        let out = self
            .parts
            .joined(&node("out"), &attended, &[own("self_attn.o_proj")])?;
        let sum = |graph: &mut Graph, name: &str, inputs: &[&str]| {
            graph.node(name, ("", "Add"), inputs, &[], &[])
        };
        let hidden = sum(&mut self.parts.graph, &node("attended"), &[hidden, &out]);

        let after = own("post_attention_layernorm.weight");
        let normal = self.normal(&node("norm2"), &hidden, &after)?;
        let gate = self
            .parts
            .joined(&node("gate"), &normal, &[own("mlp.gate_proj")])?;
        let up = self
            .parts
            .joined(&node("up"), &normal, &[own("mlp.up_proj")])?;
        let graph = &mut self.parts.graph;
        let open = graph.node(&node("open"), ("", "Sigmoid"), &[&gate], &[], &[]);
        let gated = graph.node(&node("gated"), ("", "Mul"), &[&gate, &open], &[], &[]);
        let wide = graph.node(&node("wide"), ("", "Mul"), &[&gated, &up], &[], &[]);
        let down = self
            .parts
            .joined(&node("down"), &wide, &[own("mlp.down_proj")])?;
        Ok(sum(
            &mut self.parts.graph,
            &node("hidden"),
            &[&hidden, &down],
        ))
    }

    fn attention(&mut self, layer: usize, projected: &str) -> String {
        let (key, value) = (names::past(layer, "key"), names::past(layer, "value"));
        let present = [names::present(layer, "key"), names::present(layer, "value")];
        let inputs = [
            projected,
            "",
            "",
            &key,
            &value,
            names::LAST,
            names::TOTAL,
            "cos",
            "sin",
        ];
        let attributes = [
            ("num_heads", Attribute::Int(self.heads as i64)),
            ("kv_num_heads", Attribute::Int(self.pairs as i64)),
            ("do_rotary", Attribute::Int(1)),
        ];
        self.parts.graph.node(
            &format!("{layer}.attention"),
            (MICROSOFT, "GroupQueryAttention"),
            &inputs,
            &present.each_ref().map(String::as_str),
            &attributes,
        )
    }

    /// Scores the next token at each wanted position.
    fn scores(&mut self, hidden: &str) -> Result<(), ModelFault> {
        let axis = [("axis", Attribute::Int(1))];
        let inputs = [hidden, names::WANTED];
        let wanted = self
            .parts
            .graph
            .node("of_wanted", ("", "Gather"), &inputs, &[], &axis);
        let normal = self.normal("last_norm", &wanted, "model.norm.weight")?;
        let name = if self.config.tie_word_embeddings || !self.parts.weights.has("lm_head.weight") {
            "model.embed_tokens.weight"
        } else {
            "lm_head.weight"
        };
        let table = self.parts.weights.read(name)?;
        let (tokens, width) = self.parts.matrix(name, &table)?;
        let first = self.parts.blocks(name, &table.data, width)?;
        let rest = self.parts.blocks(name, &first.rest(&table.data), width)?;
        drop(table);
        let graph = &mut self.parts.graph;
        let first = graph.times("scores.first", &normal, first);
        let rest = graph.times("scores.rest", &normal, rest);
        graph.node(names::SCORES, ("", "Add"), &[&first, &rest], &[], &[]);
        graph.output(names::SCORES, &[Some(1), None, Some(tokens)]);
        Ok(())
    }

    fn normal(&mut self, name: &str, input: &str, weight: &str) -> Result<String, ModelFault> {
        self.parts.whole(weight)?;
        let attributes = [
            ("axis", Attribute::Int(-1)),
            ("epsilon", Attribute::Float(self.config.rms_norm_eps)),
        ];
        let kind = ("", "SimplifiedLayerNormalization");
        Ok(self
            .parts
            .graph
            .node(name, kind, &[input, weight], &[], &attributes))
    }
}
