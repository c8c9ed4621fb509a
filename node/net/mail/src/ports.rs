//! What mail needs from the rest of the node, as small traits.

use std::sync::Arc;

use pagi_api::goal::GoalStatus;
use pagi_didcomm::{AnyDid, Party};
use pagi_macros::dyn_async;
use pagi_messages::Did;
use pagi_policy::EthicsGate;

use crate::MailError;

/// The twins of this node, as far as mail deals with them.
#[dyn_async]
pub trait Twins: Send + Sync {
    /// The ethics gate in force.
    ///
    /// # Errors
    /// [`MailError::Twin`] if its rules cannot be compiled.
    fn ethics(&self) -> Result<Arc<EthicsGate>, MailError>;

    /// The stop in force for the twin `did`, or for the whole node if `did` is `None`.
    fn stopped(&self, did: Option<&str>) -> Option<Stopped>;

    /// Resolves when the stop orders have changed since it last resolved. Only the outbox waits for it.
    async fn orders_changed(&self);

    /// The lock that is held from reading a twin's record to writing it back.
    fn record_lock(&self) -> &tokio::sync::Mutex<()>;

    /// Runs `question` as a goal of the contact `asker`, with the tools that are open to it.
    /// Dropping the future ends the goal.
    ///
    /// # Errors
    /// After [`MailError::Invalid`] and [`MailError::Stopped`] the question is declined. After any other error it
    /// stays unread until the next start.
    async fn research(
        &self,
        twin_id: &str,
        asker: &Did,
        question: String,
    ) -> Result<ResearchResult, MailError>;
}

/// A stop order that is in force.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct Stopped {
    /// Whether it stops one twin, rather than the whole swarm.
    pub twin: bool,
    /// Who gave the order and why, for the user.
    pub detail: String,
}

/// How the goal for a research question ended.
#[derive(Clone, Debug)]
pub struct ResearchResult {
    /// Only a completed goal becomes a finding.
    pub status: GoalStatus,
    /// The answer, or why there is none.
    pub output: String,
    /// The CID of the artifact that the goal published.
    pub artifact_cid: Option<String>,
}

/// What is known of others' reputation.
pub trait Reputation: Send + Sync {
    /// How far this node trusts `did`, from 0 (a stranger) to 1.
    fn of(&self, did: &Did) -> f64;
}

/// Transports packed messages to other nodes.
#[dyn_async]
pub trait Courier: Send + Sync {
    /// Whether messages may be posted to `url`, judged by its text alone.
    ///
    /// # Errors
    /// Why not.
    fn check(&self, url: &str) -> Result<(), String>;

    /// Delivers a packed message to the node of the twin `to`, or posts it to `url`. If the twin is offline,
    /// delivers to its mailboxes. Returns once the other side has stored it, possibly from an earlier attempt.
    ///
    /// # Errors
    /// [`DeliveryError`].
    async fn deliver(
        &self,
        to: &Did,
        url: Option<&str>,
        packed: &str,
    ) -> Result<Delivered, DeliveryError>;

    /// Delivers a packed message to `to` only if a route is already known. No lookup is made, because that would
    /// reveal the sender and the recipient.
    ///
    /// # Errors
    /// [`DeliveryError`].
    async fn deliver_quietly(&self, to: &Did, packed: &str) -> Result<Delivered, DeliveryError>;

    /// Posts a packed message to the endpoint of an agent outside the swarm.
    ///
    /// # Errors
    /// [`DeliveryError`].
    async fn post(&self, url: &str, packed: &str) -> Result<(), DeliveryError> {
        let _ = packed;
        Err(DeliveryError::Never(format!("there is no way to {url}")))
    }

    /// Fetches the document of a `did:web`.
    ///
    /// # Errors
    /// [`DeliveryError`].
    async fn fetch_party(
        &self,
        did: &AnyDid,
        freshness: Freshness,
    ) -> Result<Party, DeliveryError> {
        let _ = freshness;
        Err(DeliveryError::Never(format!("there is no way to {did}")))
    }
}

/// How new the document of a `did:web` has to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// It is fetched now.
    Now,
    /// A recently cached result is acceptable.
    Recent,
}

/// Where a message is now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivered {
    /// In the recipient's inbox.
    Stored,
    /// In a mailbox, as long as the recipient is away.
    Held {
        /// A node that has it.
        by: Did,
        /// Whether enough mailboxes hold a copy, since a node may be lost.
        everywhere: bool,
    },
}

/// Why a message was not delivered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeliveryError {
    /// The other side cannot be reached, or cannot take it now.
    #[error("{0}")]
    Later(String),
    /// The other side rejects it permanently.
    #[error("{0}")]
    Never(String),
}
