//! `pagi mcp import`: the servers that other MCP clients were set up with.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use pagi_api::mcp::{AddMcpServer, Launch, McpServer};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{CliError, Context, approvals, client::Client, render};

/// `pagi mcp import`.
#[derive(Debug, clap::Args)]
pub struct ImportArgs {
    /// Read this file only
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Show what would be added, and start nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before starting the servers
    #[arg(long, short)]
    yes: bool,
}

/// JSON pointers to the server table in each client's file: Claude and Cursor, VS Code, VS Code settings, Codex.
const TABLES: [&str; 4] = ["/mcpServers", "/servers", "/mcp/servers", "/mcp_servers"];

/// A server entry in another client's format. Nothing in it can switch the sandbox off.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Foreign {
    command: String,
    args: Vec<String>,
    env: BTreeMap<String, Value>,
    env_vars: Vec<String>,
    cwd: Option<String>,
    #[serde(alias = "serverUrl")]
    url: Option<String>,
    #[serde(alias = "http_headers")]
    headers: BTreeMap<String, Value>,
    bearer_token_env_var: Option<String>,
    r#type: String,
}

/// A server that was found, without the values of its variables.
#[derive(Serialize)]
struct Found {
    name: String,
    file: PathBuf,
    command: Vec<String>,
    env: Vec<String>,
    tools: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(skip)]
    launch: Option<Launch>,
}

fn usual_files() -> Vec<PathBuf> {
    let mut files =
        Vec::from([".mcp.json", ".vscode/mcp.json", ".cursor/mcp.json"].map(PathBuf::from));
    if let Some(dirs) = directories::BaseDirs::new() {
        files.extend(
            [".claude.json", ".cursor/mcp.json", ".codex/config.toml"]
                .map(|file| dirs.home_dir().join(file)),
        );
        files.extend(
            ["Claude/claude_desktop_config.json", "Code/User/mcp.json"]
                .map(|file| dirs.config_dir().join(file)),
        );
    }
    files.retain(|file| file.is_file());
    files
}

/// Fills in `${NAME}`, `${NAME:-default}`, `${env:NAME}`, `${userHome}` and `${workspaceFolder}`.
fn expand(mut text: &str, workspace: &Path) -> anyhow::Result<String> {
    let mut expanded = String::new();
    while let Some((before, rest)) = text.split_once("${")
        && let Some((inner, after)) = rest.split_once('}')
    {
        let (name, default) = inner
            .split_once(":-")
            .map_or((inner, None), |(name, default)| (name, Some(default)));
        let value = match name {
            "workspaceFolder" => Some(workspace.display().to_string()),
            "userHome" => std::env::var("HOME").ok(),
            _ if name.contains("PAGI_") => bail!("it asks for {name}, which is the node's own"),
            _ => std::env::var(name.trim_start_matches("env:")).ok(),
        };
        expanded.extend([
            before,
            value
                .as_deref()
                .or(default)
                .with_context(|| format!("it needs a value for ${{{name}}}"))?,
        ]);
        text = after;
    }
    Ok(expanded + text)
}

impl Foreign {
    fn launch(mut self, workspace: &Path) -> anyhow::Result<Launch> {
        if self.r#type == "sse" {
            bail!(
                "it uses the old SSE transport; most such servers also have an address ending in /mcp"
            );
        }
        self.env.extend(
            self.env_vars
                .iter()
                .map(|name| (name.clone(), format!("${{{name}}}").into())),
        );
        self.headers.extend(
            self.bearer_token_env_var
                .map(|name| ("Authorization".into(), format!("Bearer ${{{name}}}").into())),
        );
        let text = |text: &String| expand(text, workspace);
        let table = |table: BTreeMap<String, Value>| -> anyhow::Result<_> {
            table
                .into_iter()
                .map(|(name, value)| {
                    Ok((
                        name,
                        match &value {
                            Value::String(value) => text(value)?,
                            other => other.to_string(),
                        },
                    ))
                })
                .collect()
        };
        Ok(Launch {
            command: text(&self.command)?,
            args: self.args.iter().map(text).collect::<Result<_, _>>()?,
            env: table(self.env)?,
            cwd: Some(workspace.join(text(&self.cwd.unwrap_or_default())?)),
            url: self.url.as_ref().map(text).transpose()?,
            headers: table(self.headers)?,
            ..Launch::default()
        })
    }
}

/// Converts `name` into a server name that the node accepts.
fn plain_name(name: &str) -> String {
    let last = name.rsplit('/').next().unwrap_or(name).replace("__", "_");
    let words: Vec<&str> = last
        .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
        .filter(|word| !word.is_empty())
        .collect();
    let prefix = if last.starts_with(|c: char| c.is_ascii_digit()) {
        "mcp-"
    } else {
        ""
    };
    format!("{:.24}", prefix.to_owned() + &words.join("-"))
        .trim_matches('_')
        .to_owned()
}

