//! The user's standing rules for tool calls, and the decision whether a call needs approval.

use pagi_api::approvals::{Approval, ToolRule};
use pagi_store::Batch;
use serde_json::{Value, json};
use wildmatch::WildMatch;

use crate::{Mind, Mode, TwinError, fits::number, ports::Risk};

/// Name prefix of the documents that store the rules, by id.
const RULES: &str = "tool_rules/";

/// The properties of a call that decide whether it is permitted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    pub(crate) risk: Risk,
    /// The goal holds all its arguments.
    pub(crate) is_named: bool,
    /// The goal also orders this tool.
    pub(crate) is_ordered: bool,
    /// The model has read text that others wrote.
    pub(crate) after_outside_text: bool,
}

/// Whether a call may be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Permission {
    Granted,
    Never,
    ReadOnly,
    Ask,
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

fn arguments_match(rule: &ToolRule, parameters: &Value) -> bool {
    rule.arguments.iter().all(|(name, pattern)| {
        let Some(value) = parameters.get(name) else {
            return false;
        };
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        // A path with `..` can lead anywhere, so it matches rules that deny and never rules that allow.
        if text.split('/').any(|part| part == "..") {
            return !rule.allowed;
        }
        WildMatch::new(pattern).matches(&text)
    })
}

/// Gives `rule` its id and adds it to `batch`, in place of one for the same calls.
pub(crate) fn with_rule(batch: Batch, rule: &mut ToolRule) -> Batch {
    let calls = json!([rule.tool, rule.twin_id, rule.origin, rule.arguments]);
    rule.id = format!("{:08x}", number(calls.to_string()) as u32);
    batch.document(format!("{RULES}{}", rule.id), json!(rule))
}

impl Mind {
    /// Every rule, with the name of its document.
    pub(crate) fn rules(&self) -> Result<Vec<(String, ToolRule)>, TwinError> {
        let read = |(name, stored): (String, Value)| {
            let Value::Bool(allowed) = stored else {
                return Some((name, serde_json::from_value(stored).ok()?));
            };
            // Earlier versions stored a flag by twin and tool.
            let (twin_id, tool) = name.strip_prefix(RULES)?.split_once('/')?;
            let rule = ToolRule {
                twin_id: Some(twin_id.into()),
                tool: tool.into(),
                allowed,
                ..ToolRule::default()
            };
            Some((name, rule))
        };
        Ok(self
            .store()
            .documents(RULES)?
            .into_iter()
            .filter_map(read)
            .collect())
    }

    /// Whether the matching rules allow a call. A rule that denies wins.
    pub(crate) fn tool_rule(&self, call: &Approval) -> Result<Option<bool>, TwinError> {
        let matches = |rule: &ToolRule| {
            WildMatch::new(&rule.tool).matches(&call.tool)
                && rule.twin_id.as_ref().is_none_or(|id| *id == call.twin_id)
                && rule.origin.is_none_or(|only| only == call.origin)
                && (rule.fingerprint.is_none() || rule.fingerprint == call.effect.fingerprint)
                && (!rule.allowed || rule.after_outside_text || !call.after_outside_text)
                && arguments_match(rule, &call.parameters)
        };
        Ok(self
            .rules()?
            .iter()
            .filter(|(_, rule)| matches(rule))
            .map(|(_, rule)| rule.allowed)
            .min())
    }

    /// Stores a rule.
    ///
    /// # Errors
    /// Store errors.
    pub async fn add_rule(&self, mut rule: ToolRule) -> Result<ToolRule, TwinError> {
        self.store()
            .write(with_rule(Batch::new(), &mut rule))
            .await?;
        Ok(rule)
    }

    /// Removes the rules with this id or tool pattern, and returns them.
    ///
    /// # Errors
    /// Store errors.
    pub async fn forget_rules(&self, which: &str) -> Result<Vec<ToolRule>, TwinError> {
        let (names, rules): (Vec<_>, _) = self
            .rules()?
            .into_iter()
            .filter(|(_, rule)| rule.id == which || rule.tool == which)
            .unzip();
        self.store()
            .write(names.into_iter().fold(Batch::new(), Batch::document_gone))
            .await?;
        Ok(rules)
    }
}

#[cfg(test)]
mod tests {
    use super::{Permission::*, Risk::*, *};

    #[test]
    fn a_path_cannot_climb_out_of_a_pattern() {
        for (path, allows, blocks) in [
            ("drafts/a", true, true),
            ("other/a", false, false),
            ("drafts/../a", false, true),
        ] {
            let matches = |allowed| {
                let rule = ToolRule {
                    allowed,
                    arguments: [("path".into(), "drafts/*".into())].into(),
                    ..ToolRule::default()
                };
                arguments_match(&rule, &json!({"path": path}))
            };
            assert_eq!((matches(true), matches(false)), (allows, blocks), "{path}");
        }
    }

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
