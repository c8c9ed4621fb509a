//! `pagi plugin`.

mod new;

use std::{io::IsTerminal, path::PathBuf};

use clap::Subcommand;
use pagi_api::tools::{InstallPlugin, Plugin, Powers};

use super::{CliError, Context};
use crate::{
    client::encode,
    mcp::{absolute, variables},
    render::{self, Table},
};

/// `pagi plugin …`.
#[derive(Debug, Subcommand)]
pub enum PluginCommand {
    /// List the plugins that were found, loaded or not
    List,
    /// Create a folder with a plugin that is ready to build and install
    New {
        /// The name of the plugin, its folder and its first tool
        name: String,
        /// Its language.
        #[command(flatten)]
        language: new::Language,
    },
    /// Try a plugin, copy it into the node and load it, now and at every start
    Install {
        /// Its folder, with a manifest.toml
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// A folder it may read
        #[arg(long)]
        read: Vec<PathBuf>,
        /// A folder it may read and change
        #[arg(long)]
        write: Vec<PathBuf>,
        /// A host name that a component may fetch from
        #[arg(long)]
        host: Vec<String>,
        /// NAME=VALUE for its environment
        #[arg(long)]
        secret: Vec<String>,
        /// Let a component see the date and time
        #[arg(long)]
        clock: bool,
        /// Let a program or library use the network
        #[arg(long)]
        network: bool,
    },
    /// Take an installed plugin away, and what was allowed of its tools
    Remove {
        /// Its name
        name: String,
    },
}

/// Runs a `pagi plugin` command.
pub async fn plugin(command: PluginCommand, ctx: &Context) -> anyhow::Result<()> {
    match command {
        PluginCommand::New { name, language } => new::run(&name, &language, ctx),
        PluginCommand::Install { folder, .. } if folder.as_os_str() == "updater" && !folder.exists() => ctx.show(&serde_json::json!({"name": "updater", "built_in": true}), || "`check_update` and `apply_update` are built in; `pagi update trust DID` turns them on".to_owned()),
PluginCommand::List => {
            let plugins: Vec<Plugin> = ctx.client()?.get("/plugins").await?;
            ctx.show(&plugins, || list(ctx, &plugins))
        }
        PluginCommand::Install {
            folder,
            read,
            write,
            host,
            secret,
            clock,
            network,
        } => {
            let powers = Powers {
                read: absolute(&read)?,
                write: absolute(&write)?,
                hosts: host,
                secrets: variables(&secret)?,
                clock,
                network,
            };
            let path = std::fs::canonicalize(&folder).map_err(|error| {
                CliError::new(
                    format!("cannot use {}: {error}", folder.display()),
                    "name the plugin's folder, the one with its manifest.toml",
                )
            })?;
            let Some(path) = path.to_str().map(str::to_owned) else {
                let cause = format!("the path {} is not text", path.display());
                return Err(CliError::usage(cause, "rename the folder").into());
            };
            let client = ctx.client()?;
            if !ctx.json && std::io::stderr().is_terminal() {
                ctx.note("installing; compiling WebAssembly may take a while");
            }
            let plugin: Plugin = client
                .post("/plugins", &InstallPlugin { path, powers })
                .await?;
            ctx.show(&plugin, || {
                let tools: Vec<String> = plugin
                    .tools
                    .iter()
                    .map(|tool| render::clean_line(tool))
                    .collect();
                let needs = plugin
                    .needs
                    .iter()
                    .map(|need| format!("\n  it asks for: {}", render::clean_line(need)));
                let powers: String = needs
                    .chain(
                        plugin
                            .powers
                            .iter()
                            .map(|power| format!("\n  granted: it {power}")),
                    )
                    .collect();
                let allow = tools.first().map_or("NAME", String::as_str);
                format!(
                    "installed {} {} with {}{powers}\n{}",
                    render::clean_line(&plugin.name),
                    render::clean_line(&plugin.version),
                    tools.join(", "),
                    render::dim(&format!(
                        "a twin may call it once you say so: pagi tool allow {allow}"
                    ))
                )
            })
        }
        PluginCommand::Remove { name } => {
            let path = format!("/plugins/{}", encode(&name));
            let plugin: Plugin = ctx.client()?.delete(&path).await?;
            ctx.show(&plugin, || {
                format!("removed {}", render::clean_line(&plugin.name))
            })
        }
    }
}

fn list(ctx: &Context, plugins: &[Plugin]) -> String {
    if plugins.is_empty() {
        return "no plugins were found".to_owned();
    }
    let mut table = Table::new(&["PLUGIN", "VERSION", "STATE", "FROM", "TOOLS OR ERROR"]);
    for plugin in plugins {
        let (state, detail) = match &plugin.error {
            None => ("loaded", plugin.tools.join(", ")),
            Some(error) => ("failed", format!("{error} ({})", plugin.path)),
        };
        let from = if plugin.installed {
            "installed"
        } else {
            "folder"
        };
        table.row([
            plugin.name.clone(),
            plugin.version.clone(),
            state.to_owned(),
            from.to_owned(),
            detail,
        ]);
    }
    table.render(ctx.width)
}
