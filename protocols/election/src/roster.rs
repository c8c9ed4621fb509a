//! Members and their reputation, and how they rank.

use std::{
    cmp::Reverse,
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, PoisonError},
};

use pagi_messages::Did;
use sha2::{Digest, Sha256};

/// Maximum number of rankings (one per term) to cache.
const RANKINGS_MAX: usize = 4;

/// Members with their reputation; higher is better. Ranks are computed once per term and shared by all
/// machines in the process that use this roster.
#[derive(Debug, Default)]
pub struct Roster {
    members: HashMap<Did, u32>,
    rankings: Mutex<VecDeque<Arc<Ranking>>>,
}

/// A roster's members, ranked for one term.
#[derive(Debug)]
pub(crate) struct Ranking {
    term: u64,
    min_reputation: u32,
    /// The highest reputation in the roster.
    pub(crate) best: u32,
    /// Best first.
    pub(crate) places: Vec<Place>,
}

/// What decides a member's rank; the lowest is best.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    ineligible: bool,
    reputation: Reverse<u32>,
    /// The first bytes of the SHA-256 of term and DID.
    hash: u64,
    pub(crate) did: Did,
}

impl Ranking {
    /// Where `did` ranks with this reputation.
    pub(crate) fn place(&self, did: &Did, reputation: u32) -> Place {
        place(self.term, self.min_reputation, did, reputation)
    }
}

fn place(term: u64, min_reputation: u32, did: &Did, reputation: u32) -> Place {
    let hash = Sha256::new()
        .chain_update(term.to_be_bytes())
        .chain_update(did.as_str())
        .finalize();
    let first = hash.iter().take(8);
    Place {
        ineligible: reputation < min_reputation,
        reputation: Reverse(reputation),
        hash: first.fold(0, |value, byte| value << 8 | u64::from(*byte)),
        did: did.clone(),
    }
}

impl Roster {
    /// How many members there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether the roster has no members.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// A member's reputation.
    #[must_use]
    pub fn reputation(&self, did: &Did) -> Option<u32> {
        self.members.get(did).copied()
    }

    /// Whether `did` is a member.
    #[must_use]
    pub fn contains(&self, did: &Did) -> bool {
        self.members.contains_key(did)
    }

    /// The members in no particular order.
    pub(crate) fn dids(&self) -> impl Iterator<Item = &Did> {
        self.members.keys()
    }

    /// Adds a member or changes its reputation.
    pub(crate) fn insert(&mut self, did: Did, reputation: u32) {
        self.members.insert(did, reputation);
        self.forget_rankings();
    }

    pub(crate) fn remove(&mut self, did: &Did) {
        self.members.remove(did);
        self.forget_rankings();
    }

    fn forget_rankings(&mut self) {
        let rankings = self.rankings.get_mut();
        rankings.unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// The members by rank for `term`: those with at least `min_reputation` before the others, then
    /// higher reputation, then the lower SHA-256 of term and DID.
    pub(crate) fn ranking(&self, term: u64, min_reputation: u32) -> Arc<Ranking> {
        let mut rankings = self.rankings.lock().unwrap_or_else(PoisonError::into_inner);
        let known = rankings
            .iter()
            .find(|known| known.term == term && known.min_reputation == min_reputation);
        if let Some(known) = known {
            return Arc::clone(known);
        }
        let members = self.members.iter();
        let mut places: Vec<Place> = members
            .map(|(did, reputation)| place(term, min_reputation, did, *reputation))
            .collect();
        places.sort_unstable();
        let ranking = Arc::new(Ranking {
            term,
            min_reputation,
            best: self.members.values().copied().max().unwrap_or(0),
            places,
        });
        if rankings.len() == RANKINGS_MAX {
            rankings.pop_front();
        }
        rankings.push_back(Arc::clone(&ranking));
        ranking
    }
}

impl Clone for Roster {
    /// Copies the members but not the cached rankings, because a clone is only made to be modified.
    fn clone(&self) -> Self {
        Self {
            members: self.members.clone(),
            rankings: Mutex::default(),
        }
    }
}

impl FromIterator<(Did, u32)> for Roster {
    fn from_iter<I: IntoIterator<Item = (Did, u32)>>(members: I) -> Self {
        Self {
            members: members.into_iter().collect(),
            rankings: Mutex::default(),
        }
    }
}
