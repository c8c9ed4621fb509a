//! The task that owns the libp2p swarm, and the transports underneath.

use std::collections::HashMap;
use std::io;
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::{StreamExt, future::Either};
use libp2p::core::ConnectedPoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, ListenerId, OptionalTransport, OrTransport};
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::pnet::{PnetConfig, PreSharedKey};
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{DialError, NetworkBehaviour, SwarmEvent, ToSwarm};
use libp2p::{
    Multiaddr, PeerId, Transport, connection_limits, mdns, noise, quic, relay, swarm, tcp, yamux,
};
use tokio::sync::{mpsc, oneshot};

use crate::behaviour::NodeBehaviour;
use crate::commands::Command;
use crate::config::split_peer;
use crate::same_key::SameKey;

/// Time for a new connection to agree on encryption and multiplexing.
const UPGRADE_TIME: Duration = Duration::from_secs(10);
/// Capacity of the task's command queue.
const ORDERS: usize = 16;

/// Interval of the timer that looks for copies of this node, while one is suspected.
const PROBE_TICK: Duration = Duration::from_millis(250);

type Transports = Boxed<(PeerId, StreamMuxerBox)>;

/// Our protocols, and what belongs to the transports.
#[derive(NetworkBehaviour)]
#[behaviour(prelude = "libp2p::swarm::derive_prelude")]
struct Whole {
    limits: connection_limits::Behaviour,
    mdns: Toggle<mdns::tokio::Behaviour>,
    relayed: Toggle<relay::client::Behaviour>,
    node: NodeBehaviour,
}

/// How the swarm is to run.
pub(crate) struct Setting {
    pub(crate) limits: connection_limits::ConnectionLimits,
    /// Whether this node can dial and be reached through relays.
    pub(crate) relay_client: bool,
    /// The pre-shared key that peers need in order to connect. QUIC would bypass it and is then disabled.
    pub(crate) secret: Option<PreSharedKey>,
    /// Where peers found on the local network are reported; `None` disables mDNS.
    pub(crate) met: Option<mpsc::Sender<Command>>,
    /// Bootstrap addresses that end in this node's own peer id.
    pub(crate) same_key: Vec<Multiaddr>,
    pub(crate) config: swarm::Config,
}

enum Order {
    Listen {
        addr: Multiaddr,
        answer: oneshot::Sender<io::Result<()>>,
    },
    Addresses(oneshot::Sender<Vec<Multiaddr>>),
    Copy(oneshot::Sender<Option<Multiaddr>>),
    End,
}

/// A handle on the task; clones share it.
#[derive(Clone)]
pub(crate) struct Driver(mpsc::Sender<Order>);

impl Driver {
    /// Starts the task. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Errors from setting up the keys or mDNS.
    pub(crate) fn start(
        keypair: &Keypair,
        node: NodeBehaviour,
        setting: Setting,
    ) -> io::Result<Self> {
        let local = keypair.public().to_peer_id();
        let (relay, relayed) = match setting.relay_client {
            true => {
                let (transport, behaviour) = relay::client::new(local);
                (OptionalTransport::some(transport), Some(behaviour))
            }
            false => (OptionalTransport::none(), None),
        };
        let mdns_as = |peer| {
            let start = |_| mdns::tokio::Behaviour::new(mdns::Config::default(), peer);
            setting.met.as_ref().map(start).transpose()
        };
        // mDNS hides nodes with the local peer id, so a second instance listens under another id.
        let (mdns, listener) = (mdns_as(local)?, mdns_as(PeerId::random())?);
        let mut same_key = SameKey::default();
        for addr in setting.same_key {
            same_key.suspect(addr, true, Instant::now());
        }
        let behaviour = Whole {
            limits: connection_limits::Behaviour::new(setting.limits),
            mdns: mdns.into(),
            relayed: relayed.into(),
            node,
        };
        let (own_key, dialled) = mpsc::channel(ORDERS);
        let transports = transports(keypair, relay, setting.secret, own_key)?;
        let swarm = swarm::Swarm::new(transports, behaviour, local, setting.config);
        let (orders, receiver) = mpsc::channel(ORDERS);
        pagi_api::spawn(run(
            swarm,
            receiver,
            setting.met,
            listener,
            dialled,
            same_key,
        ));
        Ok(Driver(orders))
    }

    /// Listens on an address, and waits until the listener names one that others can use.
    ///
    /// # Errors
    /// The listener's error, or `NotConnected` after shutdown.
    pub(crate) async fn listen(&self, addr: Multiaddr) -> io::Result<()> {
        self.ask(|answer| Order::Listen { addr, answer }).await?
    }

    /// The addresses this node listens on.
    ///
    /// # Errors
    /// `NotConnected` after shutdown.
    pub(crate) async fn addresses(&self) -> io::Result<Vec<Multiaddr>> {
        self.ask(Order::Addresses).await
    }

    /// Where another process with this node's key was reached lately.
    ///
    /// # Errors
    /// `NotConnected` after shutdown.
    pub(crate) async fn copy(&self) -> io::Result<Option<Multiaddr>> {
        self.ask(Order::Copy).await
    }

    /// Ends the task, and with it all connections.
    pub(crate) async fn end(&self) {
        // Sending fails only if the task has already ended.
        let _ = self.0.send(Order::End).await;
    }

    async fn ask<T>(&self, order: impl FnOnce(oneshot::Sender<T>) -> Order) -> io::Result<T> {
        let (answer, answered) = oneshot::channel();
        let ended = || io::Error::from(io::ErrorKind::NotConnected);
        self.0.send(order(answer)).await.map_err(|_| ended())?;
        answered.await.map_err(|_| ended())
    }
}

