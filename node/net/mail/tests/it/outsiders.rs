//! Agents outside the swarm: what they send arrives, and only a contact makes the node open a connection.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use pagi_api::{messages::SendMessage, now_ms};
use pagi_didcomm::{AnyDid, Headers, Party, TrustPing, resolve::web_document};
use pagi_mail::ReceiveError;
use pagi_messages::{Did, SigningIdentity};
use serde_json::json;

use crate::rig::rig;

const ENDPOINT: &str = "https://agent.example/in";

fn key() -> SigningIdentity {
    SigningIdentity::from_seed(&[5; 32])
}

/// The document that the postman finds for every did:web.
pub fn web_party(did: &AnyDid) -> Option<Party> {
    let mut document = web_document("agent.example", key().did()).unwrap();
    document["service"] = json!([{"type": "DIDCommMessaging", "serviceEndpoint": ENDPOINT}]);
    Party::of_web(did, document).ok()
}

/// A signed ping that wants an answer.
fn ping(id: &str, from: &AnyDid, to: &Did) -> String {
    let ping = TrustPing::ping(Headers::new(id, from, to, now_ms() / 1000), true);
    let header = json!({"alg": "EdDSA", "kid": format!("{from}#{}", key().did().fingerprint())});
    let protected = URL_SAFE_NO_PAD.encode(header.to_string());
    let payload = URL_SAFE_NO_PAD.encode(ping.to_json().unwrap());
    let signature = key().sign(format!("{protected}.{payload}").as_bytes());
    let signature = URL_SAFE_NO_PAD.encode(cid::multibase::decode(signature).unwrap().1);
    json!({"protected": protected, "payload": payload, "signature": signature}).to_string()
}

#[tokio::test]
async fn nothing_is_fetched_or_posted_for_a_stranger_and_a_contact_is_answered() {
    let agreement = key().did().agreement_key_id().unwrap();
    let service = URL_SAFE_NO_PAD.encode(json!({"t": "dm", "s": ENDPOINT}).to_string());
    let (signing, agreement) = (
        key().did().fingerprint().to_owned(),
        agreement.split_once('#').unwrap().1,
    );
    let peer = format!("did:peer:2.V{signing}.E{agreement}.S{service}");
    for (did, taken) in [(peer.as_str(), true), ("did:web:agent.example", false)] {
        let (rig, did) = (rig(), did.parse::<AnyDid>().unwrap());
        let twin = rig.twin().await;
        let to: Did = twin.did.parse().unwrap();
        let posts = || {
            let reached = rig.postman.reached.lock().unwrap();
            reached.iter().filter(|url| *url == ENDPOINT).count()
        };

        match rig.mail.receive_message(&ping("1", &did, &to)).await {
            Ok(_) => assert!(taken),
            Err(error) => assert!(
                !taken && matches!(error, ReceiveError::Malformed(_)),
                "{error}"
            ),
        }
        rig.mail.deliver_due(now_ms()).await.unwrap();
        assert!(rig.postman.reached.lock().unwrap().is_empty());

        let hello = SendMessage {
            to_did: did.to_string(),
            body: json!("hello"),
            ..SendMessage::default()
        };
        rig.mail.send_message(&twin.twin_id, hello).await.unwrap();
        assert_eq!(posts(), 1);
        rig.mail
            .receive_message(&ping("2", &did, &to))
            .await
            .unwrap();
        rig.mail.deliver_due(now_ms()).await.unwrap();
        assert_eq!(posts(), 2);
    }
}
