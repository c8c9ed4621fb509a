use super::*;

#[test]
fn a_receipt_has_one_form() {
    let reply = |text: &str| serde_json::from_str::<Reply>(text);
    assert!(matches!(
        reply(r#"{"status":"later","reason":"x"}"#),
        Ok(Reply::Later { reason }) if reason == "x"
    ));
    for bad in ["", "{}", r#"{"status":"refused"}"#, r#"{"status":"maybe"}"#] {
        assert!(reply(bad).is_err(), "{bad}");
    }
}

#[tokio::test]
async fn who_changed_its_key_is_looked_for_by_both() {
    use pagi_messages::{RotationStatement, SigningIdentity};

    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let key = |n: u8| SigningIdentity::from_seed(&[n; 32]);
    let (old, new) = (key(1), key(2));
    assert_eq!(names(&store, old.did()), [old.did().clone()]);
    let changed = RotationStatement::make(&old, &new, 1).unwrap();
    let name = format!("rotation/{}", old.did());
    let batch = pagi_store::Batch::new().document(name, serde_json::json!(changed));
    store.write(batch).await.unwrap();
    let both = [old.did().clone(), new.did().clone()];
    assert_eq!(names(&store, old.did()), both);
}

#[test]
fn a_receipt_of_anybody_else_settles_nothing() {
    use pagi_messages::SigningIdentity;

    let key = |n: u8| SigningIdentity::from_seed(&[n; 32]);
    let refused = Fate::Refused { reason: "x".into() };
    for fate in [Fate::Stored, refused] {
        let forged = Receipt::give(&key(2), "packed", fate.clone()).unwrap();
        assert!(matches!(
            settled(forged, key(1).did(), "packed"),
            Err(DeliveryError::Later(_))
        ));
        let own = Receipt::give(&key(1), "packed", fate.clone()).unwrap();
        let said = settled(own, key(1).did(), "packed");
        assert_eq!(said.is_ok(), fate == Fate::Stored);
        assert!(!matches!(said, Err(DeliveryError::Later(_))));
    }
}
