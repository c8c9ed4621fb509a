//! Small traits through which the hive uses the network and the task suite.

use std::sync::Arc;

use cid::Cid;
use pagi_macros::dyn_async;
use pagi_messages::Did;
use pagi_playbook::{State, evaluation::Report};

/// Which gossip topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// Presence, tasks, artifacts, playbook heads.
    Coordination,
    /// The election.
    Election,
}

/// Gossip to the swarm.
#[dyn_async]
pub trait Gossip: Send + Sync {
    /// Publishes signed bytes. Having no peer to send to is not an error.
    ///
    /// # Errors
    /// [`NetworkError`] where the message could not be handed over.
    async fn publish(&self, topic: Topic, data: Vec<u8>) -> Result<(), NetworkError>;

    /// Sends a signed election message to a single member, which handles it like gossip. A slow member is not
    /// an error.
    ///
    /// # Errors
    /// [`NetworkError`] if the member is unreachable.
    async fn tell(&self, member: &Did, data: Vec<u8>) -> Result<(), NetworkError>;

    /// Reports that `peer` did something no honest node does, such as announcing an invalid revision. The
    /// network decides how to react. Returns at once.
    fn misbehaved(&self, peer: &str, reason: &str) {
        tracing::warn!(peer, reason, "a peer misbehaved");
    }
}

/// Blocks by CID.
#[dyn_async]
pub trait Content: Send + Sync {
    /// Stores a DAG-CBOR block durably, pinned, and lets the swarm find it.
    ///
    /// # Errors
    /// [`NetworkError`] where it could not be stored.
    async fn put(&self, block: Vec<u8>) -> Result<Cid, NetworkError>;

    /// The block of `cid`, from here or from the swarm; `providers` are peer ids to ask first.
    ///
    /// # Errors
    /// [`FetchError`] if no peer delivers it in time, or all `providers` offer an oversized block.
    async fn get(&self, cid: &Cid, providers: &[String]) -> Result<Vec<u8>, FetchError>;

    /// As [`Content::get`], but need not store a fetched block: for blocks that may turn out to be worthless.
    ///
    /// # Errors
    /// As [`Content::get`].
    async fn peek(&self, cid: &Cid, providers: &[String]) -> Result<Vec<u8>, FetchError> {
        self.get(cid, providers).await
    }

    /// The block of `cid` from local storage; no peer is asked.
    ///
    /// # Errors
    /// [`NetworkError`] where it is not here, or damaged.
    async fn held(&self, cid: &Cid) -> Result<Vec<u8>, NetworkError>;
}

/// The tools of this node.
pub trait Tools: Send + Sync {
    /// Whether the node has a tool of this name that may change or send something.
    fn acts(&self, name: &str) -> bool;
}

/// Runs a suite of tasks under two playbooks, in a read-only sandbox.
#[dyn_async]
pub trait Evaluate: Send + Sync {
    /// How `current` and `candidate` do on the same tasks.
    ///
    /// # Errors
    /// [`EvaluateError`] where the suite could not be run; nothing is merged then.
    async fn evaluate(
        &self,
        current: Arc<State>,
        candidate: Arc<State>,
    ) -> Result<Report, EvaluateError>;
}

/// A network operation failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NetworkError(pub String);

/// Why there is no block.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The providers offer a block above the network's size limit.
    #[error("{0} bytes in one block")]
    TooLarge(usize),
    /// The block is currently unavailable.
    #[error(transparent)]
    Network(#[from] NetworkError),
}

/// The suite could not be run.
#[derive(Debug, thiserror::Error)]
#[error("the task suite could not be run: {0}")]
pub struct EvaluateError(pub String);
