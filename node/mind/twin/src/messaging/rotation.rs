//! Key rotations: those of this node's twins, and those received from other nodes.

use std::collections::BTreeMap;

use pagi_api::{now_ms, now_text};
use pagi_messages::{Did, Rotation, RotationStatement, SigningIdentity};
use pagi_store::{AuditRecord, Batch, Store, StoreError, TwinRecord};
use serde_json::{Value, json};

use crate::{error::TwinError, mind::Mind};

/// Maximum length of a chain of rotations, both when following one and when recording one.
const MAX_STEPS: usize = 64;
/// Maximum number of stored rotations. For DIDs that are not a contact of any twin, the limit is half of this.
const MAX_NOTED: usize = 2_048;

fn document(old: &Did) -> String {
    format!("rotation/{old}")
}

/// The name of the document that records which DID `new` replaced.
fn heir(new: &str) -> String {
    format!("heir/{new}")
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
        if statement.verify().is_ok_and(|told| holds(&told.old)) && store.document(name)?.is_none()
        {
            batch = batch.document(name, value.clone());
        }
    }
    store.write(batch).await.map(drop)
}

/// The current DID for `did`, following the rotations in `store`; `did` itself if it was never rotated.
///
/// # Errors
/// [`TwinError::Store`].
pub fn current_did(store: &Store, did: &Did) -> Result<Did, TwinError> {
    let mut current = did.clone();
    for _ in 0..MAX_STEPS {
        let Some(value) = store.document(&document(&current))? else {
            break;
        };
        let statement: RotationStatement = serde_json::from_value(value)
            .map_err(|error| TwinError::Invalid(format!("a kept rotation: {error}")))?;
        current = statement.by_old.body.new;
    }
    Ok(current)
}

impl Mind {
    /// Rotates a twin's key. The statement, signed by the old and the new key, is stored when this returns. The
    /// caller must announce it to the swarm.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`], [`TwinError::Key`].
    pub async fn rotate_key(&self, twin_id: &str) -> Result<RotationStatement, TwinError> {
        let _changing = self.inner.patching.lock().await;
        let twin = self.require(twin_id)?;
        self.finish_rotation(&twin)?;
        let keys = &self.inner.keys;
        let (old, new) = (keys.twin(twin_id, &twin.did)?, keys.next_twin(twin_id)?);
        let statement = RotationStatement::make(&old, &new, now_ms())?;
        let audit = AuditRecord::new(now_text(), "user", "key_rotated", "allowed")
            .about(twin_id)
            .with_detail(json!({"old": old.did(), "new": new.did()}));
        let record = TwinRecord {
            did: new.did().to_string(),
            updated_at: now_text(),
            ..twin
        };
        let value = serde_json::to_value(&statement)
            .map_err(|error| TwinError::Invalid(error.to_string()))?;
        let batch = Batch::new()
            .twin(record)
            .document(document(old.did()), value)
            .audit(audit);
        let batch = self.contacts_follow(batch, old.did(), new.did())?;
        self.store().write(batch).await?;
        // The twin's record decides which key is current, so the rotation has already taken effect. If this step
        // fails or is interrupted, it is completed at the next start.
        if let Err(error) = keys.advance_twin(twin_id) {
            tracing::warn!(twin_id, %error, "the old key's file could not be replaced yet");
        }
        Ok(statement)
    }

    /// Completes interrupted rotations for every twin.
    ///
    /// # Errors
    /// [`TwinError::Key`] where a twin's key is lost.
    pub(crate) fn finish_rotations(&self) -> Result<(), TwinError> {
        let twins = self.store().list_twins()?;
        twins.iter().try_for_each(|twin| self.finish_rotation(twin))
    }

    /// Activates the key that the twin's record names, or deletes the new key of a rotation that was never
    /// committed.
    fn finish_rotation(&self, twin: &TwinRecord) -> Result<(), TwinError> {
        let keys = &self.inner.keys;
        keys.twin(&twin.twin_id, &twin.did)?;
        if keys.is_in_force(&twin.twin_id, &twin.did)? {
            keys.drop_next(&twin.twin_id);
        } else {
            keys.advance_twin(&twin.twin_id)?;
        }
        Ok(())
    }

