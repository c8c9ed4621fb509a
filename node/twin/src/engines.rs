//! Which model a node's goals go to, and which it can lend.

use std::sync::PoisonError;

use pagi_messages::{Did, EventType};
use pagi_model::Use;
use serde_json::json;

use crate::{
    Mind, TwinError, event_now,
    inference::{ChatModel, Engine},
};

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

    /// Gives further goals to `engine`.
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

    /// The small model that helps the planner, also while the model that goals go to is away.
    pub(crate) fn assistant(&self) -> Option<ChatModel> {
        match self.engine() {
            Engine::Assisted(model) => Some(*model),
            Engine::Planner | Engine::Model(_) => ChatModel::built_in(self.models()),
        }
    }

    /// The model that other nodes can borrow. One that is borrowed itself is not passed on.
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

    /// Logs that `model` wrote for the node `borrower`, and counts about so many `tokens`. The text is not kept.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn record_loan(
        &self,
        borrower: &Did,
        model: &str,
        tokens: u64,
    ) -> Result<(), TwinError> {
        let payload = json!({"model": model, "lent_to": borrower, "tokens": tokens});
        let event = event_now(EventType::InferenceCompleted, "lending", payload);
        self.record_usage(event, model, tokens).await
    }
}
