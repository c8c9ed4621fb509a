//! Which connections to close. Pure: takes the connections and the time, returns peers.
//!
//! A DHT look-up leaves a connection with every queried peer, until all nodes are connected with each
//! other. Each connection costs both sides memory and pings. A node above its target closes outbound
//! connections it does not need, keeping at least half its target as outbound ones. Only the dialling side
//! closes a connection, so no node is isolated and no two nodes disagree about a connection.

use std::time::{Duration, Instant};

/// Minimum age of a connection before it is closed. While a swarm forms, a disconnected peer comes back at
/// once, and reconnecting costs more than keeping the connection.
const YOUNG: Duration = Duration::from_secs(120);
/// How long a connection is kept after a request: a reply may lead to the next request.
const IN_TALK: Duration = Duration::from_secs(3);
/// Maximum peers disconnected per call.
const AT_ONCE: usize = 2;

/// The facts about a connected peer that decide whether to disconnect it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tie<P> {
    pub(crate) peer: P,
    /// Whether this node dialled all its connections.
    pub(crate) dialled: bool,
    /// Whether it is to stay connected whatever happens.
    pub(crate) needed: bool,
    /// Whether the peer is in the gossip mesh.
    pub(crate) in_mesh: bool,
    /// When the newest connection was established.
    pub(crate) since: Instant,
    /// When a request was last sent to the peer or received from it.
    pub(crate) asked: Option<Instant>,
}

impl<P> Tie<P> {
    fn is_idle(&self, now: Instant) -> bool {
        let for_long = |at: Instant, long| now.saturating_duration_since(at) >= long;
        for_long(self.since, YOUNG) && self.asked.is_none_or(|at| for_long(at, IN_TALK))
    }
}

/// The peers to disconnect so that `target` remain, at least half of them dialled by this node. Peers
/// outside the gossip mesh go first, then the most recently connected.
pub(crate) fn surplus<P: Copy + Ord>(
    ties: impl IntoIterator<Item = Tie<P>>,
    target: usize,
    now: Instant,
) -> Vec<P> {
    let (dialled, others): (Vec<Tie<P>>, Vec<Tie<P>>) =
        ties.into_iter().partition(|tie| tie.dialled);
    let keep = target.saturating_sub(others.len()).max(target / 2);
    let excess = dialled.len().saturating_sub(keep);
    let mut idle: Vec<Tie<P>> = dialled
        .into_iter()
        .filter(|tie| !tie.needed && tie.is_idle(now))
        .collect();
    idle.sort_by_key(|tie| (tie.in_mesh, std::cmp::Reverse(tie.since), tie.peer));
    idle.into_iter()
        .take(excess.min(AT_ONCE))
        .map(|tie| tie.peer)
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn tie(peer: usize, since: Instant) -> Tie<usize> {
        Tie {
            peer,
            dialled: true,
            needed: false,
            in_mesh: false,
            since,
            asked: None,
        }
    }

    #[test]
    fn what_is_used_needed_or_dialled_by_others_stays() {
        let start = Instant::now();
        let now = start + YOUNG;
        let mut ties: Vec<_> = (0..4).map(|peer| tie(peer, start)).collect();
        assert!(surplus(ties.clone(), 4, now).is_empty(), "not too many");
        assert!(
            surplus(ties.clone(), 0, now - Duration::from_secs(1)).is_empty(),
            "connected a moment ago"
        );
        ties[1].needed = true;
        ties[2].dialled = false;
        assert_eq!(surplus(ties.clone(), 1, now), [0, 3]);
        ties[0].asked = Some(now - Duration::from_secs(1));
        assert_eq!(surplus(ties.clone(), 1, now), [3], "in talk");
        ties[0].asked = Some(now - IN_TALK);
        ties[0].in_mesh = true;
        assert_eq!(surplus(ties.clone(), 3, now), [3]);
        ties[3].in_mesh = true;
        ties[3].since = start - YOUNG;
        assert_eq!(surplus(ties, 3, now), [0], "the one that came last");
    }

    #[test]
    fn half_of_what_a_node_wants_it_dials_itself_however_many_others_come() {
        let start = Instant::now();
        let now = start + YOUNG;
        let mut ties: Vec<_> = (0..30).map(|peer| tie(peer, start)).collect();
        ties[5..].iter_mut().for_each(|tie| tie.dialled = false);
        assert_eq!(surplus(ties.clone(), 8, now).len(), 1);
        ties.remove(0);
        assert!(surplus(ties, 8, now).is_empty());
    }

    /// Everybody dialled everybody, then gives up what is too much: who still has whom.
    fn trimmed(nodes: usize, target: usize, seed: u64) -> Vec<BTreeSet<usize>> {
        let start = Instant::now();
        let mut chance = seed;
        let mut next = move || {
            chance ^= chance << 13;
            chance ^= chance >> 7;
            chance ^= chance << 17;
            chance
        };
        // `by[a][b]`: a dialled b. The first is the bootstrap node of all.
        let mut by = vec![vec![None; nodes]; nodes];
        for a in 0..nodes {
            for b in 0..a {
                let (from, to) = if b == 0 || next() % 2 == 0 {
                    (a, b)
                } else {
                    (b, a)
                };
                by[from][to] = Some(start + Duration::from_millis(next() % 10_000));
            }
        }
        let mut now = start + YOUNG;
        for _ in 0..200 {
            now += Duration::from_millis(500);
            (0..nodes).for_each(|a| {
                let ties: Vec<_> = (0..nodes)
                    .filter_map(|b| {
                        let mine = by[a][b];
                        Some(Tie {
                            needed: b == 0 && a != 0,
                            dialled: mine.is_some(),
                            ..tie(b, mine.or(by[b][a])?)
                        })
                    })
                    .collect();
                for gone in surplus(ties, target, now) {
                    by[a][gone] = None;
                }
            });
        }
        (0..nodes)
            .map(|a| {
                (0..nodes)
                    .filter(|b| by[a][*b].is_some() || by[*b][a].is_some())
                    .collect()
            })
            .collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn a_full_mesh_becomes_a_sparse_one_that_holds_without_its_bootstrap_node(
            nodes in 20usize..80,
            seed in 1u64..u64::MAX,
        ) {
            let target = 8;
            let has = trimmed(nodes, target, seed);
            let links: usize = has.iter().map(BTreeSet::len).sum();
            // All are connected with the bootstrap node besides.
            prop_assert!(links <= nodes * (target + target / 2) + 2 * nodes);
            prop_assert!(has.iter().all(|peers| peers.len() >= 3));
            let mut reached = BTreeSet::from([1]);
            let mut ask = vec![1];
            while let Some(node) = ask.pop() {
                for peer in has[node].iter().filter(|peer| **peer != 0) {
                    if reached.insert(*peer) {
                        ask.push(*peer);
                    }
                }
            }
            prop_assert_eq!(reached.len(), nodes - 1);
        }
    }
}
