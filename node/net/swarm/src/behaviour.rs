//! The node's protocols.
//!
//! [`NodeBehaviour`] wraps the protocols in [`Net`] and is their only user: it polls them, reacts
//! to their events (`events.rs`) and to what the handle asks for (`commands.rs`), and never
//! generates an event itself. It runs inside the task of `driver.rs` and owns all its state; the rest
//! of the crate reaches it through channels only.

mod setup;

use std::{
    collections::{HashMap, VecDeque},
    convert::Infallible,
    fmt,
    path::PathBuf,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use libp2p::{
    Multiaddr, PeerId, autonat,
    core::{
        Endpoint,
        transport::{ListenerId, PortUse},
    },
    dcutr, identify,
    kad::{self, store::MemoryStore},
    ping, relay,
    request_response::{self, InboundRequestId, OutboundRequestId, ResponseChannel},
    swarm::{
        CloseConnection, ConnectionDenied, ConnectionId, FromSwarm, ListenOpts, NetworkBehaviour,
        THandler, THandlerInEvent, THandlerOutEvent, ToSwarm, behaviour::toggle::Toggle,
        derive_prelude::Either, dial_opts::DialOpts,
    },
    upnp,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::Interval,
};

use self::setup::unbudgeted;
use crate::{
    admission::Admission,
    announcer::Announcer,
    bitswap,
    codec::BytesCodec,
    commands::{Command, Publish, Query, Resend},
    config::{Rate, SwarmLimits, split_peer},
    dialer::{Dial, Dialer},
    error::SwarmError,
    events::Requested,
    gate::Gate,
    inbound::{Feedback, GossipMessage, Inbound, InboundRequest, Outbox, PeerEvent},
    limiter::{Bucket, Limiter},
    members::MembersOnly,
    names::Resolver,
    nat::Nat,
    pace::{Arrivals, Id, Pacer},
    peers::Peer,
    protocol::Names,
    public::Public,
    quota::Quota,
    reach::{Reach, ip},
    seen::Seen,
    shares::Shares,
    stats::Counters,
    watched::{Known, Watched},
};

/// Upper limit on a request's duration, whatever timeout the caller sets.
pub(crate) const MAX_REQUEST_TIME: Duration = Duration::from_secs(120);
/// Time limit for receiving a request, and for the requester to read the reply.
const TRANSFER_TIME: Duration = Duration::from_secs(30);
/// Maximum concurrent delivery-confirmation requests with one peer (see `pace.rs`).
const MAX_QUESTIONS: usize = 128;
/// Interval of the timer for periodic work.
const TICK: Duration = Duration::from_millis(500);
/// Messages signed and queued before other work gets its turn.
const PUBLISH_BATCH: usize = 16;
/// Capacity of the queue of urgent messages, which are published before all others.
const URGENT: usize = 16;
/// Rounds of exchanging items with the application before the network is polled.
const APPLICATION_BATCH: usize = 8;
/// Capacity of the queue of peer events for the application.
const PEER_EVENTS: usize = 1024;
/// Capacity of the queue of peers whose host names are resolved and that wait to be dialled.
const RESOLVED: usize = 64;
/// Gossip bytes that are not payload: signature, author, topic, framing.
const GOSSIP_OVERHEAD: usize = 4 * 1024;
/// Bytes that gossipsub may have read of the next packet, and counts against the size limit of this one.
const GOSSIP_READ_AHEAD: usize = 8 * 1024;

/// The protocols; all but bitswap are libp2p's own.
#[derive(NetworkBehaviour)]
#[behaviour(prelude = "libp2p::swarm::derive_prelude")]
pub(crate) struct Net {
    /// Exchanges blocks.
    pub(crate) blocks: bitswap::Behaviour,
    /// Requests between applications.
    pub(crate) requests: request_response::Behaviour<BytesCodec>,
    /// Requests to confirm that a published message has arrived.
    pub(crate) pace: request_response::Behaviour<BytesCodec>,
    /// The swarm's DHT: finds peers and providers of content.
    pub(crate) kad: MembersOnly<kad::Behaviour<MemoryStore>>,
    /// The public IPFS DHT, where the user joined it.
    pub(crate) public: Toggle<kad::Behaviour<MemoryStore>>,
    /// Who a connected peer is, which swarm it belongs to and where it listens.
    pub(crate) identify: identify::Behaviour,
    /// Finds dead connections.
    pub(crate) ping: ping::Behaviour,
    /// Relays for others.
    pub(crate) relay: Toggle<relay::Behaviour>,
    /// Turns relayed connections into direct ones. The relay client itself belongs to the transports.
    pub(crate) dcutr: Toggle<dcutr::Behaviour>,
    /// Tests whether nodes can be dialled.
    pub(crate) autonat: Toggle<autonat::Behaviour>,
    /// Asks the router to forward ports.
    pub(crate) upnp: Toggle<upnp::tokio::Behaviour>,
    /// Publish and subscribe; messages are forwarded only after the application's verdict. Must be the last
    /// field: see [`NodeBehaviour::poll_net`].
    pub(crate) gossip: Watched,
}

/// Actions for the libp2p swarm that come from [`NodeBehaviour`] itself, not from a protocol.
#[derive(Debug)]
pub(crate) enum Action {
    Dial(DialOpts),
    Disconnect(PeerId),
    Close(PeerId, ConnectionId),
    Listen(ListenOpts),
    StopListening(ListenerId),
    Confirm(Multiaddr),
    Expire(Multiaddr),
}

impl Action {
    fn into_command<E, T>(self) -> ToSwarm<E, T> {
        match self {
            Action::Dial(opts) => ToSwarm::Dial { opts },
            Action::Disconnect(peer_id) => ToSwarm::CloseConnection {
                peer_id,
                connection: CloseConnection::All,
            },
            Action::Close(peer_id, connection) => ToSwarm::CloseConnection {
                peer_id,
                connection: CloseConnection::One(connection),
            },
            Action::Listen(opts) => ToSwarm::ListenOn { opts },
            Action::StopListening(id) => ToSwarm::RemoveListener { id },
            Action::Confirm(addr) => ToSwarm::ExternalAddrConfirmed(addr),
            Action::Expire(addr) => ToSwarm::ExternalAddrExpired(addr),
        }
    }
}

/// Where the answer to something the handle asked for goes.
pub(crate) type Answer<T> = oneshot::Sender<Result<T, SwarmError>>;

/// Whom to dial, and where: all addresses at once, as one dial.
#[derive(Clone)]
pub(crate) struct Target {
    /// `None` accepts any peer at the address.
    pub(crate) peer: Option<PeerId>,
    /// Empty to use the peer's known addresses.
    pub(crate) addrs: Vec<Multiaddr>,
}

impl From<Multiaddr> for Target {
    fn from(addr: Multiaddr) -> Self {
        let (addr, peer) = split_peer(addr);
        let addrs = if addr.is_empty() {
            Vec::new()
        } else {
            vec![addr]
        };
        Self { peer, addrs }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, addr) in self.addrs.iter().enumerate() {
            write!(f, "{}{addr}", if at == 0 { "" } else { " or " })?;
        }
        match self.peer {
            Some(peer) => write!(f, "/p2p/{peer}"),
            None => Ok(()),
        }
    }
}

