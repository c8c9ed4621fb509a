//! Standing for election: when to stand, with which electorate, and taking office on a majority.

use std::{collections::BTreeMap, sync::Arc};

use cid::Cid;
use pagi_messages::{Did, Signed};

use super::{Ballots, Machine, Outputs, Reign};
use crate::{
    certificate::{Certificate, TERM_MAX, is_majority},
    io::{Output, Refusal},
    message::{ElectionMessage, electorate_digest},
};

/// The rank at which the back-off stops growing: this rank and all worse ones share one back-off window.
const RANKS_APART: u64 = 8;
/// Number of candidacies without an MO before timeouts start to grow.
const FREE_ROUNDS: u32 = 2;
/// Maximum number of times the vote timeout and the back-off step are doubled.
const LONGER_ROUNDS: u32 = 4;
/// Maximum multiplier of the vote timeout.
const MOST_PATIENCE: u64 = 8;
/// Maximum multiplier of timeouts due to swarm size.
const MOST_BREADTH: u64 = 3;

/// A call for votes under way.
#[derive(Clone, Debug)]
pub(super) struct Candidacy {
    pub(super) term: u64,
    pub(super) electorate: Vec<Did>,
    digest: Cid,
    pub(super) votes: BTreeMap<Did, Signed<ElectionMessage>>,
    pub(super) deadline: u64,
    pub(super) next_call: u64,
    /// The interval between the last call for votes and the next, in milliseconds. Doubles each time.
    pause: u64,
}

impl Candidacy {
    /// The votes received, as a bitmask indexed by position in the electorate.
    fn heard(&self) -> u32 {
        let places = self.electorate.iter().zip(0..u32::BITS);
        places
            .filter(|(did, _)| self.votes.contains_key(*did))
            .fold(0, |heard, (_, place)| heard | (1 << place))
    }
}

impl Machine {
    pub(super) fn next_term(&self) -> u64 {
        self.durable.term.max(self.seen_term).saturating_add(1)
    }

    /// Repeats, gives up, prepares or starts a candidacy.
    pub(super) fn run_candidacy(&mut self, now: u64, out: &mut Outputs) {
        if let Some(candidacy) = &mut self.candidacy {
            if now >= candidacy.deadline {
                self.give_up();
                self.attempts = self.attempts.saturating_add(1);
            } else {
                if now >= candidacy.next_call {
                    candidacy.pause = candidacy.pause.saturating_mul(2);
                    candidacy.next_call = now.saturating_add(candidacy.pause);
                    out.push(Output::Send(ElectionMessage::Candidate {
                        term: candidacy.term,
                        electorate: candidacy.electorate.clone(),
                        heard: candidacy.heard(),
                        timestamp: self.clock.wall(),
                    }));
                }
                return;
            }
        }
        let Some(delay) = self.reason_to_stand(now) else {
            self.stand_at = None;
            return;
        };
        let at = match self.stand_at {
            Some(at) => at,
            None => {
                let at = now.saturating_add(delay).saturating_add(self.back_off());
                self.stand_at = Some(at);
                at
            }
        };
        if now >= at {
            self.stand(now, out);
        }
    }

    /// Stops calling for votes. Votes already cast still count if they arrive late: no other candidate can
    /// get them.
    pub(super) fn give_up(&mut self) {
        self.lapsed = self.candidacy.take().or(self.lapsed.take());
    }

    /// If there is a reason to stand, how long to wait in addition to the back-off, in milliseconds.
    fn reason_to_stand(&self, now: u64) -> Option<u64> {
        let promised = self
            .promise
            .as_ref()
            .is_some_and(|(did, until)| *did != self.me && now < *until);
        if now < self.settled_at
            || now < self.abstain_until
            || promised
            || self.next_term() > TERM_MAX
        {
            return None;
        }
        let Some(reign) = &self.reign else {
            return (now >= self.defer_until).then_some(0);
        };
        if !reign.mine {
            // Stand only if the MO's certificate has been weak for a whole lease without being renewed.
            return (!self.is_protected(now)).then_some(0);
        }
        if self.weak_since.is_some() {
            // Give two MOs that have just met time to settle which of them stays.
            return Some(self.config.heartbeat_ms);
        }
        let rested = self
            .restood_at
            .is_none_or(|at| now >= at.saturating_add(self.config.lease_ms));
        (self.outranked > reign.term && rested).then_some(0)
    }

