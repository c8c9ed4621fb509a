//! The checks before a tool call: the ethics gate, the user's rules, and the user's approval if needed.

use std::time::Instant;

use pagi_api::{
    approvals::{AnswerApproval, Approval, ApprovalState, Origin},
    callers::{CallerId, Mark, Marks, Provenance},
    goal::{Progress, SPAN_TARGET, ToolReply},
    names::ChangeNames,
};
use pagi_permission::{FORWARD_TASK, Permission, PermissionError, Risk, Wanted, draft};
use pagi_policy::Verdict;
use serde::Deserialize;
use serde_json::Value;

use crate::{
    Mind, TwinError,
    outcome::Stop,
    ports::{Adopted, CallFailure},
    trace::Trace,
};

pub(crate) const SEND: &str = "didcomm_send_message";
pub(crate) const INBOX: &str = "didcomm_get_inbox";

/// `Ok(None)`: the call may be made. `Ok(Some)`: it waits for the user. `Err`: it may not be made.
pub type Clearance = Result<Option<Approval>, CallFailure>;

fn denied(message: String) -> CallFailure {
    CallFailure {
        kind: "denied".into(),
        message,
    }
}

/// Whether a call is the one reply that the goal orders, to the only sender whose messages it read.
fn is_ordered_reply(trace: &Trace, call: &Approval) -> bool {
    let inboxes = trace
        .results_of(INBOX)
        .filter_map(|inbox| inbox["messages"].as_array());
    let mut senders = inboxes.flatten().map(|message| &message["from"]).peekable();
    let mut fields = call.parameters.as_object().into_iter().flatten();
    call.tool == SEND
        && trace.orders_reply
        && trace.results_of(SEND).next().is_none()
        && fields.all(|(name, value)| {
            value.is_null() || ["to_did", "body", "thid", "from_twin_id"].contains(&name.as_str())
        })
        && senders.peek().is_some()
        && senders.all(|from| *from == call.parameters["to_did"])
}

/// Whether a call stands for passing a task on, rather than for a tool of the same name in a goal.
fn is_forwarding(call: &Approval) -> bool {
    call.tool == FORWARD_TASK && call.origin == Origin::Visitor && call.goal.is_empty()
}

impl Mind {
    fn draft_in_goal(&self, trace: &Trace, tool: &str, parameters: &Value) -> (Approval, Wanted) {
        let facts = self.inner.tools.facts(tool, parameters);
        let (call, wanted) = draft(&trace.twin.twin_id, tool, parameters, facts);
        let lesson = trace.lesson_tools.get(&call.tool).cloned();
        let after_outside_text = trace.read_outside_text || lesson.is_some();
        (
            Approval {
                goal: trace.goal.clone(),
                origin: trace.origin,
                names: trace.name_questions.clone(),
                lesson,
                provenance: trace.provenance(),
                after_outside_text,
                ..call
            },
            Wanted {
                after_outside_text,
                ..wanted
            },
        )
    }

    /// Enforces a decision. A call that needs approval is stored for the user.
    async fn enforce(
        &self,
        call: Approval,
        permission: Permission,
    ) -> Result<Clearance, TwinError> {
        if let Some(reason) = permission.denial(&call.tool) {
            return Ok(Err(denied(reason)));
        }
        if permission == Permission::Granted && call.names.is_empty() {
            return Ok(Ok(None));
        }
        // The user is not asked about a call that could not run.
        let tools = &self.inner.tools;
        if !is_forwarding(&call)
            && let Err(failure) = tools.check(&call.twin_id, &call.tool, &call.parameters)
        {
            return Ok(Err(failure));
        }
        match self.permissions().ask_user(call).await {
            Err(full @ PermissionError::TooManyPending(_)) => Ok(Err(denied(full.to_string()))),
            asked => Ok(Ok(Some(asked?))),
        }
    }

    /// Decides whether a twin may pass a visitor's task on to another node, which would take it for the twin's own.
    /// `parameters` are what the user is shown. Approving it calls no tool: the caller sends the task.
    ///
    /// # Errors
    /// Store errors.
    pub async fn request_forwarding(
        &self,
        twin_id: &str,
        caller: CallerId,
        parameters: &Value,
    ) -> Result<Clearance, TwinError> {
        let permissions = self.permissions();
        let access = permissions.access(Origin::Visitor, Some(caller))?;
        let (mut call, mut wanted) = draft(twin_id, FORWARD_TASK, parameters, None);
        call.origin = Origin::Visitor;
        call.provenance = Provenance::of(access.caller().cloned());
        // The mode `auto` does not act on a visitor's words.
        wanted.after_outside_text = true;
        let named = access.names(FORWARD_TASK).then_some(true);
        let decision = permissions.evaluate(permissions.tool_rule(&call)?.or(named), wanted);
        self.enforce(call, decision).await
    }

    /// Records that an MCP client is shown the `result` of `tool`, which may quote marked notes.
    pub fn show_client(&self, tool: &str, result: &Value) {
        if self.inner.tools.replies_in_words(tool) {
            let marks = self.marks_of_result(tool, Some(result));
            self.permissions().show_client(&marks);
        }
    }

