//! Language models: what answers a chat request wherever it runs, and the models of a node and its peers.

use futures::stream::BoxStream;
use pagi_macros::dyn_async;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ApiError;

/// A part of a model's answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    /// A chunk of the chat completions API, or a whole answer of it.
    Chunk(Value),
    /// The answer is whole.
    Done,
    /// The parts so far do not count: the answer starts again.
    Restart,
    /// The next parts come from this model on another node, in words for people.
    Source(String),
}

/// Why a model gives no answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum ModelFailure {
    /// It does not take this request.
    #[error("{0}")]
    Refused(String),
    /// It cannot answer now; another one may.
    #[error("{0}")]
    Unavailable(String),
}

/// An answer as it is written. Dropping it stops the model.
pub type Parts = BoxStream<'static, Result<Part, ModelFailure>>;

/// What answers requests of the chat completions API: a server, the model in the node, or another node.
pub trait Completions: Send + Sync {
    /// Answers `request`. `begun` is the text of an answer that broke off, or empty. A model that cannot go on
    /// with it sends [`Part::Restart`] first.
    fn complete(&self, request: Value, begun: String) -> Parts;
}

/// `GET /models`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ModelsView {
    /// What goals go to: `planner`, or a model and where it runs.
    pub engine: String,
    /// The models that run in the node.
    pub installed: Vec<String>,
    /// The language model that this node can lend.
    pub lendable: Option<String>,
    /// The DIDs of the nodes that may use it.
    pub lends_to: Vec<String>,
    /// The DIDs of the nodes whose model this one uses.
    pub borrows_from: Vec<String>,
    /// What other nodes offer this one.
    pub peers: Vec<PeerModels>,
}

/// What one node offers another.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct PeerModels {
    /// The DID of the node that offers it.
    pub node: String,
    /// The language model that it lets the other use.
    pub lends: Option<String>,
    /// Models of the catalogue whose files it gives.
    pub has: Vec<String>,
}

/// `POST /models/test`: what a model did with a request that needs a tool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ModelTrial {
    /// The model, and where it runs.
    pub model: String,
    /// What it was asked.
    pub request: String,
    /// It called the tool that the request needs.
    pub calls_tools: bool,
    /// The parameters were right.
    pub right_parameters: bool,
    /// How long it took.
    pub seconds: f64,
    /// What it did, in words.
    pub told: String,
}

/// The models of a node.
#[dyn_async]
pub trait NodeModels: Send + Sync {
    /// Its own, and those of its peers, which are asked now.
    async fn view(&self) -> Result<ModelsView, ApiError>;
    /// Reads `[inference]` of `config.toml` again. Goals under way keep their model. The view has no peers.
    async fn reload(&self) -> Result<ModelsView, ApiError>;
    /// Lets the language model make one tool call.
    async fn trial(&self) -> Result<ModelTrial, ApiError>;
    /// Up to 1 MiB of a model's file from the node with the DID `node`, unchecked; nothing beyond its end.
    async fn file_range(&self, node: &str, cid: &str, offset: u64) -> Result<Vec<u8>, ApiError>;
}
