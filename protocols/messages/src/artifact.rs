//! The states of a refinement artifact, and the reasons for them.

use serde::{Deserialize, Serialize};

/// Every state of an artifact.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ArtifactStatus {
    /// It is offered to the Master Orchestrator.
    Pending,
    /// It awaits review by a person.
    Review,
    /// It is part of the playbook.
    Merged,
    /// It is part of the playbook's history, but no twin here reads it.
    Ignored,
    /// It will not be merged.
    Rejected,
}

impl ArtifactStatus {
    /// Its name in the store and in the control API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Review => "review",
            Self::Merged => "merged",
            Self::Ignored => "ignored",
            Self::Rejected => "rejected",
        }
    }
}

impl std::fmt::Display for ArtifactStatus {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(self.as_str())
    }
}

/// The checks an artifact must pass to be merged into the playbook.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Gate {
    /// Its form.
    Schema,
    /// Its size, and the size of the playbook after merging it.
    Size,
    /// Red lines and protected settings.
    Ethics,
    /// Prompt injection: text that commands a model.
    Injection,
    /// Passwords and keys.
    Secret,
    /// Text that would leak private data.
    Exfiltration,
    /// Whether it brings anything new.
    Novelty,
    /// Whether it was reverted, or its author may revert something.
    Revert,
    /// Which node's twin its author is.
    Author,
    /// A rate limit on how much its node has added lately. The refusal is temporary.
    Budget,
    /// The task suite.
    Evaluation,
    /// The trial on a part of the swarm.
    Canary,
    /// A person.
    Review,
    /// A check known only to newer versions.
    #[serde(other)]
    Other,
}

impl Gate {
    /// Its name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Schema => "schema",
            Self::Size => "size",
            Self::Ethics => "ethics",
            Self::Injection => "injection",
            Self::Secret => "secret",
            Self::Exfiltration => "exfiltration",
            Self::Novelty => "novelty",
            Self::Revert => "revert",
            Self::Author => "author",
            Self::Budget => "budget",
            Self::Evaluation => "evaluation",
            Self::Canary => "canary",
            Self::Review => "review",
            Self::Other => "other",
        }
    }
}

impl std::fmt::Display for Gate {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(self.as_str())
    }
}

/// Why an artifact is not merged, or has no effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum ArtifactReason {
    /// A gate refused it, here or on another node.
    #[error("the {gate} gate: {text}")]
    Refused {
        /// The gate.
        gate: Gate,
        /// The reason, for a person.
        text: String,
    },
    /// A person has to approve it.
    #[error("waits for `pagi artifact approve`: {0}")]
    Waits(ReviewCause),
    /// Only this node refuses its text.
    #[error("no twin reads it: a gate of this node refuses its words")]
    Unread,
}

/// Why a person has to look at an artifact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum ReviewCause {
    /// This node's user reviews every artifact.
    #[error("hive.review is \"manual\"")]
    Manual,
    /// It changes settings, which affect every twin; no task suite shows their effect.
    #[error("it changes settings, which a person decides on whatever hive.review says")]
    Settings,
    /// It reports result counts, and its author may be a second identity of one person.
    #[error(
        "an MO before this one counted what its author says, which is nobody's twin here or the second \
         one of a node"
    )]
    UncertainAuthor,
    /// A person on another node rejected it and announced that.
    #[error("a person on another node rejected it: {0}")]
    RejectedElsewhere(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gate_of_a_newer_node_can_be_read_and_names_are_those_on_the_wire() {
        let gate = serde_json::from_str::<Gate>("\"horoscope\"").unwrap();
        assert_eq!(gate, Gate::Other);
        for gate in [Gate::Schema, Gate::Exfiltration, Gate::Budget] {
            assert_eq!(serde_json::to_value(gate).unwrap(), gate.as_str());
        }
        for status in [ArtifactStatus::Pending, ArtifactStatus::Ignored] {
            assert_eq!(serde_json::to_value(status).unwrap(), status.as_str());
        }
    }
}
