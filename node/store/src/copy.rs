//! A consistent copy of an open store. Copying the file would mix pages of different commits.

use std::path::Path;

use redb::{
    Key, ReadTransaction, ReadableTable, TableDefinition, TableError, TableHandle, Value,
    WriteTransaction,
};

use crate::{error::StoreError, file, store::Store, tables};

/// Memory for the pages of the copy, in bytes.
const CACHE_BYTES: usize = 4 * 1024 * 1024;

/// Copies the table of a name if it has one particular type, and says whether it has.
type CopyTable = fn(&Copying<'_>, &str) -> Result<bool, StoreError>;

/// One entry for each type of table in the store: redb reads a table only by its type.
const TABLE_TYPES: [CopyTable; 8] = [
    copy_table::<&str, u64>,
    copy_table::<&str, &[u8]>,
    copy_table::<u64, &[u8]>,
    copy_table::<(&str, u64), &[u8]>,
    copy_table::<(u64, &str), &[u8]>,
    copy_table::<(&str, &str), &[u8]>,
    copy_table::<(&str, &str, &str), &[u8]>,
    copy_table::<(&str, u64, &[u8]), &[u8]>,
];

struct Copying<'a> {
    from: &'a ReadTransaction,
    to: &'a WriteTransaction,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl Store {
    /// Writes a store with every acknowledged write to the new or empty file `path`, durably. Blocks, but
    /// writers do not wait for it. `is_cancelled` is asked before each record.
    ///
    /// # Errors
    /// [`StoreError::Cancelled`], [`StoreError::Closed`], [`StoreError::Io`], [`StoreError::Database`]. The
    /// caller removes the file then.
    pub fn copy_to(&self, path: &Path, is_cancelled: &dyn Fn() -> bool) -> Result<(), StoreError> {
        let from = self.begin_read()?;
        let failed = |error| StoreError::io(path, error);
        let file = file::private().open(path).map_err(failed)?;
        let mut db = redb::Builder::new()
            .set_cache_size(CACHE_BYTES)
            .create(path)?;
        let to = tables::begin_durable(&db)?;
        let copying = Copying {
            from: &from,
            to: &to,
            is_cancelled,
        };
        for table in from.list_tables()? {
            copying.table(table.name())?;
        }
        drop(from);
        to.commit()?;
        db.compact()
            .map_err(|error| StoreError::Database(redb::Error::from(error).into()))?;
        db.close()?;
        file.sync_all().map_err(failed)
    }
}

impl Copying<'_> {
    fn table(&self, name: &str) -> Result<(), StoreError> {
        for copy in TABLE_TYPES {
            if copy(self, name)? {
                return Ok(());
            }
        }
        Err(StoreError::Invalid {
            table: "schema",
            reason: format!("the table `{name}` has a type that this program cannot copy"),
        })
    }
}

fn copy_table<K: Key + 'static, V: Value + 'static>(
    copying: &Copying<'_>,
    name: &str,
) -> Result<bool, StoreError> {
    let definition = TableDefinition::<K, V>::new(name);
    let from = match copying.from.open_table(definition) {
        Err(TableError::TableTypeMismatch { .. }) => return Ok(false),
        opened => opened?,
    };
    let mut to = copying.to.open_table(definition)?;
    for row in from.iter()? {
        if (copying.is_cancelled)() {
            return Err(StoreError::Cancelled);
        }
        let (key, value) = row?;
        to.insert(key.value(), value.value())?;
    }
    Ok(true)
}
