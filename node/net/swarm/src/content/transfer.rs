//! Reading files and folders, pinning whole DAGs, CAR files out and in.

use std::sync::Arc;

use cid::Cid;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, stream};
use pagi_macros::dyn_async;
use serde::Serialize;
use tokio::sync::mpsc;

use super::build::Made;
use super::car::{self, Part};
use super::error::ContentError;
use super::pins::{self, Pin};
use super::read::{self, Entry, FileReader};
use super::walk::{BlockSource, Blocks, DagLimits};
use crate::error::SwarmError;
use crate::handle::Swarm;
use crate::store::verify;

/// Number of imported blocks at which a batch is written.
const BATCH: usize = 64;
/// Size in bytes at which a batch of imported blocks is written.
const BATCH_BYTES: usize = 8 * 1024 * 1024;

/// Pieces of content as they come.
pub type Pieces = BoxStream<'static, Result<Vec<u8>, ContentError>>;

/// What [`Swarm::import_car`] took in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Imported {
    /// The roots the CAR names.
    pub roots: Vec<Cid>,
    /// Blocks in it.
    pub blocks: u64,
    /// Bytes of those.
    pub bytes: u64,
}

/// The local store as a source of blocks.
#[derive(Clone, Debug)]
struct Local(Swarm);

#[dyn_async]
impl BlockSource for Local {
    async fn block(&self, cid: &Cid) -> Result<Vec<u8>, SwarmError> {
        let block = self.0.local_block(cid).await?;
        block.ok_or(SwarmError::NotFound(*cid))
    }
}

impl Swarm {
    /// The local store as a source of blocks, without the network.
    pub fn local_source(&self) -> Arc<dyn BlockSource> {
        Arc::new(Local(self.clone()))
    }

    /// Pins `root` and everything below it, fetching what is missing from `source`, which keeps what
    /// it fetched in the store. All of it, and the pin, are durable when this returns.
    ///
    /// # Errors
    /// [`ContentError::Unavailable`] for a block nobody delivers, [`ContentError::Limit`] beyond
    /// `limits`, [`ContentError::Malformed`] for a block whose links cannot be read.
    pub async fn pin_dag(
        &self,
        root: &Cid,
        name: Option<String>,
        source: Arc<dyn BlockSource>,
        limits: DagLimits,
    ) -> Result<u64, ContentError> {
        let _gate = self.shared.content.gate.read().await;
        let mut blocks = Blocks::new(source, limits, *root);
        let mut count = 0;
        while blocks.next().await?.is_some() {
            count += 1;
        }
        self.store().await?.sync_blocks().await?;
        self.pin_root(root, name).await?;
        Ok(count)
    }

    /// Removes the pin of a whole DAG and returns whether it existed. Pins of single blocks stay.
    ///
    /// # Errors
    /// [`SwarmError::Store`] where the disk fails.
    pub async fn unpin_dag(&self, root: &Cid) -> Result<bool, ContentError> {
        let (dir, cid) = (pins::folder(&self.shared.store_dir), *root);
        let removed = tokio::task::spawn_blocking(move || pins::remove(&dir, &cid));
        let removed = removed.await.map_err(ContentError::store)?;
        if let Ok(mut fresh) = self.shared.content.fresh.lock() {
            fresh.drop_dag(root, std::time::Instant::now());
        }
        removed.map_err(ContentError::store)
    }

    /// Every pin: those of whole DAGs, then those of single blocks.
    ///
    /// # Errors
    /// [`SwarmError::Store`] where the disk fails, [`SwarmError::Closed`] after shutdown.
    pub async fn pins(&self) -> Result<Vec<Pin>, ContentError> {
        let store = self.store().await?;
        let mut pins = self.roots().await?;
        pins.extend(store.pins().await?.into_iter().map(|cid| Pin {
            cid,
            recursive: false,
            name: None,
            at_ms: 0,
        }));
        Ok(pins)
    }

    /// Records the pin of a DAG whose blocks are here.
    pub(super) async fn pin_root(&self, cid: &Cid, name: Option<String>) -> Result<(), SwarmError> {
        let (dir, cid) = (pins::folder(&self.shared.store_dir), *cid);
        tokio::task::spawn_blocking(move || pins::add(&dir, &cid, name))
            .await
            .map_err(SwarmError::store)?
            .map_err(SwarmError::store)
    }

    /// Follows `path` from `root` and says what is there.
    ///
    /// # Errors
    /// [`ContentError::NoEntry`], [`ContentError::Kind`] where the path goes on below a file, and as
    /// [`Swarm::pin_dag`].
    pub async fn look_up(
        &self,
        source: &Arc<dyn BlockSource>,
        root: &Cid,
        path: &[String],
    ) -> Result<Entry, ContentError> {
        let cid = read::resolve(&**source, root, path).await?;
        let name = path.last().cloned().unwrap_or_default();
        read::describe(&**source, &cid, name).await
    }

    /// The entries of a folder, by name. Two entries of one name make it malformed; names are as
    /// their author chose them, see [`pagi_messages::check_name`].
    ///
    /// # Errors
    /// [`ContentError::Kind`] for anything but a folder, and as [`Swarm::pin_dag`].
    pub async fn list_folder(
        &self,
        source: &Arc<dyn BlockSource>,
        folder: &Cid,
    ) -> Result<Vec<Entry>, ContentError> {
        read::list(&**source, folder).await
    }

