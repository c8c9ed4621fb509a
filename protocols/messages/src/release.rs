//! The manifest of a release: one build of the program for one platform.

use serde::{Deserialize, Serialize};

use crate::Domain;

/// What a publisher signs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// Grows with each release of a publisher, so that a later one can replace a mistake.
    pub serial: u64,
    /// By Semantic Versioning 2.0.0.
    pub version: String,
    /// Processor and system as Rust names them, such as `x86_64-linux`.
    pub platform: String,
    /// The program as a UnixFS file.
    pub cid: String,
    /// SHA-256 of the program, in hex.
    pub sha256: String,
    /// Its length.
    pub bytes: u64,
}

impl Domain for Release {
    const DOMAIN: &'static str = crate::wire::domain::RELEASE;
}
