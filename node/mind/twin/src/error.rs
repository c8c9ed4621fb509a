//! Errors of a mind.

use pagi_api::{ApiError, Thing};
use pagi_identity::KeyError;
use pagi_memory::MemoryError;
use pagi_messages::{DidError, OrderRefused, content::ContentError};
use pagi_store::StoreError;

use crate::{actuator::ActError, halt::Stopped};

/// A failure of the twin stack.
#[derive(Debug, thiserror::Error)]
pub enum TwinError {
    /// There is no such twin.
    #[error("there is no twin `{0}`")]
    UnknownTwin(String),
    /// A request is well formed, but its content is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The store failed; nothing was acknowledged.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A key could not be made or read.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// A DID is wrong.
    #[error(transparent)]
    Did(#[from] DidError),
    /// A value could not be encoded.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The ethics configuration cannot be used.
    #[error("the ethics rules cannot be used: {0}")]
    Ethics(#[from] pagi_policy::PolicyError),
    /// The ethics gate refused a tool call, a question or an answer; the text says why.
    #[error("{0}")]
    Unethical(String),
    /// An order to stop is in force.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// A stop or resume order was rejected.
    #[error("the order is not obeyed: {0}")]
    Order(#[from] pagi_messages::OrderRefused),
    /// An act failed or is not allowed.
    #[error(transparent)]
    Act(#[from] ActError),
    /// An approval cannot be read or decided.
    #[error(transparent)]
    Permission(#[from] pagi_permission::PermissionError),
    /// A name cannot be used or bound.
    #[error(transparent)]
    Name(#[from] crate::NameError),
    /// A twin's folder cannot be deleted.
    #[error("cannot delete {}: {source}", path.display())]
    Files {
        /// The folder.
        path: std::path::PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The planner ended without a result.
    #[error("the planner failed: {0}")]
    Planner(String),
    /// The twin's memory failed.
    #[error(transparent)]
    Memory(MemoryError),
    /// A model that runs here failed.
    #[error(transparent)]
    Model(#[from] pagi_model::ModelFault),
}

impl From<MemoryError> for TwinError {
    fn from(error: MemoryError) -> Self {
        match error {
            MemoryError::UnknownTwin(id) => Self::UnknownTwin(id),
            MemoryError::Store(error) => Self::Store(error),
            other => Self::Memory(other),
        }
    }
}

impl From<TwinError> for ApiError {
    fn from(error: TwinError) -> Self {
        match error {
            TwinError::UnknownTwin(id) => Self::NotFound {
                what: Thing::Twin,
                id,
            },
            TwinError::Permission(error) => error.into(),
            TwinError::Invalid(detail) => Self::invalid(detail),
            TwinError::Name(_) => Self::invalid(error.to_string()),
            TwinError::Store(error) => error.into(),
            TwinError::Memory(error) => error.into(),
            TwinError::Unethical(_) => Self::Forbidden(error.to_string()),
            TwinError::Stopped(stop) => stop.into(),
            TwinError::Order(OrderRefused::NoAuthority(_)) => Self::Forbidden(error.to_string()),
            TwinError::Order(_) => Self::Conflict(error.to_string()),
            TwinError::Model(_) => Self::Unavailable(error.to_string()),
            TwinError::Act(error) => match error {
                ActError::NotAllowed(_) => Self::Forbidden(error.to_string()),
                ActError::NoDesktop(_) => Self::Unavailable(error.to_string()),
                ActError::Io { .. } => Self::internal(error),
                ActError::Unknown(_) | ActError::Parameters(_) | ActError::Path(_) => {
                    Self::invalid(error.to_string())
                }
            },
            other => Self::internal(other),
        }
    }
}

impl From<Stopped> for ApiError {
    fn from(stop: Stopped) -> Self {
        Self::Stopped {
            twin: stop.twin.is_some(),
            detail: stop.to_string(),
        }
    }
}
