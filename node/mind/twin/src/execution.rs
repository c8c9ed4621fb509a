//! Carries out what the planner made of a goal: makes its calls, asks, or says why it cannot.

use std::time::Instant;

use pagi_api::{
    approvals::Origin,
    callers::Marks,
    goal::{GoalStatus, Source, ToolReply},
    tools::ToolInfo,
};
use pagi_memory::Memory;
use pagi_planner::{Call, Decline, Need, Plan, Question, Step, Understanding, add_own_did};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{
    Mind, TwinError,
    intents::Intent,
    outcome::{Executed, Outcome, Stop},
    ports::{Adopted, CallFailure, RECALL, SCHEDULE_GOAL, SET_REMINDER},
    trace::Trace,
    understanding::Analysis,
};

/// Maximum number of a tool's examples that a language model is shown when it proposes arguments.
const MAX_SHOWN: usize = 5;

/// A goal in progress: its record, its playbook and its reading.
pub(crate) struct Execution<'a> {
    pub(crate) mind: &'a Mind,
    pub(crate) trace: &'a mut Trace,
    pub(crate) playbook: &'a Adopted,
    pub(crate) analysis: &'a Analysis,
}

/// The outcome in which a tool speaks for itself.
fn from_reply(tool: &str, reply: ToolReply) -> Outcome {
    let status = reply.status.unwrap_or(GoalStatus::Completed);
    let question =
        (!reply.choices.is_empty()).then(|| Question::of_tool(reply.text.clone(), &reply.choices));
    let text = question
        .as_ref()
        .map_or(reply.text, |question| question.text.clone());
    let mut sources = reply.sources;
    if sources.is_empty() && status == GoalStatus::Completed {
        sources.push(Source::Tool {
            name: tool.to_owned(),
        });
    }
    Outcome {
        question,
        sources,
        ..Outcome::new(status, text)
    }
}

/// The outcome of a call, from its result.
fn from_result(call: &Call, result: &Value, only_reads: bool) -> Outcome {
    let (tool, source) = (
        &call.tool,
        Source::Tool {
            name: call.tool.clone(),
        },
    );
    let mut outcome = match (&call.limit, pagi_planner::answer(&call.subject(), result)) {
        (Some(limit), whole) => match pagi_planner::check(&call.subject(), result, limit) {
            Some((passes, finding)) => Outcome {
                passes_limit: Some(passes),
                ..Outcome::completed(finding, source)
            },
            None => Outcome::failed(format!(
                "`{tool}` gives no figure that could be {limit}. It says:\n{}",
                whole.unwrap_or_default()
            )),
        },
        (None, Some(answer)) => Outcome::completed(answer, source),
        (None, None) if only_reads => {
            Outcome::completed(format!("`{tool}` found nothing."), source)
        }
        (None, None) => Outcome::completed(format!("`{tool}` was called."), source),
    };
    if let Some(time) = call
        .time
        .as_ref()
        .filter(|time| !outcome.output.contains(*time))
    {
        outcome.output.push_str(&format!("\n(For {time}.)"));
    }
    outcome
}

fn from_failure(tool: &str, failure: &CallFailure) -> Outcome {
    Outcome::failed(match failure.kind.as_str() {
        "denied" => format!("Not done: {failure}."),
        _ => format!("`{tool}` failed: {failure}"),
    })
}

