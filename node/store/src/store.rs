//! The handle of a store: opening, closing and writing.

use std::{
    fs::File,
    io,
    path::Path,
    sync::{Arc, Mutex, PoisonError, RwLock},
    thread::{self, JoinHandle},
    time::Instant,
};

use pagi_messages::{ArtifactReason, ArtifactStatus, Event};
use redb::{Database, ReadTransaction};
use serde_json::Value;
use tokio::sync::{broadcast, mpsc, oneshot};

use crate::{
    batch::{Batch, BatchOutcome, Prepared},
    deferred::Backlog,
    error::StoreError,
    file,
    model::{
        ArtifactRecord, AuditRecord, EmotionRecord, LoggedEvent, MemoryEntry, Role, StoreLimits,
        ToolRecord, TwinRecord,
    },
    outsiders::Outsiders,
    paid::Meter,
    writer::{Command, Job, Shared, Writer},
};

/// Maximum number of batches queued for the writer. Further callers wait for a slot.
const QUEUE: usize = 1024;
/// How many events a slow subscriber may fall behind before it has to read the log again.
const LIVE: usize = 1024;

/// An open store. Clones are handles of the same store.
///
/// A write method returns once its commit is on disk. If its future is dropped early, the write may or may not
/// happen. Writes are done in the order they were queued.
#[derive(Clone, Debug)]
pub struct Store {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    /// `Some` until the last handle is dropped.
    queue: Option<mpsc::Sender<Command>>,
    /// Weak, so that subscribers see the end when the writer ends.
    live: broadcast::WeakSender<LoggedEvent>,
    writer: Option<JoinHandle<()>>,
    outsiders: Mutex<Outsiders>,
    meter: Meter,
}

impl Drop for Inner {
    fn drop(&mut self) {
        // The writer ends when no one can queue any more; wait for its last commit, so that the
        // directory is free when the last handle is gone.
        self.queue = None;
        if let Some(writer) = self.writer.take() {
            let _ = writer.join();
        }
    }
}

