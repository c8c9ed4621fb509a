//! The Git bridge: playbook and artifacts in a Git repository, so that people can review on a forge.
//!
//! The layout is the earlier prototype's: `playbook.toml` on the main branch, and for each artifact a branch
//! `swarm/improvement/{timestamp}-{uuid}` with `hive_artifacts/{uuid}.toml` and the resulting playbook. The
//! bridge is off unless `[hive.git] remote` is set. Manual changes on the main branch are offered as an
//! artifact, and the playbook is written there again only once that change is adopted. A worker runs the
//! `git` program one job at a time. Twins only queue jobs, so a slow or missing forge blocks no goal. Each
//! job's result is in the audit log.

mod change;
mod copy;
mod intake;
mod worker;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use cid::Cid;
use pagi_messages::Verified;
use pagi_playbook::{Artifact, Merged, to_toml};
use pagi_store::{Store, StoreError};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{mpsc, oneshot, watch};
use uuid::Uuid;

use self::{copy::Copy, worker::Worker};
use crate::{Hive, HiveError};

/// The `twin_id` of artifacts that bring a person's change from the forge. The node signs them.
pub(crate) const FORGE: &str = "forge";
/// Maximum number of queued jobs.
const WAITING: usize = 64;
/// How long a caller waits for a job. Shorter than the timeout of a tool call.
const ANSWER: Duration = Duration::from_secs(20);

/// `[hive.git]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GitSection {
    /// Where to push: a path or URL that `git` takes. Empty: the bridge is off.
    pub remote: String,
    /// The branch that holds the playbook.
    pub branch: String,
    /// The program.
    pub program: PathBuf,
    /// Seconds between fetches of the main branch. 0: only `hive_pull` fetches.
    pub fetch_seconds: u32,
    /// Every lesson gets a branch, not only those of `hive_push`.
    pub branch_each_lesson: bool,
}

impl Default for GitSection {
    fn default() -> Self {
        Self {
            remote: String::new(),
            branch: "main".into(),
            program: "git".into(),
            fetch_seconds: 300,
            branch_each_lesson: false,
        }
    }
}

/// Why a job was not done.
#[derive(Debug, thiserror::Error)]
pub enum GitError {
    /// The settings cannot be used.
    #[error("[hive.git] {0}")]
    Settings(String),
    /// The `git` program cannot be run.
    #[error("`{program}` cannot be run ({cause}): install Git, or set [hive.git] program")]
    NoGit {
        /// The program.
        program: String,
        /// Why.
        cause: std::io::Error,
    },
    /// A Git command failed.
    #[error("git {what}: {said}")]
    Git {
        /// What was done.
        what: String,
        /// Its reason.
        said: String,
    },
    /// The remote already has identical content.
    #[error(
        "the main branch has this artifact and its playbook already: there is nothing to commit"
    )]
    NothingNew,
    /// A person changed the playbook there, and that change is not adopted.
    #[error("the playbook on the main branch was changed there and is left as it is: {0}")]
    NotAdopted(String),
    /// Another node wrote a playbook that this one does not have.
    #[error(
        "the main branch has the revision {0}, which this node does not know: wait until it has caught \
         up, or name another [hive.git] branch if that is another swarm's"
    )]
    Behind(Cid),
    /// The hive failed.
    #[error(transparent)]
    Hive(#[from] HiveError),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An existing branch blocks the name: Git stores branch `a` as a file, but `a/b` needs a folder `a`.
    #[error(
        "the repository has a branch `{0}`, so there can be none below `{0}/`: rename that branch"
    )]
    InTheWay(String),
    /// Git took too long.
    #[error("git {0} took longer than a minute")]
    Slow(String),
    /// The working copy cannot be written.
    #[error("{path}: {cause}")]
    File {
        /// Where.
        path: PathBuf,
        /// Why.
        cause: std::io::Error,
    },
    /// Too many jobs wait.
    #[error("{WAITING} jobs wait for Git already; see `pagi audit` for why they do not end")]
    Busy,
    /// The job had not ended when its caller stopped waiting.
    #[error("Git has not finished yet; `pagi audit` will say how it ended")]
    Unfinished,
}

/// The errors of the last read and the last write of the repository.
#[derive(Default)]
struct Problems {
    reading: Option<String>,
    writing: Option<String>,
}

/// One write to the repository.
enum Job {
    /// The playbook's head at the time of the request, and where to send the result.
    Playbook(Cid, oneshot::Sender<Result<(), GitError>>),
    Lesson(Box<Lesson>),
}

/// An artifact as its branch shows it.
struct Lesson {
    branch: String,
    uuid: Uuid,
    title: String,
    /// The text of its file.
    toml: String,
    merged: Merged,
}

