//! Checks whether the tool calls and their answer are relevant to the goal.

use std::{cmp::Reverse, collections::BTreeSet, sync::LazyLock};

use pagi_playbook::{CaseStep, Fill};
use regex::Regex;
use serde_json::Value;

use crate::{
    executive::Outcome,
    lexical::{term_set, terms},
    planner::{
        self, RECALL, ToolInfo,
        answer::{Call, Judged},
        condition::{Condition, Figure, figures, named},
        coverage, is_question,
        orders::asks_for_all,
        slots::pattern,
    },
};

/// Matches a reference to a time other than now.
static OTHER_TIME: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:yesterday|tomorrow|tonight|earlier|previously|(?:last|next|past|previous)\s+(?:\d+\s+)?(?:night|hour|day|week|month|year|time|monday|tuesday|wednesday|thursday|friday|saturday|sunday)s?|(?:seconds?|minutes?|hours?|days?|weeks?|months?|years?)\s+ago|(?:on|since|until)\s+(?:monday|tuesday|wednesday|thursday|friday|saturday|sunday)|(?:in|since)\s+(?:19|20)\d\d)\b",
    )
});
/// Matches questions that no number answers: how to do something, who or what causes it, why, where, when.
static NO_FIGURE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\W*(?:(?:and|so|but|then)\s+)?(?:(?P<how>how)\s+(?:to|(?:can|could|do|should|would|must|might)\s+(?:i|we|you|one))|(?P<what>what)(?:['’]?s|\s+is|\s+are)?\s+(?:us|eat|tak|fill|slow|caus|hogg|consum|mak)(?:es|ing|s)|(?P<other>why|who|whom|whose|where|when))\b",
    )
});
/// Matches a request for one of several items, or for each of them.
static WHICH: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:which|each|every|per)\s+(?:of\s+)?(?:(?:the|my|your|our|its|these|running)\s+)*(\p{L}+)|\bwhat\s+(\p{L}+s)\s+(?:do|does|did|is|are|has|have)\b",
    )
});
static LISTED: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:please\s+)?(?:list|name|enumerate|show)\s+(?:(?:me|all|the|my|your|our|any|every|each|of|known|other|running)\s+)*(\p{L}+)",
    )
});
static HOW_MANY: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)\bhow\s+many\s+(\p{L}+)"));
static HOW: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)\bhow\s+(\p{L}+)\s+(?:is|are|was|were|does|do|has|have)\b"));
/// Words after "how" that a number can answer, as in "how full".
const MEASURED: &str =
    "much many full empty big large small busy high low long free loaded good healthy well";
/// Matches a question about overall state or health.
static AS_A_WHOLE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\bhow(?:['’]s|\s+(?:is|are|does|do))\b|\b(?:health|state|status|condition|performance|resources|figures|ok|okay|fine|good|well|healthy|alright|slow|busy|broken|wrong|overloaded)\b",
    )
});

/// Whether the calls behind an answer are relevant to the goal. Only then do they count as a way to reach it,
/// whatever a model concluded from them. `keywords` are those the lesson would have.
pub(crate) fn covers(
    goal: &str,
    tools: &[ToolInfo],
    outcome: &Outcome,
    keywords: &[String],
) -> bool {
    let templates: Vec<CaseStep> = outcome.templates.iter().flatten().cloned().collect();
    if outcome.engine == "planner" {
        let judged = &outcome.judged;
        let answering = judged.contributed.iter();
        let steps = answering.filter_map(|at| outcome.templates.get(*at)?.as_ref());
        let mut fills = steps.flat_map(|step| step.parameters.values());
        let told = fills.any(|fill| matches!(fill, Fill::Slot(_)));
        // A tool that takes no input from the goal returns the same result for any goal, so it is no solution for
        // keywords that it does not mention.
        let (known, _) = spoken(goal, tools, &outcome.calls, &templates, judged);
        let unspoken = coverage::unspoken(goal, &known);
        return judged.reached
            && (told
                || outcome.case.is_some()
                || !keywords.iter().any(|word| unspoken.contains(word)));
    }
    let mut silent = outcome.judged.clone();
    silent.output.clear();
    missing(
        goal,
        tools,
        &outcome.calls,
        &templates,
        &silent,
        BTreeSet::new(),
    )
    .is_empty()
}

