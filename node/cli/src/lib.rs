//! The command line of `pagi`, one file per group of commands, and what a data directory holds besides the
//! store: settings, keys, swarms.
//!
//! `run` and `up` start a node, which the binary provides ([`NodeProgram`]); every other command talks to a
//! running node through `client`. A command prints its result to stdout: text for a person, or exactly one JSON
//! document with `--json`. It exits with 0 on success, 2 on bad usage and 1 otherwise. On failure it prints one
//! line for the cause and one for the next step to stderr.

mod act;
mod agent;
mod approvals;
mod artifact;
mod ask;
mod backup;
mod c_library;
mod caller;
mod client;
mod completions;
pub mod config;
mod context;
mod cred;
mod demo;
mod did;
mod doctor;
mod emotion;
mod error;
mod events;
mod folder;
mod halt;
mod ipfs;
mod key;
mod launch;
mod lesson;
pub mod lost_keys;
mod mcp;
mod memory;
mod mo;
mod model;
mod msg;
mod names;
mod pairs;
pub mod passphrase;
mod peers;
mod phone;
mod playbook;
mod plugin;
pub mod render;
pub mod schedule;
mod select;
mod service;
mod skill;
mod status;
mod store_advice;
mod swarm;
mod swarm_revoke;
mod swarm_show;
mod swarm_task;
mod swarm_twins;
pub mod swarms;
mod token;
mod tool;
mod twin;
mod ui;
mod update;

use std::{ffi::OsString, process::ExitCode};

use clap::{Args, Parser, Subcommand};

pub use self::{
    context::Context,
    error::{CliError, OutputClosed},
    launch::{DemoArgs, NodeProgram, Ready, RunArgs, is_loopback},
    model::offer_model,
    store_advice::{check_restore_finished, store_advice},
    swarm::{accept_again, read_invitation},
};

/// A peer-to-peer node for autonomous agents.
#[derive(Debug, Parser)]
#[command(
    name = "pagi",
    version,
    arg_required_else_help = true,
    propagate_version = false,
    after_help = "Start here:\n  pagi demo              three nodes on this machine reach a goal together\n  pagi up                start a node with a first twin\n  pagi ask \"a goal\"      give the twin something to do"
)]
pub struct Cli {
    #[command(flatten)]
    global: GlobalArgs,
    #[command(subcommand)]
    command: Command,
}