/// A dial the handle waits for.
pub(crate) struct Dialling {
    pub(crate) target: Target,
    pub(crate) answer: Answer<()>,
    /// Whether the dial uses this node's listening port as its source port.
    pub(crate) own_port: bool,
}

/// Error for a connection with a banned peer.
#[derive(Debug, thiserror::Error)]
#[error("peer is blocked")]
struct Blocked;

/// A peer whose old connections are not closed yet.
#[derive(Debug, thiserror::Error)]
#[error("a dead connection with the peer is still being closed")]
struct Closing;

/// Why a connection is refused regardless of the peer's identity.
#[derive(Debug, thiserror::Error)]
enum Full {
    #[error("too many connections from one address")]
    Address,
    #[error("too little memory left")]
    Memory,
}

/// What the behaviour is made from.
pub(crate) struct Setup {
    pub(crate) names: Names,
    pub(crate) limits: SwarmLimits,
    pub(crate) counters: Arc<Counters>,
    pub(crate) commands: mpsc::Receiver<Command>,
    pub(crate) reach: Reach,
    pub(crate) announce: Vec<Multiaddr>,
    pub(crate) resolver: Arc<dyn Resolver>,
    pub(crate) gated: bool,
    pub(crate) ipfs_peers: bool,
    /// Where the blocks are.
    pub(crate) blocks_dir: PathBuf,
    /// The swarm's name, if the node joins the public DHT.
    pub(crate) public: Option<String>,
}

