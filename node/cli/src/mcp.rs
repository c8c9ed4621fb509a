//! `pagi mcp`: MCP servers, whose tools the twins can use.

use std::{collections::BTreeMap, io::IsTerminal, path::PathBuf};

use clap::{Args, Subcommand};
use pagi_api::mcp::{AddMcpServer, Launch, McpServer};
use serde::Deserialize;

use super::{CliError, Context};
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
    Add(AddArgs),
    /// Take in the servers of a file that another program has, such as .mcp.json or claude_desktop_config.json
    Import {
        /// The file
        file: PathBuf,
    },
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
    /// A folder it may change, besides those in its arguments
    #[arg(long, value_name = "DIR")]
    write: Vec<PathBuf>,
    /// Give it no network
    #[arg(long)]
    no_network: bool,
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

/// A file with servers. Most programs call them `mcpServers`, some `servers`.
#[derive(Deserialize)]
struct Foreign {
    #[serde(alias = "servers", rename = "mcpServers", default)]
    servers: BTreeMap<String, Launch>,
}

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
                    no_sandbox: args.no_sandbox,
                    timeout_s: args.timeout,
                    ..Launch::default()
                },
            };
            let server = add(&client, &request, ctx).await?;
            ctx.show(&server, || told(&server))
        }
        McpCommand::Test { name } => {
            let server: McpServer = client
                .post(
                    &format!("/mcp/servers/{}/test", encode(&name)),
                    &serde_json::json!({}),
                )
                .await?;
            ctx.show(&server, || told(&server))
        }
        McpCommand::Import { file } => import(&client, file, ctx).await,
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

/// Paths as the node needs them, which works in another folder.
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

async fn import(client: &Client, file: PathBuf, ctx: &Context) -> anyhow::Result<()> {
    let place = file.display().to_string();
    let text = std::fs::read_to_string(&file).map_err(|error| {
        CliError::new(
            format!("{place} cannot be read: {error}"),
            "name another file",
        )
    })?;
    let found: Foreign = serde_json::from_str(&text).map_err(|error| {
        CliError::new(
            format!("{place} has no MCP servers: {error}"),
            "it is JSON with `mcpServers`",
        )
    })?;
    let (mut added, mut left) = (Vec::new(), Vec::new());
    for (name, server) in found.servers {
        // A file cannot switch the sandbox off.
        let request = AddMcpServer {
            name: name.clone(),
            launch: Launch {
                no_sandbox: false,
                write: Vec::new(),
                ..server
            },
        };
        match add(client, &request, ctx).await {
            Ok(server) => added.push(server),
            Err(error) => left.push(format!("{name}: {}", error.cause)),
        }
    }
    ctx.show(&added, || {
        let lines: Vec<String> = added.iter().map(told).collect();
        lines.join("\n")
    })?;
    if left.is_empty() {
        return Ok(());
    }
    let cause = format!("not taken in: {}", left.join("; "));
    Err(CliError::after_output(
        cause,
        "correct them in the file, or add each with `pagi mcp add`",
    )
    .into())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_of_other_programs_are_read() {
        for text in [
            r#"{"mcpServers": {"a": {"command": "x", "args": ["1"]}}, "other": 1}"#,
            r#"{"servers": {"a": {"type": "stdio", "command": "x", "args": ["1"]}}}"#,
        ] {
            let found: Foreign = serde_json::from_str(text).unwrap();
            assert_eq!(found.servers["a"].command, "x");
        }
        assert_eq!(
            variable("A=b=c").unwrap(),
            ("A".to_owned(), "b=c".to_owned())
        );
        assert!(variable("=b").is_err() && variable("A").is_err());
    }
}