    /// How long a candidate collects votes and others wait for it, in milliseconds. Repeated failed
    /// candidacies mean that votes take longer than this, so the timeout grows, which also reduces traffic.
    pub(super) fn patience(&self) -> u64 {
        let times = self.breadth().max(self.slowness().min(MOST_PATIENCE));
        self.config.vote_timeout_ms.saturating_mul(times)
    }

    /// The timeout multiplier for a slow network. It grows with the number of failed candidacies.
    fn slowness(&self) -> u64 {
        1 << self.rounds.saturating_sub(FREE_ROUNDS).min(LONGER_ROUNDS)
    }

    /// The timeout multiplier for swarm size. In a large swarm a call for votes takes more hops to reach
    /// everybody, and more members miss a dead MO's last heartbeat and stand before the others are ready to
    /// vote.
    fn breadth(&self) -> u64 {
        let members = u64::try_from(self.view.len()).unwrap_or(u64::MAX).max(1);
        u64::from(members.ilog2() / 2).clamp(1, MOST_BREADTH)
    }

    fn back_off(&mut self) -> u64 {
        // An MO must be re-elected within the lease that protects it. After that, a member that cannot win
        // could get the MO's vote and delay it repeatedly.
        let times = match self.is_mo() {
            true => 1,
            false => self.breadth().max(self.slowness()),
        };
        let step = self.config.backoff_step_ms.saturating_mul(times);
        let rank = self
            .view
            .my_rank(self.next_term(), self.config.min_reputation);
        let rank = u64::try_from(rank).unwrap_or(u64::MAX).min(RANKS_APART);
        // Jitter of half a step keeps ranks apart. The last rank's window is as long as all earlier ranks
        // together.
        let spread = if rank < RANKS_APART {
            step / 2
        } else {
            step.saturating_mul(RANKS_APART)
        };
        let mut delay = rank
            .saturating_mul(step)
            .saturating_add(self.jitter.below(spread));
        if self.attempts > 0 {
            let spread = step.saturating_mul(1 << self.attempts.min(6));
            delay = delay.saturating_add(
                self.jitter
                    .below(spread.min(self.config.lease_ms / 2).max(1)),
            );
        }
        delay
    }

    fn stand(&mut self, now: u64, out: &mut Outputs) {
        self.stand_at = None;
        let term = self.next_term();
        let electorate =
            self.view
                .electorate(term, self.config.electorate_max, self.config.min_reputation);
        let Ok(digest) = electorate_digest(&electorate) else {
            return;
        };
        let voting = electorate.binary_search(&self.me).is_ok();
        self.durable.term = term;
        if voting {
            self.durable.voted = Some((term, self.me.clone()));
            self.durable.voted_electorate = Some(digest.to_string());
        }
        self.persist(out);
        self.rounds = self.rounds.saturating_add(1);
        let deadline = now.saturating_add(self.patience());
        self.promise = Some((self.me.clone(), deadline));
        let timestamp = self.clock.wall();
        out.push(Output::Send(ElectionMessage::Candidate {
            term,
            electorate: electorate.clone(),
            heard: 0,
            timestamp,
        }));
        if voting {
            out.push(Output::Send(ElectionMessage::Vote {
                term,
                candidate: self.me.clone(),
                electorate: digest,
                timestamp,
            }));
        }
        self.candidacy = Some(Candidacy {
            term,
            electorate,
            digest,
            votes: BTreeMap::new(),
            deadline,
            next_call: now.saturating_add(self.config.resend_ms),
            pause: self.config.resend_ms,
        });
    }

    /// Handles a vote, whether it is for this node or for another candidate.
    pub(super) fn on_vote(
        &mut self,
        now: u64,
        vote: &Signed<ElectionMessage>,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        let Some(ballot) = vote.body.ballot() else {
            return Ok(());
        };
        self.note_ballot(&vote.author, ballot)?;
        let is_meant =
            |candidacy: &&mut Candidacy| ballot == (candidacy.term, &self.me, &candidacy.digest);
        let under_way = self.candidacy.iter_mut().chain(&mut self.lapsed);
        let Some(candidacy) = under_way.into_iter().find(is_meant) else {
            return Ok(());
        };
        if candidacy.electorate.binary_search(&vote.author).is_err() {
            return Err(Refusal::OutsideElectorate);
        }
        candidacy
            .votes
            .entry(vote.author.clone())
            .or_insert_with(|| vote.clone());
        if is_majority(candidacy.votes.len(), candidacy.electorate.len()) {
            let won = candidacy.clone();
            self.win(now, won, out);
        }
        Ok(())
    }

