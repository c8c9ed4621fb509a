//! How messages are packed, and which are taken.

use super::*;

#[tokio::test]
async fn every_packing_is_taken_and_none_that_proves_nothing() {
    let rig = rig();
    let twin = rig.twin().await;
    let message = |packing, id: &str| {
        packed(&twin, packing, |message| {
            message.id = id.into();
            if packing == Packing::Anoncrypt {
                message.from = None;
            }
        })
    };
    for (packing, id) in [
        (Packing::Authcrypt, "a"),
        (Packing::Anoncrypt, "b"),
        (Packing::Signed, "c"),
        (Packing::SignedThenEncrypted, "d"),
    ] {
        let receipt = rig
            .mail
            .receive_message(&message(packing, id))
            .await
            .unwrap();
        assert_eq!((receipt.id.as_str(), &receipt.to), (id, &twin.did));
    }
    let from: Vec<bool> = inbox(&rig, &twin)
        .iter()
        .map(|m| m.from.is_some())
        .collect();
    assert_eq!(from, [true, false, true, true]);

    let plain = json!({"id": "1", "type": "a/1.0/b", "to": [twin.did], "body": {}}).to_string();
    let mut changed: Value = serde_json::from_str(&message(Packing::Authcrypt, "e")).unwrap();
    changed["tag"] = json!("AAAA");
    let undated = packed(&twin, Packing::Authcrypt, |message| {
        message.created_time = None
    });
    let old = packed(&twin, Packing::Authcrypt, |message| {
        message.created_time = Some(now_ms() / 1000 - 30 * 24 * 3600);
    });
    let unreadable = packed(&twin, Packing::Authcrypt, |message| {
        message.body = Map::from_iter([("content".to_owned(), json!(7))]);
    });
    for bad in [
        "",
        "nonsense",
        "[]",
        "{}",
        r#"{"payload":"!"}"#,
        &plain,
        &changed.to_string(),
        &old,
        &unreadable,
    ] {
        let refused = rig.mail.receive_message(bad).await;
        assert!(
            matches!(refused, Err(ReceiveError::Malformed(_))),
            "{bad}: {refused:?}"
        );
    }
    rig.mail.receive_message(&undated).await.unwrap();
    let again = rig.mail.receive_message(&undated).await;
    assert!(matches!(again, Err(ReceiveError::Replayed)), "{again:?}");
    let large = "x".repeat(MAX_PACKED_BYTES + 1);
    assert!(matches!(
        rig.mail.receive_message(&large).await,
        Err(ReceiveError::TooLarge)
    ));
    assert_eq!(inbox(&rig, &twin).len(), 5);
}

#[tokio::test]
async fn a_message_that_is_early_by_this_clock_may_come_again() {
    let rig = rig();
    let twin = rig.twin().await;
    let early = packed(&twin, Packing::Authcrypt, |message| {
        message.created_time = Some(now_ms() / 1000 + 3600);
    });
    let taken = rig.mail.take_message(&early, &Carrier::Own).await;
    let refused = taken.outcome.unwrap_err();
    assert!(matches!(refused, ReceiveError::Early) && refused.is_passing());
    // A signed refusal would make its sender give it up.
    assert!(taken.receipt.is_none() && inbox(&rig, &twin).is_empty());
}

#[tokio::test]
async fn a_message_is_protected_as_its_sender_wants() {
    let (here, there) = (rig(), rig());
    *here.postman.other.lock().unwrap() = Some(there.mail.clone());
    let (alice, bob) = (here.twin().await, there.twin().await);
    let key = there.keys.twin(&bob.twin_id, &bob.did).unwrap();
    // Encrypted, authenticated, signed; and whether a carrier can read who sent it.
    let ways = [
        (None, (true, true, false), false),
        (
            Some(Protection::HiddenAuthcrypt),
            (true, true, false),
            false,
        ),
        (Some(Protection::Authcrypt), (true, true, false), true),
        (Some(Protection::Anoncrypt), (true, false, false), false),
        (Some(Protection::Signed), (false, false, true), true),
        (
            Some(Protection::SignedAnoncrypt),
            (true, false, true),
            false,
        ),
    ];
    for (packing, proofs, shown) in ways {
        let request = SendMessage {
            packing,
            ..text(&bob.did, "hello")
        };
        let sent = here.mail.send_message(&alice.twin_id, request).await;
        assert_eq!(sent.unwrap().status, "delivered", "{packing:?}");
        let carried = here.postman.carried.lock().unwrap().pop().unwrap();
        let opened = unpack(&carried, &key, now_ms() / 1000, &Limits::default()).unwrap();
        let found = (
            opened.encrypted,
            opened.authenticated_sender.is_some(),
            opened.signed_by.is_some(),
        );
        assert_eq!(found, proofs, "{packing:?}");
        let outside: Value = serde_json::from_str(&carried).unwrap();
        let headers = [
            &outside["protected"],
            &outside["signatures"][0]["protected"],
        ];
        let headers = headers.into_iter().filter_map(Value::as_str);
        let headers = headers.flat_map(|text| URL_SAFE_NO_PAD.decode(text).unwrap());
        let headers = String::from_utf8(headers.collect()).unwrap();
        assert_eq!(
            headers.contains(&alice.did),
            shown,
            "{packing:?}: {headers}"
        );
        let from = inbox(&there, &bob).pop().unwrap().from;
        assert_eq!(from.is_none(), packing == Some(Protection::Anoncrypt));
    }
    let unanswerable = SendMessage {
        packing: Some(Protection::Anoncrypt),
        wait_s: Some(1),
        ..text(&bob.did, "who am I?")
    };
    let refused = here.mail.send_message(&alice.twin_id, unanswerable).await;
    assert!(matches!(refused, Err(MailError::Invalid(_))), "{refused:?}");
}
