//! Getting through routers: relays, hole punching, dial-back tests, port mapping.

use std::time::{Duration, Instant};

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::swarm::{FromSwarm, ListenOpts};
use libp2p::{Multiaddr, PeerId, autonat, dcutr, kad, relay, upnp};

use crate::behaviour::{Action, NodeBehaviour};
use crate::config::split_peer;
use crate::reach::{
    Reach, ReachInfo, Reachability, RelayLimits, Scope, farthest, is_relayed, scope,
};
use crate::relays::Relays;

/// How long a relayed connection is kept once there is a direct one. Requests that it still carries then are
/// sent again.
const RELAYED_AFTER_DIRECT: Duration = Duration::from_secs(5);

/// Direct connections kept per peer. Further ones are closed after `SURPLUS_AGE`; every dial-back test
/// leaves one behind.
const DIRECT: usize = 2;
const SURPLUS_AGE: Duration = Duration::from_secs(10);
/// Interval between DHT searches for peers while there are fewer than wanted.
const LOOK_AGAIN: Duration = Duration::from_secs(60);
/// Delay before a DHT search after a reservation, so that the relay first learns this node's new address.
const LOOK_AFTER_RESERVATION: Duration = Duration::from_secs(1);

/// What the behaviour knows about its own place in the network.
#[derive(Debug)]
pub(crate) struct Nat {
    pub(crate) reach: Reach,
    /// Configured public addresses.
    announce: Vec<Multiaddr>,
    reachability: Reachability,
    /// Whether a member of the swarm tests reachability. If only plain IPFS nodes do, nearby members may
    /// reach this node even when the test fails.
    judged: bool,
    relays: Relays,
    /// Listeners on relays.
    reservations: Vec<(ListenerId, PeerId)>,
    listening: Vec<Multiaddr>,
    external: Vec<Multiaddr>,
    /// External addresses that this node itself declared.
    declared: Vec<Multiaddr>,
    port_mapping: Option<String>,
    dht_server: bool,
    /// When the next DHT search for peers is due.
    look_at: Instant,
}

impl Nat {
    /// Whether this node is reached through a peer.
    pub(crate) fn relies_on(&self, peer: &PeerId) -> bool {
        self.relays.counts_on(peer)
    }

    /// The addresses others are known to find this node at.
    pub(crate) fn external(&self) -> &[Multiaddr] {
        &self.external
    }

    pub(crate) fn new(reach: Reach, announce: Vec<Multiaddr>) -> Self {
        Nat {
            reach,
            announce,
            reachability: Reachability::default(),
            judged: false,
            relays: Relays::default(),
            reservations: Vec::new(),
            listening: Vec::new(),
            external: Vec::new(),
            declared: Vec::new(),
            port_mapping: None,
            dht_server: true,
            look_at: Instant::now() + LOOK_AGAIN,
        }
    }
}

/// The relay server's configuration.
pub(crate) fn relay_config(limits: &RelayLimits) -> relay::Config {
    relay::Config {
        max_reservations: limits.reservations,
        max_circuits: limits.circuits,
        max_circuits_per_peer: limits.circuits_per_peer,
        max_circuit_duration: Duration::from_secs(limits.circuit_seconds.into()),
        max_circuit_bytes: limits.circuit_bytes,
        ..relay::Config::default()
    }
}

/// Configures dial-back tests. This node requests them only from chosen servers (see
/// [`NodeBehaviour::consider_for_reach`]) and runs them for any peer, at its observed address.
pub(crate) fn autonat_config() -> autonat::Config {
    autonat::Config {
        boot_delay: Duration::from_secs(3),
        retry_interval: Duration::from_secs(30),
        throttle_server_period: Duration::from_secs(20),
        timeout: Duration::from_secs(15),
        use_connected: false,
        only_global_ips: false,
        ..autonat::Config::default()
    }
}

impl NodeBehaviour {
    /// Twice a second.
    pub(crate) fn nat_tick(&mut self, now: Instant) {
        self.ask_relays(now);
        self.go_direct();
        self.leave_relayed(now);
        self.look_around(now);
    }

