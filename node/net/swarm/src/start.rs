//! Building a node: keys, transports, block store, behaviour, listeners.

use std::io;
use std::net::{IpAddr, TcpListener};
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use libp2p::connection_limits::ConnectionLimits;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::pnet::PreSharedKey;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::{RwLock, mpsc};

use crate::behaviour::{NodeBehaviour, Setup};
use crate::commands::Command;
use crate::config::{Checked, CheckedOptions, SwarmConfig, SwarmLimits, SwarmOptions};
use crate::driver::{Driver, Setting};
use crate::error::SwarmError;
use crate::handle::{Running, Shared, Swarm};
use crate::inbound::Inbound;
use crate::names::or_system;
use crate::protocol::Names;
use crate::stats::Counters;
use crate::store::{self, Store};

/// Log directives (in the syntax of `tracing_subscriber::EnvFilter`) that silence routine events which the
/// underlying libraries report as errors, such as a failed dial.
pub const LOG_FILTER: &str = "libp2p_gossipsub=error,libp2p_kad=error";

/// Capacity of the network task's command queue.
const COMMANDS: usize = 256;
/// Capacity of each connection's command queue. Memory is allocated only for queued commands.
const COMMANDS_OF_ONE: NonZeroUsize = NonZeroUsize::new(64).unwrap();
/// How long an idle connection is kept, in seconds. Long, because a small swarm depends on its connections.
/// Dead ones are found by ping.
const IDLE_SECONDS: u64 = 24 * 3600;
/// How long a listener may take to name its first address.
const LISTEN_TIME: Duration = Duration::from_secs(3);

/// Starts a node: opens the block store, brings up the listeners, begins to dial the bootstrap
/// peers. Must be called inside a tokio runtime; the future may be spawned.
///
/// Nothing is contacted but the configured bootstrap peers, what they make known, and (with
/// `mdns`) the local network: no public bootstrap nodes, no relays, no port mapping.
///
/// # Errors
/// [`SwarmError::BadConfig`] and [`SwarmError::BadAddress`] for a bad configuration,
/// [`SwarmError::InUse`] when another node has the data directory open, [`SwarmError::Listen`]
/// when an address cannot be listened on, [`SwarmError::Start`] for anything else.
pub async fn start(config: SwarmConfig) -> Result<(Swarm, Inbound), SwarmError> {
    start_with(config, SwarmOptions::default()).await
}

