//! The protocol's side of a call: progress, cancellation, and tasks for long work.

use std::{sync::Arc, time::Duration};

use pagi_macros::dyn_async;
use rmcp::{
    ErrorData, RoleServer, ServerHandler, ServiceExt,
    model::*,
    service::RequestContext,
    task_manager::{TaskContext, TaskExit, TaskManager, TaskOptions},
    transport::streamable_http_server::{
        StreamableHttpServerConfig, StreamableHttpService, session::local::LocalSessionManager,
    },
};
use serde_json::Value;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::mpsc,
};
use tokio_util::sync::CancellationToken;

/// How long a task may run and its result is kept, in milliseconds.
const TASK_TTL_MS: u64 = 3_600_000;
/// How long an idle session is kept. Many clients do not open a new one by themselves.
const SESSION_IDLE: Duration = Duration::from_secs(24 * 3600);
const PROGRESS_QUEUE: usize = 64;

/// The tools that a [`Server`] offers.
#[dyn_async]
pub trait Catalog: Send + Sync + 'static {
    /// Every tool.
    fn tools(&self) -> Vec<Tool>;
    /// Whether a call of this tool becomes a task for clients that know tasks (SEP-2663).
    fn is_long(&self, tool: &str) -> bool;
    /// Runs a call. It is never dropped half way; see [`Call::cancelled`].
    ///
    /// # Errors
    /// Protocol errors only. A tool's own failure is a result with `isError`.
    async fn call(&self, call: Call) -> Result<CallToolResult, ErrorData>;
}

/// One call of a tool.
pub struct Call {
    /// A tool of the catalog.
    pub tool: String,
    /// Its arguments, an object.
    pub arguments: Value,
    /// Fires when the client no longer wants the result.
    pub cancelled: CancellationToken,
    /// The task it runs as, if any.
    pub task: Option<TaskContext>,
    progress: mpsc::Sender<String>,
}

impl Call {
    /// Tells the client how the call is doing. A slow client misses reports.
    pub fn report(&self, message: String) {
        match &self.task {
            Some(task) => task.set_status_message(message),
            None => drop(self.progress.try_send(message)),
        }
    }
}

/// An MCP server. Clones share their tasks.
#[derive(Clone)]
pub struct Server {
    catalog: Arc<dyn Catalog>,
    tasks: TaskManager,
}

impl Server {
    /// A server for these tools.
    pub fn new(catalog: impl Catalog) -> Self {
        Self {
            catalog: Arc::new(catalog),
            tasks: TaskManager::new(),
        }
    }

    /// Serves one client that sends a message per line (MCP, "stdio"), until it leaves.
    pub async fn serve_lines(self, stream: impl AsyncRead + AsyncWrite + Send + 'static) {
        match self.serve(tokio::io::split(stream)).await {
            Ok(running) => drop(running.waiting().await),
            Err(error) => tracing::debug!(%error, "an MCP client left during the handshake"),
        }
    }

    /// Runs `call` until it ends or `cancel` resolves.
    async fn run(
        self,
        call: Call,
        cancel: impl Future<Output = ()>,
    ) -> Option<Result<CallToolResult, ErrorData>> {
        let _cancel_on_exit = call.cancelled.clone().drop_guard();
        let work = pagi_api::spawn(async move { self.catalog.call(call).await });
        tokio::select! {
            ended = work => Some(ended.unwrap_or_else(|error| Err(ErrorData::internal_error(error.to_string(), None)))),
            () = cancel => None,
        }
    }

    fn start_task(&self, mut call: Call) -> Task {
        let server = self.clone();
        self.tasks
            .spawn(TaskOptions::new().with_ttl_ms(TASK_TTL_MS), |task| {
                call.task = Some(task.clone());
                Box::pin(async move {
                    Ok(server
                        .run(call, task.cancelled())
                        .await
                        .ok_or(TaskExit::Cancelled)??)
                })
            })
    }
}

impl ServerHandler for Server {
    fn get_info(&self) -> ServerConfig {
        let mut capabilities = ServerCapabilities::builder().enable_tasks().build();
        capabilities.tools = Some(ToolsCapability::default());
        ServerConfig::new(capabilities)
            .with_server_info(Implementation::new("pagi", env!("CARGO_PKG_VERSION")))
    }

    fn get_tool(&self, name: &str) -> Option<Tool> {
        self.catalog
            .tools()
            .into_iter()
            .find(|tool| tool.name == name)
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        Ok(ListToolsResult::with_all_items(self.catalog.tools()))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        if self.get_tool(&request.name).is_none() {
            return Err(ErrorData::invalid_params(
                format!("there is no tool `{:.64}`", request.name),
                None,
            ));
        }
        let (progress, mut reports) = mpsc::channel(PROGRESS_QUEUE);
        let call = Call {
            tool: request.name.into_owned(),
            arguments: request.arguments.unwrap_or_default().into(),
            cancelled: CancellationToken::new(),
            task: None,
            progress,
        };
        let knows_tasks = context
            .client_capabilities()
            .is_some_and(|client| client.supports_tasks());
        if knows_tasks && self.catalog.is_long(&call.tool) {
            return Ok(CallToolResponse::Task(CreateTaskResult::new(
                self.start_task(call),
            )));
        }
        let forward = async {
            let token = context.meta.get_progress_token()?;
            for count in 1..u32::MAX {
                let mut report = ProgressNotificationParam::new(token.clone(), count.into());
                report.message = Some(reports.recv().await?);
                context.peer.notify_progress(report).await.ok()?;
            }
            Some(())
        };
        let (result, _) = tokio::join!(
            self.clone().run(call, context.ct.cancelled()),
            context.ct.run_until_cancelled(forward)
        );
        Ok(result
            .ok_or_else(|| ErrorData::internal_error("the call was cancelled", None))??
            .into())
    }

    async fn get_task(
        &self,
        request: GetTaskParams,
        _: RequestContext<RoleServer>,
    ) -> Result<GetTaskResult, ErrorData> {
        self.tasks
            .get_task(&request.task_id)
            .map(GetTaskResult::new)
    }

    async fn update_task(
        &self,
        request: UpdateTaskParams,
        _: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        self.tasks
            .update_task(&request.task_id, request.input_responses)
    }

    async fn cancel_task(
        &self,
        request: CancelTaskParams,
        _: RequestContext<RoleServer>,
    ) -> Result<(), ErrorData> {
        self.tasks.cancel_task(&request.task_id)
    }
}

/// A server behind Streamable HTTP.
pub type HttpService<S = Server> = StreamableHttpService<S, LocalSessionManager>;

/// Puts `server` behind Streamable HTTP until `closing` fires. The caller checks `Host`, `Origin` and the token.
pub fn http_service<S: ServerHandler + Clone>(
    server: S,
    max_body_bytes: usize,
    closing: CancellationToken,
) -> HttpService<S> {
    let mut config = StreamableHttpServerConfig::default()
        .disable_allowed_hosts()
        .with_cancellation_token(closing);
    config.max_request_body_bytes = max_body_bytes;
    let mut sessions = LocalSessionManager::default();
    sessions.session_config.keep_alive = Some(SESSION_IDLE);
    StreamableHttpService::new(move || Ok(server.clone()), Arc::new(sessions), config)
}
