//! Backups, snapshots, and a store that is damaged, gone or of an earlier version.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
};

use serde_json::{Value, json};

use crate::{
    node::{Home, Node},
    program::{self, Outcome},
    secrets,
    wait::until,
};

const PASSPHRASE: &str = "correct horse";

async fn with_passphrase(home: &Home, args: &[&str], passphrase: &str) -> Outcome {
    let mut command = program::command(home.root());
    // A slow run would print its progress too.
    command
        .args(["--quiet", "--data-dir"])
        .arg(home.data())
        .args(args);
    program::run(command.env("PAGI_PASSPHRASE", passphrase)).await
}

async fn back_up(home: &Home, options: &[&str]) -> String {
    let file = home.root().join("node.backup").display().to_string();
    let args = [&["backup", "--json", &file], options].concat();
    let done = with_passphrase(home, &args, PASSPHRASE).await.document();
    assert_eq!(done["skipped"], json!([]), "a node's file has no rule");
    file
}

async fn restore(home: &Home, file: &str, options: &[&str]) -> Value {
    let args = [&["restore", "--json", file], options].concat();
    with_passphrase(home, &args, PASSPHRASE).await.document()
}

async fn add_note(node: &Node, twin: &str, text: &str) {
    let note = json!({"role": "user", "content": text});
    node.post(&format!("/memory/{twin}"), note).await;
}

fn texts(list: &Value, field: &str) -> Vec<String> {
    let items = list.as_array().unwrap().iter();
    items
        .map(|item| item[field].as_str().unwrap().to_owned())
        .collect()
}

async fn notes(node: &Node, twin: &str) -> Vec<String> {
    let entries = node.get(&format!("/memory/{twin}")).await;
    texts(&entries, "content")
}

async fn dids(node: &Node) -> Vec<String> {
    texts(&node.get("/twins").await, "did")
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = secrets::files_below(dir).into_iter();
    files
        .map(|file| (file.clone(), fs::read(file).unwrap()))
        .collect()
}

/// The check of `pagi doctor` with this name.
async fn check(home: &Home, name: &str) -> Value {
    let said = home.pagi(&["doctor", "--json"]).await.stdout;
    let report: Value = serde_json::from_str(&said).unwrap();
    let mut checks = report["checks"].as_array().unwrap().iter();
    let found = checks.find(|check| check["name"] == name);
    found.cloned().unwrap_or_default()
}

/// Runs the first command that `advice` quotes.
async fn follow(home: &Home, advice: &Value) -> Value {
    let command = advice.as_str().unwrap().split('`').nth(1).unwrap();
    let mut pagi = program::command(home.root());
    pagi.args(command.split(' ').skip(1)).arg("--json");
    program::run(&mut pagi).await.document()
}

/// Changes one letter of every copy of `text` in a file.
fn damage(file: &Path, text: &str) {
    let mut bytes = fs::read(file).unwrap();
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(text.as_bytes()) {
            bytes[at] ^= 1;
        }
    }
    fs::write(file, bytes).unwrap();
}

