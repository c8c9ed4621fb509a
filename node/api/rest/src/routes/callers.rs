//! What callers who are not the owner may use.

use axum::{Json, extract::State};
use pagi_api::{
    ApiError,
    access::Right,
    callers::{CallerId, Callers, ChangeCaller, OWNER, Opened},
};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
    rights::Kind,
};

const TAG: &str = "access";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/callers", list)
            .about(TAG, "Show which tools other callers get")
            .gives::<Callers>(),
        Route::patch("/callers/{caller}", change)
            .about(
                TAG,
                "Open tools to a contact, a token or a chat, or close them",
            )
            .takes::<ChangeCaller>(r#"{"allow":["read_file"]}"#)
            .gives::<Opened>(),
    ]
}

async fn list(State(api): State<Api>) -> Result<Json<Callers>, Failure> {
    Ok(Json(api.node.callers().await?))
}

async fn change(
    State(api): State<Api>,
    Segment(caller): Segment,
    JsonObject(change): JsonObject<ChangeCaller>,
) -> Result<Json<Opened>, Failure> {
    let caller: CallerId = caller.parse().map_err(ApiError::invalid)?;
    if let CallerId::Token(name) = &caller
        && name != OWNER
    {
        let holders = [Kind::Token, Kind::Phone].map(|kind| api.holders.list(kind));
        let mut grants = holders.into_iter().flatten().map(|holder| holder.grant);
        let grant = grants.find(|grant| grant.name == *name);
        let grant = grant.ok_or_else(|| Failure::no_holder("token", name))?;
        if change.is_owner == Some(true) && !grant.rights.contains(&Right::Approve) {
            let why = "only a token with the right `approve` can count as the owner";
            return Err(ApiError::invalid(why).into());
        }
    }
    Ok(Json(api.node.change_caller(&caller, change).await?))
}
