//! What other nodes may make the library store.
//!
//! Any member may announce any block, so a fetched block reaches the disk only when it is merged or adopted.
//! Merged lessons stay for good, so they count against the storage budget of the node that adds them.

use std::sync::Arc;

use cid::Cid;
use pagi_api::{budget::Kind, now_ms};
use pagi_macros::dyn_async;
use pagi_messages::Did;

use super::Library;
use crate::{
    bundle::{Bundle, Checked},
    ports::{Content, FetchError, NetworkError},
};

/// Disk page size in bytes. Each block is a file and takes whole pages.
const PAGE: usize = 4096;
/// The MO charges an artifact this many times. Twice covers its revision. Twice more keeps all members together
/// within the one budget that the other nodes give the MO.
const MERGE_FACTOR: u64 = 4;

/// Fetches without storing.
pub(super) struct Unstored(pub(super) Arc<dyn Content>);

#[dyn_async]
impl Content for Unstored {
    async fn put(&self, block: Vec<u8>) -> Result<Cid, NetworkError> {
        self.0.put(block).await
    }

    async fn get(&self, cid: &Cid, providers: &[String]) -> Result<Vec<u8>, FetchError> {
        self.0.peek(cid, providers).await
    }

    async fn held(&self, cid: &Cid) -> Result<Vec<u8>, NetworkError> {
        self.0.held(cid).await
    }
}

/// Bytes on disk of an artifact or a revision, which is kept as a block and as a record.
fn stored_bytes(block_bytes: usize) -> u64 {
    (block_bytes + block_bytes.next_multiple_of(PAGE)) as u64
}

fn cost(checked: &Checked) -> u64 {
    let artifacts = checked.artifacts.iter().map(|(_, _, bytes)| bytes);
    let blocks = artifacts.chain([&checked.bytes]);
    let others: usize = checked.others.iter().map(Vec::len).sum();
    blocks.map(|block| stored_bytes(block.len())).sum::<u64>() + others as u64
}

impl Library {
    /// Charges an artifact of `bytes` to a node of `author`. Returns whether one had the budget.
    pub(super) fn may_add(&mut self, author: &Did, bytes: usize) -> bool {
        let homes: Vec<Did> = self.authors().homes(author).cloned().collect();
        let (budgets, cost) = (self.store.budgets(), MERGE_FACTOR * stored_bytes(bytes));
        homes.iter().any(|home| {
            let party = Kind::Lessons.named(home);
            if budgets.charge(&party, cost).is_err() {
                return false;
            }
            let is_allowed = self.allowance.take([home], bytes, now_ms());
            if !is_allowed {
                budgets.refund(&party, cost);
                budgets.note_refusal(&party, cost);
            }
            is_allowed
        })
    }

    /// Cuts a bundle down to the oldest revisions that their authors have the budget for; the rest is fetched
    /// again later. Returns whether anything is left to do now. History from before this node started is free
    /// the first time, or a newcomer would need days to catch up.
    pub(super) fn fit_to_budget(&self, bundle: &mut Bundle) -> bool {
        for (at, checked) in bundle.revisions.iter().enumerate() {
            let made_ms = checked.revision.body().timestamp;
            let is_backlog = self.catching_up.is_some_and(|start_ms| made_ms < start_ms);
            if is_backlog || self.dag.contains(&checked.cid) {
                continue;
            }
            let (party, cost) = (
                Kind::Lessons.named(checked.revision.author()),
                cost(checked),
            );
            let Ok(payer) = self.store.budgets().admit(party, cost) else {
                bundle.revisions.truncate(at);
                bundle.more = true;
                return at > 0;
            };
            bundle.costs.push((payer, cost));
        }
        true
    }
}
