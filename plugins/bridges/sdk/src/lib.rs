//! What a bridge program needs: its link to the node that started it.
//!
//! A bridge is a first-party plugin in a program of its own, such as `pagi-ocm`, so it costs a node nothing until
//! `pagi plugin install NAME`. The node starts it, and starts it again when it ends. They exchange the lines of
//! [`wire`] over standard input and output; for all else the bridge calls the node's REST API ([`Node`]).

mod node;
mod program;
pub mod wire;

pub use node::{Node, NodeError};
pub use program::{Bridge, Context, run};
pub use wire::{Fault, FaultKind, Tool};
