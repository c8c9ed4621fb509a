//! Destroying a twin's keys.
//!
//! An empty file stays in the key's place. It tells a removed twin from a lost key, so that neither a crash nor an
//! older copy of the store brings the twin back.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use super::{KeyError, KeyStore, put, sync_folder, twin_key};

fn marker_of(key: &Path) -> PathBuf {
    key.with_extension("removed")
}

/// Whether the key file `key` is missing because its twin was removed. A key that was restored since counts again.
#[must_use]
pub fn was_removed(key: &Path) -> bool {
    marker_of(key).exists() && !key.exists()
}

impl KeyStore {
    /// Whether [`KeyStore::remove_twin`] has begun for this twin.
    #[must_use]
    pub fn is_removed(&self, twin_id: &str) -> bool {
        twin_key(twin_id).is_ok_and(|name| was_removed(&self.path(&name)))
    }

    /// Deletes every key of a twin: the current one, earlier ones and the next. Safe to repeat.
    ///
    /// # Errors
    /// [`KeyError::Name`], [`KeyError::Io`].
    pub fn remove_twin(&self, twin_id: &str) -> Result<(), KeyError> {
        let name = twin_key(twin_id)?;
        let key = self.path(&name);
        let done = |path: &Path, result: io::Result<()>| match result {
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(KeyError::Io {
                path: path.to_owned(),
                source,
            }),
            _ => Ok(()),
        };
        // One atomic step takes the key away and leaves the marker.
        done(&key, fs::rename(&key, marker_of(&key)))?;
        put(&marker_of(&key), b"")?;
        let prefix = format!("{name}~");
        for other in self.names()?.iter().filter(|one| one.starts_with(&prefix)) {
            let path = self.path(other);
            done(&path, fs::remove_file(&path))?;
        }
        sync_folder(&key)
    }
}
