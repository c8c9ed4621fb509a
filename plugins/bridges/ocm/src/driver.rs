//! Runs the rollout's machine against the hub, and keeps its state on disk.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{StreamExt, stream};
use pagi_bridge::{Fault, FaultKind};
use tokio::sync::{Mutex, MutexGuard, Notify, watch};

use crate::{
    cluster::{Placement, State},
    hub::{Access, Hub, PARALLEL, Write},
    rollout::{Change, Rollout, Watch, Works},
    work::{self, Health},
};

/// The latest rollout.
#[derive(Clone, Debug, Default)]
pub struct Latest {
    /// As it is on disk.
    pub rollout: Option<Rollout>,
    /// What kept its last step from being made.
    pub problem: Option<Fault>,
}

/// Owns the one rollout that may run at a time.
pub struct Driver {
    /// How the hub is found.
    pub access: Access,
    file: PathBuf,
    started: Instant,
    latest: watch::Sender<Latest>,
    turn: Mutex<Watch>,
    wake: Notify,
}

/// The right to write to the hub and to change the rollout.
pub struct Turn<'a> {
    driver: &'a Driver,
    watch: MutexGuard<'a, Watch>,
}

impl Driver {
    /// Reads the stored rollout, if there is one.
    ///
    /// # Errors
    /// [`FaultKind::Failed`] if it cannot be read: to forget it would lose the way back.
    pub fn open(access: Access, state_dir: &Path) -> Result<Self, Fault> {
        let file = state_dir.join("rollout.json");
        let rollout = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.and_then(|bytes| Ok(Some(serde_json::from_slice(&bytes)?))),
        };
        let rollout = rollout.map_err(|error| {
            let cause = format!("cannot read {}: {error}", file.display());
            let next = "move it away; the clusters keep what they have";
            Fault::new(FaultKind::Failed, cause, next)
        })?;
        let problem = None;
        Ok(Self {
            access,
            file,
            started: Instant::now(),
            latest: watch::Sender::new(Latest { rollout, problem }),
            turn: Mutex::default(),
            wake: Notify::new(),
        })
    }

    /// The latest rollout. Never waits for the hub.
    pub fn latest(&self) -> Latest {
        self.latest.borrow().clone()
    }

    /// The rollout, while it runs.
    pub fn running(&self) -> Option<Rollout> {
        self.latest().rollout.filter(|one| one.stage.is_running())
    }

    /// Waits until nobody else writes.
    pub async fn turn(&self) -> Turn<'_> {
        Turn {
            driver: self,
            watch: self.turn.lock().await,
        }
    }

    /// Takes each rollout to its end. Between rollouts it does nothing.
    pub async fn run(self: Arc<Self>) {
        let mut kept: Option<Hub> = None;
        loop {
            let Some(timing) = self.running().map(|rollout| rollout.timing) else {
                kept = None;
                self.wake.notified().await;
                continue;
            };
            let pause_ms = (timing.watch_ms / 10).clamp(500, 10_000);
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
            let hub = match kept.take() {
                Some(hub) => Ok(hub),
                None => self.access.connect().await,
            };
            match hub {
                // After a failure the kubeconfig is read again: its login may have been renewed.
                Ok(hub) => kept = self.turn().await.step(&hub).await.ok().map(|()| hub),
                Err(fault) => self.note(Some(fault)),
            }
        }
    }

    fn note(&self, problem: Option<Fault>) {
        self.latest.send_modify(|latest| {
            if let Some(fault) = problem.as_ref().filter(|_| latest.problem != problem) {
                tracing::warn!("the rollout is held up: {fault}");
            }
            latest.problem = problem;
        });
    }
}

