//! First-party plugins that are programs of their own: installed by name, kept running, their tools registered.

mod process;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    os::unix::fs::DirBuilderExt,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use pagi_api::{ApiError, now_text, tools::Plugin};
use pagi_bridge::{
    Fault, FaultKind,
    wire::{Ready, Start, VERSION},
};
use pagi_macros::dyn_async;
use pagi_plugin_host::{
    Annotations, Caller, Example, NativeTool, ToolError, ToolHost, ToolSource, ToolSpec,
};
use pagi_store::{AuditRecord, Batch, Store};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, mpsc, oneshot, watch},
    task::JoinHandle,
};
use tokio_util::sync::CancellationToken;

use self::process::{Call, Process};

/// Key prefix of the stored bridges; the bridge's name follows.
const INSTALLED: &str = "bridges/";
const CALL_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_RESTART_PAUSE: Duration = Duration::from_secs(60);

#[derive(Clone, Serialize, Deserialize)]
struct Stored {
    program: PathBuf,
    settings: BTreeMap<String, String>,
    /// The bridge's last `Ready` message, so that its tools can be registered before it runs.
    ready: Ready,
}

/// What a bridge needs of the node.
#[derive(Clone)]
struct Home {
    host: ToolHost,
    data_dir: PathBuf,
}

/// An installed bridge and the task that keeps it running.
struct Running {
    state: watch::Receiver<(Stored, Option<Fault>)>,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Running {
    async fn end(self) -> Stored {
        self.stop.cancel();
        let _ = self.task.await;
        self.state.borrow().0.clone()
    }

    fn view(&self, name: &str) -> Plugin {
        let (stored, fault) = &*self.state.borrow();
        Plugin {
            name: name.to_owned(),
            version: stored.ready.version.clone(),
            tools: stored
                .ready
                .tools
                .iter()
                .map(|tool| tool.name.clone())
                .collect(),
            path: stored.program.display().to_string(),
            installed: true,
            powers: stored
                .ready
                .touches
                .iter()
                .map(|what| format!("reaches {what}"))
                .collect(),
            needs: Vec::new(),
            error: fault.as_ref().map(ToString::to_string),
        }
    }
}

/// The bridges of this node.
pub(crate) struct Bridges {
    home: Home,
    store: Store,
    running: Mutex<BTreeMap<String, Running>>,
}

impl Bridges {
    /// Starts the bridges that were installed before, without waiting for them.
    pub(crate) fn open(host: ToolHost, store: Store, data_dir: PathBuf) -> Result<Self, ToolError> {
        let home = Home { host, data_dir };
        let mut running = BTreeMap::new();
        let documents = store.documents(INSTALLED);
        for (name, stored) in documents.map_err(|error| ToolError::failed(error.to_string()))? {
            let name = name.trim_start_matches(INSTALLED);
            match serde_json::from_value(stored) {
                Ok(stored) => drop(running.insert(name.to_owned(), home.keep(name, stored, None))),
                Err(error) => tracing::warn!(name, %error, "an installed bridge cannot be read"),
            }
        }
        Ok(Self {
            home,
            store,
            running: Mutex::new(running),
        })
    }

    pub(crate) async fn list(&self) -> Vec<Plugin> {
        let running = self.running.lock().await;
        running
            .iter()
            .map(|(name, bridge)| bridge.view(name))
            .collect()
    }

    /// Starts a bridge, stores it and keeps it running. If the new settings do not work, the old ones stay.
    pub(crate) async fn install(
        &self,
        name: &str,
        settings: BTreeMap<String, String>,
    ) -> Result<Plugin, ApiError> {
        let program = process::find(name, None).map_err(refusal)?;
        self.install_from(name, program, settings).await
    }

    async fn install_from(
        &self,
        name: &str,
        program: PathBuf,
        settings: BTreeMap<String, String>,
    ) -> Result<Plugin, ApiError> {
        let mut running = self.running.lock().await;
        // Two instances would conflict over their port and state.
        let before = match running.remove(name) {
            Some(bridge) => Some(bridge.end().await),
            None => None,
        };
        let (bridge, outcome) = match self.try_and_store(name, program, settings).await {
            Ok((stored, process)) => {
                let bridge = self.home.keep(name, stored, Some(process));
                let view = bridge.view(name);
                (Some(bridge), Ok(view))
            }
            Err(error) => (
                before.map(|stored| self.home.keep(name, stored, None)),
                Err(error),
            ),
        };
        running.extend(bridge.map(|bridge| (name.to_owned(), bridge)));
        outcome
    }

