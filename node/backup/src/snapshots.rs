//! `snapshots/` in the data directory: copies of the store, named `NUMBER-TIME.redb`. The number gives their
//! order, because a clock can go back.

use std::{
    cmp::Reverse,
    fs, io,
    path::{Path, PathBuf},
};

use pagi_api::disk::{Disk, MIB};
use pagi_store::{DATABASE, Inspection, Store};
use time::{
    OffsetDateTime, PrimitiveDateTime, format_description::BorrowedFormatItem,
    macros::format_description,
};

use crate::{
    archive::create_folder,
    contents,
    error::{BackupError, at},
    restore::sync_folder,
    retention,
};

pub(crate) const FOLDER: &str = "snapshots";
const DRAFT: &str = "draft.tmp";
pub(crate) const TIME_IN_NAME: &[BorrowedFormatItem<'_>] =
    format_description!("[year][month][day]T[hour][minute][second]Z");
/// Free bytes that an automatic snapshot leaves at least.
const AUTOMATIC_RESERVE: u64 = 256 * MIB;
/// Free bytes that a requested snapshot leaves. A backup is most wanted when the disk is in trouble.
const REQUESTED_RESERVE: u64 = 16 * MIB;

/// Why a snapshot is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// The node takes it by itself.
    Automatic,
    /// The user asked for it, or for a backup.
    Requested,
}

/// One copy of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The name of its file.
    pub name: String,
    /// Its file.
    pub path: PathBuf,
    /// It holds every write that was acknowledged before this time.
    pub taken_at: OffsetDateTime,
    number: u64,
}

impl Snapshot {
    fn at(path: PathBuf) -> Option<Self> {
        let name = path.file_name()?.to_str()?.to_owned();
        let (number, time) = name.strip_suffix(".redb")?.split_once('-')?;
        let time = PrimitiveDateTime::parse(time, TIME_IN_NAME).ok()?;
        Some(Self {
            number: number.parse().ok()?,
            taken_at: time.assume_utc(),
            name,
            path,
        })
    }
}

/// The snapshots of one data directory.
#[derive(Clone, Debug)]
pub struct Snapshots {
    data_dir: PathBuf,
}

impl Snapshots {
    /// Only notes the path; nothing is created before the first snapshot.
    #[must_use]
    pub fn of(data_dir: &Path) -> Self {
        Self {
            data_dir: data_dir.to_owned(),
        }
    }

    /// All of them, newest first. A folder that cannot be read has none.
    #[must_use]
    pub fn list(&self) -> Vec<Snapshot> {
        let entries = fs::read_dir(self.data_dir.join(FOLDER));
        let entries = entries.into_iter().flatten().flatten();
        let mut found: Vec<_> = entries
            .filter_map(|entry| Snapshot::at(entry.path()))
            .collect();
        found.sort_by_key(|snapshot| Reverse(snapshot.number));
        found
    }

    /// Those that are undamaged and that a node can start on, newest first. Each is read whole when its turn comes.
    pub fn good(&self) -> impl Iterator<Item = (Snapshot, Inspection)> {
        self.list().into_iter().filter_map(|snapshot| {
            let inspection = pagi_store::inspect(&snapshot.path).ok()?;
            contents::check_keys(&self.data_dir, &inspection).ok()?;
            Some((snapshot, inspection))
        })
    }

    /// Whether the store changed since the newest one, and that is an hour old. Writes nothing.
    #[must_use]
    pub fn is_due(&self) -> bool {
        let newest = self.list().first().map(|snapshot| snapshot.taken_at);
        let changed = fs::metadata(self.data_dir.join(DATABASE)).and_then(|file| file.modified());
        changed.is_ok_and(|at| retention::is_due(newest, at.into(), OffsetDateTime::now_utc()))
    }

    /// Checks that the disk has room for an automatic snapshot.
    ///
    /// # Errors
    /// [`BackupError::NoRoom`], [`BackupError::Io`].
    pub fn check_room(&self) -> Result<(), BackupError> {
        self.check_room_above(AUTOMATIC_RESERVE)
    }

