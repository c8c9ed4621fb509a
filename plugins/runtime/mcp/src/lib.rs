//! The client for other people's MCP servers (Model Context Protocol), over stdio and Streamable HTTP.
//!
//! A [`Server`] is connected when it is needed, and again after it broke. [`tool`] turns what it offers into
//! tools of the node. What it needs from the node is the [`Host`].

mod answer;
mod connection;
mod http;
mod process;
mod server;
mod session;
mod tool;

use std::{path::PathBuf, sync::Arc};

use pagi_api::approvals::Question;
use pagi_macros::dyn_async;
use pagi_plugin_host::{ToolError, Web};
use serde_json::Value;
pub use server::Server;
pub use tool::{Described, tool};

/// What a server's client needs from the node.
#[dyn_async]
pub trait Host: Send + Sync {
    /// The node's data directory, where servers keep their caches.
    fn data_dir(&self) -> PathBuf;
    /// Files and folders with secrets, which servers may not read.
    fn secret_paths(&self) -> Vec<PathBuf>;
    /// The HTTP client that enforces the egress rules.
    fn web(&self) -> &Web;
    /// Asks the user; `None` if they decline or do not answer.
    async fn ask(&self, server: &str, question: Question) -> Option<Value>;
    /// Stores a file and returns its CID.
    async fn store_file(&self, bytes: Vec<u8>) -> Result<String, ToolError>;
    /// Called with the server's current tools, which may have changed.
    async fn tools_changed(&self, server: &Arc<Server>, tools: Vec<Described>);
    /// What [`Host::save_login`] stored for a server.
    fn login(&self, server: &str) -> Option<Value>;
    /// Stores a server's OAuth client and tokens durably.
    async fn save_login(&self, server: &str, login: Value) -> Result<(), ToolError>;
}

/// Why a server did not do what was asked.
#[derive(Clone, Debug, thiserror::Error)]
pub enum McpFault {
    /// It did not start, ended, or does not speak the protocol.
    #[error("{0}")]
    Broken(String),
    /// It wants an OAuth login.
    #[error("it wants you to log in")]
    LoginRequired {
        /// Its `WWW-Authenticate` header.
        challenge: Option<String>,
    },
    /// This call failed; the server is still usable.
    #[error(transparent)]
    Call(#[from] ToolError),
}

impl McpFault {
    fn broken(reason: impl std::fmt::Display) -> Self {
        Self::Broken(reason.to_string())
    }
}
