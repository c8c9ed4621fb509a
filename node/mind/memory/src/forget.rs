//! Removing an entry and every copy of it.

use std::{cmp::Reverse, collections::BTreeSet};

use pagi_api::{approvals::ApprovalState, goal::ToolReply};
use pagi_store::{Batch, EventFilter, MemoryEntry, Store};
use serde_json::json;
use tokio::sync::OwnedMutexGuard;

use crate::{
    copies::{Fingerprint, copies},
    error::MemoryError,
    index::{Index, remove_vector_files, remove_vectors},
    memory::Memory,
    notes::{CANDIDATES, is_related},
    question::Question,
    reply::{self, MAX_CHOICES},
    words::{normalized, words},
};

/// Name prefix of the documents that store approvals.
const APPROVALS: &str = "approvals/";
/// Number of log records read at a time.
const PAGE: usize = 1_024;

impl Memory {
    /// Removes the entry `id`, identical notes, the goals and answers that repeat it and its embeddings, and
    /// redacts its text in events, audit records and approvals. The store changes in one transaction.
    ///
    /// # Errors
    /// [`MemoryError::UnknownEntry`]; [`MemoryError::Io`] or [`MemoryError::Model`] if stored embeddings cannot be
    /// removed, in which case the entry stays.
    pub async fn forget(&self, twin_id: &str, id: &str) -> Result<ToolReply, MemoryError> {
        self.require(twin_id)?;
        let _writing = self.writing().lock().await;
        // Calls that only read are logged with a delay.
        self.store().flush().await;
        let (store, twin, id) = (self.store().clone(), twin_id.to_owned(), id.to_owned());
        let removal = tokio::task::spawn_blocking(move || removal(&store, &twin, &id)).await;
        let removal = removal.map_err(std::io::Error::other)??;
        let _index = self.evict(twin_id, removal.seqs).await?;
        self.store().write(removal.batch).await?;
        Ok(reply::forgotten(&removal.target))
    }

    /// Forgets the note that the user's `description` identifies, as [`Memory::forget`] does. If several notes
    /// match, or one only weakly, nothing is removed and the reply is unsure; if none does, it is failed.
    ///
    /// # Errors
    /// Those of [`Memory::forget`].
    pub async fn forget_matching(
        &self,
        twin_id: &str,
        description: &str,
    ) -> Result<ToolReply, MemoryError> {
        self.require(twin_id)?;
        let question = Question::parse(description);
        if question.keywords.is_empty() {
            return Ok(reply::nothing_to_forget());
        }
        let (mut clear, mut weak) = (Vec::new(), Vec::new());
        for hit in self
            .hits(twin_id, description, &question.stems(), CANDIDATES)
            .await?
        {
            let words = words(&hit.note.content);
            if question.identifies(&words) {
                clear.push(hit.note);
            } else if is_related(&question, &hit, &words) {
                weak.push(hit.note);
            }
        }
        clear.sort_by_key(|note| Reverse(note.seq));
        let mut seen = BTreeSet::new();
        clear.retain(|note| seen.insert(normalized(&note.content)));
        let mut choices = match clear.as_slice() {
            [note] => return self.forget(twin_id, &note.id).await,
            [] => weak,
            _ => clear,
        };
        choices.truncate(MAX_CHOICES);
        Ok(reply::which_to_forget(&choices))
    }

    /// Drops a twin's index and its stored embeddings, and writes `batch`, which removes its entries.
    ///
    /// # Errors
    /// [`MemoryError::Io`], [`MemoryError::Store`].
    pub async fn remove_twin(&self, twin_id: &str, batch: Batch) -> Result<(), MemoryError> {
        // Calls that only read are logged with a delay.
        self.store().flush().await;
        let mut index = self.slot(twin_id).lock_owned().await;
        *index = Index::default();
        remove_vector_files(self.models(), twin_id)?;
        self.store().write(batch).await?;
        Ok(())
    }