/// Why the answer does not answer `goal`, worded to follow "This does not answer the goal: "; `None` if it does.
/// `learned` are words that lessons add to those of the calls.
pub(crate) fn lacks(
    goal: &str,
    tools: &[ToolInfo],
    calls: &[Call],
    templates: &[CaseStep],
    judged: &Judged,
    learned: &BTreeSet<String>,
    taught: impl Fn(&str) -> BTreeSet<String>,
) -> Option<String> {
    if !judged.reached {
        return None;
    }
    let about = |words: Vec<String>| format!("nothing in it is about {}", words.join(", "));
    let recalls = |at: &usize| calls.get(*at).is_some_and(|call| call.tool == RECALL);
    if !judged.contributed.iter().all(recalls) {
        let missing = missing(goal, tools, calls, templates, judged, learned.clone());
        let missing = understood(goal, missing, tools, calls, judged, &taught);
        if !missing.is_empty() {
            return Some(about(missing));
        }
    }
    let (said, _) = spoken(goal, tools, calls, templates, judged);
    let mut known: BTreeSet<String> = said.union(learned).cloned().collect();
    for at in &judged.contributed {
        let (Some(call), Some(step)) = (calls.get(*at), templates.get(*at)) else {
            continue;
        };
        let Ok(result) = &call.result else { continue };
        if call.tool == RECALL {
            if asks_for_all(goal) {
                continue;
            }
            let best = noted(result).next().unwrap_or_default();
            let words = coverage::not_noted(goal, best);
            if !words.is_empty() {
                return Some(about(words));
            }
        } else if is_told_nothing(step) && reads(tools, &call.tool) {
            // This tool returns the same result for any goal.
            known.extend(taught(&call.tool));
            let words = coverage::beside(&Condition::blanked(goal), &known);
            if !words.is_empty() {
                return Some(about(words));
            }
            if let Some(why) = asks_for_more(goal, &said, &call.tool, result) {
                return Some(why);
            }
        }
    }
    None
}

fn reads(tools: &[ToolInfo], name: &str) -> bool {
    tools.iter().any(|tool| tool.name == name && tool.read_only)
}

/// Whether none of the call's parameters comes from the goal.
fn is_told_nothing(step: &CaseStep) -> bool {
    let mut fills = step.parameters.values();
    !fills.any(|fill| matches!(fill, Fill::Slot(_)))
}

