//! Sharing models between nodes. A node lends its language model to nodes that its user chose, and serves the
//! files of public models to every member.
//!
//! Everything uses private requests ([`wire`]), so it is end-to-end encrypted and works through relays. The
//! [`Borrower`] polls for the next parts of an answer. The [`Lender`] replies as soon as it has some, or with an
//! empty batch after [`HEARTBEAT`], so that a borrower does not mistake a slow model for a dead machine.

mod borrower;
mod lender;
pub mod wire;

use std::time::Duration;

use pagi_macros::dyn_async;
use pagi_messages::Did;

pub use borrower::{Borrower, file_range, offer_of};
pub use lender::{Lender, Lent, LocalModels};

/// The longest time a lender holds a poll before it replies.
pub const HEARTBEAT: Duration = Duration::from_millis(400);

/// The transport to other nodes.
#[dyn_async]
pub trait Link: Send + Sync {
    /// Sends a request to `node` and returns its reply.
    ///
    /// # Errors
    /// A human-readable reason why no reply arrived within `timeout`.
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
