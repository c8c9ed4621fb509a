//! Whether a goal orders an action or only mentions it. Pure.
//!
//! Without a model, nothing is changed on a guess. A tool that changes something runs only if the goal begins with
//! the tool's verb, names its object, and has no condition or negation.

use std::{collections::BTreeSet, sync::LazyLock};

use regex::Regex;
use serde_json::Value;

use super::{
    is_question,
    parts::{Part, only_asks, parts},
    slots::{pattern, without_literals},
};
use crate::lexical::{split_identifier, terms};

/// How a goal relates to a tool's action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Says {
    /// The goal orders the action.
    Ordered,
    /// The goal orders the action conditionally, or for later.
    OnACondition,
    /// The goal forbids the action.
    Against,
    /// The goal does not order the action.
    NotOrdered,
}

/// Filler words that may precede an order.
static LEAD: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:(?:please|kindly|ok|okay|hey|now|then|also|and|so|just|(?:can|could|would|will)\s+you|i(?:\s+(?:want|need|would\s+like)|['’]d\s+like)\s+you\s+to)[\s,]+)*",
    )
});
/// Verbs that order a tool by its name.
const CALLING: [&str; 5] = ["call", "use", "run", "execute", "invoke"];
static AGAINST: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:never|not|no|none|nobody|nothing|neither|without|avoid|refrain|instead\s+of|stop|cannot)\b|n['’]t\b",
    )
});
static CONDITION: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:if|unless|when|whenever|until|in\s+case|provided|as\s+soon\s+as|once\s+(?:the|this|that|it|you|i|we|he|she|they|my|your|all))\b",
    )
});

/// A time other than now.
static LATER: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:tomorrow|tonight|later|(?:mon|tues|wednes|thurs|fri|satur|sun)days?|hourly|daily|nightly|weekly|(?:in|after|next|every|each)\s+(?:[\w.]+\s+){0,3}\d*(?:sec(?:ond)?|min(?:ute)?|hour|hr|h|day|week|month|year|while|morning|evening)s?|(?:on|next|every|this)\s+(?:\w+day|morning|afternoon|evening|weekend)|at\s+(?:\d{1,2}(?:\s*[ap]m)?|noon|midnight))\b",
    )
});
/// Words that introduce the text to send or to write.
static CONTENT: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)\s(?:saying|that\s+(?:i|we|the|it|my|our|he|she|they))\b"));
/// Words in one part of a goal that may make the following parts conditional.
static GATES: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)\b(?:only|whether)\b"));
static REPLY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)(?:^|[.?!;,]\s+|\s(?:and|then)\s+)(?:please\s+)?(?:answer|(?:reply|respond|write\s+back)\s+to)\s+(?:her|him|them)\b[^?]*$",
    )
});

/// Whether `text` has a negation, or names a later time.
pub(super) fn is_hedged(text: &str) -> bool {
    AGAINST.is_match(text) || LATER.is_match(text)
}

/// Whether `goal` orders, now and under no condition, a reply to a sender: "Read my mail and answer her".
#[must_use]
pub fn orders_reply(goal: &str) -> bool {
    let bare = without_literals(goal);
    REPLY.is_match(&bare) && !is_hedged(&bare) && !CONDITION.is_match(&bare)
}

/// Words that change nothing about an order.
const FILLERS: &str = "a an the this my me to for by with of about please now tool text private";

/// Whether `goal` counts as the user's approval of exactly this call.
///
/// No list knows every way to say "later" or "only if", so every word of the order has to be accounted for.
#[must_use]
pub fn orders_call(goal: &str, tool: &str, parameters: &Value) -> bool {
    let parts = parts(goal);
    let Some(at) = parts.iter().position(|part| {
        says(&part.goal, tool) == Says::Ordered && says_no_more(&part.goal, tool, parameters)
    }) else {
        return false;
    };
    let stands_alone = |part: &Part| {
        let bare = without_literals(&part.goal);
        only_asks(&part.goal)
            && !is_hedged(&bare)
            && !CONDITION.is_match(&bare)
            && !GATES.is_match(&bare)
            && super::condition::Condition::count(&bare) == 0
    };
    parts
        .iter()
        .enumerate()
        .all(|(other, part)| part.undone.is_none() && (other == at || stands_alone(part)))
}

/// Whether `order` contains only the tool's name, its arguments, and a clearly introduced message text.
fn says_no_more(order: &str, tool: &str, parameters: &Value) -> bool {
    let words = |text: &str| -> Vec<String> {
        text.split(|c: char| !c.is_alphanumeric())
            .filter(|word| !word.is_empty())
            .map(str::to_lowercase)
            .collect()
    };
    let mut known = words(&format!(
        "{FILLERS} {} {tool} {}",
        CALLING.join(" "),
        split_identifier(tool).join(" ")
    ));
    let mut names = 0;
    for (name, value) in parameters.as_object().into_iter().flatten() {
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        known.extend(words(name));
        // A longer text may have swallowed a condition, unless it is a name.
        if !text.contains(' ')
            || text
                .split(' ')
                .all(|word| word.starts_with(char::is_uppercase))
        {
            known.extend(words(&text));
        }
        // The goal may name the twin instead of giving its DID.
        names += usize::from(text.starts_with("did:") && !order.contains(&text));
    }
    let bare = without_literals(order.split(": ").next().unwrap_or_default());
    let head = CONTENT.split(&bare).next().unwrap_or_default();
    let content = [
        order.split_once(": ").map_or("", |(_, text)| text),
        CONTENT.splitn(&bare, 2).nth(1).unwrap_or_default(),
    ]
    .join(" ");
    let given = words(&parameters.to_string());
    !LATER.is_match(&bare)
        && words(&content).iter().all(|word| given.contains(word))
        && words(&LEAD.replace(head, ""))
            .iter()
            .filter(|word| !known.contains(word))
            .count()
            <= names
}

