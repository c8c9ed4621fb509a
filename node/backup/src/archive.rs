//! The file of a backup: a tar archive inside age. Its first entry is the manifest; the others are files of the
//! data directory.

use std::{
    cell::Cell,
    collections::BTreeSet,
    fs::{DirBuilder, File},
    io::{self, BufReader, Read, Write},
    iter,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
};

use age::{DecryptError, Decryptor, Encryptor, scrypt};
use pagi_store::{DATABASE, TwinRecord};
use serde::{Deserialize, Serialize};
use tar::{Archive, Builder, EntryType, Header};
use time::OffsetDateTime;

use crate::{
    OnProgress,
    contents::{self, Contents, Files},
    error::{BackupError, at},
    restore::sync_folder,
};

const MANIFEST: &str = "backup.json";
/// The version of the archive's layout. Raise it when a backup holds a path that earlier programs refuse.
const FORMAT: u32 = 1;
/// Largest manifest that is read, in bytes.
const MAX_MANIFEST_BYTES: u64 = 64 * 1024;
/// Base-2 logarithm of scrypt's cost: 256 MiB, as in the `age` program. It is fixed, so that a backup made on a
/// fast machine opens on a slow one.
const WORK_FACTOR: u8 = 18;
/// The highest cost accepted, 1 GiB, so that a crafted file cannot take the machine down.
const MAX_WORK_FACTOR: u8 = 20;
/// The permission bit that is kept of a file's mode: its owner may run it.
const EXECUTABLE: u32 = 0o100;

#[derive(Serialize, Deserialize)]
pub(crate) struct Manifest {
    format: u32,
    #[serde(with = "time::serde::rfc3339")]
    pub(crate) created_at: OffsetDateTime,
}

/// A backup that is on disk.
#[derive(Debug)]
pub struct Written {
    /// The size of the file.
    pub bytes: u64,
    /// The twins in it.
    pub twins: Vec<TwinRecord>,
    /// Links and unknown entries of the data directory that are not in it, relative to that directory.
    pub skipped: Vec<PathBuf>,
}

/// Writes a backup of `data_dir` to `target` (mode 0600), replacing that file only once the new one is whole
/// and durable. `store` is a store that nothing writes to: a snapshot, or that of a locked directory.
///
/// # Errors
/// [`BackupError::Store`] if the store is damaged, [`BackupError::MissingKey`], [`BackupError::Changed`],
/// [`BackupError::Io`], [`BackupError::Cancelled`]. No file is left behind.
pub fn write_backup(
    data_dir: &Path,
    store: &Path,
    files: Files,
    target: &Path,
    passphrase: &str,
    progress: OnProgress<'_>,
) -> Result<Written, BackupError> {
    let store_file = File::open(store).map_err(at(store))?;
    let inspection = pagi_store::inspect(store)?;
    // Keys and blocks are written before the records that name them, so they are read after the store.
    contents::check_keys(data_dir, &inspection)?;
    let contents = Contents::of(data_dir, files)?;

    let folder = target.parent().filter(|folder| *folder != Path::new(""));
    let folder = folder.unwrap_or(Path::new("."));
    let draft = tempfile::NamedTempFile::new_in(folder).map_err(|error| {
        // The original message names the temporary file.
        at(folder)(error.kind().into())
    })?;
    let meter = Meter::new(progress);
    let failed = |error| meter.explain(at(target)(error));
    let encrypted = encrypt(meter.wrap(draft.as_file()), passphrase).map_err(failed)?;
    let mut archive = Builder::new(encrypted);
    let manifest = Manifest {
        format: FORMAT,
        created_at: OffsetDateTime::now_utc(),
    };
    let manifest = serde_json::to_vec(&manifest).map_err(|error| failed(error.into()))?;
    let mut header = header(manifest.len() as u64, 0);
    archive
        .append_data(&mut header, MANIFEST, manifest.as_slice())
        .map_err(failed)?;
    let mut append = |path: &Path, file| match append_file(&mut archive, path, file) {
        Ok(true) => Ok(()),
        Ok(false) => Err(BackupError::Changed(data_dir.join(path))),
        Err(error) => Err(failed(error)),
    };
    append(Path::new(DATABASE), store_file)?;
    for path in &contents.files {
        let full = data_dir.join(path);
        match File::open(&full) {
            Ok(file) => append(path, file)?,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(at(&full)(error)),
            Err(_) if path.starts_with(contents::KEYS) => return Err(BackupError::Changed(full)),
            // The node deleted it meanwhile, so it does not need it.
            Err(_) => {}
        }
    }
    let encrypted = archive.into_inner().map_err(failed)?;
    encrypted.finish().map_err(failed)?;
    draft.as_file().sync_all().map_err(failed)?;
    let file = draft.persist(target).map_err(|error| failed(error.error))?;
    sync_folder(folder)?;
    Ok(Written {
        bytes: file.metadata().map_err(failed)?.len(),
        twins: inspection.twins,
        skipped: contents.skipped,
    })
}

