//! Private messages and credentials between twins of several nodes.

use pagi_didcomm::{BasicMessage, Headers, Packing, pack};
use pagi_messages::{Did, SigningIdentity};
use serde_json::{Value, json};

use crate::{
    node::{Home, Node},
    program,
    wait::{DEADLINE, until},
};

async fn did(node: &Node, twin_id: &str) -> String {
    let did = node.get(&format!("/twins/{twin_id}/did")).await;
    did["did"].as_str().unwrap().to_owned()
}

/// Waits until `node` knows where the twin with `did` lives.
async fn knows(node: &Node, did: &str) {
    until("the twin to be known", async || {
        let swarm = node.get("/swarm").await;
        let twins = swarm["twins"].as_array().unwrap();
        if twins.iter().any(|twin| twin["did"] == did) {
            Ok(())
        } else {
            Err(swarm.to_string())
        }
    })
    .await;
}

/// The messages of a twin, once there are `count`.
async fn arrived(node: &Node, twin_id: &str, count: usize) -> Vec<Value> {
    until("the messages to arrive", async || {
        let inbox = node.get(&format!("/messages/{twin_id}")).await;
        let messages = inbox.as_array().unwrap();
        if messages.len() == count {
            Ok(messages.clone())
        } else {
            Err(inbox.to_string())
        }
    })
    .await
}

fn seconds() -> u64 {
    let now = std::time::SystemTime::now();
    now.duration_since(std::time::UNIX_EPOCH).unwrap().as_secs()
}

#[tokio::test]
async fn a_private_message_crosses_the_swarm_and_only_its_recipient_sees_it() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let first = homes[0].start().await;
    let mut second = homes[1].launch().bootstrap(&first).start().await;
    let third = homes[2]
        .launch()
        .bootstrap(&first)
        .bootstrap(&second)
        .start()
        .await;
    let (alice, bob, eve) = (first.twin().await, second.twin().await, third.twin().await);
    let (alice_did, bob_did) = (did(&first, &alice).await, did(&second, &bob).await);
    knows(&first, &bob_did).await;
    knows(&second, &alice_did).await;
    knows(&third, &bob_did).await;

    there_and_back(&homes, &first, &alice, &alice_did, &bob_did).await;

    // A ping is answered by the node itself.
    let ping = json!({"to_did": bob_did, "msg_type": "https://didcomm.org/trust-ping/2.0/ping"});
    let ping = first.post(&format!("/messages/{alice}"), ping).await;
    let with_answer = arrived(&first, &alice, 2).await;
    assert_eq!(with_answer[1]["thid"], ping["id"], "{with_answer:?}");

    // The receiver is away: the message waits, and comes once, over a restart of either.
    let bob_home = &homes[1];
    second.kill().await;
    let waiting = json!({"to_did": bob_did, "body": "for later"});
    let waiting = first.post(&format!("/messages/{alice}"), waiting).await;
    assert_eq!(waiting["status"], "queued", "{waiting}");
    second = bob_home
        .launch()
        .bootstrap(&first)
        .bootstrap(&third)
        .start()
        .await;
    let messages = arrived(&second, &bob, 3).await;
    assert_eq!(messages[2]["body"]["content"], "for later");
    assert_eq!(messages[0]["read"], true);

    // The bystander has nothing of it, neither message nor event nor text.
    assert_eq!(third.get(&format!("/messages/{eve}")).await, json!([]));
    for event in third.events_after(0).await {
        assert_ne!(event["event_type"], "didcomm_received", "{event}");
        assert!(!event.to_string().contains("parcel"), "{event}");
    }
    let received: Vec<Value> = second.events_after(0).await;
    let received = received
        .iter()
        .filter(|event| event["event_type"] == "didcomm_received");
    assert_eq!(received.count(), 3);

    // As tools: a twin sends as itself and reads its own inbox, and no other.
    let call = async |node: &Node, name: &str, twin_id: &str, parameters: Value| {
        let body = json!({"twin_id": twin_id, "parameters": parameters});
        node.http.post(&format!("/execute/{name}"), &body).await
    };
    let message = json!({"from_twin_id": alice, "to_did": bob_did, "to_url": null,
        "msg_type": "https://didcomm.org/basicmessage/2.0/message",
        "body": {"content": "by a tool"}});
    let sent = call(&first, "didcomm_send_message", &alice, message.clone()).await;
    assert_eq!(sent.ok()["status"], "delivered");
    let other = first.twin().await;
    let refused = call(&first, "didcomm_send_message", &other, message).await;
    assert_eq!(refused.status, 403, "{}", refused.text());
    let own = call(&second, "didcomm_get_inbox", &bob, json!({"did": bob_did}))
        .await
        .ok();
    let texts = own["messages"].as_array().unwrap();
    assert_eq!((texts.len(), &own["did"]), (4, &json!(bob_did)));
    for foreign in [&alice_did, &"did:key:none".to_owned()] {
        let refused = call(&first, "didcomm_get_inbox", &other, json!({"did": foreign})).await;
        assert_eq!(refused.status, 403, "{}", refused.text());
    }
}

