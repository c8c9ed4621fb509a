//! The executive: one goal from its arrival to what the swarm learns of it.
//!
//! `goal -> ethics -> playbook -> context -> inference -> tools -> reflection -> artifact`; the rest
//! of the flow (`CID -> gossip -> MO -> playbook`) is the hive's. The flow is [`Mind::interact`];
//! each of its steps is a method of [`Trace`](crate::trace::Trace) or of this file; a model's turns are
//! in `conversation.rs`.

use std::{collections::BTreeSet, time::Instant};

use pagi_api::goal::{
    GoalRequest, GoalStatus, Interaction, Plan, ProgressSink, SPAN_TARGET, StepKind, StepStatus,
};
use pagi_inference::ModelError;
use pagi_messages::Did;
use pagi_model::Use;
use pagi_policy::{Refusal, Subject, Verdict};

use crate::{
    Engine,
    about::{keep_fitting, lacks, none_there, remembered},
    context::Told,
    conversation::unanswered,
    error::TwinError,
    guest::{Guest, Running},
    lesson::reflect_on,
    mind::{Mind, known_cases},
    planner::{
        self, By, Drafted, Knowledge, ToolInfo,
        answer::{Call, Judged, judge},
        filling::with_own_did,
        parts::{self, Part, parts},
    },
    ports::Adopted,
    trace::Trace,
    twins::{check_goal, elapsed_ms},
    understood::{NOT_NOTED, has_close_note, understood},
};

/// The result of planning and executing a goal.
pub(crate) struct Outcome {
    pub(crate) engine: String,
    pub(crate) fallback: Option<String>,
    pub(crate) case: Option<String>,
    pub(crate) calls: Vec<Call>,
    pub(crate) templates: Vec<Option<pagi_playbook::CaseStep>>,
    pub(crate) judged: Judged,
    /// The goal was a single task, so the calls made are the way to solve it. If it was not reached, the case that
    /// was followed is to blame.
    pub(crate) whole: bool,
}

impl Outcome {
    pub(crate) fn planned(judged: Judged) -> Self {
        Self {
            engine: "planner".into(),
            fallback: None,
            case: None,
            calls: Vec::new(),
            templates: Vec::new(),
            judged,
            whole: true,
        }
    }

    /// Whether the answer rests only on calls that read or write the twin's memory.
    fn only_repeats(&self) -> bool {
        let used = self.judged.contributed.iter();
        let mut used = used.filter_map(|at| self.calls.get(*at)).peekable();
        let is_memory = |call: &Call| [planner::RECALL, planner::REMEMBER].contains(&&*call.tool);
        used.peek().is_some() && used.all(is_memory)
    }

    /// A text-only outcome, without tool calls.
    pub(crate) fn in_words(reached: bool, output: String) -> Self {
        Self::planned(Judged {
            reached,
            output,
            contributed: Vec::new(),
        })
    }
}

/// What ends a goal early.
pub(crate) enum Stop {
    /// The ethics gate refused what the twin was about to do or say.
    Refused(Box<Refusal>),
    /// The model gave no answer. Holds the calls it had already made.
    Model(ModelError, Vec<Call>),
    /// The user or the budget ended it.
    Cut(crate::usage::Cutoff),
    /// The node itself failed.
    Node(TwinError),
}

impl<E: Into<TwinError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Node(error.into())
    }
}

impl Mind {
    /// Runs a goal of `twin_id`; steps go to `progress` as they end.
    ///
    /// A refused or failed goal is an `Ok` whose status says so.
    ///
    /// # Errors
    /// [`TwinError`] where the twin is unknown, the goal is empty, or the node itself fails.
    pub async fn interact(
        &self,
        twin_id: &str,
        request: GoalRequest,
        progress: Option<ProgressSink>,
    ) -> Result<Interaction, TwinError> {
        let _running = Running::enter(&self.inner.running);
        self.reach(twin_id, request, None, progress).await
    }

