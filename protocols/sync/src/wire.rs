//! Requests and responses, encoded as DAG-CBOR. Their content is untrusted.

use pagi_messages::{
    Did,
    content::{ContentError, from_dag_cbor, to_dag_cbor},
};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::index::{Fingerprint, Id, Stamp};

/// Largest request or response, in bytes.
pub const MAX_BYTES: usize = 1024 * 1024;
/// Maximum number of author summaries in one request.
pub const MAX_AUTHORS: usize = 1024;
/// Maximum number of ranges in one request.
pub const MAX_RANGES: usize = 64;
/// A range with at most this many messages is listed; a larger one is split.
pub const MAX_LISTED: usize = 512;
/// Maximum number of messages listed in one response.
pub const MAX_LISTED_TOTAL: usize = 8192;
/// Number of parts a range is split into.
pub const PARTS: usize = 16;
/// Maximum number of messages fetched in one request.
pub const MAX_FETCHED: usize = 2048;
/// Maximum bytes of messages in one response.
pub const MAX_FETCHED_BYTES: usize = 768 * 1024;

/// A summary of one author's messages on the requesting node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Whose messages.
    pub author: Did,
    /// The requesting node wants no messages with this timestamp or an earlier one.
    pub floor: u64,
    /// The fingerprint of its messages after `floor`.
    pub has: Fingerprint,
}

/// A time range of one author's messages, in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// Whose messages.
    pub author: Did,
    /// The start, inclusive.
    pub from: u64,
    /// The end, exclusive.
    pub to: u64,
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "ask", rename_all = "snake_case")]
pub enum Request {
    /// Asks where the two logs differ.
    Compare {
        /// Compare only messages before this time. Newer ones may still arrive by gossip.
        to: u64,
        /// The requesting node wants no messages with this timestamp or an earlier one, from any author.
        horizon: u64,
        /// The time up to which the requesting node had all of the responder's messages after its last
        /// complete session.
        done: u64,
        /// The requesting node's messages, per author. It has none from authors that are not listed.
        has: Vec<Summary>,
    },
    /// Asks what these spans contain.
    Expand {
        /// Spans whose fingerprints differed.
        spans: Vec<Span>,
    },
    /// Asks for these messages.
    Fetch {
        /// The messages, grouped by author.
        wanted: Vec<Wanted>,
    },
}

/// Messages of one author.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// The author.
    pub author: Did,
    /// The stamps of the messages.
    pub stamps: Vec<Stamp>,
}

/// What the answering node has in one span.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The span.
    pub span: Span,
    /// The messages in the span.
    pub has: Holding,
}

/// A set of messages, as a fingerprint or as a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holding {
    /// The fingerprint.
    Print(Fingerprint),
    /// The timestamp and id of each message.
    Listed(Vec<(u64, Id)>),
}

/// A response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub enum Response {
    /// Answers [`Request::Compare`] and [`Request::Expand`] with what the responder has.
    Parts {
        /// The spans that contain messages. Omitted spans are empty, or the same on both sides.
        parts: Vec<Part>,
    },
    /// To [`Request::Fetch`]: the messages as they were signed. Those that are gone are left out.
    Messages {
        /// In the order asked for.
        messages: Vec<ByteBuf>,
    },
}

/// Encodes a request or a response.
///
/// # Errors
/// [`ContentError::Encode`].
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, ContentError> {
    to_dag_cbor(value)
}

/// Decodes a request.
///
/// # Errors
/// [`ContentError::Decode`].
pub fn request(bytes: &[u8]) -> Result<Request, ContentError> {
    from_dag_cbor(bytes)
}

/// Decodes a response.
///
/// # Errors
/// [`ContentError::Decode`].
pub fn response(bytes: &[u8]) -> Result<Response, ContentError> {
    from_dag_cbor(bytes)
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_largest_messages_fit() {
        let author = SigningIdentity::from_seed(&[1; 32]).did().clone();
        let id = Id([255; 16]);
        let has = Fingerprint {
            count: u32::MAX,
            ids: id,
        };
        let summary = Summary {
            author: author.clone(),
            floor: u64::MAX >> 1,
            has,
        };
        let compare = Request::Compare {
            to: u64::MAX >> 1,
            horizon: 0,
            done: 0,
            has: vec![summary; MAX_AUTHORS],
        };
        let stamp = Stamp {
            at: u64::MAX >> 1,
            id,
        };
        let wanted = Wanted {
            author: author.clone(),
            stamps: vec![stamp; MAX_FETCHED],
        };
        let fetch = Request::Fetch {
            wanted: vec![wanted],
        };
        for request in [compare, fetch] {
            let bytes = encode(&request).unwrap();
            assert!(bytes.len() <= MAX_BYTES, "{}", bytes.len());
            assert_eq!(super::request(&bytes).unwrap(), request);
        }
        let span = Span {
            author,
            from: 0,
            to: u64::MAX >> 1,
        };
        let part = |has| Part {
            span: span.clone(),
            has,
        };
        let listed = vec![(u64::MAX >> 1, id); MAX_LISTED_TOTAL];
        let mut parts = vec![part(Holding::Listed(listed))];
        parts.extend(vec![part(Holding::Print(has)); MAX_RANGES * PARTS]);
        let response = Response::Parts { parts };
        let bytes = encode(&response).unwrap();
        assert!(bytes.len() <= MAX_BYTES, "{}", bytes.len());
        assert_eq!(super::response(&bytes).unwrap(), response);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let _ = request(&bytes);
            let _ = response(&bytes);
        }
    }
}
