//! Private messages of twins (DIDComm v2.1): written, sealed and handed to the courier on one side,
//! opened, judged and stored on the other.
//!
//! By default a message uses authenticated encryption inside an anonymous layer: only the recipient can read it
//! and tell who wrote it. The user may choose another protection. A message is stored in the outbox before the
//! first attempt, so that a crash loses none, and the recipient acknowledges it only after storing it. It may
//! therefore arrive more than once; the store deduplicates by sender and id. When a message is picked up from a
//! mailbox, its sender gets a receipt.

mod answers;
mod contacts;
mod letters;
mod outbox;
mod parties;
mod receive;
mod replies;
mod results;
mod rotation;
mod throttle;

use std::{sync::PoisonError, time::Duration};

use cid::Cid;
use pagi_api::{
    messages::{Protection, ReceivedMessage, SendMessage, SentMessage},
    now_ms, now_text,
};
use pagi_didcomm::{AnyDid, Attachment, BasicMessage, Content, Headers, Message, Packing, Problem};
use pagi_messages::{
    Did, Event, EventType,
    event::{from_unix_ms, rfc3339},
};
use pagi_policy::{Refusal, Subject, Verdict};
use pagi_store::{AuditRecord, Batch, InboxMessage, OutboxMessage, TwinRecord};
use serde::Serialize;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use self::{outbox::Tried, parties::Address, replies::MAX_WAIT_S};
use crate::{Mail, MailError, ports::Freshness};

pub use self::receive::{Carrier, Taken, recipients};
pub(crate) use self::{letters::shown, rotation::current_did, throttle::Throttle};

/// Longest packed message, bytes.
pub const MAX_PACKED_BYTES: usize = 256 * 1024;
/// Maximum number of messages returned by one inbox query.
pub const MOST_MESSAGES: usize = 1_000;
/// How long a message is valid and retried: thirty days, in seconds.
const LIFE_S: u64 = 30 * 24 * 3600;
/// How long an automatic reply is valid and retried, in seconds. It is of no use later.
const ANSWER_LIFE_S: u64 = 60;
/// Outbox size, in messages and not counting receipts, beyond which only allowed questions get an automatic reply.
/// This keeps strangers from filling the outbox.
const ANSWERED_UP_TO: usize = 100;
/// Time allowed for the first delivery attempt before the outbox retries, in milliseconds.
const FIRST_TRY_MS: u64 = 30_000;
/// Most recipients of one envelope that are looked at.
const MAX_RECIPIENTS: usize = 32;

/// Why an incoming message was rejected. The texts are for strangers: they say what is wrong,
/// but not which check found it.
#[derive(Debug, thiserror::Error)]
pub enum ReceiveError {
    /// It is longer than [`MAX_PACKED_BYTES`].
    #[error("the message is longer than {MAX_PACKED_BYTES} bytes")]
    TooLarge,
    /// It is malformed, or cannot be authenticated.
    #[error("the message cannot be accepted ({0})")]
    Malformed(Problem),
    /// Its sender is a `did:web` whose document cannot be fetched now.
    #[error("the DID document of the sender cannot be fetched; try again later")]
    Unresolved,
    /// It is not addressed to a twin of this node.
    #[error("no twin of this node is meant (`{0}`)")]
    UnknownRecipient(String),
    /// It was already received.
    #[error("the message was received before")]
    Replayed,
    /// Its timestamp is in the future here: the sender's clock or this node's is wrong.
    #[error("the message is from a time still to come here; try again later")]
    Early,
    /// The ethics gate refused it.
    #[error("the message is refused: {0}")]
    Refused(String),
    /// The rate limit for this sender, or for all senders together, is exceeded.
    #[error("too many messages; try again later")]
    TooMany,
    /// The inbox is full of unread messages, or the quota for strangers or the sender's storage budget is used up.
    #[error("the recipient's inbox is full; try again later")]
    Full,
    /// The node itself failed.
    #[error("the message could not be stored")]
    Node(#[source] MailError),
}

impl ReceiveError {
    /// Whether the error is temporary, so that a retry may succeed.
    #[must_use]
    pub const fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::Early | Self::Unresolved | Self::TooMany | Self::Full | Self::Node(_)
        )
    }
}

impl From<MailError> for ReceiveError {
    fn from(error: MailError) -> Self {
        Self::Node(error)
    }
}

