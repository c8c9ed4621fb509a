//! `pagi service`: the node as a systemd user unit or a launchd agent.

mod definition;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use pagi_api::swarm::NodeInfo;
use pagi_identity::KeyStore;
use serde_json::json;

use self::definition::{Definition, LABEL};
use crate::{CliError, Context, key::PassphraseArg};

const UNIT: &str = "pagi.service";
/// Environment variables that the service inherits from the shell. `PATH` is needed to find MCP servers. Secrets
/// are left out, since they do not belong in the service file.
const INHERITED: [&str; 5] = [
    "PATH",
    "PAGI_LLM_URL",
    "PAGI_LLM_MODEL",
    "PAGI_LLM_FALLBACK",
    "PAGI_PASSPHRASE_COMMAND",
];

/// `pagi service …`.
#[derive(Debug, clap::Subcommand)]
pub enum ServiceCommand {
    /// Start the node now, at each login, and whenever it fails
    Install {
        /// Only print the service's definition
        #[arg(long)]
        print: bool,
        /// The most memory for the node and its tools, such as 2G or 50% (systemd only)
        #[arg(long, value_name = "SIZE", default_value = "4G", value_parser = memory_size)]
        memory_max: String,
        #[command(flatten)]
        passphrase: PassphraseArg,
    },
    /// Stop the node and remove the service; the data stays
    Remove,
    /// Say whether the service is installed and running
    Status,
}

/// Validates a memory limit, because systemd would ignore one that it cannot parse.
fn memory_size(text: &str) -> Result<String, &'static str> {
    let most = if text.ends_with('%') { 100 } else { u32::MAX };
    let number = text
        .strip_suffix(['M', 'G', '%'])
        .and_then(|number| number.parse().ok());
    number
        .filter(|number| (1..=most).contains(number))
        .map(|_| text.to_owned())
        .ok_or("write it like 512M, 2G or 50%")
}

#[derive(Clone, Copy)]
enum Manager {
    Systemd,
    Launchd,
}

impl Manager {
    const HERE: Self = if cfg!(target_os = "macos") {
        Self::Launchd
    } else {
        Self::Systemd
    };

    fn file(self) -> Result<PathBuf, CliError> {
        let folders = directories::BaseDirs::new()
            .ok_or_else(|| CliError::new("there is no home directory", "set HOME"))?;
        Ok(match self {
            Self::Systemd => folders.config_dir().join("systemd/user").join(UNIT),
            Self::Launchd => folders
                .home_dir()
                .join(format!("Library/LaunchAgents/{LABEL}.plist")),
        })
    }

    fn log_hint(self) -> &'static str {
        match self {
            Self::Systemd => "`journalctl --user -u pagi` shows the log",
            Self::Launchd => "the log is service.log in the data directory",
        }
    }

    fn call(self, arguments: &[&str]) -> Result<(), CliError> {
        let (program, scope) = match self {
            Self::Systemd => ("systemctl", Some("--user")),
            Self::Launchd => ("launchctl", None),
        };
        let cause = match Command::new(program).args(scope).args(arguments).output() {
            Ok(output) if output.status.success() => return Ok(()),
            Ok(output) => String::from_utf8_lossy(&output.stderr)
                .lines()
                .next()
                .unwrap_or_default()
                .to_owned(),
            Err(error) => error.to_string(),
        };
        Err(CliError::new(
            format!("{program}: {cause}"),
            self.log_hint(),
        ))
    }

    fn reach(self) -> Result<(), CliError> {
        match self { Self::Systemd => self.call(&["show-environment"]), Self::Launchd => self.call(&["print", &launchd_domain()]) }
            .map_err(|error| CliError::new(error.cause, "run this in a login of your own, not under su or sudo; without a service manager, use `pagi up`"))
    }

    fn is_active(self) -> bool {
        match self {
            Self::Systemd => self.call(&["is-active", UNIT]),
            Self::Launchd => self.call(&["list", LABEL]),
        }
        .is_ok()
    }

    fn start(self, file: &Path) -> Result<(), CliError> {
        match self {
            Self::Systemd => {
                self.call(&["daemon-reload"])?;
                self.call(&["enable", UNIT])?;
                self.call(&["restart", UNIT])
            }
            Self::Launchd => {
                self.stop()?;
                self.call(&["bootstrap", &launchd_domain(), &file.to_string_lossy()])
            }
        }
    }

    fn stop(self) -> Result<(), CliError> {
        match self {
            Self::Systemd => self.call(&["disable", "--now", UNIT]),
            Self::Launchd if self.is_active() => {
                self.call(&["bootout", &format!("{}/{LABEL}", launchd_domain())])
            }
            Self::Launchd => Ok(()),
        }
    }
}

