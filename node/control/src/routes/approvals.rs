//! Calls that wait for the user's word.

use axum::{Json, extract::State};
use pagi_api::{
    ApiError, Thing,
    approvals::{AnswerApproval, Approval, Approvals, ToolRule},
};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
};

const TAG: &str = "tools";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/approvals", list)
            .about(TAG, "List the calls that wait for the user's word")
            .detail("With those that were answered, and what was said of tools for good.")
            .gives::<Approvals>(),
        Route::post("/approvals/{approval}", answer)
            .about(TAG, "Have a call made, or not")
            .detail(
                "`once` and `no` are for this call, `always` and `never` for the tool as well. 409 where it waits \
                 no longer.",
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

async fn list(State(api): State<Api>) -> Result<Json<Approvals>, Failure> {
    Ok(Json(api.node.approvals().await?))
}

async fn answer(
    State(api): State<Api>,
    Segment(id): Segment,
    JsonObject(request): JsonObject<AnswerApproval>,
) -> Result<Json<Approval>, Failure> {
    let number = id.parse().map_err(|_| ApiError::NotFound {
        what: Thing::Approval,
        id,
    })?;
    Ok(Json(api.node.answer(number, request).await?))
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
