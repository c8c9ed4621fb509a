//! The block store on disk: reading blocks, and pins of single blocks.
//!
//! ```text
//! repo_lock                          locked while a node has the store open
//! blockstore/SHARD/CID.data          a block, under its version 1 CID
//! datastore/pins/SHARD/CID.direct    an empty file that pins one block
//! ```
//!
//! Blocks are written by [`Writer`](crate::content::writer::Writer): a process killed at any moment leaves a
//! whole block or none, plus perhaps a temporary file, which [`Store::open`] removes.

use std::ffi::OsStr;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cid::Cid;
use cid::multibase::Base;
use multihash_codetable::{Code, MultihashDigest};

use crate::error::SwarmError;

/// The folder of blocks within the store.
pub(crate) const BLOCKS: &str = "blockstore";
/// The folder of pins of single blocks within the store.
const PINS: &str = "datastore/pins";
const LOCK: &str = "repo_lock";
const BLOCK_EXTENSION: &str = "data";
const PIN_EXTENSION: &str = "direct";

/// An open store. The lock is released when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Store(Arc<Open>);

#[derive(Debug)]
struct Open {
    blocks: PathBuf,
    pins: PathBuf,
    _lock: File,
}

/// What the store has under a CID.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum State {
    Good(Vec<u8>),
    Damaged,
    Missing,
}

impl Store {
    /// Opens the store in `dir`, creating it if needed.
    ///
    /// # Errors
    /// [`SwarmError::InUse`] when another node has it open, [`SwarmError::Start`] when the disk fails.
    pub(crate) async fn open(dir: &Path) -> Result<Self, SwarmError> {
        let path = dir.to_owned();
        let opened = tokio::task::spawn_blocking(move || Open::new(&path)).await;
        match opened.map_err(|error| SwarmError::Start(error.into()))? {
            Ok(open) => Ok(Self(Arc::new(open))),
            Err(TryLockError::WouldBlock) => Err(SwarmError::InUse {
                path: dir.to_owned(),
            }),
            Err(TryLockError::Error(error)) => Err(SwarmError::Start(error.into())),
        }
    }

    /// Reads a block and checks it against its CID.
    pub(crate) async fn read(&self, cid: &Cid) -> Result<State, SwarmError> {
        let cid = *cid;
        self.on_disk(move |store| match read_block(&store.blocks, &cid) {
            Ok(data) => Ok(State::Good(data)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(State::Missing),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => Ok(State::Damaged),
            Err(error) => Err(error),
        })
        .await
    }

    /// Whether a block's file exists. It may be damaged.
    pub(crate) async fn contains(&self, cid: &Cid) -> Result<bool, SwarmError> {
        let file = block_file(&self.0.blocks, cid);
        self.on_disk(move |_| file.try_exists()).await
    }

    /// The version 1 CIDs of all blocks, in no order.
    pub(crate) async fn blocks(&self) -> Result<Vec<Cid>, SwarmError> {
        self.on_disk(|store| {
            let files = files(&store.blocks, BLOCK_EXTENSION)?;
            let cids = files.iter().filter_map(|file| stem(file)?.parse().ok());
            Ok(cids.collect())
        })
        .await
    }

    /// Syncs the folder of blocks, so that subfolders which another writer just made are durable.
    pub(crate) async fn sync_blocks(&self) -> Result<(), SwarmError> {
        self.on_disk(|store| sync_dir(&store.blocks)).await
    }

    /// Pins one block durably. Pinning it again changes nothing.
    pub(crate) async fn pin(&self, cid: &Cid) -> Result<(), SwarmError> {
        let (folder, file) = pin_file(&self.0.pins, cid);
        self.on_disk(move |store| {
            fs::create_dir_all(&folder)?;
            File::create(file)?.sync_all()?;
            sync_dir(&folder)?;
            sync_dir(&store.pins)
        })
        .await
    }

    /// Removes the pin of one block durably, if it has one.
    pub(crate) async fn unpin(&self, cid: &Cid) -> Result<(), SwarmError> {
        let (folder, file) = pin_file(&self.0.pins, cid);
        self.on_disk(move |_| match fs::remove_file(file) {
            Ok(()) => sync_dir(&folder),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        })
        .await
    }

    /// Whether one block is pinned by itself.
    pub(crate) async fn is_pinned(&self, cid: &Cid) -> Result<bool, SwarmError> {
        let (_, file) = pin_file(&self.0.pins, cid);
        self.on_disk(move |_| file.try_exists()).await
    }

    /// The blocks that are pinned by themselves, sorted.
    pub(crate) async fn pins(&self) -> Result<Vec<Cid>, SwarmError> {
        let cid_of =
            |file: &PathBuf| Cid::try_from(Base::Base32Lower.decode(stem(file)?).ok()?).ok();
        self.on_disk(move |store| {
            let files = files(&store.pins, PIN_EXTENSION)?;
            let mut cids: Vec<Cid> = files.iter().filter_map(cid_of).collect();
            cids.sort();
            Ok(cids)
        })
        .await
    }

    /// Runs `work` on a thread that may block. The store stays locked until it ends.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Open) -> io::Result<T> + Send + 'static,
    ) -> Result<T, SwarmError> {
        let open = Arc::clone(&self.0);
        let done = tokio::task::spawn_blocking(move || work(&open)).await;
        done.map_err(SwarmError::store)?.map_err(SwarmError::store)
    }
}

