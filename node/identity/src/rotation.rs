//! The stored statements that link a retired key to its successor, as a backup needs them.

use std::collections::BTreeMap;

use pagi_messages::{Did, RotationStatement, SigningIdentity};
use pagi_store::{Batch, Store, StoreError};
use serde_json::Value;

/// The name of the document that stores the statement that retired `old`.
#[must_use]
pub fn document(old: &Did) -> String {
    format!("rotation/{old}")
}

/// The rotation statements that retired the `earlier` keys, by document name. They go into a backup, because they
/// are the only link between those keys and their owner.
///
/// # Errors
/// Any error from reading the store.
pub fn rotations_of(
    store: &Store,
    earlier: &[SigningIdentity],
) -> Result<BTreeMap<String, Value>, StoreError> {
    let mut found = BTreeMap::new();
    for key in earlier {
        let name = document(key.did());
        if let Some(statement) = store.document(&name)? {
            found.insert(name, statement);
        }
    }
    Ok(found)
}

/// Restores the rotations among a backup's `documents`. Skips keys that already have a stored rotation.
///
/// # Errors
/// Any error from reading or writing the store.
pub async fn restore_rotations(
    store: &Store,
    documents: &BTreeMap<String, Value>,
) -> Result<(), StoreError> {
    let mut batch = Batch::new();
    for (name, value) in documents {
        let Ok(statement) = serde_json::from_value::<RotationStatement>(value.clone()) else {
            continue;
        };
        let holds = |old: &Did| *name == document(old);
        if statement
            .verify()
            .is_ok_and(|rotation| holds(&rotation.old))
            && store.document(name)?.is_none()
        {
            batch = batch.document(name, value.clone());
        }
    }
    store.write(batch).await.map(drop)
}
