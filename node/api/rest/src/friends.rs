//! The listener of the pinning service. It is open only while there are friends, and has none of the control
//! API's routes: every request goes to [`Storage::serve`], which checks the friend's token.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::{Query, Request, State},
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use pagi_api::{
    ApiError,
    storage::{FriendAccess, NewFriend, ServiceRequest, Storage},
};
use serde_json::json;
use tokio::{net::TcpListener, sync::Mutex};
use tokio_util::sync::DropGuard;

use crate::{failure::Failure, routes::Api, server::serve_friends, tls::local_address};

const MAX_BODY_BYTES: usize = 64 * 1024;
/// The interval between attempts to bind: after a boot the network may come up later than the node.
const RETRY: Duration = Duration::from_secs(10);

/// The listener's address and a guard that closes it on drop; `None` while it is closed.
pub(crate) type FriendListener = Mutex<Option<(SocketAddr, DropGuard)>>;

pub(crate) fn storage(api: &Api) -> Result<Arc<dyn Storage>, ApiError> {
    let storage = api.node.storage();
    storage.ok_or_else(|| ApiError::Unavailable("this node keeps no content".into()))
}

async fn listen(api: &Api, address: SocketAddr) -> std::io::Result<(SocketAddr, DropGuard)> {
    let listener = TcpListener::bind(address).await?;
    let bound = listener.local_addr()?;
    let router = Router::new().fallback(answer).with_state(api.clone());
    Ok((bound, serve_friends(api, listener, router).drop_guard()))
}

/// Opens or closes the listener as needed.
pub(crate) async fn settle(api: &Api) -> std::io::Result<()> {
    let Ok(storage) = storage(api) else {
        return Ok(());
    };
    let mut open = api.friends.lock().await;
    match storage.listen().await {
        None => *open = None,
        Some(address) if open.is_none() => *open = Some(listen(api, address).await?),
        Some(_) => {}
    }
    Ok(())
}

/// Opens the listener if there are friends. If binding fails, retries in the background.
pub(crate) async fn start(api: Api) {
    let Err(error) = settle(&api).await else {
        return;
    };
    tracing::warn!(%error, "the address of the pinning service is not available; the node keeps trying");
    let work = api.work.clone();
    work.spawn(work.closing_token().run_until_cancelled_owned(async move {
        while settle(&api).await.is_err() {
            tokio::time::sleep(RETRY).await;
        }
    }));
}

/// Adds a friend. Binds first, so that no token is issued for an address that cannot be served.
pub(crate) async fn add(api: &Api, friend: NewFriend) -> Result<FriendAccess, Failure> {
    let storage = storage(api)?;
    let wished = friend.listen.as_deref().map(str::parse).transpose();
    let wished: Option<SocketAddr> =
        wished.map_err(|_| ApiError::invalid("`listen` must be IP:PORT, such as 0.0.0.0:8097"))?;
    let mut open = api.friends.lock().await;
    let local = || SocketAddr::new(local_address().unwrap_or([127, 0, 0, 1].into()), 0);
    let before = storage.listen().await;
    // Port 0 ("any port") must not move the service to a port that existing friends do not know.
    let moves = |to: &SocketAddr| to.port() != 0 || before.is_none_or(|at| at.ip() != to.ip());
    let mut address = wished.filter(moves).or(before).unwrap_or_else(local);
    let mut new = None;
    if open.as_ref().is_none_or(|(bound, _)| *bound != address) {
        let opened = listen(api, address).await.map_err(|error| {
            let cause = format!("cannot listen for friends on {address}: {error}");
            Failure::from(ApiError::Conflict(cause)).next("name another port: --listen IP:PORT")
        })?;
        address = opened.0;
        new = Some(opened);
    }
    let token = storage.add_friend(friend, address).await?;
    if new.is_some() {
        *open = new;
    }
    if let Some(ip) = local_address().filter(|_| address.ip().is_unspecified()) {
        address.set_ip(ip);
    }
    let endpoint = format!("http://{address}");
    Ok(FriendAccess { endpoint, token })
}

async fn answer(State(api): State<Api>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let bearer = parts.headers.get(header::AUTHORIZATION);
    let bearer = bearer.and_then(|value| value.to_str().ok()?.split_once(' '));
    let bearer = bearer.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let body = tokio::time::timeout(api.limits.body, axum::body::to_bytes(body, MAX_BODY_BYTES));
    let query = Query::try_from_uri(&parts.uri);
    let (Ok(Ok(body)), Ok(Query(query)), Ok(storage)) = (body.await, query, storage(&api)) else {
        let details = "the request is too long, too slow, or cannot be read";
        let failure = json!({"error": {"reason": "BAD_REQUEST", "details": details}});
        return (StatusCode::BAD_REQUEST, Json(failure)).into_response();
    };
    let request = ServiceRequest {
        method: parts.method.to_string(),
        path: parts.uri.path().to_owned(),
        query,
        token: bearer.map_or("", |(_, token)| token.trim()).to_owned(),
        body: body.into(),
    };
    // A change runs to completion even if the friend disconnects.
    let served = api.work.spawn(async move { storage.serve(request).await });
    let (status, body) = served.await.ok().flatten().unwrap_or((503, None));
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    match body {
        Some(body) => (status, Json(body)).into_response(),
        None => status.into_response(),
    }
}