impl Turn<'_> {
    /// Makes a rollout durable. It does not yield, so a call that is dropped cannot leave it half done.
    ///
    /// # Errors
    /// [`FaultKind::Failed`] if the disk refuses.
    pub fn store(&mut self, rollout: &Rollout) -> Result<(), Fault> {
        let Driver { file, latest, .. } = self.driver;
        let stored = latest.borrow().rollout.clone();
        if stored.as_ref() == Some(rollout) {
            return Ok(());
        }
        write_durably(file, rollout).map_err(|error| {
            let cause = format!("cannot write {}: {error}", file.display());
            Fault::new(FaultKind::Failed, cause, "make room on that disk")
        })?;
        if stored.is_none_or(|stored| stored.stage != rollout.stage) {
            *self.watch = Watch::default();
            let (cid, reason) = (&rollout.playbook.cid, rollout.reason.as_deref());
            tracing::info!(stage = ?rollout.stage, reason, "rollout of {cid}");
        }
        latest.send_replace(Latest {
            rollout: Some(rollout.clone()),
            problem: None,
        });
        self.driver.wake.notify_one();
        Ok(())
    }

    /// One step of the running rollout: reads the hub, decides, stores, writes.
    ///
    /// # Errors
    /// What held the step up. The next one tries again.
    pub async fn step(&mut self, hub: &Hub) -> Result<(), Fault> {
        let Some(rollout) = self.driver.running() else {
            return Ok(());
        };
        let result = self.advance(hub, rollout).await;
        self.driver.note(result.clone().err());
        result
    }

    async fn advance(&mut self, hub: &Hub, mut rollout: Rollout) -> Result<(), Fault> {
        let seen = observe(hub, &rollout).await;
        let works = seen.inspect_err(|_| self.watch.interrupt())?;
        let now_ms = u64::try_from(self.driver.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let changes = rollout.step(&mut self.watch, &works, now_ms);
        self.store(&rollout)?;
        let mut writes = stream::iter(changes)
            .map(|change| make(hub, &works, change))
            .buffer_unordered(PARALLEL);
        let mut result = Ok(());
        while let Some(written) = writes.next().await {
            let Err(fault) = written else { continue };
            match fault.kind {
                // Status reports change a work too; the next step sees which it was.
                FaultKind::Conflict => continue,
                FaultKind::Unreachable => return Err(fault),
                FaultKind::Denied | FaultKind::Invalid => rollout.roll_back(fault.cause.clone()),
                FaultKind::Failed => {}
            }
            result = Err(fault);
        }
        self.store(&rollout)?;
        result
    }
}

/// The playbook's works on the rollout's hub.
///
/// # Errors
/// The hub's, and [`FaultKind::Conflict`] if the kubeconfig now names another hub.
pub async fn observe(hub: &Hub, rollout: &Rollout) -> Result<Works, Fault> {
    if hub.url != rollout.hub {
        let cause = format!("the rollout is on {}, not on {}", rollout.hub, hub.url);
        let next =
            "give the kubeconfig's context for it: pagi plugin install ocm --set context=NAME";
        return Err(Fault::new(FaultKind::Conflict, cause, next));
    }
    let clusters = hub.clusters(Placement::All).await?;
    let mut works = hub.works(work::PLAYBOOK).await?;
    for (name, work) in &mut works {
        // The last report of a cluster stays on the hub when the cluster goes down.
        let found = clusters.binary_search_by(|cluster| cluster.name.cmp(name));
        let state = found.ok().and_then(|index| clusters.get(index));
        let state = state.map_or(State::Offline, |cluster| cluster.state);
        if matches!(state, State::Offline | State::NotAccepted) {
            work.health = Health::Waiting(format!("the cluster is {}", state.words()));
        }
    }
    Ok(works)
}

async fn make(hub: &Hub, works: &Works, change: Change) -> Result<(), Fault> {
    let write = Write {
        cluster: &change.cluster,
        name: work::PLAYBOOK,
        over: works.get(&change.cluster),
    };
    match &change.playbook {
        Some(playbook) => hub.apply(write, work::playbook_spec(playbook), false).await,
        None => hub.delete(write).await,
    }
}

fn write_durably(path: &Path, rollout: &Rollout) -> io::Result<()> {
    let begun = path.with_extension("new");
    let mut file = File::create(&begun)?;
    file.write_all(&serde_json::to_vec(rollout)?)?;
    file.sync_all()?;
    fs::rename(&begun, path)?;
    path.parent()
        .map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{rollout::Timing, work::Playbook};

    #[tokio::test]
    async fn a_stored_rollout_outlives_the_program_and_a_damaged_one_is_not_forgotten() {
        let folder = tempfile::tempdir().unwrap();
        let access = Access {
            kubeconfig: None,
            context: None,
            egress: pagi_policy::Egress::default(),
        };
        let open = || Driver::open(access.clone(), folder.path());
        let playbook = Playbook {
            cid: "bafy".into(),
            toml: "a = 1".into(),
        };
        let timing = Timing {
            watch_ms: 1,
            timeout_ms: 1,
        };
        let rollout = Rollout::new("hub", playbook, &["a".into()], &Works::new(), timing).unwrap();
        let first = open().unwrap();
        assert_eq!(first.running(), None);
        first.turn().await.store(&rollout).unwrap();
        assert_eq!(open().unwrap().running(), Some(rollout));
        fs::write(&first.file, "{").unwrap();
        assert!(open().is_err());
    }
}
