//! Errors as the API reports them (RFC 9457, `application/problem+json`).

use cid::Cid;
use serde::{Deserialize, Serialize};

/// One way in which parameters break a JSON Schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Violation {
    /// JSON Pointer to the offending value (`""` is the whole).
    pub path: String,
    /// The reason, for a person.
    pub message: String,
}

/// What a request names and the node does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the names say what it is")]
pub enum Thing {
    Agent,
    Approval,
    Artifact,
    Ban,
    Block,
    Credential,
    Document,
    /// In a folder that has a CID.
    Entry,
    /// Someone who may pin on this node.
    Friend,
    McpServer,
    Memory,
    Schedule,
    /// Something merged: an artifact or a revision.
    Merged,
    Pin,
    PinningService,
    Plugin,
    /// A wish for copies in the swarm.
    Policy,
    Recipient,
    Revision,
    Route,
    Task,
    Tool,
    /// What a user said of a tool for good.
    ToolRule,
    Twin,
}

impl Thing {
    /// Its name in a sentence, and where a user sees those that exist.
    const fn words(self) -> (&'static str, Option<&'static str>) {
        match self {
            Self::Agent => (
                "agent",
                Some("`pagi agent list` shows those that were added"),
            ),
            Self::Approval => (
                "approval",
                Some("`pagi approvals` shows what waits for your word"),
            ),
            Self::Artifact => (
                "artifact",
                Some("`pagi artifact list` shows the artifacts there are"),
            ),
            Self::Ban => ("ban of peer", None),
            Self::Block => ("block on this node", None),
            Self::Credential => ("credential", None),
            Self::Document => ("document", None),
            Self::Entry => ("entry", None),
            Self::Memory => ("memory", Some("`pagi memory list` shows what is kept")),
            Self::Schedule => ("schedule", Some("`pagi schedule list` shows the schedules")),
            Self::McpServer => (
                "MCP server",
                Some("`pagi mcp list` shows the servers there are"),
            ),
            Self::Merged => ("merged artifact or revision", Self::Revision.words().1),
            Self::Pin => ("pin", None),
            Self::Friend => ("friend", Some("`pagi ipfs friend ls` shows the friends")),
            Self::PinningService => (
                "pinning service",
                Some("`pagi ipfs remote ls` shows the services"),
            ),
            Self::Policy => ("policy", Some("`pagi ipfs keep ls` shows the policies")),
            Self::Plugin => (
                "plugin",
                Some("`pagi plugin list` shows the plugins there are"),
            ),
            Self::Recipient => ("recipient", None),
            Self::Revision => (
                "revision",
                Some("`pagi playbook log` shows the revisions there are"),
            ),
            Self::Route => ("route", None),
            Self::Task => ("task", Some("`pagi swarm tasks` shows the tasks there are")),
            Self::Tool => ("tool", Some("`pagi tool list` shows the tools there are")),
            Self::ToolRule => (
                "rule for the tool",
                Some("`pagi approvals` shows the rules there are"),
            ),
            Self::Twin => ("twin", Some("`pagi twin list` shows the twins there are")),
        }
    }
}

impl std::fmt::Display for Thing {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(self.words().0)
    }
}

/// What exactly went wrong, for programs that react to it. Where nothing more exact is known, the code says
/// what the status says.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[expect(
    missing_docs,
    reason = "the names of the others are those of HTTP statuses"
)]
pub enum Code {
    Malformed,
    Unauthorized,
    Forbidden,
    /// Somebody stopped this twin.
    TwinStopped,
    /// Somebody stopped all twins of the swarm.
    SwarmStopped,
    /// Only a founder of the swarm may do it.
    FoundersOnly,
    NotFound,
    Conflict,
    /// Only the node that is Master Orchestrator can do it.
    OrchestratorOnly,
    /// The tool belongs to the node or to a plugin, and goes with it.
    FixedTool,
    TooLarge,
    Invalid,
    TooMany,
    Internal,
    Upstream,
    Unavailable,
    Timeout,
    /// Another HTTP status, or a code that a newer node knows.
    #[default]
    #[serde(other)]
    Other,
}

impl Code {
    /// The code of a node that says no more than an HTTP status.
    #[must_use]
    pub const fn of_status(status: u16) -> Self {
        match status {
            400 => Self::Malformed,
            401 => Self::Unauthorized,
            403 => Self::Forbidden,
            404 => Self::NotFound,
            409 => Self::Conflict,
            413 => Self::TooLarge,
            422 => Self::Invalid,
            429 => Self::TooMany,
            500 => Self::Internal,
            502 => Self::Upstream,
            503 => Self::Unavailable,
            504 => Self::Timeout,
            _ => Self::Other,
        }
    }

