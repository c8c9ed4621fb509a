//! `pagi ipfs add`: uploads files and folders to the node. Each file is one request, and a few run concurrently.
//! Folders are built bottom-up, and the outermost is pinned.

use std::{
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use clap::Args;
use futures::{StreamExt, future::BoxFuture, stream};
use pagi_api::content::{AddFolder, AddedContent, CidProfile, FolderEntry, Keep};
use serde::Serialize;
use tokio::{
    sync::Semaphore,
    time::{Instant, interval_at},
};

use super::{CliError, Context, open, progress::Progress};
use crate::{
    client::{Client, encode},
    render,
};

/// Maximum number of concurrent uploads.
const AT_ONCE: usize = 8;
/// Shared by all folders: nested ones would otherwise multiply the limit and run out of file descriptors.
static UPLOADS: Semaphore = Semaphore::const_new(AT_ONCE);
/// Maximum nesting depth of folders.
const MAX_DEPTH: usize = 100;
/// How often a partial folder is stored with the entries uploaded so far. Nothing is pinned until the upload ends,
/// and the node may remove content stored ten minutes ago unless newer content links to it.
const SO_FAR: Duration = Duration::from_secs(4 * 60);

/// `pagi ipfs add`.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// Files and folders; `-` is standard input
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Take folders with everything in them
    #[arg(short, long)]
    recursive: bool,
    /// Take entries whose names begin with a dot too
    #[arg(long)]
    hidden: bool,
    /// Do not pin: it lasts until the next `pagi ipfs gc`
    #[arg(long)]
    no_pin: bool,
    /// Which programs get the same CID: kubo-cid-v1, unixfs-v0-2015 (Kubo by itself) or unixfs-v1-2025 (Helia)
    #[arg(long, value_name = "NAME", default_value = "kubo-cid-v1", value_parser = profile)]
    profile: CidProfile,
}

fn profile(name: &str) -> Result<CidProfile, serde_json::Error> {
    serde_json::from_value(name.into())
}

/// What the command prints.
#[derive(Debug, Serialize)]
struct Done {
    added: Vec<Item>,
}

#[derive(Debug, Serialize)]
struct Item {
    path: String,
    #[serde(flatten)]
    content: AddedContent,
}

/// Something to be added.
enum Plan {
    File { path: PathBuf, size: u64 },
    Folder { entries: Vec<(String, Plan)> },
    Symlink { target: String },
}

/// Runs `pagi ipfs add`.
pub async fn add(args: AddArgs, client: &Client, ctx: &Context) -> anyhow::Result<()> {
    let mut plans = Vec::new();
    for path in &args.paths {
        plans.push((path, plan(path, &args, ctx)?));
    }
    let mut progress = Progress::new("added", ctx);
    let total = plans.iter().map(|(_, plan)| plan.size()).sum();
    progress.total = (!args.paths.iter().any(|path| path.as_os_str() == "-")).then_some(total);
    let counter = progress.counter();
    let work = async {
        let mut added = Vec::new();
        for (path, plan) in plans {
            let name = path
                .file_name()
                .map(|name| name.to_string_lossy().into_owned());
            let keep = Keep {
                pin: !args.no_pin,
                name,
                profile: args.profile,
            };
            let content = match plan {
                Plan::File { path, .. } => upload(client, &path, &keep, counter.clone()).await?,
                Plan::Folder { entries } => {
                    folder(client, entries, keep, counter.clone(), SO_FAR).await?
                }
                Plan::Symlink { .. } => continue,
            };
            let path = path.display().to_string();
            added.push(Item { path, content });
        }
        Ok::<_, CliError>(Done { added })
    };
    let done = progress.show_while(work).await?;
    ctx.show(&done, || {
        let lines = done.added.iter().map(|item| item.line(ctx.quiet));
        lines.collect::<Vec<_>>().join("\n")
    })
}

