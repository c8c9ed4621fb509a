//! The roster: who belongs to a swarm that has a name but no genesis. Pure.
//!
//! Every node starts as the only member of its swarm. Members sign [`Statement`]s about other nodes, and the
//! members are the nodes that these statements lead to, starting at this node. A stranger's statements lead
//! nowhere, so it can neither get in nor pull this node into its own swarm.
//!
//! A revocation counts if it is this node's own, or that of a *host*: a node that this node joined, a node that
//! the host joined, and so on. The first node of a swarm is thus a host of all others. Any other member's
//! revocation only withdraws what that member itself said.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cid::Cid;
use pagi_messages::{Did, Domain, Signed, Verified};
use serde::{Deserialize, Serialize};

use crate::{
    claim::{self, Claim},
    genesis::SwarmBlock,
    invitation::{Invitation, Refusal, RevocationTarget, standing},
};

/// Most statements accepted in all, replaced ones included. Those of this node and of its hosts are exempt.
const MAX_STATEMENTS: usize = 4096;
/// Most statements accepted from one other node, replaced ones included.
const MAX_PER_AUTHOR: usize = 2048;

/// What the author of a statement did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stance {
    /// It let the node in.
    Admitted,
    /// It asked to join the node, and was let in.
    Joined,
    /// It put the node out, or took the invitation back.
    Revoked,
}

/// What a member says about a node or an invitation. Its latest statement about each counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Statement {
    /// The swarm's name.
    pub swarm: String,
    /// The node or the invitation.
    pub subject: RevocationTarget,
    /// What the author did.
    pub stance: Stance,
    /// The author's invitation that the node came with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invitation: Option<Cid>,
    /// When, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

impl Domain for Statement {
    const DOMAIN: &'static str = pagi_messages::wire::domain::ROSTER;
}

/// The statements of one member.
#[derive(Clone, Debug, Default)]
struct Author {
    latest: BTreeMap<RevocationTarget, Signed<Statement>>,
    /// Number of statements accepted, replaced ones included.
    accepted: usize,
}

/// The members of a swarm without a genesis, as one node sees them.
#[derive(Clone, Debug)]
pub struct Roster {
    me: Did,
    swarm: String,
    authors: BTreeMap<Did, Author>,
    /// This node and its hosts.
    hosts: BTreeSet<Did>,
    revoked: BTreeSet<Did>,
    members: BTreeSet<Did>,
}

impl Roster {
    /// The roster of the node `me` in the swarm of this name, from the statements that it accepted, in order.
    #[must_use]
    pub fn new(
        me: Did,
        swarm: String,
        accepted: impl IntoIterator<Item = Signed<Statement>>,
    ) -> Self {
        let mut roster = Self {
            me,
            swarm,
            authors: BTreeMap::new(),
            hosts: BTreeSet::new(),
            revoked: BTreeSet::new(),
            members: BTreeSet::new(),
        };
        for statement in accepted {
            roster.insert(statement);
        }
        roster.update();
        roster
    }

    /// The members, this node included.
    #[must_use]
    pub fn members(&self) -> &BTreeSet<Did> {
        &self.members
    }

    /// The nodes that this node or one of its hosts put out.
    #[must_use]
    pub fn revoked(&self) -> &BTreeSet<Did> {
        &self.revoked
    }

    /// Whether this node joined `did`, directly or through others.
    #[must_use]
    pub fn is_host(&self, did: &Did) -> bool {
        *did != self.me && self.hosts.contains(did)
    }

    /// Whether this node joined another one.
    #[must_use]
    pub fn has_host(&self) -> bool {
        self.hosts.len() > 1
    }

