//! The server that the official MCP conformance suite expects, built on the node's [`Server`].
//!
//! It prints its address and serves until it is killed. `scripts/interop/mcp/conformance.py` runs it.

mod content;
mod handler;
mod input;
mod tools;

use pagi_mcp_server::{Server, http_service};
use rmcp::ErrorData;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

const MAX_BODY_BYTES: usize = 1024 * 1024;

type Reply<T> = Result<T, ErrorData>;

fn internal(error: impl std::fmt::Display) -> ErrorData {
    ErrorData::internal_error(error.to_string(), None)
}

/// The SDK's type for a message that is written as JSON.
fn typed<T: DeserializeOwned>(message: Value) -> Reply<T> {
    serde_json::from_value(message).map_err(internal)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let fixture = handler::Fixture::new(Server::new(tools::TestTools::new()?));
    let service = http_service(fixture, MAX_BODY_BYTES, CancellationToken::new());
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("http://{}/mcp", listener.local_addr()?);
    Ok(axum::serve(listener, axum::Router::new().route_service("/mcp", service)).await?)
}
