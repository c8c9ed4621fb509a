use super::*;
use crate::tests::{headers, key};

const NOW: u64 = 1_800_000_000;
const INBOX: &str = "https://a.example/users/ada/inbox";

fn signed(scheme: Scheme) -> HeaderMap {
    let signer = key().signer("https://b.example/bob#key".into()).unwrap();
    let url = &INBOX.parse().unwrap();
    let (method, body) = ("POST", b"{}".as_slice());
    headers(sign(scheme, Request { method, url, body }, &signer, NOW).unwrap())
}

fn check(url: &str, body: &[u8], headers: &HeaderMap, now_s: u64) -> Result<Claim, Refusal> {
    let (method, url) = ("POST", &url.parse().unwrap());
    let claim = read(Request { method, url, body }, headers, now_s)?;
    let is_genuine = claim.is_by(&PublicKey::from_pem(&key().public_pem).unwrap());
    is_genuine.then_some(claim).ok_or(Refusal::Forged)
}

fn edited(scheme: Scheme, name: &'static str, from: &str, to: &str) -> HeaderMap {
    let mut headers = signed(scheme);
    let value = headers[name].to_str().unwrap().replacen(from, to, 1);
    headers.insert(name, value.parse().unwrap());
    headers
}

#[test]
fn a_signature_holds_for_one_body_one_address_and_one_hour() {
    for scheme in [Scheme::Cavage, Scheme::Rfc9421] {
        let headers = signed(scheme);
        for (url, body, now_s, refusal) in [
            (INBOX, "{}", NOW + WINDOW_S, None),
            (INBOX, "{}", NOW + WINDOW_S + 1, Some(Refusal::Expired)),
            (INBOX, "{}", NOW - WINDOW_S - 1, Some(Refusal::Expired)),
            (INBOX, "[]", NOW, Some(Refusal::Altered)),
            (
                "https://c.example/users/ada/inbox",
                "{}",
                NOW,
                Some(Refusal::Forged),
            ),
            (
                "https://a.example/users/eve/inbox",
                "{}",
                NOW,
                Some(Refusal::Forged),
            ),
        ] {
            let checked = check(url, body.as_bytes(), &headers, now_s);
            assert_eq!(checked.err(), refusal, "{scheme:?} {url} {body} {now_s}");
        }
    }
}

#[test]
fn a_signature_that_leaves_something_out_or_has_expired_is_refused() {
    use {Refusal::*, Scheme::*};
    let input = "signature-input";
    for (scheme, name, from, to, refusal) in [
        (Cavage, "signature", " digest", "", Incomplete),
        (Cavage, "signature", " date", "", Incomplete),
        (Cavage, "signature", " host", "", Incomplete),
        (Cavage, "signature", "(request-target) ", "", Incomplete),
        (Cavage, "signature", " date", " date date", Malformed),
        (Cavage, "signature", "keyId", "expires=5,keyId", Expired),
        (Cavage, "signature", "rsa-sha256", "hmac-sha256", Forged),
        (Cavage, "digest", "SHA-256", "MD5", Incomplete),
        (Rfc9421, input, " \"content-digest\"", "", Incomplete),
        (Rfc9421, input, "\"@method\" ", "", Incomplete),
        (Rfc9421, input, "@target-uri", "@path", Incomplete),
        (Rfc9421, input, "created", "made", Incomplete),
        (Rfc9421, input, ";keyid", ";expires=5;keyid", Expired),
        (Rfc9421, input, "=1800000000", "=1800000001", Forged),
    ] {
        let checked = check(INBOX, b"{}", &edited(scheme, name, from, to), NOW);
        assert_eq!(checked.err(), Some(refusal), "{scheme:?} {from} {to}");
    }
}

#[test]
fn changing_what_is_not_signed_does_not_hide_a_replay() {
    for (scheme, name, from, to) in [
        (Scheme::Cavage, "signature", "rsa-sha256", "hs2019"),
        (
            Scheme::Cavage,
            "signature",
            "keyId",
            "created=1800000009,keyId",
        ),
        (Scheme::Rfc9421, "signature", "sig1", "other=:AA==:, sig1"),
        (Scheme::Rfc9421, "signature-input", "sig1", "other=(), sig1"),
    ] {
        let replay_key = |headers| check(INBOX, b"{}", &headers, NOW).unwrap().replay_key();
        let first = replay_key(signed(scheme));
        assert_eq!(replay_key(edited(scheme, name, from, to)), first);
        assert!(first >= oldest_replay_key(NOW + WINDOW_S));
    }
}

#[test]
fn no_cut_or_damaged_header_panics() {
    for scheme in [Scheme::Cavage, Scheme::Rfc9421] {
        let whole = signed(scheme);
        for (name, value) in &whole {
            let value = value.to_str().unwrap();
            for at in 0..value.len().min(160) {
                for rest in ["".to_owned(), format!("\"{}", &value[at + 1..])] {
                    let mut headers = whole.clone();
                    headers.insert(name, format!("{}{rest}", &value[..at]).parse().unwrap());
                    assert!(check(INBOX, b"[]", &headers, NOW).is_err());
                }
            }
        }
    }
}

#[test]
fn only_a_key_that_the_actor_lists_as_its_own_speaks_for_it() {
    use ring::signature::Ed25519KeyPair;
    use serde_json::json;

    let (bob, key_id) = ("https://b.example/bob", "https://b.example/bob#key");
    let pair = Ed25519KeyPair::from_seed_unchecked(&[3; 32]).unwrap();
    let identity = pagi_messages::SigningIdentity::from_seed(&[3; 32]);
    let claim = Claim {
        key_id: key_id.into(),
        algorithm: Some("ed25519".into()),
        base: "text".into(),
        signature: pair.sign(b"text").as_ref().to_vec(),
        created_s: NOW,
        expires_s: None,
    };
    let eve = "https://b.example/eve";
    for (id, listed_as, controller, holds) in [
        (bob, key_id, bob, true),
        (eve, key_id, bob, false),
        (bob, key_id, eve, false),
        (bob, "https://b.example/bob#other", bob, false),
    ] {
        let document = json!({"id": id, "inbox": bob, "assertionMethod": {"id": listed_as,
            "controller": controller, "publicKeyMultibase": identity.did().fingerprint()}});
        let peer = crate::peer::Peer::read(bob, &document);
        assert_eq!(
            peer.is_some_and(|peer| peer.signed(&claim)),
            holds,
            "{document}"
        );
    }
}