/// Starts a node like [`start`], with additional options.
///
/// # Errors
/// Those of [`start`]; also [`SwarmError::BadAddress`] for a QUIC address combined with a pre-shared key.
pub async fn start_with(
    config: SwarmConfig,
    options: SwarmOptions,
) -> Result<(Swarm, Inbound), SwarmError> {
    let checked = config.check()?;
    let CheckedOptions {
        announce,
        known_peers,
        public_dht,
    } = options.check(&checked)?;
    let Checked { listen, bootstrap } = checked;
    let keypair = Keypair::ed25519_from_bytes(*config.secret_key).map_err(failed)?;
    let local: PeerId = keypair.public().to_peer_id();
    let names = Names::new(&config.swarm).map_err(failed)?;
    let store_dir = store::store_dir(&config.data_dir);
    let counters = Arc::new(Counters::default());
    let limits = config.limits.clone();
    let counted = Arc::clone(&counters);
    let (commands, receiver) = mpsc::channel(COMMANDS);
    let resolver = or_system(options.resolver);
    let relay_client = options.reach.relay_client;
    let setup = Setup {
        names,
        limits,
        counters: counted,
        commands: receiver,
        reach: options.reach,
        announce,
        resolver: Arc::clone(&resolver),
        gated: options.gated,
        ipfs_peers: options.ipfs_peers,
        blocks_dir: store_dir.join(store::BLOCKS),
        public: (!public_dht.is_empty()).then(|| config.swarm.clone()),
    };
    let store = Store::open(&store_dir).await?;
    let (behaviour, ends) = NodeBehaviour::new(&keypair, setup).map_err(failed)?;
    let setting = Setting {
        limits: connection_limits(&config.limits),
        relay_client,
        secret: options
            .pre_shared_key
            .map(|secret| PreSharedKey::new(*secret)),
        met: config.mdns.then(|| commands.clone()),
        same_key: bootstrap
            .iter()
            .filter(|(peer, _)| *peer == local)
            .map(|(_, addr)| addr.clone())
            .collect(),
        config: libp2p::swarm::Config::with_tokio_executor()
            .with_idle_connection_timeout(Duration::from_secs(IDLE_SECONDS))
            // While one connection's queue is full, commands for all other connections wait.
            .with_notify_handler_buffer_size(COMMANDS_OF_ONE),
    };
    let driver = Driver::start(&keypair, behaviour, setting).map_err(failed)?;

    let shared = Shared {
        local,
        peer_id: local.to_string(),
        limits: config.limits,
        store_dir,
        counters,
        commands,
        publishes: ends.publishes,
        urgent: ends.urgent,
        resolver,
        running: RwLock::new(Some(Running {
            store,
            driver: driver.clone(),
        })),
        content: Default::default(),
    };
    let swarm = Swarm {
        shared: Arc::new(shared),
    };
    if let Err(error) = listen_on(&driver, listen).await {
        swarm.shutdown().await;
        return Err(error);
    }
    // Dial only after listening: a peer contacted earlier would learn no listen addresses.
    let peers = bootstrap.into_iter().chain(public_dht).collect();
    swarm.send(Command::Bootstrap { peers }).await?;
    let peers = known_peers;
    swarm.send(Command::Remember { peers }).await?;
    tracing::info!(peer_id = %local, swarm = config.swarm, "network started");
    Ok((swarm, ends.inbound))
}

/// Brings up the listeners. A listener for `::` on a machine without IPv6 reports no address and stays pending.
async fn listen_on(driver: &Driver, addrs: Vec<Multiaddr>) -> Result<(), SwarmError> {
    let refused = |addr: &Multiaddr, reason: String| SwarmError::Listen {
        addr: addr.to_string(),
        reason,
    };
    // Check all ports before listening on any: the check of `::` binds the port for IPv4 too.
    for addr in &addrs {
        port_is_free(addr).map_err(|error| refused(addr, error.to_string()))?;
    }
    for addr in addrs {
        let listening = driver.listen(addr.clone());
        match tokio::time::timeout(LISTEN_TIME, listening).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(refused(&addr, error.to_string())),
            Err(_) => tracing::warn!(%addr, "no interface has an address for this listener yet"),
        }
    }
    Ok(())
}

/// Whether nobody listens on a TCP address. libp2p shares ports between sockets to dial from the
/// port it listens on; so without this check a second node on the same port would start, and get
/// half of the first one's connections.
fn port_is_free(addr: &Multiaddr) -> io::Result<()> {
    let mut parts = addr.iter();
    let ip: IpAddr = match parts.next() {
        Some(Protocol::Ip4(ip)) => ip.into(),
        Some(Protocol::Ip6(ip)) => ip.into(),
        _ => return Ok(()),
    };
    match parts.next() {
        Some(Protocol::Tcp(port)) if port != 0 => TcpListener::bind((ip, port)).map(drop),
        _ => Ok(()),
    }
}

fn connection_limits(limits: &SwarmLimits) -> ConnectionLimits {
    // Reserve a quarter of the connections for outbound dials.
    let incoming = limits.max_connections - limits.max_connections / 4;
    ConnectionLimits::default()
        .with_max_established(Some(limits.max_connections))
        .with_max_established_incoming(Some(incoming))
        .with_max_established_per_peer(Some(limits.max_connections_per_peer))
        .with_max_pending_incoming(Some(limits.max_pending_connections))
        .with_max_pending_outgoing(Some(limits.max_pending_connections))
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> SwarmError {
    SwarmError::Start(Box::new(error))
}
