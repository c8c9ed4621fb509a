//! Transport of private messages between nodes.
//!
//! The messages that twins write and read are in `pagi_twin::messaging`. [`SwarmCourier`] delivers packed
//! messages to other nodes. If a recipient is offline, a [`MailboxServer`] keeps them, and the recipient's
//! [`MailboxClient`] fetches them later. An [`address_record`] in the DHT says where a twin is.

pub mod address_record;
mod courier;
mod http;
mod mailbox_client;
mod mailbox_server;
mod web_dids;

pub use courier::{Directory, SwarmCourier, answer};
pub use mailbox_client::MailboxClient;
pub use mailbox_server::MailboxServer;
