//! Incoming messages: a packed message is opened, checked and stored.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use pagi_api::{
    budget::{Kind, Party},
    messages::{Contacts, MessageReceipt},
    now_ms, now_text,
};
use pagi_didcomm::{
    AnyDid, Content, DidcommError, Fate, Limits, Message, Receipt, Unpacked, unpack,
};
use pagi_messages::{Did, EventType, Signed, SigningIdentity};
use pagi_policy::{Subject, Verdict};
use pagi_store::{AuditRecord, Batch, InboxMessage, StoreError, TwinRecord};
use serde_json::{Map, Value, json};

use super::{
    Direction, MAX_PACKED_BYTES, MAX_RECIPIENTS, ReceiveError, answers::Asked, attached, event_now,
    letters::RECEIPT, text_of,
};
use crate::{Mail, MailError};

/// The minimum reputation at which a sender no longer counts as a stranger.
const BELIEVED: f64 = 0.1;
/// Texts longer than this many bytes are judged on a blocking thread, so that they do not stall the async runtime.
const LONG_TEXT: usize = 16 * 1024;

/// The outcome of receiving a message. It has a signed receipt if the recipient is on this node and the outcome is
/// final.
pub struct Taken {
    /// Whether the message was accepted.
    pub outcome: Result<MessageReceipt, ReceiveError>,
    /// The recipient's receipt.
    pub receipt: Option<Signed<Receipt>>,
}

/// Who delivered a packed message. This says nothing about who wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Carrier {
    /// This node itself: from one of its twins, or out of a mailbox.
    Own,
    /// Another node.
    Node(Did),
    /// Somebody who posted it to the control API.
    Http,
}

impl Carrier {
    /// The key of the carrier's rate-limit bucket.
    fn name(&self) -> Option<&str> {
        match self {
            Self::Own => None,
            Self::Node(did) => Some(did.as_str()),
            Self::Http => Some("http"),
        }
    }
}

impl Mail {
    /// Receives a packed message for the twin of this node that it is addressed to. On success the message is
    /// stored durably and exactly once.
    ///
    /// # Errors
    /// [`ReceiveError`].
    pub async fn receive_message(&self, packed: &str) -> Result<MessageReceipt, ReceiveError> {
        self.take_message(packed, &Carrier::Own).await.outcome
    }

    /// Like [`Mail::receive_message`], for a message delivered by `carrier`. Also returns the recipient's receipt.
    pub async fn take_message(&self, packed: &str, carrier: &Carrier) -> Taken {
        let mut keys = Vec::new();
        let carrier = carrier.name();
        let mut outcome = match self.throttle(|throttle| throttle.admit_any(carrier, now_ms())) {
            true => self.receive(packed, carrier, &mut keys).await,
            false => Err(ReceiveError::TooMany),
        };
        if let (Some(carrier), Err(ReceiveError::Malformed(_))) = (carrier, &outcome) {
            self.throttle(|throttle| throttle.unreadable(carrier));
        }
        let fate = match &outcome {
            Ok(_) | Err(ReceiveError::Replayed) => Some(Fate::Stored),
            Err(error) if error.is_passing() => None,
            Err(error) => Some(Fate::Refused {
                reason: error.to_string(),
            }),
        };
        let receipt = match (fate, keys.first()) {
            (Some(fate), Some(key)) => Receipt::give(key, packed, fate).ok(),
            _ => None,
        };
        if let (Ok(taken), Some(receipt)) = (&mut outcome, &receipt) {
            taken.proof = serde_json::to_value(receipt).unwrap_or_default();
        }
        Taken { outcome, receipt }
    }