/// What `goal` asks for that the current numbers and lists in `result` cannot answer.
fn asks_for_more(
    goal: &str,
    said: &BTreeSet<String>,
    tool: &str,
    result: &Value,
) -> Option<String> {
    let record = result.as_object()?;
    if record.values().any(Value::is_string) {
        return None;
    }
    let all = figures(result);
    let named = named(&all, goal);
    let lists = |what: &str| {
        let what = coverage::widened(&term_set(what));
        let of_it = |name: &str| !term_set(name).is_disjoint(&what);
        // If the result has no numbers, the tool's name says what its lists contain.
        let named = all.is_empty() && of_it(tool);
        let mut lists = record.iter().filter(|(_, value)| value.is_array());
        lists.any(|(key, _)| named || of_it(key))
    };
    let time = OTHER_TIME.find(goal).map(|time| time.as_str());
    let time = time.filter(|time| !terms(time).iter().any(|term| said.contains(term)));
    if let Some(time) = time.filter(|_| !all.is_empty()) {
        return Some(format!("it tells of now, not of \u{201c}{time}\u{201d}"));
    }
    let word = |pattern: &Regex| {
        let found = pattern.captures(goal)?;
        (1..found.len()).find_map(|at| Some(found.get(at)?.as_str()))
    };
    let counted = match all.is_empty() {
        true => record.values().any(Value::is_array),
        false => !named.is_empty() && named.iter().all(Figure::counts),
    };
    if let Some(what) = word(&LISTED).filter(|what| counted && coverage::says_much(what)) {
        return (!lists(what)).then(|| format!("it lists no {what}"));
    }
    if !is_question(goal) {
        return None;
    }
    let figure = |word: &&str| word.contains(|c: char| c.is_ascii_digit());
    if let Some(figure) = goal
        .split_whitespace()
        .find(figure)
        .filter(|_| Condition::count(goal) == 0)
    {
        return Some(format!(
            "nothing in it is about {}",
            figure.trim_end_matches(['.', '?', '!'])
        ));
    }
    if let Some(what) = word(&HOW_MANY).filter(|what| coverage::says_much(what)) {
        let counted = !named.is_empty() || lists(what);
        return (!counted).then(|| format!("it does not say how many {what}"));
    }
    if let Some(what) = word(&WHICH) {
        return (!lists(what)).then(|| format!("it does not say which {what}"));
    }
    if all.is_empty() {
        return None;
    }
    if let Some(asked) = word(&NO_FIGURE) {
        return Some(format!("it does not say {}", asked.to_lowercase()));
    }
    let measured = |how: &str| MEASURED.split(' ').any(|one| one == how.to_lowercase());
    if let Some(how) = word(&HOW).filter(|how| !measured(how)) {
        return Some(format!("it does not say how {how}"));
    }
    let general = AS_A_WHOLE.is_match(goal) || Condition::count(goal) > 0;
    (!general && named.is_empty()).then(|| "it has no such figure".to_owned())
}

/// The texts of the notes in a memory lookup's result.
fn noted(result: &Value) -> impl Iterator<Item = &str> {
    let notes = result.get("memories").and_then(Value::as_array);
    notes
        .into_iter()
        .flatten()
        .filter_map(|note| note.get("content")?.as_str())
}

/// Filters memory lookups to the notes that cover all of `goal`, if there are any. Sorts them newest first,
/// because the newest is the one that is valid now.
pub(crate) fn keep_fitting(goal: &str, calls: &mut [Call]) {
    let fits = |note: &Value| {
        let text = note.get("content").and_then(Value::as_str);
        text.is_some_and(|text| coverage::not_noted(goal, text).is_empty())
    };
    for call in calls.iter_mut().filter(|call| call.tool == RECALL) {
        let found = call.result.as_mut().ok();
        let notes = found.and_then(|found| found.get_mut("memories")?.as_array_mut());
        if let Some(notes) = notes
            && notes.iter().any(fits)
        {
            notes.retain(fits);
            let ts = |note: &Value| note.get("ts").and_then(Value::as_str).map(str::to_owned);
            notes.sort_by_key(|note| Reverse(ts(note)));
        }
    }
}

/// The answer "none", if a tool that takes no input from the goal lists what the goal asks for
/// and its lists are empty.
pub(crate) fn none_there(
    goal: &str,
    tools: &[ToolInfo],
    calls: &[Call],
    templates: &[CaseStep],
) -> Option<Judged> {
    let mut calls = calls.iter().zip(templates).enumerate();
    calls.find_map(|(at, (call, step))| {
        let lists = call.result.as_ref().ok()?.as_object()?;
        let names = lists.iter().filter(|(_, value)| value.is_array());
        let names: Vec<&str> = names.map(|(key, _)| key.as_str()).collect();
        let empty = |value: &Value| value.as_array().is_none_or(|list| list.is_empty());
        let tool = tools.iter().find(|tool| tool.name == call.tool)?;
        let known: BTreeSet<String> = planner::words_of_tool(tool).into_iter().collect();
        let answers = call.answers
            && tool.read_only
            && call.tool != RECALL
            && is_told_nothing(step)
            && !names.is_empty()
            && lists.values().all(empty)
            && coverage::beside(goal, &known).is_empty();
        answers.then(|| Judged {
            reached: true,
            output: format!("{}: none", names.join(", ").replace('_', " ")),
            contributed: vec![at],
        })
    })
}

