//! Other people's agents: reading their cards, and giving them tasks.

use std::{collections::BTreeMap, time::Duration};

use a2a::{
    AgentCard, Message, Part, PartContent, Role, SendMessageResponse, Task, TaskState, methods,
};
use pagi_egress::{Outbound, WebError};
use reqwest::{Method, RequestBuilder, Url};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{
    binding::CARD_PATH,
    card::{self, Signer},
    parts,
    record::is_at_rest,
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
const CARD_TIMEOUT: Duration = Duration::from_secs(20);
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_CARD_BYTES: usize = 1 << 20;
const MAX_ANSWER_BYTES: usize = 16 << 20;
const MAX_POLL_PAUSE: Duration = Duration::from_secs(2);
/// Maximum consecutive failed polls before the task is abandoned.
const MAX_POLL_FAILURES: u32 = 10;

/// Why an agent cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// The agent could not be reached.
    #[error(transparent)]
    Web(#[from] WebError),
    /// The agent requires a token, and none was given.
    #[error("it wants a token, and none was given (HTTP {0})")]
    TokenMissing(u16),
    /// The agent rejects the token or the headers that were given.
    #[error("it refuses the token or headers that were given (HTTP {0})")]
    TokenRefused(u16),
    /// The agent is temporarily unavailable.
    #[error("it is busy or out of order (HTTP {0}); try again later")]
    Busy(u16),
    /// The agent answered with an A2A error.
    #[error("it refuses: {0}")]
    Refused(String),
    /// The agent's response is not valid A2A.
    #[error("its answer is not A2A 1.0: {0}")]
    Malformed(String),
    /// The agent's card lists no protocol version and transport that this client supports.
    #[error("it offers no A2A 1.0 over JSON-RPC or HTTP+JSON; ask its owner to update it")]
    NoInterface,
    /// The card's signature does not verify with the key that it names.
    #[error("its card names {0} as its signer, but the signature does not fit")]
    Forged(String),
    /// The card points to another origin, which must not receive the user's token.
    #[error(
        "its card points to {0}, and the token is not sent there; add the agent by that address"
    )]
    OtherOrigin(String),
}

/// An agent, as its card described it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RemoteAgent {
    /// The name on its card.
    pub title: String,
    /// The description on its card.
    pub description: String,
    /// Its skills, each as name and description.
    pub skills: Vec<(String, String)>,
    /// Example requests from its card.
    pub examples: Vec<String>,
    /// Its endpoint.
    pub url: String,
    /// The `did:key` that signed its card.
    pub signed_by: Option<String>,
    is_json_rpc: bool,
    tenant: Option<String>,
    headers: BTreeMap<String, String>,
}

/// What is asked of an agent.
#[derive(Debug, Deserialize)]
pub struct Request {
    /// The text of the message.
    pub text: String,
    /// The conversation that it continues.
    pub context_id: Option<String>,
    /// The task that is waiting for this input.
    pub task_id: Option<String>,
}

/// How far an agent got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// It has answered.
    Completed,
    /// It needs more input.
    InputRequired,
    /// It needs a login or somebody's approval.
    AuthRequired,
    /// It failed, refused or gave up.
    Failed,
}

/// An agent's result.
#[derive(Debug)]
pub struct Answer {
    /// How far it got.
    pub outcome: Outcome,
    /// The text of its answer.
    pub text: String,
    /// Its data, and the addresses of files that it did not send.
    pub data: Vec<Value>,
    /// The files that it sent, each with its name.
    pub files: Vec<(Option<String>, Vec<u8>)>,
    /// The id with which to continue the conversation.
    pub context_id: Option<String>,
    /// The id with which to continue the task.
    pub task_id: Option<String>,
}

fn malformed(error: impl std::fmt::Display) -> ClientError {
    ClientError::Malformed(format!("{:.200}", error.to_string()))
}

async fn fetch(
    mut request: RequestBuilder,
    headers: &BTreeMap<String, String>,
    max_bytes: usize,
) -> Result<Value, ClientError> {
    for (name, value) in headers {
        request = request.header(name, value);
    }
    let response = request
        .header(a2a::SVC_PARAM_VERSION, a2a::VERSION)
        .send()
        .await;
    let response = response.map_err(WebError::from)?;
    let status = response.status();
    if [401, 403].contains(&status.as_u16()) {
        return Err(match headers.is_empty() {
            true => ClientError::TokenMissing(status.as_u16()),
            false => ClientError::TokenRefused(status.as_u16()),
        });
    }
    if [408, 429, 502, 503, 504].contains(&status.as_u16()) {
        return Err(ClientError::Busy(status.as_u16()));
    }
    let body = serde_json::from_slice::<Value>(&pagi_egress::read(response, max_bytes).await?);
    if let Some(why) = body
        .as_ref()
        .ok()
        .and_then(|body| body["error"]["message"].as_str())
    {
        return Err(ClientError::Refused(format!("{why:.300}")));
    }
    if !status.is_success() {
        return Err(malformed(format!("HTTP {status}")));
    }
    body.map_err(malformed)
}