/// The handle's ends of the behaviour's channels.
pub(crate) struct Ends {
    pub(crate) publishes: mpsc::Sender<Publish>,
    pub(crate) urgent: mpsc::Sender<Publish>,
    pub(crate) inbound: Inbound,
}

/// See the module documentation.
pub(crate) struct NodeBehaviour {
    pub(crate) net: Net,
    /// The subscribed topics.
    pub(crate) topics: Known,
    pub(crate) local: PeerId,
    pub(crate) names: Names,
    pub(crate) limits: SwarmLimits,
    pub(crate) counters: Arc<Counters>,

    // From the handle.
    commands: mpsc::Receiver<Command>,
    publishes: mpsc::Receiver<Publish>,
    /// Urgent messages: published before `publishes`, without pacing.
    urgent: mpsc::Receiver<Publish>,
    feedback: mpsc::UnboundedReceiver<Feedback>,
    pub(crate) feedback_sender: mpsc::UnboundedSender<Feedback>,

    // To the application.
    pub(crate) gossip_out: Outbox<GossipMessage>,
    pub(crate) requests_out: Outbox<InboundRequest>,
    pub(crate) peers_out: Outbox<PeerEvent>,
    /// Bytes of gossip passed to the application that await a verdict.
    pub(crate) inbound_bytes: usize,
    /// Messages that await a verdict, counted by author.
    pub(crate) shares: Shares<PeerId>,
    /// Delivered messages whose confirmation is held back because their author has many awaiting a verdict.
    pub(crate) unconfirmed: HashMap<PeerId, VecDeque<Id>>,
    /// Bytes of requests passed to the application and not yet answered.
    pub(crate) request_bytes: usize,
    /// The sender of each unanswered request.
    pub(crate) serving: HashMap<InboundRequestId, PeerId>,
    /// Size in bytes of each unsent reply; `reply_bytes` is the total.
    pub(crate) replying: HashMap<InboundRequestId, usize>,
    pub(crate) reply_bytes: usize,
    /// Ids of messages already accepted or published.
    pub(crate) seen: Seen,
    /// Per-peer quota for provider records in the DHT.
    pub(crate) provided: Quota,
    /// Per-peer quota for value records in the DHT.
    pub(crate) recorded: Quota,
    /// This node's pending provider announcements in the swarm's DHT.
    pub(crate) announcer: Announcer<()>,

    /// State for the public DHT.
    pub(crate) public: Public,

