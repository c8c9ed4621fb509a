//! `pagi model pull`: from a folder, from the swarm, or, with the user's consent, from the model hub.

use std::{path::PathBuf, time::Instant};

use clap::Args;
use pagi_api::models::{ModelsView, PeerModels};
use pagi_model::{CATALOGUE, Files, Installed, Known, ModelFault, Progress, Source, Use, known};

use super::{no_such, reload};
use crate::{
    CliError, Context, approvals,
    client::{Client, encode},
    context::write_stderr_part,
    ipfs::progress::bytes,
};

/// `pagi model pull`.
#[derive(Debug, Args)]
pub struct PullArgs {
    /// The models [default: those that are best to begin with, for meaning, notes and text]
    names: Vec<String>,
    /// Take the files from this folder instead of the network
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// Download from huggingface.co what the swarm does not have, without asking
    #[arg(long, short, conflicts_with = "offline")]
    yes: bool,
    /// Take models from the swarm alone
    #[arg(long)]
    offline: bool,
}

/// Installs models.
pub(super) async fn pull(args: PullArgs, ctx: &Context, files: &Files) -> anyhow::Result<()> {
    let named = args
        .names
        .iter()
        .map(|name| known(name).ok_or_else(|| no_such(name)));
    let mut wanted: Vec<&Known> = named.collect::<Result<_, _>>()?;
    if wanted.is_empty() {
        let first = |wanted| CATALOGUE.iter().find(|known| known.r#use == wanted);
        wanted.extend(Use::ALL.into_iter().filter_map(first));
    }
    let installed = |model: &Known| {
        files
            .installed()
            .into_iter()
            .find(|one| one.name == model.name)
    };
    let client = ctx.client()?;
    // If the node is not running, there are no peers to ask.
    let swarm: ModelsView = client.get("/models").await.unwrap_or_default();
    let mut missing = Vec::new();
    for model in wanted.iter().copied() {
        if installed(model).is_some() {
            ctx.note(&format!("{} is installed already", model.name));
        } else if let Some(folder) = args.from.clone() {
            announce(ctx, model, model.size(), &folder.display().to_string());
            let (files, mut line) = (files.clone(), Line::new(ctx));
            let take = move || {
                files.take(model, &folder, &mut |part| {
                    line.show(Progress::Prepared(part))
                })
            };
            let taken = tokio::task::spawn_blocking(take).await?;
            taken.map_err(|error| {
                CliError::new(
                    error.to_string(),
                    "name the folder with the files of the model's page",
                )
            })?;
        } else if !from_swarm(ctx, &client, files, model, &swarm.peers).await {
            missing.push(model);
        }
    }
    if !missing.is_empty() {
        may_use_hub(ctx, &args, &missing).await?;
    }
    for model in missing {
        announce(
            ctx,
            model,
            model.size(),
            &format!("{}/{}", pagi_model::hub(), model.repository),
        );
        let mut line = Line::new(ctx);
        let fetched = files
            .fetch(model, &mut |progress| line.show(progress))
            .await;
        fetched.map_err(|error| {
            CliError::new(error.to_string(), "try again; what was downloaded is kept")
        })?;
    }
    // Errors are ignored: the reload only lets the node prepare, and the next goal finds the models anyway.
    let _ = reload(ctx).await;
    let got: Vec<Installed> = wanted.into_iter().filter_map(installed).collect();
    ctx.show(&got, || summary(files, &got))
}

/// Says that `models` are ready, and how to choose those that another model comes before.
fn summary(files: &Files, models: &[Installed]) -> String {
    let is_used = |model: &&Installed| files.in_use(model.r#use).as_ref() == Some(model);
    let (used, unused): (Vec<_>, Vec<_>) = models.iter().partition(is_used);
    let names: Vec<&str> = used.iter().map(|model| model.name.as_str()).collect();
    let mut lines = Vec::new();
    if !names.is_empty() {
        lines.push(format!(
            "ready: {}; a running node uses them from the next goal on",
            names.join(", ")
        ));
    }
    for Installed { name, r#use, .. } in unused {
        lines.push(format!(
            "ready, but another model is used for {use}: `pagi model use {name}` changes that"
        ));
    }
    lines.join("\n")
}

fn announce(ctx: &Context, model: &Known, size: u64, source: &str) {
    ctx.note(&format!(
        "{}: {} from {source} ({})",
        model.name,
        bytes(size),
        model.licence
    ));
}

/// Downloads `model` from the first of `peers` that serves all of it. Returns whether that succeeded.
async fn from_swarm(
    ctx: &Context,
    client: &Client,
    files: &Files,
    model: &'static Known,
    peers: &[PeerModels],
) -> bool {
    for peer in peers
        .iter()
        .filter(|peer| peer.has.iter().any(|name| name == model.name))
    {
        announce(ctx, model, model.ready_size(), &peer.node);
        let range = async |file: &Source, offset| {
            let path = format!(
                "/models/files/{}?node={}&offset={offset}",
                file.cid(),
                encode(&peer.node)
            );
            let mut download = client.download(&path).await.map_err(|error| error.cause)?;
            let mut range = Vec::new();
            while let Some(bytes) = download.next().await.map_err(|error| error.cause)? {
                range.extend(bytes);
            }
            Ok(range)
        };
        let mut line = Line::new(ctx);
        let fetched: Result<_, ModelFault> = files
            .fetch_ready(model, &peer.node, range, &mut |progress| {
                line.show(progress)
            })
            .await;
        drop(line);
        match fetched {
            Ok(_) => return true,
            Err(error) => ctx.note(&error.to_string()),
        }
    }
    false
}

/// Gets the user's consent to download `models` from the hub, or fails.
async fn may_use_hub(ctx: &Context, args: &PullArgs, models: &[&Known]) -> anyhow::Result<()> {
    let names: Vec<&str> = models.iter().map(|model| model.name).collect();
    let lacking = format!("no connected node gives {}", names.join(", "));
    if args.offline {
        let next = "connect one that has it (`pagi peers`), name a folder with --from, or leave out --offline";
        return Err(CliError::new(lacking, next).into());
    }
    let size = bytes(models.iter().map(|model| model.size()).sum());
    let hub = pagi_model::hub();
    if args.yes {
        return Ok(());
    }
    if approvals::can_ask(ctx) {
        let answer =
            approvals::prompt(&format!("{lacking}. Download {size} from {hub}? [y/N] ")).await?;
        if ["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
            return Ok(());
        }
    }
    Err(CliError::new(lacking, format!("add --yes to download {size} from {hub}")).into())
}

/// A progress line that is redrawn in place. Only shown on a terminal.
pub(super) struct Line {
    terminal: bool,
    shown: Option<Instant>,
}

impl Line {
    pub(super) fn new(ctx: &Context) -> Self {
        Self {
            terminal: !ctx.quiet && std::io::IsTerminal::is_terminal(&std::io::stderr()),
            shown: None,
        }
    }

    pub(super) fn show(&mut self, progress: Progress) {
        let soon = self
            .shown
            .is_some_and(|shown| shown.elapsed().as_millis() < 200);
        if !self.terminal || soon {
            return;
        }
        self.shown = Some(Instant::now());
        let text = match progress {
            Progress::Fetched(have, all) => format!("downloaded {} of {}", bytes(have), bytes(all)),
            Progress::Prepared(part) => format!("made ready: {:.0} %", 100.0 * part),
        };
        write_stderr_part(&format!("\r\x1b[K{text}"));
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        if self.shown.is_some() {
            write_stderr_part("\r\x1b[K");
        }
    }
}
