//! The mind of a node: everything between a goal and the lesson the swarm learns from it.
//!
//! Start reading at [`executive`]. What the mind needs from the rest of the node it names as small
//! traits in [`ports`]; neither libp2p nor wasm is in its dependency tree.

mod about;
mod acts;
pub mod actuator;
mod addressing;
mod appointments;
mod conditional;
pub mod context;
mod conversation;
pub mod emotion;
mod engines;
mod error;
mod evidence;
pub mod executive;
mod feelings;
mod fits;
mod guest;
mod halt;
mod judging;
mod lesson;
mod mind;
mod permission;
pub mod planner;
pub mod ports;
pub mod reflection;
mod results;
mod scheduled;
mod shortlist;
mod speech;
mod talk;
mod thinking;
mod trace;
pub mod twins;
mod understood;
mod usage;

pub use engines::Engine;
pub use error::TwinError;
pub use guest::Guest;
pub use halt::{StopOrders, Stopped};
pub use mind::{Mind, MindConfig, event_now};
pub use pagi_memory::lexical;
pub use thinking::InferError;
pub use usage::UsageMeter;
