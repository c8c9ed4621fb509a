//! Storage that stays: pinning services of others, this node's own for friends, and copies in the swarm.

use std::net::SocketAddr;

use pagi_macros::dyn_async;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ApiError;

/// Stands in place of a CID for the node's playbook, whatever its newest revision is.
pub const PLAYBOOK: &str = "playbook";

/// `GET /storage`: all that is set up.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StorageView {
    /// The pinning services that this node uses.
    pub services: Vec<ServiceView>,
    /// Those who may pin on this node.
    pub friends: Vec<FriendView>,
    /// Where friends reach this node's pinning service, `HOST:PORT`; none without friends.
    pub listen: Option<String>,
    /// The room that this node offers to the swarm.
    pub offer: Offer,
    /// Bytes of that room in use.
    pub offer_used: u64,
    /// This node's policies, and those of others that it keeps a copy for.
    pub policies: Vec<PolicyView>,
}

/// A pinning service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceView {
    /// What the user calls it.
    pub name: String,
    /// Its URL, without `/pins`.
    pub endpoint: String,
}

/// `POST /storage/services`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct NewService {
    /// What to call it: letters, digits, `-`, `_` and `.`.
    pub name: String,
    /// Its URL, with or without `/pins`.
    pub endpoint: String,
    /// The access token. It is never shown again.
    pub token: String,
}

/// Content to pin at a service, or to unpin there.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RemoteContent {
    /// The root.
    pub cid: String,
    /// What a new pin is called.
    #[serde(default)]
    pub name: Option<String>,
}

/// A pin at a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RemotePin {
    /// The service's id of it.
    pub request_id: String,
    /// The root.
    pub cid: String,
    /// What it is called.
    pub name: Option<String>,
    /// `queued`, `pinning`, `pinned` or `failed`.
    pub status: String,
    /// When the service took it (RFC 3339).
    pub created: String,
    /// What the service says of the status.
    pub details: Option<String>,
}

/// `POST /storage/friends`. A name that exists gets the new quota, and keeps its token and pins.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NewFriend {
    /// Letters, digits, `-`, `_` and `.`.
    pub name: String,
    /// Bytes on disk that the friend's pins may take.
    pub quota: u64,
    /// Ends the friend's token and makes another. The pins stay.
    #[serde(default)]
    pub new_token: bool,
    /// Where to serve all friends from now on, `IP:PORT`. Unless given: as before, or at first a free port
    /// on this machine's address in the local network.
    #[serde(default)]
    pub listen: Option<String>,
}

/// What a friend needs; it is shown once.
#[derive(Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FriendAccess {
    /// The URL of the pinning service.
    pub endpoint: String,
    /// The access token; none for a friend who has one already.
    pub token: Option<String>,
}

/// Someone who may pin on this node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FriendView {
    /// The name.
    pub name: String,
    /// Bytes on disk allowed.
    pub quota: u64,
    /// Bytes on disk in use.
    pub used: u64,
    /// Pins of any status.
    pub pins: usize,
}

/// `POST /storage/offer`: room for the files of other nodes of the swarm.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Offer {
    /// Bytes on disk for all of them together; 0 offers nothing.
    pub quota: u64,
    /// The DIDs of the nodes whose files are kept; empty for every node of the swarm.
    #[serde(default)]
    pub owners: Vec<String>,
}

/// `POST /storage/policies`. It replaces a policy of the same name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NewPolicy {
    /// A CID, or `playbook`.
    pub cid: String,
    /// On how many nodes, this one included: 1 to 10.
    pub copies: u8,
    /// What to call it; the CID unless given.
    #[serde(default)]
    pub name: Option<String>,
    /// Seconds that a node may be silent before its copy is replaced: 5 to 86,400, and 60 unless given.
    #[serde(default)]
    pub patience_s: Option<u32>,
}

/// A policy, and where its copies are as far as this node knows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyView {
    /// What its owner calls it.
    pub name: String,
    /// The DID of the node that signed it.
    pub owner: String,
    /// Whether that is this node.
    pub mine: bool,
    /// The content.
    pub cid: String,
    /// Bytes on disk of one copy.
    pub bytes: u64,
    /// Copies wanted.
    pub copies: u8,
    /// The nodes that have or get one, this node first.
    pub holders: Vec<CopyView>,
}

/// One node's copy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CopyView {
    /// The node's DID.
    pub node: String,
    /// What it last said of the copy.
    pub state: CopyState,
}

/// What is known of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CopyState {
    /// The node has all of it on disk.
    Holds,
    /// The node is getting it.
    Fetching,
    /// The node wants its room back and hands the copy over.
    Leaving,
    /// The node has not answered yet, or did not answer last time.
    Silent,
}

/// A request to this node's pinning service, as it came.
#[derive(Default)]
pub struct ServiceRequest {
    /// Such as `GET`.
    pub method: String,
    /// Such as `/pins`.
    pub path: String,
    /// The query's keys and values, decoded.
    pub query: Vec<(String, String)>,
    /// The bearer token; empty without one.
    pub token: String,
    /// The body.
    pub body: Vec<u8>,
}

/// The storage of a node. A change is durable when its call returns.
#[dyn_async]
pub trait Storage: Send + Sync {
    /// All that is set up.
    async fn view(&self) -> StorageView;
    /// Adds or replaces a pinning service, after it has accepted the token.
    async fn add_service(&self, service: NewService) -> Result<(), ApiError>;
    /// Forgets a service. Its pins stay there.
    async fn remove_service(&self, name: &str) -> Result<(), ApiError>;
    /// Every pin at a service, the newest first.
    async fn remote_pins(&self, service: &str) -> Result<Vec<RemotePin>, ApiError>;
    /// Asks a service to pin, unless it was asked before and has not failed.
    async fn pin_remote(&self, service: &str, what: RemoteContent) -> Result<RemotePin, ApiError>;
    /// Removes the pins of a CID at a service, and gives them.
    async fn unpin_remote(&self, service: &str, cid: &str) -> Result<Vec<RemotePin>, ApiError>;
    /// Where friends are served; none without friends.
    async fn listen(&self) -> Option<SocketAddr>;
    /// Lets a friend pin here, and gives the token if it is new. All friends are served at `listen`
    /// from now on.
    async fn add_friend(
        &self,
        friend: NewFriend,
        listen: SocketAddr,
    ) -> Result<Option<String>, ApiError>;
    /// Ends a friend's token and removes the pins.
    async fn remove_friend(&self, name: &str) -> Result<(), ApiError>;
    /// Answers a friend by the IPFS Pinning Service API 1.0: the HTTP status and the body.
    async fn serve(&self, request: ServiceRequest) -> (u16, Option<Value>);
    /// Sets the room for other nodes' files.
    async fn set_offer(&self, offer: Offer) -> Result<(), ApiError>;
    /// Signs a policy, once this node has the content itself.
    async fn add_policy(&self, policy: NewPolicy) -> Result<(), ApiError>;
    /// Withdraws a policy of this node; the copies are let go.
    async fn remove_policy(&self, name: &str) -> Result<(), ApiError>;
}
