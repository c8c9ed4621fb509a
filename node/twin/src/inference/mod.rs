//! The inference gateway: which engine thinks, and what it does when that engine is away.
//!
//! Without configuration the embedded [planner](crate::planner) thinks, helped by the models in the node. With a
//! model of a server or of another node, every goal goes to that; the planner steps in only where the user allowed
//! it. All models are asked in the form of the OpenAI chat completions API.

mod assembly;
mod backends;
mod chat;
mod halves;
mod ollama;
mod opening;
mod parameters;
mod retelling;
mod schema;
mod server;
mod tool_names;
mod trial;
mod written;

use std::time::Duration;

pub use assembly::{Broken, Turn, WantedCall};
pub use chat::{ChatModel, ModelError, chat_base};
pub(crate) use chat::{Question, offered_tokens};
pub(crate) use opening::UNREACHED;
use zeroize::Zeroizing;

/// How a model is reached.
#[derive(Clone)]
pub struct ModelConfig {
    /// `http://127.0.0.1:11434/v1`, with or without `/v1` and `/chat/completions`.
    pub url: String,
    /// The model's name.
    pub model: String,
    /// Sent as a bearer token where set.
    pub api_key: Option<Zeroizing<String>>,
    /// The longest silence of the server.
    pub timeout: Duration,
    /// At most so many turns with tool calls for one goal.
    pub max_turns: u32,
    /// Let the planner step in while the model is away.
    pub fall_back_to_planner: bool,
}

/// The engine goals go to.
#[derive(Clone)]
pub enum Engine {
    /// The embedded planner.
    Planner,
    /// The planner, helped by a small model that runs on another node.
    Assisted(Box<ChatModel>),
    /// A language model.
    Model(Box<ChatModel>),
}

impl Engine {
    /// The engine that makes the best of `model`: a small one does not think through a goal by itself.
    #[must_use]
    pub fn with(model: ChatModel) -> Self {
        match model.is_small() {
            true => Self::Assisted(Box::new(model)),
            false => Self::Model(Box::new(model)),
        }
    }

    /// `planner`, or the model's name.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Planner | Self::Assisted(_) => "planner",
            Self::Model(model) => model.name(),
        }
    }
}

impl std::fmt::Display for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Planner => f.write_str("planner"),
            Self::Assisted(model) => write!(f, "planner, helped by {model}"),
            Self::Model(model) => model.fmt(f),
        }
    }
}
