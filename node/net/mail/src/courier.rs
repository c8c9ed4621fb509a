//! Sends private messages to other nodes over the swarm or to a URL over HTTP, and receives them from other
//! nodes.
//!
//! Over the swarm a message is sent as [`Request::Message`]. The reply is a [`Reply`] as JSON, sent once the
//! message is stored. The recipient signs the receipt, so a node that only claims to host the recipient can
//! neither fake a delivery nor make the sender give up. If the recipient is offline, the message is left in all
//! its mailboxes. If the recipient's key was rotated, both the old and the new DID are looked up.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use pagi_api::now_ms;
use pagi_didcomm::{AnyDid, Fate, Forward, Headers, Packing, Party, Receipt, pack};
use pagi_macros::dyn_async;
use pagi_mailbox::Lease;
use pagi_messages::{Did, Request, Signed};
use pagi_policy::Egress;
use pagi_store::Store;
use pagi_swarm::{InboundRequest, Swarm};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{
    Mail,
    address_record::{self, Lately},
    http::Http,
    mailbox_client::BOXES,
    mailbox_server::{Handled, MailboxServer},
    messaging::{Carrier, ReceiveError, current_did, shown},
    ports::{Courier, Delivered, DeliveryError, Freshness},
    web_dids::WebDids,
};

/// How long one delivery may take.
pub(crate) const DELIVERY_TIME: Duration = Duration::from_secs(10);
/// Maximum number of nodes tried that claim to host a twin. Normally there is only one.
const MAX_NODES: usize = 16;
/// Maximum number of peers asked for the mailboxes of a DID.
const MAX_ASKED: usize = 32;
/// Timeout for asking a peer for the mailboxes of a DID.
const ASK_TIME: Duration = Duration::from_secs(5);
/// How long a letter may wait for its owner, seconds.
const LETTER_LIFE_S: u64 = 30 * 24 * 3600;
/// A node that fails faster than this delays nobody, so it is retried without a pause.
pub const SOON: Duration = Duration::from_secs(3);

/// A node's reply to a delivered message.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "snake_case")]
enum Reply {
    /// The recipient's receipt: the message is stored, or refused permanently.
    Settled { receipt: Box<Signed<Receipt>> },
    /// A keeper's answer, packed for the sender.
    Answered { packed: String },
    /// No recipient lives here.
    UnknownRecipient,
    /// The message is refused, without a receipt from the recipient.
    Refused { reason: String },
    /// The message is refused for now.
    Later { reason: String },
}

/// Knows which nodes host which twins.
pub trait Directory: Send + Sync {
    /// The nodes that announce a twin with one of these DIDs.
    fn nodes_of(&self, twins: &[Did]) -> Vec<Did>;
}

/// A box for somebody's mail.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Mailbox {
    keeper: Did,
    owner: Did,
}

/// The courier.
pub struct SwarmCourier {
    swarm: Swarm,
    directory: Arc<dyn Directory>,
    http: Http,
    web_dids: WebDids,
    keeper: Arc<MailboxServer>,
    /// Cache of the recipients' nodes found in the DHT.
    found_nodes: Lately<Vec<Did>>,
    /// The boxes of recipients.
    found_boxes: Lately<Vec<Mailbox>>,
    /// Nodes that recently timed out.
    silent: Lately<()>,
}

impl SwarmCourier {
    /// A courier over the swarm, and over HTTP within `egress`.
    pub fn new(
        swarm: Swarm,
        directory: Arc<dyn Directory>,
        egress: Egress,
        keeper: Arc<MailboxServer>,
    ) -> Self {
        Self {
            swarm,
            directory,
            http: Http::new(egress),
            web_dids: WebDids::default(),
            keeper,
            found_nodes: Lately::default(),
            found_boxes: Lately::default(),
            silent: Lately::default(),
        }
    }

    /// Sends a message to a node and returns its reply.
    async fn bring(&self, node: &Did, packed: &str, time: Duration) -> Result<Reply, String> {
        if node == self.keeper.did() {
            return Ok(match self.keeper.handle(packed, node).await {
                Some(handled) => kept(handled),
                None => Reply::UnknownRecipient,
            });
        }
        let peer = node.peer_id().map_err(|error| error.to_string())?;
        let request = Request::Message.encode(packed.as_bytes());
        let reply = self
            .swarm
            .request(&peer, request, time)
            .await
            .map_err(|error| format!("the node {node}: {error}"))?;
        serde_json::from_slice(&reply).map_err(|_| format!("the node {node} gave no receipt"))
    }

