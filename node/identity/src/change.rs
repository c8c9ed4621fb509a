//! Operations on all keys at once, and the rotation of one twin's key.

use std::fs;

use pagi_messages::SigningIdentity;
use zeroize::Zeroizing;

use super::{KeyError, KeyStore, NODE, VAULT_FILE, put, read, sync_folder, twin_key};
use crate::vault::{Passphrase, Vault};

/// Name suffix of a twin's next key, which is not in force yet.
const NEXT: &str = "~next";
/// Name suffix of a twin's previous key. Older keys also get a number.
const PREVIOUS: &str = "~previous";
/// Maximum number of earlier keys kept per twin.
const MAX_EARLIER: usize = 32;

/// The name of a twin's earlier key; `at` is 0 for the most recent one.
fn earlier_key(name: &str, at: usize) -> String {
    match at {
        0 => format!("{name}{PREVIOUS}"),
        _ => format!("{name}{PREVIOUS}-{at}"),
    }
}

impl KeyStore {
    /// The names of every key there is: the node's, and the twins'.
    pub(super) fn names(&self) -> Result<Vec<String>, KeyError> {
        let twins = self.dir.join("twins");
        let at = |source| KeyError::Io {
            path: twins.clone(),
            source,
        };
        let mut names = Vec::new();
        if self.path(NODE).exists() {
            names.push(NODE.to_owned());
        }
        for entry in fs::read_dir(&twins).map_err(at)? {
            let file = entry.map_err(at)?.file_name();
            if let Some(twin) = file.to_str().and_then(|name| name.strip_suffix(".key")) {
                names.push(format!("twins/{twin}"));
            }
        }
        names.sort();
        Ok(names)
    }

    /// Seals every key that is not sealed yet.
    pub(super) fn seal_all(&self) -> Result<(), KeyError> {
        for name in self.names()? {
            if read(&self.path(&name))?.len() == 32 {
                self.replace(&name, &*self.load(&name)?)?;
            }
        }
        Ok(())
    }

    /// Encrypts the keys under a passphrase, or changes the passphrase if they are already encrypted.
    ///
    /// # Errors
    /// [`KeyError`]. Partial work is completed the next time the keys are opened.
    pub fn encrypt(&mut self, passphrase: &Passphrase) -> Result<(), KeyError> {
        let path = self.dir.join(VAULT_FILE);
        let failed = |source| KeyError::Vault {
            path: path.clone(),
            source,
        };
        let vault = match self.vault.clone() {
            Some(vault) => vault,
            None => std::sync::Arc::new(Vault::make().map_err(failed)?),
        };
        put(&path, &vault.locked(passphrase).map_err(failed)?)?;
        self.vault = Some(vault);
        self.seal_all()
    }

    /// Writes the keys unencrypted, in files that only their owner may read.
    ///
    /// # Errors
    /// [`KeyError`]. Partial work is undone the next time the keys are opened.
    pub fn decrypt(&mut self) -> Result<(), KeyError> {
        let names = self.names()?;
        let mut seeds = Vec::new();
        for name in &names {
            seeds.push(self.load(name)?);
        }
        let vault = self.vault.take();
        for (name, seed) in names.iter().zip(seeds) {
            if let Err(error) = self.replace(name, &seed) {
                self.vault = vault;
                return Err(error);
            }
        }
        let path = self.dir.join(VAULT_FILE);
        match fs::remove_file(&path) {
            Err(source) if source.kind() != std::io::ErrorKind::NotFound => {
                Err(KeyError::Io { path, source })
            }
            _ => sync_folder(&path),
        }
    }

    /// The identity of a twin for the DID in its record. The record is authoritative: after an interrupted key
    /// rotation, this may already be the next key.
    ///
    /// # Errors
    /// [`KeyError::Lost`] if neither the current nor the next key matches `did`; other [`KeyError`]s.
    pub fn twin(&self, twin_id: &str, did: &str) -> Result<SigningIdentity, KeyError> {
        let name = twin_key(twin_id)?;
        for name in [&name, &format!("{name}{NEXT}")] {
            if self.path(name).exists() {
                let identity = SigningIdentity::from_seed(&*self.load(name)?);
                if identity.did().as_str() == did {
                    return Ok(identity);
                }
            }
        }
        Err(KeyError::Lost {
            path: self.path(&name),
            did: did.to_owned(),
        })
    }

    /// Whether the key in force for a twin is that of `did`.
    fn is_in_force(&self, twin_id: &str, did: &str) -> Result<bool, KeyError> {
        let seed = self.load(&twin_key(twin_id)?)?;
        Ok(SigningIdentity::from_seed(&seed).did().as_str() == did)
    }

