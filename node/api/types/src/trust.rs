//! Whom to believe and whom to obey: contacts, keys, credentials, reputation, and the kill switch.

use pagi_macros::dyn_async;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    error::ApiError,
    messages::{ChangeContacts, Contacts},
    names::{ChangeNames, NameBinding, NameLookup},
    twins::Twin,
};

/// `POST /twins/{twin_id}/rotate`: a twin has another key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RotatedKey {
    /// The DID that was given up.
    pub old: String,
    /// The DID in force.
    pub new: String,
    /// The statement that both keys signed.
    pub statement: Value,
    /// The twin as it is now.
    pub twin: Twin,
}

/// `POST /halt`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct GiveOrder {
    /// `stop` or `resume`.
    pub action: String,
    /// The DID of the twin that is meant; the whole swarm without it.
    #[serde(default)]
    pub twin: Option<String>,
    /// Why.
    #[serde(default)]
    pub reason: String,
}

/// `GET /halt`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Halt {
    /// Why the node does nothing now; absent while it works.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped: Option<String>,
    /// Every order known.
    pub orders: Vec<OrderView>,
}

/// An order as it is known here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct OrderView {
    /// `stop` or `resume`.
    pub action: String,
    /// The twin that is meant; the whole swarm without it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin: Option<String>,
    /// Who gave it.
    pub by: String,
    /// `founder` or `orchestrator`.
    pub rank: String,
    /// When (RFC 3339).
    pub at: String,
    /// Why.
    pub reason: String,
    /// The node's own user goes on in spite of it.
    pub overridden: bool,
}

/// A credential this node keeps.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct CredentialView {
    /// The CID of its canonical form: what it is called here.
    pub id: String,
    /// Who says it.
    pub issuer: String,
    /// Of whom.
    pub subject: String,
    /// Its type.
    #[serde(rename = "type")]
    pub kind: String,
    /// The score, of a reputation credential.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub score: Option<f64>,
    /// `valid`, or why it is not.
    pub status: String,
    /// Until when (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub valid_until: Option<String>,
    /// Whether a twin of this node issued it.
    pub own: bool,
    /// Whether it is told to the swarm.
    pub public: bool,
    /// The credential itself.
    pub document: Value,
}

/// `POST /credentials/issue`: issue a credential as a twin of this node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct IssueCredential {
    /// The twin that says it.
    pub twin_id: String,
    /// The DID it is about.
    pub subject: String,
    /// What it says.
    pub claim: Claim,
    /// Days it holds.
    #[serde(default = "ninety")]
    pub days: u32,
    /// Tell the swarm of it.
    #[serde(default)]
    pub publish: bool,
}

fn ninety() -> u32 {
    90
}

/// What a credential says of its subject.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Claim {
    /// How good its work was found.
    Reputation {
        /// Any number; nodes reckon with 0 to 1, take more for 1, and less than 0 for a warning.
        score: f64,
        /// What the score rests on: any JSON.
        #[serde(default)]
        contributions: Value,
    },
    /// It belongs to a swarm.
    Membership {
        /// Its role there.
        role: String,
        /// The swarm's id; that of this node's without it.
        #[serde(default)]
        swarm: Option<String>,
    },
    /// It may do something.
    Capability {
        /// What it may do.
        capability: String,
        /// With what.
        resource: String,
    },
}

/// `POST /credentials`: keep a credential.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct AddCredential {
    /// The credential.
    pub document: Value,
    /// Tell the swarm of it.
    #[serde(default)]
    pub publish: bool,
}

/// `POST /credentials/contexts`: keep a JSON-LD context for credentials of others.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct AddContext {
    /// The URL that credentials name it by. It is never fetched.
    pub url: String,
    /// The context document: an object with `@context`, of at most 512 KiB.
    pub document: Value,
}

/// A JSON-LD context this node keeps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ContextView {
    /// What it is called in `DELETE /credentials/contexts/{id}`.
    pub id: String,
    /// The URL that credentials name it by.
    pub url: String,
    /// The length of its JSON.
    pub bytes: usize,
}

/// What the user of a node decides on trust.
#[dyn_async]
pub trait Trust: Send + Sync {
    /// Whom a twin listens to.
    async fn contacts(&self, twin_id: &str) -> Result<Contacts, ApiError>;
    /// Changes whom a twin listens to.
    async fn change_contacts(
        &self,
        twin_id: &str,
        change: ChangeContacts,
    ) -> Result<Contacts, ApiError>;
    /// The names that a twin has bound to keys.
    async fn names(&self, twin_id: &str) -> Result<Vec<NameBinding>, ApiError>;
    /// Binds names or drops bindings, and returns all that the twin then has.
    async fn change_names(
        &self,
        twin_id: &str,
        change: ChangeNames,
    ) -> Result<Vec<NameBinding>, ApiError>;
    /// What a name stands for when this twin uses it.
    async fn look_up_name(&self, twin_id: &str, name: &str) -> Result<NameLookup, ApiError>;
    /// Gives a twin another key, and tells the swarm.
    async fn rotate_key(&self, twin_id: &str) -> Result<RotatedKey, ApiError>;

    /// Whether the node is stopped, and every order known.
    async fn halt(&self) -> Result<Halt, ApiError>;
    /// Gives an order as this node, and tells the swarm.
    async fn give_order(&self, order: GiveOrder) -> Result<Halt, ApiError>;
    /// Goes on in spite of every stop so far.
    async fn override_halt(&self) -> Result<Halt, ApiError>;

    /// The credentials kept here.
    async fn credentials(&self) -> Result<Vec<CredentialView>, ApiError>;
    /// Issues a credential as a twin of this node, and keeps it; gives the document.
    async fn issue_credential(&self, request: IssueCredential) -> Result<Value, ApiError>;
    /// Keeps a credential that holds.
    async fn add_credential(&self, request: AddCredential) -> Result<CredentialView, ApiError>;
    /// Takes a credential back that a twin of this node issued, and tells the swarm.
    async fn revoke_credential(&self, id: &str) -> Result<CredentialView, ApiError>;
    /// The JSON-LD contexts kept here.
    async fn contexts(&self) -> Result<Vec<ContextView>, ApiError>;
    /// Keeps a JSON-LD context.
    async fn add_context(&self, request: AddContext) -> Result<ContextView, ApiError>;
    /// Removes a JSON-LD context.
    async fn remove_context(&self, id: &str) -> Result<ContextView, ApiError>;
    /// How far a DID is believed, and why.
    async fn explain(&self, did: &str) -> Result<Value, ApiError>;
}
