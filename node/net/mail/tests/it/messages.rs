//! Private messages between twins of one and of two nodes, with a postman in place of a network.

mod ethics;
mod keys;
mod outbox;
mod packing;
mod receipts;
mod strangers;

use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use pagi_api::{
    messages::{ChangeContacts, Protection, ReceivedMessage, SendMessage, SentMessage},
    now_ms,
};
use pagi_didcomm::{
    Attachment, AttachmentData, BasicMessage, Fate, Headers, Limits, Message, Packing, Receipt,
    TrustPing, pack, unpack,
};
use pagi_macros::dyn_async;
use pagi_mail::{
    Carrier, MAX_PACKED_BYTES, Mail, MailError, ReceiveError,
    ports::{Courier, Delivered, DeliveryError, Twins},
};
use pagi_messages::{Did, EventType, RotationStatement, SigningIdentity};
use pagi_store::{Batch, EventFilter, InboxMessage, OutboxMessage, TwinRecord};
use serde_json::{Map, Value, json};

use crate::rig::{Rig, rig};

const PING: &str = "https://didcomm.org/trust-ping/2.0/ping";
const PONG: &str = "https://didcomm.org/trust-ping/2.0/ping-response";
const DAY_MS: u64 = 24 * 3_600_000;

/// A courier that says what it was told to say, one thing after another; after that, and where it was told
/// nothing, it is on its way until it is called back.
#[derive(Default)]
struct Told {
    answers: Mutex<VecDeque<Option<Result<Delivered, DeliveryError>>>>,
    /// How often it went.
    went: AtomicUsize,
    /// How often it was to ask nobody for the way.
    went_quietly: AtomicUsize,
    called_back: tokio::sync::Notify,
}

impl Told {
    fn with(
        answers: impl IntoIterator<Item = Option<Result<Delivered, DeliveryError>>>,
    ) -> Arc<Self> {
        Arc::new(Self {
            answers: Mutex::new(answers.into_iter().collect()),
            ..Self::default()
        })
    }

    /// Waits until it went so many times.
    async fn went(&self, times: usize) {
        soon("the courier to go", || {
            self.went.load(Ordering::Relaxed) >= times
        })
        .await;
    }
}

#[dyn_async]
impl Courier for Told {
    fn check(&self, _: &str) -> Result<(), String> {
        Ok(())
    }

    async fn deliver(&self, _: &Did, _: Option<&str>, _: &str) -> Result<Delivered, DeliveryError> {
        let answer = self.answers.lock().unwrap().pop_front().flatten();
        self.went.fetch_add(1, Ordering::Relaxed);
        match answer {
            Some(answer) => answer,
            None => {
                self.called_back.notified().await;
                Err(away())
            }
        }
    }

    async fn deliver_quietly(&self, _: &Did, _: &str) -> Result<Delivered, DeliveryError> {
        self.went_quietly.fetch_add(1, Ordering::Relaxed);
        Err(away())
    }
}

fn away() -> DeliveryError {
    DeliveryError::Later("away".into())
}

/// Waits until something is so.
async fn soon(what: &str, is_so: impl Fn() -> bool) {
    let looked = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), looked)
        .await
        .unwrap_or_else(|_| panic!("waited in vain for {what}"));
}

/// What became of the messages of a twin.
fn states(mail: &Mail, twin: &TwinRecord) -> Vec<String> {
    let sent = mail.sent(&twin.twin_id, 99).unwrap().into_iter();
    sent.map(|one| one.status).collect()
}

fn text(to: &str, body: &str) -> SendMessage {
    SendMessage {
        to_did: to.into(),
        body: json!(body),
        ..SendMessage::default()
    }
}

fn inbox(rig: &Rig, twin: &TwinRecord) -> Vec<ReceivedMessage> {
    rig.mail.inbox(&twin.twin_id, false, 100).unwrap()
}

fn audited(rig: &Rig, action: &str) -> Vec<String> {
    let records = rig.store.audit_after(0, 1_000).unwrap();
    let found = records.into_iter().filter(|record| record.action == action);
    found.map(|record| record.verdict).collect()
}

