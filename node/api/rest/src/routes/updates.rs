//! Updates of the program.

use axum::{Json, extract::State};
use pagi_api::updates::{NewRelease, UpdatePolicy, UpdateStatus};

use super::{Api, Route};
use crate::{extract::JsonObject, failure::Failure};

type Answer = Result<Json<UpdateStatus>, Failure>;

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/updates", status)
            .about("node", "The version in use, and a newer one")
            .gives::<UpdateStatus>(),
        Route::post("/updates/check", check)
            .about("node", "Ask peers for releases")
            .gives::<UpdateStatus>(),
        Route::post("/updates/policy", set_policy)
            .about("node", "Say whose releases to take")
            .takes::<UpdatePolicy>(r#"{"publisher":null}"#)
            .gives::<UpdateStatus>(),
        Route::post("/updates/releases", release)
            .about("node", "Sign and announce a release")
            .takes::<NewRelease>(r#"{"version":"0.2.0","cid":"CID"}"#)
            .gives::<NewRelease>(),
        Route::post("/updates/apply", apply)
            .about("node", "Fetch the newest release and restart into it")
            .gives::<UpdateStatus>(),
        Route::post("/updates/rollback", roll_back)
            .about("node", "Restart into the previous build")
            .gives::<UpdateStatus>(),
    ]
}

async fn status(State(api): State<Api>) -> Answer {
    Ok(Json(api.node.updates().status().await?))
}

async fn check(State(api): State<Api>) -> Answer {
    Ok(Json(api.node.updates().check().await?))
}

async fn apply(State(api): State<Api>) -> Answer {
    Ok(Json(api.node.updates().apply().await?))
}

async fn roll_back(State(api): State<Api>) -> Answer {
    Ok(Json(api.node.updates().roll_back().await?))
}

async fn set_policy(
    State(api): State<Api>,
    JsonObject(policy): JsonObject<UpdatePolicy>,
) -> Answer {
    Ok(Json(api.node.updates().set_policy(policy).await?))
}

async fn release(
    State(api): State<Api>,
    JsonObject(release): JsonObject<NewRelease>,
) -> Result<Json<NewRelease>, Failure> {
    Ok(Json(api.node.updates().release(release).await?))
}
