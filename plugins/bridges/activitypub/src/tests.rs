//! Real bridges on loopback. Their queues are worked by hand, so that no test waits for a pause.

use std::{
    path::Path,
    sync::{Arc, LazyLock},
};

use axum::http::{HeaderMap, HeaderName};
use pagi_bridge::{Context, Fault, FaultKind, Node};
use pagi_messages::SigningIdentity;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{net::TcpListener, task::JoinHandle};

use crate::{
    activity::Kind,
    delivery,
    keys::StoredKey,
    messages,
    records::{ACCOUNTS, Account, JOBS, WANTS_RFC9421, Work},
    schedule::Step,
    server,
    settings::Settings,
    signature::{self, Request, Scheme},
    site::{Site, lock, now_s},
    store::{Read, Store},
    tools,
};

/// One key for all tests, because making one takes long.
pub fn key() -> &'static StoredKey {
    static KEY: LazyLock<StoredKey> = LazyLock::new(|| StoredKey::generate().unwrap());
    &KEY
}

pub fn headers(pairs: Vec<(&'static str, String)>) -> HeaderMap {
    let header =
        |(name, value): (_, String)| (HeaderName::from_static(name), value.parse().unwrap());
    pairs.into_iter().map(header).collect()
}

fn twin() -> SigningIdentity {
    SigningIdentity::from_seed(&[7; 32])
}

async fn open(folder: &Path, settings: Value) -> Result<Arc<Site>, Fault> {
    let settings = Settings::check(&serde_json::from_value(settings).unwrap())?;
    let store = Store::open(folder)?;
    let account = Account {
        wanted: None,
        twin_id: "1".into(),
        did: twin().did().to_string(),
        display_name: None,
        key: key().clone(),
        public_notes: 0,
    };
    store.write_now(|tx| tx.put(&ACCOUNTS, "twin", &account))?;
    let context = Context {
        state_dir: folder.to_owned(),
        node: Node::new(&folder.join("no-node.sock"))?,
        egress: pagi_policy::Egress::default(),
    };
    Site::open(settings, store, context).await
}

struct Server {
    site: Arc<Site>,
    serving: JoinHandle<()>,
    folder: TempDir,
    url: String,
    id: String,
    inbox: String,
}

impl Server {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let folder = TempDir::new().unwrap();
        let site = open(folder.path(), json!({"url": url, "local_peers": "true"}));
        let site = site.await.unwrap();
        Self {
            serving: tokio::spawn(server::serve(site.clone(), listener)),
            id: format!("{url}/users/twin"),
            inbox: format!("{url}/users/twin/inbox"),
            site,
            folder,
            url,
        }
    }

    async fn call(&self, tool: &str, parameters: Value) -> Value {
        let called = tools::call(&self.site, tool, None, parameters);
        called.await.unwrap()
    }

    fn signed(&self, scheme: Scheme, url: &str, body: Option<&Value>) -> reqwest::RequestBuilder {
        let method = if body.is_some() { "POST" } else { "GET" };
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = Request {
            method,
            url: &url.parse().unwrap(),
            body: body.as_bytes(),
        };
        let signed = signature::sign(scheme, request, &self.site.actors[0].signer, now_s());
        let builder = web(method, url).headers(headers(signed.unwrap()));
        builder.body(body)
    }

    fn activity(&self, kind: &str, object: Value) -> Value {
        let id = format!("{}/{}", self.id, uuid::Uuid::new_v4());
        json!({"id": id, "type": kind, "actor": self.id, "object": object})
    }

    async fn send(&self, to: &Self, kind: &str, object: Value) {
        let activity = self.activity(kind, object);
        let request = self.signed(Scheme::Cavage, &to.inbox, Some(&activity));
        assert_eq!(status(request).await, 202);
    }
}

fn web(method: &str, url: &str) -> reqwest::RequestBuilder {
    static WEB: LazyLock<pagi_egress::Outbound> =
        LazyLock::new(|| pagi_egress::Outbound::new(pagi_policy::Egress::default()));
    WEB.request(method.parse().unwrap(), url).unwrap()
}

async fn status(request: reqwest::RequestBuilder) -> u16 {
    request.send().await.unwrap().status().as_u16()
}

async fn get(url: &str) -> Value {
    web("GET", url).send().await.unwrap().json().await.unwrap()
}

