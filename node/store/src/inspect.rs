//! Checks the file of a store without changing it.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

use redb::{ReadableDatabase, ReadableTable, StorageBackend};

use crate::{
    error::StoreError,
    file,
    model::TwinRecord,
    tables::{self, TWINS},
};

/// What [`inspect`] found.
#[derive(Clone, Debug, PartialEq)]
pub struct Inspection {
    /// The schema version.
    pub version: u64,
    /// The twins, by id.
    pub twins: Vec<TwinRecord>,
}

/// Verifies every page of the store in the file `path`, which no node may have open. Nothing is written, and an
/// earlier version is not migrated. Blocks for one pass over the file.
///
/// # Errors
/// [`StoreError::Damaged`], [`StoreError::Corrupt`], [`StoreError::SchemaTooNew`], [`StoreError::Io`].
pub fn inspect(path: &Path) -> Result<Inspection, StoreError> {
    let backend = CopyOnWrite::open(path).map_err(|error| StoreError::io(path, error))?;
    let db = file::open_checked(path, || file::builder().create_with_backend(backend))?;
    let version = tables::check_schema(&db, path)?;
    let table = db.begin_read()?.open_table(TWINS.definition())?;
    let mut twins = Vec::new();
    for row in table.iter()? {
        let (twin_id, bytes) = row?;
        twins.push(TWINS.read_json(twin_id.value(), bytes.value())?);
    }
    Ok(Inspection { version, twins })
}

/// A file whose changes stay in memory. redb verifies checksums only in a database that it may write to.
#[derive(Debug)]
struct CopyOnWrite(Mutex<Layers>);

#[derive(Debug)]
struct Layers {
    file: File,
    /// How many bytes of the file still show; zeros follow them.
    file_len: u64,
    len: u64,
    /// Offset and bytes of each write, oldest first. There are only a few.
    writes: Vec<(u64, Vec<u8>)>,
}

impl CopyOnWrite {
    fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let len = file.metadata()?.len();
        Ok(Self(Mutex::new(Layers {
            file,
            file_len: len,
            len,
            writes: Vec::new(),
        })))
    }

    fn layers(&self) -> MutexGuard<'_, Layers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How many of `len` bytes that start at `offset` lie before `end`.
fn count_before(end: u64, offset: u64, len: usize) -> usize {
    usize::try_from(end.saturating_sub(offset)).map_or(len, |count| count.min(len))
}

impl StorageBackend for CopyOnWrite {
    fn len(&self) -> io::Result<u64> {
        Ok(self.layers().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let mut layers = self.layers();
        if count_before(layers.len, offset, out.len()) < out.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (stored, zeros) = out.split_at_mut(count_before(layers.file_len, offset, out.len()));
        layers.file.seek(SeekFrom::Start(offset))?;
        layers.file.read_exact(stored)?;
        zeros.fill(0);
        for (start, bytes) in &layers.writes {
            let bytes = &bytes[count_before(offset, *start, bytes.len())..];
            let skipped = count_before(*start, offset, out.len());
            let count = bytes.len().min(out.len() - skipped);
            out[skipped..skipped + count].copy_from_slice(&bytes[..count]);
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut layers = self.layers();
        layers.len = len;
        layers.file_len = layers.file_len.min(len);
        for (start, bytes) in &mut layers.writes {
            bytes.truncate(count_before(len, *start, bytes.len()));
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.layers().writes.push((offset, data.to_vec()));
        Ok(())
    }
}
