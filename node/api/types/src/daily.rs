//! Looking after a node day by day: stopping goals, forgetting, settings, and what models were asked.

use pagi_macros::dyn_async;
use serde::{Deserialize, Serialize};

use crate::{ApiError, models::NodeModels, schedules::Schedules, twins::Twin, updates::Updates};

/// `POST /memory/{twin_id}/forget`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Forget {
    /// The entry's id.
    pub id: String,
}

/// `GET /settings`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Settings {
    /// Where `config.toml` is.
    pub path: String,
    /// Its text, with the comments.
    pub toml: String,
}

/// What goals asked of one model on one day.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Usage {
    /// The local date, `YYYY-MM-DD`.
    pub day: String,
    /// The model.
    pub model: String,
    /// Requests that it answered.
    pub requests: u64,
    /// Estimated tokens, both ways.
    pub tokens: u64,
}

/// `POST /ui/logins`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Login {
    /// The web interface, with a code that works once and for five minutes.
    pub url: String,
}

/// `POST /snapshots`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct TakenSnapshot {
    /// The name of its file in the folder `snapshots` of the data directory.
    pub name: String,
    /// It holds every write that was acknowledged before this time (RFC 3339).
    pub taken_at: String,
}

/// That part of a [`Node`](crate::Node).
#[dyn_async]
pub trait Daily: Send + Sync {
    /// Its schedules.
    fn schedules(&self) -> &dyn Schedules;
    /// Its models.
    fn models(&self) -> &dyn NodeModels;
    /// Its updates.
    fn updates(&self) -> &dyn Updates;
    /// Ends the goals that the user gave a twin and that still run.
    async fn stop_goals(&self, twin_id: &str) -> Result<(), ApiError>;
    /// Takes an entry out of a twin's memory. The event log is not changed.
    async fn forget(&self, twin_id: &str, id: &str) -> Result<(), ApiError>;
    /// Removes a twin and all that is its, for good; returns the twin as it was.
    async fn remove_twin(&self, twin_id: &str) -> Result<Twin, ApiError>;
    /// The settings as they are on disk.
    async fn settings(&self) -> Result<Settings, ApiError>;
    /// Writes a consistent copy of the store into the data directory.
    async fn take_snapshot(&self) -> Result<TakenSnapshot, ApiError>;
    /// What models were asked, the oldest day first.
    async fn usage(&self) -> Result<Vec<Usage>, ApiError>;
}
