//! The handle on the log.

use std::{sync::Arc, time::Duration};

use pagi_messages::Did;
use pagi_store::Store;
use pagi_sync::{Key, stamp};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
};

use crate::{
    counts::{Counts, LogStats},
    ports::{Glance, Swarm},
    task::Task,
};

/// How long a message of this node may wait for room in the log.
const ROOM_TIME: Duration = Duration::from_secs(30);

/// Why a message of this node cannot be logged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct NotLogged(pub String);

/// Messages to the log task.
pub(crate) enum Command {
    /// Put a message of this node in, durably.
    Log {
        key: Key,
        data: Vec<u8>,
        done: oneshot::Sender<Result<(), NotLogged>>,
    },
    /// Asks whether a message is new. A caller that gets `true` must follow up with `Settle`.
    Claim {
        key: Key,
        new: oneshot::Sender<bool>,
    },
    /// The result of validating a message: its bytes if it was accepted.
    Settle {
        key: Key,
        data: Option<Vec<u8>>,
        synced: bool,
    },
    /// A sync request from another node.
    Asked {
        peer_id: String,
        data: Vec<u8>,
        reply: oneshot::Sender<Vec<u8>>,
    },
    /// A node of the swarm connected or disconnected.
    Peer { peer_id: String, here: bool },
}

/// The message is in the log already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Known;

/// A handle on the log.
#[derive(Clone)]
pub struct Log {
    commands: mpsc::Sender<Command>,
    counts: Arc<Counts>,
    glance: Glance,
}

/// A claim on a message first received by gossip. The message is not in the log until [`Claim::settle`] reports
/// it as accepted.
#[must_use]
pub struct Claim<'a> {
    log: &'a Log,
    key: Key,
}

impl Claim<'_> {
    /// Reports the result of validation. `accepted` is the message's bytes if it was accepted.
    pub async fn settle(self, accepted: Option<Vec<u8>>) {
        let Self { log, key } = self;
        log.tell(Command::Settle {
            key,
            data: accepted,
            synced: false,
        })
        .await;
    }
}

/// The task before it runs.
pub struct Sleeping {
    task: Task,
}

impl Log {
    /// Reads the log. Nothing happens until [`Sleeping::run`].
    ///
    /// # Errors
    /// Where the store cannot be read.
    pub fn open(
        store: Store,
        own: Did,
        glance: Glance,
    ) -> Result<(Self, Sleeping), pagi_store::StoreError> {
        let (commands, receiver) = mpsc::channel(1024);
        let counts = Arc::new(Counts::default());
        let task = Task::new(
            store,
            own,
            glance,
            receiver,
            commands.clone(),
            counts.clone(),
        )?;
        let log = Self {
            commands,
            counts,
            glance,
        };
        Ok((log, Sleeping { task }))
    }

    /// Durably logs a message that this node is about to publish. Returns `false` if the log does not keep
    /// messages of this kind.
    ///
    /// # Errors
    /// [`NotLogged`] where there is no room, because others are too far behind, or the store fails.
    pub async fn put(&self, data: &[u8]) -> Result<bool, NotLogged> {
        let Some(key) = key_of(self.glance, data) else {
            return Ok(false);
        };
        let (done, answer) = oneshot::channel();
        let data = data.to_vec();
        self.tell(Command::Log { key, data, done }).await;
        let closed = |_| NotLogged("the node is shutting down".to_owned());
        match tokio::time::timeout(ROOM_TIME, answer).await {
            Ok(answer) => answer.map_err(closed)?.map(|()| true),
            Err(_) => Err(NotLogged(
                "other nodes are too far behind to take more messages; try again later".to_owned(),
            )),
        }
    }

