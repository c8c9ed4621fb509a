//! Free space on a disk, and the part of it that is kept for the store.

use std::path::{Path, PathBuf};

/// Bytes in a mebibyte.
pub const MIB: u64 = 1024 * 1024;

/// The file system that holds a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    /// Bytes that this user may still write.
    pub free: u64,
    /// Its size in bytes.
    pub total: u64,
}

impl Disk {
    /// The disk of `path`; `None` if the system does not report its size.
    #[must_use]
    pub fn of(path: &Path) -> Option<Self> {
        let disk = rustix::fs::statvfs(path).ok()?;
        (disk.f_blocks > 0).then(|| Self {
            free: disk.f_bavail.saturating_mul(disk.f_frsize),
            total: disk.f_blocks.saturating_mul(disk.f_frsize),
        })
    }
}

/// Free space that only the node's own records may use. The default reserves nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reserve {
    /// A folder on the disk.
    pub dir: PathBuf,
    /// The size of the reserve, in bytes.
    pub bytes: u64,
}

impl Reserve {
    /// Whether the reserve is still free after `bytes` more are written.
    #[must_use]
    pub fn allows(&self, bytes: u64) -> bool {
        self.bytes == 0
            || Disk::of(&self.dir).is_none_or(|disk| disk.free >= self.bytes.saturating_add(bytes))
    }
}
