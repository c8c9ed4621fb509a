//! Starts other people's programs with a clean environment and, on Linux, under Landlock and seccomp.
//!
//! [`command`] prepares the program, [`Sandbox::apply`] limits it, and [`StderrTail`] keeps the end of its
//! standard error for error messages.

#[cfg(target_os = "linux")]
mod linux;
mod stderr;

use std::{ffi::OsStr, io, path::PathBuf};

pub use stderr::StderrTail;
use tokio::process::Command;

/// The only variables a program inherits, so it never sees the node's keys.
const INHERITED: [&str; 11] = [
    "HOME",
    "LANG",
    "LOGNAME",
    "PATH",
    "SHELL",
    "TERM",
    "TMPDIR",
    "TZ",
    "USER",
    "XDG_CACHE_HOME",
    "XDG_DATA_HOME",
];

/// Files and folders in the home folder that usually hold keys, tokens or passwords.
const HOME_SECRETS: [&str; 22] = [
    ".aws",
    ".azure",
    ".cargo/credentials",
    ".cargo/credentials.toml",
    ".config/chromium",
    ".config/gcloud",
    ".config/gh",
    ".config/git/credentials",
    ".config/google-chrome",
    ".docker/config.json",
    ".git-credentials",
    ".gnupg",
    ".kube",
    ".local/share/keyrings",
    ".local/share/kwalletd",
    ".mozilla",
    ".netrc",
    ".password-store",
    ".pgpass",
    ".pypirc",
    ".ssh",
    "Library/Keychains",
];
/// What a program can touch without a sandbox, for a person to read.
pub const UNLIMITED: &str = "all your files and the network (no sandbox)";

/// The usual places of this user's keys, tokens and passwords. They need not exist.
pub fn user_secrets() -> impl Iterator<Item = PathBuf> {
    let homes = std::env::home_dir().into_iter();
    homes.flat_map(|home| HOME_SECRETS.map(|path| home.join(path)))
}

/// A command that inherits only a handful of variables.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    let inherited = INHERITED
        .iter()
        .filter_map(|name| Some((name, std::env::var_os(name)?)));
    command.env_clear().envs(inherited).kill_on_drop(true);
    command
}

/// Which modes a program may give to files. Landlock does not guard modes, so this holds for all the user's files,
/// hidden ones too.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Modes {
    /// It changes no mode, owner or access list.
    #[default]
    Unchanged,
    /// It may set modes that let no other user read or write. Package managers make programs executable that way.
    Private,
    /// It may set any mode, owner and access list.
    Any,
}

/// What a program, and all that it starts, may touch.
#[derive(Clone, Debug, Default)]
pub struct Sandbox {
    /// Files and folders it may read and run.
    pub read: Vec<PathBuf>,
    /// Files and folders it may also change.
    pub write: Vec<PathBuf>,
    /// Folders left out of any parent in `read` or `write`. Landlock can only grant whole trees, so no new entry can
    /// be made directly in such a parent.
    pub hidden: Vec<PathBuf>,
    /// It may list any folder, and write anywhere in the system's temporary folder.
    pub shares_temp: bool,
    /// Which modes it may give to files.
    pub modes: Modes,
    /// It may open network sockets.
    pub network: bool,
    /// Maximum heap memory per process, in bytes.
    pub max_memory_bytes: Option<u64>,
}

impl Sandbox {
    /// For a program that uses the user's own interpreters and settings. It may read everything except `hidden`,
    /// write only to `write` and temporary files, and use the network.
    #[must_use]
    pub fn for_user_program(hidden: Vec<PathBuf>, write: Vec<PathBuf>) -> Self {
        Self {
            read: vec!["/".into()],
            write,
            hidden,
            shares_temp: true,
            modes: Modes::Private,
            network: true,
            max_memory_bytes: None,
        }
    }

    /// What a program can change or reach on this system, for a person to read.
    #[must_use]
    pub fn describe(&self) -> Vec<String> {
        if !Self::is_available() {
            return vec![UNLIMITED.to_owned()];
        }
        let folders = self.write.iter().map(|path| path.display().to_string());
        folders
            .chain(self.shares_temp.then(|| "temporary files".to_owned()))
            .chain((self.modes == Modes::Any).then(|| "the modes of all your files".to_owned()))
            .chain(self.network.then(|| "the network".to_owned()))
            .collect()
    }

    /// Whether this system can enforce a sandbox.
    #[must_use]
    pub fn is_available() -> bool {
        #[cfg(target_os = "linux")]
        return linux::is_available();
        #[cfg(not(target_os = "linux"))]
        false
    }

    /// Limits the program of `command`.
    ///
    /// # Errors
    /// [`io::ErrorKind::Unsupported`] unless [`Sandbox::is_available`], or the system's error.
    pub fn apply(&self, command: &mut Command) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        if linux::is_available() {
            return linux::apply(self, command);
        }
        let _ = command;
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "a sandbox needs Linux with Landlock",
        ))
    }
}

/// Kills a process group when dropped.
#[derive(Debug)]
pub struct ProcessGroup(Option<rustix::process::Pid>);

impl ProcessGroup {
    /// The group that the process with this id leads.
    #[must_use]
    pub fn of(leader: Option<u32>) -> Self {
        Self(leader.and_then(|id| rustix::process::Pid::from_raw(id.try_into().ok()?)))
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // It may have ended by itself.
            let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
        }
    }
}
