//! The lifecycle of one MCP server: connected on demand, stopped when idle, restarted with exponential backoff.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::{Duration, Instant},
};

use pagi_api::mcp::{Launch, McpServer, ServerState};
use pagi_plugin_host::ToolError;
use serde_json::{Map, Value};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    Host, McpFault,
    connection::{Connection, Listener},
    http::Login,
    process,
    tool::{self, Described},
};

/// Idle time after which a server is stopped. Longer than any call may take.
const IDLE_TIMEOUT: Duration = Duration::from_secs(660);
/// Delay before a changed tool list is fetched, since servers announce one change several times.
const LIST_CHANGE_DELAY: Duration = Duration::from_millis(500);
const LOGIN_TIMEOUT: Duration = Duration::from_secs(600);

/// The backoff before the next start. There is none after a single crash.
fn restart_pause(failures: u32) -> Duration {
    Duration::from_secs(failures.checked_sub(2).map_or(0, |more| 1 << more.min(5)))
}

#[derive(Default)]
struct State {
    connection: Option<Arc<Connection>>,
    last_used: Option<Instant>,
    /// Failures in a row.
    failures: u32,
    fault: Option<(Instant, McpFault)>,
    /// Set when a tool could not ask the user under MCP revision 2026-07-28, so an older revision is needed.
    needs_initialize: bool,
    login: Option<(String, AbortOnDropHandle<()>)>,
}

/// One MCP server.
pub struct Server {
    name: String,
    launch: Launch,
    pub(crate) host: Arc<dyn Host>,
    state: Mutex<State>,
    /// Held while it starts, so that calls share one process.
    starting: tokio::sync::Mutex<()>,
}

