//! What goals use, and what ends one early: its budget, or its user.

use std::{future::pending, time::Duration};

use pagi_api::{
    approvals::{Answer, AnswerApproval, Origin},
    daily::Usage,
};
use pagi_messages::Event;
use pagi_store::{Batch, Store};
use serde_json::json;

use crate::{Mind, TwinError, outcome::Outcome, trace::Trace};

const USAGE: &str = "usage/";

/// Why a goal was ended before it was reached.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Cutoff {
    #[error("you stopped it")]
    ByUser,
    #[error("its budget of {0} seconds is used up")]
    Seconds(u32),
    #[error("its budget of {0} tokens is too small for the next request")]
    Tokens(u32),
    #[error("its budget of {0} tool calls is used up")]
    Calls(u32),
}

impl Mind {
    /// Ends the goals that the user gave a twin and that still run.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`].
    pub fn stop_goals(&self, twin_id: &str) -> Result<(), TwinError> {
        let _ = self.inner.stops.send(self.require(twin_id)?.twin_id);
        Ok(())
    }

    /// Resolves when the user stops the goal or its time is up.
    pub(crate) fn cutoff(&self, trace: &Trace) -> impl Future<Output = Cutoff> + use<> {
        let mut stops = self.inner.stops.subscribe();
        let (twin_id, origin, budget) = (trace.twin.twin_id.clone(), trace.origin, trace.budget);
        let client = trace.progress.clone().filter(|_| origin == Origin::Mcp);
        let stopped = async move {
            // An MCP client cancels by no longer listening.
            if let Some(client) = client {
                client.closed().await;
                return Cutoff::ByUser;
            }
            if !matches!(origin, Origin::User | Origin::Visitor) {
                return pending().await;
            }
            while stops.recv().await.as_ref() != Ok(&twin_id) {}
            Cutoff::ByUser
        };
        async move {
            match budget {
                Some(budget) => {
                    tokio::time::timeout(Duration::from_secs(budget.seconds.into()), stopped)
                        .await
                        .unwrap_or(Cutoff::Seconds(budget.seconds))
                }
                None => stopped.await,
            }
        }
    }

    /// Ends a goal early, and withdraws the call that it waited for.
    pub(crate) async fn cut_off(&self, trace: &Trace, why: Cutoff) -> Outcome {
        if let Some(id) = trace.awaited {
            // This fails if the user has just answered.
            let _ = self
                .decide(
                    id,
                    AnswerApproval {
                        decision: Answer::No,
                        values: Default::default(),
                    },
                )
                .await;
        }
        Outcome::failed(format!(
            "The goal was ended: {why}. What tools had begun is not undone."
        ))
    }

    /// How much the models were used.
    #[must_use]
    pub fn usage(&self) -> &UsageMeter {
        &self.inner.usage
    }
}

/// Counts requests and tokens by day and model.
pub struct UsageMeter {
    store: Store,
    /// Held while the day's usage is updated.
    counting: tokio::sync::Mutex<()>,
}

impl UsageMeter {
    pub(crate) fn new(store: Store) -> Self {
        Self {
            store,
            counting: tokio::sync::Mutex::default(),
        }
    }

    /// Logs a model's answer, and adds its tokens to the day's usage.
    pub(crate) async fn record(
        &self,
        event: Event,
        model: &str,
        tokens: u64,
    ) -> Result<(), TwinError> {
        let day = jiff::ZonedDateTime::now().date().to_string();
        let name = format!("{USAGE}{day}/{model:.100}");
        let _one = self.counting.lock().await;
        let before: Usage = self
            .store
            .document(&name)?
            .and_then(|usage| serde_json::from_value(usage).ok())
            .unwrap_or_default();
        let usage = Usage {
            day,
            model: model.to_owned(),
            requests: before.requests + 1,
            tokens: before.tokens + tokens,
        };
        self.store
            .write(Batch::new().event(event).document(name, json!(usage)))
            .await?;
        Ok(())
    }

    /// Model usage per day, oldest first.
    ///
    /// # Errors
    /// Store errors.
    pub fn by_day(&self) -> Result<Vec<Usage>, TwinError> {
        Ok(self
            .store
            .documents(USAGE)?
            .into_iter()
            .filter_map(|(_, usage)| serde_json::from_value(usage).ok())
            .collect())
    }
}