impl RemoteAgent {
    /// Reads the card at `url`, or at its well-known place below `url`. `headers` go with every request.
    ///
    /// # Errors
    /// [`ClientError`].
    pub async fn discover(
        web: &Outbound,
        url: &str,
        headers: BTreeMap<String, String>,
    ) -> Result<Self, ClientError> {
        let address = match url.ends_with(".json") {
            true => url.to_owned(),
            false => format!("{}/{CARD_PATH}", url.trim_end_matches('/')),
        };
        let request = web.request(Method::GET, &address)?.timeout(CARD_TIMEOUT);
        Self::of_card(
            fetch(request, &headers, MAX_CARD_BYTES).await?,
            &address,
            headers,
        )
    }

    pub(crate) fn of_card(
        card: Value,
        address: &str,
        headers: BTreeMap<String, String>,
    ) -> Result<Self, ClientError> {
        let signed_by = match card::signer(&card) {
            Signer::Unknown => None,
            Signer::Key(did) => Some(did.to_string()),
            Signer::Forged(did) => return Err(ClientError::Forged(did.to_string())),
        };
        if card["supportedInterfaces"].is_null() && card["protocolVersion"].is_string() {
            return Err(ClientError::NoInterface);
        }
        let card: AgentCard = serde_json::from_value(card).map_err(malformed)?;
        let spoken = [
            a2a::TRANSPORT_PROTOCOL_JSONRPC,
            a2a::TRANSPORT_PROTOCOL_HTTP_JSON,
        ];
        let interface = card.supported_interfaces.into_iter().find(|interface| {
            interface.protocol_version.starts_with("1.")
                && spoken.contains(&interface.protocol_binding.as_str())
        });
        let interface = interface.ok_or(ClientError::NoInterface)?;
        let origin = |url| Url::parse(url).map(|url| url.origin()).map_err(malformed);
        if origin(&interface.url)? != origin(address)? && !headers.is_empty() {
            return Err(ClientError::OtherOrigin(format!("{:.200}", interface.url)));
        }
        let skills = card.skills.iter().take(32);
        let examples = skills
            .clone()
            .flat_map(|skill| skill.examples.iter().flatten().take(3));
        Ok(Self {
            title: format!("{:.100}", card.name),
            description: format!("{:.500}", card.description),
            examples: examples.map(|text| format!("{text:.200}")).collect(),
            skills: skills
                .map(|skill| {
                    (
                        format!("{:.64}", skill.name),
                        format!("{:.200}", skill.description),
                    )
                })
                .collect(),
            is_json_rpc: interface.protocol_binding == a2a::TRANSPORT_PROTOCOL_JSONRPC,
            url: interface.url,
            tenant: interface.tenant.filter(|tenant| !tenant.is_empty()),
            signed_by,
            headers,
        })
    }

    /// One operation: `path` is its address in HTTP+JSON, where only `GetTask` has no body.
    async fn call<T: DeserializeOwned>(
        &self,
        web: &Outbound,
        method: &str,
        path: &[&str],
        mut params: Value,
    ) -> Result<T, ClientError> {
        let request = if self.is_json_rpc {
            if let Some(tenant) = &self.tenant {
                params["tenant"] = json!(tenant);
            }
            let body = json!({"jsonrpc": "2.0", "id": a2a::new_message_id(), "method": method, "params": params});
            web.request(Method::POST, &self.url)?.json(&body)
        } else {
            let mut url = Url::parse(&self.url).map_err(malformed)?;
            if let Ok(mut segments) = url.path_segments_mut() {
                segments.pop_if_empty().extend(&self.tenant).extend(path);
            }
            match method {
                methods::GET_TASK => web.request(Method::GET, url.as_str())?,
                _ => web.request(Method::POST, url.as_str())?.json(&params),
            }
        };
        let mut body = fetch(
            request.timeout(REQUEST_TIMEOUT),
            &self.headers,
            MAX_ANSWER_BYTES,
        )
        .await?;
        if self.is_json_rpc {
            body = body.get_mut("result").map(Value::take).unwrap_or_default();
        }
        serde_json::from_value(body).map_err(malformed)
    }

