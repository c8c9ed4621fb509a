//! The handle: adding, listing and searching entries.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, PoisonError},
};

use pagi_api::{
    callers::{Marks, MemoryScope, Provenance},
    now_ms, now_text,
    twins::{self, AppendMemory, EntryKind},
};
use pagi_messages::{Event, EventType, event::from_unix_ms};
use pagi_model::{Models, Vector};
use pagi_store::{Batch, MemoryEntry, MemoryKind, Role, Store};
use serde_json::json;
use tokio::sync::{Mutex, OwnedMutexGuard};
use uuid::Uuid;

use crate::{
    copies::Fingerprint,
    error::MemoryError,
    index::{Hit, Index},
    question::Question,
    reply::Scored,
    words::{normalized, stems, words},
};

/// Longest note, bytes.
pub const MAX_NOTE_BYTES: usize = 64 * 1024;
/// Number of entries listed if no limit is given.
const LISTED: usize = 1_000;
/// Number of newest entries that every context gets: three goals with their answers, and the running goal.
const CONTEXT_RECENT: usize = 7;
/// Maximum number of older goals that a context gets.
const CONTEXT_GOALS: usize = 3;
/// Maximum number of matching notes that a context gets.
const CONTEXT_NOTES: usize = 100;
/// Number of notes per batch when embedding in the background.
const EMBEDDED_AT_ONCE: usize = 64;
/// Minimum [`Hit::similarity`] at which a search lists a note that shares no word with the query.
const MIN_SEARCH_SIMILARITY: f32 = 0.25;

/// A cloneable handle to the memories of a node's twins.
///
/// Every method that takes a twin's id returns [`MemoryError::UnknownTwin`] if there is no such twin, and
/// [`MemoryError::Store`] if the store fails. If the embedding model fails, notes are found by words alone.
#[derive(Clone)]
pub struct Memory {
    inner: Arc<Inner>,
    /// What searches, contexts and the history show. Its reader also writes the new notes.
    pub(crate) scope: MemoryScope,
    /// The marks of new notes.
    marks: Marks,
}

struct Inner {
    store: Store,
    models: Models,
    /// By twin, built on demand.
    indexes: std::sync::Mutex<BTreeMap<String, Arc<Mutex<Index>>>>,
    /// Held from looking for a note's copies to writing.
    writing: Mutex<()>,
    /// Held by the task that embeds notes in the background.
    embedding: Mutex<()>,
}

impl Memory {
    /// The memories in `store`, searched with the embedding model of `models` whenever one is installed.
    #[must_use]
    pub fn new(store: Store, models: Models) -> Self {
        let inner = Inner {
            store,
            models,
            indexes: std::sync::Mutex::default(),
            writing: Mutex::default(),
            embedding: Mutex::default(),
        };
        Self {
            inner: Arc::new(inner),
            scope: MemoryScope::default(),
            marks: Marks::new(),
        }
    }

