//! Mail held for offline peers. Sans-IO: the machine decides, and its driver stores.
//!
//! A peer leases a box on a node with a signed [`Lease`], which also tells others where to send its mail.
//! Encrypted letters stay in the box until the owner acknowledges them or they expire. Every decision is a
//! [`Change`]: the driver persists it first and then passes it to [`Mailroom::apply`], so the in-memory state
//! is never ahead of the disk.

use std::collections::BTreeMap;

use pagi_messages::{Did, Domain, Signed, Verified};
use serde::{Deserialize, Serialize};

/// The limits of a mailroom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// Maximum number of boxes.
    pub boxes: usize,
    /// Maximum number of boxes whose leases were submitted by the same node.
    pub boxes_per_node: usize,
    /// Maximum number of letters in one box.
    pub letters: usize,
    /// Maximum bytes in one box.
    pub box_bytes: usize,
    /// Maximum bytes in all boxes.
    pub all_bytes: usize,
    /// Maximum size of one letter, in bytes.
    pub letter_bytes: usize,
    /// Longest lease, milliseconds.
    pub lease_ms: u64,
    /// How long a letter is held, milliseconds.
    pub letter_ms: u64,
}

impl Default for Quota {
    /// 1,000 boxes, 125 per submitting node; 200 letters and 8 MiB per box, 128 MiB in total; 256 KiB per
    /// letter; leases last up to 60 days and letters 30 days.
    fn default() -> Self {
        Self {
            boxes: 1_000,
            boxes_per_node: 125,
            letters: 200,
            box_bytes: 8 * 1024 * 1024,
            all_bytes: 128 * 1024 * 1024,
            letter_bytes: 256 * 1024,
            lease_ms: 60 * 24 * 3_600_000,
            letter_ms: 30 * 24 * 3_600_000,
        }
    }
}

/// The owner's permission for a node to hold its mail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lease {
    /// The DID of the node that holds the mail.
    pub holder: Did,
    /// When the lease ends, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

impl Domain for Lease {
    const DOMAIN: &'static str = pagi_messages::wire::domain::MAIL_LEASE;
}

/// A letter's metadata. The driver stores its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Letter {
    /// Its sequence number in the box, from 1. Never reused while the box exists.
    pub seq: u64,
    /// Its id: the CID of its bytes.
    pub id: String,
    /// Its size.
    pub bytes: usize,
    /// The node that submitted it; `None` for letters stored before this field existed.
    pub by: Option<Did>,
    /// When it arrived, milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Until when it is held.
    pub until_ms: u64,
}

/// A change that the driver persists and then applies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// No change is needed.
    Nothing,
    /// A box is leased, or leased for longer.
    Lease {
        /// The lease, signed by the owner.
        lease: Signed<Lease>,
        /// The node that submitted the lease.
        by: Did,
        /// The owner of an empty box that is closed to make room, if any.
        instead: Option<Did>,
    },
    /// A letter is put into a box.
    Put {
        /// Whose box.
        owner: Did,
        /// The letter.
        letter: Letter,
    },
    /// Letters are taken out.
    Remove {
        /// Whose box.
        owner: Did,
        /// The sequence numbers of the letters.
        seqs: Vec<u64>,
    },
    /// A box is closed and its letters are deleted.
    Close {
        /// Whose box.
        owner: Did,
        /// The sequence numbers of the letters in it.
        seqs: Vec<u64>,
    },
}

/// Why a mailroom refuses a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The lease names another node.
    #[error("the lease is for the node {0}")]
    OtherHolder(Did),
    /// The lease is over, or too long.
    #[error("the lease must end within {0} days from now")]
    LeaseTime(u64),
    /// There are no more boxes.
    #[error("every box is taken")]
    NoBoxes,
    /// The addressee has no box here.
    #[error("{0} has no box here")]
    NoBox(Did),
    /// The letter is too large.
    #[error("a letter has at most {0} bytes")]
    TooLarge(usize),
    /// The submitting node has used up its share; the remaining space is reserved for other nodes.
    #[error("too many letters of this node wait here")]
    Share,
    /// The box is full until its owner collects letters.
    #[error("the box is full")]
    BoxFull,
    /// The mailroom is full.
    #[error("the mailroom is full")]
    Full,
}

impl Refusal {
    /// Whether the refusal is temporary, so that a retry may succeed.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::NoBoxes | Self::Share | Self::BoxFull | Self::Full
        )
    }
}

#[derive(Clone, Debug)]
struct Mailbox {
    lease: Signed<Lease>,
    /// The node that submitted the lease.
    by: Did,
    letters: BTreeMap<u64, Letter>,
    bytes: usize,
    /// The sequence number of the next letter.
    next: u64,
}

/// The boxes of one node.
#[derive(Clone, Debug)]
pub struct Mailroom {
    me: Did,
    quota: Quota,
    boxes: BTreeMap<Did, Mailbox>,
    bytes: usize,
    /// The stored bytes, by submitting node.
    brought: BTreeMap<Did, usize>,
}

