//! The bodies of `Request::Model` and of its replies. All are JSON, except for file contents.

use pagi_api::models::{ModelFailure, Part};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

/// Maximum size of a request or reply, in bytes. A private request is limited to 1 MiB.
pub const MAX_BYTES: usize = 1000 * 1024;

/// A request to a lender.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// Asks which models the lender offers to the requesting node. The reply is a `PeerModels`.
    Offer,
    /// Asks for a range of a model file. The reply is the raw bytes, or empty if none are available.
    File {
        /// The file, as the catalogue names it.
        cid: String,
        /// The offset of the first byte.
        offset: u64,
    },
    /// Begins an answer. The reply is a [`Batch`].
    Start {
        /// Identifies the answer in later requests.
        id: Uuid,
        /// The model that the borrower's user chose. No other one may read the request.
        model: String,
        /// A request of the chat completions API.
        request: Value,
        /// The text that a previous lender generated before it failed.
        begun: String,
    },
    /// Polls for the next parts of an answer; safe to retry. The reply is a [`Batch`].
    Next {
        /// The answer.
        id: Uuid,
        /// How many parts have arrived.
        from: usize,
    },
    /// Cancels an answer. The reply is empty.
    Stop {
        /// The answer.
        id: Uuid,
    },
}

/// The next parts of an answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// The model that writes it.
    pub model: String,
    /// Empty if the model has produced nothing new yet.
    pub parts: Vec<Part>,
    /// The failure that ended the answer after these parts. A complete answer ends with [`Part::Done`] instead.
    pub failure: Option<ModelFailure>,
}

impl Batch {
    /// A batch that reports that this lender cannot answer now.
    pub(crate) fn unavailable(why: impl Into<String>) -> Self {
        Self {
            failure: Some(ModelFailure::Unavailable(why.into())),
            ..Self::default()
        }
    }
}

/// Serialises `message` for sending.
pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    // Only maps with non-string keys fail to serialise, and these types have none.
    serde_json::to_vec(message).unwrap_or_default()
}
