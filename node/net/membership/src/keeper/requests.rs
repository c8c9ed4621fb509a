//! Handles requests, answers and gossip from other gates.

use cid::Cid;
use pagi_api::now_ms;
use pagi_bootstrap::{
    Admittance, GateInput, Refusal,
    wire::{self, Answer, Ask, MAX_PROOF, Notice, PAGE},
};
use pagi_messages::{
    Did, Signed,
    content::{ContentError, from_dag_cbor, to_dag_cbor},
};
use pagi_swarm::{GossipMessage, Reply, Swarm};
use tokio::sync::mpsc;

use super::{ANSWER_TIME, Command, GateError, Keeper, MAX_PAGES, MAX_UNKNOWN, WHO_IS_MS};
use crate::waiting::Progress;

/// Maximum number of rejected admittances tolerated in one proof. Members can disagree on which admittance for a
/// use of an invitation came first.
const MAX_IDLE: usize = 3;

impl Keeper {
    pub(super) async fn asked(
        &mut self,
        did: Did,
        ask: Ask,
        reply: Reply,
    ) -> Result<(), GateError> {
        let answer = match ask {
            // A stranger has no say in whether this node is in.
            Ask::Refused { .. }
                if self.gatekeeper.is_none()
                    && !self.roster.members().contains(&did)
                    && !self.is_asked(&did) =>
            {
                Answer::NoGate
            }
            Ask::Refused { reason } => {
                let reason = wire::cut(&reason);
                tracing::warn!(%did, reason, "this node was not let in");
                self.refused_by.note(&did, &reason, now_ms());
                Answer::NoGate
            }
            Ask::Hello { .. } if self.gatekeeper.is_none() => Answer::NoGate,
            // The peer was just refused and has to reconnect.
            Ask::Hello { .. } | Ask::Join(_) if self.pending.is_leaving(&did, now_ms()) => {
                return Ok(());
            }
            Ask::Invitation { name } => self.asked_for_invitation(&did, &name).await,
            Ask::Join(_) if self.gatekeeper.is_some() => Answer::refused(&Refusal::NotInvited),
            Ask::Join(join) => {
                self.pending.arrived(did.clone(), now_ms());
                self.introduced(&did, *join).await?
            }
            Ask::Hello {
                swarm,
                invitations,
                proof,
                claims,
            } => {
                self.pending.arrived(did.clone(), now_ms());
                let present = GateInput::Present {
                    peer: did.clone(),
                    invitations,
                    claims,
                };
                self.hello(&did, swarm, present, proof).await?
            }
            // Everything else is for members alone.
            _ if !self.members.borrow().has(&did) => return Ok(()),
            Ask::Notices { after } => {
                let skip = usize::try_from(after).unwrap_or(usize::MAX);
                Answer::Notices {
                    notices: self
                        .book
                        .notices()
                        .iter()
                        .skip(skip)
                        .take(PAGE)
                        .cloned()
                        .collect(),
                    total: self.book.notices().len() as u64,
                }
            }
            Ask::WhoIs { did: node } if self.gatekeeper.is_none() => {
                let proof = self.roster.proof(&did, &node).into_iter().map(Box::new);
                let notices: Vec<Notice> = proof.map(Notice::Statement).collect();
                let total = notices.len() as u64;
                Answer::Notices { notices, total }
            }
            Ask::WhoIs { did } => Answer::Proof {
                proof: self.book.proof(&did),
            },
        };
        let refused = match &answer {
            Answer::Refused { reason, .. } => Some(reason.clone()),
            _ => None,
        };
        reply.send(to_dag_cbor(&answer)?);
        if let Some(reason) = refused {
            self.send_away(&did, &reason, true).await;
        }
        Ok(())
    }

    async fn hello(
        &mut self,
        did: &Did,
        swarm: Cid,
        present: GateInput,
        proof: Vec<Signed<Admittance>>,
    ) -> Result<Answer, GateError> {
        if self.facts.block().is_none_or(|block| *block.id() != swarm) {
            return Ok(Answer::refused(&Refusal::WrongSwarm(swarm)));
        }
        let known = self.members.borrow().has(did);
        if !known {
            self.hear_proof(proof).await?;
        }
        Ok(match self.judge(present, None).await?.refused {
            Some(reason) => Answer::refused(&reason),
            None => Answer::Welcome {
                proof: self.book.proof(did),
                digest: self.digest(),
            },
        })
    }

    pub(super) async fn answered(
        &mut self,
        did: Did,
        answer: Option<Box<Answer>>,
    ) -> Result<(), GateError> {
        let Some(answer) = answer else {
            return Ok(()); // asked again as long as it is there
        };
        if *answer != Answer::Pending {
            self.pending.answered(&did);
        }
        match *answer {
            Answer::Pending => {
                self.refused_by.clear(&did);
                self.progressed(&did, Progress::Pending);
            }
            Answer::Welcome { proof, digest } => {
                self.refused_by.clear(&did);
                self.welcomed_by(&did).await?;
                self.hear_proof(proof).await?;
                if let Some(guest) = self.pending.guest(&did) {
                    (guest.welcomed, guest.digest) = (true, Some(digest));
                }
                self.acquainted(&did);
            }
            Answer::Refused { reason, remedy } => {
                let reason = wire::cut(&reason);
                tracing::warn!(%did, reason, "this node was not let in");
                self.refused_by.note_with(&did, &reason, remedy, now_ms());
            }
            // A member may not know of this node yet. It presents itself once it does.
            Answer::NoGate if self.members.borrow().inside.contains(&did) => {}
            Answer::NoGate if self.gatekeeper.is_none() => self.dismiss(&did).await,
            Answer::NoGate if !self.members.borrow().has(&did) => {
                self.send_away(&did, &Refusal::NotInvited.to_string(), false)
                    .await;
            }
            _ => {}
        }
        Ok(())
    }

