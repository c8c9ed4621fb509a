//! How the parts of a node's network behaviour are set up.

use std::{
    collections::{HashMap, VecDeque},
    io,
    num::NonZeroUsize,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use libp2p::{
    PeerId, autonat, dcutr, gossipsub, identify,
    identity::Keypair,
    kad::{
        self,
        store::{MemoryStore, MemoryStoreConfig},
    },
    ping, relay,
    request_response::{self, ProtocolSupport},
    upnp,
};
use tokio::{sync::mpsc, time::MissedTickBehavior};

use super::{
    Ends, GOSSIP_OVERHEAD, GOSSIP_READ_AHEAD, MAX_QUESTIONS, MAX_REQUEST_TIME, Net, NodeBehaviour,
    PEER_EVENTS, RESOLVED, Setup, TICK, TRANSFER_TIME, URGENT,
};
use crate::{
    admission::Admission,
    announcer::Announcer,
    bitswap,
    codec::{BytesCodec, Intake, Share},
    config::{Rate, SwarmLimits},
    dialer::Dialer,
    gate::Gate,
    inbound::{Inbound, Outbox},
    limiter::{Bucket, Limiter},
    members::MembersOnly,
    nat::{Nat, autonat_config, relay_config},
    pace::{ANSWER_TIME, Arrivals, Pacer, SEND_QUEUE},
    protocol::{MESSAGE_ID_BYTES, Names, message_id},
    public::{self, Public},
    quota::Quota,
    reach::Reach,
    scoring,
    seen::Seen,
    shares::Shares,
    watched::{Gossip, Known, Watched, subscriptions},
    whereabouts,
};

impl NodeBehaviour {
    /// Builds the behaviour; must run inside a tokio runtime.
    pub(crate) fn new(keypair: &Keypair, setup: Setup) -> io::Result<(Self, Ends)> {
        let local = keypair.public().to_peer_id();
        let topics = Known::new(Arc::clone(&setup.counters));
        let net = protocols(keypair, &setup, topics.clone())?;
        let limits = setup.limits;
        let now = Instant::now();
        let own_rate = limits.gossip_rate.map(below);
        let own_rate = own_rate.map(|rate| (rate, Bucket::new(rate, now)));
        let admission = Admission::new(limits.max_connections_per_ip, limits.spare_loopback);
        let limiter = Limiter::new(limits.gossip_rate, limits.request_rate);
        let window = Duration::from_secs(limits.seen_seconds.into());
        let seen = Seen::new(window, limits.seen_messages, now);
        let shares = Shares::new(limits.inbound_queue, limits.max_waiting_per_author);
        let provided = Quota::new(limits.max_dht_provided);
        let recorded = Quota::new(limits.max_dht_records);
        let (publishes_sender, publishes) = mpsc::channel(limits.publish_queue);
        let (urgent_sender, urgent) = mpsc::channel(URGENT);
        let (feedback_sender, feedback) = mpsc::unbounded_channel();
        let (gossip_out, gossip) = Outbox::new(limits.inbound_queue);
        let (requests_out, requests) = Outbox::new(limits.inbound_queue);
        let (peers_out, peers) = Outbox::new(PEER_EVENTS);
        let dialer = Dialer::new(local, limits.target_peers);
        let (resolved_sender, resolved) = mpsc::channel(RESOLVED);
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let behaviour = NodeBehaviour {
            net,
            topics,
            local,
            names: setup.names,
            limits,
            counters: setup.counters,
            commands: setup.commands,
            publishes,
            urgent,
            feedback,
            feedback_sender,
            gossip_out,
            requests_out,
            peers_out,
            inbound_bytes: 0,
            shares,
            unconfirmed: HashMap::new(),
            request_bytes: 0,
            serving: HashMap::new(),
            replying: HashMap::new(),
            reply_bytes: 0,
            seen,
            provided,
            recorded,
            announcer: Announcer::new(),
            public: Public::new(&setup.public.unwrap_or_default()),
            peers: HashMap::new(),
            admission,
            gate: Gate::new(setup.gated),
            ipfs_peers: setup.ipfs_peers,
            limiter,
            own_rate,
            far_peers: false,
            memory_short: None,
            nat: Nat::new(setup.reach, setup.announce),
            dialer,
            resolver: setup.resolver,
            resolved,
            resolved_sender,
            dialling: HashMap::new(),
            requested: HashMap::new(),
            queries: HashMap::new(),
            pacer: Pacer::new(),
            asked: HashMap::new(),
            arrivals: Arrivals::new(),
            resend: VecDeque::new(),
            actions: VecDeque::new(),
            gossip_first: false,
            tick,
        };
        let inbound = Inbound {
            gossip,
            requests,
            peers,
        };
        let ends = Ends {
            publishes: publishes_sender,
            urgent: urgent_sender,
            inbound,
        };
        Ok((behaviour, ends))
    }
}

/// Builds the swarm's protocols, and the public DHT if the node joins it.
fn protocols(keypair: &Keypair, setup: &Setup, known: Known) -> io::Result<Net> {
    let (names, limits, gated) = (&setup.names, &setup.limits, setup.gated);
    let blocks = bitswap::Behaviour::new(
        setup.blocks_dir.clone(),
        limits.max_wants_per_peer,
        gated && setup.public.is_none(),
        Arc::clone(&setup.counters),
    );
    let mut net = Net::new(keypair, names, limits, &setup.reach, gated, known, blocks)?;
    if let Some(swarm) = &setup.public {
        let local = keypair.public().to_peer_id();
        net.public = Some(public::behaviour(local, swarm)).into();
    }
    Ok(net)
}

impl Net {
    pub(super) fn new(
        keypair: &Keypair,
        names: &Names,
        limits: &SwarmLimits,
        reach: &Reach,
        gated: bool,
        known: Known,
        blocks: bitswap::Behaviour,
    ) -> io::Result<Self> {
        let local = keypair.public().to_peer_id();
        let intake = Intake::new(limits.max_pending_request_bytes, Some(TRANSFER_TIME));
        let exchange = |protocol: &libp2p::StreamProtocol, max, streams, time: Duration| {
            let config = request_response::Config::default()
                .with_request_timeout(time)
                .with_max_concurrent_streams(streams);
            let protocols = [(protocol.clone(), ProtocolSupport::Full)];
            let intake = intake.clone();
            let share = Share::default();
            let codec = BytesCodec { max, intake, share };
            request_response::Behaviour::with_codec(codec, protocols, config)
        };
        let streams = limits.max_streams_per_peer;
        let relay = reach.relay_server.as_ref();
        let identify = identify::Config::new(names.identify.clone(), keypair.public())
            .with_agent_version(concat!("pagi/", env!("CARGO_PKG_VERSION")).into())
            .with_push_listen_addr_updates(true);
        // A dead connection is found after two failures in a row: within 40 seconds.
        let ping = ping::Config::new()
            .with_interval(Duration::from_secs(10))
            .with_timeout(Duration::from_secs(10));
        Ok(Net {
            blocks,
            gossip: Watched::new(
                gossip(keypair, names, limits, known)?,
                limits.gossip_rate.map(packets),
            ),
            requests: exchange(
                &names.request,
                limits.max_request_bytes,
                streams,
                MAX_REQUEST_TIME,
            ),
            pace: exchange(&names.pace, MESSAGE_ID_BYTES, MAX_QUESTIONS, ANSWER_TIME),
            kad: MembersOnly::new(dht(local, names, gated), gated),
            public: None.into(),
            identify: identify::Behaviour::new(identify),
            ping: ping::Behaviour::new(ping),
            relay: relay
                .map(|limits| {
                    let mut relay = relay::Behaviour::new(local, relay_config(limits));
                    // By default it would relay only once an external address is confirmed.
                    relay.set_status(Some(relay::Status::Enable));
                    relay
                })
                .into(),
            dcutr: reach
                .relay_client
                .then(|| dcutr::Behaviour::new(local))
                .into(),
            autonat: reach
                .autonat
                .then(|| autonat::Behaviour::new(local, autonat_config()))
                .into(),
            upnp: reach.upnp.then(upnp::tokio::Behaviour::default).into(),
        })
    }
}

/// Gossip that is signed, validated by hand, scored, and quick to form a mesh.
pub(super) fn gossip(
    keypair: &Keypair,
    names: &Names,
    limits: &SwarmLimits,
    known: Known,
) -> io::Result<Gossip> {
    let config = gossipsub::ConfigBuilder::default()
        .protocol_id_prefix(names.gossip.clone())
        .validation_mode(gossipsub::ValidationMode::Strict)
        .validate_messages()
        .message_id_fn(|message| {
            let author = message.source.map(|peer| peer.to_bytes());
            message_id(
                message.topic.as_str(),
                &author.unwrap_or_default(),
                &message.data,
            )
            .to_vec()
            .into()
        })
        .max_transmit_size(limits.max_gossip_bytes + GOSSIP_OVERHEAD + GOSSIP_READ_AHEAD)
        .heartbeat_initial_delay(Duration::from_millis(100))
        .heartbeat_interval(Duration::from_secs(1))
        // Own messages go to every subscriber at once, mesh or not.
        .flood_publish(true)
        // A verdict may take as long as a message stays in the history (`history_length`): about ten
        // seconds. The mesh can be small: in a small swarm all nodes are connected, so a message reaches
        // them directly and few need to forward it. Messages that the mesh loses are requested.
        .mesh_n(4)
        .mesh_n_low(3)
        .mesh_n_high(6)
        // `events.rs` drops this node's own messages when they come back. gossipsub would penalise the
        // forwarder, but an honest peer that has just joined accepts and forwards whatever an attacker
        // replays to it.
        .allow_self_origin(true)
        // Limits the validation work that one packet can cause.
        .max_publish_messages(64)
        .history_length(10)
        // For small messages, an IDONTWANT to the whole mesh costs more than the copies it saves.
        .idontwant_message_size_threshold(32 * 1024)
        .history_gossip(3)
        // Each message is announced three times, so a few peers each time are enough.
        .gossip_lazy(2)
        .gossip_factor(0.1)
        // All messages requested at once must fit into the responding peer's send queue.
        .max_control_messages_sent(SEND_QUEUE / 4)
        .duplicate_cache_time(Duration::from_secs(limits.duplicate_seconds.into()))
        .connection_handler_queue_len(SEND_QUEUE)
        // The defaults of a few seconds would drop messages whenever a laptop is busy.
        .publish_queue_duration(TRANSFER_TIME)
        .forward_queue_duration(TRANSFER_TIME)
        .build()
        .map_err(io::Error::other)?;
    let author = gossipsub::MessageAuthenticity::Signed(keypair.clone());
    let mut gossip =
        Gossip::new_with_subscription_filter_and_transform(author, config, subscriptions(), known)
            .map_err(io::Error::other)?;
    gossip
        .with_peer_score(
            scoring::params(limits.spare_loopback),
            scoring::thresholds(),
        )
        .map_err(io::Error::other)?;
    Ok(gossip)
}

/// Polls outside tokio's cooperative budget. Under a flood the task does not yield, so channels subject to
/// the budget would stay pending the whole time.
pub(super) fn unbudgeted<T>(
    cx: &mut Context<'_>,
    poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
) -> Poll<T> {
    std::pin::pin!(tokio::task::unconstrained(std::future::poll_fn(poll))).poll(cx)
}

/// The packet rate allowed per peer, derived from the publish rate for one topic. Leaves room for several
/// topics, forwarded messages and control traffic.
pub(super) fn packets(rate: Rate) -> Rate {
    Rate {
        per_second: rate.per_second.saturating_mul(8).max(100),
        burst: rate.burst.saturating_mul(4).max(1000),
    }
}

/// A rate far enough below `rate` that network jitter does not push it over.
pub(super) fn below(rate: Rate) -> Rate {
    let cut = |n: u32| (n - n / 5).max(1);
    Rate {
        per_second: cut(rate.per_second),
        burst: cut(rate.burst),
    }
}

/// DHT replication factor: the number of nodes that store a record, and that a look-up returns.
pub(super) const REPLICAS: NonZeroUsize = NonZeroUsize::new(8).unwrap();

/// The swarm's DHT, as a server unless nobody can reach this node: it is a DHT of this swarm's nodes
/// only.
pub(super) fn dht(local: PeerId, names: &Names, gated: bool) -> kad::Behaviour<MemoryStore> {
    let mut config = kad::Config::new(names.kad.clone());
    config
        .set_query_timeout(Duration::from_secs(30))
        // A look-up connects to this many nodes, and every joining node looks itself up.
        .set_replication_factor(REPLICAS)
        // Records are validated before they are stored, see `dht.rs`.
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_periodic_bootstrap_interval(Some(Duration::from_secs(300)));
    if gated {
        // Only admitted peers are added to the routing table.
        config.set_kbucket_inserts(kad::BucketInserts::Manual);
    }
    let store = MemoryStoreConfig {
        // `quota.rs` limits the records of other peers; this node's own always fit.
        max_records: usize::MAX,
        max_value_bytes: whereabouts::MAX_BYTES + 1,
        max_provided_keys: usize::MAX,
        ..Default::default()
    };
    let mut kad =
        kad::Behaviour::with_config(local, MemoryStore::with_config(local, store), config);
    kad.set_mode(Some(kad::Mode::Server));
    kad
}
