//! Recognises a lost session in the ways real servers report it, so that the SDK opens a new one.
//!
//! The SDK recognises only status 404, and hangs after an error that lacks the request's id.

use std::{collections::HashMap, sync::Arc};

use reqwest::header::{HeaderName, HeaderValue};
use rmcp::{
    model::{ClientJsonRpcMessage, JsonRpcMessage, RequestId},
    transport::{
        common::client_side_sse::BoxedSseResponse,
        streamable_http_client::{
            StreamableHttpClient, StreamableHttpError, StreamableHttpPostResponse,
            StreamableHttpResponseLimits,
        },
    },
};

use crate::connection::MAX_MESSAGE_BYTES;

type Headers = HashMap<HeaderName, HeaderValue>;
type Reply<T = StreamableHttpPostResponse> = Result<T, StreamableHttpError<reqwest::Error>>;

/// An HTTP client that limits the size of answers and repairs their errors.
#[derive(Clone)]
pub(crate) struct SessionClient(pub(crate) reqwest::Client);

/// Gives an error the id of its request, or reports it as a lost session.
fn repair(mut reply: Reply, id: RequestId, has_session: bool) -> Reply {
    let is_lost = match &mut reply {
        Ok(StreamableHttpPostResponse::Json(JsonRpcMessage::Error(answer), _)) => {
            // The SDK hides the status here, and a call that a tool has begun must not be sent again.
            let text = answer.error.message.to_lowercase();
            let is_refusal = answer.id.as_ref() != Some(&id) || text.starts_with("bad request");
            answer.id = Some(id);
            is_refusal && (text.contains("session") || text.contains("not initialized"))
        }
        Err(StreamableHttpError::UnexpectedServerResponse(text)) => text.starts_with("HTTP 400"),
        _ => false,
    };
    if has_session && is_lost {
        return Err(StreamableHttpError::SessionExpired);
    }
    reply
}

impl StreamableHttpClient for SessionClient {
    type Error = reqwest::Error;

    async fn post_message(
        &self,
        uri: Arc<str>,
        message: ClientJsonRpcMessage,
        session: Option<Arc<str>>,
        token: Option<String>,
        headers: Headers,
    ) -> Reply {
        let id = match &message {
            JsonRpcMessage::Request(request) => Some(request.id.clone()),
            _ => None,
        };
        let has_session = session.is_some();
        let mut limits = StreamableHttpResponseLimits::default();
        limits.max_sse_event_size = MAX_MESSAGE_BYTES;
        limits.max_json_response_size = MAX_MESSAGE_BYTES;
        let reply = self
            .0
            .post_message_with_response_limits(uri, message, session, token, headers, limits)
            .await;
        match id {
            Some(id) => repair(reply, id, has_session),
            None => reply,
        }
    }

    async fn delete_session(
        &self,
        uri: Arc<str>,
        session: Arc<str>,
        token: Option<String>,
        headers: Headers,
    ) -> Reply<()> {
        self.0.delete_session(uri, session, token, headers).await
    }

    async fn get_stream(
        &self,
        uri: Arc<str>,
        session: Option<Arc<str>>,
        last_event: Option<String>,
        token: Option<String>,
        headers: Headers,
    ) -> Reply<BoxedSseResponse> {
        self.0
            .get_stream_with_max_sse_event_size(
                uri,
                session,
                last_event,
                token,
                headers,
                MAX_MESSAGE_BYTES,
            )
            .await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn is_sent_again(id: Value, message: &str) -> bool {
        let error =
            json!({"jsonrpc": "2.0", "id": id, "error": {"code": -32000, "message": message}});
        let reply = StreamableHttpPostResponse::Json(serde_json::from_value(error).unwrap(), None);
        repair(Ok(reply), RequestId::Number(1), true).is_err()
    }

    #[test]
    fn only_a_request_refused_for_its_session_is_sent_again() {
        assert!(is_sent_again(Value::Null, "Invalid or missing session ID"));
        assert!(is_sent_again(json!(1), "Bad Request: No valid session ID"));
        assert!(!is_sent_again(json!(1), "the browser session crashed"));
        assert!(!is_sent_again(Value::Null, "Internal server error"));
    }
}