    /// Sends a message for `to` to a node. Only a receipt signed by `to` is final.
    async fn over_swarm(&self, node: &Did, to: &Did, packed: &str) -> Result<(), DeliveryError> {
        let start = Instant::now();
        if self.silent.of(node, start).is_some() {
            let why = format!("the node {node} did not answer a moment ago");
            return Err(DeliveryError::Later(why));
        }
        let reply = self.bring(node, packed, DELIVERY_TIME).await;
        if reply.is_err() && start.elapsed() > SOON {
            self.silent.note(node, (), Instant::now());
        }
        match reply.map_err(DeliveryError::Later)? {
            Reply::Settled { receipt } => settled(*receipt, to, packed),
            // The twin may have moved, or this peer announced it falsely. Its real node may come back.
            Reply::UnknownRecipient | Reply::Answered { .. } => Err(DeliveryError::Later(format!(
                "the node {node} does not know the twin"
            ))),
            Reply::Refused { reason } | Reply::Later { reason } => {
                Err(DeliveryError::Later(shown(&reason)))
            }
        }
    }

    /// Sends a request to a keeper and returns the packed answer.
    ///
    /// # Errors
    /// What went wrong.
    pub async fn ask_keeper(
        &self,
        keeper: &Did,
        packed: &str,
        time: Duration,
    ) -> Result<String, String> {
        match self.bring(keeper, packed, time).await? {
            Reply::Answered { packed } => Ok(packed),
            Reply::Refused { reason } | Reply::Later { reason } => Err(shown(&reason)),
            Reply::Settled { .. } | Reply::UnknownRecipient => Err("it keeps no mail".to_owned()),
        }
    }

    /// The mailboxes of `to` under any of these `names`, according to its signed leases; one per keeper.
    async fn boxes(&self, to: &Did, names: &[Did]) -> Vec<Mailbox> {
        if let Some(boxes) = self.found_boxes.of(to, Instant::now()) {
            return boxes;
        }
        let mut found = Vec::new();
        let mut peers = self.swarm.peers().await.unwrap_or_default();
        peers.retain(|peer| peer.admitted);
        peers.truncate(MAX_ASKED);
        let mut asked = Vec::new();
        for name in names {
            found.extend(self.keeper.lease_of(name).await);
            let question = Request::MailPlace.encode(name.as_str().as_bytes());
            for peer in &peers {
                let question = question.clone();
                asked.push(self.swarm.request(&peer.peer_id, question, ASK_TIME));
            }
        }
        for answer in futures::future::join_all(asked).await.into_iter().flatten() {
            found.extend(
                serde_json::from_slice::<Option<Signed<Lease>>>(&answer)
                    .ok()
                    .flatten(),
            );
        }
        let now = now_ms();
        let mut boxes: Vec<Mailbox> = found
            .into_iter()
            .filter(|lease| names.contains(&lease.author) && lease.body.until_ms > now)
            .filter_map(|lease| lease.verify().ok())
            .map(|lease| Mailbox {
                keeper: lease.body().holder.clone(),
                owner: lease.author().clone(),
            })
            .collect();
        boxes.sort();
        boxes.dedup_by(|a, b| a.keeper == b.keeper);
        boxes.truncate(MAX_NODES);
        self.found_boxes.note(to, boxes.clone(), Instant::now());
        boxes
    }

    /// Leaves a message in every box of its recipient, because a keeper may be lost. Returns where it is held, if
    /// anywhere. A box that was not found counts as missed, like one that refused the message.
    async fn leave(&self, to: &Did, names: &[Did], packed: &str) -> Option<Delivered> {
        let boxes = self.boxes(to, names).await;
        let left = boxes.iter().map(|mailbox| self.leave_in(mailbox, packed));
        let left = futures::future::join_all(left).await;
        let missed = left.iter().any(|left| !left);
        let mut holds = boxes.into_iter().zip(left).filter(|(_, left)| *left);
        let (mailbox, _) = holds.next()?;
        Some(Delivered::Held {
            by: mailbox.keeper,
            everywhere: !missed && holds.count() + 1 >= BOXES,
        })
    }

