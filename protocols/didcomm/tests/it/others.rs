//! Senders and recipients that are no did:key.

use affinidi_crypto::jose::key_agreement::{PrivateKeyAgreement, PublicKeyAgreement};
use affinidi_messaging_didcomm::{jwe::encrypt, jws::sign};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use pagi_didcomm::{
    AnyDid, Content, DidcommError, Packing, Party, Purpose, Route, pack, pack_for,
    resolve::{ResolveError, web_document},
    unpack, unpack_with,
};

use super::*;

/// A did:peer:2 with the keys of Alice, and perhaps a service.
fn peer(endpoint: Option<Value>) -> AnyDid {
    let agreement = alice().did().agreement_key_id().unwrap();
    let mut did = format!(
        "did:peer:2.V{}.E{}",
        alice().did().fingerprint(),
        agreement.split_once('#').unwrap().1
    );
    if let Some(endpoint) = endpoint {
        let service = json!({"t": "dm", "s": endpoint}).to_string();
        did = format!("{did}.S{}", URL_SAFE_NO_PAD.encode(service));
    }
    did.parse().unwrap()
}

fn plaintext(from: &AnyDid) -> Vec<u8> {
    let from = Some(from.clone());
    Message { from, ..message() }
        .to_json()
        .unwrap()
        .into_bytes()
}

fn authcrypt(from: &AnyDid, fragment: &str, key: &SigningIdentity) -> String {
    let secret = PrivateKeyAgreement::X25519(*key.x25519_secret());
    let kid = bob().did().agreement_key_id().unwrap();
    let to = PublicKeyAgreement::X25519(bob().did().agreement_key().unwrap());
    encrypt::authcrypt(
        &plaintext(from),
        &format!("{from}#{fragment}"),
        &secret,
        &[(&kid, &to)],
    )
    .unwrap()
}

fn signed(from: &AnyDid, fragment: &str, seed: u8) -> String {
    sign::sign_ed25519(&plaintext(from), &format!("{from}#{fragment}"), &[seed; 32]).unwrap()
}

fn sender(packed: &str) -> Result<Option<AnyDid>, DidcommError> {
    Ok(unpack(packed, &bob(), NOW, &limits())?.sender().cloned())
}

#[test]
fn a_peer_did_is_a_sender_with_its_own_keys_for_their_own_purposes() {
    let did = peer(None);
    let older = alice().did().fingerprint()[1..9].to_owned();
    for packed in [
        authcrypt(&did, "key-2", &alice()),
        signed(&did, "key-1", 1),
        signed(&did, &older, 1),
    ] {
        assert_eq!(sender(&packed).unwrap(), Some(did.clone()));
    }
    assert!(matches!(
        sender(&authcrypt(&did, "key-2", &mallory())),
        Err(DidcommError::Undecryptable)
    ));
    assert!(matches!(
        sender(&signed(&did, "key-1", 3)),
        Err(DidcommError::WrongSignature { .. })
    ));
    for packed in [
        authcrypt(&did, "key-1", &alice()),
        signed(&did, "key-2", 1),
        signed(&did, "6Mk", 1),
    ] {
        assert!(matches!(
            sender(&packed),
            Err(DidcommError::Resolve(ResolveError::NoKey { .. }))
        ));
    }
    let party = Party::of(&did, &[]).unwrap();
    assert!(
        party
            .signing_key(&format!("{did}#key-1"), Purpose::Assertion)
            .is_err()
    );
}

#[test]
fn a_web_did_is_a_sender_once_its_document_is_at_hand() {
    let did: AnyDid = "did:web:example.org".parse().unwrap();
    let packed = signed(&did, alice().did().fingerprint(), 1);
    assert!(matches!(sender(&packed),
        Err(DidcommError::Resolve(ResolveError::Elsewhere { did: wanted, .. })) if wanted == did));
    let party = Party::of_web(&did, web_document("example.org", alice().did()).unwrap()).unwrap();
    let opened = unpack_with(&packed, &bob(), NOW, &limits(), &[party]).unwrap();
    assert_eq!(opened.signed_by, Some(did));
}

#[test]
fn a_jwk_did_is_its_public_key() {
    let x = URL_SAFE_NO_PAD.encode(alice().did().public_key().unwrap().as_bytes());
    let did = |more: (&str, &str)| -> AnyDid {
        let jwk = json!({"kty": "OKP", "crv": "Ed25519", "x": x, more.0: more.1});
        format!("did:jwk:{}", URL_SAFE_NO_PAD.encode(jwk.to_string()))
            .parse()
            .unwrap()
    };
    assert!(sender(&signed(&did(("use", "sig")), "0", 1)).is_ok());
    for other in [("use", "enc"), ("d", "secret"), ("crv", "X25519")] {
        assert!(sender(&signed(&did(other), "0", 1)).is_err(), "{other:?}");
    }
}

#[test]
fn a_flattened_signature_is_read_and_a_missing_header_is_named() {
    let general: Value = serde_json::from_str(&signed(&peer(None), "key-1", 1)).unwrap();
    let mut flat = general["signatures"][0].clone();
    flat["payload"] = general["payload"].clone();
    assert_eq!(sender(&flat.to_string()).unwrap(), Some(peer(None)));

    let packed = pack(&anonymous(), Packing::Anoncrypt, None, bob().did()).unwrap();
    let mut envelope: Value = serde_json::from_str(&packed).unwrap();
    let header = URL_SAFE_NO_PAD
        .decode(envelope["protected"].as_str().unwrap())
        .unwrap();
    let mut header = object(serde_json::from_slice(&header).unwrap());
    header.remove("apv");
    envelope["protected"] = URL_SAFE_NO_PAD.encode(json!(header).to_string()).into();
    assert!(matches!(
        sender(&envelope.to_string()),
        Err(DidcommError::Lacks("apv"))
    ));
}

#[test]
fn a_message_is_wrapped_for_the_mediators_that_the_endpoint_names() {
    assert_eq!(
        Route::to(&Party::of(&peer(None), &[]).unwrap(), &[]),
        Ok(None)
    );
    let key = mallory().did().agreement_key_id().unwrap();
    let did = peer(Some(
        json!([{"uri": "wss://a.example"}, {"uri": "https://a.example", "r": [key]}]),
    ));
    let party = Party::of(&did, &[]).unwrap();
    let route = Route::to(&party, &[]).unwrap().unwrap();
    assert_eq!(route.url, "https://a.example");
    let to = vec![did.clone()];
    let packed = pack_for(
        &Message { to, ..anonymous() },
        Packing::Anoncrypt,
        None,
        &party,
    )
    .unwrap();
    let forward = unpack(
        &route.wrap(packed.clone()).unwrap(),
        &mallory(),
        NOW,
        &limits(),
    )
    .unwrap()
    .message;
    assert_eq!(forward.body["next"], did.as_str());
    assert_eq!(
        forward.attachments[0].data.json,
        serde_json::from_str(&packed).ok()
    );
    // Our own mailboxes keep mail for twins alone.
    assert!(Content::of(&forward).is_err());
}
