//! A server as a child process.

use std::{
    io,
    pin::Pin,
    process::Stdio,
    sync::Arc,
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use pagi_api::mcp::Launch;
use pagi_sandbox::{Modes, ProcessGroup, Sandbox, StderrTail};
use rmcp::{
    RoleClient,
    model::{ClientJsonRpcMessage, ServerJsonRpcMessage},
    transport::{Transport, async_rw::AsyncRwTransport},
};
use tokio::{
    io::{AsyncRead, ReadBuf},
    process::{Child, ChildStdin, ChildStdout},
    sync::{Mutex, OwnedMutexGuard},
};

use crate::{Host, connection::MAX_MESSAGE_BYTES};

/// Package managers get caches of their own, since the user's other programs run code from the shared ones.
const CACHES: [(&str, &str); 3] = [
    ("npm_config_cache", "npm"),
    ("UV_CACHE_DIR", "uv"),
    ("UV_TOOL_DIR", "uv-tools"),
];
/// How long a server has to exit after its input was closed.
const EXIT_GRACE: Duration = Duration::from_secs(2);
/// Maximum lines a server may write within [`FLOOD_WINDOW`]. Exceeding this or the byte limit disconnects it.
const FLOOD_LINES: usize = 50_000;
const FLOOD_BYTES: usize = 32 * MAX_MESSAGE_BYTES;
const FLOOD_WINDOW: Duration = Duration::from_secs(10);

type Pipes = AsyncRwTransport<RoleClient, FloodGuard, ChildStdin>;

/// A running server. Dropping it kills all that it started.
pub(crate) struct Process {
    group: ProcessGroup,
    child: Child,
    pipes: Arc<Mutex<Pipes>>,
    pub(crate) stderr: StderrTail,
}

pub(crate) fn is_sandboxed(launch: &Launch) -> bool {
    launch.url.is_none() && !launch.no_sandbox && Sandbox::is_available()
}

/// A server may write to folders named in its arguments, but not to those in variables such as PATH.
pub(crate) fn sandbox(launch: &Launch, host: &dyn Host) -> Sandbox {
    let cwd = launch.cwd.clone().unwrap_or_default();
    let words = launch.args.iter();
    let values = words.map(|word| {
        word.split_once('=')
            .map_or(word.as_str(), |(_, value)| value)
    });
    let paths = values
        .filter(|value| value.contains('/') || *value == ".")
        .filter_map(|value| cwd.join(value).canonicalize().ok());
    let write = paths
        .filter(|path| path.is_dir())
        .chain(launch.write.iter().cloned())
        .collect();
    Sandbox {
        network: !launch.no_network,
        modes: if launch.allow_chmod {
            Modes::Any
        } else {
            Modes::Private
        },
        ..Sandbox::for_user_program(host.secret_paths(), write)
    }
}

impl Process {
    pub(crate) fn start(name: &str, launch: &Launch, host: &dyn Host) -> io::Result<Self> {
        let mut command = pagi_sandbox::command(&launch.command);
        // If `no_network` cannot be enforced, fail rather than ignore it.
        if is_sandboxed(launch) || launch.no_network {
            let own = host.data_dir().join("mcp").join(name);
            std::fs::create_dir_all(&own)?;
            command.envs(CACHES.map(|(variable, folder)| (variable, own.join(folder))));
            let mut sandbox = sandbox(launch, host);
            sandbox.write.push(own);
            sandbox.apply(&mut command)?;
        }
        if let Some(folder) = launch.cwd.as_ref().filter(|folder| folder.is_dir()) {
            command.current_dir(folder);
        }
        command
            .args(&launch.args)
            .envs(&launch.env)
            .process_group(0);
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let (stdout, stdin) = child
            .stdout
            .take()
            .zip(child.stdin.take())
            .ok_or(io::ErrorKind::BrokenPipe)?;
        let stdout = FloodGuard {
            stdout,
            since: Instant::now(),
            lines: 0,
            bytes: 0,
            must_yield: false,
        };
        let pipes = Pipes::new(stdout, stdin).with_max_line_length(MAX_MESSAGE_BYTES);
        Ok(Self {
            group: ProcessGroup::of(child.id()),
            stderr: StderrTail::follow(child.stderr.take()),
            pipes: Arc::new(Mutex::new(pipes)),
            child,
        })
    }

    /// Lends out the pipes. A failed handshake drops its transport, and the next attempt needs the same process.
    pub(crate) async fn transport(&self) -> Lent {
        Lent(self.pipes.clone().lock_owned().await)
    }

    /// Waits briefly for the server to exit, then kills its process group.
    pub(crate) async fn end(mut self) {
        let _ = tokio::time::timeout(EXIT_GRACE, self.child.wait()).await;
        drop(self.group);
    }
}

pub(crate) struct Lent(OwnedMutexGuard<Pipes>);

impl Transport<RoleClient> for Lent {
    type Error = io::Error;

    fn send(
        &mut self,
        message: ClientJsonRpcMessage,
    ) -> impl Future<Output = io::Result<()>> + Send + 'static {
        self.0.send(message)
    }

    async fn receive(&mut self) -> Option<ServerJsonRpcMessage> {
        self.0.receive().await
    }

    async fn close(&mut self) -> io::Result<()> {
        self.0.close().await
    }
}

/// Wraps a server's standard output: fails if the server floods it, and yields to other tasks between reads.
pub(crate) struct FloodGuard {
    stdout: ChildStdout,
    since: Instant,
    lines: usize,
    bytes: usize,
    must_yield: bool,
}

impl AsyncRead for FloodGuard {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.lines > FLOOD_LINES || self.bytes > FLOOD_BYTES {
            return Poll::Ready(Err(io::Error::other("the server writes without end")));
        }
        if std::mem::take(&mut self.must_yield) {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stdout).poll_read(context, buffer))?;
        if self.since.elapsed() > FLOOD_WINDOW {
            (self.since, self.lines, self.bytes) = (Instant::now(), 0, 0);
        }
        let new = &buffer.filled()[before..];
        self.bytes += new.len();
        self.lines += new.iter().filter(|byte| **byte == b'\n').count();
        self.must_yield = buffer.remaining() == 0;
        Poll::Ready(Ok(()))
    }
}
