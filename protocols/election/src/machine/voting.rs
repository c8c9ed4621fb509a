//! Voting: once per term, only for candidates that can win, and not while the MO is alive.

use cid::Cid;
use pagi_messages::Did;

use super::{Calls, Machine, Outputs};
use crate::{
    certificate::{TERM_MAX, is_electorate},
    io::{Output, Refusal},
    message::{ElectionMessage, electorate_digest},
};

/// Roughly how many of the members with the same hint to send do so without delay.
const FIRST_HINTS: u64 = 8;
/// Number of terms in which a member may call for votes without a cooldown while there is no MO.
const FREE_CALLS: u32 = 4;
/// Maximum cooldown before a member may call for votes again, in lease periods.
const MOST_LEASES: u32 = 4;

impl Machine {
    /// Whether there is a living MO that no other candidate may unseat.
    pub(super) fn is_protected(&self, now: u64) -> bool {
        let in_time = |since: u64| now < since.saturating_add(self.config.lease_ms);
        self.reign.is_some() && self.weak_since.is_none_or(in_time)
    }

    /// A candidate other than this node asks for votes.
    pub(super) fn on_candidate(
        &mut self,
        now: u64,
        candidate: &Did,
        term: u64,
        (electorate, heard): (&[Did], u32),
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if !is_electorate(electorate) {
            return Err(Refusal::MalformedElectorate);
        }
        let mine = self.durable.term;
        if term > TERM_MAX || term > mine.saturating_add(self.config.max_term_jump) {
            return Err(Refusal::TermJump { term, mine });
        }
        if let Some(vote) = self.vote_given(term, candidate, electorate) {
            // Resend the vote only if the candidate has not received it.
            let place = electorate.binary_search(&self.me).ok();
            let place = place.and_then(|place| u32::try_from(place).ok());
            let bit = place.and_then(|place| 1_u32.checked_shl(place));
            if bit.is_none_or(|bit| heard & bit == 0) {
                out.push(Output::Send(vote));
            }
            return Ok(());
        }
        let leads = self
            .reign
            .as_ref()
            .is_some_and(|reign| reign.mo == *candidate);
        if self.is_protected(now) && !leads {
            self.nudge(now);
            if self.view.contains(candidate) && term <= self.reach() {
                // If the MO is dead, other members may notice one heartbeat earlier. This node then stands in
                // a higher term than theirs, and does not compete while they are still collecting votes.
                self.seen_term = self.seen_term.max(term);
                self.defer_until = now.saturating_add(self.patience());
            }
            let (mo, term) = self
                .reign
                .as_ref()
                .map(|reign| (reign.mo.clone(), reign.term))
                .unwrap_or_else(|| (self.me.clone(), mine));
            return Err(Refusal::MoAlive { mo, term });
        }
        if now < self.settled_at && !leads {
            return Err(Refusal::Settling);
        }
        if term <= mine {
            if electorate.binary_search(&self.me).is_ok() {
                self.decline(candidate, term, out);
            }
            return Err(Refusal::StaleTerm { term, mine });
        }
        if self.view.contains(candidate) && term <= self.reach() {
            // Members that are at the same term agree on their ranks for the next term.
            self.seen_term = self.seen_term.max(term);
        }
        if let Some((did, until)) = &self.promise
            && now < *until
            && did != candidate
            && !leads
        {
            return Err(Refusal::Promised(did.clone()));
        }
        let known = self.view.count(electorate.iter());
        if known * 2 <= electorate.len() && !leads {
            return Err(Refusal::UnknownElectorate {
                known,
                electorate: electorate.len(),
            });
        }
        if !self.covers(electorate) {
            return Err(Refusal::NarrowElectorate {
                electorate: electorate.len(),
                live: self.view.len(),
            });
        }
        // This candidate can win, so this node waits for it even if it is not in the electorate.
        if self.view.contains(candidate) {
            let Some(until) = self.time_for(now, candidate, term) else {
                return Err(Refusal::InVain);
            };
            self.rounds = self.rounds.saturating_add(1);
            self.promise = Some((candidate.clone(), until));
            self.give_up();
        }
        if electorate.binary_search(&self.me).is_err() {
            return Ok(());
        }
        let Ok(digest) = electorate_digest(electorate) else {
            return Err(Refusal::MalformedElectorate);
        };
        self.give_up();
        self.durable.term = term;
        self.durable.voted = Some((term, candidate.clone()));
        self.durable.voted_electorate = Some(digest.to_string());
        self.persist(out);
        out.push(Output::Send(self.vote(term, candidate, digest)));
        Ok(())
    }

