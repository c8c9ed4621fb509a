//! What the log needs of the rest of the node.

use std::time::Duration;

use pagi_macros::dyn_async;
use pagi_messages::Did;

/// Extracts a message's author and its time by that author's clock (milliseconds since the Unix epoch). Returns
/// `None` for a message that the log does not keep. Verifies nothing.
pub type Glance = fn(&[u8]) -> Option<(Did, u64)>;

/// The swarm.
#[dyn_async]
pub trait Swarm: Send + Sync {
    /// Whether a node belongs to it.
    fn has(&self, node: &Did) -> bool;

    /// Validates a message fetched by sync, and acts on it.
    ///
    /// # Errors
    /// The reason the message is rejected.
    async fn take(&self, data: &[u8]) -> Result<(), String>;

    /// Sends a private request to the peer `peer_id`.
    ///
    /// # Errors
    /// Why there is no answer.
    async fn request(
        &self,
        peer_id: &str,
        data: Vec<u8>,
        time: Duration,
    ) -> Result<Vec<u8>, String>;
}
