//! Imports manual changes from the main branch.

use cid::Cid;
use pagi_api::{now_ms, now_text};
use pagi_messages::ArtifactStatus;
use pagi_playbook::{Artifact, Delta, Evidence, State, block};
use pagi_store::{AuditRecord, Batch};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    FORGE, GitError,
    change::{self, Unfit},
    copy::{Blob, Edits, PLAYBOOK},
    short,
    worker::Worker,
};
use crate::{HiveError, library::Snapshot};

/// The setting that holds the [`Progress`].
const PROGRESS: &str = "git.intake";

/// How far the main branch has been imported.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Progress {
    /// The newest commit whose playbook is adopted.
    adopted: Option<String>,
    offer: Option<Offer>,
    /// The commit and verdict last written to the audit log, so that each poll does not repeat them.
    told: Option<(String, String)>,
}

/// A change that was submitted to the hive.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Offer {
    /// The main branch when it was offered.
    tip: String,
    /// Git's hash of the playbook there.
    blob: String,
    artifacts: Vec<String>,
}

/// What has become of a change.
enum Verdict {
    Adopted,
    /// This artifact is not judged yet.
    Waits(String),
    /// Why it is not adopted.
    Refused(String),
}

impl Worker {
    /// Fetches the main branch and offers its manual changes to the hive. Returns the playbook that may
    /// overwrite the branch's.
    ///
    /// # Errors
    /// [`GitError::NotAdopted`] and [`GitError::Behind`] where nothing may be written.
    pub(super) async fn take_in(&self) -> Result<Snapshot, GitError> {
        self.copy.prepare().await?;
        let Some(tip) = self.copy.tip().await? else {
            return Ok(self.hive.playbook());
        };
        let (written, revision) = self.copy.last_written(&tip).await?.unzip();
        if let Some(revision) = revision.flatten()
            && self.hive.state_at(revision).await?.is_none()
        {
            return Err(GitError::Behind(revision));
        }
        let now = self.hive.playbook();
        let stored = self.store.get_setting(PROGRESS)?.unwrap_or_default();
        let before: Progress = serde_json::from_value(stored).unwrap_or_default();
        let mut progress = before.clone();
        let judged = self.judge(&mut progress, written, &tip, &now).await?;

        let (mut batch, mut outcome) = (Batch::new(), Ok(now));
        if let Some((edits, verdict)) = judged {
            let (word, why) = match verdict {
                Verdict::Adopted => ("accepted", None),
                Verdict::Waits(cid) => (
                    "waiting",
                    Some(format!(
                        "it is not judged yet; see `pagi artifact show {cid}`"
                    )),
                ),
                Verdict::Refused(why) => (
                    "refused",
                    Some(format!("{why}; correct or revert it there")),
                ),
            };
            let told = Some((edits.commit.clone(), word.to_owned()));
            if std::mem::replace(&mut progress.told, told.clone()) != told {
                let record = AuditRecord::new(now_text(), "hive", "git_taken_in", word);
                let detail = json!({"people": edits.people, "reason": why});
                batch = batch.audit(record.about(edits.commit).with_detail(detail));
            }
            outcome = why.map_or(outcome, |why| Err(GitError::NotAdopted(why)));
        }
        if progress != before {
            self.store
                .write(batch.setting(PROGRESS, json!(progress)))
                .await?;
        }
        outcome
    }

    /// Advances the import of the change at `tip` by one step. `None` if there is no change.
    async fn judge(
        &self,
        progress: &mut Progress,
        written: Option<String>,
        tip: &str,
        now: &Snapshot,
    ) -> Result<Option<(Edits, Verdict)>, GitError> {
        let base = self.base(progress, &written, tip).await?;
        let mut edits = self.copy.edits(base.as_deref(), tip).await?;
        let file = self.copy.find(tip, PLAYBOOK).await?;
        let is_same = |offer: &Offer| file.as_ref().is_some_and(|file| file.id == offer.blob);
        let mut refusal = None;
        // One change at a time: if this one is adopted, it is the base of the next.
        if let Some(offer) = progress.offer.clone() {
            match self.fate(&offer, &now.state)? {
                waits @ Verdict::Waits(_) => {
                    if let Some(base) = &base {
                        self.approve_meanwhile(base, tip, &now.state).await?;
                    }
                    return Ok(Some((edits, waits)));
                }
                Verdict::Refused(why) if is_same(&offer) => refusal = Some(why),
                Verdict::Refused(_) => progress.offer = None,
                Verdict::Adopted if is_same(&offer) => {
                    (progress.adopted, progress.offer) = (Some(tip.to_owned()), None);
                    return Ok(Some((edits, Verdict::Adopted)));
                }
                Verdict::Adopted => (progress.adopted, progress.offer) = (Some(offer.tip), None),
            }
        }
        let base = self.base(progress, &written, tip).await?;
        let old = match &base {
            Some(base) => self.copy.find(base, PLAYBOOK).await?,
            None => None,
        };
        if old == file {
            return Ok(None);
        }
        edits = self.copy.edits(base.as_deref(), tip).await?;
        let old = self.document(old.as_ref()).await?.ok();
        let edited = self.document(file.as_ref()).await?;
        let wanted = edited.and_then(|edited| change::wanted(old.as_ref(), &edited, &now.state));
        let verdict = match (wanted, refusal) {
            (Err(unfit), _) => Verdict::Refused(unfit.to_string()),
            (Ok(delta), _) if delta.is_empty() => {
                (progress.adopted, progress.offer) = (Some(tip.to_owned()), None);
                Verdict::Adopted
            }
            (Ok(_), Some(why)) => Verdict::Refused(why),
            (Ok(delta), None) => {
                let lessons = match &base {
                    Some(base) => self.copy.lessons_between(base, tip).await?,
                    None => Vec::new(),
                };
                match self.offer(delta, &lessons, &edits, now).await {
                    Ok(artifacts) => {
                        let waits = Verdict::Waits(artifacts.last().cloned().unwrap_or_default());
                        let (tip, blob) = (tip.to_owned(), file.map(|file| file.id));
                        let blob = blob.unwrap_or_default();
                        progress.offer = Some(Offer {
                            tip,
                            blob,
                            artifacts,
                        });
                        waits
                    }
                    Err(HiveError::Refused(refused)) => Verdict::Refused(refused.to_string()),
                    Err(error) => return Err(error.into()),
                }
            }
        };
        Ok(Some((edits, verdict)))
    }

