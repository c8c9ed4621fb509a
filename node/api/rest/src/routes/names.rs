//! The names that twins have bound to keys.

use axum::{Json, extract::State};
use pagi_api::names::{ChangeNames, LookUpName, NameBinding, NameLookup};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
};

const TAG: &str = "trust";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/names/{twin_id}", list)
            .about(TAG, "List the names that a twin has bound to keys")
            .gives::<Vec<NameBinding>>(),
        Route::patch("/names/{twin_id}", change)
            .about(TAG, "Bind names to keys, or drop bindings")
            .takes::<ChangeNames>(r#"{"bind":[{"name":"Bob","did":"did:key:z6Mk…"}]}"#)
            .gives::<Vec<NameBinding>>(),
        Route::post("/names/{twin_id}/lookup", look_up)
            .about(
                TAG,
                "Show which key a name stands for, or what to ask the user about it",
            )
            .detail("It binds nothing. 422 if no twin has the name, or several have.")
            .takes::<LookUpName>(r#"{"name":"Bob"}"#)
            .gives::<NameLookup>(),
    ]
}

async fn list(
    State(api): State<Api>,
    Segment(twin_id): Segment,
) -> Result<Json<Vec<NameBinding>>, Failure> {
    Ok(Json(api.node.names(&twin_id).await?))
}

async fn change(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    JsonObject(change): JsonObject<ChangeNames>,
) -> Result<Json<Vec<NameBinding>>, Failure> {
    Ok(Json(api.node.change_names(&twin_id, change).await?))
}

async fn look_up(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    JsonObject(request): JsonObject<LookUpName>,
) -> Result<Json<NameLookup>, Failure> {
    Ok(Json(api.node.look_up_name(&twin_id, &request.name).await?))
}