fn launchd_domain() -> String {
    format!("gui/{}", rustix::process::getuid().as_raw())
}

/// This program by its name on `PATH` if it has one, since package managers move the real file at each upgrade.
fn stable_path() -> std::io::Result<PathBuf> {
    let me = std::env::current_exe()?.canonicalize()?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let named = std::env::split_paths(&path)
        .map(|folder| folder.join("pagi"))
        .find(|named| named.is_absolute() && named.canonicalize().is_ok_and(|real| real == me));
    Ok(named.unwrap_or(me))
}

fn define(ctx: &Context, passphrase: PassphraseArg) -> anyhow::Result<Definition> {
    let text = |path: &Path| {
        path.to_str()
            .map(str::to_owned)
            .ok_or_else(|| CliError::new(format!("{} is not UTF-8", path.display()), "rename it"))
    };
    let mut environment: Vec<_> = INHERITED
        .into_iter()
        .filter_map(|name| Some((name, std::env::var(name).ok()?)))
        .collect();
    environment.extend(ctx.control.clone().map(|address| ("PAGI_CONTROL", address)));
    if let Some(file) = passphrase.passphrase_file {
        environment.push(("PAGI_PASSPHRASE_FILE", text(&std::path::absolute(file)?)?));
    } else if KeyStore::needs_passphrase(&ctx.data_dir.join("keys"))
        && std::env::var_os("PAGI_PASSPHRASE_COMMAND").is_none()
    {
        return Err(CliError::new(
            "a service cannot ask for the passphrase of the keys",
            "give --passphrase-file FILE, or set PAGI_PASSPHRASE_COMMAND",
        )
        .into());
    }
    if std::env::var_os("PAGI_LLM_API_KEY").is_some() {
        ctx.note("PAGI_LLM_API_KEY is not copied; under systemd, put it into service.env in the data directory");
    }
    Ok(Definition {
        program: text(&stable_path()?)?,
        data_dir: text(&ctx.data_dir)?,
        environment,
    })
}

/// Runs a `pagi service` command.
pub async fn service(command: ServiceCommand, ctx: &Context) -> anyhow::Result<()> {
    let (manager, file) = (Manager::HERE, Manager::HERE.file()?);
    let local = ctx.local_client();
    match command {
        ServiceCommand::Install {
            print,
            memory_max,
            passphrase,
        } => {
            let definition = define(ctx, passphrase)?;
            let text = match manager {
                Manager::Systemd => definition.unit(&memory_max),
                Manager::Launchd => definition.plist(),
            };
            if print {
                return ctx.show(
                    &json!({"file": file.to_string_lossy(), "text": text}),
                    || text,
                );
            }
            manager.reach()?;
            if !manager.is_active() && local.get::<NodeInfo>("/status").await.is_ok() {
                return Err(CliError::new(
                    "a node already runs on this data directory",
                    "stop it with Ctrl-C, then install the service",
                )
                .into());
            }
            fs::create_dir_all(&ctx.data_dir)?;
            file.parent().map_or(Ok(()), fs::create_dir_all)?;
            fs::write(&file, text)?;
            manager.start(&file)?;
        }
        ServiceCommand::Remove if file.exists() => {
            manager.reach()?;
            manager.stop()?;
            fs::remove_file(&file)?;
            if let Manager::Systemd = manager {
                manager.call(&["daemon-reload"])?;
            }
        }
        ServiceCommand::Remove | ServiceCommand::Status => {}
    }
    let (installed, running) = (file.exists(), manager.is_active());
    ctx.show(
        &json!({"installed": installed, "running": running, "file": file.to_string_lossy()}),
        || match (installed, running) {
            (false, _) => {
                "the service is not installed; `pagi service install` sets it up".to_owned()
            }
            (true, true) => format!(
                "the service runs, and starts at each login ({})\n{}",
                file.display(),
                manager.log_hint()
            ),
            (true, false) => format!(
                "the service is installed but does not run; {}",
                manager.log_hint()
            ),
        },
    )
}
