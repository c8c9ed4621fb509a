//! Credentials of others, as another library issued them, and what a holder may try with them.

use pagi_credentials::{
    CredentialError, ProofError,
    foreign::{Foreign, ForeignError, is_foreign, read},
    verify,
};

use super::*;

const OWN: &str = "https://harbour.example/v1";

fn vectors() -> Value {
    serde_json::from_str(include_str!("../data/foreign.json")).unwrap()
}

/// The one of eddsa-rdfc-2022.
fn licence() -> Value {
    vectors()["signed"][0].take()
}

fn check(credential: &Value, now_s: u64) -> Result<Foreign, ForeignError> {
    let given = |url: &str| (url == OWN).then(|| vectors()["context"].take());
    read(credential, &given)?.verify(issuer().did(), now_s)
}

fn with_terms(mut credential: Value, terms: Value) -> Value {
    credential["@context"].as_array_mut().unwrap().push(terms);
    credential
}

#[test]
fn each_suite_holds_with_the_context_and_names_it_without() {
    for credential in vectors()["signed"].as_array().unwrap() {
        let said = check(credential, NOW).unwrap();
        assert_eq!(said.issuer, issuer().did().as_str());
        assert_eq!(said.subjects, ["did:example:ada"]);
        assert_eq!(said.types, ["https://harbour.example/terms#BoatLicence"]);
        assert!(!said.revocable && !said.renamable);
        assert_eq!(
            read(credential, &|_| None).unwrap_err(),
            ForeignError::MissingContexts(vec![OWN.into()])
        );
        assert!(is_foreign(credential) && verify(credential, NOW).is_err());

        let mut changed = credential.clone();
        changed["credentialSubject"]["route"][0] = json!("Oslo");
        let signer = issuer().did().clone();
        assert_eq!(
            check(&changed, NOW),
            Err(ProofError::WrongSignature { signer }.into())
        );
        assert!(matches!(
            check(credential, NOW * 2),
            Err(ForeignError::Credential(CredentialError::Expired { .. }))
        ));
        assert!(matches!(
            check(credential, NOW / 2),
            Err(ForeignError::Credential(
                CredentialError::NotYetValid { .. }
            ))
        ));
    }
}

#[test]
fn nothing_can_be_added_that_the_signature_does_not_cover() {
    let terms = json!({"void": null, "Void": null, "alias": "@index", "back": {"@reverse": "h:back"},
        "by": {"@id": "h:by", "@container": "@index"}, "link": {"@id": "h:link", "@type": "@id"}});
    let given = |url: &str| match url {
        OWN => Some(vectors()["context"].take()),
        _ => Some(json!({"@context": terms})),
    };
    let base = with_terms(licence(), json!("urn:more"));
    assert!(read(&base, &given).is_ok());
    for (name, value) in [
        ("admiral", json!(true)),
        ("admiral", json!(null)),
        ("admiral", json!([])),
        ("admiral", json!({})),
        ("@admiral", json!(true)),
        ("@index", json!("admiral")),
        ("@included", json!({"id": "urn:x"})),
        ("_:admiral", json!(true)),
        ("void", json!(true)),
        ("alias", json!("admiral")),
        ("back", json!({"id": "urn:x"})),
        ("by", json!({"admiral": "x"})),
        ("type", json!("Admiral")),
        ("type", json!("Void")),
        ("type", json!("@Admiral")),
        ("id", json!("admiral")),
        ("id", json!("_:admiral")),
        ("link", json!("@admiral")),
        ("link", json!("admiral")),
        (
            "motto",
            json!({"@value": "Vorwärts", "@language": "de", "@direction": "rtl"}),
        ),
        ("motto", json!({"@value": "x", "@language": "no language"})),
        ("motto", json!({"@value": null, "@type": "h:Admiral"})),
        // A term of boats alone.
        ("length", json!(3)),
    ] {
        let mut changed = base.clone();
        changed["credentialSubject"][name] = value.clone();
        let refused = read(&changed, &given);
        assert!(
            matches!(refused, Err(ForeignError::Unsigned(_))),
            "{name}: {value}: {refused:?}"
        );
    }
}

#[test]
fn the_end_of_a_credential_is_found_in_every_spelling() {
    let mut hidden = licence();
    let end = hidden
        .as_object_mut()
        .unwrap()
        .remove("validUntil")
        .unwrap();
    hidden["https://www.w3.org/2018/credentials#validUntil"] =
        json!({"@value": end, "@type": "http://www.w3.org/2001/XMLSchema#dateTime"});
    assert!(check(&hidden, NOW).is_ok());
    assert!(matches!(
        check(&hidden, NOW * 2),
        Err(ForeignError::Credential(CredentialError::Expired { .. }))
    ));
}

#[test]
fn terms_that_a_holder_could_have_renamed_are_pointed_out() {
    let mut renamed = with_terms(licence(), json!({"owner": "h:skipper"}));
    let subject = renamed["credentialSubject"].as_object_mut().unwrap();
    let skipper = subject.remove("skipper").unwrap();
    subject.insert("owner".into(), skipper);
    assert!(check(&renamed, NOW).unwrap().renamable);
    for terms in [
        json!(null),
        json!({"@import": OWN}),
        json!({"@vocab": "@"}),
        json!({"name": "h:other"}),
    ] {
        assert!(
            check(&with_terms(licence(), terms.clone()), NOW).is_err(),
            "{terms}"
        );
    }
}

#[test]
fn ours_in_another_spelling_do_not_pass_as_foreign() {
    assert!(!is_foreign(&credential()));
    let respelled = with_terms(credential(), json!({}));
    assert!(is_foreign(&respelled));
    assert_eq!(
        check(&respelled, NOW),
        Err(CredentialError::UnknownContext.into())
    );
}

#[test]
fn what_would_take_long_is_refused_before_it_starts() {
    let twelve = json!({"boats": vec![json!({"skipper": "x"}); 12]});
    let deep = (0..30).fold(json!("x"), |inner, _| json!({"boats": inner}));
    for boats in [
        json!([twelve, twelve]),
        deep,
        json!(vec![1; 3000]),
        json!("x".repeat(300_000)),
    ] {
        let mut poison = licence();
        poison["credentialSubject"]["boats"] = boats;
        assert!(matches!(
            check(&poison, NOW),
            Err(ForeignError::TooComplex(_))
        ));
    }
    let scoped = |n| (format!("t{n}"), json!({"@id": "h:t", "@context": {}}));
    let scoped: Value = (0..50).map(scoped).collect();
    let mut costly = with_terms(
        licence(),
        json!({"all": {"@id": "h:all", "@context": scoped}}),
    );
    costly["credentialSubject"]["all"] = json!(vec![1; 500]);
    assert!(matches!(
        check(&costly, NOW),
        Err(ForeignError::TooComplex(_))
    ));
    // Many that look alike are harmless under one parent.
    let mut fleet = licence();
    fleet["credentialSubject"]["boats"] = twelve;
    let signer = issuer().did().clone();
    assert_eq!(
        check(&fleet, NOW),
        Err(ProofError::WrongSignature { signer }.into())
    );
    let endless = |url: &str| Some(json!({"@context": url}));
    assert!(read(&licence(), &endless).is_err());
}
