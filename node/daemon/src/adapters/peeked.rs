//! Blocks that were fetched and not stored, in memory, so that a fetch that is tried again need not start over.

use std::collections::{HashMap, VecDeque};

use cid::Cid;

/// Maximum bytes of blocks.
const MAX_BYTES: usize = 16 * 1024 * 1024;
/// Bytes counted for each entry besides its block.
const ENTRY_BYTES: usize = 256;

/// A cache that evicts its oldest block first.
#[derive(Debug, Default)]
pub struct Peeked {
    blocks: HashMap<Cid, Vec<u8>>,
    order: VecDeque<Cid>,
    bytes: usize,
}

impl Peeked {
    pub fn get(&self, cid: &Cid) -> Option<Vec<u8>> {
        self.blocks.get(cid).cloned()
    }

    pub fn insert(&mut self, cid: Cid, block: &[u8]) {
        if self.blocks.insert(cid, block.to_vec()).is_some() {
            return;
        }
        self.order.push_back(cid);
        self.bytes += block.len() + ENTRY_BYTES;
        while self.bytes > MAX_BYTES
            && let Some(oldest) = self.order.pop_front()
            && let Some(block) = self.blocks.remove(&oldest)
        {
            self.bytes -= block.len() + ENTRY_BYTES;
        }
    }
}
