//! The outcome of a plan whose tools were chosen by the goal's meaning.

use pagi_api::goal::PlannedStep;
use serde_json::{Value, json};

use crate::{
    executive::Outcome,
    planner::{
        self, Drafted,
        answer::{Call, judge},
        slots::Slots,
    },
};

/// The answer if memory was the only source and held no match.
pub(crate) const NOT_NOTED: &str = "I cannot do this: nothing that this twin was told answers it, and none of its \
    tools fits it. Tell it (\"Remember that …\"), register a tool (`pagi tool register`), or get a \
    language model (`pagi model list`).";

/// The outcome of a plan made from the goal's meaning. Its tools are taken to be relevant to the goal.
pub(crate) fn understood(goal: &str, drafted: Drafted, calls: Vec<Call>) -> Outcome {
    let mut judged = judge(goal, drafted.condition.as_ref(), &calls);
    let recalls = calls.iter().all(|call| call.tool == planner::RECALL);
    if recalls && let Some(notes) = calls.first().and_then(|call| call.result.as_ref().ok()) {
        match best_notes(notes) {
            Some(told) => judged.output = told,
            None => {
                judged.reached = false;
                judged.output = NOT_NOTED.to_owned();
            }
        }
    }
    let mut outcome = Outcome::planned(judged);
    // A step whose parameters did not come from the goal's own words cannot be reused by others.
    let told = |step: &pagi_playbook::CaseStep| !step.parameters.is_empty();
    let steps = drafted.templates.iter().zip(&drafted.plan.steps);
    let same = |(template, step): (&pagi_playbook::CaseStep, &PlannedStep)| {
        told(template) || step.parameters == json!({})
    };
    let done = calls.iter().filter_map(|call| call.result.as_ref().ok());
    let done = done.map(Value::to_string).collect::<String>();
    let parameters = steps.clone().map(|(_, step)| step.parameters.to_string());
    let said = parameters.collect::<String>() + &done;
    outcome.whole = !recalls && steps.clone().all(same) && Slots::parse(goal).names_are_in(&said);
    outcome.calls = calls;
    outcome.templates = drafted.templates.into_iter().map(Some).collect();
    outcome
}

/// The notes that a memory lookup found: the best one, and any that score nearly as well.
fn best_notes(found: &Value) -> Option<String> {
    /// Maximum score gap between a listed note and the best one.
    const NEARLY: f64 = 0.08;
    let notes = found.get("memories")?.as_array()?;
    let score = |note: &Value| {
        note.get("score")
            .and_then(Value::as_f64)
            .unwrap_or_default()
    };
    let best = notes.first().map(score)?;
    let near = notes.iter().filter(|note| score(note) >= best - NEARLY);
    let texts: Vec<&str> = near
        .filter_map(|note| note.get("content")?.as_str())
        .collect();
    match texts.as_slice() {
        [] => None,
        [one] => Some((*one).to_owned()),
        more => Some(
            more.iter()
                .map(|text| format!("- {text}"))
                .collect::<Vec<_>>()
                .join("\n"),
        ),
    }
}

/// Whether a memory lookup found a note close enough to answer a question that was not
/// recognised as one for memory.
pub(crate) fn has_close_note(calls: &[Call]) -> bool {
    const CLOSE: f64 = 0.45;
    let mut found = calls.iter().filter_map(|call| call.result.as_ref().ok());
    found.any(|found| found["memories"][0]["score"].as_f64() >= Some(CLOSE))
}
