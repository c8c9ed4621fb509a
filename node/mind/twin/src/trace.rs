//! The record of a running goal: its steps, its events and audit entries, and its watcher.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use pagi_api::{
    approvals::{Approval, Origin},
    callers::{Marks, Provenance},
    goal::{
        Attachment, BuildContext, GoalRequest, GoalStatus, Interaction, Plan, Progress,
        ProgressSink, Source, Step, StepKind, StepStatus,
    },
    names::NameQuestion,
    now_text,
    schedules::Budget,
};
use pagi_inference::{ModelError, Turn};
use pagi_memory::with_entry;
use pagi_messages::EventType;
use pagi_permission::{Access, private::shown};
use pagi_planner::{Planner, in_words};
use pagi_policy::Refusal;
use pagi_store::{AuditRecord, Batch, MemoryKind, Role, TwinRecord};
use serde_json::{Value, json};

use crate::{
    Engine,
    context::Told,
    emotion::Feeling,
    error::TwinError,
    intents::Intent,
    mind::{Mind, event_now},
    outcome::Outcome,
    ports::{Adopted, CallFailure, REMEMBER},
    thinking::PLANNER,
    twins::elapsed_ms,
    understanding::Analysis,
    usage::Cutoff,
};

/// The log's placeholder for a goal that asks not to be stored.
const NOT_KEPT: &str = "(not kept, as it asks)";

/// A call's status, its verdict for the audit log, a line for a person, and its output.
fn outcome_of(result: &Result<Value, CallFailure>) -> (StepStatus, &'static str, String, Value) {
    match result {
        Ok(value) => (StepStatus::Ok, "ok", summary(value), value.clone()),
        Err(failure) => {
            let output = json!({"kind": failure.kind, "error": failure.message});
            let refused = ["refused", "denied"].contains(&failure.kind.as_str());
            let (status, verdict) = if refused {
                (StepStatus::Refused, "refused")
            } else {
                (StepStatus::Failed, "failed")
            };
            (status, verdict, failure.message.clone(), output)
        }
    }
}

pub(crate) struct Trace {
    mind: Mind,
    pub(crate) twin: TwinRecord,
    pub(crate) goal: String,
    /// Files that came with it.
    pub(crate) attachments: Vec<Attachment>,
    /// The engine for this goal, even if the node's setting changes meanwhile.
    pub(crate) thinker: Engine,
    /// The caller that it runs for, and with which tools and memories.
    pub(crate) access: Access,
    pub(crate) origin: Origin,
    /// The watcher answers approvals.
    pub(crate) attended: bool,
    pub(crate) budget: Option<Budget>,
    /// Estimated tokens to and from a model so far.
    tokens: u64,
    /// The approval that it waits for.
    pub(crate) awaited: Option<u64>,
    pub(crate) progress: Option<ProgressSink>,
    pub(crate) engine: String,
    /// The calls made so far: engine, tool, parameters and what came of them.
    made: Vec<(u8, String, Value, Result<Value, CallFailure>)>,
    /// The number of the current attempt; goes up when another engine takes over.
    go: u8,
    /// The goal asks not to be kept.
    pub(crate) is_off_the_record: bool,
    playbook: String,
    steps: Vec<Step>,
    /// The marks of the goal's own text.
    pub(crate) goal_marks: Marks,
    /// The marks of all that the goal has read so far.
    pub(crate) marks: Marks,
    /// The goal's own text, or what a model was shown, has marks.
    pub(crate) read_outside_text: bool,
    /// The feeling that the user shows in the goal.
    pub(crate) feeling: Option<Feeling>,
    /// It asks for a report only if a limit is passed, and none was.
    pub(crate) is_quiet: bool,
    /// Knows which words order which tool.
    pub(crate) planner: Arc<Planner>,
    /// While the planner makes a call: whether the user's words order it.
    pub(crate) planned_call: Option<bool>,
    /// While a call is made: what the user has to be asked about its names.
    pub(crate) name_questions: Vec<NameQuestion>,
    /// See [`Analysis::lesson_tools`].
    pub(crate) lesson_tools: BTreeMap<String, String>,
    /// It orders an answer to the messages in the inbox.
    pub(crate) orders_reply: bool,
    /// Calls that wait for the user.
    pub(crate) approvals: Vec<Approval>,
    start: Instant,
}

