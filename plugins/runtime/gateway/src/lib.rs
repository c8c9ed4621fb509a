//! The tools of a node as its user set them up, persisted across restarts: registered tools and grants, installed
//! plugins and bridges, open folders, skills ([`Gateway`]), MCP servers ([`McpServers`]) and A2A agents
//! ([`Agents`]).

mod agents;
mod bridges;
mod effect;
mod folders;
mod gateway;
mod mcp_servers;
mod plugins;
mod skills;
mod views;

pub use agents::Agents;
pub use gateway::{Gateway, GatewayConfig, Sight, real_name};
pub use mcp_servers::{McpServers, ServerNeeds};
pub use skills::RUN_SCRIPT;
pub use views::api_error;
