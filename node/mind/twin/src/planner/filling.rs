//! How the parameters of a tool are filled from a goal.

use std::collections::{BTreeMap, BTreeSet};

use pagi_playbook::{CaseStep, Fill};
use serde_json::{Map, Value, json};

use super::{
    RECALL, REMEMBER, ToolInfo, orders,
    slots::{LEAD_IN, POLITE, Slots, word_for},
};
use crate::lexical::terms;

/// Parameters that take somebody's or something's name.
const NAMING: [&str; 6] = ["name", "person", "recipient", "whom", "user", "guest"];

/// Nothing in the goal fills a parameter or slot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("nothing in the goal fills `{name}`")]
pub struct NoSource {
    /// The parameter or slot.
    pub name: String,
}

/// Chooses where each parameter of `schema` is filled from.
///
/// Required parameters must have a source; optional ones get one only where the fit is certain (an
/// enum word, a URL for a URL).
///
/// # Errors
/// [`NoSource`] names the required parameter that has none.
pub fn choose(
    tool: &ToolInfo,
    slots: &Slots,
    goal: &str,
) -> Result<BTreeMap<String, Fill>, NoSource> {
    let (chosen, lacks) = sources(tool, slots, goal);
    lacks.map_or(Ok(chosen), Err)
}

/// The source of each parameter that the goal can fill, and the first required parameter that has no source.
fn sources(
    tool: &ToolInfo,
    slots: &Slots,
    goal: &str,
) -> (BTreeMap<String, Fill>, Option<NoSource>) {
    // "Greet Ada": the words after the tool's own verb are its argument.
    let verb = |text: &str| terms(text).into_iter().next();
    let order = POLITE.replace(goal, "");
    let ordered = verb(&tool.name).is_some()
        && verb(&tool.name) == verb(order.split_whitespace().next().unwrap_or_default());
    let (mut chosen, mut lacks) = (BTreeMap::new(), None);
    let properties = tool.parameters.get("properties").and_then(Value::as_object);
    for (name, property) in properties.into_iter().flatten() {
        let is_required = is_required(tool, name);
        let is_needed = is_required && !is_own_did(tool, name);
        if let Some(mut fill) = source_for(name, property, slots, goal, is_needed, ordered) {
            // Remember the whole text, not just an incidental quote or the words after the first one.
            let part = fill == Fill::Slot("quoted".to_owned()) && slots.quotes_in_passing()
                || fill == Fill::Slot("after".to_owned()) && orders::note(goal).is_some()
                || fill == Fill::Slot("rest".to_owned());
            if tool.name == REMEMBER && part && slots.has("text") {
                fill = Fill::Slot("text".to_owned());
            }
            // A question names its subject before a "that".
            if tool.name == RECALL && fill == Fill::Slot("after".to_owned()) && !goal.contains(": ")
            {
                fill = Fill::Slot("text".to_owned());
            }
            chosen.insert(name.clone(), fill);
        } else if is_needed && !is_twin_id(name) {
            lacks.get_or_insert(NoSource { name: name.clone() });
        }
    }
    (chosen, lacks)
}

/// Counts the mismatches between a goal and `tool`: each address, document or signature in the goal that the tool
/// has no parameter for, plus one if the tool needs such a value and the goal lacks it.
pub(crate) fn misfits(tool: &ToolInfo, slots: &Slots, goal: &str) -> usize {
    let (chosen, lacks) = sources(tool, slots, goal);
    let is_unused = |slot: &&str| {
        slots.has(slot)
            && !chosen
                .values()
                .any(|fill| *fill == Fill::Slot((*slot).to_owned()))
    };
    // Expressions and numbers do not count as missing: they may be written in words.
    let is_literal = |lacks: &NoSource| {
        ["did", "signature", "url"]
            .iter()
            .any(|end| lacks.name.ends_with(end))
    };
    ["did", "json", "code"]
        .into_iter()
        .filter(is_unused)
        .count()
        + usize::from(lacks.is_some_and(|lacks| is_literal(&lacks)))
}

pub(super) fn is_required(tool: &ToolInfo, name: &str) -> bool {
    let required = tool.parameters.get("required").and_then(Value::as_array);
    required.is_some_and(|names| names.iter().any(|one| one == name))
}

