//! Private messages between twins, and their transport between nodes.
//!
//! [`Mail`] writes, receives and stores the messages of a node's twins; what it needs from them is in [`ports`].
//! [`SwarmCourier`] delivers packed messages to other nodes. If a recipient is offline, a [`MailboxServer`] keeps
//! them, and the recipient's [`MailboxClient`] fetches them later. An [`address_record`] in the DHT says where a
//! twin is.

pub mod address_record;
mod courier;
mod error;
mod http;
mod mail;
mod mailbox_client;
mod mailbox_server;
mod messaging;
pub mod ports;
mod web_dids;

pub use courier::{Directory, SwarmCourier, answer};
pub use error::MailError;
pub use mail::Mail;
pub use mailbox_client::MailboxClient;
pub use mailbox_server::MailboxServer;
pub use messaging::{Carrier, MAX_PACKED_BYTES, MOST_MESSAGES, ReceiveError, Taken, recipients};
