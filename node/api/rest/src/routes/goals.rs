//! Context, inference, plans, and goals with their steps as they happen.

use std::time::Duration;

use axum::{
    Extension, Json,
    extract::State,
    http::{HeaderMap, header},
    response::{IntoResponse, Response, sse},
};
use futures::{Stream, stream};
use pagi_api::{
    ApiError,
    access::Right,
    approvals::Origin,
    goal::{
        BuildContext, BuiltContext, GoalRequest, InferRequest, InferResponse, Interaction, Plan,
        PlanRequest, Progress,
    },
};
use tokio::{sync::mpsc, task::JoinHandle};

use super::{Api, Route, event, problem_event};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
    rights::{ASK, Caller},
};

const TAG: &str = "goals";
/// How many steps and text chunks are queued for a slow client; further ones are dropped.
const PROGRESS_QUEUE: usize = 1024;
/// How long an event stream's headers wait for the first event, so that a goal that is rejected at once gets a
/// problem document with the right HTTP status.
const FIRST_NEWS: Duration = Duration::from_secs(1);

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/interact/{twin_id}", interact)
            .needs(ASK)
            .per_twin()
            .about(TAG, "Give a twin a goal")
            .detail(
                "With `Accept: text/event-stream` the steps come as they happen: events `step` and \
                 `text`, then one `done` with the whole outcome, or one `problem`. A goal goes on \
                 when its client leaves; the event log shows how it ended. With the status `unsure`, \
                 `output` is a question with `choices` or `missing`, and the next goal of the same \
                 `conversation` answers it, as `{\"goal\":\"1\"}` does. With `waiting`, `approvals` lists \
                 the calls that wait for a yes. `sources` says what an answer rests on.",
            )
            .takes::<GoalRequest>(r#"{"goal":"Check the disk and warn me above 80 %","conversation":"desk"}"#)
            .gives::<Interaction>()
            .gives_as(
                "text/event-stream",
                |generator| generator.subschema_for::<Progress>().to_value(),
                "Steps as they happen, each with this as its data.",
            ),
        Route::post("/plan", plan)
            .needs(ASK)
            .per_twin()
            .about(TAG, "Plan a goal without running it")
            .takes::<PlanRequest>(r#"{"goal":"Check the disk and warn me above 80 %"}"#)
            .gives::<Plan>(),
        Route::post("/build", build)
            .about(TAG, "Build a context for a goal")
            .takes::<BuildContext>(r#"{"twin_id":"TWIN_ID","goal":"Check the disk"}"#)
            .gives::<BuiltContext>(),
        Route::post("/pagi/context/build", build_emotional)
            .about(
                TAG,
                "Build a context for a goal, weighted by the twin's emotion",
            )
            .takes::<BuildContext>(r#"{"twin_id":"TWIN_ID","goal":"Check the disk"}"#)
            .gives::<BuiltContext>(),
        Route::post("/infer", infer)
            .about(TAG, "Ask what the twin thinks with")
            .takes::<InferRequest>(r#"{"twin_id":"TWIN_ID","input":"What can you do?"}"#)
            .gives::<InferResponse>(),
    ]
}

async fn plan(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    JsonObject(mut request): JsonObject<PlanRequest>,
) -> Result<Json<Plan>, Failure> {
    request.twin_id = caller.narrow(request.twin_id)?;
    Ok(Json(api.node.plan(request).await?))
}

async fn build(
    State(api): State<Api>,
    JsonObject(request): JsonObject<BuildContext>,
) -> Result<Json<BuiltContext>, Failure> {
    Ok(Json(api.node.build_context(request, false).await?))
}

async fn build_emotional(
    State(api): State<Api>,
    JsonObject(request): JsonObject<BuildContext>,
) -> Result<Json<BuiltContext>, Failure> {
    Ok(Json(api.node.build_context(request, true).await?))
}

async fn infer(
    State(api): State<Api>,
    JsonObject(request): JsonObject<InferRequest>,
) -> Result<Json<InferResponse>, Failure> {
    Ok(Json(api.node.infer(request).await?))
}

async fn interact(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Segment(twin_id): Segment,
    headers: HeaderMap,
    JsonObject(mut request): JsonObject<GoalRequest>,
) -> Result<Response, Failure> {
    // A user's goal counts as permission for a tool call; a visitor's does not. Rules also match on the origin, so
    // only an admin may choose it.
    if !caller.may(Right::Approve) {
        (request.origin, request.attended) = (Origin::Visitor, false);
    } else if !caller.may(Right::Admin) {
        request.origin = Origin::User;
    }
    if let Some(id) = caller.id() {
        request.caller = Some(id);
        // Tokens share an origin, so without its name one token could answer another's question.
        let named = request.conversation.unwrap_or_default();
        request.conversation = Some(format!("token/{}/{named}", caller.grant.name));
    }
    if !wants_stream(&headers) {
        return Ok(Json(api.node.interact(&twin_id, request, None).await?).into_response());
    }
    let (sink, mut progress) = mpsc::channel(PROGRESS_QUEUE);
    let node = api.node.clone();
    let mut goal = api
        .work
        .spawn(async move { node.interact(&twin_id, request, Some(sink)).await });
    let first = tokio::select! {
        biased;
        Some(first) = progress.recv() => shown(&first),
        ended = &mut goal => {
            let interaction = outcome(ended)?;
            let running = Running { progress, ended: Some(Ok(interaction)), goal: None };
            return Ok(api.stream(watch(None, running)));
        }
        () = tokio::time::sleep(FIRST_NEWS) => None,
    };
    let running = Running {
        progress,
        goal: Some(goal),
        ended: None,
    };
    Ok(api.stream(watch(first, running)))
}

/// Whether the client asks for events.
pub(super) fn wants_stream(headers: &HeaderMap) -> bool {
    headers
        .get_all(header::ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(|media| media.split(';').next())
        .any(|media| media.trim().eq_ignore_ascii_case("text/event-stream"))
}

type GoalTask = JoinHandle<Option<Result<Interaction, ApiError>>>;

/// A goal being streamed. `goal` is set while it runs; `ended` then holds its outcome until that is sent.
struct Running {
    progress: mpsc::Receiver<Progress>,
    goal: Option<GoalTask>,
    ended: Option<Result<Interaction, ApiError>>,
}

/// The events of a goal: `first`, then its progress, then its outcome.
fn watch(
    first: Option<sse::Event>,
    running: Running,
) -> impl Stream<Item = sse::Event> + Send + 'static {
    stream::unfold((first, Some(running)), |(first, running)| async {
        if let Some(first) = first {
            return Some((first, (None, running)));
        }
        let mut running = running?;
        while let Some(goal) = &mut running.goal {
            tokio::select! {
                biased;
                Some(progress) = running.progress.recv() => {
                    if let Some(event) = shown(&progress) {
                        return Some((event, (None, Some(running))));
                    }
                }
                ended = goal => {
                    running.ended = Some(outcome(ended));
                    running.goal = None;
                }
            }
        }
        // Drain the progress that was reported just before the end.
        while let Ok(progress) = running.progress.try_recv() {
            if let Some(event) = shown(&progress) {
                return Some((event, (None, Some(running))));
            }
        }
        let last = match running.ended? {
            Ok(interaction) => event("done", &Progress::Done(Box::new(interaction))),
            Err(error) => problem_event(&error),
        };
        Some((last, (None, None)))
    })
}

/// The event for `progress`. `Done` gives none: it may be dropped from the queue, so the final event is built from
/// the goal's outcome instead.
fn shown(progress: &Progress) -> Option<sse::Event> {
    match progress {
        Progress::Step(_) => Some(event("step", progress)),
        Progress::Text { .. } => Some(event("text", progress)),
        Progress::Approval(_) => Some(event("approval", progress)),
        Progress::Done(_) => None,
    }
}

fn outcome(
    ended: Result<Option<Result<Interaction, ApiError>>, tokio::task::JoinError>,
) -> Result<Interaction, ApiError> {
    match ended {
        Ok(Some(outcome)) => outcome,
        Ok(None) => Err(ApiError::Unavailable("the node is stopping".into())),
        Err(error) => {
            tracing::error!(%error, "a goal's task failed");
            Err(ApiError::Internal(
                "the goal failed in a way the node did not foresee".into(),
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_client_that_asks_for_events_gets_them() {
        let wants = |accept: &'static str| {
            wants_stream(&HeaderMap::from_iter([(
                header::ACCEPT,
                header::HeaderValue::from_static(accept),
            )]))
        };
        assert!(wants("text/event-stream"));
        assert!(wants("application/json;q=0.5, Text/Event-Stream;q=1"));
        assert!(!wants("*/*") && !wants("application/json") && !wants("text/*"));
        assert!(!wants_stream(&HeaderMap::new()));
    }
}
