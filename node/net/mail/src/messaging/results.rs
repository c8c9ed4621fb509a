//! Results of schedules as messages. The caller writes them, in one transaction with the end of the run.

use pagi_api::{messages::Protection, now_ms, now_text};
use pagi_didcomm::{BasicMessage, Headers};
use pagi_messages::Did;
use pagi_store::{AuditRecord, Batch, InboxMessage};
use uuid::Uuid;

use super::{Address, LIFE_S, packing, queued};
use crate::{Mail, MailError};

impl Mail {
    /// The writes that put `text` into a twin's own inbox and, if `to` is given, into its outbox. Call
    /// [`Mail::wake_outbox`] after committing them.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`], [`MailError::Invalid`] if `to` is not a DID, [`MailError::Stopped`].
    pub fn result_messages(
        &self,
        twin_id: &str,
        to: Option<&str>,
        text: &str,
    ) -> Result<Batch, MailError> {
        let twin = self.require(twin_id)?;
        let identity = self.inner.keys.twin(twin_id, &twin.did)?;
        let now_s = now_ms() / 1000;
        let message = |to: &Did| {
            BasicMessage::message(
                Headers::new(Uuid::new_v4().to_string(), identity.did(), to, now_s)
                    .expires_at(now_s + LIFE_S),
                text,
                None,
            )
        };
        let own = message(identity.did());
        let own = InboxMessage {
            seq: 0,
            thid: own.id.clone(),
            id: own.id,
            twin_id: twin_id.to_owned(),
            from: Some(twin.did.clone()),
            msg_type: own.type_,
            body: own.body.into(),
            attachments: Vec::new(),
            received_at: now_text(),
            read: false,
        };
        let batch = Batch::new().receive_own(own);
        let Some(to) = to.filter(|to| *to != twin.did) else {
            return Ok(batch);
        };
        self.require_running(&twin)?;
        let to = self.current_did(
            &to.parse()
                .map_err(|error| MailError::Invalid(format!("to_did: {error}")))?,
        )?;
        let message = message(&to);
        let address = Address::of_twin(&to)?;
        let packed = address.seal(&message, packing(Protection::default()), &identity)?;
        let audit =
            AuditRecord::new(now_text(), twin_id, "message_sent", "allowed").about(to.as_str());
        Ok(batch
            .outgoing(queued(&message, twin_id, &address, packed))
            .audit(audit))
    }

    /// Wakes the outbox task, so that it checks for due messages.
    pub fn wake_outbox(&self) {
        self.inner.outbox.notify_one();
    }
}
