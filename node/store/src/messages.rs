//! Private messages: the twins' inboxes, their pending and settled outgoing messages, and the replay cache that
//! keeps a message from being accepted twice.
//!
//! A message is identified by its recipient, sender and id. It stays in the replay cache until it would be
//! refused as expired anyway. Evicting an entry, on expiry or for lack of space, raises a floor: messages that
//! expire at or before the floor are refused. So no message is accepted twice, even after a restart, with the
//! clock set back, or in a flood.

use pagi_messages::cid_of;
use redb::{ReadableTable, ReadableTableMetadata, WriteTransaction};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    apply::last_of_twin,
    error::StoreError,
    model::StoreLimits,
    store::Store,
    tables::{
        INBOX, INBOX_ENDS, INBOX_FLOOR, INBOX_SEEN, INBOX_STRANGERS, NODE, OUTBOX, OUTBOX_SETTLED,
    },
};

/// The value that marks a stranger's message as read.
const READ: &[u8] = &[1];
/// Maximum number of expired replay cache entries that one write evicts, so that no write takes long.
const FORGOTTEN_AT_ONCE: usize = 256;
/// Maximum number of settled messages kept per twin.
const MAX_SETTLED: u64 = 1_000;

/// A message a twin received.
#[derive(Clone, Debug, PartialEq)]
pub struct InboxMessage {
    /// Its sequence number in the twin's inbox, assigned by the store: from 1, increasing, never reused.
    pub seq: u64,
    /// Its id, unique among its sender's messages to the twin.
    pub id: String,
    /// Whose inbox.
    pub twin_id: String,
    /// The DID that was proven to have sent it; `None` for an anonymous message.
    pub from: Option<String>,
    /// The thread it belongs to.
    pub thid: String,
    /// The message type URI.
    pub msg_type: String,
    /// The content, a JSON object.
    pub body: Value,
    /// The attachments, as they appear in the message.
    pub attachments: Vec<Value>,
    /// When it arrived, RFC 3339.
    pub received_at: String,
    /// Whether it was marked as read.
    pub read: bool,
}

impl InboxMessage {
    /// The message's key in the replay cache.
    fn identity(&self) -> String {
        identity(&self.twin_id, self.from.as_deref(), &self.id)
    }
}

fn identity(twin_id: &str, from: Option<&str>, id: &str) -> String {
    format!("{twin_id}/{}/{id}", from.unwrap_or("-"))
}

/// An outgoing message that awaits delivery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboxMessage {
    /// Its id.
    pub id: String,
    /// The sending twin.
    pub twin_id: String,
    /// The recipient's DID.
    pub to: String,
    /// Where to post it, if not to the node of the recipient.
    pub to_url: Option<String>,
    /// The message type URI.
    pub msg_type: String,
    /// The packed message.
    pub packed: String,
    /// When it was written, RFC 3339.
    pub created_at: String,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_at_ms: u64,
    /// The number of delivery attempts so far.
    pub attempts: u32,
    /// The earliest time of the next attempt, in milliseconds since the Unix epoch.
    pub next_attempt_ms: u64,
    /// Why the last attempt failed.
    pub last_error: Option<String>,
    /// The mailbox that holds a copy for the recipient.
    #[serde(default)]
    pub held_by: Option<String>,
    /// Whether the twin sent it automatically, as with a reply. The outcome of such a message is not recorded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub automatic: bool,
}

impl OutboxMessage {
    pub(crate) fn key(&self) -> String {
        outbox_key(&self.twin_id, &self.id)
    }
}

fn outbox_key(twin_id: &str, id: &str) -> String {
    format!("{twin_id}/{id}")
}

/// The outcome of an outgoing message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MessageFate {
    /// The recipient has it.
    Delivered,
    /// The recipient refused it.
    Refused,
    /// It expired undelivered.
    Expired,
}

