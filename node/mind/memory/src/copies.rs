//! Whether a text repeats a note. Pure. It errs toward yes, since it only decides on history and logs.

use std::collections::BTreeSet;

use pagi_store::{MemoryEntry, MemoryKind};
use serde_json::Value;

use crate::{
    lexical::is_unspaced,
    words::{normalized, stems},
};

/// What stands in a log in place of a forgotten text.
const REDACTED: &str = "[forgotten]";
/// Number of leading characters by which a quotation is recognised, since quotations may be cut short.
const PREFIX_CHARS: usize = 60;
/// Minimum length of a word with digits that identifies a note by itself, characters.
const MIN_CODE_CHARS: usize = 4;
/// Members of logged objects that the node writes itself and reads again.
const STRUCTURAL: &[&str] = &[
    "tool", "status", "state", "role", "kind", "model", "id", "twin_id", "did", "ts",
];

/// What recognises the copies of one text.
#[derive(Clone, Debug)]
pub(crate) struct Fingerprint {
    prefix: String,
    /// Empty if only quotations count.
    stems: BTreeSet<String>,
    /// Whole texts that are copies too.
    texts: BTreeSet<String>,
}

impl Fingerprint {
    /// A note is also recognised in other wording; a goal or an answer only where it is quoted.
    pub(crate) fn of(entry: &MemoryEntry) -> Self {
        let plain = plain(&entry.content);
        let mut prefix: String = plain.chars().take(PREFIX_CHARS).collect();
        // Without spaces between words, a quotation has no boundary to check.
        if prefix.contains(is_unspaced) {
            prefix = prefix.trim().to_owned();
        }
        Self {
            prefix,
            stems: match entry.kind {
                MemoryKind::Added => stems(&entry.content),
                _ => BTreeSet::new(),
            },
            texts: BTreeSet::from([entry.content.clone()]),
        }
    }

    /// Makes the whole of `text` count as a copy.
    pub(crate) fn include(&mut self, text: &str) {
        self.texts.insert(text.to_owned());
    }

    /// Whether `text` quotes the note, has three quarters of its words, or has a code from it.
    pub(crate) fn is_in(&self, text: &str) -> bool {
        let plain = plain(text);
        if self.texts.contains(text)
            || !self.prefix.trim().is_empty() && plain.contains(&self.prefix)
        {
            return true;
        }
        // Stemming every text of a full log would take long, and most share not even the start of a word.
        let may_occur = |stem: &&String| plain.contains(stem.get(..3).unwrap_or(stem));
        self.suffices(self.stems.iter().filter(may_occur))
            && self.suffices(self.stems.intersection(&stems(text)))
    }

    fn suffices<'a>(&self, shared: impl Iterator<Item = &'a String>) -> bool {
        let shared: Vec<&String> = shared.collect();
        !shared.is_empty() && shared.len() * 4 >= self.stems.len() * 3
            || shared.iter().any(|stem| is_code(stem))
    }

    /// Whether `goal` shares a word with the note.
    pub(crate) fn is_topic_of(&self, goal: &str) -> bool {
        !self.stems.is_disjoint(&stems(goal))
    }

    /// Whether `goal` names the note's topic and `answer` supplies another of its words.
    fn is_source_of(&self, goal: &str, answer: &str) -> bool {
        self.is_topic_of(goal) && {
            let (goal, answer) = (stems(goal), stems(answer));
            (self.stems.difference(&goal)).any(|stem| answer.contains(stem))
        }
    }

    /// Replaces each copy among the strings in `value`. Returns whether there was one.
    pub(crate) fn redact(&self, value: &mut Value) -> bool {
        let mut is_changed = false;
        match value {
            Value::String(text) if text != REDACTED && self.is_in(text) => {
                REDACTED.clone_into(text);
                is_changed = true;
            }
            Value::Array(items) => items
                .iter_mut()
                .for_each(|item| is_changed |= self.redact(item)),
            Value::Object(members) => members
                .iter_mut()
                .filter(|(name, _)| !STRUCTURAL.contains(&name.as_str()))
                .for_each(|(_, member)| is_changed |= self.redact(member)),
            _ => {}
        }
        is_changed
    }
}

/// Lower case, with one space in place of all punctuation and at both ends.
fn plain(text: &str) -> String {
    let lower = text.to_lowercase();
    let words = lower.split(|c: char| !c.is_alphanumeric());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    format!(" {} ", words.join(" "))
}

/// A PIN or a password, but not a year.
fn is_code(word: &str) -> bool {
    let is_year = word
        .parse()
        .is_ok_and(|year: u16| (1900..2100).contains(&year));
    word.len() >= MIN_CODE_CHARS && word.contains(|c: char| c.is_ascii_digit()) && !is_year
}

/// `target` and its copies among `entries`, which are a twin's whole memory, oldest first.
pub(crate) fn copies<'a>(target: &MemoryEntry, entries: &'a [MemoryEntry]) -> Vec<&'a MemoryEntry> {
    let fingerprint = Fingerprint::of(target);
    let same_note = normalized(&target.content);
    let mut found = Vec::new();
    // The goal that has no answer yet, and whether it is a copy.
    let mut open: Option<(&MemoryEntry, bool)> = None;
    for entry in entries {
        let is_copy = match entry.kind {
            MemoryKind::Added => {
                // A newer note in another spelling is a correction of the target, not a copy.
                let is_copy = target.kind == MemoryKind::Added
                    && (entry.content == target.content
                        || entry.seq < target.seq && normalized(&entry.content) == same_note);
                // A model may have reworded the goal that led to the note.
                if let Some((goal, is_found @ false)) = &mut open
                    && is_copy
                    && goal.seq + 1 == entry.seq
                    && fingerprint.is_topic_of(&goal.content)
                {
                    found.push(*goal);
                    *is_found = true;
                }
                is_copy
            }
            MemoryKind::Goal => {
                let is_copy = fingerprint.is_in(&entry.content);
                open = Some((entry, is_copy));
                is_copy
            }
            MemoryKind::Answer | MemoryKind::Echo => {
                open.take().is_some_and(|(goal, is_copy)| {
                    is_copy
                        || entry.seq > target.seq
                            && fingerprint.is_source_of(&goal.content, &entry.content)
                }) || fingerprint.is_in(&entry.content)
            }
        };
        if is_copy {
            found.push(entry);
        }
    }
    found
}