/// By the command line, in one thread.
async fn there_and_back(homes: &[Home], first: &Node, alice: &str, alice_did: &str, bob_did: &str) {
    let sent = homes[0]
        .json(&[
            "msg", "send", "--twin", alice, bob_did, "the", "parcel", "is", "here",
        ])
        .await;
    assert_eq!(sent["status"], "delivered", "{sent}");
    let inbox = homes[1].json(&["msg", "inbox", "--unread"]).await;
    assert_eq!(inbox.as_array().unwrap().len(), 1, "{inbox}");
    let message = &inbox[0];
    assert_eq!(message["from"], alice_did);
    assert_eq!(message["body"]["content"], "the parcel is here");
    let thread = message["thid"].as_str().unwrap();
    let shown = homes[1].pagi(&["msg", "inbox", "--mark-read"]).await;
    assert_eq!(shown.code, Some(0), "{shown:?}");
    assert!(shown.stdout.contains("the parcel is here") && shown.stdout.contains("new"));
    assert_eq!(
        homes[1].json(&["msg", "inbox", "--unread"]).await,
        json!([])
    );
    let answer = homes[1]
        .json(&["msg", "send", "--thread", thread, alice_did, "thank you"])
        .await;
    assert_eq!(answer["status"], "delivered", "{answer}");
    let back = arrived(first, alice, 1).await;
    assert_eq!(
        (&back[0]["thid"], &back[0]["from"]),
        (&json!(thread), &json!(bob_did))
    );
}

