//! What happens before a node starts: which build runs, and the switch to a new one.
//!
//! A new build runs as a child of one that is known to work, so going back does not depend on the new code. Closing
//! the child's standard input tells it to stop.

use std::{
    fs::File,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use pagi_api::updates::UpdateStage;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};

use crate::{
    UpdateError, UpdateFolder,
    folder::TRIAL,
    state::{Installed, OWN_VERSION, Pending},
    trial::{self, Failure},
};

/// The environment variable that tells a process its [`Launch`].
pub const LAUNCH_VARIABLE: &str = "PAGI_LAUNCH";
/// The exit code with which a supervised node requests a restart (`EX_TEMPFAIL` of sysexits.h).
pub const RESTART_CODE: i32 = 75;

/// How long a new build must answer every probe to count as healthy.
const HEALTHY_FOR: Duration = Duration::from_secs(10);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(120);
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum starts of a pending build, so that one that crashes the launcher cannot cause a crash loop.
const MAX_STARTS: u32 = 3;

/// How this process was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Launch {
    /// By the user or a service manager.
    First,
    /// By a node that replaced itself.
    Again,
    /// As the child of a launcher.
    Supervised,
}

impl Launch {
    /// The value of [`LAUNCH_VARIABLE`].
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::First => "first",
            Self::Again => "again",
            Self::Supervised => "supervised",
        }
    }

    /// Reads [`LAUNCH_VARIABLE`].
    #[must_use]
    pub fn of_this_process() -> Self {
        let name = std::env::var(LAUNCH_VARIABLE).unwrap_or_default();
        [Self::Again, Self::Supervised]
            .into_iter()
            .find(|launch| launch.name() == name)
            .unwrap_or(Self::First)
    }
}

/// The result of probing the node, ordered from worst to best.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    /// It does not answer.
    #[default]
    Silent,
    /// It answers and has no peer.
    Alone,
    /// It answers and has peers.
    Connected,
}

/// What this process does next.
#[derive(Debug)]
pub enum Next {
    /// It runs the node.
    Run,
    /// It replaces itself with this program (`exec`).
    Exec(PathBuf),
    /// It calls [`Launcher::wait`], since a new build runs the node and is healthy.
    Wait,
}

/// Chooses and starts the build for a data directory.
pub struct Launcher<'a> {
    data_dir: &'a Path,
    passphrase_file: Option<&'a Path>,
    folder: UpdateFolder,
    child: Option<Child>,
    /// The child's stdin. Stored separately, because `Child::wait` would close it.
    lifeline: Option<tokio::process::ChildStdin>,
}

impl<'a> Launcher<'a> {
    /// A launcher that has started nothing yet.
    #[must_use]
    pub fn new(data_dir: &'a Path, passphrase_file: Option<&'a Path>) -> Self {
        Self {
            data_dir,
            passphrase_file,
            folder: UpdateFolder::of(data_dir),
            child: None,
            lifeline: None,
        }
    }

