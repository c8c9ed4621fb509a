//! The tool gateway.

use std::{collections::BTreeMap, path::PathBuf};

use pagi_macros::dyn_async;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::callers::{CallerId, Callers, ChangeCaller, Opened};

pub use crate::examples::{Example, Examples};
use crate::{
    ApiError,
    approvals::{AnswerApproval, Approval, Approvals, ToolRule},
    mcp::{AddMcpServer, McpServer},
};

/// A tool as the planner and a model see it.
#[derive(Clone, Debug, PartialEq)]
pub struct ToolInfo {
    /// Its name.
    pub name: String,
    /// What it does.
    pub description: String,
    /// JSON Schema of its parameters.
    pub parameters: Value,
    /// It changes nothing, so it may be tried on a guess.
    pub read_only: bool,
    /// Requests that it is for.
    pub examples: Examples,
}

/// The `tool` of `POST /register_tool`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ToolDefinition {
    /// Unique name.
    pub name: String,
    /// What it does, in words a planner can match.
    #[serde(default)]
    pub description: String,
    /// `http(s)://…` or `wasm:///path/plugin.wasm`.
    #[serde(default)]
    pub plugin_url: String,
    /// Path below the URL, or the export's name.
    #[serde(default)]
    pub endpoint: String,
    /// JSON Schema of its parameters.
    #[serde(default)]
    pub parameters: Value,
    /// It changes nothing, so it may be tried and retried.
    #[serde(default)]
    pub read_only: bool,
    /// Calling it twice is as calling it once.
    #[serde(default)]
    pub idempotent: bool,
    /// Another way to give `read_only` and `idempotent`. The node lists only those two.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub annotations: Option<ToolHints>,
    /// Requests that it is for: at most 200, of at most 500 bytes each. Of a tool that comes with the node, only the
    /// first three are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<Example>,
}

impl ToolDefinition {
    /// Whether it changes nothing, by its own field or its annotations. An annotation that denies it wins.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        let hints = self.annotations.unwrap_or_default();
        is_claimed(self.read_only, [hints.read_only, hints.read_only_hint])
    }

    /// Whether a call may be repeated, by the same rule.
    #[must_use]
    pub fn is_idempotent(&self) -> bool {
        let hints = self.annotations.unwrap_or_default();
        is_claimed(self.idempotent, [hints.idempotent, hints.idempotent_hint])
    }
}

fn is_claimed(field: bool, hints: [Option<bool>; 2]) -> bool {
    (field || hints.contains(&Some(true))) && !hints.contains(&Some(false))
}

/// The `annotations` of a tool, spelled as in a manifest or as in MCP. Other members have no effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ToolHints {
    /// It changes nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
    /// MCP's name for `read_only`.
    #[serde(rename = "readOnlyHint", skip_serializing_if = "Option::is_none")]
    pub read_only_hint: Option<bool>,
    /// Calling it twice is as calling it once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotent: Option<bool>,
    /// MCP's name for `idempotent`.
    #[serde(rename = "idempotentHint", skip_serializing_if = "Option::is_none")]
    pub idempotent_hint: Option<bool>,
}

/// `POST /register_tool`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RegisterTool {
    /// The only twin that may use it; every twin without one.
    #[serde(default)]
    pub twin_id: Option<String>,
    /// The tool.
    pub tool: ToolDefinition,
}

/// A tool as the gateway lists it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Tool {
    /// The tool.
    #[serde(flatten)]
    pub definition: ToolDefinition,
    /// `native`, `registered` or `plugin:NAME@VERSION`.
    pub source: String,
    /// How many examples it has, listed or not.
    #[serde(default)]
    pub example_count: usize,
    /// The twin it was registered for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin_id: Option<String>,
    /// Whether the twin that was asked about may call it, and why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed: Option<bool>,
    /// Why it could not be reached when it was last called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
}

/// `POST /tools/{twin_id}/allow`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct AllowTool {
    /// The tool.
    pub name: String,
    /// Whether the twin may call it.
    pub allowed: bool,
}

/// `POST /execute/{tool_name}`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ExecuteTool {
    /// The calling twin; the node's user without one.
    #[serde(default)]
    pub twin_id: Option<String>,
    /// The parameters.
    #[serde(default)]
    pub parameters: Value,
}

/// The header that names the tool whose result the body is.
pub const TOOL_HEADER: &str = "pagi-tool";
/// The header that says how long the tool took, milliseconds.
pub const DURATION_HEADER: &str = "pagi-duration-ms";

/// The result of a tool call.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ToolResult {
    /// The tool.
    pub tool: String,
    /// `ok`; failures are problem documents.
    pub status: String,
    /// What the tool returned.
    pub result: Value,
    /// How long it took, milliseconds.
    pub duration_ms: u64,
}

/// `POST /plugins`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct InstallPlugin {
    /// The plugin's folder on the node's machine, absolute, which is copied; or one of [`BRIDGES`].
    pub path: String,
    /// What it is granted.
    #[serde(default)]
    pub powers: Powers,
    /// The settings of a bridge. They stay in the node.
    #[serde(default)]
    pub settings: BTreeMap<String, String>,
}

/// The first-party plugins that are programs of their own, named `pagi-NAME`.
pub const BRIDGES: [&str; 3] = ["activitypub", "chat", "ocm"];

