//! Other people's MCP servers: programs that the node starts, or addresses that it calls.

use std::{collections::BTreeMap, path::PathBuf};

use serde::{Deserialize, Serialize};

/// The `Upgrade` header that turns a connection to `/mcp` into MCP's stdio transport.
pub const STDIO_UPGRADE: &str = "mcp-stdio";

/// The tool with which an MCP client gives a twin a goal.
pub const ASK_TWIN: &str = "ask_twin";

/// `POST /mcp/servers`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct AddMcpServer {
    /// The name it gets here; its tools' names begin with it.
    pub name: String,
    /// How it is reached.
    #[serde(flatten)]
    pub launch: Launch,
}

/// How a server is reached: by `command` or by `url`, as in other clients' `mcpServers`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct Launch {
    /// The program.
    pub command: String,
    /// Its arguments.
    pub args: Vec<String>,
    /// Environment variables to set, besides PATH, HOME and the like.
    pub env: BTreeMap<String, String>,
    /// The folder it works in.
    pub cwd: Option<PathBuf>,
    /// Folders it may write to, besides those that `args` names.
    pub write: Vec<PathBuf>,
    /// It gets no network.
    pub no_network: bool,
    /// It may change owners of files, and set modes that let other users read or write them.
    pub allow_chmod: bool,
    /// It runs with all rights of the user.
    pub no_sandbox: bool,
    /// The address of a server that speaks Streamable HTTP.
    pub url: Option<String>,
    /// Headers to send there.
    pub headers: BTreeMap<String, String>,
    /// An OAuth client id, or the address of a client ID metadata document. Without it the node registers itself.
    pub client_id: Option<String>,
    /// The secret of that client.
    pub client_secret: Option<String>,
    /// Seconds that a call may go without answer or progress; 60 unless given.
    pub timeout_s: Option<u64>,
}

/// How a server is doing.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum ServerState {
    /// It is started when a tool is called.
    #[default]
    Idle,
    /// It is connected.
    Running,
    /// Its last start failed, or it broke off.
    Failed,
    /// The user has to log in.
    LoginRequired,
}

/// An MCP server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default)]
pub struct McpServer {
    /// Its name.
    pub name: String,
    /// The program and its arguments, or the address.
    pub command: Vec<String>,
    /// The names of its variables and headers; their values stay in the node.
    pub env: Vec<String>,
    /// Its tools, as they are called here.
    pub tools: Vec<String>,
    /// Tools that cannot be used, and why.
    pub refused: Vec<String>,
    /// How it is doing.
    pub state: ServerState,
    /// Why it failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Landlock and seccomp limit it.
    pub sandboxed: bool,
    /// What it can change or reach, for a person to read.
    pub touches: Vec<String>,
    /// What a running call reported last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// The page to open, while a login is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login_url: Option<String>,
}