/// Slots whose value is exactly what a parameter of that kind takes, not a guess.
const EXACT: [&str; 9] = [
    "expression",
    "json",
    "url",
    "email",
    "did",
    "cid",
    "path",
    "code",
    "place",
];
/// Slots that hold free text, for parameters that need a text.
pub(super) const TEXTS: [&str; 2] = ["quoted", "after"];

/// The parts of a call that a goal states unambiguously.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Told {
    /// The parameters that the goal states.
    pub parameters: Map<String, Value>,
    /// The same parameters, with placeholders for values that mean nothing to a model, as in [`in_words`].
    pub shown: Map<String, Value>,
    /// The slots they came from.
    pub slots: BTreeSet<String>,
    /// Whether the goal states every needed parameter.
    pub is_all: bool,
}

/// Whether a trailing text continues with another request: "… that I am ill, and one to Ada".
fn goes_on(text: &Value) -> bool {
    let text = text.as_str().unwrap_or_default();
    text.contains(" and ") || text.contains(" then ")
}

/// The parameters of `tool` that `goal` states unambiguously. A model has to find the rest.
#[must_use]
pub fn told(tool: &ToolInfo, slots: &Slots, goal: &str) -> Told {
    let (chosen, _) = sources(tool, slots, goal);
    let texts = chosen.values().filter(|fill| match fill {
        Fill::Const(_) => false,
        Fill::Slot(slot) => TEXTS.contains(&slot.as_str()),
    });
    let is_one = texts.count() == 1;
    let mut told = Told::default();
    for (name, fill) in chosen {
        let value = match &fill {
            Fill::Const(value) => Some(value),
            Fill::Slot(slot) => {
                let exact = EXACT.contains(&slot.as_str())
                    || slot == "name" && name.ends_with("did")
                    || is_one && tool.name != REMEMBER && TEXTS.contains(&slot.as_str());
                let value = slots.first(slot).filter(|_| exact);
                value.filter(|value| slot != "after" || goal.contains(": ") || !goes_on(value))
            }
        };
        if let Some(value) = value {
            let mut shown = value.clone();
            if let Fill::Slot(slot) = &fill {
                shown = word_for(slot).map_or(shown, |word| json!(word));
                told.slots.insert(slot.clone());
            }
            told.shown.insert(name.clone(), shown);
            told.parameters.insert(name, value.clone());
        }
    }
    let properties = told_by_user(tool);
    let mut left = properties.iter();
    // Optional parameters can be left out: a user who wants a non-default value says so.
    let needed = |name: &String, property: &Value| {
        let is_text = property.get("type").is_some_and(|kind| kind == "string");
        let is_open = property.get("enum").is_none() && property.get("default").is_none();
        is_required(tool, name) || is_text && is_open
    };
    told.is_all =
        left.all(|(name, property)| told.parameters.contains_key(name) || !needed(name, property));
    told
}

/// The parameters that a goal may supply, with their schemas. The node fills in the twin's own identity.
#[must_use]
pub fn told_by_user(tool: &ToolInfo) -> Map<String, Value> {
    let properties = tool.parameters.get("properties").and_then(Value::as_object);
    let mut told = properties.cloned().unwrap_or_default();
    told.retain(|name, _| !is_twin_id(name) && !is_own_did(tool, name));
    told
}

fn is_twin_id(name: &str) -> bool {
    name == "twin_id" || name.ends_with("_twin_id")
}

/// Whether a parameter takes the DID of the calling twin, which the goal need not state.
fn is_own_did(tool: &ToolInfo, parameter: &str) -> bool {
    tool.name == "didcomm_get_inbox" && parameter == "did"
}

/// Adds the `did` of the twin that calls `tool` to `parameters`, where the tool needs it and they lack it.
pub fn with_own_did(tool: &ToolInfo, parameters: &mut Value, did: &str) {
    let needed = tool.parameters.get("required").and_then(Value::as_array);
    if let Some(parameters) = parameters.as_object_mut()
        && needed.is_some_and(|needed| needed.iter().any(|name| name == "did"))
        && is_own_did(tool, "did")
    {
        parameters.entry("did").or_insert_with(|| json!(did));
    }
}

