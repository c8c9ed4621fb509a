//! A durable log of important signed messages. `pagi-sync` compares it with other nodes' logs over private
//! requests.
//!
//! One task owns the index of the log. This node's messages are logged before they are sent. Gossiped messages
//! are logged once they are accepted. Messages that gossip missed are found by comparing logs, validated like
//! gossip, and logged. The task itself never waits for the network, the disk or validation.
//!
//! When the log is full, own messages are not evicted while a connected or recently connected peer may lack them.
//! Publishing waits instead.

mod counts;
mod log;
mod ports;
mod task;

pub use counts::LogStats;
pub use log::{Claim, Log, NotLogged, Sleeping};
pub use ports::{Glance, Swarm};
