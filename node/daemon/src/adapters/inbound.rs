//! Routes incoming network traffic to the node's components.

use std::sync::Arc;

use futures::StreamExt;
use pagi_api::now_ms;
use pagi_hive::{Hive, Judgement, inbox, ports::Topic};
use pagi_lending::Lender;
use pagi_mail::{Mail, MailboxClient, MailboxServer};
use pagi_membership::{Copies, Gate, GateEvent};
use pagi_messages::{Did, Request};
use pagi_swarm::{GossipMessage, Inbound, InboundRequest, PeerEvent};
use pagi_work::Work;
use tokio::{
    sync::{Notify, broadcast, mpsc},
    task::JoinHandle,
};

use super::{announcements::Board, blocks, network::Network, votes, work};

/// Maximum number of election messages queued for the hive.
const QUEUED_VOTES: usize = 256;
/// Maximum number of coordination messages queued for the hive. More are dropped; their senders resend them.
const QUEUED_NEWS: usize = 1024;
/// Maximum number of notices queued for the board. More are dropped, and requested from peers later.
const QUEUED_NOTICES: usize = 256;
/// Maximum number of coordination messages validated concurrently, so that their writes share commits.
const JUDGED_AT_ONCE: usize = 64;

/// The components that receive messages from other nodes.
pub struct Rooms {
    pub hive: Hive,
    pub mail: Mail,
    pub board: Arc<Board>,
    pub keeper: Arc<MailboxServer>,
    pub collector: Arc<MailboxClient>,
    pub work: Work,
    pub network: Arc<Network>,
    pub gate: Gate,
    pub lender: Arc<Lender>,
    pub pinning: Arc<pagi_pinning::Pinning>,
    pub copies: Arc<Copies>,
    /// Notified when a peer connects.
    pub came: Arc<Notify>,
}

/// Queued gossip. The queues are separate, so that a flood of coordination messages or notices delays no vote.
struct Queues {
    votes: mpsc::Sender<GossipMessage>,
    news: mpsc::Sender<GossipMessage>,
    notices: mpsc::Sender<GossipMessage>,
}

/// Routes gossip, peer events and private requests to the components until the network stops. The gate drops
/// traffic from non-members.
pub fn deliver(inbound: Inbound, rooms: Arc<Rooms>) -> Vec<JoinHandle<()>> {
    let Inbound {
        gossip,
        requests,
        peers,
        ..
    } = inbound;
    let (votes, voting) = mpsc::channel(QUEUED_VOTES);
    let (news, reading) = mpsc::channel(QUEUED_NEWS);
    let (notices, posting) = mpsc::channel(QUEUED_NOTICES);
    let (ballots, cast) = mpsc::channel(QUEUED_VOTES);
    let queues = Queues {
        votes,
        news,
        notices,
    };
    let (network, hive) = (rooms.network.clone(), rooms.hive.clone());
    vec![
        pagi_api::spawn(rooms.clone().sort(gossip, queues)),
        pagi_api::spawn(rooms.clone().post(posting)),
        pagi_api::spawn(rooms.clone().vote(voting)),
        pagi_api::spawn(votes::count(network, hive, cast)),
        pagi_api::spawn(rooms.clone().read(reading)),
        pagi_api::spawn(rooms.clone().watch(peers, rooms.gate.events())),
        pagi_api::spawn(rooms.serve(requests, ballots)),
    ]
}

impl Rooms {
    /// Puts each gossip message into the queue for its topic.
    async fn sort(self: Arc<Self>, mut gossip: mpsc::Receiver<GossipMessage>, queues: Queues) {
        let topics = &self.network.topics;
        while let Some(message) = gossip.recv().await {
            let Some(message) = self.gate.sieve(message) else {
                continue;
            };
            if message.topic == topics.work {
                self.offered(message);
                continue;
            }
            let queue = if message.topic == topics.election {
                &queues.votes
            } else if message.topic == topics.coordination {
                &queues.news
            } else if message.topic == self.board.topic {
                &queues.notices
            } else {
                message.verdict.ignore();
                continue;
            };
            if let Err(full) = queue.try_send(message) {
                full.into_inner().verdict.ignore();
            }
        }
    }

