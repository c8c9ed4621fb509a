//! The gate of a swarm without a genesis: keeps the roster, asks to join, and answers those who ask.

use cid::Cid;
use pagi_api::now_ms;
use pagi_bootstrap::{
    JoinCode, Refusal, RevocationTarget, Stance, Statement,
    wire::{Answer, Join, MAX_PROOF, Notice},
};
use pagi_messages::{Did, Signed, Verified};
use serde_json::json;

use super::{ASKED, BEGUN, GateError, Keeper, MAX_PASSES, NOTICE, entry};
use crate::{
    Access, GateEvent, Members, SameUser,
    decision::{Decision, Newcomer, belong_together, decide},
    waiting::Progress,
};

/// How long a node goes on asking to join without being given the address again, in milliseconds.
pub(super) const ASKS_FOR_MS: u64 = 7 * 24 * 3_600_000;
/// Duration of the ban that cuts off a former member, in milliseconds. If it comes back, the roster decides.
const CUT_OFF_MS: u64 = 1_000;
/// The reason given to a node that was put out.
pub(super) const PUT_OUT: &str = "a member revoked its membership";
/// The reason given to a node that is out because another one is.
const LOST_ITS_HOST: &str = "the node that had let it in is no longer a member";

impl Keeper {
    /// Stores whom this node asks to join, and lets the network serve the members.
    pub(super) async fn begin(&mut self) -> Result<(), GateError> {
        if self.gatekeeper.is_some() {
            return Ok(());
        }
        let mut hosts = self.facts.joining.hosts.clone();
        let mut entries = Vec::new();
        if !self.begun {
            // A data directory from before there were rosters keeps the peers that it had.
            let peers = self.store.peers()?;
            let peers = peers.iter().filter_map(|peer| peer.rsplit('/').next());
            for did in peers.filter_map(|peer| Did::from_peer_id(peer).ok()) {
                if !self.roster.members().contains(&did) {
                    tracing::warn!(%did, "an earlier peer stays a member; `pagi swarm revoke` puts it out");
                    self.state_about(&did, Stance::Admitted, None).await?;
                    hosts.push(did);
                }
            }
            entries.push(entry(BEGUN, &true)?);
        }
        hosts.retain(|did| did != self.facts.identity.did() && !self.asked.contains_key(did));
        for did in hosts {
            if !self.begun || !self.roster.members().contains(&did) {
                entries.push(entry(ASKED, &(&did, now_ms()))?);
            }
            self.asked.insert(did, Progress::Unreached);
        }
        self.store
            .append_journal(&self.facts.network, entries)
            .await?;
        for did in self.roster.members().clone() {
            self.admitted(&did).await;
        }
        Ok(())
    }

    /// Whether this node's user wants to join `did`, by its address or its invitation, and it is not in the roster
    /// yet. Never so in a swarm with a genesis.
    pub(super) fn is_asked(&self, did: &Did) -> bool {
        let roster = &self.roster;
        self.gatekeeper.is_none()
            && (self.asked.contains_key(did) || self.facts.inviter() == Some(did))
            && !roster.members().contains(did)
            && !roster.revoked().contains(did)
    }

    /// Lets in a peer that has just connected, if that needs no word from it.
    pub(super) async fn recognise(&mut self, did: &Did) {
        if self.roster.revoked().contains(did) {
            return self.send_away(did, PUT_OUT, false).await;
        }
        if belong_together(self.facts.joining.access, same_user(did)) {
            self.same_user.insert(did.clone());
            self.apply_roster().await;
        }
        if self.members.borrow().has(did) {
            self.admitted(did).await;
        }
    }

    /// What this node tells `did` about itself; `None` for a stranger, which learns nothing.
    pub(super) fn introduction(&self, did: &Did) -> Result<Option<Join>, GateError> {
        if !self.members.borrow().has(did) && !self.is_asked(did) {
            return Ok(None);
        }
        let joining = &self.facts.joining;
        let mut join = Join {
            name: self.asked.get(did).map(|_| joining.name.clone()),
            open: joining.access == Access::Open,
            proof: self.roster.proof(did, self.facts.identity.did()),
            ..Join::default()
        };
        if self.facts.inviter() == Some(did) {
            (join.invitation, join.claim) = self.facts.invitation()?;
        }
        Ok(Some(join))
    }

    /// Answers a peer that presents itself.
    pub(super) async fn introduced(&mut self, did: &Did, join: Join) -> Result<Answer, GateError> {
        let proof = join.proof.into_iter().take(MAX_PROOF).collect();
        self.take_statements(proof).await?;
        if self.roster.revoked().contains(did) {
            return Ok(Answer::Refused {
                reason: PUT_OUT.to_owned(),
                remedy: Default::default(),
            });
        }
        // The peer is ready to answer now, if it was not when this node last asked.
        self.pending.ask_again(did);
        if !self.roster.members().contains(did) {
            let (own, claim) = (&self.facts.own, join.claim.as_ref());
            let newcomer = Newcomer {
                asks: join.name.is_some(),
                is_asked: self.is_asked(did),
                open: join.open,
                same_user: same_user(did),
                invitation: join.invitation.map(|invitation| {
                    (self.roster).check_invitation(own, &invitation, claim, did, now_ms())
                }),
            };
            match decide(self.facts.joining.access, newcomer) {
                Decision::Admit(invitation) if self.roster.has_room() => {
                    self.let_in(did, invitation).await?;
                }
                // Only an open node lets in so many, and it serves those that it has no room to list too.
                Decision::Admit(_) if self.members.borrow().has(did) => {}
                Decision::Admit(_) => return Ok(Answer::refused(&Refusal::Full)),
                Decision::AskUser => {
                    return Ok(self.list_request(did, &join.name.unwrap_or_default()));
                }
                Decision::AwaitAnswer => return Ok(Answer::Pending),
                Decision::Refuse(refusal) => return Ok(Answer::refused(&refusal)),
                Decision::Ignore => return Ok(Answer::NoGate),
            }
        }
        self.admitted(did).await;
        Ok(Answer::Welcome {
            proof: Vec::new(),
            digest: self.digest(),
        })
    }

