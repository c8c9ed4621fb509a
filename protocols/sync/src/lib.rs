//! How a node catches up on coordination messages that it missed while offline or that gossip lost.
//!
//! Every node keeps a bounded log of the signed messages that matter. The log is ordered by author and then
//! by [`Stamp`] (timestamp, then content), so two nodes find what one of them lacks by comparing fingerprints
//! of ranges: first of all of an author's messages, then of ever smaller parts where they differ. Only what
//! is missing is transferred. Sync is pull-only: a node is never sent anything it did not request. Sans-IO:
//! no clock, no socket, no disk.
//!
//! - [`index`]: what is in the log, its quotas, and eviction;
//! - [`wire`]: the requests and responses;
//! - [`answer`]: the responding side; it keeps no state between requests;
//! - [`session`]: the requesting side: one session with one peer, until nothing is missing.
//!
//! The caller stores the message bytes; [`index::Index`] tells it what to add and what to remove. The caller
//! must validate a received message before [`index::Index::insert`].

pub mod answer;
mod declined;
pub mod index;
pub mod session;
pub mod wire;

pub use answer::answer;
pub use index::{Fingerprint, Id, Index, Key, Limits, Outcome, Stamp, stamp};
pub use session::{Fault, Session};
pub use wire::{Request, Response};
