//! Who is in the swarm: the gate between the network and the rest of the node.
//!
//! Every node of a swarm with a genesis has a gate and decides for itself, based on what it can verify.
//! [`pagi_bootstrap::Gatekeeper`] decides; `keeper.rs` stores the decisions and acts on them. Right after two
//! nodes connect, each asks the other for admission ([`wire::Ask::Hello`]). Until a peer is admitted, it gets no
//! gossip and no blocks, and none of its messages reach the rest of the node. Members gossip their decisions as
//! signed notices. If two nodes find on connecting that their notices differ, they fetch each other's.
//!
//! A swarm that has only a name (no genesis) has no gate: everybody is a member.

mod admission_log;
mod copies;
mod invite;
mod keeper;
mod pending_peers;
mod waiting;

use std::{collections::BTreeSet, sync::Arc};

use pagi_api::{ApiError, membership::Membership};
use pagi_bootstrap::{BootstrapAddress, Invitation, RevocationTarget, SwarmBlock, SwarmKey, wire};
use pagi_macros::dyn_async;
use pagi_messages::{Did, Signed, SigningIdentity};
use pagi_store::Store;
use pagi_swarm::{GossipMessage, InboundRequest, Swarm};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::JoinHandle,
};

use self::keeper::{Command, Keeper};

pub use self::copies::Copies;
pub use self::invite::targets;
pub use self::keeper::GateError;

/// Capacity of the keeper's command queue.
const COMMANDS: usize = 1024;
/// Capacity of the keeper's gossip queue.
const GOSSIPED: usize = 256;

/// A swarm that this node made or was invited to.
#[derive(Clone)]
pub struct KnownSwarm {
    /// The swarm's genesis block.
    pub block: SwarmBlock,
    /// Whom to dial.
    pub bootstrap: Vec<BootstrapAddress>,
    /// The swarm's pre-shared key.
    pub key: Option<SwarmKey>,
    /// The invitation that admits this node.
    pub invitation: Option<Signed<Invitation>>,
    /// Proves that this node holds the invitation, if the invitation has a key.
    pub secret: Option<SwarmKey>,
}

/// Callbacks for changes in which peers receive this node's messages.
#[dyn_async]
pub trait Neighbours: Send + Sync {
    /// A member was admitted and receives messages from now on.
    fn listens(&self);

    /// A peer was expelled.
    async fn gone(&self, peer_id: &str);
}

/// The members, as far as this node knows.
#[derive(Clone, Debug, Default)]
pub struct Members {
    /// Whether every node that was not expelled is a member.
    everybody: bool,
    inside: BTreeSet<Did>,
    outside: BTreeSet<Did>,
}

impl Members {
    /// Whether a node is a member.
    pub fn has(&self, did: &Did) -> bool {
        !self.outside.contains(did) && (self.everybody || self.inside.contains(did))
    }
}

/// What does not change while the node runs.
pub(crate) struct Facts {
    identity: SigningIdentity,
    /// The swarm's name.
    name: String,
    /// Its name in topics and protocols.
    network: String,
    known: Option<KnownSwarm>,
}

impl Facts {
    fn block(&self) -> Option<&SwarmBlock> {
        self.known.as_ref().map(|known| &known.block)
    }
}

/// A handle on the gate.
#[derive(Clone)]
pub struct Gate {
    commands: mpsc::Sender<Command>,
    /// Gossip has its own queue, so that a flood of it cannot block admissions.
    gossip: mpsc::Sender<Command>,
    members: watch::Receiver<Members>,
    facts: Arc<Facts>,
    topic: Arc<str>,
}

