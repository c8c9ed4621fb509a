//! The main loop of a bridge program.

use std::{collections::HashMap, io::IsTerminal, path::PathBuf, process::ExitCode, sync::Arc};

use pagi_macros::dyn_async;
use pagi_policy::Egress;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines, Stdin},
    task::{AbortHandle, JoinSet},
};

use crate::{
    Fault, FaultKind, Node, Tool,
    wire::{FromBridge, MAX_LINE_BYTES, Ready, Start, ToBridge, VERSION},
};

/// What a bridge gets from its node.
#[derive(Clone, Debug)]
pub struct Context {
    /// A private folder for its state. It exists.
    pub state_dir: PathBuf,
    /// The node's REST API. It may not answer yet while the node starts.
    pub node: Node,
    /// Where the bridge may connect to; see [`pagi_egress::Outbound`].
    pub egress: Egress,
}

/// One bridge.
#[dyn_async]
pub trait Bridge: Sized + Send + Sync + 'static {
    /// Its name in `pagi plugin install NAME`.
    const NAME: &'static str;
    /// Its settings, one on a line, shown when one is missing or wrong.
    const SETTINGS_HELP: &'static str;
    /// What `--set NAME=VALUE` gave. Every value arrives as a JSON string.
    type Settings: DeserializeOwned + Send;

    /// Checks the settings and begins its own work, if it has any, in tasks that end with the program.
    ///
    /// # Errors
    /// A [`Fault`] refuses an installation; after one, the node tries again with growing pauses.
    async fn start(settings: Self::Settings, context: Context) -> Result<Self, Fault>;

    /// Its tools.
    fn tools(&self) -> Vec<Tool>;

    /// Addresses and files that it reaches, for a person to read.
    fn touches(&self) -> Vec<String>;

    /// Runs a tool for a twin, or for the node's user. Dropped when nobody waits any more, after 2 minutes at most.
    ///
    /// # Errors
    /// A [`Fault`] that the user or the model reads.
    async fn call(
        &self,
        tool: &str,
        twin_id: Option<&str>,
        parameters: Value,
    ) -> Result<Value, Fault>;
}

/// The `main` of a bridge program. Returns when the node closes its standard input.
#[must_use]
pub fn run<B: Bridge>() -> ExitCode {
    if std::env::args_os().len() > 1 || std::io::stdin().is_terminal() {
        println!(
            "pagi-{name} {}\nA node starts this program: pagi plugin install {name} --set NAME=VALUE\n\n{}",
            env!("CARGO_PKG_VERSION"),
            B::SETTINGS_HELP,
            name = B::NAME
        );
        return ExitCode::SUCCESS;
    }
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .with_target(false)
        .without_time()
        .init();
    pagi_egress::choose_cryptography();
    let served = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .and_then(|runtime| {
            let served = runtime.block_on(serve::<B>());
            // A read of standard input would hold an orderly shutdown up.
            runtime.shutdown_background();
            served
        });
    match served {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

async fn next(lines: &mut Lines<BufReader<Stdin>>) -> std::io::Result<Option<ToBridge>> {
    let line = lines.next_line().await?;
    Ok(line.map(|line| serde_json::from_str(&line)).transpose()?)
}

async fn send(line: &FromBridge) -> std::io::Result<()> {
    let mut out = tokio::io::stdout();
    out.write_all(format!("{}\n", json!(line)).as_bytes())
        .await?;
    out.flush().await
}

fn within_limit(result: Value) -> Result<Value, Fault> {
    if result.to_string().len() > MAX_LINE_BYTES / 2 {
        return Err(Fault::new(
            FaultKind::Failed,
            "the answer is too long",
            "ask for less at a time",
        ));
    }
    Ok(result)
}

async fn start<B: Bridge>(start: Start) -> Result<B, Fault> {
    if start.version != VERSION {
        return Err(Fault::new(
            FaultKind::Failed,
            format!("pagi-{} is of another release than the node", B::NAME),
            "install both from the same release",
        ));
    }
    let settings = serde_json::from_value(json!(start.settings)).map_err(|error| {
        Fault::new(
            FaultKind::Invalid,
            format!("the settings do not fit: {error}"),
            format!(
                "give each as --set NAME=VALUE; `pagi-{} --help` lists them",
                B::NAME
            ),
        )
    })?;
    let context = Context {
        node: Node::new(&start.socket)?,
        state_dir: start.state_dir,
        egress: start.egress,
    };
    B::start(settings, context).await
}

async fn serve<B: Bridge>() -> std::io::Result<()> {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let Some(ToBridge::Start(first)) = next(&mut lines).await? else {
        return Err(std::io::Error::other("the first line must be a start"));
    };
    let bridge = match start::<B>(first).await {
        Ok(bridge) => Arc::new(bridge),
        Err(fault) => return send(&FromBridge::Started(Err(fault))).await,
    };
    send(&FromBridge::Started(Ok(Ready {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        tools: bridge.tools(),
        touches: bridge.touches(),
    })))
    .await?;
    // Apart from the loop: if both sides waited to write, neither would read.
    let (answers, mut unsent) = tokio::sync::mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Some(answer) = unsent.recv().await
            && send(&answer).await.is_ok()
        {}
    });
    let mut calls = JoinSet::new();
    let mut running = HashMap::<u64, AbortHandle>::new();
    loop {
        tokio::select! {
            line = next(&mut lines) => match line? {
                Some(ToBridge::Call { id, tool, twin_id, parameters }) => {
                    let bridge = bridge.clone();
                    running.insert(id, calls.spawn(async move {
                        (id, bridge.call(&tool, twin_id.as_deref(), parameters).await)
                    }));
                }
                Some(ToBridge::Cancel { id }) => running.remove(&id).into_iter().for_each(|call| call.abort()),
                Some(ToBridge::Start(_)) | None => return Ok(()),
            },
            Some(ended) = calls.join_next() => match ended {
                Ok((id, result)) => {
                    running.remove(&id);
                    let _ = answers.send(FromBridge::Answer { id, result: result.and_then(within_limit) });
                }
                Err(error) if error.is_panic() => return Err(error.into()),
                Err(_) => {}
            },
        }
    }
}
