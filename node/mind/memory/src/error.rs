//! Errors of a memory.

use pagi_api::{ApiError, Thing};
use pagi_model::ModelFault;
use pagi_store::StoreError;

/// A failure of [`crate::Memory`].
#[derive(Debug, thiserror::Error)]
pub enum MemoryError {
    /// There is no such twin.
    #[error("there is no twin `{0}`")]
    UnknownTwin(String),
    /// The twin's memory has no entry with this id.
    #[error("there is no memory entry `{0}`")]
    UnknownEntry(String),
    /// The role or the content of a new entry is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The store failed; nothing was acknowledged.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A file of stored embeddings cannot be read.
    #[error(transparent)]
    Model(#[from] ModelFault),
    /// A file of stored embeddings cannot be replaced, or the search for copies was interrupted.
    #[error("nothing was forgotten, try again: {0}")]
    Io(#[from] std::io::Error),
}

impl From<MemoryError> for ApiError {
    fn from(error: MemoryError) -> Self {
        match error {
            MemoryError::UnknownTwin(id) => Self::NotFound {
                what: Thing::Twin,
                id,
            },
            MemoryError::UnknownEntry(id) => Self::NotFound {
                what: Thing::Memory,
                id,
            },
            MemoryError::Invalid(detail) => Self::invalid(detail),
            MemoryError::Store(error) => error.into(),
            MemoryError::Model(_) | MemoryError::Io(_) => Self::internal(error),
        }
    }
}
