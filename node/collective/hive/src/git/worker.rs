//! Runs the bridge's jobs one at a time, and polls the forge between them.

use std::{collections::BTreeSet, time::Duration};

use cid::Cid;
use pagi_api::now_text;
use pagi_messages::{ArtifactStatus, EventType};
use pagi_playbook::{Artifact, block};
use pagi_store::{AuditRecord, EventFilter, Store};
use serde_json::json;
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

use super::{
    FORGE, GitError, GitSection, Job, Lesson, Problems, change,
    copy::{Copy, PLAYBOOK},
};
use crate::{Hive, library::Snapshot};

/// Maximum number of attempts to push the playbook, since another push may win the race.
const TRIES: usize = 3;
/// The setting that names the newest artifacts which need no branch any more.
const BRANCHED: &str = "git.branched";
/// Number of newest artifacts scanned for lessons without a branch.
const NEWEST: usize = 256;

pub(super) struct Worker {
    pub(super) copy: Copy,
    pub(super) store: Store,
    pub(super) hive: Hive,
    pub(super) report: watch::Sender<Problems>,
}

impl Worker {
    /// Works until the bridge is dropped or the store is closed.
    pub(super) async fn run(self, section: GitSection, mut jobs: mpsc::Receiver<Job>) {
        let filter = EventFilter {
            event_type: Some(EventType::ArtifactPublished),
            ..EventFilter::default()
        };
        let last = self.store.last_event_seq().unwrap_or_default();
        let mut published = self.store.follow(last, filter);
        let (mut next_look, mut warned) = (Instant::now(), None);
        loop {
            if section.branch_each_lesson
                && let Err(error) = self.branch_lessons().await
            {
                tracing::warn!(%error, "lessons wait for their branches");
            }
            tokio::select! {
                job = jobs.recv() => match job {
                    Some(job) => self.work(job).await,
                    None => return,
                },
                () = sleep_until(next_look), if section.fetch_seconds > 0 => {
                    let problem = self.look().await.err().map(|error| error.to_string());
                    if let Some(error) = problem.as_ref().filter(|_| problem != warned) {
                        tracing::warn!(%error, "the Git repository is not taken in");
                    }
                    warned = problem;
                    next_look = Instant::now() + Duration::from_secs(section.fetch_seconds.into());
                }
                event = published.next(), if section.branch_each_lesson => match event {
                    Ok(Some(_)) => {},
                    _ => return,
                },
            }
        }
    }

    async fn work(&self, job: Job) {
        match job {
            Job::Playbook(head, reply) => {
                let done = self.put_playbook().await;
                self.record(&head, &self.copy.branch, &done).await;
                let _ = reply.send(done);
            }
            Job::Lesson(lesson) => {
                let done = self.wrote(self.put_lesson(&lesson).await);
                self.record(&lesson.merged.artifact, &lesson.branch, &done)
                    .await;
            }
        }
    }

    /// Imports the main branch and records the result.
    async fn look(&self) -> Result<Snapshot, GitError> {
        let taken = self.take_in().await;
        let problem = taken.as_ref().err().map(ToString::to_string);
        self.report.send_modify(|last| last.reading = problem);
        taken
    }

    /// Records the result of a write.
    fn wrote(&self, done: Result<(), GitError>) -> Result<(), GitError> {
        let problem = match &done {
            Ok(()) | Err(GitError::NothingNew) => None,
            Err(error) => Some(error.to_string()),
        };
        self.report.send_modify(|last| last.writing = problem);
        done
    }

    async fn put_playbook(&self) -> Result<(), GitError> {
        let mut last = Ok(());
        for _ in 0..TRIES {
            let now = self.look().await?;
            last = self.copy.put_playbook(now.head, &now.state.to_toml()).await;
            if last.is_ok() {
                break;
            }
        }
        self.wrote(last)
    }

    async fn put_lesson(&self, lesson: &Lesson) -> Result<(), GitError> {
        self.copy.prepare().await?;
        let mut playbook = None;
        if let Some(tip) = self.copy.tip().await?
            && let Some(file) = self.copy.find(&tip, PLAYBOOK).await?
            && let Some(main) = self.copy.read(&file).await?
        {
            playbook = change::with_lesson(&main, &lesson.merged);
        }
        let playbook = playbook.unwrap_or_else(|| {
            let state = self.hive.playbook().state;
            state.preview(vec![lesson.merged.clone()]).to_toml()
        });
        self.copy.put_lesson(lesson, &playbook).await
    }

    /// Gives each new lesson a branch, once: a branch that a person deleted does not come back.
    async fn branch_lessons(&self) -> Result<(), GitError> {
        let records = self.store.newest_artifacts(NEWEST)?;
        let stored = self.store.get_setting(BRANCHED)?;
        let mut done: BTreeSet<String> = match stored.map(serde_json::from_value) {
            Some(Ok(done)) => done,
            _ => {
                // What was settled before the option was set needs no review.
                let old = records
                    .iter()
                    .filter(|one| one.status != ArtifactStatus::Review);
                let old = old.map(|one| one.cid.clone()).collect::<BTreeSet<_>>();
                self.store.put_setting(BRANCHED, json!(old)).await?;
                old
            }
        };
        done.retain(|cid| records.iter().any(|one| one.cid == *cid));
        for record in records.iter().rev() {
            if done.contains(&record.cid) || record.status == ArtifactStatus::Rejected {
                continue;
            }
            let Ok(cid) = record.cid.parse::<Cid>() else {
                continue;
            };
            let artifact = block::open::<Artifact>(&cid, &record.bytes).ok();
            if let Some(artifact) = artifact.filter(|artifact| teaches(artifact.body())) {
                let lesson = Lesson::new(cid, &artifact);
                match self.wrote(self.put_lesson(&lesson).await) {
                    Ok(()) => self.record(&cid, &lesson.branch, &Ok(())).await,
                    Err(GitError::NothingNew) => {}
                    Err(error) => return Err(error),
                }
            }
            done.insert(record.cid.clone());
            self.store.put_setting(BRANCHED, json!(done)).await?;
        }
        Ok(())
    }

    /// Writes how a job ended to the audit log.
    async fn record(&self, subject: &Cid, branch: &str, done: &Result<(), GitError>) {
        let (mut verdict, mut detail) = ("accepted", json!({"branch": branch}));
        if let Err(error) = done {
            tracing::warn!(%error, "the Git repository was not brought up to date");
            (verdict, detail["error"]) = ("failed", json!(error.to_string()));
        }
        let record = AuditRecord::new(now_text(), "hive", "git_mirrored", verdict)
            .about(subject.to_string())
            .with_detail(detail);
        if let Err(error) = self.store.append_audit(record).await {
            tracing::error!(%error, "the audit log cannot be written");
        }
    }
}

/// Whether an artifact has something for a person to read that is not from the forge itself.
fn teaches(artifact: &Artifact) -> bool {
    let delta = &artifact.delta;
    let only_counts = delta.cases.is_empty() && delta.bullets.is_empty() && delta.set.is_empty();
    !only_counts && artifact.twin_id != FORGE
}
