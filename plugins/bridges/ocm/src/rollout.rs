//! The rollout of a playbook, as a pure machine: a tenth of the clusters first, then all, back when health falls.
//!
//! Each step compares what the hub holds with what the stage wants, so a write that was lost is made again, and
//! one that arrived without an answer is not.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::work::{Health, Playbook, Work};

/// A longer pause between two steps counts as no time: nobody was watching.
const MAX_GAP_MS: u64 = 60_000;

/// Where a rollout stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// The first tenth gets the playbook, and is watched.
    Canary,
    /// All get it, and are watched.
    All,
    /// All have it and stayed healthy.
    Done,
    /// Those that have it get back what they had.
    RollingBack,
    /// The hub holds what it held before.
    RolledBack,
    /// The user ended it where it stood.
    Abandoned,
}

impl Stage {
    /// Whether there is something left to do.
    pub fn is_running(self) -> bool {
        matches!(self, Self::Canary | Self::All | Self::RollingBack)
    }
}

/// How long each stage takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// How long its clusters must be healthy together, milliseconds.
    pub watch_ms: u64,
    /// How long they may take to become healthy, milliseconds.
    pub timeout_ms: u64,
}

/// A cluster in a rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// Its name.
    pub cluster: String,
    /// What it had, as an index into [`Rollout::before`].
    before: Option<usize>,
    /// How far it was seen to get.
    reached: Reached,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Reached {
    Nothing,
    Written,
    Healthy,
}

/// One rollout. All of it must be durable before the changes of a step are made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    /// The address of its hub.
    pub hub: String,
    /// What it brings.
    pub playbook: Playbook,
    /// Its clusters, in the order that they get it.
    pub targets: Vec<Target>,
    /// Each playbook that one of them had, once.
    before: Vec<Playbook>,
    /// How long each stage takes.
    pub timing: Timing,
    /// Where it stands.
    pub stage: Stage,
    /// Why it was rolled back.
    pub reason: Option<String>,
}

/// The time that a stage was watched. It is not stored: after a restart the watch begins again.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watch {
    last_ms: Option<u64>,
    healthy_ms: Option<u64>,
    waited_ms: u64,
}

impl Watch {
    /// The hub could not be read: the time until the next step does not count.
    pub fn interrupt(&mut self) {
        self.last_ms = None;
    }
}

/// A write to make on the hub.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The cluster.
    pub cluster: String,
    /// What its work is to hold; `None` deletes the work.
    pub playbook: Option<Playbook>,
}

/// The playbook's work in each cluster that has one.
pub type Works = BTreeMap<String, Work>;

/// The playbook that the hub holds for a cluster.
pub fn held<'a>(works: &'a Works, cluster: &str) -> Option<&'a Playbook> {
    works.get(cluster)?.playbook.as_ref()
}

impl Rollout {
    /// A rollout to those `clusters` that lack the playbook; `None` where all have it.
    pub fn new(
        hub: &str,
        playbook: Playbook,
        clusters: &[String],
        works: &Works,
        timing: Timing,
    ) -> Option<Self> {
        let (mut before, mut targets) = (Vec::<Playbook>::new(), Vec::new());
        for cluster in clusters {
            let had = held(works, cluster);
            if had == Some(&playbook) {
                continue;
            }
            before.extend(had.filter(|had| !before.contains(had)).cloned());
            targets.push(Target {
                cluster: cluster.clone(),
                before: before.iter().position(|one| Some(one) == had),
                reached: Reached::Nothing,
            });
        }
        // A cluster without nodes is always healthy, so it would prove nothing as the first.
        targets.sort_by_key(|target| {
            let nodes = works.get(&target.cluster).and_then(|work| work.nodes);
            nodes.is_none_or(|nodes| nodes.replicas == 0)
        });
        (!targets.is_empty()).then(|| Self {
            hub: hub.to_owned(),
            playbook,
            targets,
            before,
            timing,
            stage: Stage::Canary,
            reason: None,
        })
    }

    /// How many of the targets come first: a tenth, rounded up.
    pub fn canaries(&self) -> usize {
        self.targets.len().div_ceil(10)
    }

