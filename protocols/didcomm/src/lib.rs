//! DIDComm v2 as pure data: packing and unpacking envelopes. Replay protection is the inbox's job:
//! [`Unpacked::valid_until_s`] says how long it has to remember a message.
//!
//! Nothing here opens a socket or reads a clock; the time of an [`unpack`] comes in as an argument.
//! Ephemeral keys and nonces are the one exception to purity: the cipher suite draws them from the
//! operating system itself, so that no caller can hand in a repeated one.
//!
//! - [`message`]: the plaintext message and its attachments;
//! - [`envelope`]: [`pack`] and [`unpack`], with the rules for authenticating the sender;
//! - [`receipt`]: the recipient's signed statement of what became of a message;
//! - [`mod@resolve`]: resolution of DIDs that encode their own document;
//! - [`party`] and [`route`]: the keys and the endpoint in a document;
//! - [`protocols`]: trust ping, discover features, basic message, problem report, and research
//!   coordination.
//!
//! Source: DIDComm Messaging v2.1 (Decentralized Identity Foundation). Only X25519 and Ed25519 keys are
//! supported, and our own side is always a `did:key`. Outgoing messages are encrypted with A256CBC-HS512,
//! which every DIDComm agent must support; incoming anonymous envelopes may also use A256GCM or XC20P.

mod any_did;
pub mod envelope;
pub mod error;
mod header;
mod jwe;
mod jws;
pub mod message;
pub mod party;
pub mod protocols;
pub mod receipt;
pub mod resolve;
pub mod route;

pub use any_did::AnyDid;
pub use envelope::{Limits, Packing, Unpacked, media_type, pack, pack_for, unpack, unpack_with};
pub use error::{DidcommError, Problem};
pub use message::{Attachment, AttachmentData, Headers, Message};
pub use party::{Party, Purpose};
pub use protocols::{
    BasicMessage, Content, DiscoverFeatures, Forward, Pickup, ProblemReport, Research, TrustPing,
};
pub use receipt::{Fate, Receipt, ReceiptError};
pub use route::Route;

/// Media type of a plaintext message.
pub const PLAIN: &str = "application/didcomm-plain+json";
/// Media type of a signed message.
pub const SIGNED: &str = "application/didcomm-signed+json";
/// Media type of an encrypted message: what an HTTP transport sends as `Content-Type`.
pub const ENCRYPTED: &str = "application/didcomm-encrypted+json";

/// Whether `typ` names the media type `expected`; RFC 7515 section 4.1.9 lets `application/` be left out.
pub(crate) fn same_media_type(typ: &str, expected: &str) -> bool {
    // The PyPI package didcomm-messaging 0.1.1 writes this, and other libraries read it.
    let typ = if typ == "application/didcomm+encrypted" {
        ENCRYPTED
    } else {
        typ
    };
    typ == expected || (!typ.contains('/') && expected.strip_prefix("application/") == Some(typ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_that_others_give_an_envelope_are_taken_for_an_envelope_alone() {
        for typ in [
            ENCRYPTED,
            "didcomm-encrypted+json",
            "application/didcomm+encrypted",
        ] {
            assert!(
                same_media_type(typ, ENCRYPTED) && !same_media_type(typ, PLAIN),
                "{typ}"
            );
        }
    }
}