fn encrypt<W: Write>(output: W, passphrase: &str) -> io::Result<age::stream::StreamWriter<W>> {
    let mut recipient = scrypt::Recipient::new(passphrase.into());
    recipient.set_work_factor(WORK_FACTOR);
    Encryptor::with_recipients(iter::once(&recipient as &dyn age::Recipient))
        .map_err(io::Error::other)?
        .wrap_output(output)
}

fn header(size: u64, mode: u32) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Regular);
    header.set_size(size);
    header.set_mode(0o600 | (mode & EXECUTABLE));
    header
}

/// Returns whether the file was as long as announced. If not, the archive is unusable.
fn append_file(archive: &mut Builder<impl Write>, path: &Path, file: File) -> io::Result<bool> {
    let found = file.metadata()?;
    let mut header = header(found.len(), found.permissions().mode());
    let mut data = file.take(found.len());
    archive.append_data(&mut header, path, &mut data)?;
    Ok(data.limit() == 0)
}

/// Opens the backup `source`, and only then asks `destination` for an empty folder and unpacks it there,
/// durably. When this returns, the whole file is authenticated.
pub(crate) fn unpack(
    source: &Path,
    passphrase: &str,
    progress: OnProgress<'_>,
    destination: impl FnOnce() -> Result<PathBuf, BackupError>,
) -> Result<Manifest, BackupError> {
    let meter = Meter::new(progress);
    let file = File::open(source).map_err(at(source))?;
    let unread = |error: io::Error| {
        meter.explain(match error.raw_os_error() {
            Some(_) => at(source)(error),
            None => BackupError::Damaged,
        })
    };
    let mut identity = scrypt::Identity::new(passphrase.into());
    identity.set_max_work_factor(MAX_WORK_FACTOR);
    let decryptor = Decryptor::new_buffered(BufReader::new(meter.wrap(file)));
    let decryptor = decryptor.map_err(|error| match error {
        DecryptError::Io(error) => unread(error),
        _ => BackupError::NotABackup,
    })?;
    let plain = decryptor.decrypt(iter::once(&identity as &dyn age::Identity));
    let mut archive = Archive::new(plain.map_err(|error| match error {
        DecryptError::DecryptionFailed => BackupError::WrongPassphrase,
        DecryptError::InvalidMac => BackupError::Damaged,
        _ => BackupError::NotABackup,
    })?);

    let mut entries = archive.entries().map_err(unread)?;
    let first = entries.next().ok_or(BackupError::NotABackup)?;
    let mut manifest = Vec::new();
    let mut first = first.map_err(unread)?.take(MAX_MANIFEST_BYTES);
    first.read_to_end(&mut manifest).map_err(unread)?;
    let manifest: Manifest =
        serde_json::from_slice(&manifest).map_err(|_| BackupError::NotABackup)?;
    if manifest.format > FORMAT {
        return Err(BackupError::FormatTooNew(manifest.format));
    }

    let destination = destination()?;
    let mut folders = BTreeSet::new();
    let mut buffer = vec![0; 64 * 1024];
    for entry in entries {
        let mut entry = entry.map_err(unread)?;
        let path = entry.path().map_err(unread)?.into_owned();
        if entry.header().entry_type() != EntryType::Regular || !contents::is_allowed(&path) {
            return Err(BackupError::ForeignEntry(path));
        }
        let full = destination.join(&path);
        let mode = entry.header().mode().map_err(unread)?;
        let mut file = create_file(&full, mode).map_err(at(&full))?;
        // Not `io::copy`, whose error does not say whether the backup or the disk failed.
        while let count @ 1.. = entry.read(&mut buffer).map_err(unread)? {
            file.write_all(&buffer[..count]).map_err(at(&full))?;
        }
        file.sync_all().map_err(at(&full))?;
        folders.extend(path.ancestors().skip(1).map(|up| destination.join(up)));
    }
    // The last chunk of age shows that nothing was cut off, and tar stops before it.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map_err(unread)?;
    folders.iter().try_for_each(|folder| sync_folder(folder))?;
    Ok(manifest)
}

