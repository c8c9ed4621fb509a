//! How much strangers may send, and what they leave behind.

use super::*;

#[tokio::test]
async fn pings_of_strangers_leave_no_trace_in_the_logs() {
    let rig = rig();
    let twin = rig.twin().await;
    let ping = packed(&twin, Packing::Authcrypt, |message| {
        message.type_ = PING.into();
        message.body = Map::new();
    });
    rig.mail.receive_message(&ping).await.unwrap();
    assert!(inbox(&rig, &twin)[0].read);
    assert!(audited(&rig, "message_received").is_empty());
    assert!(events(&rig, EventType::DidcommReceived).is_empty());
    let words = packed(&twin, Packing::Authcrypt, |message| {
        message.id = "m-2".into();
    });
    rig.mail.receive_message(&words).await.unwrap();
    assert_eq!(audited(&rig, "message_received"), ["allowed"]);
}

#[tokio::test]
async fn one_sender_cannot_drown_a_twin() {
    let rig = rig();
    let twin = rig.twin().await;
    let mut taken = 0;
    let refused = loop {
        let message = packed(&twin, Packing::Authcrypt, |message| {
            message.id = taken.to_string();
        });
        match rig.mail.receive_message(&message).await {
            Ok(_) => taken += 1,
            Err(error) => break error,
        }
        assert!(taken < 5_000, "nobody stops the sender");
    };
    assert!(matches!(refused, ReceiveError::TooMany) && refused.is_passing());
    assert!(taken >= 20, "{taken}");
}

#[tokio::test]
async fn strangers_push_out_nothing_unread_and_are_told_to_come_again() {
    let rig = rig();
    let twin = rig.twin().await;
    let (now, until) = (now_ms() / 1000, now_ms() / 1000 + 1_000);
    let first = packed(&twin, Packing::Authcrypt, |_| {});
    rig.mail.receive_message(&first).await.unwrap();
    let one = rig.store.inbox(&twin.twin_id, true, 1).unwrap().remove(0);
    let fill = (1..500).fold(Batch::new(), |batch, n| {
        let message = InboxMessage {
            id: format!("more {n}"),
            ..one.clone()
        };
        batch.receive_of_stranger(message, until, now)
    });
    rig.store.write(fill).await.unwrap();
    let next = |id: &str| {
        let id = id.to_owned();
        packed(&twin, Packing::Authcrypt, |message| message.id = id)
    };
    let refused = rig.mail.receive_message(&next("late")).await.unwrap_err();
    assert!(matches!(refused, ReceiveError::Full) && refused.is_passing());
    assert_eq!(
        rig.store.inbox(&twin.twin_id, true, 999).unwrap().len(),
        500
    );
    // There is room for whom the twin writes to, and for the others once it has read.
    let to = stranger().did().to_string();
    rig.mail
        .mark_read(&twin.twin_id, vec![one.seq])
        .await
        .unwrap();
    rig.mail.receive_message(&next("late")).await.unwrap();
    assert!(rig.mail.receive_message(&next("later")).await.is_err());
    rig.mail
        .send_message(&twin.twin_id, text(&to, "hello"))
        .await
        .unwrap();
    rig.mail.receive_message(&next("later")).await.unwrap();
}

/// Believes everybody.
struct Trusting;

impl pagi_mail::ports::Reputation for Trusting {
    fn of(&self, _: &pagi_messages::Did) -> f64 {
        0.5
    }
}

#[tokio::test]
async fn one_who_is_believed_may_send_as_much_as_one_the_twin_knows() {
    let rig = rig();
    rig.mail.set_reputation(std::sync::Arc::new(Trusting));
    let twin = rig.twin().await;
    for sent in 0..60 {
        let message = packed(&twin, Packing::Authcrypt, |message| {
            message.id = sent.to_string();
        });
        rig.mail.receive_message(&message).await.unwrap();
    }
}
