//! The Agent2Agent protocol (A2A 1.0): twins as agents, and other people's agents as tools.

use std::collections::BTreeMap;

use futures::stream::BoxStream;
use pagi_macros::dyn_async;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ApiError;

/// An HTTP request below `/a2a`, from a caller that may ask.
#[derive(Clone, Debug, Default)]
pub struct A2aRequest {
    /// The name of the caller's token.
    pub caller: String,
    /// The token may approve calls, so its web hooks may be local addresses.
    pub may_approve: bool,
    /// The token has the right `admin`, so its tasks go to other nodes without approval.
    pub is_admin: bool,
    /// The only twin that the token is for.
    pub only_twin: Option<String>,
    /// Scheme, host and port by which the caller knows this node.
    pub origin: String,
    /// The HTTP method, in capitals.
    pub method: String,
    /// The decoded path after `/a2a`.
    pub path: String,
    /// The decoded query.
    pub query: Vec<(String, String)>,
    /// The header `A2A-Version`.
    pub version: Option<String>,
    /// The header `Content-Type`, or empty.
    pub media_type: String,
    /// The body.
    pub body: Vec<u8>,
    /// Cancelled when the caller no longer waits. Its task goes on.
    pub gone: tokio_util::sync::CancellationToken,
}

/// The answer to an [`A2aRequest`].
pub enum A2aResponse {
    /// One document.
    Json {
        /// The HTTP status.
        status: u16,
        /// The document.
        body: Value,
    },
    /// Server-sent events.
    Events(BoxStream<'static, Value>),
}

/// The node as an A2A server.
#[dyn_async]
pub trait A2aServer: Send + Sync {
    /// The card of its first twin, with only the skills that every node has.
    async fn public_card(&self, origin: &str) -> Result<Value, ApiError>;
    /// Ends and deletes the tasks of a token that was revoked, with their web hooks.
    async fn forget(&self, caller: &str) -> Result<(), ApiError>;
    /// Answers a request. Errors of the protocol are answers.
    async fn serve(&self, request: A2aRequest) -> Result<A2aResponse, ApiError>;
}

/// `POST /agents`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddAgent {
    /// The agent's address, or that of its card.
    pub url: String,
    /// The name it gets here; made from its card unless given. One of this name is replaced.
    #[serde(default)]
    pub name: Option<String>,
    /// Headers for every request to it, such as `Authorization`. They stay in the node.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
}

/// Somebody else's agent that twins may ask.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AddedAgent {
    /// Its name here.
    pub name: String,
    /// The tool that asks it.
    pub tool: String,
    /// Its endpoint.
    pub url: String,
    /// What it says that it does.
    pub description: String,
    /// The names of its skills.
    pub skills: Vec<String>,
    /// Requests that it says it serves.
    #[serde(default)]
    pub examples: Vec<String>,
    /// The `did:key` that signed its card. Other kinds of keys are not checked.
    pub signed_by: Option<String>,
}

/// The agents that were added to a node.
#[dyn_async]
pub trait OtherAgents: Send + Sync {
    /// All of them.
    async fn list(&self) -> Vec<AddedAgent>;
    /// Reads an agent's card and, unless the agent refuses us, makes it a tool.
    async fn add(&self, request: AddAgent) -> Result<AddedAgent, ApiError>;
    /// Forgets an agent, its token and its tool.
    async fn remove(&self, name: &str) -> Result<AddedAgent, ApiError>;
}