/// What is still `missing` after adding the words from lessons about the answering tools. Those words count only
/// if the answer mentions something the goal names, so that a chain of lessons cannot drift to another topic.
pub(crate) fn understood(
    goal: &str,
    missing: Vec<String>,
    tools: &[ToolInfo],
    calls: &[Call],
    judged: &Judged,
    taught: impl Fn(&str) -> BTreeSet<String>,
) -> Vec<String> {
    if missing.is_empty() || !judged.reached {
        return missing;
    }
    let mut known = terms(&judged.output).into_iter().collect::<BTreeSet<_>>();
    let mut words = BTreeSet::new();
    for call in judged.contributed.iter().filter_map(|at| calls.get(*at)) {
        let info = tools.iter().find(|tool| tool.name == call.tool);
        known.extend(info.map(planner::words_of_tool).unwrap_or_default());
        if let Ok(result) = &call.result {
            known.extend(coverage::spoken_of(result));
        }
        words.extend(taught(&call.tool));
    }
    if !coverage::touches(goal, &known) {
        return missing;
    }
    known.extend(words);
    coverage::missing(goal, &known, false)
}

/// The words of `goal` that are not covered by the answer, by the calls behind it, or by `learned`.
pub(crate) fn missing(
    goal: &str,
    tools: &[ToolInfo],
    calls: &[Call],
    templates: &[CaseStep],
    judged: &Judged,
    learned: BTreeSet<String>,
) -> Vec<String> {
    let (mut known, literal) = spoken(goal, tools, calls, templates, judged);
    known.extend(learned);
    coverage::missing(goal, &known, literal)
}

/// The index of the memory lookup that found a note covering the whole question `goal`. Only given if the answer
/// covers just a part of the question, or `lacks` something.
pub(crate) fn remembered(
    goal: &str,
    tools: &[ToolInfo],
    calls: &[Call],
    templates: &[CaseStep],
    judged: &Judged,
    lacks: bool,
) -> Option<usize> {
    let (known, literal) = spoken(goal, tools, calls, templates, judged);
    let answered = judged.reached && !lacks && coverage::unspoken(goal, &known).is_empty();
    if answered || literal || !is_question(goal) {
        return None;
    }
    let fits = |note: &str| {
        let words = term_set(note);
        coverage::touches(goal, &words) && coverage::not_noted(goal, note).is_empty()
    };
    calls.iter().position(|call| {
        let found = call.result.as_ref().ok();
        let looked = !call.answers && call.tool == RECALL;
        looked && found.is_some_and(|found| noted(found).any(fits))
    })
}

/// The word stems of an answer and of the calls behind it, and whether a tool took a literal from the goal.
fn spoken(
    goal: &str,
    tools: &[ToolInfo],
    calls: &[Call],
    templates: &[CaseStep],
    judged: &Judged,
) -> (BTreeSet<String>, bool) {
    let mut known = term_set(&judged.output);
    let mut literal = false;
    for call in judged.contributed.iter().filter_map(|at| calls.get(*at)) {
        let info = tools.iter().find(|tool| tool.name == call.tool);
        known.extend(info.map(planner::words_of_tool).unwrap_or_default());
        if let Ok(result) = &call.result {
            known.extend(coverage::spoken_of(result));
        }
        let fills = templates
            .iter()
            .filter(|step| step.tool == call.tool)
            .flat_map(|step| step.parameters.values());
        for fill in fills {
            if let Fill::Slot(slot) = fill {
                literal |= !["text", "goal", "rest"].contains(&slot.as_str());
                // A tool that acts on a text received the goal's subject as input.
                literal |= info.is_some_and(|tool| !tool.read_only);
                if info.is_some_and(|tool| !tool.read_only) {
                    known.extend(terms(goal));
                }
            }
        }
    }
    (known, literal)
}
