//! Evaluating claims to be MO: heartbeats, certificates and how they compare.

use std::cmp::Ordering;

use pagi_messages::Did;

use super::{Machine, Outputs};
use crate::{
    certificate::{Certificate, TERM_MAX},
    io::{Output, Refusal, VacantReason},
    message::ElectionMessage,
};

/// Maximum number of MOs whose last heartbeat is remembered.
const HEARD_MAX: usize = 256;

impl Machine {
    /// Whether an electorate is large enough to represent the live view.
    pub(super) fn covers(&self, electorate: &[Did]) -> bool {
        electorate.len() * 2 > self.view.len().min(self.config.electorate_max)
    }

    /// Whether the live view is complete enough to be used for rejecting unknown voters.
    fn is_established(&self, now: u64) -> bool {
        self.view.len() > 1 && now >= self.started.saturating_add(self.config.lease_ms)
    }

    fn known_voters(&self, certificate: &Certificate) -> usize {
        self.view.count(certificate.voters())
    }

    fn is_known(&self, certificate: &Certificate) -> bool {
        self.known_voters(certificate) * 2 > certificate.votes.len()
    }

    fn is_strong(&self, now: u64, certificate: &Certificate) -> bool {
        self.covers(&certificate.electorate)
            && (!self.is_established(now) || self.is_known(certificate))
    }

    /// Tracks since when the current certificate has been weak, that is, has not represented the live view.
    pub(super) fn watch_strength(&mut self, now: u64) {
        let Some(reign) = &self.reign else { return };
        let certificate = &reign.certificate;
        let weak = !self.covers(&certificate.electorate)
            || (self.is_established(now) && !self.is_known(certificate));
        if weak {
            self.weak_since = self.weak_since.or(Some(now));
        } else {
            self.weak_since = None;
            self.calls.clear();
        }
    }

    /// As MO: sends the next heartbeat early, because some member may not know the MO yet. Newcomers arrive
    /// in bursts and heartbeats are broadcast, so larger swarms get fewer extra heartbeats.
    pub(super) fn nudge(&mut self, now: u64) {
        let members = u64::try_from(self.view.len()).unwrap_or(u64::MAX);
        if let Some(reign) = self.reign.as_mut().filter(|reign| reign.mine) {
            let pause = self.config.resend_ms.saturating_mul(1 + members / 8);
            let soon = now.max(reign.last_heartbeat.saturating_add(pause));
            reign.next_heartbeat = reign.next_heartbeat.min(soon);
        }
    }

    /// As MO: sends a heartbeat and renews this node's lease.
    pub(super) fn beat(&mut self, now: u64, out: &mut Outputs) {
        let Some(reign) = self.reign.as_mut().filter(|reign| reign.mine) else {
            return;
        };
        reign.seq = reign.seq.saturating_add(1);
        reign.last_heartbeat = now;
        reign.next_heartbeat = now.saturating_add(reign.pause);
        reign.pause = reign.pause.saturating_mul(2).min(self.config.heartbeat_ms);
        reign.lease_until = now.saturating_add(self.config.lease_ms);
        out.push(Output::Send(ElectionMessage::Heartbeat {
            term: reign.term,
            timestamp: self.clock.wall(),
            seq: reign.seq,
            certificate: Certificate::clone(&reign.certificate),
        }));
    }

    /// Handles a heartbeat, in which a node claims to be MO.
    pub(super) fn on_heartbeat(
        &mut self,
        now: u64,
        author: &Did,
        (term, seq): (u64, u64),
        certificate: &Certificate,
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        if certificate.mo != *author || certificate.term != term {
            return Err(Refusal::NotTheMo);
        }
        if self
            .heard
            .get(author)
            .is_some_and(|last| *last >= (term, seq))
        {
            return Err(Refusal::Replay);
        }
        // Whether or not the author is MO, it is alive, and it may be one of the voters looked up below. An
        // MO whose lease expired because its heartbeats were lost is still marked silent at this point.
        self.view.heard(author);
        let incumbent = self.reign.as_mut().filter(|reign| reign.mo == *author);
        let follows = incumbent.is_some();
        if let Some(reign) = incumbent
            && *reign.certificate == *certificate
        {
            reign.lease_until = now.saturating_add(self.config.lease_ms);
            reign.last_heartbeat = now;
            self.remember(author, term, seq);
            return Ok(());
        }
        let established = self.is_established(now);
        if established && !follows && !self.is_known(certificate) {
            return Err(Refusal::UnknownVoters {
                known: self.known_voters(certificate),
                voters: certificate.votes.len(),
            });
        }
        let strong = self.is_strong(now, certificate);
        let reach = if strong && established {
            TERM_MAX
        } else {
            self.reach()
        };
        if term > reach {
            return Err(Refusal::TermJump {
                term,
                mine: self.durable.term,
            });
        }
        let proven = self.proofs.prove(certificate)?;
        self.compare_ballots(certificate, out);
        if term < self.durable.certified {
            if strong {
                self.concede(now, author, out);
            }
            return Err(Refusal::StaleTerm {
                term,
                mine: self.durable.certified,
            });
        }
        if let Some(reign) = &self.reign {
            let present = &reign.certificate;
            let better = if follows {
                term > present.term
            } else {
                let order = strong.cmp(&self.is_strong(now, present));
                order.then_with(|| certificate.claim_cmp(present)) == Ordering::Greater
            };
            if !better {
                let mo = reign.mo.clone();
                self.outrank(term);
                return Err(Refusal::WorseClaim { mo });
            }
        }
        self.remember(author, term, seq);
        self.take_office(now, author.clone(), proven, out);
        Ok(())
    }

    /// Handles a strong claim whose term is too low for this node to follow. Its MO must stand again, so this
    /// node sends it a hint and waits for it. A weaker current MO is dropped meanwhile; otherwise the two
    /// would wait for each other's vote.
    fn concede(&mut self, now: u64, author: &Did, out: &mut Outputs) {
        self.hint(now, author, out);
        let present = self.reign.as_ref().map(|reign| &reign.certificate);
        if present.is_some_and(|present| self.is_strong(now, present)) {
            return;
        }
        self.vacate(VacantReason::Conceded, out);
        (self.candidacy, self.lapsed) = (None, None);
        self.promise = Some((author.clone(), now.saturating_add(self.patience())));
    }

    fn remember(&mut self, mo: &Did, term: u64, seq: u64) {
        self.view.heard(mo);
        self.heard.insert(mo.clone(), (term, seq));
        if self.heard.len() > HEARD_MAX {
            let oldest = self.heard.iter().min_by_key(|(_, last)| **last);
            if let Some(oldest) = oldest.map(|(did, _)| did.clone()) {
                self.heard.remove(&oldest);
            }
        }
    }
}