    // Runtime state.
    pub(crate) peers: HashMap<PeerId, Peer>,
    pub(crate) admission: Admission<ConnectionId>,
    pub(crate) gate: Gate,
    /// See [`crate::SwarmOptions::ipfs_peers`].
    pub(crate) ipfs_peers: bool,
    pub(crate) limiter: Limiter<PeerId>,
    /// Rate limit for this node's own messages, to stay within what peers accept.
    own_rate: Option<(Rate, Bucket)>,
    /// Whether any connected peer applies its rate limit to this node.
    pub(crate) far_peers: bool,
    /// Whether the process uses more memory than it should; read when a connection arrives, at most once a tick.
    pub(crate) memory_short: Option<bool>,
    pub(crate) nat: Nat,
    pub(crate) dialer: Dialer,
    pub(crate) resolver: Arc<dyn Resolver>,
    /// Peers whose host names were resolved, with the resulting addresses.
    resolved: mpsc::Receiver<Dial>,
    pub(crate) resolved_sender: mpsc::Sender<Dial>,
    pub(crate) dialling: HashMap<ConnectionId, Dialling>,
    pub(crate) requested: HashMap<OutboundRequestId, Requested>,
    pub(crate) queries: HashMap<kad::QueryId, Query>,
    pub(crate) pacer: Pacer<PeerId>,
    pub(crate) asked: HashMap<OutboundRequestId, PeerId>,
    pub(crate) arrivals: Arrivals<ResponseChannel<Vec<u8>>>,
    pub(crate) resend: VecDeque<Resend>,
    pub(crate) actions: VecDeque<Action>,
    /// Whether gossip is polled first; alternates with every poll.
    gossip_first: bool,
    tick: Interval,
}

impl NetworkBehaviour for NodeBehaviour {
    type ConnectionHandler = THandler<Net>;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        connection: ConnectionId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        let limit = self.limits.max_memory_bytes;
        let memory_short = *self
            .memory_short
            .get_or_insert_with(|| limit.is_some() && crate::memory::resident_bytes() > limit);
        let full = match ip(remote) {
            _ if memory_short => Some(Full::Memory),
            Some(ip) if !self.admission.arrives(connection, ip, Instant::now()) => {
                Some(Full::Address)
            }
            _ => None,
        };
        if let Some(full) = full {
            tracing::debug!(%remote, reason = %full, "connection refused");
            self.counters.refused_connections.add(1);
            return Err(ConnectionDenied::new(full));
        }
        self.net
            .handle_pending_inbound_connection(connection, local, remote)
    }

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.refuse_blocked(&peer)?;
        self.net
            .handle_established_inbound_connection(connection, peer, local, remote)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        addrs: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        let mut found = self
            .net
            .handle_pending_outbound_connection(connection, peer, addrs, role)?;
        if let Some(peer) = peer {
            self.refuse_blocked(&peer)?;
            for addr in self.dialer.addrs(&peer) {
                if !found.contains(&addr) && !addrs.contains(&addr) {
                    found.push(addr);
                }
            }
        }
        Ok(found)
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        addr: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.refuse_blocked(&peer)?;
        self.net
            .handle_established_outbound_connection(connection, peer, addr, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm) {
        self.net.on_swarm_event(event);
        self.connection_changed(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.net
            .on_connection_handler_event(peer, connection, event);
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        let mut published = 0;
        loop {
            if let Some(action) = self.actions.pop_front() {
                return Poll::Ready(action.into_command());
            }
            // Handle a few items from each source in turn, so that heavy network traffic cannot starve the
            // application's verdicts and calls.
            let mut busy = false;
            for _ in 0..APPLICATION_BATCH {
                if !self.poll_application(cx) {
                    break;
                }
                busy = true;
            }
            if let Poll::Ready(Some(command)) = unbudgeted(cx, |cx| self.commands.poll_recv(cx)) {
                self.on_command(command);
                busy = true;
            }
            let now = Instant::now();
            if let Poll::Ready(Some(publish)) = unbudgeted(cx, |cx| self.urgent.poll_recv(cx)) {
                self.publish_counted(now);
                self.publish(publish);
                busy = true;
            }
            // Not polled while the pacer is closed: the confirmations that reopen it arrive through `net`.
            if self.pacer.open(now) && self.may_publish(now) {
                if published >= PUBLISH_BATCH {
                    cx.waker().wake_by_ref();
                } else if let Poll::Ready(Some(publish)) =
                    unbudgeted(cx, |cx| self.publishes.poll_recv(cx))
                {
                    published += 1;
                    self.publish_counted(now);
                    self.publish(publish);
                    busy = true;
                }
            }
            match unbudgeted(cx, |cx| self.poll_net(cx)) {
                Poll::Ready(ToSwarm::GenerateEvent(event)) => {
                    self.on_event(event);
                    busy = true;
                }
                Poll::Ready(other) => {
                    return Poll::Ready(other.map_out(|_| unreachable!("events end above")));
                }
                Poll::Pending => {}
            }
            if let Poll::Ready(Some((peer, addrs))) =
                unbudgeted(cx, |cx| self.resolved.poll_recv(cx))
            {
                self.name_resolved(peer, addrs);
                busy = true;
            }
            if unbudgeted(cx, |cx| self.tick.poll_tick(cx)).is_ready() {
                self.on_tick(now);
                busy = true;
            }
            if !busy && self.actions.is_empty() {
                return Poll::Pending;
            }
        }
    }
}

