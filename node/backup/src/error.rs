//! Why a backup, a snapshot or a restore failed.

use std::{
    io,
    path::{Path, PathBuf},
};

use pagi_store::StoreError;

/// Why a backup, a snapshot or a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A file or folder cannot be read or written.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The store, or a copy of it, failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The passphrase does not open the backup.
    #[error("the passphrase is wrong")]
    WrongPassphrase,
    /// The file has another format, or lacks its beginning.
    #[error("the file is not a backup of pagi, or its beginning is damaged")]
    NotABackup,
    /// The file ends early, or fails its authentication.
    #[error("the backup is cut off or damaged")]
    Damaged,
    /// The backup has this format version, which a later program wrote.
    #[error("the backup has format {0}, which this program does not know")]
    FormatTooNew(u32),
    /// The backup holds a link, or a path that no backup has.
    #[error("the backup holds {0:?}, which is not a file of a data directory")]
    ForeignEntry(PathBuf),
    /// A key that the store needs is missing: its path within the data directory.
    #[error("the key {} is missing", .0.display())]
    MissingKey(PathBuf),
    /// This file changed while it was read.
    #[error("{} changed during the backup", .0.display())]
    Changed(PathBuf),
    /// The data directory holds a node already.
    #[error("{} holds a node already", .0.display())]
    Occupied(PathBuf),
    /// The disk lacks room for a snapshot.
    #[error(
        "a copy of the store needs {} MiB of free disk space, and there are {}",
        needed >> 20,
        free >> 20
    )]
    NoRoom {
        /// Bytes needed, with the reserve.
        needed: u64,
        /// Bytes free.
        free: u64,
    },
    /// The caller cancelled.
    #[error("cancelled")]
    Cancelled,
}

/// Makes the error for a failure at `path`.
pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |source| BackupError::Io {
        path: path.to_owned(),
        source,
    }
}
