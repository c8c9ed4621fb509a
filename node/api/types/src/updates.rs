//! Signed updates of the program, through the swarm.

use pagi_macros::dyn_async;
use serde::{Deserialize, Serialize};

use crate::ApiError;

/// The tool that applies an update.
pub const APPLY_UPDATE: &str = "apply_update";

/// Whose releases a node takes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdatePolicy {
    /// The DID of the node that signs them; without one, updates are off.
    pub publisher: Option<String>,
    /// Whether they are applied without asking.
    #[serde(default)]
    pub auto: bool,
}

/// `POST /updates/releases`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct NewRelease {
    /// A semantic version; nodes apply it if theirs is lower.
    pub version: String,
    /// The program, which is on this node already.
    pub cid: String,
    /// Such as `aarch64-macos`; this node's unless given.
    pub platform: Option<String>,
}

/// Where an update ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum UpdateStage {
    /// The file is not the one that was signed.
    Checksum,
    /// It failed on a copy of the data.
    Trial,
    /// The running build could not read the copy afterwards, so there would be no way back.
    Compatibility,
    /// It was started and did not become healthy.
    Health,
    /// The user rolled it back.
    User,
}

/// A release that is not applied again unless the user asks for it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RejectedUpdate {
    /// Its version.
    pub version: String,
    /// Where it ended.
    pub stage: UpdateStage,
    /// Why, for people.
    pub reason: String,
}

/// `GET /updates`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct UpdateStatus {
    /// Whose releases are taken.
    pub policy: UpdatePolicy,
    /// The version in use: the last release that became healthy, or the installed program.
    pub current: String,
    /// A newer version for this platform.
    pub available: Option<String>,
    /// The version that the node is switching to.
    pub pending: Option<String>,
    /// The last update, if it did not stay.
    pub rejected: Option<RejectedUpdate>,
    /// Releases with a false signature that were offered since the node started.
    pub forgeries: u64,
}

/// The updates of a node. A change is durable when its call returns.
#[dyn_async]
pub trait Updates: Send + Sync {
    /// What is known here.
    async fn status(&self) -> Result<UpdateStatus, ApiError>;
    /// Asks peers for releases first.
    async fn check(&self) -> Result<UpdateStatus, ApiError>;
    /// Turns updates on or off.
    async fn set_policy(&self, policy: UpdatePolicy) -> Result<UpdateStatus, ApiError>;
    /// Signs a release with the node's key and announces it.
    async fn release(&self, release: NewRelease) -> Result<NewRelease, ApiError>;
    /// Fetches and checks the available release, if there is one; the node then restarts into it.
    async fn apply(&self) -> Result<UpdateStatus, ApiError>;
    /// Restarts into the build before the current one.
    async fn roll_back(&self) -> Result<UpdateStatus, ApiError>;
}
