//! How goals for later run unattended.

use pagi_api::{
    approvals::{ApprovalState, Origin},
    goal::{GoalRequest, GoalStatus},
    schedules::{NewSchedule, RunStatus},
};
use pagi_permission::PermissionError;
use pagi_planner::in_words;

use crate::{Mind, TwinError, executive::Ended};

impl Mind {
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
            caller: spec.provenance.caller.clone(),
            budget: Some(spec.budget),
            ..GoalRequest::new(&spec.goal)
        };
        let marks = spec.provenance.marks.clone();
        let (done, is_quiet) = match self.reach(&spec.twin_id, request, marks, None).await {
            Ok(Ended {
                interaction,
                is_quiet,
            }) => (interaction, is_quiet),
            Err(error) => return (RunStatus::Failed, error.to_string()),
        };
        approvals.extend(done.approvals.iter().map(|approval| approval.id));
        match done.status {
            GoalStatus::Waiting => (
                RunStatus::Waiting,
                format!("{}\n`pagi approvals` shows what waits.", done.output),
            ),
            GoalStatus::Completed if is_quiet => (RunStatus::Quiet, done.output),
            GoalStatus::Completed => (RunStatus::Completed, done.output),
            GoalStatus::Failed | GoalStatus::Refused | GoalStatus::Unsure => {
                (RunStatus::Failed, done.output)
            }
        }
    }

    /// The outcome of the calls that a run left pending; `None` while any is unfinished.
    #[must_use]
    pub fn answered(&self, approvals: &[u64], max_chars: usize) -> Option<(RunStatus, String)> {
        let (mut status, mut lines) = (RunStatus::Completed, Vec::new());
        for id in approvals {
            let call = match self.permissions().approval(*id) {
                Err(PermissionError::NoApproval(_)) => {
                    status = RunStatus::Failed;
                    lines.push(format!(
                        "call {id} is no longer stored; `pagi audit` shows if it ran"
                    ));
                    continue;
                }
                call => call.ok()?,
            };
            let result = in_words(&call.result).unwrap_or_else(|| call.result.to_string());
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
