//! Brings a store of an earlier schema version up to date.
//!
//! To change what is stored: add a migration to the end of [`MIGRATIONS`], which raises [`SCHEMA_VERSION`], and
//! make a sample of the new version with `scripts/store-sample.sh`. A migration reads records as plain JSON,
//! because the types of the program go on changing after it is written.

use redb::{Database, ReadableTable, WriteTransaction};
use serde_json::{Map, Value};

use crate::{
    error::StoreError,
    tables::{self, MEMORY},
};

type Migration = fn(&WriteTransaction) -> Result<(), StoreError>;

/// The first turns version 1 into version 2, the next 2 into 3, and so on.
const MIGRATIONS: &[Migration] = &[give_memories_a_kind];

/// The schema version that this program writes. It opens every earlier one, and refuses later ones.
pub const SCHEMA_VERSION: u64 = 1 + MIGRATIONS.len() as u64;

/// Migrates `db` from the version `found`. It is one transaction, so a crash leaves the old version whole.
pub(crate) fn migrate(db: &Database, found: u64) -> Result<(), StoreError> {
    if found == SCHEMA_VERSION {
        return Ok(());
    }
    let txn = tables::begin_durable(db)?;
    for (from, migration) in (1..).zip(MIGRATIONS) {
        if from >= found {
            migration(&txn)?;
        }
    }
    tables::set_version(&txn)?;
    txn.commit()?;
    tracing::info!(from = found, to = SCHEMA_VERSION, "migrated the store");
    Ok(())
}

/// Early records of version 1 have the flags `is_goal` and `is_echo` instead of a `kind`.
fn give_memories_a_kind(txn: &WriteTransaction) -> Result<(), StoreError> {
    let mut table = txn.open_table(MEMORY.definition())?;
    let mut changed = Vec::new();
    for row in table.iter()? {
        let (key, bytes) = row?;
        let (twin_id, seq) = key.value();
        // An unreadable record stays as it is, so that it does not lock the user out of all others.
        let Ok(mut record) = MEMORY.read_json::<Map<String, Value>>(seq, bytes.value()) else {
            continue;
        };
        if record.contains_key("kind") {
            continue;
        }
        let is_answer = record.get("role").is_some_and(|role| role == "assistant");
        let mut take_flag = |name: &str| record.remove(name) == Some(Value::Bool(true));
        let kind = match (take_flag("is_goal"), take_flag("is_echo")) {
            (true, _) => "goal",
            (_, true) => "echo",
            _ if is_answer => "answer",
            _ => "added",
        };
        record.insert("kind".to_owned(), kind.into());
        changed.push((twin_id.to_owned(), seq, MEMORY.json(&record)?));
    }
    for (twin_id, seq, bytes) in changed {
        table.insert((twin_id.as_str(), seq), bytes.as_slice())?;
    }
    Ok(())
}