impl Trace {
    /// Logs the goal and adds it to memory, in one transaction. A goal of another node, a visitor or a schedule
    /// is not added to memory.
    pub(crate) async fn start(
        mind: &Mind,
        twin: TwinRecord,
        (request, marks): (GoalRequest, Marks),
        analysis: &Analysis,
        playbook: &Adopted,
        (progress, start): (Option<ProgressSink>, Instant),
    ) -> Result<Self, TwinError> {
        let GoalRequest {
            goal,
            origin,
            attended,
            budget,
            attachments,
            ..
        } = request;
        let unkept = analysis.may_be(Intent::OffTheRecord);
        let shown = if unkept { NOT_KEPT } else { &goal };
        let (caller, mut payload) = (analysis.access.caller(), json!({"goal": shown}));
        if let Some(caller) = caller {
            payload["asked_by"] = json!(caller.name());
        }
        let source = match origin {
            Origin::Peer => "work",
            _ => "executive",
        };
        let event = event_now(EventType::GoalReceived, source, payload);
        let mut batch = Batch::new().event(event.about_twin(&twin.twin_id));
        if !unkept && matches!(origin, Origin::User | Origin::Mcp) {
            let (caller, marks) = (caller.cloned(), marks.clone());
            let kind = (MemoryKind::Goal, Provenance { caller, marks });
            batch = with_entry(batch, kind, &twin.twin_id, Role::User, &goal);
        }
        mind.store().write(batch).await?;
        let thinker = mind.engine();
        Ok(Self {
            mind: mind.clone(),
            awaited: None,
            budget,
            tokens: 0,
            origin,
            attended,
            twin,
            goal,
            access: analysis.access.clone(),
            progress,
            engine: thinker.name().to_owned(),
            thinker,
            attachments,
            made: Vec::new(),
            go: 0,
            read_outside_text: !marks.is_empty(),
            goal_marks: marks.clone(),
            marks,
            is_off_the_record: unkept,
            playbook: playbook.head.to_string(),
            steps: Vec::new(),
            feeling: None,
            is_quiet: false,
            planner: analysis.planner.clone(),
            planned_call: None,
            name_questions: Vec::new(),
            lesson_tools: analysis.lesson_tools.clone(),
            orders_reply: false,
            approvals: Vec::new(),
            start,
        })
    }

    /// Whether the goal may cause a call of `tool`, as [`Access::may_call`] says.
    pub(crate) fn may_call(&self, tool: &str, acts: bool) -> bool {
        self.access.may_call(tool, acts) && !(self.is_off_the_record && tool == REMEMBER)
    }

    /// Whether it may leave memories, a mood, lessons and schedules behind.
    pub(crate) fn is_remembered(&self) -> bool {
        matches!(self.origin, Origin::User | Origin::Mcp)
    }

    /// Checks that the budget allows `calls` more tool calls and `tokens` more tokens.
    pub(crate) fn afford(&self, calls: usize, tokens: u64) -> Result<(), Cutoff> {
        match self.budget {
            Some(budget) if self.made.len() + calls > budget.calls as usize => {
                Err(Cutoff::Calls(budget.calls))
            }
            Some(budget) if self.tokens + tokens > budget.tokens.into() => {
                Err(Cutoff::Tokens(budget.tokens))
            }
            _ => Ok(()),
        }
    }

    /// Another engine takes over.
    pub(crate) fn hand_over(&mut self) {
        self.go += 1;
    }

    /// The result of an identical earlier call for this goal. For a tool with side effects, any call by a previous
    /// engine counts as well.
    pub(crate) fn done_before(
        &self,
        tool: &str,
        parameters: &Value,
        acts: bool,
    ) -> Option<Result<Value, CallFailure>> {
        let same = |(go, made, with, _): &&(u8, String, Value, Result<Value, CallFailure>)| {
            made == tool && (with == parameters || acts && *go < self.go)
        };
        // A failed read may be retried; an action with an unknown outcome must not be.
        let counts =
            |made: &&(u8, String, Value, Result<Value, CallFailure>)| acts || made.3.is_ok();
        self.made
            .iter()
            .filter(same)
            .find(counts)
            .map(|(.., result)| result.clone())
    }

