//! A node's persistent state: one redb file behind narrow typed stores, and the event log.
//!
//! Acknowledged means durable. Every write goes through [`Store::write`] (the single methods are
//! sugar over it) to one writer thread, which gathers what is queued into one transaction, commits
//! it with an fsync, and only then answers. A write that fails is rolled back whole and takes none
//! of its neighbours with it. Reads are synchronous snapshots: they never wait for the writer.
//!
//! - [`model`]: the records;
//! - [`messages`]: private messages, received and pending, and the replay cache;
//! - [`tasks`]: work asked of the swarm, and work done for it;
//! - [`batch`]: several writes as one atomic transaction;
//! - [`store`]: the handle, opening and closing, and the write methods; `read` has the reads;
//! - `swarms`: per-swarm state, and switching between swarms;
//! - [`synced`]: the log of signed messages that other nodes catch up from;
//! - [`tail`]: the event log as an endless, gapless stream;
//! - `file`, `tables`, `record`: the file and its lock, the tables and their schema version, and
//!   the versioned form of a record;
//! - `migrations`: from earlier schema versions to this one;
//! - `copy`, `inspect`: a consistent copy of an open store, and a check of such a file;
//! - `writer`, `apply`, `events`: the writer thread, its changes to the tables, and eviction from a full event
//!   log;
//! - `paid`: writes that count against a storage budget;
//! - `maintenance`: pruning the logs by size and age, and compacting the file;
//! - `outsiders`: how much of the logs strangers may fill.

mod apply;
pub mod batch;
mod copy;
mod deferred;
mod documents;
pub mod error;
mod events;
mod file;
mod inspect;
mod maintenance;
pub mod messages;
mod migrations;
pub mod model;
mod outsiders;
mod paid;
mod read;
mod record;
mod removal;
pub mod store;
mod swarms;
pub mod synced;
mod tables;
pub mod tail;
pub mod tasks;
mod writer;

#[cfg(test)]
mod power_loss;

pub use batch::{Batch, BatchOutcome};
pub use error::StoreError;
pub use file::{DATABASE, lock_directory};
pub use inspect::{Inspection, inspect};
pub use maintenance::{Pruned, Retention};
pub use messages::{InboxMessage, MessageFate, OutboxMessage, SettledMessage};
pub use migrations::SCHEMA_VERSION;
pub use model::{
    ArtifactRecord, AuditRecord, EmotionRecord, EventFilter, LoggedEvent, MemoryEntry, MemoryKind,
    Role, StoreLimits, ToolRecord, TwinRecord,
};
pub use paid::file_bytes;
pub use record::MAX_RECORD_BYTES;
pub use store::Store;
pub use synced::LogKey;
pub use tail::EventTail;