    async fn post(self: Arc<Self>, mut notices: mpsc::Receiver<GossipMessage>) {
        while let Some(message) = notices.recv().await {
            self.board.gossip(message).await;
        }
    }

    async fn vote(self: Arc<Self>, mut votes: mpsc::Receiver<GossipMessage>) {
        while let Some(message) = votes.recv().await {
            let (publisher, data) = (&message.author_peer, &message.data);
            let judgement = self.hive.gossip(Topic::Election, publisher, data).await;
            self.settle(judgement, message);
        }
    }

    async fn read(self: Arc<Self>, mut news: mpsc::Receiver<GossipMessage>) {
        let rooms = &self;
        futures::stream::poll_fn(|cx| news.poll_recv(cx))
            .map(|message| async move { (rooms.judge(&message).await, message) })
            // Validation starts, and verdicts are reported, in order of arrival.
            .buffered(JUDGED_AT_ONCE)
            .for_each(|(judgement, message)| {
                rooms.settle(judgement, message);
                std::future::ready(())
            })
            .await;
    }

    /// Forwards peer events to the components that need them.
    async fn watch(
        self: Arc<Self>,
        mut peers: mpsc::Receiver<PeerEvent>,
        mut gate: broadcast::Receiver<GateEvent>,
    ) {
        loop {
            let event = tokio::select! {
                event = peers.recv() => event,
                event = gate.recv() => {
                    if let Ok(GateEvent::Admitted(peer_id)) = event {
                        self.admitted(peer_id).await;
                    }
                    continue;
                }
            };
            let Some(event) = event else { return };
            match event {
                PeerEvent::Connected { peer_id, addrs, .. } => {
                    tracing::info!(peer_id, "peer connected");
                    self.gate.arrived(&peer_id, &addrs).await;
                    self.meet(peer_id).await;
                }
                PeerEvent::Foreign { peer_id, swarm } => self.gate.foreign(&peer_id, swarm).await,
                PeerEvent::Subscribed { topic, peer_id } if self.gate.has_peer(&peer_id) => {
                    if topic == self.network.topics.coordination {
                        self.hive.peer_listens();
                    } else if topic == self.network.topics.work {
                        self.heard(&peer_id);
                    }
                }
                PeerEvent::Parted { peer_id } => {
                    tracing::debug!(peer_id, "parted with a peer");
                    self.gate.left(&peer_id).await;
                    self.network.log.peer(&peer_id, false).await;
                }
                PeerEvent::Disconnected { peer_id } => {
                    tracing::info!(peer_id, "peer gone");
                    self.gate.left(&peer_id).await;
                    self.network.log.peer(&peer_id, false).await;
                    self.hive.peer_gone(&peer_id).await;
                }
                _ => {}
            }
        }
    }

    /// Begins the exchange with a peer that was let in after it had connected, unless it has gone since.
    async fn admitted(&self, peer_id: String) {
        if self.board.let_in().await.contains(&peer_id) {
            self.heard(&peer_id);
            self.meet(peer_id).await;
        }
    }

    /// Wakes the components that exchange something with a new peer. Each leaves out a peer that is not let in.
    async fn meet(&self, peer_id: String) {
        self.came.notify_one();
        self.copies.peer_came.notify_one();
        self.collector.wake.notify_one();
        self.network.log.peer(&peer_id, true).await;
        let board = self.board.clone();
        pagi_api::spawn(async move { board.ask(&peer_id).await });
    }

    /// Answers private requests. A request that gets no answer is closed.
    async fn serve(
        self: Arc<Self>,
        mut requests: mpsc::Receiver<InboundRequest>,
        ballots: mpsc::Sender<InboundRequest>,
    ) {
        let places = Arc::new(pagi_swarm::Places::default());
        while let Some(mut request) = requests.recv().await {
            let peer = request.peer_id.clone();
            match Request::take(&mut request.data) {
                None => tracing::debug!(peer, "a private request is not understood"),
                Some(Request::Admission) => self.gate.answer(request).await,
                Some(_) if !self.gate.has_peer(&peer) => {
                    tracing::debug!(peer, "a request of a node that is not let in");
                }
                // Votes have their own queue, so that they do not wait behind block requests.
                Some(Request::Vote) => votes::queue(&ballots, request),
                Some(kind) => {
                    let (rooms, places) = (self.clone(), places.clone());
                    pagi_api::spawn(async move {
                        let _place = places.take(&peer).await;
                        rooms.answer(kind, request).await;
                    });
                }
            }
        }
    }

