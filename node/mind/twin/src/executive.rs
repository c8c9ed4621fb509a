//! The executive: one goal from its arrival to what the swarm learns of it.
//!
//! `goal -> understand -> ethics -> playbook -> context -> (ask) -> permission -> tools -> answer -> lesson`; the
//! rest of the flow (`CID -> gossip -> MO -> playbook`) is the hive's. Understanding has no effects, and comes first
//! because a goal may ask not to be recorded. The planner's work is carried out in `execution.rs`, a model's turns
//! in `conversation.rs`.

use std::time::Instant;

use pagi_api::{
    approvals::Origin,
    callers::{Mark, Marks},
    goal::{GoalRequest, GoalStatus, Interaction, ProgressSink, SPAN_TARGET, StepKind, StepStatus},
};
use pagi_policy::{Refusal, Subject, Verdict};

use crate::{
    Engine,
    context::Told,
    conversation::unanswered,
    error::TwinError,
    execution::Execution,
    guest::Running,
    intents::Intent,
    mind::Mind,
    outcome::{Outcome, Stop},
    ports::{SCHEDULE_GOAL, SET_REMINDER},
    questions::{Conversation, MAX_NAME_BYTES},
    trace::Trace,
    twins::check_goal,
};

/// A goal that has ended.
pub(crate) struct Ended {
    pub(crate) interaction: Interaction,
    /// It asks for a report only if a limit is passed, and none was.
    pub(crate) is_quiet: bool,
}

impl Mind {
    /// Runs a goal of `twin_id`; steps go to `progress` as they end. Dropping the future ends the goal.
    ///
    /// A refused, failed or unsure goal is an `Ok` whose status says so.
    ///
    /// # Errors
    /// [`TwinError`] where the twin is unknown, the goal is empty, or the node itself fails.
    pub async fn interact(
        &self,
        twin_id: &str,
        request: GoalRequest,
        progress: Option<ProgressSink>,
    ) -> Result<Interaction, TwinError> {
        Ok(self
            .reach(twin_id, request, Marks::new(), progress)
            .await?
            .interaction)
    }

    /// Runs a goal whose own text has these `marks`.
    #[tracing::instrument(target = SPAN_TARGET, level = "trace", name = "invoke_agent", skip_all,
        fields(gen_ai.operation.name = "invoke_agent", gen_ai.agent.id = twin_id, otel.status_code))]
    pub(crate) async fn reach(
        &self,
        twin_id: &str,
        mut request: GoalRequest,
        mut marks: Marks,
        progress: Option<ProgressSink>,
    ) -> Result<Ended, TwinError> {
        let is_local = request.origin != Origin::Peer;
        let _running = is_local.then(|| Running::enter(&self.inner.running));
        let (twin, start) = (self.require(twin_id)?, Instant::now());
        let mut removal = self.inner.removals.of(twin_id).subscribe();
        self.going(&twin)?;
        check_goal(&request.goal)?;
        if request
            .conversation
            .as_ref()
            .is_some_and(|name| name.len() > MAX_NAME_BYTES)
        {
            return Err(TwinError::Invalid(format!(
                "the name of a conversation may have at most {MAX_NAME_BYTES} bytes"
            )));
        }
        let permissions = self.permissions();
        let access = permissions.access(request.origin, request.caller.take())?;
        if request.origin == Origin::Mcp {
            marks.extend(permissions.client_marks());
        }
        let conversation = Conversation {
            twin_id: twin_id.to_owned(),
            origin: request.origin,
            name: request.conversation.take(),
        };
        let playbook = self.inner.collective.playbook();
        let analysis = self
            .analyse(
                (twin_id, &request.goal),
                &playbook.state,
                &access,
                Some(&conversation),
            )
            .await?;
        let mut trace = Trace::start(
            self,
            twin,
            (request, marks),
            &analysis,
            &playbook,
            (progress, start),
        )
        .await?;

        let cutoff = self.cutoff(&trace);
        let mut execution = Execution {
            mind: self,
            trace: &mut trace,
            playbook: &playbook,
            analysis: &analysis,
        };
        let worked = tokio::select! {
            worked = Box::pin(execution.work()) => worked,
            why = cutoff => Err(Stop::Cut(why)),
            _ = removal.changed() => Err(Stop::Node(TwinError::UnknownTwin(twin_id.to_owned()))),
        };
        let (outcome, artifact) = match worked {
            Ok(outcome) => {
                let artifact = execution.teach(&outcome).await?;
                (outcome, artifact)
            }
            Err(Stop::Refused(refusal)) => (trace.refused(&refusal).await?, None),
            Err(Stop::Model(error, calls)) => (unanswered(&trace.engine, &error, &calls), None),
            Err(Stop::Cut(why)) => (self.cut_off(&trace, why).await, None),
            Err(Stop::Node(error)) => return Err(error),
        };
        if let Some(question) = outcome.question.clone() {
            self.inner
                .questions
                .ask(conversation, question, Instant::now());
        }
        Ok(Ended {
            is_quiet: trace.is_quiet,
            interaction: trace.finish(outcome, analysis.case(), artifact).await?,
        })
    }
}

