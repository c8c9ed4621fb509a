//! Named tokens and paired phones, in one private file.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use pagi_api::{
    ApiError,
    access::{Grant, Holder},
    callers::OWNER,
    now_text,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;

use crate::{
    ControlError, Token,
    failure::Failure,
    rights::{Caller, Kind},
    tls::Endpoint,
};

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Entry {
    holder: Holder,
    kind: Kind,
    sha256: String,
    #[serde(skip)]
    revoked: CancellationToken,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Stored {
    entries: Vec<Entry>,
    /// Where the phones were paired; set while there are any.
    endpoint: Option<Endpoint>,
}

/// Everybody who was given access. A change is on disk before it takes effect.
#[derive(Debug, Default)]
pub(crate) struct Holders {
    /// Locked during a change in place of `stored`, so that requests do not wait for the disk.
    file: tokio::sync::Mutex<Option<PathBuf>>,
    stored: Mutex<Stored>,
}

/// A token is 256 random bits, so it needs neither salt nor a slow hash.
fn hash(secret: &str) -> String {
    hex::encode(Sha256::digest(secret))
}

impl Holders {
    pub(crate) fn load(file: Option<PathBuf>) -> Result<Self, ControlError> {
        let Some(path) = file else {
            return Ok(Self::default());
        };
        let stored = match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(stored) => stored,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Stored::default(),
            Err(source) => return Err(ControlError::AccessFile { path, source }),
        };
        Ok(Self {
            file: Some(path).into(),
            stored: Mutex::new(stored),
        })
    }

    fn stored(&self) -> MutexGuard<'_, Stored> {
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn caller(&self, kind: Kind, secret: &str) -> Option<Caller> {
        let (sha256, stored) = (hash(secret), self.stored());
        let entry = stored
            .entries
            .iter()
            .find(|entry| entry.kind == kind && entry.sha256 == sha256)?;
        Some(Caller {
            grant: entry.holder.grant.clone(),
            kind,
            revoked: entry.revoked.clone(),
        })
    }

    pub(crate) fn list(&self, kind: Kind) -> Vec<Holder> {
        let stored = self.stored();
        let entries = stored.entries.iter().filter(|entry| entry.kind == kind);
        entries.map(|entry| entry.holder.clone()).collect()
    }

    /// Where the paired phones look for the node; `None` without phones.
    pub(crate) fn endpoint(&self) -> Option<Endpoint> {
        self.stored().endpoint.clone()
    }

    pub(crate) fn require_free(&self, name: &str) -> Result<(), Failure> {
        if name == OWNER
            || self
                .stored()
                .entries
                .iter()
                .any(|entry| entry.holder.grant.name == name)
        {
            let taken = ApiError::Conflict(format!("the name `{name}` is taken"));
            return Err(Failure::from(taken).next("give another name"));
        }
        Ok(())
    }

    /// Creates a token. With an `endpoint`, it is the token of a phone that was paired there.
    pub(crate) async fn add(
        &self,
        grant: Grant,
        endpoint: Option<Endpoint>,
    ) -> Result<Token, Failure> {
        let token = Token::random().map_err(ApiError::internal)?;
        self.change(|stored| {
            self.require_free(&grant.name)?;
            stored.entries.push(Entry {
                holder: Holder {
                    grant,
                    created_at: now_text(),
                },
                kind: endpoint.as_ref().map_or(Kind::Token, |_| Kind::Phone),
                sha256: hash(token.expose()),
                revoked: CancellationToken::new(),
            });
            stored.endpoint = endpoint.or(stored.endpoint.take());
            Ok(token)
        })
        .await
    }

    /// Revokes a token, and ends its streams and its logins.
    pub(crate) async fn revoke(&self, kind: Kind, name: &str) -> Result<Holder, Failure> {
        let what = if kind == Kind::Phone {
            "phone"
        } else {
            "token"
        };
        let remove = |Stored { entries, endpoint }: &mut Stored| {
            let at = entries
                .iter()
                .position(|entry| entry.kind == kind && entry.holder.grant.name == name);
            let entry = entries.remove(at.ok_or_else(|| Failure::no_holder(what, name))?);
            endpoint.take_if(|_| entries.iter().all(|entry| entry.kind != Kind::Phone));
            Ok(entry)
        };
        let entry = self.change(remove).await?;
        entry.revoked.cancel();
        Ok(entry.holder)
    }

    async fn change<T>(
        &self,
        edit: impl FnOnce(&mut Stored) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let file = self.file.lock().await;
        let mut stored = self.stored().clone();
        let result = edit(&mut stored)?;
        if let Some(path) = file.clone() {
            let bytes = serde_json::to_vec_pretty(&stored).map_err(ApiError::internal)?;
            let written = tokio::task::spawn_blocking(move || replace(&path, &bytes)).await;
            written
                .map_err(ApiError::internal)?
                .map_err(ApiError::internal)?;
        }
        *self.stored() = stored;
        Ok(result)
    }
}

/// Replaces a file atomically: after a crash it has either the old or the new content.
fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let draft = std::path::absolute(path.with_extension("tmp"))?;
    let _ = fs::remove_file(&draft);
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&draft, path)?;
    draft
        .parent()
        .map_or(Ok(()), |dir| File::open(dir)?.sync_all())
}
