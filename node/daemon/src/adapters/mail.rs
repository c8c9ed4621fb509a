//! The mind as mail sees it.

use std::sync::Arc;

use pagi_api::{callers::CallerId, goal::GoalRequest};
use pagi_macros::dyn_async;
use pagi_mail::{
    MailError,
    ports::{ResearchResult, Stopped, Twins},
};
use pagi_messages::Did;
use pagi_policy::EthicsGate;
use pagi_twin::{Mind, TwinError};

/// The twins whose messages mail sends and receives.
pub(super) struct MailTwins(pub Mind);

#[dyn_async]
impl Twins for MailTwins {
    fn ethics(&self) -> Result<Arc<EthicsGate>, MailError> {
        self.0.ethics().map_err(mail_error)
    }

    fn stopped(&self, did: Option<&str>) -> Option<Stopped> {
        self.0.stopped(did).as_ref().map(stopped)
    }

    async fn orders_changed(&self) {
        self.0.stop_orders().changed().await;
    }

    fn record_lock(&self) -> &tokio::sync::Mutex<()> {
        self.0.record_lock()
    }

    async fn research(
        &self,
        twin_id: &str,
        asker: &Did,
        question: String,
    ) -> Result<ResearchResult, MailError> {
        let request = GoalRequest::of_peer(question, CallerId::Contact(asker.to_string()));
        let goal = self.0.interact(twin_id, request, None);
        let done = goal.await.map_err(mail_error)?;
        Ok(ResearchResult {
            status: done.status,
            output: done.output,
            artifact_cid: done.artifact_cid,
        })
    }
}

fn stopped(stop: &pagi_twin::Stopped) -> Stopped {
    Stopped {
        twin: stop.twin.is_some(),
        detail: stop.to_string(),
    }
}

fn mail_error(error: TwinError) -> MailError {
    match error {
        TwinError::Invalid(detail) => MailError::Invalid(detail),
        TwinError::Stopped(stop) => stopped(&stop).into(),
        other => MailError::Twin(Box::new(other)),
    }
}
