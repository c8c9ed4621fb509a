//! A backup of every key, in one file under a passphrase of its own.

use std::collections::BTreeMap;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use pagi_messages::{Did, SigningIdentity};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zeroize::{Zeroize, Zeroizing};

use super::{
    KeyError, KeyStore, NODE, twin_key,
    vault::{Locked, Passphrase, VaultError},
};

/// The name that a backup's ciphertext is bound to.
const NAME: &str = "pagi-key-backup/1";
/// Largest backup that is read, bytes.
const MAX_BYTES: usize = 16 * 1024 * 1024;

/// What is in a backup. It has no `Debug`, and its keys are wiped when it is dropped.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    node: Secret,
    /// The twins.
    pub twins: Vec<BackupTwin>,
    /// Store documents that must be restored along with the keys, by name.
    #[serde(default)]
    pub documents: BTreeMap<String, Value>,
}

impl Backup {
    /// Opens a backup.
    ///
    /// # Errors
    /// [`KeyError::Backup`].
    pub fn open(text: &str, passphrase: &Passphrase) -> Result<Self, KeyError> {
        let malformed = |why| KeyError::Backup(VaultError::Malformed(why));
        if text.len() > MAX_BYTES {
            return Err(malformed("it is too long"));
        }
        let locked: Locked =
            serde_json::from_str(text).map_err(|_| malformed("it is not a key backup"))?;
        let plain = locked.unlock(passphrase, NAME).map_err(KeyError::Backup)?;
        serde_json::from_slice(&plain).map_err(|_| malformed("what is in it is not a key backup"))
    }

    /// The DID of the node whose backup it is.
    ///
    /// # Errors
    /// [`KeyError::Backup`] if the node's key is malformed.
    pub fn node_did(&self) -> Result<Did, KeyError> {
        let seed = self.node.seed().map_err(KeyError::Backup)?;
        Ok(SigningIdentity::from_seed(&seed).did().clone())
    }
}

/// A twin in a backup.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupTwin {
    /// The twin's id.
    pub twin_id: String,
    /// Its DID.
    pub did: String,
    /// Its state, so that it can be made again.
    pub state: Value,
    /// When it was made, RFC 3339.
    pub created_at: String,
    #[serde(default)]
    key: Secret,
    /// The twin's earlier keys, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<Secret>,
}

impl BackupTwin {
    /// A twin to be backed up.
    #[must_use]
    pub fn new(twin_id: String, did: String, state: Value, created_at: String) -> Self {
        Self {
            twin_id,
            did,
            state,
            created_at,
            key: Secret::default(),
            earlier: Vec::new(),
        }
    }
}

/// A private key in base64url.
#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
struct Secret(String);

impl Drop for Secret {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl Secret {
    fn of(seed: &[u8; 32]) -> Self {
        Self(URL_SAFE_NO_PAD.encode(seed))
    }

    fn seed(&self) -> Result<Zeroizing<[u8; 32]>, VaultError> {
        let bytes = URL_SAFE_NO_PAD
            .decode(&self.0)
            .map(Zeroizing::new)
            .map_err(|_| VaultError::Malformed("a key is not base64url"))?;
        let seed: &[u8; 32] = bytes
            .as_slice()
            .try_into()
            .map_err(|_| VaultError::Malformed("a key is not 32 bytes long"))?;
        Ok(Zeroizing::new(*seed))
    }
}

impl KeyStore {
    /// The node's key and those of `twins`, earlier ones too, with the `documents` that go with them,
    /// sealed with a passphrase, as text for a file.
    ///
    /// # Errors
    /// [`KeyError`].
    pub fn export(
        &self,
        mut twins: Vec<BackupTwin>,
        documents: BTreeMap<String, Value>,
        passphrase: &Passphrase,
    ) -> Result<String, KeyError> {
        for twin in &mut twins {
            let name = twin_key(&twin.twin_id)?;
            twin.key = Secret::of(&*self.load(&name)?);
            let earlier = self.earlier_seeds(&name)?.into_iter();
            twin.earlier = earlier.map(|seed| Secret::of(&seed)).collect();
        }
        let backup = Backup {
            node: Secret::of(&*self.node_seed()?),
            twins,
            documents,
        };
        let wrote = |_| KeyError::Backup(VaultError::Malformed("it cannot be written"));
        let plain = Zeroizing::new(serde_json::to_vec(&backup).map_err(wrote)?);
        let locked = Locked::lock(passphrase, NAME, &plain).map_err(KeyError::Backup)?;
        serde_json::to_string(&locked).map_err(wrote)
    }