    /// Tries once to dial peers that are connected only through relays, at their advertised addresses: the
    /// peer may be reachable after all, or on the same local network. If neither side can be dialled, only
    /// hole punching remains.
    fn go_direct(&mut self) {
        for (id, peer) in &mut self.peers {
            if peer.tried_direct || !peer.member || peer.direct().is_some() {
                continue;
            }
            peer.tried_direct = true;
            let mut addrs = peer.listen_addrs.clone();
            addrs.retain(|addr| !is_relayed(addr));
            if !addrs.is_empty() {
                let opts = DialOpts::peer_id(*id)
                    .condition(PeerCondition::Always)
                    .addresses(addrs)
                    .build();
                self.actions.push_back(Action::Dial(opts));
            }
        }
    }

    /// Searches the DHT for more peers. Repeated, because a node that was unreachable at first appears in
    /// results only later.
    fn look_around(&mut self, now: Instant) {
        let members = self.counters.connected.get();
        if now < self.nat.look_at || members == 0 {
            return;
        }
        self.nat.look_at = now + LOOK_AGAIN;
        if members < self.limits.target_peers as u64 {
            let _ = self.net.kad.bootstrap();
        }
    }

    fn ask_relays(&mut self, now: Instant) {
        if !self.nat.reach.relay_client || self.nat.reachability == Reachability::Public {
            return;
        }
        for relay in self.nat.relays.due(now) {
            let direct = self.peers.get(&relay).and_then(|peer| peer.direct());
            let Some(addr) = direct.cloned() else {
                self.nat.relays.failed(&relay, now);
                continue;
            };
            let addr = split_peer(addr).0;
            let circuit = addr.with(Protocol::P2p(relay)).with(Protocol::P2pCircuit);
            tracing::debug!(%relay, %circuit, "asking for a reservation");
            let opts = ListenOpts::new(circuit);
            self.nat.reservations.push((opts.listener_id(), relay));
            self.actions.push_back(Action::Listen(opts));
        }
    }

    /// Closes relayed connections with peers that also have a direct one. Also closes direct connections
    /// beyond those that result when both sides dial at once.
    fn leave_relayed(&mut self, now: Instant) {
        for (id, peer) in &mut self.peers {
            for connection in peer.surplus(DIRECT, SURPLUS_AGE, now) {
                self.actions.push_back(Action::Close(*id, connection));
            }
            let both = peer.is_relayed() && peer.direct().is_some();
            let since = *peer.direct_too_since.get_or_insert(now);
            if !both {
                peer.direct_too_since = None;
            } else if now >= since + RELAYED_AFTER_DIRECT {
                for (connection, link) in &peer.connections {
                    if link.relayed {
                        self.actions.push_back(Action::Close(*id, *connection));
                    }
                }
                peer.direct_too_since = None;
            }
        }
    }

    /// Considers a member that has just identified itself or been admitted as a relay and as a dial-back server.
    pub(crate) fn consider_for_reach(&mut self, id: PeerId, now: Instant) {
        let Some(peer) = self.peers.get(&id).filter(|peer| peer.member) else {
            return;
        };
        if self.nat.reach.relay_client {
            let bootstrap = self.dialer.is_bootstrap(&id);
            // A relay on the local network is useless to outside peers. Use it only if this node has no
            // listener.
            let leads_here = peer
                .proven()
                .is_some_and(|addr| scope(addr) == Scope::Global || self.nat.listening.is_empty());
            if !peer.offers(relay::HOP_PROTOCOL_NAME.as_ref()) {
                self.nat.relays.gone(&id);
            } else if bootstrap || (leads_here && self.gate.is_in(&id)) {
                self.nat.relays.offered(id, bootstrap, now);
            }
        }
        if self.let_test(id) && !std::mem::replace(&mut self.nat.judged, true) {
            self.place_changed();
        }
    }

