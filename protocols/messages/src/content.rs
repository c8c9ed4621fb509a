//! DAG-CBOR encoding and the CIDs of what was encoded.
//!
//! Every block the swarm shares is CIDv1, codec dag-cbor (0x71), multihash sha2-256.

use cid::Cid;
use multihash_codetable::{Code, MultihashDigest};
use serde::{Serialize, de::DeserializeOwned};

/// The multicodec of DAG-CBOR.
pub const DAG_CBOR: u64 = 0x71;

/// Why a value could not be written as, or read from, DAG-CBOR.
#[derive(Debug, thiserror::Error)]
pub enum ContentError {
    /// The value has no DAG-CBOR form (for instance NaN or an integer beyond 64 bits).
    #[error("cannot encode as DAG-CBOR: {0}")]
    Encode(String),
    /// The bytes are not strict DAG-CBOR of the wanted shape.
    #[error("not DAG-CBOR of the expected shape: {0}")]
    Decode(String),
    /// The bytes do not hash to the requested CID.
    #[error("the bytes do not match {0}")]
    WrongHash(Cid),
}

/// Strict DAG-CBOR bytes of `value`.
///
/// # Errors
/// [`ContentError::Encode`].
pub fn to_dag_cbor<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, ContentError> {
    serde_ipld_dagcbor::to_vec(value).map_err(|error| ContentError::Encode(error.to_string()))
}

/// Decodes DAG-CBOR `bytes`. Some non-canonical encodings are accepted (shorter floats, for example), and so
/// are unknown fields if the type allows them. To require the canonical form, compare the bytes with the
/// value's [`to_dag_cbor`].
///
/// # Errors
/// [`ContentError::Decode`].
pub fn from_dag_cbor<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ContentError> {
    if !is_finite(bytes) {
        return Err(ContentError::Decode(
            "a number that is infinite or none at all".to_owned(),
        ));
    }
    serde_ipld_dagcbor::from_slice(bytes).map_err(|error| ContentError::Decode(error.to_string()))
}

/// Whether every float in CBOR `bytes` is finite. DAG-CBOR forbids NaN and infinities, but the decoder accepts
/// them, and the value could then not be re-encoded. Malformed input is left for the decoder to reject.
fn is_finite(mut bytes: &[u8]) -> bool {
    // DAG-CBOR has only definite lengths, so items can be scanned in sequence regardless of nesting.
    while let Some((head, rest)) = bytes.split_first() {
        let (kind, info) = (head >> 5, head & 31);
        let width = match info {
            24..=27 => 1 << (info - 24),
            _ => 0,
        };
        let Some((argument, rest)) = rest.split_at_checked(width) else {
            return true;
        };
        let number = argument
            .iter()
            .fold(0u64, |number, byte| number << 8 | u64::from(*byte));
        let finite = match (kind, info) {
            (7, 25) => number & 0x7c00 != 0x7c00,
            (7, 26) => number & 0x7f80_0000 != 0x7f80_0000,
            (7, 27) => f64::from_bits(number).is_finite(),
            _ => true,
        };
        if !finite {
            return false;
        }
        let text = match (kind, width) {
            (2 | 3, 0) => usize::from(info),
            (2 | 3, _) => usize::try_from(number).unwrap_or(usize::MAX),
            _ => 0,
        };
        bytes = rest.get(text..).unwrap_or_default();
    }
    true
}

/// The CID of DAG-CBOR `bytes`.
#[must_use]
pub fn cid_of(bytes: &[u8]) -> Cid {
    Cid::new_v1(DAG_CBOR, Code::Sha2_256.digest(bytes))
}

/// Checks that `bytes` are what `cid` names.
///
/// # Errors
/// [`ContentError::WrongHash`].
pub fn check_cid(cid: &Cid, bytes: &[u8]) -> Result<(), ContentError> {
    if cid_of(bytes) == *cid {
        Ok(())
    } else {
        Err(ContentError::WrongHash(*cid))
    }
}

/// Serde form of a CID as text (`bafy…`), for messages that stay JSON-compatible.
pub mod cid_text {
    use cid::Cid;
    use serde::{Deserialize, Deserializer, Serializer, de::Error as _};

    /// Writes the CID as text.
    ///
    /// # Errors
    /// Those of the serializer.
    pub fn serialize<S: Serializer>(cid: &Cid, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(cid)
    }

    /// Reads a CID from text.
    ///
    /// # Errors
    /// Where the text is not a CID.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Cid, D::Error> {
        read(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }

