//! Notices: statements that a swarm distributes and stores. Each carries its own signatures, so any peer may
//! relay it.
//!
//! They are gossiped on the notice topic when created; a node that connects later requests them.

use serde::{Deserialize, Serialize};

use crate::{order::Order, release::Release, rotation::RotationStatement, signed::Signed};

/// Longest credential or status list in a notice, bytes.
pub const MAX_DOCUMENT_BYTES: usize = 32 * 1024;
/// Maximum number of notices in a reply.
pub const MAX_NOTICES: usize = 256;

/// A notice.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Notice {
    /// A twin has a new key.
    Rotation {
        /// The statement signed by both keys.
        statement: RotationStatement,
    },
    /// A new build of the program.
    Release {
        /// Its manifest.
        release: Signed<Release>,
    },
    /// An order to stop or resume.
    Order {
        /// The order.
        order: Signed<Order>,
    },
    /// A credential that its issuer has published.
    Credential {
        /// The credential as JSON, with its proof.
        document: String,
    },
    /// Which of its credentials an issuer has revoked.
    StatusList {
        /// The status list credential as JSON, with its proof.
        document: String,
    },
}

/// A notice as it is gossiped. Each publication has a fresh nonce, so that the notice can be gossiped again for
/// peers that missed it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Announcement {
    /// The notice.
    pub notice: Notice,
    /// Any number.
    pub nonce: u64,
}