#[tokio::test]
async fn a_backup_taken_during_a_thousand_writes_brings_the_node_to_an_empty_machine() {
    let (home, empty) = (Home::new(), Home::new());
    home.configure("# the user's own line\n");
    let node = home.start().await;
    let twin = node.twin().await;
    let before = node.get("/playbook").await["head"].clone();
    node.alone_in_office().await;
    let goal = "Check this machine's health and report anything above 80%";
    node.ask(&twin, goal).await;
    until("a revision", async || {
        let head = node.get("/playbook").await["head"].clone();
        (head != before).then_some(()).ok_or(head.to_string())
    })
    .await;
    home.json(&["approvals", "block", "fetch_url"]).await;
    let grant = json!({"name": "anna", "rights": ["read"]});
    let token = node.post("/tokens", grant).await["token"].clone();
    let hourly = ["schedule", "add", "every 2 hours", "What is 2 plus 2?"];
    home.json(&hourly).await;
    let on_event = ["schedule", "add", "on node_left", "What is 6 times 7?"];
    let on_event = home.json(&on_event).await;

    // The writes go on until the backup has ended, and there are at least a thousand.
    let (acknowledged, backed_up) = (AtomicUsize::new(0), std::sync::OnceLock::new());
    let writes = async {
        while acknowledged.load(SeqCst) < 1000 || backed_up.get().is_none() {
            let text = format!("note {}", acknowledged.load(SeqCst));
            add_note(&node, &twin, &text).await;
            acknowledged.fetch_add(1, SeqCst);
        }
    };
    let backup = async {
        let count = until("the first writes", async || {
            let count = acknowledged.load(SeqCst);
            (count >= 300).then_some(count).ok_or(count.to_string())
        });
        let count = count.await;
        backed_up.set(back_up(&home, &[]).await).unwrap();
        count
    };
    let ((), at_start) = tokio::join!(writes, backup);
    let (node_did, twin_dids) = (node.ready.did.clone(), dids(&node).await);
    let approvals = node.get("/approvals").await;
    node.kill().await;
    let file = backed_up.get().unwrap();
    let bytes = fs::read(file).unwrap();
    secrets::not_in(&secrets::seeds(&home), "the backup", &bytes);
    assert!(!String::from_utf8_lossy(&bytes).contains("note 1"));

    restore(&empty, file, &[]).await;
    // The API lists only the newest thousand.
    let store = pagi_store::Store::open(&empty.data()).unwrap();
    let kept = store.memories_after(&twin, 0).unwrap().into_iter();
    let kept = kept.map(|entry| entry.content);
    let kept: Vec<_> = kept.filter(|text| text.starts_with("note ")).collect();
    store.close().await;
    assert!(kept.len() >= at_start, "{} of {at_start}", kept.len());
    for (number, text) in kept.iter().enumerate() {
        assert_eq!(*text, format!("note {number}"));
    }
    let moved = empty.start().await;
    assert_eq!(moved.ready.did, node_did);
    assert_eq!(dids(&moved).await, twin_dids);
    assert_eq!(notes(&moved, &twin).await.last(), kept.last());
    assert_eq!(moved.get("/approvals").await, approvals);
    let settings = moved.get("/settings").await;
    assert_eq!(settings["toml"], "# the user's own line\n");
    let bearer = format!("Bearer {}", token.as_str().unwrap());
    let anna = moved.stranger().with("authorization", &bearer);
    assert_eq!(anna.get("/whoami").await.ok()["name"], "anna");
    assert_ne!(moved.get("/playbook").await["head"], before);
    assert_eq!(moved.get("/playbook/verify").await["valid"], true);
    assert_eq!(texts(&moved.get("/schedules").await, "goal").len(), 2);
    moved
        .post("/publish", json!({"event_type": "node_left"}))
        .await;
    until("the schedule to run", async || {
        let path = format!("/schedules/runs?schedule={}", on_event["id"]);
        let runs = moved.get(&path).await;
        let ran = runs[0]["output"]
            .as_str()
            .is_some_and(|text| text.contains("42"));
        ran.then_some(()).ok_or(runs.to_string())
    })
    .await;
}

#[tokio::test]
async fn a_bad_backup_changes_nothing_and_a_good_one_destroys_nothing() {
    let (home, other, empty) = (Home::new(), Home::new(), Home::new());
    home.json(&["swarm", "create", "crew"]).await;
    let node = home.start().await;
    let (node_did, twin) = (node.ready.did.clone(), node.twin().await);
    let swarm = node.get("/swarm/members").await["id"].clone();
    let letter = home.root().join("letter.txt");
    fs::write(&letter, "a stored file").unwrap();
    let added = home.json(&["ipfs", "add", letter.to_str().unwrap()]).await;
    assert!(node.terminate().await.success());
    let file = back_up(&home, &["--with-files"]).await;
    let again = with_passphrase(&home, &["backup", &file], PASSPHRASE).await;
    assert!(again.complaint(1).contains("--replace"));

    let running = other.start().await;
    let other_did = running.ready.did.clone();
    let in_use = with_passphrase(&other, &["restore", "--replace", &file], PASSPHRASE).await;
    assert!(in_use.complaint(1).contains("stop the node"));
    assert!(running.terminate().await.success());
    let held = contents(&other.data());
    let occupied = with_passphrase(&other, &["restore", &file], PASSPHRASE).await;
    assert!(occupied.complaint(1).contains("--replace"));

    let whole = fs::read(&file).unwrap();
    let mut changed = whole.clone();
    changed[whole.len() / 2] ^= 1;
    let bad = home.root().join("bad.backup");
    for (target, bytes, passphrase, word) in [
        (&empty, &whole[..], "wrong horse", "passphrase is wrong"),
        (&empty, &whole[..whole.len() - 1], PASSPHRASE, "cut off"),
        (&empty, &whole[..40], PASSPHRASE, "cut off"),
        (&other, &whole[..whole.len() / 2], PASSPHRASE, "cut off"),
        (&other, &changed, PASSPHRASE, "damaged"),
        (
            &other,
            b"a text that is no backup\n",
            PASSPHRASE,
            "not a backup",
        ),
    ] {
        fs::write(&bad, bytes).unwrap();
        let args = ["restore", "--replace", bad.to_str().unwrap()];
        let said = with_passphrase(target, &args, passphrase)
            .await
            .complaint(1);
        assert!(said.contains(word), "{word}: {said}");
        assert!(!empty.data().exists() && contents(&other.data()) == held);
    }

    let replaced = restore(&other, &file, &["--replace"]).await["replaced"].clone();
    let restored = other.start().await;
    assert_eq!(restored.ready.did, node_did);
    assert_eq!(notes(&restored, &twin).await.len(), 1);
    assert_eq!(restored.get("/swarm/members").await["id"], swarm);
    let read = other
        .pagi(&["ipfs", "cat", added["added"][0]["cid"].as_str().unwrap()])
        .await;
    assert_eq!(read.stdout, "a stored file");
    fs::rename(replaced.as_str().unwrap(), empty.data()).unwrap();
    assert_eq!(empty.start().await.ready.did, other_did);
}

