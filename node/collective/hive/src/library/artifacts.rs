//! Artifacts: published here, announced elsewhere, fetched, reviewed, refused.

mod publishing;
mod refusing;

pub(super) use self::publishing::Published;
use cid::Cid;
use pagi_api::{now_ms, now_text};
use pagi_messages::{
    ArtifactReason, ArtifactStatus, Did, Gate, ReviewCause, Verified,
    event::{from_unix_ms, rfc3339},
};
use pagi_playbook::{Artifact, block};
use pagi_store::{ArtifactRecord, AuditRecord, Batch};
use serde_json::json;

use super::{
    Done, Library, REFUSALS, REJECTED, Review, Waiting,
    backlog::Stage,
    budget::Unstored,
    offered::{self, Offered},
};
use crate::{
    bundle::{self, BundleError},
    error::HiveError,
    fetch_queue::Offer,
    gates::{self, Refused},
    quota::HOUR_MS,
};

/// Maximum number of artifacts per node that wait for the next revision.
const READY_OF_ONE: usize = 64;
/// Maximum total number of artifacts that wait for the next revision.
const READY: usize = 2048;
/// Maximum total number of deferred artifacts, which reference something not yet known.
const DEFERRED: usize = 512;
/// Maximum number of deferred artifacts per node.
const DEFERRED_OF_ONE: usize = 32;
/// How long a deferred artifact is kept, in milliseconds. After that it must be announced again.
const DEFERRED_MS: u64 = HOUR_MS;

/// The result of fetching an announced artifact.
pub(super) struct Fetched {
    cid: Cid,
    sources: Vec<Did>,
    result: Result<(Box<Verified<Artifact>>, Vec<u8>), BundleError>,
}

impl Library {
    /// After a restart, reloads the artifacts that are pending or awaiting review.
    pub(super) async fn take_up(&mut self) -> Result<(), HiveError> {
        // A person's rejection survives a restart; the gates decide again.
        let rejected = self.store.get_setting(REJECTED)?.unwrap_or_default();
        let rejected: Vec<String> = serde_json::from_value(rejected).unwrap_or_default();
        let rejected = rejected.iter().flat_map(|cid| cid.parse::<Cid>());
        self.rejected = rejected.collect();
        let mut refusals = offered::restore(self.store.get_setting(REFUSALS)?);
        for record in self
            .store
            .artifacts_of(|status| status != ArtifactStatus::Merged)?
        {
            let is_held = record.status == ArtifactStatus::Review;
            let refused_by = refusals.remove(&record.cid);
            let Ok(cid) = record.cid.parse::<Cid>() else {
                continue;
            };
            if record.status == ArtifactStatus::Rejected && refused_by.is_none() {
                if let Some(ArtifactReason::Refused { gate, text }) = record.reason
                    && self.rejected.contains(&cid)
                {
                    self.reasons.keep(cid, gate, &text);
                }
                continue;
            }
            if record.status == ArtifactStatus::Ignored {
                continue;
            }
            if self.dag.view().applied(&cid) {
                self.store
                    .set_artifact_status(record.cid, ArtifactStatus::Merged, None)
                    .await?;
                continue;
            }
            if is_held {
                if let Some(refused_by) = refused_by {
                    // It awaits review on this node, and other MOs may still merge it.
                    self.own.insert(cid, Offered::new(refused_by));
                }
                // If only `hive.review` held it and that setting changed, accept it when it is next announced.
                let by_review = record.reason == Some(ArtifactReason::Waits(ReviewCause::Manual));
                if self.review == Review::Manual || !by_review {
                    self.backlog.set(cid, Stage::Held);
                }
                continue;
            }
            match block::open::<Artifact>(&cid, &record.bytes) {
                Ok(artifact) => {
                    let bytes = record.bytes;
                    let offered = Offered::new(refused_by.unwrap_or_default());
                    self.own.insert(cid, offered);
                    self.backlog
                        .set(cid, Stage::Ready(Waiting { artifact, bytes }));
                }
                Err(error) => {
                    let reason = Refused::new(Gate::Schema, error.to_string()).into();
                    self.store
                        .set_artifact_status(record.cid, ArtifactStatus::Rejected, Some(reason))
                        .await?;
                }
            }
        }
        self.name_ignored().await
    }

