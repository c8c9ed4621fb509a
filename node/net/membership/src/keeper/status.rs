//! The user's operations on the gate: status, admission and revocation.

use std::collections::BTreeSet;

use pagi_api::{
    ApiError,
    membership::{Membership, RefusedNode, Waiting},
    now_ms,
};
use pagi_bootstrap::{
    Admission, GateInput, JoinCode, MAX_PRESENTED, Refusal, Revocation, RevocationTarget, Stance,
    wire::Notice,
};
use pagi_messages::{
    Did, Verified,
    event::{from_unix_ms, rfc3339},
};

use super::{GateError, Keeper};
use crate::{
    Access,
    pending_peers::Ledger,
    strangers::NoMatch,
    waiting::{self, Progress, Situation},
};

fn advised(error: ApiError, next: impl Into<String>) -> ApiError {
    ApiError::Advised {
        error: Box::new(error),
        next: next.into(),
    }
}

impl Keeper {
    /// The node that `text`, a code or a DID, names.
    fn named(&self, text: &str) -> Result<Did, ApiError> {
        let is_node = |did: &Did| did.peer_id().is_ok();
        let did = text.parse().or_else(|_| Did::from_peer_id(text));
        if let Some(did) = did.ok().filter(is_node) {
            return Ok(did);
        }
        let Some(code) = JoinCode::parse(text) else {
            let cause = format!(
                "`{:.80}` is neither a code nor a node's DID",
                text.escape_debug().to_string()
            );
            return Err(advised(
                ApiError::invalid(cause),
                "`pagi status` shows who wants to join",
            ));
        };
        self.strangers
            .find(&code)
            .cloned()
            .map_err(|why| match why {
                NoMatch::Unknown => advised(
                    ApiError::Conflict(format!("no node asks to join with the code {code}")),
                    "`pagi status` shows who wants to join; the other machine must be running",
                ),
                NoMatch::Ambiguous => advised(
                    ApiError::Conflict(format!("several nodes ask to join with the code {code}")),
                    "give the DID instead, which `pagi status` shows on the other machine",
                ),
            })
    }

    pub(super) async fn admit(&mut self, node: &str) -> Result<Result<Did, ApiError>, GateError> {
        let did = match self.named(node.trim()) {
            Ok(did) => did,
            refused => return Ok(refused),
        };
        if let Some(gatekeeper) = &self.gatekeeper {
            if !gatekeeper
                .swarm()
                .genesis()
                .is_founder(self.facts.identity.did())
            {
                let cause = format!("only founders let nodes into `{}`", self.facts.name);
                return Ok(Err(ApiError::FoundersOnly(cause)));
            }
            if self.members.borrow().outside.contains(&did) {
                let error = ApiError::Conflict(format!("{did} was put out for good"));
                return Ok(Err(advised(
                    error,
                    "it can ask again with a new data directory",
                )));
            }
            return self.grant(&did).await.map(|()| Ok(did));
        }
        if !self.roster.members().contains(&did) {
            self.let_in(&did, None).await?;
        }
        if self.roster.revoked().contains(&did) {
            let cause = format!("a node that this one joined has put {did} out");
            return Ok(Err(advised(ApiError::Conflict(cause), "admit it there")));
        }
        Ok(Ok(did))
    }

    pub(super) async fn revoke(
        &mut self,
        targets: Vec<RevocationTarget>,
    ) -> Result<Result<(), ApiError>, GateError> {
        let Some(gatekeeper) = &self.gatekeeper else {
            return self.revoke_in_roster(targets).await;
        };
        let swarm = *gatekeeper.swarm().id();
        // With its invitation, a member could come back under a new key.
        let invitations = targets.iter().flat_map(|target| match target {
            RevocationTarget::Member(did) => gatekeeper.invitations_of(did).copied().collect(),
            _ => Vec::new(),
        });
        let invitations: BTreeSet<_> = invitations.map(RevocationTarget::Invitation).collect();
        let targets: Vec<_> = invitations.into_iter().chain(targets).collect();
        for targets in targets.chunks(MAX_PRESENTED) {
            let revocation = Revocation {
                swarm,
                targets: targets.to_vec(),
                issued_ms: now_ms(),
            };
            let signed = Verified::sign(&self.facts.identity, revocation)?;
            let notice = Notice::Revocation(signed.as_signed().clone());
            let input = GateInput::Revoke(signed);
            match self.judge(input, Some(notice.clone())).await?.ignored {
                Some(Refusal::NoStanding(_)) => {
                    let cause = "only founders of the swarm revoke, and founders themselves cannot be put out";
                    return Ok(Err(ApiError::FoundersOnly(cause.to_owned())));
                }
                Some(reason) => return Ok(Err(ApiError::invalid(reason.to_string()))),
                None => self.gossip(&notice)?,
            }
        }
        Ok(Ok(()))
    }

