//! The embedded default inference: a deterministic planner that needs no model.
//!
//! It ranks tools for a goal by BM25 over names, descriptions, parameters and the cases the swarm
//! has learned, fills parameters from the goal, and, once the tools ran, checks their results
//! against the goal's condition and composes an answer. Everything here is pure.

pub mod answer;
pub mod condition;
mod conditional;
pub mod coverage;
mod draft;
mod explore;
mod expression;
pub mod filling;
mod meant;
mod ordered;
pub mod orders;
pub mod parts;
mod ranking;
pub mod slots;
pub mod words;

use std::collections::BTreeSet;

use pagi_api::goal::{Plan, PlannedStep};
use pagi_playbook::{Case, CaseStep, Fill, State};
use serde_json::Value;

use self::{
    explore::explore,
    filling::{NoSource, choose, fill},
    ordered::{Says, says},
    parts::parts,
    ranking::{kind, rank_for, takes},
    slots::{Slots, without_literals},
};
use crate::lexical::{term_set, terms};

pub use pagi_api::tools::{Example, ToolInfo};

pub use self::{
    conditional::{Conditional, reports_only_if},
    draft::{By, Drafted, Fits, Knowledge, KnownCase},
    meant::{best, look_first},
    ordered::{orders_call, orders_reply},
    ranking::{parameter_words, taught},
};

/// The minimum similarity at which a learned case is followed.
const FOLLOW: f64 = 0.7;
/// The weight of a word that appears in no case and no tool. Such a word is probably irrelevant.
const UNKNOWN_WEIGHT: f64 = 0.6;
/// The minimum similarity at which a case's words count towards ranking its tools.
const SUGGEST: f64 = 0.2;
/// The minimum fraction of the goal's word weight that a tool must cover to be a candidate.
const COVERAGE: f64 = 0.3;
/// Further tools are tried if they reach this fraction of the best score.
const EXPLORE: f64 = 0.5;
/// The tool that searches the twin's memory.
pub(crate) const RECALL: &str = "recall";
/// The tool that stores a text in the twin's memory.
pub(crate) const REMEMBER: &str = "remember";
/// Maximum number of notes recalled when a goal asks for all of them.
const MOST_NOTES: u32 = 50;
/// Verbs that many tools share: one of them in common says little.
const VERBS: &str = "list show find search read write get fetch look check count create make send \
    open close add remove delete update call";

/// Plans every part of `goal`, as one plan.
#[must_use]
pub fn plan_whole(goal: &str, knowledge: &Knowledge<'_>) -> Plan {
    let parts = match knowledge.fits {
        Some(_) => parts::parts_by_meaning(goal),
        None => parts(goal),
    };
    if let [only] = parts.as_slice()
        && only.undone.is_none()
    {
        return plan(&only.goal, knowledge).plan;
    }
    let mut whole = Plan {
        goal: goal.to_owned(),
        steps: Vec::new(),
        case: None,
        condition: None,
        missing: Vec::new(),
    };
    for part in parts {
        if let Some(why) = part.undone {
            whole
                .missing
                .push(format!("\u{201c}{}\u{201d}: {why}", part.goal));
            continue;
        }
        let plan = plan(&part.goal, knowledge).plan;
        for step in plan.steps {
            let same = |other: &PlannedStep| {
                other.tool == step.tool && other.parameters == step.parameters
            };
            if !whole.steps.iter().any(same) {
                whole.steps.push(step);
            }
        }
        whole.missing.extend(plan.missing);
        whole.case = whole.case.or(plan.case);
        whole.condition = whole.condition.or(plan.condition);
    }
    whole
}

