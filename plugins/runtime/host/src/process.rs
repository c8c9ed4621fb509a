//! Plugins that are programs or shared libraries. Each call is a sandboxed process, which gets the tool's endpoint
//! as its argument, reads the parameters from standard input and writes the result to standard output.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    process::Stdio,
};

use pagi_api::tools::Powers;
use pagi_macros::dyn_async;
use pagi_sandbox::{ProcessGroup, Sandbox, StderrTail};
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Command,
};

use crate::{Caller, ToolError, discover::Runner};

/// What any program needs in order to start.
const SYSTEM_PATHS: [&str; 8] = [
    "/bin",
    "/dev/urandom",
    "/etc",
    "/lib",
    "/lib64",
    "/nix/store",
    "/run/systemd/resolve",
    "/usr",
];
const MAX_MEMORY_BYTES: u64 = 1 << 30;
const MAX_OUTPUT_BYTES: u64 = 1 << 20;

pub(crate) struct ProcessPlugin {
    pub(crate) program: PathBuf,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) folder: PathBuf,
    pub(crate) powers: Powers,
    pub(crate) secret_paths: Vec<PathBuf>,
}

#[dyn_async]
impl Runner for ProcessPlugin {
    async fn run(&self, _: &Caller, tool: &str, parameters: &Value) -> Result<Vec<u8>, ToolError> {
        let mut command = pagi_sandbox::command(&self.program);
        command
            .args(&self.arguments)
            .arg(tool)
            .current_dir(&self.folder)
            .env("PLUGIN_DIR", &self.folder)
            .envs(&self.powers.secrets);
        let own = [self.program.clone(), self.folder.clone()];
        let sandbox = Sandbox {
            read: SYSTEM_PATHS
                .into_iter()
                .map(PathBuf::from)
                .chain(own)
                .chain(self.powers.read.clone())
                .collect(),
            write: self.powers.write.clone(),
            hidden: self.secret_paths.clone(),
            shares_temp: false,
            modes: pagi_sandbox::Modes::Unchanged,
            network: self.powers.network,
            max_memory_bytes: Some(MAX_MEMORY_BYTES),
        };
        sandbox
            .apply(&mut command)
            .map_err(|error| ToolError::denied(error.to_string()))?;
        run_program(command, parameters.to_string().as_bytes()).await
    }
}

/// Runs a program with `input` and returns its standard output. Dropping the future kills all that it started.
///
/// # Errors
/// [`ToolError::Failed`] with the end of its standard error unless it exits with 0.
/// [`ToolError::ResponseTooLarge`] for more than 1 MiB of output.
pub async fn run_program(mut command: Command, input: &[u8]) -> Result<Vec<u8>, ToolError> {
    let program = Path::new(command.as_std().get_program())
        .display()
        .to_string();
    let failed =
        |error: std::io::Error| ToolError::failed(format!("{program} cannot be run: {error}"));
    let mut child = command
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(failed)?;
    let _group = ProcessGroup::of(child.id());
    let stderr = StderrTail::follow(child.stderr.take());
    let mut output = Vec::new();
    if let Some((mut stdin, stdout)) = child.stdin.take().zip(child.stdout.take()) {
        // A program need not read its input.
        let write = async move { stdin.write_all(input).await.ok() };
        let mut stdout = stdout.take(MAX_OUTPUT_BYTES + 1);
        tokio::join!(write, stdout.read_to_end(&mut output))
            .1
            .map_err(failed)?;
    }
    if output.len() as u64 > MAX_OUTPUT_BYTES {
        return Err(ToolError::ResponseTooLarge {
            max_bytes: MAX_OUTPUT_BYTES,
        });
    }
    match child.wait().await.map_err(failed)? {
        status if status.success() => Ok(output),
        status => Err(ToolError::failed(
            stderr
                .explain(format!("the program failed ({status})"), 0)
                .await,
        )),
    }
}