impl Open {
    fn new(dir: &Path) -> Result<Self, TryLockError> {
        let (blocks, pins) = (dir.join(BLOCKS), dir.join(PINS));
        let create = || {
            fs::create_dir_all(&blocks)?;
            fs::create_dir_all(&pins)?;
            // The folders may be new: sync them before any block goes into them.
            let parents = [pins.parent(), Some(dir), dir.parent()];
            parents.into_iter().flatten().try_for_each(sync_dir)?;
            File::create(dir.join(LOCK))
        };
        let lock = create().map_err(TryLockError::Error)?;
        lock.try_lock()?;
        match clear_temporary_files(&blocks) {
            Ok(0) => {}
            Ok(files) => tracing::info!(files, "cleared what interrupted writes left behind"),
            Err(error) => tracing::warn!(%error, "cannot clear temporary files"),
        }
        Ok(Self {
            blocks,
            pins,
            _lock: lock,
        })
    }
}

/// Whether no node has the store in `dir` open.
pub(crate) fn is_free(dir: &Path) -> bool {
    match File::open(dir.join(LOCK)) {
        Ok(file) => file.try_lock().is_ok(),
        Err(_) => true,
    }
}

/// Where a node keeps its content.
pub(crate) fn store_dir(data_dir: &Path) -> PathBuf {
    data_dir.join("ipfs")
}