/// Works on a queue until it is empty or has to wait.
async fn drain(site: &Site, queue: &str) -> Step {
    loop {
        match delivery::step(site, queue).await.unwrap() {
            Step::Settled => {}
            step => return step,
        }
    }
}

#[tokio::test]
async fn a_follower_gets_notes_until_it_leaves_and_others_see_only_public_ones() {
    let (ada, bob) = (Server::start().await, Server::start().await);
    bob.send(&ada, "Follow", json!(ada.id)).await;
    let public = ada.call("publish_note", json!({"text": "one"})).await;
    let hidden = json!({"text": "two", "visibility": "followers"});
    let hidden = ada.call("publish_note", hidden).await;
    assert_eq!(drain(&ada.site, &bob.inbox).await, Step::Empty);
    let notes = ada.call("list_published_notes", json!({})).await;
    let all_there = json!({"waiting": 0, "delivered": 1, "failed": 0});
    assert_eq!(notes["notes"][0]["deliveries"], all_there);

    let outbox = get(&format!("{}/outbox", ada.id)).await;
    let page = get(outbox["first"].as_str().unwrap()).await;
    assert_eq!(outbox["totalItems"], 1);
    assert_eq!(page["orderedItems"].as_array().unwrap().len(), 1);
    assert_eq!(page["orderedItems"][0]["object"]["id"], public["url"]);
    let hidden = hidden["url"].as_str().unwrap();
    assert_eq!(status(web("GET", hidden)).await, 404);
    assert_eq!(status(bob.signed(Scheme::Rfc9421, hidden, None)).await, 200);

    let follow = bob.activity("Follow", json!(ada.id));
    bob.send(&ada, "Undo", follow).await;
    assert_eq!(status(bob.signed(Scheme::Cavage, hidden, None)).await, 404);
    let deleted = ada.call("delete_note", json!({"url": public["url"]})).await;
    assert_eq!(deleted["deliveries"]["waiting"], 0);
    assert_eq!(
        status(web("GET", public["url"].as_str().unwrap())).await,
        410
    );
    let by_another = tools::call(&ada.site, "publish_note", Some("2"), json!({"text": "x"}));
    assert_eq!(by_another.await.unwrap_err().kind, FaultKind::Denied);
}

#[tokio::test]
async fn replays_and_activities_in_the_name_of_another_are_refused() {
    let (ada, bob) = (Server::start().await, Server::start().await);
    for scheme in [Scheme::Cavage, Scheme::Rfc9421] {
        let mut follow = bob.activity("Follow", json!(ada.id));
        let request = bob.signed(scheme, &ada.inbox, Some(&follow));
        assert_eq!(status(request.try_clone().unwrap()).await, 202);
        assert_eq!(status(request).await, 401);
        for other in [ada.id.clone(), format!("{}/users/carol", bob.url)] {
            follow["actor"] = json!(other);
            assert_eq!(
                status(bob.signed(scheme, &ada.inbox, Some(&follow))).await,
                401
            );
        }
        assert_eq!(status(web("POST", &ada.inbox).json(&follow)).await, 401);
    }
    assert_eq!(ada.call("list_followers", json!({})).await["count"], 1);
    assert_eq!(ada.site.store.count(&JOBS, "").unwrap(), 1);
}

#[tokio::test]
async fn deliveries_and_followers_outlive_a_restart() {
    let (ada, bob) = (Server::start().await, Server::start().await);
    bob.send(&ada, "Follow", json!(ada.id)).await;
    ada.call("publish_note", json!({"text": "one"})).await;
    for server in [ada.serving, bob.serving] {
        server.abort();
        let _ = server.await;
    }
    assert_eq!(drain(&ada.site, &bob.inbox).await, Step::Later(0));
    // A copy is what a crash leaves behind.
    let (copy, file) = (TempDir::new().unwrap(), "activitypub.redb");
    std::fs::copy(ada.folder.path().join(file), copy.path().join(file)).unwrap();
    let moved = open(copy.path(), json!({"url": "https://new.example"})).await;
    assert_eq!(
        moved.err().map(|fault| fault.kind),
        Some(FaultKind::Conflict)
    );
    let again = open(copy.path(), json!({"url": ada.url, "local_peers": "true"}));
    let again = again.await.unwrap();
    assert_eq!(lock(&again.schedule).take(now_s()), Some(bob.inbox));
    assert_eq!(again.store.count(&JOBS, "").unwrap(), 2);
}