    /// Whether [`Launcher::choose`] has a new build to try, which takes a while.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        self.folder
            .read()
            .is_ok_and(|state| state.pending.is_some())
    }

    /// Switches to a pending build if there is one, and returns what to do next. `me` is this executable.
    ///
    /// # Errors
    /// [`UpdateError::Busy`] if another process is switching, and those of [`UpdateFolder::change`].
    pub async fn choose(
        &mut self,
        me: &Path,
        probe: impl AsyncFn() -> Health,
    ) -> Result<Next, UpdateError> {
        if !self.folder.is_own() {
            return Ok(Next::Run);
        }
        let switching = File::create(self.folder.path("switch.lock"))?;
        switching.try_lock().map_err(|_| UpdateError::Busy)?;
        // If a node is already running, change nothing: this one then fails to open the store, with
        // the usual advice.
        if File::open(self.data_dir.join("pagi.lock")).is_ok_and(|store| store.try_lock().is_err())
        {
            return Ok(Next::Run);
        }
        let state = self.folder.change(|state| {
            if !self.folder.holds(me) {
                state.note_installed(Installed {
                    path: me.to_owned(),
                    version: OWN_VERSION.to_owned(),
                });
            }
            while let Some(lost) = state
                .current
                .take_if(|release| !self.folder.program(release).is_file())
            {
                tracing::warn!(lost.version, "the file of an update is gone");
                state.current = state.previous.take();
            }
            if let Some(pending) = &mut state.pending {
                pending.starts += 1;
            }
            state.clone()
        })?;
        self.folder.prune(&state);
        self.folder.remove_trial();
        let current = state.current.map(|release| self.folder.program(&release));
        let current = current
            .or(state.installed.map(|installed| installed.path))
            .and_then(|path| path.canonicalize().ok())
            .unwrap_or_else(|| me.to_owned());
        if let Some(pending) = state.pending {
            let version = &pending.release.version;
            tracing::warn!("switching to version {version}");
            let mut probes = Probes::default();
            let switched = self.switch(&pending, &current, probe, &mut probes).await;
            let Err(Failure(stage, reason)) = switched else {
                if self.folder.change(|state| state.confirm())? {
                    return Ok(Next::Wait);
                }
                self.stop().await;
                return Ok(Next::Exec(current));
            };
            self.stop().await;
            tracing::error!("version {version} is rolled back: {reason}");
            // The user may have rolled the build back already.
            self.folder
                .change(|state| match (&state.pending, probes.only_lacked_peer) {
                    (None, _) => {}
                    (Some(_), true) => state.reject_without_peer(version, reason),
                    (Some(_), false) => state.reject(version, stage, reason),
                })?;
        }
        Ok(
            if current == me || me.canonicalize().is_ok_and(|me| me == current) {
                Next::Run
            } else {
                Next::Exec(current)
            },
        )
    }

    async fn switch(
        &mut self,
        pending: &Pending,
        old: &Path,
        probe: impl AsyncFn() -> Health,
        probes: &mut Probes,
    ) -> Result<(), Failure> {
        let unhealthy = |reason| Failure(UpdateStage::Health, reason);
        if pending.starts > MAX_STARTS {
            return Err(unhealthy(format!("its start broke off {MAX_STARTS} times")));
        }
        let new = self.folder.program(&pending.release);
        trial::run(
            self.data_dir,
            &self.folder.path(TRIAL),
            [&new, old],
            self.passphrase_file,
        )
        .await?;
        if !self.has_pending() {
            return Err(Failure(UpdateStage::User, "you said so".into()));
        }
        let spawned = Command::new(new)
            .args(std::env::args_os().skip(1))
            .env(LAUNCH_VARIABLE, Launch::Supervised.name())
            .stdin(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        let child = self
            .child
            .insert(spawned.map_err(|error| unhealthy(format!("it does not start: {error}")))?);
        self.lifeline = child.stdin.take();
        let needed = if pending.had_peers {
            Health::Connected
        } else {
            Health::Alone
        };
        tokio::select! {
            biased;
            ended = child.wait() => Err(unhealthy(match ended {
                Ok(status) => format!("it ended soon after its start ({status})"),
                Err(error) => error.to_string(),
            })),
            healthy = becomes_healthy(probe, needed, probes) => healthy,
        }
    }

    /// Waits until the node ends, and returns its exit code.
    pub async fn wait(&mut self) -> i32 {
        let Some(child) = &mut self.child else {
            return 0;
        };
        child
            .wait()
            .await
            .ok()
            .and_then(|status| status.code())
            .unwrap_or(1)
    }

    /// Stops the node if one was started, and kills it if it does not exit in time.
    pub async fn stop(&mut self) {
        self.lifeline = None;
        if let Some(mut child) = self.child.take()
            && timeout(STOP_TIMEOUT, child.wait()).await.is_err()
        {
            let _ = child.kill().await;
        }
    }
}

/// What the probes of a new build have found.
#[derive(Default)]
struct Probes {
    best: Health,
    answers_since: Option<Instant>,
    /// The time ran out on a build that answered and met no peer.
    only_lacked_peer: bool,
}

impl Probes {
    /// Records a probe, and returns whether the build has passed. Peers restart too, so it is
    /// enough to have been connected once.
    fn passes(&mut self, found: Health, needed: Health, now: Instant) -> bool {
        self.best = self.best.max(found);
        self.answers_since = self
            .answers_since
            .or(Some(now))
            .filter(|_| found != Health::Silent);
        self.best >= needed
            && self
                .answers_since
                .is_some_and(|since| now - since >= HEALTHY_FOR)
    }
}

async fn becomes_healthy(
    probe: impl AsyncFn() -> Health,
    needed: Health,
    probes: &mut Probes,
) -> Result<(), Failure> {
    let watch = async {
        while !probes.passes(probe().await, needed, Instant::now()) {
            sleep(PROBE_INTERVAL).await;
        }
    };
    let watched = timeout(HEALTH_TIMEOUT, watch).await;
    watched.map_err(|_| {
        probes.only_lacked_peer = (probes.best, needed) == (Health::Alone, Health::Connected);
        let lack = match probes.only_lacked_peer {
            true => "found no peer",
            false => "did not answer steadily",
        };
        Failure(
            UpdateStage::Health,
            format!("it {lack} within {} s", HEALTH_TIMEOUT.as_secs()),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::{Health::*, *};

    #[test]
    fn health_means_steady_answers_and_a_peer_if_there_was_one() {
        // What is found in even and in odd seconds.
        for (found, needed, passes) in [
            ([Alone, Alone], Alone, true),
            ([Alone, Connected], Connected, true),
            ([Alone, Alone], Connected, false),
            ([Connected, Silent], Alone, false),
            ([Silent, Silent], Alone, false),
        ] {
            let (start, mut probes) = (Instant::now(), Probes::default());
            let passed_at = (0..100).find(|second| {
                probes.passes(
                    found[*second as usize % 2],
                    needed,
                    start + Duration::from_secs(*second),
                )
            });
            assert_eq!(
                passed_at,
                passes.then_some(HEALTHY_FOR.as_secs()),
                "{found:?}"
            );
        }
    }
}