    /// Empties a twin's index and removes the stored embeddings of `seqs`. The caller holds the guard until the
    /// store has changed, so that no search indexes those entries again.
    pub(crate) async fn evict(
        &self,
        twin_id: &str,
        seqs: BTreeSet<u64>,
    ) -> Result<OwnedMutexGuard<Index>, MemoryError> {
        let mut index = self.slot(twin_id).lock_owned().await;
        *index = Index::default();
        let (models, twin_id) = (self.models().clone(), twin_id.to_owned());
        let remove = move || remove_vectors(&models, &twin_id, &seqs).map(|()| index);
        tokio::task::spawn_blocking(remove)
            .await
            .map_err(std::io::Error::other)?
    }
}

/// Everything that forgetting one entry changes.
struct Removal {
    target: MemoryEntry,
    /// The sequence numbers of the removed entries.
    seqs: BTreeSet<u64>,
    batch: Batch,
}

fn removal(store: &Store, twin_id: &str, id: &str) -> Result<Removal, MemoryError> {
    let entries = store.memories(twin_id, None, false)?;
    let target = entries.iter().find(|entry| entry.id == id);
    let target = target.ok_or_else(|| MemoryError::UnknownEntry(format!("{id:.64}")))?;
    let mut fingerprint = Fingerprint::of(target);
    let (mut seqs, mut batch) = (BTreeSet::new(), Batch::new());
    for copy in copies(target, &entries) {
        fingerprint.include(&copy.content);
        seqs.insert(copy.seq);
        batch = batch.forget(copy.clone());
    }
    let batch = redact_events(store, twin_id, &fingerprint, batch)?;
    let batch = redact_audit(store, twin_id, &fingerprint, batch)?;
    Ok(Removal {
        target: target.clone(),
        seqs,
        batch: redact_approvals(store, twin_id, &fingerprint, batch)?,
    })
}

fn redact_events(
    store: &Store,
    twin_id: &str,
    text: &Fingerprint,
    mut batch: Batch,
) -> Result<Batch, MemoryError> {
    let mut after = 0;
    loop {
        let page = store.events_after(after, PAGE, &EventFilter::default())?;
        let Some(last) = page.last() else {
            return Ok(batch);
        };
        after = last.seq;
        for mut logged in page {
            // The user's own tool calls name no twin.
            let is_own = match &logged.event.twin_id {
                Some(owner) => owner == twin_id,
                None => logged.event.event_type == pagi_messages::EventType::ToolExecuted,
            };
            if is_own && text.redact(&mut logged.event.payload) {
                batch = batch.replace_event(logged);
            }
        }
    }
}

fn redact_audit(
    store: &Store,
    twin_id: &str,
    text: &Fingerprint,
    mut batch: Batch,
) -> Result<Batch, MemoryError> {
    let mut after = 0;
    loop {
        let page = store.audit_after(after, PAGE)?;
        let Some(last) = page.last() else {
            return Ok(batch);
        };
        after = last.seq;
        for mut record in page {
            let is_own = [twin_id, "user"].contains(&record.actor.as_str());
            if is_own && text.redact(&mut record.detail) {
                batch = batch.replace_audit(record);
            }
        }
    }
}

fn redact_approvals(
    store: &Store,
    twin_id: &str,
    text: &Fingerprint,
    mut batch: Batch,
) -> Result<Batch, MemoryError> {
    for (name, mut approval) in store.documents(APPROVALS)? {
        if approval["twin_id"] != twin_id {
            continue;
        }
        let mut is_changed = false;
        for member in ["goal", "parameters", "result"] {
            is_changed |= approval
                .get_mut(member)
                .is_some_and(|value| text.redact(value));
        }
        if is_changed {
            // A call must not run with other parameters, or for another reason, than it was asked with.
            if approval["state"] == json!(ApprovalState::Waiting) {
                approval["state"] = json!(ApprovalState::Expired);
            }
            batch = batch.document(name, approval);
        }
    }
    Ok(batch)
}