    /// Updates the stored `Ignored` statuses: this build may ignore different artifacts than the previous one.
    async fn name_ignored(&self) -> Result<(), HiveError> {
        let (ignored, mut batch) = (self.dag.view().ignored(), Batch::new());
        let is_ignored = |cid: &str| cid.parse::<Cid>().is_ok_and(|cid| ignored.contains(&cid));
        for record in self
            .store
            .artifacts_of(|status| status == ArtifactStatus::Ignored)?
        {
            if !is_ignored(&record.cid) {
                batch = batch.known_artifact_status(record.cid, ArtifactStatus::Merged, None);
            }
        }
        for cid in ignored {
            let known = self.store.get_artifact(&cid.to_string())?;
            if let Some(record) = known.filter(|record| record.status != ArtifactStatus::Ignored) {
                let (status, reason) = (ArtifactStatus::Ignored, ArtifactReason::Unread);
                batch = batch.known_artifact_status(record.cid, status, Some(reason));
            }
        }
        if !batch.is_empty() {
            self.store.write(batch).await?;
        }
        Ok(())
    }

    /// Runs this node's gates on an artifact.
    fn judge(&self, artifact: &Verified<Artifact>) -> Result<(), Refused> {
        let state = self.dag.view();
        gates::check(
            state,
            artifact,
            &self.ethics,
            &*self.tools,
            self.identity.did(),
        )?;
        self.authors().judge(state, artifact)
    }

    /// Applies a person's approval or rejection of a waiting artifact.
    pub(super) async fn reviewed(
        &mut self,
        cid: Cid,
        verdict: Result<(), String>,
    ) -> Result<(), HiveError> {
        let stored = self.store.get_artifact(&cid.to_string())?;
        // Under automatic review, an artifact announced by another node has no stored record yet.
        let unrecorded = || {
            let waiting = self.backlog.artifact(&cid).filter(|_| verdict.is_err())?;
            let bytes = waiting.bytes.clone();
            Some(record(
                cid,
                &waiting.artifact,
                bytes,
                ArtifactStatus::Pending,
            ))
        };
        let record = stored
            .or_else(unrecorded)
            .ok_or(HiveError::UnknownArtifact(cid))?;
        let waits = match verdict {
            Ok(()) => record.status == ArtifactStatus::Review,
            Err(_) => {
                record.status == ArtifactStatus::Review
                    || record.status == ArtifactStatus::Pending
                    || self.own.contains_key(&cid)
            }
        };
        if !waits {
            return Err(HiveError::NotWaiting {
                cid,
                status: record.status,
            });
        }
        if let Err(reason) = verdict {
            self.announced.refuse(cid);
            self.rejected.insert(cid);
            let all: Vec<String> = self.rejected.iter().map(ToString::to_string).collect();
            let status = ArtifactStatus::Rejected;
            let rejected = Batch::new()
                .artifact(ArtifactRecord { status, ..record })
                .setting(REJECTED, json!(all));
            self.store.write(rejected).await?;
            // A partition's branch that contains the artifact can be settled now.
            self.heads.wake(now_ms());
            return self.refuse(cid, Refused::new(Gate::Review, reason)).await;
        }
        let artifact = block::open::<Artifact>(&cid, &record.bytes)
            .map_err(|error| Refused::new(Gate::Schema, error.to_string()))?;
        // The playbook may have changed since it was fetched.
        let me = self.identity.did();
        gates::check(self.dag.view(), &artifact, &self.ethics, &*self.tools, me)?;
        let audit = AuditRecord::new(now_text(), "user", "artifact_approved", "accepted")
            .about(cid.to_string());
        let batch = Batch::new()
            .artifact_status(cid.to_string(), ArtifactStatus::Pending, None)
            .audit(audit);
        self.store.write(batch).await?;
        self.offer(cid, artifact, record.bytes);
        Ok(())
    }