    /// Whether there is room to store one more rotation. The limit is higher for a `contact`.
    #[must_use]
    pub fn notes_rotations(&self, contact: bool) -> bool {
        let most = if contact { MAX_NOTED } else { MAX_NOTED / 2 };
        let noted = self.store().count_documents("rotation/");
        noted.is_ok_and(|noted| noted < most)
    }

    /// Whether a rotation would make a chain of keys too long, or form a cycle.
    fn is_endless(&self, rotation: &Rotation) -> Result<bool, TwinError> {
        let mut earlier = rotation.old.to_string();
        for _ in 1..MAX_STEPS {
            match self.store().document(&heir(&earlier))? {
                Some(Value::String(before)) if before != rotation.new.as_str() => earlier = before,
                Some(_) => return Ok(true),
                None => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Stores a received rotation. If two rotations have the same old key or the same new key, the first one
    /// received wins. Keys cost nothing, so an attacker could otherwise give one key any number of predecessors.
    ///
    /// # Errors
    /// [`TwinError::Invalid`] if the statement fails verification.
    pub async fn note_rotation(&self, statement: &RotationStatement) -> Result<bool, TwinError> {
        let rotation = statement
            .verify()
            .map_err(|error| TwinError::Invalid(error.to_string()))?;
        let _changing = self.inner.patching.lock().await;
        let (name, heir) = (document(&rotation.old), heir(rotation.new.as_str()));
        if self.store().document(&name)?.is_some()
            || self.store().document(&heir)?.is_some()
            || self.is_endless(&rotation)?
        {
            return Ok(false);
        }
        let value = serde_json::to_value(statement)
            .map_err(|error| TwinError::Invalid(error.to_string()))?;
        let audit = AuditRecord::new(now_text(), rotation.old.as_str(), "key_rotated", "heard")
            .about(rotation.new.as_str());
        let batch = Batch::new()
            .document(name, value)
            .document(heir, json!(rotation.old))
            .audit(audit);
        let batch = self.contacts_follow(batch, &rotation.old, &rotation.new)?;
        self.store().write(batch).await?;
        Ok(true)
    }

    /// Every rotation known here.
    ///
    /// # Errors
    /// [`TwinError::Store`].
    pub fn rotations(&self) -> Result<Vec<RotationStatement>, TwinError> {
        let documents = self.store().documents("rotation/")?;
        let read = documents.into_iter().map(|(_, value)| value);
        Ok(read
            .filter_map(|value| serde_json::from_value(value).ok())
            .collect())
    }

    /// The current DID for `did`, following key rotations; `did` itself if it was never rotated.
    ///
    /// # Errors
    /// [`TwinError::Store`].
    pub fn current_did(&self, did: &Did) -> Result<Did, TwinError> {
        current_did(self.store(), did)
    }

    /// The twin of this node that `did` belongs to, and the key for `did`, which may be current or retired.
    pub(super) fn addressee(
        &self,
        twins: &[TwinRecord],
        did: &str,
    ) -> Result<Option<(TwinRecord, SigningIdentity)>, TwinError> {
        let keys = &self.inner.keys;
        if let Some(twin) = twins.iter().find(|twin| twin.did == did) {
            return Ok(Some((twin.clone(), keys.twin(&twin.twin_id, &twin.did)?)));
        }
        let Ok(did) = did.parse::<Did>() else {
            return Ok(None);
        };
        let current = self.current_did(&did)?;
        let Some(twin) = twins.iter().find(|twin| twin.did == current.as_str()) else {
            return Ok(None);
        };
        let mut earlier = keys.earlier_keys(&twin.twin_id)?.into_iter();
        let key = earlier.find(|key| *key.did() == did);
        Ok(key.map(|key| (twin.clone(), key)))
    }
}
