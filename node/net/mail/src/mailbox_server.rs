//! The server side of mailboxes: keeps letters for twins that are offline.
//!
//! [`pagi_mailbox::Mailroom`] makes the decisions; this module stores them before it answers. Letters are
//! encrypted for their owners, so the node knows only the owner and the length. A node that no longer offers
//! mailboxes accepts nothing new, but still delivers the letters it has.

use std::time::Duration;

use pagi_api::{budget::Kind, now_ms};
use pagi_didcomm::{
    AnyDid, Content, Fate, Forward, Headers, Limits, Packing, Pickup, Receipt, Unpacked, pack,
    protocols::pickup::{Letter as SealedLetter, Status},
    unpack,
};
use pagi_mailbox::{Change, Lease, Letter, Mailroom, Quota};
use pagi_messages::{Did, Signed, SigningIdentity, cid_of};
use pagi_store::{Batch, Store, StoreError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use uuid::Uuid;

use crate::messaging::recipients;

/// Longest message to a keeper, bytes: a letter in an envelope of its own.
pub const MAX_TO_KEEPER: usize = 512 * 1024;
/// Most bytes of letters in one delivery.
const MAX_DELIVERY: usize = 256 * 1024;
/// Most letters in one delivery.
const MAX_LETTERS: usize = 50;
/// Interval between sweeps of expired letters and boxes.
const SWEEP_PERIOD: Duration = Duration::from_secs(600);
/// The prefixes of the documents that hold boxes and letters.
const BOXES: &str = "mail/box/";
const LETTERS: &str = "mail/letter/";

/// A letter as it is stored.
#[derive(Serialize, Deserialize)]
struct Stored {
    letter: Letter,
    packed: String,
}

/// A box as it is stored.
#[derive(Serialize, Deserialize)]
struct Leased {
    lease: Signed<Lease>,
    /// The node that brought the lease.
    by: Did,
}

/// Reads a stored box. Earlier versions kept the lease alone.
fn leased(value: Value) -> Result<Leased, serde_json::Error> {
    if value.get("lease").is_some() {
        return serde_json::from_value(value);
    }
    let lease: Signed<Lease> = serde_json::from_value(value)?;
    let by = lease.author.clone();
    Ok(Leased { lease, by })
}

/// The change that puts a stored box or letter back into the mailroom; `None` if it cannot be read.
fn restored(name: &str, value: Value) -> Option<Change> {
    let Some(place) = name.strip_prefix(LETTERS) else {
        let Leased { lease, by } = leased(value).ok()?;
        return Some(Change::Lease {
            lease,
            by,
            instead: None,
        });
    };
    Some(Change::Put {
        owner: place.split('/').next()?.parse().ok()?,
        letter: serde_json::from_value::<Stored>(value).ok()?.letter,
    })
}

/// A keeper's response to a message addressed to it.
pub enum Handled {
    /// It is done.
    Done(Box<Signed<Receipt>>),
    /// An answer, packed for the sender.
    Answer(String),
    /// It will never be done.
    Refused(String),
    /// It cannot be done now.
    Later(String),
}

/// The keeper.
pub struct MailboxServer {
    identity: SigningIdentity,
    store: Store,
    room: Mutex<Mailroom>,
    offers: bool,
    /// The names of the documents that could not be read at startup.
    unreadable: Vec<String>,
}

fn box_name(owner: &Did) -> String {
    format!("{BOXES}{owner}")
}

fn letter_name(owner: &Did, seq: u64) -> String {
    format!("{LETTERS}{owner}/{seq:020}")
}

impl MailboxServer {
    /// Opens the mailroom with what was kept before.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn open(identity: SigningIdentity, store: Store, offers: bool) -> Result<Self, StoreError> {
        let mut room = Mailroom::new(identity.did().clone(), Quota::default());
        let mut unreadable = Vec::new();
        for prefix in [BOXES, LETTERS] {
            for (name, value) in store.documents(prefix)? {
                match restored(&name, value) {
                    Some(change) => room.apply(change),
                    None => unreadable.push(name),
                }
            }
        }
        Ok(Self {
            identity,
            store,
            room: Mutex::new(room),
            offers,
            unreadable,
        })
    }

    /// Deletes the boxes and letters that could not be read at startup: nobody can ever collect them.
    async fn delete_unreadable(&self) -> Result<(), StoreError> {
        let _room = self.room.lock().await;
        for name in &self.unreadable {
            // A new letter may have taken the name since.
            let stored = self.store.document(name)?;
            if stored.is_some_and(|value| restored(name, value).is_none()) {
                tracing::warn!(name, "stored mail cannot be read, and is deleted");
                self.store.write(Batch::new().document_gone(name)).await?;
            }
        }
        Ok(())
    }

    /// The node's DID.
    pub fn did(&self) -> &Did {
        self.identity.did()
    }

    /// Where the node's mail and documents are.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Stores a change, then applies it to the mailroom.
    async fn commit(
        &self,
        room: &mut Mailroom,
        change: Change,
        packed: Option<String>,
    ) -> Result<(), StoreError> {
        let batch = match &change {
            Change::Nothing => return Ok(()),
            Change::Lease { lease, by, instead } => {
                let stored = json!({"lease": lease, "by": by});
                let batch = Batch::new().document(box_name(&lease.author), stored);
                match instead {
                    Some(instead) => batch.document_gone(box_name(instead)),
                    None => batch,
                }
            }
            Change::Put { owner, letter } => {
                let stored = Stored {
                    letter: letter.clone(),
                    packed: packed.unwrap_or_default(),
                };
                Batch::new().document(letter_name(owner, letter.seq), json!(stored))
            }
            Change::Remove { owner, seqs } => seqs.iter().fold(Batch::new(), |batch, seq| {
                batch.document_gone(letter_name(owner, *seq))
            }),
            Change::Close { owner, seqs } => seqs
                .iter()
                .fold(Batch::new(), |batch, seq| {
                    batch.document_gone(letter_name(owner, *seq))
                })
                .document_gone(box_name(owner)),
        };
        let by = match &change {
            Change::Lease { by, .. } => Some(by),
            Change::Put { letter, .. } => letter.by.as_ref(),
            _ => None,
        };
        match by {
            Some(by) => self.store.write_for(&Kind::Peer.named(by), batch).await?,
            None => self.store.write(batch).await?,
        };
        room.apply(change);
        Ok(())
    }

    /// Handles a packed message delivered by the node `by`. Returns `None` unless the message is addressed to
    /// this node itself, rather than to one of its twins.
    pub async fn handle(&self, packed: &str, by: &Did) -> Option<Handled> {
        let me = self.identity.did().as_str();
        if packed.len() > MAX_TO_KEEPER || !recipients(packed).ok()?.iter().any(|to| to == me) {
            return None;
        }
        let limits = Limits {
            max_bytes: MAX_TO_KEEPER,
            ..Limits::default()
        };
        let opened = unpack(packed, &self.identity, now_ms() / 1000, &limits)
            .and_then(|unpacked| Ok((Content::of(&unpacked.message)?, unpacked)));
        Some(match opened {
            Ok((content, unpacked)) => self.act(content, &unpacked, packed, by).await,
            Err(error) => Handled::Refused(format!(
                "the message cannot be accepted ({})",
                error.problem_code()
            )),
        })
    }

    async fn act(&self, content: Content, unpacked: &Unpacked, packed: &str, by: &Did) -> Handled {
        let now = now_ms();
        let mut room = self.room.lock().await;
        let pickup = match content {
            Content::Forward(_) if !self.offers => {
                return Handled::Refused("this node keeps no mail".to_owned());
            }
            Content::Forward(forward) => {
                return self.keep(&mut room, forward, packed, by, now).await;
            }
            Content::Pickup(pickup) => pickup,
            _ => return Handled::Refused("a keeper does letters alone".to_owned()),
        };
        let Some(owner) = unpacked.sender().and_then(AnyDid::key) else {
            return Handled::Refused("a keeper must know who asks".to_owned());
        };
        let answer = self.answer(&mut room, pickup, &owner, by, now).await;
        drop(room);
        match answer {
            Ok(answer) => self.seal(&answer, unpacked, &owner, now),
            Err(handled) => handled,
        }
    }

    /// Keeps a letter, and gives a receipt for the message `packed` that brought it.
    async fn keep(
        &self,
        room: &mut Mailroom,
        forward: Forward,
        packed: &str,
        by: &Did,
        now: u64,
    ) -> Handled {
        let Forward {
            next,
            packed: letter,
        } = forward;
        let id = cid_of(letter.as_bytes()).to_string();
        let change = match room.put(&next, &id, letter.len(), by, now) {
            Ok(change) => change,
            Err(refusal) if refusal.is_passing() => {
                return Handled::Later(refusal.to_string());
            }
            Err(refusal) => return Handled::Refused(refusal.to_string()),
        };
        if let Err(error) = self.commit(room, change, Some(letter)).await {
            return failed(error);
        }
        match Receipt::give(&self.identity, packed, Fate::Stored) {
            Ok(receipt) => Handled::Done(Box::new(receipt)),
            Err(error) => Handled::Later(error.to_string()),
        }
    }

    /// Handles a request from the `owner` of a box. An error is the response to send instead of an answer.
    async fn answer(
        &self,
        room: &mut Mailroom,
        pickup: Pickup,
        owner: &Did,
        by: &Did,
        now: u64,
    ) -> Result<Pickup, Handled> {
        match pickup {
            Pickup::MediateRequest { .. } if !self.offers => Ok(Pickup::MediateDeny),
            Pickup::MediateRequest { lease } => self.lease_box(room, lease, owner, by, now).await,
            Pickup::StatusRequest => Ok(status(room, owner, now)),
            Pickup::DeliveryRequest { limit } => {
                self.deliver(room, owner, limit, now).map_err(failed)
            }
            Pickup::MessagesReceived { ids } => {
                let change = room.received(owner, &ids);
                self.commit(room, change, None).await.map_err(failed)?;
                Ok(status(room, owner, now))
            }
            _ => Err(Handled::Refused("that is for an owner to hear".to_owned())),
        }
    }

    async fn lease_box(
        &self,
        room: &mut Mailroom,
        lease: Value,
        owner: &Did,
        by: &Did,
        now: u64,
    ) -> Result<Pickup, Handled> {
        let lease = serde_json::from_value::<Signed<Lease>>(lease)
            .ok()
            .and_then(|lease| lease.verify().ok())
            .filter(|lease| lease.author() == owner)
            .ok_or_else(|| Handled::Refused("the lease is not signed by its sender".to_owned()))?;
        match room.lease(lease, by, now) {
            Ok(change) => {
                self.commit(room, change, None).await.map_err(failed)?;
                Ok(Pickup::MediateGrant {
                    routing_did: vec![self.identity.did().to_string()],
                })
            }
            Err(refusal) => {
                tracing::debug!(%refusal, %owner, "a box was not leased");
                Ok(Pickup::MediateDeny)
            }
        }
    }

    /// Letters that wait for `owner`, or the status of the box where there are none.
    fn deliver(
        &self,
        room: &Mailroom,
        owner: &Did,
        limit: usize,
        now: u64,
    ) -> Result<Pickup, StoreError> {
        let mut letters = Vec::new();
        for letter in room.waiting(owner, limit.min(MAX_LETTERS), MAX_DELIVERY, now) {
            if let Some(value) = self.store.document(&letter_name(owner, letter.seq))?
                && let Ok(stored) = serde_json::from_value::<Stored>(value)
            {
                letters.push(SealedLetter {
                    id: letter.id,
                    packed: stored.packed,
                });
            }
        }
        if letters.is_empty() {
            return Ok(status(room, owner, now));
        }
        Ok(Pickup::Delivery(letters))
    }

    /// Packs the `answer` to the message `unpacked` for `owner`.
    fn seal(&self, answer: &Pickup, unpacked: &Unpacked, owner: &Did, now: u64) -> Handled {
        let headers = Headers::reply(
            Uuid::new_v4().to_string(),
            &unpacked.message,
            self.identity.did(),
            now / 1000,
        );
        let packed = answer
            .message(headers)
            .and_then(|message| pack(&message, Packing::Authcrypt, Some(&self.identity), owner));
        match packed {
            Ok(packed) => Handled::Answer(packed),
            Err(error) => Handled::Refused(error.to_string()),
        }
    }

    /// The lease of `owner`, if this node accepts letters for it.
    pub async fn lease_of(&self, owner: &Did) -> Option<Signed<Lease>> {
        if !self.offers {
            return None;
        }
        self.room.lock().await.lease_of(owner, now_ms()).cloned()
    }

    /// Boxes, letters and bytes held.
    pub async fn held(&self) -> (usize, usize, usize) {
        self.room.lock().await.held()
    }

    /// The answer to [`Request::MailOffer`](pagi_messages::Request::MailOffer).
    pub fn offer(&self) -> Vec<u8> {
        let offer: &[u8] = if self.offers { b"yes" } else { b"no" };
        offer.to_vec()
    }

    /// The answer to [`Request::MailPlace`](pagi_messages::Request::MailPlace).
    pub async fn place_of(&self, owner: &[u8]) -> Vec<u8> {
        let owner = std::str::from_utf8(owner)
            .ok()
            .and_then(|text| text.parse::<Did>().ok());
        let lease = match owner {
            Some(owner) => self.lease_of(&owner).await,
            None => None,
        };
        serde_json::to_vec(&lease).unwrap_or_default()
    }

    /// Periodically removes expired letters and boxes; never returns.
    pub async fn sweep(&self) {
        if let Err(error) = self.delete_unreadable().await {
            tracing::warn!(%error, "unreadable mail cannot be cleared away");
        }
        loop {
            let mut room = self.room.lock().await;
            for change in room.over(now_ms()) {
                if let Err(error) = self.commit(&mut room, change, None).await {
                    tracing::warn!(%error, "old mail cannot be cleared away");
                    break;
                }
            }
            drop(room);
            tokio::time::sleep(SWEEP_PERIOD).await;
        }
    }
}

fn failed(error: StoreError) -> Handled {
    if let StoreError::NoBudget(why) = &error {
        return Handled::Later(why.to_string());
    }
    tracing::error!(%error, "the mailroom cannot store");
    Handled::Later("the mailroom cannot store now".to_owned())
}

fn status(room: &Mailroom, owner: &Did, now_ms: u64) -> Pickup {
    let (message_count, total_bytes, oldest) = room.status(owner, now_ms);
    Pickup::Status(Status {
        message_count,
        total_bytes,
        longest_waited_seconds: oldest.map(|oldest| now_ms.saturating_sub(oldest) / 1000),
        live_delivery: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_of_earlier_versions_are_read() {
        let stored = json!({
            "letter": {"seq": 3, "id": "x", "bytes": 7, "at_ms": 1, "until_ms": 2},
            "packed": "sealed",
        });
        let stored: Stored = serde_json::from_value(stored).unwrap();
        assert_eq!((stored.letter.seq, stored.letter.by), (3, None));
    }
}
