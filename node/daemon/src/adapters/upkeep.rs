//! Keeps the data directory small: prunes the logs, compacts the store, and collects garbage when room is short.

use std::{
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use pagi_api::{SureClock, content::Content, disk::MIB, now_ms};
use pagi_store::{Retention, Store, StoreError};
use tokio::time::MissedTickBehavior;

use super::content::ContentNode;

/// Interval between checks of whether anything is due.
const TICK: Duration = Duration::from_secs(2);
/// Interval between rounds while little is written.
const QUIET: Duration = Duration::from_secs(600);
/// Interval between rounds while the reserve is in use.
const SHORT_OF_ROOM: Duration = Duration::from_secs(60);
/// A round is due when 1/N of the smaller log's size was written since the last one; this is N.
const WRITTEN_PART: u64 = 8;
/// The store is compacted when at least this many bytes, and a quarter of its file, are unused.
const MIN_UNUSED: u64 = 2 * MIB;

/// The store of a data directory, and how much of its logs is kept.
#[derive(Clone)]
pub struct Upkeep {
    store: Store,
    file: PathBuf,
    retention: Retention,
    /// Unused bytes that the last compaction could not give back.
    residue: u64,
}

impl Upkeep {
    pub fn new(store: Store, data_dir: &Path, retention: Retention) -> Self {
        Self {
            store,
            file: data_dir.join("pagi.redb"),
            retention,
            residue: 0,
        }
    }

    /// Does a round at once, and then whenever one is due.
    pub async fn run(mut self, files: ContentNode) {
        let (mut clock, reserve) = (SureClock::default(), self.store.budgets().reserve());
        let step = self.retention.event_bytes.min(self.retention.audit_bytes) / WRITTEN_PART;
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut last: Option<(Instant, u64)> = None;
        loop {
            tick.tick().await;
            let (now_ms, written) = (
                clock.sure(now_ms(), Instant::now()),
                self.store.written_bytes(),
            );
            let is_short = !reserve.allows(0);
            let pause = if is_short { SHORT_OF_ROOM } else { QUIET };
            if last.is_some_and(|(at, then)| at.elapsed() < pause && written - then <= step) {
                continue;
            }
            if is_short && let Err(error) = files.collect_garbage().await {
                tracing::warn!(%error, "garbage was not collected");
            }
            self.round(now_ms).await;
            last = Some((Instant::now(), written));
        }
    }

    /// Prunes the logs, and compacts the store if that is worth its pause.
    async fn round(&mut self, now_ms: u64) {
        let upkeep = self.clone();
        match tokio::task::spawn_blocking(move || upkeep.shrink(now_ms)).await {
            Ok(Ok(residue)) => self.residue = residue,
            Ok(Err(StoreError::Closed)) | Err(_) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the store was not pruned"),
        }
    }

    /// Returns the new residue.
    fn shrink(&self, now_ms: u64) -> Result<u64, StoreError> {
        let pruned = self.store.prune(self.retention, now_ms)?;
        tracing::debug!(?pruned, "the logs were pruned");
        let (size, used) = (self.size(), self.store.used_bytes()?);
        let unused = size.saturating_sub(used).saturating_sub(self.residue);
        if unused < MIN_UNUSED.max(size / 4) || !self.store.compact()? {
            return Ok(self.residue);
        }
        tracing::info!(
            before = size,
            after = self.size(),
            "the store was compacted"
        );
        Ok(self.size().saturating_sub(used))
    }

    /// Bytes that the file takes on the disk. Its length says less, since it grows by doubling and is sparse.
    fn size(&self) -> u64 {
        self.file.metadata().map_or(0, |file| file.blocks() * 512)
    }
}

/// Frees what it can in the data directory of a node that a full disk has stopped.
pub async fn free_room(data_dir: &Path, retention: Retention) {
    match pagi_swarm::collect_stopped(data_dir).await {
        Ok(collected) if collected.removed == 0 => {}
        Ok(collected) => tracing::warn!(collected.bytes, "unpinned blocks were removed for room"),
        Err(error) => tracing::warn!(%error, "garbage was not collected"),
    }
    if !Store::exists(data_dir) {
        return;
    }
    match Store::open(data_dir) {
        Ok(store) => {
            Upkeep::new(store.clone(), data_dir, retention)
                .round(now_ms())
                .await;
            store.close().await;
        }
        Err(error) => tracing::debug!(%error, "the store is not pruned while the disk is full"),
    }
}