    async fn receive(
        &self,
        packed: &str,
        carrier: Option<&str>,
        keys: &mut Vec<SigningIdentity>,
    ) -> Result<MessageReceipt, ReceiveError> {
        let now = now_ms();
        if packed.len() > MAX_PACKED_BYTES {
            return Err(ReceiveError::TooLarge);
        }
        let recipients = recipients(packed)?;
        let named = recipients.first().map_or("", String::as_str);
        let mut refused = ReceiveError::UnknownRecipient(named.chars().take(100).collect());
        let mut receipt = None;
        let twins = self.store().list_twins().map_err(MailError::from)?;
        for to in recipients {
            let Some((twin, identity)) = self.addressee(&twins, &to)? else {
                continue;
            };
            let taken = self.take_in(&twin, &identity, packed, carrier, now).await;
            match taken {
                Ok(taken) if receipt.is_none() => {
                    receipt = Some(taken);
                    keys.insert(0, identity);
                }
                Ok(_) => {}
                Err(error) => {
                    refused = error;
                    keys.push(identity);
                }
            }
        }
        receipt.ok_or(refused)
    }

    async fn take_in(
        &self,
        twin: &TwinRecord,
        identity: &SigningIdentity,
        packed: &str,
        carrier: Option<&str>,
        now_ms: u64,
    ) -> Result<MessageReceipt, ReceiveError> {
        let now_s = now_ms / 1000;
        let twin_id = twin.twin_id.as_str();
        let limits = Limits {
            max_bytes: MAX_PACKED_BYTES,
            ..Limits::default()
        };
        let (content, unpacked) = self
            .read_message(twin_id, identity, packed, now_s, &limits)
            .await?;
        // DIDComm allows messages without a timestamp. Those count as created on arrival.
        let until_s = unpacked
            .valid_until_s
            .unwrap_or_else(|| now_s.saturating_add(limits.max_age_s));
        let sender = unpacked.message.from.as_ref();
        let from = sender.map(AnyDid::as_str);
        if self.has_received(twin_id, &unpacked.message)? {
            return Err(ReceiveError::Replayed);
        }
        let contacts = self.contacts_of(twin_id)?;
        if let Some(sender) = sender
            && self.blocks(&contacts, sender)?
        {
            return Err(ReceiveError::Refused(
                "the recipient takes no messages of this sender".to_owned(),
            ));
        }
        let known = sender.is_some_and(|sender| self.is_known(&contacts, sender));
        if !self.throttle(|throttle| throttle.admit(from, known, now_ms)) {
            return Err(ReceiveError::TooMany);
        }
        let taken = MessageReceipt {
            status: "received".into(),
            id: unpacked.message.id.clone(),
            to: identity.did().to_string(),
            proof: Value::Null,
        };
        if unpacked.message.type_ == RECEIPT {
            self.heed_receipt(twin_id, &unpacked.message.body).await?;
            return Ok(taken);
        }
        self.screen_incoming(twin, &unpacked.message).await?;
        let address = match sender {
            Some(sender) => self.answer_address(sender, known).await,
            None => None,
        };
        let asked = Asked {
            sender: address,
            twin,
            identity,
            message: &unpacked.message,
            allowed: from.is_some_and(|from| contacts.research.iter().any(|one| one == from)),
            now_ms,
        };
        let answer = self.answer(&asked, &content)?;
        let times = (until_s, now_s);
        let mut batch = received(twin_id, &unpacked, times, answer.settled, known);
        let answers = answer.outgoing.is_some();
        if let Some(outgoing) = answer.outgoing {
            batch = batch.outgoing(outgoing);
        }
        let party = payer_of(from, known, carrier);
        let stored = self
            .store_received(batch, &party, from, known, now_ms)
            .await?;
        if answers {
            self.inner.outbox.notify_one();
        }
        if answer.research {
            let start = async { stored.into_iter().for_each(|it| self.start_research(it)) };
            self.store().budgets().payer(party).run(start).await;
        }
        Ok(taken)
    }

    /// Fails, and leaves a record, where the ethics gate refuses what a message says.
    async fn screen_incoming(
        &self,
        twin: &TwinRecord,
        message: &Message,
    ) -> Result<(), ReceiveError> {
        let Verdict::Refused(refusal) = self.judge_text(text_of(message)).await? else {
            return Ok(());
        };
        let from = message.from.as_ref().map_or("anonymous", AnyDid::as_str);
        let response = refusal.response.clone();
        self.refused(twin, from, Direction::Incoming, refusal)
            .await?;
        Err(ReceiveError::Refused(response))
    }