    async fn revoke_in_roster(
        &mut self,
        targets: Vec<RevocationTarget>,
    ) -> Result<Result<(), ApiError>, GateError> {
        if targets.contains(&RevocationTarget::Member(self.facts.identity.did().clone())) {
            let error = ApiError::invalid("this node cannot put itself out");
            return Ok(Err(advised(
                error,
                "to leave, revoke the node that let this one in",
            )));
        }
        for target in targets {
            self.state(target, Stance::Revoked, None).await?;
        }
        Ok(Ok(()))
    }

    /// Why this node is not in the swarm without a genesis that its user chose.
    fn waiting_for_host(&self) -> Option<Waiting> {
        let me = self.facts.identity.did();
        let matters = |did: &Did| self.is_asked(did) || self.roster.is_host(did);
        let mut refusals = self.refused_by.list().into_iter();
        if let Some((host, refusal)) = refusals.find(|(did, _)| matters(did)) {
            return Some(waiting::refused(me, host, refusal));
        }
        let inviter = self.facts.inviter().map(|did| (did, &Progress::Unreached));
        // An address that leads nowhere is no news for a node that has its swarm.
        let alone =
            self.roster.members().len() == 1 && self.facts.joining.access == Access::Private;
        let requests = self.asked.iter().chain(inviter);
        let (host, progress) = requests
            .filter(|(did, progress)| {
                **progress == Progress::Pending || (alone && self.is_asked(did))
            })
            .max_by_key(|(_, progress)| **progress)?;
        waiting::request(me, host, *progress)
    }

    /// Adds what the roster says to `view`.
    fn with_roster(&self, mut view: Membership) -> Membership {
        let roster = &self.roster;
        view.waiting = self.waiting_for_host();
        let private = self.facts.joining.access == Access::Private;
        if private {
            "approved".clone_into(&mut view.admission);
        }
        view.standing = match (&view.waiting, private, roster.has_host()) {
            (Some(_), ..) => "waiting",
            (None, false, _) => "open",
            (None, true, true) => "member",
            (None, true, false) => "founder",
        }
        .to_owned();
        view.members = roster.members().iter().map(ToString::to_string).collect();
        view.revoked = roster.revoked().iter().map(ToString::to_string).collect();
        let invitations = roster.ended_invitations();
        view.revoked
            .extend(invitations.iter().map(ToString::to_string));
        view
    }

    pub(super) fn view(&self) -> Membership {
        let me = self.facts.identity.did();
        let listed = |ledger: &Ledger| {
            ledger
                .list()
                .into_iter()
                .map(|(did, entry)| RefusedNode {
                    did: did.to_string(),
                    reason: entry.reason.clone(),
                    ts: rfc3339(from_unix_ms(entry.at_ms)),
                    times: entry.times,
                })
                .collect()
        };
        let mut view = Membership {
            name: self.facts.name.clone(),
            network: self.facts.network.clone(),
            id: None,
            admission: "name".to_owned(),
            pre_shared_key: false,
            founders: Vec::new(),
            standing: "open".to_owned(),
            members: Vec::new(),
            revoked: Vec::new(),
            refused: listed(&self.refused),
            refused_by: listed(&self.refused_by),
            waiting: None,
            requests: self.strangers.requests(),
            nearby: self.strangers.nearby(),
        };
        let (Some(known), Some(gatekeeper)) = (&self.facts.known, &self.gatekeeper) else {
            return self.with_roster(view);
        };
        let genesis = known.block.genesis();
        let open = genesis.admission == Admission::Open;
        view.id = Some(known.block.id().to_string());
        view.admission = if open { "open" } else { "invited" }.to_owned();
        view.pre_shared_key = known.key.is_some();
        view.founders = genesis.founders.iter().map(ToString::to_string).collect();
        view.standing = if genesis.is_founder(me) {
            "founder"
        } else if !gatekeeper.is_member(me) {
            "waiting"
        } else if open {
            "open"
        } else {
            "member"
        }
        .to_owned();
        if view.standing == "waiting" {
            let latest = self.refused_by.list().first().copied();
            let out = RevocationTarget::Member(me.clone());
            view.waiting = Some(waiting::why(&Situation {
                me,
                founder: genesis.founders.first(),
                put_out: gatekeeper.revoked().any(|target| *target == out),
                invitation: known.invitation.as_ref().map(|one| one.body.not_after_ms),
                undecided: self.pending.undecided(),
                refused: latest.map(|(did, entry)| (did, entry, self.refused_by.list().len())),
                dialled: &known.bootstrap,
                now_ms: now_ms(),
            }));
        }
        view.members = gatekeeper.members().map(ToString::to_string).collect();
        view.revoked = gatekeeper
            .revoked()
            .map(|target| match target {
                RevocationTarget::Invitation(id) | RevocationTarget::Delegation(id) => {
                    id.to_string()
                }
                RevocationTarget::Member(did) => did.to_string(),
            })
            .collect();
        view
    }
}
