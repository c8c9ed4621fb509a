//! Named tokens, phones, and logging out.

use axum::{Extension, Json, extract::State};
use pagi_api::{
    ApiError,
    access::{Grant, Holder, NewToken, PairPhone, Pairing, Phones, Right},
};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
    phone,
    rights::{ANY, Caller, Kind},
};

const TAG: &str = "access";

pub(super) fn routes() -> Vec<Route> {
    vec![
        Route::get("/whoami", whoami).needs(ANY).per_twin().about(TAG, "Show the caller's name and rights").gives::<Grant>(),
        Route::post("/tokens", create)
            .about(TAG, "Make a token with rights")
            .takes::<Grant>(r#"{"name":"anna","rights":["read","ask"],"twin_id":"TWIN_ID"}"#)
            .gives::<NewToken>(),
        Route::get("/tokens", tokens).about(TAG, "List the tokens, without their secrets").gives::<Vec<Holder>>(),
        Route::delete("/tokens/{name}", revoke).about(TAG, "Revoke a token, and end its streams, logins and pending calls").gives::<Holder>(),
        Route::post("/phones", pair)
            .about(TAG, "Begin to pair a phone")
            .detail("Opens the TLS listener for phones, where `POST /ui/session` trades the code for a token.")
            .takes::<PairPhone>(r#"{"grant":{"name":"phone","rights":["approve"]},"address":"127.0.0.1"}"#)
            .gives::<Pairing>(),
        Route::get("/phones", phones).about(TAG, "List the paired phones").gives::<Phones>(),
        Route::delete("/phones/{name}", unpair).about(TAG, "Remove a phone, and end its streams").gives::<Holder>(),
        Route::post("/ui/logout", logout).needs(ANY).per_twin()
            .about(TAG, "End the login, or remove the phone, that calls")
            .detail("Any other token stays valid, and gets `false`.")
            .gives::<bool>(),
    ]
}

/// Checks a new grant, and clears its name.
async fn prepare(api: &Api, grant: &Grant) -> Result<(), Failure> {
    let invalid = |why| Err(ApiError::invalid(why).into());
    let is_plain = |c: char| c.is_alphanumeric() || "-_".contains(c);
    if !(1..=64).contains(&grant.name.chars().count()) || !grant.name.chars().all(is_plain) {
        return invalid("a name has 1 to 64 letters, digits, `-` and `_`");
    }
    if grant.rights.is_empty() {
        return invalid("give at least one right");
    }
    if let Some(twin_id) = &grant.twin_id {
        if grant.rights.contains(&Right::Admin) {
            return invalid(
                "`admin` is for the whole node; for one twin give read, ask and approve",
            );
        }
        api.node.twin(twin_id).await?;
    }
    api.holders.require_free(&grant.name)?;
    // A crash during a revocation may have left something under this name.
    Ok(api.forget_token(&grant.name).await?)
}

async fn whoami(Extension(caller): Extension<Caller>) -> Json<Grant> {
    Json(caller.grant)
}

async fn create(
    State(api): State<Api>,
    JsonObject(grant): JsonObject<Grant>,
) -> Result<Json<NewToken>, Failure> {
    prepare(&api, &grant).await?;
    let token = api.holders.add(grant, None).await?.expose().to_owned();
    Ok(Json(NewToken { token }))
}

async fn tokens(State(api): State<Api>) -> Json<Vec<Holder>> {
    Json(api.holders.list(Kind::Token))
}

async fn revoke(State(api): State<Api>, Segment(name): Segment) -> Result<Json<Holder>, Failure> {
    let holder = api.holders.revoke(Kind::Token, &name).await?;
    api.forget_token(&name).await?;
    Ok(Json(holder))
}

/// Revokes the tokens and removes the phones that are limited to this twin.
pub(super) async fn revoke_for_twin(api: &Api, twin_id: &str) -> Result<(), Failure> {
    let names = |kind| {
        let grants = api
            .holders
            .list(kind)
            .into_iter()
            .map(|holder| holder.grant);
        let own = grants.filter(|grant| grant.twin_id.as_deref() == Some(twin_id));
        own.map(|grant| grant.name).collect::<Vec<_>>()
    };
    for name in names(Kind::Token) {
        let _ = revoke(State(api.clone()), Segment(name)).await?;
    }
    for name in names(Kind::Phone) {
        phone::remove(api, &name).await?;
    }
    Ok(())
}

async fn pair(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    JsonObject(wish): JsonObject<PairPhone>,
) -> Result<Json<Pairing>, Failure> {
    // An admin phone could create tokens and start programs that outlast its removal.
    if wish.grant.rights.contains(&Right::Admin) {
        return Err(
            ApiError::invalid("a phone can have read, ask and approve, but not `admin`").into(),
        );
    }
    prepare(&api, &wish.grant).await?;
    Ok(Json(phone::offer(&api, caller, wish).await?))
}

async fn phones(State(api): State<Api>) -> Result<Json<Phones>, Failure> {
    Ok(Json(phone::list(&api).await?))
}

async fn unpair(State(api): State<Api>, Segment(name): Segment) -> Result<Json<Holder>, Failure> {
    Ok(Json(phone::remove(&api, &name).await?))
}

async fn logout(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
) -> Result<Json<bool>, Failure> {
    match caller.kind {
        Kind::Login => caller.revoked.cancel(),
        Kind::Phone => drop(phone::remove(&api, &caller.grant.name).await?),
        Kind::Owner | Kind::Token => {}
    }
    Ok(Json(caller.revoked.is_cancelled()))
}
