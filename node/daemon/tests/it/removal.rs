//! A twin is removed with all that is its, and one that is not active runs no schedules.

use std::{fs, path::Path};

use pagi_store::{EventFilter, Store};
use serde_json::{Value, json};

use crate::{
    names::named,
    node::{Home, Node},
    wait::until,
};

const MARKER: &str = "quokka";

async fn schedule(node: &Node, twin_id: &str) -> Value {
    let spec = json!({"twin_id": twin_id, "when": "on ping", "goal": format!("Remind me to feed the {MARKER}")});
    node.post("/schedules", spec).await["id"].take()
}

async fn has_run(node: &Node, schedule: &Value) -> Result<(), String> {
    let runs = node
        .get(&format!("/schedules/runs?schedule={schedule}"))
        .await;
    (runs[0]["status"] == "completed")
        .then_some(())
        .ok_or(runs.to_string())
}

/// Makes a twin with something of every kind, and gives its id.
async fn furnished(home: &Home, node: &Node) -> String {
    let (other, twin) = (named(node, "Ann").await, named(node, "spare").await);
    let id = twin.id;
    node.post(&format!("/twins/{id}/rotate"), json!({})).await;
    node.ask(&id, &format!("Remember that my pet is a {MARKER}"))
        .await;
    let reminder = schedule(node, &id).await;
    node.post("/publish", json!({"event_type": "ping"})).await;
    until("the reminder", async || has_run(node, &reminder).await).await;
    let tool = json!({"name": "ring_bell", "description": "Rings the bell",
        "plugin_url": "http://127.0.0.1:9", "endpoint": "/"});
    node.post("/register_tool", json!({"twin_id": id, "tool": tool}))
        .await;
    let message = json!({"messageId": "1", "role": "ROLE_USER", "parts": [{"text": "Ring bell"}]});
    let grant = json!({"name": "guest", "rights": ["ask"], "twin_id": id});
    node.post("/tokens", grant).await;
    let task = node.http.with("a2a-version", "1.0");
    task.post("/a2a/spare/message:send", &json!({ "message": message }))
        .await;
    let waiting =
        json!({"goal": format!("Remember that the {MARKER} is hungry"), "origin": "visitor"});
    node.post(&format!("/interact/{id}"), waiting).await;
    let commands: [&[&str]; 4] = [
        &["approvals", "block", "fetch_url"],
        &["msg", "allow", &other.did],
        &["msg", "names", "bind", "Bob", &other.did],
        &["msg", "send", &node.ready.did, MARKER],
    ];
    for command in commands {
        home.json(&[command, &["--twin", "spare"]].concat()).await;
    }
    let files = home.data().join("twins").join(&id).join("files");
    fs::create_dir_all(&files).unwrap();
    fs::write(files.join("pet.txt"), MARKER).unwrap();
    id
}

/// The files below `folder` whose paths have `id` and that are not empty.
fn files_of(folder: &Path, id: &str) -> usize {
    let count = |entry: fs::DirEntry| match entry.metadata().unwrap() {
        about if about.is_dir() => files_of(&entry.path(), id),
        about => usize::from(about.len() > 0 && entry.path().to_string_lossy().contains(id)),
    };
    fs::read_dir(folder).unwrap().flatten().map(count).sum()
}

async fn is_gone(home: &Home, node: Node, id: &str) {
    for path in [
        "/twins",
        "/swarm/twins",
        "/schedules",
        "/schedules/runs",
        "/approvals",
        "/tools",
    ] {
        let left = node.get(path).await.to_string();
        assert!(
            !left.contains(id) && !left.contains(MARKER),
            "{path}: {left}"
        );
    }
    assert_eq!(node.get("/twins").await[0]["state"]["name"], "Ann");
    node.terminate().await;
    assert_eq!(files_of(&home.data(), id), 0);
    let store = Store::open(&home.data()).unwrap();
    let records = format!(
        "{:?}",
        (
            store.documents("").unwrap(),
            store.outbox().unwrap(),
            store.list_tools().unwrap()
        )
    );
    assert!(!records.contains(id), "{records}");
    let events = store
        .events_after(0, usize::MAX, &EventFilter::default())
        .unwrap();
    assert!(
        events
            .iter()
            .all(|one| one.event.twin_id.as_deref() != Some(id))
    );
    let logs = format!("{events:?} {:?}", store.audit_after(0, usize::MAX).unwrap());
    assert!(!logs.contains(MARKER), "{logs}");
    assert_eq!(store.memory_count(id).unwrap(), 0);
    assert!(store.inbox(id, false, 10).unwrap().is_empty());
}

#[tokio::test]
async fn a_removed_twin_leaves_nothing_behind() {
    let home = Home::new();
    let node = home.start().await;
    let id = furnished(&home, &node).await;
    let refused = home.pagi(&["twin", "remove", "spare"]).await.complaint(2);
    assert!(refused.contains("--yes"), "{refused}");
    assert_eq!(
        home.json(&["twin", "remove", "spare", "--yes"]).await["twin_id"],
        id
    );
    assert_eq!(node.get("/tokens").await, json!([]));
    let again = node.http.send("DELETE", &format!("/twins/{id}"), "").await;
    assert_eq!(again.status, 404);
    is_gone(&home, node, &id).await;
}

#[tokio::test]
async fn a_removal_that_a_crash_interrupted_is_completed_at_the_next_start() {
    let home = Home::new();
    let node = home.start().await;
    let id = furnished(&home, &node).await;
    node.kill().await;
    // The first step of a removal.
    let key = home.data().join(format!("keys/twins/{id}.key"));
    fs::rename(&key, key.with_extension("removed")).unwrap();
    is_gone(&home, home.start().await, &id).await;
}

#[tokio::test]
async fn the_schedules_of_a_twin_wait_while_it_is_not_active() {
    let home = Home::new();
    let node = home.start().await;
    let (resting, active) = (named(&node, "spare").await, named(&node, "Ann").await);
    let (held, control) = (
        schedule(&node, &resting.id).await,
        schedule(&node, &active.id).await,
    );
    home.json(&["twin", "state", "spare", "status=retired"])
        .await;
    node.post("/publish", json!({"event_type": "ping"})).await;
    until("the other schedule", async || {
        has_run(&node, &control).await
    })
    .await;
    assert_eq!(has_run(&node, &held).await, Err("[]".into()));
    assert_eq!(node.get("/schedules").await[0]["state"], "paused");
    home.json(&["twin", "state", "spare", "status=active"])
        .await;
    until("the schedule to go on", async || {
        has_run(&node, &held).await
    })
    .await;
}
