//! Which tools fit the words of a goal.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    COVERAGE, Knowledge, KnownCase, SUGGEST, ToolInfo, VERBS,
    coverage::{self, widened},
    first_word, is_question, of_memory, similarity,
    slots::{Slots, without_literals},
    tool_words, words_of_tool,
};
use crate::lexical::{Bm25, term_set, terms};

pub(super) fn rank_for<'a>(
    goal: &str,
    query: &BTreeSet<String>,
    slots: &Slots,
    knowledge: &Knowledge<'a>,
    vocabulary: &BTreeSet<String>,
) -> Vec<(&'a ToolInfo, f64)> {
    let verbs = terms(goal);
    let order = verbs.first().filter(|_| !is_question(goal));
    rank(order, query, slots, knowledge, vocabulary)
}

/// The matching tools, best first, taking learned words and track record into account. `order` is the goal's first
/// term, unless the goal is a question.
pub(super) fn rank<'a>(
    order: Option<&String>,
    query: &BTreeSet<String>,
    slots: &Slots,
    knowledge: &Knowledge<'a>,
    vocabulary: &BTreeSet<String>,
) -> Vec<(&'a ToolInfo, f64)> {
    let learned: Vec<String> = knowledge
        .tools
        .iter()
        .map(|tool| {
            lessons(&tool.name, query, knowledge.cases, vocabulary)
                .map(|known| known.case.terms.join(" "))
                .collect::<Vec<_>>()
                .join(" ")
        })
        .collect();
    let parameters: Vec<String> = knowledge
        .tools
        .iter()
        .map(|tool| parameter_words(&tool.parameters))
        .collect();
    let index = Bm25::new(knowledge.tools.iter().enumerate().map(|(at, tool)| {
        [
            (tool.name.as_str(), 2.0),
            (tool.description.as_str(), 1.0),
            (parameters[at].as_str(), 0.5),
            (learned[at].as_str(), 1.0),
        ]
    }));
    // "List my followers" spells a tool's name, though "follow" alone would name no thing.
    let spells_a_name = knowledge.tools.iter().any(|tool| {
        let name = terms(&tool.name);
        name.len() > 1 && name.iter().all(|term| query.contains(term))
    });
    let verbs = term_set(VERBS);
    let mut ranked: Vec<(&ToolInfo, f64)> = knowledge
        .tools
        .iter()
        .enumerate()
        .filter_map(|(at, tool)| {
            let mut score = index.score(at, query);
            let mut coverage = index.coverage(at, query);
            // A complete expression, URL or the like in the goal favours a tool that takes one.
            if takes_a_slot_of(tool, slots) {
                score += 2.0;
                coverage += COVERAGE;
            }
            // So does an order that begins with the tool's own verb.
            if order == Some(&first_word(&tool.name)) {
                score += 2.0;
                coverage += COVERAGE;
            }
            // "List the files" is not for a tool that lists something else.
            let own: BTreeSet<String> = [words_of_tool(tool), terms(&learned[at])]
                .concat()
                .into_iter()
                .collect();
            let own = widened(&own);
            let names_another =
                spells_a_name && query.intersection(&own).all(|term| verbs.contains(term));
            if !takes_text(tool) && (names_another || only_a_verb(query, &own)) {
                return None;
            }
            let (helpful, harmful) = (knowledge.tool_tally)(&tool.name);
            if harmful > helpful + 2 {
                score *= 0.5;
            }
            (coverage >= COVERAGE && score > 0.0).then_some((tool, score))
        })
        .collect();
    ranked.sort_by(|a, b| b.1.total_cmp(&a.1).then_with(|| a.0.name.cmp(&b.0.name)));
    ranked
}

/// The cases whose words count towards ranking `tool` for `query`.
pub(super) fn lessons<'a>(
    tool: &'a str,
    query: &'a BTreeSet<String>,
    cases: &'a [KnownCase],
    vocabulary: &'a BTreeSet<String>,
) -> impl Iterator<Item = &'a KnownCase> {
    cases
        .iter()
        .filter(|known| known.helpful >= known.harmful && !of_memory(&known.case))
        .filter(move |known| known.case.steps.iter().any(|step| step.tool == tool))
        .filter(move |known| similarity(query, &known.case, vocabulary) >= SUGGEST)
}

