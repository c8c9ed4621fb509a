//! The user's standing rules for tool calls.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    path::{Component, Path, PathBuf},
};

use pagi_api::approvals::{Approval, Origin, ToolRule};
use pagi_store::Batch;
use serde_json::{Value, json};
use wildmatch::WildMatch;

use crate::{Mode, PermissionError, Permissions};

/// Name prefix of the documents that store the rules, by id.
const RULES: &str = "tool_rules/";

fn arguments_match(rule: &ToolRule, call: &Approval) -> bool {
    rule.arguments.iter().all(|(name, pattern)| {
        let Some(value) = call.parameters.get(name) else {
            return false;
        };
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        let pattern = WildMatch::new(pattern);
        if name == "path" && !call.effect.paths.is_empty() {
            let mut real = call.effect.paths.iter();
            return real.any(|path| pattern.matches(path))
                || !rule.allowed && pattern.matches(&text);
        }
        // A path with `..` can lead anywhere, so it matches rules that deny and never rules that allow.
        if text.split('/').any(|part| part == "..") {
            return !rule.allowed;
        }
        pattern.matches(&text) || !rule.allowed && pattern.matches(&without_dots(&text))
    })
}

/// A path without `./` and repeated slashes, for tools whose files this node cannot resolve.
fn without_dots(path: &str) -> String {
    let parts = Path::new(path).components();
    let plain: PathBuf = parts.filter(|part| *part != Component::CurDir).collect();
    plain.display().to_string()
}

/// Whether `pattern` matched a tool among `before` and matches none of the tools `now`.
pub(crate) fn is_orphaned(pattern: &str, before: &[String], now: &[String]) -> bool {
    let pattern = WildMatch::new(pattern);
    let matches = |tools: &[String]| tools.iter().any(|tool| pattern.matches(tool));
    matches(before) && !matches(now)
}

/// Gives `rule` its id and adds it to `batch`, in place of one for the same calls.
pub(crate) fn with_rule(batch: Batch, rule: &mut ToolRule) -> Batch {
    let calls = json!([rule.tool, rule.twin_id, rule.origin, rule.arguments]);
    let mut hasher = DefaultHasher::new();
    calls.to_string().hash(&mut hasher);
    if let Some(caller) = &rule.caller {
        caller.to_string().hash(&mut hasher);
    }
    rule.id = format!("{:08x}", hasher.finish() as u32);
    batch.document(format!("{RULES}{}", rule.id), json!(rule))
}

impl Permissions {
    /// Every rule, with the name of its document.
    pub(crate) fn rules(&self) -> Result<Vec<(String, ToolRule)>, PermissionError> {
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

    /// Whether the matching rules allow a call. A rule that denies wins; `None` if none matches.
    ///
    /// # Errors
    /// Store errors.
    pub fn tool_rule(&self, call: &Approval) -> Result<Option<bool>, PermissionError> {
        let is_specific = |rule: &ToolRule| rule.origin.is_some() || rule.caller.is_some();
        let matches = |rule: &ToolRule| {
            WildMatch::new(&rule.tool).matches(&call.tool)
                && rule.twin_id.as_ref().is_none_or(|id| *id == call.twin_id)
                && rule.origin.is_none_or(|only| only == call.origin)
                && (rule.caller.is_none() || rule.caller == call.provenance.caller)
                // A visitor can request any act, so a rule allows it one only if it is meant for visitors.
                && (!rule.allowed || call.origin != Origin::Visitor || is_specific(rule))
                && (rule.fingerprint.is_none() || rule.fingerprint == call.effect.fingerprint)
                && (!rule.allowed || rule.after_outside_text || !call.after_outside_text)
                && arguments_match(rule, call)
        };
        Ok(self
            .rules()?
            .iter()
            .filter(|(_, rule)| matches(rule))
            .map(|(_, rule)| rule.allowed)
            .min())
    }

    /// Whether the mode or a rule lets scheduled goals act without asking.
    #[must_use]
    pub fn schedules_may_act(&self) -> bool {
        let Ok(rules) = self.rules() else {
            return true;
        };
        self.inner.mode == Mode::Auto
            || rules.iter().any(|(_, rule)| {
                rule.allowed && matches!(rule.origin, None | Some(Origin::Schedule))
            })
    }

    /// Stores a rule.
    ///
    /// # Errors
    /// Store errors.
    pub async fn add_rule(&self, mut rule: ToolRule) -> Result<ToolRule, PermissionError> {
        self.store()
            .write(with_rule(Batch::new(), &mut rule))
            .await?;
        Ok(rule)
    }

    /// Removes the rules with this id or tool pattern, and returns them.
    ///
    /// # Errors
    /// Store errors.
    pub async fn forget_rules(&self, which: &str) -> Result<Vec<ToolRule>, PermissionError> {
        self.forget_where(|rule| rule.id == which || rule.tool == which)
            .await
    }

    /// Removes the rules that allowed a tool among `before` and match none of the tools `now`, so that a later tool
    /// of the same name starts without them.
    ///
    /// # Errors
    /// Store errors.
    pub async fn forget_orphaned_rules(
        &self,
        before: &[String],
        now: &[String],
    ) -> Result<Vec<ToolRule>, PermissionError> {
        self.forget_where(|rule| rule.allowed && is_orphaned(&rule.tool, before, now))
            .await
    }

    async fn forget_where(
        &self,
        is_gone: impl Fn(&ToolRule) -> bool,
    ) -> Result<Vec<ToolRule>, PermissionError> {
        let rules = self.rules()?.into_iter();
        let (names, rules): (Vec<_>, _) = rules.filter(|(_, rule)| is_gone(rule)).unzip();
        self.store()
            .write(names.into_iter().fold(Batch::new(), Batch::document_gone))
            .await?;
        Ok(rules)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_cannot_climb_out_of_a_pattern() {
        for (path, allows, blocks) in [
            ("drafts/a", true, true),
            ("other/a", false, false),
            ("drafts/../a", false, true),
            ("./drafts/a", false, true),
            (".//drafts/./a", false, true),
        ] {
            let matches = |allowed| {
                let rule = ToolRule {
                    allowed,
                    arguments: [("path".into(), "drafts/*".into())].into(),
                    ..ToolRule::default()
                };
                let call = Approval {
                    parameters: json!({"path": path}),
                    ..Approval::default()
                };
                arguments_match(&rule, &call)
            };
            assert_eq!((matches(true), matches(false)), (allows, blocks), "{path}");
        }
    }
}
