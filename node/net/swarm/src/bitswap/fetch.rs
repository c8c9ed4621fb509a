//! Whom to ask for the blocks this node wants. Pure: time comes in as an argument, entries for the
//! peers' wantlists go out.
//!
//! A block is first requested from one peer that is expected to have it or recently delivered another
//! block. If that does not succeed quickly, all connected peers are asked whether they have it. The block
//! is requested from the first that does; the others are fallbacks. If a peer is slow, the next one is
//! asked as well.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    time::{Duration, Instant},
};

use cid::Cid;
use libp2p::PeerId;

use super::message::{Ask, Entry};
use crate::store::v1;

/// Head start of the first peer asked, before all peers are asked.
const ALONE: Duration = Duration::from_millis(300);
/// How long one peer is waited for before the next is asked too.
const SLOW: Duration = Duration::from_secs(5);
/// How long a peer is preferred after it delivered a block.
const FRESH: Duration = Duration::from_secs(30);
/// Initial delay before all peers are asked again. It doubles up to `AGAIN_MOST`.
const AGAIN: Duration = Duration::from_secs(15);
const AGAIN_MOST: Duration = Duration::from_secs(120);
/// Retry delay after a failed send.
const RETRY: Duration = Duration::from_secs(1);
/// How long after a cancel a block still counts as requested.
const LATE: Duration = Duration::from_secs(60);

/// Classification of a received block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Received {
    /// Asked for, and the first copy.
    Wanted,
    /// Asked for, but somebody else was faster.
    Late,
    /// Never asked for.
    Unasked,
}

/// The wanted blocks, and the peers' responses.
#[derive(Debug, Default)]
pub(crate) struct Fetcher {
    wants: HashMap<Cid, Want>,
    peers: HashMap<PeerId, Peer>,
}

#[derive(Debug)]
struct Want {
    /// The CID as requested; the maps are keyed by its version 1 form.
    wire: Cid,
    named: Vec<PeerId>,
    asked: HashMap<PeerId, Asked>,
    /// When to ask all peers; `None` once they have been asked.
    everybody: Option<Instant>,
    /// Whether a peer got the head start. Only one peer gets it.
    alone: bool,
    /// Peers that denied having the block in this round. Limits how often a peer that changes its answer is
    /// asked.
    refused: HashSet<PeerId>,
    again: Instant,
    pause: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    /// The peer was asked whether it has the block.
    Have,
    /// The peer has the block.
    Has,
    /// The peer does not have the block.
    HasNot,
    /// The block was requested at this time.
    Block(Instant),
    /// The block was requested and is overdue.
    Slow,
}

impl Want {
    /// Whether a peer was asked for the block and is waited for.
    fn is_under_way(&self) -> bool {
        let mut asked = self.asked.values();
        asked.any(|asked| matches!(asked, Asked::Block(_)))
    }
}

#[derive(Debug, Default)]
struct Peer {
    out: VecDeque<Entry>,
    /// Blocks requested from the peer and not delivered, each with the time of its cancel, if any.
    open: HashMap<Cid, Option<Instant>>,
    delivered: Option<Instant>,
    /// When to retry after a failed send.
    retry: Option<Instant>,
    /// The next message carries the full wantlist, because it is unknown how much of the last one arrived.
    anew: bool,
}

impl Fetcher {
    /// Adds a want for a block that the `named` peers are expected to have.
    pub(crate) fn want(&mut self, cid: &Cid, named: &[PeerId], now: Instant) {
        let key = v1(cid);
        let want = self.wants.entry(key).or_insert_with(|| Want {
            wire: *cid,
            named: Vec::new(),
            asked: HashMap::new(),
            everybody: Some(now),
            alone: false,
            refused: HashSet::new(),
            again: now + AGAIN,
            pause: AGAIN,
        });
        for peer in named {
            if !want.named.contains(peer) {
                want.named.push(*peer);
            }
        }
        self.begin(key, now);
    }

    /// Asks a single peer if one is likely to have the block; otherwise asks all.
    fn begin(&mut self, key: Cid, now: Instant) {
        let Some(want) = self.wants.get_mut(&key) else {
            return;
        };
        if want.is_under_way() {
            return;
        }
        let ready = |peer: &PeerId| {
            self.peers
                .get(peer)
                .is_some_and(|peer| peer.retry.is_none())
        };
        let untried = |peer: &&PeerId| !want.asked.contains_key(peer) && ready(peer);
        let first = want.named.iter().find(untried).copied();
        let first = first.or_else(|| {
            let fresh = |peer: &Peer| {
                let at = peer.delivered?;
                (now.saturating_duration_since(at) < FRESH).then_some(peer.open.len())
            };
            let peers = self.peers.iter().filter(|(id, _)| untried(id));
            peers
                .filter_map(|(id, peer)| Some((fresh(peer)?, *id)))
                .min()
                .map(|(_, id)| id)
        });
        match first {
            Some(peer) => {
                if want.everybody.is_some() && !std::mem::replace(&mut want.alone, true) {
                    want.everybody = Some(now + ALONE);
                }
                self.ask(key, peer, Asked::Block(now));
            }
            None => self.ask_everybody(key),
        }
    }

