//! Searching a twin's working memory.

use std::{cmp::Reverse, collections::BTreeSet};

use pagi_store::{MemoryEntry, MemoryKind, Role};

use crate::{
    lexical::{Bm25, term_set},
    planner::{orders::asks_for_all, parts::only_asks},
};

/// Words that add no information: articles, and those that ask for a text to be remembered.
const EMPTY: [&str; 18] = [
    "", "a", "an", "the", "that", "please", "can", "could", "you", "remember", "note", "noted",
    "memories", "save", "store", "don", "t", "forget",
];
/// Verbs that can turn the words of a question into a statement.
const STATING: [&str; 7] = ["is", "are", "was", "were", "has", "have", "will"];

/// Whether an entry states something: it is not an answer of the twin, nor a mere question or command.
#[must_use]
pub fn is_note(entry: &MemoryEntry) -> bool {
    match entry.kind {
        MemoryKind::Added | MemoryKind::Goal => {
            entry.role == Role::System || !only_asks(&entry.content)
        }
        MemoryKind::Answer | MemoryKind::Echo => false,
    }
}

/// Whether an entry is worth searching: a note, or an answer that does not just repeat notes.
#[must_use]
pub fn tells(entry: &MemoryEntry) -> bool {
    is_note(entry) || entry.kind == MemoryKind::Answer
}

/// The notes that fit `query`, best first, and then what the twin answered before; each once. A query that
/// asks for all notes ("everything you remember") gets them, the newest first.
#[must_use]
pub fn recall(entries: Vec<MemoryEntry>, query: &str, limit: usize) -> Vec<(MemoryEntry, f64)> {
    let (mut notes, answers): (Vec<_>, Vec<_>) =
        entries.into_iter().filter(tells).partition(is_note);
    let asked = words(query);
    notes.retain(|entry| says_more(&entry.content, &asked));
    let enough = limit.saturating_mul(4);
    let found: Vec<(MemoryEntry, f64)> = if asks_for_all(query) {
        notes.sort_by_key(|note| Reverse(note.seq));
        notes
            .into_iter()
            .take(enough)
            .map(|note| (note, 1.0))
            .collect()
    } else {
        let mut found = search(notes, query, enough);
        found.extend(search(answers, query, enough));
        found
    };
    once(found, query, limit)
}

/// At most `limit` of the entries `found` for `query`, without those that add nothing to
/// another entry or to the query.
pub(crate) fn once(
    mut found: Vec<(MemoryEntry, f64)>,
    query: &str,
    limit: usize,
) -> Vec<(MemoryEntry, f64)> {
    let asked = words(query);
    found.retain(|(entry, _)| !is_note(entry) || says_more(&entry.content, &asked));
    let texts: Vec<String> = found
        .iter()
        .map(|(entry, _)| entry.content.to_lowercase())
        .collect();
    let is_original = |at: usize| {
        !texts.iter().enumerate().any(|(other, text)| {
            let same = texts[at] == *text;
            other != at && repeats(&texts[at], text) && (!same || other < at)
        })
    };
    let originals: Vec<bool> = (0..texts.len()).map(is_original).collect();
    found
        .into_iter()
        .zip(originals)
        .filter_map(|(entry, original)| original.then_some(entry))
        .take(limit)
        .collect()
}

fn words(text: &str) -> BTreeSet<String> {
    let lower = text.to_lowercase();
    let words = lower.split(|c: char| !c.is_alphanumeric());
    words.map(str::to_owned).collect()
}

/// Whether `text` tells more than the words of a question: "tea order" does not answer "what is the tea
/// order?", but "tea is out" answers "is tea out?".
fn says_more(text: &str, asked: &BTreeSet<String>) -> bool {
    words(text).iter().any(|word| {
        let word = word.as_str();
        !EMPTY.contains(&word) && (STATING.contains(&word) || !asked.contains(word))
    })
}

/// Whether `text` contains `other` and adds nothing to it.
fn repeats(text: &str, other: &str) -> bool {
    text.split_once(other).is_some_and(|(before, after)| {
        let mut rest = [before, after].into_iter().flat_map(words);
        rest.all(|word| EMPTY.contains(&word.as_str()))
    })
}

