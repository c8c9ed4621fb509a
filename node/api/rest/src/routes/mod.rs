//! The table of routes, and the router built from it.
//!
//! Each submodule holds some handlers and their rows of the table.

mod access;
mod agents;
mod approvals;
mod callers;
mod content;
mod daily;
mod events;
mod goals;
mod hive;
mod mcp;
mod membership;
mod messages;
mod models;
mod names;
mod node;
mod route;
mod schedules;
mod storage;
mod tasks;
mod tools;
mod trust;
mod twins;
mod updates;

use std::{convert::Infallible, sync::Arc};

use axum::{
    Router,
    extract::OriginalUri,
    http::Method,
    middleware::{from_fn, from_fn_with_state},
    response::{
        IntoResponse, Response,
        sse::{self, KeepAlive, Sse},
    },
};
use futures::{Stream, StreamExt};
use pagi_api::{ApiError, Node, Thing, access::Right, callers::CallerId};
use serde::Serialize;
use serde_json::Value;

pub(crate) use self::route::Route;
use crate::{
    config::Limits,
    failure::Failure,
    guard::{Guard, guard},
    rights::{Needs, authorize},
    shield::{name_route, shield},
    work::{Work, run_to_the_end},
};

/// The state shared by all handlers.
#[derive(Clone)]
pub(crate) struct Api {
    pub(crate) node: Arc<dyn Node>,
    pub(crate) max_body_bytes: usize,
    pub(crate) limits: Limits,
    pub(crate) work: Work,
    pub(crate) sessions: Arc<crate::sessions::Sessions>,
    pub(crate) holders: Arc<crate::holders::Holders>,
    pub(crate) phones: Arc<crate::phone::PhoneListener>,
    pub(crate) friends: Arc<crate::friends::FriendListener>,
    /// The TCP address at which a browser reaches the API.
    pub(crate) address: Option<std::net::SocketAddr>,
}

impl Api {
    /// Removes all that belongs to the token or phone `name`, because the name may be given to somebody else: its
    /// A2A tasks, its pending calls, its rules and the tools that were opened to it.
    pub(crate) async fn forget_token(&self, name: &str) -> Result<(), ApiError> {
        if let Some(server) = self.node.a2a() {
            server.forget(name).await?;
        }
        self.node.forget_caller(&CallerId::Token(name.into())).await
    }

    /// An event stream that ends when the server closes.
    pub(crate) fn stream<S>(&self, events: S) -> Response
    where
        S: Stream<Item = sse::Event> + Send + 'static,
    {
        let events = events
            .take_until(Box::pin(self.work.closing()))
            .map(Ok::<_, Infallible>);
        Sse::new(events)
            .keep_alive(
                KeepAlive::new()
                    .interval(self.limits.keep_alive)
                    .text("keep-alive"),
            )
            .into_response()
    }
}

/// An event of a stream with `data` as JSON.
fn event(name: &str, data: &impl Serialize) -> sse::Event {
    let data = serde_json::to_string(data).unwrap_or_else(|error| {
        tracing::error!(%error, "an event cannot be written as JSON");
        "null".to_owned()
    });
    sse::Event::default().event(name).data(data)
}

/// The event that a stream ends with when it fails.
fn problem_event(error: &ApiError) -> sse::Event {
    event("problem", &error.problem())
}