    fn check_room_above(&self, reserve: u64) -> Result<(), BackupError> {
        let store = self.data_dir.join(DATABASE);
        let size = fs::metadata(&store).map_err(at(&store))?.len();
        // The copy grows by doubling before it is compacted.
        let needed = size.saturating_mul(2).saturating_add(reserve);
        match Disk::of(&store) {
            Some(Disk { free, .. }) if free < needed => Err(BackupError::NoRoom { needed, free }),
            _ => Ok(()),
        }
    }

    /// Takes a snapshot of this directory's open `store`, durably, and deletes those that are no longer kept.
    /// Only one call may run at a time. `is_cancelled` is asked before each record.
    ///
    /// # Errors
    /// [`BackupError::NoRoom`], [`BackupError::Store`], [`BackupError::Io`].
    pub fn take(
        &self,
        store: &Store,
        occasion: Occasion,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Snapshot, BackupError> {
        let folder = self.data_dir.join(FOLDER);
        let draft = folder.join(DRAFT);
        // A node that was killed leaves one.
        let _ = fs::remove_file(&draft);
        self.check_room_above(match occasion {
            Occasion::Automatic => AUTOMATIC_RESERVE.max(store.budgets().reserve().bytes),
            Occasion::Requested => REQUESTED_RESERVE,
        })?;
        create_folder(&folder).map_err(at(&folder))?;
        let taken_at = OffsetDateTime::now_utc();
        let time = taken_at.format(TIME_IN_NAME).map_err(io::Error::other);
        let mut older = self.list();
        let number = older.first().map_or(0, |newest| newest.number);
        let number = number.saturating_add(1);
        let name = format!("{number}-{}.redb", time.map_err(at(&folder))?);
        if let Err(error) = store.copy_to(&draft, is_cancelled) {
            let _ = fs::remove_file(&draft);
            return Err(error.into());
        }
        let path = folder.join(&name);
        fs::rename(&draft, &path).map_err(at(&path))?;
        sync_folder(&folder)?;

        let times = older.iter().map(|snapshot| snapshot.taken_at);
        let mut times: Vec<_> = [taken_at].into_iter().chain(times).collect();
        while let Some(index) = retention::surplus(&times) {
            times.remove(index);
            let surplus = older.remove(index - 1).path;
            fs::remove_file(&surplus).map_err(at(&surplus))?;
        }
        Ok(Snapshot {
            name,
            path,
            taken_at,
            number,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_are_kept_and_a_damaged_or_cancelled_one_is_not_offered() {
        let dir = tempfile::tempdir().unwrap();
        let (store, snapshots) = (Store::open(dir.path()).unwrap(), Snapshots::of(dir.path()));
        fs::create_dir(dir.path().join("keys")).unwrap();
        fs::write(dir.path().join("keys/node.key"), [1; 32]).unwrap();
        assert!(snapshots.is_due());
        for _ in 0..11 {
            let taken = snapshots.take(&store, Occasion::Requested, &|| false);
            assert_eq!(taken.unwrap().path, snapshots.list()[0].path);
        }
        assert!(!snapshots.is_due());
        let cancelled = snapshots.take(&store, Occasion::Requested, &|| true);
        assert!(cancelled.is_err());
        let files = fs::read_dir(dir.path().join(FOLDER)).unwrap();
        assert_eq!(files.count(), retention::KEPT);
        let all = snapshots.list();
        fs::write(&all[0].path, "damaged").unwrap();
        assert_eq!(snapshots.good().next().unwrap().0, all[1]);
    }

    #[test]
    fn none_is_taken_without_room() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("open")).unwrap();
        // A sparse file that is as large as the free space.
        let file = fs::File::create(dir.path().join(DATABASE)).unwrap();
        file.set_len(Disk::of(dir.path()).unwrap().free).unwrap();
        let taken = Snapshots::of(dir.path()).take(&store, Occasion::Automatic, &|| false);
        assert!(matches!(taken, Err(BackupError::NoRoom { .. })));
        assert!(!dir.path().join(FOLDER).exists());
    }
}
