//! Requests to a model's server, and its answers as they come: a stream of events, or one document.

use std::{
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use pagi_api::{models::Part, sse::SseParser};
use reqwest::{
    Response, StatusCode,
    header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER},
};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use super::{
    ModelConfig, ModelError,
    halves::Halves,
    ollama::{self, Ollama},
};

/// Initial backoff before retrying a busy server; it doubles with each retry.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// Maximum backoff between retries.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// Timeout for each request that probes whether the server is Ollama.
const FOR_A_LOOK: Duration = Duration::from_secs(5);
/// Maximum size of a non-streamed answer, and of one streamed line, in bytes.
const MAX_DOCUMENT: usize = 8 * 1024 * 1024;

/// A server of the chat completions API.
#[derive(Clone)]
pub(super) struct Server {
    http: reqwest::Client,
    pub(super) base: String,
    /// The name of the model that is asked.
    pub(super) model: String,
    /// How long the server may send nothing before a request times out.
    patience: Duration,
    /// Cached result of the Ollama probe: the model's details, or `None` for another kind of server.
    ollama: Arc<OnceCell<Option<Ollama>>>,
}

/// An answer that is being received.
pub(super) struct Answer {
    response: Response,
    url: String,
    patience: Duration,
    form: Form,
    events: std::collections::VecDeque<String>,
    halves: Halves,
    over: bool,
}

/// The wire format of an answer.
enum Form {
    /// One JSON document.
    Document,
    /// Events of a stream (SSE).
    Events(SseParser),
    /// Ollama's format: one JSON document per line. Holds the incomplete line and the number of tool calls so far.
    Lines(Vec<u8>, u64),
}

impl Form {
    /// Adds received bytes and returns the documents that are now complete; `None` if the stream cannot be parsed
    /// any further.
    fn take(&mut self, bytes: &[u8]) -> Option<Vec<String>> {
        match self {
            Self::Document => None,
            Self::Events(parser) => {
                let mut events = Vec::new();
                let pushed = parser.push(bytes, &mut events);
                pushed.ok()?;
                Some(events.into_iter().map(|event| event.data).collect())
            }
            Self::Lines(begun, _) => {
                begun.extend_from_slice(bytes);
                let whole = begun.iter().rposition(|byte| *byte == b'\n');
                let rest = begun.split_off(whole.map_or(0, |end| end + 1));
                let whole = std::mem::replace(begun, rest);
                let lines = String::from_utf8_lossy(&whole)
                    .lines()
                    .map(str::to_owned)
                    .collect();
                (begun.len() <= MAX_DOCUMENT).then_some(lines)
            }
        }
    }
}

impl Server {
    /// A client for the server at `base`. Nothing is sent yet.
    ///
    /// # Errors
    /// [`ModelError::Config`].
    pub(super) fn new(config: &ModelConfig, base: String) -> Result<Self, ModelError> {
        // A second installation fails and changes nothing, which is what is wanted.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let mut headers = HeaderMap::new();
        // A key from a file often ends with a line break.
        let key = config.api_key.as_ref().map_or("", |key| key.trim());
        if !key.is_empty() {
            let mut bearer = HeaderValue::from_str(&format!("Bearer {key}")).map_err(|_| {
                ModelError::Config("the API key holds characters that no key has".to_owned())
            })?;
            bearer.set_sensitive(true);
            headers.insert(AUTHORIZATION, bearer);
        }
        let builder = || {
            let builder = reqwest::Client::builder()
                .connect_timeout(Duration::from_secs(5))
                .redirect(reqwest::redirect::Policy::none())
                .default_headers(headers.clone());
            // A proxy from the environment would route a local request off this machine.
            if is_here(&base) {
                builder.no_proxy()
            } else {
                builder
            }
        };
        // Without TLS roots on the system http still works.
        let http = builder()
            .build()
            .or_else(|_| builder().tls_certs_only([]).build());
        Ok(Self {
            http: http.map_err(|error| ModelError::Config(error.to_string()))?,
            base,
            model: config.model.clone(),
            patience: config.timeout,
            ollama: Arc::default(),
        })
    }

    /// The server's URL without `/v1`.
    fn root(&self) -> &str {
        self.base.trim_end_matches("/v1")
    }

    /// The model's details, if the server is Ollama.
    pub(super) async fn ollama(&self) -> Option<Ollama> {
        let root = self.root();
        if root.len() == self.base.len() {
            return None;
        }
        let look = async || {
            let version = self
                .http
                .get(format!("{root}/api/version"))
                .timeout(FOR_A_LOOK);
            let version = document(version.send().await?).await;
            let version = serde_json::from_str::<Value>(&version).unwrap_or_default();
            if !version["version"].is_string() {
                return Ok::<_, reqwest::Error>(None);
            }
            let show = self
                .http
                .post(format!("{root}/api/show"))
                .timeout(FOR_A_LOOK);
            let shown = show.json(&json!({"model": self.model})).send().await?;
            let shown = shown.json::<Value>().await.unwrap_or_default();
            Ok(Some(Ollama::read(&shown)))
        };
        // A failed probe is not cached, so an unreachable server is probed again next time.
        self.ollama
            .get_or_try_init(look)
            .await
            .ok()
            .copied()
            .flatten()
    }

