//! Sealing signed bodies into content-addressed blocks, and opening them again.

use cid::Cid;
use pagi_messages::{
    Domain, Signed, SignedError, Verified, cid_of,
    content::{ContentError, check_cid, from_dag_cbor, to_dag_cbor},
    wire,
};
use serde::{Serialize, de::DeserializeOwned};

/// Why a block could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum BlockError {
    /// The block exceeds the size limit.
    #[error("the block has {bytes} bytes, more than {}", wire::MAX_BLOCK_BYTES)]
    TooLarge {
        /// Its size.
        bytes: usize,
    },
    /// The bytes do not match the CID, or are not DAG-CBOR of the expected shape.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The bytes are not the canonical encoding of their content.
    #[error("the block {0} is not in canonical form")]
    NotCanonical(Cid),
    /// The signature is wrong.
    #[error(transparent)]
    Signature(#[from] SignedError),
}

/// The block of a signed body, and its CID.
///
/// # Errors
/// [`ContentError::Encode`].
pub fn seal<T: Serialize>(body: &Verified<T>) -> Result<(Cid, Vec<u8>), ContentError> {
    let bytes = to_dag_cbor(body.as_signed())?;
    Ok((cid_of(&bytes), bytes))
}

/// Returns the signed body in a block after checking its size, hash, encoding and signature.
///
/// Non-canonical encodings are refused; otherwise the same artifact could count twice under two CIDs.
///
/// # Errors
/// [`BlockError`].
pub fn open<T: Domain + DeserializeOwned>(
    cid: &Cid,
    bytes: &[u8],
) -> Result<Verified<T>, BlockError> {
    if bytes.len() > wire::MAX_BLOCK_BYTES {
        return Err(BlockError::TooLarge { bytes: bytes.len() });
    }
    check_cid(cid, bytes)?;
    let signed: Signed<T> = from_dag_cbor(bytes)?;
    if to_dag_cbor(&signed)? != bytes {
        return Err(BlockError::NotCanonical(*cid));
    }
    Ok(signed.verify()?)
}
