//! Artifacts that are known here and not merged, each in exactly one stage. Sans-IO.
//!
//! ```text
//! fetched or published ──► Ready ──► merged (removed)
//!        │                 ▲ ▲ │
//!        └──► Deferred ────┘ │ ├──► Held ── approved ──┐
//!                            │ └──► Paused             │
//!                            └─────────────────────────┘
//! ```

use std::collections::BTreeMap;

use cid::Cid;

/// Maximum number of paused artifacts. Further ones are forgotten, and checked again when announced.
const MAX_PAUSED: usize = 4096;

/// What an artifact waits for. `A` is the artifact itself; times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Stage<A> {
    /// It passed the gates and waits for the next revision.
    Ready(A),
    /// It refers to something that the playbook does not have yet.
    Deferred { artifact: A, until_ms: u64 },
    /// It waits in the store for a person's review.
    Held,
    /// It was refused for a reason that may pass. Each check is gossiped, so there is none for a while.
    Paused { until_ms: u64 },
}

/// See the module documentation.
pub(super) struct Backlog<A> {
    stages: BTreeMap<Cid, Stage<A>>,
}

impl<A> Backlog<A> {
    pub(super) fn new() -> Self {
        Self {
            stages: BTreeMap::new(),
        }
    }

    /// Moves an artifact to `stage`, from whichever it was in.
    pub(super) fn set(&mut self, cid: Cid, stage: Stage<A>) {
        self.stages.remove(&cid);
        let is_paused = |stage: &Stage<A>| matches!(stage, Stage::Paused { .. });
        let paused = self.stages.values().filter(|stage| is_paused(stage));
        if !is_paused(&stage) || paused.count() < MAX_PAUSED {
            self.stages.insert(cid, stage);
        }
    }

    pub(super) fn stage(&self, cid: &Cid) -> Option<&Stage<A>> {
        self.stages.get(cid)
    }

    /// An artifact that is ready or deferred.
    pub(super) fn artifact(&self, cid: &Cid) -> Option<&A> {
        match self.stage(cid)? {
            Stage::Ready(artifact) | Stage::Deferred { artifact, .. } => Some(artifact),
            Stage::Held | Stage::Paused { .. } => None,
        }
    }

    /// The ready artifacts, in the order of their CIDs.
    pub(super) fn ready(&self) -> impl Iterator<Item = (&Cid, &A)> + Clone {
        self.stages.iter().filter_map(|(cid, stage)| match stage {
            Stage::Ready(artifact) => Some((cid, artifact)),
            _ => None,
        })
    }

    /// The deferred artifacts.
    pub(super) fn deferred(&self) -> impl Iterator<Item = (&Cid, &A)> + Clone {
        self.stages.iter().filter_map(|(cid, stage)| match stage {
            Stage::Deferred { artifact, .. } => Some((cid, artifact)),
            _ => None,
        })
    }

    /// Removes an artifact, and returns it if it was ready or deferred. A pause stays in force.
    pub(super) fn take(&mut self, cid: &Cid) -> Option<A> {
        match self.stages.remove(cid)? {
            Stage::Ready(artifact) | Stage::Deferred { artifact, .. } => Some(artifact),
            Stage::Held => None,
            paused @ Stage::Paused { .. } => {
                self.stages.insert(*cid, paused);
                None
            }
        }
    }

    /// Makes every deferred artifact ready that `is_resolved` accepts.
    pub(super) fn resolve(&mut self, is_resolved: impl Fn(&A) -> bool) {
        let resolved = self.deferred().filter(|(_, one)| is_resolved(one));
        for cid in resolved.map(|(cid, _)| *cid).collect::<Vec<_>>() {
            if let Some(artifact) = self.take(&cid) {
                self.set(cid, Stage::Ready(artifact));
            }
        }
    }

    /// Forgets the deferred and paused artifacts whose time is over.
    pub(super) fn expire(&mut self, now_ms: u64) {
        self.stages.retain(|_, stage| match stage {
            Stage::Deferred { until_ms, .. } | Stage::Paused { until_ms } => *until_ms > now_ms,
            Stage::Ready(_) | Stage::Held => true,
        });
    }

    /// Forgets the artifacts that are merged.
    pub(super) fn forget_merged(&mut self, is_merged: impl Fn(&Cid) -> bool) {
        self.stages.retain(|cid, _| !is_merged(cid));
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::cid_of;

    use super::*;

    fn deferred(artifact: u8, until_ms: u64) -> Stage<u8> {
        Stage::Deferred { artifact, until_ms }
    }

    #[test]
    fn only_deferred_and_paused_artifacts_expire() {
        let mut backlog = Backlog::new();
        let stages = [
            Stage::Ready(1),
            Stage::Held,
            deferred(2, 10),
            Stage::Paused { until_ms: 10 },
        ];
        let cids = [b"a", b"b", b"c", b"d"].map(|name| cid_of(name));
        for (cid, stage) in cids.into_iter().zip(stages) {
            backlog.set(cid, stage);
        }
        for (now_ms, kept) in [(9, [true; 4]), (10, [true, true, false, false])] {
            backlog.expire(now_ms);
            assert_eq!(cids.map(|cid| backlog.stage(&cid).is_some()), kept);
        }
    }

    #[test]
    fn a_deferred_artifact_becomes_ready_once_it_is_resolved() {
        let (mut backlog, one, other) = (Backlog::new(), cid_of(b"1"), cid_of(b"2"));
        backlog.set(one, deferred(1, 10));
        backlog.set(other, deferred(2, 10));
        backlog.resolve(|artifact| *artifact == 1);
        assert_eq!(backlog.ready().collect::<Vec<_>>(), [(&one, &1)]);
        assert_eq!(backlog.deferred().collect::<Vec<_>>(), [(&other, &2)]);
    }

    #[test]
    fn pauses_are_bounded_and_outlast_a_removal() {
        let mut backlog = Backlog::new();
        let (first, last) = (cid_of(&0_usize.to_le_bytes()), cid_of(b"last"));
        for number in 0..MAX_PAUSED {
            backlog.stages.insert(
                cid_of(&number.to_le_bytes()),
                Stage::Paused { until_ms: 10 },
            );
        }
        backlog.set(last, Stage::Ready(1));
        backlog.set(last, Stage::Paused { until_ms: 10 });
        assert_eq!(backlog.stage(&last), None);
        assert_eq!(backlog.take(&first), None);
        assert!(backlog.stage(&first).is_some());
    }
}