    /// Leaves a message in one box. Returns whether that succeeded.
    async fn leave_in(&self, mailbox: &Mailbox, packed: &str) -> bool {
        let keeper = &mailbox.keeper;
        let now = now_ms() / 1000;
        let headers = Headers {
            id: Uuid::new_v4().to_string(),
            // The keeper need not know who writes.
            from: None,
            to: vec![keeper.into()],
            thid: None,
            pthid: None,
            created_time: Some(now),
            expires_time: Some(now + LETTER_LIFE_S),
        };
        let forward = Forward {
            next: mailbox.owner.clone(),
            packed: packed.to_owned(),
        };
        let sealed = forward
            .message(headers)
            .and_then(|message| pack(&message, Packing::Anoncrypt, None, keeper));
        let sealed = match sealed {
            Ok(sealed) => sealed,
            Err(error) => {
                tracing::warn!(%error, "a letter cannot be sealed");
                return false;
            }
        };
        let left = self.over_swarm(keeper, keeper, &sealed).await;
        if let Err(error) = &left {
            tracing::debug!(%keeper, %error, "a letter was not left");
        }
        left.is_ok()
    }

    /// The nodes that announce one of these `names`.
    fn announcing(&self, names: &[Did]) -> Vec<Did> {
        let mut nodes = self.directory.nodes_of(names);
        nodes.sort();
        nodes.dedup();
        nodes.truncate(MAX_NODES);
        nodes
    }

    /// The nodes that host `to` under any of these `names`. Falls back to the DHT if no node announces it.
    async fn nodes(&self, to: &Did, names: &[Did]) -> Vec<Did> {
        let nodes = self.announcing(names);
        if !nodes.is_empty() {
            return nodes;
        }
        if let Some(nodes) = self.found_nodes.of(to, Instant::now()) {
            return nodes;
        }
        let searches = names
            .iter()
            .map(|name| address_record::node_of(&self.swarm, name));
        let found = futures::future::join_all(searches).await;
        let nodes: Vec<Did> = found.into_iter().flatten().collect();
        self.found_nodes.note(to, nodes.clone(), Instant::now());
        nodes
    }

