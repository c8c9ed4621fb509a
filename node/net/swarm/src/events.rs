//! What happens in the network, and what the behaviour does about it.

mod messages;

pub(crate) use messages::Requested;

use std::{collections::HashSet, net::IpAddr, time::Instant};

use libp2p::{
    PeerId, identify,
    kad::store::RecordStore,
    ping, request_response,
    swarm::{
        ConnectionClosed, ConnectionId, DialError, DialFailure, FromSwarm, ListenFailure,
        behaviour::ConnectionEstablished,
    },
};

use crate::{
    behaviour::{Action, Dialling, NetEvent, NodeBehaviour},
    bitswap,
    codec::Asked,
    config::split_peer,
    error::SwarmError,
    gate::STRANGER,
    inbound::PeerEvent,
    peers::{Link, usable},
    protocol::swarm_of,
    reach::ip,
    scoring,
    trim::{self, Tie},
};

/// Penalty for an oversize request, counted as this many messages over the rate limit.
const TOO_LONG: u32 = 50;
/// Penalty for a request that arrives too slowly or a reply that is not read, in messages over the rate
/// limit. Low, because this also happens to honest peers.
const SLOW: u32 = 10;

/// Penalty for an invalid bitswap message or too many unrequested blocks, in messages over the rate limit.
const NO_BLOCKS: u32 = 50;

type Exchange = request_response::Event<Asked, Vec<u8>>;

impl NodeBehaviour {
    pub(crate) fn on_event(&mut self, event: NetEvent) {
        match event {
            NetEvent::Blocks(event) => self.on_blocks(event),
            NetEvent::Gossip(event) => self.on_gossip(event),
            NetEvent::Requests(event) => self.on_request(event),
            NetEvent::Pace(event) => self.on_pace(event),
            NetEvent::Kad(event) => self.on_kad(event),
            NetEvent::Public(event) => self.on_public(event),
            NetEvent::Identify(event) => self.on_identify(event),
            NetEvent::Ping(event) => self.on_ping(event),
            NetEvent::Relay(event) => self.on_relay(event),
            NetEvent::Dcutr(event) => self.on_dcutr(event),
            NetEvent::Autonat(event) => self.on_autonat(event),
            NetEvent::Upnp(event) => self.on_upnp(event),
        }
    }

    /// Twice a second: dials, resends, and forgetting what nobody waits for.
    pub(crate) fn on_tick(&mut self, now: Instant) {
        self.dial_due(now);
        self.resend_due(now);
        self.arrivals.expire(now);
        self.drop_idle_queries();
        self.admission.expire(now);
        self.limiter.sweep(now);
        self.seen.turn(now);
        self.forget_records(now);
        self.announce_due(now);
        self.public_tick(now);
        for (peer, excess) in self.net.gossip.excess() {
            self.counters.gossip_limited.add(excess.into());
            if !self.spared(&peer) {
                self.limiter.fault(peer, excess, now);
            }
        }
        for (peer, score) in self.limiter.scores(now) {
            if !self.gate.is_in(&peer) {
                continue;
            }
            self.net.gossip.set_application_score(&peer, score);
        }
        self.part_with_offenders(now);
        self.memory_short = None;
        self.nat_tick(now);
        self.part_with_idle(now);
        self.count_held();
    }

    /// Updates the gauges of what this node holds for other peers.
    fn count_held(&mut self) {
        let records = self.net.kad.store_mut().records().count();
        let held = &self.counters;
        held.dht_records.set(records as u64);
        let provided = self.provided.len();
        held.dht_provided.set(provided as u64);
        held.inbound_bytes.set(self.inbound_bytes as u64);
        let bytes = self.request_bytes + self.reply_bytes;
        held.request_bytes.set(bytes as u64);
        held.requests_open.set(self.replying.len() as u64);
    }

    // ---- connections ----

