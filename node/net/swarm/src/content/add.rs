//! Files and folders into the store.
//!
//! Three concurrent stages, joined by short queues, read a file, chunk and hash it, and write it. Blocks go
//! to disk in batches while the rest still arrives. The call returns when everything is durable.

use cid::Cid;
use futures::{Stream, StreamExt};
use pagi_api::content::CidProfile;
use serde::Serialize;
use tokio::sync::mpsc;

use super::build::{self, FileBuilder, Made, Top};
use super::dagpb::{DAG_PB, Link, Node};
use super::error::ContentError;
use super::writer::{Writer, Written};
use crate::error::SwarmError;
use crate::handle::Swarm;

/// Capacity of the queue of body pieces waiting to be chunked.
const PIECES: usize = 16;
/// Capacity of the queue of batches waiting to be written.
const BATCHES: usize = 2;
/// Blocks per batch; 8 MiB of chunks in the usual profile.
const BATCH: usize = 32;

/// What was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Added {
    /// Its CID.
    pub cid: Cid,
    /// Bytes of the file; 0 for a folder.
    pub bytes: u64,
    /// Bytes of all its blocks.
    pub size: u64,
    /// Blocks that were not here before, the root aside.
    pub new_blocks: u64,
}

/// An entry of a folder to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEntry {
    /// Its name.
    pub name: String,
    /// What it is.
    pub target: EntryTarget,
}

/// What an entry of a new folder is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryTarget {
    /// Content of this node.
    Content(Cid),
    /// A symbolic link to a path.
    Symlink(String),
}