    /// Considers a plain IPFS node as a dial-back server. Public DHT nodes that this node dialled qualify
    /// while no swarm member does the tests: without a confirmed address this node cannot be found there.
    pub(crate) fn consider_public(&mut self, id: PeerId) {
        let peer = self.peers.get(&id);
        let dialled = peer.is_some_and(|peer| peer.proven().is_some());
        if dialled && !self.nat.judged && self.net.public.is_enabled() {
            self.let_test(id);
        }
    }

    /// Adds a peer as a dial-back server if it is suitable. Returns whether it was added.
    fn let_test(&mut self, id: PeerId) -> bool {
        let Some(peer) = self.peers.get(&id) else {
            return false;
        };
        let Some(link) = peer.direct() else {
            return false;
        };
        // A peer on the same network can always dial this node, which proves nothing about outside peers.
        let outside = self.dialer.is_bootstrap(&id) || scope(link) == Scope::Global;
        if outside
            && peer.offers(autonat::DEFAULT_PROTOCOL_NAME.as_ref())
            && let Some(autonat) = self.net.autonat.as_mut()
        {
            autonat.add_server(id, None);
            return true;
        }
        false
    }

    /// A peer is gone: it neither relays nor tests any more.
    pub(crate) fn gone_for_reach(&mut self, peer: &PeerId) {
        self.nat.relays.gone(peer);
        if let Some(autonat) = self.net.autonat.as_mut() {
            autonat.remove_server(peer);
        }
    }

    /// Listeners and addresses of this node that came and went.
    pub(crate) fn addresses_changed(&mut self, event: &FromSwarm) {
        match event {
            FromSwarm::NewListenAddr(new) => {
                let reservation = self.reservation(new.listener_id);
                if let Some(relay) = reservation {
                    tracing::info!(%relay, addr = %new.addr, "reachable through a relay");
                    self.nat.relays.reserved(&relay);
                    self.nat.look_at = Instant::now() + LOOK_AFTER_RESERVATION;
                    self.place_changed();
                } else if !self.nat.listening.contains(new.addr) {
                    self.nat.listening.push(new.addr.clone());
                    self.declare();
                    self.dialer.begin_anew(Instant::now());
                }
            }
            FromSwarm::ExpiredListenAddr(old) => {
                self.nat.listening.retain(|addr| addr != old.addr);
                self.declare();
            }
            FromSwarm::ListenerError(failed) => self.reservation_ended(failed.listener_id),
            FromSwarm::ListenerClosed(closed) => self.reservation_ended(closed.listener_id),
            FromSwarm::ExternalAddrConfirmed(new) if !self.nat.external.contains(new.addr) => {
                self.nat.external.push(new.addr.clone());
            }
            FromSwarm::ExternalAddrExpired(old) => {
                self.nat.external.retain(|addr| addr != old.addr);
            }
            _ => {}
        }
    }

    fn reservation(&self, listener: ListenerId) -> Option<PeerId> {
        let mut reservations = self.nat.reservations.iter();
        reservations
            .find(|(id, _)| *id == listener)
            .map(|(_, relay)| *relay)
    }

    fn reservation_ended(&mut self, listener: ListenerId) {
        let Some(relay) = self.reservation(listener) else {
            return;
        };
        self.nat.reservations.retain(|(id, _)| *id != listener);
        match self.nat.reachability == Reachability::Public {
            true => self.nat.relays.released(&relay),
            false => {
                tracing::debug!(%relay, "no reservation, or no longer one");
                self.nat.relays.failed(&relay, Instant::now());
            }
        }
        self.place_changed();
    }

    /// Declares the external addresses of a relay, or of a node with configured public addresses: there may
    /// be no peer to discover them.
    fn declare(&mut self) {
        let wanted = match (&self.nat.announce[..], &self.nat.reach.relay_server) {
            ([], None) => return,
            ([], Some(_)) => farthest(&self.nat.listening),
            (announce, _) => announce.to_vec(),
        };
        for addr in &wanted {
            if !self.nat.declared.contains(addr) {
                self.actions.push_back(Action::Confirm(addr.clone()));
            }
        }
        for addr in std::mem::replace(&mut self.nat.declared, wanted) {
            if !self.nat.declared.contains(&addr) {
                self.actions.push_back(Action::Expire(addr));
            }
        }
    }