impl Item {
    /// The content id with the path it came from; alone with `quiet`.
    fn line(&self, quiet: bool) -> String {
        let cid = &self.content.cid;
        match quiet {
            true => cid.clone(),
            false => format!("{cid} {}", render::clean_line(&self.path)),
        }
    }
}

/// Plans the upload of a path that the user named.
fn plan(path: &Path, args: &AddArgs, ctx: &Context) -> Result<Plan, CliError> {
    if path.as_os_str() == "-" {
        let path = path.to_owned();
        return Ok(Plan::File { path, size: 0 });
    }
    // Follow a symbolic link that the user named, but not links inside a folder.
    let found = std::fs::metadata(path).map_err(|error| unreadable(path, &error))?;
    if found.is_dir() {
        if !args.recursive {
            return Err(CliError::usage(
                format!("{} is a folder", path.display()),
                "add -r to take it with everything in it",
            ));
        }
        return plan_folder(path, args, ctx, 0);
    }
    if !found.is_file() {
        let cause = format!("{} is neither a file nor a folder", path.display());
        return Err(CliError::new(
            cause,
            "give a file or a folder, or `-` for standard input",
        ));
    }
    Ok(Plan::File {
        path: path.to_owned(),
        size: found.len(),
    })
}

fn plan_folder(path: &Path, args: &AddArgs, ctx: &Context, depth: usize) -> Result<Plan, CliError> {
    if depth > MAX_DEPTH {
        let cause = format!("{} is more than {MAX_DEPTH} folders deep", path.display());
        return Err(CliError::new(cause, "add the inner folders by themselves"));
    }
    let failed = |error: std::io::Error| unreadable(path, &error);
    let mut entries = Vec::new();
    for entry in std::fs::read_dir(path).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let inner = entry.path();
        let Ok(name) = entry.file_name().into_string() else {
            let cause = format!("the name of {} is not UTF-8", inner.display());
            return Err(CliError::new(
                cause,
                "rename it; names in shared folders are UTF-8",
            ));
        };
        if name.starts_with('.') && !args.hidden {
            continue;
        }
        let kind = entry.file_type().map_err(failed)?;
        let plan = if kind.is_dir() {
            plan_folder(&inner, args, ctx, depth + 1)?
        } else if kind.is_symlink() {
            let target = std::fs::read_link(&inner).map_err(failed)?;
            let target = target.to_string_lossy().into_owned();
            Plan::Symlink { target }
        } else if kind.is_file() {
            let size = entry.metadata().map_err(failed)?.len();
            Plan::File { path: inner, size }
        } else {
            ctx.note(&format!("left out: {} is no file", inner.display()));
            continue;
        };
        entries.push((name, plan));
    }
    entries.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(Plan::Folder { entries })
}

fn unreadable(path: &Path, error: &std::io::Error) -> CliError {
    let cause = format!("cannot read {}: {error}", path.display());
    CliError::new(cause, "check the path and its rights")
}

impl Plan {
    fn size(&self) -> u64 {
        match self {
            Plan::File { size, .. } => *size,
            Plan::Folder { entries } => entries.iter().map(|(_, plan)| plan.size()).sum(),
            Plan::Symlink { .. } => 0,
        }
    }
}

/// Adds one file.
pub async fn upload(
    client: &Client,
    path: &Path,
    keep: &Keep,
    counter: impl Fn(u64) + Send + Clone + 'static,
) -> Result<AddedContent, CliError> {
    let body = open(path, counter).await?;
    let profile = serde_json::json!(keep.profile);
    let mut url = format!(
        "/ipfs/files?pin={}&profile={}",
        keep.pin,
        profile.as_str().unwrap_or_default()
    );
    if let (true, Some(name)) = (keep.pin, &keep.name) {
        url.push_str(&format!("&name={}", encode(name)));
    }
    client.upload(&url, "application/octet-stream", body).await
}

