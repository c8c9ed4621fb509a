//! The tables, their names, and the version of their schema.

use std::{fmt::Display, marker::PhantomData, path::Path};

use redb::{
    Database, Durability, Key, ReadableDatabase, TableDefinition, TableError, WriteTransaction,
};
use serde::{Deserialize, Serialize};

use crate::{error::StoreError, events, migrations::SCHEMA_VERSION, record};

/// A table of records. It knows its name, so that errors can say where a bad record is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Table<K> {
    /// Its name in the file.
    pub(crate) name: &'static str,
    key: PhantomData<fn() -> K>,
}

/// A table of records by name.
pub(crate) type ByName = Table<&'static str>;
/// A log: records by sequence number.
pub(crate) type BySeq = Table<u64>;

const SCHEMA: TableDefinition<'static, &'static str, u64> = TableDefinition::new("schema");
const VERSION: &str = "version";

pub(crate) const TWINS: ByName = Table::new("twins");
/// By twin and sequence number.
pub(crate) const MEMORY: Table<(&str, u64)> = Table::new("memory");
pub(crate) const EMOTION: ByName = Table::new("emotion");
pub(crate) const TOOLS: ByName = Table::new("tools");
/// By twin and tool.
pub(crate) const GRANTS: Table<(&str, &str)> = Table::new("grants");
pub(crate) const EVENTS: BySeq = Table::new("events");
/// Index of the events about other nodes. The values are empty.
pub(crate) const EVENTS_OF_OTHERS: BySeq = Table::new("events_of_others");
pub(crate) const AUDIT: BySeq = Table::new("audit");
/// Received messages, by twin and sequence number.
pub(crate) const INBOX: Table<(&str, u64)> = Table::new("inbox");
/// Index of the received messages that strangers sent. The value is empty until the message is read.
pub(crate) const INBOX_STRANGERS: Table<(&str, u64)> = Table::new("inbox_strangers");
/// The replay cache: received messages that could be replayed, by recipient, sender and id.
pub(crate) const INBOX_SEEN: ByName = Table::new("inbox_seen");
/// Index of the replay cache by expiry time, in seconds since 1970.
pub(crate) const INBOX_ENDS: Table<(u64, &str)> = Table::new("inbox_ends");
/// Pending outgoing messages, by twin and message id.
pub(crate) const OUTBOX: ByName = Table::new("outbox");
/// The outcomes of outgoing messages, by twin and sequence number.
pub(crate) const OUTBOX_SETTLED: Table<(&str, u64)> = Table::new("outbox_settled");
/// Own tasks given to the swarm, by id.
pub(crate) const ASKED_TASKS: ByName = Table::new("asked_tasks");
/// Tasks of other nodes, by their full name.
pub(crate) const WORKED_TASKS: ByName = Table::new("worked_tasks");
/// An artifact's metadata, without its bytes.
pub(crate) const ARTIFACTS: ByName = Table::new("artifacts");
/// An artifact's bytes, stored separately so that a status change does not rewrite them.
pub(crate) const ARTIFACT_BLOCKS: ByName = Table::new("artifact_blocks");
pub(crate) const REVISIONS: ByName = Table::new("revisions");
/// Signed messages that other nodes catch up from, by author, time and id.
pub(crate) const SYNC_LOG: Table<(&str, u64, &[u8])> = Table::new("sync_log");
/// For each author, the time up to which its messages were evicted from the sync log.
pub(crate) const SYNC_FLOORS: ByName = Table::new("sync_floors");
/// Admissions to and removals from a swarm, by swarm and sequence number.
pub(crate) const JOURNAL: Table<(&str, u64)> = Table::new("swarm_journal");
/// The shelved state of inactive swarms, by swarm, table and key.
pub(crate) const SHELF: Table<(&str, &str, &str)> = Table::new("swarm_shelf");
pub(crate) const SETTINGS: ByName = Table::new("settings");
/// Documents by name.
pub(crate) const DOCUMENTS: ByName = Table::new("documents");
/// Single values that belong to the node itself.
pub(crate) const NODE: ByName = Table::new("node");
/// Key in [`NODE`]: the CIDs of the playbook heads.
pub(crate) const HEADS: &str = "heads";
/// Key in [`NODE`]: the multiaddrs of remembered peers.
pub(crate) const PEERS: &str = "peers";
/// Key in [`NODE`]: the swarm whose playbook and election are in use.
pub(crate) const SWARM: &str = "swarm";
/// Key in [`NODE`]: messages that expire by this time are refused, as the replay cache may have evicted them.
pub(crate) const INBOX_FLOOR: &str = "inbox_floor";

impl<K> Table<K> {
    const fn new(name: &'static str) -> Self {
        Self {
            name,
            key: PhantomData,
        }
    }

    /// `value` as a JSON record of this table.
    pub(crate) fn json<T: Serialize>(&self, value: &T) -> Result<Vec<u8>, StoreError> {
        record::json(self.name, value)
    }

    /// `value` as a raw record of this table.
    pub(crate) fn raw(&self, value: &[u8]) -> Result<Vec<u8>, StoreError> {
        record::raw(self.name, value)
    }

