//! The database: tables of JSON records under text keys.

use std::{marker::PhantomData, ops::Range, path::Path, sync::Arc};

use pagi_bridge::{Fault, FaultKind};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use serde::{Serialize, de::DeserializeOwned};

const CACHE_BYTES: usize = 8 << 20;
/// The one table of the database. Each kind of record has its own key prefix.
const RECORDS: TableDefinition<&str, &[u8]> = TableDefinition::new("records");

/// The database cannot be read or written.
#[derive(Debug, thiserror::Error)]
#[error("the database of the Fediverse bridge failed: {0}")]
pub struct StoreError(String);

fn failed(error: impl std::fmt::Display) -> StoreError {
    StoreError(error.to_string())
}

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        let next = "check that the disk has room and that no other node uses this data directory";
        Self::new(FaultKind::Failed, error, next)
    }
}

/// A table of `T`.
pub struct Table<T>(&'static str, PhantomData<T>);

impl<T> Table<T> {
    /// The table of this name.
    pub const fn new(name: &'static str) -> Self {
        Self(name, PhantomData)
    }

    fn key(&self, key: &str) -> String {
        format!("{}/{key}", self.0)
    }

    fn range(&self, keys: &Range<String>) -> Range<String> {
        self.key(&keys.start)..self.key(&keys.end)
    }
}

/// All keys that begin with `prefix`.
pub fn under(prefix: &str) -> Range<String> {
    prefix.to_owned()..format!("{prefix}{}", char::MAX)
}

/// The order of a walk through keys.
#[derive(Clone, Copy)]
pub enum Order {
    /// The lowest key first.
    Up,
    /// The highest key first.
    Down,
}

/// Sees a key and its record, and says whether to go on.
type Visit<'a> = &'a mut dyn FnMut(&str, &[u8]) -> Result<bool, StoreError>;

fn walk(
    table: &impl ReadableTable<&'static str, &'static [u8]>,
    keys: Range<String>,
    order: Order,
    visit: Visit<'_>,
) -> Result<(), StoreError> {
    let range = table.range(keys.start.as_str()..keys.end.as_str());
    let mut range = range.map_err(failed)?;
    loop {
        let next = match order {
            Order::Up => range.next(),
            Order::Down => range.next_back(),
        };
        match next.transpose().map_err(failed)? {
            Some((key, value)) if visit(key.value(), value.value())? => {}
            _ => return Ok(()),
        }
    }
}

/// Reading, inside a transaction or outside. Every method fails with [`StoreError`] alone.
pub trait Read {
    /// Visits records by their full keys.
    fn walk(&self, keys: Range<String>, order: Order, visit: Visit<'_>) -> Result<(), StoreError>;

    /// The first `limit` records among `keys` that `keep` wants, with their keys.
    fn find<T: DeserializeOwned>(
        &self,
        table: &Table<T>,
        keys: &Range<String>,
        (order, limit): (Order, usize),
        keep: impl Fn(&T) -> bool,
    ) -> Result<Vec<(String, T)>, StoreError> {
        let mut found = Vec::new();
        self.walk(table.range(keys), order, &mut |key, value| {
            let record = serde_json::from_slice(value).map_err(failed)?;
            if keep(&record) {
                found.push((key[table.0.len() + 1..].to_owned(), record));
            }
            Ok(found.len() < limit)
        })?;
        Ok(found)
    }

    /// All records whose keys begin with `prefix`.
    fn all<T: DeserializeOwned>(
        &self,
        table: &Table<T>,
        prefix: &str,
    ) -> Result<Vec<(String, T)>, StoreError> {
        self.find(table, &under(prefix), (Order::Up, usize::MAX), |_| true)
    }

    /// One record.
    fn get<T: DeserializeOwned>(
        &self,
        table: &Table<T>,
        key: &str,
    ) -> Result<Option<T>, StoreError> {
        let keys = key.to_owned()..format!("{key}\0");
        let mut found = self.find(table, &keys, (Order::Up, 1), |_| true)?;
        Ok(found.pop().map(|(_, record)| record))
    }

    /// How many keys begin with `prefix`.
    fn count<T>(&self, table: &Table<T>, prefix: &str) -> Result<usize, StoreError> {
        let mut count = 0;
        self.walk(table.range(&under(prefix)), Order::Up, &mut |_, _| {
            count += 1;
            Ok(true)
        })?;
        Ok(count)
    }
}

/// Runs `work` on a thread that may block.
///
/// # Errors
/// That of `work`; [`StoreError`] if it panicked.
pub async fn blocking<R: Send + 'static, E: From<StoreError> + Send + 'static>(
    work: impl FnOnce() -> Result<R, E> + Send + 'static,
) -> Result<R, E> {
    tokio::task::spawn_blocking(work).await.map_err(failed)?
}

/// The open database. Clones share it.
#[derive(Clone)]
pub struct Store(Arc<Database>);

impl Store {
    /// Opens or makes the database in a private folder; it holds the keys.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn open(folder: &Path) -> Result<Self, StoreError> {
        let database = Database::builder()
            .set_cache_size(CACHE_BYTES)
            .create(folder.join("activitypub.redb"));
        let store = Self(Arc::new(database.map_err(failed)?));
        store.write_now(|_| Ok::<_, StoreError>(()))?;
        Ok(store)
    }

    /// Makes changes, all or none. They are on disk when this returns.
    ///
    /// # Errors
    /// That of `change`, which undoes it; [`StoreError`].
    pub async fn write<R: Send + 'static, E: From<StoreError> + Send + 'static>(
        &self,
        change: impl FnOnce(&mut Transaction<'_>) -> Result<R, E> + Send + 'static,
    ) -> Result<R, E> {
        let store = self.clone();
        blocking(move || store.write_now(change)).await
    }

    /// As [`Store::write`], for a thread that may block.
    pub fn write_now<R, E: From<StoreError>>(
        &self,
        change: impl FnOnce(&mut Transaction<'_>) -> Result<R, E>,
    ) -> Result<R, E> {
        let inner = self.0.begin_write().map_err(failed)?;
        let result = change(&mut Transaction {
            table: inner.open_table(RECORDS).map_err(failed)?,
        })?;
        inner.commit().map_err(failed)?;
        Ok(result)
    }
}

impl Read for Store {
    fn walk(&self, keys: Range<String>, order: Order, visit: Visit<'_>) -> Result<(), StoreError> {
        let read = self.0.begin_read().map_err(failed)?;
        let table = read.open_table(RECORDS).map_err(failed)?;
        walk(&table, keys, order, visit)
    }
}

/// Changes that are not written yet. Every method fails with [`StoreError`] alone.
pub struct Transaction<'a> {
    table: redb::Table<'a, &'static str, &'static [u8]>,
}

impl Read for Transaction<'_> {
    fn walk(&self, keys: Range<String>, order: Order, visit: Visit<'_>) -> Result<(), StoreError> {
        walk(&self.table, keys, order, visit)
    }
}

impl Transaction<'_> {
    /// Adds or replaces a record.
    pub fn put<T: Serialize>(
        &mut self,
        table: &Table<T>,
        key: &str,
        record: &T,
    ) -> Result<(), StoreError> {
        let bytes = serde_json::to_vec(record).map_err(failed)?;
        let put = self.table.insert(table.key(key).as_str(), bytes.as_slice());
        put.map(drop).map_err(failed)
    }

    /// Removes a record, if it is there.
    pub fn remove<T>(&mut self, table: &Table<T>, key: &str) -> Result<(), StoreError> {
        let removed = self.table.remove(table.key(key).as_str());
        removed.map(drop).map_err(failed)
    }

    /// Removes the records with keys below `end`.
    pub fn remove_below<T>(&mut self, table: &Table<T>, end: &str) -> Result<(), StoreError> {
        let (start, end) = (table.key(""), table.key(end));
        let keys = start.as_str()..end.as_str();
        self.table.retain_in(keys, |_, _| false).map_err(failed)
    }
}