    /// Accepts only a CID's canonical text; otherwise one message would have many encodings.
    fn read(text: &str) -> Result<Cid, String> {
        let shown = || text.chars().take(128).collect::<String>();
        let cid: Cid = text
            .parse()
            .map_err(|_| format!("`{}` is not a CID", shown()))?;
        if cid.to_string() == text {
            Ok(cid)
        } else {
            Err(format!("`{}` is not the usual text of {cid}", shown()))
        }
    }

    /// The same for a list of CIDs.
    pub mod list {
        use cid::Cid;
        use serde::{Deserialize, Deserializer, Serializer, de::Error as _};

        /// Writes the CIDs as texts.
        ///
        /// # Errors
        /// Those of the serializer.
        pub fn serialize<S: Serializer>(cids: &[Cid], serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_seq(cids.iter().map(ToString::to_string))
        }

        /// Reads CIDs from texts.
        ///
        /// # Errors
        /// Where a text is not a CID.
        pub fn deserialize<'de, D: Deserializer<'de>>(
            deserializer: D,
        ) -> Result<Vec<Cid>, D::Error> {
            Vec::<String>::deserialize(deserializer)?
                .iter()
                .map(|text| super::read(text).map_err(D::Error::custom))
                .collect()
        }
    }
}

/// Checks that a name is a single path component, so that a file of that name stays inside its folder.
///
/// # Errors
/// What is wrong with the name, phrased to follow it in a sentence.
pub fn check_name(name: &str) -> Result<(), &'static str> {
    match name {
        "" => Err("is empty"),
        "." | ".." => Err("leads to another folder"),
        _ if name.contains('/') => Err("holds a `/`"),
        _ if name.contains('\0') => Err("holds a NUL"),
        _ if cfg!(windows) && name.contains(['\\', ':']) => Err("holds a `\\` or `:`"),
        _ if name.len() > 255 => Err("is longer than 255 bytes"),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn what_is_no_number_is_not_read() {
        let one = to_dag_cbor(&json!({"a": [1.5, "\u{fb}", 300], "b": -1.0e300})).unwrap();
        assert!(from_dag_cbor::<Value>(&one).is_ok());
        for number in [f64::NAN, -f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            let number = number.to_be_bytes();
            // {"a": [NUMBER]}, and NUMBER alone.
            let nested = [&[0xa1, 0x61, b'a', 0x81, 0xfb][..], &number].concat();
            assert!(from_dag_cbor::<ipld_core::ipld::Ipld>(&nested).is_err());
            assert!(from_dag_cbor::<f64>(&[&[0xfb][..], &number].concat()).is_err());
            // The same bytes within a text or bytes are none of its business.
            let bytes = [&[0x49, 0xfb][..], &number].concat();
            assert!(from_dag_cbor::<ipld_core::ipld::Ipld>(&bytes).is_ok());
        }
        assert!(from_dag_cbor::<f32>(&[0xfa, 0x7f, 0x80, 0, 0]).is_err());
    }

    #[test]
    fn equal_values_have_equal_cids_whatever_the_key_order() {
        let one = to_dag_cbor(&json!({"b": 1, "aa": [true, null]})).unwrap();
        let two = to_dag_cbor(&json!({"aa": [true, null], "b": 1})).unwrap();
        assert_eq!(one, two);
        let cid = cid_of(&one);
        assert!(cid.to_string().starts_with("bafyrei"));
        assert!(check_cid(&cid, &two).is_ok());
        assert!(check_cid(&cid, b"other").is_err());
        let back: Value = from_dag_cbor(&one).unwrap();
        assert_eq!(back, json!({"aa": [true, null], "b": 1}));
    }

    #[test]
    fn a_cid_has_one_text() {
        #[derive(serde::Deserialize)]
        struct One {
            #[serde(with = "cid_text")]
            cid: Cid,
        }
        let cid = cid_of(b"x");
        let read = |text: &str| serde_json::from_value::<One>(json!({ "cid": text }));
        assert_eq!(read(&cid.to_string()).unwrap().cid, cid);
        let mut other = cid.to_string();
        let last = other.pop().unwrap().to_ascii_uppercase();
        other.push(last);
        assert!(last.is_ascii_digit() || read(&other).is_err(), "{other}");
        let base58 = cid.to_string_of_base(multibase::Base::Base58Btc);
        assert!(read(&base58.unwrap()).is_err());
    }

    #[test]
    fn nan_and_trailing_bytes_are_refused() {
        assert!(to_dag_cbor(&f64::NAN).is_err());
        let mut bytes = to_dag_cbor(&1u8).unwrap();
        bytes.push(0);
        assert!(from_dag_cbor::<u8>(&bytes).is_err());
    }
}