    pub(crate) fn step(
        &mut self,
        kind: StepKind,
        name: &str,
        status: StepStatus,
        detail: &str,
        start: Instant,
    ) {
        self.full_step(kind, name, status, detail, Value::Null, Value::Null, start);
    }

    #[allow(
        clippy::too_many_arguments,
        reason = "one argument per field of a step"
    )]
    fn full_step(
        &mut self,
        kind: StepKind,
        name: &str,
        status: StepStatus,
        detail: &str,
        input: Value,
        output: Value,
        start: Instant,
    ) {
        let step = Step {
            index: u32::try_from(self.steps.len() + 1).unwrap_or(u32::MAX),
            kind,
            name: name.to_owned(),
            status,
            detail: detail.to_owned(),
            input,
            output,
            duration_ms: elapsed_ms(start),
        };
        if let Some(sink) = &self.progress {
            let _ = sink.try_send(Progress::Step(step.clone()));
        }
        self.steps.push(step);
    }

    pub(crate) fn wrote(sink: Option<&ProgressSink>, text: &str) {
        if let Some(sink) = sink {
            let _ = sink.try_send(Progress::Text {
                delta: text.to_owned(),
            });
        }
    }

    pub(crate) fn read_playbook(&mut self, playbook: &Adopted) {
        let start = Instant::now();
        let cases = playbook.state.cases().count();
        let bullets = playbook.state.bullets().count();
        let count = |n: usize, what: &str| format!("{n} {what}{}", if n == 1 { "" } else { "s" });
        let detail = format!(
            "{} and {} learned",
            count(cases, "case"),
            count(bullets, "bullet")
        );
        let head = playbook.head.to_string();
        self.step(StepKind::Playbook, &head, StepStatus::Ok, &detail, start);
    }

    pub(crate) async fn build_context(&mut self) -> Result<(Told, Marks), TwinError> {
        let start = Instant::now();
        let request = BuildContext {
            twin_id: self.twin.twin_id.clone(),
            goal: self.goal.clone(),
        };
        let for_model = matches!(self.thinker, Engine::Model(_));
        let (built, told, marks) = self
            .mind
            .context_for(request, true, &self.access, for_model)
            .await?;
        let detail = format!(
            "about {} of {} tokens from {} sources{}",
            built.tokens,
            built.max_tokens,
            built.sources.len(),
            if built.left_out > 0 {
                format!(", {} left out", built.left_out)
            } else {
                String::new()
            }
        );
        let mood = built.mood.clone().unwrap_or_default();
        self.step(StepKind::Context, &mood, StepStatus::Ok, &detail, start);
        Ok((told, marks))
    }

    pub(crate) async fn planned(&mut self, plan: &Plan, start: Instant) -> Result<(), TwinError> {
        let tools: Vec<&str> = plan.steps.iter().map(|step| step.tool.as_str()).collect();
        let (status, mut detail) = match (tools.is_empty(), plan.missing.is_empty()) {
            (true, _) => (StepStatus::Failed, "no tool".to_owned()),
            (false, true) => (StepStatus::Ok, tools.join(", then ")),
            (false, false) => (StepStatus::Ok, format!("in doubt: {}", tools.join(", "))),
        };
        if let Some(case) = &plan.case {
            detail.push_str(&format!(" (learned: {case})"));
        }
        if let Some(condition) = &plan.condition {
            detail.push_str(&format!("; looking for {condition}"));
        }
        let output = serde_json::to_value(&plan.steps).unwrap_or_default();
        // The arguments are logged with each call, as far as they may be.
        let steps: Vec<Value> = tools.iter().map(|tool| json!({"tool": tool})).collect();
        let event = event_now(
            EventType::PlanGenerated,
            "planner",
            json!({"steps": steps, "case": plan.case, "condition": plan.condition}),
        )
        .about_twin(&self.twin.twin_id);
        self.mind.store().append_event(event).await?;
        self.full_step(
            StepKind::Plan,
            "planner",
            status,
            &detail,
            Value::Null,
            output,
            start,
        );
        Ok(())
    }

    pub(crate) async fn tool_called(
        &mut self,
        tool: &str,
        parameters: Value,
        result: &Result<Value, CallFailure>,
        start: Instant,
    ) -> Result<(), TwinError> {
        let (_, verdict, _, output) = outcome_of(result);
        let twin_id = &self.twin.twin_id;
        let event = event_now(
            EventType::ToolExecuted,
            "gateway",
            json!({"tool": tool, "parameters": shown(tool, &parameters), "status": verdict,
                   "result": shown(tool, &output), "duration_ms": elapsed_ms(start)}),
        )
        .about_twin(twin_id)
        .about(tool);
        let mut audited = json!({"parameters": shown(tool, &parameters),
            "error": result.as_ref().err().map(|failure| &failure.message)});
        if let Some(caller) = self.access.caller() {
            audited["asked_by"] = json!(caller.name());
        }
        let audit = AuditRecord::new(now_text(), twin_id, "tool_call", verdict)
            .about(tool)
            .with_detail(audited);
        self.mind
            .store()
            .write(Batch::new().event(event).audit(audit))
            .await?;
        self.tool_step(tool, parameters, result, start);
        Ok(())
    }

    /// Shows a call as a step, without logging it.
    pub(crate) fn tool_step(
        &mut self,
        tool: &str,
        parameters: Value,
        result: &Result<Value, CallFailure>,
        start: Instant,
    ) {
        self.made
            .push((self.go, tool.to_owned(), parameters.clone(), result.clone()));
        let (status, _, detail, output) = outcome_of(result);
        self.full_step(
            StepKind::Tool,
            tool,
            status,
            &detail,
            parameters,
            output,
            start,
        );
    }

    /// What `tool` has returned in this goal.
    pub(crate) fn results_of(&self, tool: &str) -> impl Iterator<Item = &Value> {
        self.made
            .iter()
            .filter(move |(_, made, ..)| made == tool)
            .filter_map(|(.., result)| result.as_ref().ok())
    }

    pub(crate) fn has_called(&self, tool: &str) -> bool {
        self.made.iter().any(|(_, made, _, result)| {
            made == tool
                && !result
                    .as_ref()
                    .is_err_and(|failure| failure.kind == "invalid_parameters")
        })
    }

    pub(crate) async fn model_asked(&self, model: &str) -> Result<(), TwinError> {
        let event = event_now(
            EventType::InferenceRequested,
            "inference",
            json!({"model": model}),
        )
        .about_twin(&self.twin.twin_id);
        self.mind.store().append_event(event).await?;
        Ok(())
    }

    pub(crate) async fn model_answered(
        &mut self,
        model: &str,
        turn: &Turn,
        prompt_tokens: u64,
        start: Instant,
    ) -> Result<(), TwinError> {
        let tokens = match turn.usage {
            Some(usage) => usage
                .prompt_tokens
                .saturating_add(usage.completion_tokens)
                .min(u32::MAX.into()),
            None => prompt_tokens + pagi_inference::tokens(&turn.message().to_string()) as u64,
        };
        self.tokens += tokens;
        let calls: Vec<&str> = turn.calls.iter().map(|call| call.name.as_str()).collect();
        let mut detail = if calls.is_empty() {
            format!("answered with {} characters", turn.text.chars().count())
        } else {
            format!("asks for {}", calls.join(", "))
        };
        if !turn.sources.is_empty() {
            detail.push_str(&format!(", by {}", turn.sources.join(", then by ")));
        }
        let event = event_now(
            EventType::InferenceCompleted,
            "inference",
            json!({"model": model, "calls": calls, "tokens": tokens, "duration_ms": elapsed_ms(start),
                "first_token_ms": turn.first_token.map(|time| time.as_millis() as u64)}),
        )
        .about_twin(&self.twin.twin_id);
        self.mind.usage().record(event, model, tokens).await?;
        self.step(StepKind::Inference, model, StepStatus::Ok, &detail, start);
        Ok(())
    }

    pub(crate) async fn model_failed(
        &mut self,
        model: &str,
        error: &ModelError,
        start: Instant,
    ) -> Result<(), TwinError> {
        let error = error.to_string();
        let event = event_now(
            EventType::InferenceCompleted,
            "inference",
            json!({"model": model, "error": error, "duration_ms": elapsed_ms(start)}),
        )
        .about_twin(&self.twin.twin_id);
        self.mind.store().append_event(event).await?;
        self.step(
            StepKind::Inference,
            model,
            StepStatus::Failed,
            &error,
            start,
        );
        Ok(())
    }

    pub(crate) fn answered(&mut self, outcome: &Outcome) {
        let status = match outcome.status {
            GoalStatus::Failed | GoalStatus::Refused => StepStatus::Failed,
            GoalStatus::Completed | GoalStatus::Unsure | GoalStatus::Waiting => StepStatus::Ok,
        };
        let first = outcome.output.lines().next().unwrap_or_default();
        self.step(StepKind::Answer, "answer", status, first, Instant::now());
    }

    /// Audits a refusal, and gives the goal's outcome.
    pub(crate) async fn refused(&self, refusal: &Refusal) -> Result<Outcome, TwinError> {
        self.mind
            .log_refusal(Some(&self.twin.twin_id), refusal)
            .await?;
        let output = format!("{}\nReason: {}", refusal.response, refusal.explanation);
        Ok(Outcome {
            engine: Some(self.engine.clone()),
            ..Outcome::new(GoalStatus::Refused, output)
        })
    }

    /// Ends a goal. If the goal is remembered and has not failed, its answer is stored with its provenance.
    pub(crate) async fn finish(
        self,
        outcome: Outcome,
        case: Option<String>,
        artifact_cid: Option<String>,
    ) -> Result<Interaction, TwinError> {
        let (twin_id, status) = (self.twin.twin_id.clone(), outcome.status);
        if matches!(status, GoalStatus::Failed | GoalStatus::Refused) {
            tracing::Span::current().record("otel.status_code", "error");
        }
        if self.is_remembered() && !self.is_off_the_record && status != GoalStatus::Failed {
            let repeats_note = |source: &Source| match source {
                Source::Tool { name } => name == REMEMBER,
                source => matches!(source, Source::Note { .. }),
            };
            let is_echo = !outcome.is_completed() || outcome.sources.iter().any(repeats_note);
            let kind = if is_echo {
                MemoryKind::Echo
            } else {
                MemoryKind::Answer
            };
            let batch = with_entry(
                Batch::new(),
                (kind, self.provenance()),
                &twin_id,
                Role::Assistant,
                &outcome.output,
            );
            self.mind.store().write(batch).await?;
        }
        if self.origin == Origin::Mcp {
            self.mind
                .permissions()
                .show_client(&(&self.marks - &self.goal_marks));
        }
        let question = outcome.question.as_ref();
        let interaction = Interaction {
            goal_id: uuid::Uuid::now_v7().to_string(),
            choices: question
                .map(|question| question.choices())
                .unwrap_or_default(),
            missing: question
                .map(|question| question.missing())
                .unwrap_or_default(),
            twin_id,
            goal: self.goal,
            status,
            output: outcome.output,
            sources: outcome.sources,
            steps: self.steps,
            engine: outcome.engine.unwrap_or_else(|| PLANNER.to_owned()),
            fallback: outcome.fallback,
            case,
            playbook: self.playbook,
            artifact_cid,
            approvals: self.approvals,
            duration_ms: elapsed_ms(self.start),
        };
        if let Some(sink) = &self.progress {
            let _ = sink.try_send(Progress::Done(Box::new(interaction.clone())));
        }
        Ok(interaction)
    }
}

/// A tool's result on one line.
pub(crate) fn summary(value: &Value) -> String {
    let text = in_words(value).unwrap_or_else(|| "nothing".to_owned());
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.chars().count() <= 160 {
        line
    } else {
        format!("{}…", line.chars().take(159).collect::<String>())
    }
}