/// Plans a `goal` that has a single part.
#[must_use]
pub fn plan(goal: &str, knowledge: &Knowledge<'_>) -> Drafted {
    let mut drafted = Drafted::of(goal);
    let slots = Slots::parse(goal);
    if by_what_is_known(goal, &slots, knowledge, &mut drafted) {
        return drafted;
    }
    if let Some(fits) = knowledge.fits {
        meant::choose_by_meaning(goal, fits, &slots, knowledge, &mut drafted);
        return drafted;
    }
    // Quoted texts, addresses and the like are a goal's data. They do not say what kind of goal it is.
    let query = term_set(&without_literals(goal));
    let vocabulary = vocabulary(knowledge);
    let able = able(goal, &slots, knowledge.tools);
    let said: BTreeSet<String> = knowledge.tools.iter().flat_map(words_of_tool).collect();
    let query = coverage::translated(&query, &said);
    let mut ranked = rank_for(goal, &query, &slots, knowledge, &vocabulary);
    ranked.retain(|(tool, _)| able.contains(tool.name.as_str()));
    explore(goal, ranked, &slots, knowledge, &mut drafted);
    drafted
}

/// Whether `goal` is a statement, not a question or an order.
#[must_use]
pub fn states(goal: &str) -> bool {
    orders::states(goal)
}

/// Whether `goal` is about the user: only notes can answer it.
#[must_use]
pub fn is_personal(goal: &str) -> bool {
    let lower = goal.to_lowercase();
    let mut words = lower.split(|c: char| !c.is_alphabetic());
    words.any(|word| ["i", "my", "me", "mine", "we", "our", "us"].contains(&word))
}

/// Whether `text` has a verb of being or having and neither asks nor orders anything.
#[must_use]
pub fn only_tells(text: &str) -> bool {
    let has_verb = |word: &str| {
        [
            "is", "are", "was", "were", "costs", "cost", "has", "have", "had",
        ]
        .contains(&word)
    };
    let lower = text.to_lowercase();
    !is_question(text)
        && orders::change(text).is_none()
        && orders::note(text).is_none()
        && lower.split_whitespace().skip(1).any(has_verb)
}

/// Whether a goal can be planned from its form or a lesson alone, so that its embedding is not needed.
#[must_use]
pub fn is_known(goal: &str, knowledge: &Knowledge<'_>) -> bool {
    by_what_is_known(goal, &Slots::parse(goal), knowledge, &mut Drafted::of(goal))
}

/// Drafts a plan from the goal's form or a lesson. Returns whether it could.
fn by_what_is_known(
    goal: &str,
    slots: &Slots,
    knowledge: &Knowledge<'_>,
    drafted: &mut Drafted,
) -> bool {
    // A note with a URL is a published post, not a memory.
    if parts::asks_to_forget(goal) && slots.first("url").is_none() {
        drafted.plan.missing.push(CANNOT_FORGET.to_owned());
        return true;
    }
    if parts::is_not_to_be_kept(goal) {
        drafted.plan.missing.push(NOTHING_KEPT.to_owned());
        return true;
    }
    if let Some(step) = handed_over(goal, slots, knowledge.tools)
        && let Ok(parameters) = fill(&step, slots)
    {
        drafted.by = By::Meaning;
        let why = "the goal names the tool and gives it a text".to_owned();
        drafted.push(step, parameters, why, 1.0, true);
        return true;
    }
    if let Some(step) = of_notes(goal, slots, knowledge)
        && let Ok(parameters) = fill(&step, slots)
    {
        let why = "the goal is about what this twin keeps".to_owned();
        drafted.push(step, parameters, why, 1.0, true);
        return true;
    }
    let vocabulary = vocabulary(knowledge);
    let able = able(goal, slots, knowledge.tools);
    // Names are a goal's data: a lesson never contains one.
    let kind = kind(goal, &vocabulary);
    let best = best_case(goal, &kind, knowledge, &vocabulary, slots, &able);
    let Some((known, similarity)) = best else {
        return false;
    };
    drafted.plan.case = Some(known.case.id.clone());
    for step in &known.case.steps {
        let Ok(parameters) = fill(step, slots) else {
            continue;
        };
        let why = format!(
            "learned: {} helped {} of {} times",
            known.case.id,
            known.helpful,
            known.helpful + known.harmful
        );
        drafted.push(step.clone(), parameters, why, similarity, true);
    }
    true
}

