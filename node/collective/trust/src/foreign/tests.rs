use std::future::Ready;

use pagi_credentials::{Suite, context::CREDENTIALS_V2, proof::add_proof};
use pagi_messages::SigningIdentity;

use super::*;

const URL: &str = "https://harbour.example/v1";

fn context(url: &str) -> AddContext {
    let document = json!({"@context": {"boat": "https://harbour.example/terms#boat"}});
    AddContext {
        url: url.to_owned(),
        document,
    }
}

fn credential(more: Value) -> Value {
    let key = SigningIdentity::from_seed(&[1; 32]);
    let mut credential = json!({"@context": [CREDENTIALS_V2, URL], "type": "VerifiableCredential",
        "issuer": key.did(), "credentialSubject": {"boat": "Alma"}});
    for (name, value) in more.as_object().unwrap() {
        credential[name] = value.clone();
    }
    add_proof(&credential, &key, None, Suite::Jcs).unwrap()
}

async fn verdict(foreign: &ForeignCredentials, credential: Value) -> Value {
    let fetch = None::<fn(AnyDid) -> Ready<Result<Party, String>>>;
    foreign
        .verdict(credential, BTreeMap::new(), fetch)
        .await
        .unwrap()
}

#[tokio::test]
async fn a_context_is_used_for_as_long_as_it_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let foreign = ForeignCredentials::new(Store::open(dir.path()).unwrap());
    let plain = credential(json!({}));
    let kept = foreign.add_context(context(URL)).await.unwrap();
    assert_eq!(foreign.contexts().unwrap(), std::slice::from_ref(&kept));
    let said = verdict(&foreign, plain.clone()).await;
    assert!(
        said["valid"] == true && said["understood"] == false,
        "{said}"
    );

    let revocable = credential(json!({"credentialStatus": {"id": "urn:list"}}));
    let said = verdict(&foreign, revocable).await;
    assert!(
        said["valid"] == false && said["revocation"] == "unknown",
        "{said}"
    );
    let mut of_web = credential(json!({"issuer": "did:web:example.org"}));
    of_web["proof"]["verificationMethod"] = json!("did:web:example.org#1");
    assert_eq!(
        verdict(&foreign, of_web).await["code"],
        "issuer-not-fetched"
    );

    foreign.remove_context(&kept.id).await.unwrap();
    assert_eq!(
        verdict(&foreign, plain).await["missing_contexts"],
        json!([URL])
    );
    assert!(matches!(
        foreign.remove_context(&kept.id).await,
        Err(ApiError::NotFound { .. })
    ));
    assert!(matches!(
        foreign.add_context(context(CREDENTIALS_V2)).await,
        Err(ApiError::Conflict(_))
    ));
    assert!(foreign.add_context(context("no url")).await.is_err());
}