    /// The marks of what a call of `tool` returned.
    fn marks_of_result(&self, tool: &str, result: Option<&Value>) -> Marks {
        let Some(facts) = self.inner.tools.facts(tool, &Value::Null) else {
            return Marks::new();
        };
        if facts.returns_outside_text {
            return [Mark::Tool { name: facts.tool }].into();
        }
        let reply = result.and_then(|result| ToolReply::deserialize(result).ok());
        reply.map(|reply| reply.marks).unwrap_or_default()
    }

    /// Records the user's decision on a call, and runs the call if it is approved.
    ///
    /// # Errors
    /// [`TwinError::Permission`] if it is unknown, no longer pending or now forbidden, [`TwinError::Unethical`],
    /// [`TwinError::Stopped`], and store errors. A failing tool call is not an error.
    pub async fn decide(&self, id: u64, answer: AnswerApproval) -> Result<Approval, TwinError> {
        let (permissions, tools) = (self.permissions(), &self.inner.tools);
        let check = |call: Approval| async move {
            permissions.recheck(&call, tools.facts(&call.tool, &call.parameters))?;
            self.going(&self.require(&call.twin_id)?)?;
            for question in &call.names {
                self.name_book(&call.twin_id)?.check(question)?;
            }
            self.judge_call(Some(&call.twin_id), &call.tool, &call.parameters)
                .await
        };
        let call = permissions.decide(id, answer, check).await?;
        if !call.names.is_empty() {
            let change = ChangeNames::answering(&call.names, call.state == ApprovalState::Begun);
            // The call has its DIDs, so the only loss is that the user is asked again.
            if let Err(error) = self.change_names(&call.twin_id, change).await {
                tracing::warn!(%error, "the answer about a name was not stored");
            }
        }
        if call.state != ApprovalState::Begun {
            return Ok(call);
        }
        if is_forwarding(&call) {
            return Ok(permissions.finish(call, Ok(Value::Null)).await?);
        }
        let (parameters, provenance) = (call.parameters.clone(), call.provenance.clone());
        let outcome = tools.call_with(&call.twin_id, &call.tool, parameters, provenance);
        let outcome = outcome.await.map_err(|failure| failure.to_string());
        if let (Origin::Mcp, Ok(result)) = (call.origin, &outcome) {
            self.show_client(&call.tool, result);
        }
        Ok(permissions.finish(call, outcome).await?)
    }

    /// Decides whether an MCP client may make a call as a twin.
    ///
    /// # Errors
    /// [`TwinError::Unethical`], and store errors.
    pub async fn request_call(
        &self,
        twin_id: &str,
        tool: &str,
        parameters: &Value,
    ) -> Result<Clearance, TwinError> {
        self.judge_call(Some(twin_id), tool, parameters).await?;
        let facts = self.inner.tools.facts(tool, parameters);
        let (mut call, decision) = self
            .permissions()
            .evaluate_client_call(twin_id, tool, parameters, facts)?;
        // The client's model may have picked a DID by its announced name.
        let questions = self.questions_about_dids(twin_id, tool, parameters)?;
        call.names = questions
            .into_iter()
            .map(|(_, question)| question)
            .collect();
        self.enforce(call, decision).await
    }

    pub(crate) async fn clearance(
        &self,
        trace: &Trace,
        tool: &str,
        parameters: &Value,
    ) -> Result<Clearance, TwinError> {
        // A stop order also applies to goals that are already running.
        if let Some(stop) = self.stopped(Some(&trace.twin.did)) {
            return Ok(Err(denied(stop.to_string())));
        }
        let (call, mut wanted) = self.draft_in_goal(trace, tool, parameters);
        let acts = matches!(wanted.risk, Risk::Acts | Risk::Publishes | Risk::RunsCode);
        if !trace.may_call(&call.tool, acts) {
            return Ok(Err(denied(trace.access.denial(&call.tool))));
        }
        let rule = self.permissions().tool_rule(&call)?;
        // Another node cannot wait for approval, so opening a tool to it is the yes.
        let rule = rule.or((trace.origin == Origin::Peer).then_some(true));
        let words_count = match trace.origin {
            Origin::User | Origin::Schedule => wanted.risk != Risk::Reads,
            // Such a tool is open to a visitor only by name.
            Origin::Visitor => matches!(wanted.risk, Risk::Queries | Risk::Browses),
            Origin::Peer | Origin::Mcp => false,
        };
        if words_count {
            // The planner takes every argument from the user's words; a model may make one up.
            wanted.is_named =
                trace.planned_call.is_some() || self.tells_all(trace, parameters, wanted)?;
            // The user's words are private too, and a lesson must not choose the service that gets them.
            wanted.is_named &= call.lesson.is_none() || wanted.risk != Risk::Queries;
            // An order in a goal authorises one call of a model only, and none in an unattended run.
            let orders = || {
                wanted.is_named
                    && trace.planner.orders(
                        &trace.goal,
                        tool,
                        parameters,
                        &jiff::ZonedDateTime::now(),
                    )
            };
            let of_model =
                || (orders() || is_ordered_reply(trace, &call)) && !trace.has_called(tool);
            wanted.is_ordered =
                trace.origin == Origin::User && trace.planned_call.unwrap_or_else(of_model);
        }
        // A visitor's words are outside text, so that neither the mode `auto` nor "remember" acts on them.
        wanted.after_outside_text |= trace.origin == Origin::Visitor;
        // Not even the mode `auto` acts on words of which the planner does not know each one.
        let is_guess = trace.planned_call == Some(false)
            && wanted.risk == Risk::Acts
            && trace.origin != Origin::Peer;
        let decision = match is_guess {
            true => self.permissions().evaluate_guess(&call, wanted)?,
            false => self.permissions().evaluate(rule, wanted),
        };
        self.enforce(call, decision).await
    }

