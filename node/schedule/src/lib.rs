//! Goals that run by time or by event.
//!
//! `words` reads when, `trigger` calculates the next time, and the [`Scheduler`] keeps schedules and runs in the store.
//! A run is two transactions: one takes it off the schedule, one records and delivers its result. So a result is
//! delivered once, wherever the node is killed.

mod runs;
mod scheduler;
#[cfg(test)]
mod tests;
mod trigger;
mod words;

use async_trait::async_trait;
use pagi_api::{
    ApiError,
    schedules::{NewSchedule, Run, RunStatus},
};
use pagi_store::Batch;

pub use scheduler::Scheduler;
pub use words::{appointment, split_goal};

/// What schedules need from the rest of the node.
#[async_trait]
pub trait Host: Send + Sync {
    /// The wall clock, which may jump.
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }
    /// Checks goal and recipients, and fills in the twin.
    async fn check(&self, spec: &mut NewSchedule) -> Result<(), ApiError>;
    /// Runs the goal within its budget, and notes the `approvals` that it leaves waiting.
    async fn run(&self, spec: &NewSchedule, approvals: &mut Vec<u64>) -> (RunStatus, String);
    /// What became of these approvals, once none waits any more.
    fn answered(&self, approvals: &[u64]) -> Option<(RunStatus, String)>;
    /// Whether a scheduled goal could change something without asking, so that it must not be tried twice.
    fn may_act(&self) -> bool;
    /// The writes that put a result into the twin's inbox and, with `to_did`, its outbox.
    ///
    /// # Errors
    /// Why it cannot be sent.
    fn messages(&self, spec: &NewSchedule, run: &Run) -> Result<Batch, ApiError>;
    /// Draws the user's attention to a result that is stored.
    fn notify(&self, run: &Run);
    /// Posts a result to a web hook.
    async fn post(&self, url: &str, run: &Run) -> Result<(), ApiError>;
}