impl Execution<'_> {
    /// The memories that the goal is shown.
    pub(crate) fn memory(&self) -> Memory {
        let scope = self.trace.access.memories();
        self.mind.memory().within(scope, Marks::new())
    }

    /// Does what the planner made of the goal.
    pub(crate) async fn run(&mut self) -> Result<Outcome, Stop> {
        let analysis = self.analysis;
        let Some(understanding) = &analysis.understanding else {
            return Ok(Outcome::completed("All right, I leave it.", Source::Twin));
        };
        let plan = analysis.plan(&self.trace.goal);
        self.trace.planned(&plan, Instant::now()).await?;
        match understanding {
            Understanding::Sure(plan) => self.run_plan(plan).await,
            Understanding::Unsure(question) => self.ask(question).await,
            Understanding::NoTool(why) => self.decline(why).await,
        }
    }

    async fn run_plan(&mut self, plan: &Plan) -> Result<Outcome, Stop> {
        let mut all: Option<Outcome> = None;
        for step in &plan.steps {
            let next = match step {
                Step::Call(call) => self.call(call).await?,
                Step::Conditional { check, act } => self.act_if(check, act).await?,
                Step::Undone(clause) => Outcome::failed(format!(
                    "Not done: “{clause}”. I cannot do this as part of the goal; say it by itself."
                )),
            };
            all = Some(match all {
                Some(before) => before.then(next),
                None => next,
            });
        }
        let outcome = all.unwrap_or_else(|| Outcome::failed("There is nothing to do."));
        self.trace.is_quiet = plan.reports_only_if && outcome.passes_limit == Some(false);
        // A note that only resembles the question leaves room for general knowledge.
        if plan.only_call().is_some_and(|call| call.tool == RECALL)
            && outcome.status == GoalStatus::Failed
        {
            return Ok(self.talk_if_known().await?.unwrap_or(outcome));
        }
        Ok(outcome)
    }

    async fn act_if(&mut self, check: &Call, act: &Call) -> Result<Outcome, Stop> {
        let checked = self.call(check).await?;
        let (tool, finding) = (&act.tool, json!(checked.output));
        let next = match checked.passes_limit {
            None => Outcome::failed(format!(
                "`{tool}` was not called: the condition could not be measured."
            )),
            Some(false) => Outcome::new(
                GoalStatus::Completed,
                format!("So `{tool}` was not called. This was checked once, now."),
            ),
            Some(true) => {
                let mut act = act.clone();
                act.parameters
                    .extend(act.missing.drain(..).map(|name| (name, finding.clone())));
                // The user has not seen the finding that it is given.
                act.is_ordered = false;
                let mut acted = self.call(&act).await?;
                if acted.is_completed() {
                    acted.output = format!("So `{tool}` was called.");
                }
                acted
            }
        };
        Ok(checked.then(next))
    }

    /// Makes one call, or serves one of the twin's own intents.
    async fn call(&mut self, call: &Call) -> Result<Outcome, Stop> {
        let Some(intent) = Intent::named(&call.tool) else {
            return self.call_tool(call).await;
        };
        Ok(
            match (
                intent,
                intent.answer(&self.trace.twin.state, &self.analysis.tools),
            ) {
                (_, Some(answer)) => Outcome::completed(answer, Source::Twin),
                (Intent::Appointment, None) => self.make_appointment(call).await?,
                (_, None) => Outcome::failed(
                    "I cannot do this: answering messages takes a language model (`pagi model list`). `pagi msg reply` sends \
                 your own words.",
                ),
            },
        )
    }

    pub(crate) async fn call_tool(&mut self, call: &Call) -> Result<Outcome, Stop> {
        let (mind, tool) = (self.mind, call.tool.as_str());
        let mut parameters = Value::from(call.parameters.clone());
        let questions = match mind.address(self.trace, &mut parameters) {
            Err(TwinError::Name(error)) => {
                return Ok(Outcome::failed(format!("I cannot do this: {error}.")));
            }
            questions => questions?,
        };
        add_own_did(tool, &mut parameters, &self.trace.twin.did);
        let only_reads = self
            .analysis
            .tools
            .iter()
            .any(|info| info.name == tool && info.read_only);
        // A call with side effects is not repeated for the same goal.
        let result = match self.trace.done_before(tool, &parameters, !only_reads) {
            Some(result) => result,
            None => {
                // A schedule stays on this node, is said back and can be cancelled, so being sure of it is enough.
                let is_ordered = call.is_ordered || [SET_REMINDER, SCHEDULE_GOAL].contains(&tool);
                self.trace.planned_call = Some(is_ordered);
                let result = mind
                    .call_addressed(self.trace, self.playbook, tool, parameters, questions)
                    .await;
                self.trace.planned_call = None;
                result?
            }
        };
        // Only the node's own tools may ask the user, since a pick runs without a further approval.
        let reply = |result| {
            ToolReply::deserialize(result)
                .ok()
                .filter(|_| mind.inner.tools.replies_in_words(tool))
        };
        let outcome = match &result {
            Ok(result) => reply(result).map_or_else(
                || from_result(call, result, only_reads),
                |reply| from_reply(tool, reply),
            ),
            Err(failure) => from_failure(tool, failure),
        };
        Ok(Outcome {
            calls: vec![Executed {
                tool: tool.to_owned(),
                result,
            }],
            ..outcome
        })
    }

    /// What the requests that resemble the goal most would take.
    pub(crate) async fn need(&self) -> Result<Need, Stop> {
        let (analysis, goal) = (self.analysis, self.trace.goal.clone());
        let planners = &self.mind.inner.planners;
        Ok(planners
            .run(
                &analysis.planner,
                &analysis.circumstances,
                move |planner, context| planner.need(&goal, context),
            )
            .await?)
    }

    /// The notes that answer the goal, or else those that are near it; `None` if there are none, or if it orders an act.
    async fn look_in_notes(&mut self) -> Result<Option<Outcome>, Stop> {
        let may_recall = self.analysis.tools.iter().any(|tool| tool.name == RECALL);
        if !may_recall || self.analysis.is_reply || self.trace.origin == Origin::Peer {
            return Ok(None);
        }
        let found = self
            .memory()
            .answer(&self.trace.twin.twin_id, &self.trace.goal)
            .await?;
        // Without a word to look for, memory gives all notes, which answers only a request for them.
        let is_question = self.trace.goal.trim_end().ends_with('?')
            || self.analysis.calls().iter().any(|call| call.tool == RECALL);
        if found.memories.is_empty()
            || found.is_everything
            || !is_question && self.need().await? == Need::Act
        {
            return Ok(None);
        }
        if found.reply.status == Some(GoalStatus::Failed) {
            self.trace.read(found.reply.marks.clone());
            return Ok(Some(from_reply(RECALL, found.reply)));
        }
        let query = [("query".to_owned(), json!(self.trace.goal))];
        Ok(Some(
            self.call_tool(&Call::new(RECALL, query.into_iter().collect()))
                .await?,
        ))
    }

    /// The small model's answer, if there is a model and general knowledge serves the goal.
    async fn talk_if_known(&mut self) -> Result<Option<Outcome>, Stop> {
        match self.mind.assistant() {
            Some(model) if self.need().await? == Need::Knowledge => {
                Ok(Some(self.talk(&model).await?))
            }
            _ => Ok(None),
        }
    }

    async fn decline(&mut self, why: &Decline) -> Result<Outcome, Stop> {
        let near = match self.look_in_notes().await? {
            Some(noted) if noted.is_completed() => return Ok(noted),
            near => near,
        };
        self.without_tool(why, near).await
    }

    /// Talks or declines; `near` shows the notes that are near the goal.
    async fn without_tool(
        &mut self,
        why: &Decline,
        near: Option<Outcome>,
    ) -> Result<Outcome, Stop> {
        if matches!(why, Decline::Needs(_))
            && let Some(talked) = self.talk_if_known().await?
        {
            return Ok(talked);
        }
        let reason = self.analysis.reason(why);
        let declined = Outcome::failed(format!("I cannot do this: {reason}."));
        Ok(near.into_iter().fold(declined, Outcome::then))
    }

    async fn ask(&mut self, question: &Question) -> Result<Outcome, Stop> {
        let near = match self.look_in_notes().await? {
            Some(noted) if noted.is_completed() => return Ok(noted),
            near => near,
        };
        // Memory has been searched, so it is no choice any more.
        let others: Vec<Call> = question
            .calls()
            .filter(|call| call.tool != RECALL)
            .cloned()
            .collect();
        let question = match others.as_slice() {
            [] => return self.without_tool(&Decline::Needs(Need::Lookup), near).await,
            [call] if !question.missing().is_empty() => self
                .proposal(call)
                .await
                .unwrap_or_else(|| question.clone()),
            _ if others.len() == question.calls().count() => question.clone(),
            _ => self.analysis.planner.offer(others),
        };
        Ok(near
            .into_iter()
            .fold(Outcome::unsure(question), |asked, near| near.then(asked)))
    }

    /// Lets the small model propose the missing arguments. The user confirms them, since it is often wrong.
    async fn proposal(&self, call: &Call) -> Option<Question> {
        let (planner, model) = (&self.analysis.planner, self.mind.assistant()?);
        let tool = &planner
            .tool(&call.tool)
            .filter(|_| !self.analysis.is_reply)?
            .info;
        let annotated = tool
            .examples
            .iter()
            .filter(|example| example.parameters.is_some());
        let offered = ToolInfo {
            parameters: pagi_planner::user_schema(tool),
            examples: annotated.take(MAX_SHOWN).cloned().collect(),
            ..tool.clone()
        };
        let written = model
            .parameters(&offered, &call.request, &call.parameters)
            .await;
        let written = written
            .inspect_err(|error| tracing::warn!(%error, "the user is asked for the arguments"));
        planner.offer_guess(call, &written.ok()??)
    }
}
