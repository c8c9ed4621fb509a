//! The handle that owns the state of a node's mail.

use std::sync::{Arc, Mutex, OnceLock};

use pagi_identity::KeyStore;
use pagi_store::{Store, TwinRecord};
use tokio::sync::{Notify, Semaphore};

use crate::{
    MailError,
    messaging::Throttle,
    ports::{Courier, Reputation, Twins},
};

/// Maximum number of research questions answered concurrently.
const RESEARCHING_AT_ONCE: usize = 2;

/// A cloneable handle to the inboxes, the outbox and the contacts of a node's twins. Make one per store.
#[derive(Clone)]
pub struct Mail {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    store: Store,
    pub(crate) keys: KeyStore,
    pub(crate) twins: Arc<dyn Twins>,
    pub(crate) courier: Arc<dyn Courier>,
    /// The source of reputation scores for DIDs.
    pub(crate) reputation: OnceLock<Arc<dyn Reputation>>,
    /// Rate limits for incoming messages, by sender.
    pub(crate) throttle: Mutex<Throttle>,
    /// Limits how many research questions are answered concurrently.
    pub(crate) researching: Semaphore,
    /// Notified when a message is due before the next queued one.
    pub(crate) outbox: Notify,
    /// Held from reading contacts, rotations or late letters to writing them back, so that no change is lost.
    pub(crate) changing: tokio::sync::Mutex<()>,
}

impl Mail {
    /// The mail of the twins in `store`. Nothing is retried until [`Mail::run_outbox`] runs.
    #[must_use]
    pub fn new(
        store: Store,
        keys: KeyStore,
        twins: Arc<dyn Twins>,
        courier: Arc<dyn Courier>,
    ) -> Self {
        let inner = Inner {
            store,
            keys,
            twins,
            courier,
            reputation: OnceLock::new(),
            throttle: Mutex::default(),
            researching: Semaphore::new(RESEARCHING_AT_ONCE),
            outbox: Notify::new(),
            changing: tokio::sync::Mutex::default(),
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    /// Sets the source of reputation scores. Until then no DID is trusted. Only the first call has an effect.
    pub fn set_reputation(&self, reputation: Arc<dyn Reputation>) {
        let _ = self.inner.reputation.set(reputation);
    }

    pub(crate) fn store(&self) -> &Store {
        &self.inner.store
    }

    pub(crate) fn keys(&self) -> &KeyStore {
        &self.inner.keys
    }

    /// The twin, or [`MailError::UnknownTwin`].
    pub(crate) fn require(&self, twin_id: &str) -> Result<TwinRecord, MailError> {
        self.store()
            .get_twin(twin_id)?
            .ok_or_else(|| MailError::UnknownTwin(twin_id.chars().take(64).collect()))
    }

    /// Fails if the twin is stopped.
    pub(crate) fn require_running(&self, twin: &TwinRecord) -> Result<(), MailError> {
        let stop = self.inner.twins.stopped(Some(&twin.did));
        stop.map_or(Ok(()), |stop| Err(stop.into()))
    }
}
