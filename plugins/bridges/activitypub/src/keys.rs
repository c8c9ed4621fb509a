//! Keys. The crate `rsa` only makes them: its private operations leak through timing (RUSTSEC-2023-0071), so
//! `ring` signs and verifies.

use std::io;

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use pagi_messages::Did;
use ring::{
    digest,
    rand::{SecureRandom, SystemRandom},
    signature::{self, RsaKeyPair, UnparsedPublicKey, VerificationAlgorithm},
};
use rsa::{
    pkcs8::{EncodePrivateKey, EncodePublicKey, LineEnding, SubjectPublicKeyInfoRef},
    rand_core::{TryCryptoRng, TryRng},
};
use serde::{Deserialize, Serialize};

/// The size that every server takes.
const RSA_BITS: usize = 2048;
/// An RSA key of 8192 bits fits.
const MAX_PEM_BYTES: usize = 2048;

/// Why one of our own keys cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("an account's RSA key cannot be made or used: {0}")]
pub struct KeyError(String);

fn failed(error: impl std::fmt::Display) -> KeyError {
    KeyError(error.to_string())
}

/// Random bytes from the operating system.
///
/// # Errors
/// If it gives none.
pub fn random<const N: usize>() -> Result<[u8; N], KeyError> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(failed)?;
    Ok(bytes)
}

/// The SHA-256 of a text, as 43 characters that fit into a URL.
pub fn fingerprint(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest::digest(&digest::SHA256, text.as_bytes()))
}

/// The operating system's randomness in the form that `rsa` wants.
struct SystemRng;

impl TryRng for SystemRng {
    type Error = io::Error;

    fn try_next_u32(&mut self) -> io::Result<u32> {
        random().map(u32::from_le_bytes).map_err(io::Error::other)
    }

    fn try_next_u64(&mut self) -> io::Result<u64> {
        random().map(u64::from_le_bytes).map_err(io::Error::other)
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> io::Result<()> {
        let filled = SystemRandom::new().fill(bytes);
        filled.map_err(|error| io::Error::other(failed(error)))
    }
}

impl TryCryptoRng for SystemRng {}

/// An RSA key pair as it is stored.
#[derive(Clone, Serialize, Deserialize)]
pub struct StoredKey {
    /// PKCS #8, in base64.
    private: String,
    /// The public key as other servers want it: SubjectPublicKeyInfo in PEM.
    pub public_pem: String,
}

impl StoredKey {
    /// Makes a key pair. Keeps a processor busy for about a second.
    ///
    /// # Errors
    /// If the system gives no randomness.
    pub fn generate() -> Result<Self, KeyError> {
        let key = rsa::PrivateKey::new(&mut SystemRng, RSA_BITS).map_err(failed)?;
        let public = key.to_public_key().to_public_key_pem(LineEnding::LF);
        Ok(Self {
            private: STANDARD.encode(key.to_pkcs8_der().map_err(failed)?.as_bytes()),
            public_pem: public.map_err(failed)?,
        })
    }

    /// The signer that other servers know by the URL `key_id`.
    ///
    /// # Errors
    /// If the stored key is damaged.
    pub fn signer(&self, key_id: String) -> Result<Signer, KeyError> {
        let der = STANDARD.decode(&self.private).map_err(failed)?;
        let pair = RsaKeyPair::from_pkcs8(&der).map_err(failed)?;
        Ok(Signer { key_id, pair })
    }
}

/// Signs for one actor.
pub struct Signer {
    /// The URL of the public key.
    pub key_id: String,
    pair: RsaKeyPair,
}

impl Signer {
    /// RSASSA-PKCS1-v1_5 with SHA-256, in base64.
    ///
    /// # Errors
    /// If the system gives no randomness.
    pub fn sign(&self, text: &str) -> Result<String, KeyError> {
        let mut signed = vec![0; self.pair.public().modulus_len()];
        let (padding, random) = (&signature::RSA_PKCS1_SHA256, SystemRandom::new());
        let done = self
            .pair
            .sign(padding, &random, text.as_bytes(), &mut signed);
        done.map_err(failed)?;
        Ok(STANDARD.encode(signed))
    }
}

/// Somebody else's public key, in base64.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublicKey {
    /// PKCS #1. Only 2048 to 8192 bits verify.
    Rsa(String),
    /// The 32 bytes.
    Ed25519(String),
}

impl PublicKey {
    /// Reads a `publicKeyPem`. Servers break its lines in many ways, so white space is ignored.
    pub fn from_pem(pem: &str) -> Option<Self> {
        let mut parts = pem.get(..MAX_PEM_BYTES.min(pem.len()))?.split("-----");
        let (label, body) = (parts.nth(1)?, parts.next()?);
        let body: String = body.split_whitespace().collect();
        if label == "BEGIN RSA PUBLIC KEY" {
            return Some(Self::Rsa(body));
        }
        let der = STANDARD.decode(body).ok()?;
        let info = SubjectPublicKeyInfoRef::try_from(der.as_slice()).ok()?;
        let key = STANDARD.encode(info.subject_public_key.as_bytes()?);
        match info.algorithm.oid.to_string().as_str() {
            "1.2.840.113549.1.1.1" => Some(Self::Rsa(key)),
            "1.3.101.112" => Some(Self::Ed25519(key)),
            _ => None,
        }
    }

    /// Reads a `publicKeyMultibase` of Ed25519 (FEP-521a).
    pub fn from_multibase(key: &str) -> Option<Self> {
        let did: Did = format!("did:key:{}", key.get(..48)?).parse().ok()?;
        let key = did.public_key().ok()?;
        Some(Self::Ed25519(STANDARD.encode(key.as_bytes())))
    }

    /// Whether this key made `signed` over `text`. `algorithm` has the names of either kind of HTTP signature.
    pub fn verifies(&self, algorithm: Option<&str>, text: &str, signed: &[u8]) -> bool {
        let algorithm = algorithm.filter(|name| *name != "hs2019");
        let (method, key): (&dyn VerificationAlgorithm, _) = match (self, algorithm) {
            (Self::Rsa(key), None | Some("rsa-sha256" | "rsa-v1_5-sha256")) => {
                (&signature::RSA_PKCS1_2048_8192_SHA256, key)
            }
            (Self::Rsa(key), Some("rsa-sha512")) => (&signature::RSA_PKCS1_2048_8192_SHA512, key),
            (Self::Rsa(key), Some("rsa-pss-sha512")) => (&signature::RSA_PSS_2048_8192_SHA512, key),
            (Self::Ed25519(key), None | Some("ed25519")) => (&signature::ED25519, key),
            _ => return false,
        };
        STANDARD.decode(key).is_ok_and(|key| {
            let key = UnparsedPublicKey::new(method, key);
            key.verify(text.as_bytes(), signed).is_ok()
        })
    }
}