    /// Shows the user that `did` asks to join.
    pub(super) fn list_request(&mut self, did: &Did, name: &str) -> Answer {
        let code = JoinCode::new(self.facts.identity.did(), did);
        if let Some(request) = self.strangers.asks(did, name, code, now_ms()) {
            self.report(GateEvent::JoinRequested(request));
        }
        Answer::Pending
    }

    /// Makes `did` a member.
    pub(super) async fn let_in(
        &mut self,
        did: &Did,
        invitation: Option<Cid>,
    ) -> Result<(), GateError> {
        self.state_about(did, Stance::Admitted, invitation).await?;
        let detail = json!({"invitation": invitation.map(|id| id.to_string())});
        self.audit("admitted", "accepted", did, detail).await;
        Ok(())
    }

    /// Notes that `did` has let this node in. Only a node that the user chose becomes a member by that.
    pub(super) async fn welcomed_by(&mut self, did: &Did) -> Result<(), GateError> {
        if self.is_asked(did) {
            self.state_about(did, Stance::Joined, None).await?;
            self.audit("joined", "done", did, json!({})).await;
        }
        self.progressed(did, Progress::Welcomed);
        Ok(())
    }

    /// Notes how far this node's request to join `did` is.
    pub(super) fn progressed(&mut self, did: &Did, progress: Progress) {
        let Some(known) = self.asked.get_mut(did) else {
            return;
        };
        match (std::mem::replace(known, progress), progress) {
            (Progress::Pending, Progress::Pending) => {}
            (Progress::Pending, Progress::Welcomed) => {
                tracing::warn!(host = %did, "this node was let in")
            }
            (_, Progress::Pending) => {
                let code = JoinCode::new(did, self.facts.identity.did());
                tracing::warn!(
                    "this node asks to join, with the code {code}: on the other machine, type `pagi swarm admit {code}`"
                );
            }
            _ => {}
        }
    }

    async fn state_about(
        &mut self,
        did: &Did,
        stance: Stance,
        invitation: Option<Cid>,
    ) -> Result<(), GateError> {
        self.state(RevocationTarget::Member(did.clone()), stance, invitation)
            .await
    }

    /// Signs a statement, stores it, and tells the swarm.
    pub(super) async fn state(
        &mut self,
        subject: RevocationTarget,
        stance: Stance,
        invitation: Option<Cid>,
    ) -> Result<(), GateError> {
        let draft = self.roster.draft(subject, stance, invitation, now_ms());
        let signed = Verified::sign(&self.facts.identity, draft)?.into_signed();
        for notice in self.take_statements(vec![signed]).await? {
            self.gossip(&notice)?;
        }
        Ok(())
    }

    /// Stores the statements that count in one write, then acts on them, and returns them. Retries those whose
    /// author only becomes a member by a later one, and stops at a forged one.
    pub(super) async fn take_statements(
        &mut self,
        mut statements: Vec<Signed<Statement>>,
    ) -> Result<Vec<Notice>, GateError> {
        let mut accepted = Vec::new();
        'passes: for _ in 0..MAX_PASSES {
            for statement in std::mem::take(&mut statements) {
                if self.roster.check(&statement).is_err() {
                    statements.push(statement);
                    continue;
                }
                let Ok(verified) = statement.verify() else {
                    break 'passes;
                };
                if self.roster.accept(&verified).is_ok() {
                    accepted.push(Notice::Statement(Box::new(verified.into_signed())));
                }
            }
        }
        if accepted.is_empty() {
            return Ok(accepted);
        }
        let entries = accepted.iter().map(|notice| entry(NOTICE, notice));
        let entries = entries.collect::<Result<_, _>>()?;
        self.store
            .append_journal(&self.facts.network, entries)
            .await?;
        for notice in &accepted {
            self.book.write(notice.clone())?;
        }
        self.apply_roster().await;
        Ok(accepted)
    }

    /// The members by the roster, with this user's nodes that are not listed in it yet.
    pub(super) fn roster_members(&self) -> Members {
        Members {
            everybody: self.facts.joining.access == Access::Open,
            inside: self.roster.members() | &self.same_user,
            outside: self.roster.revoked().clone(),
        }
    }

    /// Lets in the nodes that became members, and cuts off those that no longer are.
    async fn apply_roster(&mut self) {
        let now = self.roster_members();
        let before = self.members.send_replace(now.clone());
        for did in now.inside.union(&now.outside) {
            self.strangers.remove(did);
            if now.has(did) && !before.has(did) {
                self.pardon(did).await;
                self.admitted(did).await;
            }
        }
        for did in before.inside.union(&now.outside) {
            if before.has(did) && !now.has(did) {
                let revoked = now.outside.contains(did);
                let reason = if revoked { PUT_OUT } else { LOST_ITS_HOST };
                self.put_out(did, reason, CUT_OFF_MS).await;
            }
        }
    }
}

fn same_user(did: &Did) -> Option<Access> {
    SameUser::find(&did.peer_id().ok()?)
}