fn source_for(
    name: &str,
    property: &Value,
    slots: &Slots,
    goal: &str,
    required: bool,
    ordered: bool,
) -> Option<Fill> {
    let lower = name.to_lowercase();
    let kind = property
        .get("type")
        .and_then(Value::as_str)
        .unwrap_or("string");
    if let Some(constant) = property.get("const") {
        return Some(Fill::Const(constant.clone()));
    }
    if let Some(options) = property.get("enum").and_then(Value::as_array) {
        let goal = goal.to_lowercase();
        return options
            .iter()
            .find(|option| {
                option
                    .as_str()
                    .is_some_and(|word| goal.contains(&word.to_lowercase()))
            })
            .or_else(|| property.get("default").filter(|_| required))
            .map(|option| Fill::Const(option.clone()));
    }
    let slot = |slot: &str| slots.has(slot).then(|| Fill::Slot(slot.to_owned()));
    let named = |words: &[&str]| words.iter().any(|word| lower.contains(word));
    let format = property.get("format").and_then(Value::as_str).unwrap_or("");
    let exact = if named(&["expression", "formula"]) {
        slot("expression")
    } else if format == "uri" || named(&["url", "uri", "link"]) {
        slot("url")
    } else if format == "email" || named(&["email"]) {
        slot("email")
    } else if lower == "did" || lower.ends_with("_did") {
        slot("did").or_else(|| slot("name").filter(|_| required))
    } else if lower == "cid" || lower.ends_with("_cid") {
        slot("cid")
    } else if lower == "place" {
        slot("place")
    } else if named(&["signature", "hash"]) {
        slot("code")
    } else if named(&["path", "file"]) {
        slot("path").or_else(|| slot("quoted"))
    } else {
        None
    };
    if exact.is_some() {
        return exact;
    }
    let typed_only = named(&[
        "expression",
        "formula",
        "url",
        "uri",
        "email",
        "did",
        "cid",
        "signature",
    ]);
    if let Some(default) = property.get("default").filter(|_| required) {
        return Some(Fill::Const(default.clone()));
    }
    if !required || typed_only {
        return None;
    }
    match kind {
        _ if property.get("type").is_none() && slots.has("json") => slot("json"),
        "number" | "integer" => slot("number"),
        "string" if NAMING.iter().any(|word| lower.contains(word)) => slot("quoted")
            .or_else(|| slot("name"))
            .or_else(|| slot(if ordered { "rest" } else { "text" })),
        "string" => slot("quoted")
            .or_else(|| slot("after"))
            .or_else(|| {
                (ordered && !LEAD_IN.is_match(goal))
                    .then(|| slot("rest"))
                    .flatten()
            })
            .or_else(|| slot("text"))
            .or_else(|| slot("goal")),
        "object" if lower == "task" => slot("goal"),
        "object" => slot("json"),
        _ => None,
    }
}

/// The parameters of `step` for a goal.
///
/// # Errors
/// [`NoSource`] names the slot this goal does not have.
pub fn fill(step: &CaseStep, slots: &Slots) -> Result<Value, NoSource> {
    let mut parameters = Map::new();
    for (name, fill) in &step.parameters {
        let value = match fill {
            Fill::Const(value) => value.clone(),
            Fill::Slot(slot) => slots
                .first(slot)
                .cloned()
                .ok_or_else(|| NoSource { name: slot.clone() })?,
        };
        parameters.insert(name.clone(), value);
    }
    Ok(Value::Object(parameters))
}

/// A call with its parameters traced back to the goal's slots, so that it can be repeated for another
/// goal and shared without the values. `None` where a value comes from neither the goal nor a closed
/// set (an enum, a boolean, a default): it may be private, or made up.
#[must_use]
pub fn abstracted(tool: &ToolInfo, parameters: &Value, slots: &Slots) -> Option<CaseStep> {
    let mut filled = BTreeMap::new();
    for (name, value) in parameters.as_object()? {
        let property = tool
            .parameters
            .get("properties")
            .and_then(|all| all.get(name))?;
        let closed = value.is_boolean()
            || property.get("default") == Some(value)
            || property
                .get("enum")
                .and_then(Value::as_array)
                .is_some_and(|options| options.contains(value));
        let fill = if closed {
            Fill::Const(value.clone())
        } else {
            let mut all = slots.all();
            let is_it =
                |values: &Vec<Value>| values.first().is_some_and(|first| same(first, value));
            let (slot, _) = all.find(|(slot, values)| *slot != "goal" && is_it(values))?;
            Fill::Slot(slot.to_owned())
        };
        filled.insert(name.clone(), fill);
    }
    Some(CaseStep {
        tool: tool.name.clone(),
        parameters: filled,
    })
}

