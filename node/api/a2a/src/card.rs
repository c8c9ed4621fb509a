//! Agent cards (section 4.4) and their signatures (section 8.4). Pure.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use multibase::Base;
use pagi_messages::{Did, SigningIdentity};
use serde_json::{Value, json};

use crate::{Agent, Place, Skill};

const MAX_EXAMPLES: usize = 3;

/// The signed card of a twin whose endpoint is `url`.
///
/// No value in it is empty: libraries disagree on whether such values are part of what is signed.
pub(crate) fn signed(agent: &Agent, skills: &[Skill], url: &str, node: &SigningIdentity) -> Value {
    let said = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let interface =
        |binding| json!({"url": url, "protocolBinding": binding, "protocolVersion": a2a::VERSION});
    let anything = json!({"id": "goal", "name": "goal", "tags": ["goal"], "description": "Works on a goal in plain words"});
    let skills: Vec<Value> = std::iter::once(anything)
        .chain(skills.iter().map(skill))
        .collect();
    let takes: &[&str] = match agent.place {
        Place::Here => &["text/plain", "application/json", "image/png", "image/jpeg"],
        Place::Swarm => &["text/plain"],
    };
    let mut card = json!({
        "name": said(&agent.name).unwrap_or_else(|| format!("twin {:.8}", agent.twin_id)),
        "description": said(&agent.role).unwrap_or_else(|| "A twin in a PAGI swarm".to_owned()),
        "version": env!("CARGO_PKG_VERSION"),
        "supportedInterfaces": [interface(a2a::TRANSPORT_PROTOCOL_JSONRPC), interface(a2a::TRANSPORT_PROTOCOL_HTTP_JSON)],
        "capabilities": {"streaming": true, "pushNotifications": true, "extendedAgentCard": true},
        "securitySchemes": {"token": {"httpAuthSecurityScheme": {"scheme": "Bearer",
            "description": "A token with the right `ask`, from `pagi token create`"}}},
        "securityRequirements": [{"schemes": {"token": {"list": ["ask"]}}}],
        "defaultInputModes": takes,
        "defaultOutputModes": ["text/plain"],
        "skills": skills,
    });
    let header = json!({"alg": "EdDSA", "typ": "JOSE", "kid": node.did().signing_key_id()});
    let protected = URL_SAFE_NO_PAD.encode(header.to_string());
    let signature = multibase::decode(node.sign(&signing_input(&protected, &card)));
    let signature = URL_SAFE_NO_PAD.encode(signature.map(|(_, bytes)| bytes).unwrap_or_default());
    card["signatures"] = json!([{"protected": protected, "signature": signature}]);
    card
}

fn skill(skill: &Skill) -> Value {
    let description = Some(&skill.description).filter(|text| !text.is_empty());
    let mut shown = json!({"id": skill.id, "name": skill.id, "description": description.unwrap_or(&skill.id), "tags": [skill.tag]});
    let examples = skill.examples.iter().filter(|text| !text.is_empty());
    let examples: Vec<_> = examples.take(MAX_EXAMPLES).collect();
    if !examples.is_empty() {
        shown["examples"] = json!(examples);
    }
    shown
}

fn signing_input(protected: &str, card: &Value) -> Vec<u8> {
    let payload = serde_json_canonicalizer::to_vec(card).unwrap_or_default();
    format!("{protected}.{}", URL_SAFE_NO_PAD.encode(payload)).into_bytes()
}

/// `value` without empty texts, lists and objects, as the Python SDK signs it.
fn without_empty(value: &Value) -> Option<Value> {
    let left: Value = match value {
        Value::Array(items) => items.iter().filter_map(without_empty).collect(),
        Value::Object(members) => members
            .iter()
            .filter_map(|(name, value)| Some((name.clone(), without_empty(value)?)))
            .collect(),
        other => other.clone(),
    };
    (![json!([]), json!({}), json!(""), Value::Null].contains(&left)).then_some(left)
}

/// The result of verifying a card's signatures.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Signer {
    /// The card has no signature by a `did:key`; other keys are not fetched.
    Unknown,
    /// The card has a valid signature by this key.
    Key(Did),
    /// The card names this key, but was changed or never signed by it.
    Forged(Did),
}

/// Checks the first signature whose key is a `did:key`.
pub(crate) fn signer(card: &Value) -> Signer {
    let mut content = card.clone();
    let signatures = content
        .as_object_mut()
        .and_then(|card| card.remove("signatures"));
    let signatures = signatures.unwrap_or_default();
    let check = |entry: &Value| {
        let protected = entry["protected"].as_str()?;
        let header: Value =
            serde_json::from_slice(&URL_SAFE_NO_PAD.decode(protected).ok()?).ok()?;
        let did: Did = header["kid"].as_str()?.split('#').next()?.parse().ok()?;
        let signature = URL_SAFE_NO_PAD.decode(entry["signature"].as_str()?);
        let signature = multibase::encode(Base::Base58Btc, signature.unwrap_or_default());
        let mut forms = std::iter::once(content.clone()).chain(without_empty(&content));
        Some(
            match forms.any(|form| {
                did.verify(&signing_input(protected, &form), &signature)
                    .is_ok()
            }) {
                true => Signer::Key(did),
                false => Signer::Forged(did),
            },
        )
    };
    let mut entries = signatures.as_array().into_iter().flatten();
    entries.find_map(check).unwrap_or(Signer::Unknown)
}