/// TCP and relays, encrypted with noise and multiplexed with yamux, and QUIC. `own_key` gets the source of each
/// incoming stream whose other end proves to have this node's key.
fn transports(
    keypair: &Keypair,
    relay: OptionalTransport<relay::client::Transport>,
    secret: Option<PreSharedKey>,
    own_key: mpsc::Sender<Multiaddr>,
) -> io::Result<Transports> {
    let local = keypair.public().to_peer_id();
    let direct = tcp::tokio::Transport::new(tcp::Config::default());
    let quic = match secret {
        Some(_) => OptionalTransport::none(),
        None => OptionalTransport::some(quic::tokio::Transport::new(quic::Config::new(keypair))),
    };
    let streams = OrTransport::new(direct, relay)
        .and_then(move |stream, _| async move {
            match secret {
                Some(secret) => PnetConfig::new(secret)
                    .handshake(stream)
                    .await
                    .map(Either::Left),
                None => Ok(Either::Right(stream)),
            }
        })
        .upgrade(Version::V1Lazy)
        .authenticate(noise::Config::new(keypair).map_err(io::Error::other)?)
        .multiplex_ext(move |peer: &PeerId, endpoint: &ConnectedPoint| {
            // The swarm never gets to see such a stream, because the other end hangs up at this point.
            if *peer == local && endpoint.is_listener() {
                let _ = own_key.try_send(endpoint.get_remote_address().clone());
            }
            yamux::Config::default()
        })
        .timeout(UPGRADE_TIME);
    Ok(OrTransport::new(quic, streams)
        .map(|connected, _| match connected {
            Either::Left((peer, connection)) => (peer, StreamMuxerBox::new(connection)),
            Either::Right((peer, connection)) => (peer, StreamMuxerBox::new(connection)),
        })
        .boxed())
}

/// The next peers that an mDNS instance outside the swarm finds. It has no addresses, so it announces none.
async fn discovered(listener: &mut Option<mdns::tokio::Behaviour>) -> Vec<(PeerId, Multiaddr)> {
    std::future::poll_fn(|cx| {
        while let Some(Poll::Ready(event)) = listener.as_mut().map(|mdns| mdns.poll(cx)) {
            if let ToSwarm::GenerateEvent(mdns::Event::Discovered(peers)) = event {
                return Poll::Ready(peers);
            }
        }
        Poll::Pending
    })
    .await
}

/// Dials the address that may lead to a copy of this node, if one is due.
fn probe(swarm: &mut swarm::Swarm<Whole>, same_key: &mut SameKey) {
    let is_own = |addr: &Multiaddr| swarm.listeners().any(|own| own == addr);
    if let Some(addr) = same_key.due(is_own, Instant::now()) {
        // A dial that fails at once counts as one without an answer.
        let _ = swarm.dial(DialOpts::unknown_peer_id().address(addr).build());
    }
}

/// Runs the swarm until it receives `Order::End` or all handles are dropped.
async fn run(
    mut swarm: swarm::Swarm<Whole>,
    mut orders: mpsc::Receiver<Order>,
    met: Option<mpsc::Sender<Command>>,
    mut listener: Option<mdns::tokio::Behaviour>,
    mut dialled: mpsc::Receiver<Multiaddr>,
    mut same_key: SameKey,
) {
    let local = *swarm.local_peer_id();
    let mut probes = tokio::time::interval(PROBE_TICK);
    probes.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut listeners: HashMap<ListenerId, oneshot::Sender<io::Result<()>>> = HashMap::new();
    loop {
        let event = tokio::select! {
            order = orders.recv() => match order {
                Some(Order::Listen { addr, answer }) => {
                    match swarm.listen_on(addr) {
                        Ok(id) => drop(listeners.insert(id, answer)),
                        Err(error) => drop(answer.send(Err(io::Error::other(error)))),
                    }
                    continue;
                }
                Some(Order::Addresses(answer)) => {
                    let _ = answer.send(swarm.listeners().cloned().collect());
                    continue;
                }
                Some(Order::Copy(answer)) => {
                    let _ = answer.send(same_key.copy(Instant::now()).cloned());
                    continue;
                }
                Some(Order::End) | None => return,
            },
            peers = discovered(&mut listener) => {
                for (_, addr) in peers.into_iter().filter(|(peer, _)| *peer == local) {
                    same_key.suspect(split_peer(addr).0, false, Instant::now());
                }
                continue;
            }
            Some(from) = dialled.recv() => {
                same_key.was_dialled(from, Instant::now());
                continue;
            }
            _ = probes.tick(), if same_key.has_suspects() => {
                probe(&mut swarm, &mut same_key);
                continue;
            }
            event = swarm.select_next_some() => event,
        };
        let (id, outcome) = match event {
            SwarmEvent::NewListenAddr { listener_id, .. } => (listener_id, Ok(())),
            SwarmEvent::ListenerError { listener_id, error } => (listener_id, Err(error)),
            SwarmEvent::ListenerClosed {
                listener_id,
                reason,
                ..
            } => (
                listener_id,
                Err(reason
                    .err()
                    .unwrap_or_else(|| io::ErrorKind::NotConnected.into())),
            ),
            SwarmEvent::Behaviour(WholeEvent::Mdns(mdns::Event::Discovered(peers))) => {
                if let Some(met) = &met {
                    // If the queue is full, the next mDNS round reports the peers again.
                    let _ = met.try_send(Command::Met { peers });
                }
                continue;
            }
            SwarmEvent::OutgoingConnectionError {
                error: DialError::LocalPeerId { address },
                ..
            } => {
                same_key.reached(&split_peer(address).0, Instant::now());
                continue;
            }
            _ => continue,
        };
        if let Some(answer) = listeners.remove(&id) {
            let _ = answer.send(outcome);
        }
    }
}
