//! Fetches blocks in two ways: over bitswap, and by a private request to the nodes that may have them.
//!
//! Bitswap gets a head start; then both run concurrently and the first answer wins. The request addresses
//! specific nodes and dials them if needed. In a gated swarm it also works while one side has not admitted the
//! other yet and so ignores its bitswap messages.
//!
//! The request is [`Request::Block`]. Every member of the swarm may send it.

use std::{collections::BTreeSet, time::Duration};

use cid::Cid;
use futures::{
    StreamExt,
    future::{BoxFuture, select_ok},
    stream::FuturesUnordered,
};
use pagi_messages::{
    Request,
    wire::{MAX_BLOCK_BYTES, wanted_block},
};
use pagi_swarm::{InboundRequest, Keep, Swarm, SwarmError};

/// Maximum number of nodes asked concurrently.
const MAX_ASKED: usize = 16;
/// How long bitswap is tried alone.
pub const HEAD_START: Duration = Duration::from_millis(200);
/// Delay between rounds of requests: a node may connect, or get the block, meanwhile.
const AGAIN: Duration = Duration::from_secs(1);

/// A block and, if it came by private request, the node that sent it.
pub struct Asked {
    pub block: Vec<u8>,
    pub by: Option<String>,
}

/// Fetches a block: locally, over bitswap, or from `providers` and the connected nodes.
///
/// # Errors
/// [`SwarmError::Timeout`] if no node delivered it in time, [`SwarmError::TooLarge`] if all `providers` report
/// that it exceeds the block size limit, and the errors of [`Swarm::get_block`].
pub async fn fetch(
    swarm: &Swarm,
    cid: &Cid,
    providers: &[String],
    time: Duration,
    keep: Keep,
) -> Result<Vec<u8>, SwarmError> {
    let asked = fetch_asking(swarm, cid, providers, None, HEAD_START, time, keep).await?;
    Ok(asked.block)
}

/// Like [`fetch`], with a custom head start for bitswap. `first` is asked alone before the others, because
/// every node that has the block sends a copy.
///
/// # Errors
/// As [`fetch`].
pub async fn fetch_asking(
    swarm: &Swarm,
    cid: &Cid,
    providers: &[String],
    first: Option<String>,
    head_start: Duration,
    time: Duration,
    keep: Keep,
) -> Result<Asked, SwarmError> {
    // Bitswap checks the local store first, so a local block is returned at once.
    let over_bitswap = async {
        match swarm.fetch_block(cid, providers, time, keep).await {
            Err(SwarmError::NoRoom) => Ok(Err(SwarmError::NoRoom)),
            fetched => fetched.map(|block| Ok(Asked { block, by: None })),
        }
    };
    let by_request = async {
        tokio::time::sleep(head_start).await;
        let asked = tokio::time::timeout(time, ask(swarm, cid, providers, first, time, keep));
        asked.await.map_err(|_| SwarmError::Timeout)
    };
    type Answer = Result<Result<Asked, SwarmError>, SwarmError>;
    let both: [BoxFuture<'_, Answer>; 2] = [Box::pin(over_bitswap), Box::pin(by_request)];
    // The providers' report that the block is too large also counts as an answer, and so does a full disk.
    select_ok(both).await?.0
}

/// Asks nodes until one has the block or all `providers` report it as too large; otherwise never returns. Size
/// reports from other nodes prove nothing.
async fn ask(
    swarm: &Swarm,
    cid: &Cid,
    providers: &[String],
    first: Option<String>,
    time: Duration,
    keep: Keep,
) -> Result<Asked, SwarmError> {
    if let Some(node) = first {
        let alone = tokio::time::timeout(AGAIN, ask_one(swarm, cid, node, time, keep));
        if let Ok((_, Ok(asked))) = alone.await {
            return Ok(asked);
        }
    }
    let mut too_large = BTreeSet::new();
    loop {
        let mut nodes = providers.to_vec();
        if let Ok(peers) = swarm.peers().await {
            let others = peers.into_iter().filter(|peer| peer.admitted);
            let others = others.map(|peer| peer.peer_id);
            nodes.extend(others.filter(|peer| !providers.contains(peer)));
        }
        nodes.truncate(MAX_ASKED);
        let mut replies: FuturesUnordered<_> = nodes
            .into_iter()
            .map(|node| ask_one(swarm, cid, node, time, keep))
            .collect();
        while let Some(reply) = replies.next().await {
            match reply {
                (_, Ok(asked)) => return Ok(asked),
                (node, Err(SwarmError::TooLarge { size, limit })) if size > MAX_BLOCK_BYTES => {
                    too_large.insert(node);
                    if !providers.is_empty()
                        && providers.iter().all(|node| too_large.contains(node))
                    {
                        return Err(SwarmError::TooLarge { size, limit });
                    }
                }
                (_, Err(SwarmError::NoRoom)) => return Err(SwarmError::NoRoom),
                (node, Err(error)) => {
                    tracing::debug!(%cid, node, %error, "a node was asked for a block in vain");
                }
            }
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Asks one node. The block is verified, and stored if `keep` says so.
async fn ask_one(
    swarm: &Swarm,
    cid: &Cid,
    node: String,
    time: Duration,
    keep: Keep,
) -> (String, Result<Asked, SwarmError>) {
    let request = Request::Block.encode(&cid.to_bytes());
    let asked = async {
        let block = swarm.request(&node, request, time).await?;
        if block.is_empty() {
            return Err(SwarmError::NotFound(*cid));
        }
        match keep {
            Keep::OnDisk => swarm.keep_block(cid, block.clone()).await?,
            Keep::No => pagi_swarm::check_block(cid, &block)?,
        }
        let by = Some(node.clone());
        Ok(Asked { block, by })
    };
    let asked = asked.await;
    (node, asked)
}

/// Answers a request for a block.
pub async fn answer(swarm: &Swarm, request: InboundRequest) {
    let block = match wanted_block(&request.data) {
        Some(cid) => swarm
            .local_block(&cid)
            .await
            .ok()
            .flatten()
            .unwrap_or_default(),
        None => Vec::new(),
    };
    request.reply.send(block);
}
