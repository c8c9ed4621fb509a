//! Durable storage: pinning services, friends and policies. A change responds with the resulting setup.

use axum::{Json, extract::State};
use pagi_api::{ApiError, storage::*};

use super::{Api, Route};
use crate::{
    extract::{JsonObject, Segment},
    failure::Failure,
    friends::{self, storage},
};

const TAG: &str = "storage";
const CONTENT: &str = r#"{"cid":"CID"}"#;

type View = Result<Json<StorageView>, Failure>;
type Pins = Result<Json<Vec<RemotePin>>, Failure>;

pub(super) fn routes() -> Vec<Route> {
    let changes = |route: Route, summary| route.about(TAG, summary).gives::<StorageView>();
    let of_pins = |route: Route, summary| route.about(TAG, summary).gives::<Vec<RemotePin>>();
    // One handler type for all three routes keeps the binary small.
    let removal = |path, what| Route::delete(path, move |api, name| remove(api, name, what));
    let pinning = |path, adds| Route::post(path, move |api, name, it| pin(api, name, it, adds));
    vec![
        changes(
            Route::get("/storage", view),
            "Pinning services, friends, and where the copies of each policy are",
        ),
        changes(
            Route::post("/storage/services", add_service),
            "Add a pinning service",
        )
        .takes::<NewService>(r#"{"name":"anna","endpoint":"https://example.org","token":"KEY"}"#),
        changes(
            removal("/storage/services/{service}", Removed::Service),
            "Forget a pinning service",
        ),
        of_pins(
            Route::get("/storage/services/{service}/pins", remote_pins),
            "List the pins at a service",
        ),
        of_pins(
            pinning("/storage/services/{service}/pins", true),
            "Pin content at a service",
        )
        .takes::<RemoteContent>(CONTENT),
        of_pins(
            pinning("/storage/services/{service}/unpin", false),
            "Remove the pins of a CID at a service",
        )
        .takes::<RemoteContent>(CONTENT),
        Route::post("/storage/friends", add_friend)
            .about(TAG, "Let a friend pin on this node")
            .takes::<NewFriend>(r#"{"name":"anna","quota":1000000000}"#)
            .gives::<FriendAccess>(),
        changes(
            removal("/storage/friends/{friend}", Removed::Friend),
            "End a friend's token and remove the pins",
        ),
        changes(
            Route::post("/storage/offer", set_offer),
            "Offer room for the files of other nodes",
        )
        .takes::<Offer>(r#"{"quota":1000000000}"#),
        changes(
            Route::post("/storage/policies", add_policy),
            "Keep content on several nodes",
        )
        .takes::<NewPolicy>(r#"{"cid":"playbook","copies":3}"#),
        changes(
            removal("/storage/policies/{policy}", Removed::Policy),
            "Withdraw a policy",
        ),
    ]
}

#[derive(Clone, Copy)]
enum Removed {
    Service,
    Friend,
    Policy,
}

async fn view(State(api): State<Api>) -> View {
    Ok(Json(storage(&api)?.view().await))
}

async fn remove(api: State<Api>, Segment(name): Segment, what: Removed) -> View {
    let storage = storage(&api)?;
    match what {
        Removed::Service => storage.remove_service(&name).await?,
        Removed::Policy => storage.remove_policy(&name).await?,
        Removed::Friend => {
            storage.remove_friend(&name).await?;
            // An address that is still unavailable is retried in the background.
            let _ = friends::settle(&api).await;
        }
    }
    view(api).await
}

async fn add_service(api: State<Api>, JsonObject(service): JsonObject<NewService>) -> View {
    let added = storage(&api)?.add_service(service).await;
    added.map_err(of_service)?;
    view(api).await
}

async fn remote_pins(api: State<Api>, Segment(service): Segment) -> Pins {
    let pins = storage(&api)?.remote_pins(&service).await;
    pins.map(Json).map_err(of_service)
}

async fn pin(
    api: State<Api>,
    Segment(service): Segment,
    JsonObject(what): JsonObject<RemoteContent>,
    adds: bool,
) -> Pins {
    let storage = storage(&api)?;
    let pins = match adds {
        true => (storage.pin_remote(&service, what).await).map(|pin| vec![pin]),
        false => storage.unpin_remote(&service, &what.cid).await,
    };
    pins.map(Json).map_err(of_service)
}

async fn add_friend(
    api: State<Api>,
    JsonObject(friend): JsonObject<NewFriend>,
) -> Result<Json<FriendAccess>, Failure> {
    friends::add(&api, friend).await.map(Json)
}

async fn set_offer(api: State<Api>, JsonObject(offer): JsonObject<Offer>) -> View {
    storage(&api)?.set_offer(offer).await?;
    view(api).await
}

async fn add_policy(api: State<Api>, JsonObject(policy): JsonObject<NewPolicy>) -> View {
    storage(&api)?.add_policy(policy).await?;
    view(api).await
}

fn of_service(error: ApiError) -> Failure {
    let next = match error {
        ApiError::Upstream(_) => {
            "check the service's URL, token and quota; `pagi ipfs remote add` sets the first two"
        }
        ApiError::Forbidden(_) => "check the URL, and [egress] in config.toml",
        _ => return error.into(),
    };
    Failure::from(error).next(next)
}
