//! Prunes the event log and the audit log by size and age, and compacts the file.
//!
//! Sizes are measured each time instead of being kept as totals, so no other write has to maintain them.

use std::{collections::BTreeSet, sync::PoisonError, thread, time::Duration};

use pagi_messages::{Event, event::from_unix_ms};
use redb::{CompactionError, Database, ReadTransaction, ReadableDatabase, ReadableTable};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use crate::{
    error::StoreError,
    store::Store,
    tables::{self, AUDIT, BySeq, EVENTS, EVENTS_OF_OTHERS},
};

/// Events about other nodes may fill 1/N of the event log's bytes; this is N.
const SHARE_OF_OTHERS: u64 = 4;
/// Records removed in one transaction, so that other writes get a turn and little free space is needed.
const REMOVED_AT_ONCE: usize = 1024;
/// How many times compaction is tried while transactions are open.
const COMPACT_TRIES: u32 = 50;
const COMPACT_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// How much of the logs is kept. The newest record of each always stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Maximum bytes of events.
    pub event_bytes: u64,
    /// Maximum bytes of audit records.
    pub audit_bytes: u64,
    /// Maximum age of an event, in milliseconds.
    pub event_age_ms: u64,
}

/// What [`Store::prune`] removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The number of events.
    pub events: usize,
    /// The number of audit records.
    pub audits: usize,
}

/// A record's sequence number, and its size in bytes.
type Row = (u64, u64);

/// These calls block, for up to some seconds on a large store.
impl Store {
    /// Removes the oldest records that `retention` does not allow at `now_ms` (milliseconds since 1970).
    ///
    /// # Errors
    /// [`StoreError::Closed`], [`StoreError::Database`].
    pub fn prune(&self, retention: Retention, now_ms: u64) -> Result<Pruned, StoreError> {
        self.with_database(|db| {
            let txn = db.begin_read()?;
            let events = surplus_events(&txn, retention, now_ms)?;
            let audits = surplus(&sizes(&txn, AUDIT)?, retention.audit_bytes);
            drop(txn);
            remove(db, &[EVENTS, EVENTS_OF_OTHERS], &events)?;
            remove(db, &[AUDIT], &audits)?;
            Ok(Pruned {
                events: events.len(),
                audits: audits.len(),
            })
        })
    }

    /// Bytes of the file that are in use.
    ///
    /// # Errors
    /// [`StoreError::Closed`], [`StoreError::Database`].
    pub fn used_bytes(&self) -> Result<u64, StoreError> {
        self.with_database(|db| {
            let txn = db.begin_write()?;
            let stats = txn.stats()?;
            txn.abort()?;
            Ok(stats.allocated_pages() * stats.page_size() as u64)
        })
    }

    /// Gives the file's unused space back to the disk. Reads and writes wait meanwhile. Returns `false`, with
    /// nothing done, if a transaction stays open.
    ///
    /// # Errors
    /// [`StoreError::Closed`], [`StoreError::Database`].
    pub fn compact(&self) -> Result<bool, StoreError> {
        let db = self.database().write();
        let mut db = db.unwrap_or_else(PoisonError::into_inner);
        let db = db.as_mut().ok_or(StoreError::Closed)?;
        for _ in 0..COMPACT_TRIES {
            match db.compact() {
                Ok(_) => return Ok(true),
                Err(CompactionError::Storage(error)) => return Err(error.into()),
                Err(_) => thread::sleep(COMPACT_RETRY_INTERVAL),
            }
        }
        Ok(false)
    }

    /// Runs `work`; the store is not closed meanwhile.
    fn with_database<T>(
        &self,
        work: impl FnOnce(&Database) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let db = self.database().read();
        let db = db.unwrap_or_else(PoisonError::into_inner);
        work(db.as_ref().ok_or(StoreError::Closed)?)
    }
}

/// The records of a log, oldest first.
fn sizes(txn: &ReadTransaction, log: BySeq) -> Result<Vec<Row>, StoreError> {
    let table = txn.open_table(log.definition())?;
    let mut rows = Vec::new();
    for row in table.iter()? {
        let (seq, bytes) = row?;
        rows.push((seq.value(), bytes.value().len() as u64));
    }
    Ok(rows)
}

/// The oldest of `rows` that must go so that the rest has at most `max` bytes. The newest always stays, because
/// the next sequence number is derived from it.
fn surplus(rows: &[Row], max: u64) -> BTreeSet<u64> {
    let mut total: u64 = rows.iter().map(|(_, bytes)| bytes).sum();
    let older = rows.split_last().map_or(&[][..], |(_, older)| older);
    let over = older.iter().take_while(|(_, bytes)| {
        let is_over = total > max;
        total -= bytes;
        is_over
    });
    over.map(|(seq, _)| *seq).collect()
}

fn surplus_events(
    txn: &ReadTransaction,
    retention: Retention,
    now_ms: u64,
) -> Result<BTreeSet<u64>, StoreError> {
    let mut rows = sizes(txn, EVENTS)?;
    let index = sizes(txn, EVENTS_OF_OTHERS)?;
    let mut others = rows.clone();
    others.retain(|(seq, _)| index.binary_search_by_key(seq, |(seq, _)| *seq).is_ok());
    let mut gone = surplus(&others, retention.event_bytes / SHARE_OF_OTHERS);
    rows.retain(|(seq, _)| !gone.contains(seq));
    gone.extend(surplus(&rows, retention.event_bytes));

    let cutoff = from_unix_ms(now_ms.saturating_sub(retention.event_age_ms));
    let (now, newest) = (from_unix_ms(now_ms), rows.last().map_or(0, |row| row.0));
    let events = txn.open_table(EVENTS.definition())?;
    for row in ReadableTable::range(&events, ..newest)? {
        let (seq, bytes) = row?;
        let event = EVENTS.read_json::<Event>(seq.value(), bytes.value()).ok();
        match event.and_then(|event| OffsetDateTime::parse(&event.ts, &Rfc3339).ok()) {
            Some(ts) if ts < cutoff => gone.extend([seq.value()]),
            Some(ts) if ts <= now => break,
            // An event that is unreadable or dated ahead must not protect those after it.
            _ => {}
        }
    }
    Ok(gone)
}

fn remove(db: &Database, logs: &[BySeq], seqs: &BTreeSet<u64>) -> Result<(), StoreError> {
    let seqs: Vec<u64> = seqs.iter().copied().collect();
    for part in seqs.chunks(REMOVED_AT_ONCE) {
        let txn = tables::begin_durable(db)?;
        for log in logs {
            let mut table = txn.open_table(log.definition())?;
            for seq in part {
                table.remove(*seq)?;
            }
        }
        txn.commit()?;
    }
    if !seqs.is_empty() {
        // The pages that a commit frees become free with the next one.
        tables::begin_durable(db)?.commit()?;
    }
    Ok(())
}
