//! One run of a bridge program, from its start to its end.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use futures::{StreamExt, stream::FuturesUnordered};
use pagi_bridge::{
    Fault, FaultKind,
    wire::{FromBridge, MAX_LINE_BYTES, Ready, Start, ToBridge},
};
use pagi_sandbox::ProcessGroup;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdin, ChildStdout, Command},
    sync::{mpsc, oneshot},
};
use tokio_util::sync::CancellationToken;

/// Timeout for a bridge to start. Generating an RSA key on a slow machine takes a good part of it.
const START_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a bridge may keep running after its input is closed, before it is killed.
const END_TIMEOUT: Duration = Duration::from_secs(3);

/// A call on its way to a bridge.
pub(super) struct Call {
    pub(super) tool: String,
    pub(super) twin_id: Option<String>,
    pub(super) parameters: Value,
    pub(super) answer: oneshot::Sender<Result<Value, Fault>>,
    /// Cancelled when the caller stops waiting.
    pub(super) over: CancellationToken,
}

/// Finds the program of the bridge `name`: next to this executable, at its previous path, or on `PATH`.
pub(super) fn find(name: &str, before: Option<&Path>) -> Result<PathBuf, Fault> {
    let file = format!("pagi-{name}");
    let own = std::env::current_exe().ok();
    let path = std::env::var_os("PATH").unwrap_or_default();
    own.iter()
        .map(|own| own.with_file_name(&file))
        .chain(before.map(Path::to_owned))
        .chain(std::env::split_paths(&path).filter(|dir| dir.is_absolute()).map(|dir| dir.join(&file)))
        .find(|program| program.is_file())
        .ok_or_else(|| {
            Fault::new(
                FaultKind::Invalid,
                format!("the program {file} is neither next to pagi nor on PATH"),
                format!("packages bring it; from the source: cargo install --locked --path plugins/{name}"),
            )
        })
}

/// A bridge program that has started.
pub(super) struct Process {
    name: String,
    child: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// The part of a line that has come so far.
    line: Vec<u8>,
    _group: ProcessGroup,
}

fn broke(name: &str, cause: impl std::fmt::Display) -> Fault {
    Fault::new(
        FaultKind::Unreachable,
        format!("pagi-{name} {cause}"),
        "the node's log has what it said",
    )
}

impl Process {
    /// Starts the program and waits until it reports that it is ready.
    pub(super) async fn start(
        name: &str,
        program: &Path,
        start: Start,
    ) -> Result<(Self, Ready), Fault> {
        let mut command = Command::new(program);
        // These variables may hold the passphrase and model API keys.
        for (variable, _) in std::env::vars_os() {
            let text = variable.to_string_lossy();
            if text.starts_with("PAGI_") || text.ends_with("_API_KEY") {
                command.env_remove(&variable);
            }
        }
        let mut child = command
            .current_dir(&start.state_dir)
            .process_group(0)
            .kill_on_drop(true)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| broke(name, format!("cannot be run: {error}")))?;
        let pipes = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let (Some(input), Some(output), Some(log)) = pipes else {
            return Err(broke(name, "has no pipes"));
        };
        let (bridge, mut log) = (name.to_owned(), BufReader::new(log).split(b'\n'));
        pagi_api::spawn(async move {
            while let Ok(Some(line)) = log.next_segment().await {
                tracing::warn!(bridge, "{}", String::from_utf8_lossy(&line).trim());
            }
        });
        let mut process = Self {
            name: name.to_owned(),
            _group: ProcessGroup::of(child.id()),
            child,
            input,
            output: BufReader::new(output),
            line: Vec::new(),
        };
        process.send(&ToBridge::Start(start)).await?;
        match tokio::time::timeout(START_TIMEOUT, process.next()).await {
            Ok(Ok(FromBridge::Started(ready))) => Ok((process, ready?)),
            Ok(Ok(FromBridge::Answer { .. })) => Err(broke(name, "answered before it started")),
            Ok(Err(fault)) => Err(fault),
            Err(_) => Err(broke(name, "did not start in time")),
        }
    }

    async fn send(&mut self, line: &ToBridge) -> Result<(), Fault> {
        let line = format!("{}\n", json!(line));
        match tokio::time::timeout(START_TIMEOUT, self.input.write_all(line.as_bytes())).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(broke(&self.name, "has ended")),
            Err(_) => Err(broke(&self.name, "does not read")),
        }
    }

    /// Reads the next line. Cancel-safe.
    async fn next(&mut self) -> Result<FromBridge, Fault> {
        let room = MAX_LINE_BYTES.saturating_sub(self.line.len()) as u64;
        let read = (&mut self.output)
            .take(room)
            .read_until(b'\n', &mut self.line)
            .await;
        if !matches!(read, Ok(1..)) {
            return Err(broke(&self.name, "has ended"));
        }
        serde_json::from_slice(&std::mem::take(&mut self.line))
            .map_err(|error| broke(&self.name, format!("wrote what cannot be read: {error}")))
    }

    /// Forwards calls until the program fails, and returns the cause. Calls in flight get no answer.
    pub(super) async fn serve(&mut self, calls: &mut mpsc::Receiver<Call>) -> Fault {
        let mut waiting = HashMap::new();
        let mut over = FuturesUnordered::new();
        let mut last_id = 0;
        loop {
            let done = tokio::select! {
                Some(call) = calls.recv() => {
                    if call.over.is_cancelled() {
                        continue;
                    }
                    last_id += 1;
                    let (id, Call { tool, twin_id, parameters, answer, over: token }) = (last_id, call);
                    waiting.insert(id, answer);
                    over.push(async move { token.cancelled().await; id });
                    self.send(&ToBridge::Call { id, tool, twin_id, parameters }).await
                }
                Some(id) = over.next() => match waiting.remove(&id) {
                    Some(_) => self.send(&ToBridge::Cancel { id }).await,
                    None => Ok(()),
                },
                line = self.next() => line.map(|line| {
                    if let FromBridge::Answer { id, result } = line
                        && let Some(answer) = waiting.remove(&id)
                    {
                        let _ = answer.send(result);
                    }
                }),
            };
            if let Err(fault) = done {
                return fault;
            }
        }
    }

    /// Ends the program, and waits until its ports and files are free.
    pub(super) async fn end(mut self) {
        drop(self.input);
        if tokio::time::timeout(END_TIMEOUT, self.child.wait())
            .await
            .is_err()
        {
            let _ = self.child.kill().await;
        }
    }
}