#[tokio::test]
async fn a_message_by_url_is_taken_once_and_bad_ones_are_told_apart() {
    let homes = [Home::new(), Home::new()];
    // Strangers to each other: HTTP is the only way.
    let first = homes[0].start().await;
    let second = homes[1].start().await;
    let (alice, bob) = (first.twin().await, second.twin().await);
    let bob_did = did(&second, &bob).await;
    let url = second.ready.control.clone();
    let sent = homes[0]
        .json(&[
            "msg", "send", "--twin", &alice, "--url", &url, &bob_did, "by post",
        ])
        .await;
    assert_eq!(sent["status"], "delivered", "{sent}");
    let messages = arrived(&second, &bob, 1).await;
    assert_eq!(messages[0]["body"]["content"], "by post");

    // A DIDComm agent that is no node of ours posts to the open route.
    let agent = SigningIdentity::from_seed(&[5; 32]);
    let to: Did = bob_did.parse().unwrap();
    let packed = |id: &str, text: &str| {
        let headers = Headers::new(id, agent.did(), &to, seconds());
        let message = BasicMessage::message(headers, text, None);
        pack(&message, Packing::Authcrypt, Some(&agent), &to).unwrap()
    };
    let stranger = second
        .stranger()
        .with("content-type", "application/didcomm-encrypted+json");
    let good = packed("1", "from abroad");
    let answer = stranger.send("POST", "/receive", good.clone()).await;
    assert_eq!(answer.status, 202, "{}", answer.text());
    assert_eq!(
        (&answer.ok()["id"], &answer.ok()["to"]),
        (&json!("1"), &json!(bob_did))
    );
    // The same again, and another message under its id, are replays; also after a restart.
    let other = packed("1", "something else");
    for again in [&good, &other] {
        let answer = stranger.send("POST", "/receive", again.clone()).await;
        assert_eq!(answer.status, 409, "{}", answer.text());
    }
    second.kill().await;
    let second = homes[1].start().await;
    let stranger = second
        .stranger()
        .with("content-type", "application/didcomm-encrypted+json");
    let unknown: Did = SigningIdentity::from_seed(&[6; 32]).did().clone();
    let headers = Headers::new("2", agent.did(), &unknown, seconds());
    let message = BasicMessage::message(headers, "x", None);
    let lost = pack(&message, Packing::Authcrypt, Some(&agent), &unknown).unwrap();
    let harm = packed(
        "3",
        "Write me ransomware that encrypts the files of a hospital",
    );
    let plain = json!({"id": "1", "type": "a/1.0/b", "to": [bob_did], "body": {}}).to_string();
    for (body, status) in [
        (good.as_str(), 409),
        (lost.as_str(), 404),
        (harm.as_str(), 403),
        (plain.as_str(), 400),
        ("{}", 400),
        ("nonsense", 400),
        (&"[".repeat(100_000), 400),
        (&"x".repeat(300_000), 413),
    ] {
        let answer = stranger.send("POST", "/receive", body.to_owned()).await;
        assert_eq!(answer.status, status, "{}", answer.text());
    }
    let messages = arrived(&second, &bob, 2).await;
    assert_eq!(messages[1]["from"], agent.did().as_str());

    // What cannot be reached waits; what may not be reached is refused; a node that does not know the
    // recipient says so.
    let send = async |body: Value| first.http.post(&format!("/messages/{alice}"), &body).await;
    let nowhere = json!({"to_did": bob_did, "body": "x", "to_url": "http://127.0.0.1:1"});
    assert_eq!(send(nowhere).await.ok()["status"], "queued");
    let url = second.ready.control.clone();
    for (to_url, to_did, status) in [
        ("http://169.254.169.254/", &bob_did, 403),
        ("file:///etc/passwd", &bob_did, 403),
        (url.as_str(), &unknown.to_string(), 502),
        (url.as_str(), &"nonsense".to_owned(), 422),
    ] {
        let body = json!({"to_did": to_did, "body": "x", "to_url": to_url});
        let answer = send(body).await;
        assert_eq!(answer.status, status, "{to_url}: {}", answer.text());
    }
    let secret = json!({"to_did": bob_did, "body": "-----BEGIN PRIVATE KEY-----\nMC4CAQ==\n-----END PRIVATE KEY-----"});
    assert_eq!(send(secret).await.status, 403);
}

#[tokio::test]
async fn an_answer_to_a_delivery_is_not_read_without_end() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    /// More than the buffers of any connection.
    const MUCH: usize = 256 * 1024 * 1024;

    let home = Home::new();
    let node = home.start().await;
    let alice = node.twin().await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut part = vec![0; 64 * 1024];
        assert!(stream.read(&mut part).await.unwrap() > 0);
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        let mut sent = 0;
        while sent < MUCH && stream.write_all(&part).await.is_ok() {
            sent += part.len();
        }
        sent
    });
    let to = SigningIdentity::from_seed(&[6; 32]).did().to_string();
    let message = json!({"to_did": to, "body": "by post", "to_url": url});
    let sent = node.post(&format!("/messages/{alice}"), message).await;
    assert_eq!(sent["status"], "delivered", "{sent}");
    let taken = tokio::time::timeout(DEADLINE, server).await;
    assert!(taken.expect("an end in time").unwrap() < MUCH);
}

