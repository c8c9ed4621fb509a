//! `/mcp`: the node as an MCP server. It speaks JSON-RPC, so it is not in the table of REST routes.

use axum::{
    Extension,
    extract::Request,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
    routing::{MethodRouter, any},
};
use hyper_util::rt::TokioIo;
use pagi_api::mcp::STDIO_UPGRADE;
use pagi_mcp_server::{NodeCatalog, Server, http_service};

use crate::{rights::Caller, routes::Api, shield::OwnErrors, work::Work};

pub(crate) fn route(api: &Api) -> MethodRouter<Api> {
    let server = Server::new(NodeCatalog(api.node.clone()));
    let http = http_service(server.clone(), api.max_body_bytes, api.work.closing_token());
    let work = api.work.clone();
    any(
        move |Extension(caller): Extension<Caller>, request: Request| async move {
            if request
                .headers()
                .get(header::UPGRADE)
                .is_some_and(|to| to == STDIO_UPGRADE)
            {
                return upgrade(request, server, &work, caller);
            }
            let ends_session = request.method() == axum::http::Method::DELETE;
            let mut response = http.handle(request).await;
            // The SDK answers 202, which Python's client (mcp 2.4) reports as a failure.
            if ends_session && response.status().is_success() {
                *response.status_mut() = StatusCode::NO_CONTENT;
            }
            (Extension(OwnErrors), response).into_response()
        },
    )
}

/// Hands the connection to the server, for `pagi mcp serve` to join it to its standard streams.
fn upgrade(request: Request, server: Server, work: &Work, caller: Caller) -> Response {
    work.spawn(work.closing_token().run_until_cancelled_owned(async move {
        if let Ok(stream) = hyper::upgrade::on(request).await {
            let serving = server.serve_lines(TokioIo::new(stream));
            caller.revoked.run_until_cancelled(serving).await;
        }
    }));
    (
        StatusCode::SWITCHING_PROTOCOLS,
        [
            (header::CONNECTION, "upgrade"),
            (header::UPGRADE, STDIO_UPGRADE),
        ],
    )
        .into_response()
}