    /// Reports a message received by gossip. A caller that gets a [`Claim`] must validate the message. Returns
    /// `Ok(None)` for messages that the log does not keep.
    ///
    /// # Errors
    /// [`Known`] if the message is in the log already, or claimed.
    pub async fn came(&self, data: &[u8]) -> Result<Option<Claim<'_>>, Known> {
        let Some(key) = key_of(self.glance, data) else {
            return Ok(None);
        };
        let (new, answer) = oneshot::channel();
        let claimed = key.clone();
        self.tell(Command::Claim { key: claimed, new }).await;
        match answer.await {
            Ok(true) => Ok(Some(Claim { log: self, key })),
            _ => Err(Known),
        }
    }

    /// Answers a peer's sync request. Returns `None` if the peer is rate-limited or the request is malformed.
    pub async fn answer(&self, peer_id: String, data: Vec<u8>) -> Option<Vec<u8>> {
        let (reply, answer) = oneshot::channel();
        self.tell(Command::Asked {
            peer_id,
            data,
            reply,
        })
        .await;
        answer.await.ok()
    }

    /// A node of the swarm connected or disconnected.
    pub async fn peer(&self, peer_id: &str, here: bool) {
        let peer_id = peer_id.to_owned();
        self.tell(Command::Peer { peer_id, here }).await;
    }

    /// The counters.
    pub fn stats(&self) -> LogStats {
        self.counts.snapshot()
    }

    async fn tell(&self, command: Command) {
        // Fails only when the node is stopping.
        let _ = self.commands.send(command).await;
    }
}

impl Sleeping {
    /// Runs the task until its handles are dropped. It syncs only with members of the swarm, and accepts only
    /// messages that members wrote.
    pub fn run(self, swarm: Arc<dyn Swarm>) -> JoinHandle<()> {
        pagi_api::spawn(self.task.run(swarm))
    }
}

/// A message's key in the log, from its unverified author and time; `None` if the log does not keep it.
pub(crate) fn key_of(glance: Glance, data: &[u8]) -> Option<Key> {
    let (author, at_ms) = glance(data)?;
    let stamp = stamp(at_ms, data);
    Some((author, stamp))
}

#[cfg(test)]
mod tests {
    use pagi_api::now_ms;
    use pagi_messages::SigningIdentity;

    use super::*;

    /// Every message is the author's, of a minute that its first byte names.
    fn glance(data: &[u8]) -> Option<(Did, u64)> {
        let minutes = u64::from(*data.first()?);
        let author = SigningIdentity::from_seed(&[1; 32]).did().clone();
        Some((author, now_ms() / 60_000 * 60_000 - minutes * 60_000))
    }

    struct Nobody;

    #[pagi_macros::dyn_async]
    impl Swarm for Nobody {
        fn has(&self, _: &Did) -> bool {
            true
        }

        async fn take(&self, _: &[u8]) -> Result<(), String> {
            Ok(())
        }

        async fn request(&self, _: &str, _: Vec<u8>, _: Duration) -> Result<Vec<u8>, String> {
            Err("nobody is here".to_owned())
        }
    }

    #[tokio::test]
    async fn a_message_is_judged_once_and_again_only_where_it_was_not_accepted() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let own = SigningIdentity::from_seed(&[1; 32]).did().clone();
        let (log, sleeping) = Log::open(store.clone(), own.clone(), glance).unwrap();
        sleeping.run(Arc::new(Nobody));
        assert!(log.came(b"").await.unwrap().is_none(), "it is not kept");
        assert_eq!(log.put(b"").await, Ok(false));

        let claim = log.came(b"\x01one").await.unwrap().unwrap();
        assert!(log.came(b"\x01one").await.is_err(), "somebody judges it");
        claim.settle(None).await;
        let claim = log.came(b"\x01one").await.unwrap().unwrap();
        claim.settle(Some(b"\x01one".to_vec())).await;
        assert!(log.came(b"\x01one").await.is_err(), "it is in the log");

        assert_eq!(log.put(b"\x01mine").await, Ok(true));
        assert!(log.came(b"\x01mine").await.is_err());
        let logged = store.logged_messages().unwrap();
        assert!(logged.iter().any(|(key, _)| key.author == own.as_str()));
    }
}
