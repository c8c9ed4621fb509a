//! Goals by time and by event.

use axum::{Json, extract::State, http::StatusCode};
use pagi_api::{
    ApiError, Thing,
    schedules::{NewSchedule, Run, Schedule},
};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Params, Segment},
    failure::Failure,
};

const TAG: &str = "goals";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/schedules", list)
            .about(TAG, "List the schedules")
            .gives::<Vec<Schedule>>(),
        Route::post("/schedules", add)
            .about(TAG, "Have a goal run by time or by event")
            .takes::<NewSchedule>(r#"{"when":"every weekday at 9:00","goal":"Check the disk"}"#)
            .creates()
            .gives::<Schedule>(),
        Route::get("/schedules/runs", runs)
            .about(TAG, "List the newest runs with their results")
            .query::<Which>()
            .gives::<Vec<Run>>(),
        Route::post("/schedules/{schedule}/pause", set_paused::<true>)
            .about(TAG, "Pause a schedule")
            .gives::<Schedule>(),
        Route::post("/schedules/{schedule}/resume", set_paused::<false>)
            .about(TAG, "Resume a schedule")
            .gives::<Schedule>(),
        Route::delete("/schedules/{schedule}", remove)
            .about(TAG, "Remove a schedule")
            .gives::<Schedule>(),
    ]
}

#[derive(serde::Deserialize, schemars::JsonSchema)]
struct Which {
    /// Of this schedule only.
    schedule: Option<u64>,
    /// At most so many; 50 unless given.
    limit: Option<usize>,
}

fn number(Segment(id): Segment) -> Result<u64, ApiError> {
    id.parse().map_err(|_| ApiError::NotFound {
        what: Thing::Schedule,
        id,
    })
}

async fn list(State(api): State<Api>) -> Result<Json<Vec<Schedule>>, Failure> {
    Ok(Json(api.node.schedules().list().await?))
}

async fn add(
    State(api): State<Api>,
    JsonObject(spec): JsonObject<NewSchedule>,
) -> Result<(StatusCode, Json<Schedule>), Failure> {
    Ok((
        StatusCode::CREATED,
        Json(api.node.schedules().add(spec).await?),
    ))
}

async fn runs(
    State(api): State<Api>,
    Params(which): Params<Which>,
) -> Result<Json<Vec<Run>>, Failure> {
    Ok(Json(
        api.node
            .schedules()
            .runs(which.schedule, which.limit.unwrap_or(50))
            .await?,
    ))
}

async fn set_paused<const PAUSED: bool>(
    State(api): State<Api>,
    id: Segment,
) -> Result<Json<Schedule>, Failure> {
    Ok(Json(
        api.node.schedules().set_paused(number(id)?, PAUSED).await?,
    ))
}

async fn remove(State(api): State<Api>, id: Segment) -> Result<Json<Schedule>, Failure> {
    Ok(Json(api.node.schedules().remove(number(id)?).await?))
}
