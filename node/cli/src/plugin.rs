//! `pagi plugin`.

mod new;

use std::{
    io::IsTerminal,
    path::{Path, PathBuf},
};

use clap::Subcommand;
use pagi_api::tools::{BRIDGES, InstallPlugin, Plugin, Powers};

use super::{CliError, Context};
use crate::{
    client::encode,
    mcp::{absolute, variables},
    render::{self, Table},
};

/// First-party plugins that are part of the node, and how each is turned on.
const BUILT_IN: [(&str, &str); 2] = [
    (
        "pinning",
        "`pin_remote` and `list_remote_pins` are built in; `pagi ipfs remote add NAME URL TOKEN_FILE` turns them on",
    ),
    (
        "updater",
        "`check_update` and `apply_update` are built in; `pagi update trust DID` turns them on",
    ),
];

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
        /// Its folder, with a manifest.toml; or activitypub, chat, ocm, pinning or updater
        #[arg(value_name = "DIR|NAME")]
        folder: PathBuf,
        /// NAME=VALUE or NAME=@FILE, a setting of a first-party plugin
        #[arg(long)]
        set: Vec<String>,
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
        PluginCommand::List => {
            let plugins: Vec<Plugin> = ctx.client()?.get("/plugins").await?;
            ctx.show(&plugins, || list(ctx, &plugins))
        }
        PluginCommand::Install {
            folder,
            set,
            read,
            write,
            host,
            secret,
            clock,
            network,
        } => {
            let name = folder.to_str().unwrap_or_default();
            if let Some((_, how)) = BUILT_IN.iter().find(|(own, _)| *own == name) {
                let shown = serde_json::json!({"name": name, "built_in": true});
                return ctx.show(&shown, || (*how).to_owned());
            }
            let mut settings = variables(&set)?;
            for value in settings.values_mut() {
                *value = value_or_file(std::mem::take(value))?;
            }
            let is_bridge = BRIDGES.contains(&name);
            let request = InstallPlugin {
                path: if is_bridge {
                    name.to_owned()
                } else {
                    real_path(&folder)?
                },
                settings,
                powers: Powers {
                    read: absolute(&read)?,
                    write: absolute(&write)?,
                    hosts: host,
                    secrets: variables(&secret)?,
                    clock,
                    network,
                },
            };
            let client = ctx.client()?;
            if !ctx.json && std::io::stderr().is_terminal() {
                ctx.note("installing; this may take a while");
            }
            let plugin: Plugin = client.post("/plugins", &request).await?;
            ctx.show(&plugin, || installed(&plugin, is_bridge))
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

/// `value`, or the text of the file that `@FILE` names: a secret in a command would stay in the shell's history.
/// A Matrix id begins with `@` too, and has a `:` but no `/`.
pub(crate) fn value_or_file(value: String) -> Result<String, CliError> {
    let file = value.strip_prefix('@');
    let Some(file) = file.filter(|file| file.contains('/') || !file.contains(':')) else {
        return Ok(value);
    };
    let text = std::fs::read_to_string(file).map_err(|error| {
        CliError::usage(
            format!("cannot read {file}: {error}"),
            "after `@`, name a file that holds the value",
        )
    })?;
    Ok(text.trim().to_owned())
}

fn real_path(folder: &Path) -> Result<String, CliError> {
    let path = std::fs::canonicalize(folder).map_err(|error| {
        CliError::new(
            format!("cannot use {}: {error}", folder.display()),
            "name the plugin's folder, the one with its manifest.toml; `pagi plugin install --help` has the names of ours",
        )
    })?;
    let cause = || format!("the path {} is not text", path.display());
    let text = path.to_str().map(str::to_owned);
    text.ok_or_else(|| CliError::usage(cause(), "rename the folder"))
}

fn installed(plugin: &Plugin, is_bridge: bool) -> String {
    let mut first = format!("installed {} {}", plugin.name, plugin.version);
    if !plugin.tools.is_empty() {
        first = format!("{first} with {}", plugin.tools.join(", "));
    }
    let needs = plugin
        .needs
        .iter()
        .map(|need| format!("  it asks for: {need}"));
    let powers = plugin
        .powers
        .iter()
        .map(|power| format!("  granted: it {power}"));
    let lines = std::iter::once(first).chain(needs).chain(powers);
    let lines: Vec<String> = lines
        .map(|line| render::clean_text(&line.replace('\n', " ")))
        .collect();
    let next = match plugin.tools.first() {
        _ if is_bridge => {
            "it runs whenever the node does; `pagi plugin list` shows how it is".to_owned()
        }
        tool => format!(
            "a twin may call it once you say so: pagi tool allow {}",
            render::clean_line(tool.map_or("NAME", String::as_str))
        ),
    };
    format!("{}\n{}", lines.join("\n"), render::dim(&next))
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
