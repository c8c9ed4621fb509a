//! The control API of a node: request and response shapes, errors as RFC 9457 problem details, and
//! the [`Node`] trait behind them.
//!
//! The REST router, the command line and the node itself share these types, so that none of them
//! has to know another.

pub mod access;
pub mod agents;
pub mod approvals;
pub mod budget;
pub mod callers;
mod clock;
pub mod content;
pub mod daily;
pub mod disk;
mod error;
mod examples;
pub mod goal;
pub mod mcp;
pub mod membership;
pub mod messages;
pub mod models;
pub mod names;
mod node;
pub mod schedules;
mod socket;
pub mod sources;
mod spawn;
pub mod sse;
pub mod storage;
mod sure_clock;
pub mod swarm;
pub mod tools;
pub mod trust;
pub mod twins;
pub mod updates;
pub mod work;

pub use clock::{now_ms, now_text};
pub use error::{ApiError, Code, Problem, Thing, Violation, parse_cid};
pub use node::{EventFilter, EventStream, LoggedEvent, Node, PublishEvent, PublishedEvent};
pub use socket::{SOCKET_FILE, within_reach};
pub use spawn::spawn;
pub use sure_clock::SureClock;
