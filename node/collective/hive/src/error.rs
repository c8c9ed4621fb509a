//! The hive's errors.

use cid::Cid;
use pagi_api::{ApiError, Thing};
use pagi_messages::{ArtifactStatus, DidError, SignedError, content::ContentError};
use pagi_playbook::{BadLink, GenesisError, RevisionError};
use pagi_policy::PolicyError;
use pagi_store::StoreError;

use crate::{
    bundle::BundleError,
    gates::Refused,
    ports::{EvaluateError, NetworkError},
};

/// A failure of the hive.
#[derive(Debug, thiserror::Error)]
pub enum HiveError {
    /// The starter playbook cannot be a genesis.
    #[error("the starter playbook cannot be used: {0}")]
    Genesis(#[from] GenesisError),
    /// The stored history is invalid.
    #[error("the stored playbook history is damaged: {0}")]
    History(#[from] BadLink),
    /// A block that a stored revision references is missing or invalid.
    #[error("the stored playbook history is damaged: {0}")]
    Foundation(#[from] BundleError),
    /// A stored name is not a CID.
    #[error("the store holds `{0}` where a CID should be")]
    NotACid(String),
    /// The stored votes cannot be read. A node that does not know how it voted must not vote.
    #[error("the stored election state cannot be read: {0}")]
    ElectionState(serde_json::Error),
    /// This node's own validation refused an artifact.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The genesis' red lines cannot be compiled.
    #[error("the genesis' ethics cannot be used: {0}")]
    Ethics(#[from] PolicyError),
    /// The task suite could not be run; nothing was merged.
    #[error(transparent)]
    Evaluate(#[from] EvaluateError),
    /// Only the MO can do it.
    #[error("this node is not the MO")]
    NotMo,
    /// This node does not hold the artifact.
    #[error("there is no artifact {0} on this node")]
    UnknownArtifact(Cid),
    /// The artifact is not awaiting manual review.
    #[error("the artifact {cid} is {status}: it does not wait for a judgement")]
    NotWaiting {
        /// The artifact.
        cid: Cid,
        /// Its status.
        status: ArtifactStatus,
    },
    /// A body could not be signed.
    #[error(transparent)]
    Signed(#[from] SignedError),
    /// A revision made by this node does not fit the history. This is a bug.
    #[error(transparent)]
    Revision(#[from] RevisionError),
    /// The store failed; nothing was acknowledged.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A value could not be encoded.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The network failed.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// A DID is wrong.
    #[error(transparent)]
    Did(#[from] DidError),
    /// The hive has been shut down.
    #[error("the node is shutting down")]
    Closed,
}

impl From<HiveError> for ApiError {
    fn from(error: HiveError) -> Self {
        match error {
            HiveError::Closed => Self::Unavailable(error.to_string()),
            HiveError::Refused(_) => Self::Forbidden(error.to_string()),
            HiveError::NotMo => Self::OrchestratorOnly(error.to_string()),
            HiveError::NotWaiting { .. } => Self::Conflict(error.to_string()),
            HiveError::UnknownArtifact(cid) => Self::NotFound {
                what: Thing::Artifact,
                id: cid.to_string(),
            },
            HiveError::Store(error) => error.into(),
            other => Self::internal(other),
        }
    }
}
