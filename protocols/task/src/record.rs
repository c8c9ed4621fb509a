//! What must survive a crash: each task's record, asked or worked on.

use std::collections::BTreeMap;

use pagi_messages::Did;
use serde::{Deserialize, Serialize};

use crate::{
    io::FailReason,
    message::Verdict,
    task::{Outcome, TaskId, TaskKey, TaskSpec},
};

/// Who was given a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worker {
    /// The node.
    pub did: Did,
    /// Its twin.
    pub twin: Did,
}

/// The state of one of this node's own tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all = "snake_case")]
pub enum Phase {
    /// A worker is sought.
    Open {
        /// The worker of the current attempt, if it only fell silent. If it reports back before another
        /// worker is found, it keeps the task.
        last: Option<Worker>,
    },
    /// A worker has it.
    Assigned {
        /// The worker.
        worker: Worker,
    },
    /// It is done.
    Done {
        /// Whose result it is.
        worker: Worker,
        /// The output.
        output: String,
    },
    /// It is over without a result.
    Failed {
        /// Why.
        reason: FailReason,
        /// The worker of the last attempt, if the task failed only by its deadline. Its result is still accepted.
        #[serde(default)]
        last: Option<Worker>,
    },
}

/// One of this node's own tasks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AskedRecord {
    /// The task.
    pub spec: TaskSpec,
    /// The attempt last assigned; 0 before the first.
    pub attempt: u32,
    /// The task's state.
    pub phase: Phase,
    /// How many failed attempts each node reported.
    pub tried: BTreeMap<Did, u32>,
}

impl AskedRecord {
    /// Whether it is done or failed.
    #[must_use]
    pub fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Done { .. } | Phase::Failed { .. })
    }

    /// The lowest attempt whose worker is still wanted.
    pub(crate) fn wanted_from(&self) -> u32 {
        match &self.phase {
            Phase::Assigned { .. }
            | Phase::Open { last: Some(_) }
            | Phase::Failed { last: Some(_), .. } => self.attempt,
            Phase::Open { last: None } => self.attempt.saturating_add(1),
            Phase::Done { .. } | Phase::Failed { last: None, .. } => u32::MAX,
        }
    }

    /// The worker of the present attempt, while it is wanted.
    pub(crate) fn wanted(&self) -> Option<&Worker> {
        match &self.phase {
            Phase::Assigned { worker } => Some(worker),
            Phase::Open { last } | Phase::Failed { last, .. } => last.as_ref(),
            Phase::Done { .. } => None,
        }
    }
}

/// The state of another node's task on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum WorkState {
    /// It is worked on.
    Running {
        /// The goal.
        goal: String,
        /// How often this work was begun.
        starts: u32,
    },
    /// There is a result, not yet acknowledged.
    Finished {
        /// The result.
        outcome: Outcome,
    },
    /// It is over for this node. Kept for a while, so that a late copy of the assignment does not
    /// begin it again.
    Settled {
        /// What became of it.
        verdict: Verdict,
        /// Whether this node could not do it.
        failed: bool,
    },
}

/// Another node's task that was assigned to this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkedRecord {
    /// The latest attempt this node was given.
    pub attempt: u32,
    /// The twin that works.
    pub twin: Did,
    /// The twin that asked.
    pub asked_by: Did,
    /// When the result is no longer wanted, in milliseconds since the Unix epoch.
    pub deadline_ms: u64,
    /// The task's state.
    pub state: WorkState,
}

/// One change to the persisted state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Stores the record of one of this node's tasks; `None` deletes it.
    Asked(TaskId, Option<AskedRecord>),
    /// Stores the record of another node's task; `None` deletes it.
    Worked(TaskKey, Option<WorkedRecord>),
}

/// All that must survive a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Durable {
    /// Own tasks.
    pub asked: BTreeMap<TaskId, AskedRecord>,
    /// Tasks of others.
    pub worked: BTreeMap<TaskKey, WorkedRecord>,
}

impl Durable {
    /// Carries out a change.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Asked(id, Some(record)) => {
                self.asked.insert(id, record);
            }
            Change::Asked(id, None) => {
                self.asked.remove(&id);
            }
            Change::Worked(key, Some(record)) => {
                self.worked.insert(key, record);
            }
            Change::Worked(key, None) => {
                self.worked.remove(&key);
            }
        }
    }
}
