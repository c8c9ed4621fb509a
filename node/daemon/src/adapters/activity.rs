//! Counts the twins' activity since the node started, mostly from the event log, for `/metrics`.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use pagi_api::goal::GoalStatus;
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

/// Name, help text and the status counted, for goals that a user or an agent gave.
#[rustfmt::skip]
const ENDINGS: [(&str, &str, GoalStatus); 5] = [
    ("pagi_goals_completed_total", "Goals of users and agents that were reached.", GoalStatus::Completed),
    ("pagi_goals_unsure_total", "Goals of users and agents that ended with a question.", GoalStatus::Unsure),
    ("pagi_goals_waiting_total", "Goals of users and agents that left a call waiting for approval.", GoalStatus::Waiting),
    ("pagi_goals_refused_total", "Goals of users and agents that were refused.", GoalStatus::Refused),
    ("pagi_goals_failed_total", "Goals of users and agents that were not reached.", GoalStatus::Failed),
];

/// The counters.
#[derive(Default)]
pub(super) struct Activity {
    events: [AtomicU64; COUNTERS.len()],
    endings: [AtomicU64; ENDINGS.len()],
}

impl Activity {
    /// Counts a goal of a user or an agent by how it ended.
    pub(super) fn goal_ended(&self, status: GoalStatus) {
        for ((.., counted), count) in ENDINGS.iter().zip(&self.endings) {
            count.fetch_add((*counted == status).into(), Relaxed);
        }
    }

    /// Counts from now until the store closes.
    pub(super) fn count(self: Arc<Self>, store: &Store) -> impl Future<Output = ()> + use<> {
        let mut tail = store.follow(
            store.last_event_seq().unwrap_or_default(),
            EventFilter::default(),
        );
        async move {
            while let Ok(Some(logged)) = tail.next().await {
                for ((_, _, kind, weigh), count) in COUNTERS.iter().zip(&self.events) {
                    if *kind == logged.event.event_type {
                        count.fetch_add(weigh(&logged.event.payload), Relaxed);
                    }
                }
            }
        }
    }

    /// The name, help text and value of each counter.
    pub(super) fn read(&self) -> impl Iterator<Item = (&str, &str, u64)> {
        let events = COUNTERS.iter().map(|(name, help, ..)| (*name, *help));
        let endings = ENDINGS.iter().map(|(name, help, _)| (*name, *help));
        let counts = self.events.iter().chain(&self.endings);
        events
            .chain(endings)
            .zip(counts)
            .map(|((name, help), count)| (name, help, count.load(Relaxed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_goal_counts_under_its_status_alone() {
        let activity = Activity::default();
        activity.goal_ended(GoalStatus::Unsure);
        let risen = activity.read().filter(|(.., count)| *count > 0);
        let risen: Vec<_> = risen.map(|(name, _, count)| (name, count)).collect();
        assert_eq!(risen, [("pagi_goals_unsure_total", 1)]);
    }
}