#[tokio::test]
async fn no_node_starts_on_an_interrupted_restore() {
    let home = Home::new();
    home.configure("");
    fs::write(home.data().join("restore.unfinished"), "").unwrap();
    let refused = home.launch().fail().await.document_of(1);
    assert!(
        refused["error"]["next"]
            .to_string()
            .contains("pagi restore")
    );
    assert!(!home.data().join("keys").exists());
}

#[tokio::test]
async fn after_damage_the_newest_good_snapshot_is_offered_and_later_keys_stay_in_force() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    add_note(&node, &twin, "the first note").await;
    assert!(node.terminate().await.success());
    let node = home.start().await;
    add_note(&node, &twin, "the second note").await;
    home.json(&["key", "rotate"]).await;
    node.twin().await;
    let twin_dids = dids(&node).await;
    assert!(node.terminate().await.success());

    let store = home.data().join("pagi.redb");
    for file in secrets::files_below(&home.data().join("snapshots")) {
        damage(&file, "the second note");
    }
    damage(&store, "the second note");
    let refused = home.launch().fail().await.document_of(1);
    let offer = &refused["error"]["next"];
    assert!(offer.to_string().contains("--snapshot 1-"), "{offer}");
    let fix = check(&home, "store").await["fix"].to_string();
    assert!(fix.contains("--snapshot 1-"), "{fix}");
    let damaged = fs::read(&store).unwrap();
    let replaced = follow(&home, offer).await["replaced"].clone();
    let aside = Path::new(replaced.as_str().unwrap()).join("pagi.redb");
    assert!(fs::read(aside).unwrap() == damaged);

    let node = home.start().await;
    assert_eq!(dids(&node).await, twin_dids);
    assert_eq!(notes(&node, &twin).await.last().unwrap(), "the first note");
    let sign = json!({"twin_id": twin, "artifact": {"critique": "all well"}});
    let signed = node.tool("did_sign_artifact", sign).await;
    assert_eq!(signed["did"], twin_dids[0]);
}

#[tokio::test]
async fn twins_keep_their_dids_when_the_store_is_moved_away() {
    let home = Home::new();
    let node = home.launch_as("up").start().await;
    let twin = node.twin().await;
    let (node_did, twin_dids) = (node.ready.did.clone(), dids(&node).await);
    assert!(node.terminate().await.success());
    fs::rename(home.data().join("pagi.redb"), home.root().join("away")).unwrap();
    let stopped = check(&home, "lost twins").await;

    let node = home.launch_as("up").start().await;
    assert_eq!(node.ready.did, node_did);
    assert_eq!(dids(&node).await, twin_dids);
    let running = check(&home, "lost twins").await;
    assert_eq!([&stopped["status"], &running["status"]], ["warn", "warn"]);
    assert!(node.terminate().await.success());

    // The advice names the snapshot from before the loss, not the newest.
    follow(&home, &running["fix"]).await;
    let node = home.start().await;
    assert_eq!(notes(&node, &twin).await.len(), 1);
    assert_eq!(check(&home, "lost twins").await, Value::Null);
}

#[tokio::test]
async fn no_snapshot_keeps_a_removed_twin() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    add_note(&node, &twin, "marzipan").await;
    node.post("/snapshots", json!({})).await;
    let holds_the_note = || -> Vec<bool> {
        let snapshots = contents(&home.data().join("snapshots")).into_values();
        let holds = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains("marzipan");
        snapshots.map(holds).collect()
    };
    assert!(holds_the_note().contains(&true));
    home.json(&["twin", "remove", &twin, "--yes"]).await;
    assert_eq!(holds_the_note(), [false]);
}

#[tokio::test]
async fn a_node_runs_on_the_data_of_every_version() {
    for version in 1..=pagi_store::SCHEMA_VERSION {
        let home = Home::new();
        home.configure("");
        let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/../store/tests/data");
        let mut unpack = program::another("tar", home.root());
        unpack.args(["-xzf", &format!("{samples}/v{version}.tar.gz"), "-C"]);
        assert_eq!(program::run(unpack.arg(home.data())).await.code, Some(0));
        let node = home.start().await;
        let twin = texts(&node.get("/twins").await, "twin_id").remove(0);
        let found = node.get(&format!("/memory/{twin}/search?q=spare")).await;
        assert_eq!(found[0]["content"], "The spare key is under the blue pot");
        assert_eq!(texts(&node.get("/schedules").await, "goal").len(), 1);
        assert!(
            node.get("/approvals")
                .await
                .to_string()
                .contains("fetch_url")
        );
        assert_eq!(node.get("/playbook/verify").await["valid"], true);
    }
}
