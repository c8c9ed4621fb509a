//! Language models, of this node and of its peers.

use axum::{Json, extract::State};
use pagi_api::models::{ModelOffer, ModelTrial, ModelsView, OfferAnswer, ServerModel};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    Api, Route,
    content::{BYTES, bytes},
};
use crate::{
    extract::{JsonObject, Params, Segment},
    failure::Failure,
    rights::READ,
};

const TAG: &str = "models";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/models", view)
            .needs(READ)
            .about(TAG, "The models in use, and those that peers offer")
            .gives::<ModelsView>(),
        Route::post("/models/reload", reload)
            .about(TAG, "Read [inference] of config.toml again")
            .gives::<ModelsView>(),
        Route::get("/models/offer", offer)
            .about(TAG, "The offer of a first model, and how far its download is")
            .gives::<ModelOffer>(),
        Route::post("/models/offer", answer_offer)
            .about(TAG, "Answer the offer of a first model")
            .detail("It is never made again. A download goes on in the background; answer again to repeat one that failed.")
            .takes::<OfferAnswer>(r#"{"download":false}"#)
            .gives::<ModelOffer>(),
        Route::get("/models/servers", server_models)
            .about(TAG, "The models of the servers on the node's machine")
            .gives::<Vec<ServerModel>>(),
        Route::post("/models/test", trial)
            .about(TAG, "Let the language model make one tool call")
            .gives::<ModelTrial>(),
        Route::get("/models/files/{cid}", file_range)
            .about(TAG, "Read a part of a model's file from another node")
            .detail("The bytes are not checked: compare the whole file with its CID.")
            .query::<Range>()
            .gives_as(BYTES, bytes, "Up to 1 MiB; nothing beyond the file's end."),
    ]
}

/// The query of `GET /models/files/{cid}`.
#[derive(Deserialize, JsonSchema)]
struct Range {
    /// The DID of the node that has the file.
    #[serde(default)]
    node: String,
    /// The first byte.
    #[serde(default)]
    offset: u64,
}

async fn view(State(api): State<Api>) -> Result<Json<ModelsView>, Failure> {
    Ok(Json(api.node.models().view().await?))
}

async fn reload(State(api): State<Api>) -> Result<Json<ModelsView>, Failure> {
    Ok(Json(api.node.models().reload().await?))
}

async fn offer(State(api): State<Api>) -> Result<Json<ModelOffer>, Failure> {
    Ok(Json(api.node.models().offer().await?))
}

async fn answer_offer(
    State(api): State<Api>,
    JsonObject(answer): JsonObject<OfferAnswer>,
) -> Result<Json<ModelOffer>, Failure> {
    Ok(Json(api.node.models().answer_offer(answer).await?))
}

async fn server_models(State(api): State<Api>) -> Result<Json<Vec<ServerModel>>, Failure> {
    Ok(Json(api.node.models().server_models().await?))
}

async fn trial(State(api): State<Api>) -> Result<Json<ModelTrial>, Failure> {
    Ok(Json(api.node.models().trial().await?))
}

async fn file_range(
    State(api): State<Api>,
    Segment(cid): Segment,
    Params(range): Params<Range>,
) -> Result<Vec<u8>, Failure> {
    Ok(api
        .node
        .models()
        .file_range(&range.node, &cid, range.offset)
        .await?)
}
