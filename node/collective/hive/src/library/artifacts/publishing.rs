//! Publishes, announces and reverts artifacts on behalf of this node.

use std::collections::BTreeSet;

use cid::Cid;
use pagi_api::now_ms;
use pagi_messages::{
    ArtifactReason, ArtifactStatus, Coordination, Event, EventType, Gate, ReviewCause, Verified,
    event::{from_unix_ms, rfc3339},
};
use pagi_playbook::{Artifact, Delta, Evidence, block, delta::MAX_REVERTS};
use pagi_store::{AuditRecord, Batch};
use serde_json::json;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::{
    super::{Done, Library, Review, Waiting, offered::Offered},
    READY_OF_ONE, record,
};
use crate::{
    error::HiveError, gates::Refused, git::FORGE, library::backlog::Stage, ports::NetworkError,
};

/// The result of storing the blocks of this node's artifacts.
pub(in crate::library) struct Published {
    artifacts: Vec<Sealed>,
    stored: Result<(), NetworkError>,
    reply: oneshot::Sender<Result<Cid, HiveError>>,
}

/// An artifact with its block.
pub(in crate::library) type Sealed = (Cid, Verified<Artifact>, Vec<u8>);

impl Library {
    /// Checks a group of this node's artifacts and stores their blocks. Continues in
    /// [`published`](Self::published).
    pub(in crate::library) fn publish(
        &mut self,
        artifacts: Vec<Verified<Artifact>>,
        reply: oneshot::Sender<Result<Cid, HiveError>>,
    ) {
        let sealed = artifacts.into_iter().map(|one| self.seal_own(one));
        let artifacts: Vec<Sealed> = match sealed.collect() {
            Ok(artifacts) => artifacts,
            Err(error) => {
                let _ = reply.send(Err(error));
                return;
            }
        };
        let content = self.content.clone();
        self.beside(async move {
            let mut stored = Ok(());
            for (_, _, bytes) in &artifacts {
                if stored.is_ok() {
                    stored = content.put(bytes.clone()).await.map(drop);
                }
            }
            Done::Published(Published {
                artifacts,
                stored,
                reply,
            })
        });
    }

    /// Passes an artifact of this node through its own gates.
    pub(in crate::library) fn seal_own(
        &self,
        artifact: Verified<Artifact>,
    ) -> Result<Sealed, HiveError> {
        // The author of anything this node publishes is one of its own twins.
        let me = self.identity.did();
        self.authors().heard(artifact.author(), me, now_ms());
        self.judge(&artifact)?;
        let (cid, bytes) = block::seal(&artifact)?;
        Ok((cid, artifact, bytes))
    }

    /// Records own artifacts durably, announces them, and only then acknowledges the first.
    pub(in crate::library) async fn published(
        &mut self,
        published: Published,
    ) -> Result<(), HiveError> {
        let Published {
            artifacts,
            stored,
            reply,
        } = published;
        let Some(first) = artifacts.first().map(|(cid, ..)| *cid) else {
            return Ok(());
        };
        if let Err(error) = stored {
            let _ = reply.send(Err(error.into()));
            return Ok(());
        }
        let is_held = |artifact: &Verified<Artifact>| {
            // The node signs what comes from a forge, but somebody else wrote it.
            let is_the_nodes =
                artifact.author() == self.identity.did() && artifact.body().twin_id != FORGE;
            self.review == Review::Manual && !is_the_nodes
        };
        let batch = artifacts.iter().fold(Batch::new(), |batch, one| {
            publication(batch, one, is_held(&one.1))
        });
        let (held, announced): (Vec<Sealed>, Vec<Sealed>) = artifacts
            .into_iter()
            .partition(|(_, artifact, _)| is_held(artifact));
        if let Err(error) = self.store.write(batch).await {
            let _ = reply.send(Err(error.into()));
            return Ok(());
        }
        for (cid, ..) in held {
            self.backlog.set(cid, Stage::Held);
        }
        for (cid, artifact, bytes) in announced {
            self.offer(cid, artifact, bytes);
        }
        let _ = reply.send(Ok(first));
        Ok(())
    }

