//! The mind of a node: everything between a goal and the lesson the swarm learns from it.
//!
//! Start reading at [`executive`]. What the mind needs from the rest of the node it names as small
//! traits in [`ports`]; neither libp2p nor wasm is in its dependency tree.

mod acts;
pub mod actuator;
mod addressing;
mod appointments;
pub mod cases;
pub mod context;
mod conversation;
mod embeddings;
pub mod emotion;
mod engines;
mod error;
mod execution;
pub mod executive;
mod feelings;
mod guest;
mod halt;
mod intents;
mod judging;
mod lesson;
mod marks;
mod mind;
mod name_book;
mod names;
mod outcome;
mod permission;
mod planners;
pub mod ports;
mod questions;
mod reflection;
mod removal;
mod results;
mod scheduled;
mod shortlist;
mod speech;
mod talk;
mod thinking;
mod trace;
pub mod twins;
mod understanding;
mod usage;
pub mod vocabulary;

pub use engines::Engine;
pub use error::TwinError;
pub use halt::{StopOrders, Stopped};
pub use mind::{Mind, MindConfig, event_now};
pub use name_book::NameError;
pub use thinking::InferError;
pub use usage::UsageMeter;