    /// Somebody offers an artifact to the MO.
    pub(super) fn artifact_announced(&mut self, cid: Cid, from: &Did) {
        let now = now_ms();
        self.backlog.expire(now);
        let stage = self.backlog.stage(&cid);
        let is_paused = matches!(stage, Some(Stage::Paused { .. }));
        if stage.is_some() && !is_paused || self.dag.view().applied(&cid) {
            return;
        }
        let refused = self.rejected.contains(&cid) || is_paused;
        let refused = refused || self.announced.offer(cid, from, now) == Offer::Refused;
        // The announcer missed the refusal, and would otherwise wait for as long as this MO is in office.
        if refused && let Some((gate, reason)) = self.reasons.repeat(&cid, from) {
            self.say_refused(cid, gate, reason);
        }
    }

    /// As MO, fetches an announced artifact.
    pub(super) fn fetch_artifact(&mut self, cid: Cid, sources: Vec<Did>) {
        let content = Unstored(self.content.clone());
        let state = self.snapshot.borrow().state.clone();
        self.beside(async move {
            let providers: Vec<String> = sources.iter().flat_map(Did::peer_id).collect();
            let result = match bundle::get(&content, &cid, &providers).await {
                Ok(bytes) => bundle::open_artifact(&cid, &bytes, None, &state)
                    .map(|artifact| (Box::new(artifact), bytes)),
                Err(error) => Err(error),
            };
            Done::Artifact(Fetched {
                cid,
                sources,
                result,
            })
        });
    }

    pub(super) async fn artifact_fetched(&mut self, fetched: Fetched) -> Result<(), HiveError> {
        let Fetched {
            cid,
            sources,
            result,
        } = fetched;
        let (artifact, bytes) = match result {
            Ok(fetched) => fetched,
            Err(error) if error.is_misbehaviour() => {
                self.blame(&sources, &error.to_string());
                self.announced.refuse(cid);
                let refused = match error {
                    BundleError::Unsound { gate, cause, .. } => Refused::new(gate, cause),
                    other => Refused::new(Gate::Schema, other.to_string()),
                };
                return self.refuse(cid, refused).await;
            }
            Err(error) => {
                tracing::debug!(%cid, %error, "an announced artifact could not be fetched");
                self.announced.retry(&cid, now_ms());
                return Ok(());
            }
        };
        if self.dag.view().applied(&cid) {
            self.announced.forget(&cid);
            return Ok(());
        }
        let author = artifact.author();
        if !self.may_be_ready(author) {
            self.announced.retry(&cid, now_ms());
            return Ok(());
        }
        let me = self.identity.did();
        let checked = gates::check(self.dag.view(), &artifact, &self.ethics, &*self.tools, me);
        let settled = checked.as_ref().is_err_and(|refused| !refused.waits);
        if !settled && !self.authors().knows(author) {
            // The author's presence may arrive after its artifact.
            self.announced.retry(&cid, now_ms());
            return Ok(());
        }
        let checked = checked.and_then(|()| self.authors().judge(self.dag.view(), &artifact));
        let waits = checked.as_ref().is_err_and(|refused| refused.waits);
        if waits && !self.may_wait(author) {
            self.announced.retry(&cid, now_ms());
            return Ok(());
        }
        if let Err(refused) = checked
            && !waits
        {
            return self.gate_refused(cid, *artifact, bytes, refused).await;
        }
        // A deferred artifact is merged later without another fetch, so charge it to the budget now.
        if !self.may_add(author, bytes.len()) {
            return self.refuse(cid, over_budget()).await;
        }
        self.announced.forget(&cid);
        let artifact = *artifact;
        let waiting = Waiting { artifact, bytes };
        if waits {
            self.defer(cid, waiting);
        } else {
            self.backlog.set(cid, Stage::Ready(waiting));
        }
        Ok(())
    }

    /// Whether another artifact of `author` may be queued for the next revision: one of its nodes must be
    /// below its limit. Unknown authors are stopped elsewhere.
    fn may_be_ready(&self, author: &Did) -> bool {
        let waiting = self.backlog.ready().map(|(_, one)| one.artifact.author());
        let authors = self.authors();
        waiting.clone().count() < READY
            && (!authors.knows(author) || authors.has_place(author, waiting, READY_OF_ONE))
    }

