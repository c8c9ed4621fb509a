//! What of a data directory is in a backup. All paths here are relative to that directory.

use std::{
    fs, io,
    path::{Component, Path, PathBuf},
};

use cid::Cid;
use pagi_store::{DATABASE, Inspection};

use crate::{
    error::{BackupError, at},
    restore, snapshots,
};

pub(crate) const KEYS: &str = "keys";
const IPFS: &str = "ipfs";

/// The files and folders in a backup, besides the store.
const INCLUDED: [&str; 11] = [
    KEYS,
    "config.toml",
    "token",
    "access.json",
    "swarms",
    "twins",
    "skills",
    "plugins",
    "bridges",
    "updates/state.json",
    IPFS,
];

/// Left out, though they belong to one node: a restore moves them aside with it.
const DERIVED: [&str; 2] = [snapshots::FOLDER, "git"];

/// Left out, and left in place by a restore: downloads, caches, and what only a running program needs.
const LOCAL: [&str; 12] = [
    "models",
    "compiled",
    "mcp",
    "joining",
    "login.html",
    "control.sock",
    "pagi.lock",
    "pagi.redb.new",
    "room.tmp",
    restore::REPLACED,
    restore::STAGING,
    restore::UNFINISHED,
];

/// Multicodec of DAG-CBOR, the format of everything that the playbook rests on.
const DAG_CBOR: u64 = 0x71;

/// Whether a backup holds the content of `pagi ipfs add` and other stored files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Files {
    /// Only the blocks of playbooks, lessons and documents.
    LeftOut,
    /// Every block and pin.
    Included,
}

/// What a data directory holds for a backup.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) files: Vec<PathBuf>,
    /// What the user may expect in the backup and is not: links, and entries that no node made.
    pub(crate) skipped: Vec<PathBuf>,
}

impl Contents {
    pub(crate) fn of(data_dir: &Path, files: Files) -> Result<Self, BackupError> {
        let mut contents = Self::default();
        for path in INCLUDED {
            contents.add(data_dir, path.into(), files)?;
        }
        for entry in fs::read_dir(data_dir).map_err(at(data_dir))? {
            let name = entry.map_err(at(data_dir))?.file_name();
            if !node_entries().chain(LOCAL).any(|known| name == known) {
                contents.skipped.push(name.into());
            }
        }
        Ok(contents)
    }

    fn add(&mut self, data_dir: &Path, path: PathBuf, files: Files) -> Result<(), BackupError> {
        let full = data_dir.join(&path);
        // The user may keep settings or keys elsewhere. Other links could lead a backup anywhere.
        let follows_link = path.iter().count() == 1 || path.starts_with(KEYS);
        let found = match follows_link {
            true => fs::metadata(&full),
            false => fs::symlink_metadata(&full),
        };
        let found = match found {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            found => found.map_err(at(&full))?,
        };
        if found.is_dir() {
            for entry in fs::read_dir(&full).map_err(at(&full))? {
                let name = entry.map_err(at(&full))?.file_name();
                self.add(data_dir, path.join(name), files)?;
            }
        } else if !found.is_file() {
            self.skipped.push(path);
        } else if is_wanted(&path, files) {
            self.files.push(path);
        }
        Ok(())
    }
}

fn is_wanted(path: &Path, files: Files) -> bool {
    let (is_key, is_content) = (path.starts_with(KEYS), path.starts_with(IPFS));
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let is_dag_cbor = |cid: &str| cid.parse::<Cid>().is_ok_and(|cid| cid.codec() == DAG_CBOR);
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("tmp") if is_key || is_content => false,
        _ if !is_content || files == Files::Included => true,
        Some("data") => is_dag_cbor(&stem),
        // The name of a block's pin lacks the multibase prefix.
        Some("direct") => is_dag_cbor(&format!("b{stem}")),
        _ => false,
    }
}

/// The names in a data directory that together are one node.
pub(crate) fn node_entries() -> impl Iterator<Item = &'static str> {
    let included = INCLUDED.into_iter();
    let top_level = included.map(|path| path.split_once('/').map_or(path, |(top, _)| top));
    top_level.chain(DERIVED).chain([DATABASE])
}

/// Whether a backup may hold a file at `path`. Such a path cannot leave the data directory.
pub(crate) fn is_allowed(path: &Path) -> bool {
    let is_plain = |part| matches!(part, Component::Normal(_));
    path.components().all(is_plain)
        && (path == Path::new(DATABASE) || INCLUDED.iter().any(|known| path.starts_with(known)))
}

/// Checks that `dir` has the keys without which a node does not start on `store`.
pub(crate) fn check_keys(dir: &Path, store: &Inspection) -> Result<(), BackupError> {
    let twins = store.twins.iter();
    let twins = twins.map(|twin| format!("{KEYS}/twins/{}.key", twin.twin_id));
    let mut keys = twins.chain([format!("{KEYS}/node.key")]);
    let is_lost = |key: &Path| !key.is_file() && !pagi_identity::was_removed(key);
    match keys.find(|key| is_lost(&dir.join(key))) {
        Some(key) => Err(BackupError::MissingKey(key.into())),
        None => Ok(()),
    }
}
