//! The decision whether a call may be made, is denied, or needs approval. Pure.

use pagi_api::approvals::Approval;
use serde_json::Value;

/// What happens to calls that change something, if no rule covers the tool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// The user is asked, unless the goal orders the call itself.
    #[default]
    Ask,
    /// They are refused.
    ReadOnly,
    /// They are made.
    Auto,
}

/// The facts that decide whether a call needs approval.
#[derive(Clone, Debug)]
pub struct CallFacts {
    /// The tool's registered name, even if it was called by an alias.
    pub tool: String,
    /// What it does.
    pub risk: Risk,
    /// What the user is shown.
    pub effect: pagi_api::approvals::Effect,
    /// Its result may hold text that others wrote.
    pub returns_outside_text: bool,
}

/// What a call does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Risk {
    /// Reads on this machine.
    Reads,
    /// Reads from a service that the user set up.
    Queries,
    /// Reads from any address, which can carry data out.
    Browses,
    /// Changes the twin's own memory.
    Remembers,
    /// Writes, sends or changes something.
    Acts,
    /// Says something in public, which cannot be taken back.
    Publishes,
    /// Runs a script.
    RunsCode,
}

/// The properties of a call that decide whether it is permitted.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// What the call does.
    pub risk: Risk,
    /// The goal holds all its arguments.
    pub is_named: bool,
    /// The goal also orders this tool.
    pub is_ordered: bool,
    /// The model has read text that others wrote.
    pub after_outside_text: bool,
}

/// Whether a call may be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// It may be made now.
    Granted,
    /// A rule of the user forbids it.
    Never,
    /// The node's mode forbids it.
    ReadOnly,
    /// It needs the user's approval.
    Ask,
}

impl Permission {
    /// Why a call of `tool` is denied, for the user; `None` unless it is denied.
    #[must_use]
    pub fn denial(self, tool: &str) -> Option<String> {
        match self {
            Self::Granted | Self::Ask => None,
            Self::Never => Some(format!(
                "you said that `{tool}` is never to be called; `pagi approvals forget {tool}` takes that back"
            )),
            Self::ReadOnly => Some(format!(
                "`{tool}` may change things, and on this node nothing does (`tools.mode` is \"read-only\")"
            )),
        }
    }
}

/// Decides on a call. `rule` is what the matching rules say.
pub(crate) fn permission(mode: Mode, rule: Option<bool>, wanted: Wanted) -> Permission {
    let is_clean = !wanted.after_outside_text;
    let is_auto = mode == Mode::Auto && is_clean;
    let is_free = match wanted.risk {
        _ if rule == Some(false) => return Permission::Never,
        Risk::Acts | Risk::Publishes | Risk::RunsCode if mode == Mode::ReadOnly => {
            return Permission::ReadOnly;
        }
        Risk::Reads => true,
        Risk::Queries | Risk::Remembers => is_clean || wanted.is_named,
        Risk::Browses => is_auto || wanted.is_named,
        Risk::Acts => is_auto || wanted.is_ordered,
        Risk::Publishes | Risk::RunsCode => false,
    };
    if is_free || rule == Some(true) {
        Permission::Granted
    } else {
        Permission::Ask
    }
}

/// A call as the user would be shown it, and what it does. An unknown tool has no `facts` and counts as one that acts.
#[must_use]
pub fn draft(
    twin_id: &str,
    tool: &str,
    parameters: &Value,
    facts: Option<CallFacts>,
) -> (Approval, Wanted) {
    let mut call = Approval {
        twin_id: twin_id.to_owned(),
        tool: tool.to_owned(),
        parameters: parameters.clone(),
        ..Approval::default()
    };
    let mut risk = Risk::Acts;
    if let Some(facts) = facts {
        (call.tool, call.effect, risk) = (facts.tool, facts.effect, facts.risk);
    }
    let wanted = Wanted {
        risk,
        is_named: false,
        is_ordered: false,
        after_outside_text: false,
    };
    (call, wanted)
}

#[cfg(test)]
mod tests {
    use super::{Permission::*, Risk::*, *};

    #[test]
    fn who_says_nothing_is_asked_and_never_is_never() {
        for (mode, rule, risk, is_ordered, after_outside_text, expected) in [
            (Mode::Ask, None, Acts, false, false, Ask),
            (Mode::Ask, None, Acts, true, true, Granted),
            (Mode::Ask, Some(true), Acts, false, false, Granted),
            (Mode::Ask, Some(false), Acts, true, false, Never),
            (Mode::Ask, None, Browses, false, false, Ask),
            (Mode::Auto, None, Acts, false, false, Granted),
            (Mode::Auto, None, Acts, false, true, Ask),
            (Mode::Auto, None, Queries, false, true, Ask),
            (Mode::Auto, None, RunsCode, true, false, Ask),
            (Mode::Auto, None, Risk::Publishes, true, false, Ask),
            (Mode::Auto, Some(false), Acts, false, false, Never),
            (Mode::ReadOnly, Some(true), Acts, true, false, ReadOnly),
            (Mode::ReadOnly, None, Reads, false, true, Granted),
            (Mode::ReadOnly, None, Remembers, false, false, Granted),
        ] {
            let wanted = Wanted {
                risk,
                is_named: is_ordered,
                is_ordered,
                after_outside_text,
            };
            assert_eq!(
                permission(mode, rule, wanted),
                expected,
                "{mode:?} {wanted:?}"
            );
        }
    }
}
