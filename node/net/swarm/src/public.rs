//! The public IPFS DHT, if the user joined it. It serves to find content beyond the swarm, to make the
//! user's content findable, and to let nodes of a swarm meet without knowing each other's address (through
//! a provider record under the swarm's name).
//!
//! An announcement directs peers to the addresses it names. So none is sent before the node has a reachable
//! address, and all are sent again when the addresses change.
//!
//! The node is only a client: it stores no records for others and answers no queries. What it learns is
//! kept apart from the swarm's own DHT. Peers met there are treated as plain IPFS nodes, and all but a few
//! are disconnected again.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use libp2p::kad::store::{MemoryStore, MemoryStoreConfig, RecordStore};
use libp2p::kad::{GetProvidersOk, ProviderRecord, QueryId, QueryResult, RecordKey};
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId, StreamProtocol, kad};
use sha2::{Digest, Sha256};
use tokio::sync::mpsc;

use crate::announcer::Announcer;
use crate::behaviour::{Action, NodeBehaviour};
use crate::dht::{announce, told};

/// What the public DHT is called.
const PROTOCOL: StreamProtocol = StreamProtocol::new("/ipfs/kad/1.0.0");
/// Maximum number of announced keys.
const MAX_PROVIDED: usize = 4096;
/// Interval between searches for other nodes of the swarm. `LOOK_ALONE` applies while none is connected.
const LOOK: Duration = Duration::from_secs(300);
const LOOK_ALONE: Duration = Duration::from_secs(20);
/// Maximum connected peers that are not of the swarm; beyond that the oldest are disconnected.
const STRANGERS: usize = 48;
/// Minimum age of a connection before it is closed to enforce `STRANGERS`.
const YOUNG: Duration = Duration::from_secs(30);
/// How long a peer that was dialled for its content is protected from being disconnected.
const SPARED: Duration = Duration::from_secs(600);
/// Maximum swarm peers dialled per search.
const MAX_MET: usize = 16;

/// A query of the public DHT under way.
pub(crate) enum Asking {
    /// A search for providers of content.
    Find(mpsc::Sender<PeerId>),
    /// A search for other nodes of this swarm, with the number dialled so far.
    Meet(usize),
}

/// State for the public DHT.
pub(crate) struct Public {
    pub(crate) asking: HashMap<QueryId, Asking>,
    meeting: RecordKey,
    met_at: Option<Instant>,
    /// What is still to be announced, and with which addresses.
    announcer: Announcer<Vec<Multiaddr>>,
    wanted: HashMap<PeerId, Instant>,
}

impl Public {
    pub(crate) fn new(swarm: &str) -> Self {
        Public {
            asking: HashMap::new(),
            meeting: meeting_point(swarm),
            met_at: None,
            announcer: Announcer::new(),
            wanted: HashMap::new(),
        }
    }

    /// Records that a peer was dialled explicitly, not just for a DHT query.
    pub(crate) fn wants(&mut self, peer: PeerId, now: Instant) {
        self.wanted
            .retain(|_, at| now.saturating_duration_since(*at) < SPARED);
        self.wanted.insert(peer, now);
    }
}

/// The key under which nodes of a swarm announce themselves: the SHA-256 multihash of a text with its
/// name, so that it looks like any content.
fn meeting_point(swarm: &str) -> RecordKey {
    let digest = Sha256::digest(format!("pagi/rendezvous/1\0{swarm}"));
    let mut multihash = vec![0x12, 0x20];
    multihash.extend(digest);
    RecordKey::from(multihash)
}

/// Builds the public DHT's behaviour. It learns its bootstrap peers once the dialer has reached them.
pub(crate) fn behaviour(local: PeerId, swarm: &str) -> kad::Behaviour<MemoryStore> {
    let mut config = kad::Config::new(PROTOCOL);
    config
        .set_query_timeout(Duration::from_secs(60))
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_periodic_bootstrap_interval(Some(Duration::from_secs(600)));
    let store = MemoryStoreConfig {
        max_records: 0,
        max_provided_keys: MAX_PROVIDED,
        ..Default::default()
    };
    let mut store = MemoryStore::with_config(local, store);
    // Add the meeting key first, before content can fill the store.
    let _ = store.add_provider(ProviderRecord::new(meeting_point(swarm), local, Vec::new()));
    let mut kad = kad::Behaviour::with_config(local, store, config);
    kad.set_mode(Some(kad::Mode::Client));
    kad
}

impl NodeBehaviour {
    pub(crate) fn on_public(&mut self, event: kad::Event) {
        let kad::Event::OutboundQueryProgressed {
            id,
            result,
            stats,
            step,
        } = event
        else {
            return;
        };
        match result {
            QueryResult::GetProviders(Ok(GetProvidersOk::FoundProviders { providers, .. })) => {
                let others = providers.into_iter().filter(|peer| *peer != self.local);
                self.found_in_public(id, others.collect());
            }
            QueryResult::StartProviding(result) => {
                let (key, heard) = told(&result, &stats);
                self.public.announcer.ended(key, heard, Instant::now());
                if heard && *key == self.public.meeting {
                    // Look for members again now: of two nodes that start together, the later one then finds the other.
                    self.public.met_at = None;
                }
            }
            _ => {}
        }
        if step.last {
            self.public.asking.remove(&id);
        }
    }