/// The words of earlier goals like `goal` that `tool` solved, which show how people describe the tool. Things (see
/// [`coverage::is_thing`]) are excluded, because the answer itself must mention them.
#[must_use]
pub fn taught(goal: &str, tool: &str, tools: &[ToolInfo], cases: &[KnownCase]) -> BTreeSet<String> {
    let query = kind(goal, &tool_words(tools));
    let mut vocabulary = tool_words(tools);
    vocabulary.extend(
        cases
            .iter()
            .flat_map(|known| known.case.terms.iter().cloned()),
    );
    lessons(tool, &query, cases, &vocabulary)
        .filter(|known| known.helpful > known.harmful)
        .flat_map(|known| known.case.terms.iter().cloned())
        .filter(|term| !coverage::is_thing(term))
        .collect()
}

/// The words that identify the kind of a goal: all except its literals, and names that no tool mentions.
pub(super) fn kind(goal: &str, tools: &BTreeSet<String>) -> BTreeSet<String> {
    let bare = without_literals(goal);
    let names: BTreeSet<String> = bare
        .split_whitespace()
        .skip(1)
        .map(|word| word.trim_matches(|c: char| !c.is_alphanumeric()))
        .filter(|core| {
            core.starts_with(char::is_uppercase) && !core.chars().all(char::is_uppercase)
        })
        .flat_map(terms)
        .filter(|term| !tools.contains(term) && !coverage::is_thing(term))
        .collect();
    let all = term_set(&bare);
    let kind: BTreeSet<String> = all.difference(&names).cloned().collect();
    if kind.is_empty() { all } else { kind }
}

/// Whether the goal names a subject, but shares only a generic verb with the tool.
pub(super) fn only_a_verb(query: &BTreeSet<String>, own: &BTreeSet<String>) -> bool {
    let verbs: BTreeSet<String> = terms(VERBS).into_iter().collect();
    let mut shared = query.intersection(own);
    let named = |term: &&String| !verbs.contains(*term) && !coverage::is_light(term);
    !shared.any(|term| named(&term)) && query.iter().any(|term| named(&term))
}

/// Whether a tool takes a text of any kind.
pub(super) fn takes_text(tool: &ToolInfo) -> bool {
    let properties = tool.parameters.get("properties").and_then(Value::as_object);
    let required = tool.parameters.get("required").and_then(Value::as_array);
    properties.is_some_and(|properties| {
        properties.iter().any(|(name, property)| {
            required.is_some_and(|required| required.iter().any(|one| one == name))
                && property.get("enum").is_none()
        })
    })
}

pub(super) fn takes_a_slot_of(tool: &ToolInfo, slots: &Slots) -> bool {
    let fits = |slot: &&str| slots.first(slot).is_some() && takes(tool, slot);
    tool.read_only && ["expression", "url"].iter().any(fits)
}

/// Whether a parameter of `tool` has `word` in its name.
pub(super) fn takes(tool: &ToolInfo, word: &str) -> bool {
    let properties = tool.parameters.get("properties").and_then(Value::as_object);
    properties.is_some_and(|properties| properties.keys().any(|name| name.contains(word)))
}

/// The names and descriptions of the parameters in a JSON Schema, as one text.
#[must_use]
pub fn parameter_words(schema: &Value) -> String {
    let Some(properties) = schema.get("properties").and_then(Value::as_object) else {
        return String::new();
    };
    let mut words = String::new();
    for (name, property) in properties {
        words.push_str(name);
        words.push(' ');
        if let Some(text) = property.get("description").and_then(Value::as_str) {
            words.push_str(text);
            words.push(' ');
        }
        for option in property
            .get("enum")
            .and_then(Value::as_array)
            .into_iter()
            .flatten()
        {
            if let Some(option) = option.as_str() {
                words.push_str(option);
                words.push(' ');
            }
        }
    }
    words
}
