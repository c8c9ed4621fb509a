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

/// `GET /models/offer`: the model that a node without any offers to download.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ModelOffer {
    /// Whether to ask the user: the node has no model, and nobody has answered yet.
    pub open: bool,
    /// The model's name in the catalogue.
    pub model: String,
    /// The size of the download, in bytes.
    pub bytes: u64,
    /// The URL of the model hub.
    pub source: String,
    /// The model's licence, as an SPDX identifier.
    pub licence: String,
    /// The download, if one was started since the node runs.
    pub download: Option<Download>,
}

/// How far the download of the offered model is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Download {
    /// It is under way.
    Running {
        /// Bytes so far.
        bytes: u64,
    },
    /// The model is installed.
    Done,
    /// It failed. Another one goes on where this one stopped.
    Failed {
        /// Why.
        cause: String,
    },
}

/// A model of a server on the node's machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ServerModel {
    /// The program that usually listens there.
    #[serde(default)]
    pub program: String,
    /// The base of the server's API.
    pub url: String,
    /// The model's name on that server.
    pub model: String,
}

/// `POST /models/offer`: the user's answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct OfferAnswer {
    /// Whether to download the offered model.
    pub download: bool,
    /// The model to give goals to from now on: one of `GET /models/servers`.
    #[serde(default)]
    pub server: Option<ServerModel>,
}

/// The models of a node.
#[dyn_async]
pub trait NodeModels: Send + Sync {
    /// Its own, and those of its peers, which are asked now.
    async fn view(&self) -> Result<ModelsView, ApiError>;
    /// Reads `[inference]` of `config.toml` again. Goals under way keep their model. The view has no peers.
    async fn reload(&self) -> Result<ModelsView, ApiError>;
    /// The offer of a first model.
    async fn offer(&self) -> Result<ModelOffer, ApiError>;
    /// Closes the offer for good, and does what `answer` says. A download goes on in the background.
    /// [`ApiError::Invalid`] if no server on this machine has the named model; then nothing changes.
    async fn answer_offer(&self, answer: OfferAnswer) -> Result<ModelOffer, ApiError>;
    /// The models of the servers on this machine, which are asked now.
    async fn server_models(&self) -> Result<Vec<ServerModel>, ApiError>;
    /// Lets the language model make one tool call.
    async fn trial(&self) -> Result<ModelTrial, ApiError>;
    /// Up to 1 MiB of a model's file from the node with the DID `node`, unchecked; nothing beyond its end.
    async fn file_range(&self, node: &str, cid: &str, offset: u64) -> Result<Vec<u8>, ApiError>;
}
