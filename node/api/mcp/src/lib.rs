//! The node as an MCP server (Model Context Protocol, revisions 2025-11-25 and 2026-07-28).
//!
//! A [`Server`] speaks the protocol for a [`Catalog`] of tools. [`NodeCatalog`] is the node's.

mod catalog;
mod server;

pub use catalog::NodeCatalog;
pub use server::{Call, Catalog, HttpService, Server, http_service};