    /// Sends a request. Retries while the server is busy or still loading its model.
    ///
    /// # Errors
    /// [`ModelError`].
    pub(super) async fn ask(&self, request: &Value) -> Result<Answer, ModelError> {
        let ollama = self.ollama().await;
        let own = ollama.map(|ollama| ollama.request(request)).transpose();
        let own = own.map_err(|too_long| ModelError::Refused {
            url: self.base.clone(),
            cause: too_long.to_string(),
            is_too_long: true,
        })?;
        let url = match &own {
            Some(_) => format!("{}/api/chat", self.root()),
            None => format!("{}/chat/completions", self.base),
        };
        let (start, mut pause) = (Instant::now(), FIRST_PAUSE);
        loop {
            let request = own.as_ref().unwrap_or(request);
            let sent = self.http.post(&url).json(request).send();
            let response = match tokio::time::timeout(self.patience, sent).await {
                Ok(Ok(response)) => response,
                Ok(Err(error)) => return Err(unreachable(&self.base, &error)),
                Err(_) => return Err(self.silent()),
            };
            let status = response.status();
            if status.is_success() {
                return Ok(Answer::new(response, self, own.is_some()));
            }
            let wanted = wanted_pause(&response);
            let body = document(response).await;
            let next = wanted.unwrap_or(pause);
            if is_busy(status, &body) && start.elapsed() + next < self.patience {
                tokio::time::sleep(next).await;
                pause = (pause * 2).min(LONGEST_PAUSE);
                continue;
            }
            let cause = refusal(status, &body);
            return Err(ModelError::Refused {
                url: self.base.clone(),
                is_too_long: is_too_long(status, &cause),
                cause,
            });
        }
    }

    fn silent(&self) -> ModelError {
        ModelError::Timeout {
            url: self.base.clone(),
            seconds: self.patience.as_secs(),
        }
    }
}

impl Answer {
    fn new(response: Response, server: &Server, by_ollama: bool) -> Self {
        let kind = response.headers().get(CONTENT_TYPE);
        let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
        let form = if by_ollama {
            Form::Lines(Vec::new(), 0)
        } else if kind.contains("json") {
            Form::Document
        } else {
            Form::Events(SseParser::default())
        };
        Self {
            form,
            response,
            url: server.base.clone(),
            patience: server.patience,
            events: Default::default(),
            halves: Halves::default(),
            over: false,
        }
    }

    /// The next part; `None` if the connection ended or timed out.
    ///
    /// # Errors
    /// [`ModelError::Malformed`] for invalid JSON.
    pub(super) async fn next(&mut self) -> Result<Option<Part>, ModelError> {
        if matches!(self.form, Form::Document) && !self.over {
            return self.whole().await;
        }
        loop {
            if let Some(data) = self.events.pop_front() {
                match data.trim() {
                    "" => continue,
                    "[DONE]" => {
                        self.over = true;
                        self.events.clear();
                        return Ok(Some(Part::Done));
                    }
                    data => return self.read(data).map(|chunk| Some(Part::Chunk(chunk))),
                }
            }
            if self.over {
                return Ok(None);
            }
            let next = tokio::time::timeout(self.patience, self.response.chunk()).await;
            let taken = match next {
                Ok(Ok(Some(bytes))) => self.form.take(&bytes),
                Ok(Ok(None) | Err(_)) | Err(_) => {
                    self.over = true;
                    // Some servers leave out the empty line after the last event.
                    self.form.take(b"\n\n")
                }
            };
            self.over |= taken.is_none();
            self.events.extend(taken.into_iter().flatten());
        }
    }

    async fn whole(&mut self) -> Result<Option<Part>, ModelError> {
        self.over = true;
        let mut body = Vec::new();
        loop {
            let next = tokio::time::timeout(self.patience, self.response.chunk()).await;
            match next {
                Ok(Ok(Some(bytes))) if body.len() + bytes.len() <= MAX_DOCUMENT => {
                    body.extend_from_slice(&bytes);
                }
                Ok(Ok(None)) => break,
                _ => return Ok(None),
            }
        }
        let text = String::from_utf8_lossy(&body).into_owned();
        self.read(&text).map(|chunk| Some(Part::Chunk(chunk)))
    }

    fn read(&mut self, data: &str) -> Result<Value, ModelError> {
        let read = serde_json::from_str(&self.halves.join(data));
        let read = read.map_err(|error| ModelError::Malformed {
            url: self.url.clone(),
            cause: error.to_string(),
        })?;
        Ok(match &mut self.form {
            Form::Lines(_, calls) => ollama::chunk(&read, calls),
            _ => read,
        })
    }
}

