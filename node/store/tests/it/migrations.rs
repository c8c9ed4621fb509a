//! Stores that earlier versions of the program wrote. `scripts/store-sample.sh` makes the samples.

use std::{fs, process::Command};

use pagi_store::{DATABASE, EventFilter, MemoryKind, SCHEMA_VERSION, Store, inspect};
use redb::TableDefinition;
use serde_json::json;
use tempfile::{TempDir, tempdir};

use crate::{
    opening::edit,
    samples::{TS, goal},
};

fn sample(version: u64) -> TempDir {
    let dir = tempdir().unwrap();
    let file = format!(
        "{}/tests/data/v{version}.tar.gz",
        env!("CARGO_MANIFEST_DIR")
    );
    let mut unpack = Command::new("tar");
    unpack.args(["-xzf", &file, "-C"]).arg(dir.path());
    assert!(unpack.status().unwrap().success(), "{file}");
    dir
}

fn kinds(store: &Store, twin_id: &str) -> Vec<MemoryKind> {
    let entries = store.memories_after(twin_id, 0).unwrap();
    entries.iter().map(|entry| entry.kind).collect()
}

#[tokio::test]
async fn a_store_of_every_version_opens_with_all_that_it_held() {
    use MemoryKind::{Added, Answer, Goal};
    for version in 1..=SCHEMA_VERSION {
        let dir = sample(version);
        let file = dir.path().join(DATABASE);
        let bytes = fs::read(&file).unwrap();
        let before = inspect(&file).unwrap();
        assert_eq!(before.version, version);
        assert!(fs::read(&file).unwrap() == bytes, "a check changed it");

        let store = Store::open(dir.path()).unwrap();
        assert_eq!(store.list_twins().unwrap(), before.twins);
        let twin = &before.twins[0];
        assert_eq!(twin.state["name"], "Ada");
        assert_eq!(
            kinds(&store, &twin.twin_id),
            [Added, Goal, Answer, Goal, Answer]
        );
        let note = store.memory(&twin.twin_id, 1).unwrap().unwrap();
        assert_eq!(note.content, "The spare key is under the blue pot");
        assert!(!store.revisions().unwrap().is_empty());
        assert!(!store.list_artifacts().unwrap().is_empty());
        assert!(!store.audit_after(0, 1000).unwrap().is_empty());
        let events = store.events_after(0, 1000, &EventFilter::default());
        let next = store.append_event(goal(1)).await.unwrap();
        assert_eq!(next, events.unwrap().len() as u64 + 1);
        store.close().await;
        assert_eq!(inspect(&file).unwrap().version, SCHEMA_VERSION);
    }
}

#[test]
fn early_goals_and_answers_do_not_become_notes() {
    use MemoryKind::{Added, Answer, Echo, Goal};
    let dir = sample(1);
    edit(dir.path(), |txn| {
        let memory = TableDefinition::<(&str, u64), &[u8]>::new("memory");
        let mut memory = txn.open_table(memory).unwrap();
        let early = [
            json!({"role": "user"}),
            json!({"role": "user", "is_goal": true}),
            json!({"role": "assistant"}),
            json!({"role": "assistant", "is_echo": true}),
            json!({"role": "assistant", "kind": "added"}),
        ];
        for (seq, mut record) in (1..).zip(early) {
            for (field, text) in [("id", "an id"), ("content", "a text"), ("ts", TS)] {
                record[field] = text.into();
            }
            let bytes = format!("\x01{record}");
            memory.insert(("early", seq), bytes.as_bytes()).unwrap();
        }
        memory.insert(("broken", 1), &b"\x01{"[..]).unwrap();
    });
    let store = Store::open(dir.path()).unwrap();
    assert_eq!(kinds(&store, "early"), [Added, Goal, Answer, Echo, Added]);
}