/// How `goal` relates to the action of the tool named `tool`.
pub(super) fn says(goal: &str, tool: &str) -> Says {
    let bare = without_literals(goal);
    // After a colon comes the text to send or to write.
    let order = bare.split(':').next().unwrap_or_default();
    let order = LEAD.replace(order, "");
    // The server prefix is not a verb, and one server's tools often differ in a single word.
    let (tool, enough) = match tool.split_once("__") {
        Some((_, own)) if !goal.contains(tool) => (own, usize::MAX),
        _ => (tool, 2),
    };
    let name: BTreeSet<String> = terms(tool).into_iter().collect();
    let said: BTreeSet<String> = terms(&order).into_iter().collect();
    let shared = name.intersection(&said).count();
    if shared < name.len().clamp(1, enough) {
        return Says::NotOrdered;
    }
    let mut words = order.split_whitespace();
    let mut word = || {
        let word = words.next().unwrap_or_default();
        word.trim_matches(|c: char| !c.is_alphanumeric())
    };
    let (first, next) = (word(), word());
    let calls = CALLING.contains(&first.to_lowercase().as_str()) && next == tool;
    let begins = first == tool || calls || is_base_form(first, tool);
    if AGAINST.is_match(next) || !begins && AGAINST.is_match(&order) {
        Says::Against
    } else if !begins || is_question(goal) {
        Says::NotOrdered
    } else if CONDITION.is_match(&order)
        || CONTENT
            .split(&order)
            .next()
            .is_some_and(|head| LATER.is_match(head))
    {
        Says::OnACondition
    } else {
        Says::Ordered
    }
}

/// Whether `word` is the base form of a word in `tool`'s name: "send", but not "sending".
fn is_base_form(word: &str, tool: &str) -> bool {
    let stems = terms(word);
    let parts = tool.split(|c: char| !c.is_alphanumeric());
    let mut parts = parts.flat_map(split_identifier);
    !stems.is_empty() && parts.any(|part| terms(&part) == stems && word.len() <= part.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_act_is_ordered_by_its_verb_and_its_thing() {
        for (goal, tool) in [
            ("Send an alert", "send_alert"),
            ("send an alert: do not enter, if you can", "send_alert"),
            ("Please send an alert to \"nobody\"", "send_alert"),
            ("Could you send Ada an alert?", "sendAlert"),
            ("Greet Ada", "greet"),
            ("And greet Bob once", "greet"),
            ("Send a mail to ada@example.org", "office__send_mail"),
            ("Call send_alert", "send_alert"),
            ("Call Anna", "call"),
            ("Delete the file /tmp/a", "delete_file"),
        ] {
            assert_eq!(says(goal, tool), Says::Ordered, "{goal}");
        }
    }

    #[test]
    fn what_is_only_spoken_of_is_not_done() {
        for (goal, tool, how) in [
            ("Never send an alert", "send_alert", Says::Against),
            ("Don't send any alert", "send_alert", Says::Against),
            ("Send no alert", "send_alert", Says::Against),
            (
                "Check the disk without sending an alert",
                "send_alert",
                Says::Against,
            ),
            ("You must not call send_alert", "send_alert", Says::Against),
            (
                "I would rather you didn’t greet Ada",
                "greet",
                Says::Against,
            ),
            (
                "Send an alert if the disk is above 99 %",
                "send_alert",
                Says::OnACondition,
            ),
            (
                "send an alert once the backup is through",
                "send_alert",
                Says::OnACondition,
            ),
            ("How do I send an alert?", "send_alert", Says::NotOrdered),
            ("What does send_alert do?", "send_alert", Says::NotOrdered),
            ("Who may send an alert here", "send_alert", Says::NotOrdered),
            (
                "Sending an alert takes a minute",
                "send_alert",
                Says::NotOrdered,
            ),
            (
                "Explain when to send an alert",
                "send_alert",
                Says::NotOrdered,
            ),
            ("Send Ada my regards", "send_alert", Says::NotOrdered),
            (
                "Summarise the alert Bob sent",
                "send_alert",
                Says::NotOrdered,
            ),
            ("The file was deleted", "delete_file", Says::NotOrdered),
            ("Which people did you greet?", "greet", Says::NotOrdered),
            ("", "greet", Says::NotOrdered),
        ] {
            assert_eq!(says(goal, tool), how, "{goal}");
        }
    }
}
