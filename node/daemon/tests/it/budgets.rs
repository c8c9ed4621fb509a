//! Neither other nodes, tokens nor a file that is too large fill a node's disk.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::Path,
    process::Command,
    time::{SystemTime, UNIX_EPOCH},
};

use pagi_didcomm::{BasicMessage, Headers, Packing, pack};
use pagi_messages::{Did, SigningIdentity};
use pagi_store::{Batch, Store};
use serde_json::{Value, json};

use crate::{
    node::{Home, Node},
    wait::until,
};

const MB: u64 = 1_000_000;

/// Bytes that a file or folder takes on the disk.
fn size(path: &Path) -> u64 {
    let own = path.symlink_metadata().map_or(0, |it| it.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    own + entries.map(|entry| size(&entry.path())).sum::<u64>()
}

/// Writes a file in which no two blocks are the same.
fn write_file(path: &Path, bytes: u64, salt: u64) {
    let words = (0..bytes / 8).flat_map(|n| (n ^ (salt << 40)).to_be_bytes());
    fs::write(path, words.collect::<Vec<u8>>()).unwrap();
}

async fn assert_goals_work(node: &Node, twin: &str) {
    let answer = node.ask(twin, "What is 17 + 25?").await;
    assert!(answer["output"].to_string().contains("42"), "{answer}");
}

/// Whether `pagi doctor` warns that `name` is over its budget.
async fn is_named(home: &Home, name: &str) -> bool {
    let report = home.pagi(&["doctor", "--json"]).await.stdout;
    let report: Value = serde_json::from_str(&report).unwrap();
    report["checks"]
        .as_array()
        .unwrap()
        .iter()
        .any(|check| check["name"] == "budgets" && check["detail"].as_str().unwrap().contains(name))
}

/// A node and a second one in its swarm, once the first is MO of both.
async fn pair(homes: &[Home; 2]) -> (Node, Node) {
    let first = homes[0].start().await;
    first.alone_in_office().await;
    let second = homes[1].launch().bootstrap(&first).start().await;
    follows(&second, &first).await;
    (first, second)
}

async fn follows(node: &Node, mo: &Node) {
    until("the node to know the MO", async || {
        let view = node.get("/mo").await;
        (view["mo"] == mo.ready.did)
            .then_some(())
            .ok_or(view.to_string())
    })
    .await;
}

#[tokio::test]
async fn four_hundred_large_events_of_a_peer_add_a_few_mb_and_doctor_names_it() {
    let homes = [Home::new(), Home::new()];
    let (honest, flooder) = pair(&homes).await;
    let twin = honest.twin().await;
    let before = size(&homes[0].data());
    for n in 0..400 {
        let task = json!({"id": n.to_string(), "goal": "x".repeat(60_000)});
        let event = json!({"event_type": "task_broadcast", "payload": {"task": task}});
        flooder.post("/publish", event).await;
    }
    until("the flood to be stopped, or stored", async || {
        let grown = size(&homes[0].data()).saturating_sub(before);
        assert!(grown < 5 * MB, "{grown} bytes more");
        let is_named = is_named(&homes[0], &flooder.ready.did).await;
        is_named.then_some(()).ok_or(format!("{grown} bytes more"))
    })
    .await;
    assert_goals_work(&honest, &twin).await;
}

#[tokio::test]
async fn a_token_is_refused_beyond_its_budget_while_others_go_on() {
    let home = Home::new();
    home.configure("[storage]\ntoken_mib_per_hour = 1\n");
    let node = home.start().await;
    let twin = node.twin().await;
    let visitor = async |name: &str| {
        let made = home.json(&["token", "create", name, "--rights=ask"]).await;
        let bearer = format!("Bearer {}", made["token"].as_str().unwrap());
        node.stranger().with("authorization", &bearer)
    };
    let (greedy, modest) = (visitor("greedy").await, visitor("modest").await);
    let (path, text) = (format!("/interact/{twin}"), "x".repeat(238_000));
    let mut statuses = Vec::new();
    for _ in 0..6 {
        statuses.push(greedy.post(&path, &json!({"goal": text})).await.status);
    }
    assert_eq!((statuses[0], statuses[5]), (200, 429), "{statuses:?}");
    let by_a2a = greedy.post("/a2a", &json!({"text": text})).await;
    assert_eq!(by_a2a.status, 429);
    assert!(is_named(&home, "`greedy`").await && !is_named(&home, "`modest`").await);
    let sum = json!({"goal": "What is 17 + 25?"});
    assert_eq!(modest.post(&path, &sum).await.status, 200);
    assert_goals_work(&node, &twin).await;
}

#[tokio::test]
async fn mail_from_ever_new_keys_ends_at_one_budget() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    let did = node.get(&format!("/twins/{twin}/did")).await;
    let to: Did = did["did"].as_str().unwrap().parse().unwrap();
    let http = node.stranger();
    let http = http.with("content-type", "application/didcomm-encrypted+json");
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let mut statuses = Vec::new();
    for n in 0..18 {
        let sender = SigningIdentity::from_seed(&[n; 32]);
        let headers = Headers::new("1", sender.did(), &to, now.as_secs());
        let message = BasicMessage::message(headers, "x".repeat(150_000), None);
        let packed = pack(&message, Packing::Authcrypt, Some(&sender), &to).unwrap();
        statuses.push(http.send("POST", "/receive", packed).await.status);
    }
    assert!(
        statuses[0] == 202 && statuses.contains(&429),
        "{statuses:?}"
    );
}

