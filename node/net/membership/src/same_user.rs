//! Tells which nodes run as the same operating system user on the same machine.
//!
//! Each node keeps a locked, empty file named after its peer id in `/tmp/pagi-UID`. Only that user can write
//! there, and the connection proves the peer id, so other users cannot pose as such a node. The folder does not
//! depend on `HOME`, since one user's nodes may each have their own. A network namespace counts as a machine.

use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
    time::Duration,
};

/// Age at which the file of a node that has ended is removed.
const STALE_AFTER: Duration = Duration::from_secs(3600);

/// Whom a node of a swarm without a genesis lets in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Those whom a member approves.
    Private,
    /// Everybody.
    Open,
}

/// Marks a node as this user's for as long as it is kept.
#[derive(Debug)]
pub struct SameUser {
    _locked: File,
}

impl SameUser {
    /// Marks the node with this peer id.
    ///
    /// # Errors
    /// Those of the file system; `PermissionDenied` if other users can write to the folder.
    pub fn register(peer_id: &str, access: Access) -> io::Result<Self> {
        let folder = folder();
        match DirBuilder::new().mode(0o700).create(&folder) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            _ => check_private(&folder)?,
        }
        let file = File::create(folder.join(file_name(peer_id, access)))?;
        file.lock_shared()?;
        for entry in fs::read_dir(&folder)?.flatten() {
            let modified = entry.metadata().and_then(|file| file.modified());
            let stale = modified.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > STALE_AFTER));
            if stale && !is_locked(&entry.path()) {
                // Another node may have removed it first.
                let _ = fs::remove_file(entry.path());
            }
        }
        Ok(Self { _locked: file })
    }

    /// The access of the node with this peer id, if it runs here as this user.
    pub(crate) fn find(peer_id: &str) -> Option<Access> {
        let folder = folder();
        check_private(&folder).ok()?;
        let runs = |access: &Access| is_locked(&folder.join(file_name(peer_id, *access)));
        [Access::Private, Access::Open].into_iter().find(runs)
    }
}

fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

fn folder() -> PathBuf {
    format!("/tmp/pagi-{}", user()).into()
}

fn file_name(peer_id: &str, access: Access) -> String {
    let namespace = fs::metadata("/proc/self/ns/net").map_or(0, |link| link.ino());
    format!("{peer_id}.{namespace}.{access:?}")
}

/// Another user may have made the folder first, or a link in its place.
fn check_private(folder: &Path) -> io::Result<()> {
    let found = fs::symlink_metadata(folder)?;
    if found.is_dir() && found.uid() == user() && found.mode() & 0o077 == 0 {
        return Ok(());
    }
    let cause = format!("{} is not this user's alone", folder.display());
    Err(io::Error::new(io::ErrorKind::PermissionDenied, cause))
}

fn is_locked(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_node_counts_only_while_it_runs() {
        let peer_id = uuid::Uuid::new_v4().to_string();
        assert_eq!(SameUser::find(&peer_id), None);
        let running = SameUser::register(&peer_id, Access::Open).unwrap();
        assert_eq!(SameUser::find(&peer_id), Some(Access::Open));
        drop(running);
        assert_eq!(SameUser::find(&peer_id), None);
    }

    #[test]
    fn a_folder_that_others_could_write_to_proves_nothing() {
        let root = tempfile::tempdir().unwrap();
        let (folder, link) = (root.path().join("folder"), root.path().join("link"));
        DirBuilder::new().mode(0o700).create(&folder).unwrap();
        symlink(&folder, &link).unwrap();
        assert!(check_private(&folder).is_ok() && check_private(&link).is_err());
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o777)).unwrap();
        assert!(check_private(&folder).is_err());
    }
}
