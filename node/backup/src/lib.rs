//! Encrypted backups of a node, and the snapshots that it keeps by itself.
//!
//! A *snapshot* is a consistent copy of the store alone, kept in the data directory. A *backup* is one file with
//! such a copy, the keys and the settings: a tar archive, encrypted with a passphrase in the
//! [age](https://age-encryption.org/v1) format.
//!
//! - `contents`: what of a data directory is in a backup;
//! - `archive`: writing and unpacking the file;
//! - `restore`: putting a backup or a snapshot in place, and moving aside what was there;
//! - `snapshots`: their folder; `retention`: when one is due, and which are kept.
//!
//! Every function here blocks.

mod archive;
mod contents;
mod error;
mod restore;
mod retention;
mod snapshots;

pub use archive::{Written, write_backup};
pub use contents::Files;
pub use error::BackupError;
pub use restore::{Restored, is_restore_unfinished, restore_backup, restore_snapshot};
pub use snapshots::{Occasion, Snapshot, Snapshots};

/// Is given the number of bytes of the backup file that were just written or read. Returns whether to go on.
pub type OnProgress<'a> = &'a dyn Fn(u64) -> bool;
