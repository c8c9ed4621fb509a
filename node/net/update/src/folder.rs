//! `updates/` in the data directory: the builds, and the record of which one runs.
//!
//! The record is a file of its own, because the launcher needs it while another build holds the store.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use pagi_messages::Release;

use crate::{State, UpdateError};

const STATE: &str = "state.json";
pub(crate) const TRIAL: &str = "trial";
const BUILDS: &str = "builds";

/// The updates of one data directory.
#[derive(Clone, Debug)]
pub struct UpdateFolder(PathBuf);

impl UpdateFolder {
    /// Only computes the path; nothing is created until the first change.
    #[must_use]
    pub fn of(data_dir: &Path) -> Self {
        Self(data_dir.join("updates"))
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Each build is called `pagi`, so that lists of processes show that name.
    pub(crate) fn program(&self, release: &Release) -> PathBuf {
        self.path(BUILDS).join(&release.sha256).join("pagi")
    }

    pub(crate) fn holds(&self, program: &Path) -> bool {
        self.0.canonicalize().is_ok_and(|folder| {
            program
                .canonicalize()
                .is_ok_and(|program| program.starts_with(folder))
        })
    }

    /// Whether the current user owns the folder. Under `sudo`, another user's builds must not run.
    pub(crate) fn is_own(&self) -> bool {
        fs::symlink_metadata(&self.0)
            .is_ok_and(|folder| folder.uid() == rustix::process::geteuid().as_raw())
    }

    /// Reads the record.
    ///
    /// # Errors
    /// [`UpdateError::Io`], [`UpdateError::Damaged`].
    pub fn read(&self) -> Result<State, UpdateError> {
        match fs::read(self.path(STATE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(State::default()),
            read => Ok(serde_json::from_slice(&read?)?),
        }
    }

    /// Changes the record atomically and durably, one process at a time.
    ///
    /// # Errors
    /// Those of [`UpdateFolder::read`].
    pub fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> Result<T, UpdateError> {
        fs::create_dir_all(&self.0)?;
        let lock = File::open(&self.0)?;
        lock.lock()?;
        let before = self.read()?;
        let mut state = before.clone();
        let result = change(&mut state);
        if state != before {
            let part = self.path("state.part");
            File::create(&part)?.write_all(&serde_json::to_vec_pretty(&state)?)?;
            self.put_in_place(&part, &self.path(STATE))?;
        }
        Ok(result)
    }

    /// Renames a finished file so that it survives a power loss.
    pub(crate) fn put_in_place(&self, part: &Path, target: &Path) -> io::Result<()> {
        File::open(part)?.sync_all()?;
        target.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::rename(part, target)?;
        let named_in = target
            .ancestors()
            .take_while(|path| path.starts_with(&self.0));
        named_in
            .filter_map(Path::parent)
            .try_for_each(|folder| File::open(folder)?.sync_all())
    }

    /// Removes the data copy left by a crash during a trial. That copy contains the keys of that time.
    pub fn remove_trial(&self) {
        let _ = fs::remove_dir_all(self.path(TRIAL));
    }

    /// Removes the builds that `state` does not name.
    pub(crate) fn prune(&self, state: &State) {
        let pending = state.pending.iter().map(|pending| &pending.release);
        let kept: Vec<&Release> = pending
            .chain(&state.current)
            .chain(&state.previous)
            .collect();
        for build in fs::read_dir(self.path(BUILDS))
            .into_iter()
            .flatten()
            .flatten()
        {
            if !kept
                .iter()
                .any(|release| build.file_name() == *release.sha256)
            {
                let _ = fs::remove_dir_all(build.path());
            }
        }
    }
}