/// The call for a goal that is a tool's name and a text, as in `Ask bob "What is 2 + 2?"`. What the text is about
/// does not matter.
fn handed_over(goal: &str, slots: &Slots, tools: &[ToolInfo]) -> Option<CaseStep> {
    let (head, text) = goal.split_at(goal.find([':', '"', '\u{201c}'])?);
    let slot = if text.starts_with(':') {
        "after"
    } else {
        "quoted"
    };
    let given = slots.first(slot)?.as_str()?;
    let (_, behind) = text.split_once(given)?;
    let name = head
        .split_whitespace()
        .collect::<Vec<_>>()
        .join("_")
        .to_lowercase();
    let is_whole =
        name.contains('_') && !behind.contains(|c: char| c.is_alphanumeric() || c == '?');
    let tool = tools.iter().find(|tool| is_whole && tool.name == name)?;
    let [Value::String(needed)] = tool.parameters["required"].as_array()?.as_slice() else {
        return None;
    };
    let mut parameters = choose(tool, slots, head).ok()?;
    let before = parameters.insert(needed.clone(), Fill::Slot(slot.to_owned()));
    // A URL or a path is not free text: it is filled from its own slot.
    let takes_text = tool.parameters["properties"][needed]["type"] == "string"
        && matches!(before, Some(Fill::Slot(slot)) if filling::TEXTS.contains(&slot.as_str()));
    takes_text.then_some(CaseStep {
        tool: name,
        parameters,
    })
}

/// The call for a goal that stores a note or asks for notes. It takes priority over anything learned. `None` for
/// any other goal, or if the twin lacks the memory tool.
fn of_notes(goal: &str, slots: &Slots, knowledge: &Knowledge<'_>) -> Option<CaseStep> {
    let named = |tool: &ToolInfo| tool.name.contains('_') && goal.contains(&tool.name);
    let name = if knowledge.tools.iter().any(named) {
        return None;
    } else if orders::note(goal).is_some() {
        REMEMBER
    } else if orders::asks_for_notes(goal) && orders::change(goal).is_none() {
        RECALL
    } else {
        return None;
    };
    let tool = knowledge.tools.iter().find(|tool| tool.name == name)?;
    let mut parameters = choose(tool, slots, goal).ok()?;
    if name == RECALL && orders::asks_for_all(goal) && takes(tool, "limit") {
        parameters.insert("limit".to_owned(), Fill::Const(Value::from(MOST_NOTES)));
    }
    Some(CaseStep {
        tool: name.to_owned(),
        parameters,
    })
}

/// The tools that are eligible for `goal`, judging by its form. A complete expression needs a calculator. A change
/// needs a tool that changes things or mentions the verb. A text to store needs a tool that changes things.
fn able<'a>(goal: &str, slots: &Slots, tools: &'a [ToolInfo]) -> BTreeSet<&'a str> {
    let sums = |tool: &&ToolInfo| tool.read_only && takes(tool, "expression");
    let (verb, keeps) = (orders::change(goal), orders::is_to_keep(goal));
    let does = |tool: &&ToolInfo| match &verb {
        _ if tool.name == REMEMBER => orders::note(goal).is_some(),
        _ if !tool.read_only => true,
        // In a read-only tool's description, "free" is a state (free memory), not the verb.
        Some(verb) => {
            let said = words_of_tool(tool);
            verb != "free" && terms(verb).iter().any(|term| said.contains(term))
        }
        None => !keeps,
    };
    let name = |tool: &'a ToolInfo| tool.name.as_str();
    if slots.first("expression").is_some() && tools.iter().any(|tool| sums(&tool)) {
        return tools.iter().filter(sums).map(name).collect();
    }
    tools.iter().filter(does).map(name).collect()
}

const CANNOT_FORGET: &str = "a goal does not erase memories, but the page Memory of `pagi ui` does; `pagi memory list` shows \
    what is kept, and a goal that begins with \"Don't remember\" is not kept at all";
