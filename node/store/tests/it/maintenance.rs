//! Pruning by size and age, and compaction.

use pagi_messages::{Event, EventType, event::from_unix_ms};
use pagi_store::{AuditRecord, Batch, EventFilter, Pruned, Retention, Store};
use serde_json::json;
use tempfile::tempdir;

use crate::samples::TS;

const DAY_MS: u64 = 24 * 3_600_000;
const NOW_MS: u64 = 1000 * DAY_MS;
const RETENTION: Retention = Retention {
    event_bytes: 1_000_000,
    audit_bytes: 200_000,
    event_age_ms: 30 * DAY_MS,
};

fn own(bytes: usize, at_ms: u64) -> Event {
    let (id, ts) = (uuid::Uuid::new_v4(), from_unix_ms(at_ms));
    let payload = json!("x".repeat(bytes));
    Event::new(id, ts, EventType::TaskBroadcast, "swarm", payload)
}

fn kept(store: &Store) -> Vec<u64> {
    let events = store.events_after(0, 1000, &EventFilter::default());
    events.unwrap().iter().map(|event| event.seq).collect()
}

#[tokio::test]
async fn the_logs_are_cut_by_bytes_and_events_of_others_go_first() {
    let dir = tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let foreign = (0..40).map(|_| own(60_000, NOW_MS).about("did:key:other"));
    let mut batch = Batch::new().event(own(10, NOW_MS)).events(foreign);
    for _ in 0..10 {
        let audit = AuditRecord::new(TS, "user", "tool_call", "ok");
        batch = batch.audit(audit.with_detail(json!("x".repeat(60_000))));
    }
    store.write(batch).await.unwrap();
    assert_eq!(store.prune(RETENTION, NOW_MS).unwrap().audits, 7);
    assert_eq!(kept(&store), [1, 38, 39, 40, 41]);
    assert_eq!(store.prune(RETENTION, NOW_MS).unwrap(), Pruned::default());

    store.append_event(own(2_000_000, NOW_MS)).await.unwrap();
    store.prune(RETENTION, NOW_MS).unwrap();
    assert_eq!(kept(&store), [42], "the newest stays, whatever its size");
}

#[tokio::test]
async fn old_events_go_also_behind_one_that_is_dated_ahead() {
    let dir = tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let events = [900, 5000, 969, 971, 999].map(|day| own(10, day * DAY_MS));
    store.append_events(events.into()).await.unwrap();
    store.prune(RETENTION, NOW_MS).unwrap();
    assert_eq!(kept(&store), [2, 4, 5]);
    store.prune(RETENTION, 9000 * DAY_MS).unwrap();
    assert_eq!(store.append_event(own(10, NOW_MS)).await.unwrap(), 6);
}

#[tokio::test]
async fn compaction_gives_room_back_and_loses_no_write_made_meanwhile() {
    let dir = tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let size = || dir.path().join("pagi.redb").metadata().unwrap().len();
    let large = (0..300).map(|_| own(60_000, NOW_MS));
    store.append_events(large.collect()).await.unwrap();
    let before = size();
    store.prune(RETENTION, NOW_MS).unwrap();
    assert!(store.used_bytes().unwrap() < before / 8);

    let same = store.clone();
    let compacting = tokio::task::spawn_blocking(move || while !same.compact().unwrap() {});
    for n in 0..20 {
        store.put_setting(n.to_string(), json!(n)).await.unwrap();
    }
    compacting.await.unwrap();
    assert!(size() < before / 4, "{} of {before}", size());
    store.close().await;
    let store = Store::open(dir.path()).unwrap();
    for n in 0..20 {
        assert_eq!(store.get_setting(&n.to_string()).unwrap(), Some(json!(n)));
    }
}