    /// Installs the keys of a backup. The node must be the one that was backed up, or have no key yet. A twin's
    /// key that is replaced is kept as an earlier key.
    ///
    /// # Errors
    /// [`KeyError::Backup`] if a key in the backup is malformed; [`KeyError::Occupied`] if a different key already
    /// exists and `force` is not set. Nothing is replaced in either case.
    pub fn import(&self, backup: &Backup, force: bool) -> Result<(), KeyError> {
        let node = backup.node.seed().map_err(KeyError::Backup)?;
        let mut twins = Vec::new();
        for twin in &backup.twins {
            let seed = twin.key.seed().map_err(KeyError::Backup)?;
            let earlier: Result<Vec<_>, _> = twin.earlier.iter().map(Secret::seed).collect();
            let earlier = earlier.map_err(KeyError::Backup)?;
            twins.push((twin_key(&twin.twin_id)?, seed, earlier));
        }
        if !force {
            let twins = twins.iter().map(|(name, seed, _)| (name.as_str(), seed));
            for (name, seed) in std::iter::once((NODE, &node)).chain(twins) {
                if self.path(name).exists() && *self.load(name)? != **seed {
                    return Err(KeyError::Occupied(name.to_owned()));
                }
            }
        }
        self.replace(NODE, &node)?;
        for (name, seed, earlier) in twins {
            self.succeed(&name, &seed, earlier)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_restores_every_key_elsewhere_and_replaces_none_unasked() {
        let passphrase = Passphrase::new(Zeroizing::new("correct horse".to_owned()));
        let wrong = Passphrase::new(Zeroizing::new("another horse".to_owned()));
        let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let keys = KeyStore::open(here.path()).unwrap();
        let (node, did) = (
            keys.node_seed().unwrap(),
            keys.new_twin("a").unwrap().did().clone(),
        );
        let twin = BackupTwin::new("a".into(), did.to_string(), Value::Null, "now".into());
        let documents = BTreeMap::from([("statuslist/a".to_owned(), Value::from(7))]);
        let text = keys
            .export(vec![twin], documents.clone(), &passphrase)
            .unwrap();
        assert!(!text.contains(&URL_SAFE_NO_PAD.encode(node.as_ref())));

        let other = KeyStore::open(there.path()).unwrap();
        assert!(matches!(
            Backup::open(&text, &wrong),
            Err(KeyError::Backup(VaultError::Wrong))
        ));
        let backup = Backup::open(&text, &passphrase).unwrap();
        assert_eq!(
            backup.node_did().unwrap(),
            *SigningIdentity::from_seed(&node).did()
        );
        let own = other.node_seed().unwrap();
        assert!(matches!(
            other.import(&backup, false),
            Err(KeyError::Occupied(_))
        ));
        assert_eq!(*other.node_seed().unwrap(), *own);
        assert!(!there.path().join("twins/a.key").exists());
        other.import(&backup, true).unwrap();
        assert_eq!(backup.twins[0].did, did.to_string());
        assert_eq!(backup.documents, documents);
        assert_eq!(*other.node_seed().unwrap(), *node);
        assert_eq!(*other.new_twin("a").unwrap().did(), did);
        other.import(&backup, false).unwrap();
        assert!(other.earlier_keys("a").unwrap().is_empty());
        assert!(Backup::open("{}", &passphrase).is_err());
    }

    #[test]
    fn earlier_keys_are_in_the_backup_and_one_that_is_replaced_is_kept() {
        let passphrase = Passphrase::new(Zeroizing::new("correct horse".to_owned()));
        let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let keys = KeyStore::open(here.path()).unwrap();
        let mut dids = vec![keys.new_twin("a").unwrap().did().clone()];
        for _ in 0..2 {
            dids.insert(0, keys.next_twin("a").unwrap().did().clone());
            keys.advance_twin("a").unwrap();
        }
        let twin = BackupTwin::new("a".into(), dids[0].to_string(), Value::Null, "now".into());
        let text = keys.export(vec![twin], BTreeMap::new(), &passphrase);
        let backup = Backup::open(&text.unwrap(), &passphrase).unwrap();
        let other = KeyStore::open(there.path()).unwrap();
        let replaced = other.new_twin("a").unwrap().did().clone();
        other.import(&backup, true).unwrap();
        assert_eq!(*other.new_twin("a").unwrap().did(), dids[0]);
        let earlier = other.earlier_keys("a").unwrap().into_iter();
        let earlier: Vec<Did> = earlier.map(|key| key.did().clone()).collect();
        assert_eq!(earlier, [replaced, dids[1].clone(), dids[2].clone()]);
    }
}