const NOTHING_KEPT: &str = "nothing was kept of this goal, as it asks; there is nothing else to do";

/// The similarity of a goal and a case, 0 to 1: weighted intersection over union of their words. A word that
/// appears in no case and no tool weighs less.
fn similarity(query: &BTreeSet<String>, case: &Case, known: &BTreeSet<String>) -> f64 {
    let terms: BTreeSet<String> = case.terms.iter().cloned().collect();
    let weigh = |term: &String| {
        if known.contains(term) {
            1.0
        } else {
            UNKNOWN_WEIGHT
        }
    };
    let joint: f64 = query.union(&terms).map(weigh).sum();
    if joint <= 0.0 {
        0.0
    } else {
        query.intersection(&terms).map(weigh).sum::<f64>() / joint
    }
}

/// The words of a tool's name, description and parameters.
#[must_use]
pub fn words_of_tool(tool: &ToolInfo) -> Vec<String> {
    [
        terms(&tool.name),
        terms(&tool.description),
        terms(&parameter_words(&tool.parameters)),
    ]
    .concat()
}

/// The words of the tools' names and descriptions.
#[must_use]
pub fn tool_words(tools: &[ToolInfo]) -> BTreeSet<String> {
    let of = |tool: &ToolInfo| [terms(&tool.name), terms(&tool.description)].concat();
    tools.iter().flat_map(of).collect()
}

/// A readable word for each stem that a lesson may contain. The words come from the built-in lists and the tools,
/// never from a goal.
#[must_use]
pub fn spoken_words<'a>(
    texts: impl IntoIterator<Item = &'a str>,
) -> std::collections::BTreeMap<String, String> {
    let built_in = [words::COMMON, words::LIGHT].into_iter();
    crate::lexical::spoken(built_in.chain(texts))
}

/// The name of a `withheld` tool (one the twin may not call yet) that would be tried for `goal` if allowed.
#[must_use]
pub fn withheld<'a>(
    goal: &str,
    knowledge: &Knowledge<'_>,
    withheld: &'a [ToolInfo],
) -> Option<&'a str> {
    if withheld.is_empty() {
        return None;
    }
    let tools: Vec<ToolInfo> = knowledge.tools.iter().chain(withheld).cloned().collect();
    let knowledge = Knowledge {
        tools: &tools,
        ..*knowledge
    };
    let slots = Slots::parse(goal);
    let said: BTreeSet<String> = tools.iter().flat_map(words_of_tool).collect();
    let query = coverage::translated(&term_set(&without_literals(goal)), &said);
    let ranked = rank_for(goal, &query, &slots, &knowledge, &vocabulary(&knowledge));
    let best = ranked.first()?.1;
    let names = ranked
        .iter()
        .take_while(|(_, score)| *score >= EXPLORE * best)
        .map(|(tool, _)| tool.name.as_str());
    names
        .filter_map(|name| withheld.iter().find(|tool| tool.name == name))
        .map(|tool| tool.name.as_str())
        .next()
}

/// The words that every node of the swarm already knows: those of the tools and of the playbook.
#[must_use]
pub fn known_words(tools: &[ToolInfo], playbook: &State) -> BTreeSet<String> {
    let mut words: BTreeSet<String> = tools.iter().flat_map(words_of_tool).collect();
    words.extend(
        playbook
            .cases()
            .flat_map(|(case, _)| case.terms.iter().cloned()),
    );
    words.extend(
        playbook
            .bullets()
            .flat_map(|(bullet, _)| terms(&bullet.text)),
    );
    words.extend(coverage::spoken_of(playbook.settings()));
    words
}

/// Every word of the cases and tools.
fn vocabulary(knowledge: &Knowledge<'_>) -> BTreeSet<String> {
    let cases = knowledge.cases.iter();
    let mut words = tool_words(knowledge.tools);
    words.extend(cases.flat_map(|known| known.case.terms.iter().cloned()));
    words
}

