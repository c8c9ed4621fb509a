//! `did:jwk` (did:jwk Method Specification): the identifier is a public JSON Web Key in base64url.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use super::{ResolveError, malformed};

/// The document of `did`, whose last part is `encoded`.
pub(super) fn document(did: &str, encoded: &str) -> Result<Value, ResolveError> {
    let bad = |reason| malformed("did:jwk", reason);
    let bytes = URL_SAFE_NO_PAD
        .decode(encoded)
        .map_err(|_| bad("it is not base64url"))?;
    let jwk: Value = serde_json::from_slice(&bytes).map_err(|_| bad("it is not JSON"))?;
    if !jwk["kty"].is_string() {
        return Err(bad("it is not a JSON Web Key"));
    }
    if jwk.get("d").or(jwk.get("k")).is_some() {
        return Err(bad("it holds a secret key"));
    }
    let id = format!("{did}#0");
    let signs = jwk["use"] != "enc" && jwk["crv"] != "X25519";
    let agrees = jwk["use"] != "sig" && jwk["crv"] != "Ed25519";
    let mut document = json!({
        "@context": ["https://www.w3.org/ns/did/v1", "https://w3id.org/security/suites/jws-2020/v1"],
        "id": did,
        "verificationMethod": [{"id": id, "type": "JsonWebKey2020", "controller": did, "publicKeyJwk": jwk}],
    });
    for (relation, listed) in [
        ("assertionMethod", signs),
        ("authentication", signs),
        ("capabilityInvocation", signs),
        ("capabilityDelegation", signs),
        ("keyAgreement", agrees),
    ] {
        if listed {
            document[relation] = json!([id]);
        }
    }
    Ok(document)
}
