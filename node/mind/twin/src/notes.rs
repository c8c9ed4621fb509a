//! Searches a twin's notes by meaning, if an embedding model is installed.

use std::collections::{BTreeMap, VecDeque};

use pagi_model::{Kept, TextIndex};
use pagi_store::{MemoryEntry, MemoryKind};

use crate::{error::TwinError, fits::number, lexical::term_set, memory, mind::Mind, planner};

/// Number of backlog notes (older than the index) embedded before a search. The rest follow in the background.
const READ_FIRST: usize = 32;
/// Maximum number of new notes that a search waits to have embedded. A note that was just added must be found.
const MAX_AWAITED: usize = 2_000;
/// Number of notes per batch when embedding in the background.
const READ_AT_ONCE: usize = 64;
/// Minimum score for a note to count as a match.
const FITS: f32 = 0.25;

/// The notes of the twins whose memory was searched.
pub(crate) type AllNotes = tokio::sync::Mutex<BTreeMap<String, Notes>>;

/// The search index of one twin's notes.
pub(crate) struct Notes {
    /// The model that embedded them.
    model: String,
    index: TextIndex,
    /// The number of the newest entry that was looked at.
    newest: u64,
    /// The number of the newest entry when the index was made.
    backlog_end: u64,
    /// A background task is embedding them.
    is_being_read: bool,
    /// Notes that are not embedded yet, newest first.
    unread: VecDeque<(u64, String)>,
    kept: Kept,
}

impl Notes {
    fn open(mind: &Mind, twin_id: &str, model: String) -> Result<Self, TwinError> {
        let path = mind.models().files().at(&model).join("notes").join(twin_id);
        let (kept, known) = Kept::open(&path)?;
        let mut known: BTreeMap<u64, _> = known.into_iter().collect();
        let mut notes = Self {
            model,
            index: TextIndex::default(),
            newest: 0,
            backlog_end: 0,
            is_being_read: false,
            unread: VecDeque::new(),
            kept,
        };
        notes.look(mind, twin_id)?;
        notes.backlog_end = notes.newest;
        notes.unread.retain(|(number, _)| {
            let meaning = known.remove(number);
            meaning.is_none_or(|meaning| {
                notes.index.means(*number, meaning);
                false
            })
        });
        Ok(notes)
    }

    /// Indexes the memory entries added since the last call.
    fn look(&mut self, mind: &Mind, twin_id: &str) -> Result<(), TwinError> {
        for entry in mind.store().memories_after(twin_id, self.newest)? {
            self.newest = entry.seq;
            // Mere questions and commands contain no facts.
            let tells = entry.kind != MemoryKind::Goal || planner::states(&entry.content);
            if memory::is_note(&entry) && tells {
                self.index.add(entry.seq, words(&entry.content));
                self.unread.push_front((entry.seq, entry.content));
            }
        }
        Ok(())
    }

    /// Embeds up to `most` notes.
    async fn read(&mut self, mind: &Mind, most: usize) -> Result<(), TwinError> {
        // Notes stay queued until they are embedded, because a goal that waits here may be cancelled.
        let next: Vec<(u64, String)> = self.unread.iter().take(most).cloned().collect();
        if next.is_empty() {
            return Ok(());
        }
        let texts = next.iter().map(|(_, text)| text.clone()).collect();
        let read = mind.models().meaning_of_notes(texts).await?;
        for ((number, _), meaning) in next.into_iter().zip(read) {
            if let Err(error) = self.kept.add(number, &meaning) {
                tracing::warn!(%error, "what notes mean was not kept; they are read again");
            }
            self.index.means(number, meaning);
            self.unread.pop_front();
        }
        Ok(())
    }
}

/// The hashes of a text's words.
fn words(text: &str) -> Vec<u64> {
    term_set(text).into_iter().map(number).collect()
}

impl Mind {
    /// The notes of a twin that fit `query`, best first, with their scores; `None` without an embedding model.
    ///
    /// # Errors
    /// Store errors. A model failure is logged and treated as having no model.
    pub(crate) async fn notes_like(
        &self,
        twin_id: &str,
        query: &str,
        most: usize,
    ) -> Result<Option<Vec<(MemoryEntry, f64)>>, TwinError> {
        let Some(model) = self.models().name_for_notes() else {
            return Ok(None);
        };
        let meaning = match self.models().meaning_of_notes(vec![query.to_owned()]).await {
            Ok(read) => read.into_iter().flatten().next(),
            Err(error) => {
                tracing::warn!(%error, "notes are searched by their words alone");
                return Ok(None);
            }
        };
        let mut all = self.inner.notes.lock().await;
        let notes = self.notes_of(&mut all, twin_id, model)?;
        let fresh = notes
            .unread
            .iter()
            .take_while(|(number, _)| *number > notes.backlog_end);
        let awaited = fresh.take(MAX_AWAITED).count().max(READ_FIRST);
        notes.read(self, awaited).await?;
        let found = notes.index.search(&words(query), meaning.as_ref(), most);
        drop(all);
        let mut entries = Vec::new();
        for found in found.into_iter().filter(|found| found.score >= FITS) {
            // The entry may have been evicted to make room for newer ones.
            if let Some(entry) = self.store().memory(twin_id, found.number)? {
                entries.push((entry, f64::from(found.score)));
            }
        }
        Ok(Some(entries))
    }

    /// A twin's up-to-date note index for `model`. Missing embeddings are computed in the background.
    fn notes_of<'a>(
        &self,
        all: &'a mut BTreeMap<String, Notes>,
        twin_id: &str,
        model: String,
    ) -> Result<&'a mut Notes, TwinError> {
        let notes = match all.remove(twin_id).filter(|notes| notes.model == model) {
            Some(notes) => notes,
            None => Notes::open(self, twin_id, model)?,
        };
        let notes = all.entry(twin_id.to_owned()).or_insert(notes);
        notes.look(self, twin_id)?;
        if !notes.unread.is_empty() && !std::mem::replace(&mut notes.is_being_read, true) {
            pagi_api::spawn(self.clone().read_rest(twin_id.to_owned()));
        }
        Ok(notes)
    }

    /// Embeds a twin's new notes in the background, if a model is installed.
    pub(crate) fn read_notes_soon(&self, twin_id: &str) {
        let Some(model) = self.models().name_for_notes() else {
            return;
        };
        let (mind, twin_id) = (self.clone(), twin_id.to_owned());
        pagi_api::spawn(async move {
            let mut all = mind.inner.notes.lock().await;
            if let Err(error) = mind.notes_of(&mut all, &twin_id, model) {
                tracing::warn!(%error, "notes were not read");
            }
        });
    }

    /// Embeds the notes that no search has waited for.
    async fn read_rest(self, twin_id: String) {
        loop {
            let mut all = self.inner.notes.lock().await;
            let Some(notes) = all.get_mut(&twin_id) else {
                return;
            };
            // Vectors of another model do not belong in this index; the next search makes a new one.
            let is_current = self.models().name_for_notes().as_ref() == Some(&notes.model);
            if notes.unread.is_empty() || !is_current {
                notes.is_being_read = false;
                return;
            }
            if let Err(error) = notes.read(&self, READ_AT_ONCE).await {
                tracing::warn!(%error, "notes were not read");
                notes.is_being_read = false;
                return;
            }
        }
    }
}
