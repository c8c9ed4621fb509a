//! Receipts: what a sender hears of a message that waited.

use super::*;

#[tokio::test]
async fn who_wrote_a_letter_hears_what_became_of_it() {
    let (here, there) = (rig(), rig());
    *there.postman.other.lock().unwrap() = Some(here.mail.clone());
    let (alice, bob) = (here.twin().await, there.twin().await);
    let send = async |words: &str| {
        let message = text(&bob.did, words);
        let sent = here.mail.send_message(&alice.twin_id, message).await;
        sent.unwrap().id
    };
    let first = send("first").await;
    assert_eq!(states(&here.mail, &alice), ["queued"]);
    // It is given up here, though the recipient picks it up in time.
    let late = now_ms() + 31 * DAY_MS;
    here.mail.deliver_due(late).await.unwrap();
    assert_eq!(states(&here.mail, &alice), ["expired"]);
    let letter = here.postman.carried.lock().unwrap()[0].clone();

    // Nobody but the recipient can say that it has it.
    let forged = Receipt::give(&stranger(), &letter, Fate::Stored).unwrap();
    let forged = packed(&alice, Packing::Authcrypt, |message| {
        message.type_ = "urn:pagi:receipt/1.0/receipt".into();
        message.body = Map::from_iter([
            ("id".to_owned(), json!(first)),
            ("receipt".to_owned(), json!(forged)),
        ]);
    });
    here.mail.receive_message(&forged).await.unwrap();
    assert_eq!(states(&here.mail, &alice), ["expired"]);

    there.mail.take_letter(&letter).await.unwrap();
    assert_eq!(there.mail.deliver_due(now_ms()).await.unwrap(), None);
    assert_eq!(states(&here.mail, &alice), ["delivered"]);
    assert_eq!(inbox(&there, &bob).len(), 1);
    // The receipt is nothing to read, and is not answered in turn.
    assert!(inbox(&here, &alice).is_empty() && here.store.outbox().unwrap().is_empty());
    let receipt = there.postman.carried.lock().unwrap()[0].clone();
    here.mail.take_letter(&receipt).await.unwrap();
    assert!(here.store.outbox().unwrap().is_empty());

    let block = ChangeContacts {
        block: vec![alice.did.clone()],
        ..ChangeContacts::default()
    };
    let changed = there.mail.change_contacts(&bob.twin_id, block).await;
    changed.unwrap();
    send("second").await;
    let letter = here.postman.carried.lock().unwrap().pop().unwrap();
    let refused = there.mail.take_letter(&letter).await;
    assert!(matches!(refused, Err(ReceiveError::Refused(_))));
    there.mail.deliver_due(now_ms()).await.unwrap();
    let sent = here.mail.sent(&alice.twin_id, 1).unwrap();
    assert_eq!(sent[0].status, "refused", "{sent:?}");
    assert!(sent[0].reason.is_some() && sent[0].next_try.is_none());
}

#[tokio::test]
async fn a_reason_in_a_receipt_is_kept_as_far_as_it_can_be_shown() {
    let rig = rig();
    let alice = rig.twin().await;
    let message = text(stranger().did().as_str(), "are you there?");
    let sent = rig.mail.send_message(&alice.twin_id, message).await;
    let id = sent.unwrap().id;
    let letter = rig.store.outbox().unwrap().remove(0).packed;
    let reason = "é\n".repeat(10_000);
    let receipt = Receipt::give(&stranger(), &letter, Fate::Refused { reason }).unwrap();
    let receipt = packed(&alice, Packing::Authcrypt, |message| {
        message.type_ = "urn:pagi:receipt/1.0/receipt".into();
        message.body = Map::from_iter([
            ("id".to_owned(), json!(id)),
            ("receipt".to_owned(), json!(receipt)),
        ]);
    });
    rig.mail.receive_message(&receipt).await.unwrap();
    let sent = rig.mail.sent(&alice.twin_id, 1).unwrap().remove(0);
    assert_eq!(
        (sent.status, sent.reason),
        ("refused".into(), Some("é".repeat(200)))
    );
}