    /// The time until which to wait for a candidate, or `None` during its cooldown. A member that has called
    /// for votes in several terms without showing a certificate gets a growing cooldown, so others get a
    /// turn.
    fn time_for(&mut self, now: u64, candidate: &Did, term: u64) -> Option<u64> {
        let until = now.saturating_add(self.patience());
        let calls = self.calls.entry(candidate.clone()).or_default();
        if calls.term == term {
            return Some(calls.until);
        }
        let leases = calls.rounds.saturating_sub(FREE_CALLS - 1).min(MOST_LEASES);
        let rest = self.config.lease_ms.saturating_mul(u64::from(leases));
        if leases > 0 && now < calls.until.saturating_add(rest) {
            return None;
        }
        *calls = Calls {
            term,
            until,
            rounds: calls.rounds.saturating_add(1),
        };
        Some(until)
    }

    /// The vote this node gave this candidate for this term and electorate, if it did.
    fn vote_given(
        &self,
        term: u64,
        candidate: &Did,
        electorate: &[Did],
    ) -> Option<ElectionMessage> {
        let (at, to) = self.durable.voted.as_ref()?;
        if *at != term || to != candidate {
            return None;
        }
        let digest = electorate_digest(electorate).ok()?;
        let same = self.durable.voted_electorate.as_ref() == Some(&digest.to_string());
        same.then(|| self.vote(term, candidate, digest))
    }

    fn vote(&self, term: u64, candidate: &Did, electorate: Cid) -> ElectionMessage {
        ElectionMessage::Vote {
            term,
            candidate: candidate.clone(),
            electorate,
            timestamp: self.clock.wall(),
        }
    }

    /// Tells a candidate, once, which term it must exceed to get this node's vote.
    fn decline(&mut self, candidate: &Did, term: u64, out: &mut Outputs) {
        let call = (candidate.clone(), term);
        if !self.view.contains(candidate) || self.declined.as_ref() == Some(&call) {
            return;
        }
        self.declined = Some(call);
        out.push(Output::Send(ElectionMessage::Declined {
            term: self.durable.term,
            to: candidate.clone(),
            timestamp: self.clock.wall(),
        }));
    }

    /// Tells `to` which term keeps this node from following it. Rate-limited.
    ///
    /// Hints are broadcast, and many members may have the same one to send. So each member waits a random
    /// delay (long for most, near zero for a few) and drops its hint if another member sends it first.
    /// Whatever the swarm's size, some hints go out quickly and the total stays small.
    pub(super) fn hint(&mut self, now: u64, to: &Did, out: &mut Outputs) {
        if now < self.next_hint || self.hint.is_some() || !self.view.contains(to) {
            return;
        }
        let members = u64::try_from(self.view.len()).unwrap_or(u64::MAX);
        // The first few members do not wait. Each later delay step has as many members as all earlier ones
        // together.
        let place = self.jitter.below(members / FIRST_HINTS);
        let steps = u64::from(u64::BITS - place.leading_zeros());
        let wait = steps.saturating_mul(self.config.resend_ms / 2);
        self.hint = Some((to.clone(), now.saturating_add(wait)));
        self.give_hint(now, out);
    }

    /// Sends the pending hint if it is due.
    pub(super) fn give_hint(&mut self, now: u64, out: &mut Outputs) {
        let Some((to, _)) = self.hint.take_if(|(_, at)| now >= *at) else {
            return;
        };
        let members = u64::try_from(self.view.len()).unwrap_or(u64::MAX);
        let pause = self.config.resend_ms.saturating_mul(1 + members / 8);
        self.next_hint = now.saturating_add(pause.min(self.config.lease_ms / 2));
        out.push(Output::Send(ElectionMessage::Ahead {
            term: self.durable.term,
            to,
            timestamp: self.clock.wall(),
        }));
    }
}