    /// A twin's next key, made where there is none yet. It is not in force.
    ///
    /// # Errors
    /// [`KeyError`].
    pub fn next_twin(&self, twin_id: &str) -> Result<SigningIdentity, KeyError> {
        let name = format!("{}{NEXT}", twin_key(twin_id)?);
        Ok(SigningIdentity::from_seed(&*self.load_or_create(&name)?))
    }

    /// Puts a twin's next key in force. The previous key is kept, to decrypt messages still in transit and to
    /// revoke what it issued. Does nothing if there is no next key.
    ///
    /// # Errors
    /// [`KeyError`].
    pub fn advance_twin(&self, twin_id: &str) -> Result<(), KeyError> {
        let name = twin_key(twin_id)?;
        let next = format!("{name}{NEXT}");
        if !self.path(&next).exists() {
            return Ok(());
        }
        // Sealed keys are bound to their names, so they are rewritten, not renamed. The next key is deleted last:
        // until then, all of this can be retried.
        self.succeed(&name, &*self.load(&next)?)?;
        let path = self.path(&next);
        fs::remove_file(&path).map_err(|source| KeyError::Io {
            path: path.clone(),
            source,
        })?;
        sync_folder(&path)
    }

    /// Completes an interrupted rotation: activates the key of `did`, which the twin's record names, or deletes a
    /// next key that was never committed.
    ///
    /// # Errors
    /// [`KeyError::Lost`] if no key matches `did`; other [`KeyError`]s.
    pub fn finish_rotation(&self, twin_id: &str, did: &str) -> Result<(), KeyError> {
        self.twin(twin_id, did)?;
        if self.is_in_force(twin_id, did)? {
            self.drop_next(twin_id);
            Ok(())
        } else {
            self.advance_twin(twin_id)
        }
    }

    /// Deletes a next key that never came into force.
    fn drop_next(&self, twin_id: &str) {
        if let Ok(name) = twin_key(twin_id) {
            let _ = fs::remove_file(self.path(&format!("{name}{NEXT}")));
        }
    }

    /// A twin's earlier keys, newest first.
    ///
    /// # Errors
    /// [`KeyError`].
    pub fn earlier_keys(&self, twin_id: &str) -> Result<Vec<SigningIdentity>, KeyError> {
        let seeds = self.earlier_seeds(&twin_key(twin_id)?)?.into_iter();
        Ok(seeds
            .map(|seed| SigningIdentity::from_seed(&seed))
            .collect())
    }

    /// The seeds of the keys that preceded the key called `name`, newest first.
    fn earlier_seeds(&self, name: &str) -> Result<Vec<Zeroizing<[u8; 32]>>, KeyError> {
        (0..MAX_EARLIER)
            .map(|at| earlier_key(name, at))
            .take_while(|earlier| self.path(earlier).exists())
            .map(|earlier| self.load(&earlier))
            .collect()
    }

