//! Letters: messages that a mailbox held while the twin was offline. The sender is no longer waiting for a
//! response, so its receipt is sent as a separate message. Letters that arrive expired are logged, not silently
//! dropped.

use std::collections::BTreeMap;

use pagi_api::{messages::MessageReceipt, now_ms, now_text};
use pagi_didcomm::{AnyDid, Fate, Headers, Message, Receipt};
use pagi_messages::{EventType, Signed, cid_of};
use pagi_store::{AuditRecord, Batch, MessageFate, TwinRecord};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{
    ANSWER_LIFE_S, Address, LIFE_S, ReceiveError, event_now,
    receive::{Carrier, open_whenever},
    recipients,
};
use crate::{Mail, MailError};

/// The message type of a receipt. Its body has the `id` of the message and the signed `receipt`.
pub(super) const RECEIPT: &str = "urn:pagi:receipt/1.0/receipt";
/// No receipt is queued once the outbox holds this many messages of any kind: the remaining space is for the user.
/// Receipts to strangers stop once a fifth of this number of receipts is queued.
const MAX_RECEIPTS: usize = 500;
/// How long delivery of a receipt to a stranger is retried, in seconds.
const STRANGERS_RECEIPT_S: u64 = 3_600;
/// Maximum length of a reason from another node that is shown, in characters.
const MAX_REASON: usize = 200;
/// Maximum number of late letters logged per twin in thirty days, so that they cannot fill the event log. For
/// letters from strangers the limit is half of this.
const MAX_LATE: usize = 200;

/// Sanitises and truncates a reason from another node for display.
#[must_use]
pub fn shown(reason: &str) -> String {
    let shown = reason.chars().filter(|c| !c.is_control());
    shown.take(MAX_REASON).collect()
}

impl Mail {
    /// Receives a letter from a mailbox and sends its sender a receipt. An expired letter is recorded in the event
    /// log instead.
    ///
    /// # Errors
    /// [`ReceiveError`]. After a transient error, the letter should stay in its mailbox.
    pub async fn take_letter(&self, packed: &str) -> Result<MessageReceipt, ReceiveError> {
        let taken = self.take_message(packed, &Carrier::Own).await;
        let Some(receipt) = taken.receipt else {
            return taken.outcome;
        };
        if let Some((twin, letter)) = self.opened(packed)? {
            // A letter without a creation time is malformed, not late.
            let late = matches!(
                &taken.outcome,
                Err(ReceiveError::Malformed(problem)) if problem.code == "e.m.req.time" && letter.created_time.is_some()
            );
            if late {
                self.came_late(&twin, &letter, packed).await?;
            } else {
                self.send_receipt(&twin, &letter, receipt).await?;
            }
        }
        taken.outcome
    }

    /// Opens a message for a twin of this node, regardless of its age.
    fn opened(&self, packed: &str) -> Result<Option<(TwinRecord, Message)>, MailError> {
        let twins = self.store().list_twins()?;
        for to in recipients(packed).unwrap_or_default() {
            let Some((twin, identity)) = self.addressee(&twins, &to)? else {
                continue;
            };
            if let Some(letter) = open_whenever(packed, &identity) {
                return Ok(Some((twin, letter)));
            }
        }
        Ok(None)
    }

    /// Counts the messages in the outbox: (non-receipts, receipts).
    pub(super) fn under_way(&self) -> Result<(usize, usize), MailError> {
        let all = self.store().outbox()?;
        let receipts = all.iter().filter(|one| one.msg_type == RECEIPT).count();
        Ok((all.len() - receipts, receipts))
    }

    /// Queues a receipt for the sender of a letter, subject to rate limits. Receipts themselves get no receipt.
    async fn send_receipt(
        &self,
        twin: &TwinRecord,
        letter: &Message,
        receipt: Signed<Receipt>,
    ) -> Result<(), MailError> {
        let Some(sender) = letter.from.as_ref().filter(|_| letter.type_ != RECEIPT) else {
            return Ok(());
        };
        // Agents that are not twins do not understand these receipts.
        let Some(to) = sender.key() else {
            return Ok(());
        };
        let known = self.is_known(&self.contacts_of(&twin.twin_id)?, sender);
        // Strangers must not be able to fill the outbox.
        let (most, life_s) = if known {
            (MAX_RECEIPTS, LIFE_S)
        } else {
            (MAX_RECEIPTS / 5, STRANGERS_RECEIPT_S)
        };
        let letter_cid = receipt.body.packed.as_str();
        let (others, receipts) = self.under_way()?;
        if receipts >= most
            || others + receipts >= MAX_RECEIPTS
            || !self.throttle(|throttle| throttle.admit_receipt(letter_cid, now_ms()))
        {
            return Ok(());
        }
        let identity = self.inner.keys.twin(&twin.twin_id, &twin.did)?;
        let to = Address::of_twin(&self.current_did(&to)?)?;
        let now_s = now_ms() / 1000;
        let mut headers = Headers::new(Uuid::new_v4().to_string(), identity.did(), to.did(), now_s)
            .expires_at(now_s.saturating_add(LIFE_S));
        headers.thid = Some(letter.thread().to_owned());
        let body = Map::from_iter([
            ("id".to_owned(), json!(letter.id)),
            ("receipt".to_owned(), json!(receipt)),
        ]);
        let message = headers.message(RECEIPT, body);
        let outgoing = self.outgoing(&twin.twin_id, &identity, &to, message, life_s)?;
        self.store().write(Batch::new().outgoing(outgoing)).await?;
        self.inner.outbox.notify_one();
        Ok(())
    }

