//! The `pagi` program: the command line of `pagi-cli`, and the node it starts.
//!
//! `run` starts a node from its configuration; `adapters` wires its components together.

mod adapters;
mod process;
mod run;
mod telemetry;

use std::{path::Path, process::ExitCode};

use pagi_api::swarm::PlaybookCheck;
use pagi_cli::{CliError, Context, NodeProgram, RunArgs};
use pagi_macros::dyn_async;
use pagi_store::Store;

struct Program;

#[dyn_async(local)]
impl NodeProgram for Program {
    async fn run(&self, args: RunArgs, ctx: &Context, up: bool) -> anyhow::Result<()> {
        run::run(args, ctx, up).await
    }

    async fn check_playbook(
        &self,
        data_dir: &Path,
        store: &Store,
    ) -> Result<PlaybookCheck, CliError> {
        adapters::checkup::stopped(data_dir, store).await
    }
}

fn main() -> ExitCode {
    pagi_plugin_host::library::run_if_asked().unwrap_or_else(|| pagi_cli::main(&Program))
}