/// Whether a URL leads to this machine.
fn is_here(base: &str) -> bool {
    let Ok(url) = reqwest::Url::parse(base) else {
        return false;
    };
    let host = url.host_str().unwrap_or_default();
    let host = host.trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// The delay that a busy server requests in `Retry-After`.
fn wanted_pause(response: &Response) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    seconds.trim().parse().ok().map(Duration::from_secs)
}

/// Reads a response body, stopping after about 64 KiB.
async fn document(mut response: Response) -> String {
    const LOOKED_AT: usize = 64 * 1024;
    let mut body = Vec::new();
    while let Ok(Some(bytes)) = response.chunk().await {
        body.extend_from_slice(&bytes);
        if body.len() > LOOKED_AT {
            break;
        }
    }
    String::from_utf8_lossy(&body).into_owned()
}

/// Whether the request was refused as too long. The status is not enough: some servers send 400 when out of
/// credit.
fn is_too_long(status: StatusCode, cause: &str) -> bool {
    let names_length = [
        "context length",
        "context size",
        "context window",
        "too long",
    ]
    .iter()
    .any(|words| cause.contains(words));
    status == StatusCode::PAYLOAD_TOO_LARGE || status == StatusCode::BAD_REQUEST && names_length
}

/// Whether a retry may succeed: the server is overloaded or loading its model.
fn is_busy(status: StatusCode, body: &str) -> bool {
    let spent = complaint_in(body).is_some_and(|said| said["type"] == "insufficient_quota");
    let later = [
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::SERVICE_UNAVAILABLE,
    ];
    later.contains(&status) && !spent
}

/// The error message of a refused request.
fn refusal(status: StatusCode, body: &str) -> String {
    match complaint_in(body) {
        Some(complaint) => words(&complaint),
        None if body.trim().is_empty() => status.to_string(),
        None => {
            let text: String = body.trim().chars().take(300).collect();
            format!("{status}: {text}")
        }
    }
}

fn complaint_in(body: &str) -> Option<Value> {
    let answer = serde_json::from_str::<Value>(body).ok()?;
    // FastAPI servers put the error under `detail`.
    complaint(&answer).or(answer.get("detail")).cloned()
}

/// The error in a server's answer: under `error`, or at the top level in older vLLM. Some servers wrap the answer
/// in a list.
pub(super) fn complaint(answer: &Value) -> Option<&Value> {
    let answer = answer.get(0).unwrap_or(answer);
    match answer.get("error") {
        Some(error) if !error.is_null() => Some(error),
        _ => (answer["object"] == "error").then_some(answer),
    }
}

/// The message text of a server's error.
pub(super) fn words(complaint: &Value) -> String {
    let words = complaint.get("message").unwrap_or(complaint);
    words
        .as_str()
        .map_or_else(|| words.to_string(), str::to_owned)
}

fn unreachable(base: &str, error: &reqwest::Error) -> ModelError {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    ModelError::Unreachable {
        url: base.to_owned(),
        cause: cause.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn complaints_are_read_in_every_form() {
        for (text, said) in [
            (
                r#"{"error": {"code": 429, "message": "slow down"}}"#,
                "slow down",
            ),
            (
                r#"[{"error": {"code": 429, "message": "slow down"}}]"#,
                "slow down",
            ),
            (r#"{"error": "no such model"}"#, "no such model"),
            (
                r#"{"object": "error", "message": "too long", "code": 400}"#,
                "too long",
            ),
            (r#"{"detail": "4936 tokens"}"#, "4936 tokens"),
        ] {
            assert_eq!(words(&complaint_in(text).unwrap()), said, "{text}");
        }
        assert!(complaint(&serde_json::json!({"choices": [], "error": null})).is_none());
        let told = refusal(StatusCode::BAD_GATEWAY, "<html>no</html>");
        assert!(told.contains("502") && told.contains("no"), "{told}");
    }

    #[test]
    fn a_spent_account_is_no_busy_server() {
        let body = r#"{"error": {"type": "insufficient_quota", "message": "pay"}}"#;
        assert!(!is_busy(StatusCode::TOO_MANY_REQUESTS, body));
        assert!(is_busy(StatusCode::TOO_MANY_REQUESTS, ""));
        assert!(is_busy(StatusCode::SERVICE_UNAVAILABLE, "Loading model"));
        assert!(!is_busy(StatusCode::BAD_REQUEST, ""));
    }

    #[test]
    fn only_servers_elsewhere_are_asked_by_way_of_a_proxy() {
        for (base, here) in [
            ("http://127.0.0.1:11434/v1", true),
            ("http://localhost:1234/v1", true),
            ("http://[::1]:8080/v1", true),
            ("https://api.example/v1", false),
            ("http://192.168.1.7:11434/v1", false),
        ] {
            assert_eq!(is_here(base), here, "{base}");
        }
    }
}