fn create_file(path: &Path, mode: u32) -> io::Result<File> {
    path.parent().map_or(Ok(()), create_folder)?;
    File::options()
        .write(true)
        .create_new(true)
        .mode(0o600 | (mode & EXECUTABLE))
        .open(path)
}

/// Makes a folder and its parents where they are missing, for their owner alone.
pub(crate) fn create_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Reports the bytes that pass, and fails once the caller cancels.
struct Meter<'a> {
    progress: OnProgress<'a>,
    is_cancelled: Cell<bool>,
}

struct Metered<'a, T>(T, &'a Meter<'a>);

impl<'a> Meter<'a> {
    fn new(progress: OnProgress<'a>) -> Self {
        Self {
            progress,
            is_cancelled: Cell::new(false),
        }
    }

    fn wrap<T>(&self, inner: T) -> Metered<'_, T> {
        Metered(inner, self)
    }

    fn count(&self, bytes: usize) -> io::Result<usize> {
        if (self.progress)(bytes as u64) {
            return Ok(bytes);
        }
        self.is_cancelled.set(true);
        Err(io::Error::other("cancelled"))
    }

    /// `error`, unless cancelling caused it.
    fn explain(&self, error: BackupError) -> BackupError {
        match self.is_cancelled.get() {
            true => BackupError::Cancelled,
            false => error,
        }
    }
}

impl<T: Read> Read for Metered<'_, T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1.count(self.0.read(buffer)?)
    }
}

impl<T: Write> Write for Metered<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.count(self.0.write(bytes)?)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::restore_backup;

    /// A backup with one more entry after the manifest. The path is written unchecked.
    fn crafted(format: u32, path: &str, kind: EntryType) -> Vec<u8> {
        let mut archive = Builder::new(Vec::new());
        let manifest = format!(r#"{{"format":{format},"created_at":"2026-01-01T00:00:00Z"}}"#);
        let mut first = header(manifest.len() as u64, 0);
        archive
            .append_data(&mut first, MANIFEST, manifest.as_bytes())
            .unwrap();
        let mut second = header(0, 0);
        second.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        second.set_entry_type(kind);
        second.set_link_name("..").unwrap();
        second.set_cksum();
        archive.append(&second, io::empty()).unwrap();
        let mut recipient = scrypt::Recipient::new("passphrase".into());
        recipient.set_work_factor(2);
        age::encrypt(&recipient, &archive.into_inner().unwrap()).unwrap()
    }

    /// The error of a restore, which must leave nothing behind.
    fn refusal(root: &Path, backup: &[u8], goes_on: bool) -> BackupError {
        let file = root.join("backup");
        fs::write(&file, backup).unwrap();
        let data_dir = root.join("new/data");
        let restored = restore_backup(&data_dir, &file, "passphrase", false, &|_| goes_on);
        assert_eq!(fs::read_dir(root).unwrap().count(), 1);
        restored.unwrap_err()
    }

    #[test]
    fn links_and_paths_outside_a_data_directory_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let absolute = root.path().join("outside");
        for (path, kind) in [
            ("../../../outside", EntryType::Regular),
            ("keys/../../../../outside", EntryType::Regular),
            (absolute.to_str().unwrap(), EntryType::Regular),
            ("updates/builds/pagi", EntryType::Regular),
            ("keys", EntryType::Symlink),
            ("token", EntryType::Link),
            ("token", EntryType::Fifo),
        ] {
            let error = refusal(root.path(), &crafted(FORMAT, path, kind), true);
            assert!(
                matches!(error, BackupError::ForeignEntry(_)),
                "{path}: {error}"
            );
        }
    }

    #[test]
    fn a_later_format_a_missing_store_and_a_cancelled_restore_leave_nothing() {
        let root = tempfile::tempdir().unwrap();
        let backup = |format| crafted(format, "token", EntryType::Regular);
        let error = refusal(root.path(), &backup(FORMAT + 1), true);
        assert!(matches!(error, BackupError::FormatTooNew(_)), "{error}");
        let error = refusal(root.path(), &backup(FORMAT), true);
        assert!(matches!(error, BackupError::Store(_)), "{error}");
        let error = refusal(root.path(), &backup(FORMAT), false);
        assert!(matches!(error, BackupError::Cancelled), "{error}");
    }
}