    /// The content of a file, in order, as it comes. It ends with an error where a block is missing,
    /// malformed or beyond `limits`.
    pub fn read_file(&self, source: Arc<dyn BlockSource>, limits: DagLimits, file: &Cid) -> Pieces {
        let reader = FileReader::new(source, limits, *file);
        stream::unfold(Some(reader), |reader| async {
            let mut reader = reader?;
            match reader.next().await {
                Ok(Some(piece)) => Some((Ok(piece), Some(reader))),
                Ok(None) => None,
                Err(error) => Some((Err(error), None)),
            }
        })
        .boxed()
    }

    /// A CAR (version 1) of everything at and below `root`, parents first, each block once.
    pub fn export_car(
        &self,
        source: Arc<dyn BlockSource>,
        limits: DagLimits,
        root: &Cid,
    ) -> Pieces {
        let head = car::header(&[*root]);
        let blocks = Blocks::new(source, limits, *root);
        let body = stream::unfold(Some(blocks), |blocks| async {
            let mut blocks = blocks?;
            match blocks.next().await {
                Ok(Some((cid, data))) => Some((Ok(car::section(&cid, &data)), Some(blocks))),
                Ok(None) => None,
                Err(error) => Some((Err(error), None)),
            }
        });
        stream::once(async { Ok(head) }).chain(body).boxed()
    }

    /// Imports a CAR (version 1 or 2). Every block is checked against its CID. With `pin` every root is pinned,
    /// which requires all its blocks to be in the CAR or the store. Durable when this returns; on failure,
    /// the blocks that it wrote are removed, except those of roots that are pinned by then.
    ///
    /// # Errors
    /// [`ContentError::Car`] for an invalid or damaged CAR, [`SwarmError::NotFound`] when something below a
    /// root is missing, [`ContentError::BrokenOff`] when `body` fails.
    pub async fn import_car<S, E>(
        &self,
        body: S,
        pin: Option<Option<String>>,
    ) -> Result<Imported, ContentError>
    where
        S: Stream<Item = Result<Vec<u8>, E>> + Send,
        E: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let gate = self.shared.content.gate.read().await;
        self.store().await?;
        let (batches, written) = mpsc::channel(2);
        let mut intake = Some(Intake::default());
        let mut body = std::pin::pin!(body);
        let read = async {
            while let Some(piece) = body.next().await {
                let piece = piece.map_err(|error| ContentError::BrokenOff(error.into()))?;
                let mut taking = intake.take().unwrap_or_default();
                // Hashing is work for a thread that may block.
                let taken = tokio::task::spawn_blocking(move || {
                    let result = taking.take(&piece);
                    (taking, result)
                });
                let (mut taken, result) = taken.await.map_err(ContentError::store)?;
                result?;
                if taken.open_bytes >= BATCH_BYTES || taken.open.len() >= BATCH {
                    taken.open_bytes = 0;
                    if batches.send(std::mem::take(&mut taken.open)).await.is_err() {
                        break;
                    }
                }
                intake = Some(taken);
            }
            let mut whole = intake.take().unwrap_or_default();
            whole.end()?;
            let _ = batches.send(std::mem::take(&mut whole.open)).await;
            drop(batches);
            Ok::<Imported, ContentError>(whole.imported())
        };
        let (imported, (new, stored)) = tokio::join!(read, self.write_batches(written));
        drop(gate);
        // A failed write comes first: it also makes the CAR look cut short.
        let kept = async { self.keep_roots(stored.and(imported)?, pin).await }.await;
        self.undo_on_error(kept, new).await
    }

    async fn keep_roots(
        &self,
        imported: Imported,
        pin: Option<Option<String>>,
    ) -> Result<Imported, ContentError> {
        for root in &imported.roots {
            match &pin {
                Some(name) => {
                    let local = self.local_source();
                    self.pin_dag(root, name.clone(), local, DagLimits::default())
                        .await?;
                }
                None => self.note_fresh(*root),
            }
        }
        Ok(imported)
    }
}

/// State of a running CAR import.
#[derive(Default)]
struct Intake {
    reader: car::Reader,
    roots: Vec<Cid>,
    blocks: u64,
    bytes: u64,
    open: Vec<Made>,
    open_bytes: usize,
}

impl Intake {
    fn take(&mut self, piece: &[u8]) -> Result<(), ContentError> {
        self.reader.push(piece);
        loop {
            let offset = self.reader.offset;
            let fault = |reason: String| ContentError::Car { offset, reason };
            match self.reader.next().map_err(|reason| fault(reason.into()))? {
                None => return Ok(()),
                Some(Part::Roots(roots)) => self.roots = roots,
                Some(Part::Block(cid, data)) => {
                    self.blocks += 1;
                    if cid.hash().code() == 0 {
                        continue;
                    }
                    self.bytes += data.len() as u64;
                    verify(&cid, &data).map_err(|error| match error.kind() {
                        std::io::ErrorKind::InvalidData => {
                            fault(format!("the bytes of {cid} do not fit it"))
                        }
                        _ => fault(format!("the hash function of {cid} is not known here")),
                    })?;
                    self.open_bytes += data.len();
                    self.open.push((cid, data));
                }
            }
        }
    }

    fn end(&self) -> Result<(), ContentError> {
        match self.reader.is_whole() {
            true => Ok(()),
            false => Err(ContentError::Car {
                offset: self.reader.offset,
                reason: "it is cut short".into(),
            }),
        }
    }

    fn imported(self) -> Imported {
        Imported {
            roots: self.roots,
            blocks: self.blocks,
            bytes: self.bytes,
        }
    }
}
