//! The tools of a node as its user set them up, kept through restarts: registered tools and grants, installed
//! plugins, open folders, skills ([`Gateway`]) and MCP servers ([`McpServers`]).

mod effect;
mod folders;
mod gateway;
mod mcp_servers;
mod plugins;
mod skills;

pub use gateway::{Gateway, GatewayConfig, Sight, api_error, real_name};
pub use mcp_servers::{McpServers, ServerNeeds};
pub use skills::RUN_SCRIPT;
