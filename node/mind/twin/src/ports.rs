//! What a mind needs from the rest of the node, as small traits. `node/daemon` joins them to the
//! plugin host and the hive; the mind itself knows neither libp2p nor wasm.

use std::sync::Arc;

use cid::Cid;
use pagi_didcomm::{AnyDid, Party};
use pagi_macros::dyn_async;
use pagi_messages::{Did, Verified};
use pagi_playbook::{Artifact, State};
use serde_json::Value;

use crate::planner::{ToolInfo, answer::CallFailure};

/// The tool that makes a schedule.
pub const SCHEDULE_GOAL: &str = "schedule_goal";

/// The tools of the node.
#[dyn_async]
pub trait Tools: Send + Sync {
    /// Tools `twin_id` may call, by name.
    async fn catalog(&self, twin_id: &str) -> Vec<ToolInfo>;

    /// Tools `twin_id` could call if its user allowed them, except those that the user revoked.
    async fn withheld(&self, twin_id: &str) -> Vec<ToolInfo> {
        let _ = twin_id;
        Vec::new()
    }

    /// Calls a tool as `twin_id`: checks the grant and the schema, and runs it with its timeout.
    ///
    /// # Errors
    /// [`CallFailure`], of kind `denied`, `unknown`, `invalid_parameters`, `timeout`, …
    async fn call(
        &self,
        twin_id: &str,
        name: &str,
        parameters: Value,
    ) -> Result<Value, CallFailure>;

    /// Checks the grant and the schema without calling.
    ///
    /// # Errors
    /// As [`Tools::call`].
    fn check(&self, _twin_id: &str, _name: &str, _parameters: &Value) -> Result<(), CallFailure> {
        Ok(())
    }

    /// Whether a call of this tool sends its parameters off the node.
    fn leaves_node(&self, name: &str) -> bool;

    /// Splits `goal` into when and what, if it asks for something to be done later.
    fn split_for_later(&self, _goal: &str) -> Option<(String, String)> {
        None
    }

    /// The appointment that `goal` asks to make, if it does.
    fn appointment(&self, _goal: &str) -> Option<pagi_api::schedules::Appointment> {
        None
    }

    /// Further tools of `twin_id` that only a language model can use.
    fn for_models(&self, _twin_id: &str) -> Vec<ToolInfo> {
        Vec::new()
    }

    /// The facts that decide whether a call needs approval; `None` for an unknown tool.
    fn facts(&self, name: &str, parameters: &Value) -> Option<CallFacts>;
}

/// The facts that decide whether a call needs approval.
#[derive(Clone, Debug)]
pub struct CallFacts {
    /// The tool's registered name, even if it was called by an alias.
    pub tool: String,
    /// What it does.
    pub risk: Risk,
    /// What the user is shown.
    pub effect: pagi_api::approvals::Effect,
    /// Its result may hold text that others wrote.
    pub returns_outside_text: bool,
}

/// What a call does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Risk {
    /// Reads on this machine.
    Reads,
    /// Reads from a service that the user set up.
    Queries,
    /// Reads from any address, which can carry data out.
    Browses,
    /// Changes the twin's own memory.
    Remembers,
    /// Writes, sends or changes something.
    Acts,
    /// Says something in public, which cannot be taken back.
    Publishes,
    /// Runs a script.
    RunsCode,
}

/// The playbook the node has adopted.
#[derive(Clone)]
pub struct Adopted {
    /// Its head revision, or the genesis block.
    pub head: Cid,
    /// What it says.
    pub state: Arc<State>,
}

/// The hive, as far as a mind deals with it.
#[dyn_async]
pub trait Collective: Send + Sync {
    /// The playbook in force.
    fn playbook(&self) -> Adopted;

    /// Hands a signed refinement to the swarm; returns its CID once it is stored durably here.
    ///
    /// # Errors
    /// [`PublishError`]; the artifact is then neither stored nor sent.
    async fn publish(&self, artifact: Verified<Artifact>) -> Result<Cid, PublishError>;

    /// The Master Orchestrator whose orders count here, where one is in office.
    fn orchestrator(&self) -> Option<Did> {
        None
    }

    /// Reports that a goal of the node's user ended. Canary trials are judged by these reports.
    fn goal_ended(&self, reached: bool) {
        let _ = reached;
    }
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

/// Why a refinement was not published.
#[derive(Debug, thiserror::Error)]
pub enum PublishError {
    /// This node's own validation refused it.
    #[error("refused: {0}")]
    Refused(String),
    /// It could not be stored.
    #[error("not stored: {0}")]
    Store(String),
}
