//! Holds: DAGs that are kept for others. They are separate from the user's pins, so that removing one never
//! removes the other. Their blocks are deleted as soon as they are released.

use std::{
    collections::HashSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cid::Cid;
use futures::future::join_all;
use pagi_macros::dyn_async;
use pagi_messages::Did;
use tokio::time::{Instant, timeout_at};

use super::{
    error::ContentError,
    gc::Sweep,
    pins,
    walk::{BlockSource, Blocks, DagLimits},
};
use crate::{config::parse_peer, error::SwarmError, handle::Swarm};

/// Disk page size in bytes. Each block is a file and takes whole pages.
const PAGE: u64 = 4096;
/// Longest wait for one block.
const BLOCK_TIME: Duration = Duration::from_secs(30);
/// The base timeout for a whole DAG. One second is added for each [`SLOWEST`] bytes that have arrived.
const BASE_TIME: Duration = Duration::from_secs(120);
const SLOWEST: u64 = 32 * 1024;
/// Timeout for looking up a node's addresses, and for dialling it.
const FIND_TIME: Duration = Duration::from_secs(3);

/// Blocks from the network, from these peers first.
struct Named(Swarm, Vec<String>);

#[dyn_async]
impl BlockSource for Named {
    async fn block(&self, cid: &Cid) -> Result<Vec<u8>, SwarmError> {
        self.0.get_block(cid, &self.1, BLOCK_TIME).await
    }
}

impl Swarm {
    /// Holds `root` and all below it, and returns its size on disk in bytes. `providers` are peer ids or
    /// multiaddrs; invalid or unreachable ones are skipped. Everything is durable when this returns. After
    /// a failure the blocks already fetched stay held until [`Swarm::release_holds`].
    ///
    /// # Errors
    /// As [`Swarm::pin_dag`]; [`ContentError::Limit`] beyond `max_bytes`; [`ContentError::Slow`].
    pub async fn hold_dag(
        &self,
        root: Cid,
        providers: &[String],
        max_bytes: u64,
    ) -> Result<u64, ContentError> {
        let dir = self.holds_dir();
        let recorded = tokio::task::spawn_blocking(move || pins::add(&dir, &root, None)).await;
        recorded
            .map_err(ContentError::store)?
            .map_err(ContentError::store)?;
        self.dial_all(providers).await;
        let peers = providers.iter().filter_map(|text| text.rsplit('/').next());
        let peers = peers.filter(|peer| parse_peer(peer).is_ok() && *peer != self.peer_id());
        let peers: HashSet<String> = peers.map(str::to_owned).collect();
        let source = Arc::new(Named(self.clone(), peers.into_iter().collect()));
        // Fetch without holding the gate, or a slow sender could block garbage collection.
        measure(source, root, max_bytes).await?;
        let _gate = self.shared.content.gate.read().await;
        let bytes = measure(self.local_source(), root, max_bytes).await?;
        self.store().await?.sync_blocks().await?;
        Ok(bytes)
    }

    /// Releases every hold but `wanted`, and removes those of their blocks that no pin, no other hold and
    /// nothing in `keep` needs.
    ///
    /// # Errors
    /// As [`Swarm::collect_garbage`]; the holds stay then.
    pub async fn release_holds(&self, wanted: &[Cid], keep: &[Cid]) -> Result<(), ContentError> {
        let wanted: HashSet<Cid> = wanted.iter().copied().collect();
        let mut released = self.holds().await?;
        released.retain(|root| !wanted.contains(root));
        if released.is_empty() {
            return Ok(());
        }
        // The blocks first: after a crash the holds still say what is to be removed.
        self.collect(keep, Sweep::Released(&released)).await?;
        let dir = self.holds_dir();
        let remove = move || {
            let mut roots = released.iter();
            roots.try_for_each(|root| pins::remove(&dir, root).map(drop))
        };
        let removed = tokio::task::spawn_blocking(remove).await;
        removed
            .map_err(ContentError::store)?
            .map_err(ContentError::store)
    }

    /// Connects to those of `multiaddrs` that answer within three seconds.
    pub async fn dial_all(&self, multiaddrs: &[String]) {
        let dials = join_all(multiaddrs.iter().map(|address| self.dial(address)));
        let _ = tokio::time::timeout(FIND_TIME, dials).await;
    }

    /// As [`Swarm::request`]. Where that fails, the node's addresses are looked up in the DHT and it is
    /// asked once more, so the request must be one that may arrive twice.
    ///
    /// # Errors
    /// As [`Swarm::request`].
    pub async fn request_node(
        &self,
        node: &Did,
        data: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, SwarmError> {
        let peer = node.peer_id().map_err(SwarmError::store)?;
        if let Ok(answer) = self.request(&peer, data.clone(), timeout).await {
            return Ok(answer);
        }
        if let Some(found) = self.resolve(node, FIND_TIME).await? {
            let _ = tokio::time::timeout(FIND_TIME, self.dial_peer(&peer, &found.addrs)).await;
        }
        self.request(&peer, data, timeout).await
    }

    /// The roots that are held.
    pub(super) async fn holds(&self) -> Result<Vec<Cid>, ContentError> {
        let dir = self.holds_dir();
        let listed = tokio::task::spawn_blocking(move || pins::list(&dir)).await;
        let listed = listed
            .map_err(ContentError::store)?
            .map_err(ContentError::store)?;
        Ok(listed.into_iter().map(|hold| hold.cid).collect())
    }

    fn holds_dir(&self) -> PathBuf {
        holds_folder(&self.shared.store_dir)
    }
}

pub(super) fn holds_folder(store_dir: &Path) -> PathBuf {
    store_dir.join("holds")
}

/// Reads a whole DAG and gives the bytes it takes on disk. The time allowed grows with the bytes that have
/// arrived, not with `limit`, so a sender that trickles is given up on soon.
async fn measure(source: Arc<dyn BlockSource>, root: Cid, limit: u64) -> Result<u64, ContentError> {
    let mut blocks = Blocks::new(source, DagLimits::default(), root);
    let mut bytes = 0;
    let start = Instant::now();
    loop {
        let deadline = start + BASE_TIME + Duration::from_secs(bytes / SLOWEST);
        let next = timeout_at(deadline, blocks.next()).await;
        let Some((_, data)) = next.map_err(|_| ContentError::Slow)?? else {
            return Ok(bytes);
        };
        bytes += (data.len() as u64).max(1).next_multiple_of(PAGE);
        if bytes + blocks.waiting() * PAGE > limit {
            let what = "bytes on disk";
            return Err(ContentError::Limit { what, limit });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::{super::dagpb::cid_of, *};

    /// Delivers one block every twenty seconds.
    struct Trickle(HashMap<Cid, Vec<u8>>);

    #[dyn_async]
    impl BlockSource for Trickle {
        async fn block(&self, cid: &Cid) -> Result<Vec<u8>, SwarmError> {
            tokio::time::sleep(Duration::from_secs(20)).await;
            Ok(self.0[cid].clone())
        }
    }

    /// Fetches a chain of twenty blocks of `size` bytes under a limit of 5 GB.
    async fn fetch_chain(size: usize) -> Result<u64, ContentError> {
        use ipld_core::ipld::Ipld;
        const DAG_CBOR: u64 = 0x71;
        let (mut blocks, mut root) = (HashMap::new(), None);
        for _ in 0..20 {
            let node = [
                Ipld::Bytes(vec![0; size]),
                root.map_or(Ipld::Null, Ipld::Link),
            ];
            let data = serde_ipld_dagcbor::to_vec(&Ipld::List(node.into())).unwrap();
            let cid = cid_of(DAG_CBOR, &data);
            blocks.insert(cid, data);
            root = Some(cid);
        }
        measure(Arc::new(Trickle(blocks)), root.unwrap(), 5_000_000_000).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_trickle_is_given_up_on_whatever_the_quota_and_a_steady_sender_is_not() {
        assert!(matches!(fetch_chain(10).await, Err(ContentError::Slow)));
        assert!(fetch_chain(700_000).await.is_ok());
    }
}
