//! `pagi backup` and `pagi restore`. Both work on the files of the data directory, so that keys and passphrase
//! never pass through the control API.

use std::{
    fs::File,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use clap::Args;
use pagi_api::daily::TakenSnapshot;
use pagi_backup::{BackupError, Files, OnProgress, Restored, Snapshot, Snapshots};
use pagi_identity::KeyStore;
use pagi_messages::event::rfc3339;
use pagi_store::{Store, StoreError, TwinRecord};
use serde_json::{Value, json};

use crate::{
    CliError, Context,
    ipfs::progress::{self, Progress},
    passphrase::Source,
    render, store_advice,
};

/// `pagi backup`.
#[derive(Debug, Args)]
pub struct BackupArgs {
    /// The file to write
    file: PathBuf,
    /// Replace FILE if it exists
    #[arg(long)]
    replace: bool,
    /// Also back up the files of `pagi ipfs add`, and those kept for others
    #[arg(long)]
    with_files: bool,
    #[command(flatten)]
    passphrase: BackupPassphrase,
}

/// `pagi restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// A file that `pagi backup` wrote
    #[arg(required_unless_present = "snapshot", conflicts_with = "snapshot")]
    file: Option<PathBuf>,
    /// If the data directory holds a node, move that into its folder `replaced`
    #[arg(long)]
    replace: bool,
    /// Restore the store alone, from one of the node's own snapshots [default: the newest good one]
    #[arg(long, value_name = "NAME")]
    snapshot: Option<Option<String>>,
    #[command(flatten)]
    passphrase: BackupPassphrase,
}

#[derive(Debug, Args)]
struct BackupPassphrase {
    /// Read the backup's passphrase from this file [default: PAGI_PASSPHRASE, or it is asked for]
    #[arg(long, value_name = "FILE", env = "PAGI_PASSPHRASE_FILE")]
    passphrase_file: Option<PathBuf>,
}

impl BackupPassphrase {
    fn source(self) -> Source {
        Source {
            file: self.passphrase_file,
        }
    }
}

/// Runs `pagi backup`.
pub async fn backup(args: BackupArgs, ctx: &Context) -> anyhow::Result<()> {
    let (dir, file) = (ctx.data_dir.clone(), args.file.clone());
    if !Store::exists(&dir) {
        let cause = format!("{} holds no node to back up", dir.display());
        return Err(CliError::new(cause, "name the node's directory with --data-dir DIR").into());
    }
    if file.exists() && !args.replace {
        let cause = format!("{} exists already", file.display());
        return Err(CliError::new(cause, "choose another name, or add --replace").into());
    }
    let source = args.passphrase.source();
    let passphrase = source.get_new("Passphrase for the backup: ")?;
    let (store, _lock) = unchanging_store(ctx).await?;
    let files = match args.with_files {
        true => Files::Included,
        false => Files::LeftOut,
    };
    let written = with_progress(Progress::new("written", ctx), move |progress| {
        pagi_backup::write_backup(&dir, &store, files, &file, passphrase.expose(), progress)
    });
    let written = written.await?.map_err(|error| explain(&error, ctx))?;
    let lossy = |path: &PathBuf| path.to_string_lossy().into_owned();
    let skipped: Vec<String> = written.skipped.iter().map(lossy).collect();
    let document = json!({
        "file": lossy(&args.file),
        "bytes": written.bytes,
        "twins": twins(&written.twins),
        "skipped": skipped,
    });
    ctx.show(&document, || {
        let mut lines = vec![format!(
            "{} {}, {}, with {}",
            render::good("backed up:"),
            args.file.display(),
            progress::bytes(written.bytes),
            render::count(written.twins.len(), "twin")
        )];
        if !skipped.is_empty() {
            let names = render::clean_line(&skipped.join(", "));
            lines.push(format!("Links and unknown files are not in it: {names}"));
        }
        lines.push("Keep it on another machine. Nobody can open it without the passphrase.".into());
        lines.extend(keys_note(ctx));
        lines.join("\n")
    })
}

