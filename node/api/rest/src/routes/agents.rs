//! Routes for A2A: the node's own card, and the agents of others.

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::IntoResponse,
};
use pagi_api::{
    ApiError,
    agents::{AddAgent, AddedAgent, OtherAgents},
};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{Api, Route};
use crate::{
    a2a,
    extract::{JsonObject, Segment},
    failure::Failure,
};

const TAG: &str = "tools";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/.well-known/agent-card.json", card)
            .about(TAG, "The A2A card of the first twin, signed by the node")
            .detail("The protocol itself is served at `/a2a`, for tokens with the right `ask`.")
            .open()
            .gives::<Value>(),
        Route::get("/agents", list)
            .about(TAG, "List the A2A agents that twins may ask")
            .gives::<Vec<AddedAgent>>(),
        Route::post("/agents", add)
            .about(TAG, "Read an A2A agent's card, and make it a tool")
            .takes::<AddAgent>(r#"{"url":"http://127.0.0.1:9999","name":"weather"}"#)
            .creates()
            .gives::<AddedAgent>(),
        Route::delete("/agents/{name}", remove)
            .about(TAG, "Forget an A2A agent")
            .gives::<AddedAgent>(),
    ]
}

fn agents(api: &Api) -> Result<&dyn OtherAgents, ApiError> {
    let agents = api.node.other_agents();
    agents.ok_or_else(|| ApiError::Unavailable("this node speaks no A2A".into()))
}

/// Serves the card with caching headers (A2A 1.0, section 8.6).
async fn card(State(api): State<Api>, headers: HeaderMap) -> Result<impl IntoResponse, Failure> {
    let card = a2a::server(&api)?
        .public_card(&a2a::origin(&api, &headers))
        .await?;
    let tag = format!("\"{:.32}\"", hex::encode(Sha256::digest(card.to_string())));
    let keep = [
        (header::CACHE_CONTROL, "private, max-age=60".to_owned()),
        (header::ETAG, tag),
    ];
    Ok((keep, Json(card)))
}

async fn list(State(api): State<Api>) -> Result<Json<Vec<AddedAgent>>, Failure> {
    Ok(Json(agents(&api)?.list().await))
}

async fn add(
    State(api): State<Api>,
    JsonObject(request): JsonObject<AddAgent>,
) -> Result<(StatusCode, Json<AddedAgent>), Failure> {
    Ok((StatusCode::CREATED, Json(agents(&api)?.add(request).await?)))
}

async fn remove(
    State(api): State<Api>,
    Segment(name): Segment,
) -> Result<Json<AddedAgent>, Failure> {
    Ok(Json(agents(&api)?.remove(&name).await?))
}
