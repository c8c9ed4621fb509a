//! The node as a process: signals, the service manager, restarts, and which build runs.

use std::{
    ffi::OsStr,
    os::unix::{ffi::OsStrExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, exit},
    time::Duration,
};

use pagi_api::swarm::NodeInfo;
use pagi_cli::{CliError, Context, RunArgs};
use pagi_update::{Health, LAUNCH_VARIABLE, Launch, Launcher, Next, RESTART_CODE};
use sd_notify::NotifyState;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::task::AbortOnDropHandle;

/// Returns if this process should run the node. Otherwise another build runs it, and this process ends with it.
///
/// # Errors
/// [`CliError`] if the update record cannot be used.
pub async fn choose_build(args: &RunArgs, ctx: &Context) -> Result<(), CliError> {
    let launch = Launch::of_this_process();
    if launch == Launch::Supervised {
        // `kill -9` of the launcher, the process the user sees, must free the data directory at once.
        #[cfg(target_os = "linux")]
        let _ =
            rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
        return Ok(());
    }
    let local = ctx.local_client();
    let probe = async || match local.get::<NodeInfo>("/status").await {
        Ok(info) if info.peers > 0 => Health::Connected,
        Ok(_) => Health::Alone,
        Err(_) => Health::Silent,
    };
    let mut launcher = Launcher::new(&ctx.data_dir, args.passphrase.passphrase_file.as_deref());
    // Signal handlers cannot be uninstalled, and Ctrl-C must still end a passphrase prompt.
    let switches = launcher.has_pending();
    let mut stop = if switches {
        StopSignals::catch()
    } else {
        StopSignals(None)
    };
    let (watchdog, me) = (feed_watchdog(), own_file());
    let work = async {
        let next = launcher.choose(&me, probe).await.map_err(|error| {
            CliError::new(
                error.to_string(),
                "try again, or move `updates` out of the data directory",
            )
        })?;
        // From here on the node itself must feed the watchdog.
        drop(watchdog);
        match next {
            Next::Run if !switches => Ok(()),
            Next::Run => Err(exec(&me, launch)),
            Next::Exec(program) => Err(exec(&program, launch)),
            Next::Wait => match launcher.wait().await {
                RESTART_CODE => Err(restart()),
                code => exit(code),
            },
        }
    };
    tokio::select! {
        biased;
        _ = stop.signal() => {}
        chosen = work => return chosen,
    }
    launcher.stop().await;
    exit(0)
}

/// Restarts the node with the same arguments; returns only if that fails.
pub fn restart() -> CliError {
    if Launch::of_this_process() == Launch::Supervised {
        exit(RESTART_CODE);
    }
    exec(&own_file(), Launch::Again)
}

fn exec(program: &Path, launch: Launch) -> CliError {
    let error = Command::new(program)
        .args(std::env::args_os().skip(1))
        .env(LAUNCH_VARIABLE, launch.name())
        .exec();
    CliError::new(
        format!("cannot start {}: {error}", program.display()),
        "start the node again; `pagi update rollback` undoes an update",
    )
}

/// The path of this program's executable.
pub fn own_file() -> PathBuf {
    at_present(std::env::current_exe().unwrap_or_default())
}

/// The executable to restart for the running `program`. Linux marks the path of a replaced file (after an
/// upgrade, say) as deleted: then this is the replacement or, if there is none, the running image.
fn at_present(program: PathBuf) -> PathBuf {
    let replaced = program.as_os_str().as_bytes().strip_suffix(b" (deleted)");
    let new = replaced.map(|path| PathBuf::from(OsStr::from_bytes(path)));
    let mut found = [Some(program), new].into_iter().flatten();
    found
        .find(|path| path.is_file())
        .unwrap_or_else(|| PathBuf::from("/proc/self/exe"))
}

/// Tells systemd that the node is ready; see sd_notify(3).
pub fn report_ready() {
    let _ = sd_notify::notify(&[NotifyState::Ready]);
}

/// Pings systemd's watchdog to show that tasks still run, until the returned handle is dropped.
pub fn feed_watchdog() -> Option<AbortOnDropHandle<()>> {
    // WATCHDOG_PID is not compared: after an update the node is a child of the main process.
    let limit = Duration::from_micros(
        std::env::var("WATCHDOG_USEC")
            .ok()?
            .parse()
            .ok()
            .filter(|micros| *micros > 0)?,
    );
    Some(AbortOnDropHandle::new(pagi_api::spawn(async move {
        loop {
            let _ = sd_notify::notify(&[NotifyState::Watchdog]);
            tokio::time::sleep(limit / 3).await;
        }
    })))
}

/// The signals that shut a node down gracefully.
pub struct StopSignals(Option<(Signal, Signal)>);

impl StopSignals {
    /// Installs the signal handlers.
    pub fn catch() -> Self {
        Self(
            signal(SignalKind::terminate())
                .ok()
                .zip(signal(SignalKind::interrupt()).ok()),
        )
    }

    /// Waits for the next signal, and returns its name.
    pub async fn signal(&mut self) -> &'static str {
        let Some((terminate, interrupt)) = &mut self.0 else {
            return std::future::pending().await;
        };
        tokio::select! {
            _ = terminate.recv() => "SIGTERM",
            _ = interrupt.recv() => "Ctrl-C",
        }
    }

    /// Like [`StopSignals::signal`], and also ends when a launcher closes standard input.
    pub async fn received(&mut self) -> &'static str {
        let closed =
            async { tokio::io::copy(&mut tokio::io::stdin(), &mut tokio::io::sink()).await };
        tokio::select! {
            biased;
            name = self.signal() => name,
            _ = closed, if Launch::of_this_process() == Launch::Supervised => "launcher",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_program_that_was_replaced_is_followed_by_the_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let (program, marked) = (dir.path().join("pagi"), dir.path().join("pagi (deleted)"));
        assert_eq!(at_present(marked.clone()), Path::new("/proc/self/exe"));
        fs::write(&program, "").unwrap();
        assert_eq!(at_present(marked.clone()), program);
        assert_eq!(at_present(program.clone()), program);
        fs::write(&marked, "").unwrap();
        assert_eq!(at_present(marked.clone()), marked);
    }
}