/// A plugin found by scanning.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Plugin {
    /// Its name, or its folder's where the manifest cannot be read.
    pub name: String,
    /// Its version.
    #[serde(default)]
    pub version: String,
    /// Its tools.
    #[serde(default)]
    pub tools: Vec<String>,
    /// Its folder.
    pub path: String,
    /// Whether it was installed with `POST /plugins`, and so can be removed.
    #[serde(default)]
    pub installed: bool,
    /// What it was granted, for a person to read.
    #[serde(default)]
    pub powers: Vec<String>,
    /// What its manifest asks for.
    #[serde(default)]
    pub needs: Vec<String>,
    /// Why it was not loaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// What a plugin may do besides computing. Core WebAssembly modules can use none of it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Powers {
    /// Folders it may read, absolute. It sees them under the same paths.
    pub read: Vec<PathBuf>,
    /// Folders it may read and change.
    pub write: Vec<PathBuf>,
    /// Host names that a component may fetch from.
    pub hosts: Vec<String>,
    /// A program or library may use the network.
    pub network: bool,
    /// A component sees the date and time.
    pub clock: bool,
    /// Values it finds in its environment.
    pub secrets: BTreeMap<String, String>,
}

impl Powers {
    /// Each power in a few words, without the values of secrets.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        let read = self
            .read
            .iter()
            .map(|path| format!("reads {}", path.display()));
        read.chain(
            self.write
                .iter()
                .map(|path| format!("changes {}", path.display())),
        )
        .chain(self.hosts.iter().map(|host| format!("fetches from {host}")))
        .chain(self.network.then(|| "uses the network".to_owned()))
        .chain(self.clock.then(|| "reads the clock".to_owned()))
        .chain(
            self.secrets
                .keys()
                .map(|name| format!("knows the secret {name}")),
        )
        .collect()
    }
}

/// `POST /folders`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct SetFolder {
    /// A folder on the node's machine, absolute.
    pub path: PathBuf,
    /// Whether the file tools may work in it.
    pub open: bool,
}

/// The part of a [`Node`](crate::Node) that decides what twins can reach: approvals, rules, MCP servers, folders.
#[dyn_async]
pub trait ToolAccess: Send + Sync {
    /// Calls that wait for the user's word, and the rules.
    async fn approvals(&self) -> Result<Approvals, ApiError>;
    /// Takes the user's word on a call, and makes the call where that is yes.
    async fn answer(&self, id: u64, answer: AnswerApproval) -> Result<Approval, ApiError>;
    /// Asks whether an MCP client may make a call as a twin: `None` if so, else the approval that now waits.
    async fn request_call(
        &self,
        twin_id: &str,
        tool: &str,
        parameters: &Value,
    ) -> Result<Option<Approval>, ApiError>;
    /// Makes a call that an MCP client may make, and tracks the outside text that goes in and comes out.
    async fn call_for_client(&self, tool: &str, call: ExecuteTool) -> Result<ToolResult, ApiError>;
    /// What is open to callers who are not the owner.
    async fn callers(&self) -> Result<Callers, ApiError>;
    /// Opens and closes tools for a caller.
    async fn change_caller(
        &self,
        caller: &CallerId,
        change: ChangeCaller,
    ) -> Result<Opened, ApiError>;
    /// Closes all that was opened to a caller, removes its rules and refuses its pending calls.
    async fn forget_caller(&self, caller: &CallerId) -> Result<(), ApiError>;
    /// Waits until a call is done, has failed, is refused or has expired.
    async fn await_approval(&self, id: u64) -> Result<Approval, ApiError>;
    /// Adds a rule, in place of one for the same calls.
    async fn add_rule(&self, rule: ToolRule) -> Result<ToolRule, ApiError>;
    /// Removes the rules with this id or tool pattern, and returns them.
    async fn forget_rules(&self, which: &str) -> Result<Vec<ToolRule>, ApiError>;
    /// The MCP servers that were added.
    async fn mcp_servers(&self) -> Result<Vec<McpServer>, ApiError>;
    /// Starts an MCP server, and takes it in with its tools.
    async fn add_mcp_server(&self, request: AddMcpServer) -> Result<McpServer, ApiError>;
    /// Connects to an MCP server again and reads its tools. Begins a login if it wants one.
    async fn test_mcp_server(&self, name: &str) -> Result<McpServer, ApiError>;
    /// Ends an MCP server, and takes its tools away.
    async fn remove_mcp_server(&self, name: &str) -> Result<McpServer, ApiError>;
    /// The folders that are open to the file tools.
    async fn folders(&self) -> Result<Vec<PathBuf>, ApiError>;
    /// Opens or closes a folder, and returns the open ones.
    async fn set_folder(&self, request: SetFolder) -> Result<Vec<PathBuf>, ApiError>;
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn annotations_count_in_both_spellings_and_a_denial_wins() {
        for (read_only, annotations, expected) in [
            (false, json!(null), false),
            (true, json!({"title": "Other members are ignored"}), true),
            (false, json!({"read_only": true}), true),
            (false, json!({"readOnlyHint": true}), true),
            (
                false,
                json!({"read_only": true, "readOnlyHint": true}),
                true,
            ),
            (true, json!({"readOnlyHint": false}), false),
        ] {
            let tool = json!({"name": "n", "read_only": read_only, "annotations": annotations});
            let read: ToolDefinition = serde_json::from_value(tool.clone()).unwrap();
            assert_eq!(read.is_read_only(), expected, "{tool}");
            assert!(!read.is_idempotent());
        }
    }
}
