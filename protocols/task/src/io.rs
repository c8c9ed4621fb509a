//! What goes into the machine and what comes out of it.

use std::collections::BTreeSet;

use pagi_messages::{Did, Verified};
use serde::{Deserialize, Serialize};

use crate::{
    message::{TaskMessage, Verdict},
    record::Change,
    task::{Outcome, TaskId, TaskKey, TaskSpec},
};

/// What this node can do for others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalCapabilities {
    /// The twin that would work.
    pub twin: Did,
    /// Names of what it can do; a task's needs must all be among them.
    pub capabilities: BTreeSet<String>,
    /// Keywords of goals it knows: tasks with such keywords fit it better.
    pub keywords: BTreeSet<String>,
}

/// Something that happened.
#[derive(Clone, Debug)]
pub enum Input {
    /// Time has passed; due at [`Machine::next_tick_ms`](crate::Machine::next_tick_ms).
    Tick,
    /// The user has a task for the swarm.
    LocalTask(TaskSpec),
    /// The user cancels a task.
    LocalCancel(TaskId),
    /// A message arrived from another node.
    Message(Box<Verified<TaskMessage>>),
    /// What this node can do; `None` means it takes no work. It takes none before the first such input.
    Capabilities(Option<LocalCapabilities>),
    /// How busy this node is, in percent; 100 is the most.
    Load(u8),
    /// Progress of the work begun by an [`Output::Start`].
    LocalProgress {
        /// The task.
        task: TaskKey,
        /// In percent.
        percent: u8,
        /// What is being done; truncated if too long.
        note: String,
    },
    /// The work of an [`Output::Start`] ended.
    LocalResult {
        /// The task.
        task: TaskKey,
        /// The attempt in [`Output::Start`].
        attempt: u32,
        /// How it ended.
        outcome: Outcome,
    },
    /// A peer showed activity. Send this input every time that happens: messages pending for the peer are resent.
    Peer {
        /// The node.
        did: Did,
        /// Its reputation; more is better.
        reputation: u32,
    },
}

/// Whom a message goes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recipient {
    /// Every node of the swarm.
    Everyone,
    /// Only the given node; nobody else should be able to read the message.
    Only(Did),
}

/// Something to do. Outputs are carried out in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Store this. It must be durable before any later output is carried out.
    Persist(Change),
    /// Sign this with this node's key and send it.
    Send {
        /// To whom.
        to: Recipient,
        /// What.
        message: TaskMessage,
    },
    /// Start working on another node's task, and answer with [`Input::LocalResult`].
    Start {
        /// The task.
        task: TaskKey,
        /// The attempt; pass it back in the answer.
        attempt: u32,
        /// The twin that works.
        twin: Did,
        /// The twin that asked.
        asked_by: Did,
        /// The goal.
        goal: String,
        /// When the result is no longer wanted, in milliseconds since the Unix epoch.
        deadline_ms: u64,
    },
    /// Stop working on another node's task; no answer is expected.
    Abort {
        /// The task.
        task: TaskKey,
        /// The attempt in [`Output::Start`].
        attempt: u32,
        /// Why.
        reason: AbortReason,
    },
    /// The verdict on this node's work for another node. Only [`Verdict::Accepted`] credits the task to this node.
    Settled {
        /// The task.
        task: TaskKey,
        /// The attempt.
        attempt: u32,
        /// What became of it.
        verdict: Verdict,
    },
    /// One of this node's tasks was assigned to a worker.
    Assigned {
        /// The task.
        id: TaskId,
        /// The worker's node.
        worker: Did,
        /// Its twin.
        twin: Did,
        /// The attempt.
        attempt: u32,
    },
    /// The worker of one of this node's tasks reports progress.
    Progress {
        /// The task.
        id: TaskId,
        /// The worker's node.
        worker: Did,
        /// In percent.
        percent: u8,
        /// What the worker is doing.
        note: String,
    },
    /// One of this node's tasks is done. Emitted again, unchanged, after a restart.
    Done {
        /// The task.
        id: TaskId,
        /// The worker's node.
        worker: Did,
        /// Its twin.
        twin: Did,
        /// The attempt.
        attempt: u32,
        /// The output.
        output: String,
    },
    /// One of this node's tasks ended without a result. Emitted again, unchanged, after a restart. After
    /// [`FailReason::Deadline`] there may still be an [`Output::Done`].
    Failed {
        /// The task.
        id: TaskId,
        /// Why.
        reason: FailReason,
    },
    /// A task from the user was rejected. An existing task with the same id is not affected.
    Rejected {
        /// The task.
        id: TaskId,
        /// Why.
        reason: Refusal,
    },
    /// A message was ignored. Log this, and penalise the author if [`Refusal::is_misbehaviour`].
    Refused {
        /// Who signed it.
        author: Did,
        /// Why.
        reason: Refusal,
    },
}

/// Why work is to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AbortReason {
    /// The asker cancelled the task or reassigned it.
    Cancelled,
    /// The deadline has passed.
    Deadline,
}

/// Why one of this node's tasks ended without a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum FailReason {
    /// Nobody offered.
    #[error("no node offered to do it")]
    NoWorker,
    /// No result came in time.
    #[error("no result came by the deadline")]
    Deadline,
    /// The attempts failed, and no further one is made.
    #[error("{} failed: {last}", tries(.attempts))]
    Attempts {
        /// The number of failed attempts.
        attempts: u32,
        /// Why the last attempt failed.
        last: String,
    },
    /// The user cancelled the task.
    #[error("it was taken back")]
    Cancelled,
}

fn tries(attempts: &u32) -> String {
    match attempts {
        1 => "the one attempt".to_owned(),
        many => format!("{many} attempts"),
    }
}

/// Why a message or a task was not acted on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A field exceeds its size limit.
    #[error("the {0} is too large")]
    TooLarge(&'static str),
    /// A number is beyond its range.
    #[error("the {0} is out of range")]
    OutOfRange(&'static str),
    /// The timestamp or deadline is too far from this node's clock.
    #[error("the time {0} is too far from this node's clock")]
    OutOfTime(u64),
    /// The deadline has passed.
    #[error("the deadline has passed")]
    TooLate,
    /// It is meant for another node.
    #[error("it is for another node")]
    NotForMe,
    /// The author refers to an attempt it was never assigned.
    #[error("the author was not given attempt {0}")]
    NotAssigned(u32),
    /// An offer for a task that is not open here.
    #[error("no such task is open")]
    NotOpen,
    /// A task with this id already exists.
    #[error("there is a task of this id already")]
    Duplicate,
    /// Too many tasks are open.
    #[error("too many tasks are open: at most {0}")]
    TooMany(usize),
}

impl Refusal {
    /// Whether this refusal is one that an honest, working node never causes. The other refusals come from
    /// timing and duplicate messages.
    #[must_use]
    pub fn is_misbehaviour(&self) -> bool {
        matches!(
            self,
            Self::TooLarge(_) | Self::OutOfRange(_) | Self::NotAssigned(_)
        )
    }
}