impl Lesson {
    fn new(cid: Cid, signed: &Verified<Artifact>) -> Self {
        let artifact = signed.body();
        let uuid = artifact.nonce.parse().unwrap_or_else(|_| Uuid::new_v4());
        let document = json!({
            "cid": cid.to_string(), "author": signed.author(), "twin_id": artifact.twin_id,
            "base": artifact.base.to_string(), "timestamp": artifact.timestamp,
            "critique": artifact.critique, "delta": artifact.delta, "evidence": artifact.evidence,
        });
        Self {
            branch: format!("swarm/improvement/{}-{uuid}", stamp(artifact.timestamp)),
            uuid,
            title: short(&artifact.critique, 72),
            toml: to_toml(&document),
            merged: Merged {
                artifact: cid,
                author: signed.author().clone(),
                delta: artifact.delta.clone(),
            },
        }
    }
}

/// A handle for queueing jobs.
#[derive(Clone)]
pub struct Bridge {
    queue: mpsc::Sender<Job>,
    problems: watch::Receiver<Problems>,
}

impl Bridge {
    /// The bridge and its worker; none where it is off.
    ///
    /// # Errors
    /// [`GitError::Settings`].
    pub fn open(
        section: &GitSection,
        data_dir: &Path,
        store: Store,
        hive: Hive,
    ) -> Result<Option<(Self, impl Future<Output = ()> + Send + use<>)>, GitError> {
        let remote = section.remote.trim();
        if remote.is_empty() {
            return Ok(None);
        }
        if remote.starts_with('-') || remote.starts_with("ext::") {
            let why = "remote: give a path or a URL (https://…, ssh://…, git@host:path)";
            return Err(GitError::Settings(why.into()));
        }
        if !is_branch(&section.branch) {
            let why = "branch: give a branch's name, such as \"main\"";
            return Err(GitError::Settings(why.into()));
        }
        let (queue, jobs) = mpsc::channel::<Job>(WAITING);
        let copy = Copy {
            program: section.program.clone(),
            remote: remote.to_owned(),
            branch: section.branch.clone(),
            dir: data_dir.join("git"),
        };
        let (report, problems) = watch::channel(Problems::default());
        let worker = Worker {
            copy,
            store,
            hive,
            report,
        };
        let bridge = Self { queue, problems };
        Ok(Some((bridge, worker.run(section.clone(), jobs))))
    }

    /// The error of the last read or write of the repository. `None` if both succeeded.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let problems = self.problems.borrow();
        problems
            .reading
            .as_ref()
            .or(problems.writing.as_ref())
            .cloned()
    }

    /// Queues the playbook for the main branch; `head` identifies the job in the audit log. Manual changes on
    /// that branch are imported first.
    ///
    /// # Errors
    /// [`GitError::Busy`].
    pub fn queue_playbook(&self, head: Cid) -> Result<(), GitError> {
        let job = Job::Playbook(head, oneshot::channel().0);
        self.queue.try_send(job).map_err(|_| GitError::Busy)
    }

    /// As [`Bridge::queue_playbook`], and waits for the job to end.
    ///
    /// # Errors
    /// Why the playbook was not written, or [`GitError::Unfinished`] while the job goes on.
    pub async fn playbook(&self, head: Cid) -> Result<(), GitError> {
        let (reply, ended) = oneshot::channel();
        let job = Job::Playbook(head, reply);
        self.queue.try_send(job).map_err(|_| GitError::Busy)?;
        match tokio::time::timeout(ANSWER, ended).await {
            Ok(Ok(done)) => done,
            Ok(Err(_)) => Err(HiveError::Closed.into()),
            Err(_) => Err(GitError::Unfinished),
        }
    }

    /// Queues an artifact for its own branch, with the resulting playbook. Returns the branch name.
    ///
    /// # Errors
    /// [`GitError::Busy`].
    pub fn artifact(&self, cid: Cid, artifact: &Verified<Artifact>) -> Result<String, GitError> {
        let lesson = Box::new(Lesson::new(cid, artifact));
        let branch = lesson.branch.clone();
        let job = Job::Lesson(lesson);
        self.queue.try_send(job).map_err(|_| GitError::Busy)?;
        Ok(branch)
    }
}

/// The first line of `text`, cut to `most` characters.
fn short(text: &str, most: usize) -> String {
    let line = text.lines().next().unwrap_or_default().chars();
    line.filter(|c| !c.is_control()).take(most).collect()
}

/// A timestamp that is valid in a branch name, such as `20261124T131500Z`.
fn stamp(milliseconds: u64) -> String {
    let text = pagi_messages::event::rfc3339(pagi_messages::event::from_unix_ms(milliseconds));
    let seconds = text
        .split('.')
        .next()
        .unwrap_or(&text)
        .trim_end_matches('Z');
    let digits: String = seconds
        .chars()
        .filter(|c| c.is_ascii_digit() || *c == 'T')
        .collect();
    format!("{digits}Z")
}

fn is_branch(name: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "._/-".contains(c);
    !name.is_empty()
        && name.chars().all(plain)
        && !name.starts_with(['-', '/', '.'])
        && !name.ends_with(['/', '.'])
        && !name.contains("..")
        && !name.contains("//")
        && !name.ends_with(".lock")
}

#[cfg(test)]
mod tests;
