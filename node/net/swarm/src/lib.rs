//! The network of a pagi node behind one cloneable handle, [`Swarm`].
//!
//! What runs underneath: libp2p, driven by one task (`driver.rs`), and a folder of blocks. The
//! node's protocols (`behaviour.rs`) are bitswap, gossipsub with manual validation and peer scoring,
//! request/response, Kademlia, identify, ping and optional mDNS, all but bitswap and ping under protocol
//! names that carry the swarm's name. No type of libp2p appears in this crate's public API: peers
//! and addresses are strings, content is named by [`cid::Cid`].
//!
//! ```no_run
//! # async fn example() -> Result<(), pagi_swarm::SwarmError> {
//! let config = pagi_swarm::SwarmConfig::new([7; 32], "/tmp/node");
//! let (swarm, mut inbound) = pagi_swarm::start(config).await?;
//! swarm.subscribe("news").await?;
//! while let Some(message) = inbound.gossip.recv().await {
//!     message.verdict.accept(); // only now is it forwarded to other peers
//! }
//! # Ok(()) }
//! ```
//!
//! | file | holds |
//! |---|---|
//! | `config.rs`, `reach.rs`, `error.rs`, `stats.rs` | what goes in, what can go wrong, what is counted |
//! | `start.rs` | building the node and bringing up its listeners |
//! | `driver.rs` | the task that owns the libp2p swarm, and the transports |
//! | `handle.rs`, `blocks.rs` | the [`Swarm`] handle: network calls, calls for single blocks |
//! | `store.rs` | blocks and their pins on disk |
//! | `bitswap/` | blocks for others and from others, within bounds |
//! | `content/` | files, folders, pins of whole DAGs, CAR files, garbage |
//! | `inbound.rs` | what the network delivers: gossip, requests, peer events |
//! | `behaviour.rs`, `commands.rs`, `events.rs`, `dht.rs` | the libp2p behaviour and its reactions |
//! | `public.rs` | the public IPFS DHT, where the user joined it |
//! | `nat.rs` | the behaviour's part in getting through routers: relays, hole punching, dial-back |
//! | `dialer.rs`, `trim.rs`, `relays.rs` | the dial schedule; which connections to close; relay choice (pure) |
//! | `pace.rs`, `limiter.rs`, `admission.rs` | publish pacing; rate limits; connection limits, bans (pure) |
//! | `misbehaviour.rs`, `request_slots.rs` | offences per peer; limits on concurrent requests |
//! | `watched.rs` | what a peer sends, counted before gossipsub works on it |
//! | `announcer.rs` | when to send provider announcements to a DHT (pure) |
//! | `names.rs`, `whereabouts.rs` | host names in addresses; where a DID is to be found |
//! | `seen.rs`, `shares.rs`, `quota.rs` | replay detection; queue share per author; DHT quota per peer (pure) |
//! | `gate.rs`, `members.rs` | admitted peers of a gated swarm (pure); a wrapper that ignores all others |
//! | `same_key.rs` | whether another process runs with this node's key (pure) |
//! | `memory.rs` | how much memory the process uses |
//! | `peers.rs`, `scoring.rs`, `protocol.rs`, `codec.rs` | connected peers, score weights, protocol names, framing |

mod admission;
mod announcer;
mod behaviour;
mod bitswap;
mod blocks;
mod codec;
mod commands;
mod config;
mod content;
mod dht;
mod dialer;
mod driver;
mod error;
mod events;
mod gate;
mod handle;
mod inbound;
mod limiter;
mod members;
mod memory;
mod misbehaviour;
mod names;
mod nat;
mod pace;
mod peers;
mod protocol;
mod public;
mod quota;
mod reach;
mod relays;
mod request_slots;
mod same_key;
mod scoring;
mod seen;
mod shares;
mod start;
mod stats;
mod store;
mod trim;
mod turns;
mod watched;
mod whereabouts;

pub use admission::Banned;
#[doc(hidden)]
pub use bitswap::message::reread_bitswap;
pub use blocks::{Keep, StoreCheck, check_block};
#[doc(hidden)]
pub use codec::{read_frame, write_frame};
pub use config::{DEFAULT_SWARM, FIXED_LIMITS, Rate, SwarmConfig, SwarmLimits, SwarmOptions};
#[doc(hidden)]
pub use content::reread;
pub use content::{
    Added, BlockSource, Collected, ContentError, DagLimits, Entry, EntryKind, EntryTarget,
    Imported, NewEntry, Pin, collect_stopped, raw_cid,
};
pub use error::SwarmError;
pub use handle::{Published, Swarm};
pub use inbound::{GossipMessage, Inbound, InboundRequest, PeerEvent, Reply, Verdict};
pub use misbehaviour::Strikes;
pub use names::Resolver;
pub use peers::PeerInfo;
pub use reach::{Reach, ReachInfo, Reachability, RelayLimits};
pub use request_slots::Places;
pub use start::{LOG_FILTER, start, start_with};
pub use stats::{PRESENT, SwarmStats};
pub use store::stored_block;
pub use whereabouts::Whereabouts;
#[doc(hidden)]
pub use whereabouts::{believed_whereabouts, whereabouts_record};