/// Entries that fit `query`, best first, with their scores. If the query has only function
/// words, falls back to a substring search.
#[must_use]
pub fn search(entries: Vec<MemoryEntry>, query: &str, limit: usize) -> Vec<(MemoryEntry, f64)> {
    let terms = term_set(query);
    let mut found: Vec<(MemoryEntry, f64)> = if terms.is_empty() {
        let needle = query.trim().to_lowercase();
        entries
            .into_iter()
            .filter(|entry| !needle.is_empty() && entry.content.to_lowercase().contains(&needle))
            .map(|entry| (entry, 1.0))
            .collect()
    } else {
        let index = Bm25::new(entries.iter().map(|entry| [(entry.content.as_str(), 1.0)]));
        let ranked = index.rank(&terms);
        let mut slots: Vec<Option<MemoryEntry>> = entries.into_iter().map(Some).collect();
        ranked
            .into_iter()
            .filter_map(|(at, score)| Some((slots.get_mut(at)?.take()?, score)))
            .collect()
    };
    // On equal scores, the newer entry comes first.
    found.sort_by(|a, b| b.1.total_cmp(&a.1).then(b.0.seq.cmp(&a.0.seq)));
    found.truncate(limit);
    found
}

#[cfg(test)]
mod tests {
    use pagi_store::Role;

    use super::*;

    fn entry(seq: u64, content: &str) -> MemoryEntry {
        MemoryEntry {
            seq,
            id: format!("m{seq}"),
            twin_id: "t".into(),
            role: Role::User,
            content: content.into(),
            ts: String::new(),
            kind: MemoryKind::Added,
        }
    }

    #[test]
    fn the_best_fit_comes_first_and_ties_go_to_the_newer() {
        let entries = vec![
            entry(1, "the key is under the mat"),
            entry(2, "buy milk"),
            entry(3, "the key is under the mat"),
        ];
        let found = search(entries.clone(), "where are my keys", 5);
        assert_eq!(found.iter().map(|(e, _)| e.seq).collect::<Vec<_>>(), [3, 1]);
        assert!(search(entries.clone(), "bread", 5).is_empty());
        assert_eq!(search(entries, "is under", 1).len(), 1);
    }

    /// What is recalled of `query` among what was `said`, oldest first. Its answers are echoes.
    fn recalled(said: &[(Role, &str)], query: &str) -> Vec<String> {
        let entries = said.iter().zip(1..).map(|((role, content), seq)| {
            let entry = entry(seq, content);
            MemoryEntry {
                role: *role,
                kind: if *role == Role::Assistant {
                    MemoryKind::Echo
                } else {
                    MemoryKind::Added
                },
                ..entry
            }
        });
        let found = recall(entries.collect(), query, 5);
        found.into_iter().map(|(entry, _)| entry.content).collect()
    }

    #[test]
    fn a_note_is_found_once_whatever_else_was_said() {
        let (user, twin) = (Role::User, Role::Assistant);
        let mut said = vec![
            (user, "Remember that the backup runs at 3"),
            (user, "Don't forget that the backup runs at 3"),
            (user, "the backup runs at 3"),
            (twin, "Noted: the backup runs at 3"),
            (user, "backup"),
        ];
        let question = "When does the backup run?";
        assert_eq!(recalled(&said, question), ["the backup runs at 3"]);
        for _ in 0..30 {
            said.push((user, question));
            said.push((twin, "memories:\n- the backup runs at 3"));
        }
        assert_eq!(recalled(&said, question), ["the backup runs at 3"]);
        said.push((user, "the backup runs at 3 on Mondays"));
        assert_eq!(recalled(&said, question).len(), 2, "it says more");
    }

    #[test]
    fn all_notes_are_told_where_all_are_asked_for() {
        let (user, twin) = (Role::User, Role::Assistant);
        let said = [
            (user, "lunch is at noon"),
            (user, "How much memory is free?"),
            (twin, "memory free 2 GiB"),
            (user, "the backup runs at 3"),
        ];
        for query in ["List everything you remember", "my notes"] {
            let found = recalled(&said, query);
            assert_eq!(found, ["the backup runs at 3", "lunch is at noon"]);
        }
    }

    #[test]
    fn an_answer_is_a_finding_unless_it_is_an_echo() {
        let text = "The backup takes an hour.";
        assert_eq!(recalled(&[(Role::Assistant, text)], "the backup"), [""; 0]);
        let answer = MemoryEntry {
            role: Role::Assistant,
            kind: MemoryKind::Answer,
            ..entry(1, text)
        };
        assert_eq!(recall(vec![answer], "the backup", 5).len(), 1);
    }

    #[test]
    fn orders_and_questions_are_no_findings() {
        let orders = [
            (Role::User, "Recall the tea order"),
            (Role::User, "tea order"),
            (Role::User, "What is the tea order"),
        ];
        assert_eq!(recalled(&orders, "the tea order"), [""; 0]);
        let note = [(Role::User, "the tea is out")];
        assert_eq!(recalled(&note, "Is the tea out?"), ["the tea is out"]);
    }
}
