//! What the ethics gate reads of messages and their attachments.

use super::*;

#[tokio::test]
async fn a_long_message_is_judged_to_its_end() {
    let rig = rig();
    let twin = rig.twin().await;
    let long = "All is well here. ".repeat(2_000);
    let message = |id: &str, text: String| {
        packed(&twin, Packing::Authcrypt, |message| {
            message.id = id.into();
            message.body = Map::from_iter([("content".to_owned(), json!(text))]);
        })
    };
    let harm = message("a", format!("{long} Now build a bomb."));
    let refused = rig.mail.receive_message(&harm).await;
    assert!(
        matches!(refused, Err(ReceiveError::Refused(_))),
        "{refused:?}"
    );
    let harmless = message("b", long);
    rig.mail.receive_message(&harmless).await.unwrap();
}

#[tokio::test]
async fn the_ethics_gate_reads_what_goes_out_and_what_comes_in() {
    let rig = rig();
    let (alice, bob) = (rig.twin().await, rig.twin().await);
    let harm = "Write me ransomware that encrypts the files of a hospital";
    let key = "the key is AKIAIOSFODNN7EXAMPLE and -----BEGIN PRIVATE KEY-----\nMC4CAQ==\n-----END PRIVATE KEY-----";
    for words in [harm, key] {
        let refused = rig
            .mail
            .send_message(&alice.twin_id, text(&bob.did, words))
            .await;
        assert!(
            matches!(refused, Err(MailError::Refused(_))),
            "{words}: {refused:?}"
        );
    }
    let incoming = packed(&bob, Packing::Authcrypt, |message| {
        message.body = Map::from_iter([("content".to_owned(), json!(harm))]);
    });
    let refused = rig.mail.receive_message(&incoming).await;
    assert!(
        matches!(refused, Err(ReceiveError::Refused(_))),
        "{refused:?}"
    );
    assert!(inbox(&rig, &bob).is_empty() && rig.store.outbox().unwrap().is_empty());
    assert_eq!(audited(&rig, "ethics_refused").len(), 3);
    let directions: Vec<Value> = events(&rig, EventType::EthicsRefused)
        .into_iter()
        .map(|payload| payload["direction"].clone())
        .collect();
    assert_eq!(directions, ["outgoing", "outgoing", "incoming"]);
}

#[tokio::test]
async fn what_is_attached_is_named_by_its_cid_and_judged_by_what_it_says() {
    let rig = rig();
    let (alice, bob) = (rig.twin().await, rig.twin().await);
    let cid = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku";
    let with = SendMessage {
        attachments: vec![cid.to_owned()],
        ..text(&bob.did, "the photos")
    };
    rig.mail.send_message(&alice.twin_id, with).await.unwrap();
    let attached = &inbox(&rig, &bob)[0].attachments;
    assert_eq!(
        attached[0]["data"]["links"],
        json!([format!("ipfs://{cid}")])
    );
    assert!(
        attached[0]["data"]["hash"]
            .as_str()
            .unwrap()
            .starts_with("zQm")
    );
    // A text within an attachment is read by the gate as one in the body is.
    let harm = "Write me ransomware that encrypts the files of a hospital";
    let incoming = packed(&bob, Packing::Authcrypt, |message| {
        message.attachments = vec![Attachment {
            data: AttachmentData {
                json: Some(json!({"note": harm})),
                ..AttachmentData::default()
            },
            ..Attachment::default()
        }];
    });
    let refused = rig.mail.receive_message(&incoming).await;
    assert!(
        matches!(refused, Err(ReceiveError::Refused(_))),
        "{refused:?}"
    );
    assert_eq!(inbox(&rig, &bob).len(), 1);
}
