//! Removing what nothing needs: marks what pins and roots reach, then removes the other blocks.

use std::collections::{HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cid::Cid;
use serde::Serialize;

use super::error::ContentError;
use super::hold::holds_folder;
use super::walk::links;
use super::{dagpb::RAW, pins};
use crate::error::SwarmError;
use crate::handle::Swarm;
use crate::store::{BLOCKS, State, Store, block_file, store_dir, v1};

/// How long a newly stored or fetched block is kept without a pin: the caller may be about to pin it, or to
/// put it into a folder.
const FRESH: Duration = Duration::from_secs(10 * 60);
/// Maximum number of fresh CIDs tracked.
const MAX_FRESH: usize = 64 * 1024;
/// How long garbage collection waits for running adds and pins to finish.
const PATIENCE: Duration = Duration::from_secs(30);
/// Polling interval while garbage collection waits for running adds and pins.
const GLANCE: Duration = Duration::from_millis(20);

/// What [`Swarm::collect_garbage`] did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Collected {
    /// Blocks removed.
    pub removed: u64,
    /// Bytes of those.
    pub bytes: u64,
    /// Blocks kept.
    pub kept: u64,
    /// Blocks kept because they were stored or fetched in the last ten minutes, at least.
    pub fresh: u64,
    /// Blocks that pinned content needs and that are not here.
    pub missing: u64,
}

