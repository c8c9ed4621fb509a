//! `pagi completions` and `pagi manpages`.

use clap::{Args, CommandFactory};
use clap_complete::Shell;
use serde_json::json;

use super::{Cli, Context};

/// `pagi completions SHELL`.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    /// The shell
    shell: Shell,
}

/// Prints the completion script.
pub fn completions(args: &CompletionsArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "pagi", &mut script);
    let script = String::from_utf8(script)?;
    ctx.show(
        &json!({ "shell": args.shell.to_string(), "script": script }),
        || script.clone(),
    )
}

/// Writes a manual page for each command.
pub fn manpages(folder: &std::path::Path, ctx: &Context) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder)?;
    clap_mangen::generate_to(Cli::command(), folder)?;
    ctx.show(&json!({"folder": folder.to_string_lossy()}), || {
        format!("the manual pages are in {}", folder.display())
    })
}
