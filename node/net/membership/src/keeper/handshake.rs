//! The admission handshake: asks, admits and refuses pending peers.

use std::time::Duration;

use pagi_api::{now_ms, now_text};
use pagi_bootstrap::{
    Admission, BootstrapAddress, GateInput, Refusal,
    wire::{self, Answer, Ask},
};
use pagi_messages::{Did, content::from_dag_cbor};
use pagi_store::{AuditRecord, Batch};
use serde_json::{Value, json};

use super::{ANSWER_TIME, Command, FAREWELL, FAREWELL_TIME, GateError, Keeper, requests::pull};
use crate::{GateEvent, pending_peers::Due, waiting::Progress};

impl Keeper {
    pub(super) async fn arrived(
        &mut self,
        did: Did,
        address: Option<BootstrapAddress>,
    ) -> Result<(), GateError> {
        self.pending.arrived(did.clone(), now_ms());
        if let Some(guest) = self.pending.guest(&did) {
            guest.was_member = self.members.borrow().has(&did);
        }
        let Some(gatekeeper) = &self.gatekeeper else {
            self.recognise(&did).await;
            let known = self.members.borrow().has(&did) || self.strangers.is_asking(&did, now_ms());
            if let Some(address) = address.filter(|_| !known && !self.is_asked(&did)) {
                self.strangers.met(&did, address.to_string(), now_ms());
            }
            return self.glance().await;
        };
        let open = gatekeeper.swarm().genesis().admission == Admission::Open;
        if open || gatekeeper.is_member(&did) {
            let present = GateInput::Present {
                peer: did.clone(),
                invitations: Vec::new(),
                claims: Vec::new(),
            };
            let outcome = self.judge(present, None).await?;
            if let Some(reason) = outcome.refused {
                self.send_away(&did, &reason.to_string(), false).await;
                return Ok(());
            }
        }
        self.glance().await
    }

    pub(super) async fn left(&mut self, did: &Did) {
        self.pending.left(did);
        if self.asked.get(did) == Some(&Progress::Pending) {
            self.progressed(did, Progress::Unreached);
        }
        if self.gatekeeper.is_none() && !self.members.borrow().has(did) {
            self.dismiss(did).await;
        }
    }

    /// Frees the connection of a stranger for members, unless one of the two asks to join the other.
    pub(super) async fn dismiss(&self, did: &Did) {
        if !self.is_asked(did)
            && !self.strangers.is_asking(did, now_ms())
            && let Ok(peer) = did.peer_id()
            && let Err(error) = self.swarm.dismiss(&peer).await
        {
            tracing::debug!(%error, "a stranger could not be disconnected");
        }
    }

    /// Lifts the ban that this gate put on a node, if any.
    pub(super) async fn pardon(&mut self, did: &Did) {
        if self.refused.clear(did)
            && let Ok(peer) = did.peer_id()
            && let Err(error) = self.swarm.unblock_peer(&peer).await
        {
            tracing::debug!(%error, "a ban could not be lifted");
        }
    }

    pub(super) async fn glance(&mut self) -> Result<(), GateError> {
        for due in self.pending.due(now_ms()) {
            match due {
                Due::Ask(did) => self.ask(did)?,
                Due::Expired(did)
                    if self.gatekeeper.is_none() || self.strangers.is_asking(&did, now_ms()) =>
                {
                    self.pending.extend(&did, now_ms());
                    self.dismiss(&did).await;
                }
                Due::Expired(did) => {
                    self.send_away(&did, &Refusal::NotInvited.to_string(), false)
                        .await;
                }
            }
        }
        Ok(())
    }

    fn ask(&self, did: Did) -> Result<(), GateError> {
        let ask = match self.facts.block() {
            Some(block) => {
                let (invitation, claim) = self.facts.invitation()?;
                Some(Ask::Hello {
                    swarm: *block.id(),
                    invitations: invitation.into_iter().collect(),
                    proof: self.book.proof(self.facts.identity.did()),
                    claims: claim.into_iter().collect(),
                })
            }
            None => self.introduction(&did)?.map(Box::new).map(Ask::Join),
        };
        let (Some(ask), Ok(peer)) = (ask, did.peer_id()) else {
            return Ok(());
        };
        let request = wire::request(&ask)?;
        let (swarm, commands) = (self.swarm.clone(), self.commands.clone());
        pagi_api::spawn(async move {
            let answer = match swarm.request(&peer, request, ANSWER_TIME).await {
                Ok(bytes) => from_dag_cbor::<Answer>(&bytes).ok().map(Box::new),
                Err(error) => {
                    tracing::debug!(peer, %error, "the other gate does not answer");
                    None
                }
            };
            let _ = commands.send(Command::Answered { did, answer }).await;
        });
        Ok(())
    }

