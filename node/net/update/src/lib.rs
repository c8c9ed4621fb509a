//! Signed updates through the swarm.
//!
//! `state` makes the decisions, without I/O. In a running node the [`Updater`] receives release announcements and
//! fetches builds. At a restart the [`Launcher`] tries a new build, and rolls back unless it becomes healthy.
//!
//! Builds live in the data directory. The installed program is never changed: it starts the current build.

mod folder;
mod launcher;
mod state;
mod trial;
mod updater;

use pagi_api::ApiError;

pub use folder::UpdateFolder;
pub use launcher::{Health, LAUNCH_VARIABLE, Launch, Launcher, Next, RESTART_CODE};
pub use state::{Offer, State};
pub use updater::{Peers, Updater};

/// Why an update cannot be made.
#[derive(Debug, thiserror::Error)]
pub enum UpdateError {
    /// No publisher is trusted.
    #[error("updates are off; `pagi update trust DID` turns them on")]
    Off,
    /// Another update is under way.
    #[error("an update is under way; `pagi update check` shows how it ends")]
    Busy,
    /// The installed program is in use.
    #[error("no update was applied, so there is none to roll back")]
    NothingToUndo,
    /// The node could not restart unattended.
    #[error(
        "the node cannot restart by itself, since its passphrase is typed; start it with --passphrase-file or PAGI_PASSPHRASE_COMMAND"
    )]
    TypedPassphrase,
    /// The file is not the one that was signed.
    #[error("the file does not have the length and hash that were signed")]
    Checksum,
    /// The record of updates is damaged.
    #[error(
        "updates/state.json in the data directory is damaged ({0}); without it the installed program runs"
    )]
    Damaged(#[from] serde_json::Error),
    /// The disk or a process failed.
    #[error("the files of updates: {0}")]
    Io(#[from] std::io::Error),
}

impl From<UpdateError> for ApiError {
    fn from(error: UpdateError) -> Self {
        match error {
            UpdateError::Io(_) | UpdateError::Damaged(_) => Self::Unavailable(error.to_string()),
            _ => Self::Conflict(error.to_string()),
        }
    }
}
