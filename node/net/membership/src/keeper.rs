//! The task that owns the gate's state. It makes each decision, stores it, and only then acts on it. Submodules
//! handle pending peers, requests of other gates, and the user's requests.

mod founders;
mod handshake;
mod requests;
mod roster;
mod status;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use pagi_api::{ApiError, membership::Membership, now_ms};
use pagi_bootstrap::{
    Admission, Admittance, Basis, BootstrapAddress, GateInput, GateOutput, GateRecord, Gatekeeper,
    GenesisError, Refusal, RevocationTarget, Roster, Stance,
    wire::{Answer, Ask, Notice},
};
use pagi_messages::{
    Did, Signed, Verified,
    content::{ContentError, from_dag_cbor, to_dag_cbor},
};
use pagi_store::{Store, StoreError};
use pagi_swarm::{GossipMessage, Reply, Swarm};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::sync::{broadcast, mpsc, oneshot, watch};

use crate::{
    EVENTS, Facts, GateEvent, Members, Neighbours, SameUser,
    admission_log::AdmissionLog,
    pending_peers::{LEAVES_MS, LONGEST_BAN_MS, Ledger, PendingPeers},
    strangers::Strangers,
    waiting::Progress,
};

/// Timeout for a request to another gate.
const ANSWER_TIME: Duration = Duration::from_secs(5);
/// Delay before a refused peer is disconnected, so that the refusal can reach it.
const FAREWELL: Duration = Duration::from_millis(400);
/// Timeout for a refused node to acknowledge the refusal. The node may be busy, and the ban that follows can keep
/// it from learning the reason for 15 minutes.
const FAREWELL_TIME: Duration = Duration::from_secs(4);
// A refused peer's `Hello` must stay ignored until the peer is disconnected.
const _: () = assert!(FAREWELL_TIME.as_millis() < LEAVES_MS as u128);
/// Interval between checks of the pending peers.
const GLANCE: Duration = Duration::from_millis(500);
/// Minimum interval between lookups of the same unknown author, in milliseconds.
const WHO_IS_MS: u64 = 3_000;
/// Most unknown authors remembered.
const MAX_UNKNOWN: usize = 1024;
/// Maximum number of passes over a page of notices. Each pass retries those whose author was not yet a member.
const MAX_PASSES: usize = 4;
/// Maximum number of pages of notices fetched from one node in a row.
const MAX_PAGES: usize = 200;

/// The kind of journal entry that holds a [`GateRecord`].
const RECORD: &str = "record";
/// The kind of journal entry that holds a [`Notice`].
const NOTICE: &str = "notice";
/// The kind of journal entry that holds whom this node asked to join, and when.
const ASKED: &str = "asked";
/// The kind of journal entry that holds a node that this founder said yes to.
const GRANTED: &str = "granted";
/// The kind of journal entry that says that the roster was begun.
const BEGUN: &str = "begun";

/// Messages to the keeper task.
pub(super) enum Command {
    Arrived {
        did: Did,
        address: Option<BootstrapAddress>,
    },
    Foreign {
        did: Did,
        network: String,
    },
    /// An answer to this node's request for an invitation.
    Elsewhere(Box<Answer>),
    Left(Did),
    Asked {
        peer_id: String,
        ask: Box<Ask>,
        reply: Reply,
    },
    Answered {
        did: Did,
        answer: Option<Box<Answer>>,
    },
    Notice(Box<GossipMessage>),
    Unknown {
        author: Did,
        forwarder: String,
    },
    Proof(Vec<Signed<Admittance>>),
    Notices(Vec<Notice>),
    Admit {
        node: String,
        reply: oneshot::Sender<Result<Did, ApiError>>,
    },
    Revoke {
        targets: Vec<RevocationTarget>,
        reply: oneshot::Sender<Result<(), ApiError>>,
    },
    View(oneshot::Sender<Membership>),
}