impl NodeBehaviour {
    /// Polls the protocols, with gossip first every second time. [`Net`] polls them in order, each only
    /// when those before it are idle. In a fixed order, a flood of gossip would starve the later protocols,
    /// or a flood of requests would starve gossip.
    fn poll_net(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<NetEvent, THandlerInEvent<Net>>> {
        self.gossip_first = !self.gossip_first;
        if self.gossip_first
            && let Poll::Ready(event) = self.net.gossip.poll(cx)
        {
            return Poll::Ready(event.map_out(NetEvent::Gossip).map_in(Either::Right));
        }
        self.net.poll(cx)
    }

    fn refuse_blocked(&self, peer: &PeerId) -> Result<(), ConnectionDenied> {
        let now = Instant::now();
        if self.admission.is_banned(peer, now) {
            self.counters.refused_connections.add(1);
            return Err(ConnectionDenied::new(Blocked));
        }
        match self
            .peers
            .get(peer)
            .is_some_and(|peer| peer.is_closing(now))
        {
            true => Err(ConnectionDenied::new(Closing)),
            false => Ok(()),
        }
    }

    /// Whether publishing one more message stays within the rate that peers accept. If not, the next tick
    /// checks again.
    fn may_publish(&mut self, now: Instant) -> bool {
        match &mut self.own_rate {
            Some((rate, bucket)) if self.far_peers => bucket.ready(*rate, now),
            _ => true,
        }
    }

    fn publish_counted(&mut self, now: Instant) {
        if let Some((rate, bucket)) = &mut self.own_rate {
            bucket.take(*rate, now);
        }
    }

    /// Moves one item of each kind to or from the application. Returns whether anything moved.
    fn poll_application(&mut self, cx: &mut Context<'_>) -> bool {
        let moved = unbudgeted(cx, |cx| Poll::Ready(self.move_one(cx)));
        matches!(moved, Poll::Ready(true))
    }

    /// Moves one item per channel, so that no channel has to wait for another to drain.
    fn move_one(&mut self, cx: &mut Context<'_>) -> bool {
        let mut moved = false;
        if let Poll::Ready(Some(feedback)) = self.feedback.poll_recv(cx) {
            self.on_feedback(feedback);
            moved = true;
        }
        let mut arrived = None;
        let note = |m: &GossipMessage| arrived = Some((m.verdict.key(), m.verdict.author()));
        moved |= self.gossip_out.poll_deliver(cx, note).is_ready();
        if let Some((id, author)) = arrived {
            self.handed_out(id, author);
        }
        moved |= self.requests_out.poll_deliver(cx, |_| ()).is_ready();
        moved |= self.peers_out.poll_deliver(cx, |_| ()).is_ready();
        moved
    }
}