/// An outgoing message that is no longer pending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettledMessage {
    /// Its id.
    pub id: String,
    /// The recipient's DID.
    pub to: String,
    /// The message type URI.
    pub msg_type: String,
    /// The CID of the packed message, which the recipient's receipt refers to.
    pub packed: String,
    /// When it was written, RFC 3339.
    pub created_at: String,
    /// The outcome.
    pub fate: MessageFate,
    /// The reason, if it was not delivered.
    pub reason: Option<String>,
}

/// A received message without the fields in its key.
#[derive(Debug, Serialize, Deserialize)]
struct StoredMessage {
    id: String,
    from: Option<String>,
    thid: String,
    msg_type: String,
    body: Value,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<Value>,
    received_at: String,
    read: bool,
}

/// The stored form of `message`.
pub(crate) fn encode(message: &InboxMessage) -> Result<Vec<u8>, StoreError> {
    INBOX.json(&StoredMessage {
        id: message.id.clone(),
        from: message.from.clone(),
        thid: message.thid.clone(),
        msg_type: message.msg_type.clone(),
        body: message.body.clone(),
        attachments: message.attachments.clone(),
        received_at: message.received_at.clone(),
        read: message.read,
    })
}

fn decode(twin_id: &str, seq: u64, bytes: &[u8]) -> Result<InboxMessage, StoreError> {
    let stored: StoredMessage = INBOX.read_json(format_args!("{twin_id}/{seq}"), bytes)?;
    Ok(InboxMessage {
        seq,
        id: stored.id,
        twin_id: twin_id.to_owned(),
        from: stored.from,
        thid: stored.thid,
        msg_type: stored.msg_type,
        body: stored.body,
        attachments: stored.attachments,
        received_at: stored.received_at,
        read: stored.read,
    })
}

/// Adds a message to the replay cache; fails if it is a duplicate or too old to tell. `until_s` is when it
/// expires and `now_s` is the current time, both in seconds since 1970. Once the cache is half full, strangers'
/// messages are refused: they could otherwise evict every entry, raising the floor until all senders are
/// refused.
pub(crate) fn note(
    txn: &WriteTransaction,
    message: &InboxMessage,
    stranger: bool,
    (until_s, now_s): (u64, u64),
    limits: StoreLimits,
) -> Result<(), StoreError> {
    let identity = message.identity();
    let mut floor = floor(txn)?;
    {
        let mut seen = txn.open_table(INBOX_SEEN.definition())?;
        let mut ends = txn.open_table(INBOX_ENDS.definition())?;
        for _ in 0..FORGOTTEN_AT_ONCE {
            let soonest = ends
                .first()?
                .map(|(key, _)| (key.value().0, key.value().1.to_owned()));
            let Some((end, known)) = soonest.filter(|(end, _)| *end <= now_s) else {
                break;
            };
            ends.remove((end, known.as_str()))?;
            seen.remove(known.as_str())?;
            floor = floor.max(end);
        }
        if seen.get(identity.as_str())?.is_some() {
            return Err(INBOX.duplicate(identity));
        }
        if until_s <= floor {
            return Err(INBOX.stale(identity));
        }
        let most = limits.max_messages_remembered.div_ceil(2).max(1);
        if stranger && seen.len()? >= most {
            return Err(StoreError::Full {
                table: INBOX.name,
                limit: most,
            });
        }
        seen.insert(identity.as_str(), INBOX_SEEN.json(&until_s)?.as_slice())?;
        ends.insert((until_s, identity.as_str()), [].as_slice())?;
    }
    set_floor(txn, floor)
}

