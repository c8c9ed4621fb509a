//! Errors as HTTP responses: `application/problem+json` (RFC 9457).

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use pagi_api::{ApiError, Code, Problem};

/// The media type of a problem document.
pub(crate) const PROBLEM_JSON: &str = "application/problem+json";

/// An error response: an [`ApiError`], or an error that is specific to HTTP.
#[derive(Debug)]
pub(crate) struct Failure(Problem);

impl Failure {
    fn http(status: StatusCode, kind: &str, title: &str, detail: impl Into<String>) -> Self {
        let code = Code::of_status(status.as_u16());
        Self(Problem {
            kind: format!("urn:pagi:problem:{kind}"),
            title: title.to_owned(),
            status: status.as_u16(),
            code,
            missing: None,
            detail: detail.into(),
            next: code.next().to_owned(),
            violations: Vec::new(),
        })
    }

    /// The same failure with this next step.
    pub(crate) fn next(mut self, next: impl Into<String>) -> Self {
        self.0.next = next.into();
        self
    }

    /// The caller's token lacks the rights for this. 403.
    pub(crate) fn not_granted(detail: String) -> Self {
        Self::from(ApiError::Forbidden(detail)).next("ask the node's owner for more rights")
    }

    /// There is no `token` or `phone` of this name. 404.
    pub(crate) fn no_holder(what: &str, name: &str) -> Self {
        let mut failure = Self::plain(StatusCode::NOT_FOUND);
        failure.0.detail = format!("there is no {what} `{name:.64}`");
        failure.next(format!("`pagi {what} list` shows the names"))
    }

    /// The route exists, but not with this method. 405.
    pub(crate) fn method_not_allowed(detail: impl Into<String>) -> Self {
        Self::http(
            StatusCode::METHOD_NOT_ALLOWED,
            "method-not-allowed",
            "The route does not take this method",
            detail,
        )
    }

    /// The body did not arrive in time. 408.
    pub(crate) fn request_timeout(detail: impl Into<String>) -> Self {
        Self::http(
            StatusCode::REQUEST_TIMEOUT,
            "request-timeout",
            "The request did not arrive in time",
            detail,
        )
    }

    /// The body is not JSON. 415.
    pub(crate) fn unsupported_media_type(detail: impl Into<String>) -> Self {
        Self::http(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unsupported-media-type",
            "The body is of a kind the route does not take",
            detail,
        )
    }

    /// The `Host` is not a name of this node. 421.
    pub(crate) fn misdirected(detail: impl Into<String>) -> Self {
        Self::http(
            StatusCode::MISDIRECTED_REQUEST,
            "misdirected",
            "The request is for another host",
            detail,
        )
    }

    /// Any other status, with its standard reason phrase.
    pub(crate) fn plain(status: StatusCode) -> Self {
        let title = status.canonical_reason().unwrap_or("The request failed");
        let kind = title.to_ascii_lowercase().replace(' ', "-");
        Self::http(status, &kind, title, title)
    }

    /// The problem document.
    pub(crate) const fn problem(&self) -> &Problem {
        &self.0
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        if matches!(error, ApiError::Internal(_)) {
            tracing::error!(%error, "a request failed");
        }
        Self(error.problem())
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let status =
            StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_vec(&self.0).unwrap_or_else(|_| b"{}".to_vec());
        let mut response = (
            status,
            [(header::CONTENT_TYPE, HeaderValue::from_static(PROBLEM_JSON))],
            body,
        )
            .into_response();
        if status == StatusCode::UNAUTHORIZED {
            response
                .headers_mut()
                .insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_api_error_keeps_its_status_and_401_asks_for_a_token() {
        let response = Failure::from(ApiError::Conflict("taken".into())).into_response();
        assert_eq!(response.status(), StatusCode::CONFLICT);
        assert_eq!(response.headers()[header::CONTENT_TYPE], PROBLEM_JSON);
        assert!(!response.headers().contains_key(header::WWW_AUTHENTICATE));
        let response = Failure::from(ApiError::Unauthorized("no token".into())).into_response();
        assert_eq!(response.headers()[header::WWW_AUTHENTICATE], "Bearer");
        assert_eq!(
            Failure::plain(StatusCode::LENGTH_REQUIRED).problem().kind,
            "urn:pagi:problem:length-required"
        );
    }
}