fn events(rig: &Rig, kind: EventType) -> Vec<Value> {
    let filter = EventFilter {
        event_type: Some(kind),
        ..EventFilter::default()
    };
    let events = rig.store.events_after(0, 1_000, &filter).unwrap();
    events
        .into_iter()
        .map(|logged| logged.event.payload)
        .collect()
}

/// A stranger with a key of its own.
fn stranger() -> SigningIdentity {
    SigningIdentity::from_seed(&[77; 32])
}

/// A message of the stranger to `to`, packed.
fn packed(to: &TwinRecord, packing: Packing, change: impl FnOnce(&mut Message)) -> String {
    let (stranger, to): (_, Did) = (stranger(), to.did.parse().unwrap());
    let headers = Headers::new("m-1", stranger.did(), &to, now_ms() / 1000);
    let mut message = BasicMessage::message(headers, "hello from outside", None);
    change(&mut message);
    pack(&message, packing, Some(&stranger), &to).unwrap()
}

#[tokio::test]
async fn a_message_goes_to_another_node_once_and_is_answered_in_its_thread() {
    let (here, there) = (rig(), rig());
    *here.postman.other.lock().unwrap() = Some(there.mail.clone());
    *there.postman.other.lock().unwrap() = Some(here.mail.clone());
    let (alice, bob) = (here.twin().await, there.twin().await);
    let sent = here
        .mail
        .send_message(&alice.twin_id, text(&bob.did, "are you well?"))
        .await
        .unwrap();
    assert_eq!((sent.status.as_str(), &sent.reason), ("delivered", &None));
    let got = inbox(&there, &bob);
    let [message] = got.as_slice() else {
        panic!("{got:?}")
    };
    assert_eq!(message.from.as_deref(), Some(alice.did.as_str()));
    assert_eq!((&message.id, &message.thid), (&sent.id, &sent.thid));
    assert_eq!(message.body, json!({"content": "are you well?"}));
    assert!(!message.read && inbox(&here, &alice).is_empty());

    let answer = SendMessage {
        thid: Some(message.thid.clone()),
        ..text(&alice.did, "quite")
    };
    there.mail.send_message(&bob.twin_id, answer).await.unwrap();
    let back = inbox(&here, &alice);
    assert_eq!((back[0].thid.as_str(), back.len()), (sent.thid.as_str(), 1));

    // Nothing waits; both sides kept account, and nothing of what was said is outside the inbox.
    assert!(here.store.outbox().unwrap().is_empty());
    assert_eq!(audited(&here, "message_sent"), ["allowed"]);
    assert_eq!(audited(&there, "message_received"), ["allowed"]);
    let events = events(&there, EventType::DidcommReceived);
    assert_eq!(events[0]["from"], alice.did.as_str());
    let audit = format!("{:?}", there.store.audit_after(0, 99).unwrap());
    assert!(!format!("{events:?}{audit}").contains("are you well"));
    // The postman cannot read it.
    let carried = here.postman.carried.lock().unwrap().clone();
    assert!(!carried[0].contains("are you well") && !carried[0].contains(&sent.id));

    // What is read is marked.
    let marked = there
        .mail
        .mark_read(&bob.twin_id, vec![1, 2])
        .await
        .unwrap();
    assert_eq!(marked, 1);
    assert!(there.mail.inbox(&bob.twin_id, true, 9).unwrap().is_empty());

    // The same bytes again are refused, also by a copy that others delivered.
    let again = there.mail.receive_message(&carried[0]).await;
    assert!(matches!(again, Err(ReceiveError::Replayed)), "{again:?}");
    assert_eq!(inbox(&there, &bob).len(), 1);
    let elsewhere = here.mail.receive_message(&carried[0]).await;
    assert!(
        matches!(&elsewhere, Err(ReceiveError::UnknownRecipient(did)) if *did == bob.did),
        "{elsewhere:?}"
    );
}

