//! Plans by a goal's keywords, when no learned case applies.

use std::collections::BTreeSet;

use pagi_playbook::CaseStep;
use serde_json::Value;

use super::{
    By, Drafted, EXPLORE, Knowledge, RECALL, REMEMBER, ToolInfo, coverage, expression,
    filling::{choose, fill},
    is_personal, is_question, look_back, needs, nothing_fits,
    ordered::{Says, says},
    orders,
    slots::Slots,
    words_of_tool,
};

/// Maximum number of tools tried for one goal.
const MAX_TOOLS: usize = 3;

const HOW_TO_KEEP: &str = "to have something kept, say \"remember that \u{2026}\"";
const NO_KEEPING: &str = "`remember`, which keeps a text, may not be called for this goal";
const ON_A_CONDITION: &str = "the planner acts neither later nor on a condition it cannot measure. A text to \
    send may stand in quotes";
const NO_SUM: &str = "it is not sure what is to be calculated: say one whole sum in figures, such as \
    (2 + 3) * 4, with a point for decimals";

/// A call to try: its template, its parameters and its tool's score.
type Candidate = (CaseStep, Value, f64);

/// Drafts calls of the best of the `ranked` tools, or says why there are none.
pub(super) fn explore(
    goal: &str,
    ranked: Vec<(&ToolInfo, f64)>,
    slots: &Slots,
    knowledge: &Knowledge<'_>,
    drafted: &mut Drafted,
) {
    match candidates(goal, ranked, slots, &mut drafted.plan.missing) {
        Err(why) => drafted.plan.missing = vec![why],
        Ok(chosen) if chosen.is_empty() => draft_without_tools(goal, slots, knowledge, drafted),
        Ok(chosen) => draft_calls(goal, chosen, slots, knowledge, drafted),
    }
}

/// The calls to try, best first. Reasons for skipping a tool are added to `missing`. An error explains why the
/// goal rules out the tool that matches it.
fn candidates(
    goal: &str,
    ranked: Vec<(&ToolInfo, f64)>,
    slots: &Slots,
    missing: &mut Vec<String>,
) -> Result<Vec<Candidate>, String> {
    let mut against = None;
    let mut chosen: Vec<Candidate> = Vec::new();
    for (tool, score) in ranked {
        // A tool that cannot be called does not set the score that other tools must reach.
        let best = chosen.first().map_or(0.0, |(.., best)| *best);
        if chosen.len() >= MAX_TOOLS || score < EXPLORE * best {
            break;
        }
        let how = match tool.read_only {
            true => Says::Ordered,
            false => says(goal, &tool.name),
        };
        if how == Says::OnACondition && chosen.is_empty() {
            // Any other tool would miss the point of the goal.
            return Err(format!("`{}` was not called: {ON_A_CONDITION}", tool.name));
        }
        if how == Says::Against {
            against
                .get_or_insert_with(|| format!("`{}` was not called, as the goal says", tool.name));
            continue;
        }
        if how != Says::Ordered {
            missing.extend(why_not(goal, tool));
            continue;
        }
        if !tool.read_only && !chosen.is_empty() {
            continue;
        }
        let template = match choose(tool, slots, goal) {
            Ok(parameters) => CaseStep {
                tool: tool.name.clone(),
                parameters,
            },
            Err(lacking) => {
                missing.push(needs(&tool.name, &lacking));
                continue;
            }
        };
        let Ok(parameters) = fill(&template, slots) else {
            continue;
        };
        let alone = !tool.read_only;
        chosen.push((template, parameters, score));
        if alone {
            break;
        }
    }
    match against {
        Some(against) if chosen.is_empty() => Err(against),
        _ => Ok(chosen),
    }
}

/// Handles a goal that no tool matches: drafts a memory search, or records why nothing is done.
fn draft_without_tools(
    goal: &str,
    slots: &Slots,
    knowledge: &Knowledge<'_>,
    drafted: &mut Drafted,
) {
    if expression::is_unclear(goal) {
        drafted.plan.missing = vec![NO_SUM.to_owned()];
        return;
    }
    let asks = is_question(goal);
    if (asks || orders::asks_to_be_told(goal))
        && knowledge.has_memories
        && let Some((template, parameters)) = look_back(goal, slots, knowledge)
    {
        // No tool matches, but the twin's memories may.
        drafted.plan.missing.clear();
        let why = "no tool fits: looking for it in memory".to_owned();
        drafted.push(template, parameters, why, 0.0, true);
        return;
    }
    if drafted.plan.missing.is_empty() {
        drafted.plan.missing.push(if orders::note(goal).is_some() {
            NO_KEEPING.to_owned()
        } else if orders::may_keep(goal) {
            HOW_TO_KEEP.to_owned()
        } else {
            // Keywords cannot distinguish an order from small talk, and a model would claim it was done.
            if asks && !is_personal(goal) {
                drafted.by = By::Talk;
            }
            nothing_fits(knowledge)
        });
    }
}

/// Drafts the `chosen` calls, preceded by a memory search if that may help.
fn draft_calls(
    goal: &str,
    chosen: Vec<Candidate>,
    slots: &Slots,
    knowledge: &Knowledge<'_>,
    drafted: &mut Drafted,
) {
    drafted.plan.missing.clear();
    let reads = chosen
        .iter()
        .all(|(step, ..)| step.tool != RECALL && step.tool != REMEMBER);
    if knowledge.has_memories
        && reads
        && let Some((step, parameters)) = look_back(goal, slots, knowledge)
    {
        let why = "nothing learned for this goal yet: looking into memory first".to_owned();
        drafted.push(step, parameters, why, 0.0, false);
    }
    let best = chosen.first().map_or(1.0, |(.., best)| *best);
    for (at, (step, parameters, score)) in chosen.into_iter().enumerate() {
        let why = if at == 0 {
            "fits the goal's words best".to_owned()
        } else {
            format!(
                "fits the goal's words too ({:.0} % of the best)",
                100.0 * score / best
            )
        };
        drafted.push(step, parameters, why, score, true);
    }
}

/// Explains why `tool`, which changes something, is not called for a goal that does not order it. `None` if the
/// user would not expect the call.
fn why_not(goal: &str, tool: &ToolInfo) -> Option<String> {
    let name = &tool.name;
    let words: BTreeSet<String> = words_of_tool(tool).into_iter().collect();
    let fits = name != REMEMBER && !is_question(goal) && coverage::touches(goal, &words);
    fits.then(|| {
        let order = name.replace('_', " ");
        format!(
            "`{name}` may fit, but it changes things and the goal does not order it: begin with \"{order}\""
        )
    })
}
