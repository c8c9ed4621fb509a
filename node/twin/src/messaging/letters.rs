//! Letters: messages that a mailbox held while the twin was away. Who sent one does not wait for the
//! answer, and is written the receipt that it would have been given; and what came too late is not gone
//! without a word.

use std::collections::BTreeMap;

use pagi_api::{messages::MessageReceipt, now_ms, now_text};
use pagi_didcomm::{AnyDid, Fate, Headers, Message, Receipt};
use pagi_messages::{EventType, Signed, cid_of};
use pagi_store::{AuditRecord, Batch, MessageFate, TwinRecord};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{
    ANSWER_LIFE_S, Address, LIFE_S, ReceiveError,
    receive::{Carrier, open_whenever},
    recipients,
};
use crate::{
    error::TwinError,
    mind::{Mind, event_now},
};

/// What a receipt is sent as. Its body has the `id` of the message and the signed `receipt`.
pub(super) const RECEIPT: &str = "urn:pagi:receipt/1.0/receipt";
/// Receipts under way beyond which no more are written, nor where so much of anything is: the rest of the
/// outbox is the user's. Strangers have a fifth of that.
const MAX_RECEIPTS: usize = 500;
/// How long a stranger's receipt is tried, seconds.
const STRANGERS_RECEIPT_S: u64 = 3_600;
/// Longest reason of another node that is passed on, characters.
const MAX_REASON: usize = 200;
/// Late letters of a twin that are told of in thirty days, lest they fill the event log. Those of
/// strangers have half of that.
const MAX_LATE: usize = 200;

/// What another node says, fit to be shown.
#[must_use]
pub fn shown(reason: &str) -> String {
    let shown = reason.chars().filter(|c| !c.is_control());
    shown.take(MAX_REASON).collect()
}

impl Mind {
    /// Takes a letter in that a mailbox held. Its sender is written what became of it, and one that is
    /// void by now is told of in the event log.
    ///
    /// # Errors
    /// [`ReceiveError`]; of those that pass, the letter is to stay in its box.
    pub async fn take_letter(&self, packed: &str) -> Result<MessageReceipt, ReceiveError> {
        let taken = self.take_message(packed, &Carrier::Own).await;
        let Some(receipt) = taken.receipt else {
            return taken.outcome;
        };
        if let Some((twin, letter)) = self.opened(packed)? {
            // One without a date is not late but malformed.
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

    /// A message for a twin of this node, however old it is.
    fn opened(&self, packed: &str) -> Result<Option<(TwinRecord, Message)>, TwinError> {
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

    /// How many messages are under way that are no receipts, and how many receipts.
    pub(super) fn under_way(&self) -> Result<(usize, usize), TwinError> {
        let all = self.store().outbox()?;
        let receipts = all.iter().filter(|one| one.msg_type == RECEIPT).count();
        Ok((all.len() - receipts, receipts))
    }

    /// Writes the sender of a letter what became of it, once in a while. Nobody is written a receipt for a
    /// receipt.
    async fn send_receipt(
        &self,
        twin: &TwinRecord,
        letter: &Message,
        receipt: Signed<Receipt>,
    ) -> Result<(), TwinError> {
        let Some(sender) = letter.from.as_ref().filter(|_| letter.type_ != RECEIPT) else {
            return Ok(());
        };
        // Other agents do not know these receipts.
        let Some(to) = sender.key() else {
            return Ok(());
        };
        let known = self.is_known(&self.contacts_of(&twin.twin_id)?, sender);
        // The outbox is not for strangers to fill.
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

    /// Settles the message that a receipt is for, as its recipient says. What anybody else says changes
    /// nothing.
    pub(super) async fn heed_receipt(
        &self,
        twin_id: &str,
        body: &Map<String, Value>,
    ) -> Result<(), TwinError> {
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

    /// Tells of a letter that came when it was void, once: it may lie in several boxes.
    async fn came_late(
        &self,
        twin: &TwinRecord,
        letter: &Message,
        packed: &str,
    ) -> Result<(), TwinError> {
        let twin_id = twin.twin_id.as_str();
        // What it says holds as long as its signature does.
        if letter.type_ == RECEIPT {
            return self.heed_receipt(twin_id, &letter.body).await;
        }
        // Nobody misses an answer that was of use for a minute, such as that to a ping.
        let life = letter.expires_time.zip(letter.created_time);
        if life.is_some_and(|(end, start)| end.saturating_sub(start) <= ANSWER_LIFE_S) {
            return Ok(());
        }
        // Held from reading what was told to writing it back: its copies may come at the same time.
        let _telling = self.inner.patching.lock().await;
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

    /// Whether a message is in the inbox that is void by now, and so perhaps no longer remembered.
    fn is_in_inbox(&self, twin_id: &str, letter: &Message) -> Result<bool, TwinError> {
        let from = letter.from.as_ref().map(AnyDid::as_str);
        let inbox = self.store().inbox(twin_id, false, usize::MAX)?;
        let mut inbox = inbox.iter();
        Ok(inbox.any(|one| one.id == letter.id && one.from.as_deref() == from))
    }
}
