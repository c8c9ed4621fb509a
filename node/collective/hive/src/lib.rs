//! The collective: what turns a node's lesson into every node's playbook.
//!
//! `artifact -> CID -> gossip -> MO -> playbook`: a twin hands its signed artifact to
//! [`Hive::publish`], which stores, pins and announces it; the node that holds the MO role fetches,
//! validates and merges it into a signed revision ([`library`]); every node fetches the revision
//! with its certificate and artifacts, checks the whole ([`bundle`]) and adopts it atomically.
//!
//! A stored history is checked as a whole in [`checkup`]. What a person decides comes in by [`review`], and
//! a Git forge is written and read by [`git`].
//!
//! [`head_trust`] decides which histories are trusted, [`gates`] what may be merged, [`authors`] who may
//! vote, and [`fetch_queue`] what is fetched when, and for which peer.
//!
//! `pagi-election`, driven in [`election`], decides who is MO. [`live_view`] and, for newcomers,
//! [`peer_exchange`] track who is alive. [`inbox`] filters gossip. The hive reaches the network only through
//! the traits in [`ports`], so that it builds and tests without libp2p.

pub mod authors;
pub mod bundle;
pub mod catchup;
pub mod checkup;
pub mod difference;
pub mod election;
mod error;
pub mod fetch_queue;
pub mod gates;
pub mod git;
mod greeting;
pub mod head_trust;
mod hive;
pub mod inbox;
pub mod library;
pub mod live_view;
mod outbox;
pub mod peer_exchange;
pub mod ports;
pub mod quota;
pub mod review;

pub use error::HiveError;
pub use hive::{Hive, HiveConfig};
pub use inbox::Judgement;
pub use library::Review;
pub use pagi_election::Config as ElectionConfig;
