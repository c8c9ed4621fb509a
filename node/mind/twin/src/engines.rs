//! Which model a node's goals go to, and which it can lend.
//!
//! By default the [planner](crate::planner) handles goals, helped by the node's local models. If a model on a
//! server or another node is configured, every goal goes to it; the planner is a fallback only if the user allowed
//! that.

use std::sync::PoisonError;

use pagi_inference::ChatModel;
use pagi_messages::{Did, EventType};
use pagi_model::Use;
use serde_json::json;

use crate::{Mind, TwinError, event_now};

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
    /// The engine for `model`. A small model only assists the planner: it cannot handle a goal by itself.
    #[must_use]
    pub fn with(model: ChatModel) -> Self {
        match model.is_small() {
            true => Self::Assisted(Box::new(model)),
            false => Self::Model(Box::new(model)),
        }
    }

    /// The URL of the model server that is used, if any.
    #[must_use]
    pub fn server_url(&self) -> Option<&str> {
        match self {
            Self::Planner => None,
            Self::Assisted(model) | Self::Model(model) => model.server_url(),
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

impl Mind {
    /// The engine goals go to.
    #[must_use]
    pub fn engine(&self) -> Engine {
        self.inner
            .engine
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Sends future goals to `engine`.
    pub fn set_engine(&self, engine: Engine) {
        *self
            .inner
            .engine
            .write()
            .unwrap_or_else(PoisonError::into_inner) = engine;
    }

    /// The language model in use: the one that goals go to, or else the one that helps the planner.
    #[must_use]
    pub fn language_model(&self) -> Option<ChatModel> {
        match self.engine() {
            Engine::Model(model) | Engine::Assisted(model) => Some(*model),
            Engine::Planner => ChatModel::built_in(self.models()),
        }
    }

    /// The small model that helps the planner, also while the main model is unavailable.
    pub(crate) fn assistant(&self) -> Option<ChatModel> {
        match self.engine() {
            Engine::Assisted(model) => Some(*model),
            Engine::Planner | Engine::Model(_) => ChatModel::built_in(self.models()),
        }
    }

    /// The model that other nodes can borrow. A borrowed model is not lent on.
    #[must_use]
    pub fn own_model(&self) -> Option<ChatModel> {
        let own = self.language_model().filter(|model| !model.is_borrowed());
        own.or_else(|| ChatModel::built_in(self.models()))
    }

    /// The models that are installed and in use here.
    #[must_use]
    pub fn model_names(&self) -> Vec<String> {
        let uses = Use::ALL.into_iter();
        uses.filter_map(|wanted| self.models().name(wanted))
            .collect()
    }

    /// Logs that `model` generated text for the node `borrower`, and records the estimated
    /// `tokens`. The text is not stored.
    ///
    /// # Errors
    /// Store errors.
    pub async fn record_loan(
        &self,
        borrower: &Did,
        model: &str,
        tokens: u64,
    ) -> Result<(), TwinError> {
        let payload = json!({"model": model, "lent_to": borrower, "tokens": tokens});
        let event = event_now(EventType::InferenceCompleted, "lending", payload);
        self.usage().record(event, model, tokens).await
    }
}