/// Makes room for one more message in a twin's inbox by evicting the oldest read message.
pub(crate) fn make_room(
    txn: &WriteTransaction,
    twin_id: &str,
    stranger: bool,
    limits: StoreLimits,
) -> Result<(), StoreError> {
    let all = (twin_id, 0)..=(twin_id, u64::MAX);
    let mut inbox = txn.open_table(INBOX.definition())?;
    let mut strangers = txn.open_table(INBOX_STRANGERS.definition())?;
    // The newest message always stays: the next sequence number is derived from it.
    let newest = last_of_twin(&inbox, twin_id)?.unwrap_or(0);
    let full = |limit| StoreError::Full {
        table: INBOX.name,
        limit,
    };
    let most = limits.max_messages_of_strangers.max(1);
    if stranger && count(strangers.range(all.clone())?)? >= most {
        let mut read = None;
        for row in strangers.range(all.clone())? {
            let (key, mark) = row?;
            if !mark.value().is_empty() && key.value().1 != newest {
                read = Some(key.value().1);
                break;
            }
        }
        let seq = read.ok_or_else(|| full(most))?;
        strangers.remove((twin_id, seq))?;
        inbox.remove((twin_id, seq))?;
    }
    let most = limits.max_messages_per_twin.max(1);
    if count(inbox.range(all.clone())?)? >= most {
        let mut read = None;
        for row in inbox.range(all)? {
            let (key, bytes) = row?;
            let seq = key.value().1;
            if seq != newest && decode(twin_id, seq, bytes.value())?.read {
                read = Some(seq);
                break;
            }
        }
        let seq = read.ok_or_else(|| full(most))?;
        strangers.remove((twin_id, seq))?;
        inbox.remove((twin_id, seq))?;
    }
    Ok(())
}

fn count<T>(rows: impl Iterator<Item = Result<T, redb::StorageError>>) -> Result<u64, StoreError> {
    let mut count = 0;
    for row in rows {
        row?;
        count += 1;
    }
    Ok(count)
}

/// Stores a message in an inbox that has room for it.
pub(crate) fn receive(
    txn: &WriteTransaction,
    message: &InboxMessage,
    stranger: bool,
    bytes: &[u8],
) -> Result<InboxMessage, StoreError> {
    let mut inbox = txn.open_table(INBOX.definition())?;
    let twin_id = message.twin_id.as_str();
    let seq = last_of_twin(&inbox, twin_id)?
        .unwrap_or(0)
        .checked_add(1)
        .ok_or_else(|| INBOX.corrupt(twin_id, "no numbers are left"))?;
    inbox.insert((twin_id, seq), bytes)?;
    if stranger {
        let mark = if message.read { READ } else { &[] };
        txn.open_table(INBOX_STRANGERS.definition())?
            .insert((twin_id, seq), mark)?;
    }
    Ok(InboxMessage {
        seq,
        ..message.clone()
    })
}

/// Marks messages as read, skipping missing ones. Returns how many were found.
pub(crate) fn mark_read(
    txn: &WriteTransaction,
    twin_id: &str,
    seqs: &[u64],
) -> Result<usize, StoreError> {
    let mut inbox = txn.open_table(INBOX.definition())?;
    let mut strangers = txn.open_table(INBOX_STRANGERS.definition())?;
    let mut marked = 0;
    for &seq in seqs {
        let stored = match inbox.get((twin_id, seq))? {
            Some(bytes) => decode(twin_id, seq, bytes.value())?,
            None => continue,
        };
        marked += 1;
        if !stored.read {
            let bytes = encode(&InboxMessage {
                read: true,
                ..stored
            })?;
            inbox.insert((twin_id, seq), bytes.as_slice())?;
            if strangers.get((twin_id, seq))?.is_some() {
                strangers.insert((twin_id, seq), READ)?;
            }
        }
    }
    Ok(marked)
}

/// Puts a message into the outbox, if there is room or the outbox already holds it.
pub(crate) fn put_outgoing(
    txn: &WriteTransaction,
    key: &str,
    bytes: &[u8],
    limits: StoreLimits,
) -> Result<(), StoreError> {
    let mut outbox = txn.open_table(OUTBOX.definition())?;
    let full = outbox.len()? >= limits.max_outbox.max(1);
    if full && outbox.get(key)?.is_none() {
        return Err(StoreError::Full {
            table: OUTBOX.name,
            limit: limits.max_outbox.max(1),
        });
    }
    outbox.insert(key, bytes)?;
    Ok(())
}

