//! Contacts, keys, credentials, reputation, and the kill switch.

use axum::{Json, extract::State};
use pagi_api::{
    messages::{ChangeContacts, Contacts},
    trust::{
        AddContext, AddCredential, ContextView, CredentialView, GiveOrder, Halt, IssueCredential,
        RotatedKey,
    },
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Params, Segment},
    failure::Failure,
    rights::READ,
};

const TAG: &str = "trust";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/contacts/{twin_id}", contacts)
            .needs(READ)
            .per_twin()
            .about(TAG, "Show whom a twin listens to")
            .gives::<Contacts>(),
        Route::patch("/contacts/{twin_id}", change_contacts)
            .about(TAG, "Block senders, or allow them research questions")
            .takes::<ChangeContacts>(r#"{"block":["did:key:z6Mk…"]}"#)
            .gives::<Contacts>(),
        Route::post("/twins/{twin_id}/rotate", rotate)
            .about(TAG, "Give a twin another key")
            .detail(
                "The old and the new key sign that one takes the place of the other; the swarm is \
                 told. Mail to the old DID is still read.",
            )
            .gives::<RotatedKey>(),
        Route::get("/halt", halt)
            .needs(READ)
            .about(TAG, "Show whether the node is stopped, and by which orders")
            .gives::<Halt>(),
        Route::post("/halt", order)
            .about(TAG, "Stop the swarm or one of its twins, or let it go on")
            .detail("403 unless this node is a founder of the swarm or its Master Orchestrator.")
            .takes::<GiveOrder>(r#"{"action":"stop","reason":"a test"}"#)
            .gives::<Halt>(),
        Route::post("/halt/override", override_halt)
            .about(TAG, "Go on here in spite of every order to stop so far")
            .gives::<Halt>(),
        Route::get("/credentials", credentials)
            .about(TAG, "List the credentials kept here")
            .gives::<Vec<CredentialView>>(),
        Route::post("/credentials", add)
            .about(TAG, "Keep a credential that holds")
            .takes::<AddCredential>(r#"{"document":{},"publish":false}"#)
            .gives::<CredentialView>(),
        Route::post("/credentials/issue", issue)
            .about(TAG, "Issue a credential as a twin of this node")
            .detail(
                "`claim` says of its subject that its work was found good (`reputation`, with a \
                 `score`), that it belongs to a swarm (`membership`, with a `role`), or that it may do \
                 something (`capability`, with a `resource`).",
            )
            .takes::<IssueCredential>(
                r#"{"twin_id":"TWIN_ID","subject":"did:key:z6Mk…","claim":{"type":"membership","role":"editor"}}"#,
            )
            .gives::<Value>(),
        Route::post("/credentials/{id}/revoke", revoke)
            .about(
                TAG,
                "Take a credential back that a twin of this node issued",
            )
            .gives::<CredentialView>(),
        Route::get("/credentials/contexts", contexts)
            .about(TAG, "List the JSON-LD contexts kept here")
            .gives::<Vec<ContextView>>(),
        Route::post("/credentials/contexts", add_context)
            .about(TAG, "Keep a JSON-LD context for credentials of others")
            .detail("The tool `vc_verify` uses it. No context is ever fetched.")
            .takes::<AddContext>(
                r#"{"url":"https://example.org/v1","document":{"@context":{"boat":"https://example.org/boat"}}}"#,
            )
            .gives::<ContextView>(),
        Route::delete("/credentials/contexts/{id}", remove_context)
            .about(TAG, "Remove a JSON-LD context")
            .gives::<ContextView>(),
        Route::get("/reputation", explain)
            .about(TAG, "Show how far a DID is believed, and why")
            .query::<Whom>()
            .gives::<Value>(),
    ]
}

/// The query of `GET /reputation`.
#[derive(Deserialize, JsonSchema)]
struct Whom {
    /// The DID.
    did: String,
}

async fn contacts(
    State(api): State<Api>,
    Segment(twin_id): Segment,
) -> Result<Json<Contacts>, Failure> {
    Ok(Json(api.node.contacts(&twin_id).await?))
}

async fn change_contacts(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    JsonObject(change): JsonObject<ChangeContacts>,
) -> Result<Json<Contacts>, Failure> {
    Ok(Json(api.node.change_contacts(&twin_id, change).await?))
}

async fn rotate(
    State(api): State<Api>,
    Segment(twin_id): Segment,
) -> Result<Json<RotatedKey>, Failure> {
    Ok(Json(api.node.rotate_key(&twin_id).await?))
}

async fn halt(State(api): State<Api>) -> Result<Json<Halt>, Failure> {
    Ok(Json(api.node.halt().await?))
}

async fn order(
    State(api): State<Api>,
    JsonObject(order): JsonObject<GiveOrder>,
) -> Result<Json<Halt>, Failure> {
    Ok(Json(api.node.give_order(order).await?))
}

async fn override_halt(State(api): State<Api>) -> Result<Json<Halt>, Failure> {
    Ok(Json(api.node.override_halt().await?))
}

async fn credentials(State(api): State<Api>) -> Result<Json<Vec<CredentialView>>, Failure> {
    Ok(Json(api.node.credentials().await?))
}

async fn add(
    State(api): State<Api>,
    JsonObject(request): JsonObject<AddCredential>,
) -> Result<Json<CredentialView>, Failure> {
    Ok(Json(api.node.add_credential(request).await?))
}

async fn issue(
    State(api): State<Api>,
    JsonObject(request): JsonObject<IssueCredential>,
) -> Result<Json<Value>, Failure> {
    Ok(Json(api.node.issue_credential(request).await?))
}

async fn contexts(State(api): State<Api>) -> Result<Json<Vec<ContextView>>, Failure> {
    Ok(Json(api.node.contexts().await?))
}

async fn add_context(
    State(api): State<Api>,
    JsonObject(request): JsonObject<AddContext>,
) -> Result<Json<ContextView>, Failure> {
    Ok(Json(api.node.add_context(request).await?))
}

async fn remove_context(
    State(api): State<Api>,
    Segment(id): Segment,
) -> Result<Json<ContextView>, Failure> {
    Ok(Json(api.node.remove_context(&id).await?))
}

async fn revoke(
    State(api): State<Api>,
    Segment(id): Segment,
) -> Result<Json<CredentialView>, Failure> {
    Ok(Json(api.node.revoke_credential(&id).await?))
}

async fn explain(
    State(api): State<Api>,
    Params(query): Params<Whom>,
) -> Result<Json<Value>, Failure> {
    Ok(Json(api.node.explain(&query.did).await?))
}
