//! What a DID document says of its owner: its keys for each purpose (DID Core 1.0, section 5.3), and where its
//! messages go (DIDComm v2.1, section "Service Endpoint").

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use multibase::Base;
use pagi_messages::Did;
use serde_json::Value;

use crate::{
    AnyDid,
    resolve::{ED25519, ResolveError, X25519, check_web, resolve},
};

/// Maximum number of keys considered per purpose, and of routing keys per endpoint.
const MAX_KEYS: usize = 16;
/// Longest key as text, bytes. Base58 takes quadratic time.
const MAX_KEY_TEXT: usize = 64;

/// What a signing key is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Signing messages.
    Authentication,
    /// Issuing credentials.
    Assertion,
}

/// An X25519 key that messages are encrypted for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgreementKey {
    /// Its id, with the DID.
    pub id: String,
    /// The public key.
    pub key: [u8; 32],
}

/// Where the messages for a DID go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// An HTTP URL, or the DID of a mediator.
    pub uri: String,
    /// The keys of the mediators on the way; the first one gets the message first.
    pub routing_keys: Vec<String>,
}

/// A DID and its document.
#[derive(Clone, Debug, PartialEq)]
pub struct Party {
    did: AnyDid,
    document: Value,
}

impl Party {
    /// Resolves a DID: uses its entry in `fetched` if there is one, otherwise the document encoded in the DID.
    ///
    /// # Errors
    /// [`ResolveError`]; [`ResolveError::Elsewhere`] for a `did:web` that is not among them.
    pub fn of(did: &AnyDid, fetched: &[Self]) -> Result<Self, ResolveError> {
        if let Some(party) = fetched.iter().find(|party| party.did == *did) {
            return Ok(party.clone());
        }
        let document = resolve(did.as_str())?;
        Ok(Self {
            did: did.clone(),
            document,
        })
    }

    /// The party of a `did:web`, by the document that was fetched for it.
    ///
    /// # Errors
    /// As [`check_web`].
    pub fn of_web(did: &AnyDid, document: Value) -> Result<Self, ResolveError> {
        let document = check_web(did.as_str(), document)?;
        Ok(Self {
            did: did.clone(),
            document,
        })
    }

    /// Its DID.
    #[must_use]
    pub fn did(&self) -> &AnyDid {
        &self.did
    }

    /// The Ed25519 key with the id `kid`, as a `did:key`, where the document lists it for this purpose.
    ///
    /// # Errors
    /// [`ResolveError::NoKey`].
    pub fn signing_key(&self, kid: &str, purpose: Purpose) -> Result<Did, ResolveError> {
        let relation = match purpose {
            Purpose::Authentication => "authentication",
            Purpose::Assertion => "assertionMethod",
        };
        let mut keys = self.keys(relation, ED25519);
        keys.find(|(id, key)| self.names(kid, id, ED25519, key))
            .and_then(|(_, key)| format!("did:key:{}", multikey(ED25519, &key)).parse().ok())
            .ok_or(ResolveError::NoKey {
                curve: "Ed25519",
                relation,
            })
    }

    /// The X25519 keys with the id `kid`, or all of them: each of the owner's devices may have its own.
    ///
    /// # Errors
    /// [`ResolveError::NoKey`] where there is none.
    pub fn agreement_keys(&self, kid: Option<&str>) -> Result<Vec<AgreementKey>, ResolveError> {
        let relation = "keyAgreement";
        let keys: Vec<AgreementKey> = self
            .keys(relation, X25519)
            .filter(|(id, key)| kid.is_none_or(|kid| self.names(kid, id, X25519, key)))
            .map(|(id, key)| AgreementKey {
                id: kid.map_or(id, str::to_owned),
                key,
            })
            .collect();
        if keys.is_empty() {
            return Err(ResolveError::NoKey {
                curve: "X25519",
                relation,
            });
        }
        Ok(keys)
    }

