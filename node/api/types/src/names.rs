//! Names of other twins. Any node can announce any name, so a name stands for a key only after the user agreed.

use serde::{Deserialize, Serialize};

/// A name that the user has bound to a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct NameBinding {
    /// The name.
    pub name: String,
    /// The DID that it stands for. It follows signed key rotations.
    pub did: String,
    /// The DID of the node that announced this twin when the name was bound, if exactly one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// When it was bound (RFC 3339).
    pub bound_at: String,
    /// Other DIDs that announced this name and that the user declined. They are not offered again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub declined: Vec<String>,
}

/// Why the user is asked about a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum NameDoubt {
    /// The name is not bound yet.
    New,
    /// The name is bound to another key.
    Changed,
    /// The name is not bound yet, and looks like one that stands for another key.
    LookAlike,
}

/// The question whether a name shall stand for a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct NameQuestion {
    /// The name, as it was announced.
    pub name: String,
    /// The DID that a yes binds it to.
    pub did: String,
    /// Why the user is asked.
    pub doubt: NameDoubt,
    /// The DID that this name, or the one it looks like, stands for now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub known_did: Option<String>,
    /// All of this on one line, for a person.
    pub text: String,
}

/// `POST /names/{twin_id}/lookup`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct LookUpName {
    /// The name; capitals do not matter.
    pub name: String,
}

/// What a name stands for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum NameLookup {
    /// It is bound, or it is the name of a twin of this node.
    Known {
        /// The DID to use.
        did: String,
        /// Set if that twin is away and another key announces its name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        change: Option<NameQuestion>,
    },
    /// Another node announces it, and the user has not agreed yet.
    Unconfirmed {
        /// What to ask.
        question: NameQuestion,
    },
}

/// A name and a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct NamedDid {
    /// The name.
    pub name: String,
    /// The DID.
    pub did: String,
}

/// `PATCH /names/{twin_id}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeNames {
    /// Names to bind, in place of what they stood for.
    pub bind: Vec<NamedDid>,
    /// Keys that are not to be offered for a bound name again.
    pub decline: Vec<NamedDid>,
    /// Names whose bindings are dropped.
    pub forget: Vec<String>,
}

impl ChangeNames {
    /// The change that follows from a yes or a no to `questions`.
    #[must_use]
    pub fn answering(questions: &[NameQuestion], is_yes: bool) -> Self {
        let named = questions.iter().map(|question| NamedDid {
            name: question.name.clone(),
            did: question.did.clone(),
        });
        let mut change = Self::default();
        match is_yes {
            true => change.bind.extend(named),
            false => change.decline.extend(named),
        }
        change
    }
}