    /// Tells the network layer that it may serve an admitted node.
    pub(super) async fn admitted(&mut self, did: &Did) {
        let Ok(peer) = did.peer_id() else { return };
        if let Err(error) = self.swarm.admit(&peer).await {
            tracing::debug!(%error, "a node could not be let in");
            return;
        }
        self.refused.clear(did);
        if let Some(guest) = self.pending.guest(did)
            && !std::mem::replace(&mut guest.admitted, true)
        {
            tracing::info!(%did, "let in");
            self.acquainted(did);
        }
    }

    /// Once both nodes have admitted each other, notifies `neighbours` and fetches the peer's notices if they
    /// differ.
    pub(super) fn acquainted(&mut self, did: &Did) {
        let digest = self.digest();
        let Some(guest) = self.pending.guest(did) else {
            return;
        };
        if !(guest.admitted && guest.welcomed) {
            return;
        }
        self.neighbours.listens();
        let is_new = !std::mem::replace(&mut guest.was_member, true);
        let differs = guest.digest.take().is_some_and(|theirs| theirs != digest);
        let Ok(peer) = did.peer_id() else { return };
        if is_new {
            self.report(GateEvent::Admitted(peer.clone()));
        }
        if differs {
            let (swarm, commands) = (self.swarm.clone(), self.commands.clone());
            pagi_api::spawn(async move { pull(&swarm, &commands, &peer).await });
        }
    }

    /// Tells a peer that it is refused, disconnects it, and bans it for a while.
    pub(super) async fn send_away(&mut self, did: &Did, reason: &str, told: bool) {
        let news = self.pending.leaving(did, now_ms());
        let ban_ms = self.refused.note(did, reason, now_ms());
        if !news {
            return;
        }
        tracing::warn!(%did, reason, "not let in");
        // Anybody can cause such a record, with a new identity each time.
        let record = record("admitted", "refused", did, json!({"reason": reason}));
        self.log(Batch::new().audit(record).by_outsiders()).await;
        self.part(did, reason, told, Duration::from_millis(ban_ms));
    }

    /// Expels a member, and bans it for `ban_ms` milliseconds.
    pub(super) async fn put_out(&mut self, did: &Did, reason: &str, ban_ms: u64) {
        self.pending.leaving(did, now_ms());
        self.refused.note(did, reason, now_ms());
        tracing::warn!(%did, %reason, "put out of the swarm");
        self.audit("put_out", "done", did, json!({"reason": reason}))
            .await;
        self.part(did, reason, false, Duration::from_millis(ban_ms));
        if let Ok(peer) = did.peer_id() {
            self.neighbours.gone(&peer).await;
        }
    }

    fn part(&self, did: &Did, reason: &str, told: bool, ban: Duration) {
        let Ok(peer) = did.peer_id() else { return };
        let farewell = wire::request(&Ask::Refused {
            reason: reason.to_owned(),
        });
        let reason = format!("refused by the gate: {reason}");
        let swarm = self.swarm.clone();
        pagi_api::spawn(async move {
            let connected = swarm
                .peers()
                .await
                .is_ok_and(|peers| peers.iter().any(|known| known.peer_id == peer));
            match farewell {
                Ok(request) if !told && connected => {
                    let _ = swarm.request(&peer, request, FAREWELL_TIME).await;
                }
                _ => tokio::time::sleep(FAREWELL).await,
            }
            if let Err(error) = swarm.ban_peer(&peer, Some(ban), &reason).await {
                tracing::debug!(%error, "a node could not be kept away");
            }
        });
    }

    pub(super) async fn audit(&self, action: &str, verdict: &str, did: &Did, detail: Value) {
        let record = record(action, verdict, did, detail);
        self.log(Batch::new().audit(record)).await;
    }

    async fn log(&self, batch: Batch) {
        if let Err(error) = self.store.write(batch).await {
            tracing::error!(%error, "an act of the gate could not be audited");
        }
    }
}

fn record(action: &str, verdict: &str, did: &Did, detail: Value) -> AuditRecord {
    AuditRecord::new(now_text(), "gate", action, verdict)
        .about(did.to_string())
        .with_detail(detail)
}
