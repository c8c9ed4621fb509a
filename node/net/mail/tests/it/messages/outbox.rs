//! Messages that wait, and how they are tried again.

use super::*;

#[tokio::test]
async fn what_cannot_be_delivered_waits_and_comes_once() {
    let (here, there) = (rig(), rig());
    let (alice, bob) = (here.twin().await, there.twin().await);
    let send = async |words: &str| -> SentMessage {
        here.mail
            .send_message(&alice.twin_id, text(&bob.did, words))
            .await
            .unwrap()
    };
    let sent = send("first").await;
    assert_eq!(sent.status, "queued");
    assert_eq!(sent.reason.as_deref(), Some("nobody is there"));
    let waiting = here.store.outbox().unwrap();
    assert_eq!((waiting.len(), waiting[0].attempts), (1, 1));
    // Not before its time.
    let early = waiting[0].next_attempt_ms - 1;
    let next = here.mail.deliver_due(early).await.unwrap();
    assert_eq!(next, Some(waiting[0].next_attempt_ms));
    assert_eq!(here.store.outbox().unwrap()[0].attempts, 1);

    // It arrives, but the receipt does not: it is tried again, and taken in once.
    *here.postman.other.lock().unwrap() = Some(there.mail.clone());
    *here.postman.silent.lock().unwrap() = true;
    let soon = now_ms() + 60_000;
    assert!(here.mail.deliver_due(soon).await.unwrap().is_some());
    assert_eq!(inbox(&there, &bob).len(), 1);
    *here.postman.silent.lock().unwrap() = false;
    assert_eq!(here.mail.deliver_due(soon).await.unwrap(), None);
    assert_eq!(inbox(&there, &bob).len(), 1);

    // What the other side refuses is not tried again.
    *here.postman.excuse.lock().unwrap() = Some(DeliveryError::Never("no".into()));
    let refused = here
        .mail
        .send_message(&alice.twin_id, text(&bob.did, "second"))
        .await;
    assert!(matches!(refused, Err(MailError::NotTaken(why)) if why == "no"));
    assert!(here.store.outbox().unwrap().is_empty());
    assert_eq!(
        audited(&here, "message_sent"),
        ["allowed", "allowed", "failed"]
    );

    // What nobody takes in thirty days is given up.
    *here.postman.excuse.lock().unwrap() = Some(DeliveryError::Later("away".into()));
    send("third").await;
    here.mail.deliver_due(now_ms() + 29 * DAY_MS).await.unwrap();
    assert_eq!(here.store.outbox().unwrap().len(), 1);
    let late = now_ms() + 31 * DAY_MS;
    assert_eq!(here.mail.deliver_due(late).await.unwrap(), None);
    assert_eq!(audited(&here, "message_sent").last().unwrap(), "expired");
    assert_eq!(inbox(&there, &bob).len(), 1);
}

#[tokio::test]
async fn what_a_mailbox_holds_is_left_there_again_every_ten_minutes() {
    let rig = rig();
    let held = |everywhere| {
        let by = stranger().did().clone();
        Some(Ok(Delivered::Held { by, everywhere }))
    };
    let courier = Told::with([held(false), held(true), held(true), Some(Err(away()))]);
    let mail = rig.mail_with(courier.clone());
    let alice = rig.twin().await;
    let message = text(stranger().did().as_str(), "for later");
    let sent = mail.send_message(&alice.twin_id, message).await.unwrap();
    assert_eq!(sent.status, "held");
    // It is missing from a mailbox, and is brought there soon.
    let soon = now_ms() + 1_000;
    assert!(rig.store.outbox().unwrap()[0].next_attempt_ms <= soon);
    mail.deliver_due(soon).await.unwrap();
    let mut pauses = Vec::new();
    for _ in 0..2 {
        let before = now_ms();
        let next = rig.store.outbox().unwrap()[0].next_attempt_ms;
        pauses.push((next - before) / 60_000);
        mail.deliver_due(next).await.unwrap();
    }
    assert!(pauses.iter().all(|pause| *pause <= 10), "{pauses:?}");
    assert_eq!(courier.went.load(Ordering::Relaxed), 4);
    assert_eq!(states(&mail, &alice), ["held"]);
}

#[tokio::test]
async fn one_recipient_who_does_not_answer_holds_up_no_other() {
    let rig = rig();
    let courier = Told::with([None, Some(Err(away())), Some(Ok(Delivered::Stored))]);
    let mail = rig.mail_with(courier.clone());
    let alice = rig.twin().await;
    let asleep = SigningIdentity::from_seed(&[78; 32]).did().to_string();
    let waits = OutboxMessage {
        id: "waits".into(),
        twin_id: alice.twin_id.clone(),
        to: asleep,
        to_url: None,
        msg_type: "a/1.0/b".into(),
        packed: "{}".into(),
        created_at: "2020-01-01T00:00:00Z".into(),
        expires_at_ms: now_ms() + DAY_MS,
        attempts: 0,
        next_attempt_ms: 0,
        last_error: None,
        held_by: None,
        automatic: false,
    };
    rig.store.write(Batch::new().outgoing(waits)).await.unwrap();
    let outbox = tokio::spawn({
        let mail = mail.clone();
        async move { mail.run_outbox().await }
    });
    courier.went(1).await;
    let message = text(stranger().did().as_str(), "hello");
    let sent = mail.send_message(&alice.twin_id, message).await.unwrap();
    assert_eq!(sent.status, "queued");
    soon("the other message to go", || {
        states(&mail, &alice) == ["queued", "delivered"]
    })
    .await;
    outbox.abort();
}

