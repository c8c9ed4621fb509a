//! Goals that order an action if a reading passes a limit: "Check the disk and send an alert if above 80 %". Pure.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::{
    ToolInfo,
    answer::Call,
    condition::{Condition, relevant},
    filling::{is_required, told, told_by_user},
    is_question,
    ordered::{Says, is_hedged, says},
    slots::{Slots, pattern},
};

static FORMS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    [
r"(?i)^(?:(?P<lead>.+?)(?:,?\s+and|[.,;])\s+)?if\s+(?P<when>.+?\d[^,\s]*(?:\s+(?:%|percent|[kmgt]i?b|degrees|full|free))*),?\s+(?:then\s+)?(?P<act>\pL+\s.+)$",
r"(?i)^(?:(?P<lead>.+?)(?:,?\s+and|[.,;])\s+)?(?P<act>.+?),?\s+if\s+(?P<when>.+)$",
].map(pattern)
});
/// Matches words that join a second condition or a second order.
static MORE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)\b(?:and|or|but|unless|else|otherwise|for|while)\b|[.;]\s"));
/// Names of parameters that can carry the finding as a message.
const MESSAGES: [&str; 6] = ["message", "text", "body", "content", "reason", "title"];

/// The condition of a goal that reports only if it is met: "Check the disk and tell me if it is above 80 %".
#[must_use]
pub fn reports_only_if(goal: &str) -> Option<Condition> {
    let found = FORMS.iter().find_map(|form| form.captures(goal.trim()))?;
    let [lead, when, act] =
        ["lead", "when", "act"].map(|name| found.name(name).map_or("", |part| part.as_str()));
    let only_looks = lead.is_empty()
        || ["check", "monitor", "watch", "look"]
            .iter()
            .any(|verb| lead.to_lowercase().starts_with(verb));
    Condition::parse(when).filter(|_| {
        only_looks
            && !is_hedged(goal)
            && Condition::count(goal) == 1
            && ![lead, when, act].iter().any(|part| MORE.is_match(part))
    })
}

/// An action that depends on one limit.
#[derive(Debug)]
pub struct Conditional<'a> {
    /// The goal that takes the reading.
    pub check: String,
    /// The tool that acts.
    pub tool: &'a ToolInfo,
    act: String,
    condition: Condition,
}

impl<'a> Conditional<'a> {
    /// `None` unless `goal` plainly orders one of `tools` under one limit.
    #[must_use]
    pub fn parse(goal: &str, tools: &'a [ToolInfo]) -> Option<Self> {
        let found = FORMS.iter().find_map(|form| form.captures(goal.trim()))?;
        let [lead, when, act] =
            ["lead", "when", "act"].map(|name| found.name(name).map_or("", |part| part.as_str()));
        let is_plain = !is_question(goal)
            && !is_hedged(goal)
            && Condition::count(goal) == 1
            && ![lead, when, act].iter().any(|part| MORE.is_match(part));
        let mut ordered = tools
            .iter()
            .filter(|tool| !tool.read_only && says(act, &tool.name) == Says::Ordered);
        let tool = ordered
            .next()
            .filter(|_| is_plain && ordered.next().is_none())?;
        Some(Self {
            check: format!("{lead} {when}").trim().to_owned(),
            tool,
            act: act.to_owned(),
            condition: Condition::parse(when)?,
        })
    }

    /// Whether a reading passes the limit; `None` if `calls` returned no relevant figure.
    #[must_use]
    pub fn holds(&self, calls: &[Call]) -> Option<bool> {
        let results = calls
            .iter()
            .filter(|call| call.answers)
            .filter_map(|call| call.result.as_ref().ok());
        results
            .flat_map(|result| relevant(result, &self.condition, &self.check))
            .map(|figure| self.condition.holds(figure.value))
            .max()
    }

    /// The action's parameters. If the goal gives no message, `finding` is used as the message.
    #[must_use]
    pub fn parameters(&self, finding: &str) -> Value {
        let mut parameters = told(self.tool, &Slots::parse(&self.act), &self.act).parameters;
        let known = told_by_user(self.tool);
        for (at, name) in MESSAGES
            .into_iter()
            .filter(|name| known.contains_key(*name))
            .enumerate()
        {
            if at == 0 || is_required(self.tool, name) {
                parameters.entry(name).or_insert_with(|| finding.into());
            }
        }
        parameters.into()
    }
}
