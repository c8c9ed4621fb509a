//! The task that owns the gate's state. It makes each decision, stores it, and only then acts on it. Submodules
//! handle pending peers, requests of other gates, and the user's requests.

mod handshake;
mod requests;
mod status;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use pagi_api::{ApiError, membership::Membership, now_ms};
use pagi_bootstrap::{
    Admission, Admittance, Basis, GateInput, GateOutput, GateRecord, Gatekeeper, Refusal,
    RevocationTarget,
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
use tokio::sync::{mpsc, oneshot, watch};

use crate::{
    Facts, Members, Neighbours,
    admission_log::AdmissionLog,
    pending_peers::{LEAVES_MS, Ledger, PendingPeers},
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

/// Messages to the keeper task.
pub(super) enum Command {
    Arrived(Did),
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
    gatekeeper: Option<Gatekeeper>,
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
            facts,
            gatekeeper: None,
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
        self.book = AdmissionLog::default();
        if let Some(block) = self.facts.block().cloned() {
            for stored in self.store.journal(&self.facts.network)? {
                if let Some(record) = read::<GateRecord>("record", &stored) {
                    records.push(record?);
                } else if let Some(notice) = read::<Notice>("notice", &stored) {
                    self.book.write(notice?)?;
                }
            }
            self.gatekeeper = Some(Gatekeeper::new(block, records));
        }
        let members = match &self.gatekeeper {
            None => Members {
                everybody: true,
                ..Members::default()
            },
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
        loop {
            let done = tokio::select! {
                command = inbox.recv() => match command {
                    None => return,
                    Some(command) => self.handle(command).await,
                },
                Some(command) = gossip.recv() => self.handle(command).await,
                _ = glance.tick(), if !self.pending.is_settled() => self.glance().await,
            };
            if let Err(error) = done {
                tracing::error!(%error, "who belongs to the swarm could not be stored");
                // Roll back: a decision that was not stored does not count.
                if let Err(error) = self.reload() {
                    tracing::error!(%error, "the gate stops: nobody new is let in");
                    return;
                }
            }
        }
    }

    async fn handle(&mut self, command: Command) -> Result<(), GateError> {
        match command {
            Command::Arrived(did) => self.arrived(did).await,
            Command::Left(did) => {
                self.pending.left(&did);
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
            Command::Revoke { targets, reply } => self.revoke(targets, reply).await,
            Command::View(reply) => {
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
                GateOutput::Persist(record) => entries.push(entry("record", record)?),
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
            entries.push(entry("notice", notice)?);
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
                GateOutput::Expel { peer, reason } => self.put_out(&peer, &reason).await,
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