#[tokio::test]
async fn a_reply_waits_for_the_node_and_only_the_twin_can_read_it() {
    let (ada, bob) = (Server::start().await, Server::start().await);
    let ours = ada.call("publish_note", json!({"text": "one"})).await;
    let reply = json!({"id": format!("{}/1", bob.id), "type": "Note", "attributedTo": bob.id,
        "inReplyTo": ours["url"], "content": "<p>Well &amp; good</p>"});
    bob.send(&ada, "Create", reply.clone()).await;
    bob.send(&ada, "Create", reply).await;
    let queue = crate::records::message_queue("twin", &bob.id);
    assert_eq!(drain(&ada.site, &queue).await, Step::Later(0));
    let jobs = ada.site.store.all(&JOBS, "").unwrap();
    let [(_, job)] = &jobs[..] else {
        panic!("{jobs:?}");
    };
    let Work::Message { id, tidings } = &job.work else {
        panic!("{job:?}");
    };
    assert_eq!(tidings.kind, Kind::Reply);
    let packed = messages::seal(&ada.site.seed, (id, now_s()), tidings, twin().did()).unwrap();
    assert!(!packed.contains("Well & good"));
    let opened = pagi_didcomm::unpack(&packed, &twin(), now_s(), &Default::default()).unwrap();
    assert!(
        opened.message.body["content"]
            .as_str()
            .unwrap()
            .contains("Well & good")
    );
}

#[tokio::test]
async fn a_server_that_refuses_the_draft_gets_rfc_9421_from_then_on() {
    let ada = Server::start().await;
    let (seen, mut kinds) = tokio::sync::mpsc::unbounded_channel();
    let picky = axum::Router::new().fallback(async move |headers: HeaderMap| {
        let is_rfc = headers.contains_key("signature-input");
        seen.send(is_rfc).unwrap();
        axum::http::StatusCode::from_u16(if is_rfc { 202 } else { 401 }).unwrap()
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let inbox = format!("http://{}/inbox", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, picky).await });
    for _ in 0..2 {
        let (site, activity) = (&ada.site, json!({}));
        let posted = site.remote.post(&inbox, &activity, &site.actors[0].signer);
        posted.await.unwrap();
    }
    let kinds = Vec::from_iter(std::iter::from_fn(|| kinds.try_recv().ok()));
    assert_eq!(kinds, [false, true, true]);
    assert_eq!(ada.site.store.count(&WANTS_RFC9421, "").unwrap(), 1);
}

#[tokio::test]
async fn without_local_peers_no_address_of_this_machine_is_reached() {
    let folder = TempDir::new().unwrap();
    let site = open(folder.path(), json!({"url": "https://a.example"}));
    let site = site.await.unwrap();
    for address in [
        "https://127.0.0.1:9/u",
        "https://localhost:9/u",
        "http://a.example/u",
    ] {
        let fetched = site.remote.fetch_actor(address, &site.actors[0].signer);
        assert!(!fetched.await.unwrap_err().is_passing(), "{address}");
    }
}

#[test]
fn text_that_was_taken_back_is_sent_to_nobody() {
    let origin = crate::documents::Origin::of(&"https://a.example".parse().unwrap());
    let deleted = crate::records::Note {
        updated_s: Some(9),
        ..Default::default()
    };
    assert_eq!(origin.change("twin", &deleted, None), None);
    assert_eq!(origin.change("twin", &deleted, Some(5)), None);
    assert_eq!(
        origin.change("twin", &deleted, Some(9)).unwrap()["type"],
        "Delete"
    );
}

#[test]
fn every_example_is_read_and_only_lists_need_no_approval() {
    let tools = tools::all();
    let examples = tools.iter().map(|tool| tool.examples.len()).sum::<usize>();
    let lines = include_str!("requests.tsv").lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    assert_eq!(examples, lines.count());
    let free = tools.iter().filter(|tool| tool.read_only);
    let free = Vec::from_iter(free.map(|tool| tool.name.as_str()));
    assert_eq!(free, ["list_followers", "list_published_notes"]);
}