    /// Writes a received message; a stranger's counts against the quota only if it is stored.
    async fn store_received(
        &self,
        batch: Batch,
        party: &Party,
        from: Option<&str>,
        known: bool,
        now_ms: u64,
    ) -> Result<Vec<InboxMessage>, ReceiveError> {
        if !known && !self.throttle(|throttle| throttle.admit_new(from, now_ms)) {
            return Err(ReceiveError::Full);
        }
        let written = self.store().write_for(party, batch).await;
        if !known && written.is_err() {
            self.throttle(|throttle| throttle.not_stored(from));
        }
        match written {
            Ok(outcome) => Ok(outcome.messages),
            Err(StoreError::Duplicate { .. }) => Err(ReceiveError::Replayed),
            Err(StoreError::Stale { .. }) => Err(ReceiveError::Malformed("e.m.req.time".into())),
            Err(StoreError::Full { table: "inbox", .. } | StoreError::NoBudget(_)) => {
                Err(ReceiveError::Full)
            }
            Err(StoreError::Invalid { .. }) => Err(ReceiveError::Malformed("e.m.msg".into())),
            Err(error) => Err(MailError::from(error).into()),
        }
    }

    /// Opens an envelope for a twin, and parses the message according to its protocol.
    async fn read_message(
        &self,
        twin_id: &str,
        identity: &SigningIdentity,
        packed: &str,
        now_s: u64,
        limits: &Limits,
    ) -> Result<(Content, Unpacked), ReceiveError> {
        let opened = self
            .open_envelope(twin_id, identity, packed, now_s, limits)
            .await?;
        match opened.and_then(|unpacked| Ok((Content::of(&unpacked.message)?, unpacked))) {
            Ok(opened) => Ok(opened),
            Err(DidcommError::Expired { .. } | DidcommError::TooOld { .. })
                if self.came_in_time(twin_id, identity, packed)? =>
            {
                Err(ReceiveError::Replayed)
            }
            Err(error) => {
                tracing::debug!(twin_id, %error, "a message was not accepted");
                Err(match error {
                    DidcommError::FromTheFuture { .. } => ReceiveError::Early,
                    error => ReceiveError::Malformed(error.problem()),
                })
            }
        }
    }

    /// Whether an expired message was already received before it expired.
    fn came_in_time(
        &self,
        twin_id: &str,
        identity: &SigningIdentity,
        packed: &str,
    ) -> Result<bool, MailError> {
        match open_whenever(packed, identity) {
            Some(message) => self.has_received(twin_id, &message),
            None => Ok(false),
        }
    }

    fn has_received(&self, twin_id: &str, message: &Message) -> Result<bool, MailError> {
        let from = message.from.as_ref().map(AnyDid::as_str);
        Ok(self.store().has_received(twin_id, from, &message.id)?)
    }

    /// Whether `sender` is known: the twin wrote to it or allows its research questions, or its reputation is high
    /// enough.
    pub(super) fn is_known(&self, contacts: &Contacts, sender: &AnyDid) -> bool {
        let mut listed = contacts.known.iter().chain(&contacts.research);
        let believed = || {
            let reputation = self.inner.reputation.get();
            let twin = reputation.zip(sender.key());
            twin.is_some_and(|(reputation, twin)| reputation.of(&twin) >= BELIEVED)
        };
        listed.any(|one| one == sender.as_str()) || believed()
    }

    async fn judge_text(&self, text: String) -> Result<Verdict, ReceiveError> {
        let gate = self.inner.twins.ethics()?;
        if text.len() <= LONG_TEXT {
            return Ok(gate.judge(Subject::Text(&text)));
        }
        let judged = tokio::task::spawn_blocking(move || gate.judge(Subject::Text(&text))).await;
        // This only fails when the node shuts down.
        judged.map_err(|_| ReceiveError::TooMany)
    }
}

