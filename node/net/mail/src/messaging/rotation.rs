//! Key rotations: those of this node's twins, and those received from other nodes.

use pagi_api::{now_ms, now_text};
use pagi_identity::rotation::document;
use pagi_messages::{Did, Rotation, RotationStatement, SigningIdentity};
use pagi_store::{AuditRecord, Batch, Store, TwinRecord};
use serde_json::{Value, json};

use crate::{Mail, MailError};

/// Maximum length of a chain of rotations, both when following one and when recording one.
const MAX_STEPS: usize = 64;
/// Maximum number of stored rotations. For DIDs that are not a contact of any twin, the limit is half of this.
const MAX_NOTED: usize = 2_048;

/// The name of the document that records which DID `new` replaced.
fn heir(new: &str) -> String {
    format!("heir/{new}")
}

/// The current DID for `did`, following the rotations in `store`; `did` itself if it was never rotated.
///
/// # Errors
/// [`MailError::Store`].
pub(crate) fn current_did(store: &Store, did: &Did) -> Result<Did, MailError> {
    let mut current = did.clone();
    for _ in 0..MAX_STEPS {
        let Some(value) = store.document(&document(&current))? else {
            break;
        };
        let statement: RotationStatement = serde_json::from_value(value)
            .map_err(|error| MailError::Invalid(format!("a kept rotation: {error}")))?;
        current = statement.by_old.body.new;
    }
    Ok(current)
}

impl Mail {
    /// Rotates a twin's key. The statement, signed by the old and the new key, is stored when this returns. The
    /// caller must announce it to the swarm.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`], [`MailError::Key`].
    pub async fn rotate_key(&self, twin_id: &str) -> Result<RotationStatement, MailError> {
        let _changing = self.inner.changing.lock().await;
        let _record = self.inner.twins.record_lock().lock().await;
        let twin = self.require(twin_id)?;
        let keys = &self.inner.keys;
        keys.finish_rotation(twin_id, &twin.did)?;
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
            .map_err(|error| MailError::Invalid(error.to_string()))?;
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

    /// Whether there is room to store one more rotation. The limit is higher for a `contact`.
    #[must_use]
    pub fn notes_rotations(&self, contact: bool) -> bool {
        let most = if contact { MAX_NOTED } else { MAX_NOTED / 2 };
        let noted = self.store().count_documents("rotation/");
        noted.is_ok_and(|noted| noted < most)
    }

    /// Whether a rotation would make a chain of keys too long, or form a cycle.
    fn is_endless(&self, rotation: &Rotation) -> Result<bool, MailError> {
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
    /// [`MailError::Invalid`] if the statement fails verification.
    pub async fn note_rotation(&self, statement: &RotationStatement) -> Result<bool, MailError> {
        let rotation = statement
            .verify()
            .map_err(|error| MailError::Invalid(error.to_string()))?;
        let _changing = self.inner.changing.lock().await;
        let (name, heir) = (document(&rotation.old), heir(rotation.new.as_str()));
        if self.store().document(&name)?.is_some()
            || self.store().document(&heir)?.is_some()
            || self.is_endless(&rotation)?
        {
            return Ok(false);
        }
        let value = serde_json::to_value(statement)
            .map_err(|error| MailError::Invalid(error.to_string()))?;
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
    /// [`MailError::Store`].
    pub fn rotations(&self) -> Result<Vec<RotationStatement>, MailError> {
        let documents = self.store().documents("rotation/")?;
        let read = documents.into_iter().map(|(_, value)| value);
        Ok(read
            .filter_map(|value| serde_json::from_value(value).ok())
            .collect())
    }

    /// The current DID for `did`, following key rotations; `did` itself if it was never rotated.
    ///
    /// # Errors
    /// [`MailError::Store`].
    pub fn current_did(&self, did: &Did) -> Result<Did, MailError> {
        current_did(self.store(), did)
    }

    /// The twin of this node that `did` belongs to, and the key for `did`, which may be current or retired.
    pub(super) fn addressee(
        &self,
        twins: &[TwinRecord],
        did: &str,
    ) -> Result<Option<(TwinRecord, SigningIdentity)>, MailError> {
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