    /// Brings a message to every one of the `nodes` where its recipient may be.
    async fn hand_over(&self, nodes: &[Did], to: &Did, packed: &str) -> Result<(), DeliveryError> {
        // Try all: a node that only claims to host the twin then cannot keep the message from the real one, and
        // only the real one can read it.
        let tried = nodes.iter().map(|node| self.over_swarm(node, to, packed));
        let outcomes = futures::future::join_all(tried).await;
        let mut failure = None;
        for outcome in outcomes {
            match outcome {
                Ok(()) => return Ok(()),
                Err(error @ DeliveryError::Never(_)) => failure = Some(error),
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        Err(failure.unwrap_or_else(|| {
            DeliveryError::Later("no node that is online announces the recipient".to_owned())
        }))
    }
}

/// The DID `to` and its successor, if its key was rotated. A node announces its twins only by their current keys.
fn names(store: &Store, to: &Did) -> Vec<Did> {
    let mut names = vec![to.clone()];
    match current_did(store, to) {
        Ok(present) if present != *to => names.push(present),
        Ok(_) => {}
        Err(error) => tracing::warn!(%to, %error, "whether its key was changed is not known"),
    }
    names
}

/// Checks that a receipt is the recipient's, and converts it to a delivery result.
pub(crate) fn settled(
    receipt: Signed<Receipt>,
    to: &Did,
    packed: &str,
) -> Result<(), DeliveryError> {
    match Receipt::check(receipt, to, packed) {
        Ok(Fate::Stored) => Ok(()),
        Ok(Fate::Refused { reason }) => Err(DeliveryError::Never(shown(&reason))),
        Err(error) => Err(DeliveryError::Later(format!("no receipt: {error}"))),
    }
}

/// Converts a keeper's response to a reply.
fn kept(handled: Handled) -> Reply {
    match handled {
        Handled::Done(receipt) => Reply::Settled { receipt },
        Handled::Answer(packed) => Reply::Answered { packed },
        Handled::Refused(reason) => Reply::Refused { reason },
        Handled::Later(reason) => Reply::Later { reason },
    }
}

impl SwarmCourier {
    /// Hands a message to a node of its recipient, or else leaves it in a mailbox.
    async fn deliver_in_swarm(&self, to: &Did, packed: &str) -> Result<Delivered, DeliveryError> {
        let names = names(self.keeper.store(), to);
        let nodes = self.nodes(to, &names).await;
        match self.hand_over(&nodes, to, packed).await {
            Ok(()) => Ok(Delivered::Stored),
            Err(error @ DeliveryError::Later(_)) => {
                self.leave(to, &names, packed).await.ok_or(error)
            }
            Err(error) => Err(error),
        }
    }
}

#[dyn_async]
impl Courier for SwarmCourier {
    fn check(&self, url: &str) -> Result<(), String> {
        self.http.check(url)
    }

    async fn deliver(
        &self,
        to: &Did,
        url: Option<&str>,
        packed: &str,
    ) -> Result<Delivered, DeliveryError> {
        let Some(url) = url else {
            return self.deliver_in_swarm(to, packed).await;
        };
        match self.http.deliver(to, url, packed).await {
            Ok(()) => Ok(Delivered::Stored),
            // The address may be an old one.
            Err(error @ DeliveryError::Later(_)) => match self.deliver_in_swarm(to, packed).await {
                Err(DeliveryError::Later(_)) => Err(error),
                settled => settled,
            },
            Err(error) => Err(error),
        }
    }

    async fn post(&self, url: &str, packed: &str) -> Result<(), DeliveryError> {
        self.http.post(url, packed).await.map(drop)
    }

    async fn fetch_party(
        &self,
        did: &AnyDid,
        freshness: Freshness,
    ) -> Result<Party, DeliveryError> {
        self.web_dids.party(&self.http, did, freshness).await
    }

    async fn deliver_quietly(&self, to: &Did, packed: &str) -> Result<Delivered, DeliveryError> {
        let names = names(self.keeper.store(), to);
        let nodes = self.announcing(&names);
        let failure = match self.hand_over(&nodes, to, packed).await {
            Ok(()) => return Ok(Delivered::Stored),
            Err(DeliveryError::Never(why)) => return Err(DeliveryError::Never(why)),
            Err(failure) => failure,
        };
        // This node's own boxes are the only ones it can find without asking peers.
        for owner in names {
            if self.keeper.lease_of(&owner).await.is_none() {
                continue;
            }
            let keeper = self.keeper.did().clone();
            let mailbox = Mailbox { keeper, owner };
            if self.leave_in(&mailbox, packed).await {
                return Ok(Delivered::Held {
                    by: mailbox.keeper,
                    everywhere: true,
                });
            }
        }
        Err(failure)
    }
}

/// Handles a message delivered by another node.
pub async fn answer(mail: &Mail, keeper: &MailboxServer, request: InboundRequest) {
    let refused = |reason: &str| Reply::Refused {
        reason: reason.to_owned(),
    };
    let Ok(by) = Did::from_peer_id(&request.peer_id) else {
        return;
    };
    let reply = match std::str::from_utf8(&request.data) {
        Ok(packed) => match keeper.handle(packed, &by).await {
            Some(handled) => kept(handled),
            None => {
                let taken = mail.take_message(packed, &Carrier::Node(by)).await;
                match (taken.outcome, taken.receipt) {
                    (_, Some(receipt)) => Reply::Settled {
                        receipt: Box::new(receipt),
                    },
                    (Err(ReceiveError::UnknownRecipient(_)), _) => Reply::UnknownRecipient,
                    (Err(error), _) if error.is_passing() => Reply::Later {
                        reason: error.to_string(),
                    },
                    (Err(error), _) => refused(&error.to_string()),
                    (Ok(_), None) => Reply::Later {
                        reason: "no receipt could be given".to_owned(),
                    },
                }
            }
        },
        Err(_) => refused("the message is not text"),
    };
    match serde_json::to_vec(&reply) {
        Ok(bytes) => request.reply.send(bytes),
        Err(error) => tracing::error!(%error, "a receipt cannot be written"),
    }
}

#[cfg(test)]
mod tests;