/// Checks bytes against a CID.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] when they do not match, [`io::ErrorKind::Other`] for an unknown hash function.
pub(crate) fn verify(cid: &Cid, data: &[u8]) -> io::Result<()> {
    let function = Code::try_from(cid.hash().code()).map_err(io::Error::other)?;
    match function.digest(data).digest() == cid.hash().digest() {
        true => Ok(()),
        false => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Reads a block from the folder of blocks and checks it; errors as for [`verify`].
pub(crate) fn read_block(blocks: &Path, cid: &Cid) -> io::Result<Vec<u8>> {
    let data = fs::read(block_file(blocks, cid))?;
    verify(cid, &data)?;
    Ok(data)
}

/// Reads a block from a node's data directory and checks it against its CID. The node need not be running.
///
/// # Errors
/// [`io::ErrorKind::NotFound`] where it is not there, [`io::ErrorKind::InvalidData`] where it is
/// damaged.
pub fn stored_block(data_dir: &Path, cid: &Cid) -> io::Result<Vec<u8>> {
    read_block(&store_dir(data_dir).join(BLOCKS), cid)
}

/// The version 1 form of a CID, which the store uses as its key.
pub(crate) fn v1(cid: &Cid) -> Cid {
    Cid::new_v1(cid.codec(), *cid.hash())
}

/// The subfolder for a block.
pub(crate) fn shard(cid: &Cid) -> String {
    shard_of(&v1(cid).to_string()).to_owned()
}

/// The next-to-last two characters of a file's name, which spread evenly.
fn shard_of(name: &str) -> &str {
    let end = name.len().saturating_sub(1);
    name.get(end.saturating_sub(2)..end).unwrap_or("_")
}

/// The path of a block's file in the folder of blocks.
pub(crate) fn block_file(blocks: &Path, cid: &Cid) -> PathBuf {
    let name = format!("{}.{BLOCK_EXTENSION}", v1(cid));
    blocks.join(shard(cid)).join(name)
}

/// The subfolder and the file of a pin. The name has no multibase prefix, so that it also fits version 0.
fn pin_file(pins: &Path, cid: &Cid) -> (PathBuf, PathBuf) {
    let name = Base::Base32Lower.encode(cid.to_bytes());
    let folder = pins.join(shard_of(&name));
    let file = folder.join(format!("{name}.{PIN_EXTENSION}"));
    (folder, file)
}

/// The files with this extension in the subfolders of `dir`.
fn files(dir: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for shard in fs::read_dir(dir)? {
        let shard = shard?.path();
        if !shard.is_dir() {
            continue;
        }
        for file in fs::read_dir(shard)? {
            let path = file?.path();
            if path.extension() == Some(OsStr::new(extension)) {
                found.push(path);
            }
        }
    }
    Ok(found)
}

fn stem(file: &Path) -> Option<&str> {
    file.file_stem()?.to_str()
}

/// Syncs a folder, so that its entries survive a power failure.
fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Removes temporary files of writes that a crash cut short; returns how many.
fn clear_temporary_files(blocks: &Path) -> io::Result<usize> {
    let temporary = files(blocks, "tmp")?;
    temporary.iter().try_for_each(fs::remove_file)?;
    Ok(temporary.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The DAG-CBOR block `{"a": 1}`.
    const DATA: [u8; 4] = [0xa1, 0x61, 0x61, 0x01];
    const CID: &str = "bafyreihltcnuuyqp2jm24aqydpnlj7b6w3ogwrplomrjtg5rifv44mmjey";

    fn put(dir: &Path, file: &str, data: &[u8]) {
        let path = dir.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, data).unwrap();
    }

    #[tokio::test]
    async fn a_store_that_rust_ipfs_wrote_keeps_its_blocks_and_pins() {
        let dir = tempfile::tempdir().unwrap();
        put(dir.path(), &format!("blockstore/je/{CID}.data"), &DATA);
        let pin = format!("datastore/pins/je/{}.direct", &CID[1..]);
        put(dir.path(), &pin, b"");
        put(dir.path(), "blockstore/je/not-a-block.data", b"");
        put(dir.path(), "blockstore/.DS_Store", b"");

        let store = Store::open(dir.path()).await.unwrap();
        let cid: Cid = CID.parse().unwrap();
        assert_eq!(store.read(&cid).await.unwrap(), State::Good(DATA.into()));
        assert_eq!(store.blocks().await.unwrap(), [cid]);
        assert_eq!(store.pins().await.unwrap(), [cid]);
        store.unpin(&cid).await.unwrap();
        assert!(!dir.path().join(&pin).exists());
        store.pin(&cid).await.unwrap();
        assert!(dir.path().join(&pin).exists());
    }

    #[tokio::test]
    async fn a_pin_keeps_the_version_of_its_cid() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).await.unwrap();
        let cid = Cid::new_v0(Code::Sha2_256.digest(b"")).unwrap();
        store.pin(&cid).await.unwrap();
        assert!(store.is_pinned(&cid).await.unwrap());
        assert_eq!(store.pins().await.unwrap(), [cid]);
    }

    #[test]
    fn blocks_are_checked_with_each_hash_function_of_ipfs() {
        for function in [
            Code::Sha2_256,
            Code::Sha2_512,
            Code::Sha3_256,
            Code::Blake2b256,
            Code::Blake2s256,
            Code::Blake3_256,
        ] {
            let cid = Cid::new_v1(0x55, function.digest(b"a"));
            verify(&cid, b"a").unwrap();
            let error = verify(&cid, b"b").unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        }
    }

    #[test]
    fn temporary_files_are_cleared_and_blocks_are_not() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["ab/x.data", "ab/x.data.77.0.tmp", "ab/y.data.77.1.tmp"] {
            put(dir.path(), name, b"z");
        }
        assert_eq!(clear_temporary_files(dir.path()).unwrap(), 2);
        assert!(dir.path().join("ab/x.data").exists());
    }
}
