//! What the memory tools say to the user. Pure, apart from the machine's time zone.

use jiff::{Timestamp, tz::TimeZone};
use pagi_api::{
    callers::Marks,
    goal::{Choice, GoalStatus, Source, ToolReply},
    twins,
};
use pagi_store::MemoryEntry;
use serde::Serialize;
use serde_json::json;

use crate::memory::view;

/// The name of the tool that choices call to remove a note, with the parameter `id`.
pub const FORGET: &str = "forget";
/// Maximum number of choices in a reply.
pub(crate) const MAX_CHOICES: usize = 3;
/// Number of related notes quoted when none answers.
const NEAREST: usize = 2;
/// Maximum length of a quotation that only identifies a note, characters.
const EXCERPT_CHARS: usize = 160;

/// The result of the tool `remember`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Remembered {
    /// Always completed. Its choices offer to forget similar older notes.
    #[serde(flatten)]
    pub reply: ToolReply,
    /// The note's id.
    pub id: String,
}

/// The result of the tool `recall`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Recalled {
    /// Completed if a note answers the question, else failed.
    #[serde(flatten)]
    pub reply: ToolReply,
    /// The notes that answer, newest first; on failure the related notes, nearest first, if there are any.
    pub memories: Vec<twins::Memory>,
    /// They are all notes, since the query asks for nothing in particular.
    #[serde(skip)]
    pub is_everything: bool,
}

/// A note and how well it matches a query; higher is better.
pub(crate) type Scored = (MemoryEntry, f64);

fn reply(status: GoalStatus, text: impl Into<String>) -> ToolReply {
    ToolReply {
        text: text.into(),
        status: Some(status),
        choices: Vec::new(),
        sources: Vec::new(),
        marks: Marks::new(),
    }
}

fn marks<'a>(notes: impl IntoIterator<Item = &'a MemoryEntry>) -> Marks {
    let notes = notes.into_iter();
    notes.flat_map(|note| note.provenance.all_marks()).collect()
}

fn date(note: &MemoryEntry) -> String {
    match note.ts.parse::<Timestamp>() {
        Ok(time) => {
            let local = time.to_zoned_datetime(TimeZone::system());
            local.strftime("%-d %B %Y").to_string()
        }
        Err(_) => note.ts.clone(),
    }
}

fn excerpt(note: &MemoryEntry) -> String {
    let line = note
        .content
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let more = if line.chars().count() > EXCERPT_CHARS {
        "…"
    } else {
        ""
    };
    format!("\"{line:.EXCERPT_CHARS$}{more}\" ({})", date(note))
}

fn bullets<'a>(notes: impl IntoIterator<Item = &'a MemoryEntry>) -> String {
    let lines = notes
        .into_iter()
        .map(|note| format!("\n- {}", excerpt(note)));
    lines.collect()
}

fn forget_choice(note: &MemoryEntry) -> Choice {
    Choice {
        tool: FORGET.to_owned(),
        parameters: json!({"id": note.id}),
        label: format!("Forget {}", excerpt(note)),
    }
}

fn views(notes: Vec<Scored>) -> Vec<twins::Memory> {
    let notes = notes.into_iter();
    notes.map(|(note, score)| view(note, Some(score))).collect()
}

/// A note was stored; `similar` are older ones that it may replace.
pub(crate) fn noted(note: &MemoryEntry, similar: &[MemoryEntry]) -> Remembered {
    let question = match similar {
        [] => String::new(),
        [_] => "\nDoes it replace this note?".to_owned(),
        _ => "\nDoes it replace one of these notes?".to_owned(),
    };
    let text = format!("Noted: {}{question}", note.content);
    Remembered {
        reply: ToolReply {
            choices: similar.iter().map(forget_choice).collect(),
            marks: marks(similar),
            ..reply(GoalStatus::Completed, text)
        },
        id: note.id.clone(),
    }
}

pub(crate) fn already_noted(note: &MemoryEntry) -> Remembered {
    let text = format!("Noted already: {}", excerpt(note));
    Remembered {
        reply: reply(GoalStatus::Completed, text),
        id: note.id.clone(),
    }
}

/// `notes` answer, newest first; `omitted` older ones would too.
pub(crate) fn answered(notes: Vec<Scored>, omitted: usize) -> Recalled {
    let mut text = match notes.as_slice() {
        [] => "There are no notes yet.".to_owned(),
        [(note, _)] => format!("Your note of {}: {}", date(note), note.content),
        many => many
            .iter()
            .fold("Your notes, newest first:".to_owned(), |text, (note, _)| {
                text + &format!("\n- {} ({})", note.content, date(note))
            }),
    };
    if omitted > 0 {
        text += &format!("\nOlder notes not shown: {omitted}. `pagi memory search` finds them.");
    }
    let source = |(note, _): &Scored| Source::Note {
        id: note.id.clone(),
        ts: note.ts.clone(),
    };
    Recalled {
        reply: ToolReply {
            sources: notes.iter().map(source).collect(),
            marks: marks(notes.iter().map(|(note, _)| note)),
            ..reply(GoalStatus::Completed, text)
        },
        memories: views(notes),
        is_everything: false,
    }
}

/// No note answers; `related` are the nearest, best first.
pub(crate) fn unanswered(related: Vec<Scored>) -> Recalled {
    let mut nearest: Vec<&MemoryEntry> =
        related.iter().take(NEAREST).map(|(note, _)| note).collect();
    nearest.sort_by_key(|note| std::cmp::Reverse(note.seq));
    let text = match nearest.is_empty() {
        true => "I have no note on that.".to_owned(),
        false => format!(
            "I found no note that answers that. The nearest:{}",
            bullets(nearest)
        ),
    };
    Recalled {
        reply: ToolReply {
            marks: marks(related.iter().map(|(note, _)| note)),
            ..reply(GoalStatus::Failed, text)
        },
        memories: views(related),
        is_everything: false,
    }
}

/// Does not quote the note, since this reply goes into the history.
pub(crate) fn forgotten(note: &MemoryEntry) -> ToolReply {
    let text = format!("I forgot the note of {}, and its copies.", date(note));
    reply(GoalStatus::Completed, text)
}

pub(crate) fn which_to_forget(notes: &[MemoryEntry]) -> ToolReply {
    let text = match notes {
        [] => return nothing_to_forget(),
        [note] => format!("Shall I forget the note {}?", excerpt(note)),
        _ => "Which note shall I forget?".to_owned(),
    };
    ToolReply {
        choices: notes.iter().map(forget_choice).collect(),
        marks: marks(notes),
        ..reply(GoalStatus::Unsure, text)
    }
}

pub(crate) fn nothing_to_forget() -> ToolReply {
    let text = "I found no such note, so nothing was forgotten. Name some of its words; \
                `pagi memory list` shows them.";
    reply(GoalStatus::Failed, text)
}
