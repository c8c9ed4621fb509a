//! Reflection: what a finished goal teaches the swarm, as a small delta. Pure.
//!
//! Goals are private, so a lesson never carries a goal's text. A case holds only stemmed keywords, and only public
//! ones: words of the tools, of the playbook, or of the built-in common list. An unknown word may be somebody's
//! name, however it is written. Parameters are shared as slots, not values.

use std::collections::{BTreeMap, BTreeSet};

use pagi_planner::Call;
use pagi_playbook::{Bullet, Case, CaseStep, Count, Delta, Fill, State};

use crate::{
    ports::{CallFailure, LIST_REMINDERS, RECALL},
    vocabulary::shareable_terms,
};

/// A finished goal of which the planner was sure, as reflection sees it.
pub(crate) struct Finished<'a> {
    pub(crate) goal: &'a str,
    /// Its one call.
    pub(crate) call: &'a Call,
    /// The call changes nothing. Only such a call makes a case, for a case must not lead to an act.
    pub(crate) only_reads: bool,
    pub(crate) failure: Option<&'a CallFailure>,
    pub(crate) is_completed: bool,
    /// The learned case that agrees with the call.
    pub(crate) case: Option<String>,
    /// Words of the tool catalogue and the playbook, which are never private.
    pub(crate) vocabulary: &'a BTreeSet<String>,
    /// A readable word for each public stem.
    pub(crate) spoken: &'a BTreeMap<String, String>,
}

/// What was learned.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Lesson {
    /// In words, without anything of the goal but keywords.
    pub(crate) critique: String,
    /// As a delta.
    pub(crate) delta: Delta,
}

/// The slot of every parameter in a case: its value comes from the goal at hand.
const SLOT: &str = "goal";
/// Number of confirmations of a case after which further successes are not reported.
const ENOUGH_CONFIRMATIONS: u64 = 3;
/// Number of faults of a tool after which further ones are not reported.
const ENOUGH_FAULTS: u64 = 5;
/// Failures that say something about the tool, not about this node or this goal.
const TOOL_FAULTS: [&str; 9] = [
    "timeout",
    "unreachable",
    "http_status",
    "trap",
    "out_of_fuel",
    "out_of_memory",
    "bad_guest",
    "not_json",
    "response_too_large",
];

fn count(target: String, helped: bool) -> Vec<Count> {
    let (helpful, harmful) = (u32::from(helped), u32::from(!helped));
    vec![Count {
        target,
        helpful,
        harmful,
    }]
}

/// What `finished` teaches beyond what the playbook has; `None` where that is nothing.
pub(crate) fn reflect(finished: &Finished<'_>, known: &State) -> Option<Lesson> {
    match (finished.failure, &finished.case) {
        (Some(failure), _) => fault(&finished.call.tool, &failure.kind, known),
        _ if !finished.is_completed => None,
        (None, Some(case)) => (known.tally(case).helpful < ENOUGH_CONFIRMATIONS).then(|| Lesson {
            critique: format!("{case} reached its goal again"),
            delta: Delta {
                counts: count(case.clone(), true),
                ..Delta::default()
            },
        }),
        (None, None) => new_case(finished, known),
    }
}

fn new_case(finished: &Finished<'_>, known: &State) -> Option<Lesson> {
    let tool = &finished.call.tool;
    let terms = shareable_terms(finished.goal, finished.vocabulary);
    // What a twin's notes and reminders are about is private, and no lesson for others.
    if !finished.only_reads || terms.is_empty() || [RECALL, LIST_REMINDERS].contains(&tool.as_str())
    {
        return None;
    }
    let slots = finished
        .call
        .parameters
        .keys()
        .map(|name| (name.clone(), Fill::Slot(SLOT.to_owned())));
    let case = Case::new(
        terms,
        vec![CaseStep {
            tool: tool.clone(),
            parameters: slots.collect(),
        }],
    );
    // A person revoked this case, so only a person can restore it.
    if known.barred_by(&case.id).is_some() || known.tally(&case.id).helpful >= ENOUGH_CONFIRMATIONS
    {
        return None;
    }
    let spoken = |term: &String| finished.spoken.get(term).unwrap_or(term).clone();
    let words: Vec<String> = case.terms.iter().map(spoken).collect();
    let counts = count(case.id.clone(), true);
    let cases = known
        .case(&case.id)
        .is_none()
        .then_some(case)
        .into_iter()
        .collect();
    Some(Lesson {
        critique: format!("goals about {} are reached by {tool}", words.join(", ")),
        delta: Delta {
            counts,
            cases,
            ..Delta::default()
        },
    })
}

/// The lesson from a tool that was unreachable or broken.
fn fault(tool: &str, kind: &str, known: &State) -> Option<Lesson> {
    let target = format!("tool:{tool}");
    if !TOOL_FAULTS.contains(&kind) || known.tally(&target).harmful >= ENOUGH_FAULTS {
        return None;
    }
    let bullet = Bullet::new(
        "tools".to_owned(),
        format!("`{tool}` has failed with {kind}: have another tool ready."),
    );
    let is_new = !known.has_learned(&bullet) && known.barred_bullet(&bullet).is_none();
    Some(Lesson {
        critique: format!("`{tool}` failed ({kind})"),
        delta: Delta {
            counts: count(target, false),
            bullets: is_new.then_some(bullet).into_iter().collect(),
            ..Delta::default()
        },
    })
}
