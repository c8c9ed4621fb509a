//! Named documents: the node's own JSON values, written and read whole, such as held mail, credentials and
//! notices. A name is a path; documents can be listed by prefix.

use redb::{ReadableTable, WriteTransaction};
use serde_json::Value;

use crate::{error::StoreError, store::Store, tables::DOCUMENTS};

/// Removes a document if it exists.
pub(crate) fn remove(txn: &WriteTransaction, name: &str) -> Result<(), StoreError> {
    txn.open_table(DOCUMENTS.definition())?.remove(name)?;
    Ok(())
}

/// Document reads. They return the same errors as the store's other reads.
impl Store {
    /// The document with a name.
    ///
    /// # Errors
    /// Those of every read.
    pub fn document(&self, name: &str) -> Result<Option<Value>, StoreError> {
        let table = self.begin_read()?.open_table(DOCUMENTS.definition())?;
        match table.get(name)? {
            Some(bytes) => Ok(Some(DOCUMENTS.read_json(name, bytes.value())?)),
            None => Ok(None),
        }
    }

    /// How many documents have names that start with `prefix`.
    ///
    /// # Errors
    /// Those of every read.
    pub fn count_documents(&self, prefix: &str) -> Result<usize, StoreError> {
        let table = self.begin_read()?.open_table(DOCUMENTS.definition())?;
        let mut count = 0;
        for row in ReadableTable::range(&table, prefix..)? {
            if !row?.0.value().starts_with(prefix) {
                break;
            }
            count += 1;
        }
        Ok(count)
    }

    /// Every document whose name starts with `prefix`, in the order of their names.
    ///
    /// # Errors
    /// Those of every read.
    pub fn documents(&self, prefix: &str) -> Result<Vec<(String, Value)>, StoreError> {
        let table = self.begin_read()?.open_table(DOCUMENTS.definition())?;
        let mut found = Vec::new();
        for row in ReadableTable::range(&table, prefix..)? {
            let (name, bytes) = row?;
            let name = name.value();
            if !name.starts_with(prefix) {
                break;
            }
            found.push((name.to_owned(), DOCUMENTS.read_json(name, bytes.value())?));
        }
        Ok(found)
    }
}
