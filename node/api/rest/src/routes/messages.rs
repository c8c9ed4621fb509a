//! Private messages: the one route that strangers use, and the twins' inboxes.

use axum::{Extension, Json, extract::State, http::StatusCode};
use pagi_api::{
    access::Right,
    messages::{
        MarkRead, MarkedRead, MessageReceipt, ReceivedMessage, SendMessage, SentMessage, SentState,
    },
};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

use super::{Api, Route};
use crate::{
    extract::{JsonObject, JsonText, Params, Segment},
    failure::Failure,
    rights::{ACT, Caller, READ},
};

const TAG: &str = "messages";
const DEFAULT_MESSAGES: usize = 100;
const MOST_MESSAGES: usize = 1000;
/// The accepted media types of a packed message.
const PACKED: &[&str] = &[
    "application/didcomm-encrypted+json",
    "application/didcomm-signed+json",
    "application/json",
];

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::post("/receive", receive)
            .about(TAG, "Take a packed DIDComm message in")
            .detail(
                "Open, for it takes messages from strangers; it takes none that is neither \
                 encrypted for nor signed to a twin of this node. 202 when it is in store, 404 \
                 when no recipient lives here, 400 when it cannot be believed, 409 when it was here \
                 before, 403 when the ethics gate refuses it, 413 beyond 256 KiB, 429 when there \
                 are too many, 503 when it is still to be written by this node's clock.",
            )
            .takes::<Value>(r#"{"protected":"…","recipients":[],"iv":"…","ciphertext":"…","tag":"…"}"#)
            .takes_as(PACKED)
            .open()
            .accepts()
            .gives::<MessageReceipt>(),
        Route::post("/messages/{twin_id}", send)
            .needs(ACT)
            .per_twin()
            .about(TAG, "Send a private message as a twin")
            .detail(
                "To the node that announced the recipient's twin, or to `to_url`. What cannot be \
                 delivered now is `queued` and tried again until it expires.",
            )
            .takes::<SendMessage>(r#"{"to_did":"did:key:z6Mk…","body":"The disk is full."}"#)
            .gives::<SentMessage>(),
        Route::get("/messages/{twin_id}", inbox)
            .needs(READ)
            .per_twin()
            .about(TAG, "List the newest messages a twin received, oldest first")
            .query::<Inbox>()
            .gives::<Vec<ReceivedMessage>>(),
        Route::get("/messages/{twin_id}/sent", sent)
            .needs(READ)
            .per_twin()
            .about(TAG, "List what became of the newest messages a twin sent, oldest first")
            .query::<Sent>()
            .gives::<Vec<SentState>>(),
        Route::post("/messages/{twin_id}/read", mark_read)
            .needs(ACT)
            .per_twin()
            .about(TAG, "Mark messages as read")
            .takes::<MarkRead>(r#"{"seqs":[1,2]}"#)
            .gives::<MarkedRead>(),
    ]
}

/// The query of `GET /messages/{twin_id}`.
#[derive(Deserialize, JsonSchema)]
struct Inbox {
    /// Only those that were not marked as read.
    unread: Option<bool>,
    /// How many at most, up to 1000; 100 unless given.
    limit: Option<usize>,
}

/// The query of `GET /messages/{twin_id}/sent`.
#[derive(Deserialize, JsonSchema)]
struct Sent {
    /// How many at most, up to 1000; 100 unless given.
    limit: Option<usize>,
}

async fn receive(
    State(api): State<Api>,
    JsonText(packed): JsonText,
) -> Result<(StatusCode, Json<MessageReceipt>), Failure> {
    Ok((
        StatusCode::ACCEPTED,
        Json(api.node.receive_message(&packed).await?),
    ))
}

async fn send(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Segment(twin_id): Segment,
    JsonObject(request): JsonObject<SendMessage>,
) -> Result<Json<SentMessage>, Failure> {
    if request.to_url.is_some() {
        caller.require(Right::Admin, "sending to an address")?;
    }
    Ok(Json(api.node.send_message(&twin_id, request).await?))
}

async fn inbox(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    Params(query): Params<Inbox>,
) -> Result<Json<Vec<ReceivedMessage>>, Failure> {
    let limit = query.limit.unwrap_or(DEFAULT_MESSAGES).min(MOST_MESSAGES);
    let unread = query.unread.unwrap_or(false);
    Ok(Json(api.node.messages(&twin_id, unread, limit).await?))
}

async fn sent(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    Params(query): Params<Sent>,
) -> Result<Json<Vec<SentState>>, Failure> {
    let limit = query.limit.unwrap_or(DEFAULT_MESSAGES).min(MOST_MESSAGES);
    Ok(Json(api.node.sent_messages(&twin_id, limit).await?))
}

async fn mark_read(
    State(api): State<Api>,
    Segment(twin_id): Segment,
    JsonObject(request): JsonObject<MarkRead>,
) -> Result<Json<MarkedRead>, Failure> {
    Ok(Json(api.node.mark_read(&twin_id, request).await?))
}
