//! A stored task, its state changes, and the events that they emit. Pure.

use std::time::SystemTime;

use a2a::{
    Artifact, Message, Part, PartContent, Role, StreamResponse, Task, TaskArtifactUpdateEvent,
    TaskPushNotificationConfig, TaskState, TaskStatus, TaskStatusUpdateEvent,
};
use pagi_api::messages::SentMessage;
use serde::{Deserialize, Serialize};

use crate::{Agent, parts};

/// The progress of a task. After a restart, work resumes from this stage.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stage {
    /// The client has not said yet what to do.
    NeedsGoal,
    /// The twin has asked a question, which the client can answer until this time (Unix milliseconds).
    NeedsAnswer {
        until_ms: u64,
    },
    /// Nothing was done yet.
    Ready,
    /// A twin of this node works on the task. It is not restarted, since it may have had side effects.
    Running,
    /// These calls wait for the node's user.
    Approvals(Vec<u64>),
    /// It goes to another node once the node's user gives this approval.
    Forwarding(u64),
    /// A twin of this node has sent it to another node.
    Sent {
        from_twin: String,
        message: Box<SentMessage>,
        until_ms: u64,
    },
    Ended,
}

/// A web hook of the client (section 4.3).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Hook {
    pub(crate) config: TaskPushNotificationConfig,
    /// Whether the hook's URL may point to this machine or a private network.
    pub(crate) may_be_local: bool,
    /// The last [`Record::version`] that was delivered to the hook, or given up on.
    pub(crate) settled: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) task: Task,
    /// The name of the token that created the task. No other token sees it.
    pub(crate) owner: String,
    /// That token has the right `admin`.
    #[serde(default)]
    pub(crate) is_admins: bool,
    pub(crate) agent: Agent,
    pub(crate) stage: Stage,
    /// Rises with each change of the task's state.
    pub(crate) version: u64,
    pub(crate) hooks: Vec<Hook>,
}

impl Record {
    /// A task without a message yet.
    pub(crate) fn new(
        id: String,
        context_id: String,
        owner: String,
        agent: Agent,
        now: SystemTime,
    ) -> Self {
        let status = TaskStatus {
            state: TaskState::Submitted,
            message: None,
            timestamp: Some(now.into()),
        };
        Self {
            task: Task {
                id,
                context_id,
                status,
                artifacts: None,
                history: None,
                metadata: None,
            },
            owner,
            is_admins: false,
            agent,
            stage: Stage::Ready,
            version: 1,
            hooks: Vec::new(),
        }
    }

    pub(crate) fn key(&self) -> String {
        crate::tasks::key(&self.owner, &self.task.id)
    }

    /// The approvals that it waits for.
    pub(crate) fn approvals(&self) -> &[u64] {
        match &self.stage {
            Stage::Approvals(ids) => ids,
            Stage::Forwarding(id) => std::slice::from_ref(id),
            _ => &[],
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.task.status.state.is_terminal()
    }

    /// Whether there is still work to do or to report.
    pub(crate) fn is_open(&self) -> bool {
        !self.has_ended() || self.hooks.iter().any(|hook| hook.settled < self.version)
    }

    pub(crate) fn history(&self) -> &[Message] {
        self.task.history.as_deref().unwrap_or_default()
    }

    fn own(&self, message: Message) -> Message {
        Message {
            task_id: Some(self.task.id.clone()),
            context_id: Some(self.task.context_id.clone()),
            ..message
        }
    }

    pub(crate) fn add_message(&mut self, message: Message) {
        let message = self.own(message);
        self.task.history.get_or_insert_default().push(message);
    }

    /// Sets the task's state. A task that has ended stays unchanged.
    pub(crate) fn set_status(
        &mut self,
        state: TaskState,
        text: Option<&str>,
        now: SystemTime,
    ) -> Vec<StreamResponse> {
        if self.has_ended() {
            return Vec::new();
        }
        self.version += u64::from(state != self.task.status.state);
        let message = text.map(|text| self.own(Message::new(Role::Agent, vec![Part::text(text)])));
        if state.is_terminal() {
            self.stage = Stage::Ended;
            self.task
                .history
                .iter_mut()
                .flatten()
                .for_each(parts::forget_files);
        }
        if state.is_terminal() || state == TaskState::InputRequired {
            self.task
                .history
                .get_or_insert_default()
                .extend(message.clone());
        }
        if !matches!(state, TaskState::Working | TaskState::Completed) {
            // Discard the model's partial output: it is not an answer.
            self.task.artifacts = None;
        }
        self.task.status = TaskStatus {
            state,
            message,
            timestamp: Some(now.into()),
        };
        vec![StreamResponse::StatusUpdate(TaskStatusUpdateEvent {
            task_id: self.task.id.clone(),
            context_id: self.task.context_id.clone(),
            status: self.task.status.clone(),
            metadata: None,
        })]
    }

    /// Sets a whole artifact, replacing any with the same id.
    pub(crate) fn set_artifact(&mut self, artifact: Artifact) -> Vec<StreamResponse> {
        if self.has_ended() {
            return Vec::new();
        }
        let artifacts = self.task.artifacts.get_or_insert_default();
        artifacts.retain(|other| other.artifact_id != artifact.artifact_id);
        artifacts.push(artifact.clone());
        vec![self.artifact_event(artifact, false, true)]
    }

    /// Adds to the answer that a model is writing.
    pub(crate) fn add_text(&mut self, delta: &str) -> Vec<StreamResponse> {
        if self.has_ended() {
            return Vec::new();
        }
        let artifacts = self.task.artifacts.get_or_insert_default();
        let so_far = artifacts
            .first_mut()
            .and_then(|answer| answer.parts.first_mut());
        let append = so_far.is_some();
        match so_far.map(|part| &mut part.content) {
            Some(PartContent::Text(text)) => text.push_str(delta),
            _ => artifacts.push(parts::answer(delta)),
        }
        vec![self.artifact_event(parts::answer(delta), append, false)]
    }

    fn artifact_event(&self, artifact: Artifact, append: bool, is_last: bool) -> StreamResponse {
        StreamResponse::ArtifactUpdate(TaskArtifactUpdateEvent {
            task_id: self.task.id.clone(),
            context_id: self.task.context_id.clone(),
            artifact,
            append: append.then_some(true),
            last_chunk: is_last.then_some(true),
            metadata: None,
        })
    }
}

/// `task` with its newest `length` messages (section 3.2.4).
pub(crate) fn with_history(mut task: Task, length: Option<usize>) -> Task {
    if let (Some(history), Some(length)) = (&mut task.history, length) {
        history.drain(..history.len().saturating_sub(length));
    }
    task.history.take_if(|history| history.is_empty());
    task
}

/// Whether a client that waits for the task gets its answer now (section 3.2.2).
pub(crate) fn is_at_rest(state: &TaskState) -> bool {
    !matches!(state, TaskState::Submitted | TaskState::Working)
}
