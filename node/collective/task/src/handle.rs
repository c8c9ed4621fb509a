//! The handle on the driver.

use pagi_api::{
    now_ms,
    work::{SwarmTask, SwarmTasks, TaskStream},
};
use pagi_messages::{Did, Verified};
use pagi_store::StoreError;
use pagi_task::{Refusal, TaskId, TaskMessage, TaskSpec};
use tokio::sync::{mpsc, oneshot};

use crate::door::{self, Rejection};

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum WorkError {
    /// This node has no task with this id, or no longer has it.
    #[error("there is no task `{0}`")]
    NotFound(String),
    /// The task was not taken on.
    #[error("{0}")]
    Refused(#[from] Refusal),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The driver has stopped.
    #[error("the node takes no tasks any more: it is stopping")]
    Closed,
}

pub(crate) type Answer<T> = oneshot::Sender<Result<T, WorkError>>;

/// What the handle asks of the driver.
pub(crate) enum Command {
    Ask(Box<TaskSpec>, Answer<SwarmTask>),
    Cancel(TaskId, Answer<SwarmTask>),
    Task(TaskId, Answer<SwarmTask>),
    Watch(TaskId, Answer<TaskStream>),
    Tasks(Answer<SwarmTasks>),
    Message(Box<Verified<TaskMessage>>),
    Peer { did: Did, reputation: u32 },
    Refresh,
}

/// A cloneable handle on a node's work.
#[derive(Clone, Debug)]
pub struct Work {
    pub(crate) commands: mpsc::Sender<Command>,
}

impl Work {
    async fn call<T>(&self, command: impl FnOnce(Answer<T>) -> Command) -> Result<T, WorkError> {
        let (answer, answered) = oneshot::channel();
        self.commands
            .send(command(answer))
            .await
            .map_err(|_| WorkError::Closed)?;
        answered.await.map_err(|_| WorkError::Closed)?
    }

    /// Gives a task to the swarm; returns once it is stored durably.
    ///
    /// # Errors
    /// [`WorkError::Refused`] if the task is too large, its id is taken, or there are too many tasks;
    /// [`WorkError::Store`], [`WorkError::Closed`].
    pub async fn ask(&self, spec: TaskSpec) -> Result<SwarmTask, WorkError> {
        self.call(|answer| Command::Ask(Box::new(spec), answer))
            .await
    }

    /// Cancels a task that this node asked for. A finished task stays unchanged.
    ///
    /// # Errors
    /// [`WorkError::NotFound`], [`WorkError::Store`], [`WorkError::Closed`].
    pub async fn cancel(&self, id: TaskId) -> Result<SwarmTask, WorkError> {
        self.call(|answer| Command::Cancel(id, answer)).await
    }

    /// A task that this node asked for.
    ///
    /// # Errors
    /// [`WorkError::NotFound`], [`WorkError::Closed`].
    pub async fn task(&self, id: TaskId) -> Result<SwarmTask, WorkError> {
        self.call(|answer| Command::Task(id, answer)).await
    }

    /// Streams the updates of one of this node's tasks: those since the process started, then new ones until
    /// the task ends.
    ///
    /// # Errors
    /// [`WorkError::NotFound`], [`WorkError::Closed`].
    pub async fn watch(&self, id: TaskId) -> Result<TaskStream, WorkError> {
        self.call(|answer| Command::Watch(id, answer)).await
    }

    /// Tasks asked and worked on.
    ///
    /// # Errors
    /// [`WorkError::Closed`].
    pub async fn tasks(&self) -> Result<SwarmTasks, WorkError> {
        self.call(Command::Tasks).await
    }

    /// Handles a message that the peer `publisher` gossiped on the work topic.
    ///
    /// # Errors
    /// [`Rejection`]: it is not to be forwarded.
    pub fn gossiped(&self, publisher: &str, data: &[u8]) -> Result<(), Rejection> {
        let message = door::gossiped(publisher, data, now_ms())?;
        self.commands
            .try_send(Command::Message(Box::new(message)))
            .map_err(|_| Rejection::Busy)
    }

    /// Handles a message that the peer `sender` sent directly to this node.
    ///
    /// # Errors
    /// [`Rejection`].
    pub async fn brought(&self, sender: &str, data: &[u8]) -> Result<(), Rejection> {
        let message = door::private(sender, data)?;
        self.commands
            .send(Command::Message(Box::new(message)))
            .await
            .map_err(|_| Rejection::Busy)
    }

    /// Reports that a node was seen, so that messages pending for it are resent. `reputation` decides between
    /// equal offers; higher is better.
    pub fn heard(&self, did: Did, reputation: u32) {
        // A full queue is harmless: the node will be seen again.
        let _ = self.commands.try_send(Command::Peer { did, reputation });
    }

    /// Signals that this node's capabilities have changed.
    pub fn refresh(&self) {
        let _ = self.commands.try_send(Command::Refresh);
    }
}
