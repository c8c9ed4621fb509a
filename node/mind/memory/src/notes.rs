//! Remembering a note, and answering a question from the notes.

use std::{cmp::Reverse, collections::BTreeSet};

use pagi_store::{Batch, MemoryEntry, Role};

use crate::{
    error::MemoryError,
    index::Hit,
    memory::{Memory, check_note},
    question::{Coverage, Question, Synonyms, is_exact},
    reply::{self, MAX_CHOICES, Recalled, Remembered, Scored},
    words::{Word, normalized, stems, words},
};

/// Number of notes in an answer if no limit is given.
const ANSWER_NOTES: usize = 5;
/// Number of notes listed without a query if no limit is given.
const LISTED_NOTES: usize = 50;
/// Minimum number of notes that each kind of search contributes to a decision.
pub(crate) const CANDIDATES: usize = 16;
/// Minimum fraction of a question's keywords in a related note.
const RELATED_OVERLAP: f64 = 0.25;
/// Minimum [`Hit::similarity`] of a related note.
const RELATED_SIMILARITY: f32 = 0.42;
/// Minimum [`Hit::similarity`] at which a new note may be a correction of an old one.
const CORRECTION_SIMILARITY: f32 = 0.6;
/// Minimum cosine of synonyms. MiniLM gives "wife" and "husband" 0.85.
const SYNONYM_COSINE: f32 = 0.865;
/// Minimum cosine of a class and its member. MiniLM gives "colour" and "blue" 0.79.
const CLASS_COSINE: f32 = 0.72;
/// Maximum number of words of notes that are embedded for one question.
const MAX_EMBEDDED_WORDS: usize = 48;

/// A note that may answer a question.
struct Candidate {
    hit: Hit,
    words: Vec<Word>,
}

impl Memory {
    /// Keeps `content` as a note of the user; the same content again adds none. A similar older note is never
    /// replaced: the reply offers to forget it.
    ///
    /// # Errors
    /// [`MemoryError::Invalid`] for a content that is blank or over [`crate::MAX_NOTE_BYTES`].
    pub async fn remember(&self, twin_id: &str, content: &str) -> Result<Remembered, MemoryError> {
        self.require(twin_id)?;
        check_note(content)?;
        let _writing = self.writing().lock().await;
        let (stems, same) = (stems(content), normalized(content));
        let is_same = |note: &MemoryEntry| normalized(&note.content) == same;
        let hits = self.hits(twin_id, content, &stems, CANDIDATES).await?;
        let mut similar: Vec<MemoryEntry> = (hits.into_iter())
            .filter(|hit| !is_same(&hit.note) && may_correct(&stems, hit))
            .map(|hit| hit.note)
            .take(MAX_CHOICES)
            .collect();
        similar.sort_by_key(|note| Reverse(note.seq));

        let index = self.index(twin_id).await?;
        let existing = index
            .notes
            .iter()
            .rfind(|note| is_same(note) && note.provenance.caller == self.scope.reader)
            .map(|note| note.seq);
        drop(index);
        let existing = existing.map(|seq| self.store().memory(twin_id, seq));
        let note = match existing.transpose()?.flatten() {
            None => {
                self.write_note(Batch::new(), twin_id, Role::User, content)
                    .await?
            }
            Some(old) if similar.iter().all(|note| note.seq < old.seq) => {
                return Ok(reply::already_noted(&old));
            }
            // The fact has changed back, so its note must be the newest again.
            Some(old) => {
                let _index = self.evict(twin_id, BTreeSet::from([old.seq])).await?;
                self.write_note(Batch::new().forget(old), twin_id, Role::User, content)
                    .await?
            }
        };
        Ok(reply::noted(&note, &similar))
    }

    /// Answers any request from the notes, or fails: [`Memory::recall`] with the default limit.
    ///
    /// # Errors
    /// Those of every method.
    pub async fn answer(&self, twin_id: &str, question: &str) -> Result<Recalled, MemoryError> {
        self.recall(twin_id, Some(question), None).await
    }

