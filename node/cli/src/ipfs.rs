//! `pagi ipfs`: files, folders and documents by content id.

pub mod add;
mod export;
mod get;
mod pin;
pub(crate) mod progress;
mod storage;

use std::{
    ffi::OsString,
    io::{self, Write},
    path::PathBuf,
};

use cid::Cid;
use clap::{Args, Subcommand};
use futures::stream;
use hyper::body::Bytes;
use pagi_api::{
    Thing,
    content::{Collected, ImportedCar, Listing},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use self::progress::Progress;
use super::{CliError, Context, OutputClosed, context::read_input};
use crate::{
    client::{Client, Download, encode},
    render,
};

/// Multicodec of DAG-CBOR.
const DAG_CBOR: u64 = 0x71;
/// Default timeout for fetching one block, in seconds.
const FETCH_S: u64 = 30;
/// Bytes read from a file at once.
const READ: usize = 256 * 1024;

/// `pagi ipfs …`.
#[derive(Debug, Subcommand)]
pub enum IpfsCommand {
    /// Add files and folders, pin them and print their content ids
    Add(add::AddArgs),
    /// Print a file
    Cat {
        /// The content id, with the way from there: CID/folder/file
        path: String,
        #[command(flatten)]
        fetch: FetchArgs,
    },
    /// Save a file or a folder; print a document
    Get(get::GetArgs),
    /// List what is in a folder
    Ls {
        /// The content id, with the way from there: CID/folder
        path: String,
        #[command(flatten)]
        fetch: FetchArgs,
    },
    /// Keep content, or let it go
    Pin(PinArgs),
    /// Use pinning services
    #[command(subcommand)]
    Remote(storage::RemoteCommand),
    /// Be a pinning service for friends
    #[command(subcommand)]
    Friend(storage::FriendCommand),
    /// Keep content on several nodes of the swarm
    #[command(subcommand)]
    Keep(storage::KeepCommand),
    /// Give room to the copies of other nodes
    Offer(storage::OfferArgs),
    /// Remove blocks that nothing needs: not pinned, not of the playbook, not fresh
    Gc,
    /// Write content as a CAR, to standard output unless told otherwise, and say its Filecoin piece
    Export {
        /// The content id, with the way from there: CID/folder/file
        cid: String,
        /// The file to write; it must not exist
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
        #[command(flatten)]
        fetch: FetchArgs,
    },
    /// Take in a CAR and pin its roots
    Import {
        /// The file; `-` is standard input
        file: PathBuf,
        /// Do not pin the roots
        #[arg(long)]
        no_pin: bool,
    },
    /// Store a JSON document as DAG-CBOR and print its content id
    Put {
        /// The file; `-` is standard input
        file: OsString,
    },
}

/// `pagi ipfs pin`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, arg_required_else_help = true)]
pub struct PinArgs {
    #[command(subcommand)]
    command: Option<PinCommand>,
    /// The content id to pin, as `pin add` does
    cid: Option<String>,
}

impl PinArgs {
    fn command(self) -> Result<PinCommand, CliError> {
        let Self { command, cid } = self;
        let add = cid.map(|cid| PinCommand::Add {
            cid,
            name: None,
            fetch: FetchArgs::default(),
        });
        command.or(add).ok_or_else(|| {
            CliError::usage(
                "there is nothing to pin",
                "give a CID: pagi ipfs pin bafybei…",
            )
        })
    }
}

/// `pagi ipfs pin …`.
#[derive(Debug, Subcommand)]
pub enum PinCommand {
    /// Pin content with all below it, fetching what is missing
    Add {
        /// The content id
        cid: String,
        /// What to call the pin
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        fetch: FetchArgs,
    },
    /// Take a pin back
    Rm {
        /// The content id
        cid: String,
    },
    /// List the pins
    Ls {
        /// List the node's own pins of single blocks too
        #[arg(long)]
        all: bool,
    },
}

/// How content is to be had.
#[derive(Debug, Args)]
pub struct FetchArgs {
    /// Longest wait for one block; 0 looks on this node alone
    #[arg(long, value_name = "SECONDS", default_value_t = FETCH_S)]
    timeout: u64,
    /// Most bytes to take
    #[arg(long, value_name = "BYTES")]
    max_bytes: Option<u64>,
}

impl Default for FetchArgs {
    fn default() -> Self {
        Self {
            timeout: FETCH_S,
            max_bytes: None,
        }
    }
}

impl FetchArgs {
    fn query(&self) -> String {
        let mut query = format!("timeout={}", self.timeout);
        if let Some(most) = self.max_bytes {
            query.push_str(&format!("&max_bytes={most}"));
        }
        query
    }
}

/// A content id and a path below it.
struct Place {
    cid: Cid,
    text: String,
    path: String,
}

impl Place {
    /// Reads `CID/a/b`, with or without `/ipfs/` before it.
    fn parse(text: &str) -> Result<Self, CliError> {
        let rest = text.strip_prefix("ipfs://").unwrap_or(text);
        let rest = rest.strip_prefix("/ipfs/").unwrap_or(rest);
        let (cid, path) = rest.split_once('/').unwrap_or((rest, ""));
        let parsed = cid.parse().map_err(|_| {
            CliError::usage(
                format!("`{}` is not a content id", render::fit(cid, 80)),
                "give a CID such as bafybei…, with names after it: CID/folder/file",
            )
        })?;
        Ok(Self {
            cid: parsed,
            text: cid.to_owned(),
            path: path.trim_matches('/').to_owned(),
        })
    }

    fn url(&self, route: &str, fetch: &FetchArgs) -> String {
        format!(
            "/ipfs/{route}/{}?{}&path={}",
            encode(&self.text),
            fetch.query(),
            encode(&self.path)
        )
    }

    /// Resolves the path to its content id.
    async fn resolve(&self, fetch: &FetchArgs, client: &Client) -> Result<String, CliError> {
        if self.path.is_empty() {
            return Ok(self.text.clone());
        }
        let listing = client.get(&self.url("ls", fetch)).await;
        let listing: Listing = listing.map_err(|error| self.explain(error))?;
        Ok(listing.entry.cid)
    }

    /// If `error` says that an entry of the path is missing, suggests the command that lists the entries.
    fn explain(&self, error: CliError) -> CliError {
        if error.missing != Some(Thing::Entry) {
            return error;
        }
        CliError {
            next: format!("`pagi ipfs ls {}` shows what is in it", self.text),
            ..error
        }
    }
}

/// The response to storing a document.
#[derive(Debug, Serialize, Deserialize)]
struct Stored {
    cid: String,
}

/// Runs a `pagi ipfs` command.
pub async fn ipfs(command: IpfsCommand, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    match command {
        IpfsCommand::Add(args) => add::add(args, &client, ctx).await,
        IpfsCommand::Cat { path, fetch } => cat(&path, &fetch, &client, ctx).await,
        IpfsCommand::Get(args) => get::get(args, &client, ctx).await,
        IpfsCommand::Ls { path, fetch } => {
            let place = Place::parse(&path)?;
            let listing = client.get(&place.url("ls", &fetch)).await;
            let listing: Listing = listing.map_err(|error| place.explain(error))?;
            ctx.show(&listing, || table(&listing, ctx))
        }
        IpfsCommand::Pin(args) => pin::pin(args.command()?, &client, ctx).await,
        IpfsCommand::Gc => {
            let done: Collected = client.post("/ipfs/gc", &json!({})).await?;
            ctx.show(&done, || {
                let mut text = format!(
                    "removed {}, {}; kept {}",
                    render::count(done.removed as usize, "block"),
                    progress::bytes(done.bytes),
                    done.kept
                );
                if done.fresh > 0 {
                    text.push_str(&format!(", {} of them only for being new", done.fresh));
                }
                if done.missing > 0 {
                    text.push_str(&format!("; {} pinned blocks are not here", done.missing));
                }
                text
            })
        }
        IpfsCommand::Export { cid, output, fetch } => {
            export::export(&cid, output, &fetch, &client, ctx).await
        }
        IpfsCommand::Remote(command) => storage::remote(command, &client, ctx).await,
        IpfsCommand::Friend(command) => storage::friend(command, &client, ctx).await,
        IpfsCommand::Keep(command) => storage::keep(command, &client, ctx).await,
        IpfsCommand::Offer(args) => storage::offer(args, &client, ctx).await,
        IpfsCommand::Import { file, no_pin } => {
            let mut progress = Progress::new("imported", ctx);
            progress.total = std::fs::metadata(&file).ok().map(|found| found.len());
            let body = open(&file, progress.counter()).await?;
            let path = format!("/ipfs/car?pin={}", !no_pin);
            let uploading = client.upload(&path, "application/vnd.ipld.car", body);
            let done: ImportedCar = progress.show_while(uploading).await?;
            ctx.show(&done, || {
                let mut lines: Vec<String> = done.roots.clone();
                let count = render::count(done.blocks as usize, "block");
                lines.push(format!("{count}, {}", progress::bytes(done.bytes)));
                lines.join("\n")
            })
        }
        IpfsCommand::Put { file } => {
            let text = read_input(&file)?;
            let document: Value = serde_json::from_str(&text).map_err(|error| {
                let cause = format!("{} is not JSON: {error}", file.to_string_lossy());
                CliError::new(
                    cause,
                    "give one JSON document; `pagi ipfs add` takes any file",
                )
            })?;
            let stored: Stored = client.post("/ipfs/dag", &document).await?;
            ctx.show(&stored, || render::clean_line(&stored.cid))
        }
    }
}

/// Prints the document with this content id.
async fn document(cid: &str, client: &Client, ctx: &Context) -> anyhow::Result<()> {
    let document: Value = client.get(&format!("/ipfs/dag/{}", encode(cid))).await?;
    ctx.show(&document, || {
        let text = format!("{document:#}");
        // Output to a file or a pipe is not sanitised.
        if ctx.width.is_some() {
            render::clean_text(&text)
        } else {
            text
        }
    })
}

async fn cat(path: &str, fetch: &FetchArgs, client: &Client, ctx: &Context) -> anyhow::Result<()> {
    let place = Place::parse(path)?;
    let body = client.download(&place.url("files", fetch)).await;
    let mut body = body.map_err(|error| place.explain(error))?;
    if !ctx.json {
        to_stdout(body, "read", &mut |_| {}, ctx).await?;
        return Ok(());
    }
    let mut content = Vec::new();
    while let Some(piece) = body.next().await? {
        content.extend_from_slice(&piece);
    }
    let size = content.len();
    let document = match String::from_utf8(content) {
        Ok(text) => json!({ "bytes": size, "text": text }),
        Err(error) => {
            use base64::Engine;
            let text = base64::engine::general_purpose::STANDARD.encode(error.as_bytes());
            json!({ "bytes": size, "base64": text })
        }
    };
    ctx.document(&document)
}

/// Streams `body` unchanged to standard output and passes each chunk to `seen`. Returns the byte count.
async fn to_stdout(
    mut body: Download,
    what: &'static str,
    seen: &mut (dyn FnMut(&[u8]) + Send),
    ctx: &Context,
) -> anyhow::Result<u64> {
    let mut progress = Progress::new(what, ctx);
    progress.total = body.size;
    let mut sent = 0;
    while let Some(piece) = body.next().await? {
        let mut out = io::stdout().lock();
        match out.write_all(&piece).and_then(|()| out.flush()) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                return Err(OutputClosed.into());
            }
            Err(error) => {
                let cause = format!("cannot write to standard output: {error}");
                return Err(CliError::new(cause, "check where the output goes").into());
            }
        }
        drop(out);
        seen(&piece);
        sent += piece.len() as u64;
        progress.advance(piece.len() as u64);
    }
    progress.end();
    Ok(sent)
}

