use serde_json::json;

use super::*;

/// A document whose proof has these extra members, validly signed.
fn signed_with(members: &[(&str, Value)]) -> Value {
    let signer = SigningIdentity::from_seed(&[1; 32]);
    let document = json!({"@context": ["urn:a", "urn:b"], "claim": 1});
    let mut proof = json!({
        "type": TYPE, "cryptosuite": "eddsa-jcs-2022", "proofPurpose": PURPOSE,
        "verificationMethod": signer.did().signing_key_id(),
    });
    for (name, value) in members {
        proof[*name] = value.clone();
    }
    let mut unsecured = document.clone();
    if let Some(context) = proof.get("@context") {
        unsecured["@context"] = context.clone();
    }
    let hash = hash_data(
        Suite::Jcs,
        proof.as_object().unwrap(),
        unsecured.as_object().unwrap(),
    )
    .unwrap();
    proof["proofValue"] = signer.sign(&hash).into();
    let mut secured = document;
    secured["proof"] = proof;
    secured
}

#[test]
fn a_proof_that_has_expired_holds_no_longer() {
    let secured = signed_with(&[("expires", json!("1970-01-01T00:01:40Z"))]);
    assert!(verify_proof(&secured, 100).is_ok());
    assert_eq!(
        verify_proof(&secured, 101),
        Err(ProofError::Expired {
            expires: 100,
            now: 101
        })
    );
}

#[test]
fn the_document_may_have_contexts_after_those_of_the_proof_but_none_before() {
    for context in [
        json!(["urn:a", "urn:b"]),
        json!(["urn:a"]),
        json!("urn:a"),
        json!([]),
    ] {
        let secured = signed_with(&[("@context", context.clone())]);
        assert!(verify_proof(&secured, 0).is_ok(), "{context}");
    }
    for context in [
        json!(["urn:b"]),
        json!("urn:b"),
        json!(["urn:a", "urn:b", "urn:c"]),
    ] {
        let secured = signed_with(&[("@context", context)]);
        assert_eq!(verify_proof(&secured, 0), Err(ProofError::ForeignContext));
    }
    // Without a context of its own the proof covers the document's.
    let mut secured = signed_with(&[]);
    assert!(verify_proof(&secured, 0).is_ok());
    secured["@context"] = json!(["urn:a"]);
    assert!(matches!(
        verify_proof(&secured, 0),
        Err(ProofError::WrongSignature { .. })
    ));
}

#[test]
fn times_are_read_to_the_fraction_of_a_second() {
    let time = Timestamp::parse("1970-01-01T00:00:01.5Z").unwrap();
    assert!(!time.is_reached(1) && time.is_reached(2));
    assert!(!time.is_past(1) && time.is_past(2));
    assert_eq!(
        Timestamp::parse("1970-01-01T02:00:00+02:00")
            .unwrap()
            .seconds(),
        0
    );
    assert_eq!(
        Timestamp::from_s(0).unwrap().text().unwrap(),
        "1970-01-01T00:00:00Z"
    );
    assert!(Timestamp::from_s(u64::MAX).is_none());
    for bad in [
        "",
        "1970-01-01",
        "1970-01-01T00:00:00",
        "1970-02-30T00:00:00Z",
    ] {
        assert!(Timestamp::parse(bad).is_none(), "{bad}");
    }
}

#[test]
fn a_document_is_signed_once() {
    let signer = SigningIdentity::from_seed(&[1; 32]);
    let secured = add_proof(&json!({"a": 1}), &signer, None, Suite::Jcs).unwrap();
    assert!(secured["proof"].get("@context").is_none());
    assert_eq!(verify_proof(&secured, 0).as_ref(), Ok(signer.did()));
    assert_eq!(
        add_proof(&secured, &signer, None, Suite::Jcs),
        Err(ProofError::Present)
    );
    assert_eq!(
        add_proof(&json!(7), &signer, None, Suite::Jcs),
        Err(ProofError::NotAnObject)
    );
    let late = add_proof(&json!({"a": 1}), &signer, Some(u64::MAX), Suite::Jcs);
    assert!(matches!(
        late,
        Err(ProofError::Malformed {
            member: "created",
            ..
        })
    ));
}