    /// What a user does about it.
    #[must_use]
    pub const fn next(self) -> &'static str {
        match self {
            Self::Unauthorized => {
                "pass the node's token with --token or PAGI_TOKEN; `pagi token` prints it there"
            }
            Self::TwinStopped => {
                "`pagi status` says who; `pagi resume --twin TWIN`, or `pagi resume --override` on this \
                 node alone"
            }
            Self::SwarmStopped => {
                "`pagi status` says who; `pagi resume`, or `pagi resume --override` on this node alone"
            }
            Self::FoundersOnly => "`pagi swarm show` lists the founders: ask one of them",
            Self::Forbidden => {
                "see `pagi audit` for what was refused; `pagi tool allow` grants a tool to a twin"
            }
            Self::NotFound => "check the name; `pagi status` shows which node answers",
            Self::OrchestratorOnly => "run it on the node that `pagi mo status` names",
            Self::FixedTool => "`pagi tool list` shows where each comes from",
            Self::Conflict => "look at the current state first: `pagi status`",
            Self::TooLarge => "send less at once",
            Self::TooMany => "wait a little and try again",
            Self::Malformed | Self::Invalid => {
                "correct the value; `--help` after the command shows what it takes"
            }
            Self::Timeout => "try again; `pagi doctor` checks the services the node depends on",
            Self::Internal | Self::Upstream | Self::Unavailable | Self::Other => {
                "`pagi doctor` checks the node and says how to mend it"
            }
        }
    }
}

/// What a request can fail with.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    /// There is no such thing. 404.
    #[error("there is no {what} `{id}`")]
    NotFound {
        /// What kind of thing.
        what: Thing,
        /// The name that was asked for.
        id: String,
    },
    /// A twin, or all of them, may do nothing now. 403.
    #[error("{detail}")]
    Stopped {
        /// Whether only this twin is stopped.
        twin: bool,
        /// Who stopped it, and why.
        detail: String,
    },
    /// Only a founder of the swarm may do it. 403.
    #[error("{0}")]
    FoundersOnly(String),
    /// Only the Master Orchestrator can do it. 409.
    #[error("{0}")]
    OrchestratorOnly(String),
    /// A tool of the node or of a plugin. 409.
    #[error("{0}")]
    FixedTool(String),
    /// The request is well-formed JSON but not what the call takes. 422.
    #[error("{detail}")]
    Invalid {
        /// What is wrong.
        detail: String,
        /// Each schema violation, where a schema was checked.
        violations: Vec<Violation>,
    },
    /// The body or query cannot be read. 400.
    #[error("{0}")]
    Malformed(String),
    /// The caller did not show a valid token. 401.
    #[error("{0}")]
    Unauthorized(String),
    /// The act is not allowed: a grant, an allow-list, the ethics gate. 403.
    #[error("{0}")]
    Forbidden(String),
    /// The thing exists in a state that rules the act out. 409.
    #[error("{0}")]
    Conflict(String),
    /// The body is larger than the limit. 413.
    #[error("{0}")]
    TooLarge(String),
    /// The caller asks too much at once. 429.
    #[error("{0}")]
    TooMany(String),
    /// Another service (a tool's server, a model, a peer) failed. 502.
    #[error("{0}")]
    Upstream(String),
    /// The node cannot do this now. 503.
    #[error("{0}")]
    Unavailable(String),
    /// Another service did not answer in time. 504.
    #[error("{0}")]
    Timeout(String),
    /// A fault of the node itself. 500.
    #[error("{0}")]
    Internal(String),
    /// Another error, with a next step that fits better than the one of its code.
    #[error("{error}")]
    Advised {
        /// What went wrong.
        error: Box<ApiError>,
        /// What the user does about it.
        next: String,
    },
}

impl ApiError {
    /// An [`ApiError::Invalid`] without schema violations.
    #[must_use]
    pub fn invalid(detail: impl Into<String>) -> Self {
        Self::Invalid {
            detail: detail.into(),
            violations: Vec::new(),
        }
    }

    /// An [`ApiError::Internal`] for `cause`.
    #[must_use]
    pub fn internal(cause: impl std::fmt::Display) -> Self {
        Self::Internal(cause.to_string())
    }

    /// This error with its own next step.
    #[must_use]
    pub fn with_next(self, next: impl Into<String>) -> Self {
        Self::Advised {
            error: Box::new(self),
            next: next.into(),
        }
    }