/// Every route, in the order of the OpenAPI document.
pub(crate) fn table() -> Vec<Route> {
    [
        events::routes(),
        twins::routes(),
        goals::routes(),
        models::routes(),
        schedules::routes(),
        daily::routes(),
        updates::routes(),
        approvals::routes(),
        tools::routes(),
        mcp::routes(),
        agents::routes(),
        messages::routes(),
        membership::routes(),
        trust::routes(),
        names::routes(),
        hive::routes(),
        tasks::routes(),
        content::routes(),
        storage::routes(),
        access::routes(),
        callers::routes(),
        node::routes(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The routes of the control API over `node`, behind `guard`, for embedding in another server. [`crate::serve`]
/// runs a complete server.
pub fn router(node: Arc<dyn Node>, guard: Guard, max_body_bytes: usize, limits: Limits) -> Router {
    build(
        Api {
            node,
            max_body_bytes,
            limits,
            work: Work::default(),
            sessions: Arc::default(),
            holders: Arc::default(),
            phones: Arc::default(),
            friends: Arc::default(),
            address: None,
        },
        guard,
    )
}

/// Like [`router`], but uses the server's own tracking of work in flight.
pub(crate) fn build(api: Api, guard: Guard) -> Router {
    Routes::new(api, guard.is_for_phones()).behind(guard)
}

/// The routes without a guard. Listeners share them, since each route with its layers takes memory.
pub(crate) struct Routes {
    api: Api,
    router: Router,
    /// The paths that need no token.
    open: Vec<&'static str>,
}

impl Routes {
    pub(crate) fn new(api: Api, for_phones: bool) -> Self {
        let (router, open) = unguarded(api.clone(), for_phones);
        Self { api, router, open }
    }

    /// The routes for a listener whose callers must pass `outer`.
    pub(crate) fn behind(&self, mut outer: Guard) -> Router {
        outer.sessions = self.api.sessions.clone();
        outer.holders = self.api.holders.clone();
        let outer = Arc::new(outer.with_open_paths(self.open.clone()));
        Router::new()
            .fallback_service(self.router.clone())
            .layer(from_fn_with_state(outer, guard))
            .layer(from_fn(shield))
    }
}

fn unguarded(api: Api, for_phones: bool) -> (Router, Vec<&'static str>) {
    let only = |needs| from_fn_with_state(needs, authorize);
    let metered = from_fn_with_state(api.clone(), crate::budget::meter);
    let mut open = Vec::new();
    let mut router = Router::new();
    for (path, handler) in crate::web::routes(for_phones) {
        open.push(path);
        router = router.route(path, handler);
    }
    for mut route in table() {
        if route.needs.rights.contains(&Right::Ask) {
            route.handler = route.handler.route_layer(metered.clone());
        }
        if !route.open {
            router = router.route(route.path, route.handler.route_layer(only(route.needs)));
        } else if !for_phones {
            // Routes that need no token on this machine are not exposed to the local network.
            open.push(route.path);
            router = router.route(route.path, route.handler);
        }
    }
    // A client may wait days for its task, so the A2A routes are also exempt from the response timeout.
    let mut a2a = Router::new();
    for path in crate::a2a::PATHS.into_iter().filter(|_| !for_phones) {
        a2a = a2a.route(
            path,
            axum::routing::any(crate::a2a::serve)
                .layer::<_, Infallible>(metered.clone())
                .layer(only(Needs::ASK)),
        );
    }
    let router = router
        .fallback(unknown_route)
        .method_not_allowed_fallback(wrong_method)
        .layer(from_fn_with_state(api.clone(), run_to_the_end))
        // Outside `run_to_the_end`, because an MCP client cancels by closing the connection.
        .route("/mcp", crate::mcp::route(&api).layer(only(Needs::ADMIN)))
        .merge(a2a)
        .layer(from_fn(name_route))
        .with_state(api);
    (router, open)
}

async fn unknown_route(OriginalUri(uri): OriginalUri) -> Failure {
    let id = uri.path().chars().take(200).collect();
    ApiError::NotFound {
        what: Thing::Route,
        id,
    }
    .into()
}

async fn wrong_method(method: Method, OriginalUri(uri): OriginalUri) -> Failure {
    let path: String = uri.path().chars().take(200).collect();
    Failure::method_not_allowed(format!("{path} does not take {method}"))
}

/// `outer` as JSON, plus the fields of `inner` whose names are not taken. Clients of the prototype
/// expect them at the top level.
fn beside(outer: &impl Serialize, inner: Value) -> Result<Value, Failure> {
    let mut outer = serde_json::to_value(outer)
        .map_err(|error| Failure::from(ApiError::Internal(error.to_string())))?;
    if let (Some(outer), Value::Object(inner)) = (outer.as_object_mut(), inner) {
        for (name, value) in inner {
            outer.entry(name).or_insert(value);
        }
    }
    Ok(outer)
}

/// `None` for an empty text, which a client sends for a field its user left out.
fn non_empty(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_route_is_there_once_and_the_open_ones_are_known() {
        let mut seen = BTreeSet::new();
        for route in table() {
            assert!(
                seen.insert((route.path, route.method.to_string())),
                "{}",
                route.path
            );
        }
        let open: Vec<_> = table().into_iter().filter(|route| route.open).collect();
        let paths: BTreeSet<_> = open.iter().map(|route| route.path).collect();
        assert_eq!(
            paths,
            BTreeSet::from([
                "/.well-known/agent-card.json",
                "/.well-known/did.json",
                "/healthz",
                "/metrics",
                "/openapi.json",
                "/receive"
            ])
        );
        for route in open {
            // An open path is open whole and for every method of it.
            assert!(!route.path.contains('{'), "{}", route.path);
            let reads = route.method == Method::GET;
            assert!(reads || route.path == "/receive", "{}", route.path);
            let served = table().into_iter().filter(|other| other.path == route.path);
            assert_eq!(served.count(), 1, "{}", route.path);
        }
    }
}