    /// Reports voters of a verified certificate that also cast a different vote in the same term.
    pub(super) fn compare_ballots(&mut self, certificate: &Certificate, out: &mut Outputs) {
        for vote in &certificate.votes {
            let Some(ballot) = vote.body.ballot() else {
                continue;
            };
            if let Err(reason) = self.note_ballot(&vote.author, ballot) {
                out.push(Output::Refused {
                    author: vote.author.clone(),
                    reason,
                });
            }
        }
    }

    /// Records the votes of live members in the highest term seen, and detects double votes.
    fn note_ballot(
        &mut self,
        voter: &Did,
        (term, candidate, electorate): (u64, &Did, &Cid),
    ) -> Result<(), Refusal> {
        if !self.view.contains(voter) || term > self.reach() {
            return Ok(());
        }
        let Ballots {
            term: highest,
            choices,
            voters,
        } = &mut self.ballots;
        if term > *highest {
            *highest = term;
            choices.clear();
            voters.clear();
        }
        if term < *highest {
            return Ok(());
        }
        let is_same = |(to, digest): &(Did, Cid)| to == candidate && digest == electorate;
        let place = match voters.binary_search_by(|(known, _)| known.cmp(voter)) {
            Err(place) => place,
            Ok(place) => {
                let choice = voters.get(place).and_then(|(_, at)| choices.get(*at));
                let same = choice.is_some_and(is_same);
                return same.then_some(()).ok_or(Refusal::DoubleVote(term));
            }
        };
        // Most votes of a term are for one candidate.
        if !choices.last().is_some_and(is_same) {
            choices.push((candidate.clone(), *electorate));
        }
        voters.insert(place, (voter.clone(), choices.len() - 1));
        Ok(())
    }

    fn win(&mut self, now: u64, candidacy: Candidacy, out: &mut Outputs) {
        let is_late = self.reign.as_ref().is_some_and(|reign| {
            !reign.mine && self.candidacy.is_none() || reign.term >= candidacy.term
        });
        if is_late || candidacy.term < self.durable.certified {
            return;
        }
        let Candidacy {
            term,
            electorate,
            votes,
            ..
        } = candidacy;
        if self.is_mo() && self.weak_since.is_none() {
            self.restood_at = Some(now);
        }
        let certificate = Certificate {
            term,
            mo: self.me.clone(),
            electorate,
            votes: votes.into_values().collect(),
        };
        self.take_office(now, self.me.clone(), Arc::new(certificate), out);
        self.beat(now, out);
    }

    /// Follows the MO of a verified certificate, or makes this node MO.
    pub(super) fn take_office(
        &mut self,
        now: u64,
        mo: Did,
        certificate: Arc<Certificate>,
        out: &mut Outputs,
    ) {
        let term = certificate.term;
        let lease_until = now.saturating_add(self.config.lease_ms);
        self.view.heard(&mo);
        self.view.follow(Some(&mo));
        (self.candidacy, self.lapsed) = (None, None);
        self.stand_at = None;
        self.promise = None;
        self.hint = None;
        self.attempts = 0;
        self.rounds = 0;
        let durable = (
            self.durable.term.max(term),
            self.durable.certified.max(term),
        );
        if durable != (self.durable.term, self.durable.certified) {
            (self.durable.term, self.durable.certified) = durable;
            self.persist(out);
        }
        out.push(Output::Elected {
            mo: mo.clone(),
            term,
            certificate: Certificate::clone(&certificate),
        });
        self.reign = Some(Reign {
            mine: mo == self.me,
            mo,
            term,
            certificate,
            since: self.clock.wall(),
            lease_until,
            last_heartbeat: now,
            last_seen: now,
            next_heartbeat: now,
            pause: self.config.resend_ms.min(self.config.heartbeat_ms),
            seq: 0,
        });
        self.watch_strength(now);
    }
}