    /// The HTTP status.
    #[must_use]
    pub const fn status(&self) -> u16 {
        match self {
            Self::Advised { error, .. } => error.status(),
            Self::Malformed(_) => 400,
            Self::Unauthorized(_) => 401,
            Self::Forbidden(_) | Self::FoundersOnly(_) | Self::Stopped { .. } => 403,
            Self::NotFound { .. } => 404,
            Self::Conflict(_) | Self::OrchestratorOnly(_) | Self::FixedTool(_) => 409,
            Self::TooLarge(_) => 413,
            Self::Invalid { .. } => 422,
            Self::TooMany(_) => 429,
            Self::Internal(_) => 500,
            Self::Upstream(_) => 502,
            Self::Unavailable(_) => 503,
            Self::Timeout(_) => 504,
        }
    }

    /// What exactly went wrong.
    #[must_use]
    pub const fn code(&self) -> Code {
        match self {
            Self::Stopped { twin: true, .. } => Code::TwinStopped,
            Self::Stopped { .. } => Code::SwarmStopped,
            Self::FoundersOnly(_) => Code::FoundersOnly,
            Self::OrchestratorOnly(_) => Code::OrchestratorOnly,
            Self::FixedTool(_) => Code::FixedTool,
            Self::Advised { error, .. } => error.code(),
            _ => Code::of_status(self.status()),
        }
    }

    /// A short stable name of the status, the tail of the problem's `type`; and the same in words.
    const fn kind(&self) -> (&'static str, &'static str) {
        match self.status() {
            400 => ("malformed", "The request cannot be read"),
            401 => ("unauthorized", "A valid token is needed"),
            403 => ("forbidden", "Not allowed"),
            404 => ("not-found", "Not found"),
            409 => ("conflict", "Conflict with the current state"),
            413 => ("too-large", "The body is too large"),
            422 => ("invalid", "The request is not valid"),
            429 => ("too-many", "Too many requests"),
            502 => ("upstream", "A service the node called failed"),
            503 => ("unavailable", "Not available now"),
            504 => (
                "timeout",
                "A service the node called did not answer in time",
            ),
            _ => ("internal", "The node failed"),
        }
    }

    /// The problem document.
    #[must_use]
    pub fn problem(&self) -> Problem {
        let (kind, title) = self.kind();
        let next = match self {
            Self::Advised { error, next } => {
                let next = next.clone();
                return Problem {
                    next,
                    ..error.problem()
                };
            }
            Self::NotFound { what, .. } => what.words().1.unwrap_or(Code::NotFound.next()),
            _ => self.code().next(),
        };
        Problem {
            kind: format!("urn:pagi:problem:{kind}"),
            title: title.to_owned(),
            status: self.status(),
            code: self.code(),
            missing: match self {
                Self::NotFound { what, .. } => Some(*what),
                _ => None,
            },
            detail: self.to_string(),
            next: next.to_owned(),
            violations: match self {
                Self::Invalid { violations, .. } => violations.clone(),
                _ => Vec::new(),
            },
        }
    }
}

/// Reads a CID that a request names.
///
/// # Errors
/// [`ApiError::Malformed`] where it is none.
pub fn parse_cid(text: &str) -> Result<Cid, ApiError> {
    text.parse().map_err(|_| {
        ApiError::Malformed(format!(
            "`{}` is not a CID (bafy…)",
            text.chars().take(80).collect::<String>()
        ))
    })
}

/// A problem document (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Problem {
    /// `urn:pagi:problem:` and the kind.
    #[serde(rename = "type")]
    pub kind: String,
    /// The kind in words.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What exactly went wrong.
    #[serde(default)]
    pub code: Code,
    /// What there is none of, where `code` is `not-found`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing: Option<Thing>,
    /// What happened this time.
    pub detail: String,
    /// What the user of the command line does about it.
    #[serde(default)]
    pub next: String,
    /// Schema violations, for programs; `detail` says the same in words.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<Violation>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_carries_status_kind_and_violations() {
        let error = ApiError::Invalid {
            detail: "2 parameters are wrong".into(),
            violations: vec![Violation {
                path: "/x".into(),
                message: "is not a number".into(),
            }],
        };
        let json = serde_json::to_value(error.problem()).unwrap();
        assert_eq!(json["type"], "urn:pagi:problem:invalid");
        assert_eq!(json["status"], 422);
        assert_eq!(json["violations"][0]["path"], "/x");
        let missing = ApiError::NotFound {
            what: Thing::Twin,
            id: "x".into(),
        };
        assert_eq!(missing.to_string(), "there is no twin `x`");
        let missing = missing.problem();
        assert_eq!((missing.status, missing.violations.len()), (404, 0));
        assert_eq!(missing.missing, Some(Thing::Twin));
    }

    #[test]
    fn a_code_of_a_newer_node_can_be_read() {
        let known = serde_json::from_str::<Code>("\"twin-stopped\"").unwrap();
        assert_eq!(known, Code::TwinStopped);
        let newer = serde_json::from_str::<Code>("\"out-of-tea\"").unwrap();
        assert_eq!(newer, Code::Other);
    }
}
