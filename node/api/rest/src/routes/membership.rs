//! Swarm membership, invitations, and the node's network status.

use axum::{Json, extract::State};
use pagi_api::membership::{
    Admitted, InvitationView, Membership, NetworkView, NewAdmission, NewBan, NewInvitation,
    NewRevocation,
};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, MaybeObject, Segment},
    failure::Failure,
    rights::READ,
};

const TAG: &str = "swarm";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/swarm/members", members)
            .needs(READ)
            .about(TAG, "Who belongs to the swarm, who asks to join, and who was refused")
            .gives::<Membership>(),
        Route::post("/swarm/invitations", invite)
            .about(TAG, "Invite a newcomer")
            .detail(
                "The answer's `link` holds all a newcomer needs: addresses, the swarm's genesis, its \
                 key where it has one, and an invitation. 403 where this node may not invite.",
            )
            .takes::<NewInvitation>(r#"{"expires_s":604800,"uses":1}"#)
            .gives::<InvitationView>(),
        Route::post("/swarm/admissions", admit)
            .about(TAG, "Let a node in for good")
            .detail("409 where no request to join has the code, or several have it.")
            .takes::<NewAdmission>(r#"{"node":"7K3MQ-9XD2F"}"#)
            .gives::<Admitted>(),
        Route::post("/swarm/revocations", revoke)
            .about(TAG, "Take an invitation back, or put a member out")
            .detail("A member's invitation ends with it. It is in store and on its way to the others when this answers.")
            .takes::<NewRevocation>(r#"{"targets":["did:key:z6Mk…"]}"#)
            .gives::<Membership>(),
        Route::get("/network", network)
            .needs(READ)
            .about(TAG, "How the node is reached, whom it keeps away, and its limits")
            .gives::<NetworkView>(),
        Route::post("/peers/bans", ban)
            .about(TAG, "Disconnect a peer and keep it away")
            .takes::<NewBan>(r#"{"peer":"12D3KooW…","seconds":3600}"#)
            .gives::<NetworkView>(),
        Route::delete("/peers/bans/{peer}", unban)
            .about(TAG, "Let a peer come back")
            .gives::<NetworkView>(),
    ]
}

async fn members(State(api): State<Api>) -> Result<Json<Membership>, Failure> {
    Ok(Json(api.node.membership().await?))
}

async fn invite(
    State(api): State<Api>,
    MaybeObject(request): MaybeObject<NewInvitation>,
) -> Result<Json<InvitationView>, Failure> {
    Ok(Json(api.node.invite(request).await?))
}

async fn admit(
    State(api): State<Api>,
    JsonObject(request): JsonObject<NewAdmission>,
) -> Result<Json<Admitted>, Failure> {
    Ok(Json(api.node.admit(request).await?))
}

async fn revoke(
    State(api): State<Api>,
    JsonObject(request): JsonObject<NewRevocation>,
) -> Result<Json<Membership>, Failure> {
    Ok(Json(api.node.revoke(request).await?))
}

async fn network(State(api): State<Api>) -> Result<Json<NetworkView>, Failure> {
    Ok(Json(api.node.network().await?))
}

async fn ban(
    State(api): State<Api>,
    JsonObject(request): JsonObject<NewBan>,
) -> Result<Json<NetworkView>, Failure> {
    Ok(Json(api.node.ban(request).await?))
}

async fn unban(
    State(api): State<Api>,
    Segment(peer): Segment,
) -> Result<Json<NetworkView>, Failure> {
    Ok(Json(api.node.unban(&peer).await?))
}
