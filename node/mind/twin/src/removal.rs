//! The mind's part in removing a twin.

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    sync::{Mutex, PoisonError},
};

use pagi_api::now_text;
use pagi_messages::EventType;
use pagi_store::{AuditRecord, Batch};
use serde_json::json;
use tokio::sync::watch;

use crate::{Mind, TwinError, event_now, names};

/// For each twin, whether its removal has begun. Each running goal holds a receiver.
#[derive(Default)]
pub(crate) struct Removals(Mutex<BTreeMap<String, watch::Sender<bool>>>);

impl Removals {
    pub(crate) fn of(&self, twin_id: &str) -> watch::Sender<bool> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry(twin_id.to_owned()).or_default().clone()
    }
}

impl Mind {
    /// Destroys a twin's keys and ends its goals. From then on the twin takes no work, and
    /// [`pagi_identity::KeyStore::is_removed`] says so, also after a crash. Safe to repeat.
    ///
    /// # Errors
    /// [`TwinError::Key`].
    pub async fn begin_removal(&self, twin_id: &str) -> Result<(), TwinError> {
        let removal = self.inner.removals.of(twin_id);
        {
            let _record = self.record_lock().lock().await;
            self.keys().remove_twin(twin_id)?;
            removal.send_replace(true);
        }
        removal.closed().await;
        Ok(())
    }

    /// After [`Mind::begin_removal`], removes the twin's calls, rules, files and index, and last, together with `batch`,
    /// its records. Safe to repeat.
    ///
    /// # Errors
    /// [`TwinError::Files`], and errors of the store and the memory.
    pub async fn finish_removal(&self, twin_id: &str, batch: Batch) -> Result<(), TwinError> {
        self.permissions().remove_twin(twin_id).await?;
        let path = self.inner.config.files.join(twin_id);
        match tokio::fs::remove_dir_all(&path).await {
            Err(source) if source.kind() != ErrorKind::NotFound => {
                return Err(TwinError::Files { path, source });
            }
            _ => {}
        }
        let event = event_now(EventType::TwinRemoved, "identity", json!({}));
        let audit = AuditRecord::new(now_text(), "user", "twin_removed", "done").about(twin_id);
        let batch = batch.document_gone(names::document(twin_id)).audit(audit);
        let batch = batch.remove_twin(twin_id, event.about(twin_id));
        Ok(self.memory().remove_twin(twin_id, batch).await?)
    }
}
