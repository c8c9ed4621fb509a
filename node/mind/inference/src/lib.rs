//! Asks a language model, wherever it runs: on a server, in the node ([`pagi_model`]) or on another node.
//!
//! All are asked in the form of the OpenAI chat completions API. Start reading at [`ChatModel`].

mod assembly;
pub mod attachments;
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
pub use chat::{ChatModel, ModelError, Question, chat_base, offered_tokens};
pub use opening::UNREACHED;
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
    /// How long the server may send nothing before a request times out.
    pub timeout: Duration,
    /// Maximum turns with tool calls per goal.
    pub max_turns: u32,
    /// Use the planner while the model is unavailable.
    pub fall_back_to_planner: bool,
}

/// Estimated tokens of `text`.
#[must_use]
pub fn tokens(text: &str) -> usize {
    let quarters = text.chars().map(|c| match u32::from(c) {
        0..=0x24f => 1,
        // Greek, Cyrillic, Arabic, Hindi and their neighbours.
        0x250..=0x2e7f => 2,
        // Chinese, Japanese, Korean, and emoji.
        _ => 4,
    });
    quarters.sum::<usize>().div_ceil(4)
}