    /// The value of the JSON record at `key`.
    pub(crate) fn read_json<'a, T: Deserialize<'a>>(
        &self,
        key: impl Display,
        bytes: &'a [u8],
    ) -> Result<T, StoreError> {
        record::from_json(self.name, &key, bytes)
    }

    /// The bytes of the raw record at `key`.
    pub(crate) fn read_raw(&self, key: impl Display, bytes: &[u8]) -> Result<Vec<u8>, StoreError> {
        record::from_raw(self.name, &key, bytes)
    }

    /// The error for a missing `key`.
    pub(crate) fn not_found(&self, key: impl Into<String>) -> StoreError {
        StoreError::NotFound {
            table: self.name,
            key: key.into(),
        }
    }

    /// The error for a `key` that was there before.
    pub(crate) fn duplicate(&self, key: impl Into<String>) -> StoreError {
        StoreError::Duplicate {
            table: self.name,
            key: key.into(),
        }
    }

    /// The error for a `key` that may have been there and forgotten.
    pub(crate) fn stale(&self, key: impl Into<String>) -> StoreError {
        StoreError::Stale {
            table: self.name,
            key: key.into(),
        }
    }

    /// The error for a record at `key` that makes no sense.
    pub(crate) fn corrupt(&self, key: impl Display, reason: &str) -> StoreError {
        StoreError::Corrupt {
            table: self.name,
            key: key.to_string(),
            reason: reason.to_owned(),
        }
    }
}

impl<K: Key + 'static> Table<K> {
    /// The table's redb definition.
    pub(crate) fn definition(&self) -> TableDefinition<'static, K, &'static [u8]> {
        TableDefinition::new(self.name)
    }
}

/// Begins a transaction whose commit is on disk when it returns.
pub(crate) fn begin_durable(db: &Database) -> Result<WriteTransaction, StoreError> {
    let mut txn = db.begin_write()?;
    txn.set_durability(Durability::Immediate)?;
    Ok(txn)
}

/// Makes every table of a new database, empty, so that readers always find them.
pub(crate) fn create_all(db: &Database) -> Result<(), StoreError> {
    let txn = begin_durable(db)?;
    create_each(&txn)?;
    set_version(&txn)?;
    txn.commit()?;
    Ok(())
}

/// Records that the store has this program's schema version.
pub(crate) fn set_version(txn: &WriteTransaction) -> Result<(), StoreError> {
    txn.open_table(SCHEMA)?.insert(VERSION, SCHEMA_VERSION)?;
    Ok(())
}

/// Creates the tables missing from a database written by an earlier version.
pub(crate) fn create_missing(db: &Database) -> Result<(), StoreError> {
    let known = db.begin_read()?.list_tables()?.count();
    if known > TABLES {
        return Ok(());
    }
    let txn = begin_durable(db)?;
    create_each(&txn)?;
    events::note_all(&txn)?;
    txn.commit()?;
    Ok(())
}

/// The number of tables, not counting the schema version table.
const TABLES: usize = 26;

fn create_each(txn: &WriteTransaction) -> Result<(), StoreError> {
    for table in [
        TWINS,
        EMOTION,
        TOOLS,
        ARTIFACTS,
        ARTIFACT_BLOCKS,
        REVISIONS,
        SETTINGS,
        NODE,
        INBOX_SEEN,
        OUTBOX,
        ASKED_TASKS,
        WORKED_TASKS,
        SYNC_FLOORS,
        DOCUMENTS,
    ] {
        create(txn, table)?;
    }
    create(txn, MEMORY)?;
    create(txn, GRANTS)?;
    create(txn, EVENTS)?;
    create(txn, EVENTS_OF_OTHERS)?;
    create(txn, AUDIT)?;
    create(txn, INBOX)?;
    create(txn, INBOX_STRANGERS)?;
    create(txn, INBOX_ENDS)?;
    create(txn, OUTBOX_SETTLED)?;
    create(txn, JOURNAL)?;
    create(txn, SHELF)?;
    create(txn, SYNC_LOG)
}

fn create<K: Key + 'static>(txn: &WriteTransaction, table: Table<K>) -> Result<(), StoreError> {
    txn.open_table(table.definition())?;
    Ok(())
}

/// Checks that `db`, the file at `path`, has a schema this program knows, and returns its version.
pub(crate) fn check_schema(db: &Database, path: &Path) -> Result<u64, StoreError> {
    let damaged = |reason: String| StoreError::Damaged {
        path: path.to_owned(),
        reason,
    };
    let version = match db.begin_read()?.open_table(SCHEMA) {
        Ok(table) => table.get(VERSION)?.map(|version| version.value()),
        Err(TableError::TableDoesNotExist(_)) => None,
        Err(TableError::Storage(error)) => return Err(error.into()),
        Err(other) => return Err(damaged(other.to_string())),
    };
    match version {
        Some(found @ 1..=SCHEMA_VERSION) => Ok(found),
        Some(found) if found > SCHEMA_VERSION => Err(StoreError::SchemaTooNew {
            path: path.to_owned(),
            found,
            supported: SCHEMA_VERSION,
        }),
        Some(found) => Err(damaged(format!("there never was a schema version {found}"))),
        None => Err(damaged("it has no schema version".to_owned())),
    }
}