    /// The notes that answer `query`, newest first (5 unless `limit` is given). Without a query, or for one such
    /// as "What do you remember?", all notes (50 unless given).
    ///
    /// # Errors
    /// Those of every method.
    pub async fn recall(
        &self,
        twin_id: &str,
        query: Option<&str>,
        limit: Option<usize>,
    ) -> Result<Recalled, MemoryError> {
        self.require(twin_id)?;
        let query = query.unwrap_or_default().trim();
        let question = Question::parse(query);
        if query.is_empty() || question.is_for_all_notes {
            let index = self.index(twin_id).await?;
            let shown = || index.notes.iter().rev().filter(|note| self.shows(note));
            let newest = shown().take(limit.unwrap_or(LISTED_NOTES).max(1));
            let notes: Vec<Scored> = newest.map(|note| (note.clone(), 1.0)).collect();
            let omitted = shown().count() - notes.len();
            return Ok(Recalled {
                is_everything: true,
                ..reply::answered(notes, omitted)
            });
        }
        if question.keywords.is_empty() {
            return Ok(reply::unanswered(Vec::new()));
        }
        let limit = limit.unwrap_or(ANSWER_NOTES).max(1);
        let hits = self
            .hits(twin_id, query, &question.stems(), limit.max(CANDIDATES))
            .await?;
        let mut candidates = Vec::new();
        for hit in hits {
            let words = words(&hit.note.content);
            if is_related(&question, &hit, &words) {
                candidates.push(Candidate { hit, words });
            }
        }
        let synonyms = self.synonyms(&question, &candidates).await;
        Ok(decide(&question, candidates, &synonyms, limit))
    }

    /// The words of the best candidates that mean the same as a keyword; none without a model.
    async fn synonyms(&self, question: &Question, candidates: &[Candidate]) -> Synonyms {
        let keywords: Vec<_> = question
            .keywords
            .iter()
            .filter(|key| !key.is_exact)
            .collect();
        let mut seen = BTreeSet::new();
        let others: Vec<&String> = (candidates.iter())
            .filter(|candidate| question.overlap(&candidate.words) < 1.0)
            .flat_map(|candidate| &candidate.words)
            .filter(|word| word.stem.is_some() && !is_exact(word) && seen.insert(&word.text))
            .map(|word| &word.text)
            .take(MAX_EMBEDDED_WORDS)
            .collect();
        let mut synonyms = Synonyms::new();
        if others.is_empty() || keywords.is_empty() || keywords.len() > MAX_EMBEDDED_WORDS {
            return synonyms;
        }
        let texts = keywords
            .iter()
            .map(|key| &key.text)
            .chain(others.iter().copied());
        let vectors = self.embed(texts.cloned().collect()).await;
        for (key, wanted) in keywords.iter().zip(&vectors) {
            let least = if key.is_class {
                CLASS_COSINE
            } else {
                SYNONYM_COSINE
            };
            for (word, vector) in others.iter().zip(vectors.iter().skip(keywords.len())) {
                if let (Some(wanted), Some(vector)) = (wanted, vector)
                    && wanted.likeness(vector) >= least
                {
                    synonyms.insert((key.stem.clone(), (*word).clone()));
                }
            }
        }
        synonyms
    }
}

pub(crate) fn is_related(question: &Question, hit: &Hit, words: &[Word]) -> bool {
    question.overlap(words) >= RELATED_OVERLAP || hit.similarity >= RELATED_SIMILARITY
}

/// Whether a note with `stems` may be a correction of `old`: it has half the words of the shorter, or a close meaning.
fn may_correct(new: &BTreeSet<String>, old: &Hit) -> bool {
    let old_stems = stems(&old.note.content);
    let shared = new.intersection(&old_stems).count();
    shared > 0 && shared * 2 >= new.len().min(old_stems.len())
        || old.similarity >= CORRECTION_SIMILARITY
}

/// The reply to `question`, given its related notes, best first.
fn decide(
    question: &Question,
    candidates: Vec<Candidate>,
    synonyms: &Synonyms,
    limit: usize,
) -> Recalled {
    let coverage = |candidate: &Candidate| question.coverage(&candidate.words, synonyms);
    let scored = |candidate: &Candidate| (candidate.hit.note.clone(), candidate.hit.score);
    let full = candidates
        .iter()
        .filter(|candidate| coverage(candidate) == Coverage::Full);
    let Some(newest) = full.max_by_key(|candidate| candidate.hit.note.seq) else {
        return reply::unanswered(candidates.iter().take(limit).map(scored).collect());
    };
    // A later note in other words may correct the answer, which must then not stand alone.
    let may_update = |later: &Candidate| {
        later.hit.note.seq > newest.hit.note.seq
            && (coverage(later) == Coverage::Topic
                || question.overlap(&later.words) < 1.0 && question.may_be_updated_by(&later.words))
    };
    let mut later: Vec<Scored> = candidates
        .iter()
        .filter(|one| may_update(one))
        .map(scored)
        .collect();
    // The note that answers always keeps a place.
    later.truncate((limit - 1).min(MAX_CHOICES - 1));
    let full = candidates
        .iter()
        .filter(|candidate| coverage(candidate) == Coverage::Full);
    let mut notes: Vec<Scored> = full.map(scored).chain(later).collect();
    notes.sort_by_key(|(note, _)| Reverse(note.seq));
    let omitted = notes.len().saturating_sub(limit);
    notes.truncate(limit);
    reply::answered(notes, omitted)
}
