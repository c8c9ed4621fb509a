//! Models that run in the node itself, without a server.
//!
//! - [`Models`]: the handle: loads a model when it is needed, and lets it go when it is not.
//! - [`Vector`]: what a text means, for finding notes and tools whatever their words.
//! - [`Kinds`]: tells kinds of texts apart by examples.
//! - [`TextIndex`]: finds texts by their words and their meaning.
//! - [`Language`]: a small language model that reads, chooses and writes.
//! - [`Files`], [`CATALOGUE`]: which models there are, here and on the model hub.

mod catalogue;
mod chat;
mod convert;
mod decoder;
mod error;
mod fetch;
mod files;
mod grammar;
mod index;
mod kept;
mod kinds;
mod language;
mod meaning;
mod models;
mod servers;
mod talk;
mod tokens;

pub use catalogue::{CATALOGUE, Known, Source, known};
pub use chat::{Completion, spaced};
pub use error::{ModelFault, Use};
pub use fetch::{Progress, hub};
pub use files::{Files, Installed};
pub use index::{Found, TextIndex};
pub use kept::{Kept, Meant};
pub use kinds::{Kinds, Text};
pub use language::{End, Language};
pub use meaning::Vector;
pub use models::Models;
pub use servers::{Server, servers_here};

#[cfg(test)]
mod tests;