    /// Runs a goal of the node's user, or of a `guest`.
    #[tracing::instrument(target = SPAN_TARGET, level = "trace", name = "invoke_agent", skip_all,
        fields(gen_ai.operation.name = "invoke_agent", gen_ai.agent.id = twin_id, otel.status_code))]
    pub(crate) async fn reach(
        &self,
        twin_id: &str,
        request: GoalRequest,
        guest: Option<Guest>,
        progress: Option<ProgressSink>,
    ) -> Result<Interaction, TwinError> {
        let twin = self.require(twin_id)?;
        self.going(&twin)?;
        check_goal(&request.goal)?;
        let playbook = self.inner.collective.playbook();
        let mut trace = Trace::start(self, twin, request, guest, &playbook, progress).await?;

        let (goal, cutoff) = (trace.goal.clone(), self.cutoff(&trace));
        if let Some(refusal) = self.judge(&mut trace, &playbook, Subject::Goal(&goal))? {
            return trace.refused(refusal).await;
        }
        trace.read_playbook(&playbook);
        if trace.leaves_marks() && !parts::is_not_to_be_kept(&goal) {
            trace.feeling = self.feel_with(twin_id, &goal).await?;
        }
        let context = trace.build_context().await?;
        let mut tools = self.catalog(twin_id).await;
        tools.retain(|tool| trace.may_call(&tool.name));
        if parts::is_not_to_be_kept(&trace.goal) {
            tools.retain(|tool| tool.name != planner::REMEMBER);
        }
        let acted = tokio::select! {
            acted = Box::pin(self.think_and_act(&mut trace, &playbook, &tools, &context)) => acted,
            why = cutoff => Err(Stop::Cut(why)),
        };
        let outcome = match acted {
            Ok(outcome) => outcome,
            Err(Stop::Refused(refusal)) => return trace.refused(*refusal).await,
            Err(Stop::Model(error, calls)) => unanswered(&trace.engine, &error, &calls),
            Err(Stop::Cut(why)) => return self.cut_off(trace, why).await,
            Err(Stop::Node(error)) => return Err(error),
        };
        let output = Subject::Output(&outcome.judged.output);
        if let Some(refusal) = self.judge(&mut trace, &playbook, output)? {
            return trace.refused(refusal).await;
        }
        trace.answered(&outcome.judged);
        // No lesson is drawn from a goal that a stop order interrupted.
        let lesson = if trace.leaves_marks() && self.stopped(Some(&trace.twin.did)).is_none() {
            let twins = self.twins()?;
            let dids = twins.iter().filter_map(|twin| twin.did.parse().ok());
            let household: BTreeSet<Did> = dids.collect();
            reflect_on(&mut trace, &playbook, &tools, &outcome, &household)
        } else {
            None
        };
        let artifact = match lesson {
            Some(lesson) => {
                self.publish(&mut trace, (&playbook, &tools), &outcome, lesson)
                    .await?
            }
            None => None,
        };
        let status = if outcome.judged.reached {
            GoalStatus::Completed
        } else {
            GoalStatus::Failed
        };
        if trace.leaves_marks() {
            self.inner.collective.goal_ended(outcome.judged.reached);
        }
        trace.only_repeats |= outcome.only_repeats();
        trace.engine = outcome.engine;
        trace.fallback = outcome.fallback;
        trace.case = outcome.case;
        trace.finish(status, outcome.judged.output, artifact).await
    }

    fn judge(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        subject: Subject<'_>,
    ) -> Result<Option<Refusal>, TwinError> {
        let start = Instant::now();
        let gate = self.gate(playbook)?;
        let of = match &subject {
            Subject::Goal(_) => "goal",
            Subject::Output(_) => "output",
            _ => "tool call",
        };
        Ok(match gate.judge(subject) {
            Verdict::Allowed => {
                trace.step(
                    StepKind::Ethics,
                    of,
                    StepStatus::Ok,
                    "no red line is touched",
                    start,
                );
                None
            }
            Verdict::Refused(refusal) => {
                let detail = format!("{} ({})", refusal.explanation, refusal.rule);
                trace.step(StepKind::Ethics, of, StepStatus::Refused, &detail, start);
                Some(refusal)
            }
        })
    }

    async fn think_and_act(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tools: &[ToolInfo],
        context: &Told,
    ) -> Result<Outcome, Stop> {
        if let Some(parameters) = self.ordered_schedule(trace) {
            return self.make_schedule(trace, playbook, parameters).await;
        }
        let Engine::Model(model) = trace.thinker.clone() else {
            if !trace.attachments.is_empty() {
                return self.talk_about_files(trace, playbook).await;
            }
            return self.run_planner(trace, playbook, tools).await;
        };
        match self
            .run_model(trace, playbook, tools, &model, context)
            .await
        {
            // The planner reads no files.
            Err(Stop::Model(error, _))
                if model.fall_back_to_planner && trace.attachments.is_empty() =>
            {
                trace.hand_over();
                let mut outcome = self.run_planner(trace, playbook, tools).await?;
                outcome.fallback = Some(error.to_string());
                outcome.judged.output = format!(
                    "{}\n(The planner answered: {error}.)",
                    outcome.judged.output
                );
                Ok(outcome)
            }
            done => done,
        }
    }

    /// Plans and does each part of the goal in turn. The goal is reached where every part is.
    async fn run_planner(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tools: &[ToolInfo],
    ) -> Result<Outcome, Stop> {
        let appointment = self.inner.tools.appointment(&trace.goal);
        if let Some(wanted) = appointment.filter(|_| trace.leaves_marks()) {
            return self.keep_appointment(trace, playbook, tools, &wanted).await;
        }
        if let Some(conditional) = planner::Conditional::parse(&trace.goal, tools) {
            return self
                .run_conditional(trace, playbook, tools, conditional)
                .await;
        }
        let parts = match self.models().name(Use::Meaning) {
            Some(_) => parts::parts_by_meaning(&trace.goal),
            None => parts(&trace.goal),
        };
        if let [only] = parts.as_slice()
            && only.undone.is_none()
        {
            return self.run_part(trace, playbook, tools, &only.goal).await;
        }
        let mut all = Outcome::in_words(true, String::new());
        all.whole = false;
        let mut answers = Vec::new();
        for Part { goal, undone } in parts {
            let done = match undone {
                Some(why) => {
                    Outcome::in_words(false, format!("Not done: \u{201c}{goal}\u{201d} ({why})."))
                }
                None => self.run_part(trace, playbook, tools, &goal).await?,
            };
            all.judged.reached &= done.judged.reached;
            let before = all.calls.len();
            all.judged
                .contributed
                .extend(done.judged.contributed.iter().map(|at| before + at));
            all.calls.extend(done.calls);
            all.templates.extend(done.templates);
            answers.push(done.judged.output);
        }
        all.judged.output = answers.join("\n");
        Ok(all)
    }

    pub(crate) async fn run_part(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tools: &[ToolInfo],
        goal: &str,
    ) -> Result<Outcome, Stop> {
        let start = Instant::now();
        let cases = known_cases(playbook);
        let tally = |name: &str| {
            let tally = playbook.state.tally(&format!("tool:{name}"));
            (tally.helpful, tally.harmful)
        };
        // The goal itself is already in memory; only earlier entries are worth searching.
        let has_memories =
            trace.guest.is_none() && self.store().memory_count(&trace.twin.twin_id)? > 1;
        let own = trace.guest.is_none().then_some(trace.twin.twin_id.as_str());
        let mut knowledge = Knowledge {
            tools,
            cases: &cases,
            tool_tally: &tally,
            has_memories,
            fits: None,
        };
        let fits = self.fits(own, goal, &knowledge).await?;
        knowledge.fits = fits.as_ref();
        let mut drafted = planner::plan(goal, &knowledge);
        let hint = if trace.guest.is_none() {
            self.could(&trace.twin.twin_id, goal, &knowledge).await?
        } else {
            None
        };
        if let Some(hint) = hint.as_ref().filter(|_| drafted.plan.steps.is_empty()) {
            drafted.plan.missing = vec![hint.clone()];
        }
        if drafted.by == By::Talk
            && let Some(look) = planner::look_first(goal, &knowledge)
        {
            trace.planned(&look.plan, start).await?;
            let found = self.run_plan(trace, playbook, tools, goal, look).await?;
            if found.judged.reached && has_close_note(&found.calls) {
                return Ok(found);
            }
        }
        if drafted.by == By::Talk
            && hint.is_none()
            && let Some(model) = self.assistant()
        {
            return self.talk(trace, playbook, &model, goal).await;
        }
        self.address_steps(&trace.twin.twin_id, &mut drafted.plan)
            .await?;
        trace.planned(&drafted.plan, start).await?;
        if drafted.by == By::MeaningHeld
            && let Some(step) = drafted.plan.steps.first()
        {
            if let Some(held) = self.hold_guess(trace, step).await? {
                return Ok(Outcome::planned(held));
            }
            drafted.by = By::Meaning;
        }
        if drafted.plan.steps.is_empty() {
            return Ok(nothing_to_do(goal, &drafted.plan));
        }
        let mut outcome = self.run_plan(trace, playbook, tools, goal, drafted).await?;
        // No note answers it, but it may be general knowledge. For personal questions a model would invent facts.
        let looked = outcome
            .calls
            .iter()
            .all(|call| call.tool == planner::RECALL);
        if looked
            && !outcome.judged.reached
            && !planner::is_personal(goal)
            && let Some(model) = self.assistant()
        {
            return self.talk(trace, playbook, &model, goal).await;
        }
        if !outcome.judged.reached && outcome.case.is_some() {
            outcome = self
                .retry_without_cases(trace, playbook, goal, &knowledge, outcome)
                .await?;
        }
        if let Some(hint) = hint.filter(|_| !outcome.judged.reached) {
            let output = outcome.judged.output.trim_end();
            outcome.judged.output = format!("{output}\n({hint}.)");
        }
        Ok(outcome)
    }

    /// Resolves the recipients of the steps. If one is unknown, all steps are dropped.
    async fn address_steps(&self, twin_id: &str, plan: &mut Plan) -> Result<(), TwinError> {
        let missing = plan.missing.len();
        for step in &mut plan.steps {
            if let Some(unknown) = self.address(twin_id, step).await? {
                plan.missing.push(unknown);
            }
        }
        if plan.missing.len() > missing {
            plan.steps.clear();
        }
        Ok(())
    }

    /// After a learned case failed, plans and runs the goal again without any cases.
    async fn retry_without_cases(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        goal: &str,
        knowledge: &Knowledge<'_>,
        mut failed: Outcome,
    ) -> Result<Outcome, Stop> {
        let (start, tools) = (Instant::now(), knowledge.tools);
        let unlearned = Knowledge {
            cases: &[],
            ..*knowledge
        };
        let drafted = planner::plan(goal, &unlearned);
        if drafted.plan.steps.is_empty() {
            return Ok(failed);
        }
        trace.planned(&drafted.plan, start).await?;
        let again = self.run_plan(trace, playbook, tools, goal, drafted).await?;
        let used = |calls: &[Call]| -> BTreeSet<String> {
            let calls = calls.iter().filter(|call| call.tool != planner::RECALL);
            calls.map(|call| call.tool.clone()).collect()
        };
        if again.judged.reached {
            trace.failed_case = failed.case;
            return Ok(Outcome {
                case: None,
                ..again
            });
        }
        // The case is not to blame if the same tools would have been called without it.
        failed.whole = used(&again.calls) != used(&failed.calls);
        Ok(failed)
    }

    async fn run_plan(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tools: &[ToolInfo],
        goal: &str,
        drafted: Drafted,
    ) -> Result<Outcome, Stop> {
        let mut calls = Vec::new();
        for (step, answers) in drafted.plan.steps.iter().zip(&drafted.answers) {
            let acts = !tools
                .iter()
                .any(|tool| tool.name == step.tool && tool.read_only);
            let mut parameters = step.parameters.clone();
            if let Some(tool) = tools.iter().find(|tool| tool.name == step.tool) {
                with_own_did(tool, &mut parameters, &trace.twin.did);
            }
            // A call with side effects is not repeated for the same goal.
            let result = match trace.done_before(&step.tool, &parameters, acts) {
                Some(result) => result,
                None => {
                    self.call_tool(trace, playbook, &step.tool, parameters)
                        .await?
                }
            };
            calls.push(Call {
                tool: step.tool.clone(),
                result,
                answers: *answers,
            });
        }
        if drafted.by == By::Meaning {
            return Ok(understood(goal, drafted, calls));
        }
        keep_fitting(goal, &mut calls);
        let mut judged = judge(goal, drafted.condition.as_ref(), &calls);
        let learned: BTreeSet<String> = drafted
            .plan
            .case
            .as_ref()
            .and_then(|id| playbook.state.case(id))
            .map(|case| case.terms.iter().cloned().collect())
            .unwrap_or_default();
        let cases = known_cases(playbook);
        let taught = |tool: &str| planner::taught(goal, tool, tools, &cases);
        let templates = &drafted.templates;
        let lacking = lacks(goal, tools, &calls, templates, &judged, &learned, taught);
        // A note in memory may answer a question that the tools answer only in part.
        let beside = lacking.is_some();
        let recalled = remembered(goal, tools, &calls, templates, &judged, beside);
        if let Some(at) = recalled {
            for (index, call) in calls.iter_mut().enumerate() {
                call.answers = index == at;
            }
            judged = judge(goal, None, &calls);
        } else if let Some(why) = lacking {
            judged.reached = false;
            judged.output = format!(
                "This does not answer the goal: {why}. What was found:\n{}",
                judged.output
            );
        } else if !judged.reached {
            let only_looked = |call: &Call| call.tool == planner::RECALL && call.result.is_ok();
            if let Some(none) = none_there(goal, tools, &calls, templates) {
                judged = none;
            } else if calls.iter().all(only_looked) {
                judged.output = NOT_NOTED.to_owned();
            }
        }
        let mut outcome = Outcome::planned(judged);
        outcome.case = drafted.plan.case;
        outcome.calls = calls;
        outcome.templates = drafted.templates.into_iter().map(Some).collect();
        // Other twins have other memories, so an answer from memory is no lesson for them.
        outcome.whole = recalled.is_none();
        Ok(outcome)
    }
}

/// The outcome of a plan without steps.
fn nothing_to_do(goal: &str, plan: &Plan) -> Outcome {
    if parts::is_not_to_be_kept(goal) {
        return Outcome::in_words(true, "Nothing of this was kept, as you ask.".to_owned());
    }
    let missing = plan.missing.join("; ");
    Outcome::in_words(false, format!("I cannot do this: {missing}."))
}

/// Milliseconds since `start`, for the steps of a trace.
pub(crate) fn since(start: Instant) -> u64 {
    elapsed_ms(start)
}
