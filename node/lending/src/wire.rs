//! The bodies of `Request::Model` and of its replies: JSON, but for the bytes of files.

use pagi_api::models::{ModelFailure, Part};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

/// The most bytes of a request or reply: a private request holds 1 MiB.
pub const MAX_BYTES: usize = 1000 * 1024;

/// What a lender is asked.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ask {
    /// What it offers the asking node. The reply is a `PeerModels`.
    Offer,
    /// A range of a model's file. The reply is its bytes, and empty where there are none.
    File {
        /// The file, as the catalogue names it.
        cid: String,
        /// The first byte.
        offset: u64,
    },
    /// Begins an answer. The reply is a [`Batch`].
    Start {
        /// Names the answer in further requests.
        id: Uuid,
        /// The model that the borrower's user chose. No other one may read the request.
        model: String,
        /// A request of the chat completions API.
        request: Value,
        /// The text that another lender had written before it was lost.
        begun: String,
    },
    /// The next parts of an answer; asking again is harmless. The reply is a [`Batch`].
    Next {
        /// The answer.
        id: Uuid,
        /// How many parts have arrived.
        from: usize,
    },
    /// Nobody waits for the answer any more. The reply is empty.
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
    /// None where the model is still at work.
    pub parts: Vec<Part>,
    /// Why no part follows these. A whole answer ends with [`Part::Done`] instead.
    pub failure: Option<ModelFailure>,
}

impl Batch {
    /// No answer can be had here now.
    pub(crate) fn unavailable(why: impl Into<String>) -> Self {
        Self {
            failure: Some(ModelFailure::Unavailable(why.into())),
            ..Self::default()
        }
    }
}

/// `message` as it is sent.
pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    // These types have no map with keys other than text, which alone could fail.
    serde_json::to_vec(message).unwrap_or_default()
}
