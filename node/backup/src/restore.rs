//! Puts a backup or a snapshot in place. It is first copied into a staging folder and checked there. What it
//! replaces is then moved aside, never deleted.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use pagi_store::{DATABASE, Store, StoreError, TwinRecord};
use time::OffsetDateTime;

use crate::{
    OnProgress, Snapshot,
    archive::{self, create_folder},
    contents,
    error::{BackupError, at},
    snapshots::TIME_IN_NAME,
};

/// The folder in a data directory that holds what restores moved aside.
pub(crate) const REPLACED: &str = "replaced";
pub(crate) const STAGING: &str = "restore.tmp";
/// A file that exists while the data directory may be a mixture of two nodes.
pub(crate) const UNFINISHED: &str = "restore.unfinished";

/// A restore that is on disk.
#[derive(Debug)]
pub struct Restored {
    /// When the backup or the snapshot was made.
    pub made_at: OffsetDateTime,
    /// The twins in it.
    pub twins: Vec<TwinRecord>,
    /// The folder with what the data directory held before, if it held anything.
    pub replaced: Option<PathBuf>,
}

/// Whether a crash interrupted a restore into `data_dir`. No node may start there until one has finished.
#[must_use]
pub fn is_restore_unfinished(data_dir: &Path) -> bool {
    data_dir.join(UNFINISHED).exists()
}

/// Restores the backup `source` into `data_dir`, which is made if it is missing. A node that is there already is
/// moved aside if `replace` is set.
///
/// # Errors
/// [`BackupError::Occupied`], [`StoreError::InUse`] while a node runs there, and all that can be wrong with the
/// file. Nothing has changed then, unless [`is_restore_unfinished`] says so.
pub fn restore_backup(
    data_dir: &Path,
    source: &Path,
    passphrase: &str,
    replace: bool,
    progress: OnProgress<'_>,
) -> Result<Restored, BackupError> {
    let check_vacant = || {
        let has_node = Store::exists(data_dir) || data_dir.join(contents::KEYS).exists();
        match has_node && !replace {
            true => Err(BackupError::Occupied(data_dir.to_owned())),
            false => Ok(()),
        }
    };
    // Locking makes a file, so an empty directory is locked only once the backup has proved good.
    let lock = || pagi_store::lock_directory(data_dir);
    let locked = Store::exists(data_dir).then(lock).transpose()?;
    check_vacant()?;
    let mut staging = None;
    let manifest = archive::unpack(source, passphrase, progress, || {
        Ok(staging.insert(Staging::new(data_dir)?).path.clone())
    })?;
    let staging = staging.ok_or(BackupError::NotABackup)?;
    let inspection = pagi_store::inspect(&staging.path.join(DATABASE))?;
    contents::check_keys(&staging.path, &inspection)?;
    let _locked = locked.map_or_else(lock, Ok)?;
    check_vacant()?;
    fs::set_permissions(data_dir, fs::Permissions::from_mode(0o700)).map_err(at(data_dir))?;
    Ok(Restored {
        made_at: manifest.created_at,
        twins: inspection.twins,
        replaced: staging.commit(&contents::node_entries().collect::<Vec<_>>())?,
    })
}

/// Makes `snapshot` the store of `data_dir`, and moves the present store aside.
///
/// # Errors
/// [`StoreError::InUse`] while a node runs there, [`StoreError::Damaged`], [`BackupError::MissingKey`],
/// [`BackupError::Io`]. Nothing has changed then, unless [`is_restore_unfinished`] says so.
pub fn restore_snapshot(data_dir: &Path, snapshot: &Snapshot) -> Result<Restored, BackupError> {
    let _locked = pagi_store::lock_directory(data_dir)?;
    let inspection = pagi_store::inspect(&snapshot.path)?;
    contents::check_keys(data_dir, &inspection)?;
    let staging = Staging::new(data_dir)?;
    let copy = staging.path.join(DATABASE);
    fs::copy(&snapshot.path, &copy)
        .and_then(|_| File::open(&copy)?.sync_all())
        .map_err(at(&copy))?;
    Ok(Restored {
        made_at: snapshot.taken_at,
        twins: inspection.twins,
        replaced: staging.commit(&[DATABASE])?,
    })
}

/// An empty folder in the data directory, so that its files can be renamed into place. Dropping removes it.
struct Staging<'a> {
    data_dir: &'a Path,
    path: PathBuf,
    /// The folders that were made for it, innermost first.
    made: Vec<&'a Path>,
    /// Keeps other restores out.
    _lock: File,
}

impl<'a> Staging<'a> {
    fn new(data_dir: &'a Path) -> Result<Self, BackupError> {
        let made = data_dir.ancestors().take_while(|folder| !folder.exists());
        let made = made.collect();
        create_folder(data_dir).map_err(at(data_dir))?;
        let lock = File::open(data_dir).map_err(at(data_dir))?;
        lock.try_lock().map_err(|_| StoreError::InUse {
            dir: data_dir.to_owned(),
        })?;
        let path = data_dir.join(STAGING);
        // A restore that was killed leaves one.
        if path.exists() {
            fs::remove_dir_all(&path).map_err(at(&path))?;
        }
        create_folder(&path).map_err(at(&path))?;
        Ok(Self {
            data_dir,
            path,
            made,
            _lock: lock,
        })
    }

    /// Moves the entries `names` of the data directory aside, and the staged ones in. Returns where the old ones
    /// are, if there were any.
    fn commit(mut self, names: &[&str]) -> Result<Option<PathBuf>, BackupError> {
        let data_dir = self.data_dir;
        for folder in std::mem::take(&mut self.made) {
            folder.parent().map_or(Ok(()), sync_folder)?;
        }
        let marker = data_dir.join(UNFINISHED);
        File::create(&marker).map_err(at(&marker))?;
        sync_folder(data_dir)?;
        let mut replaced = None;
        if names.iter().any(|name| is_present(&data_dir.join(name))) {
            let aside = replaced.insert(new_replaced_folder(data_dir)?);
            move_entries(names, data_dir, aside)?;
        }
        move_entries(names, &self.path, data_dir)?;
        fs::remove_file(&marker).map_err(at(&marker))?;
        sync_folder(data_dir)?;
        Ok(replaced)
    }
}

impl Drop for Staging<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
        for folder in &self.made {
            let _ = fs::remove_dir(folder);
        }
    }
}

/// Unlike [`Path::exists`], this is true of a link that leads nowhere.
fn is_present(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok()
}

fn new_replaced_folder(data_dir: &Path) -> Result<PathBuf, BackupError> {
    let parent = data_dir.join(REPLACED);
    let make = || {
        create_folder(&parent)?;
        let now = OffsetDateTime::now_utc().format(TIME_IN_NAME);
        let prefix = format!("{}-", now.map_err(io::Error::other)?);
        tempfile::TempDir::with_prefix_in(prefix, &parent)
    };
    let folder = make().map_err(at(&parent))?.keep();
    sync_folder(&parent)?;
    Ok(folder)
}

fn move_entries(names: &[&str], from: &Path, to: &Path) -> Result<(), BackupError> {
    for name in names {
        let entry = from.join(name);
        if is_present(&entry) {
            fs::rename(&entry, to.join(name)).map_err(at(&entry))?;
        }
    }
    sync_folder(to)?;
    sync_folder(from)
}

pub(crate) fn sync_folder(folder: &Path) -> Result<(), BackupError> {
    let synced = File::open(folder).and_then(|folder| folder.sync_all());
    synced.map_err(at(folder))
}