impl Server {
    /// A server that is not started yet.
    #[must_use]
    pub fn new(name: impl Into<String>, launch: Launch, host: Arc<dyn Host>) -> Arc<Self> {
        Arc::new(Self {
            name: name.into(),
            launch,
            host,
            state: Mutex::default(),
            starting: tokio::sync::Mutex::default(),
        })
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// How it is reached.
    #[must_use]
    pub fn launch(&self) -> &Launch {
        &self.launch
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether `initialize` is tried before `server/discover`.
    ///
    /// A process keeps the protocol revision of its first request, and older servers can crash on
    /// `server/discover`. Over HTTP the newest revision goes first, since its servers require `_meta` in every
    /// request.
    pub(crate) fn prefers_initialize(&self) -> bool {
        self.launch.url.is_none() || self.state().needs_initialize
    }

    /// What it can change or reach, for a person to read.
    pub(crate) fn touches(&self) -> Vec<String> {
        if let Some(url) = &self.launch.url {
            return vec![url.clone()];
        }
        if self.launch.no_sandbox {
            return vec![pagi_sandbox::UNLIMITED.to_owned()];
        }
        process::sandbox(&self.launch, &*self.host).describe()
    }

    /// The server's status, without its tools.
    #[must_use]
    pub fn view(&self) -> McpServer {
        let (launch, state) = (&self.launch, self.state());
        let open = state
            .connection
            .as_ref()
            .filter(|connection| connection.is_open());
        McpServer {
            name: self.name.clone(),
            command: std::iter::once(launch.url.as_ref().unwrap_or(&launch.command))
                .chain(&launch.args)
                .cloned()
                .collect(),
            env: launch
                .env
                .keys()
                .chain(launch.headers.keys())
                .cloned()
                .collect(),
            state: match (&state.fault, open) {
                (Some((_, McpFault::LoginRequired { .. })), _) => ServerState::LoginRequired,
                (Some(_), _) => ServerState::Failed,
                (None, Some(_)) => ServerState::Running,
                (None, None) => ServerState::Idle,
            },
            error: state.fault.as_ref().map(|(_, fault)| fault.to_string()),
            sandboxed: process::is_sandboxed(launch),
            touches: self.touches(),
            progress: open.and_then(|open| open.service.service().progress.borrow().clone()),
            login_url: state.login.as_ref().map(|(url, _)| url.clone()),
            ..McpServer::default()
        }
    }

    /// Lists the server's tools, skipping the restart backoff. If the server requires a login, starts one
    /// ([`McpServer::login_url`]) and returns `None`; the tools then go to [`Host::tools_changed`].
    ///
    /// # Errors
    /// [`McpFault`].
    pub async fn probe(self: &Arc<Self>) -> Result<Option<Vec<Described>>, McpFault> {
        self.state().failures = 0;
        let before = self.state().fault.clone();
        let listed = match before {
            // A tool call may need more permissions than listing the tools does.
            Some((_, fault @ McpFault::LoginRequired { .. })) => Err(fault),
            _ => self.tools().await,
        };
        let (Err(McpFault::LoginRequired { challenge }), Some(url)) = (&listed, &self.launch.url)
        else {
            return listed.map(Some);
        };
        let login = Box::pin(Login::begin(self, url, challenge.as_deref())).await?;
        self.state().login = Some((
            login.url(),
            AbortOnDropHandle::new(pagi_api::spawn(self.clone().await_login(login))),
        ));
        Ok(None)
    }

    async fn await_login(self: Arc<Self>, login: Login) {
        match timeout(LOGIN_TIMEOUT, login.finish()).await {
            Ok(Ok(())) => {
                if let Ok(tools) = self.tools().await {
                    self.host.tools_changed(&self, tools).await;
                }
            }
            Ok(Err(fault)) => self.record(&fault),
            Err(_) => {}
        }
        self.state().login = None;
    }

    async fn tools(self: &Arc<Self>) -> Result<Vec<Described>, McpFault> {
        let connection = self.connection().await?;
        let tools = self
            .settle(&connection, 0, tool::list(&connection).await)
            .await?;
        *connection.tools.lock().await = Some(tools.clone());
        Ok(tools)
    }

    /// Calls a tool. A call whose outcome is unknown is not retried.
    pub(crate) async fn call(
        self: &Arc<Self>,
        wanted: &Described,
        parameters: Map<String, Value>,
    ) -> Result<Value, McpFault> {
        let connection = self.connection().await?;
        // A new process may be another version than the one whose tools the user approved.
        let mut listed = connection.tools.lock().await;
        if listed.is_none() {
            let tools = match tool::list(&connection).await {
                Ok(tools) => tools,
                failed => self.settle(&connection, 0, failed).await?,
            };
            self.host.tools_changed(self, tools.clone()).await;
            *listed = Some(tools);
        }
        if !listed.iter().flatten().any(|tool| tool == wanted) {
            *listed = None;
            return Err(ToolError::failed(
                "the server has changed this tool, so it was not called; try again",
            )
            .into());
        }
        drop(listed);
        let position = connection.stderr.position();
        let result = tool::call(&connection, &*self.host, wanted, parameters).await;
        self.settle(&connection, position, result).await
    }

    /// Records the outcome of a request. A failure gets the server's standard error since `position` appended.
    async fn settle<T>(
        &self,
        connection: &Arc<Connection>,
        position: usize,
        result: Result<T, McpFault>,
    ) -> Result<T, McpFault> {
        let fault = match result {
            Ok(value) => {
                let mut state = self.state();
                (state.failures, state.fault) = (0, None);
                return Ok(value);
            }
            Err(McpFault::Call(ToolError::Failed { message }))
                if !self.prefers_initialize() && connection.could_not_ask(&message) =>
            {
                // The tool may have acted before it asked, so the call is not repeated.
                let mut state = self.state();
                (state.needs_initialize, state.connection) = (true, None);
                return Err(ToolError::failed(
                    "the tool needs an older revision of MCP to ask you something; the next call uses it, so try again",
                ).into());
            }
            Err(McpFault::Call(ToolError::Failed { message })) => {
                return Err(
                    ToolError::failed(connection.stderr.explain(message, position).await).into(),
                );
            }
            Err(McpFault::Broken(reason)) => {
                McpFault::Broken(connection.stderr.explain(reason, position).await)
            }
            Err(fault) => fault,
        };
        // Calls that fail together count once. Those still running keep the old connection until they end.
        let current = self
            .state()
            .connection
            .take_if(|current| Arc::ptr_eq(current, connection));
        if current.is_some() {
            self.record(&fault);
        }
        Err(fault)
    }

    fn record(&self, fault: &McpFault) {
        let mut state = self.state();
        state.failures += u32::from(matches!(fault, McpFault::Broken(_)));
        state.fault = Some((Instant::now(), fault.clone()));
    }

    /// Closes the connection, and stops the process and its children.
    pub async fn end(&self) {
        self.state().login = None;
        let connection = self.state().connection.take();
        if let Some(connection) = connection {
            connection.close().await;
        }
    }

    /// The open connection, or a new one.
    async fn connection(self: &Arc<Self>) -> Result<Arc<Connection>, McpFault> {
        let _one = self.starting.lock().await;
        let pause = {
            let mut state = self.state();
            state.last_used = Some(Instant::now());
            if let Some(open) = state
                .connection
                .clone()
                .filter(|connection| connection.is_open())
            {
                return Ok(open);
            }
            state.connection = None;
            state
                .fault
                .as_ref()
                .map(|(at, _)| restart_pause(state.failures).saturating_sub(at.elapsed()))
        };
        sleep(pause.unwrap_or_default()).await;
        tracing::info!(server = self.name, "starting an MCP server");
        let connection = Arc::new(
            Connection::open(self)
                .await
                .inspect_err(|fault| self.record(fault))?,
        );
        self.state().connection = Some(connection.clone());
        pagi_api::spawn(watch(
            Arc::downgrade(self),
            Arc::downgrade(&connection),
            connection.service.service().clone(),
        ));
        Ok(connection)
    }
}

/// Follows changes of the tool list, and ends the connection when it is idle.
async fn watch(server: Weak<Server>, connection: Weak<Connection>, listener: Arc<Listener>) {
    loop {
        let changed = timeout(IDLE_TIMEOUT / 4, listener.tools_changed.notified())
            .await
            .is_ok();
        sleep(LIST_CHANGE_DELAY).await;
        let Some((server, connection)) = server.upgrade().zip(connection.upgrade()) else {
            return;
        };
        if server
            .state()
            .last_used
            .is_some_and(|at| at.elapsed() > IDLE_TIMEOUT)
        {
            return server.end().await;
        }
        if changed && let Ok(tools) = tool::list(&connection).await {
            *connection.tools.lock().await = Some(tools.clone());
            server.host.tools_changed(&server, tools).await;
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn pauses_grow_from_the_second_failure_up_to_a_limit() {
        let pauses =
            [0, 1, 2, 3, 4, u32::MAX].map(|failures| super::restart_pause(failures).as_secs());
        assert_eq!(pauses, [0, 0, 1, 2, 4, 32]);
    }
}
