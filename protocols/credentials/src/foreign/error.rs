//! Why a foreign credential is invalid.

use crate::error::{CredentialError, ProofError};

/// Why a foreign credential is invalid or cannot be checked.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ForeignError {
    /// It breaks a rule that holds for our own credentials as well.
    #[error(transparent)]
    Credential(#[from] CredentialError),
    /// These contexts, by URL, are neither built in nor given.
    #[error("a context of the credential is missing: {}", .0.join(", "))]
    MissingContexts(Vec<String>),
    /// A context document cannot be used, for this reason.
    #[error("the context cannot be used: {0}")]
    BadContext(&'static str),
    /// The JSON-LD processor refuses it, for this reason.
    #[error("the credential is not valid JSON-LD: {0}")]
    NotJsonLd(String),
    /// This term or value would be dropped, so no signature over RDF covers it.
    #[error(
        "`{0}` has no meaning under the credential's contexts, so a signature would not cover it"
    )]
    Unsigned(String),
    /// Checking it could take too long, for this reason.
    #[error("the credential is too complex to check: {0}")]
    TooComplex(&'static str),
    /// The key that signed belongs to another DID than the issuer.
    #[error("the credential says it is issued by {issuer}, but its proof names the key {method}")]
    NotTheIssuers {
        /// The issuer, cut to 64 characters.
        issuer: String,
        /// The id of the key, cut to 64 characters.
        method: String,
    },
}

impl From<ProofError> for ForeignError {
    fn from(error: ProofError) -> Self {
        Self::Credential(error.into())
    }
}
