//! Copies of an open store, and the check of such a file.

use std::{cell::Cell, fs};

use pagi_store::{Batch, DATABASE, Role, Store, StoreError, inspect};
use tempfile::tempdir;

use crate::{
    opening::filled,
    samples::{TS, goal},
};

#[tokio::test]
async fn a_copy_holds_one_moment_while_writes_go_on() {
    let (dir, other) = (tempdir().unwrap(), tempdir().unwrap());
    filled(dir.path()).await;
    let store = Store::open(dir.path()).unwrap();
    let (writer, file) = (store.clone(), other.path().join(DATABASE));
    let copying = tokio::task::spawn_blocking(move || {
        // One write before each record that is copied.
        let write = || {
            let batch = Batch::new().memory("t", Role::User, "later", TS);
            let runtime = tokio::runtime::Handle::current();
            runtime
                .block_on(writer.write(batch.event(goal(0))))
                .is_err()
        };
        writer.copy_to(&file, &write)
    });
    copying.await.unwrap().unwrap();
    assert!(store.last_event_seq().unwrap() > 100);
    let copy = Store::open(other.path()).unwrap();
    assert_eq!(copy.last_event_seq().unwrap(), 50);
    assert_eq!(copy.memory_count("t").unwrap(), 1);
    assert_eq!(copy.list_twins().unwrap(), store.list_twins().unwrap());
    assert_eq!(copy.revisions().unwrap(), store.revisions().unwrap());

    let asked = Cell::new(0);
    let cancel = || asked.replace(asked.get() + 1) == 3;
    let cancelled = store.copy_to(&other.path().join("cancelled"), &cancel);
    assert!(matches!(cancelled, Err(StoreError::Cancelled)));
}

#[tokio::test]
async fn the_check_finds_damage_and_accepts_a_store_that_was_not_closed() {
    let dir = tempdir().unwrap();
    filled(dir.path()).await;
    let (file, copy) = (dir.path().join(DATABASE), dir.path().join("copy"));
    let whole = fs::read(&file).unwrap();
    let mut changed = whole.clone();
    for at in 0..whole.len() {
        if whole[at..].starts_with(b"remember") {
            changed[at] = b'R';
        }
    }
    for bytes in [&changed[..], &whole[..whole.len() / 2], b"", b"some text"] {
        fs::write(&copy, bytes).unwrap();
        let found = inspect(&copy);
        assert!(
            matches!(found, Err(StoreError::Damaged { .. })),
            "{found:?}"
        );
    }
    let store = Store::open(dir.path()).unwrap();
    store.append_event(goal(1)).await.unwrap();
    fs::copy(&file, &copy).unwrap();
    assert_eq!(inspect(&copy).unwrap().twins, store.list_twins().unwrap());
}