fn table(listing: &Listing, ctx: &Context) -> String {
    let entries = match listing.entry.kind.as_str() {
        "folder" => listing.entries.as_slice(),
        _ => std::slice::from_ref(&listing.entry),
    };
    if entries.is_empty() {
        return "the folder is empty".into();
    }
    let mut table = render::Table::new(&["CID", "KIND", "SIZE", "NAME"]);
    for entry in entries {
        let name = match &entry.target {
            Some(target) => format!("{} -> {target}", entry.name),
            None => entry.name.clone(),
        };
        table.row([
            entry.cid.clone(),
            entry.kind.clone(),
            entry.size.to_string(),
            render::clean_line(&name),
        ]);
    }
    table.render(ctx.width)
}

/// Streams a file, or standard input for `-`. Calls `counted` with the size of each chunk.
async fn open(
    path: &std::path::Path,
    counted: impl Fn(u64) + Send + 'static,
) -> Result<impl futures::Stream<Item = io::Result<Bytes>> + Send + 'static, CliError> {
    let reader: Box<dyn tokio::io::AsyncRead + Send + Unpin> = if path.as_os_str() == "-" {
        Box::new(tokio::io::stdin())
    } else {
        let file = tokio::fs::File::open(path).await.map_err(|error| {
            let cause = format!("cannot read {}: {error}", path.display());
            CliError::new(cause, "check the file name and its rights")
        })?;
        Box::new(file)
    };
    Ok(stream::unfold(Some((reader, counted)), |state| async {
        let (mut reader, counted) = state?;
        let mut piece = vec![0; READ];
        match reader.read(&mut piece).await {
            Ok(0) => None,
            Ok(n) => {
                piece.truncate(n);
                counted(n as u64);
                Some((Ok(piece.into()), Some((reader, counted))))
            }
            Err(error) => Some((Err(error), None)),
        }
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_a_cid_and_names() {
        const EMPTY: &str = "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku";
        for (text, path) in [
            (EMPTY.to_owned(), ""),
            (format!("{EMPTY}/"), ""),
            (format!("/ipfs/{EMPTY}/a/b c/"), "a/b c"),
            (format!("ipfs://{EMPTY}/ä"), "ä"),
        ] {
            let place = Place::parse(&text).unwrap();
            assert_eq!((place.text.as_str(), place.path.as_str()), (EMPTY, path));
        }
        for bad in ["", "/", "a/b", "/ipfs/"] {
            assert_eq!(Place::parse(bad).err().unwrap().code, 2, "{bad:?}");
        }
        let place = Place::parse(&format!("{EMPTY}/nope.txt")).unwrap();
        let other = CliError::from_status(504, "nobody has it");
        let missing = CliError {
            missing: Some(Thing::Entry),
            ..other.clone()
        };
        let list = format!("pagi ipfs ls {EMPTY}");
        assert!(place.explain(missing).next.contains(&list));
        assert_eq!(place.explain(other.clone()), other);
    }
}