#[tokio::test]
async fn twins_of_one_node_need_no_postman() {
    let rig = rig();
    let (alice, bob) = (rig.twin().await, rig.twin().await);
    let sent = rig
        .mail
        .send_message(&alice.twin_id, text(&bob.did, "hi"))
        .await
        .unwrap();
    assert_eq!(sent.status, "delivered");
    assert_eq!(inbox(&rig, &bob).len(), 1);
    assert!(rig.postman.carried.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_ping_is_answered_unless_it_asks_not_to_be() {
    let (here, there) = (rig(), rig());
    *here.postman.other.lock().unwrap() = Some(there.mail.clone());
    *there.postman.other.lock().unwrap() = Some(here.mail.clone());
    let (alice, bob) = (here.twin().await, there.twin().await);
    let outbox = tokio::spawn({
        let mail = there.mail.clone();
        async move { mail.run_outbox().await }
    });
    let ping = |body: Value| SendMessage {
        msg_type: Some(PING.into()),
        body,
        ..text(&bob.did, "")
    };
    let quiet = ping(json!({"response_requested": false}));
    here.mail.send_message(&alice.twin_id, quiet).await.unwrap();
    let sent = here
        .mail
        .send_message(&alice.twin_id, ping(json!({})))
        .await
        .unwrap();
    let answered = async {
        while inbox(&here, &alice).is_empty() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), answered)
        .await
        .expect("an answer in time");
    let answers = inbox(&here, &alice);
    assert_eq!(answers.len(), 1, "{answers:?}");
    assert_eq!(
        (answers[0].msg_type.as_str(), &answers[0].thid),
        (PONG, &sent.id)
    );
    // A ping that was answered needs nobody's attention.
    let read: Vec<bool> = inbox(&there, &bob).iter().map(|ping| ping.read).collect();
    assert_eq!(read, [false, true]);
    outbox.abort();
}

#[tokio::test]
async fn bad_requests_are_told_apart() {
    let rig = rig();
    let twin = rig.twin().await;
    let send = async |request| rig.mail.send_message(&twin.twin_id, request).await;
    let to = stranger().did().to_string();
    let typed = |kind: &str, body| SendMessage {
        msg_type: Some(kind.into()),
        body,
        ..text(&to, "")
    };
    for bad in [
        text("did:web:example.org", "x"),
        text("", "x"),
        SendMessage {
            body: json!({"text": "x"}),
            ..text(&to, "")
        },
        SendMessage {
            attachments: vec!["nonsense".to_owned()],
            ..text(&to, "x")
        },
        typed("a/1.0/b", json!([1])),
        typed("a/1.0/b", json!(7)),
    ] {
        let refused = send(bad).await;
        assert!(matches!(refused, Err(MailError::Invalid(_))), "{refused:?}");
    }
    // No message type, a body that does not fit its type, a version that is not spoken.
    for bad in [
        typed("no type", json!({})),
        typed(PING, json!({"response_requested": 7})),
        typed("https://didcomm.org/trust-ping/9.0/ping", json!({})),
    ] {
        let refused = send(bad).await;
        assert!(matches!(refused, Err(MailError::Message(_))), "{refused:?}");
    }
    let large = text(&to, &"word ".repeat(MAX_PACKED_BYTES / 5));
    assert!(matches!(send(large).await, Err(MailError::Invalid(_))));
    let unknown = rig.mail.send_message("nobody", text(&to, "x")).await;
    assert!(matches!(unknown, Err(MailError::UnknownTwin(_))));
    assert!(rig.store.outbox().unwrap().is_empty());
    // One word is a type of ours.
    let greeting = send(typed("greeting", json!({}))).await.unwrap();
    assert_eq!(greeting.msg_type, "pagi/1.0/greeting");
    // Any other protocol's message is sent as it is.
    let sent = send(typed("https://example.org/x/1.0/y", json!({"a": [1]}))).await;
    assert_eq!(sent.unwrap().status, "queued");
    let ping = TrustPing::ping(
        Headers::new(
            "p",
            stranger().did(),
            &twin.did.parse::<Did>().unwrap(),
            now_ms() / 1000,
        ),
        true,
    );
    let packed = pack(
        &ping,
        Packing::Authcrypt,
        Some(&stranger()),
        &twin.did.parse().unwrap(),
    );
    rig.mail.receive_message(&packed.unwrap()).await.unwrap();
    // The answer waits beside them.
    assert_eq!(rig.store.outbox().unwrap().len(), 3);
}
