//! Takes snapshots of the store: by the clock, on request, and when the node stops.

use std::{
    io::ErrorKind,
    path::Path,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use pagi_api::{ApiError, daily::TakenSnapshot};
use pagi_backup::{BackupError, Occasion, Snapshot, Snapshots};
use pagi_messages::event::rfc3339;
use pagi_store::{Store, StoreError};
use tokio::sync::Mutex;

/// Interval between checks whether a snapshot is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Pause after a failed snapshot, since each attempt may write the whole store.
const RETRY_INTERVAL: Duration = Duration::from_secs(3600);
/// Longest time for which a snapshot delays the end of a node.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Takes one snapshot at a time.
#[derive(Clone)]
pub(super) struct Snapshotter {
    store: Store,
    snapshots: Arc<Mutex<Snapshots>>,
    /// When to cancel a snapshot; set once the node stops.
    deadline: Arc<OnceLock<Instant>>,
}

impl Snapshotter {
    pub(super) fn new(data_dir: &Path, store: Store) -> Self {
        Self {
            store,
            snapshots: Arc::new(Mutex::new(Snapshots::of(data_dir))),
            deadline: Arc::default(),
        }
    }

    /// Takes each snapshot that is due, for ever.
    pub(super) async fn run(self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if !self.snapshots.lock().await.is_due() {
                continue;
            }
            if let Err(error) = self.take(Occasion::Automatic).await {
                tracing::warn!(%error, "no snapshot of the store was taken");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }

    /// Takes the snapshot of a node that stops, unless that takes too long.
    pub(super) async fn take_last(&self) {
        self.deadline.get_or_init(|| Instant::now() + STOP_TIMEOUT);
        if let Err(error) = self.take(Occasion::Automatic).await {
            tracing::debug!(%error, "no last snapshot of the store was taken");
        }
    }

    /// Replaces all snapshots by a new one, so that none holds what was just removed from the store.
    pub(super) async fn replace_all(&self) -> Result<(), ApiError> {
        let earlier = self.snapshots.lock().await.list();
        if let Err(error) = self.take(Occasion::Automatic).await {
            tracing::warn!(%error, "no snapshot of the store was taken");
        }
        for snapshot in earlier {
            match tokio::fs::remove_file(snapshot.path).await {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(ApiError::internal(error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Takes a snapshot for the user.
    pub(super) async fn take_requested(&self) -> Result<TakenSnapshot, ApiError> {
        match self.take(Occasion::Requested).await {
            Ok(snapshot) => Ok(TakenSnapshot {
                name: snapshot.name,
                taken_at: rfc3339(snapshot.taken_at),
            }),
            Err(error @ BackupError::NoRoom { .. }) => {
                let next =
                    "make room, or stop the node: the backup of a stopped node needs no copy";
                Err(ApiError::Unavailable(error.to_string()).with_next(next))
            }
            Err(BackupError::Store(error)) => Err(error.into()),
            Err(error) => Err(ApiError::internal(error)),
        }
    }

    async fn take(&self, occasion: Occasion) -> Result<Snapshot, BackupError> {
        // The thread holds the lock, because it goes on if this future is dropped.
        let snapshots = self.snapshots.clone().lock_owned().await;
        let (store, deadline) = (self.store.clone(), self.deadline.clone());
        store.flush().await;
        let taking = tokio::task::spawn_blocking(move || {
            let is_late = || deadline.get().is_some_and(|end| Instant::now() > *end);
            snapshots.take(&store, occasion, &is_late)
        });
        taking.await.map_err(|_| StoreError::Interrupted)?
    }
}