/// A store that nothing writes to: a new snapshot of a running node, or else the store itself, with the lock
/// that keeps a node from starting.
async fn unchanging_store(ctx: &Context) -> Result<(PathBuf, Option<File>), CliError> {
    let elsewhere = || {
        CliError::usage(
            format!(
                "the node at --control does not run on {}",
                ctx.data_dir.display()
            ),
            "run `pagi backup` on the node's machine, with its --data-dir and without --control",
        )
    };
    match pagi_store::lock_directory(&ctx.data_dir) {
        Ok(_) if ctx.control.is_some() => Err(elsewhere()),
        Ok(lock) => Ok((ctx.data_dir.join(pagi_store::DATABASE), Some(lock))),
        Err(StoreError::InUse { .. }) => {
            ctx.note("taking a snapshot of the running node");
            let taken = ctx.client()?.post("/snapshots", &json!({})).await;
            let taken: TakenSnapshot = taken.map_err(|error| match error.is_node_down {
                true => CliError::new(
                    "another process uses the data directory, and no node answers there",
                    "try again when the node has started or stopped",
                ),
                false => error,
            })?;
            let snapshot = named_snapshot(ctx, &taken.name).map_err(|_| elsewhere())?;
            Ok((snapshot.path, None))
        }
        Err(error) => Err(explain(&error.into(), ctx)),
    }
}

/// Runs `pagi restore`.
pub async fn restore(args: RestoreArgs, ctx: &Context) -> anyhow::Result<()> {
    let Some(file) = args.file else {
        return restore_snapshot(args.snapshot.flatten(), ctx);
    };
    let size = std::fs::metadata(&file).map_err(|error| {
        CliError::new(
            format!("cannot read {}: {error}", file.display()),
            "check the file name and its rights",
        )
    })?;
    let passphrase = args.passphrase.source().get("Passphrase of the backup: ")?;
    let mut progress = Progress::new("read", ctx);
    progress.total = Some(size.len());
    let dir = ctx.data_dir.clone();
    let restored = with_progress(progress, move |progress| {
        pagi_backup::restore_backup(&dir, &file, passphrase.expose(), args.replace, progress)
    });
    let restored = restored
        .await?
        .map_err(|error| explain_restore(&error, ctx))?;
    let mut notes = vec![
        "If this node still runs on another machine, stop it there first: the two have the same keys."
            .to_owned(),
    ];
    notes.extend(keys_note(ctx));
    show_restored(&restored, "backup", notes, ctx)
}

fn restore_snapshot(name: Option<String>, ctx: &Context) -> anyhow::Result<()> {
    let snapshot = match name {
        Some(name) => named_snapshot(ctx, &name)?,
        None => {
            let newest = Snapshots::of(&ctx.data_dir).good().next();
            let (snapshot, _) = newest.ok_or_else(|| {
                CliError::new(
                    format!("{} holds no good snapshot", ctx.data_dir.display()),
                    format!(
                        "restore a backup: `{} restore --replace FILE`",
                        ctx.program()
                    ),
                )
            })?;
            snapshot
        }
    };
    let restored = pagi_backup::restore_snapshot(&ctx.data_dir, &snapshot);
    let restored = restored.map_err(|error| explain_restore(&error, ctx))?;
    show_restored(&restored, "snapshot", Vec::new(), ctx)
}

fn named_snapshot(ctx: &Context, name: &str) -> Result<Snapshot, CliError> {
    let all = Snapshots::of(&ctx.data_dir).list();
    let found = all.iter().find(|snapshot| snapshot.name == name);
    found.cloned().ok_or_else(|| {
        let names: Vec<&str> = all.iter().map(|snapshot| snapshot.name.as_str()).collect();
        let next = match names.is_empty() {
            true => "this data directory has none; restore a backup instead".to_owned(),
            false => format!("choose one of {}", names.join(", ")),
        };
        CliError::new(format!("there is no snapshot `{name}`"), next)
    })
}