    /// The newest commit before `tip` that has nothing left to import.
    async fn base(
        &self,
        progress: &Progress,
        written: &Option<String>,
        tip: &str,
    ) -> Result<Option<String>, GitError> {
        let Some(adopted) = &progress.adopted else {
            return Ok(written.clone());
        };
        let is_newer = match written {
            Some(written) => self.copy.leads_to(written, adopted).await?,
            None => true,
        };
        let counts = is_newer && self.copy.leads_to(adopted, tip).await?;
        Ok(if counts { &progress.adopted } else { written }.clone())
    }

    async fn document(&self, file: Option<&Blob>) -> Result<Result<Value, Unfit>, GitError> {
        let text = match file {
            Some(file) => self.copy.read(file).await?,
            None => None,
        };
        Ok(text
            .ok_or(Unfit::NoFile)
            .and_then(|text| Ok(change::read(&text)?)))
    }

    /// The hive's verdict on an offer.
    fn fate(&self, offer: &Offer, state: &State) -> Result<Verdict, GitError> {
        let mut verdict = Verdict::Adopted;
        for cid in &offer.artifacts {
            if cid.parse().is_ok_and(|cid| state.applied(&cid)) {
                continue;
            }
            verdict = match self.store.get_artifact(cid)? {
                Some(record) if record.status != ArtifactStatus::Rejected => {
                    return Ok(Verdict::Waits(cid.clone()));
                }
                record => {
                    let reason = record.and_then(|record| record.reason);
                    let gone = || format!("its artifact {cid} is gone");
                    Verdict::Refused(reason.map_or_else(gone, |reason| reason.to_string()))
                }
            };
        }
        Ok(verdict)
    }

    /// Approves the lessons merged after `base`: they do not depend on the change that waits.
    async fn approve_meanwhile(
        &self,
        base: &str,
        tip: &str,
        state: &State,
    ) -> Result<(), GitError> {
        let old = self.copy.find(base, PLAYBOOK).await?;
        let old = self.document(old.as_ref()).await?.ok();
        let file = self.copy.find(tip, PLAYBOOK).await?;
        let edited = self.document(file.as_ref()).await?;
        let wanted = edited.and_then(|edited| change::wanted(old.as_ref(), &edited, state));
        // A refusal is reported when that change is processed.
        let Ok(mut delta) = wanted else {
            return Ok(());
        };
        let lessons = self.copy.lessons_between(base, tip).await?;
        match self.approve(&mut delta, &lessons, state).await {
            Ok(_) | Err(HiveError::Refused(_)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Approves the `lessons` that are waiting on this node and fully contained in `delta`. Removes them from
    /// `delta` and returns their CIDs.
    async fn approve(
        &self,
        delta: &mut Delta,
        lessons: &[Cid],
        state: &State,
    ) -> Result<Vec<String>, HiveError> {
        let mut artifacts = Vec::new();
        for cid in lessons {
            let Some(record) = self.store.get_artifact(&cid.to_string())? else {
                continue;
            };
            let Ok(lesson) = block::open::<Artifact>(cid, &record.bytes) else {
                continue;
            };
            let waits = matches!(
                record.status,
                ArtifactStatus::Review | ArtifactStatus::Pending
            );
            if waits && change::take_out(delta, lesson.body().delta.clone(), state) {
                if record.status == ArtifactStatus::Review {
                    self.hive.review(*cid, Ok(())).await?;
                }
                artifacts.push(record.cid);
            }
        }
        Ok(artifacts)
    }

    /// Submits a change to the hive, and returns the artifacts that carry it. `lessons`, whose branches were
    /// merged, are approved if they are waiting on this node. The rest becomes one artifact that credits the
    /// authors of `edits`.
    async fn offer(
        &self,
        mut delta: Delta,
        lessons: &[Cid],
        edits: &Edits,
        now: &Snapshot,
    ) -> Result<Vec<String>, HiveError> {
        let mut artifacts = self.approve(&mut delta, lessons, &now.state).await?;
        if delta.is_empty() {
            return Ok(artifacts);
        }
        let people: Vec<&str> = edits.people.iter().map(String::as_str).collect();
        let note = format!(
            "commit {} by {}",
            short(&edits.commit, 12),
            people.join(", ")
        );
        let artifact = Artifact {
            twin_id: FORGE.into(),
            base: now.head,
            critique: format!("From the forge: {}", edits.subject),
            delta,
            evidence: Evidence {
                status: "by hand".into(),
                note,
                ..Evidence::default()
            },
            timestamp: now_ms(),
            nonce: Uuid::new_v4().to_string(),
        };
        artifacts.push(self.hive.publish_own(artifact).await?.to_string());
        Ok(artifacts)
    }
}