    /// Whether another artifact of `author` may be deferred: one of its nodes must be below its limit.
    fn may_wait(&mut self, author: &Did) -> bool {
        self.backlog.expire(now_ms());
        let waiting = self
            .backlog
            .deferred()
            .map(|(_, one)| one.artifact.author());
        waiting.clone().count() < DEFERRED
            && self.authors().has_place(author, waiting, DEFERRED_OF_ONE)
    }

    /// Keeps an artifact until everything it references is known. This node's own artifacts never expire.
    fn defer(&mut self, cid: Cid, artifact: Waiting) {
        let until_ms = match self.own.contains_key(&cid) {
            true => u64::MAX,
            false => now_ms().saturating_add(DEFERRED_MS),
        };
        self.backlog
            .set(cid, Stage::Deferred { artifact, until_ms });
    }

    /// After the playbook has grown, moves deferred artifacts whose references are now known to `ready`.
    pub(super) fn take_deferred(&mut self) {
        let (me, state) = (self.identity.did(), self.dag.view());
        let still_waits = |artifact: &Verified<Artifact>| {
            gates::check(state, artifact, &self.ethics, &*self.tools, me)
                .is_err_and(|refused| refused.waits)
        };
        self.backlog.resolve(|one| !still_waits(&one.artifact));
    }

    /// Why another node's artifact needs manual review, if it does.
    pub(super) fn is_for_a_person(&self, artifact: &Verified<Artifact>) -> Option<ReviewCause> {
        if !artifact.body().delta.set.is_empty() {
            return Some(ReviewCause::Settings);
        }
        (self.review == Review::Manual).then_some(ReviewCause::Manual)
    }

    /// Holds an artifact for manual review. An already reviewed artifact keeps its status.
    pub(super) async fn hold(
        &mut self,
        cid: Cid,
        artifact: &Verified<Artifact>,
        bytes: Vec<u8>,
        why: ReviewCause,
    ) -> Result<(), HiveError> {
        if self.rejected.contains(&cid) {
            // Do not fetch it again, although its author does not know of the rejection yet.
            self.announced.refuse(cid);
            return Ok(());
        }
        let known = self.store.get_artifact(&cid.to_string())?;
        // An artifact that only a gate or another node refused still goes to this node's reviewer.
        if let Some(known) = known.filter(|known| known.status != ArtifactStatus::Rejected) {
            if known.status == ArtifactStatus::Review {
                self.backlog.set(cid, Stage::Held);
            }
            return Ok(());
        }
        self.backlog.take(&cid);
        self.announced.forget(&cid);
        let author = artifact.author().to_string();
        let audit = AuditRecord::new(now_text(), author, "artifact_held", "accepted")
            .about(cid.to_string());
        let mut record = record(cid, artifact, bytes, ArtifactStatus::Review);
        record.reason = Some(ArtifactReason::Waits(why));
        let batch = Batch::new().artifact(record).audit(audit);
        self.store.write(batch).await?;
        self.backlog.set(cid, Stage::Held);
        Ok(())
    }

    /// Whether a waiting artifact passes this node's gates. A revert never does: only the MO that signed it
    /// may merge it.
    fn is_sound(&self, cid: &Cid) -> bool {
        let passes = |waiting: &Waiting| {
            let refused = self.judge(&waiting.artifact).err();
            !waiting.reverts() && refused.is_none_or(|refused| refused.waits)
        };
        self.backlog.artifact(cid).is_some_and(passes)
    }
}

/// The refusal for an artifact whose node has used up its hourly budget.
fn over_budget() -> Refused {
    let reason =
        "the MO has no budget left for its node's artifacts; it is offered again in an hour";
    Refused {
        relative: true,
        ..Refused::new(Gate::Budget, reason)
    }
}

pub(super) fn record(
    cid: Cid,
    artifact: &Verified<Artifact>,
    bytes: Vec<u8>,
    status: ArtifactStatus,
) -> ArtifactRecord {
    ArtifactRecord {
        cid: cid.to_string(),
        author: artifact.author().to_string(),
        twin_id: artifact.body().twin_id.clone(),
        status,
        reason: None,
        base: Some(artifact.body().base.to_string()),
        bytes,
        ts: rfc3339(from_unix_ms(artifact.body().timestamp)),
    }
}