    pub(crate) fn connection_changed(&mut self, event: FromSwarm) {
        self.addresses_changed(&event);
        match event {
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            }) => {
                self.peers
                    .entry(peer_id)
                    .or_default()
                    .connections
                    .insert(connection_id, Link::new(endpoint, Instant::now()));
                if !self.gate.is_in(&peer_id) {
                    self.net.gossip.set_application_score(&peer_id, STRANGER);
                }
                self.dialer.connected(peer_id);
                self.dialled(connection_id, peer_id);
                self.prove(peer_id);
                self.count_connections();
            }
            FromSwarm::ConnectionClosed(ConnectionClosed {
                peer_id,
                connection_id,
                remaining_established,
                cause,
                ..
            }) => {
                self.admission.leaves(&connection_id);
                let link = self
                    .peers
                    .get_mut(&peer_id)
                    .and_then(|peer| peer.connections.remove(&connection_id));
                if remaining_established == 0 {
                    self.peer_gone(peer_id);
                } else if let Some(link) = link {
                    // Intentional: this node closed the connection, and not because it was dead.
                    let meant = cause.is_none() && link.dead.is_none();
                    self.first_lost(peer_id, &link, meant);
                }
                self.count_connections();
            }
            FromSwarm::ListenFailure(ListenFailure { connection_id, .. }) => {
                self.admission.leaves(&connection_id);
            }
            FromSwarm::DialFailure(DialFailure {
                peer_id,
                error,
                connection_id,
            }) => {
                self.dial_failed(peer_id, connection_id, error);
            }
            _ => {}
        }
    }

    fn dialled(&mut self, connection: ConnectionId, peer: PeerId) {
        let done: Vec<ConnectionId> = self
            .dialling
            .iter()
            .filter(|(id, dialling)| **id == connection || dialling.target.peer == Some(peer))
            .map(|(id, _)| *id)
            .collect();
        for id in done {
            if let Some(Dialling { answer, .. }) = self.dialling.remove(&id) {
                self.called(peer);
                let _ = answer.send(Ok(()));
            }
        }
    }

    /// Notes that the application wants to be connected with a peer.
    pub(crate) fn called(&mut self, peer: PeerId) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.called = true;
        }
    }

    fn dial_failed(&mut self, peer: Option<PeerId>, connection: ConnectionId, error: &DialError) {
        let needless = matches!(error, DialError::DialPeerConditionFalse(_));
        // A connected peer may be dialled at other addresses, to test them or to find a better route.
        let lost = |peer: &PeerId| !self.peers.contains_key(peer);
        if let Some(peer) = peer.filter(|peer| !needless && lost(peer)) {
            self.dialer.failed(peer, Instant::now());
        }
        if let Some(Dialling {
            target,
            answer,
            own_port,
        }) = self.dialling.remove(&connection)
        {
            if own_port && is_port_taken(error) {
                self.dial_from(target, answer, false);
                return;
            }
            let connected = target
                .peer
                .is_some_and(|peer| self.peers.contains_key(&peer));
            let _ = answer.send(match connected {
                true => Ok(()),
                false => Err(SwarmError::Unreachable {
                    peer: target.to_string(),
                    reason: error.to_string(),
                }),
            });
        }
    }

    fn peer_gone(&mut self, peer: PeerId) {
        self.dialer.disconnected(peer, Instant::now());
        self.pacer.forget(&peer);
        self.gone_for_reach(&peer);
        if let Some(gone) = self.peers.remove(&peer).filter(|gone| gone.member) {
            let peer_id = peer.to_string();
            self.tell(match gone.parted {
                true => PeerEvent::Parted { peer_id },
                false => PeerEvent::Disconnected { peer_id },
            });
        }
        self.count_members();
    }

    /// gossipsub sends this node's subscriptions only over the first connection with a peer. If that one
    /// breaks while others remain, the peer may have restarted and lost them. So disconnect completely and
    /// start over.
    fn first_lost(&mut self, id: PeerId, lost: &Link, meant: bool) {
        let Some(peer) = self.peers.get(&id) else {
            return;
        };
        let first = peer
            .connections
            .values()
            .all(|link| lost.since < link.since);
        // Either side closes a relayed connection once there is a better route.
        if first && !meant && !lost.relayed {
            tracing::debug!(peer = %id, "the first of several connections broke: beginning again");
            self.actions.push_back(Action::Disconnect(id));
        }
    }

    /// Notes an address at which a member of this swarm was reached.
    fn prove(&mut self, peer: PeerId) {
        let member = self.peers.get(&peer).filter(|peer| peer.member);
        if let Some(addr) = member.and_then(|peer| peer.proven()) {
            let addr = split_peer(addr.clone()).0;
            self.dialer.proved(peer, addr, Instant::now());
        }
    }

    /// Marks a connection as dead. A peer with only dead connections counts as gone, though closing them
    /// may take a while.
    fn connection_dead(&mut self, id: PeerId, connection: ConnectionId) {
        let Some(peer) = self.peers.get_mut(&id) else {
            return;
        };
        if let Some(link) = peer.connections.get_mut(&connection) {
            link.dead = Some(Instant::now());
        }
        if peer.alive().next().is_none() && std::mem::replace(&mut peer.member, false) {
            self.pacer.forget(&id);
            self.gone_for_reach(&id);
            self.tell(PeerEvent::Disconnected {
                peer_id: id.to_string(),
            });
        }
        self.count_members();
        self.count_connections();
    }

    /// Closes surplus idle connections.
    fn part_with_idle(&mut self, now: Instant) {
        let busy = |id: &PeerId| {
            let requests = &self.net.requests;
            let mut asked = self.requested.keys();
            asked.any(|request| requests.is_pending_outbound(id, request))
                || self.serving.values().any(|peer| peer == id)
                || self.net.blocks.is_busy(id)
        };
        let meshed: HashSet<&PeerId> = self.net.gossip.all_mesh_peers().collect();
        let ties = self.peers.iter().filter_map(|(id, peer)| {
            Some(Tie {
                peer: *id,
                dialled: peer.is_dialled(),
                needed: peer.called
                    || peer.parted
                    || !peer.member
                    || peer.is_relayed()
                    || self.dialer.is_bootstrap(id)
                    || self.nat.relies_on(id)
                    || busy(id),
                in_mesh: meshed.contains(id),
                since: peer.since()?,
                asked: peer.asked,
            })
        });
        for id in trim::surplus(ties, self.limits.target_peers, now) {
            tracing::debug!(peer = %id, "parting with a peer: there are enough");
            if let Some(peer) = self.peers.get_mut(&id) {
                peer.parted = true;
            }
            self.counters.parted.add(1);
            self.actions.push_back(Action::Disconnect(id));
        }
    }

    /// Temporarily bans connected peers that are graylisted or have the maximum rate-limit penalty.
    fn part_with_offenders(&mut self, now: Instant) {
        let graylist = scoring::thresholds().graylist_threshold;
        let gossip = &self.net.gossip;
        let bad = |peer: &PeerId| {
            let score = gossip.peer_score(peer);
            score.is_some_and(|score| score < graylist) || self.limiter.hopeless(peer)
        };
        let offenders: Vec<PeerId> = self
            .peers
            .keys()
            // An unadmitted peer always has a low score. The application decides whether to drop it.
            .filter(|peer| self.gate.is_in(peer) && bad(peer))
            .copied()
            .collect();
        for id in offenders {
            self.part_with(id, now);
        }
        self.count_banned();
    }

    /// Disconnects a peer for its misconduct and bans it for a while.
    fn part_with(&mut self, id: PeerId, now: Instant) {
        if self.admission.is_banned(&id, now) {
            return;
        }
        let links = self.peers.get(&id).map(|peer| &peer.connections);
        // The IP address of a relayed connection is the relay's, not the peer's.
        let ips: Vec<IpAddr> = links
            .into_iter()
            .flat_map(|links| links.values())
            .filter(|link| !link.relayed)
            .filter_map(|link| ip(&link.addr))
            .collect();
        let (time, kept_out) = self.admission.ban_offender(id, ips.iter().copied(), now);
        let seconds = time.as_secs();
        let (score, offences) = (self.net.gossip.peer_score(&id), self.limiter.offences(&id));
        tracing::warn!(
            peer = %id, seconds, ?ips, kept_out, score, offences,
            "peer banned for misconduct"
        );
        self.counters.bans.add(1);
        self.actions.push_back(Action::Disconnect(id));
        self.tell(PeerEvent::Banned {
            peer_id: id.to_string(),
            seconds,
        });
    }

    fn on_blocks(&mut self, event: bitswap::Event) {
        match event {
            bitswap::Event::WantsTooMuch { peer, wants } => self.wants_too_much(peer, wants),
            bitswap::Event::Misbehaved { peer } => {
                if !self.spared(&peer) {
                    self.limiter.fault(peer, NO_BLOCKS, Instant::now());
                }
            }
        }
    }

    /// Disconnects and bans a peer whose wantlist is too long. An exempt peer on this machine is not banned.
    fn wants_too_much(&mut self, peer: PeerId, wants: usize) {
        self.counters.wants_cut.add(1);
        tracing::warn!(%peer, wants, "a peer wants too many blocks at once");
        if self.spared(&peer) {
            self.actions.push_back(Action::Disconnect(peer));
        } else if self.peers.contains_key(&peer) {
            self.part_with(peer, Instant::now());
            self.count_banned();
        }
    }

    pub(crate) fn count_banned(&self) {
        let (peers, ips) = self.admission.counts(Instant::now());
        self.counters.banned.set(peers as u64);
        self.counters.banned_ips.set(ips as u64);
    }

    fn count_connections(&mut self) {
        let links = || self.peers.values().flat_map(|peer| peer.alive());
        self.counters.connections.set(links().count() as u64);
        let relayed = links().filter(|link| link.relayed).count();
        self.counters.relayed.set(relayed as u64);
        let spare = self.limits.spare_loopback;
        self.far_peers = self.peers.values().any(|peer| !(spare && peer.is_local()));
    }

    /// Whether a peer is exempt from rate limits.
    pub(crate) fn spared(&self, peer: &PeerId) -> bool {
        self.limits.spare_loopback && self.peers.get(peer).is_some_and(|peer| peer.is_local())
    }

    fn count_members(&self) {
        let members = self.peers.values().filter(|peer| peer.member).count();
        self.counters.connected.set(members as u64);
    }

    fn tell(&mut self, event: PeerEvent) {
        if let Err(event) = self.peers_out.push(event) {
            self.counters.inbound_dropped.add(1);
            tracing::debug!(?event, "peer event dropped: nobody reads them");
        }
    }

    // ---- who is there ----

    fn on_identify(&mut self, event: identify::Event) {
        let identify::Event::Received {
            peer_id,
            connection_id,
            info,
        } = event
        else {
            return;
        };
        let now = Instant::now();
        if self.names.is_foreign(&info.protocol_version) {
            tracing::info!(%peer_id, theirs = info.protocol_version, "peer is of another swarm");
            self.dialer.quarantine(peer_id, now);
            self.actions.push_back(Action::Disconnect(peer_id));
            if self.dialer.is_bootstrap(&peer_id) {
                let peer_id = peer_id.to_string();
                let swarm = swarm_of(&info.protocol_version).to_owned();
                self.tell(PeerEvent::Foreign { peer_id, swarm });
            }
            return;
        }
        let member = info.protocol_version == self.names.identify;
        let Some(peer) = self.peers.get_mut(&peer_id) else {
            return;
        };
        let link = peer.connections.get(&connection_id);
        let mut addrs = usable(&info.listen_addrs, link.map(|link| &link.addr));
        // The address that the peer was met at is the likeliest to work again.
        let met_at = link.and_then(|link| ip(&link.addr));
        addrs.sort_by_key(|addr| ip(addr) != met_at);
        peer.identified(&info, addrs.clone());
        if !member {
            self.consider_public(peer_id);
            if self.ipfs_peers && self.dialer.is_bootstrap(&peer_id) {
                self.net.blocks.admit(peer_id);
            }
            return; // a plain IPFS node: blocks only
        }
        let new = !std::mem::replace(&mut peer.member, true);
        // An unreachable node does not advertise the DHT protocol.
        if info.protocols.contains(&self.names.kad) && self.gate.is_in(&peer_id) {
            for addr in &addrs {
                self.net.kad.add_address(&peer_id, addr.clone());
            }
        } else {
            self.net.kad.remove_peer(&peer_id);
        }
        self.dialer.learn(peer_id, addrs.clone(), now);
        self.dialer.connected(peer_id);
        self.dialer.settled(peer_id);
        self.prove(peer_id);
        self.consider_for_reach(peer_id, now);
        if new {
            self.count_members();
            if self.counters.connected.get() == 1 {
                // The first peer: ask it right away who else is there.
                let _ = self.net.kad.bootstrap();
            }
            self.tell(PeerEvent::Connected {
                peer_id: peer_id.to_string(),
                addrs: addrs.iter().map(ToString::to_string).collect(),
                agent: info.agent_version.chars().take(128).collect(),
            });
        }
    }

    fn on_ping(&mut self, event: ping::Event) {
        match event.result {
            Ok(rtt) => {
                if let Some(peer) = self.peers.get_mut(&event.peer) {
                    peer.rtt_ms = Some(rtt.as_secs_f64() * 1000.0);
                }
            }
            Err(failure) if is_dead(&failure) => {
                tracing::info!(peer = %event.peer, %failure, "connection is dead: closing it");
                self.actions
                    .push_back(Action::Close(event.peer, event.connection));
                self.connection_dead(event.peer, event.connection);
            }
            Err(_) => {}
        }
    }
}

/// Whether a dial failed because an earlier connection from the listening port to the same address still
/// lingers. Matches the text, because the transports wrap the OS error too deeply to downcast.
fn is_port_taken(error: &DialError) -> bool {
    error.to_string().contains("Address already in use")
}

/// Whether a failed ping means that the connection is dead. The ping protocol hides the first failure and
/// then opens a new stream. So a dead connection is reported as a failure to open a stream, not as a
/// timeout.
fn is_dead(failure: &ping::Failure) -> bool {
    match failure {
        ping::Failure::Timeout | ping::Failure::Other { .. } => true,
        ping::Failure::Unsupported => false,
    }
}

#[cfg(test)]
mod tests;
