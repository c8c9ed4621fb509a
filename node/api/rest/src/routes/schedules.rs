//! Schedules: goals triggered by time or by an event.

use axum::{Extension, Json, extract::State, http::StatusCode};
use pagi_api::{
    ApiError, Thing,
    access::Right,
    schedules::{NewSchedule, Run, Schedule},
};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Params, Segment},
    failure::Failure,
    rights::{ACT, Caller, READ},
};

const TAG: &str = "goals";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/schedules", list)
            .needs(READ)
            .per_twin()
            .about(TAG, "List the schedules")
            .gives::<Vec<Schedule>>(),
        Route::post("/schedules", add)
            .needs(ACT)
            .per_twin()
            .about(TAG, "Have a goal run by time or by event")
            .takes::<NewSchedule>(r#"{"when":"every weekday at 9:00","goal":"Check the disk"}"#)
            .creates()
            .gives::<Schedule>(),
        Route::get("/schedules/runs", runs)
            .needs(READ)
            .per_twin()
            .about(TAG, "List the newest runs with their results")
            .query::<Which>()
            .gives::<Vec<Run>>(),
        Route::post("/schedules/{schedule}/pause", set_paused::<true>)
            .needs(ACT)
            .per_twin()
            .about(TAG, "Pause a schedule")
            .gives::<Schedule>(),
        Route::post("/schedules/{schedule}/resume", set_paused::<false>)
            .needs(ACT)
            .per_twin()
            .about(TAG, "Resume a schedule")
            .gives::<Schedule>(),
        Route::delete("/schedules/{schedule}", remove)
            .needs(ACT)
            .per_twin()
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

async fn visible(api: &Api, caller: &Caller) -> Result<Vec<Schedule>, ApiError> {
    let mut all = api.node.schedules().list().await?;
    all.retain(|one| caller.sees(&one.spec.twin_id));
    Ok(all)
}

/// Parses a schedule's id, which must be visible to the caller.
async fn number(api: &Api, caller: &Caller, Segment(id): Segment) -> Result<u64, ApiError> {
    let mut number = id.parse().ok();
    if caller.twin().is_some() {
        let own = visible(api, caller).await?;
        number = number.filter(|id| own.iter().any(|one| one.id == *id));
    }
    number.ok_or(ApiError::NotFound {
        what: Thing::Schedule,
        id,
    })
}

/// Hides the web hook's URL from non-admins, because it often contains a secret.
fn shown(caller: &Caller, mut schedule: Schedule) -> Schedule {
    if !caller.may(Right::Admin) {
        schedule.spec.webhook = schedule.spec.webhook.map(|_| "a web hook".into());
    }
    schedule
}

async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
) -> Result<Json<Vec<Schedule>>, Failure> {
    let all = visible(&api, &caller).await?.into_iter();
    Ok(Json(all.map(|one| shown(&caller, one)).collect()))
}

async fn add(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    JsonObject(mut spec): JsonObject<NewSchedule>,
) -> Result<(StatusCode, Json<Schedule>), Failure> {
    if spec.webhook.is_some() || spec.to_did.is_some() {
        caller.require(Right::Admin, "sending results elsewhere")?;
    }
    if let Some(id) = caller.id() {
        spec.provenance.caller = Some(id);
    }
    spec.twin_id = caller.narrow(Some(spec.twin_id))?.unwrap_or_default();
    Ok((
        StatusCode::CREATED,
        Json(api.node.schedules().add(spec).await?),
    ))
}

async fn runs(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Params(which): Params<Which>,
) -> Result<Json<Vec<Run>>, Failure> {
    let mut runs = api
        .node
        .schedules()
        .runs(which.schedule, usize::MAX)
        .await?;
    if caller.twin().is_some() {
        let own = visible(&api, &caller).await?;
        runs.retain(|run| own.iter().any(|one| one.id == run.schedule_id));
    }
    runs.truncate(which.limit.unwrap_or(50));
    if !caller.may(Right::Admin) {
        // A delivery error may quote a web hook's URL.
        for error in runs
            .iter_mut()
            .filter_map(|run| run.delivery_error.as_mut())
        {
            *error = "the node's owner can see why".into();
        }
    }
    Ok(Json(runs))
}

async fn set_paused<const PAUSED: bool>(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    id: Segment,
) -> Result<Json<Schedule>, Failure> {
    let id = number(&api, &caller, id).await?;
    let schedule = api.node.schedules().set_paused(id, PAUSED).await?;
    Ok(Json(shown(&caller, schedule)))
}

async fn remove(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    id: Segment,
) -> Result<Json<Schedule>, Failure> {
    let id = number(&api, &caller, id).await?;
    Ok(Json(shown(&caller, api.node.schedules().remove(id).await?)))
}