impl Mailroom {
    /// The mailroom of the node `me`, empty.
    #[must_use]
    pub fn new(me: Did, quota: Quota) -> Self {
        Self {
            me,
            quota,
            boxes: BTreeMap::new(),
            bytes: 0,
            brought: BTreeMap::new(),
        }
    }

    /// Leases a box to the lease's author, or extends its lease. `by` is the node that submitted the lease.
    /// Owner DIDs are free to create, so when all boxes are taken, the node that submitted the most leases
    /// loses an empty box.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn lease(&self, lease: Verified<Lease>, by: &Did, now_ms: u64) -> Result<Change, Refusal> {
        let body = lease.body();
        if body.holder != self.me {
            return Err(Refusal::OtherHolder(body.holder.clone()));
        }
        let latest = now_ms.saturating_add(self.quota.lease_ms);
        if body.until_ms <= now_ms || body.until_ms > latest {
            return Err(Refusal::LeaseTime(self.quota.lease_ms / 86_400_000));
        }
        let instead = match self.boxes.get(lease.author()) {
            Some(known) if known.lease.body.until_ms >= body.until_ms => {
                return Ok(Change::Nothing);
            }
            Some(_) => None,
            None => self.make_room(by)?,
        };
        Ok(Change::Lease {
            lease: lease.into_signed(),
            by: by.clone(),
            instead,
        })
    }

    /// The owner whose box must be closed to make room for a new lease from `by`, if any.
    fn make_room(&self, by: &Did) -> Result<Option<Did>, Refusal> {
        let mut brought: BTreeMap<&Did, usize> = BTreeMap::new();
        for mailbox in self.boxes.values() {
            *brought.entry(&mailbox.by).or_default() += 1;
        }
        let count = |by: &Did| brought.get(by).copied().unwrap_or(0);
        if count(by) >= self.quota.boxes_per_node {
            return Err(Refusal::NoBoxes);
        }
        if self.boxes.len() < self.quota.boxes {
            return Ok(None);
        }
        let empty = self.boxes.iter().filter(|(_, one)| one.letters.is_empty());
        empty
            .max_by_key(|(_, one)| count(&one.by))
            .filter(|(_, one)| count(&one.by) > count(by) + 1)
            .map(|(owner, _)| Some(owner.clone()))
            .ok_or(Refusal::NoBoxes)
    }

    /// Puts the letter `id` of `bytes` bytes into the box of `owner`. `by` is the submitting node. A node's
    /// letters may take at most as much space as is still free, both in the box and in the mailroom, so that
    /// no single node can fill either.
    ///
    /// # Errors
    /// [`Refusal`].
    pub fn put(
        &self,
        owner: &Did,
        id: &str,
        bytes: usize,
        by: &Did,
        now_ms: u64,
    ) -> Result<Change, Refusal> {
        if bytes > self.quota.letter_bytes {
            return Err(Refusal::TooLarge(self.quota.letter_bytes));
        }
        let mailbox = self
            .open_box(owner, now_ms)
            .ok_or_else(|| Refusal::NoBox(owner.clone()))?;
        if mailbox.letters.values().any(|letter| letter.id == id) {
            return Ok(Change::Nothing);
        }
        if mailbox.letters.len() >= self.quota.letters
            || mailbox.bytes + bytes > self.quota.box_bytes
        {
            return Err(Refusal::BoxFull);
        }
        if self.bytes + bytes > self.quota.all_bytes {
            return Err(Refusal::Full);
        }
        let brought = mailbox.letters.values();
        let brought = brought.filter(|letter| letter.by.as_ref() == Some(by));
        let (count, size) = brought.fold((0, bytes), |(count, size), letter| {
            (count + 1, size + letter.bytes)
        });
        let anywhere = self.brought.get(by).copied().unwrap_or(0);
        if count >= self.quota.letters - mailbox.letters.len()
            || size > self.quota.box_bytes - mailbox.bytes
            || anywhere + bytes > self.quota.all_bytes - self.bytes
        {
            return Err(Refusal::Share);
        }
        Ok(Change::Put {
            owner: owner.clone(),
            letter: Letter {
                seq: mailbox.next,
                id: id.to_owned(),
                bytes,
                by: Some(by.clone()),
                at_ms: now_ms,
                until_ms: now_ms.saturating_add(self.quota.letter_ms),
            },
        })
    }

    /// The oldest letters in the box of `owner`: at most `limit` letters and `max_bytes` in total, but at
    /// least one if the box is not empty.
    #[must_use]
    pub fn waiting(&self, owner: &Did, limit: usize, max_bytes: usize, now_ms: u64) -> Vec<Letter> {
        let mut found: Vec<Letter> = Vec::new();
        let mut bytes = 0;
        for letter in self.letters(owner, now_ms) {
            bytes += letter.bytes;
            if found.len() >= limit || (bytes > max_bytes && !found.is_empty()) {
                break;
            }
            found.push(letter.clone());
        }
        found
    }

    /// How many letters are in the box of `owner`, their bytes, and when the oldest arrived.
    #[must_use]
    pub fn status(&self, owner: &Did, now_ms: u64) -> (usize, usize, Option<u64>) {
        let letters = || self.letters(owner, now_ms);
        (
            letters().count(),
            letters().map(|letter| letter.bytes).sum(),
            letters().map(|letter| letter.at_ms).min(),
        )
    }

    /// The change that removes the letters with these ids, which the owner has acknowledged.
    #[must_use]
    pub fn received(&self, owner: &Did, ids: &[String]) -> Change {
        let seqs: Vec<u64> = self
            .boxes
            .get(owner)
            .into_iter()
            .flat_map(|mailbox| mailbox.letters.values())
            .filter(|letter| ids.contains(&letter.id))
            .map(|letter| letter.seq)
            .collect();
        if seqs.is_empty() {
            return Change::Nothing;
        }
        Change::Remove {
            owner: owner.clone(),
            seqs,
        }
    }

    /// The changes that remove what has expired at `now_ms`: leases and uncollected letters.
    #[must_use]
    pub fn over(&self, now_ms: u64) -> Vec<Change> {
        let mut changes = Vec::new();
        for (owner, mailbox) in &self.boxes {
            let seqs = |all: bool| -> Vec<u64> {
                let letters = mailbox.letters.values();
                letters
                    .filter(|letter| all || letter.until_ms <= now_ms)
                    .map(|letter| letter.seq)
                    .collect()
            };
            let owner = owner.clone();
            if mailbox.lease.body.until_ms <= now_ms {
                let seqs = seqs(true);
                changes.push(Change::Close { owner, seqs });
            } else if !seqs(false).is_empty() {
                let seqs = seqs(false);
                changes.push(Change::Remove { owner, seqs });
            }
        }
        changes
    }

    /// The lease of `owner`, unless it has expired.
    #[must_use]
    pub fn lease_of(&self, owner: &Did, now_ms: u64) -> Option<&Signed<Lease>> {
        self.open_box(owner, now_ms).map(|mailbox| &mailbox.lease)
    }

    /// Boxes, letters and bytes held.
    #[must_use]
    pub fn held(&self) -> (usize, usize, usize) {
        let letters = self.boxes.values().map(|mailbox| mailbox.letters.len());
        (self.boxes.len(), letters.sum(), self.bytes)
    }

    /// Applies a change that has been persisted.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Nothing => {}
            Change::Lease { lease, by, instead } => {
                if let Some(instead) = instead {
                    self.boxes.remove(&instead);
                }
                let owner = lease.author.clone();
                match self.boxes.get_mut(&owner) {
                    Some(known) => (known.lease, known.by) = (lease, by),
                    None => {
                        let mailbox = Mailbox {
                            lease,
                            by,
                            letters: BTreeMap::new(),
                            bytes: 0,
                            next: 1,
                        };
                        self.boxes.insert(owner, mailbox);
                    }
                }
            }
            Change::Put { owner, letter } => {
                if let Some(mailbox) = self.boxes.get_mut(&owner) {
                    mailbox.next = mailbox.next.max(letter.seq.saturating_add(1));
                    mailbox.bytes += letter.bytes;
                    self.bytes += letter.bytes;
                    if let Some(by) = &letter.by {
                        *self.brought.entry(by.clone()).or_default() += letter.bytes;
                    }
                    mailbox.letters.insert(letter.seq, letter);
                }
            }
            Change::Remove { owner, seqs } => self.remove(&owner, &seqs),
            Change::Close { owner, seqs } => {
                self.remove(&owner, &seqs);
                self.boxes.remove(&owner);
            }
        }
    }

    fn remove(&mut self, owner: &Did, seqs: &[u64]) {
        let Some(mailbox) = self.boxes.get_mut(owner) else {
            return;
        };
        for seq in seqs {
            if let Some(letter) = mailbox.letters.remove(seq) {
                mailbox.bytes = mailbox.bytes.saturating_sub(letter.bytes);
                self.bytes = self.bytes.saturating_sub(letter.bytes);
                if let Some(by) = &letter.by
                    && let Some(brought) = self.brought.get_mut(by)
                {
                    *brought = brought.saturating_sub(letter.bytes);
                    if *brought == 0 {
                        self.brought.remove(by);
                    }
                }
            }
        }
    }

    fn open_box(&self, owner: &Did, now_ms: u64) -> Option<&Mailbox> {
        self.boxes
            .get(owner)
            .filter(|mailbox| mailbox.lease.body.until_ms > now_ms)
    }

    fn letters<'a>(&'a self, owner: &Did, now_ms: u64) -> impl Iterator<Item = &'a Letter> {
        self.boxes
            .get(owner)
            .into_iter()
            .flat_map(|mailbox| mailbox.letters.values())
            .filter(move |letter| letter.until_ms > now_ms)
    }
}

#[cfg(test)]
mod tests;