    /// The same memories as the reader of `scope` finds them, in place of the owner. New notes are stored as that
    /// reader's, with `marks`.
    #[must_use]
    pub fn within(&self, scope: MemoryScope, marks: Marks) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            scope,
            marks,
        }
    }

    pub(crate) fn shows(&self, entry: &MemoryEntry) -> bool {
        match entry.kind {
            MemoryKind::Added => self.scope.shows_note(&entry.provenance),
            _ => self.scope.shows_history(&entry.provenance),
        }
    }

    /// Adds a note, even if there is an identical one.
    ///
    /// # Errors
    /// [`MemoryError::Invalid`] for an unknown role, or a content that is blank or over [`MAX_NOTE_BYTES`].
    pub async fn append(
        &self,
        twin_id: &str,
        entry: AppendMemory,
    ) -> Result<twins::Memory, MemoryError> {
        self.require(twin_id)?;
        let role = entry.role.parse::<Role>();
        let role = role.map_err(|error| MemoryError::Invalid(error.to_string()))?;
        check_note(&entry.content)?;
        let note = self.write_note(Batch::new(), twin_id, role, &entry.content);
        Ok(view(note.await?, None))
    }

    /// The newest `limit` entries of every kind (1,000 unless given), oldest first.
    ///
    /// # Errors
    /// Those of every method.
    pub fn list(
        &self,
        twin_id: &str,
        limit: Option<usize>,
    ) -> Result<Vec<twins::Memory>, MemoryError> {
        self.require(twin_id)?;
        let entries = self
            .store()
            .memories(twin_id, limit.or(Some(LISTED)), true)?;
        Ok(entries
            .into_iter()
            .rev()
            .map(|entry| view(entry, None))
            .collect())
    }

    /// The newest `count` goals and answers, oldest first. A running goal is the last of them.
    ///
    /// # Errors
    /// Those of every method.
    pub fn history(&self, twin_id: &str, count: usize) -> Result<Vec<MemoryEntry>, MemoryError> {
        self.require(twin_id)?;
        let mut window = count;
        loop {
            let mut entries = self.store().memories(twin_id, Some(window), true)?;
            let is_all = entries.len() < window;
            entries.retain(|entry| entry.kind != MemoryKind::Added);
            if is_all || entries.len() >= count {
                entries.truncate(count);
                entries.retain(|entry| self.shows(entry));
                entries.reverse();
                return Ok(entries);
            }
            window = window.saturating_mul(4);
        }
    }

    /// The entries from which a model's context for `goal` is chosen, oldest first: the newest few, the notes
    /// that share a word with it, and some earlier goals that do. Older answers are left out.
    ///
    /// # Errors
    /// Those of every method.
    pub async fn context(
        &self,
        twin_id: &str,
        goal: &str,
    ) -> Result<Vec<MemoryEntry>, MemoryError> {
        self.require(twin_id)?;
        let stems = stems(goal);
        let hits = self
            .index(twin_id)
            .await?
            .search(&stems, None, CONTEXT_NOTES, &self.scope);
        let mut entries: Vec<MemoryEntry> = hits.into_iter().map(|hit| hit.note).collect();
        let goals = self
            .earlier_goals(twin_id, goal, &entries, CONTEXT_GOALS)
            .await?;
        entries.extend(goals.into_iter().map(|(goal, _)| goal));
        entries.extend(self.store().memories(twin_id, Some(CONTEXT_RECENT), true)?);
        entries.retain(|entry| self.shows(entry));
        entries.sort_by_key(|entry| entry.seq);
        entries.dedup_by_key(|entry| entry.seq);
        Ok(entries)
    }

    /// At most `limit` entries: the notes of [`Memory::search_notes`], then the user's matching earlier goals.
    /// A goal that left a note, or that equals the query, is left out.
    ///
    /// # Errors
    /// Those of every method.
    pub async fn search(
        &self,
        twin_id: &str,
        query: &str,
        limit: usize,
    ) -> Result<Vec<twins::Memory>, MemoryError> {
        let mut found = self.ranked_notes(twin_id, query, limit).await?;
        let notes: Vec<MemoryEntry> = found.iter().map(|(note, _)| note.clone()).collect();
        found.extend(
            self.earlier_goals(twin_id, query, &notes, limit - notes.len())
                .await?,
        );
        Ok(found
            .into_iter()
            .map(|(entry, score)| view(entry, Some(score)))
            .collect())
    }

    /// At most `limit` notes that match `query`, whether they answer it or not: those with all of its words, newest
    /// first, then the others, best first.
    ///
    /// # Errors
    /// Those of every method.
    pub async fn search_notes(
        &self,
        twin_id: &str,
        query: &str,
        limit: usize,
    ) -> Result<Vec<twins::Memory>, MemoryError> {
        let found = self.ranked_notes(twin_id, query, limit).await?.into_iter();
        Ok(found.map(|(note, score)| view(note, Some(score))).collect())
    }

    /// Embeds a twin's new notes in the background, if a model is installed, so that a search need not wait.
    pub fn prepare(&self, twin_id: &str) {
        if self.models().name_for_notes().is_none() {
            return;
        }
        let (memory, twin_id) = (self.clone(), twin_id.to_owned());
        pagi_api::spawn(async move {
            if let Err(error) = memory.embed_pending(&twin_id).await {
                tracing::warn!(%error, "notes were not embedded");
            }
        });
    }

    async fn embed_pending(&self, twin_id: &str) -> Result<(), MemoryError> {
        // One task at a time, so that a search waits for one batch at most.
        let _embedding = self.inner.embedding.lock().await;
        loop {
            let mut index = self.index(twin_id).await?;
            if !index.has_pending() {
                return Ok(());
            }
            index.embed(self.models(), EMBEDDED_AT_ONCE).await?;
        }
    }

    async fn ranked_notes(
        &self,
        twin_id: &str,
        query: &str,
        limit: usize,
    ) -> Result<Vec<Scored>, MemoryError> {
        self.require(twin_id)?;
        let question = Question::parse(query);
        let mut found = Vec::new();
        for hit in self.hits(twin_id, query, &question.stems(), limit).await? {
            let overlap = question.overlap(&words(&hit.note.content));
            if overlap > 0.0 || hit.similarity >= MIN_SEARCH_SIMILARITY {
                found.push((Reverse((overlap >= 1.0).then_some(hit.note.seq)), hit));
            }
        }
        found.sort_by_key(|(newest_complete, _)| *newest_complete);
        let mut found: Vec<Scored> = found
            .into_iter()
            .map(|(_, hit)| (hit.note, hit.score))
            .collect();
        // Function words, parts of words and single Chinese characters are not in the index.
        let needle = normalized(query);
        if found.is_empty() && !needle.is_empty() {
            let index = self.index(twin_id).await?;
            let notes = index.notes.iter().rev().filter(|note| self.shows(note));
            let notes = notes.filter(|note| normalized(&note.content).contains(&needle));
            found.extend(notes.take(limit).map(|note| (note.clone(), 1.0)));
        }
        found.truncate(limit);
        Ok(found)
    }

    /// At most `limit` distinct goals that match `query`, best first, without those that hold one of `notes`.
    async fn earlier_goals(
        &self,
        twin_id: &str,
        query: &str,
        notes: &[MemoryEntry],
        limit: usize,
    ) -> Result<Vec<Scored>, MemoryError> {
        let stems = Question::parse(query).stems();
        let ranked = self.index(twin_id).await?.rank_goals(&stems);
        let notes: Vec<Fingerprint> = notes.iter().map(Fingerprint::of).collect();
        let (mut goals, mut seen) = (Vec::new(), BTreeSet::from([normalized(query)]));
        for (seq, score) in ranked {
            if goals.len() == limit {
                break;
            }
            let goal = self.store().memory(twin_id, seq)?;
            let Some(goal) = goal.filter(|goal| seen.insert(normalized(&goal.content))) else {
                continue;
            };
            let has_note = self.store().memory(twin_id, seq + 1)?.is_some_and(|next| {
                next.kind == MemoryKind::Added && Fingerprint::of(&next).is_in(&goal.content)
            });
            if !has_note && !notes.iter().any(|note| note.is_in(&goal.content)) {
                goals.push((goal, score));
            }
        }
        Ok(goals)
    }

    /// The notes nearest to `text`, best first; up to three times `most`. Of identical notes only the newest.
    pub(crate) async fn hits(
        &self,
        twin_id: &str,
        text: &str,
        stems: &BTreeSet<String>,
        most: usize,
    ) -> Result<Vec<Hit>, MemoryError> {
        let mut index = self.index(twin_id).await?;
        let mut query = None;
        if !index.notes.is_empty() {
            query = self.embed(vec![text.to_owned()]).await.pop().flatten();
        }
        let awaited = index.awaited();
        if query.is_some() {
            match index.embed(self.models(), awaited).await {
                Ok(()) if index.has_pending() => self.prepare(twin_id),
                Ok(()) => {}
                Err(error) => tracing::warn!(%error, "notes were not embedded"),
            }
        }
        let found = index.search(stems, query.as_ref(), most, &self.scope);
        drop(index);
        let (mut hits, mut seen) = (Vec::new(), BTreeSet::new());
        for hit in found {
            // A full store evicts its oldest entries.
            let is_stored = self.store().memory(twin_id, hit.note.seq)?.is_some();
            if is_stored && seen.insert(hit.note.content.clone()) {
                hits.push(hit);
            }
        }
        Ok(hits)
    }

    /// The embedding of the start of each text; empty without a working model.
    pub(crate) async fn embed(&self, texts: Vec<String>) -> Vec<Option<Vector>> {
        if texts.is_empty() || self.models().name_for_notes().is_none() {
            return Vec::new();
        }
        match self.models().meaning_of_notes(texts).await {
            Ok(all) => all
                .into_iter()
                .map(|parts| parts.into_iter().next())
                .collect(),
            Err(error) => {
                tracing::warn!(%error, "notes are searched by their words alone");
                Vec::new()
            }
        }
    }

    /// A twin's index, up to date and locked.
    pub(crate) async fn index(&self, twin_id: &str) -> Result<OwnedMutexGuard<Index>, MemoryError> {
        let mut index = self.slot(twin_id).lock_owned().await;
        // The twin may have been removed meanwhile, and its index must not come back.
        self.require(twin_id)?;
        index.update(self.store(), self.models(), twin_id)?;
        Ok(index)
    }

    pub(crate) fn slot(&self, twin_id: &str) -> Arc<Mutex<Index>> {
        let mut indexes = self
            .inner
            .indexes
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        Arc::clone(indexes.entry(twin_id.to_owned()).or_default())
    }

    /// Writes `batch` together with a new note.
    pub(crate) async fn write_note(
        &self,
        batch: Batch,
        twin_id: &str,
        role: Role,
        content: &str,
    ) -> Result<MemoryEntry, MemoryError> {
        let provenance = Provenance {
            caller: self.scope.reader.clone(),
            marks: self.marks.clone(),
        };
        let kind = (MemoryKind::Added, provenance);
        let batch = with_entry(batch, kind, twin_id, role, content);
        let note = self.store().write(batch).await?.memories.pop();
        self.prepare(twin_id);
        note.ok_or_else(|| MemoryError::Invalid("the store returned no entry".to_owned()))
    }

    pub(crate) fn require(&self, twin_id: &str) -> Result<(), MemoryError> {
        match self.store().get_twin(twin_id)? {
            Some(_) => Ok(()),
            None => Err(MemoryError::UnknownTwin(format!("{twin_id:.64}"))),
        }
    }

    pub(crate) fn store(&self) -> &Store {
        &self.inner.store
    }

    pub(crate) fn models(&self) -> &Models {
        &self.inner.models
    }

    pub(crate) fn writing(&self) -> &Mutex<()> {
        &self.inner.writing
    }
}

