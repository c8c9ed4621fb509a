//! Messages to and from twins whose keys have changed.

use super::*;

#[tokio::test]
async fn mail_to_every_key_a_twin_had_is_read() {
    let rig = rig();
    let twin = rig.twin().await;
    for _ in 0..2 {
        rig.mail.rotate_key(&twin.twin_id).await.unwrap();
    }
    let late = packed(&twin, Packing::Authcrypt, |_| {});
    let receipt = rig.mail.receive_message(&late).await.unwrap();
    assert_eq!(receipt.to, twin.did);
}

#[tokio::test]
async fn a_message_that_waits_for_a_twin_of_this_node_finds_it_under_its_new_key() {
    let rig = rig();
    let (alice, bob) = (rig.twin().await, rig.twin().await);
    let away = SigningIdentity::from_seed(&[78; 32]).did().to_string();
    let message = text(&away, "a message to make another of");
    rig.mail
        .send_message(&alice.twin_id, message)
        .await
        .unwrap();
    let one = rig.store.outbox().unwrap().remove(0);
    let waits = OutboxMessage {
        to: bob.did.clone(),
        packed: packed(&bob, Packing::Authcrypt, |_| {}),
        ..one
    };
    rig.store.write(Batch::new().outgoing(waits)).await.unwrap();
    rig.mail.rotate_key(&bob.twin_id).await.unwrap();
    let soon = now_ms() + 60_000;
    assert_eq!(rig.mail.deliver_due(soon).await.unwrap(), None);
    assert_eq!(inbox(&rig, &bob).len(), 1);
}

#[tokio::test]
async fn whoever_is_blocked_stays_so_under_each_of_its_keys_and_fills_no_list() {
    let rig = rig();
    let twin = rig.twin().await;
    let key = |n: u8| SigningIdentity::from_seed(&[n; 32]);
    let block = ChangeContacts {
        block: vec![key(100).did().to_string()],
        ..ChangeContacts::default()
    };
    let changed = rig.mail.change_contacts(&twin.twin_id, block).await;
    changed.unwrap();
    let mut noted = 0;
    for n in 100..200 {
        let next = RotationStatement::make(&key(n), &key(n + 1), 1).unwrap();
        if !rig.mail.note_rotation(&next).await.unwrap() {
            break;
        }
        noted += 1;
    }
    assert!((10..90).contains(&noted), "{noted}");
    let last = key(100 + noted);
    let contacts = rig.mail.contacts(&twin.twin_id).unwrap();
    assert_eq!(contacts.blocked, [last.did().to_string()]);
    let to: Did = twin.did.parse().unwrap();
    for key in [key(100), key(105), last] {
        let headers = Headers::new("m-1", key.did(), &to, now_ms() / 1000);
        let message = BasicMessage::message(headers, "it is me again", None);
        let packed = pack(&message, Packing::Authcrypt, Some(&key), &to).unwrap();
        let refused = rig.mail.receive_message(&packed).await;
        assert!(
            matches!(refused, Err(ReceiveError::Refused(_))),
            "{refused:?}"
        );
    }
}

#[tokio::test]
async fn one_key_is_heir_to_one_other_and_strangers_have_half_the_room() {
    let rig = rig();
    let key = |n: u8| SigningIdentity::from_seed(&[n; 32]);
    for (n, wanted) in [(1, true), (2, false), (1, false)] {
        let statement = RotationStatement::make(&key(n), &key(9), 1).unwrap();
        let noted = rig.mail.note_rotation(&statement).await.unwrap();
        assert_eq!(noted, wanted, "{n}");
    }
    // Nor does a key come back for the one that took its place.
    let back = RotationStatement::make(&key(9), &key(1), 2).unwrap();
    assert!(!rig.mail.note_rotation(&back).await.unwrap());
    assert_eq!(rig.mail.rotations().unwrap().len(), 1);

    assert!(rig.mail.notes_rotations(false));
    let fill = (0..1_024).fold(Batch::new(), |batch, n| {
        batch.document(format!("rotation/{n}"), json!(n))
    });
    rig.store.write(fill).await.unwrap();
    assert!(!rig.mail.notes_rotations(false) && rig.mail.notes_rotations(true));
}

#[tokio::test]
async fn a_rotation_keeps_a_change_of_state_that_was_under_way() {
    let rig = rig();
    let twin = rig.twin().await;
    let patching = rig.twins.record_lock().lock().await;
    let mut rotation = std::pin::pin!(rig.mail.rotate_key(&twin.twin_id));
    assert!(futures::poll!(&mut rotation).is_pending());
    let patched = TwinRecord {
        state: json!({"name": "Ada"}),
        ..twin.clone()
    };
    rig.store.write(Batch::new().twin(patched)).await.unwrap();
    drop(patching);
    rotation.await.unwrap();
    let stored = rig.store.get_twin(&twin.twin_id).unwrap().unwrap();
    assert_eq!(stored.state["name"], "Ada");
    assert_ne!(stored.did, twin.did);
}