fn show_restored(
    restored: &Restored,
    what: &str,
    notes: Vec<String>,
    ctx: &Context,
) -> anyhow::Result<()> {
    let made_at = rfc3339(restored.made_at);
    let replaced = restored.replaced.as_deref().map(Path::to_string_lossy);
    let twins = twins(&restored.twins);
    let document = json!({"made_at": made_at, "twins": twins, "replaced": replaced});
    ctx.show(&document, || {
        let mut lines = vec![format!(
            "{} the {what} of {}, with {}",
            render::good("restored:"),
            store_advice::time_and_age(restored.made_at),
            render::count(restored.twins.len(), "twin")
        )];
        lines.extend(replaced.map(|folder| format!("What was here before is in {folder}")));
        lines.extend(notes);
        lines.push(format!("`{} up` starts the node.", ctx.program()));
        lines.join("\n")
    })
}

fn twins(twins: &[TwinRecord]) -> Vec<Value> {
    let named = |twin: &TwinRecord| json!({"twin_id": twin.twin_id, "did": twin.did});
    twins.iter().map(named).collect()
}

fn keys_note(ctx: &Context) -> Option<String> {
    KeyStore::needs_passphrase(&ctx.data_dir.join("keys")).then(|| {
        "The keys stay encrypted: the restored node needs their passphrase to start.".to_owned()
    })
}

/// Runs blocking `work` and shows its progress. Ctrl-C cancels it and waits while it removes its files.
async fn with_progress<T: Send + 'static>(
    mut progress: Progress,
    work: impl FnOnce(OnProgress<'_>) -> T + Send + 'static,
) -> anyhow::Result<T> {
    let cancelled = Arc::new(AtomicBool::new(false));
    let (count, seen) = (progress.counter(), Arc::clone(&cancelled));
    let mut ctrl_c = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::interrupt())?;
    pagi_api::spawn(async move {
        ctrl_c.recv().await;
        cancelled.store(true, Relaxed);
    });
    let working = tokio::task::spawn_blocking(move || {
        work(&|bytes| {
            count(bytes);
            !seen.load(Relaxed)
        })
    });
    Ok(progress.show_while(working).await?)
}

fn explain_restore(error: &BackupError, ctx: &Context) -> CliError {
    let next = match error {
        BackupError::Store(StoreError::InUse { .. }) => {
            "stop the node first, or restore into another --data-dir"
        }
        BackupError::Store(StoreError::SchemaTooNew { .. }) => "restore it with a newer pagi",
        BackupError::Store(StoreError::Damaged { .. } | StoreError::Corrupt { .. })
        | BackupError::MissingKey(_) => "nothing has changed; choose another backup or snapshot",
        _ => return explain(error, ctx),
    };
    CliError::new(error.to_string(), next)
}

fn explain(error: &BackupError, ctx: &Context) -> CliError {
    let next = match error {
        BackupError::Cancelled => return crate::interrupted(),
        BackupError::Store(error) => &store_advice(error),
        BackupError::WrongPassphrase => {
            "nothing has changed; give the passphrase that the backup was made with"
        }
        BackupError::NotABackup | BackupError::Damaged | BackupError::ForeignEntry(_) => {
            "nothing has changed; copy the file again, or use another backup"
        }
        BackupError::FormatTooNew(_) => "restore it with a newer pagi",
        BackupError::MissingKey(_) => crate::lost_keys::RESTORE_KEY,
        BackupError::Changed(_) => "run the command again",
        BackupError::Occupied(_) => &format!(
            "add --replace, which moves it into {}, or choose an empty --data-dir",
            ctx.data_dir.join("replaced").display()
        ),
        BackupError::Io { .. } | BackupError::NoRoom { .. } => {
            "check the path, its rights and the free disk space, and run the command again"
        }
    };
    CliError::new(error.to_string(), next)
}
