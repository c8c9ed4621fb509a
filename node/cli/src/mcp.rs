//! `pagi mcp`: MCP servers, whose tools the twins can use.

mod import;

use std::{collections::BTreeMap, io::IsTerminal, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use pagi_api::{
    approvals::{ApprovalState, Approvals},
    mcp::{AddMcpServer, Launch, McpServer, STDIO_UPGRADE},
};
use tokio::io::AsyncWriteExt;

use super::{CliError, Context, approvals};
use crate::{
    client::{Client, encode},
    render::{self, Table},
};

/// `pagi mcp …`.
#[derive(Debug, Subcommand)]
pub enum McpCommand {
    /// List the MCP servers and their tools
    List,
    /// Start an MCP server and take in its tools
    #[command(after_help = EXAMPLE)]
    Add(Box<AddArgs>),
    /// Take in the servers of Claude, Cursor, VS Code and Codex
    Import(import::ImportArgs),
    /// Be an MCP server on standard input and output, for a client to start
    Serve,
    /// Check that a server answers, and log in if it wants that
    Test {
        /// Its name
        name: String,
    },
    /// End an MCP server and take its tools away
    Remove {
        /// Its name
        name: String,
    },
}

const EXAMPLE: &str =
    "Example:\n  pagi mcp add files -- npx -y @modelcontextprotocol/server-filesystem ~/notes";

/// `pagi mcp add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// The name it gets here
    name: String,
    /// A variable of its environment, such as a key it needs; it gets none of the node's
    #[arg(long = "env", value_name = "NAME=VALUE")]
    env: Vec<String>,
    /// The address of a server that speaks Streamable HTTP
    #[arg(conflicts_with = "command")]
    url: Option<String>,
    /// A header to send there
    #[arg(long, value_name = "NAME=VALUE")]
    header: Vec<String>,
    /// An OAuth client id, for a server that does not register clients by itself
    #[arg(long, requires = "url")]
    client_id: Option<String>,
    /// The secret of that client
    #[arg(long, requires = "client_id")]
    client_secret: Option<String>,
    /// A folder it may change, besides those in its arguments
    #[arg(long, value_name = "DIR")]
    write: Vec<PathBuf>,
    /// Give it no network
    #[arg(long)]
    no_network: bool,
    /// Let it open any of your files to other users, by changing modes and owners
    #[arg(long)]
    allow_chmod: bool,
    /// Run it with all your rights
    #[arg(long, conflicts_with = "no_network")]
    no_sandbox: bool,
    /// How long a call may go without answer or progress [default: 60]
    #[arg(long, value_name = "SECONDS")]
    timeout: Option<u64>,
    /// The program and its arguments, behind `--`
    #[arg(last = true, required_unless_present = "url", value_name = "COMMAND")]
    command: Vec<String>,
}

/// How often a waiting command polls the MCP servers' state.
const POLL: Duration = Duration::from_millis(500);

/// Runs a `pagi mcp` command.
pub async fn mcp(command: McpCommand, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    match command {
        McpCommand::List => {
            let servers: Vec<McpServer> = client.get("/mcp/servers").await?;
            ctx.show(&servers, || listed(&servers, ctx.width))
        }
        McpCommand::Add(args) => {
            let mut command = args.command.into_iter();
            let request = AddMcpServer {
                name: args.name,
                launch: Launch {
                    command: command.next().unwrap_or_default(),
                    args: command.collect(),
                    env: variables(&args.env)?,
                    cwd: std::env::current_dir().ok(),
                    url: args.url,
                    headers: variables(&args.header)?,
                    write: absolute(&args.write)?,
                    no_network: args.no_network,
                    allow_chmod: args.allow_chmod,
                    no_sandbox: args.no_sandbox,
                    timeout_s: args.timeout,
                    client_id: args.client_id,
                    client_secret: args.client_secret,
                },
            };
            let server = add(&client, &request, ctx).await?;
            let server = await_login(&client, server, ctx).await?;
            ctx.show(&server, || told(&server))
        }
        McpCommand::Test { name } => {
            let server: McpServer = client
                .post(
                    &format!("/mcp/servers/{}/test", encode(&name)),
                    &serde_json::json!({}),
                )
                .await?;
            let server = await_login(&client, server, ctx).await?;
            ctx.show(&server, || told(&server))
        }
        McpCommand::Import(args) => import::import(&client, args, ctx).await,
        McpCommand::Serve => serve(&client).await,
        McpCommand::Remove { name } => {
            let path = format!("/mcp/servers/{}", encode(&name));
            let server: McpServer = client.delete(&path).await?;
            ctx.show(&server, || {
                format!(
                    "{} and its tools are gone",
                    render::clean_line(&server.name)
                )
            })
        }
    }
}

/// Reads options of the form `NAME=VALUE`.
pub fn variables(pairs: &[String]) -> Result<BTreeMap<String, String>, CliError> {
    pairs.iter().map(|pair| variable(pair)).collect()
}

