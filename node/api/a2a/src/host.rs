//! What the server needs from the rest of the node.

use std::time::Duration;

use pagi_api::{
    ApiError,
    goal::{GoalRequest, GoalStatus, Interaction, ProgressSink},
    messages::SentMessage,
};
use pagi_macros::dyn_async;
use serde::{Deserialize, Serialize};

/// A twin, of this node or of another one in the swarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Agent {
    /// Its id.
    pub twin_id: String,
    /// Its DID.
    pub did: String,
    /// What its user calls it.
    pub name: Option<String>,
    /// What it is for.
    pub role: Option<String>,
    /// Where it lives.
    pub place: Place,
}

/// Where a twin lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// On this node.
    Here,
    /// On another node, which may be offline.
    Swarm,
}

/// A tool or a lesson.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Skill {
    /// Unique among the twin's skills.
    pub id: String,
    /// What it does.
    pub description: String,
    /// `tool` or `lesson`.
    pub tag: &'static str,
    /// Requests that it serves.
    pub examples: Vec<String>,
    /// Whether every node has this skill, so that it reveals nothing about the user.
    pub is_common: bool,
}

/// The node that hosts the server.
#[dyn_async]
pub trait Host: Send + Sync + 'static {
    /// All twins known. The first one answers at `/a2a`, if it is of this node.
    async fn agents(&self) -> Result<Vec<Agent>, ApiError>;
    /// The DID that the twin `twin_id` of this node has bound `name` to; `None` if no twin goes by that name.
    /// [`ApiError::Conflict`] if other nodes announce the name and the user has not bound it.
    async fn bound_did(&self, twin_id: &str, name: &str) -> Result<Option<String>, ApiError>;
    /// What a twin can do for the token `caller`, or for any token.
    async fn skills(&self, agent: &Agent, caller: Option<&str>) -> Result<Vec<Skill>, ApiError>;
    /// Whether goals go to a model that can use earlier turns of a conversation.
    fn has_model(&self) -> bool;
    /// Runs a goal. Dropping the future ends it.
    async fn run(
        &self,
        twin_id: &str,
        goal: GoalRequest,
        progress: ProgressSink,
    ) -> Result<Interaction, ApiError>;
    /// Waits until the user has answered these approvals, and returns the outcome of the calls.
    async fn await_approvals(&self, ids: &[u64]) -> Result<(GoalStatus, String), ApiError>;
    /// Withdraws the approvals that are still pending.
    async fn withdraw(&self, ids: &[u64]);
    /// Asks whether the task `task_id` of the token `caller` may be sent to a twin of another node: `None` if so,
    /// else the approval that now waits. [`ApiError::Forbidden`] if it may not.
    async fn request_forwarding(
        &self,
        from_twin: &str,
        to: &Agent,
        caller: &str,
        task_id: &str,
        question: &str,
    ) -> Result<Option<u64>, ApiError>;
    /// Sends a question to a twin of another node. It is queued and retried while that node is offline.
    async fn send(
        &self,
        from_twin: &str,
        to_did: &str,
        question: &str,
        life: Duration,
    ) -> Result<SentMessage, ApiError>;
    /// Waits for the answer to `sent`; `None` on timeout.
    async fn await_answer(
        &self,
        from_twin: &str,
        sent: &SentMessage,
        wait: Duration,
    ) -> Result<Option<(GoalStatus, String)>, ApiError>;
}

impl Skill {
    /// The lesson that goals about `terms` are reached with these tools.
    #[must_use]
    pub fn lesson(id: &str, terms: &[String], tools: Vec<&str>) -> Self {
        Self {
            id: format!("lesson-{id}"),
            description: format!(
                "Has learned to reach goals about {} with {}",
                terms.join(", "),
                tools.join(", then ")
            ),
            tag: "lesson",
            examples: Vec::new(),
            is_common: false,
        }
    }
}
