//! What the driver needs of the rest of the node, as small traits.

use pagi_macros::dyn_async;
use pagi_messages::Did;
use pagi_task::{LocalCapabilities, Outcome, TaskKey};
use tokio::sync::mpsc;

/// The transport to other nodes.
#[dyn_async]
pub trait Wire: Send + Sync {
    /// Publishes signed bytes to every node of the swarm.
    ///
    /// # Errors
    /// [`WireError`] where they were not handed over.
    async fn gossip(&self, data: Vec<u8>) -> Result<(), WireError>;

    /// Sends signed bytes to the node `to` only, so that no other node can read them.
    ///
    /// # Errors
    /// [`WireError`] if the node did not accept them.
    async fn send(&self, to: &Did, data: Vec<u8>) -> Result<(), WireError>;
}

/// Why a message was not sent. The machine resends important messages.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct WireError(pub String);

/// Runs other nodes' goals.
#[dyn_async]
pub trait Bench: Send + Sync {
    /// The capabilities that this node offers to others; `None` while it takes no work.
    async fn able(&self) -> Option<LocalCapabilities>;

    /// How busy this node is, in percent, while it runs `jobs` goals for other nodes.
    fn load(&self, jobs: usize) -> u8;

    /// Runs a job. Dropping the future cancels it.
    async fn run(&self, job: Job, progress: Progress) -> Outcome;
}

/// A goal of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The task; its asker is the node that wants the goal reached.
    pub task: TaskKey,
    /// The twin that works.
    pub twin: Did,
    /// The twin on whose behalf the asker asks, as claimed by the asker.
    pub asked_by: Did,
    /// The goal.
    pub goal: String,
}

/// A handle through which a job reports its progress.
#[derive(Clone, Debug)]
pub struct Progress {
    pub(crate) task: TaskKey,
    pub(crate) reports: mpsc::Sender<Report>,
}

impl Progress {
    /// Reports the job's progress in percent and its current activity. Dropped if the queue is full.
    pub fn say(&self, percent: u8, note: impl Into<String>) {
        let _ = self.reports.try_send(Report::Progress {
            task: self.task.clone(),
            percent,
            note: note.into(),
        });
    }
}

/// What a job tells its driver.
#[derive(Debug)]
pub(crate) enum Report {
    Progress {
        task: TaskKey,
        percent: u8,
        note: String,
    },
    Ended {
        task: TaskKey,
        attempt: u32,
        outcome: Outcome,
    },
}
