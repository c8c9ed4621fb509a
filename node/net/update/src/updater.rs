//! Updates in a running node: receiving, publishing and fetching releases.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::TryStreamExt;
use pagi_api::{
    ApiError,
    content::{Content, Fetch},
    updates::*,
};
use pagi_macros::dyn_async;
use pagi_messages::{Did, Release, Signed, SigningIdentity, Verified};
use sha2::{Digest, Sha256};
use tokio::{
    io::{AsyncWrite, AsyncWriteExt},
    sync::{Mutex, Notify},
    time::timeout,
};

use crate::{
    Offer, State, UpdateError, UpdateFolder,
    state::{MAX_PROGRAM_BYTES, Pending, own_platform},
};

const FIRST_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How often a release that waits for a peer looks for one.
const PEER_INTERVAL: Duration = Duration::from_secs(15);
const MAX_RETRY_INTERVAL: Duration = Duration::from_secs(3600);

/// What updates need from the swarm.
#[dyn_async]
pub trait Peers: Send + Sync {
    /// Tells the swarm of a release.
    async fn announce(&self, release: Signed<Release>);
    /// Asks peers for their releases, and passes them to [`Updater::hear`].
    async fn ask(&self);
    /// Whether any peer is connected.
    async fn any(&self) -> bool;
}

/// The updates of a running node.
pub struct Updater {
    folder: UpdateFolder,
    identity: SigningIdentity,
    content: Arc<dyn Content>,
    peers: Box<dyn Peers>,
    passphrase_is_typed: bool,
    forgeries: AtomicU64,
    fetching: Mutex<()>,
    changed: Notify,
    restart: Notify,
}

impl Updater {
    /// Creates the updater. Nothing is applied automatically until [`Updater::drive`] runs.
    #[must_use]
    pub fn new(
        folder: UpdateFolder,
        identity: SigningIdentity,
        content: Arc<dyn Content>,
        peers: Box<dyn Peers>,
        passphrase_is_typed: bool,
    ) -> Self {
        Self {
            folder,
            identity,
            content,
            peers,
            passphrase_is_typed,
            forgeries: AtomicU64::new(0),
            fetching: Mutex::new(()),
            changed: Notify::new(),
            restart: Notify::new(),
        }
    }

    /// Verifies a release from any peer, and stores it if it is trusted and new.
    ///
    /// # Errors
    /// Those of [`UpdateFolder::change`].
    pub fn hear(&self, release: Signed<Release>) -> Result<Offer, UpdateError> {
        let Ok(release) = release.verify() else {
            self.forgeries.fetch_add(1, Relaxed);
            return Ok(Offer::Invalid);
        };
        let hear = |state: &mut State| state.hear(release.clone(), self.identity.did());
        // Check without the lock first, so that untrusted releases cause no write and take no lock.
        let offer = hear(&mut self.folder.read()?);
        if offer != Offer::New {
            return Ok(offer);
        }
        self.folder
            .change(hear)
            .inspect(|_| self.changed.notify_one())
    }

    /// The releases to tell peers of.
    #[must_use]
    pub fn releases(&self) -> Vec<Signed<Release>> {
        self.folder.read().unwrap_or_default().releases
    }

    /// Waits until the node should restart into another build.
    pub async fn restart_wanted(&self) {
        self.restart.notified().await;
    }

    /// Applies releases as they come, if the user chose that; runs until it is dropped.
    pub async fn drive(self: Arc<Self>) {
        let mut pause = FIRST_RETRY_INTERVAL;
        loop {
            let state = self.folder.read().unwrap_or_default();
            if !state.is_due() {
                self.changed.notified().await;
                pause = FIRST_RETRY_INTERVAL;
                continue;
            }
            if state.needs_peer() && !self.peers.any().await {
                pause = PEER_INTERVAL;
            } else if state.pending.is_none()
                && let Err(error) = self.apply().await
            {
                tracing::warn!(%error, "an update was not applied");
                pause = MAX_RETRY_INTERVAL.min(pause * 2);
            }
            let _ = timeout(pause, self.changed.notified()).await;
        }
    }

    /// Copies a file to `sink`, and returns its length and hash. It stops soon after `max_bytes`.
    async fn copy(
        &self,
        cid: &str,
        max_bytes: u64,
        mut sink: impl AsyncWrite + Unpin,
    ) -> Result<(u64, String), ApiError> {
        let mut file = self.content.cat(cid, "", Fetch::default()).await?.body;
        let (mut bytes, mut hash) = (0, Sha256::new());
        while bytes <= max_bytes
            && let Some(piece) = file.try_next().await?
        {
            bytes += piece.len() as u64;
            hash.update(&piece);
            sink.write_all(&piece).await.map_err(UpdateError::Io)?;
        }
        sink.flush().await.map_err(UpdateError::Io)?;
        Ok((bytes, hex::encode(hash.finalize())))
    }

