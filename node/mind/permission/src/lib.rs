//! Rules and approvals for tool calls.
//!
//! [`Access`] says which tools and memories a goal gets.
//!
//! [`draft`] describes a call, and [`Permissions`] says whether it may be made. A call that needs approval is stored
//! with [`Permissions::ask_user`] until [`Permissions::decide`] records the answer. This crate calls no tool.

mod access;
mod approvals;
mod callers;
mod error;
mod permissions;
mod policy;
pub mod private;
mod rules;

pub use access::{Access, FORWARD_TASK, HARMLESS_TOOLS};
pub use error::PermissionError;
pub use permissions::Permissions;
pub use policy::{CallFacts, Mode, Permission, Risk, Wanted, draft};