impl Swarm {
    /// Adds a file from the stream `body`, chunked and linked according to `profile`. With `pin` (which
    /// holds an optional name) the whole file is pinned. Without it, the file lasts until the first
    /// [`Swarm::collect_garbage`] after ten minutes. Everything is durable when this returns; on failure,
    /// the blocks that it wrote are removed.
    ///
    /// # Errors
    /// [`ContentError::BrokenOff`] when `body` fails, [`SwarmError::NoRoom`], [`SwarmError::Store`], or
    /// [`SwarmError::Closed`] after shutdown.
    pub async fn add_file<S, E>(
        &self,
        body: S,
        profile: CidProfile,
        pin: Option<Option<String>>,
    ) -> Result<Added, ContentError>
    where
        S: Stream<Item = Result<Vec<u8>, E>> + Send,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let gate = self.shared.content.gate.read().await;
        self.store().await?;
        let (pieces, cut) = mpsc::channel(PIECES);
        let (batches, written) = mpsc::channel(BATCHES);
        let cutter = tokio::task::spawn_blocking(move || cut_up(cut, profile, &batches));
        let read = async move {
            let mut body = std::pin::pin!(body);
            while let Some(piece) = body.next().await {
                let piece = piece.map_err(|error| ContentError::BrokenOff(error.into()))?;
                if pieces.send(Some(piece)).await.is_err() {
                    break; // The writer failed and says why.
                }
            }
            let _ = pieces.send(None).await;
            Ok::<(), ContentError>(())
        };
        let (read, (new, written)) = tokio::join!(read, self.write_batches(written));
        let added = async {
            let written = read.and(written)?;
            let made = cutter.await.map_err(ContentError::store)?;
            let (top, root) = made.ok_or_else(|| ContentError::store("the file was not cut"))?;
            self.seal(top, root, written, pin).await
        };
        let added = added.await;
        drop(gate);
        self.undo_on_error(added, new).await
    }

    /// Makes a folder of content that is here already.
    ///
    /// # Errors
    /// [`ContentError::Name`] for a name that is a path, empty or there twice,
    /// [`SwarmError::NotFound`] for content that is not here, and as [`Swarm::add_file`].
    pub async fn add_folder(
        &self,
        entries: Vec<NewEntry>,
        profile: CidProfile,
        pin: Option<Option<String>>,
    ) -> Result<Added, ContentError> {
        let gate = self.shared.content.gate.read().await;
        let mut made: Vec<Made> = Vec::new();
        let mut links = Vec::with_capacity(entries.len());
        for entry in entries {
            let (cid, size) = match entry.target {
                EntryTarget::Content(cid) => (cid, self.whole_size(&cid).await?),
                EntryTarget::Symlink(target) => {
                    let top = build::symlink(&target, profile, &mut made);
                    (top.cid, top.size)
                }
            };
            let name = entry.name;
            links.push(Link { cid, name, size });
        }
        let top = build::folder(links, profile, &mut made)
            .map_err(|(name, reason)| ContentError::Name { name, reason })?;
        let root = made
            .pop()
            .ok_or_else(|| ContentError::store("a folder without a block"))?;
        let (batches, written) = mpsc::channel(BATCHES);
        let writer = self.write_batches(written);
        let mut rest = made.into_iter().peekable();
        while rest.peek().is_some() {
            let batch: Vec<Made> = rest.by_ref().take(BATCH).collect();
            if batches.send(batch).await.is_err() {
                break;
            }
        }
        drop(batches);
        let (new, written) = writer.await;
        let added = async { self.seal(top, root, written?, pin).await }.await;
        drop(gate);
        self.undo_on_error(added, new).await
    }

    /// Starts writing batches in the background. When the channel closes, makes them durable. Also gives the
    /// blocks that are new, whether it succeeds or not.
    pub(super) fn write_batches(
        &self,
        mut batches: mpsc::Receiver<Vec<Made>>,
    ) -> impl Future<Output = (Vec<Cid>, Result<Written, ContentError>)> + use<> {
        let mut writer = Writer::new(self.blocks_dir(), self.reserve());
        let writing = tokio::task::spawn_blocking(move || {
            let written = std::iter::from_fn(|| batches.blocking_recv())
                .try_for_each(|batch| writer.write(&batch));
            let new = std::mem::take(&mut writer.added);
            (new, written.and_then(|()| writer.finish()))
        });
        async move {
            match writing.await {
                Ok((new, written)) => (new, written.map_err(|it| SwarmError::write(it).into())),
                Err(error) => (Vec::new(), Err(ContentError::store(error))),
            }
        }
    }

    /// Size in bytes of a local block plus the sizes that its links claim.
    async fn whole_size(&self, cid: &Cid) -> Result<u64, ContentError> {
        let data = self.local_block(cid).await?;
        let data = data.ok_or(SwarmError::NotFound(*cid))?;
        let mut size = data.len() as u64;
        if cid.codec() == DAG_PB {
            let node = Node::decode(&data)
                .map_err(|reason| ContentError::Malformed { cid: *cid, reason })?;
            for link in node.links {
                size = size.saturating_add(link.size);
            }
        }
        Ok(size)
    }

    /// Stores the root block, which notifies callers waiting for it. All blocks below must be durable by now.
    async fn seal(
        &self,
        top: Top,
        root: Made,
        written: Written,
        pin: Option<Option<String>>,
    ) -> Result<Added, ContentError> {
        let (cid, data) = root;
        self.store_block(cid, data).await?;
        match pin {
            Some(name) => self.pin_root(&cid, name).await?,
            None => self.note_fresh(cid),
        }
        Ok(Added {
            cid,
            bytes: top.bytes,
            size: top.size,
            new_blocks: written.new,
        })
    }
}

/// Cuts what comes in into chunks and passes the blocks on, all but the root. `None` when the body
/// broke off or the blocks cannot be passed on.
fn cut_up(
    mut pieces: mpsc::Receiver<Option<Vec<u8>>>,
    profile: CidProfile,
    batches: &mpsc::Sender<Vec<Made>>,
) -> Option<(Top, Made)> {
    let (mut builder, chunk_size) = (FileBuilder::new(profile), build::chunk_size(profile));
    let mut chunk = Vec::with_capacity(chunk_size);
    let mut made = Vec::new();
    loop {
        let piece = pieces.blocking_recv()?;
        let Some(piece) = piece else { break };
        let mut piece = piece.as_slice();
        while !piece.is_empty() {
            let (now, later) = piece.split_at(piece.len().min(chunk_size - chunk.len()));
            chunk.extend_from_slice(now);
            piece = later;
            if chunk.len() == chunk_size {
                let whole = std::mem::replace(&mut chunk, Vec::with_capacity(chunk_size));
                builder.push(whole, &mut made);
            }
        }
        while made.len() > BATCH {
            let rest = made.split_off(BATCH);
            batches
                .blocking_send(std::mem::replace(&mut made, rest))
                .ok()?;
        }
    }
    if !chunk.is_empty() {
        builder.push(chunk, &mut made);
    }
    let top = builder.finish(&mut made);
    let root = made.pop()?;
    batches.blocking_send(made).ok()?;
    Some((top, root))
}