/// Whose storage budget a message counts against. A stranger's key costs nothing, so its carrier pays.
fn payer_of(from: Option<&str>, known: bool, carrier: Option<&str>) -> Party {
    let from = from.unwrap_or("anonymous");
    match known {
        true => Kind::Contact.named(from),
        false => Kind::Peer.named(format_args!("{:.128}", carrier.unwrap_or(from))),
    }
}

/// Opens a message, however old it is; `None` where it cannot be read.
pub(super) fn open_whenever(packed: &str, identity: &SigningIdentity) -> Option<Message> {
    let whenever = Limits {
        max_bytes: MAX_PACKED_BYTES,
        max_age_s: u64::MAX,
        max_skew_s: u64::MAX,
    };
    match unpack(packed, identity, 0, &whenever) {
        Ok(opened) => Some(opened.message),
        Err(error) => {
            tracing::debug!(%error, "an old message cannot be read");
            None
        }
    }
}

/// The writes for a received message: the inbox entry, the event and the audit record. Only the inbox gets the
/// content. `until_s` is when the message becomes too old to accept. Strangers' messages that the node handles
/// automatically get no event or audit record, as they could flood the logs.
fn received(
    twin_id: &str,
    unpacked: &Unpacked,
    (until_s, now_s): (u64, u64),
    read: bool,
    known: bool,
) -> Batch {
    let message = &unpacked.message;
    let from = message.from.as_ref().map(ToString::to_string);
    let detail = json!({"id": message.id, "from": from, "thid": message.thread(),
        "pthid": message.pthid, "msg_type": message.type_, "encrypted": unpacked.encrypted,
        "signed": unpacked.signed_by.is_some()});
    let event =
        event_now(EventType::DidcommReceived, "messaging", detail.clone()).about_twin(twin_id);
    let audit = AuditRecord::new(
        now_text(),
        from.as_deref().unwrap_or("anonymous"),
        "message_received",
        "allowed",
    )
    .about(twin_id)
    .with_detail(detail);
    let message = InboxMessage {
        seq: 0,
        id: message.id.clone(),
        twin_id: twin_id.to_owned(),
        from,
        thid: message.thread().to_owned(),
        msg_type: message.type_.clone(),
        body: Value::Object(message.body.clone()),
        attachments: attached(message),
        received_at: now_text(),
        read,
    };
    let batch = Batch::new();
    let batch = if known {
        batch.receive(message, until_s, now_s)
    } else {
        batch.receive_of_stranger(message, until_s, now_s)
    };
    if read && !known {
        return batch;
    }
    batch.event(event).audit(audit)
}

/// The recipient DIDs named on a packed message's envelope. They are unverified, but show which key to try.
///
/// # Errors
/// [`ReceiveError::Malformed`] if the message is neither encrypted nor signed.
pub fn recipients(packed: &str) -> Result<Vec<String>, ReceiveError> {
    let malformed = || ReceiveError::Malformed("e.m.msg".into());
    let outside: Map<String, Value> = serde_json::from_str(packed).map_err(|_| malformed())?;
    let mut found: Vec<String> = Vec::new();
    let mut add = |did: &str| {
        if found.len() < MAX_RECIPIENTS && !found.iter().any(|known| known == did) {
            found.push(did.to_owned());
        }
    };
    if let Some(list) = outside.get("recipients").and_then(Value::as_array) {
        let kids = list.iter().filter_map(|one| one["header"]["kid"].as_str());
        kids.filter_map(|kid| kid.split('#').next())
            .for_each(&mut add);
    } else if let Some(payload) = outside.get("payload").and_then(Value::as_str) {
        let bytes = URL_SAFE_NO_PAD.decode(payload).map_err(|_| malformed())?;
        let inside: Value = serde_json::from_slice(&bytes).map_err(|_| malformed())?;
        let to = inside["to"].as_array().into_iter().flatten();
        to.filter_map(Value::as_str).for_each(&mut add);
    } else {
        return Err(ReceiveError::Malformed(DidcommError::Unprotected.problem()));
    }
    Ok(found)
}