    /// Records the outcome that a receipt reports for a sent message. A receipt that is not signed by the
    /// message's recipient is ignored.
    pub(super) async fn heed_receipt(
        &self,
        twin_id: &str,
        body: &Map<String, Value>,
    ) -> Result<(), MailError> {
        let member = |name: &str| body.get(name).cloned().unwrap_or_default();
        let id = member("id").as_str().unwrap_or_default().to_owned();
        let Ok(receipt) = serde_json::from_value::<Signed<Receipt>>(member("receipt")) else {
            return Ok(());
        };
        let mut outbox = self.store().outbox()?.into_iter();
        let sent = match outbox.find(|one| one.twin_id == twin_id && one.id == id) {
            Some(one) => Some((one.to, cid_of(one.packed.as_bytes()).to_string())),
            None => {
                let mut settled = self.store().settled(twin_id)?.into_iter();
                let found = settled.find(|one| one.id == id);
                found.map(|one| (one.to, one.packed))
            }
        };
        let is_for = |(to, packed): (String, String)| {
            to == receipt.author.as_str() && packed == receipt.body.packed
        };
        if !sent.is_some_and(is_for) {
            return Ok(());
        }
        let Ok(receipt) = receipt.verify() else {
            return Ok(());
        };
        let (fate, reason) = match receipt.into_signed().body.fate {
            Fate::Stored => (MessageFate::Delivered, None),
            Fate::Refused { reason } => (MessageFate::Refused, Some(shown(&reason))),
        };
        let settled = Batch::new().outgoing_settled(twin_id, id, fate, reason);
        self.store().write(settled).await?;
        Ok(())
    }

    /// Logs a letter that arrived expired. It is logged only once, though several mailboxes may hold a copy.
    async fn came_late(
        &self,
        twin: &TwinRecord,
        letter: &Message,
        packed: &str,
    ) -> Result<(), MailError> {
        let twin_id = twin.twin_id.as_str();
        // A receipt stays valid as long as its signature verifies.
        if letter.type_ == RECEIPT {
            return self.heed_receipt(twin_id, &letter.body).await;
        }
        // Short-lived replies, such as a ping response, are not worth logging.
        let life = letter.expires_time.zip(letter.created_time);
        if life.is_some_and(|(end, start)| end.saturating_sub(start) <= ANSWER_LIFE_S) {
            return Ok(());
        }
        // Locks the read-modify-write of the late-letter list: copies of a letter may arrive concurrently.
        let _telling = self.inner.changing.lock().await;
        let now_s = now_ms() / 1000;
        let name = format!("late/{twin_id}");
        let mut told: BTreeMap<String, u64> = match self.store().document(&name)? {
            Some(value) => serde_json::from_value(value).unwrap_or_default(),
            None => BTreeMap::new(),
        };
        told.retain(|_, at_s| at_s.saturating_add(LIFE_S) > now_s);
        let letter_cid = cid_of(packed.as_bytes()).to_string();
        if told.contains_key(&letter_cid) {
            return Ok(());
        }
        let contacts = self.contacts_of(twin_id)?;
        let sender = letter.from.as_ref();
        let from = sender.map(AnyDid::as_str);
        if let Some(sender) = sender
            && self.blocks(&contacts, sender)?
        {
            return Ok(());
        }
        let known = sender.is_some_and(|sender| self.is_known(&contacts, sender));
        let most = if known { MAX_LATE } else { MAX_LATE / 2 };
        if told.len() >= most || self.is_in_inbox(twin_id, letter)? {
            return Ok(());
        }
        told.insert(letter_cid, now_s);
        let detail = json!({"id": letter.id, "from": from, "thid": letter.thread(),
            "msg_type": letter.type_, "late": true});
        let event =
            event_now(EventType::DidcommReceived, "messaging", detail.clone()).about_twin(twin_id);
        let actor = from.unwrap_or("anonymous");
        let audit = AuditRecord::new(now_text(), actor, "message_received", "late")
            .about(twin_id)
            .with_detail(detail);
        let batch = Batch::new()
            .document(name, json!(told))
            .event(event)
            .audit(audit);
        self.store().write(batch).await?;
        Ok(())
    }

    /// Whether an expired message is in the inbox. Its replay-protection record may be gone by now.
    fn is_in_inbox(&self, twin_id: &str, letter: &Message) -> Result<bool, MailError> {
        let from = letter.from.as_ref().map(AnyDid::as_str);
        let inbox = self.store().inbox(twin_id, false, usize::MAX)?;
        let mut inbox = inbox.iter();
        Ok(inbox.any(|one| one.id == letter.id && one.from.as_deref() == from))
    }
}
