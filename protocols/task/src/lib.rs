//! Tasks that one node offers to the swarm and another node works on. Sans-IO: no socket, clock or disk.
//!
//! A [`Machine`] takes [`Input`]s with the time and answers with ordered [`Output`]s; the driver
//! around it signs, sends, stores, runs the work and wakes it up. Every node's machine plays both
//! roles. The protocol in short:
//!
//! 1. **Broadcast.** The asker tells everyone a task's keywords and needs, never its goal, and
//!    repeats that until it has offers.
//! 2. **Offer.** Nodes that have what it needs and are not busy offer themselves, to the asker alone.
//! 3. **Assign.** After a window the asker picks one offer ([`choice`]), increments and stores the attempt
//!    number, and sends the goal to that worker alone.
//! 4. **Progress.** Each progress message renews the worker's lease. A worker that is silent for a lease,
//!    declines or fails is replaced under a higher attempt number.
//! 5. **Result.** The worker stores its result and repeats it until the asker acknowledges it, so an
//!    asker may be away meanwhile. The asker stores what it accepts before it acknowledges.
//!
//! # Guarantees
//! - At most one result of a task is accepted, and it is of the latest attempt.
//! - A worker considers its result accepted only when the asker acknowledges that exact attempt, so two nodes
//!   never both count a task as theirs.
//! - A task ends, done or failed, by its deadline plus a grace period. If the asker was down or asleep at
//!   that time, the grace period starts when it returns, and it asks its worker once more.
//! - If a task failed only by its deadline, a late result of its last attempt is still accepted, for as long
//!   as the worker keeps it.
//! - Work may be *started* more than once: by a worker that does not know it was replaced, or again after a
//!   crash. Anything that must not be done twice does not belong in a task.
//!
//! # Who signs
//! Every message is signed by a node. The twins it names are those for which the nodes act; only the node
//! vouches for a twin's name in a message.
//!
//! # Known limits
//! - Capability, load and the result itself are claimed by the worker and not verified. Reputation, which the
//!   driver reports, only decides between equal offers.
//! - Every capable node answers a broadcast; the asker keeps the best-ranked offers up to a limit.

pub mod choice;
mod clock;
mod config;
mod io;
mod machine;
mod message;
mod record;
mod task;

pub use config::Config;
pub use io::{AbortReason, FailReason, Input, LocalCapabilities, Output, Recipient, Refusal};
pub use machine::Machine;
pub use message::{TaskMessage, Verdict};
pub use record::{AskedRecord, Change, Durable, Phase, WorkState, WorkedRecord, Worker};
pub use task::{
    MAX_GOAL_BYTES, MAX_ID_CHARS, MAX_NOTE_BYTES, MAX_OUTPUT_BYTES, MAX_SUMMARY_BYTES,
    MAX_WORD_BYTES, MAX_WORDS, Outcome, TaskId, TaskIdError, TaskKey, TaskSpec,
};