    /// Whether this node may let in more nodes by itself, and still have room to put them out again.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.accepted_of(&self.me) < MAX_PER_AUTHOR / 2
    }

    /// The statement that this node signs to replace its earlier one about `subject`.
    #[must_use]
    pub fn draft(
        &self,
        subject: RevocationTarget,
        stance: Stance,
        invitation: Option<Cid>,
        now_ms: u64,
    ) -> Statement {
        let earlier = self.latest(&self.me, &subject);
        Statement {
            swarm: self.swarm.clone(),
            stance,
            invitation: invitation.or(earlier.and_then(|earlier| earlier.invitation)),
            at_ms: earlier.map_or(now_ms, |earlier| {
                now_ms.max(earlier.at_ms.saturating_add(1))
            }),
            subject,
        }
    }

    /// Checks all but the signature of a statement, which costs most.
    ///
    /// # Errors
    /// [`Refusal::NoStanding`] if its author is no member, [`Refusal::Known`] if it is no newer than a known one,
    /// and [`Refusal::TooMany`].
    pub fn check(&self, statement: &Signed<Statement>) -> Result<(), Refusal> {
        let (author, body) = (&statement.author, &statement.body);
        if body.swarm != self.swarm || !self.members.contains(author) {
            return Err(Refusal::NoStanding(author.clone()));
        }
        let known = self.latest(author, &body.subject);
        if known.is_some_and(|known| known.at_ms >= body.at_ms) {
            return Err(Refusal::Known);
        }
        if *author != self.me && self.accepted_of(author) >= MAX_PER_AUTHOR {
            return Err(Refusal::TooMany(MAX_PER_AUTHOR));
        }
        let total: usize = self.authors.values().map(|author| author.accepted).sum();
        if total >= MAX_STATEMENTS && !self.hosts.contains(author) {
            return Err(Refusal::TooMany(MAX_STATEMENTS));
        }
        Ok(())
    }

    /// Accepts a statement. The caller stores it before it acts on the new members.
    ///
    /// # Errors
    /// As [`Roster::check`].
    pub fn accept(&mut self, statement: &Verified<Statement>) -> Result<(), Refusal> {
        self.check(statement.as_signed())?;
        self.insert(statement.as_signed().clone());
        self.update();
        Ok(())
    }

    /// The statements that show `verifier` that `node` is a member, in the order to accept them. Empty if there
    /// are none.
    #[must_use]
    pub fn proof(&self, verifier: &Did, node: &Did) -> Vec<Signed<Statement>> {
        let reached = self.reach(verifier);
        let mut proof = Vec::new();
        let mut at = node;
        while let Some(statement) = reached.get(at) {
            proof.push((*statement).clone());
            at = &statement.author;
        }
        proof.reverse();
        proof
    }

    /// Checks that an invitation of this node lets `peer` in at `now_ms`, and returns its id. `own` is the block
    /// that this node's invitations name.
    ///
    /// # Errors
    /// [`Refusal`]; [`Refusal::Revoked`] also if a node that came with the invitation was put out.
    pub fn check_invitation(
        &self,
        own: &SwarmBlock,
        invitation: &Signed<Invitation>,
        claim: Option<&Signed<Claim>>,
        peer: &Did,
        now_ms: u64,
    ) -> Result<Cid, Refusal> {
        let id = standing(own, invitation, peer, now_ms)?.id;
        claim::check(invitation, &id, peer, claim)?;
        if self.ended_invitations().contains(&id) {
            return Err(Refusal::Revoked);
        }
        let uses = self.statements_of(&self.me);
        let uses = uses.filter(|one| one.body.invitation == Some(id)).count();
        let most = invitation.body.max_uses;
        if most.is_some_and(|most| u32::try_from(uses).unwrap_or(u32::MAX) >= most) {
            return Err(Refusal::UsedUp);
        }
        if !self.has_room() {
            return Err(Refusal::Full);
        }
        Ok(id)
    }

    /// The invitations that a member took back, and those that a node came with that was put out.
    #[must_use]
    pub fn ended_invitations(&self) -> BTreeSet<Cid> {
        let statements = self.members.iter().flat_map(|did| self.statements_of(did));
        let ended = statements.filter_map(|statement| {
            let body = &statement.body;
            let revoked = body.stance == Stance::Revoked;
            match &body.subject {
                RevocationTarget::Invitation(id) if revoked => Some(*id),
                RevocationTarget::Member(did) if revoked || self.revoked.contains(did) => {
                    body.invitation
                }
                _ => None,
            }
        });
        ended.collect()
    }

    fn latest(&self, author: &Did, subject: &RevocationTarget) -> Option<&Statement> {
        Some(&self.authors.get(author)?.latest.get(subject)?.body)
    }

    fn accepted_of(&self, author: &Did) -> usize {
        self.authors.get(author).map_or(0, |author| author.accepted)
    }

    fn statements_of<'a>(
        &'a self,
        author: &Did,
    ) -> impl Iterator<Item = &'a Signed<Statement>> + use<'a> {
        let author = self.authors.get(author);
        author.into_iter().flat_map(|author| author.latest.values())
    }

    /// The statements of `author` about nodes, each with its node.
    fn about_nodes<'a>(
        &'a self,
        author: &Did,
    ) -> impl Iterator<Item = (&'a Did, &'a Signed<Statement>)> + use<'a> {
        self.statements_of(author)
            .filter_map(|statement| match &statement.body.subject {
                RevocationTarget::Member(did) => Some((did, statement)),
                _ => None,
            })
    }

    fn insert(&mut self, statement: Signed<Statement>) {
        let author = self.authors.entry(statement.author.clone()).or_default();
        author.accepted += 1;
        let subject = statement.body.subject.clone();
        author.latest.insert(subject, statement);
    }

    /// Works out the hosts, the revoked nodes and the members. Of two hosts that revoke each other, the nearer wins.
    fn update(&mut self) {
        let (mut hosts, mut revoked) = (BTreeSet::new(), BTreeSet::new());
        let mut queue = VecDeque::from([&self.me]);
        while let Some(host) = queue.pop_front() {
            if revoked.contains(host) || !hosts.insert(host.clone()) {
                continue;
            }
            for (did, statement) in self.about_nodes(host) {
                match statement.body.stance {
                    Stance::Joined => queue.push_back(did),
                    Stance::Revoked if *did != self.me => drop(revoked.insert(did.clone())),
                    Stance::Revoked | Stance::Admitted => {}
                }
            }
        }
        (self.hosts, self.revoked) = (hosts, revoked);
        let others = self.reach(&self.me).into_keys().cloned();
        self.members = others.chain([self.me.clone()]).collect();
    }

    /// The other nodes that statements lead to from `start`, each with the last statement of the shortest way.
    fn reach<'a>(&'a self, start: &'a Did) -> BTreeMap<&'a Did, &'a Signed<Statement>> {
        let mut reached = BTreeMap::new();
        let mut queue = VecDeque::from([start]);
        while let Some(author) = queue.pop_front() {
            for (did, statement) in self.about_nodes(author) {
                let is_in = statement.body.stance != Stance::Revoked && !self.revoked.contains(did);
                if is_in && did != start && !reached.contains_key(did) {
                    reached.insert(did, statement);
                    queue.push_back(did);
                }
            }
        }
        reached
    }
}