    async fn fetch(&self, release: &Release) -> Result<(), ApiError> {
        let part = self.folder.path("build.part");
        // A fetch that was dropped may still be writing to the old file.
        let _ = tokio::fs::remove_file(&part).await;
        let file = tokio::fs::OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o700)
            .open(&part)
            .await
            .map_err(UpdateError::Io)?;
        let copied = self.copy(&release.cid, release.bytes, file).await;
        if !matches!(&copied, Ok((bytes, hash)) if *bytes == release.bytes && *hash == release.sha256)
        {
            let _ = tokio::fs::remove_file(&part).await;
            copied?;
            self.folder.change(|state| {
                state.reject(
                    &release.version,
                    UpdateStage::Checksum,
                    UpdateError::Checksum.to_string(),
                )
            })?;
            return Err(UpdateError::Checksum.into());
        }
        Ok(self
            .folder
            .put_in_place(&part, &self.folder.program(release))
            .map_err(UpdateError::Io)?)
    }

    fn can_restart(&self) -> Result<(), UpdateError> {
        if self.passphrase_is_typed {
            Err(UpdateError::TypedPassphrase)
        } else {
            Ok(())
        }
    }
}

#[dyn_async]
impl Updates for Updater {
    async fn status(&self) -> Result<UpdateStatus, ApiError> {
        Ok(UpdateStatus {
            forgeries: self.forgeries.load(Relaxed),
            ..self.folder.read()?.status()
        })
    }

    async fn check(&self) -> Result<UpdateStatus, ApiError> {
        if self.folder.read()?.policy.publisher.is_some() {
            self.peers.ask().await;
        }
        self.status().await
    }

    async fn set_policy(&self, policy: UpdatePolicy) -> Result<UpdateStatus, ApiError> {
        if let Some(publisher) = &policy.publisher {
            publisher.parse::<Did>().map_err(|error| {
                ApiError::invalid(format!(
                    "{error}; `pagi status` on the publisher's machine shows its DID"
                ))
            })?;
            self.can_restart()?;
        }
        self.folder
            .change(|state| state.set_policy(policy, self.identity.did()))?;
        self.changed.notify_one();
        self.check().await
    }

    async fn release(&self, mut new: NewRelease) -> Result<NewRelease, ApiError> {
        let (bytes, sha256) = self
            .copy(&new.cid, MAX_PROGRAM_BYTES, tokio::io::sink())
            .await?;
        let own = self
            .releases()
            .into_iter()
            .filter(|known| known.author == *self.identity.did());
        let serial = own
            .map(|known| known.body.serial.saturating_add(1))
            .fold(pagi_api::now_ms(), u64::max);
        let release = Release {
            serial,
            version: new.version.clone(),
            platform: new.platform.get_or_insert_with(own_platform).clone(),
            cid: new.cid.clone(),
            sha256,
            bytes,
        };
        let release = Verified::sign(&self.identity, release)
            .map_err(ApiError::internal)?
            .into_signed();
        match self.hear(release.clone())? {
            Offer::New => self.peers.announce(release).await,
            Offer::Stale => {
                return Err(ApiError::invalid(
                    "there are releases for too many platforms already",
                ));
            }
            Offer::Invalid | Offer::Untrusted => {
                return Err(ApiError::invalid(
                    "a release needs a version such as 1.2.0, and a program of at most 1 GiB",
                ));
            }
        }
        Ok(new)
    }

    async fn apply(&self) -> Result<UpdateStatus, ApiError> {
        let _alone = self.fetching.try_lock().map_err(|_| UpdateError::Busy)?;
        let state = self.folder.read()?;
        state.policy.publisher.as_ref().ok_or(UpdateError::Off)?;
        if let Some(release) = state.available()
            && state.pending.is_none()
        {
            self.can_restart()?;
            self.fetch(release).await?;
            let pending = Pending {
                release: release.clone(),
                had_peers: self.peers.any().await,
                starts: 0,
            };
            // The user may have changed the policy or rolled back during the fetch.
            let staged = self.folder.change(|now| {
                ((&now.policy, &now.current) == (&state.policy, &state.current))
                    .then(|| now.pending = Some(pending))
            })?;
            if staged.is_some() {
                self.restart.notify_one();
            }
        }
        self.status().await
    }

    async fn roll_back(&self) -> Result<UpdateStatus, ApiError> {
        self.folder.change(State::roll_back)??;
        self.restart.notify_one();
        self.status().await
    }
}