    /// Turns back, unless that is done or begun.
    pub fn roll_back(&mut self, reason: String) {
        if !matches!(self.stage, Stage::RollingBack | Stage::RolledBack) {
            self.stage = Stage::RollingBack;
            self.reason = Some(reason);
        }
    }

    /// Takes what the hub holds at `now_ms`, a time that never goes back, and returns the writes to make.
    pub fn step(&mut self, watch: &mut Watch, works: &Works, now_ms: u64) -> Vec<Change> {
        if matches!(self.stage, Stage::Canary | Stage::All) {
            match self.inspect(works) {
                Ok(lagging) => self.count_time(watch, lagging, now_ms),
                Err(reason) => self.roll_back(reason),
            }
        }
        let has_it = |target: &&Target| held(works, &target.cluster) == Some(&self.playbook);
        let change = |target: &Target, playbook: Option<&Playbook>| Change {
            cluster: target.cluster.clone(),
            playbook: playbook.cloned(),
        };
        match self.stage {
            Stage::Canary | Stage::All => {
                let due = self.targets.iter().take(self.due());
                // What changed since the rollout began is not ours to overwrite; a later step turns back.
                due.filter(|target| held(works, &target.cluster) == self.had(target))
                    .filter(|target| works.get(&target.cluster).is_none_or(|work| work.ours))
                    .map(|target| change(target, Some(&self.playbook)))
                    .collect()
            }
            Stage::RollingBack => {
                let left = self.targets.iter().filter(has_it);
                let left: Vec<_> = left.map(|one| change(one, self.had(one))).collect();
                if left.is_empty() {
                    self.stage = Stage::RolledBack;
                }
                left
            }
            Stage::Done | Stage::RolledBack | Stage::Abandoned => Vec::new(),
        }
    }

    fn had(&self, target: &Target) -> Option<&Playbook> {
        self.before.get(target.before?)
    }

    /// How many targets this stage is about.
    fn due(&self) -> usize {
        match self.stage {
            Stage::Canary => self.canaries(),
            _ => self.targets.len(),
        }
    }

    /// Notes how far each cluster of this stage is. Returns one that is not healthy yet, or why to turn back.
    fn inspect(&mut self, works: &Works) -> Result<Option<String>, String> {
        let (due, mut lagging) = (self.due(), None);
        for target in self.targets.iter_mut().take(due) {
            let (cluster, holds) = (&target.cluster, held(works, &target.cluster));
            let Some(work) = works.get(cluster).filter(|_| holds == Some(&self.playbook)) else {
                let had = target.before.and_then(|index| self.before.get(index));
                if target.reached != Reached::Nothing || holds != had {
                    return Err(format!("{cluster}: somebody else changed its work"));
                }
                lagging.get_or_insert_with(|| format!("{cluster}: its work is not written"));
                continue;
            };
            match &work.health {
                Health::Healthy => target.reached = Reached::Healthy,
                Health::Waiting(why) if target.reached != Reached::Healthy => {
                    target.reached = Reached::Written;
                    lagging.get_or_insert_with(|| format!("{cluster}: {why}"));
                }
                Health::Waiting(why) | Health::Failed(why) => {
                    return Err(format!("{cluster}: {why}"));
                }
            }
        }
        Ok(lagging)
    }

    fn count_time(&mut self, watch: &mut Watch, lagging: Option<String>, now_ms: u64) {
        let last_ms = watch.last_ms.replace(now_ms);
        let passed = last_ms.map(|last| now_ms.saturating_sub(last));
        let passed = passed.filter(|gap| *gap <= MAX_GAP_MS).unwrap_or(0);
        if let Some(lagging) = lagging {
            watch.waited_ms += passed;
            if watch.waited_ms >= self.timing.timeout_ms {
                let seconds = self.timing.timeout_ms / 1000;
                self.roll_back(format!("{lagging} after {seconds} s"));
            }
            return;
        }
        let healthy_ms = watch.healthy_ms.map_or(0, |so_far| so_far + passed);
        watch.healthy_ms = Some(healthy_ms);
        if healthy_ms >= self.timing.watch_ms {
            *watch = Watch::default();
            self.stage = if self.due() < self.targets.len() {
                Stage::All
            } else {
                Stage::Done
            };
        }
    }
}

#[cfg(test)]
mod tests;
