//! Durable storage: pinning services, copies in the swarm, and Filecoin pieces.
//!
//! | file | holds |
//! |---|---|
//! | `client.rs` | the client of the IPFS Pinning Service API 1.0 |
//! | `service.rs` | the same API served to friends (pure) |
//! | `copies.rs` | policies, and who keeps which copy (pure); `report.rs` has what nodes tell each other |
//! | `piece.rs` | the piece commitment of a CAR (pure) |
//! | `room.rs`, `tasks.rs`, `tools.rs` | the handle, its two tasks, and the tools |
//!
//! Until something is set up there is no task, no timer and no traffic.

mod client;
mod copies;
pub mod piece;
mod report;
mod room;
mod service;
mod tasks;
mod tools;

use std::sync::Arc;

use cid::Cid;
use pagi_api::{ApiError, parse_cid};
use pagi_macros::dyn_async;
use pagi_messages::Did;
use serde_json::Value;

pub use self::{
    report::{Policy, Report},
    room::Pinning,
    tools::{TOOLS, Tool},
};

/// What this crate needs from the rest of the node.
#[dyn_async]
pub trait Host: Send + Sync + 'static {
    /// Fetches a DAG from `providers` (peer ids or multiaddrs) or anyone else and keeps it durably. Gives its
    /// bytes on disk, or [`ApiError::TooLarge`] beyond `max_bytes`, or [`ApiError::Timeout`] if it
    /// arrives too slowly.
    async fn hold(&self, root: Cid, providers: &[String], max_bytes: u64) -> Result<u64, ApiError>;
    /// Deletes everything that [`Host::hold`] fetched, completely or partly, except `wanted`.
    async fn release_others(&self, wanted: &[Cid]) -> Result<(), ApiError>;
    /// Announces a root in the swarm's DHT. With `publicly`, also in the IPFS DHT if the node takes part in it.
    async fn announce(&self, root: Cid, publicly: bool);
    /// The playbook's newest revision.
    fn playbook_head(&self) -> Cid;
    /// Stores the playbook as a TOML file.
    async fn playbook_file(&self) -> Result<Cid, ApiError>;
    /// The other nodes of the swarm.
    fn nodes(&self) -> Vec<Did>;
    /// Sends a [`Report`] to a node and gives its answer, if one comes in time.
    async fn ask(&self, node: &Did, report: Vec<u8>) -> Option<Vec<u8>>;
    /// This node's multiaddrs with its peer id, the most public ones first.
    async fn addresses(&self) -> Vec<String>;
    /// Connects to those of the multiaddrs that answer.
    async fn dial(&self, addresses: &[String]);
    /// Registers the [`TOOLS`] of this crate, or with `None` unregisters them.
    fn offer_tools(&self, room: Option<Arc<Pinning>>);
}

/// Documents to write in one transaction; `None` deletes the document.
type Changes = Vec<(String, Option<Value>)>;

/// Maximum number of `origins`, and of `delegates`, per pin, from the specification.
const MAX_ADDRESSES: usize = 20;

/// The canonical form of a CID (version 1).
fn canonical(cid: &str) -> Result<String, ApiError> {
    let cid = parse_cid(cid)?;
    Ok(Cid::new_v1(cid.codec(), *cid.hash()).to_string())
}

/// Whether `name` is safe to use in a path and to print to a terminal.
fn is_name(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=128).contains(&name.len()) && !name.starts_with('.') && name.bytes().all(plain)
}

fn check_name(name: &str) -> Result<(), ApiError> {
    match is_name(name) {
        true => Ok(()),
        false => Err(ApiError::invalid(
            "a name has 1 to 128 letters, digits, `-`, `_` or `.`, and does not begin with `.`",
        )),
    }
}

/// Nanoseconds since 1970 of a time in RFC 3339.
fn nanoseconds(text: &str) -> Option<i128> {
    let time = time::OffsetDateTime::parse(text, &time::format_description::well_known::Rfc3339);
    time.ok().map(time::OffsetDateTime::unix_timestamp_nanos)
}
