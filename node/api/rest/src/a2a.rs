//! `/a2a`: the node as an A2A server. A2A has its own error format, so this is not in the table of REST routes.

use axum::{
    Extension, Json,
    extract::{FromRequestParts, Path, Query, Request, State},
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response, sse},
};
use futures::StreamExt;
use pagi_api::{
    ApiError,
    agents::{A2aRequest, A2aResponse, A2aServer},
};
use tokio_util::sync::CancellationToken;

use crate::{extract, failure::Failure, rights::Caller, routes::Api, shield::OwnErrors};

/// The paths of the A2A server; each twin has an address below `/a2a`.
pub(crate) const PATHS: [&str; 3] = ["/a2a", "/a2a/", "/a2a/{*rest}"];

pub(crate) fn server(api: &Api) -> Result<&dyn A2aServer, ApiError> {
    let server = api.node.a2a();
    server.ok_or_else(|| ApiError::Unavailable("this node speaks no A2A".into()))
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// The origin (scheme and host) that the caller used. The guard has checked the host; a reverse proxy signals TLS
/// with `X-Forwarded-Proto`.
pub(crate) fn origin(api: &Api, headers: &HeaderMap) -> String {
    let is_secure = text(headers, "x-forwarded-proto") == Some("https");
    let own = api.address.map(|address| address.to_string());
    let host = text(headers, header::HOST.as_str()).or(own.as_deref());
    format!(
        "http{}://{}",
        if is_secure { "s" } else { "" },
        host.unwrap_or("localhost")
    )
}

pub(crate) async fn serve(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Failure> {
    let (mut parts, body) = request.into_parts();
    let path = Path::<String>::from_request_parts(&mut parts, &()).await;
    let path = match path {
        Ok(Path(path)) => path,
        Err(_) if PATHS[..2].contains(&parts.uri.path()) => String::new(),
        Err(error) => return Err(ApiError::Malformed(error.body_text()).into()),
    };
    let query =
        Query::try_from_uri(&parts.uri).map_err(|error| ApiError::Malformed(error.body_text()))?;
    let gone = CancellationToken::new();
    let _waiting = gone.clone().drop_guard();
    let request = A2aRequest {
        gone,
        caller: caller.grant.name.clone(),
        may_approve: caller.may(pagi_api::access::Right::Approve),
        is_admin: caller.may(pagi_api::access::Right::Admin),
        only_twin: caller.grant.twin_id.clone(),
        origin: origin(&api, &parts.headers),
        method: parts.method.to_string(),
        path,
        query: query.0,
        version: text(&parts.headers, "a2a-version").map(str::to_owned),
        media_type: text(&parts.headers, "content-type")
            .unwrap_or_default()
            .to_owned(),
        body: extract::bytes(&parts.headers, body, &api).await?.into(),
    };
    // A separate task, so that a client that disconnects cannot interrupt a write.
    let node = api.clone();
    let answer = api
        .work
        .spawn(async move { server(&node)?.serve(request).await });
    let answer = tokio::select! {
        answer = answer => answer.ok().flatten(),
        () = api.work.closing() => None,
        () = caller.revoked.cancelled() => None,
    };
    let response = match answer
        .ok_or_else(|| ApiError::Unavailable("the node stops, or the token was revoked".into()))??
    {
        A2aResponse::Json { status, body } => {
            let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
            (status, Json(body)).into_response()
        }
        A2aResponse::Events(events) => {
            api.stream(events.map(|event| sse::Event::default().data(event.to_string())))
        }
    };
    Ok((Extension(OwnErrors), response).into_response())
}
