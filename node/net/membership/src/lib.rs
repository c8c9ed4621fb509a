//! Who is in the swarm: the gate between the network and the rest of the node.
//!
//! Every node of a swarm with a genesis has a gate and decides for itself, based on what it can verify.
//! [`pagi_bootstrap::Gatekeeper`] decides; `keeper.rs` stores the decisions and acts on them. Right after two
//! nodes connect, each asks the other for admission ([`wire::Ask::Hello`]). Until a peer is admitted, it gets no
//! gossip and no blocks, and none of its messages reach the rest of the node. Members gossip their decisions as
//! signed notices. If two nodes find on connecting that their notices differ, they fetch each other's.
//!
//! A swarm that has only a name has no founders. Its members are those of the [`pagi_bootstrap::Roster`], which
//! begins with this node alone, and nodes present themselves with [`wire::Ask::Join`] (`keeper/roster.rs`).

mod admission_log;
mod copies;
mod decision;
mod invite;
mod keeper;
mod pending_peers;
mod same_user;
mod strangers;
mod waiting;

use std::{collections::BTreeSet, sync::Arc};

use cid::Cid;
use pagi_api::{
    ApiError,
    membership::{JoinRequest, Membership},
};
use pagi_bootstrap::{
    Admission, BootstrapAddress, Claim, Invitation, RevocationTarget, SwarmBlock, SwarmKey, claim,
    wire,
};
use pagi_macros::dyn_async;
use pagi_messages::{Did, Signed, SigningIdentity, content::ContentError};
use pagi_store::Store;
use pagi_swarm::{GossipMessage, InboundRequest, Swarm, SwarmConfig};
use tokio::{
    sync::{broadcast, mpsc, oneshot, watch},
    task::JoinHandle,
};

use self::keeper::{Command, Keeper};

pub use self::copies::Copies;
pub use self::invite::targets;
pub use self::keeper::GateError;
pub use self::same_user::{Access, SameUser};

/// Capacity of the keeper's command queue.
const COMMANDS: usize = 1024;
/// Capacity of the keeper's gossip queue.
const GOSSIPED: usize = 256;
/// Capacity of the queue of [`GateEvent`]s.
const EVENTS: usize = 256;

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

/// How a node takes part in a swarm that has no genesis.
pub struct Joining {
    /// Whom it lets in.
    pub access: Access,
    /// What it calls itself when it asks to join.
    pub name: String,
    /// The nodes that its user asks to join.
    pub hosts: Vec<Did>,
    /// The genesis of the swarm's playbook.
    pub playbook: Cid,
    /// The network through which it asks a host whose swarm has founders; `None` if it is to stay in its swarm. Its
    /// `data_dir` is removed after use.
    pub network: Option<SwarmConfig>,
}

/// The swarm that a gate guards, and the node that it belongs to.
pub struct GateConfig {
    /// The node.
    pub identity: SigningIdentity,
    /// The swarm's name.
    pub name: String,
    /// Its name in topics and protocols.
    pub network: String,
    /// What the node has of a swarm that it made or was invited to.
    pub known: Option<KnownSwarm>,
    /// Without effect in a swarm that has a genesis.
    pub joining: Joining,
}

/// What happens at the gate.
#[derive(Clone, Debug)]
pub enum GateEvent {
    /// A peer that was a stranger when it connected has become a member. Holds its peer id.
    Admitted(String),
    /// A node asks to join. Reported for a few requests an hour at most.
    JoinRequested(JoinRequest),
    /// The founder that this node asked said yes. Holds the join string with which the node is to start again.
    Invited(String),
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
    joining: Joining,
    /// The block that this node's invitations name: the swarm's genesis, or one that stands for it.
    own: SwarmBlock,
}

/// An invitation, and the proof of holding it.
type Credentials = (Option<Signed<Invitation>>, Option<Signed<Claim>>);

impl Facts {
    /// The swarm's genesis, if it has one.
    fn block(&self) -> Option<&SwarmBlock> {
        Some(&self.own).filter(|block| block.genesis().admission != Admission::Approved)
    }

    /// The node that invited this one.
    fn inviter(&self) -> Option<&Did> {
        Some(&self.known.as_ref()?.invitation.as_ref()?.author)
    }

    /// What this node shows to be let in by its invitation.
    fn invitation(&self) -> Result<Credentials, ContentError> {
        let Some(known) = &self.known else {
            return Ok((None, None));
        };
        let claim = match (&known.secret, &known.invitation) {
            (Some(secret), Some(invitation)) => {
                Some(claim(secret, invitation, self.identity.did())?)
            }
            _ => None,
        };
        Ok((known.invitation.clone(), claim))
    }
}

/// A handle on the gate.
#[derive(Clone)]
pub struct Gate {
    commands: mpsc::Sender<Command>,
    /// Gossip has its own queue, so that a flood of it cannot block admissions.
    gossip: mpsc::Sender<Command>,
    members: watch::Receiver<Members>,
    events: broadcast::Sender<GateEvent>,
    facts: Arc<Facts>,
    topic: Arc<str>,
}

impl Gate {
    /// Opens the gate from its stored state.
    ///
    /// # Errors
    /// [`GateError`] where the stored records cannot be read.
    pub fn open(
        config: GateConfig,
        store: Store,
        swarm: Swarm,
        neighbours: Arc<dyn Neighbours>,
    ) -> Result<(Self, JoinHandle<()>), GateError> {
        let GateConfig {
            identity,
            name,
            network,
            known,
            joining,
        } = config;
        let topic = pagi_messages::wire::admission_topic(&network);
        let own = match &known {
            Some(known) if known.block.genesis().admission != Admission::Approved => {
                known.block.clone()
            }
            _ => SwarmBlock::of_inviter(&name, identity.did().clone(), joining.playbook)?,
        };
        let facts = Arc::new(Facts {
            identity,
            name,
            network,
            known,
            joining,
            own,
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
        let events = keeper.events.clone();
        let task = pagi_api::spawn(keeper.run(inbox, told));
        let gate = Self {
            commands,
            gossip,
            members,
            events,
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

    /// The events from now on.
    pub fn events(&self) -> broadcast::Receiver<GateEvent> {
        self.events.subscribe()
    }

    /// A peer with this swarm's name connected. It says that it listens on the multiaddrs `addrs`.
    pub async fn arrived(&self, peer_id: &str, addrs: &[String]) {
        if let Ok(did) = Did::from_peer_id(peer_id) {
            let addresses = addrs.iter().map(|addr| format!("{addr}/p2p/{peer_id}"));
            let address = addresses
                .filter_map(|addr| BootstrapAddress::parse(&addr).ok())
                .next();
            self.tell(Command::Arrived { did, address }).await;
        }
    }

    /// A bootstrap peer turned out to belong to another swarm, whose name in protocols is `network`.
    pub async fn foreign(&self, peer_id: &str, network: String) {
        if let Ok(did) = Did::from_peer_id(peer_id) {
            self.tell(Command::Foreign { did, network }).await;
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

    /// Lets a node in for good. `node` is the code of its request, or its DID. Returns its DID.
    ///
    /// # Errors
    /// [`ApiError`] if `node` names no one node, this node may not let it in, or the store fails.
    pub async fn admit(&self, node: String) -> Result<Did, ApiError> {
        let (reply, answer) = oneshot::channel();
        self.tell(Command::Admit { node, reply }).await;
        answer.await.map_err(|_| stopping())?
    }

    /// Revokes invitations, or members with the invitations they came with. In a swarm with founders, only they may.
    ///
    /// # Errors
    /// [`ApiError`] if this node may not, a target cannot be revoked, or the store fails.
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
