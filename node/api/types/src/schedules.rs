//! Goals that run by time or by event.

use pagi_macros::dyn_async;
use serde::{Deserialize, Serialize};

use crate::ApiError;

/// `POST /schedules`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct NewSchedule {
    /// `every weekday at 9:00`, `in 2 hours`, a cron line, `on EVENT_TYPE` or `on change in /folder`.
    pub when: String,
    /// What to reach. A goal that begins with "Remind me" is delivered as a reminder, and nothing runs.
    pub goal: String,
    /// The twin that runs it; the oldest active one unless given.
    #[serde(default)]
    pub twin_id: String,
    /// An IANA time zone; without one it follows the machine's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// What happens to runs that were due while the machine was off.
    #[serde(default)]
    pub missed: Missed,
    /// What one run may use.
    #[serde(default)]
    pub budget: Budget,
    /// Results also go to this twin, as messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_did: Option<String>,
    /// Results are also posted to this address, with an `Idempotency-Key` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub webhook: Option<String>,
    /// Where its goal came from. It runs with the tools and memories of that caller.
    #[serde(flatten)]
    pub provenance: crate::callers::Provenance,
}

/// What happens to runs that were due while the machine was off.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Missed {
    /// One run makes up for all of them.
    #[default]
    Run,
    /// None is made up for.
    Skip,
}

/// What one run may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Budget {
    /// Time.
    pub seconds: u32,
    /// Estimated tokens to and from a model.
    pub tokens: u32,
    /// Tool calls.
    pub calls: u32,
}

impl Default for Budget {
    fn default() -> Self {
        Self {
            seconds: 300,
            tokens: 50_000,
            calls: 20,
        }
    }
}

/// Whether a schedule will run again.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ScheduleState {
    /// It will.
    #[default]
    Active,
    /// Not until it is resumed.
    Paused,
    /// It has no further time.
    Done,
}

/// A schedule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Schedule {
    /// Its number.
    pub id: u64,
    /// What was asked for.
    #[serde(flatten)]
    pub spec: NewSchedule,
    /// The text of a reminder, such as "call Anna". It is delivered, and no goal runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reminder: Option<String>,
    /// Whether it will run again.
    pub state: ScheduleState,
    /// Up to three next runs, RFC 3339 in its time zone.
    pub next: Vec<String>,
    /// What may surprise about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// How a run ended.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum RunStatus {
    /// It has not.
    #[default]
    Running,
    /// The goal was reached.
    Completed,
    /// The goal's condition did not hold, so nobody is notified.
    Quiet,
    /// A call waits for the user's word.
    Waiting,
    /// The goal was refused or not reached.
    Failed,
    /// It was missed, and the schedule skips such runs.
    Skipped,
    /// The node stopped during it, and a second try might have acted twice.
    Interrupted,
}

/// One run of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Run {
    /// Its number among all runs of this node.
    pub id: u64,
    /// Its schedule.
    pub schedule_id: u64,
    /// Its twin; empty in runs of earlier versions.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub twin_id: String,
    /// The goal.
    pub goal: String,
    /// When it was due, RFC 3339.
    pub due_at: String,
    /// How it ended.
    pub status: RunStatus,
    /// The result, or why there is none.
    pub output: String,
    /// The first of the events that started it: its type and subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The approvals that its calls wait or waited for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<u64>,
    /// Why the result has not gone everywhere it should.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delivery_error: Option<String>,
}

impl Run {
    /// The result, with the event that started the run.
    #[must_use]
    pub fn text(&self) -> String {
        match &self.cause {
            Some(cause) => format!("{} (after {cause})", self.output),
            None => self.output.clone(),
        }
    }
}

/// The schedules of a node. A change is durable when its call returns.
#[dyn_async]
pub trait Schedules: Send + Sync {
    /// Every schedule, the oldest first.
    async fn list(&self) -> Result<Vec<Schedule>, ApiError>;
    /// Adds a schedule.
    async fn add(&self, spec: NewSchedule) -> Result<Schedule, ApiError>;
    /// Pauses or resumes a schedule. Repeating runs that fell into the pause are not made up for.
    async fn set_paused(&self, id: u64, paused: bool) -> Result<Schedule, ApiError>;
    /// Removes a schedule. Its runs stay in the history.
    async fn remove(&self, id: u64) -> Result<Schedule, ApiError>;
    /// The newest runs of one schedule or of all, the newest first.
    async fn runs(&self, schedule: Option<u64>, limit: usize) -> Result<Vec<Run>, ApiError>;
}