    async fn try_and_store(
        &self,
        name: &str,
        program: PathBuf,
        settings: BTreeMap<String, String>,
    ) -> Result<(Stored, Process), ApiError> {
        let stored = Stored {
            program,
            settings,
            ready: Ready::default(),
        };
        let (process, stored) = self.home.start(name, stored).await.map_err(refusal)?;
        let source = source(name);
        let taken = stored
            .ready
            .tools
            .iter()
            .filter_map(|tool| self.home.host.get(&tool.name))
            .find(|held| held.source != source);
        if let Some(taken) = taken {
            process.end().await;
            return Err(ApiError::Conflict(format!(
                "there is a tool `{}` already: remove it first",
                taken.name
            )));
        }
        let audit = AuditRecord::new(now_text(), "user", "plugin_installed", "allowed")
            .about(name)
            .with_detail(json!({"version": stored.ready.version, "from": stored.program}));
        let batch = Batch::new().document(format!("{INSTALLED}{name}"), json!(stored));
        self.store.write(batch.audit(audit)).await?;
        Ok((stored, process))
    }

    /// Stops a bridge and deletes its settings. Its state folder stays: it may hold the bridge's identity keys.
    pub(crate) async fn remove(&self, name: &str) -> Result<Option<Plugin>, ApiError> {
        let mut running = self.running.lock().await;
        let Some(plugin) = running.get(name).map(|bridge| bridge.view(name)) else {
            return Ok(None);
        };
        let audit = AuditRecord::new(now_text(), "user", "plugin_removed", "allowed").about(name);
        let batch = plugin
            .tools
            .iter()
            .fold(Batch::new(), |batch, tool| batch.revoke(tool));
        self.store
            .write(
                batch
                    .document_gone(format!("{INSTALLED}{name}"))
                    .audit(audit),
            )
            .await?;
        if let Some(bridge) = running.remove(name) {
            bridge.end().await;
        }
        self.home.host.replace_source(&source(name), Vec::new());
        Ok(Some(plugin))
    }

    /// Stops all bridge processes when the node shuts down.
    pub(crate) async fn end(&self) {
        let running = std::mem::take(&mut *self.running.lock().await);
        futures::future::join_all(running.into_values().map(Running::end)).await;
    }
}

fn source(name: &str) -> ToolSource {
    ToolSource::Bridge {
        name: name.to_owned(),
    }
}

fn refusal(fault: Fault) -> ApiError {
    crate::api_error(tool_error("the other side", fault))
}

fn tool_error(place: &str, fault: Fault) -> ToolError {
    let reason = fault.cause;
    let error = Box::new(match fault.kind {
        FaultKind::Denied => ToolError::Denied { reason },
        FaultKind::Unreachable => ToolError::Unreachable {
            url: place.to_owned(),
            reason,
        },
        FaultKind::Conflict => ToolError::Conflict { reason },
        FaultKind::Invalid | FaultKind::Failed => ToolError::failed(reason),
    });
    let next = fault.next;
    ToolError::Advised { error, next }
}

impl Home {
    async fn start(&self, name: &str, mut stored: Stored) -> Result<(Process, Stored), Fault> {
        let unusable = |error| {
            Fault::new(
                FaultKind::Failed,
                error,
                "check the rights of the data directory",
            )
        };
        let data_dir = std::path::absolute(&self.data_dir).map_err(unusable)?;
        let state_dir = data_dir.join("bridges").join(name);
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&state_dir)
            .map_err(unusable)?;
        let start = Start {
            version: VERSION,
            settings: stored.settings.clone(),
            state_dir,
            socket: data_dir.join(pagi_api::SOCKET_FILE),
            egress: self.host.config().egress.clone(),
        };
        stored.program = process::find(name, Some(&stored.program))?;
        let (process, ready) = Process::start(name, &stored.program, start).await?;
        Ok((process, Stored { ready, ..stored }))
    }