#[tokio::test]
async fn the_lessons_of_the_mo_have_a_budget_but_a_newcomer_gets_the_history_before_it() {
    let homes = [Home::new(), Home::new()];
    let mo = homes[0].start().await;
    mo.alone_in_office().await;
    mo.twin().await;
    let teach = async |lesson: &str| {
        let before = mo.get("/playbook").await["head"].take();
        mo.tool("hive_push", json!({"critique": lesson})).await;
        until("the lesson to be merged", async || {
            let head = mo.get("/playbook").await["head"].take();
            (head != before).then_some(head).ok_or("not yet".to_owned())
        })
        .await
    };
    let old = teach("Write dates with the year.").await;
    homes[1].configure("[storage]\nlessons_mib_per_hour = 0\n");
    let follower = homes[1].launch().bootstrap(&mo).start().await;
    until("the newcomer to catch up", async || {
        let head = follower.get("/playbook").await["head"].take();
        (head == old).then_some(()).ok_or(head.to_string())
    })
    .await;
    let new = teach("Give distances in kilometres.").await;
    until("the MO to be named", async || {
        let is_named = is_named(&homes[1], &mo.ready.did).await;
        is_named.then_some(()).ok_or("not yet".to_owned())
    })
    .await;
    assert_eq!(follower.get("/playbook").await["head"], old);
    let new = new.as_str().unwrap().parse().unwrap();
    assert!(pagi_swarm::stored_block(&homes[1].data(), &new).is_err());
}

