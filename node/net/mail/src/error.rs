//! Errors of mail, and what the control API makes of them.

use pagi_api::{ApiError, Thing};
use pagi_identity::KeyError;
use pagi_messages::{DidError, content::ContentError};
use pagi_store::StoreError;

use crate::{ReceiveError, ports::Stopped};

/// Why a message was not sent, or a twin's mail cannot be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum MailError {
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
    /// A message cannot be written.
    #[error("the message cannot be written: {0}")]
    Message(#[from] pagi_didcomm::DidcommError),
    /// The ethics gate or the egress rules refused a message; the text says why.
    #[error("the message is refused: {0}")]
    Refused(String),
    /// The recipient rejected a message, and a retry would not help.
    #[error("the message is not taken: {0}")]
    NotTaken(String),
    /// An order to stop is in force.
    #[error(transparent)]
    Stopped(#[from] Stopped),
    /// A twin failed at what mail asked of it.
    #[error(transparent)]
    Twin(Box<dyn std::error::Error + Send + Sync>),
}

impl From<MailError> for ApiError {
    fn from(error: MailError) -> Self {
        match error {
            MailError::UnknownTwin(id) => Self::NotFound {
                what: Thing::Twin,
                id,
            },
            MailError::Invalid(detail) => Self::invalid(detail),
            MailError::Store(error) => error.into(),
            MailError::Message(error) => Self::invalid(error.to_string()),
            MailError::Refused(_) => Self::Forbidden(error.to_string()),
            MailError::Stopped(Stopped { twin, detail }) => Self::Stopped { twin, detail },
            MailError::NotTaken(_) => Self::Upstream(error.to_string()),
            other => Self::internal(other),
        }
    }
}

/// The error that an outside sender gets for a rejected message.
impl From<ReceiveError> for ApiError {
    fn from(error: ReceiveError) -> Self {
        let text = error.to_string();
        match error {
            ReceiveError::TooLarge => Self::TooLarge(text),
            ReceiveError::Malformed(_) => Self::Malformed(text),
            ReceiveError::UnknownRecipient(id) => Self::NotFound {
                what: Thing::Recipient,
                id,
            },
            ReceiveError::Replayed => Self::Conflict(text),
            ReceiveError::Refused(_) => Self::Forbidden(text),
            ReceiveError::TooMany | ReceiveError::Full => Self::TooMany(text),
            ReceiveError::Early | ReceiveError::Unresolved => Self::Unavailable(text),
            ReceiveError::Node(error) => {
                // The cause is for the log: the route is open to anyone who can reach the port.
                tracing::error!(%error, "a message could not be taken in");
                Self::Unavailable(text)
            }
        }
    }
}