/// Options that every command takes.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalArgs {
    /// Print one JSON document instead of text
    #[arg(long, global = true)]
    json: bool,
    /// Keep keys, state and the control socket here [default: `pagi` in the user's data directory]
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        env = "PAGI_DATA_DIR",
        hide_env_values = true
    )]
    data_dir: Option<OsString>,
    /// The control address HOST:PORT: `run` listens there, other commands connect there instead of
    /// to the socket in the data directory
    #[arg(
        long,
        global = true,
        value_name = "ADDR",
        env = "PAGI_CONTROL",
        hide_env_values = true
    )]
    control: Option<String>,
    /// Act with this token's rights [default: the owner's]
    #[arg(
        id = "control_token",
        long = "token",
        global = true,
        value_name = "TOKEN",
        env = "PAGI_TOKEN",
        hide_env_values = true
    )]
    token: Option<String>,
    /// Tell more; twice for still more
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    verbose: u8,
    /// Print the result alone: no steps, no notes
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    quiet: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a few nodes on this machine and let them reach a goal together
    Demo(launch::DemoArgs),
    /// Run a node until it is told to stop
    Run(launch::RunArgs),
    /// Run a node with a first twin and a short welcome
    Up(launch::UpArgs),
    /// Show the node, its swarm and the Master Orchestrator at a glance
    Status,
    /// Run a node that others start from: it relays, takes more connections, and has no twin
    Bootstrap(launch::RunArgs),
    /// Make, join, leave and show swarms; invite to them; give them tasks
    #[command(subcommand)]
    Swarm(swarm::SwarmCommand),
    /// List the connected peers; keep some away
    Peers(peers::PeersArgs),
    /// Find out what is wrong and how to mend it
    Doctor,
    /// Give a twin a goal; print its steps and its answer
    Ask(ask::AskArgs),
    /// Calls that change something and wait for your word
    Approvals(approvals::ApprovalsArgs),
    /// Have a waiting call made, or answer a server's question
    Approve(approvals::AnswerArgs),
    /// Refuse a waiting call
    Deny(approvals::AnswerArgs),
    /// Which tools contacts, tokens and chats get
    #[command(subcommand)]
    Caller(caller::CallerCommand),
    /// Goals that run by time or by event
    #[command(subcommand)]
    Schedule(schedule::ScheduleCommand),
    /// Open the web interface
    Ui(ui::UiArgs),
    /// Pair a phone, to answer approvals from there
    #[command(subcommand)]
    Phone(phone::PhoneCommand),
    /// Run the node in the background, from login on
    #[command(subcommand)]
    Service(service::ServiceCommand),
    /// Signed updates through the swarm
    #[command(subcommand)]
    Update(update::UpdateCommand),
    /// The folders that twins may work in
    #[command(subcommand)]
    Folder(folder::FolderCommand),
    /// Agent Skills: instructions for language models
    #[command(subcommand)]
    Skill(skill::SkillCommand),
    /// Show the tool calls a goal would take, without making them
    Plan(ask::PlanArgs),
    /// Make, list, show and change twins
    #[command(subcommand)]
    Twin(twin::TwinCommand),
    /// What a twin remembers
    #[command(subcommand)]
    Memory(memory::MemoryCommand),
    /// How a twin feels
    #[command(subcommand)]
    Emotion(emotion::EmotionCommand),
    /// Let a twin act on this machine
    #[command(subcommand)]
    Act(act::ActCommand),
    /// Call, register and allow tools
    #[command(subcommand)]
    Tool(tool::ToolCommand),
    /// List, install and remove plugins
    #[command(subcommand)]
    Plugin(plugin::PluginCommand),
    /// MCP servers, whose tools the twins can use
    #[command(subcommand)]
    Mcp(mcp::McpCommand),
    /// Other people's agents (A2A), which the twins can ask
    #[command(subcommand)]
    Agent(agent::AgentCommand),
    /// Models that goals are given to: installed ones, those of servers, and those of other nodes
    #[command(subcommand)]
    Model(model::ModelCommand),
    /// The playbook all nodes share
    #[command(subcommand)]
    Playbook(playbook::PlaybookCommand),
    /// What twins learned and offered to the playbook
    #[command(subcommand)]
    Artifact(artifact::ArtifactCommand),
    /// Private messages between twins
    #[command(subcommand)]
    Msg(msg::MsgCommand),
    /// Show the document of a DID, without a network
    Did(did::DidArgs),
    /// Credentials: what a twin vouches for
    #[command(subcommand)]
    Cred(cred::CredCommand),
    /// Write the whole node into one encrypted file, also while it runs
    Backup(backup::BackupArgs),
    /// Bring a node back from a backup, or from one of its own snapshots
    Restore(backup::RestoreArgs),
    /// The private keys of the node and its twins
    #[command(subcommand)]
    Key(key::KeyCommand),
    /// Stop the swarm or a twin, as a founder or the Master Orchestrator
    Stop(halt::StopArgs),
    /// Let the swarm or a twin go on, or this node in spite of an order
    Resume(halt::ResumeArgs),
    /// The Master Orchestrator
    #[command(subcommand)]
    Mo(mo::MoCommand),
    /// Documents by content id
    #[command(subcommand)]
    Ipfs(ipfs::IpfsCommand),
    /// Show the event log, or follow it
    Events(events::EventsArgs),
    /// Show who did what: tool calls, refusals, acts of the Master Orchestrator
    Audit(events::AuditArgs),
    /// Print the token of the control API, or manage tokens for others
    Token(token::TokenArgs),
    /// Print a completion script for a shell
    Completions(completions::CompletionsArgs),
    /// Write manual pages into a folder
    #[command(hide = true)]
    Manpages {
        /// The folder
        folder: std::path::PathBuf,
    },
}

/// Parses the command line, runs the command and gives the exit code.
pub fn main(program: &dyn NodeProgram) -> ExitCode {
    let cli = match Cli::try_parse_from(texts_last(std::env::args_os())) {
        Ok(cli) => cli,
        Err(error) => {
            // Help, version or bad usage. A closed stdout or stderr does not affect the exit code.
            if error.use_stderr() && wants_json(std::env::args_os().skip(1)) {
                return error::report(&bad_usage(&error).into(), true);
            }
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    let json = cli.global.json;
    match start(cli, program) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error::report(&error, json),
    }
}

/// Moves arguments that start with `-` but cannot be options, such as `- buy milk`, after all options.
fn texts_last(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let arguments: Vec<OsString> = arguments.collect();
    let is_text = |argument: &OsString| {
        let text = argument.to_string_lossy();
        let mut words = text.split_whitespace();
        let first = words.next().unwrap_or_default();
        first.starts_with('-') && !first.contains('=') && words.next().is_some()
    };
    if arguments.iter().any(|argument| argument == "--") {
        return arguments;
    }
    let (texts, mut options): (Vec<OsString>, Vec<OsString>) =
        arguments.into_iter().partition(is_text);
    if !texts.is_empty() {
        options.push("--".into());
        options.extend(texts);
    }
    options
}

/// Whether `--json` is among arguments that could not be parsed.
fn wants_json(mut arguments: impl Iterator<Item = OsString>) -> bool {
    arguments
        .by_ref()
        .take_while(|argument| argument != "--")
        .any(|argument| argument == "--json")
}

/// Converts a clap usage error into a [`CliError`]. Its first line is the cause, the rest is help.
fn bad_usage(error: &clap::Error) -> CliError {
    if error.kind() == clap::error::ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        return CliError::usage(
            "the command needs a subcommand",
            "`--help` after the command shows what it takes",
        );
    }
    let text = error.to_string();
    let first = text.lines().next().unwrap_or_default();
    let cause = first.strip_prefix("error: ").unwrap_or(first);
    let more = text
        .lines()
        .skip(1)
        .map(str::trim)
        .take_while(|line| !line.starts_with("Usage:"))
        .filter(|line| !line.is_empty());
    let cause = std::iter::once(cause).chain(more).collect::<Vec<_>>();
    CliError::usage(
        cause.join(" "),
        "`--help` after the command shows what it takes",
    )
}

