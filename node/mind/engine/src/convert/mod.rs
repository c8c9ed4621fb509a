//! Converts a model from the model hub's format (`config.json` and `model.safetensors`) to this engine's.
//!
//! The result is an ONNX graph with quantised matrices. It has the same bytes on every machine, so that nodes can
//! download it from each other and verify it against the catalogue.

mod blocks;
mod decoder;
mod encoder;
mod graph;
mod weights;

use std::path::Path;

use rten_onnx::onnx::DataType;
use serde::{Deserialize, de::DeserializeOwned};

pub(crate) use self::{
    blocks::{BLOCK, Blocks},
    decoder::names,
    graph::described,
};
use self::{
    encoder::Family,
    graph::{Attribute, Graph},
    weights::{Tensor, Weights},
};
use crate::error::ModelFault;

/// Converts the model in `folder` and writes the result to `to`. `progress` receives the fraction done, 0 to 1.
///
/// # Errors
/// [`ModelFault::Damaged`] if the model type is unsupported, or its files are incomplete.
pub(crate) fn convert(
    folder: &Path,
    to: &Path,
    progress: &mut dyn FnMut(f32),
) -> Result<(), ModelFault> {
    #[derive(Deserialize)]
    struct Kind {
        model_type: String,
        rope_scaling: Option<serde_json::Value>,
    }
    let path = folder.join("config.json");
    let kind: Kind = config(&path)?;
    let open = || {
        Ok::<_, ModelFault>(Builder {
            weights: Weights::open(&folder.join("model.safetensors"))?,
            graph: Graph::default(),
        })
    };
    let graph = match (kind.model_type.as_str(), kind.rope_scaling) {
        ("llama" | "qwen2", None) => decoder::build(config(&path)?, open()?, progress)?,
        ("bert", _) => encoder::build(Family::Bert, &config(&path)?, open()?, progress)?,
        ("mpnet", _) => encoder::build(Family::MpNet, &config(&path)?, open()?, progress)?,
        (other, _) => {
            let reason = format!("models of the kind `{other}` are not read");
            return Err(ModelFault::damaged(&path, &reason));
        }
    };
    graph.write(to)?;
    progress(1.0);
    Ok(())
}

fn config<T: DeserializeOwned>(path: &Path) -> Result<T, ModelFault> {
    let text = std::fs::read(path).map_err(|error| ModelFault::file(path, &error))?;
    serde_json::from_slice(&text).map_err(|error| ModelFault::damaged(path, &error.to_string()))
}

/// A graph under construction, and the weights that go into it.
struct Builder {
    weights: Weights,
    graph: Graph,
}

impl Builder {
    /// Adds the token embeddings, quantised to eight bits with one scale per token.
    fn embedding(&mut self, name: &str) -> Result<String, ModelFault> {
        let table = self.weights.read(name)?;
        let (tokens, width) = self.matrix(name, &table)?;
        let mut scales = Vec::with_capacity(tokens);
        let mut steps = Vec::with_capacity(table.data.len());
        for row in table.data.chunks_exact(width.max(1)) {
            let largest = row.iter().fold(0.0_f32, |most, one| most.max(one.abs()));
            let scale = largest / 127.0;
            let per_step = if scale > 0.0 { 1.0 / scale } else { 0.0 };
            scales.push(scale);
            steps.extend(row.iter().map(|one| ((one * per_step).round() as i8) as u8));
        }
        let graph = &mut self.graph;
        graph.raw("embedding.steps", DataType::INT8, &[tokens, width], steps);
        graph.floats("embedding.scales", &[tokens, 1], &scales);
        let gather = |graph: &mut Graph, name: &str, from: &str| {
            let axis = [("axis", Attribute::Int(0))];
            graph.node(name, ("", "Gather"), &[from, names::TOKENS], &[], &axis)
        };
        let steps = gather(graph, "embedded.steps", "embedding.steps");
        let scales = gather(graph, "embedded.scales", "embedding.scales");
        let float = [("to", Attribute::Int(i64::from(DataType::FLOAT.0)))];
        let floats = graph.node("embedded.floats", ("", "Cast"), &[&steps], &[], &float);
        Ok(graph.node("embedded", ("", "Mul"), &[&floats, &scales], &[], &[]))
    }

    /// Adds the named weights without quantising them, and returns the name.
    fn whole(&mut self, name: &str) -> Result<String, ModelFault> {
        let weights = self.weights.read(name)?;
        self.graph.floats(name, &weights.shape, &weights.data);
        Ok(name.to_owned())
    }

    /// Multiplies `input` by several matrices at once, by concatenating them.
    fn joined(
        &mut self,
        name: &str,
        input: &str,
        matrices: &[String],
    ) -> Result<String, ModelFault> {
        let (mut data, mut width) = (Vec::new(), 0);
        for matrix in matrices {
            let weight = format!("{matrix}.weight");
            let tensor = self.weights.read(&weight)?;
            (_, width) = self.matrix(&weight, &tensor)?;
            data.extend(tensor.data);
        }
        let blocks = self.blocks(name, &data, width)?;
        Ok(self.graph.times(name, input, blocks))
    }

    fn matrix(&self, name: &str, tensor: &Tensor) -> Result<(usize, usize), ModelFault> {
        tensor
            .matrix()
            .ok_or_else(|| ModelFault::engine(format!("`{name}` is no matrix")))
    }

    fn blocks(&self, name: &str, data: &[f32], width: usize) -> Result<Blocks, ModelFault> {
        Blocks::new(data, width)
            .ok_or_else(|| ModelFault::engine(format!("`{name}` cannot be cut into blocks")))
    }
}
