//! Models that run in the node itself, without a server.
//!
//! - [`Models`]: the handle, which loads a model on demand and unloads it when idle.
//! - [`Vector`]: a text's embedding, for finding notes and tools regardless of wording.
//! - [`Kinds`]: classifies texts, given examples.
//! - [`TextIndex`]: finds texts by their words and their meaning.
//! - [`Language`]: a small language model that reads, chooses and writes.
//! - [`Files`], [`CATALOGUE`]: the installed models, and those available on the model hub.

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
pub use files::{Files, Installed, OfferStep};
pub use index::{Found, TextIndex};
pub use kept::{Kept, Meant};
pub use kinds::{Kinds, Text};
pub use language::{End, Language};
pub use meaning::Vector;
pub use models::Models;
pub use servers::{Server, servers_here};

#[cfg(test)]
mod tests;
