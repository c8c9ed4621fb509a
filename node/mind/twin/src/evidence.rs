//! The evidence for a lesson: the run it came from, and what the same goal costs with the lesson applied.

use std::{collections::BTreeMap, sync::Arc};

use cid::Cid;
use pagi_messages::Did;
use pagi_playbook::{Evidence, Merged};

use crate::{
    executive::Outcome,
    mind::known_cases,
    planner::{self, Knowledge, ToolInfo},
    ports::Adopted,
    reflection::Lesson,
};

/// Tool calls.
const CALLS: &str = "calls";
/// 1 where the goal was reached, else 0.
const REACHED: &str = "reached";

/// Measures the actual run, then plans its goal again with the lesson applied. The lesson gets its own measures
/// only if that plan follows it. It counts as reaching the goal if the plan has exactly the calls whose results
/// gave the answer.
pub(crate) fn gather(
    goal: &str,
    (playbook, tools, has_memories): (&Adopted, &[ToolInfo], bool),
    outcome: &Outcome,
    lesson: &Lesson,
    author: &Did,
) -> Evidence {
    let reached = outcome.judged.reached;
    let status = if reached { "completed" } else { "failed" };
    let mut evidence = Evidence {
        status: status.to_owned(),
        steps: u32::try_from(outcome.calls.len()).unwrap_or(u32::MAX),
        tools: outcome.calls.iter().map(|call| call.tool.clone()).collect(),
        before: measures(outcome.calls.len(), reached),
        ..Evidence::default()
    };
    if lesson.delta.cases.is_empty() {
        return evidence;
    }
    let merged = Merged {
        artifact: Cid::default(),
        author: author.clone(),
        delta: lesson.delta.clone(),
    };
    let taught = Adopted {
        head: playbook.head,
        state: Arc::new(playbook.state.preview(vec![merged])),
    };
    let tally = |name: &str| {
        let tally = taught.state.tally(&format!("tool:{name}"));
        (tally.helpful, tally.harmful)
    };
    let cases = known_cases(&taught);
    let knowledge = Knowledge {
        tools,
        cases: &cases,
        tool_tally: &tally,
        has_memories,
        fits: None,
    };
    let plan = planner::plan(goal, &knowledge).plan;
    let new = |id: &String| lesson.delta.cases.iter().any(|case| case.id == *id);
    if plan.case.as_ref().is_some_and(new) {
        let planned = plan.steps.iter().map(|step| Some(step.tool.as_str()));
        let answering = outcome.judged.contributed.iter();
        let answering = answering.map(|at| Some(outcome.calls.get(*at)?.tool.as_str()));
        evidence.after = measures(plan.steps.len(), planned.eq(answering));
    }
    evidence
}

fn measures(calls: usize, reached: bool) -> BTreeMap<String, f64> {
    let calls = u32::try_from(calls).unwrap_or(u32::MAX);
    BTreeMap::from([
        (CALLS.to_owned(), f64::from(calls)),
        (REACHED.to_owned(), f64::from(u8::from(reached))),
    ])
}
