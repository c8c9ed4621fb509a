//! The DID of a sender or recipient, of any DID method.

use std::{fmt, str::FromStr, sync::Arc};

use pagi_messages::Did;
use serde::{Deserialize, Serialize};

use crate::resolve::ResolveError;

/// Maximum length of a DID in a message, in bytes. It is untrusted input and is stored with every message.
const MAX_BYTES: usize = 2048;

/// A DID of any method, well formed by DID Core 1.0, section 3.1. Only a `did:key` is sure to have a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct AnyDid(Arc<str>);

impl AnyDid {
    /// The DID as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// This DID as the type used for nodes and twins, if it is a `did:key`.
    #[must_use]
    pub fn key(&self) -> Option<Did> {
        self.0.parse().ok()
    }

    /// The DID of a key id (`DID#name`).
    ///
    /// # Errors
    /// [`ResolveError::Malformed`].
    pub fn of_key(kid: &str) -> Result<Self, ResolveError> {
        kid.split('#').next().unwrap_or_default().parse()
    }
}

impl FromStr for AnyDid {
    type Err = ResolveError;

    fn from_str(text: &str) -> Result<Self, ResolveError> {
        let bad = |method, reason| Err(ResolveError::Malformed { method, reason });
        if text.len() > MAX_BYTES {
            return bad("DID", "it is longer than 2,048 bytes");
        }
        let parts = text
            .strip_prefix("did:")
            .and_then(|rest| rest.split_once(':'));
        // `=` is not allowed, but some libraries pad the services of a did:peer with it.
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:%=".contains(&byte);
        match parts {
            Some(("key", _)) if text.parse::<Did>().is_err() => {
                bad("did:key", "it is not that of an Ed25519 key")
            }
            Some((method, name))
                if !method.is_empty() && !name.is_empty() && text.bytes().all(plain) =>
            {
                Ok(Self(text.into()))
            }
            _ => bad("DID", "it is not did:METHOD:NAME"),
        }
    }
}

impl TryFrom<String> for AnyDid {
    type Error = ResolveError;

    fn try_from(text: String) -> Result<Self, ResolveError> {
        text.parse()
    }
}

impl From<AnyDid> for String {
    fn from(did: AnyDid) -> Self {
        did.0.to_string()
    }
}

impl From<&Did> for AnyDid {
    fn from(did: &Did) -> Self {
        Self(did.as_str().into())
    }
}

impl From<&Self> for AnyDid {
    fn from(did: &Self) -> Self {
        did.clone()
    }
}

impl PartialEq<Did> for AnyDid {
    fn eq(&self, other: &Did) -> bool {
        self.as_str() == other.as_str()
    }
}

impl fmt::Display for AnyDid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