/// Whether two values are equal, ignoring whitespace.
fn same(slot: &Value, value: &Value) -> bool {
    let bare = |text: &str| {
        text.chars()
            .filter(|c| !c.is_whitespace())
            .collect::<String>()
    };
    match (slot, value) {
        (Value::String(a), Value::String(b)) => bare(a) == bare(b),
        (Value::Number(a), Value::Number(b)) => a.as_f64() == b.as_f64(),
        (a, b) => a == b,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_parameters_need_a_source_and_optional_ones_a_certain_one() {
        let schema = json!({"type": "object", "required": ["expression"],
            "properties": {"expression": {"type": "string"}, "digits": {"type": "integer"}}});
        let tool = ToolInfo {
            name: "calculator".into(),
            description: String::new(),
            parameters: schema,
            read_only: true,
            examples: Default::default(),
        };
        let goal = "calculate 2 + 2";
        let chosen = choose(&tool, &Slots::parse(goal), goal).unwrap();
        assert_eq!(chosen.len(), 1);
        let goal = "calculate the meaning of life";
        assert_eq!(
            choose(&tool, &Slots::parse(goal), goal),
            Err(NoSource {
                name: "expression".into()
            })
        );
        let step = CaseStep {
            tool: "calculator".into(),
            parameters: chosen,
        };
        assert_eq!(
            fill(&step, &Slots::parse("what is 3*3")).unwrap(),
            json!({"expression": "3*3"})
        );
        assert_eq!(
            fill(&step, &Slots::parse("hello")),
            Err(NoSource {
                name: "expression".into()
            })
        );
    }

    #[test]
    fn a_note_is_kept_whole_and_not_only_what_it_quotes() {
        let tool = ToolInfo {
            name: REMEMBER.into(),
            description: "Keeps a text".into(),
            parameters: json!({"type": "object", "required": ["content"],
                "properties": {"content": {"type": "string"}}}),
            read_only: false,
            examples: Default::default(),
        };
        for (goal, kept) in [
            (
                "Remember that Ada said \"I will be late\" on Monday",
                "Ada said \"I will be late\" on Monday",
            ),
            (
                "Remember \"do not save the whales\"",
                "do not save the whales",
            ),
        ] {
            let slots = Slots::parse(goal);
            let step = CaseStep {
                tool: tool.name.clone(),
                parameters: choose(&tool, &slots, goal).unwrap(),
            };
            assert_eq!(fill(&step, &slots).unwrap(), json!({"content": kept}));
        }
    }

    #[test]
    fn a_twin_fills_in_its_own_did() {
        let tool = ToolInfo {
            name: "didcomm_get_inbox".into(),
            description: "Gets the messages of a twin".into(),
            parameters: json!({"type": "object", "required": ["did"],
                "properties": {"did": {"type": "string", "description": "the twin's own DID"}}}),
            read_only: true,
            examples: Default::default(),
        };
        let goal = "Show my inbox";
        let step = CaseStep {
            tool: tool.name.clone(),
            parameters: choose(&tool, &Slots::parse(goal), goal).unwrap(),
        };
        let mut parameters = fill(&step, &Slots::parse(goal)).unwrap();
        assert_eq!(parameters, json!({}), "a lesson would hold it");
        with_own_did(&tool, &mut parameters, "did:key:me");
        assert_eq!(parameters, json!({"did": "did:key:me"}));
        let mut of_another = json!({"did": "did:key:other"});
        with_own_did(&tool, &mut of_another, "did:key:me");
        assert_eq!(of_another, json!({"did": "did:key:other"}));
    }

    #[test]
    fn a_name_is_what_looks_like_one_or_follows_the_verb() {
        let tool = ToolInfo {
            name: "greet".into(),
            description: "Greets a person by name".into(),
            parameters: json!({"type": "object", "required": ["name"],
                "properties": {"name": {"type": "string"}}}),
            read_only: false,
            examples: Default::default(),
        };
        for (goal, name) in [
            ("Greet Ada", "Ada"),
            ("please greet Ada Lovelace warmly", "Ada Lovelace"),
            ("greet ada", "ada"),
            ("Greet \"the whole crew\"", "the whole crew"),
            ("Could you greet Zoë?", "Zoë"),
        ] {
            let slots = Slots::parse(goal);
            let parameters = choose(&tool, &slots, goal).unwrap();
            let step = CaseStep {
                tool: "greet".into(),
                parameters,
            };
            assert_eq!(
                fill(&step, &slots).unwrap(),
                json!({"name": name}),
                "{goal}"
            );
        }
    }
}
