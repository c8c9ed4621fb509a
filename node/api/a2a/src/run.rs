//! The work on one task, from the stage it is in to its end.

use std::time::{Duration, SystemTime};

use a2a::{A2AError, Role, TaskState};
use pagi_api::{
    ApiError,
    approvals::Origin,
    callers::CallerId,
    goal::{Attachment, GoalRequest, GoalStatus, Interaction, Progress, StepKind},
    now_ms,
    schedules::Budget,
};
use tokio::sync::mpsc;

use crate::{
    Place, Server, parts,
    record::{Record, Stage},
    tasks::{Watched, internal},
};

/// How long a task waits for a node that is offline.
const REMOTE_LIFE: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long a task waits for the answer to a question; the twin keeps the question no longer.
const QUESTION_LIFE: Duration = Duration::from_secs(15 * 60);
/// How many earlier tasks of the same context a model is shown.
const EARLIER_TASKS: usize = 8;
const PROGRESS_QUEUE: usize = 256;
const INTERRUPTED: &str =
    "The node stopped during this task. It was not begun again, since it may have acted.";
const UNANSWERED: &str = "The question was not answered in time. Send the request again.";
const FORWARDING: &str = "This node's user has to approve that the task goes to another node.";
const SUPERSEDED: &str = "A later task of this context took the place of this question.";

impl Server {
    /// Works on a task until it ends or is cancelled.
    pub(crate) async fn work(&self, key: &str) -> Result<(), A2AError> {
        loop {
            let Watched {
                record,
                mut events,
                ended,
            } = self.tasks.watch(key).await?;
            let step = async {
                match &record.stage {
                    Stage::Ended => Ok(()),
                    Stage::NeedsGoal => {
                        let _ = events.recv().await;
                        Ok(())
                    }
                    Stage::NeedsAnswer { until_ms } => {
                        let wait = Duration::from_millis(until_ms.saturating_sub(now_ms()));
                        match tokio::time::timeout(wait, events.recv()).await {
                            Ok(_) => Ok(()),
                            Err(_) => self.drop_question(key, TaskState::Failed, UNANSWERED).await,
                        }
                    }
                    Stage::Ready if record.agent.place == Place::Here => {
                        self.run_here(&record).await
                    }
                    Stage::Ready => self.send_away(&record, record.is_admins).await,
                    Stage::Forwarding(id) => {
                        match self.host.await_approvals(&[*id]).await.map_err(internal)? {
                            (GoalStatus::Completed, _) => self.send_away(&record, true).await,
                            (status, text) => self.end(key, status, &text, None).await,
                        }
                    }
                    Stage::Running => self.end(key, GoalStatus::Failed, INTERRUPTED, None).await,
                    Stage::Approvals(ids) => {
                        let (status, text) =
                            self.host.await_approvals(ids).await.map_err(internal)?;
                        self.end(key, status, &text, None).await
                    }
                    Stage::Sent {
                        from_twin,
                        message,
                        until_ms,
                    } => {
                        let wait = Duration::from_millis(until_ms.saturating_sub(now_ms()));
                        let answer = self.host.await_answer(from_twin, message, wait).await;
                        let none = || {
                            (
                                GoalStatus::Failed,
                                "The twin's node did not answer in time.".to_owned(),
                            )
                        };
                        let (status, text) = answer.map_err(internal)?.unwrap_or_else(none);
                        self.end(key, status, &text, None).await
                    }
                }
            };
            if record.has_ended() {
                return Ok(());
            }
            if let Some(Err(error)) = ended.run_until_cancelled(step).await {
                self.end(key, GoalStatus::Failed, &error.message, None)
                    .await?;
            }
        }
    }

    async fn advance(
        &self,
        key: &str,
        stage: Stage,
        state: TaskState,
        text: Option<&str>,
    ) -> Result<Record, A2AError> {
        let mut change = |record: &mut Record| {
            if !record.has_ended() {
                record.stage = stage.clone();
            }
            Ok(record.set_status(state.clone(), text, SystemTime::now()))
        };
        self.tasks.change(key, &mut change).await
    }