    fn found_in_public(&mut self, id: QueryId, found: Vec<PeerId>) {
        match self.public.asking.get_mut(&id) {
            Some(Asking::Find(sender)) => {
                for peer in found {
                    let _ = sender.try_send(peer);
                }
            }
            Some(Asking::Meet(dialled)) => {
                let left = MAX_MET.saturating_sub(*dialled);
                let new = found
                    .into_iter()
                    .filter(|peer| !self.peers.contains_key(peer));
                let new: Vec<PeerId> = new.take(left).collect();
                *dialled += new.len();
                for peer in new {
                    tracing::debug!(%peer, "a node of this swarm is in the public DHT");
                    // Uses the addresses that the DHT just returned.
                    let opts = DialOpts::peer_id(peer)
                        .condition(PeerCondition::DisconnectedAndNotDialing)
                        .build();
                    self.actions.push_back(Action::Dial(opts));
                }
            }
            None => {}
        }
    }

    /// Looks for content in the public DHT as well.
    pub(crate) fn find_in_public(&mut self, key: RecordKey, found: mpsc::Sender<PeerId>) {
        if let Some(kad) = self.net.public.as_mut() {
            let id = kad.get_providers(key);
            self.public.asking.insert(id, Asking::Find(found));
        }
    }

    /// Announces content in the public DHT, if the node joined it, as soon as the node is reachable.
    /// Repeated twice a day.
    pub(crate) fn provide_in_public(&mut self, key: RecordKey) {
        let Some(kad) = self.net.public.as_mut() else {
            return;
        };
        let record = ProviderRecord::new(key.clone(), self.local, Vec::new());
        match kad.store_mut().add_provider(record) {
            Ok(()) => self.public.announcer.add(key),
            Err(error) => tracing::debug!(%error, "content is not announced in the public DHT"),
        }
    }

    /// Searches for other nodes of the swarm, stops abandoned searches, and disconnects surplus non-members.
    pub(crate) fn public_tick(&mut self, now: Instant) {
        let Some(kad) = self.net.public.as_mut() else {
            return;
        };
        let idle = |asking: &Asking| matches!(asking, Asking::Find(found) if found.is_closed());
        let over: Vec<QueryId> = self
            .public
            .asking
            .iter()
            .filter(|(_, asking)| idle(asking))
            .map(|(id, _)| *id)
            .collect();
        for id in over {
            self.public.asking.remove(&id);
            if let Some(mut query) = kad.query_mut(&id) {
                query.finish();
            }
        }
        // With an empty routing table, searches and announcements reach no peer.
        let anybody = kad.kbuckets().any(|bucket| !bucket.is_empty());
        let external = self.nat.external();
        let found_at = (anybody && !external.is_empty()).then(|| external.to_vec());
        let (announcer, meeting) = (&mut self.public.announcer, &self.public.meeting);
        announce(kad, announcer, found_at, Some(meeting), now);
        let members = self.peers.values().filter(|peer| peer.member).count();
        let pause = if members == 0 { LOOK_ALONE } else { LOOK };
        let due = self
            .public
            .met_at
            .is_none_or(|at| now.saturating_duration_since(at) >= pause);
        let meeting = || {
            self.public
                .asking
                .values()
                .any(|asking| matches!(asking, Asking::Meet(_)))
        };
        if due && anybody && !meeting() {
            self.public.met_at = Some(now);
            if members < self.limits.target_peers {
                let id = kad.get_providers(self.public.meeting.clone());
                self.public.asking.insert(id, Asking::Meet(0));
            }
        }
        self.part_with_strangers(now);
    }

    fn part_with_strangers(&mut self, now: Instant) {
        let mut strangers: Vec<(Instant, PeerId)> = self
            .peers
            .iter()
            .filter(|(id, peer)| {
                !peer.member
                    && !self.dialer.is_bootstrap(id)
                    && !self.public.wanted.contains_key(id)
            })
            .filter_map(|(id, peer)| Some((peer.connections.values().map(|l| l.since).min()?, *id)))
            .collect();
        let excess = strangers.len().saturating_sub(STRANGERS);
        strangers.sort();
        for (since, id) in strangers.into_iter().take(excess) {
            if now.saturating_duration_since(since) >= YOUNG {
                self.actions.push_back(Action::Disconnect(id));
            }
        }
    }

    /// Peers in the routing table of the public DHT; `None` for a node that is not in it.
    pub(crate) fn public_peers(&mut self) -> Option<usize> {
        let kad = self.net.public.as_mut()?;
        Some(kad.kbuckets().map(|bucket| bucket.num_entries()).sum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swarms_meet_at_points_of_their_own() {
        let key = meeting_point("pagi");
        assert_eq!(key, meeting_point("pagi"));
        assert_ne!(key, meeting_point("pag"));
        let bytes = key.to_vec();
        assert_eq!((bytes[0], bytes[1], bytes.len()), (0x12, 32, 34));
    }
}
