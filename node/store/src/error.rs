//! The store's errors.

use std::{io, path::PathBuf, sync::Arc};

use pagi_api::ApiError;

/// An error of the store. Cheap to clone, because one failed commit is reported to many writers.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// Another process, or another handle in this one, has the directory's store open.
    #[error("the store in {} is in use by another process", dir.display())]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// The file was written by a later version of this program.
    #[error(
        "{} has schema {found}, this program knows up to {supported}: use a newer program",
        path.display()
    )]
    SchemaTooNew {
        /// The file.
        path: PathBuf,
        /// The schema version in the file.
        found: u64,
        /// The latest schema version this program can read.
        supported: u64,
    },
    /// The file is not a store, or it was damaged outside this program.
    #[error("{} is not a readable store: {reason}", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The reason, for a person.
        reason: String,
    },
    /// One record cannot be read. The others still can.
    #[error("the record `{key}` of table `{table}` is corrupt: {reason}")]
    Corrupt {
        /// The table.
        table: &'static str,
        /// The record's key, as text.
        key: String,
        /// The reason, for a person.
        reason: String,
    },
    /// The write names a record that is not there.
    #[error("there is no `{key}` in table `{table}`")]
    NotFound {
        /// The table.
        table: &'static str,
        /// The missing key.
        key: String,
    },
    /// The write repeats a record that may be written only once.
    #[error("`{key}` was in table `{table}` before")]
    Duplicate {
        /// The table.
        table: &'static str,
        /// The duplicate key.
        key: String,
    },
    /// The record is too old to tell whether it is a duplicate.
    #[error("`{key}` is too old to tell whether it was in table `{table}` before")]
    Stale {
        /// The table.
        table: &'static str,
        /// The stale key.
        key: String,
    },
    /// The table has reached its limit.
    #[error("table `{table}` is full: it holds {limit} records")]
    Full {
        /// The table.
        table: &'static str,
        /// How many records it may hold.
        limit: u64,
    },
    /// The party that pays for the write has no storage budget now.
    #[error(transparent)]
    NoBudget(#[from] pagi_api::budget::NoBudget),
    /// The record cannot be stored faithfully.
    #[error("a record for table `{table}` cannot be stored: {reason}")]
    Invalid {
        /// The table.
        table: &'static str,
        /// Why not.
        reason: String,
    },
    /// The record is larger than [`MAX_RECORD_BYTES`](crate::MAX_RECORD_BYTES).
    #[error("a record for table `{table}` has {bytes} bytes, more than the {limit} allowed")]
    TooLarge {
        /// The table.
        table: &'static str,
        /// Its size.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The file or its directory could not be reached.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: Arc<io::Error>,
    },
    /// The database returned an error. After a failed commit the write is either complete or absent; only
    /// reopening the store tells which.
    #[error("the database failed: {0}")]
    Database(#[source] Arc<redb::Error>),
    /// The caller cancelled a copy of the store.
    #[error("the copy was cancelled")]
    Cancelled,
    /// The store was closed before the write was queued, or before the read.
    #[error("the store is closed")]
    Closed,
    /// The writer ended without answering: the write may or may not be there.
    #[error("the store ended before it could say whether the write was done")]
    Interrupted,
}

impl StoreError {
    pub(crate) fn io(path: &std::path::Path, source: io::Error) -> Self {
        Self::Io {
            path: path.to_owned(),
            source: Arc::new(source),
        }
    }

    /// The kind of I/O error, if the operating system refused a read or write.
    #[must_use]
    pub fn refusal(&self) -> Option<io::ErrorKind> {
        match self {
            Self::Io { source, .. } => Some(source.kind()),
            Self::Database(cause) => match &**cause {
                redb::Error::Io(error) => Some(error.kind()),
                _ => None,
            },
            _ => None,
        }
    }

    /// Whether the disk was full, the user's quota was exceeded, or the file size limit was reached.
    #[must_use]
    pub fn is_out_of_room(&self) -> bool {
        use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
        let refusal = self.refusal();
        matches!(refusal, Some(StorageFull | QuotaExceeded | FileTooLarge))
    }
}

macro_rules! from_redb {
    ($($error:ty),*) => {
        $(impl From<$error> for StoreError {
            fn from(error: $error) -> Self {
                Self::Database(Arc::new(error.into()))
            }
        })*
    };
}

from_redb!(
    redb::StorageError,
    redb::TableError,
    redb::TransactionError,
    redb::CommitError,
    redb::DatabaseError,
    redb::SetDurabilityError
);

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Closed | StoreError::Interrupted => {
                Self::Unavailable("the node is shutting down".to_owned())
            }
            StoreError::Full { .. } => Self::Unavailable(format!("{error}; try again later")),
            StoreError::NoBudget(error) => error.into(),
            other => Self::internal(other),
        }
    }
}
