//! Which of the texts that a goal reads are outside text. Pure.

use std::collections::{BTreeMap, BTreeSet};

use pagi_api::{
    callers::{Mark, Marks, Provenance},
    tools::ToolInfo,
};
use pagi_memory::lexical::term_set;
use pagi_messages::Did;
use pagi_playbook::State;
use pagi_store::{MemoryEntry, MemoryKind, Role};

use crate::{cases::KnownCase, context::SYSTEM_PROMPT, trace::Trace};

impl Trace {
    /// Records that the goal reads a text with these marks. A caller's own words are no outside text to it.
    pub(crate) fn read(&mut self, marks: impl IntoIterator<Item = Mark>) {
        let own = self.access.caller().cloned().map(|id| Mark::Caller { id });
        let marks = marks.into_iter().filter(|mark| Some(mark) != own.as_ref());
        self.marks.extend(marks);
    }

    /// The provenance of a text that the goal writes now.
    pub(crate) fn provenance(&self) -> Provenance {
        Provenance {
            caller: self.access.caller().cloned(),
            marks: self.marks.clone(),
        }
    }
}

fn is_answer(entry: &MemoryEntry) -> bool {
    entry.kind != MemoryKind::Added && entry.role == Role::Assistant
}

/// The marks that a goal gets from being shown `entry`.
pub(crate) fn of_entry(entry: &MemoryEntry) -> Marks {
    match is_answer(entry) && !entry.provenance.marks.is_empty() {
        true => [Mark::Answer].into(),
        false => entry.provenance.all_marks().collect(),
    }
}

/// Leaves out the answers that only inherited a mark, once no answer is left that read outside text itself.
/// Otherwise each answer would mark the next, without end.
pub(crate) fn drop_inherited(entries: &mut Vec<MemoryEntry>) {
    let has_read = |entry: &MemoryEntry| {
        let mut marks = entry.provenance.marks.iter();
        is_answer(entry) && marks.any(|mark| *mark != Mark::Answer)
    };
    if !entries.iter().any(has_read) {
        entries.retain(|entry| !is_answer(entry) || entry.provenance.marks.is_empty());
    }
}

/// The marks of the parts that a context may have, by their references. `own` are the DIDs of this node's twins.
pub(crate) fn by_reference(
    memories: &[MemoryEntry],
    playbook: &State,
    own: &BTreeSet<Did>,
) -> BTreeMap<String, Marks> {
    let bullets = playbook.bullets().map(|(bullet, _)| bullet.id.as_str());
    let instructions = playbook
        .setting_authors("instructions")
        .any(|author| !own.contains(author));
    let lessons = bullets
        .filter(|id| !playbook.is_founded_or_by(id, own))
        .chain(instructions.then_some(SYSTEM_PROMPT))
        .map(|reference| (reference.to_owned(), Marks::from([Mark::Lesson])));
    let memories = memories.iter();
    let memories = memories.map(|entry| (entry.id.clone(), of_entry(entry)));
    lessons.chain(memories).collect()
}

/// Reduces `cases` to words of the goal and names of `tools`, so that they show a model no outside text.
pub(crate) fn without_outside_text(cases: &mut Vec<KnownCase>, goal: &str, tools: &[ToolInfo]) {
    let words = term_set(goal);
    cases.retain_mut(|KnownCase { case, .. }| {
        case.terms.retain(|term| words.contains(term));
        let mut steps = case.steps.iter();
        steps.all(|step| tools.iter().any(|tool| tool.name == step.tool))
    });
}