    pub(crate) fn on_autonat(&mut self, event: autonat::Event) {
        let autonat::Event::StatusChanged { new, .. } = event else {
            return;
        };
        let reachability = match &new {
            autonat::NatStatus::Public(_) => Reachability::Public,
            autonat::NatStatus::Private => Reachability::Private,
            autonat::NatStatus::Unknown => Reachability::Unknown,
        };
        tracing::info!(?reachability, "whether others can dial this node");
        self.nat.reachability = reachability;
        if reachability == Reachability::Public {
            // Relays are no longer needed.
            for (listener, _) in &self.nat.reservations {
                self.actions.push_back(Action::StopListening(*listener));
            }
        }
        self.place_changed();
    }

    /// Sets the DHT mode: server, unless this node is unreachable.
    fn place_changed(&mut self) {
        let hidden = self.nat.judged && self.nat.reachability == Reachability::Private;
        let server = !hidden || !self.nat.relays.held().is_empty();
        if server != self.nat.dht_server {
            self.nat.dht_server = server;
            self.net.kad.set_mode(Some(match server {
                true => kad::Mode::Server,
                false => kad::Mode::Client,
            }));
        }
    }

    pub(crate) fn on_relay(&mut self, event: relay::Event) {
        match event {
            relay::Event::ReservationReqAccepted { renewed: false, .. } => {
                self.counters.reservations.add(1);
            }
            relay::Event::CircuitReqAccepted { .. } => self.counters.circuits.add(1),
            relay::Event::ReservationReqDenied { src_peer_id, .. }
            | relay::Event::CircuitReqDenied { src_peer_id, .. } => {
                tracing::info!(peer = %src_peer_id, "relaying refused: a limit is reached");
                self.counters.relay_refused.add(1);
            }
            _ => {}
        }
    }

    pub(crate) fn on_dcutr(&mut self, event: dcutr::Event) {
        let peer = event.remote_peer_id;
        match event.result {
            Ok(_) => {
                tracing::info!(%peer, "connected directly, through both routers");
                self.counters.holes_punched.add(1);
            }
            Err(error) => {
                tracing::info!(%peer, %error, "no direct connection: the relay stays in between");
                self.counters.holes_failed.add(1);
            }
        }
    }

    pub(crate) fn on_upnp(&mut self, event: upnp::Event) {
        self.nat.port_mapping = match event {
            upnp::Event::NewExternalAddr {
                external_addr: addr,
                ..
            } => {
                tracing::info!(%addr, "the router forwards a port");
                None
            }
            upnp::Event::ExpiredExternalAddr {
                external_addr: addr,
                ..
            } => Some(format!("{addr} could not be renewed")),
            upnp::Event::GatewayNotFound => Some("no router that forwards ports".into()),
            upnp::Event::NonRoutableGateway => Some("the router has no public address".into()),
        };
    }

    /// How this node can be reached.
    pub(crate) fn reach_info(&mut self) -> ReachInfo {
        let mut external_addrs: Vec<String> = self
            .nat
            .external
            .iter()
            .filter_map(|addr| addr.clone().with_p2p(self.local).ok())
            .map(|addr| addr.to_string())
            .collect();
        let public_dht_peers = self.public_peers();
        external_addrs.sort();
        external_addrs.dedup();
        ReachInfo {
            reachability: self.nat.reachability,
            external_addrs,
            relays: self
                .nat
                .relays
                .held()
                .iter()
                .map(ToString::to_string)
                .collect(),
            dht_server: self.nat.dht_server,
            public_dht_peers,
            port_mapping: self.nat.port_mapping.clone(),
        }
    }
}
