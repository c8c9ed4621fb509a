//! What a mind needs from the rest of the node, as small traits. `node/daemon` joins them to the
//! plugin host and the hive; the mind itself knows neither libp2p nor wasm.

use std::sync::Arc;

use cid::Cid;
use pagi_api::{callers::Provenance, tools::ToolInfo};
use pagi_macros::dyn_async;
use pagi_messages::{Did, Verified};
pub use pagi_permission::{CallFacts, Risk};
use pagi_playbook::{Artifact, State};
use serde_json::Value;

pub use pagi_planner::SCHEDULE_GOAL;

/// The tool that sets a reminder.
pub const SET_REMINDER: &str = "set_reminder";
/// The tool that lists the reminders.
pub const LIST_REMINDERS: &str = "list_reminders";
/// The tool that searches the twin's notes.
pub const RECALL: &str = "recall";
/// The tool that keeps a note.
pub const REMEMBER: &str = "remember";

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct CallFailure {
    /// A short stable name: `timeout`, `unreachable`, `refused`, …
    pub kind: String,
    /// One line for a person.
    pub message: String,
}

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
    ) -> Result<Value, CallFailure> {
        self.call_with(twin_id, name, parameters, Provenance::default())
            .await
    }

    /// As [`Tools::call`], for a call whose parameters may come from somebody other than the owner.
    ///
    /// # Errors
    /// As [`Tools::call`].
    async fn call_with(
        &self,
        twin_id: &str,
        name: &str,
        parameters: Value,
        provenance: Provenance,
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

    /// Whether this tool signs, publishes or speaks to the whole swarm, so that a goal has to ask for it outright.
    fn needs_outright_request(&self, _name: &str) -> bool {
        false
    }

    /// Whether this is one of the node's own tools whose result is a [`pagi_api::goal::ToolReply`].
    fn replies_in_words(&self, _name: &str) -> bool {
        false
    }

    /// Whether `result` says that the tool's work waits for somebody, such as the owner of another agent.
    fn is_unfinished(&self, _name: &str, _result: &Value) -> bool {
        false
    }

    /// Further tools of `twin_id` that only a language model can use.
    fn for_models(&self, _twin_id: &str) -> Vec<ToolInfo> {
        Vec::new()
    }

    /// The facts that decide whether a call needs approval; `None` for an unknown tool.
    fn facts(&self, name: &str, parameters: &Value) -> Option<CallFacts>;
}

/// A twin of another node. That node chose all of this, so none of it is proven.
#[derive(Clone, Debug)]
pub struct Announced {
    /// The name that it goes by.
    pub name: Option<String>,
    /// Its DID.
    pub did: String,
    /// The DID of the node that announced it.
    pub node: String,
    /// Whether it is still announced.
    pub is_online: bool,
}

/// What the node knows of other twins.
pub trait Directory: Send + Sync {
    /// The twins of other nodes, including those that are away.
    fn announced(&self) -> Vec<Announced>;

    /// The DIDs that `twin_id` has written to.
    fn contacts(&self, twin_id: &str) -> Vec<String>;

    /// The DID that `did` has become by signed key rotations, or else `did` itself; `None` if it is no DID.
    fn current_did(&self, did: &str) -> Option<String>;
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
