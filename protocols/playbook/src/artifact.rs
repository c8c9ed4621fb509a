//! What a twin offers to the swarm after a goal: a critique, the change it proposes, and evidence.

use std::collections::BTreeMap;

use cid::Cid;
use pagi_messages::Domain;
use serde::{Deserialize, Serialize};

use crate::delta::Delta;

/// A refinement artifact. It travels signed by the twin's DID, as a DAG-CBOR block.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Artifact {
    /// The twin that learnt it.
    pub twin_id: String,
    /// The playbook head the twin started from.
    #[serde(with = "crate::link::one")]
    pub base: Cid,
    /// What went well and what did not. Names no person.
    pub critique: String,
    /// The change it proposes.
    pub delta: Delta,
    /// The evidence for the change.
    pub evidence: Evidence,
    /// Milliseconds since the Unix epoch.
    pub timestamp: u64,
    /// Makes two otherwise equal artifacts distinct.
    pub nonce: String,
}

impl Domain for Artifact {
    const DOMAIN: &'static str = pagi_messages::wire::domain::ARTIFACT;
}

/// Evidence for a change: the run it was learnt from, or a person's note.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Evidence {
    /// How the goal ended: `completed`, `refused` or `failed`; `by hand` where a person made it.
    pub status: String,
    /// How many steps it took.
    pub steps: u32,
    /// The tools it called.
    pub tools: Vec<String>,
    /// Metrics of the run without the change, by name.
    pub before: BTreeMap<String, f64>,
    /// The same metrics with the change; empty if there are none.
    pub after: BTreeMap<String, f64>,
    /// A person's justification for the change.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
}
