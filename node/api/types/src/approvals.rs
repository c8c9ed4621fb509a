//! Calls of tools that change something, and the user's word on them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::callers::{CallerId, Provenance};

/// A call that waits for the user's word, or waited for it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Approval {
    /// Its number on this node.
    pub id: u64,
    /// The twin that wants to call.
    pub twin_id: String,
    /// The tool.
    pub tool: String,
    /// All that it would be given.
    pub parameters: Value,
    /// Where the tool runs and what it can touch.
    #[serde(flatten)]
    pub effect: Effect,
    /// The model wanted the call after reading text from outside, which may have talked it into it.
    #[serde(default)]
    pub after_outside_text: bool,
    /// The names that a yes binds to keys. No rule answers these questions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<crate::names::NameQuestion>,
    /// The id of the learned case that chose the tool, if the goal's own words did not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lesson: Option<String>,
    /// Set if this is no call, but a question from an MCP server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question: Option<Question>,
    /// The goal it is for.
    pub goal: String,
    /// Who gave that goal.
    #[serde(default)]
    pub origin: Origin,
    /// The caller that gave it, and the outside text that it had been shown.
    #[serde(flatten)]
    pub provenance: Provenance,
    /// When it was asked, RFC 3339.
    pub asked_at: String,
    /// Until when it can be answered, RFC 3339.
    pub expires_at: String,
    /// What became of it.
    pub state: ApprovalState,
    /// What the tool answered, or why it failed.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub result: Value,
}

/// What became of a call that needs the user's word.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ApprovalState {
    /// Nobody has answered yet.
    #[default]
    Waiting,
    /// The user said yes, and the call was begun. Where the node was stopped then, it may have been done or not.
    Begun,
    /// The user said yes, and it was done.
    Done,
    /// The user said yes, and it failed.
    Failed,
    /// The user said no.
    Refused,
    /// Nobody answered in time.
    Expired,
}

/// What a user may answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// Do it this time.
    Once,
    /// Do it, and let this twin call this tool without asking from now on.
    Always,
    /// Don't do it.
    No,
    /// Don't do it, and never let this twin call this tool.
    Never,
}

/// `POST /approvals/{id}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct AnswerApproval {
    /// The user's word.
    pub decision: Answer,
    /// For a question: the value of each field. A field that is left out gets its default.
    #[serde(default)]
    pub values: serde_json::Map<String, Value>,
}

/// Where a tool runs and what it can touch.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Effect {
    /// The MCP server it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// Folders and addresses it can reach, for a person to read.
    #[serde(default)]
    pub touches: Vec<String>,
    /// The ways to write the file that the argument `path` really leads to. Rules match these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// Hash of the tool's definition; unset for the node's own tools.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
}

/// What an MCP server asks the user during a call (MCP, "Elicitation").
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Question {
    /// The question, in the server's words.
    pub message: String,
    /// JSON Schema of the fields to fill in.
    pub schema: Value,
}

/// Who gave a goal.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// The node's user.
    #[default]
    User,
    /// Another node.
    Peer,
    /// An MCP client.
    Mcp,
    /// A schedule.
    Schedule,
    /// Somebody whose token may ask and not approve.
    Visitor,
}

/// A standing answer for all calls that match. An unset field matches every call, and `*` in a pattern any text.
/// A rule that denies wins over one that allows.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ToolRule {
    /// Its id, given by the node.
    #[serde(default)]
    pub id: String,
    /// Pattern of the tool's name. `files__*` matches the tools of the MCP server `files`.
    pub tool: String,
    /// The twin it is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin_id: Option<String>,
    /// Whose goals it is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The only caller it is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<CallerId>,
    /// Patterns of arguments, by name.
    #[serde(default)]
    pub arguments: BTreeMap<String, String>,
    /// Matching calls run without asking; otherwise they never run.
    pub allowed: bool,
    /// It allows a call even after the model has read text from outside.
    #[serde(default)]
    pub after_outside_text: bool,
    /// It holds only while the tool's definition has this hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
}

/// `GET /approvals`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Approvals {
    /// Calls, the newest first.
    pub calls: Vec<Approval>,
    /// What was said for good.
    pub rules: Vec<ToolRule>,
}
