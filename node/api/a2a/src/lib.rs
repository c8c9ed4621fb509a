//! The Agent2Agent protocol 1.0 (<https://a2a-protocol.org/v1.0.0/specification/>), on the types of its official
//! crate: twins as agents ([`Server`]), and other people's agents as workers ([`client`]).
//!
//! A request goes from [`binding`] (JSON-RPC or HTTP+JSON) through `server` (operations and access) to `tasks`
//! (storage); `run` does the work and `push` reports it. Section numbers in comments refer to the specification.

pub mod binding;
mod card;
pub mod client;
mod host;
mod parts;
mod push;
mod record;
mod rules;
mod run;
mod server;
mod tasks;
#[cfg(test)]
mod tests;

pub use host::{Agent, Host, Place, Skill};
pub use server::Server;