    /// Puts a key in force for a twin. The replaced key becomes the newest earlier key. Beyond the limit, the
    /// oldest are dropped. Safe to retry after an interruption.
    fn succeed(&self, name: &str, seed: &[u8; 32]) -> Result<(), KeyError> {
        let mut earlier = Vec::new();
        if self.path(name).exists() {
            earlier.push(self.load(name)?);
            earlier.retain(|current| **current != *seed);
        }
        for one in self.earlier_seeds(name)? {
            if !earlier.contains(&one) {
                earlier.push(one);
            }
        }
        earlier.truncate(MAX_EARLIER);
        // Write the oldest first, so that no key is missing at any point.
        for (at, one) in earlier.iter().enumerate().rev() {
            self.replace(&earlier_key(name, at), one)?;
        }
        self.replace(name, seed)
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::Did;

    use super::*;
    use crate::vault;

    fn passphrase(text: &str) -> Passphrase {
        Passphrase::new(Zeroizing::new(text.to_owned()))
    }

    #[test]
    fn keys_go_under_a_passphrase_and_come_out_again_as_they_were() {
        let dir = tempfile::tempdir().unwrap();
        let mut keys = KeyStore::open(dir.path()).unwrap();
        let node = keys.node_seed().unwrap();
        let did = keys.new_twin("a").unwrap().did().clone();
        keys.encrypt(&passphrase("correct horse")).unwrap();
        assert!(matches!(KeyStore::open(dir.path()), Err(KeyError::Locked)));
        let wrong = KeyStore::open_with(dir.path(), Some(&passphrase("wrong horse")));
        assert!(matches!(
            wrong,
            Err(KeyError::Vault {
                source: vault::VaultError::Wrong,
                ..
            })
        ));
        for file in ["node.key", "twins/a.key", VAULT_FILE] {
            let bytes = fs::read(dir.path().join(file)).unwrap();
            assert!(
                !bytes.windows(32).any(|part| part == node.as_ref()),
                "{file}"
            );
            assert!(bytes.starts_with(b"{"), "{file}");
        }
        let mut again =
            KeyStore::open_with(dir.path(), Some(&passphrase("correct horse"))).unwrap();
        assert_eq!(*again.node_seed().unwrap(), *node);
        assert_eq!(*again.new_twin("a").unwrap().did(), did);
        // A twin made now is sealed too; two files that change places do not open.
        again.new_twin("b").unwrap();
        let (a, b) = (
            dir.path().join("twins/a.key"),
            dir.path().join("twins/b.key"),
        );
        fs::copy(&b, &a).unwrap();
        assert!(matches!(again.new_twin("a"), Err(KeyError::Vault { .. })));
        fs::remove_file(&a).unwrap();

        // Another passphrase, and an unsealed key that an interrupted run left.
        again.encrypt(&passphrase("another horse")).unwrap();
        fs::write(&a, [5; 32]).unwrap();
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt;
            fs::set_permissions(&a, fs::Permissions::from_mode(0o600)).unwrap();
        }
        let mut last = KeyStore::open_with(dir.path(), Some(&passphrase("another horse"))).unwrap();
        assert!(fs::read(&a).unwrap().starts_with(b"{"));
        last.decrypt().unwrap();
        let plain = KeyStore::open(dir.path()).unwrap();
        assert_eq!(*plain.node_seed().unwrap(), *node);
        assert_eq!(fs::read(&a).unwrap(), [5; 32]);
    }

    #[test]
    fn a_lost_key_is_an_error_and_an_interrupted_change_is_none() {
        let dir = tempfile::tempdir().unwrap();
        let keys = KeyStore::open(dir.path()).unwrap();
        let old = keys.new_twin("a").unwrap().did().to_string();
        let next = keys.next_twin("a").unwrap().did().to_string();
        for did in [&old, &next] {
            assert_eq!(keys.twin("a", did).unwrap().did().as_str(), did);
        }
        let (key, away) = (dir.path().join("twins/a.key"), dir.path().join("away"));
        fs::rename(&key, &away).unwrap();
        assert!(matches!(keys.twin("a", &old), Err(KeyError::Lost { .. })));
        assert!(!key.exists(), "reading made a key");
        fs::rename(&away, &key).unwrap();
        assert!(keys.twin("a", &old).is_ok());
    }

    #[test]
    fn a_twins_key_is_changed_whole_and_those_before_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let mut keys = KeyStore::open(dir.path()).unwrap();
        keys.encrypt(&passphrase("correct horse")).unwrap();
        let old = keys.new_twin("a").unwrap();
        assert!(keys.earlier_keys("a").unwrap().is_empty());
        let next = keys.next_twin("a").unwrap();
        assert_eq!(keys.next_twin("a").unwrap().did(), next.did());
        assert_eq!(keys.new_twin("a").unwrap().did(), old.did());
        keys.advance_twin("a").unwrap();
        keys.advance_twin("a").unwrap();
        assert_eq!(keys.new_twin("a").unwrap().did(), next.did());
        let earlier = |keys: &KeyStore| -> Vec<Did> {
            let earlier = keys.earlier_keys("a").unwrap().into_iter();
            earlier.map(|key| key.did().clone()).collect()
        };
        assert_eq!(earlier(&keys), [old.did().clone()]);

        // Another time, and once more where that ended before the next key was taken away.
        let last = keys.next_twin("a").unwrap();
        let seed = keys.load("twins/a~next").unwrap();
        keys.succeed("twins/a", &seed).unwrap();
        keys.advance_twin("a").unwrap();
        assert_eq!(keys.new_twin("a").unwrap().did(), last.did());
        let both = [next.did().clone(), old.did().clone()];
        assert_eq!(earlier(&keys), both);
        keys.decrypt().unwrap();
        assert_eq!(earlier(&keys), both);

        // There is an end to them.
        for n in 0..40 {
            keys.succeed("twins/a", &[n; 32]).unwrap();
        }
        let kept = earlier(&keys);
        let replaced_last = SigningIdentity::from_seed(&[38; 32]);
        assert_eq!((kept.len(), &kept[0]), (MAX_EARLIER, replaced_last.did()));
    }
}