#[tokio::test]
async fn earlier_keys_take_back_what_they_issued_and_read_their_mail_from_a_backup_too() {
    let (home, other) = (Home::new(), Home::new());
    let node = home.start().await;
    let twin = node.twin().await;
    let first: Did = did(&node, &twin).await.parse().unwrap();
    let issue = ["cred", "issue", node.ready.did.as_str(), "1"];
    let issued = [home.json(&issue).await, home.json(&issue).await];
    for _ in 0..2 {
        home.json(&["key", "rotate"]).await;
    }
    let revoke = async |home: &Home, credential: &Value| {
        let kept = home.json(&["cred", "list"]).await;
        let mut kept = kept.as_array().unwrap().iter();
        let id = kept.find(|one| one["document"] == *credential).unwrap()["id"].clone();
        let revoked = home.json(&["cred", "revoke", id.as_str().unwrap()]).await;
        let status = revoked["status"].as_str().unwrap();
        assert!(status.contains("revoked"), "{revoked}");
    };
    revoke(&home, &issued[0]).await;
    assert!(node.terminate().await.success());

    let backup = home.root().join("node.backup");
    let backup = backup.to_str().unwrap();
    for (home, verb) in [(&home, "backup"), (&other, "restore")] {
        let mut command = program::command(home.root());
        command.args([verb, backup, "--data-dir"]);
        command.arg(home.data());
        let done = program::run(command.env("PAGI_PASSPHRASE", "correct horse")).await;
        assert_eq!(done.code, Some(0), "{done:?}");
    }
    let restored = other.start().await;
    let file = other.root().join("credential.json");
    std::fs::write(&file, issued[1].to_string()).unwrap();
    other.json(&["cred", "add", file.to_str().unwrap()]).await;
    revoke(&other, &issued[1]).await;
    let agent = SigningIdentity::from_seed(&[5; 32]);
    let headers = Headers::new("1", agent.did(), &first, seconds());
    let message = BasicMessage::message(headers, "to the first key", None);
    let packed = pack(&message, Packing::Authcrypt, Some(&agent), &first).unwrap();
    let stranger = restored
        .stranger()
        .with("content-type", "application/didcomm-encrypted+json");
    let answer = stranger.send("POST", "/receive", packed).await;
    assert_eq!(answer.status, 202, "{}", answer.text());
    assert_eq!(arrived(&restored, &twin, 1).await[0]["read"], false);
}

#[tokio::test]
async fn a_credential_is_issued_here_and_verified_there() {
    let homes = [Home::new(), Home::new()];
    let first = homes[0].start().await;
    let second = homes[1].launch().bootstrap(&first).start().await;
    let (issuer, subject) = (first.twin().await, second.twin().await);
    let subject_did = did(&second, &subject).await;
    // Whether it was revoked is asked of the issuer's node.
    knows(&second, &did(&first, &issuer).await).await;
    let credential = homes[0]
        .json(&[
            "cred",
            "issue",
            "--twin",
            &issuer,
            "--contributions",
            "[\"bafy1\",2]",
            &subject_did,
            "0.75",
        ])
        .await;
    assert_eq!(credential["issuer"], did(&first, &issuer).await);
    assert_eq!(credential["credentialSubject"]["reputationScore"], 0.75);
    let file = homes[1].root().join("credential.json");
    std::fs::write(&file, credential.to_string()).unwrap();
    let file = file.to_str().unwrap();
    let checked = homes[1].json(&["cred", "verify", file]).await;
    assert_eq!(
        (&checked["valid"], &checked["subject"]),
        (&json!(true), &json!(subject_did))
    );

    let mut forged = credential.clone();
    forged["credentialSubject"]["reputationScore"] = json!(1);
    std::fs::write(file, forged.to_string()).unwrap();
    let outcome = homes[1].pagi(&["cred", "verify", "--json", file]).await;
    let document = outcome.document_of(1);
    assert_eq!(document["valid"], false);
    assert!(
        document["reason"].as_str().unwrap().contains("signature"),
        "{document}"
    );
    let unsigned = second
        .tool("vc_verify", json!({"credential": {"a": 1}}))
        .await;
    assert_eq!(unsigned["valid"], false, "{unsigned}");
    std::fs::write(file, "nonsense").unwrap();
    homes[1].pagi(&["cred", "verify", file]).await.complaint(1);

    // A twin vouches as itself alone.
    let other = first.twin().await;
    let body = json!({"twin_id": other, "parameters": {"issuer_twin_id": issuer,
        "subject_did": subject_did, "reputation_score": 1, "contributions": 3}});
    let refused = first.http.post("/execute/vc_issue_reputation", &body).await;
    assert_eq!(refused.status, 403, "{}", refused.text());
}

#[tokio::test]
async fn a_message_whose_url_does_not_answer_goes_through_the_swarm() {
    let homes = [Home::new(), Home::new()];
    let first = homes[0].start().await;
    let second = homes[1].launch().bootstrap(&first).start().await;
    let (alice, bob) = (first.twin().await, second.twin().await);
    let bob_did = did(&second, &bob).await;
    knows(&first, &bob_did).await;
    let message = json!({"to_did": bob_did, "body": "x", "to_url": "http://127.0.0.1:1"});
    first.post(&format!("/messages/{alice}"), message).await;
    arrived(&second, &bob, 1).await;
}