impl Store {
    /// Opens the store in `dir` with the default limits. The directory and `pagi.redb` in it (mode
    /// 0600) are made if they are not there. Blocks while the file is checked, and repaired after a
    /// crash.
    ///
    /// # Errors
    /// [`StoreError::InUse`] where the store is open elsewhere, [`StoreError::SchemaTooNew`],
    /// [`StoreError::Damaged`] where the file is no whole store, [`StoreError::Io`].
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        Self::open_with(dir, StoreLimits::default())
    }

    /// Whether there is a store in `dir`. Nothing is made or opened.
    #[must_use]
    pub fn exists(dir: &Path) -> bool {
        dir.join(file::DATABASE).exists()
    }

    /// [`Store::open`] with custom limits.
    ///
    /// # Errors
    /// Those of [`Store::open`].
    pub fn open_with(dir: &Path, limits: StoreLimits) -> Result<Self, StoreError> {
        let opened = file::open(dir)?;
        Self::start(opened.db, Some(opened.lock), limits)
            .map_err(|error| StoreError::io(dir, error))
    }

    /// Starts the writer thread for `db`, whose tables must exist.
    pub(crate) fn start(
        db: Database,
        lock: Option<File>,
        limits: StoreLimits,
    ) -> Result<Self, io::Error> {
        let shared = Shared::new(db);
        let (queue, commands) = mpsc::channel(QUEUE);
        let (live, _) = broadcast::channel(LIVE);
        let weak = live.downgrade();
        let writer = Writer {
            shared: Arc::clone(&shared),
            queue: commands,
            live,
            limits,
            lock,
        };
        let writer = thread::Builder::new()
            .name("pagi-store".to_owned())
            .spawn(move || writer.run())?;
        let inner = Inner {
            shared,
            queue: Some(queue),
            live: weak,
            writer: Some(writer),
            outsiders: Mutex::new(Outsiders::new(Instant::now())),
            meter: Meter::default(),
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    /// Writes what is queued, closes the file and unlocks the directory. Returns when that is done, even if
    /// another handle started the close. Every later call returns [`StoreError::Closed`], and subscribers'
    /// streams end.
    pub async fn close(&self) {
        if let Some(queue) = &self.inner.queue {
            // An error says that the store is closed or closing.
            let _ = queue.send(Command::Close).await;
        }
        self.closed().await;
    }

    /// Waits until the store is closed. Returns the error if a failure closed it, such as a failing or full
    /// disk. Acknowledged writes are still there when the store is reopened.
    pub async fn closed(&self) -> Option<StoreError> {
        let shared = &self.inner.shared;
        // The sender is in `shared`, which we hold: this cannot fail.
        let _ = shared.closed.subscribe().wait_for(|closed| *closed).await;
        shared.failure.get().cloned()
    }

    /// The committed events from now on, in order. A receiver that lags has to read the log again,
    /// see [`Store::events_after`]; [`Store::follow`] does so by itself.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<LoggedEvent> {
        match self.inner.live.upgrade() {
            Some(live) => live.subscribe(),
            None => broadcast::channel(1).1,
        }
    }

    pub(crate) fn meter(&self) -> &Meter {
        &self.inner.meter
    }

    pub(crate) fn database(&self) -> &RwLock<Option<Database>> {
        &self.inner.shared.db
    }

    pub(crate) fn begin_read(&self) -> Result<ReadTransaction, StoreError> {
        self.inner.shared.begin_read()
    }

    /// Writes a batch as one atomic transaction.
    ///
    /// # Errors
    /// Nothing was written with [`StoreError::Invalid`], [`StoreError::TooLarge`],
    /// [`StoreError::NotFound`], [`StoreError::Corrupt`] and [`StoreError::Closed`]. Whether it was
    /// is unknown with [`StoreError::Database`] and [`StoreError::Interrupted`].
    pub async fn write(&self, batch: Batch) -> Result<BatchOutcome, StoreError> {
        let batch = match batch.is_by_outsiders() {
            true => {
                let outsiders = self.inner.outsiders.lock();
                let mut outsiders = outsiders.unwrap_or_else(PoisonError::into_inner);
                outsiders.admit(batch, Instant::now())
            }
            false => batch,
        };
        let batch = batch.prepare()?;
        self.meter().bill(&batch);
        self.commit(batch).await
    }

    /// Logs an action that changed nothing, without waiting for the disk. The records are written within a
    /// tenth of a second and before any later write; a crash before that loses them.
    ///
    /// # Errors
    /// The errors that [`Store::write`] returns for an invalid or oversized record.
    pub async fn log_soon(&self, event: Event, audit: AuditRecord) -> Result<(), StoreError> {
        const DELAY: std::time::Duration = std::time::Duration::from_millis(100);
        let batch = Batch::new().event(event).audit(audit).prepare()?;
        self.meter().bill(&batch);
        let backlog = self.inner.shared.deferred().add(batch);
        match backlog {
            Backlog::Started => {
                let store = self.clone();
                pagi_api::spawn(async move {
                    tokio::time::sleep(DELAY).await;
                    store.flush().await;
                });
            }
            Backlog::Growing => {}
            Backlog::Full => self.flush().await,
        }
        Ok(())
    }

    /// Writes what [`Store::log_soon`] has gathered, so that reads see it.
    pub async fn flush(&self) {
        if self.inner.shared.deferred().is_written() {
            return;
        }
        let (done, flushed) = oneshot::channel();
        if let Some(queue) = &self.inner.queue
            && queue.send(Command::Flush(done)).await.is_ok()
        {
            let _ = flushed.await;
        }
    }

    pub(crate) async fn commit(&self, batch: Prepared) -> Result<BatchOutcome, StoreError> {
        let (reply, answer) = oneshot::channel();
        let queue = self.inner.queue.as_ref().ok_or(StoreError::Closed)?;
        queue
            .send(Command::Write(Job { batch, reply }))
            .await
            .map_err(|_| StoreError::Closed)?;
        answer.await.map_err(|_| StoreError::Interrupted)?
    }

    /// Puts a twin, replacing one of the same id.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn put_twin(&self, record: TwinRecord) -> Result<(), StoreError> {
        self.write(Batch::new().twin(record)).await.map(drop)
    }

    /// Appends to a twin's memory. `ts` is RFC 3339.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn append_memory(
        &self,
        twin_id: impl Into<String> + Send,
        role: Role,
        content: impl Into<String> + Send,
        ts: impl Into<String> + Send,
    ) -> Result<MemoryEntry, StoreError> {
        let outcome = self
            .write(Batch::new().memory(twin_id, role, content, ts))
            .await?;
        one(outcome.memories)
    }

    /// Puts a twin's emotion. Its numbers must be finite.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn put_emotion(
        &self,
        twin_id: impl Into<String> + Send,
        record: EmotionRecord,
    ) -> Result<(), StoreError> {
        self.write(Batch::new().emotion(twin_id, record))
            .await
            .map(drop)
    }

    /// Puts a tool, replacing one of the same name.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn put_tool(&self, record: ToolRecord) -> Result<(), StoreError> {
        self.write(Batch::new().tool(record)).await.map(drop)
    }

    /// Removes a tool and returns whether it existed. Grants for its name are kept.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn remove_tool(&self, name: impl Into<String> + Send) -> Result<bool, StoreError> {
        let outcome = self.write(Batch::new().remove_tool(name)).await?;
        Ok(!outcome.removed_tools.is_empty())
    }

    /// Sets whether a twin may call a tool.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn allow(
        &self,
        twin_id: impl Into<String> + Send,
        tool: impl Into<String> + Send,
        allowed: bool,
    ) -> Result<(), StoreError> {
        self.write(Batch::new().allow(twin_id, tool, allowed))
            .await
            .map(drop)
    }

    /// Appends to the event log and gives the event's sequence number.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn append_event(&self, event: Event) -> Result<u64, StoreError> {
        one(self.write(Batch::new().event(event)).await?.events)
    }

    /// Appends to the event log, all or none, under consecutive sequence numbers.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn append_events(&self, events: Vec<Event>) -> Result<Vec<u64>, StoreError> {
        Ok(self.write(Batch::new().events(events)).await?.events)
    }

    /// Appends to the audit log and returns the record's sequence number. The record's own `seq` is ignored.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn append_audit(&self, record: AuditRecord) -> Result<u64, StoreError> {
        one(self.write(Batch::new().audit(record)).await?.audits)
    }

    /// Puts an artifact under `cid`, replacing what was there.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn put_artifact(
        &self,
        cid: impl Into<String> + Send,
        record: ArtifactRecord,
    ) -> Result<(), StoreError> {
        let record = ArtifactRecord {
            cid: cid.into(),
            ..record
        };
        self.write(Batch::new().artifact(record)).await.map(drop)
    }

    /// Changes an artifact's status.
    ///
    /// # Errors
    /// [`StoreError::NotFound`] where this node does not hold it; those of [`Store::write`].
    pub async fn set_artifact_status(
        &self,
        cid: impl Into<String> + Send,
        status: ArtifactStatus,
        reason: Option<ArtifactReason>,
    ) -> Result<(), StoreError> {
        self.write(Batch::new().artifact_status(cid, status, reason))
            .await
            .map(drop)
    }

    /// Puts the block of a playbook revision under its CID.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn put_revision(
        &self,
        cid: impl Into<String> + Send,
        bytes: Vec<u8>,
    ) -> Result<(), StoreError> {
        self.write(Batch::new().revision(cid, bytes))
            .await
            .map(drop)
    }

    /// Replaces the playbook heads.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn set_heads(&self, cids: Vec<String>) -> Result<(), StoreError> {
        self.write(Batch::new().heads(cids)).await.map(drop)
    }

    /// Adopts playbook revisions in one transaction: their blocks (CID, bytes), the new heads, the resulting
    /// artifact status changes (CID, status, reason) and the events that report them. Artifacts this node does
    /// not hold are skipped and listed in the outcome.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn adopt(
        &self,
        blocks: Vec<(String, Vec<u8>)>,
        heads: Vec<String>,
        statuses: Vec<(String, ArtifactStatus, Option<ArtifactReason>)>,
        events: Vec<Event>,
    ) -> Result<BatchOutcome, StoreError> {
        let mut batch = Batch::new();
        for (cid, bytes) in blocks {
            batch = batch.revision(cid, bytes);
        }
        batch = batch.heads(heads);
        for (cid, status, reason) in statuses {
            batch = batch.known_artifact_status(cid, status, reason);
        }
        self.write(batch.events(events)).await
    }

    /// Puts a setting, replacing what was under `key`.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn put_setting(
        &self,
        key: impl Into<String> + Send,
        value: Value,
    ) -> Result<(), StoreError> {
        self.write(Batch::new().setting(key, value)).await.map(drop)
    }

    /// Replaces the remembered peers' multiaddrs.
    ///
    /// # Errors
    /// Those of [`Store::write`].
    pub async fn put_peers(&self, multiaddrs: Vec<String>) -> Result<(), StoreError> {
        self.write(Batch::new().peers(multiaddrs)).await.map(drop)
    }
}

/// The only result of a single-operation write.
fn one<T>(mut given: Vec<T>) -> Result<T, StoreError> {
    given.pop().ok_or(StoreError::Interrupted)
}
