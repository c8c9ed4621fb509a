//! What is stored. The parts of a key are joined by spaces, which none of them holds. Times are seconds since 1970.

use serde::{Deserialize, Serialize};

use crate::{
    activity::Tidings,
    keys::{StoredKey, fingerprint},
    peer::Peer,
    store::{Read, StoreError, Table, Transaction},
};

/// The one [`Home`], under the empty key.
pub const HOME: Table<Home> = Table::new("home");
/// By name.
pub const ACCOUNTS: Table<Account> = Table::new("accounts");
/// By account and [`Note::id`], so the oldest comes first.
pub const NOTES: Table<Note> = Table::new("notes");
/// By account and the follower's address.
pub const FOLLOWERS: Table<Follower> = Table::new("followers");
/// By account, author and the note's address.
pub const MENTIONS: Table<Mention> = Table::new("mentions");
/// By queue and place in it; see [`enqueue`].
pub const JOBS: Table<Job> = Table::new("jobs");
/// Accepted signatures, by [`crate::signature::Claim::replay_key`].
pub const SIGNATURES: Table<()> = Table::new("signatures");
/// When a server was found to want RFC 9421, by its origin.
pub const WANTS_RFC9421: Table<u64> = Table::new("rfc9421");
/// The last place given to a job, under the empty key.
const LAST_JOB: Table<u64> = Table::new("last_job");

/// The key of something that belongs to an account.
pub fn key(account: &str, rest: &str) -> String {
    format!("{account} {rest}")
}

/// What holds for all accounts.
#[derive(Serialize, Deserialize)]
pub struct Home {
    /// The public address that followers know.
    pub origin: String,
    /// The secret that the DIDs of [`crate::messages`] are derived from.
    pub seed: [u8; 32],
}

/// A twin's account.
#[derive(Clone, Serialize, Deserialize)]
pub struct Account {
    /// How the settings named the twin.
    pub wanted: Option<String>,
    /// The twin.
    pub twin_id: String,
    /// The twin's DID, as last seen.
    pub did: String,
    /// The twin's name, as last seen.
    pub display_name: Option<String>,
    /// Its RSA key.
    pub key: StoredKey,
    /// How many of its notes everybody can read.
    pub public_notes: u64,
}

/// Who may read a note.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Visibility {
    /// Everybody.
    #[default]
    Public,
    /// The account's followers.
    Followers,
}

/// A note of ours.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Note {
    /// A UUID of version 7.
    pub id: String,
    /// Plain text; none once the note is deleted.
    pub text: Option<String>,
    /// Who may read it.
    pub visibility: Visibility,
    /// When it was published.
    pub published_s: u64,
    /// When it was last edited or deleted. Rises with every change.
    pub updated_s: Option<u64>,
    /// What became of its last change.
    pub deliveries: Deliveries,
}

impl Note {
    /// Whether everybody can read it.
    pub fn is_public(&self) -> bool {
        self.text.is_some() && self.visibility == Visibility::Public
    }
}

/// Numbers of inboxes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deliveries {
    /// Not tried yet, or to be tried again.
    pub waiting: usize,
    /// Answered with 2xx.
    pub delivered: usize,
    /// Refused, or given up.
    pub failed: usize,
}

/// Somebody who follows an account.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Follower {
    /// With its keys: an actor that says it is deleted no longer serves them.
    pub peer: Peer,
    /// The id of its `Follow`.
    pub follow_id: String,
    /// When it began to follow.
    pub since_s: u64,
}

impl Follower {
    /// Removes it, with an `Accept` that still waits.
    pub fn remove(&self, tx: &mut Transaction<'_>, account: &str) -> Result<(), StoreError> {
        tx.remove(&JOBS, &self.accept_key(account))?;
        tx.remove(&FOLLOWERS, &key(account, &self.peer.id))
    }

    /// The key of its `Accept`: one for each follower however often it asks, and ahead of all notes.
    pub fn accept_key(&self, account: &str) -> String {
        let place = fingerprint(&key(account, &self.peer.id));
        format!("{} -{place}", self.peer.inbox)
    }
}

/// What is kept of somebody else's note that a twin was told of. Its text is in the twin's inbox alone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Mention {
    /// Of its text; none once it is deleted.
    pub fingerprint: Option<String>,
    /// When it was last edited, as its author says.
    pub updated_s: Option<u64>,
    /// When it last arrived.
    pub received_s: u64,
}

/// Something to deliver.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Job {
    /// The account it belongs to.
    pub account: String,
    /// When it was queued.
    pub queued_s: u64,
    /// What it is.
    pub work: Work,
}

/// What a [`Job`] delivers. A note is read when it is sent, so text that was taken back goes to nobody else.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Work {
    /// A note, or a change to it, to an inbox.
    Note {
        /// [`Note::id`].
        id: String,
        /// [`Note::updated_s`] when this was queued; none for the `Create`.
        updated_s: Option<u64>,
    },
    /// The `Accept` of a `Follow`, to an inbox.
    Accept {
        /// The follower's address.
        follower: String,
        /// The id of its `Follow`.
        follow_id: String,
    },
    /// A message to the twin.
    Message {
        /// The message's id, by which the node knows a second try.
        id: String,
        /// What happened.
        tidings: Tidings,
    },
}

/// Adds a job at the end of a queue: the address of an inbox, or a [`message_queue`].
pub fn enqueue(tx: &mut Transaction<'_>, queue: &str, job: &Job) -> Result<(), StoreError> {
    let place = tx.get(&LAST_JOB, "")?.unwrap_or_default() + 1;
    tx.put(&LAST_JOB, "", &place)?;
    tx.put(&JOBS, &format!("{queue} {place:020}"), job)
}

/// The queue of one author's messages to the twin of an account.
pub fn message_queue(account: &str, author: &str) -> String {
    format!("twin:{account}:{author}")
}