    /// Queues and announces an artifact of this node for the next revision, whichever node makes it.
    pub(in crate::library) fn offer(
        &mut self,
        cid: Cid,
        artifact: Verified<Artifact>,
        bytes: Vec<u8>,
    ) {
        let waiting = Waiting { artifact, bytes };
        if waiting.reverts() {
            // A manual revert does not wait for the task suite.
            self.judging.cancel();
        }
        self.backlog.set(cid, Stage::Ready(waiting));
        let (mut offered, timestamp) = (Offered::new(BTreeSet::new()), now_ms());
        self.outbox
            .say(Coordination::ArtifactPublished { cid, timestamp });
        offered.announced(timestamp);
        self.own.insert(cid, offered);
    }

    /// Announces own artifacts that nobody merged yet.
    pub(in crate::library) fn announce_own(&mut self) {
        if self.my_office().is_some() {
            return;
        }
        let mo = self.office.borrow().as_ref().map(|now| now.mo.clone());
        let timestamp = now_ms();
        let all = self.own.iter_mut();
        let due = all.filter(|(_, offered)| offered.is_due(mo.as_ref(), timestamp));
        for (&cid, offered) in due.take(READY_OF_ONE) {
            let message = Coordination::ArtifactPublished { cid, timestamp };
            if self.outbox.say(message) {
                offered.announced(timestamp);
            }
        }
    }

    /// As MO, reverts artifacts.
    pub(in crate::library) fn revert(
        &mut self,
        artifacts: Vec<Cid>,
        reason: String,
        reply: oneshot::Sender<Result<Cid, HiveError>>,
    ) {
        if self.my_office().is_none() {
            let _ = reply.send(Err(HiveError::NotMo));
            return;
        }
        let is_barred = |cid: &Cid| self.dag.view().is_barred(cid);
        if !artifacts.is_empty() && artifacts.iter().all(is_barred) {
            let refused = Refused::new(Gate::Novelty, "all of them are reverted already");
            let _ = reply.send(Err(refused.into()));
            return;
        }
        // One artifact holds at most `MAX_REVERTS` reverts; all parts go into one revision.
        let mut parts: Vec<&[Cid]> = artifacts.chunks(MAX_REVERTS).collect();
        if parts.is_empty() {
            // Let a gate report the error for an empty revert.
            parts.push(&[]);
        }
        let signed = parts.into_iter().map(|part| {
            let artifact = Artifact {
                twin_id: "node".into(),
                base: self.dag.head(),
                critique: reason.clone(),
                delta: Delta {
                    revert: part.to_vec(),
                    ..Delta::default()
                },
                evidence: Evidence {
                    status: "by hand".into(),
                    ..Evidence::default()
                },
                timestamp: now_ms(),
                nonce: Uuid::new_v4().to_string(),
            };
            Verified::sign(&self.identity, artifact)
        });
        match signed.collect() {
            Ok(signed) => self.publish(signed, reply),
            Err(error) => {
                let _ = reply.send(Err(error.into()));
            }
        }
    }
}

/// Adds the record, event and audit entry of an own artifact to a batch.
pub(in crate::library) fn publication(
    batch: Batch,
    (cid, artifact, bytes): &Sealed,
    held: bool,
) -> Batch {
    let now = from_unix_ms(now_ms());
    let body = artifact.body();
    let event = Event::new(
        Uuid::new_v4(),
        now,
        EventType::ArtifactPublished,
        "hive",
        json!({"cid": cid.to_string(), "critique": body.critique,
               "base": body.base.to_string(), "held": held}),
    )
    .about_twin(&body.twin_id)
    .about(cid.to_string());
    let (action, status) = if held {
        ("artifact_held", ArtifactStatus::Review)
    } else {
        ("artifact_published", ArtifactStatus::Pending)
    };
    let author = artifact.author().to_string();
    let audit = AuditRecord::new(rfc3339(now), author, action, "accepted").about(cid.to_string());
    let mut record = record(*cid, artifact, bytes.clone(), status);
    record.reason = held.then_some(ArtifactReason::Waits(ReviewCause::Manual));
    batch.artifact(record).event(event).audit(audit)
}
