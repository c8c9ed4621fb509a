//! The bridge's state on disk. Nothing is done about a change before it is durable.

use std::{
    fs::{File, OpenOptions},
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use pagi_bridge::{Fault, FaultKind};
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::{Mutex, Notify};

use crate::machine::Machine;

const STATE: &str = "state.json";

fn unusable(path: &Path, error: impl std::fmt::Display) -> Fault {
    Fault::new(
        FaultKind::Failed,
        format!("cannot use {}: {error}", path.display()),
        "check the disk; without that file the bridge starts as if newly installed",
    )
}

/// A JSON file; `None` if it is not there.
///
/// # Errors
/// [`FaultKind::Failed`] if it cannot be read.
pub fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Fault> {
    match std::fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|error| unusable(path, error)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(unusable(path, error)),
    }
}

/// Replaces a JSON file atomically and durably. Only its owner may read it.
///
/// # Errors
/// [`FaultKind::Failed`]; the old content stays.
pub fn save(path: &Path, value: &impl Serialize) -> Result<(), Fault> {
    let write = || -> std::io::Result<()> {
        let begun = path.with_extension("part");
        let mut options = OpenOptions::new();
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let options = options.write(true).create(true).truncate(true);
        let mut file = options.open(&begun)?;
        file.write_all(&serde_json::to_vec(value)?)?;
        file.sync_all()?;
        std::fs::rename(begun, path)?;
        path.parent()
            .map_or(Ok(()), |folder| File::open(folder)?.sync_all())
    };
    write().map_err(|error| unusable(path, error))
}

/// The machine, kept in step with its file.
pub struct Ledger {
    path: PathBuf,
    lock: File,
    machine: Mutex<Machine>,
    changed: Notify,
}

impl Ledger {
    /// Reads the state in `folder`. It may be changed after [`Ledger::claim`].
    ///
    /// # Errors
    /// [`FaultKind::Failed`].
    pub fn open(folder: &Path) -> Result<Self, Fault> {
        let (path, lock) = (folder.join(STATE), folder.join("lock"));
        Ok(Self {
            lock: File::create(&lock).map_err(|error| unusable(&lock, error))?,
            machine: Mutex::new(load(&path)?.unwrap_or_default()),
            changed: Notify::new(),
            path,
        })
    }

    /// Becomes the only program that works on this state; `false` while another one does.
    ///
    /// # Errors
    /// [`FaultKind::Failed`].
    pub async fn claim(&self) -> Result<bool, Fault> {
        match self.lock.try_lock() {
            Ok(()) => {}
            Err(std::fs::TryLockError::WouldBlock) => return Ok(false),
            Err(error) => return Err(unusable(&self.path, error)),
        }
        *self.machine.lock().await = load(&self.path)?.unwrap_or_default();
        Ok(true)
    }

    /// Reads from the machine.
    pub async fn look<T>(&self, read: impl FnOnce(&Machine) -> T) -> T {
        read(&*self.machine.lock().await)
    }

    /// Waits until `read` finds something.
    pub async fn wait_for<T>(&self, read: impl Fn(&Machine) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            if let Some(found) = self.look(&read).await {
                return found;
            }
            changed.await;
        }
    }

    /// Gives the machine an input, and returns when the outcome is on disk.
    ///
    /// # Errors
    /// [`FaultKind::Failed`]; the machine stays as it was.
    pub async fn change<T>(&self, input: impl FnOnce(&mut Machine) -> T) -> Result<T, Fault> {
        let mut machine = self.machine.lock().await;
        let mut next = machine.clone();
        let output = input(&mut next);
        if next != *machine {
            tokio::task::block_in_place(|| save(&self.path, &next))?;
            *machine = next;
            self.changed.notify_waiters();
        }
        Ok(output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn one_program_at_a_time_goes_on_where_the_last_one_ended() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Ledger::open(folder.path());
        let (old, new) = (open().unwrap(), open().unwrap());
        assert!(old.claim().await.unwrap() && !new.claim().await.unwrap());
        let begin = |machine: &mut Machine| machine.installed("@bot:x", "s1".into(), 0);
        old.change(begin).await.unwrap();
        drop(old);
        assert!(new.claim().await.unwrap());
        assert!(new.look(|machine| machine.serves("@bot:x")).await);

        std::fs::write(folder.path().join(STATE), "{").unwrap();
        assert!(open().is_err());
    }
}