/// Which blocks a collection may remove.
#[derive(Clone, Copy)]
pub(super) enum Sweep<'a> {
    /// All but the fresh ones.
    All,
    /// The fresh ones too.
    Unpinned,
    /// Those below these holds, which then protect nothing.
    Released(&'a [Cid]),
    /// These.
    Only(&'a [Cid]),
}

/// What was stored or fetched lately.
#[derive(Debug, Default)]
pub(crate) struct Fresh {
    noted: HashMap<Cid, Instant>,
    /// DAGs that the user unpinned, and when. Their blocks stored before then no longer count as fresh.
    dropped: HashMap<Cid, Instant>,
}

impl Fresh {
    /// Remembers `cid`.
    pub(crate) fn note(&mut self, cid: Cid, now: Instant) {
        if self.noted.len() >= MAX_FRESH {
            self.noted.retain(|_, at| now.duration_since(*at) < FRESH);
        }
        if self.noted.len() < MAX_FRESH {
            self.noted.insert(v1(&cid), now);
        }
    }

    /// Remembers that `root` and all below it need not be kept for being fresh.
    pub(crate) fn drop_dag(&mut self, root: &Cid, now: Instant) {
        self.dropped.retain(|_, at| now.duration_since(*at) < FRESH);
        if self.dropped.len() < MAX_FRESH {
            self.dropped.insert(v1(root), now);
        }
    }

    fn take_dropped(&mut self) -> HashMap<Cid, Instant> {
        std::mem::take(&mut self.dropped)
    }

    /// Forgets those of `cids` that were noted before `at`.
    fn forget(&mut self, cids: &HashSet<Cid>, at: Instant) {
        self.noted
            .retain(|cid, noted| !(cids.contains(cid) && *noted <= at));
    }

    fn list(&mut self, now: Instant) -> Vec<Cid> {
        self.noted.retain(|_, at| now.duration_since(*at) < FRESH);
        self.noted.keys().copied().collect()
    }
}

impl Swarm {
    /// Removes every block that is not pinned, not below a pin or a hold, not in or below `keep`, and was not
    /// stored or fetched in the last ten minutes, unless it was unpinned since.
    ///
    /// # Errors
    /// [`ContentError::Busy`] when content is added or pinned for longer than half a minute;
    /// [`ContentError::Damaged`] when a block that must be kept cannot be read, so that nothing is
    /// known of what is below it; nothing is removed then.
    pub async fn collect_garbage(&self, keep: &[Cid]) -> Result<Collected, ContentError> {
        self.collect(keep, Sweep::All).await
    }

    /// As [`Swarm::collect_garbage`], but also removes what was stored or fetched in the last ten minutes.
    ///
    /// # Errors
    /// As [`Swarm::collect_garbage`].
    pub async fn collect_unpinned(&self, keep: &[Cid]) -> Result<Collected, ContentError> {
        self.collect(keep, Sweep::Unpinned).await
    }

    /// If `outcome` is an error, removes the `new` blocks that nothing else needs by now. While other content is
    /// being added, which may share them, that is done in the background.
    pub(super) async fn undo_on_error<T>(
        &self,
        outcome: Result<T, ContentError>,
        new: Vec<Cid>,
    ) -> Result<T, ContentError> {
        if outcome.is_ok() || new.is_empty() {
            return outcome;
        }
        let swarm = self.clone();
        let undo = pagi_api::spawn(async move {
            loop {
                match swarm.collect(&[], Sweep::Only(&new)).await {
                    Ok(_) => return,
                    Err(ContentError::Busy) => {}
                    Err(error) => return tracing::warn!(%error, "a failed add left blocks behind"),
                }
            }
        });
        let _ = tokio::time::timeout(PATIENCE, undo).await;
        outcome
    }

    /// Removes those blocks of `sweep` that nothing needs.
    pub(super) async fn collect(
        &self,
        keep: &[Cid],
        sweep: Sweep<'_>,
    ) -> Result<Collected, ContentError> {
        let end = Instant::now() + PATIENCE;
        // Poll instead of queueing: a writer queued on the gate would block every call that stores content.
        let _alone = loop {
            match self.shared.content.gate.try_write() {
                Ok(alone) => break alone,
                Err(_) if Instant::now() < end => tokio::time::sleep(GLANCE).await,
                Err(_) => return Err(ContentError::Busy),
            }
        };
        let store = self.store().await?;
        let mut collected = Collected::default();
        let mut marked: HashSet<Cid> = HashSet::new();

        let mut roots: Vec<Cid> = self.roots().await?.iter().map(|pin| pin.cid).collect();
        roots.extend(keep);
        for root in roots {
            collected.missing += mark(&store, root, &mut marked, true).await?;
        }
        let mut below_released = HashSet::new();
        for root in self.holds().await? {
            // A held DAG may still be downloading, so nothing counts as missing.
            match matches!(sweep, Sweep::Released(released) if released.contains(&root)) {
                true => mark(&store, root, &mut below_released, false).await?,
                false => mark(&store, root, &mut marked, false).await?,
            };
        }
        // Marked last: a marked block is not walked, and one of these may also be below a root.
        marked.extend(store.pins().await?.iter().map(v1));
        let needed = marked.len();
        if let Ok(mut fresh) = self.shared.content.fresh.lock() {
            fresh.forget(&below_released, Instant::now());
        }
        for (root, at) in self.dropped_dags() {
            let mut below = HashSet::new();
            mark(&store, root, &mut below, false).await?;
            if let Ok(mut fresh) = self.shared.content.fresh.lock() {
                fresh.forget(&below, at);
            }
        }
        let fresh = match sweep {
            Sweep::Unpinned => Vec::new(),
            _ => self.fresh_cids(),
        };
        for fresh in fresh {
            // Blocks missing below a fresh block may still be downloading.
            mark(&store, fresh, &mut marked, false).await?;
        }
        collected.fresh = (marked.len() - needed) as u64;

        let blocks = match sweep {
            Sweep::Released(_) => below_released.into_iter().collect(),
            Sweep::Only(blocks) => blocks.to_vec(),
            Sweep::All | Sweep::Unpinned => store.blocks().await?,
        };
        remove_unmarked(self.blocks_dir(), blocks, &marked, collected).await
    }

    fn dropped_dags(&self) -> HashMap<Cid, Instant> {
        let fresh = self.shared.content.fresh.lock();
        fresh.map_or_else(|_| HashMap::new(), |mut fresh| fresh.take_dropped())
    }

    fn fresh_cids(&self) -> Vec<Cid> {
        let fresh = self.shared.content.fresh.lock();
        fresh.map_or_else(|_| Vec::new(), |mut fresh| fresh.list(Instant::now()))
    }

    /// The pins of whole DAGs.
    pub(super) async fn roots(&self) -> Result<Vec<pins::Pin>, SwarmError> {
        let dir = pins::folder(&self.shared.store_dir);
        tokio::task::spawn_blocking(move || pins::list(&dir))
            .await
            .map_err(SwarmError::store)?
            .map_err(SwarmError::store)
    }
}

/// Collects the garbage of a node that is not running: every block that is not at or below a pin or a hold.
///
/// # Errors
/// [`SwarmError::InUse`] if a node runs in `data_dir`; otherwise as [`Swarm::collect_garbage`].
pub async fn collect_stopped(data_dir: &Path) -> Result<Collected, ContentError> {
    let dir = store_dir(data_dir);
    let store = Store::open(&dir).await?;
    let (mut collected, mut marked) = (Collected::default(), HashSet::new());
    for pin in pins::list(&pins::folder(&dir)).map_err(ContentError::store)? {
        collected.missing += mark(&store, pin.cid, &mut marked, true).await?;
    }
    let holds = pins::list(&holds_folder(&dir)).map_err(ContentError::store)?;
    // The playbook's blocks are pinned one by one; following their links also keeps what they refer to.
    for root in holds.iter().map(|hold| hold.cid).chain(store.pins().await?) {
        mark(&store, root, &mut marked, false).await?;
    }
    remove_unmarked(dir.join(BLOCKS), store.blocks().await?, &marked, collected).await
}

/// Marks the local blocks at and below `root`. Returns the number of missing blocks.
async fn mark(
    store: &Store,
    root: Cid,
    marked: &mut HashSet<Cid>,
    needed: bool,
) -> Result<u64, ContentError> {
    let (mut open, mut missing) = (vec![root], 0);
    while let Some(cid) = open.pop() {
        if !marked.insert(v1(&cid)) {
            continue;
        }
        // An identity CID is its own block, and may have links.
        if cid.hash().code() == 0 {
            open.extend(links(&cid, cid.hash().digest()).unwrap_or_default());
            continue;
        }
        if cid.codec() == RAW {
            if needed && !store.contains(&cid).await.unwrap_or(false) {
                missing += 1;
            }
            continue;
        }
        match store.read(&cid).await? {
            // A codec that is not known here has no links that could be followed.
            State::Good(data) => open.extend(links(&cid, &data).unwrap_or_default()),
            State::Missing => missing += 1,
            State::Damaged if needed => return Err(ContentError::Damaged(cid)),
            State::Damaged => {}
        }
    }
    Ok(missing)
}

async fn remove_unmarked(
    dir: PathBuf,
    blocks: Vec<Cid>,
    marked: &HashSet<Cid>,
    mut collected: Collected,
) -> Result<Collected, ContentError> {
    let (kept, doomed): (Vec<Cid>, Vec<Cid>) = blocks
        .into_iter()
        .partition(|cid| marked.contains(&v1(cid)));
    collected.kept = kept.len() as u64;
    let removed = tokio::task::spawn_blocking(move || remove(dir, doomed)).await;
    let removed = removed.map_err(ContentError::store)?;
    (collected.removed, collected.bytes) = removed.map_err(ContentError::store)?;
    Ok(collected)
}

fn remove(dir: PathBuf, doomed: Vec<Cid>) -> io::Result<(u64, u64)> {
    let (mut removed, mut bytes) = (0, 0);
    for cid in doomed {
        let path = block_file(&dir, &cid);
        let size = std::fs::metadata(&path).map_or(0, |found| found.len());
        match std::fs::remove_file(&path) {
            Ok(()) => {
                removed += 1;
                bytes += size;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok((removed, bytes))
}

#[cfg(test)]
mod tests {
    use super::super::dagpb::cid_of;
    use super::*;

    #[test]
    fn what_is_fresh_does_not_stay_so() {
        let (mut fresh, start) = (Fresh::default(), Instant::now());
        let cids: Vec<Cid> = (0u8..3).map(|n| cid_of(RAW, &[n])).collect();
        fresh.note(cids[0], start);
        fresh.note(cids[1], start + FRESH / 2);
        fresh.note(cids[2], start + FRESH / 2);
        fresh.forget(&[cids[2], cids[1]].into(), start + FRESH / 4);
        fresh.forget(&[cids[2]].into(), start + FRESH / 2);
        assert_eq!(fresh.list(start + FRESH / 2).len(), 2);
        assert_eq!(fresh.list(start + FRESH), [cids[1]]);
        assert!(fresh.list(start + FRESH * 2).is_empty());
    }
}
