//! Brings a store in line with the keys, after it was lost or replaced by an older copy.

use std::{fs, path::Path, time::SystemTime};

use pagi_messages::{
    RotationStatement, SigningIdentity,
    event::{from_unix_ms, rfc3339},
};
use pagi_store::{AuditRecord, Batch, Store, StoreError, TwinRecord};
use serde_json::json;

use crate::{KeyError, KeyStore, rotation, twin_key};

/// The field of a twin's state that says when the twin was made again from its key alone, in RFC 3339.
pub const RECOVERED_AT: &str = "recovered_at";

/// The id of each twin that has a key in the folder of keys `dir`, and when the key was written. Needs no
/// passphrase. A folder that cannot be read has none.
#[must_use]
pub fn twin_key_files(dir: &Path) -> Vec<(String, SystemTime)> {
    let entries = fs::read_dir(dir.join("twins")).into_iter().flatten();
    let found = entries.flatten().filter_map(|entry| {
        let name = entry.file_name();
        let twin_id = name.to_str()?.strip_suffix(".key")?;
        // This leaves out earlier and next keys, whose names have a suffix.
        twin_key(twin_id).ok()?;
        Some((twin_id.to_owned(), entry.metadata().ok()?.modified().ok()?))
    });
    found.collect()
}

impl KeyStore {
    /// Makes a twin again for each key that `store` has no twin for, and moves a twin whose record names a
    /// retired key on to its current one. Returns the ids of the twins that were made again.
    ///
    /// # Errors
    /// Those of the store. A key that cannot be read is logged and skipped.
    pub async fn recover_twins(
        &self,
        store: &Store,
        now_ms: u64,
    ) -> Result<Vec<String>, StoreError> {
        let now = rfc3339(from_unix_ms(now_ms));
        let (mut batch, mut recovered) = (Batch::new(), Vec::new());
        for (twin_id, written) in twin_key_files(&self.dir) {
            let chain = match self.key_chain(&twin_id) {
                Ok(chain) => chain,
                Err(error) => {
                    tracing::warn!(twin_id, %error, "a twin's key cannot be read");
                    continue;
                }
            };
            let Some((current, retired)) = chain.split_first() else {
                continue;
            };
            let (did, updated_at) = (current.did().to_string(), now.clone());
            let record = match store.get_twin(&twin_id)? {
                Some(stored) if retired.iter().any(|key| key.did().as_str() == stored.did) => {
                    TwinRecord {
                        did,
                        updated_at,
                        ..stored
                    }
                }
                Some(_) => continue,
                None => {
                    recovered.push(twin_id.clone());
                    TwinRecord {
                        twin_id: twin_id.clone(),
                        did,
                        state: json!({"status": "active", RECOVERED_AT: now}),
                        // Twins are listed oldest first, so the first twin stays the first.
                        created_at: rfc3339(written.into()),
                        updated_at,
                    }
                }
            };
            // The statements that link the keys were lost too, and both keys are here to sign them again.
            for (new, old) in chain.iter().zip(retired) {
                let name = rotation::document(old.did());
                if store.document(&name)?.is_none()
                    && let Ok(statement) = RotationStatement::make(old, new, now_ms)
                {
                    batch = batch.document(name, json!(statement));
                }
            }
            let audit = AuditRecord::new(&now, "node", "twin_recovered", "allowed").about(twin_id);
            batch = batch.twin(record).audit(audit);
        }
        if !batch.is_empty() {
            store.write(batch).await?;
        }
        Ok(recovered)
    }

    /// A twin's key in force, and then its earlier ones, newest first.
    fn key_chain(&self, twin_id: &str) -> Result<Vec<SigningIdentity>, KeyError> {
        let mut chain = self.earlier_keys(twin_id)?;
        let seed = self.load(&twin_key(twin_id)?)?;
        chain.insert(0, SigningIdentity::from_seed(&seed));
        Ok(chain)
    }
}