    /// The first DIDComm v2 endpoint that is reached by HTTP or through a mediator.
    #[must_use]
    pub fn endpoint(&self) -> Option<Endpoint> {
        let is_didcomm = |service: &&Value| {
            list(&service["type"])
                .iter()
                .any(|kind| kind == "DIDCommMessaging")
        };
        let mut services = list(&self.document["service"]).iter().filter(is_didcomm);
        services.find_map(|service| {
            list(&service["serviceEndpoint"])
                .iter()
                .find_map(|endpoint| {
                    // Before version 2.1 the endpoint was a string, and the other fields were on the service
                    // object.
                    let (uri, details) = match endpoint.as_str() {
                        Some(uri) => (uri, service),
                        None => (endpoint["uri"].as_str()?, endpoint),
                    };
                    let accept = list(&details["accept"]);
                    let spoken = accept.is_empty() || accept.iter().any(|one| one == "didcomm/v2");
                    let reached = ["https://", "http://", "did:"]
                        .iter()
                        .any(|start| uri.starts_with(start));
                    let keys = list(&details["routingKeys"]);
                    (spoken && reached && keys.len() <= MAX_KEYS).then(|| Endpoint {
                        uri: uri.to_owned(),
                        routing_keys: keys
                            .iter()
                            .filter_map(Value::as_str)
                            .map(|id| self.absolute(id))
                            .collect(),
                    })
                })
        })
    }

    /// The ids and bytes of the keys of one curve under a relation. A key of another DID is never among them.
    fn keys(&self, relation: &str, curve: [u8; 2]) -> impl Iterator<Item = (String, [u8; 32])> {
        let id_of = |method: &Value| method["id"].as_str().map(|id| self.absolute(id));
        let listed = list(&self.document[relation]).iter().take(MAX_KEYS);
        listed.filter_map(move |entry| {
            let method = match entry.as_str().map(|id| self.absolute(id)) {
                Some(id) => {
                    let mut methods = list(&self.document["verificationMethod"]).iter();
                    methods.find(|method| id_of(method).as_ref() == Some(&id))?
                }
                None => entry,
            };
            let id = id_of(method)?;
            let own = id.split_once('#')?.0 == self.did.as_str();
            Some((id, key_of(method, curve).filter(|_| own)?))
        })
    }

    fn absolute(&self, id: &str) -> String {
        match id.starts_with('#') {
            true => format!("{}{id}", self.did),
            false => id.to_owned(),
        }
    }

    /// Whether `kid` names the key that the document calls `id`.
    fn names(&self, kid: &str, id: &str, curve: [u8; 2], key: &[u8; 32]) -> bool {
        // Older libraries identify a did:peer:2 key by its multibase text, or by the first 8 characters of that.
        let older = |(did, name): (&str, &str)| {
            let (text, name) = (multikey(curve, key), name.strip_prefix('z').unwrap_or(name));
            let starts = text.get(1..).is_some_and(|text| text.starts_with(name));
            did == self.did.as_str() && did.starts_with("did:peer:2") && name.len() >= 8 && starts
        };
        kid == id || kid.split_once('#').is_some_and(older)
    }
}

/// The key of a verification method, where it is of this curve.
fn key_of(method: &Value, curve: [u8; 2]) -> Option<[u8; 32]> {
    let name = if curve == ED25519 {
        "Ed25519"
    } else {
        "X25519"
    };
    let text = |value: &'_ Value| {
        value
            .as_str()
            .filter(|text| text.len() <= MAX_KEY_TEXT)
            .map(str::to_owned)
    };
    if let Some(jwk) = method.get("publicKeyJwk") {
        let public = jwk["kty"] == "OKP" && jwk["crv"] == name && jwk.get("d").is_none();
        let bytes = URL_SAFE_NO_PAD
            .decode(text(&jwk["x"])?)
            .ok()
            .filter(|_| public)?;
        return bytes.try_into().ok();
    }
    let bytes = match text(&method["publicKeyMultibase"]) {
        Some(key) => multibase::decode(key).ok()?.1,
        None => Base::Base58Btc
            .decode(text(&method["publicKeyBase58"])?)
            .ok()?,
    };
    // A bare key has its curve in the type of the method.
    let bare = bytes.len() == 32 && method["type"].as_str()?.starts_with(name);
    let key = if bare {
        &bytes
    } else {
        bytes.strip_prefix(&curve)?
    };
    key.try_into().ok()
}

fn multikey(curve: [u8; 2], key: &[u8; 32]) -> String {
    multibase::encode(Base::Base58Btc, [&curve[..], key].concat())
}

/// The items of an array; a single value is treated as a list of one.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        one => std::slice::from_ref(one),
    }
}
