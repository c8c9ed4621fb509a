//! One connection to a server: the handshake, requests with their timeouts, and server-initiated messages.

use std::{sync::Arc, time::Duration};

use pagi_api::approvals::Question;
use pagi_plugin_host::ToolError;
use pagi_sandbox::StderrTail;
use rmcp::{
    ClientHandler, ErrorData, RoleClient, ServiceError,
    model::*,
    service::{
        ClientInitializeError, ClientLifecycleMode, ClientServiceExt, NotificationContext, Peer,
        PeerRequestOptions, RequestContext, RunningService,
    },
};
use serde_json::json;
use tokio::{
    sync::{Mutex, Notify, Semaphore, watch},
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;

use crate::{Host, McpFault, Server, http, process::Process};

pub(crate) const MAX_MESSAGE_BYTES: usize = 8 * 1024 * 1024;
/// Timeout for the handshake. The first start may have to download the server.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const DEFAULT_SILENCE_S: u64 = 60;
/// Maximum rounds in which one call may ask for more input.
const MAX_INPUT_ROUNDS: usize = 10;
/// Maximum questions per server that may wait for the user at once.
const MAX_QUESTIONS: usize = 2;
const MAX_QUESTION_BYTES: usize = 32 * 1024;
const RESUBSCRIBE_PAUSE: Duration = Duration::from_secs(30);
/// Python error messages that show a server uses an API removed in `mcp` 2.
const WRITTEN_FOR_MCP_1: [&str; 4] = [
    "No module named 'mcp.",
    "' from 'mcp'",
    "' from 'mcp.",
    "'Server' object has no attribute",
];

/// Handles requests and notifications from the server.
pub(crate) struct Listener {
    name: String,
    host: Arc<dyn Host>,
    questions: Semaphore,
    /// The last progress report.
    pub(crate) progress: watch::Sender<Option<String>>,
    pub(crate) tools_changed: Notify,
}

impl Listener {
    async fn ask(&self, request: ElicitRequestParams) -> ElicitResult {
        if let Ok(_open) = self.questions.try_acquire()
            && json!(request).to_string().len() <= MAX_QUESTION_BYTES
            && let ElicitRequestParams::FormElicitationParams {
                message,
                requested_schema,
                ..
            } = request
            && let Some(values) = self
                .host
                .ask(
                    &self.name,
                    Question {
                        message,
                        schema: json!(requested_schema),
                    },
                )
                .await
        {
            return ElicitResult::new(ElicitationAction::Accept).with_content(values);
        }
        ElicitResult::new(ElicitationAction::Decline)
    }
}

impl ClientHandler for Listener {
    fn get_info(&self) -> InitializeRequestParams {
        // No `roots`: they would replace the folders on a server's command line.
        let mut capabilities = ClientCapabilities::default();
        capabilities.elicitation =
            Some(ElicitationCapability::new().with_form(FormElicitationCapability::new()));
        InitializeRequestParams::new(
            capabilities,
            Implementation::new("pagi", env!("CARGO_PKG_VERSION")),
        )
        .with_protocol_version(ProtocolVersion::LATEST_WITH_INITIALIZE)
    }

    async fn create_elicitation(
        &self,
        request: ElicitRequestParams,
        context: RequestContext<RoleClient>,
    ) -> Result<ElicitResult, ErrorData> {
        let answer = context.ct.run_until_cancelled(self.ask(request)).await;
        Ok(answer.unwrap_or_else(|| ElicitResult::new(ElicitationAction::Cancel)))
    }

    async fn on_progress(
        &self,
        report: ProgressNotificationParam,
        _: NotificationContext<RoleClient>,
    ) {
        let total = report
            .total
            .map(|total| format!(" of {total}"))
            .unwrap_or_default();
        let text = format!(
            "{}{total} {:.200}",
            report.progress,
            report.message.unwrap_or_default()
        );
        self.progress.send_replace(Some(text));
    }

    async fn on_tool_list_changed(&self, _: NotificationContext<RoleClient>) {
        self.tools_changed.notify_one();
    }
}

type Service = RunningService<RoleClient, Arc<Listener>>;

pub(crate) struct Connection {
    pub(crate) service: Service,
    pub(crate) stderr: StderrTail,
    /// The tools that the server last listed.
    pub(crate) tools: Mutex<Option<Vec<crate::Described>>>,
    /// How long a request may go without answer or progress.
    silence: Duration,
    process: Mutex<Option<Process>>,
    _subscription: AbortOnDropHandle<Option<()>>,
}

impl Connection {
    pub(crate) async fn open(server: &Server) -> Result<Self, McpFault> {
        let launch = server.launch();
        let process = launch
            .url
            .is_none()
            .then(|| Process::start(server.name(), launch, &*server.host))
            .transpose();
        let process = process.map_err(|error| {
            McpFault::Broken(format!("`{}` cannot be started: {error}", launch.command))
        })?;
        let stderr = process.as_ref().map_or_else(
            || StderrTail::follow(None),
            |process| process.stderr.clone(),
        );
        let opened = timeout(START_TIMEOUT, Box::pin(handshake(server, process.as_ref()))).await;
        match opened.unwrap_or_else(|_| {
            Err(McpFault::Broken(format!(
                "no answer within {} s",
                START_TIMEOUT.as_secs()
            )))
        }) {
            Ok(service) => Ok(Self {
                _subscription: AbortOnDropHandle::new(pagi_api::spawn(subscribe(
                    service.peer().clone(),
                    service.service().clone(),
                ))),
                service,
                stderr,
                silence: Duration::from_secs(launch.timeout_s.unwrap_or(DEFAULT_SILENCE_S)),
                process: Mutex::new(process),
                tools: Mutex::default(),
            }),
            Err(McpFault::Broken(reason)) => {
                Err(McpFault::Broken(with_hint(stderr.explain(reason, 0).await)))
            }
            Err(other) => Err(other),
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.service.is_closed() && !self.service.is_transport_closed()
    }

    /// Whether a tool failed because it sent a question, which revision 2026-07-28 does not allow.
    pub(crate) fn could_not_ask(&self, failure: &str) -> bool {
        failure.contains("elicitation/create")
            && self
                .service
                .peer_info()
                .is_some_and(|info| !info.protocol_version.has_initialize())
    }

    pub(crate) async fn close(&self) {
        self.service.cancellation_token().cancel();
        if let Some(process) = self.process.lock().await.take() {
            process.end().await;
        }
    }

    fn timed_out(&self) -> McpFault {
        ToolError::Timeout {
            after_ms: self.silence.as_secs().saturating_mul(1000),
        }
        .into()
    }

    /// Waits for a request that reports no progress.
    pub(crate) async fn briefly<T>(
        &self,
        request: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, McpFault> {
        Ok(timeout(self.silence, Box::pin(request))
            .await
            .map_err(|_| self.timed_out())??)
    }

    /// Calls a tool, and answers its requests for more input (revision 2026-07-28).
    pub(crate) async fn call(
        &self,
        mut call: CallToolRequestParams,
    ) -> Result<CallToolResult, McpFault> {
        for _ in 0..MAX_INPUT_ROUNDS {
            let answer = self
                .request(CallToolRequest::new(call.clone()).into())
                .await;
            if needs_task(&answer) {
                return self.call_as_task(&call).await;
            }
            let wanted = match answer? {
                ServerResult::CallToolResult(result) => return Ok(result),
                ServerResult::InputRequiredResult(wanted) => wanted,
                _ => {
                    return Err(
                        ToolError::failed("the server's answer is no result of a tool").into(),
                    );
                }
            };
            (call.request_state, call.input_responses) = (wanted.request_state, None);
            for (key, request) in wanted.input_requests.into_iter().flatten() {
                if let InputRequest::Elicitation(request) = request {
                    let answer = self.service.service().ask(request.params).await;
                    call.input_responses
                        .get_or_insert_default()
                        .insert(key, json!(answer));
                }
            }
        }
        Err(ToolError::failed("the tool keeps asking for more input").into())
    }

    /// Calls a tool that runs only as a task of revision 2025-11-25, which the SDK no longer supports.
    async fn call_as_task(&self, call: &CallToolRequestParams) -> Result<CallToolResult, McpFault> {
        let send = async |method: &str, params| {
            Ok::<_, McpFault>(json!(
                self.request(CustomRequest::new(method, Some(params)).into())
                    .await?
            ))
        };
        let begun = send(
            "tools/call",
            json!({"name": call.name, "arguments": call.arguments, "task": {}}),
        )
        .await?;
        let result = send("tasks/result", json!({"taskId": begun["task"]["taskId"]})).await?;
        Ok(serde_json::from_value(result).map_err(|error| {
            ToolError::failed(format!("the task's result cannot be read: {error}"))
        })?)
    }

    async fn request(&self, request: ClientRequest) -> Result<ServerResult, McpFault> {
        let listener = self.service.service();
        let mut progress = listener.progress.subscribe();
        let handle = self
            .briefly(
                self.service
                    .send_cancellable_request(request, PeerRequestOptions::no_options()),
            )
            .await?;
        let mut cancel = CancelOnDrop(Some((handle.peer.clone(), handle.id.clone())));
        let mut response = std::pin::pin!(handle.await_response());
        let outcome = loop {
            tokio::select! {
                result = &mut response => {
                    cancel.0 = None;
                    break result.map_err(McpFault::from);
                }
                _ = progress.changed() => {}
                // Do not time out while a question is waiting for the user.
                () = sleep(self.silence) => if listener.questions.available_permits() == MAX_QUESTIONS {
                    break Err(self.timed_out());
                },
            }
        };
        // Clear without notifying: the end of this call is not progress for the calls that still wait.
        listener.progress.send_if_modified(|report| {
            *report = None;
            false
        });
        outcome
    }
}

/// Whether a call was refused for not being a task. The tool's `execution` field would show this in advance, but
/// the SDK drops it.
fn needs_task(answer: &Result<ServerResult, McpFault>) -> bool {
    let refusal = match answer {
        Ok(ServerResult::CallToolResult(result)) if result.is_error == Some(true) => {
            json!(result.content).to_string()
        }
        Err(McpFault::Call(ToolError::Failed { message })) => message.clone(),
        _ => return false,
    };
    refusal.contains("requires task augmentation")
}

/// Sends the server a cancellation when the caller drops a request.
struct CancelOnDrop(Option<(Peer<RoleClient>, RequestId)>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        if let Some((peer, id)) = self.0.take() {
            pagi_api::spawn(async move {
                peer.notify_cancelled(CancelledNotificationParam::new(Some(id), None))
                    .await
            });
        }
    }
}

/// Adds the remedy to the reason of a failed start, if it is a well-known one.
fn with_hint(reason: String) -> String {
    if WRITTEN_FOR_MCP_1.iter().any(|sign| reason.contains(sign)) {
        format!(
            "it seems to be written for version 1 of the Python package `mcp`, so install it with `mcp<2`: {reason}"
        )
    } else if reason.contains("HTTP 421") {
        format!("it takes only localhost, or the host names it was set up with: {reason}")
    } else {
        reason
    }
}

/// Passes on changes of the tool list, which revision 2026-07-28 sends only to subscribers.
async fn subscribe(peer: Peer<RoleClient>, listener: Arc<Listener>) -> Option<()> {
    let info = peer.peer_info()?;
    if info.protocol_version.has_initialize() || !info.capabilities.tools.as_ref()?.list_changed? {
        return None;
    }
    let mut filter = SubscriptionFilter::default();
    filter.tools_list_changed = Some(true);
    loop {
        if let Ok(mut changes) = peer.listen(filter.clone()).await {
            while let Ok(Some(_)) = changes.next().await {
                listener.tools_changed.notify_one();
            }
        }
        sleep(RESUBSCRIBE_PAUSE).await;
        // The list may have changed while nobody listened.
        listener.tools_changed.notify_one();
    }
}

/// Tries both handshakes, in the order of [`Server::prefers_initialize`].
async fn handshake(server: &Server, process: Option<&Process>) -> Result<Service, McpFault> {
    let listener = Arc::new(Listener {
        name: server.name().to_owned(),
        host: server.host.clone(),
        questions: Semaphore::new(MAX_QUESTIONS),
        progress: watch::Sender::default(),
        tools_changed: Notify::new(),
    });
    let url = server.launch().url.as_deref().unwrap_or_default();
    let mut modes = [
        ClientLifecycleMode::Initialize,
        ClientLifecycleMode::Discover {
            preferred_versions: vec![ProtocolVersion::V_2026_07_28],
        },
    ];
    if !server.prefers_initialize() {
        modes.reverse();
    }
    let mut reason = String::new();
    for mode in modes {
        let tried = match process {
            Some(process) => {
                listener
                    .clone()
                    .serve_with_lifecycle(process.transport().await, mode)
                    .await
            }
            None => {
                listener
                    .clone()
                    .serve_with_lifecycle(http::transport(server, url).await?, mode)
                    .await
            }
        };
        reason = match tried {
            Ok(service) => return Ok(service),
            Err(error) if error.is_authorization_required() || error.auth_challenge().is_some() => {
                return Err(McpFault::LoginRequired {
                    challenge: error.auth_challenge().map(str::to_owned),
                });
            }
            Err(ClientInitializeError::JsonRpcError(error)) => error.message.into_owned(),
            Err(
                ClientInitializeError::ConnectionClosed(_)
                | ClientInitializeError::TransportError { .. },
            ) if process.is_some() => return Err(McpFault::broken("it ended before it answered")),
            Err(ClientInitializeError::TransportError { error, .. }) => error.error.to_string(),
            Err(error) => error.to_string(),
        };
    }
    Err(McpFault::Broken(reason))
}

impl From<ServiceError> for McpFault {
    fn from(error: ServiceError) -> Self {
        if error.is_authorization_required() || error.auth_challenge().is_some() {
            return Self::LoginRequired {
                challenge: error.auth_challenge().map(str::to_owned),
            };
        }
        match error {
            ServiceError::McpError(error) => {
                ToolError::failed(format!("{:.2000}", error.message)).into()
            }
            ServiceError::ResponseTooLarge { max_line_length } => ToolError::ResponseTooLarge {
                max_bytes: max_line_length as u64,
            }
            .into(),
            ServiceError::TransportClosed => {
                Self::broken("it ended, or was cut off for writing without end")
            }
            ServiceError::TransportSend(error) => Self::broken(error.error),
            other => Self::broken(other),
        }
    }
}