/// Adds a memory entry and its event to `batch`. The event does not hold the text.
pub fn with_entry(
    batch: Batch,
    (kind, provenance): (MemoryKind, Provenance),
    twin_id: &str,
    role: Role,
    content: &str,
) -> Batch {
    let event = Event::new(
        Uuid::new_v4(),
        from_unix_ms(now_ms()),
        EventType::WorkingMemoryAppended,
        "memory",
        json!({"role": role.as_str(), "kind": entry_kind(kind), "bytes": content.len()}),
    );
    batch
        .memory_of_kind((kind, provenance), twin_id, role, content, now_text())
        .event(event.about_twin(twin_id))
}

pub(crate) fn check_note(content: &str) -> Result<(), MemoryError> {
    if content.trim().is_empty() {
        return Err(MemoryError::Invalid(
            "the content is empty: say what to remember".to_owned(),
        ));
    }
    if content.len() > MAX_NOTE_BYTES {
        return Err(MemoryError::Invalid(format!(
            "the content has {} bytes; at most {MAX_NOTE_BYTES} are allowed",
            content.len()
        )));
    }
    Ok(())
}

fn entry_kind(kind: MemoryKind) -> EntryKind {
    match kind {
        MemoryKind::Added => EntryKind::Note,
        MemoryKind::Goal => EntryKind::Goal,
        MemoryKind::Answer | MemoryKind::Echo => EntryKind::Answer,
    }
}

pub(crate) fn view(entry: MemoryEntry, score: Option<f64>) -> twins::Memory {
    twins::Memory {
        seq: entry.seq,
        id: entry.id,
        twin_id: entry.twin_id,
        kind: entry_kind(entry.kind),
        role: entry.role.to_string(),
        content: entry.content,
        ts: entry.ts,
        provenance: entry.provenance,
        score: score.map(|score| (score * 1000.0).round() / 1000.0),
    }
}