fn start(cli: Cli, program: &dyn NodeProgram) -> anyhow::Result<()> {
    c_library::resolve_without_modules();
    let ctx = Context::new(cli.global)?;
    let starts_a_node = matches!(
        cli.command,
        Command::Demo(_) | Command::Run(_) | Command::Up(_) | Command::Bootstrap(_)
    );
    let mut builder = if starts_a_node {
        tokio::runtime::Builder::new_multi_thread()
    } else {
        tokio::runtime::Builder::new_current_thread()
    };
    c_library::share_one_heap();
    // Four worker threads are enough for a node, even with many cores, and each one costs memory.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    builder.worker_threads(cores.min(4));
    let runtime = builder.enable_all().build()?;
    let result = runtime.block_on(dispatch(cli.command, &ctx, program));
    // Leftover blocking tasks (a name lookup, a read of stdin) must not keep the process alive.
    runtime.shutdown_background();
    result
}

async fn dispatch(
    command: Command,
    ctx: &Context,
    program: &dyn NodeProgram,
) -> anyhow::Result<()> {
    match command {
        Command::Demo(args) => demo::demo(args, ctx).await,
        Command::Run(args) => program.run(args.checked(ctx)?, ctx, false).await,
        Command::Up(args) => program.run(args.into_run().checked(ctx)?, ctx, true).await,
        Command::Bootstrap(args) => {
            program
                .run(args.meeting_point().checked(ctx)?, ctx, false)
                .await
        }
        Command::Swarm(command) => swarm::swarm(command, ctx).await,
        Command::Status => status::status(ctx).await,
        Command::Peers(args) => peers::peers(args, ctx).await,
        Command::Doctor => doctor::doctor(ctx).await,
        Command::Ask(args) => ask::ask(args, ctx).await,
        Command::Approvals(args) => approvals::approvals(args, ctx).await,
        Command::Caller(command) => caller::caller(command, ctx).await,
        Command::Approve(args) => approvals::decide(args, true, ctx).await,
        Command::Deny(args) => approvals::decide(args, false, ctx).await,
        Command::Schedule(command) => schedule::schedule(command, ctx).await,
        Command::Ui(args) => ui::ui(args, ctx).await,
        Command::Service(command) => service::service(command, ctx).await,
        Command::Update(command) => update::update(command, ctx, program).await,
        Command::Manpages { folder } => completions::manpages(&folder, ctx),
        Command::Folder(command) => folder::folder(command, ctx).await,
        Command::Skill(command) => skill::skill(command, ctx).await,
        Command::Plan(args) => ask::plan(args, ctx).await,
        Command::Twin(command) => twin::twin(command, ctx).await,
        Command::Memory(command) => memory::memory(command, ctx).await,
        Command::Emotion(command) => emotion::emotion(command, ctx).await,
        Command::Act(command) => act::act(command, ctx).await,
        Command::Tool(command) => tool::tool(command, ctx).await,
        Command::Plugin(command) => plugin::plugin(command, ctx).await,
        Command::Agent(command) => agent::agent(command, ctx).await,
        Command::Mcp(command) => mcp::mcp(command, ctx).await,
        Command::Model(command) => model::model(command, ctx).await,
        Command::Playbook(command) => playbook::playbook(command, ctx, program).await,
        Command::Artifact(command) => artifact::artifact(command, ctx).await,
        Command::Msg(command) => msg::msg(command, ctx).await,
        Command::Cred(command) => cred::cred(command, ctx).await,
        Command::Did(args) => did::did(args, ctx),
        Command::Backup(args) => backup::backup(args, ctx).await,
        Command::Restore(args) => backup::restore(args, ctx).await,
        Command::Key(command) => key::key(command, ctx).await,
        Command::Stop(args) => halt::stop(args, ctx).await,
        Command::Resume(args) => halt::resume(args, ctx).await,
        Command::Mo(command) => mo::mo(command, ctx).await,
        Command::Ipfs(command) => tokio::select! {
            done = ipfs::ipfs(command, ctx) => done,
            // Dropping the command's future removes partly saved files.
            Ok(()) = tokio::signal::ctrl_c() => Err(interrupted().into()),
        },
        Command::Events(args) => events::events(args, ctx).await,
        Command::Audit(args) => events::audit(args, ctx).await,
        Command::Token(args) => token::token(args, ctx).await,
        Command::Phone(command) => phone::phone(command, ctx).await,
        Command::Completions(args) => completions::completions(&args, ctx),
    }
}

/// The exit code after Ctrl-C.
const INTERRUPTED: u8 = 130;

/// The user pressed Ctrl-C.
fn interrupted() -> CliError {
    CliError {
        code: INTERRUPTED,
        ..CliError::new("stopped by Ctrl-C", "the same command starts again")
    }
}

#[cfg(test)]
mod tests;
