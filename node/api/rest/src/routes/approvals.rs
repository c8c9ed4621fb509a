//! Tool calls that wait for the user's approval.

use axum::{Extension, Json, extract::State};
use pagi_api::{
    ApiError, Thing,
    access::Right,
    approvals::{Answer, AnswerApproval, Approval, ApprovalState, Approvals, Origin, ToolRule},
};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
    rights::{ANY, APPROVE, Caller},
};

const TAG: &str = "tools";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/approvals", list)
            .needs(ANY)
            .per_twin()
            .about(TAG, "List the calls that wait for the user's word")
            .detail("For the right `approve`. `read` also shows those that were answered, and the rules.")
            .gives::<Approvals>(),
        Route::post("/approvals/{approval}", answer)
            .needs(APPROVE)
            .per_twin()
            .about(TAG, "Have a call made, or not")
            .detail(
                "`once` and `no` are for this call, `always` and `never` for the tool as well. 409 where it waits \
                 no longer. `always` and `never` need the right `admin`.",
            )
            .takes::<AnswerApproval>(r#"{"decision":"once"}"#)
            .gives::<Approval>(),
        Route::delete("/rules/{tool_name}", forget)
            .about(TAG, "Remove the rules with this id or tool pattern")
            .gives::<Vec<ToolRule>>(),
        Route::post("/rules", add_rule)
            .about(TAG, "Allow or deny all calls that match")
            .takes::<ToolRule>(r#"{"tool":"files__read_*","allowed":true}"#)
            .gives::<ToolRule>(),
    ]
}

async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
) -> Result<Json<Approvals>, Failure> {
    Ok(Json(visible(&api, &caller).await?))
}

/// `read` shows all calls and rules, `approve` the calls that wait.
async fn visible(api: &Api, caller: &Caller) -> Result<Approvals, ApiError> {
    let mut all = api.node.approvals().await?;
    let (reads, approves) = (caller.may(Right::Read), caller.may(Right::Approve));
    all.calls.retain(|call| {
        caller.sees(&call.twin_id) && (reads || approves && call.state == ApprovalState::Waiting)
    });
    all.rules
        .retain(|rule| reads && rule.twin_id.as_ref().is_none_or(|id| caller.sees(id)));
    Ok(all)
}

async fn answer(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Segment(id): Segment,
    JsonObject(request): JsonObject<AnswerApproval>,
) -> Result<Json<Approval>, Failure> {
    if matches!(request.decision, Answer::Always | Answer::Never) {
        caller.require(Right::Admin, "making a rule")?;
    }
    let mut number = id.parse().ok();
    if !caller.may(Right::Admin) {
        let calls = visible(&api, &caller).await?.calls;
        match calls.iter().find(|call| Some(call.id) == number) {
            Some(call) if call.tool == pagi_api::updates::APPLY_UPDATE => {
                caller.require(Right::Admin, "updating the node")?
            }
            // A visitor may request tools that are not open to it, so the yes must be somebody else's.
            Some(call)
                if request.decision == Answer::Once
                    && call.origin == Origin::Visitor
                    && call.provenance.caller == caller.id() =>
            {
                caller.require(Right::Admin, "approving a token's own A2A task")?
            }
            None if caller.twin().is_some() => number = None,
            _ => {}
        }
    }
    let number = number.ok_or(ApiError::NotFound {
        what: Thing::Approval,
        id,
    })?;
    let mut answered = api.node.answer(number, request).await?;
    if !caller.may(Right::Read) {
        answered.result.take();
    }
    Ok(Json(answered))
}

async fn forget(
    State(api): State<Api>,
    Segment(which): Segment,
) -> Result<Json<Vec<ToolRule>>, Failure> {
    Ok(Json(api.node.forget_rules(&which).await?))
}

async fn add_rule(
    State(api): State<Api>,
    JsonObject(rule): JsonObject<ToolRule>,
) -> Result<Json<ToolRule>, Failure> {
    Ok(Json(api.node.add_rule(rule).await?))
}
