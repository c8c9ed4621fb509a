//! The stored statements that link a retired key to its successor.

use pagi_messages::Did;

/// The name of the document that stores the statement that retired `old`.
#[must_use]
pub fn document(old: &Did) -> String {
    format!("rotation/{old}")
}