    async fn end(
        &self,
        key: &str,
        status: GoalStatus,
        text: &str,
        done: Option<&Interaction>,
    ) -> Result<(), A2AError> {
        let state = match status {
            GoalStatus::Completed => TaskState::Completed,
            GoalStatus::Refused => TaskState::Rejected,
            GoalStatus::Failed | GoalStatus::Waiting | GoalStatus::Unsure => TaskState::Failed,
        };
        let mut change = |record: &mut Record| {
            let mut events = Vec::new();
            if status == GoalStatus::Completed {
                let answer = parts::sourced_answer(text, done);
                for artifact in std::iter::once(answer).chain(done.and_then(parts::files)) {
                    events.extend(record.set_artifact(artifact));
                }
            }
            events.extend(record.set_status(state.clone(), Some(text), SystemTime::now()));
            Ok(events)
        };
        self.tasks.change(key, &mut change).await.map(drop)
    }

    /// Ends a task if it still waits for an answer.
    async fn drop_question(&self, key: &str, state: TaskState, why: &str) -> Result<(), A2AError> {
        let mut change = |record: &mut Record| {
            Ok(match record.stage {
                Stage::NeedsAnswer { .. } => {
                    record.set_status(state.clone(), Some(why), SystemTime::now())
                }
                _ => Vec::new(),
            })
        };
        self.tasks.change(key, &mut change).await.map(drop)
    }

    /// Cancels the other tasks of this conversation that wait for an answer. The twin keeps one question for each
    /// conversation, so a late "1" would pick from another task's choices.
    async fn supersede_questions(&self, record: &Record) -> Result<(), A2AError> {
        for key in self.tasks.questions_in_context_of(record).await {
            self.drop_question(&key, TaskState::Canceled, SUPERSEDED)
                .await?;
        }
        Ok(())
    }

    /// The messages of this context's earlier tasks, as an attachment for a model. Conversations with other agents
    /// are not stored in the twin's memory.
    async fn conversation(&self, record: &Record) -> Result<Option<Attachment>, A2AError> {
        if !self.host.has_model() {
            return Ok(None);
        }
        let mut earlier = self.tasks.of(&record.owner).await?;
        earlier.retain(|other| {
            other.has_ended()
                && other.task.context_id == record.task.context_id
                && other.agent.did == record.agent.did
        });
        let last = &earlier[earlier.len().saturating_sub(EARLIER_TASKS)..];
        let lines = last.iter().flat_map(Record::history).map(|message| {
            let who = if message.role == Role::User {
                "They said"
            } else {
                "You said"
            };
            format!("{who}: {:.2000}\n", parts::text(&message.parts))
        });
        let text: String = lines.collect();
        let name = "the conversation so far".to_owned();
        Ok((!text.is_empty()).then_some(Attachment::Text { name, text }))
    }

    async fn run_here(&self, record: &Record) -> Result<(), A2AError> {
        let key = &record.key();
        let mut asked = parts::asked(record.history())?;
        asked
            .attachments
            .splice(..0, self.conversation(record).await?);
        let request = GoalRequest {
            // An agent's request never counts as the user's, whichever token it has.
            origin: Origin::Visitor,
            caller: Some(CallerId::Token(record.owner.clone())),
            budget: Some(Budget::default()),
            attachments: asked.attachments,
            // Clients choose their context ids, so the token's name keeps them apart.
            conversation: Some(format!("a2a/{}/{}", record.owner, record.task.context_id)),
            ..GoalRequest::new(asked.goal)
        };
        let _turn = self.running.acquire().await.map_err(internal)?;
        self.advance(key, Stage::Running, TaskState::Working, None)
            .await?;
        let (sink, mut progress) = mpsc::channel(PROGRESS_QUEUE);
        let mut goal = self.host.run(&record.agent.twin_id, request, sink);
        let done = loop {
            tokio::select! {
                biased;
                Some(news) = progress.recv() => match news {
                    Progress::Text { delta } => self.tasks.show_text(key, &delta).await,
                    Progress::Step(step) if step.kind == StepKind::Tool => {
                        let text = format!("called {}", step.name);
                        self.advance(key, Stage::Running, TaskState::Working, Some(&text)).await?;
                    }
                    _ => {}
                },
                done = &mut goal => break done.map_err(internal)?,
            }
        };
        self.supersede_questions(record).await?;
        self.report(key, &done).await
    }