/// Makes paths absolute, because the node has a different working directory.
pub fn absolute(paths: &[PathBuf]) -> std::io::Result<Vec<PathBuf>> {
    paths.iter().map(std::path::absolute).collect()
}

fn variable(pair: &str) -> Result<(String, String), CliError> {
    let parts = pair.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = parts.ok_or_else(|| {
        CliError::usage(format!("`{pair}` is no variable"), "write it as NAME=VALUE")
    })?;
    Ok((name.to_owned(), value.to_owned()))
}

async fn add(
    client: &Client,
    request: &AddMcpServer,
    ctx: &Context,
) -> Result<McpServer, CliError> {
    if std::io::stderr().is_terminal() {
        ctx.note(&format!("starting {} …", render::clean_line(&request.name)));
    }
    client.post("/mcp/servers", request).await
}

/// At a terminal, waits for a pending login to finish.
async fn await_login(
    client: &Client,
    mut server: McpServer,
    ctx: &Context,
) -> Result<McpServer, CliError> {
    if server.login_url.is_none() || !approvals::can_ask(ctx) {
        return Ok(server);
    }
    ctx.note(&told(&server));
    let again = format!("`pagi mcp test {}` tries again", server.name);
    while server.login_url.is_some() {
        tokio::time::sleep(POLL).await;
        let all: Vec<McpServer> = client.get("/mcp/servers").await?;
        server = all
            .into_iter()
            .find(|one| one.name == server.name)
            .ok_or_else(|| CliError::new("the server was removed", "add it again"))?;
    }
    match server.error {
        Some(error) => Err(CliError::new(error, again)),
        None => Ok(server),
    }
}

/// Connects stdin and stdout to the node's MCP server.
async fn serve(client: &Client) -> anyhow::Result<()> {
    let (mut from_node, mut to_node) =
        tokio::io::split(client.upgrade("/mcp", STDIO_UPGRADE).await?);
    let mut output =
        std::pin::pin!(async { tokio::io::copy(&mut from_node, &mut tokio::io::stdout()).await });
    let mut stdin = tokio::io::stdin();
    tokio::select! {
        sent = tokio::io::copy(&mut stdin, &mut to_node) => sent?,
        _ = &mut output => return Err(CliError::after_output("the node closed the connection", "`pagi up` starts it").into()),
    };
    // Requests that were sent are still answered.
    to_node.shutdown().await?;
    Ok(output.await.map(drop)?)
}

/// While `work` runs, shows the servers' progress at a terminal and puts their questions to the user.
pub async fn attend<T>(client: &Client, ctx: &Context, work: impl Future<Output = T>) -> T {
    if !approvals::can_ask(ctx) {
        return work.await;
    }
    // Older questions belong to other commands.
    let before: Approvals = client.get("/approvals").await.unwrap_or_default();
    let newest = before.calls.first().map_or(0, |call| call.id);
    let watch = async {
        if let Err(error) = watch_servers(client, ctx, newest).await {
            ctx.note(&format!("{error}; `pagi approvals` shows what waits"));
        }
        std::future::pending().await
    };
    tokio::select! {
        result = work => result,
        never = watch => never,
    }
}

async fn watch_servers(client: &Client, ctx: &Context, mut last_asked: u64) -> anyhow::Result<()> {
    let mut shown = BTreeMap::new();
    loop {
        tokio::time::sleep(POLL).await;
        for server in client.get::<Vec<McpServer>>("/mcp/servers").await? {
            if let Some(progress) = server.progress
                && shown.insert(server.name.clone(), progress.clone()).as_ref() != Some(&progress)
            {
                ctx.note(&render::dim(&render::clean_line(&format!(
                    "{}: {progress}",
                    server.name
                ))));
            }
        }
        for call in client
            .get::<Approvals>("/approvals")
            .await?
            .calls
            .iter()
            .rev()
        {
            if call.question.is_some()
                && call.state == ApprovalState::Waiting
                && call.id > last_asked
            {
                last_asked = call.id;
                approvals::ask_one(client, call).await?;
            }
        }
    }
}

fn told(server: &McpServer) -> String {
    let name = render::clean_line(&server.name);
    if let Some(url) = &server.login_url {
        return format!(
            "{name} wants you to log in. Open this page within ten minutes:\n{}",
            render::clean_line(url)
        );
    }
    let mut text = format!(
        "{name} is there, with {}",
        render::count(server.tools.len(), "tool")
    );
    for why in &server.refused {
        text.push_str(&format!("\n  not usable: {}", render::clean_line(why)));
    }
    text
}

fn listed(servers: &[McpServer], width: Option<usize>) -> String {
    if servers.is_empty() {
        return "there is no MCP server yet; `pagi mcp add --help` shows how to add one".to_owned();
    }
    let mut table = Table::new(&["SERVER", "TOOLS", "STATE", "CAN TOUCH", "COMMAND"]);
    for server in servers {
        table.row([
            server.name.clone(),
            server.tools.len().to_string(),
            render::value(&serde_json::json!(server.state)),
            server.touches.join(", "),
            server.command.join(" "),
        ]);
    }
    table.render(width)
}
