//! Goals for later: how they become schedules, and how they run unattended.

use pagi_api::{
    approvals::{ApprovalState, Origin},
    goal::{GoalRequest, GoalStatus, Interaction, StepKind},
    schedules::{NewSchedule, RunStatus},
};
use serde_json::{Value, json};

use crate::{
    Mind, TwinError,
    executive::{Outcome, Stop},
    planner::{
        self,
        answer::{Judged, words},
        condition::relevant,
    },
    ports::{Adopted, SCHEDULE_GOAL},
    trace::Trace,
};

/// Whether the goal asks for a report only if a reading crosses a limit, and none did.
fn is_quiet(done: &Interaction) -> bool {
    let Some(condition) = planner::reports_only_if(&done.goal) else {
        return false;
    };
    let results = done
        .steps
        .iter()
        .filter(|step| step.kind == StepKind::Tool && step.name != planner::RECALL);
    results
        .flat_map(|step| relevant(&step.output, &condition, &done.goal))
        .map(|figure| condition.holds(figure.value))
        .max()
        == Some(false)
}

impl Mind {
    /// The parameters of the schedule that a goal orders, if it orders one.
    pub(crate) fn ordered_schedule(&self, trace: &Trace) -> Option<Value> {
        let (when, goal) = self
            .inner
            .tools
            .split_for_later(&trace.goal)
            .filter(|_| trace.may_call(SCHEDULE_GOAL))?;
        Some(json!({"when": when, "goal": goal}))
    }

    /// Makes a schedule that the goal orders.
    pub(crate) async fn make_schedule(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        parameters: Value,
    ) -> Result<Outcome, Stop> {
        trace.ordered_schedule = Some(parameters.clone());
        let (reached, output) = match self
            .call_tool(trace, playbook, SCHEDULE_GOAL, parameters)
            .await?
        {
            Ok(made) => (true, words(&made).unwrap_or_default()),
            Err(failure) => (false, format!("Not scheduled: {failure}.")),
        };
        Ok(Outcome {
            whole: false,
            ..Outcome::planned(Judged {
                reached,
                output,
                contributed: Vec::new(),
            })
        })
    }

    /// Checks that a schedule's goal could run.
    ///
    /// # Errors
    /// [`TwinError::UnknownTwin`], [`TwinError::Invalid`], [`TwinError::Unethical`].
    pub async fn check_scheduled(&self, spec: &NewSchedule) -> Result<(), TwinError> {
        self.require(&spec.twin_id)?;
        crate::twins::check_goal(&spec.goal)?;
        self.judge_goal(Some(&spec.twin_id), &spec.goal).await
    }

    /// Runs a schedule's goal. Since it recurs, it leaves no memories and produces no lesson.
    pub async fn run_scheduled(
        &self,
        spec: &NewSchedule,
        approvals: &mut Vec<u64>,
    ) -> (RunStatus, String) {
        let request = GoalRequest {
            origin: Origin::Schedule,
            budget: Some(spec.budget),
            ..GoalRequest::new(&spec.goal)
        };
        let done = match self.interact(&spec.twin_id, request, None).await {
            Ok(done) => done,
            Err(error) => return (RunStatus::Failed, error.to_string()),
        };
        approvals.extend(done.approvals.iter().map(|approval| approval.id));
        match done.status {
            _ if !done.approvals.is_empty() => (
                RunStatus::Waiting,
                format!("{}\n`pagi approvals` shows what waits.", done.output),
            ),
            GoalStatus::Completed if is_quiet(&done) => (RunStatus::Quiet, done.output),
            GoalStatus::Completed => (RunStatus::Completed, done.output),
            _ => (RunStatus::Failed, done.output),
        }
    }

    /// The outcome of the calls that a run left pending; `None` while any is unfinished.
    #[must_use]
    pub fn answered(&self, approvals: &[u64], max_chars: usize) -> Option<(RunStatus, String)> {
        let (mut status, mut lines) = (RunStatus::Completed, Vec::new());
        for id in approvals {
            let call = self.permissions().approval(*id).ok()?;
            let result = words(&call.result).unwrap_or_else(|| call.result.to_string());
            let result = match result.char_indices().nth(max_chars) {
                Some((end, _)) => {
                    format!("{} … (cut; `pagi approvals` has all of it)", &result[..end])
                }
                None => result,
            };
            let end = match call.state {
                ApprovalState::Waiting | ApprovalState::Begun => return None,
                ApprovalState::Done => format!("was approved and called: {result}"),
                ApprovalState::Failed => format!("was approved, and failed: {result}"),
                ApprovalState::Refused => "was refused".to_owned(),
                ApprovalState::Expired => "was not approved in time".to_owned(),
            };
            if call.state != ApprovalState::Done {
                status = RunStatus::Failed;
            }
            lines.push(format!("`{}` {end}", call.tool));
        }
        (!lines.is_empty()).then(|| (status, lines.join("\n")))
    }
}