impl Mail {
    /// Writes a message as a twin and sends it. It is stored before this returns, and tried again
    /// for thirty days where it cannot be delivered now.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`], [`MailError::Invalid`] and [`MailError::Message`] for what cannot
    /// be sent, [`MailError::Stopped`], [`MailError::Refused`] by the ethics gate,
    /// [`MailError::NotTaken`] if the recipient rejects it permanently.
    pub async fn send_message(
        &self,
        twin_id: &str,
        request: SendMessage,
    ) -> Result<SentMessage, MailError> {
        let twin = self.require(twin_id)?;
        self.require_running(&twin)?;
        let identity = self.inner.keys.twin(twin_id, &twin.did)?;
        let to: AnyDid = request
            .to_did
            .parse()
            .map_err(|error| MailError::Invalid(format!("to_did: {error}")))?;
        // A retired key can no longer decrypt, so use the recipient's current DID.
        let to = self.current_of(&to)?;
        let url = request.to_url.clone().filter(|url| !url.is_empty());
        if let Some(url) = &url {
            self.inner.courier.check(url).map_err(MailError::Refused)?;
        }
        let wait = Duration::from_secs(request.wait_s.unwrap_or(0).min(MAX_WAIT_S));
        let now = now_ms();
        let mut message = compose(&request, identity.did(), &to, now / 1000)?;
        let packing = packing(request.packing.unwrap_or_default());
        if packing == Packing::Anoncrypt {
            if !wait.is_zero() {
                return Err(MailError::Invalid(
                    "wait_s: nobody can answer an anonymous message; leave it out".into(),
                ));
            }
            message.from = None;
        }
        if let Verdict::Refused(refusal) = self
            .inner
            .twins
            .ethics()?
            .judge(Subject::Output(&text_of(&message)))
        {
            let why = refusal.explanation.clone();
            self.refused(&twin, to.as_str(), Direction::Outgoing, refusal)
                .await?;
            return Err(MailError::Refused(why));
        }
        let address = self.address_of(&to, url.is_some(), Freshness::Now).await?;
        let packed = address.seal(&message, packing, &identity)?;
        let outgoing = OutboxMessage {
            to_url: url.or(address.url()),
            next_attempt_ms: now_ms().saturating_add(FIRST_TRY_MS),
            ..queued(&message, twin_id, &address, packed)
        };
        let expires_at_ms = outgoing.expires_at_ms;
        self.writes_to(twin_id, &to).await?;
        let after = self.store().last_event_seq()?;
        let audit = AuditRecord::new(now_text(), twin_id, "message_sent", "allowed")
            .about(to.as_str())
            .with_detail(json!({"id": message.id, "msg_type": message.type_}));
        self.store()
            .write(Batch::new().outgoing(outgoing.clone()).audit(audit))
            .await?;
        let tried = self.attempt(outgoing).await?;
        if !matches!(tried, Tried::Delivered) {
            // Wake the outbox: this retry may be due before those already queued.
            self.inner.outbox.notify_one();
        }
        let (status, reason) = match tried {
            Tried::Delivered => ("delivered", None),
            Tried::Held(by) => ("held", Some(outbox::held(&by))),
            Tried::Waits(why) => ("queued", Some(why)),
            Tried::Refused(why) => return Err(MailError::NotTaken(why)),
        };
        let thid = message.thread().to_owned();
        let reply = if wait.is_zero() {
            None
        } else {
            let asked = (message.id.as_str(), thid.as_str());
            self.reply(twin_id, to.as_str(), asked, after, wait).await?
        };
        Ok(SentMessage {
            thid,
            reply,
            id: message.id,
            from: twin.did,
            to: to.to_string(),
            msg_type: message.type_,
            status: status.into(),
            reason,
            expires_at: rfc3339(from_unix_ms(expires_at_ms)),
            after,
        })
    }

    /// The newest `limit` messages of a twin, oldest first; only the unread ones with `unread`.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`].
    pub fn inbox(
        &self,
        twin_id: &str,
        unread: bool,
        limit: usize,
    ) -> Result<Vec<ReceivedMessage>, MailError> {
        self.require(twin_id)?;
        let messages = self
            .store()
            .inbox(twin_id, unread, limit.min(MOST_MESSAGES))?;
        Ok(messages.into_iter().map(view).collect())
    }

    /// Marks messages of a twin as read; gives how many of them there are.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`].
    pub async fn mark_read(&self, twin_id: &str, seqs: Vec<u64>) -> Result<usize, MailError> {
        self.require(twin_id)?;
        let batch = Batch::new().read_messages(twin_id, seqs);
        Ok(self.store().write(batch).await?.read)
    }

    /// The twin of this node with a DID.
    ///
    /// # Errors
    /// [`MailError::Store`].
    pub fn twin_with(&self, did: &str) -> Result<Option<TwinRecord>, MailError> {
        Ok(self
            .store()
            .list_twins()?
            .into_iter()
            .find(|twin| twin.did == did))
    }

    fn throttle<T>(&self, ask: impl FnOnce(&mut Throttle) -> T) -> T {
        ask(&mut self
            .inner
            .throttle
            .lock()
            .unwrap_or_else(PoisonError::into_inner))
    }

    /// Records a refused message in the audit log and as an event.
    async fn refused(
        &self,
        twin: &TwinRecord,
        other: &str,
        direction: Direction,
        refusal: Refusal,
    ) -> Result<(), MailError> {
        let detail = json!({"stage": "message", "direction": direction, "other": other,
            "rule": refusal.rule, "category": refusal.category,
            "explanation": refusal.explanation});
        let event = event_now(EventType::EthicsRefused, "ethics", detail.clone())
            .about_twin(&twin.twin_id)
            .about("message");
        let audit = AuditRecord::new(now_text(), &twin.twin_id, "ethics_refused", "refused")
            .about("message")
            .with_detail(detail);
        let batch = Batch::new().event(event).audit(audit);
        let batch = match direction {
            Direction::Incoming => batch.by_outsiders(),
            Direction::Outgoing => batch,
        };
        self.store().write(batch).await?;
        Ok(())
    }
}