#[tokio::test]
async fn a_letter_of_ten_days_is_taken_and_one_that_is_void_is_told_of_once() {
    let rig = rig();
    let twin = rig.twin().await;
    let letter = |id: &str, days: u64| {
        packed(&twin, Packing::Authcrypt, |message| {
            message.id = id.into();
            message.created_time = Some((now_ms() - days * DAY_MS) / 1000);
        })
    };
    rig.mail.take_letter(&letter("a", 10)).await.unwrap();
    // It lies in several boxes, which are emptied at the same time.
    let void = letter("b", 31);
    let take = || rig.mail.take_letter(&void);
    let (first, second) = tokio::join!(take(), take());
    for refused in [first, second, take().await] {
        assert!(
            matches!(refused, Err(ReceiveError::Malformed(_))),
            "{refused:?}"
        );
    }
    assert_eq!(inbox(&rig, &twin).len(), 1);
    let told = events(&rig, EventType::DidcommReceived);
    let late: Vec<&Value> = told.iter().filter(|one| one["late"] == true).collect();
    assert_eq!(late.len(), 1, "{told:?}");
    assert_eq!(
        (&late[0]["id"], &late[0]["from"]),
        (&json!("b"), &json!(stranger().did()))
    );
}

#[tokio::test]
async fn what_came_in_time_and_again_when_it_is_void_is_not_refused() {
    const DAY_S: u64 = DAY_MS / 1000;
    let rig = rig();
    let (twin, now) = (rig.twin().await, now_ms() / 1000);
    let message = InboxMessage {
        seq: 0,
        id: "m-1".into(),
        twin_id: twin.twin_id.clone(),
        from: Some(stranger().did().to_string()),
        thid: "m-1".into(),
        msg_type: "https://didcomm.org/basicmessage/2.0/message".into(),
        body: json!({"content": "hello from outside"}),
        attachments: Vec::new(),
        received_at: "2026-01-01T00:00:00Z".into(),
        read: false,
    };
    let came = Batch::new().receive_of_stranger(message, now - DAY_S, now - 30 * DAY_S);
    rig.store.write(came).await.unwrap();
    let void = packed(&twin, Packing::Authcrypt, |message| {
        message.created_time = Some(now - 31 * DAY_S);
    });
    let taken = rig.mail.take_message(&void, &Carrier::Own).await;
    assert!(
        matches!(taken.outcome, Err(ReceiveError::Replayed)),
        "{:?}",
        taken.outcome
    );
    assert_eq!(taken.receipt.unwrap().body.fate, Fate::Stored);
}

#[tokio::test]
async fn a_letter_gets_one_receipt_that_asks_nobody_and_keeps_no_answer_back() {
    let rig = rig();
    let courier = Told::with([]);
    let mail = rig.mail_with(courier.clone());
    let alice = rig.twin().await;
    let letter = packed(&alice, Packing::Authcrypt, |_| {});
    mail.take_letter(&letter).await.unwrap();
    let again = mail.take_letter(&letter).await;
    assert!(matches!(again, Err(ReceiveError::Replayed)), "{again:?}");
    let mut receipts = rig.store.outbox().unwrap();
    assert_eq!(receipts.len(), 1);
    mail.deliver_due(now_ms()).await.unwrap();
    let went = [&courier.went, &courier.went_quietly].map(|went| went.load(Ordering::Relaxed));
    assert_eq!(went, [0, 1]);

    let receipt = receipts.remove(0);
    let fill = (1..200).fold(Batch::new(), |batch, n| {
        batch.outgoing(OutboxMessage {
            id: format!("more {n}"),
            ..receipt.clone()
        })
    });
    rig.store.write(fill).await.unwrap();
    let ping = packed(&alice, Packing::Authcrypt, |message| {
        message.id = "ping".into();
        message.type_ = PING.into();
        message.body = Map::new();
    });
    mail.receive_message(&ping).await.unwrap();
    let mut sent = rig.store.outbox().unwrap().into_iter();
    assert!(sent.any(|message| message.msg_type == PONG));
}