/// Why the gate could not make a decision.
#[derive(Debug, thiserror::Error)]
pub enum GateError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A stored record is corrupt.
    #[error("a stored record cannot be read: {0}")]
    Record(String),
    /// A record has no canonical bytes.
    #[error(transparent)]
    Content(#[from] ContentError),
    /// The swarm's name is invalid.
    #[error(transparent)]
    Genesis(#[from] GenesisError),
}

/// The result of a decision, apart from its side effects.
#[derive(Default)]
struct Outcome {
    admitted: Option<Basis>,
    refused: Option<Refusal>,
    ignored: Option<Refusal>,
}

pub(super) struct Keeper {
    facts: Arc<Facts>,
    /// Decides in a swarm with a genesis.
    gatekeeper: Option<Gatekeeper>,
    /// Decides in a swarm without one.
    roster: Roster,
    /// Whether the journal had a roster at the start.
    begun: bool,
    /// The nodes that this node's user asked to join by their addresses.
    asked: BTreeMap<Did, Progress>,
    /// The peers that run as the same user on this machine.
    same_user: BTreeSet<Did>,
    /// The node of another swarm that this node asks for an invitation.
    invitation_from: Option<Did>,
    /// The nodes that get an invitation when they ask this founder for one.
    granted: BTreeSet<Did>,
    strangers: Strangers,
    pub(super) events: broadcast::Sender<GateEvent>,
    store: Store,
    swarm: Swarm,
    neighbours: Arc<dyn Neighbours>,
    members: watch::Sender<Members>,
    commands: mpsc::Sender<Command>,
    topic: String,
    /// The admittances and revocations that members signed.
    book: AdmissionLog,
    pending: PendingPeers,
    refused: Ledger,
    refused_by: Ledger,
    unknown: BTreeMap<Did, u64>,
}

fn entry<T: Serialize>(kind: &str, value: &T) -> Result<Value, ContentError> {
    Ok(json!({ kind: STANDARD.encode(to_dag_cbor(value)?) }))
}

fn read<T: DeserializeOwned>(kind: &str, entry: &Value) -> Option<Result<T, GateError>> {
    let text = entry.get(kind)?.as_str()?;
    let bytes = STANDARD.decode(text);
    Some(
        bytes
            .map_err(|error| GateError::Record(error.to_string()))
            .and_then(|bytes| Ok(from_dag_cbor(&bytes)?)),
    )
}

/// Gives the user the outcome of a command, and passes on a failure of the gate itself.
fn answer<T>(
    reply: oneshot::Sender<Result<T, ApiError>>,
    outcome: Result<Result<T, ApiError>, GateError>,
) -> Result<(), GateError> {
    let (answer, done) = match outcome {
        Ok(answer) => (answer, Ok(())),
        Err(error) => (Err(ApiError::Internal(error.to_string())), Err(error)),
    };
    let _ = reply.send(answer);
    done
}

impl Keeper {
    /// Creates a keeper from the stored state.
    ///
    /// # Errors
    /// [`GateError`] where a stored record cannot be read.
    pub(super) fn open(
        facts: Arc<Facts>,
        store: Store,
        swarm: Swarm,
        neighbours: Arc<dyn Neighbours>,
        members: watch::Sender<Members>,
        commands: mpsc::Sender<Command>,
        topic: String,
    ) -> Result<Self, GateError> {
        let mut keeper = Self {
            roster: Roster::new(facts.identity.did().clone(), facts.name.clone(), []),
            facts,
            gatekeeper: None,
            begun: false,
            asked: BTreeMap::new(),
            same_user: BTreeSet::new(),
            invitation_from: None,
            granted: BTreeSet::new(),
            strangers: Strangers::default(),
            events: broadcast::Sender::new(EVENTS),
            store,
            swarm,
            neighbours,
            members,
            commands,
            topic,
            book: AdmissionLog::default(),
            pending: PendingPeers::default(),
            refused: Ledger::default(),
            refused_by: Ledger::default(),
            unknown: BTreeMap::new(),
        };
        keeper.reload()?;
        Ok(keeper)
    }

    /// Replaces the in-memory membership state with the stored one.
    fn reload(&mut self) -> Result<(), GateError> {
        let mut records: Vec<GateRecord> = Vec::new();
        let mut statements = Vec::new();
        self.book = AdmissionLog::default();
        for stored in self.store.journal(&self.facts.network)? {
            if let Some(record) = read::<GateRecord>(RECORD, &stored) {
                records.push(record?);
            } else if let Some(notice) = read::<Notice>(NOTICE, &stored).transpose()? {
                if let Notice::Statement(statement) = &notice {
                    statements.push((**statement).clone());
                }
                self.book.write(notice)?;
            } else if let Some(did) = read::<Did>(GRANTED, &stored) {
                self.granted.insert(did?);
            } else if let Some((did, at_ms)) = read::<(Did, u64)>(ASKED, &stored).transpose()?
                && now_ms() < at_ms.saturating_add(roster::ASKS_FOR_MS)
            {
                self.asked.entry(did).or_insert(Progress::Unreached);
            }
            self.begun |= stored.get(BEGUN).is_some();
        }
        let (me, block) = (self.facts.identity.did(), self.facts.block());
        self.roster = Roster::new(me.clone(), self.facts.name.clone(), statements);
        self.gatekeeper = block.map(|block| Gatekeeper::new(block.clone(), records));
        let members = match &self.gatekeeper {
            None => self.roster_members(),
            Some(gatekeeper) => Members {
                everybody: gatekeeper.swarm().genesis().admission == Admission::Open,
                inside: gatekeeper.members().cloned().collect(),
                outside: gatekeeper
                    .revoked()
                    .filter_map(|target| match target {
                        RevocationTarget::Member(did) => Some(did.clone()),
                        _ => None,
                    })
                    .collect(),
            },
        };
        self.members.send_replace(members);
        Ok(())
    }

    pub(super) async fn run(
        mut self,
        mut inbox: mpsc::Receiver<Command>,
        mut gossip: mpsc::Receiver<Command>,
    ) {
        let mut glance = tokio::time::interval(GLANCE);
        glance.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let _registered = self.register();
        let mut done = self.begin().await;
        loop {
            if let Err(error) = done {
                tracing::error!(%error, "who belongs to the swarm could not be stored");
                // Roll back: a decision that was not stored does not count.
                if let Err(error) = self.reload() {
                    tracing::error!(%error, "the gate stops: nobody new is let in");
                    return;
                }
            }
            done = tokio::select! {
                command = inbox.recv() => match command {
                    None => return,
                    Some(command) => self.handle(command).await,
                },
                Some(command) = gossip.recv() => self.handle(command).await,
                _ = glance.tick(), if !self.pending.is_settled() => self.glance().await,
            };
        }
    }

    /// Marks this node as its user's, so that the user's other nodes on this machine let it in.
    fn register(&self) -> Option<SameUser> {
        if self.gatekeeper.is_some() {
            return None;
        }
        let marked = SameUser::register(self.swarm.peer_id(), self.facts.joining.access);
        let failed = |error: &std::io::Error| {
            tracing::warn!(%error, "your other nodes on this machine need `pagi swarm admit` too");
        };
        marked.inspect_err(failed).ok()
    }

    fn report(&self, event: GateEvent) {
        // Fails only if nobody listens.
        let _ = self.events.send(event);
    }

    async fn handle(&mut self, command: Command) -> Result<(), GateError> {
        match command {
            Command::Arrived { did, address } => self.arrived(did, address).await,
            Command::Foreign { did, network } => {
                self.foreign(did, network);
                Ok(())
            }
            Command::Elsewhere(answer) => {
                self.answered_elsewhere(*answer);
                Ok(())
            }
            Command::Left(did) => {
                self.left(&did).await;
                Ok(())
            }
            Command::Asked {
                peer_id,
                ask,
                reply,
            } => match Did::from_peer_id(&peer_id) {
                Ok(did) => self.asked(did, *ask, reply).await,
                Err(_) => Ok(()),
            },
            Command::Answered { did, answer } => self.answered(did, answer).await,
            Command::Notice(message) => self.gossiped(*message).await,
            Command::Unknown { author, forwarder } => {
                self.look_up(author, forwarder);
                Ok(())
            }
            Command::Proof(proof) => self.hear_proof(proof).await,
            Command::Notices(notices) => self.take_all(notices).await,
            Command::Admit { node, reply } => answer(reply, self.admit(&node).await),
            Command::Revoke { targets, reply } => answer(reply, self.revoke(targets).await),
            Command::View(reply) => {
                self.strangers.expire(now_ms());
                let _ = reply.send(self.view());
                Ok(())
            }
        }
    }

    // ---- judging ----

    /// Passes `input` to the gatekeeper, stores the resulting records together with the notice they are based on,
    /// and then carries out the other outputs.
    async fn judge(
        &mut self,
        input: GateInput,
        heard: Option<Notice>,
    ) -> Result<Outcome, GateError> {
        let Some(gatekeeper) = &mut self.gatekeeper else {
            return Ok(Outcome::default());
        };
        let outputs = gatekeeper.handle(input, now_ms());
        let mut entries = Vec::new();
        let mut notices = Vec::new();
        for output in &outputs {
            match output {
                GateOutput::Persist(record) => entries.push(entry(RECORD, record)?),
                GateOutput::Announce(admittance) => {
                    let signed = Verified::sign(&self.facts.identity, (**admittance).clone())?;
                    notices.push((Notice::Admittance(Box::new(signed.into_signed())), true));
                }
                _ => {}
            }
        }
        if let Some(heard) = heard.filter(|_| !entries.is_empty()) {
            notices.push((heard, false));
        }
        notices.retain(|(notice, _)| notice.id().is_ok_and(|id| !self.book.has(&id)));
        for (notice, _) in &notices {
            entries.push(entry(NOTICE, notice)?);
        }
        self.store
            .append_journal(&self.facts.network, entries)
            .await?;
        for (notice, own) in notices {
            if own {
                self.gossip(&notice)?;
            }
            self.book.write(notice)?;
        }
        self.carry_out(outputs).await
    }

    async fn carry_out(&mut self, outputs: Vec<GateOutput>) -> Result<Outcome, GateError> {
        let mut outcome = Outcome::default();
        for output in outputs {
            match output {
                GateOutput::Persist(record) => self.follow(record).await,
                GateOutput::Admitted { peer, basis } => {
                    if let Basis::Invitation(id) = &basis {
                        let detail = json!({"invitation": id.to_string()});
                        self.audit("admitted", "accepted", &peer, detail).await;
                    }
                    self.admitted(&peer).await;
                    outcome.admitted = Some(basis);
                }
                GateOutput::Refused { reason, .. } => outcome.refused = Some(reason),
                GateOutput::Announce(_) => {}
                GateOutput::Expel { peer, reason } => {
                    self.put_out(&peer, &reason.to_string(), LONGEST_BAN_MS)
                        .await;
                }
                GateOutput::Ignored { author, reason } => {
                    tracing::debug!(%author, %reason, "a notice was not taken");
                    outcome.ignored = Some(reason);
                }
            }
        }
        Ok(outcome)
    }

    /// Applies a record to the shared member set.
    async fn follow(&mut self, record: GateRecord) {
        match record {
            GateRecord::Member { peer, .. } => {
                self.members.send_modify(|members| {
                    members.inside.insert(peer.clone());
                });
                // The peer may be connected already, waiting because this node had no proof for it.
                if self.pending.guest(&peer).is_some() {
                    self.admitted(&peer).await;
                }
            }
            GateRecord::Displaced { peer, .. } => {
                let still = self
                    .gatekeeper
                    .as_ref()
                    .is_some_and(|gatekeeper| gatekeeper.is_member(&peer));
                if !still {
                    self.members.send_modify(|members| {
                        members.inside.remove(&peer);
                    });
                }
            }
            GateRecord::Revoked { target } => {
                if let RevocationTarget::Member(peer) = target {
                    self.strangers.remove(&peer);
                    self.members.send_modify(|members| {
                        members.inside.remove(&peer);
                        members.outside.insert(peer);
                    });
                }
            }
        }
    }

    /// Processes another node's notices. Retries those whose author only becomes a member by a later notice.
    async fn take_all(&mut self, mut notices: Vec<Notice>) -> Result<(), GateError> {
        if self.gatekeeper.is_none() {
            let statements = notices.into_iter().filter_map(|notice| match notice {
                Notice::Statement(statement) => Some(*statement),
                _ => None,
            });
            for notice in self.take_statements(statements.collect()).await? {
                // Members ask about unknown nodes, but nothing makes them ask about a missed revocation.
                if matches!(&notice, Notice::Statement(one) if one.body.stance == Stance::Revoked) {
                    self.gossip(&notice)?;
                }
            }
            return Ok(());
        }
        for _ in 0..MAX_PASSES {
            let before = notices.len();
            let mut left = Vec::new();
            for notice in notices {
                if let Some(Refusal::NoStanding(_)) = self.take(notice.clone()).await? {
                    left.push(notice);
                }
            }
            if left.is_empty() || left.len() == before {
                break;
            }
            notices = left;
        }
        Ok(())
    }

    fn digest(&self) -> String {
        STANDARD.encode(self.book.digest())
    }
}
