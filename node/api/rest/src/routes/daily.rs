//! Stopping goals, forgetting, settings, snapshots, usage, and logins to the web interface.

use std::time::Instant;

use axum::{Extension, Json, extract::State};
use pagi_api::{
    ApiError,
    daily::{Forget, Login, Settings, TakenSnapshot, Usage},
};
use serde_json::{Value, json};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
    rights::{ACT, ANY, Caller, Kind, READ},
};

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/interact/{twin_id}/stop", stop)
            .needs(ACT)
            .per_twin()
            .about("goals", "End the user's running goals of a twin")
            .gives::<Value>(),
        Route::post("/memory/{twin_id}/forget", forget)
            .needs(ACT)
            .per_twin()
            .about("twins", "Take an entry and its copies out of a twin's memory and logs")
            .takes::<Forget>(r#"{"id":"MEMORY_ID"}"#)
            .gives::<Forget>(),
        Route::get("/settings", settings)
            .about("node", "The text of config.toml")
            .gives::<Settings>(),
        Route::post("/snapshots", take_snapshot)
            .about("node", "Write a consistent copy of the store into the data directory")
            .gives::<TakenSnapshot>(),
        Route::get("/usage", usage)
            .needs(READ)
            .about("node", "Requests and tokens by day and model")
            .gives::<Vec<Usage>>(),
        Route::post("/ui/logins", login)
            .needs(ANY)
            .per_twin()
            .about("node", "Make a login to the web interface")
            .detail("The page trades its `code` for a `token` at `POST /ui/session`. It has the caller's rights.")
            .gives::<Login>(),
    ]
}

async fn stop(State(api): State<Api>, Segment(twin_id): Segment) -> Result<Json<Value>, Failure> {
    api.node.stop_goals(&twin_id).await?;
    Ok(Json(json!({"twin_id": twin_id})))
}

async fn forget(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    JsonObject(entry): JsonObject<Forget>,
) -> Result<Json<Forget>, Failure> {
    api.node.forget(&twin_id, &entry.id).await?;
    Ok(Json(entry))
}

async fn settings(State(api): State<Api>) -> Result<Json<Settings>, Failure> {
    Ok(Json(api.node.settings().await?))
}

async fn take_snapshot(State(api): State<Api>) -> Result<Json<TakenSnapshot>, Failure> {
    Ok(Json(api.node.take_snapshot().await?))
}

async fn usage(State(api): State<Api>) -> Result<Json<Vec<Usage>>, Failure> {
    Ok(Json(api.node.usage().await?))
}

async fn login(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
) -> Result<Json<Login>, Failure> {
    if caller.kind == Kind::Phone {
        return Err(Failure::not_granted("a phone cannot make logins".into()));
    }
    let mut address = api.address.ok_or_else(|| {
        ApiError::invalid(
            "a browser cannot reach this node; start it with --control 127.0.0.1:8006",
        )
    })?;
    if address.ip().is_unspecified() {
        address.set_ip([127, 0, 0, 1].into());
    }
    Ok(Json(Login {
        url: format!(
            "http://{address}/#login={}",
            api.sessions.new_code(caller, Instant::now())?.expose()
        ),
    }))
}
