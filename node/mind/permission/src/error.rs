//! Errors of rules and approvals.

use pagi_api::{ApiError, Thing};
use pagi_store::StoreError;

/// Why a rule or an approval cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum PermissionError {
    /// There is no approval with this id.
    #[error("there is no approval {0}")]
    NoApproval(u64),
    /// The approval is no longer pending.
    #[error(
        "approval {0} was answered already, or came to its end; `pagi approvals --all` shows how"
    )]
    Answered(u64),
    /// The tool is no longer what the user was shown.
    #[error(
        "the tool, or what it would touch, has changed since you were asked; give the goal again"
    )]
    ToolChanged,
    /// A rule or the mode now forbids the call; the text says which.
    #[error("{0}")]
    Denied(String),
    /// The caller has as many pending calls as it may have.
    #[error("{0} calls of this caller wait for approval already; ask again when some are answered")]
    TooManyPending(usize),
    /// The store failed; nothing was acknowledged.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl From<PermissionError> for ApiError {
    fn from(error: PermissionError) -> Self {
        match error {
            PermissionError::NoApproval(id) => Self::NotFound {
                what: Thing::Approval,
                id: id.to_string(),
            },
            PermissionError::Answered(_) => Self::Conflict(error.to_string()),
            PermissionError::ToolChanged | PermissionError::Denied(_) => {
                Self::invalid(error.to_string())
            }
            PermissionError::TooManyPending(_) => Self::TooMany(error.to_string()),
            PermissionError::Store(error) => error.into(),
        }
    }
}