/// Updates an outbox message after a delivery attempt, unless it was settled or retried meanwhile.
pub(crate) fn put_tried(
    txn: &WriteTransaction,
    key: &str,
    attempts: u32,
    bytes: &[u8],
) -> Result<(), StoreError> {
    let mut outbox = txn.open_table(OUTBOX.definition())?;
    let known: OutboxMessage = match outbox.get(key)? {
        Some(known) => OUTBOX.read_json(key, known.value())?,
        None => return Ok(()),
    };
    if known.attempts < attempts {
        outbox.insert(key, bytes)?;
    }
    Ok(())
}

/// Removes a message from the outbox and records its outcome. A message not in the outbox is already settled:
/// then the only possible change is from expired to delivered.
pub(crate) fn settle(
    txn: &WriteTransaction,
    twin_id: &str,
    id: &str,
    fate: MessageFate,
    reason: Option<&str>,
) -> Result<(), StoreError> {
    let key = outbox_key(twin_id, id);
    let under_way: Option<OutboxMessage> = txn
        .open_table(OUTBOX.definition())?
        .remove(key.as_str())?
        .map(|message| OUTBOX.read_json(&key, message.value()))
        .transpose()?;
    let mut settled = txn.open_table(OUTBOX_SETTLED.definition())?;
    let (seq, message) = match under_way {
        Some(message) if message.automatic => return Ok(()),
        Some(message) => {
            let seq = last_of_twin(&settled, twin_id)?
                .unwrap_or(0)
                .checked_add(1)
                .ok_or_else(|| OUTBOX_SETTLED.corrupt(twin_id, "no numbers are left"))?;
            // Sequence numbers have no gaps, so each insert evicts one old record.
            settled.remove((twin_id, seq.saturating_sub(MAX_SETTLED)))?;
            let message = SettledMessage {
                id: message.id,
                to: message.to,
                msg_type: message.msg_type,
                packed: cid_of(message.packed.as_bytes()).to_string(),
                created_at: message.created_at,
                fate,
                reason: reason.map(str::to_owned),
            };
            (seq, message)
        }
        None if fate == MessageFate::Delivered => {
            let mut all = settled_of(&settled, twin_id)?.into_iter();
            let expired =
                |(_, one): &(u64, SettledMessage)| one.id == id && one.fate == MessageFate::Expired;
            let Some((seq, mut message)) = all.find(expired) else {
                return Ok(());
            };
            (message.fate, message.reason) = (fate, None);
            (seq, message)
        }
        None => return Ok(()),
    };
    settled.insert((twin_id, seq), OUTBOX_SETTLED.json(&message)?.as_slice())?;
    Ok(())
}