    /// Ends the task with the outcome of its goal, or lets it wait for an answer or for approvals.
    async fn report(&self, key: &str, done: &Interaction) -> Result<(), A2AError> {
        if done.approvals.is_empty() {
            if done.status != GoalStatus::Unsure {
                return self.end(key, done.status, &done.output, Some(done)).await;
            }
            let until_ms = now_ms().saturating_add(QUESTION_LIFE.as_secs() * 1000);
            let (stage, question) = (Stage::NeedsAnswer { until_ms }, Some(&*done.output));
            return self
                .advance(key, stage, TaskState::InputRequired, question)
                .await
                .map(drop);
        }
        let tools: Vec<&str> = done
            .approvals
            .iter()
            .map(|call| call.tool.as_str())
            .collect();
        let text = format!(
            "The twin's user has to approve this first: {}. The task ends with what comes of that.",
            tools.join(", ")
        );
        let ids = done.approvals.iter().map(|call| call.id).collect();
        // Section 7.6: an approval by a person counts as an authorization.
        self.advance(
            key,
            Stage::Approvals(ids),
            TaskState::AuthRequired,
            Some(&text),
        )
        .await
        .map(drop)
    }

    /// Forwards the task to a twin of another node, or asks for approval first: that twin answers with what its
    /// user opened to ours. After a crash the task may be sent twice.
    async fn send_away(&self, record: &Record, is_approved: bool) -> Result<(), A2AError> {
        let key = &record.key();
        let agents = self.host.agents().await.map_err(internal)?;
        let own = agents.into_iter().find(|agent| agent.place == Place::Here);
        let own =
            own.ok_or_else(|| internal("this node has no twin that could pass the task on"))?;
        let goal = parts::asked(record.history())?.goal;
        if !is_approved {
            let (to, caller, task) = (&record.agent, &record.owner, &record.task.id);
            match self
                .host
                .request_forwarding(&own.twin_id, to, caller, task, &goal)
                .await
            {
                Ok(None) => {}
                Ok(Some(id)) => {
                    let (stage, state) = (Stage::Forwarding(id), TaskState::AuthRequired);
                    return self
                        .advance(key, stage, state, Some(FORWARDING))
                        .await
                        .map(drop);
                }
                Err(ApiError::Forbidden(why)) => {
                    return self.end(key, GoalStatus::Refused, &why, None).await;
                }
                Err(error) => return Err(internal(error)),
            }
        }
        let message = match self
            .host
            .send(&own.twin_id, &record.agent.did, &goal, REMOTE_LIFE)
            .await
        {
            Ok(message) => message,
            Err(ApiError::Forbidden(why)) => {
                return self.end(key, GoalStatus::Refused, &why, None).await;
            }
            Err(error) => return Err(internal(error)),
        };
        let (state, text) = match message.reason {
            None => (TaskState::Working, "The twin's node has the task."),
            Some(_) => (
                TaskState::Submitted,
                "The twin's node is away. The task is kept until it is back.",
            ),
        };
        let stage = Stage::Sent {
            from_twin: own.twin_id,
            message: Box::new(message),
            until_ms: now_ms().saturating_add(REMOTE_LIFE.as_secs() * 1000),
        };
        self.advance(key, stage, state, Some(text)).await.map(drop)
    }
}