    /// Asks for a task that does not exist, to learn whether the agent lets us in.
    ///
    /// # Errors
    /// [`ClientError::TokenMissing`], [`ClientError::TokenRefused`]. Any other answer, or none, counts as success.
    pub async fn check_access(&self, web: &Outbound) -> Result<(), ClientError> {
        let id = uuid::Uuid::new_v4().to_string();
        let path = ["tasks", id.as_str()];
        let asking = self.call::<Value>(web, methods::GET_TASK, &path, json!({"id": id}));
        match tokio::time::timeout(CHECK_TIMEOUT, asking).await {
            Ok(Err(error @ (ClientError::TokenMissing(_) | ClientError::TokenRefused(_)))) => {
                Err(error)
            }
            _ => Ok(()),
        }
    }

    /// Gives the agent a task and waits until it ends or needs input. Dropping the future cancels the task.
    ///
    /// # Errors
    /// [`ClientError`]. A task that failed is an [`Answer`].
    pub async fn ask(&self, web: &Outbound, request: Request) -> Result<Answer, ClientError> {
        let message = Message {
            context_id: request.context_id.filter(|id| !id.is_empty()),
            task_id: request.task_id.filter(|id| !id.is_empty()),
            ..Message::new(Role::User, vec![Part::text(request.text)])
        };
        let continues = message.task_id.is_some();
        // Without waiting, a continued task may come back in its old state, which would look like a new question.
        let params =
            json!({"message": message, "configuration": {"returnImmediately": !continues}});
        let mut task = match self
            .call(web, methods::SEND_MESSAGE, &["message:send"], params)
            .await?
        {
            SendMessageResponse::Message(message) => {
                return Ok(Answer::of(
                    Outcome::Completed,
                    message.parts,
                    message.context_id,
                    None,
                ));
            }
            SendMessageResponse::Task(task) => task,
        };
        let id = task.id.clone();
        let mut cancels = CancelOnDrop(Some((self.clone(), web.clone(), id.clone())));
        let (mut pause, mut failures) = (Duration::from_millis(25), 0);
        while !is_at_rest(&task.status.state) {
            tokio::time::sleep(pause).await;
            pause = MAX_POLL_PAUSE.min(pause * 2);
            match self
                .call(web, methods::GET_TASK, &["tasks", &id], json!({"id": id}))
                .await
            {
                Ok(now) => (task, failures) = (now, 0),
                Err(ClientError::Web(_) | ClientError::Busy(_)) if failures < MAX_POLL_FAILURES => {
                    failures += 1
                }
                Err(error) => return Err(error),
            }
        }
        cancels.0 = None;
        Ok(Answer::of_task(task))
    }
}

/// Cancels the remote task when dropped.
struct CancelOnDrop(Option<(RemoteAgent, Outbound, String)>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        if let (Some((agent, web, id)), Ok(runtime)) =
            (self.0.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn(async move {
                let path = ["tasks", &format!("{id}:cancel")];
                let _ = agent
                    .call::<Task>(&web, methods::CANCEL_TASK, &path, json!({"id": id}))
                    .await;
            });
        }
    }
}

impl Answer {
    fn of_task(task: Task) -> Self {
        let outcome = match task.status.state {
            TaskState::Completed => Outcome::Completed,
            TaskState::InputRequired => Outcome::InputRequired,
            TaskState::AuthRequired => Outcome::AuthRequired,
            _ => Outcome::Failed,
        };
        let mut parts = Vec::new();
        for artifact in task.artifacts.into_iter().flatten() {
            // An answer that was streamed arrives in many parts, which are one text.
            let (texts, others): (Vec<_>, Vec<_>) = artifact
                .parts
                .into_iter()
                .partition(|part| part.as_text().is_some());
            let text: String = texts.iter().filter_map(Part::as_text).collect();
            parts.extend(
                (!text.is_empty())
                    .then(|| Part::text(text))
                    .into_iter()
                    .chain(others),
            );
        }
        if outcome != Outcome::Completed || parts::text(&parts).is_empty() {
            parts.extend(
                task.status
                    .message
                    .into_iter()
                    .flat_map(|message| message.parts),
            );
        }
        Self::of(outcome, parts, Some(task.context_id), Some(task.id))
    }

    fn of(
        outcome: Outcome,
        parts: Vec<Part>,
        context_id: Option<String>,
        task_id: Option<String>,
    ) -> Self {
        let (text, mut data, mut files) = (parts::text(&parts), Vec::new(), Vec::new());
        for part in parts {
            match part.content {
                PartContent::Text(_) => {}
                PartContent::Data(value) => data.push(value),
                PartContent::Url(url) => data.push(json!({"url": url, "name": part.filename})),
                PartContent::Raw(bytes) => files.push((part.filename, bytes)),
            }
        }
        Self {
            outcome,
            text,
            data,
            files,
            context_id,
            task_id,
        }
    }
}