    fn ask_everybody(&mut self, key: Cid) {
        let Some(want) = self.wants.get_mut(&key) else {
            return;
        };
        want.everybody = None;
        let asked = &want.asked;
        let others = self.peers.iter();
        let others = others.filter(|(id, peer)| peer.retry.is_none() && !asked.contains_key(id));
        for peer in others.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.ask(key, peer, Asked::Have);
        }
    }

    fn ask(&mut self, key: Cid, peer: PeerId, what: Asked) {
        let (Some(want), Some(state)) = (self.wants.get_mut(&key), self.peers.get_mut(&peer))
        else {
            return;
        };
        want.asked.insert(peer, what);
        // Keep one entry per block, the stronger request. A queued cancel is dropped, because other
        // implementations would act on the cancel only.
        let block = |entry: &Entry| entry.cid == want.wire && entry.ask == Ask::Block;
        let ask = match what {
            Asked::Block(_) => Ask::Block,
            _ if state.out.iter().any(block) => Ask::Block,
            _ => Ask::Have,
        };
        state.out.retain(|entry| entry.cid != want.wire);
        state.out.push_back(Entry {
            cid: want.wire,
            ask,
            dont_have: true,
        });
    }

    /// Cancels the want for a block.
    pub(crate) fn unwant(&mut self, cid: &Cid, now: Instant) {
        let Some(want) = self.wants.remove(&v1(cid)) else {
            return;
        };
        // Also cancel at peers that lack the block: they would send it once they get it.
        for peer in want.asked.keys() {
            self.take_back(peer, want.wire, now);
        }
    }

    fn take_back(&mut self, peer: &PeerId, wire: Cid, now: Instant) {
        let Some(peer) = self.peers.get_mut(peer) else {
            return;
        };
        peer.out.retain(|entry| entry.cid != wire);
        if let Some(open) = peer.open.get_mut(&v1(&wire)) {
            *open = Some(now);
            peer.out.push_back(Entry {
                cid: wire,
                ask: Ask::Cancel,
                dont_have: false,
            });
        }
    }

    /// Records that a peer is available.
    pub(crate) fn peer_up(&mut self, peer: PeerId, now: Instant) {
        self.peers.entry(peer).or_default().retry = None;
        let due = |want: &Want| !want.asked.contains_key(&peer);
        let wants = self.wants.iter().filter(|(_, want)| due(want));
        let mut wants: Vec<Cid> = wants.map(|(key, _)| *key).collect();
        wants.sort();
        for key in wants {
            let Some(want) = self.wants.get(&key) else {
                continue;
            };
            if want.named.contains(&peer) && !want.is_under_way() {
                self.ask(key, peer, Asked::Block(now));
            } else if want.everybody.is_none() {
                self.ask(key, peer, Asked::Have);
            }
        }
    }

    /// Records that a peer is no longer available.
    pub(crate) fn peer_down(&mut self, peer: &PeerId, now: Instant) {
        if self.peers.remove(peer).is_some() {
            self.forget(peer, now);
        }
    }

    /// Records that sending a message to a peer failed.
    pub(crate) fn lost(&mut self, peer: &PeerId, now: Instant) {
        if let Some(state) = self.peers.get_mut(peer) {
            // Request all uncancelled wants again, replacing the peer's copy of the wantlist.
            state.out.clear();
            state.anew = true;
            for taken_back in state.open.values_mut() {
                taken_back.get_or_insert(now);
            }
            state.retry = Some(now + RETRY);
            self.forget(peer, now);
        }
    }

    fn forget(&mut self, peer: &PeerId, now: Instant) {
        let mut stuck = Vec::new();
        for (key, want) in &mut self.wants {
            if let Some(Asked::Block(_) | Asked::Slow) = want.asked.remove(peer) {
                stuck.push(*key);
            }
        }
        for key in stuck {
            self.next(key, now);
        }
    }

    /// Asks the next peer that has the block, or all peers if none is known to have it.
    fn next(&mut self, key: Cid, now: Instant) {
        let Some(want) = self.wants.get(&key) else {
            return;
        };
        if want.is_under_way() {
            return;
        }
        let mut has = want.asked.iter().filter(|(_, asked)| **asked == Asked::Has);
        match has.next().map(|(peer, _)| *peer) {
            Some(peer) => self.ask(key, peer, Asked::Block(now)),
            None if want.everybody.is_some() => self.begin(key, now),
            None => {}
        }
    }

    /// A peer says whether it has a block.
    pub(crate) fn presence(&mut self, peer: &PeerId, cid: &Cid, there: bool, now: Instant) {
        let key = v1(cid);
        let Some(want) = self.wants.get_mut(&key) else {
            return;
        };
        // Ignore peers that were not asked.
        let Some(asked) = want.asked.get_mut(peer) else {
            return;
        };
        match (there, *asked) {
            (true, Asked::Block(_) | Asked::Slow) => return,
            // A peer that keeps alternating between yes and no is not asked each time.
            (true, _) if want.refused.contains(peer) && *asked != Asked::HasNot => return,
            (true, _) => *asked = Asked::Has,
            (false, Asked::HasNot) => return,
            (false, _) if !want.refused.insert(*peer) => return,
            (false, _) => *asked = Asked::HasNot,
        }
        self.next(key, now);
    }

    /// Records a received block that matches its CID.
    pub(crate) fn block(&mut self, peer: &PeerId, cid: &Cid, now: Instant) -> Received {
        let key = v1(cid);
        let state = self.peers.get_mut(peer);
        let asked = state.is_some_and(|state| state.open.remove(&key).is_some());
        let Some(want) = self.wants.get_mut(&key) else {
            return match asked {
                true => Received::Late,
                false => Received::Unasked,
            };
        };
        let wire = want.wire;
        want.asked.remove(peer);
        if let Some(state) = self.peers.get_mut(peer) {
            state.delivered = Some(now);
            state.out.retain(|entry| entry.cid != wire);
        }
        self.unwant(&key, now);
        Received::Wanted
    }

    /// Handles timeouts and retries. Call it a few times a second.
    pub(crate) fn tick(&mut self, now: Instant) {
        let mut back = Vec::new();
        for (id, peer) in &mut self.peers {
            peer.open
                .retain(|_, taken_back| taken_back.is_none_or(|at| now < at + LATE));
            if peer.retry.is_some_and(|at| now >= at) {
                back.push(*id);
            }
        }
        for peer in back {
            self.peer_up(peer, now);
        }
        let (mut slow, mut due) = (Vec::new(), Vec::new());
        for (key, want) in &mut self.wants {
            for asked in want.asked.values_mut() {
                if let Asked::Block(at) = asked
                    && now >= *at + SLOW
                {
                    *asked = Asked::Slow;
                    slow.push(*key);
                }
            }
            if want.everybody.is_some_and(|at| now >= at) {
                due.push(*key);
            }
            if now >= want.again {
                want.pause = (want.pause * 2).min(AGAIN_MOST);
                want.again = now + want.pause;
                want.asked.clear();
                want.refused.clear();
                due.push(*key);
            }
        }
        for key in due {
            self.ask_everybody(key);
        }
        for key in slow {
            self.next(key, now);
        }
    }

    /// The peers with wantlist entries waiting to be sent.
    pub(crate) fn dirty(&self) -> Vec<PeerId> {
        let dirty = self.peers.iter().filter(|(_, peer)| !peer.out.is_empty());
        dirty.map(|(id, _)| *id).collect()
    }

    /// Whether a peer was asked for a block that is waited for.
    pub(crate) fn waits_for(&self, peer: &PeerId) -> bool {
        let waits = |asked: &Asked| matches!(asked, Asked::Block(_) | Asked::Slow);
        let mut wants = self.wants.values();
        wants.any(|want| want.asked.get(peer).is_some_and(waits))
    }

    /// Takes at most `most` entries for a peer, and whether they replace all earlier ones.
    pub(crate) fn take(&mut self, peer: &PeerId, most: usize) -> (Vec<Entry>, bool) {
        let Some(peer) = self.peers.get_mut(peer).filter(|peer| !peer.out.is_empty()) else {
            return (Vec::new(), false);
        };
        let count = peer.out.len().min(most);
        let taken: Vec<Entry> = peer.out.drain(..count).collect();
        let asks = taken.iter().filter(|entry| entry.ask != Ask::Cancel);
        peer.open.extend(asks.map(|entry| (v1(&entry.cid), None)));
        (taken, std::mem::take(&mut peer.anew))
    }
}

#[cfg(test)]
mod tests;
