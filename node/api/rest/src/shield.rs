//! The outermost layer: whatever happens inside, the client gets a response in the API's format.

use std::panic::AssertUnwindSafe;

use axum::{
    extract::{MatchedPath, Request},
    http::{HeaderMap, HeaderValue, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use futures::FutureExt;
use pagi_api::ApiError;

use crate::failure::{Failure, PROBLEM_JSON};

/// Turns panics and other error responses into problem documents, and adds the headers that prevent
/// caching and content sniffing.
pub(crate) async fn shield(request: Request, next: Next) -> Response {
    let method = request.method().clone();
    let response = match AssertUnwindSafe(next.run(request)).catch_unwind().await {
        Ok(response) => response,
        Err(_) => Failure::from(ApiError::Internal(
            "the node failed in a way it did not foresee; its log says more".into(),
        ))
        .into_response(),
    };
    // Log the route template, not the path, so that ids and search terms stay out of the log.
    let route = response.extensions().get().map_or("-", MatchedPath::as_str);
    tracing::debug!(%method, route, status = response.status().as_u16(), "answered");
    with_safe_headers(as_problem(response))
}

/// Tells [`shield`], which runs before routing, which route has answered.
pub(crate) async fn name_route(
    route: Option<MatchedPath>,
    request: Request,
    next: Next,
) -> Response {
    let mut response = next.run(request).await;
    if let Some(route) = route {
        response.extensions_mut().insert(route);
    }
    response
}

/// Marks a response of another protocol, whose errors are not turned into problem documents.
#[derive(Clone)]
pub(crate) struct OwnErrors;

fn as_problem(response: Response) -> Response {
    let status = response.status();
    let is_error = status.is_client_error() || status.is_server_error();
    if !is_error
        || is_problem(response.headers())
        || response.extensions().get::<OwnErrors>().is_some()
    {
        return response;
    }
    let mut problem = Failure::plain(status).into_response();
    for (name, value) in response.headers() {
        if name != header::CONTENT_TYPE && name != header::CONTENT_LENGTH {
            problem.headers_mut().append(name, value.clone());
        }
    }
    problem
}

fn is_problem(headers: &HeaderMap) -> bool {
    headers
        .get(header::CONTENT_TYPE)
        .is_some_and(|value| value == PROBLEM_JSON)
}

fn with_safe_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.insert(
        header::X_CONTENT_TYPE_OPTIONS,
        HeaderValue::from_static("nosniff"),
    );
    headers
        .entry(header::CACHE_CONTROL)
        .or_insert(HeaderValue::from_static("no-store"));
    response
}