    async fn answer(&self, kind: Request, request: InboundRequest) {
        let answer = match kind {
            Request::Admission | Request::Vote => return,
            Request::Block => return blocks::answer(&self.network.swarm, request).await,
            Request::Message => return pagi_mail::answer(&self.mail, &self.keeper, request).await,
            Request::Task => return work::answer(&self.work, request).await,
            Request::Instance => match self.copies.reply(&request.peer_id, &request.data) {
                Some(answer) => answer,
                None => return,
            },
            Request::Keep => match self.pinning.reply(&request.peer_id, &request.data).await {
                Some(answer) => answer,
                None => return,
            },
            Request::Model => {
                let Ok(node) = Did::from_peer_id(&request.peer_id) else {
                    return;
                };
                match self.lender.reply(&node, &request.data).await {
                    Some(answer) => answer,
                    None => return,
                }
            }
            Request::MailOffer => self.keeper.offer(),
            Request::MailPlace => self.keeper.place_of(&request.data).await,
            Request::Notices => self.board.told(),
            Request::Roll => self.hive.roll(),
            Request::StatusLists => self.board.lists_told(&request.data).await,
            Request::Sync => {
                let log = &self.network.log;
                match log.answer(request.peer_id, request.data).await {
                    Some(answer) => answer,
                    None => return,
                }
            }
        };
        request.reply.send(answer);
    }

    /// Lets the hive validate a coordination message, unless it is already in the log.
    async fn judge(&self, message: &GossipMessage) -> Judgement {
        let (publisher, data) = (&message.author_peer, &message.data);
        let Ok(claim) = self.network.log.came(data).await else {
            return inbox::known(publisher, data, now_ms());
        };
        let judgement = self.hive.gossip(Topic::Coordination, publisher, data).await;
        if let Some(claim) = claim {
            let accepted = judgement == Judgement::Accept;
            claim.settle(accepted.then(|| data.clone())).await;
        }
        judgement
    }

    /// Passes a task offer to the work component.
    fn offered(&self, message: GossipMessage) {
        match self.work.gossiped(&message.author_peer, &message.data) {
            Ok(()) => message.verdict.accept(),
            Err(rejection) if rejection.is_fault() => {
                tracing::warn!(author = message.author_peer, %rejection, "an offer of work rejected");
                message.verdict.reject();
            }
            Err(rejection) => {
                tracing::debug!(author = message.author_peer, %rejection, "an offer of work ignored");
                message.verdict.ignore();
            }
        }
    }

    /// Records that a node was seen: messages pending for it are resent, and its reputation (in thousandths)
    /// breaks ties between workers.
    fn heard(&self, peer_id: &str) {
        if let Ok(did) = Did::from_peer_id(peer_id) {
            let standing = (self.board.credentials.reputation(&did) * 1000.0).round();
            self.work.heard(did, standing as u32);
        }
    }

    /// Reports the hive's verdict on a message to the network.
    fn settle(&self, judgement: Judgement, message: GossipMessage) {
        match judgement {
            Judgement::Accept => {
                self.heard(&message.author_peer);
                message.verdict.accept();
            }
            Judgement::Reject(reason) => {
                tracing::warn!(author = message.author_peer, reason, "gossip rejected");
                message.verdict.reject();
            }
            Judgement::Blame(reason) => {
                tracing::warn!(author = message.author_peer, reason, "gossip rejected");
                // The author is already reported. Rejecting the message would penalise every peer that forwards
                // it, and they may have been unable to detect the problem.
                message.verdict.ignore();
            }
            Judgement::Ignore(reason) => {
                tracing::debug!(author = message.author_peer, reason, "gossip ignored");
                message.verdict.ignore();
            }
        }
    }
}
