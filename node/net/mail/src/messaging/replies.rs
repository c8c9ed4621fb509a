//! Waiting for the answer in a thread.

use std::time::Duration;

use pagi_api::{
    goal::GoalStatus,
    messages::{ReceivedMessage, SendMessage, SentMessage},
    now_ms,
};
use pagi_didcomm::protocols::research;
use pagi_messages::EventType;
use pagi_store::EventFilter;
use serde_json::json;

use super::view;
use crate::{Mail, MailError};

/// The longest wait for an answer, seconds.
pub const MAX_WAIT_S: u64 = 600;
/// Number of newest inbox messages that are searched for the answer.
const NEWEST: usize = 200;

impl Mail {
    /// Sends a research question that expires after `life`.
    ///
    /// # Errors
    /// Those of [`Mail::send_message`].
    pub async fn ask_research(
        &self,
        twin_id: &str,
        to_did: &str,
        question: &str,
        life: Duration,
    ) -> Result<SentMessage, MailError> {
        let request = SendMessage {
            to_did: to_did.to_owned(),
            msg_type: Some(format!("{}/1.0/propose", research::PROTOCOL)),
            body: json!({"question": question, "deadline": now_ms() / 1000 + life.as_secs()}),
            ..SendMessage::default()
        };
        self.send_message(twin_id, request).await
    }

    /// Waits for the answer to a research question, also one from before a restart, and marks it as read.
    /// `None` when none came in time.
    ///
    /// # Errors
    /// [`MailError::Store`].
    pub async fn await_research(
        &self,
        twin_id: &str,
        sent: &SentMessage,
        wait: Duration,
    ) -> Result<Option<(GoalStatus, String)>, MailError> {
        let asked = (sent.id.as_str(), sent.thid.as_str());
        let Some(reply) = self
            .reply(twin_id, &sent.to, asked, sent.after, wait)
            .await?
        else {
            return Ok(None);
        };
        self.mark_read(twin_id, vec![reply.seq]).await?;
        let said = |field: &str| reply.body[field].as_str();
        Ok(Some(match said("summary") {
            Some(summary) => (GoalStatus::Completed, summary.to_owned()),
            None => {
                let why = said("reason")
                    .or(said("comment"))
                    .unwrap_or("it gave no reason");
                let text = format!(
                    "The twin declined: {why}\nIf it takes no questions from here, its user can run `pagi msg allow {}`.",
                    sent.from
                );
                (GoalStatus::Failed, text)
            }
        }))
    }

    /// Waits for the first reply from `from` to the message `id` in its thread, considering only events after
    /// position `after` in the event log. `None` on timeout.
    pub(super) async fn reply(
        &self,
        twin_id: &str,
        from: &str,
        (id, thid): (&str, &str),
        after: u64,
        wait: Duration,
    ) -> Result<Option<ReceivedMessage>, MailError> {
        let filter = EventFilter {
            event_type: Some(EventType::DidcommReceived),
            twin_id: Some(twin_id.to_owned()),
            source: None,
        };
        let mut tail = self.store().follow(after, filter);
        // Accepting a question does not answer it.
        let accepted = format!("{}/1.0/accept", research::PROTOCOL);
        let found = async {
            while let Some(logged) = tail.next().await? {
                let said = &logged.event.payload;
                let answers = (said["thid"] == thid || said["pthid"] == thid)
                    && said["from"] == from
                    // A question that a twin sends to itself also arrives here.
                    && said["id"] != id
                    && said["msg_type"] != accepted;
                if !answers {
                    continue;
                }
                let inbox = self.store().inbox(twin_id, false, NEWEST)?;
                let message = inbox.into_iter().rev().find(|message| {
                    said["id"] == message.id && message.from.as_deref() == Some(from)
                });
                if let Some(message) = message {
                    return Ok(Some(view(message)));
                }
            }
            Ok(None)
        };
        match tokio::time::timeout(wait, found).await {
            Ok(found) => found,
            Err(_) => Ok(None),
        }
    }
}
