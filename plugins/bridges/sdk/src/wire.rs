//! The lines between a node and a bridge program: one JSON document each.

use std::{collections::BTreeMap, fmt, path::PathBuf};

use pagi_policy::Egress;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Changes whenever one side could no longer read the other.
pub const VERSION: u32 = 2;
/// Longest line, bytes.
pub const MAX_LINE_BYTES: usize = 4 << 20;

/// From the node, on the bridge's standard input. The end of input tells the bridge to end.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToBridge {
    /// The first line.
    Start(Start),
    /// Runs a tool. The parameters fit its schema, and the node's rules allow the call.
    Call {
        /// Comes back with the answer.
        id: u64,
        /// The tool's name.
        tool: String,
        /// The calling twin; none for the node's user.
        twin_id: Option<String>,
        /// A JSON object.
        parameters: Value,
    },
    /// Nobody waits for this call any more.
    Cancel {
        /// The call.
        id: u64,
    },
}

/// What a bridge starts with.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Start {
    /// [`VERSION`] of the node.
    pub version: u32,
    /// What the user gave with `--set NAME=VALUE`.
    pub settings: BTreeMap<String, String>,
    /// A private folder for the bridge's state. It exists.
    pub state_dir: PathBuf,
    /// The node's control socket.
    pub socket: PathBuf,
    /// Where the bridge may connect to.
    pub egress: Egress,
}

/// From the bridge, on its standard output.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FromBridge {
    /// The answer to [`ToBridge::Start`]. After a fault the program ends.
    Started(Result<Ready, Fault>),
    /// The answer to [`ToBridge::Call`].
    Answer {
        /// The call.
        id: u64,
        /// What the tool gave.
        result: Result<Value, Fault>,
    },
}

/// A bridge that works.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Ready {
    /// The program's version.
    pub version: String,
    /// Its tools.
    pub tools: Vec<Tool>,
    /// Addresses and files that it reaches, for a person to read.
    pub touches: Vec<String>,
}

/// A tool of a bridge.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Tool {
    /// Its name on the node.
    pub name: String,
    /// What it does.
    pub description: String,
    /// JSON Schema of its parameters.
    pub parameters: Value,
    /// It changes nothing, so a goal may use it without approval.
    pub read_only: bool,
    /// It says something in public, so the user approves each call, in every mode.
    pub publishes: bool,
    /// What people say when they want it, with the parameters that this means. A node without a model server
    /// chooses tools by these.
    pub examples: Vec<(String, Value)>,
}

/// What kind of thing went wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// A setting or a parameter is wrong.
    Invalid,
    /// The other side or the egress rules do not allow it.
    Denied,
    /// Somebody else changed the same thing.
    Conflict,
    /// The other side cannot be reached, or broke off.
    Unreachable,
    /// Anything else.
    Failed,
}

/// Why a start or a call failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// What kind of thing went wrong.
    pub kind: FaultKind,
    /// One line.
    pub cause: String,
    /// What the user does about it.
    pub next: String,
}

impl Fault {
    /// A fault with its cause and the user's next step.
    pub fn new(kind: FaultKind, cause: impl fmt::Display, next: impl Into<String>) -> Self {
        Self {
            kind,
            cause: cause.to_string(),
            next: next.into(),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}; {}", self.cause, self.next)
    }
}

impl std::error::Error for Fault {}

impl From<pagi_egress::WebError> for Fault {
    fn from(error: pagi_egress::WebError) -> Self {
        match error {
            pagi_egress::WebError::Denied(_) => Self::new(
                FaultKind::Denied,
                error,
                "see `[egress]` in the node's config.toml",
            ),
            _ => Self::new(
                FaultKind::Unreachable,
                error,
                "check the address and try again",
            ),
        }
    }
}