    /// Processes a chain of admittances from a founder to a node, each based on the previous one. Non-members
    /// send such chains too, so the rest is skipped after a few rejected ones.
    pub(super) async fn hear_proof(
        &mut self,
        proof: Vec<Signed<Admittance>>,
    ) -> Result<(), GateError> {
        let mut idle = 0;
        for admittance in proof.into_iter().take(MAX_PROOF) {
            match self.take(Notice::Admittance(Box::new(admittance))).await? {
                None | Some(Refusal::Known) => {}
                Some(_) if idle >= MAX_IDLE => break,
                Some(_) => idle += 1,
            }
        }
        Ok(())
    }

    /// Processes a notice. Returns the reason if it is rejected.
    pub(super) async fn take(&mut self, notice: Notice) -> Result<Option<Refusal>, GateError> {
        if self.book.has(&notice.id()?) {
            return Ok(None);
        }
        let input = match notice.clone() {
            Notice::Statement(signed) if self.gatekeeper.is_some() => {
                return Ok(Some(Refusal::NoStanding(signed.author)));
            }
            Notice::Statement(signed) => {
                let author = signed.author.clone();
                if let Err(refusal) = self.roster.check(&signed) {
                    return Ok(Some(refusal));
                }
                let forged = self.take_statements(vec![*signed]).await?.is_empty();
                return Ok(forged.then_some(Refusal::Signature(author)));
            }
            _ if self.gatekeeper.is_none() => return Ok(Some(Refusal::Form)),
            Notice::Admittance(signed) => {
                let author = signed.author.clone();
                match signed.verify() {
                    Ok(verified) => GateInput::Heard(Box::new(verified)),
                    Err(_) => return Ok(Some(Refusal::Signature(author))),
                }
            }
            Notice::Revocation(signed) => {
                let author = signed.author.clone();
                match signed.verify() {
                    Ok(verified) => GateInput::Revoke(verified),
                    Err(_) => return Ok(Some(Refusal::Signature(author))),
                }
            }
        };
        Ok(self.judge(input, Some(notice)).await?.ignored)
    }

    pub(super) async fn gossiped(&mut self, message: GossipMessage) -> Result<(), GateError> {
        let publisher = Did::from_peer_id(&message.author_peer);
        let inside = publisher.is_ok_and(|did| self.members.borrow().has(&did));
        if !inside {
            message.verdict.ignore();
            return Ok(());
        }
        let Ok(notice) = from_dag_cbor::<Notice>(&message.data) else {
            message.verdict.reject();
            return Ok(());
        };
        match self.take(notice).await? {
            None => message.verdict.accept(),
            // No honest node writes these. But a node that already knew of the admission forwards them.
            Some(Refusal::Signature(_) | Refusal::NotHeld)
                if message.forwarder == message.author_peer =>
            {
                message.verdict.reject();
            }
            Some(_) => message.verdict.ignore(),
        }
        Ok(())
    }

    pub(super) fn gossip(&self, notice: &Notice) -> Result<(), ContentError> {
        let data = to_dag_cbor(notice)?;
        let (swarm, topic) = (self.swarm.clone(), self.topic.clone());
        pagi_api::spawn(async move {
            if let Err(error) = swarm.publish(&topic, data).await {
                tracing::debug!(%error, "a notice was not sent");
            }
        });
        Ok(())
    }

    /// Asks the node that forwarded an unknown author's gossip who that is.
    pub(super) fn look_up(&mut self, author: Did, forwarder: String) {
        let now = now_ms();
        self.unknown
            .retain(|_, asked| asked.saturating_add(WHO_IS_MS) > now);
        let forwarder_is_in =
            Did::from_peer_id(&forwarder).is_ok_and(|did| self.members.borrow().has(&did));
        if !forwarder_is_in
            || self.unknown.contains_key(&author)
            || self.unknown.len() >= MAX_UNKNOWN
        {
            return;
        }
        self.unknown.insert(author.clone(), now);
        let Ok(request) = wire::request(&Ask::WhoIs { did: author }) else {
            return;
        };
        let (swarm, commands) = (self.swarm.clone(), self.commands.clone());
        pagi_api::spawn(async move {
            let Ok(bytes) = swarm.request(&forwarder, request, ANSWER_TIME).await else {
                return;
            };
            let command = match from_dag_cbor(&bytes) {
                Ok(Answer::Proof { proof }) => Command::Proof(proof),
                Ok(Answer::Notices { notices, .. }) => Command::Notices(notices),
                _ => return,
            };
            let _ = commands.send(command).await;
        });
    }
}

/// Fetches another node's notices, page by page.
pub(super) async fn pull(swarm: &Swarm, commands: &mpsc::Sender<Command>, peer: &str) {
    let mut after = 0;
    for _ in 0..MAX_PAGES {
        let Ok(request) = wire::request(&Ask::Notices { after }) else {
            return;
        };
        let Ok(bytes) = swarm.request(peer, request, ANSWER_TIME).await else {
            return;
        };
        let Ok(Answer::Notices { notices, total }) = from_dag_cbor(&bytes) else {
            return;
        };
        let taken = notices.len() as u64;
        if taken == 0 || commands.send(Command::Notices(notices)).await.is_err() {
            return;
        }
        after += taken;
        if after >= total {
            return;
        }
    }
}