#[tokio::test]
async fn a_store_that_is_too_large_is_pruned_and_compacted_by_itself() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    let event = json!({"event_type": "noise", "payload": "x".repeat(500_000)});
    for _ in 0..40 {
        node.post("/publish", event.clone()).await;
    }
    node.terminate().await;
    let store = home.data().join("pagi.redb");
    assert!(size(&store) > 20 * MB);
    home.configure("[storage]\nevents_mib = 2\n");
    let node = home.start().await;
    until("the store to shrink", async || {
        let size = size(&store);
        (size < 6 * MB).then_some(()).ok_or(size.to_string())
    })
    .await;
    let notes = node.get(&format!("/memory/{twin}")).await;
    assert_eq!(notes.as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn an_add_that_breaks_off_leaves_no_blocks() {
    use tokio::io::AsyncWriteExt;
    let home = Home::new();
    let node = home.start().await;
    let (blocks, file) = (home.data().join("ipfs"), home.root().join("file"));
    write_file(&file, 12 * MB, 0);
    let mut socket = tokio::net::UnixStream::connect(&node.ready.socket)
        .await
        .unwrap();
    let head = "POST /ipfs/files HTTP/1.1\r\nHost: localhost\r\nContent-Length: 99000000\r\n\
        Content-Type: application/octet-stream\r\n\r\n";
    socket.write_all(head.as_bytes()).await.unwrap();
    socket.write_all(&fs::read(file).unwrap()).await.unwrap();
    let holds = async |is_so: fn(u64) -> bool| {
        let size = size(&blocks);
        is_so(size).then_some(()).ok_or(size.to_string())
    };
    until("blocks to be written", async || {
        holds(|size| size > 8 * MB).await
    })
    .await;
    drop(socket);
    until("the blocks to go", async || holds(|size| size < MB).await).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_that_waits_for_room_collects_garbage_and_keeps_what_is_pinned() {
    let home = Home::new();
    let node = home.start().await;
    let file = home.root().join("file");
    let add = async |salt, options: &[&str]| {
        write_file(&file, MB, salt);
        let args = [&["ipfs", "add", file.to_str().unwrap()], options].concat();
        let added = home.json(&args).await;
        added["added"][0]["cid"]
            .as_str()
            .unwrap()
            .parse::<cid::Cid>()
            .unwrap()
    };
    let (pinned, loose) = (add(1, &[]).await, add(2, &["--no-pin"]).await);
    node.terminate().await;
    // Where the signal for it is ignored, a file at its limit is like one on a full disk.
    let mut waiting = home.launch().after("trap '' XFSZ; ulimit -S -f 32").spawn();
    until("the garbage to go", async || {
        let size = size(&home.data().join("ipfs"));
        let is_gone = pagi_swarm::stored_block(&home.data(), &loose).is_err();
        (is_gone && size < 3 * MB / 2)
            .then_some(())
            .ok_or(size.to_string())
    })
    .await;
    waiting.kill().await.unwrap();
    let _node = home.start().await;
    home.json(&["ipfs", "pin", "add", &pinned.to_string()])
        .await;
    assert_eq!(home.json(&["playbook", "verify"]).await["valid"], true);
}

/// Runs the test `name` again, with a disk of 48 MiB as its temporary folder, and returns `None`. In that run it
/// returns a folder on the usual disk.
#[cfg(target_os = "linux")]
fn on_a_small_disk(name: &str) -> Option<std::path::PathBuf> {
    const OUTSIDE: &str = "PAGI_TEST_OUTSIDE";
    const MOUNT: &str = "mount -t tmpfs -o size=48m tmpfs \"$TMPDIR\" && exec \"$@\"";
    if let Some(outside) = std::env::var_os(OUTSIDE) {
        return Some(outside.into());
    }
    let [disk, outside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let inside = || {
        let mut command = Command::new("unshare");
        command.args(["-rm", "sh", "-c", MOUNT, "sh"]);
        command
            .env("TMPDIR", disk.path())
            .env(OUTSIDE, outside.path());
        command
    };
    if !inside().arg("true").status().is_ok_and(|it| it.success()) {
        crate::netns::say("skipped: this user cannot mount a small disk");
        return None;
    }
    let this = std::env::current_exe().unwrap();
    let run = inside().arg(this).args(["--exact", name]).output().unwrap();
    let said = String::from_utf8_lossy(&run.stdout);
    assert!(said.contains(" 1 passed"), "{said}");
    None
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_add_that_does_not_fit_gives_its_room_back() {
    let name = "budgets::an_add_that_does_not_fit_gives_its_room_back";
    let Some(outside) = on_a_small_disk(name) else {
        return;
    };
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    let (file, folder) = (outside.join("file"), outside.join("folder"));
    write_file(&file, 60 * MB, 0);
    fs::create_dir(&folder).unwrap();
    for n in 1..=3 {
        write_file(&folder.join(n.to_string()), 20 * MB, n);
    }
    for path in [file, folder] {
        let failed = home
            .pagi(&["ipfs", "add", "-r", path.to_str().unwrap()])
            .await;
        until("the room to be back", async || {
            let used = size(home.root());
            (used < 5 * MB).then_some(()).ok_or(used.to_string())
        })
        .await;
        assert!(failed.complaint(1).contains("no room"), "{failed:?}");
        assert_goals_work(&node, &twin).await;
    }
}

#[tokio::test]
async fn stored_letters_that_cannot_be_read_are_deleted() {
    const NAME: &str = "mail/letter/nobody/00000000000000000001";
    let home = Home::new();
    let store = Store::open(&home.data()).unwrap();
    let letter = Batch::new().document(NAME, json!("no letter"));
    store.write(letter).await.unwrap();
    store.close().await;
    let node = home.start().await;
    node.alone_in_office().await;
    node.terminate().await;
    assert_eq!(
        Store::open(&home.data()).unwrap().document(NAME).unwrap(),
        None
    );
}
