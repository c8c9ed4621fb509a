//! Counts the twins' activity since the node started, from the event log, for `/metrics`.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use pagi_messages::EventType;
use pagi_store::{EventFilter, Store};
use serde_json::Value;

/// Name, help text, the event type counted, and the increment for an event's payload.
type Counter = (&'static str, &'static str, EventType, fn(&Value) -> u64);

#[rustfmt::skip]
const COUNTERS: [Counter; 8] = [
    ("pagi_goals_total", "Goals received.", EventType::GoalReceived, |_| 1),
    ("pagi_tool_calls_total", "Tool calls made.", EventType::ToolExecuted, |call| (call["status"] != "refused").into()),
    ("pagi_tool_errors_total", "Tool calls that failed.", EventType::ToolExecuted, |call| (call["status"] == "failed").into()),
    ("pagi_refusals_total", "Refusals by the ethics gate.", EventType::EthicsRefused, |_| 1),
    ("pagi_tokens_total", "Estimated tokens to and from models.", EventType::InferenceCompleted, |turn| turn["tokens"].as_u64().unwrap_or(0)),
    ("pagi_approvals_total", "Calls put to the user.", EventType::ActionRequested, |asked| (asked["state"] == "waiting").into()),
    ("pagi_schedule_runs_total", "Runs of schedules that ended.", EventType::ScheduleRan, |_| 1),
    ("pagi_schedule_failures_total", "Runs of schedules that failed.", EventType::ScheduleRan, |run| (run["status"] == "failed").into()),
];

/// The counters.
#[derive(Default)]
pub(super) struct Activity([AtomicU64; COUNTERS.len()]);

impl Activity {
    /// Counts from now until the store closes.
    pub(super) fn count(self: Arc<Self>, store: &Store) -> impl Future<Output = ()> + use<> {
        let mut tail = store.follow(
            store.last_event_seq().unwrap_or_default(),
            EventFilter::default(),
        );
        async move {
            while let Ok(Some(logged)) = tail.next().await {
                for ((_, _, kind, weigh), count) in COUNTERS.iter().zip(&self.0) {
                    if *kind == logged.event.event_type {
                        count.fetch_add(weigh(&logged.event.payload), Relaxed);
                    }
                }
            }
        }
    }

    /// The name, help text and value of each counter.
    pub(super) fn read(&self) -> impl Iterator<Item = (&str, &str, u64)> {
        COUNTERS
            .iter()
            .zip(&self.0)
            .map(|((name, help, ..), count)| (*name, *help, count.load(Relaxed)))
    }
}