    fn register(&self, name: &str, ready: &Ready, calls: &mpsc::Sender<Call>) {
        let tools = ready.tools.iter().map(|tool| {
            Arc::new(BridgeTool {
                tool: tool.clone(),
                touches: ready.touches.clone(),
                calls: calls.clone(),
            }) as Arc<dyn NativeTool>
        });
        for error in self.host.replace_source(&source(name), tools.collect()) {
            tracing::warn!(bridge = name, %error, "a tool cannot be used");
        }
    }

    /// Registers a bridge's tools and keeps its program running, restarting it with exponential backoff.
    fn keep(&self, name: &str, stored: Stored, mut started: Option<Process>) -> Running {
        let (sender, mut calls) = mpsc::channel::<Call>(16);
        self.register(name, &stored.ready, &sender);
        let (report, state) = watch::channel((stored, None));
        let stop = CancellationToken::new();
        let (home, name, stopped) = (self.clone(), name.to_owned(), stop.clone());
        let task = pagi_api::spawn(async move {
            let mut pause = Duration::from_secs(1);
            let run = async {
                loop {
                    let since = Instant::now();
                    let fault = match &mut started {
                        Some(process) => process.serve(&mut calls).await,
                        None => {
                            let stored = report.borrow().0.clone();
                            match home.start(&name, stored).await {
                                Ok((process, stored)) => {
                                    home.register(&name, &stored.ready, &sender);
                                    report.send_replace((stored, None));
                                    started = Some(process);
                                    continue;
                                }
                                Err(fault) => fault,
                            }
                        }
                    };
                    started = None;
                    tracing::warn!(bridge = name, "{fault}");
                    report.send_modify(|state| state.1 = Some(fault.clone()));
                    if since.elapsed() > MAX_RESTART_PAUSE {
                        pause = Duration::from_secs(1);
                    }
                    let refuse = async {
                        while let Some(call) = calls.recv().await {
                            let _ = call.answer.send(Err(fault.clone()));
                        }
                    };
                    let _ = tokio::time::timeout(pause, refuse).await;
                    pause = MAX_RESTART_PAUSE.min(pause * 2);
                }
            };
            stopped.run_until_cancelled(run).await;
            if let Some(process) = started {
                process.end().await;
            }
        });
        Running { state, stop, task }
    }
}

struct BridgeTool {
    tool: pagi_bridge::Tool,
    touches: Vec<String>,
    calls: mpsc::Sender<Call>,
}

#[dyn_async]
impl NativeTool for BridgeTool {
    fn spec(&self) -> ToolSpec {
        let tool = &self.tool;
        let examples = tool.examples.iter().map(|(request, parameters)| Example {
            request: request.clone(),
            parameters: Some(parameters.clone()).filter(Value::is_object),
        });
        ToolSpec {
            examples: examples.collect(),
            annotations: Annotations {
                read_only: tool.read_only,
                idempotent: false,
                open_world: true,
            },
            ..ToolSpec::native(&tool.name, &tool.description, tool.parameters.clone())
        }
    }

    fn timeout(&self) -> Option<Duration> {
        Some(CALL_TIMEOUT)
    }

    fn touches(&self) -> Vec<String> {
        self.touches.clone()
    }

    fn publishes(&self) -> bool {
        self.tool.publishes
    }

    async fn call(&self, caller: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let (answer, answered) = oneshot::channel();
        let over = CancellationToken::new();
        let _ends = over.clone().drop_guard();
        let call = Call {
            tool: self.tool.name.clone(),
            twin_id: caller.twin_id.clone(),
            parameters,
            answer,
            over,
        };
        // If the send fails, the answer channel is dropped too, which is handled below.
        let _ = self.calls.send(call).await;
        let result = answered.await.unwrap_or_else(|_| {
            Err(Fault::new(
                FaultKind::Unreachable,
                "the bridge ended during the call",
                "look whether it was done before you try again",
            ))
        });
        result.map_err(|fault| tool_error(&format!("what `{}` talks to", self.tool.name), fault))
    }
}