/// The settled messages of a twin with their sequence numbers.
fn settled_of(
    table: &impl ReadableTable<(&'static str, u64), &'static [u8]>,
    twin_id: &str,
) -> Result<Vec<(u64, SettledMessage)>, StoreError> {
    let rows = table.range((twin_id, 0)..=(twin_id, u64::MAX))?;
    rows.map(|row| {
        let (key, bytes) = row?;
        let seq = key.value().1;
        let message = OUTBOX_SETTLED.read_json(format_args!("{twin_id}/{seq}"), bytes.value())?;
        Ok((seq, message))
    })
    .collect()
}

/// Trims the replay cache to `max` entries, evicting those that expire soonest.
pub(crate) fn trim_seen(txn: &WriteTransaction, max: u64) -> Result<(), StoreError> {
    let mut floor = floor(txn)?;
    {
        let mut seen = txn.open_table(INBOX_SEEN.definition())?;
        let mut ends = txn.open_table(INBOX_ENDS.definition())?;
        for _ in max.max(1)..ends.len()? {
            let Some((end, known)) = ends
                .first()?
                .map(|(key, _)| (key.value().0, key.value().1.to_owned()))
            else {
                break;
            };
            ends.remove((end, known.as_str()))?;
            seen.remove(known.as_str())?;
            floor = floor.max(end);
        }
    }
    set_floor(txn, floor)
}

/// The expiry time up to which messages may have been evicted from the replay cache.
fn floor(txn: &WriteTransaction) -> Result<u64, StoreError> {
    let node = txn.open_table(NODE.definition())?;
    let floor = match node.get(INBOX_FLOOR)? {
        Some(bytes) => NODE.read_json(INBOX_FLOOR, bytes.value())?,
        None => 0,
    };
    Ok(floor)
}

fn set_floor(txn: &WriteTransaction, wanted: u64) -> Result<(), StoreError> {
    if wanted > floor(txn)? {
        let bytes = NODE.json(&wanted)?;
        txn.open_table(NODE.definition())?
            .insert(INBOX_FLOOR, bytes.as_slice())?;
    }
    Ok(())
}

/// Message reads. They return the same errors as the store's other reads.
impl Store {
    /// The newest `limit` messages a twin received, oldest first; only those not marked as read with
    /// `unread`.
    ///
    /// # Errors
    /// Those of every read.
    pub fn inbox(
        &self,
        twin_id: &str,
        unread: bool,
        limit: usize,
    ) -> Result<Vec<InboxMessage>, StoreError> {
        let table = self.begin_read()?.open_table(INBOX.definition())?;
        let mut found = Vec::new();
        let rows = ReadableTable::range(&table, (twin_id, 0)..=(twin_id, u64::MAX))?;
        for row in rows.rev() {
            if found.len() == limit {
                break;
            }
            let (key, bytes) = row?;
            let message = decode(twin_id, key.value().1, bytes.value())?;
            if !(unread && message.read) {
                found.push(message);
            }
        }
        found.reverse();
        Ok(found)
    }

    /// Whether a twin is known to have received the message `id` from `from` (`None`: anonymous). A message is
    /// remembered at least until it expires, unless the replay cache overflows.
    ///
    /// # Errors
    /// Those of every read.
    pub fn has_received(
        &self,
        twin_id: &str,
        from: Option<&str>,
        id: &str,
    ) -> Result<bool, StoreError> {
        let seen = self.begin_read()?.open_table(INBOX_SEEN.definition())?;
        Ok(seen.get(identity(twin_id, from, id).as_str())?.is_some())
    }

    /// All pending outgoing messages, ordered by the time of their next attempt.
    ///
    /// # Errors
    /// Those of every read.
    pub fn outbox(&self) -> Result<Vec<OutboxMessage>, StoreError> {
        let table = self.begin_read()?.open_table(OUTBOX.definition())?;
        let mut messages = table
            .iter()?
            .map(|row| {
                let (key, bytes) = row?;
                OUTBOX.read_json(key.value(), bytes.value())
            })
            .collect::<Result<Vec<OutboxMessage>, StoreError>>()?;
        messages.sort_by(|a, b| (a.next_attempt_ms, &a.id).cmp(&(b.next_attempt_ms, &b.id)));
        Ok(messages)
    }

    /// The outcomes of a twin's newest 1,000 settled messages, in the order in which they were settled.
    ///
    /// # Errors
    /// Those of every read.
    pub fn settled(&self, twin_id: &str) -> Result<Vec<SettledMessage>, StoreError> {
        let table = self.begin_read()?.open_table(OUTBOX_SETTLED.definition())?;
        let settled = settled_of(&table, twin_id)?.into_iter();
        Ok(settled.map(|(_, message)| message).collect())
    }

    /// The number of pending outgoing messages.
    ///
    /// # Errors
    /// Those of every read.
    pub fn outbox_len(&self) -> Result<usize, StoreError> {
        let table = self.begin_read()?.open_table(OUTBOX.definition())?;
        Ok(usize::try_from(table.len()?).unwrap_or(usize::MAX))
    }
}