fn read(file: &Path) -> anyhow::Result<Vec<Found>> {
    let text = std::fs::read_to_string(file)?;
    let text = text.trim_start_matches('\u{feff}');
    let document: Value = if file.extension().is_some_and(|kind| kind == "toml") {
        // The full error quotes the line, which may hold a secret.
        toml::from_str(text).map_err(|error| anyhow::anyhow!("{}", error.message()))?
    } else {
        jsonc_parser::parse_to_serde_value(text, &Default::default())?
    };
    let mut workspace = std::path::absolute(file)?;
    while workspace.pop() && (workspace.ends_with(".vscode") || workspace.ends_with(".cursor")) {}
    let entries = TABLES
        .iter()
        .filter_map(|at| document.pointer(at)?.as_object())
        .flatten();
    let enabled =
        entries.filter(|(_, entry)| entry["disabled"] != true && entry["enabled"] != false);
    Ok(enabled
        .map(|(name, entry)| {
            let mut found = Found {
                name: plain_name(name),
                file: file.to_owned(),
                command: Vec::new(),
                env: Vec::new(),
                tools: Vec::new(),
                error: None,
                launch: None,
            };
            let launch = Foreign::deserialize(entry)
                .ok()
                .context("one of its fields has the wrong type")
                .and_then(|server| {
                    found.command = [server.url.as_ref().unwrap_or(&server.command)]
                        .into_iter()
                        .chain(&server.args)
                        .cloned()
                        .collect();
                    server.launch(&workspace)
                });
            match launch {
                Ok(launch) => {
                    found.env = launch
                        .env
                        .keys()
                        .chain(launch.headers.keys())
                        .cloned()
                        .collect();
                    // Also list the user's environment variables that the server would receive.
                    found
                        .env
                        .extend(entry.to_string().split("${").skip(1).filter_map(|rest| {
                            Some(format!("${}", rest.split('}').next()?.split(":-").next()?))
                        }));
                    found.env.extend(
                        entry["bearer_token_env_var"]
                            .as_str()
                            .map(|name| format!("${name}")),
                    );
                    found.launch = Some(launch);
                }
                Err(error) => found.error = Some(error.to_string()),
            }
            found
        })
        .collect())
}

fn preview(found: &[Found]) -> String {
    let lines = found.iter().flat_map(|one| {
        [
            Some(format!(
                "{} (from {}): {}",
                one.name,
                one.file.display(),
                one.command.join(" ")
            )),
            (!one.env.is_empty()).then(|| format!("- with {}", one.env.join(", "))),
            one.error
                .as_ref()
                .map(|error| format!("- cannot be added: {error}")),
        ]
    });
    lines
        .flatten()
        .map(|line| render::clean_line(&line))
        .collect::<Vec<_>>()
        .join("\n")
}

fn find(from: Option<&Path>, ctx: &Context) -> Result<Vec<Found>, CliError> {
    let mut found = Vec::new();
    for file in from.map_or_else(usual_files, |file| vec![file.to_owned()]) {
        match read(&file).map_err(|error| format!("{} cannot be read: {error}", file.display())) {
            Ok(servers) => found.extend(servers),
            Err(cause) if from.is_some() => {
                return Err(CliError::new(
                    cause,
                    "name an MCP client's JSON or TOML file",
                ));
            }
            Err(cause) => ctx.note(&render::clean_line(&cause)),
        }
    }
    for at in 0..found.len() {
        if found[..at]
            .iter()
            .any(|other| other.name == found[at].name && other.command != found[at].command)
        {
            found[at].name = format!("{:.20}-{at}", found[at].name);
        }
    }
    if found.is_empty() {
        return Err(CliError::new(
            "no MCP server was found",
            "name a client's file with --from, or use `pagi mcp add`",
        ));
    }
    Ok(found)
}

/// Shows the servers, asks, and adds those that the node does not have yet.
pub(super) async fn import(client: &Client, args: ImportArgs, ctx: &Context) -> anyhow::Result<()> {
    let mut found = find(args.from.as_deref(), ctx)?;
    if args.dry_run {
        return ctx.show(&found, || preview(&found));
    }
    let mut known: Vec<McpServer> = client.get("/mcp/servers").await?;
    ctx.note(&preview(&found));
    // A file in the working directory may come from an untrusted repository.
    let agreed = args.yes
        || if approvals::can_ask(ctx) {
            approvals::prompt("Start and add them? [y/N] ")
                .await?
                .starts_with(['y', 'Y'])
        } else {
            args.from.is_some()
        };
    if !agreed {
        return Err(CliError::new("nothing was added", "`pagi mcp import --yes` adds them").into());
    }
    let mut lines = Vec::new();
    for one in &mut found {
        let Some(launch) = one.launch.take() else {
            continue;
        };
        let is_this_node = Path::new(&launch.command).ends_with("pagi");
        if is_this_node || known.iter().any(|server| server.name == one.name) {
            lines.push(format!("{} is there already, and stays as it is", one.name));
            continue;
        }
        match super::add(
            client,
            &AddMcpServer {
                name: one.name.clone(),
                launch,
            },
            ctx,
        )
        .await
        {
            Ok(server) => {
                lines.push(super::told(&server));
                one.tools.clone_from(&server.tools);
                known.push(server);
            }
            Err(error) => one.error = Some(error.cause),
        }
    }
    ctx.show(&found, || lines.join("\n"))?;
    let failed: Vec<String> = found
        .iter()
        .filter_map(|one| Some(format!("{}: {}", one.name, one.error.as_ref()?)))
        .collect();
    if failed.is_empty() {
        return Ok(());
    }
    Err(CliError::after_output(
        format!("not added: {}", failed.join("; ")),
        "add each with `pagi mcp add`",
    )
    .into())
}
