//! Goals triggered by time or by an event.
//!
//! `words` parses time expressions, `trigger` calculates the next due time, and the [`Scheduler`] keeps schedules
//! and runs in the store. A run is two transactions: one claims it from the schedule, one records and delivers its
//! result. So a result is delivered once, no matter when the node is killed. `reminders` finds schedules by their
//! words and days, and words the answers of the tools.

mod reminders;
mod runs;
mod scheduler;
#[cfg(test)]
mod tests;
mod trigger;
mod twins;
mod words;

use pagi_api::{
    ApiError,
    schedules::{NewSchedule, Run, RunStatus},
};
use pagi_macros::dyn_async;
use pagi_store::Batch;

pub use reminders::{CANCEL_REMINDER, LIST_REMINDERS, SET_REMINDER, Selection};
pub use scheduler::Scheduler;

/// What schedules need from the rest of the node.
#[dyn_async]
pub trait Host: Send + Sync {
    /// The wall clock, which may jump.
    fn now(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }
    /// Whether the twin is active. The schedules of any other wait, as if the node were off.
    fn is_active(&self, twin_id: &str) -> bool;
    /// Checks goal and recipients, and fills in the twin.
    async fn check(&self, spec: &mut NewSchedule) -> Result<(), ApiError>;
    /// Runs the goal within its budget, and notes the `approvals` that it leaves waiting.
    async fn run(&self, spec: &NewSchedule, approvals: &mut Vec<u64>) -> (RunStatus, String);
    /// The outcome of these approvals; `None` while any is still pending.
    fn answered(&self, approvals: &[u64]) -> Option<(RunStatus, String)>;
    /// Whether a scheduled goal could change something without approval, and so must not be retried.
    fn may_act(&self) -> bool;
    /// The writes that put a result into the twin's inbox and, with `to_did`, its outbox.
    ///
    /// # Errors
    /// If the result cannot be sent.
    fn messages(&self, spec: &NewSchedule, run: &Run) -> Result<Batch, ApiError>;
    /// Notifies the user of a stored result.
    fn notify(&self, run: &Run);
    /// Posts a result to a web hook.
    async fn post(&self, url: &str, run: &Run) -> Result<(), ApiError>;
}
