//! The way of private messages between nodes.
//!
//! What twins write and read is in `pagi_twin::messaging`. [`SwarmCourier`] brings packed messages to other
//! nodes; where a recipient is away, a [`MailboxServer`] keeps them, and its [`MailboxClient`] fetches them
//! later. An [`address_record`] in the DHT says where a twin is.

pub mod address_record;
mod courier;
mod http;
mod mailbox_client;
mod mailbox_server;
mod web_dids;

pub use courier::{Directory, SwarmCourier, answer};
pub use mailbox_client::MailboxClient;
pub use mailbox_server::MailboxServer;