impl Execution<'_> {
    /// From the ethics gate on the goal to the one on its answer.
    async fn work(&mut self) -> Result<Outcome, Stop> {
        let (mind, goal) = (self.mind, self.trace.goal.clone());
        self.judge(Subject::Goal(&goal))?;
        self.trace.read_playbook(self.playbook);
        if self.trace.is_remembered() && !self.trace.is_off_the_record {
            self.trace.feeling = mind.feel_with(&self.trace.twin.twin_id, &goal).await?;
        }
        let (context, marks) = self.trace.build_context().await?;
        let mut outcome = match self.think(&context, marks).await {
            Err(Stop::Model(error, calls)) => unanswered(&self.trace.engine, &error, &calls),
            outcome => outcome?,
        };
        let is_unfinished = |(tool, result)| mind.inner.tools.is_unfinished(tool, result);
        let waits_elsewhere = outcome.is_completed() && outcome.last_results().any(is_unfinished);
        if waits_elsewhere || !self.trace.approvals.is_empty() {
            outcome.status = GoalStatus::Waiting;
        }
        self.judge(Subject::Output(&outcome.output))?;
        self.trace.answered(&outcome);
        // Canary trials are judged by goals that ended one way or the other.
        if self.trace.is_remembered()
            && matches!(outcome.status, GoalStatus::Completed | GoalStatus::Failed)
        {
            mind.inner.collective.goal_ended(outcome.is_completed());
        }
        Ok(outcome)
    }

    fn judge(&mut self, subject: Subject<'_>) -> Result<(), Stop> {
        let (start, gate) = (Instant::now(), self.mind.gate(self.playbook)?);
        let of = if matches!(subject, Subject::Goal(_)) {
            "goal"
        } else {
            "output"
        };
        let refusal: Option<Refusal> = match gate.judge(subject) {
            Verdict::Allowed => None,
            Verdict::Refused(refusal) => Some(refusal),
        };
        let (status, detail) = match &refusal {
            None => (StepStatus::Ok, "no red line is touched".to_owned()),
            Some(refusal) => (
                StepStatus::Refused,
                format!("{} ({})", refusal.explanation, refusal.rule),
            ),
        };
        self.trace
            .step(StepKind::Ethics, of, status, &detail, start);
        refusal.map_or(Ok(()), |refusal| Err(Stop::Refused(Box::new(refusal))))
    }

    /// Gives the goal to the planner, or to the language model if there is one. Only a model is shown the `context`,
    /// which has these `marks`.
    async fn think(&mut self, context: &Told, marks: Marks) -> Result<Outcome, Stop> {
        let has_files = !self.trace.attachments.is_empty();
        self.trace.read(has_files.then_some(Mark::Attachment));
        // Models get times wrong, so a schedule that the planner is sure of is not left to them.
        let sets_time =
            |call: &pagi_planner::Call| [SET_REMINDER, SCHEDULE_GOAL].contains(&call.tool.as_str());
        if self.analysis.is_reply || self.analysis.sure_call().is_some_and(sets_time) {
            return self.run().await;
        }
        let Engine::Model(model) = self.trace.thinker.clone() else {
            return match (has_files, self.mind.assistant()) {
                (false, _) => self.run().await,
                (true, Some(model)) => self.talk(&model).await,
                (true, None) => Ok(Outcome::failed(
                    "I cannot do this: reading a file takes a language model (`pagi model list`).",
                )),
            };
        };
        self.trace.orders_reply = self.analysis.orders(Intent::AnswerMessages);
        self.trace.read(marks);
        match self.run_model(&model, context).await {
            // The planner reads no files.
            Err(Stop::Model(error, _)) if model.fall_back_to_planner && !has_files => {
                self.trace.hand_over();
                let mut outcome = self.run().await?;
                outcome
                    .output
                    .push_str(&format!("\n(The planner answered: {error}.)"));
                outcome.fallback = Some(error.to_string());
                Ok(outcome)
            }
            done => done,
        }
    }
}
