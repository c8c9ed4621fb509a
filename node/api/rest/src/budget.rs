//! The storage budgets of tokens.

use axum::{
    body::Body,
    extract::{Request, State},
    http::Method,
    middleware::Next,
    response::Response,
};
use pagi_api::{ApiError, access::Right, budget::Kind};

use crate::{extract, failure::Failure, rights::Caller, routes::Api};

/// Bytes that a small goal stores.
const SMALL_GOAL_BYTES: u64 = 4096;

/// The middleware of the routes that store what a token sends. It refuses a token that is over its budget, and
/// has the store bill the request's writes to it. An admin could lift any budget, so it has none.
pub(crate) async fn meter(
    State(api): State<Api>,
    request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let caller = request.extensions().get::<Caller>();
    let caller = caller.filter(|caller| !caller.may(Right::Admin));
    let token = caller.map(|caller| Kind::Token.named(&caller.grant.name));
    let (Some(token), Some(budgets), true) =
        (token, api.node.budgets(), request.method() == Method::POST)
    else {
        return Ok(next.run(request).await);
    };
    let (parts, body) = request.into_parts();
    let body = extract::bytes(&parts.headers, body, &api).await?;
    let payer = budgets.admit(token, body.len() as u64 + SMALL_GOAL_BYTES);
    let payer = payer.map_err(ApiError::from)?;
    let request = Request::from_parts(parts, Body::from(body));
    Ok(payer.run(next.run(request)).await)
}