#[tokio::test]
async fn a_try_that_ends_late_does_not_bring_back_what_arrived() {
    let rig = rig();
    let courier = Told::with([None, Some(Ok(Delivered::Stored))]);
    let mail = rig.mail_with(courier.clone());
    let alice = rig.twin().await;
    let first = tokio::spawn({
        let (mail, twin_id) = (mail.clone(), alice.twin_id.clone());
        let message = text(stranger().did().as_str(), "hello");
        async move { mail.send_message(&twin_id, message).await }
    });
    courier.went(1).await;
    mail.deliver_due(now_ms() + 60_000).await.unwrap();
    assert_eq!(states(&mail, &alice), ["delivered"]);
    courier.called_back.notify_one();
    assert_eq!(first.await.unwrap().unwrap().status, "queued");
    assert!(rig.store.outbox().unwrap().is_empty());
    assert_eq!(states(&mail, &alice), ["delivered"]);
}

#[tokio::test]
async fn a_stopped_twin_sends_nothing_until_it_goes_on() {
    let (here, there) = (rig(), rig());
    let (alice, bob) = (here.twin().await, there.twin().await);
    let message = text(&bob.did, "for later");
    here.mail
        .send_message(&alice.twin_id, message)
        .await
        .unwrap();
    *here.postman.other.lock().unwrap() = Some(there.mail.clone());
    here.twins.set_stopped(true);
    let soon = now_ms() + 60_000;
    assert_eq!(here.mail.deliver_due(soon).await.unwrap(), None);
    // Nor does it answer of itself.
    let ping = packed(&alice, Packing::Authcrypt, |message| {
        message.type_ = PING.into();
        message.body = Map::new();
    });
    here.mail.receive_message(&ping).await.unwrap();
    assert_eq!(here.store.outbox().unwrap().len(), 1);
    assert!(inbox(&there, &bob).is_empty());

    here.twins.set_stopped(false);
    assert_eq!(here.mail.deliver_due(soon).await.unwrap(), None);
    assert_eq!(inbox(&there, &bob).len(), 1);
}

#[tokio::test]
async fn a_question_that_is_allowed_is_answered_however_much_is_under_way() {
    let rig = rig();
    let twin = rig.twin().await;
    let away = SigningIdentity::from_seed(&[78; 32]).did().to_string();
    let message = text(&away, "are you there?");
    rig.mail.send_message(&twin.twin_id, message).await.unwrap();
    let one = rig.store.outbox().unwrap().remove(0);
    let fill = (1..100).fold(Batch::new(), |batch, n| {
        batch.outgoing(OutboxMessage {
            id: format!("more {n}"),
            ..one.clone()
        })
    });
    rig.store.write(fill).await.unwrap();
    let question = |id: &str| {
        packed(&twin, Packing::Authcrypt, |message| {
            message.id = id.into();
            message.type_ = "urn:pagi:coordinate-research/1.0/propose".into();
            message.body = Map::from_iter([("question".to_owned(), json!("What is 6 * 7?"))]);
        })
    };
    // One that is not is settled, and not even declined.
    rig.mail.receive_message(&question("a")).await.unwrap();
    assert!(rig.mail.inbox(&twin.twin_id, true, 9).unwrap().is_empty());
    assert_eq!(rig.store.outbox().unwrap().len(), 100);

    let allow = ChangeContacts {
        allow: vec![stranger().did().to_string()],
        ..ChangeContacts::default()
    };
    let changed = rig.mail.change_contacts(&twin.twin_id, allow).await;
    changed.unwrap();
    rig.mail.receive_message(&question("b")).await.unwrap();
    let answered = async {
        while rig.store.outbox().unwrap().len() == 100 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), answered)
        .await
        .expect("an answer in time");
    let mut sent = rig.store.outbox().unwrap().into_iter();
    assert!(sent.any(|message| message.msg_type.ends_with("/finding")));
}

#[tokio::test]
async fn an_order_to_resume_wakes_the_outbox() {
    let rig = rig();
    let courier = Told::with([Some(Err(away())), Some(Ok(Delivered::Stored))]);
    let mail = rig.mail_with(courier.clone());
    let alice = rig.twin().await;
    let message = text(stranger().did().as_str(), "hello");
    mail.send_message(&alice.twin_id, message).await.unwrap();
    let due = OutboxMessage {
        next_attempt_ms: 0,
        ..rig.store.outbox().unwrap().remove(0)
    };
    rig.store.write(Batch::new().outgoing(due)).await.unwrap();
    rig.twins.set_stopped(true);
    let mut outbox = std::pin::pin!(mail.run_outbox());
    assert!(futures::poll!(&mut outbox).is_pending());
    assert_eq!(courier.went.load(Ordering::Relaxed), 1);
    rig.twins.set_stopped(false);
    assert!(futures::poll!(&mut outbox).is_pending());
    assert_eq!(courier.went.load(Ordering::Relaxed), 2);
}