impl Gate {
    /// Opens the gate from its stored state.
    ///
    /// # Errors
    /// [`GateError`] where the stored records cannot be read.
    pub fn open(
        identity: SigningIdentity,
        name: String,
        network: String,
        known: Option<KnownSwarm>,
        store: Store,
        swarm: Swarm,
        neighbours: Arc<dyn Neighbours>,
    ) -> Result<(Self, JoinHandle<()>), GateError> {
        let topic = pagi_messages::wire::admission_topic(&network);
        let facts = Arc::new(Facts {
            identity,
            name,
            network,
            known,
        });
        let (commands, inbox) = mpsc::channel(COMMANDS);
        let (gossip, told) = mpsc::channel(GOSSIPED);
        let (members_tx, members) = watch::channel(Members::default());
        let keeper = Keeper::open(
            facts.clone(),
            store,
            swarm,
            neighbours,
            members_tx,
            commands.clone(),
            topic.clone(),
        )?;
        let task = pagi_api::spawn(keeper.run(inbox, told));
        let gate = Self {
            commands,
            gossip,
            members,
            facts,
            topic: topic.into(),
        };
        Ok((gate, task))
    }

    /// Whether a node is a member.
    pub fn has(&self, did: &Did) -> bool {
        self.members.borrow().has(did)
    }

    /// Whether the node with this peer id is a member.
    pub fn has_peer(&self, peer_id: &str) -> bool {
        Did::from_peer_id(peer_id).is_ok_and(|did| self.has(&did))
    }

    /// A peer of this swarm connected.
    pub async fn arrived(&self, peer_id: &str) {
        if let Ok(did) = Did::from_peer_id(peer_id) {
            self.tell(Command::Arrived(did)).await;
        }
    }

    /// A peer's last connection closed.
    pub async fn left(&self, peer_id: &str) {
        if let Ok(did) = Did::from_peer_id(peer_id) {
            self.tell(Command::Left(did)).await;
        }
    }

    /// Returns `message` if a member wrote it. Consumes gossip from non-members and notices for the gate itself.
    /// Never blocks: if the gate's queue is full, the message is dropped.
    pub fn sieve(&self, message: GossipMessage) -> Option<GossipMessage> {
        if message.topic == *self.topic {
            self.gossip(Command::Notice(Box::new(message)));
            return None;
        }
        let Ok(author) = Did::from_peer_id(&message.author_peer) else {
            message.verdict.reject();
            return None;
        };
        if self.has(&author) {
            return Some(message);
        }
        tracing::debug!(%author, "gossip of a node that is not let in");
        let forwarder = message.forwarder.clone();
        // The author may be a member that this node does not know yet. If so, it will send the message again.
        message.verdict.ignore();
        self.gossip(Command::Unknown { author, forwarder });
        None
    }

    /// Handles a request to the gate, from a member or not.
    pub async fn answer(&self, request: InboundRequest) {
        match wire::read(&request.data) {
            Ok(ask) => {
                self.tell(Command::Asked {
                    peer_id: request.peer_id,
                    ask: Box::new(ask),
                    reply: request.reply,
                })
                .await;
            }
            Err(error) => {
                tracing::debug!(peer = request.peer_id, %error, "a gate's request is malformed");
            }
        }
    }

    /// Who belongs to the swarm.
    ///
    /// # Errors
    /// [`ApiError::Unavailable`] while the node stops.
    pub async fn membership(&self) -> Result<Membership, ApiError> {
        let (reply, answer) = oneshot::channel();
        self.tell(Command::View(reply)).await;
        answer.await.map_err(|_| stopping())
    }

    /// Revokes members or invitations. Only founders may.
    ///
    /// # Errors
    /// [`ApiError`] if this node is not a founder, a target cannot be revoked, or the store fails.
    pub async fn revoke(&self, targets: Vec<RevocationTarget>) -> Result<Membership, ApiError> {
        let (reply, answer) = oneshot::channel();
        self.tell(Command::Revoke { targets, reply }).await;
        answer.await.map_err(|_| stopping())??;
        self.membership().await
    }

    /// If the queue is full, the message is dropped, which counts as ignoring it. The gate catches up later.
    fn gossip(&self, command: Command) {
        if self.gossip.try_send(command).is_err() {
            tracing::debug!("the gate has no time for a message");
        }
    }

    async fn tell(&self, command: Command) {
        // Fails only after shutdown.
        let _ = self.commands.send(command).await;
    }
}

fn stopping() -> ApiError {
    ApiError::Unavailable("the node is shutting down".to_owned())
}
