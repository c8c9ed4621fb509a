//! Models between nodes. A node lends its language model to nodes that its user chose, and gives the files of
//! public models to every member.
//!
//! All of it is private requests ([`wire`]), so it is encrypted from end to end and gets through relays. The
//! [`Borrower`] asks again and again for the next parts of an answer. The [`Lender`] replies as soon as it has
//! some, and after [`HEARTBEAT`] without any: so a borrower does not mistake a slow model for a dead machine.

mod borrower;
mod lender;
pub mod wire;

use std::time::Duration;

use async_trait::async_trait;
use pagi_messages::Did;

pub use borrower::{Borrower, file_range, offer_of};
pub use lender::{Lender, Lent, LocalModels};

/// The longest that a lender keeps a request waiting.
pub const HEARTBEAT: Duration = Duration::from_millis(400);

/// The way to other nodes.
#[async_trait]
pub trait Link: Send + Sync {
    /// Sends a request to `node` and gives its reply.
    ///
    /// # Errors
    /// Why no reply came within `timeout`, for people.
    async fn request(
        &self,
        node: &Did,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, String>;

    /// Whether there is a connection with `node` now.
    async fn is_connected(&self, node: &Did) -> bool;
}

#[cfg(test)]
mod tests;