    /// Where the parameters of a call came from. Words of the goal itself get no marks from what it has read.
    fn provenance_of_call(
        &self,
        trace: &Trace,
        tool: &str,
        parameters: &Value,
    ) -> Result<Provenance, TwinError> {
        let mut provenance = trace.provenance();
        if provenance.marks != trace.goal_marks {
            let (_, wanted) = self.draft_in_goal(trace, tool, parameters);
            if trace.planned_call == Some(true) || self.tells_all(trace, parameters, wanted)? {
                provenance.marks.clone_from(&trace.goal_marks);
            }
        }
        Ok(provenance)
    }

    /// A tool name that a model made up could contain the user's words, so only real names are traced.
    fn span_name(&self, tool: &str, parameters: &Value) -> String {
        let facts = self.inner.tools.facts(tool, parameters);
        format!(
            "execute_tool {}",
            facts.as_ref().map_or("unknown", |facts| &facts.tool)
        )
    }

    /// Judges, calls and audits one tool call.
    #[tracing::instrument(target = SPAN_TARGET, level = "trace", name = "execute_tool", skip_all,
        fields(otel.name = self.span_name(tool, &parameters), gen_ai.operation.name = "execute_tool", otel.status_code))]
    pub(crate) async fn call_tool(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tool: &str,
        parameters: Value,
    ) -> Result<Result<Value, CallFailure>, Stop> {
        let start = Instant::now();
        trace.afford(1, 0).map_err(Stop::Cut)?;
        let gate = self.gate(playbook)?;
        if let Verdict::Refused(refusal) = self.judge_parameters(&gate, tool, &parameters) {
            let failure = CallFailure {
                kind: "refused".into(),
                message: refusal.explanation.clone(),
            };
            trace
                .tool_called(tool, parameters, &Err(failure), start)
                .await?;
            return Err(Stop::Refused(Box::new(refusal)));
        }
        let result = match self.clearance(trace, tool, &parameters).await? {
            Ok(None) => {
                let provenance = self.provenance_of_call(trace, tool, &parameters)?;
                let (tools, twin_id) = (&self.inner.tools, &trace.twin.twin_id);
                let result = tools
                    .call_with(twin_id, tool, parameters.clone(), provenance)
                    .await;
                trace.read(self.marks_of_result(tool, result.as_ref().ok()));
                result
            }
            Ok(Some(approval)) => {
                trace.awaited = Some(approval.id);
                let answered = self.attend(trace, &approval).await;
                trace.awaited = None;
                if let Some(result) = answered {
                    trace.read(self.marks_of_result(tool, result.as_ref().ok()));
                    // The call was already logged when the approval was decided.
                    trace.tool_step(tool, parameters, &result, start);
                    return Ok(result);
                }
                if !trace.approvals.contains(&approval) {
                    trace.approvals.push(approval);
                }
                Err(denied(format!(
                    "`{tool}` was not called yet: it waits for approval"
                )))
            }
            Err(failure) => Err(failure),
        };
        if result.is_err() {
            tracing::Span::current().record("otel.status_code", "error");
        }
        trace.tool_called(tool, parameters, &result, start).await?;
        Ok(result)
    }

    /// Waits for the answer of a user who watches the goal; `None` if nobody does, or they leave.
    async fn attend(
        &self,
        trace: &Trace,
        approval: &Approval,
    ) -> Option<Result<Value, CallFailure>> {
        let sink = trace.progress.as_ref().filter(|_| trace.attended)?;
        sink.send(Progress::Approval(Box::new(approval.clone())))
            .await
            .ok()?;
        let settled = tokio::select! {
            settled = self.permissions().await_approval(approval.id) => settled.ok()?,
            () = sink.closed() => return None,
        };
        Some(match settled.state {
            ApprovalState::Done => Ok(settled.result),
            ApprovalState::Failed => Err(CallFailure {
                kind: "failed".into(),
                message: settled.result.as_str().unwrap_or_default().to_owned(),
            }),
            _ => Err(denied(format!("`{}` was not approved", settled.tool))),
        })
    }
}