/// An event with the current time and a fresh id.
fn event_now(kind: EventType, source: &str, payload: Value) -> Event {
    Event::new(
        Uuid::new_v4(),
        from_unix_ms(now_ms()),
        kind,
        source,
        payload,
    )
}

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Direction {
    Incoming,
    Outgoing,
}

/// A sealed message for the outbox, due at once.
fn queued(message: &Message, twin_id: &str, to: &Address, packed: String) -> OutboxMessage {
    let expires_at_ms = message.expires_time.unwrap_or(0).saturating_mul(1000);
    OutboxMessage {
        id: message.id.clone(),
        twin_id: twin_id.to_owned(),
        to: to.did().to_string(),
        to_url: to.url(),
        msg_type: message.type_.clone(),
        packed,
        created_at: now_text(),
        expires_at_ms,
        attempts: 0,
        next_attempt_ms: now_ms(),
        last_error: None,
        held_by: None,
        automatic: false,
    }
}

/// The message that `request` asks for.
fn compose(
    request: &SendMessage,
    from: &Did,
    to: &AnyDid,
    now_s: u64,
) -> Result<Message, MailError> {
    let mut headers = Headers::new(Uuid::new_v4().to_string(), from, to, now_s)
        .expires_at(now_s.saturating_add(LIFE_S));
    headers.thid = request.thid.clone().filter(|thid| !thid.is_empty());
    let msg_type = request.msg_type.as_deref().filter(|kind| !kind.is_empty());
    // A type is a URI (DIDComm v2.1, section 9.1); one word becomes a relative one.
    let msg_type = msg_type.map(|kind| match kind.contains('/') {
        true => kind.to_owned(),
        false => format!("pagi/1.0/{kind}"),
    });
    let mut message = match (msg_type.as_deref(), &request.body) {
        (None, Value::String(text)) => BasicMessage::message(headers, text, None),
        (None, body) => {
            let content = body.get("content").and_then(Value::as_str).ok_or_else(|| {
                MailError::Invalid(
                    "body: without a msg_type it is a text, or {\"content\": \"a text\"}".into(),
                )
            })?;
            BasicMessage::message(headers, content, None)
        }
        (Some(kind), Value::Object(body)) => headers.message(kind, body.clone()),
        (Some(kind), Value::Null) => headers.message(kind, Map::new()),
        (Some(kind), Value::String(text)) => {
            let body = Map::from_iter([("content".to_owned(), json!(text))]);
            headers.message(kind, body)
        }
        (Some(_), _) => return Err(MailError::Invalid("body: it must be an object".into())),
    };
    for text in &request.attachments {
        let cid: Cid = text
            .parse()
            .map_err(|_| MailError::Invalid(format!("attachments: `{text}` is no CID")))?;
        let attachment = Attachment::by_cid(&cid.to_string(), &cid.hash().to_bytes());
        message.attachments.push(attachment);
    }
    // Do not send what the recipient could not parse.
    Content::of(&message)?;
    Ok(message)
}

fn packing(choice: Protection) -> Packing {
    match choice {
        Protection::HiddenAuthcrypt => Packing::HiddenAuthcrypt,
        Protection::Authcrypt => Packing::Authcrypt,
        Protection::Anoncrypt => Packing::Anoncrypt,
        Protection::Signed => Packing::Signed,
        Protection::SignedAnoncrypt => Packing::SignedThenEncrypted,
    }
}

/// What is attached to a message, as JSON.
fn attached(message: &Message) -> Vec<Value> {
    let attached = message.attachments.iter();
    attached
        .filter_map(|one| serde_json::to_value(one).ok())
        .collect()
}

/// Every text in a message's body and attachments, for the ethics gate.
fn text_of(message: &Message) -> String {
    fn walk(value: &Value, out: &mut String) {
        match value {
            Value::String(text) => {
                out.push_str(text);
                out.push('\n');
            }
            Value::Array(items) => items.iter().for_each(|item| walk(item, out)),
            Value::Object(map) => map.values().for_each(|item| walk(item, out)),
            _ => {}
        }
    }
    let mut text = String::new();
    message
        .body
        .values()
        .for_each(|value| walk(value, &mut text));
    // Skip CIDs: they carry no text, and look like secret keys.
    for attachment in &message.attachments {
        for said in attachment.description.iter().chain(&attachment.filename) {
            text.push_str(said);
            text.push('\n');
        }
        attachment
            .data
            .json
            .iter()
            .for_each(|value| walk(value, &mut text));
    }
    text
}

fn view(message: InboxMessage) -> ReceivedMessage {
    ReceivedMessage {
        seq: message.seq,
        id: message.id,
        twin_id: message.twin_id,
        from: message.from,
        thid: message.thid,
        msg_type: message.msg_type,
        body: message.body,
        attachments: message.attachments,
        received_at: message.received_at,
        read: message.read,
    }
}
