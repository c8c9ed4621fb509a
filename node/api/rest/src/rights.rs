//! Who the caller is, and whether it may use a route.

use axum::{
    RequestExt,
    body::{Body, HttpBody},
    extract::{Path, Request, State},
    http::header,
    middleware::Next,
    response::Response,
};
use futures::{StreamExt, stream};
use pagi_api::{
    ApiError,
    access::{Grant, Right},
    callers::{CallerId, OWNER},
};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::failure::Failure;

/// Every valid token will do.
pub(crate) const ANY: &[Right] = &[];
pub(crate) const READ: &[Right] = &[Right::Read];
pub(crate) const ASK: &[Right] = &[Right::Ask];
pub(crate) const APPROVE: &[Right] = &[Right::Approve];
/// The rights to do directly what a goal could do only after approval.
pub(crate) const ACT: &[Right] = &[Right::Ask, Right::Approve];

/// The kind of credential that a caller presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    Owner,
    Token,
    Login,
    Phone,
}

/// The sender of a request. The guard attaches it to every request, except on open routes.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) grant: Grant,
    pub(crate) kind: Kind,
    pub(crate) revoked: CancellationToken,
}

impl Caller {
    pub(crate) fn owner() -> Self {
        Self {
            grant: Grant {
                name: OWNER.into(),
                rights: [Right::Admin].into(),
                twin_id: None,
            },
            kind: Kind::Owner,
            revoked: CancellationToken::new(),
        }
    }

    pub(crate) fn may(&self, right: Right) -> bool {
        self.grant.rights.contains(&right) || self.grant.rights.contains(&Right::Admin)
    }

    /// The name under which its goals and texts are limited and stored; `None` for an admin.
    pub(crate) fn id(&self) -> Option<CallerId> {
        (!self.may(Right::Admin)).then(|| CallerId::Token(self.grant.name.clone()))
    }

    /// Fails unless the caller has `right`; `what` is the subject of the error message.
    pub(crate) fn require(&self, right: Right, what: &str) -> Result<(), Failure> {
        self.may(right).then_some(()).ok_or_else(|| {
            Failure::not_granted(format!(
                "{what} needs the right `{right}`, which `{}` does not have",
                self.grant.name
            ))
        })
    }

    /// The twin that the caller is limited to.
    pub(crate) fn twin(&self) -> Option<&str> {
        self.grant.twin_id.as_deref()
    }

    pub(crate) fn sees(&self, twin_id: &str) -> bool {
        self.twin().is_none_or(|own| own == twin_id)
    }

    pub(crate) fn require_twin(&self, twin_id: &str) -> Result<(), Failure> {
        self.sees(twin_id).then_some(()).ok_or_else(one_twin_only)
    }

    /// The twin that a request is about: the one it names, or else the caller's only one.
    pub(crate) fn narrow(&self, named: Option<String>) -> Result<Option<String>, Failure> {
        match named.filter(|id| !id.is_empty()) {
            Some(id) => self.require_twin(&id).map(|()| Some(id)),
            None => Ok(self.grant.twin_id.clone()),
        }
    }
}

fn one_twin_only() -> Failure {
    Failure::not_granted("this token is for one twin only".into())
}

fn was_revoked() -> ApiError {
    ApiError::Unauthorized("this token was revoked".into())
}

/// What a route requires of its callers.
#[derive(Clone, Copy)]
pub(crate) struct Needs {
    /// The caller must have all of these rights.
    pub(crate) rights: &'static [Right],
    pub(crate) scope: Scope,
}

impl Needs {
    pub(crate) const ADMIN: Self = Self {
        rights: &[Right::Admin],
        scope: Scope::Node,
    };
    pub(crate) const ASK: Self = Self {
        rights: ASK,
        scope: Scope::Handler,
    };
}

/// How a route treats a token that is limited to one twin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The route concerns the whole node, and refuses such a token.
    Node,
    /// The route's path must name that twin.
    Path,
    /// The route's handler enforces the limit.
    Handler,
}

/// The middleware in front of every route that is not open.
pub(crate) async fn authorize(
    State(needs): State<Needs>,
    mut request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let caller = request.extensions().get::<Caller>().cloned();
    let caller = caller.ok_or_else(|| ApiError::Unauthorized("send a token".into()))?;
    if caller.kind == Kind::Owner {
        return Ok(next.run(request).await);
    }
    for right in needs.rights {
        caller.require(*right, "this")?;
    }
    match needs.scope {
        Scope::Node if caller.twin().is_some() => return Err(one_twin_only()),
        Scope::Path if caller.twin().is_some() => {
            let named = request.extract_parts::<Path<String>>().await;
            caller.require_twin(&named.map_err(|_| one_twin_only())?)?;
        }
        _ => {}
    }
    // Otherwise a client could delay its request body and so act after the revocation.
    let request = request.map(|body| until(caller.revoked.clone(), body, Err(was_revoked())));
    let response = next.run(request).await;
    if response.body().size_hint().exact().is_some() {
        return Ok(response);
    }
    let last = match response.headers().get(header::CONTENT_TYPE) {
        Some(kind) if kind == "text/event-stream" => Ok(format!(
            "event: problem\ndata: {}\n\n",
            json!(was_revoked().problem())
        )),
        _ => Err(was_revoked()),
    };
    Ok(response.map(|body| until(caller.revoked, body, last)))
}

/// Streams `body`. On revocation the stream is cut off and ends with `last`.
fn until(revoked: CancellationToken, body: Body, last: Result<String, ApiError>) -> Body {
    let chunks = body
        .into_data_stream()
        .take_until(revoked.clone().cancelled_owned());
    let last = stream::iter([last.map(Into::into).map_err(axum::Error::new)]);
    Body::from_stream(
        chunks.chain(last.filter(move |_| std::future::ready(revoked.is_cancelled()))),
    )
}