fn folder<C: Fn(u64) + Send + Sync + Clone + 'static>(
    client: &Client,
    plans: Vec<(String, Plan)>,
    Keep { pin, name, profile }: Keep,
    counter: C,
    so_far: Duration,
) -> BoxFuture<'_, Result<AddedContent, CliError>> {
    Box::pin(async move {
        let coming = stream::iter(plans)
            .map(|(name, plan)| {
                let counter = counter.clone();
                async move {
                    let keep = Keep {
                        profile,
                        ..Keep::default()
                    };
                    let (cid, symlink) = match plan {
                        Plan::File { path, .. } => {
                            let _turn = UPLOADS.acquire().await;
                            let added = upload(client, &path, &keep, counter).await?;
                            (Some(added.cid), None)
                        }
                        Plan::Folder { entries } => {
                            let inner = folder(client, entries, keep, counter, so_far);
                            (Some(inner.await?.cid), None)
                        }
                        Plan::Symlink { target } => (None, Some(target)),
                    };
                    Ok::<_, CliError>(FolderEntry { name, cid, symlink })
                }
            })
            .buffer_unordered(AT_ONCE);
        let mut coming = pin!(coming);
        let mut entries: Vec<FolderEntry> = Vec::new();
        let mut tick = interval_at(Instant::now() + so_far, so_far);
        loop {
            tokio::select! {
                entry = coming.next() => match entry {
                    Some(entry) => entries.push(entry?),
                    None => break,
                },
                _ = tick.tick(), if !entries.is_empty() => {
                    let request = AddFolder {
                        entries: entries.clone(),
                        pin: false,
                        name: None,
                        profile,
                    };
                    let _: AddedContent = client.post("/ipfs/folders", &request).await?;
                }
            }
        }
        let request = AddFolder {
            entries,
            pin,
            name,
            profile,
        };
        client.post("/ipfs/folders", &request).await
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use axum::{Json, Router, routing::post};
    use tokio::sync::Notify;

    use super::*;

    #[test]
    fn quiet_is_the_content_id_alone() {
        let item = Item {
            path: "a b".into(),
            content: AddedContent {
                cid: "bafy".into(),
                bytes: 1,
                size: 1,
                pinned: true,
            },
        };
        assert_eq!(item.line(true), "bafy");
        assert_eq!(item.line(false), "bafy a b");
    }

    #[tokio::test]
    async fn what_is_there_of_a_folder_is_kept_while_the_rest_is_on_its_way() {
        let added = |cid: &str| {
            Json(AddedContent {
                cid: cid.to_owned(),
                bytes: 1,
                size: 1,
                pinned: false,
            })
        };
        // The long file ends only after the node was given a folder with the short one.
        let given = Arc::new(Notify::new());
        let file = {
            let given = given.clone();
            move |body: String| async move {
                if body == "long" {
                    given.notified().await;
                }
                added(&body)
            }
        };
        let folders = move |Json(folder): Json<AddFolder>| async move {
            if folder.entries.iter().any(|entry| entry.name == "short") {
                given.notify_one();
            }
            added(&folder.entries.len().to_string())
        };
        let node = Router::new()
            .route("/ipfs/files", post(file))
            .route("/ipfs/folders", post(folders));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::tcp(&listener.local_addr().unwrap().to_string(), "x").unwrap();
        let node = tokio::spawn(async move { axum::serve(listener, node).await.unwrap() });

        let dir = tempfile::tempdir().unwrap();
        let plans = ["long", "short"].map(|name| {
            let path = dir.path().join(name);
            std::fs::write(&path, name).unwrap();
            (name.to_owned(), Plan::File { path, size: 1 })
        });
        let soon = Duration::from_millis(10);
        let whole = folder(&client, plans.into(), Keep::default(), |_| {}, soon);
        let whole = tokio::time::timeout(Duration::from_secs(60), whole).await;
        assert_eq!(whole.expect("an end in time").unwrap().cid, "2");
        node.abort();
    }
}