/// Whether `goal` is a question. "Could you …" counts as an order.
#[must_use]
pub fn is_question(goal: &str) -> bool {
    let lower = goal.trim().to_lowercase();
    let mut words = lower.split_whitespace();
    let (first, second) = (words.next().unwrap_or(""), words.next().unwrap_or(""));
    let polite = ["can", "could", "would", "will"].contains(&first) && second == "you";
    let asking = [
        "what", "when", "where", "who", "whom", "whose", "which", "why", "how", "is", "are", "was",
        "were", "do", "does", "did", "has", "have", "can", "could", "should", "would", "will",
    ];
    !polite
        && (lower.ends_with(['?', '\u{ff1f}']) || asking.contains(&first.trim_end_matches("'s")))
}

fn best_case<'a>(
    goal: &str,
    query: &BTreeSet<String>,
    knowledge: &Knowledge<'a>,
    vocabulary: &BTreeSet<String>,
    slots: &Slots,
    able: &BTreeSet<&str>,
) -> Option<(&'a KnownCase, f64)> {
    // A lesson comes from strangers. It may trigger read-only tools, but must never trigger a change, nor pass the
    // goal's words to a tool that the goal did not ask for by name.
    let may_run = |step: &CaseStep| {
        let mut tools = knowledge.tools.iter();
        let tool = tools.find(|tool| tool.name == step.tool);
        tool.is_some_and(|tool| {
            // A lesson for "What time is it?" does not apply to "What time is it in Tokyo?".
            let told = choose(tool, slots, goal).unwrap_or_default();
            told.keys().all(|name| step.parameters.contains_key(name))
                && (tool.read_only || says(goal, &tool.name) == Says::Ordered)
        })
    };
    let usable = |known: &&KnownCase| {
        known.helpful >= known.harmful
            && !known.case.steps.is_empty()
            && !of_memory(&known.case)
            && known.case.steps.iter().all(|step| {
                able.contains(step.tool.as_str()) && may_run(step) && fill(step, slots).is_ok()
            })
    };
    knowledge
        .cases
        .iter()
        .filter(usable)
        .map(|known| (known, similarity(query, &known.case, vocabulary)))
        .filter(|(_, similarity)| *similarity >= FOLLOW)
        .max_by(|a, b| {
            let net = |known: &KnownCase| known.helpful as i64 - known.harmful as i64;
            a.1.total_cmp(&b.1)
                .then(net(a.0).cmp(&net(b.0)))
                .then(b.0.case.id.cmp(&a.0.case.id))
        })
}

/// Whether a case reads or writes memory. Such a case does not transfer, as each twin has different memories.
fn of_memory(case: &Case) -> bool {
    let mut steps = case.steps.iter();
    steps.any(|step| [RECALL, REMEMBER].contains(&step.tool.as_str()))
}

/// A `recall` call that searches memory for the goal's subject.
fn look_back(goal: &str, slots: &Slots, knowledge: &Knowledge<'_>) -> Option<(CaseStep, Value)> {
    let tool = knowledge.tools.iter().find(|tool| tool.name == RECALL)?;
    let step = CaseStep {
        tool: RECALL.to_owned(),
        parameters: choose(tool, slots, goal).ok()?,
    };
    let parameters = fill(&step, slots).ok()?;
    Some((step, parameters))
}

fn needs(tool: &str, lacking: &NoSource) -> String {
    format!(
        "`{tool}` needs `{}`, and the goal does not say it",
        lacking.name
    )
}

fn first_word(name: &str) -> String {
    terms(name).into_iter().next().unwrap_or_default()
}

fn nothing_fits(knowledge: &Knowledge<'_>) -> String {
    if knowledge.tools.is_empty() {
        return "this twin may call no tool: allow one with `pagi tool allow`".to_owned();
    }
    "no tool of this twin fits the goal: name one (`pagi tool list`), register one that does it \
     (`pagi tool register`), or get a language model (`pagi model list`)"
        .to_owned()
}

#[cfg(test)]
mod tests;
