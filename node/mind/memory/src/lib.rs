//! A twin's memory: its notes, and the history of its conversation.
//!
//! An entry's stored kind says what it is. Only notes answer questions; goals and answers are history, which a
//! language model gets as context. [`Memory`] is the handle.
//!
//! Pure:
//! - [`lexical`]: terms of a text, and BM25;
//! - `words`, `question`: the words of a note, and whether they cover a question;
//! - `copies`: whether a text repeats a note;
//! - `reply`: what the user reads.
//!
//! With input and output:
//! - `memory`: adding, listing and searching; `notes`: remembering and answering; `forget`: removing;
//! - `index`: one twin's notes by words and by meaning.

mod copies;
mod error;
mod forget;
mod index;
mod introduction;
pub mod lexical;
mod memory;
mod notes;
mod question;
mod reply;
mod words;

pub use error::MemoryError;
pub use memory::{MAX_NOTE_BYTES, Memory, with_entry};
pub use reply::{FORGET, Recalled, Remembered};
