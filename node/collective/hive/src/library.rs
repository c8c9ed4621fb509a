//! The playbook library: one task that owns the DAG, accepts artifacts and revisions, and merges while this
//! node is MO.
//!
//! The task itself only decides and writes to the store. Work that waits for the network or a task suite runs
//! in the background and reports back as [`Done`]: fetching ([`history`], [`artifacts`]), storing blocks,
//! evaluating and merging ([`merging`]).

mod artifacts;
mod backlog;
mod budget;
mod history;
mod merging;
mod offered;
mod reasons;
mod reconcile;
mod surroundings;
mod trial;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cid::Cid;
use pagi_api::now_ms;
use pagi_messages::{Did, Gate, SigningIdentity, Verified};
use pagi_playbook::{Artifact, Dag, State, canary};
use pagi_policy::EthicsGate;
use pagi_store::Store;
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use self::{backlog::Backlog, surroundings::stored_members};
use crate::{
    authors::Authors,
    election::Office,
    error::HiveError,
    fetch_queue::{Intake, Patience, Quota},
    head_trust::Standing,
    outbox::Outbox,
    ports::{Content, Evaluate, Gossip},
    quota::Allowance,
};

pub(crate) use history::terms;

/// The playbook in force, as the rest of the node sees it.
#[derive(Clone)]
pub struct Snapshot {
    /// The head: the highest by (term, lamport, CID), or the genesis.
    pub head: Cid,
    /// Every head.
    pub heads: Vec<Cid>,
    /// The genesis.
    pub genesis: Cid,
    /// Number of revisions.
    pub revisions: usize,
    /// What the playbook says.
    pub state: Arc<State>,
    /// `state` plus the artifacts that this node is testing in a canary trial. `None` if there are none.
    pub trial: Option<Arc<State>>,
}

impl Snapshot {
    /// The state that goals run with.
    #[must_use]
    pub fn in_force(&self) -> &Arc<State> {
        self.trial.as_ref().unwrap_or(&self.state)
    }
}

/// Who decides what is merged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Review {
    /// The gates alone.
    #[default]
    Auto,
    /// The gates, and then a person. Artifacts of this node's twins and, while it is MO, those of other nodes
    /// wait for `pagi artifact approve`.
    Manual,
}

pub(crate) enum Command {
    Publish {
        artifact: Box<Verified<Artifact>>,
        reply: oneshot::Sender<Result<Cid, HiveError>>,
    },
    Revert {
        artifacts: Vec<Cid>,
        reason: String,
        reply: oneshot::Sender<Result<Cid, HiveError>>,
    },
    Review {
        cid: Cid,
        /// Approved, or rejected for this reason.
        verdict: Result<(), String>,
        reply: oneshot::Sender<Result<(), HiveError>>,
    },
    ArtifactAnnounced {
        cid: Cid,
        from: Did,
    },
    ArtifactRefused {
        cid: Cid,
        refused: (Gate, String),
        from: Did,
    },
    HeadsAnnounced {
        heads: Vec<Cid>,
        from: Did,
    },
    TrialAnnounced {
        offer: canary::Offer,
        from: Did,
    },
    OutcomesHeard {
        trial: Cid,
        report: canary::Report,
        from: Did,
    },
    GoalEnded {
        reached: bool,
    },
    Inspect(Box<dyn FnOnce(&Dag) + Send>),
}

/// The result of background work.
enum Done {
    Artifact(artifacts::Fetched),
    Published(artifacts::Published),
    Head(history::Fetched),
    Adopt(history::Adopted),
    Merge(Box<merging::Finished>),
    Trial(trial::Fetched),
}

/// Artifacts that arrive together are merged together: the MO waits this long for more.
const GATHER: Duration = Duration::from_millis(150);
/// Maximum backoff after failed merges. The delay doubles with each failure.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// How long an artifact refused for a state-dependent reason is not reconsidered, in milliseconds.
const REFUSED_MS: u64 = 600_000;
/// How often this node checks whether to re-announce its own artifacts and the running trial.
const REMIND: Duration = Duration::from_secs(10);
/// How long a node must be live to count as a member of the swarm, in milliseconds.
const MEMBER_AFTER_MS: u64 = 120_000;
/// Maximum number of members remembered.
const MAX_MEMBERS: usize = 4096;
/// Setting key for the members.
const MEMBERS: &str = "hive_members";
/// Setting key for which MOs refused which of this node's artifacts.
const REFUSALS: &str = "hive_refusals";
/// Setting key for the artifacts that a person on this node rejected.
const REJECTED: &str = "hive_rejected";
/// Setting key for the authors that were counted.
pub(crate) const AUTHORS: &str = "hive_authors";
/// Maximum number of refused heads remembered as already audited.
const MAX_NOTED: usize = 4096;

/// Fetch quota for announced artifacts.
const ARTIFACTS: Quota = Quota {
    waiting: 256,
    total: 8192,
    fetches: 4,
    all_fetches: 16,
};
/// Fetch quota for announced heads.
const HEADS: Quota = Quota {
    waiting: 32,
    total: 2048,
    fetches: 2,
    all_fetches: 8,
};

/// An artifact that passed the gates and waits for the next revision.
struct Waiting {
    artifact: Verified<Artifact>,
    bytes: Vec<u8>,
}

impl Waiting {
    fn reverts(&self) -> bool {
        !self.artifact.body().delta.revert.is_empty()
    }
}

pub(crate) struct Library {
    dag: Dag,
    /// The term of every stored revision, shared with the fetch tasks.
    known: Arc<BTreeMap<Cid, u64>>,
    identity: SigningIdentity,
    store: Store,
    gossip: Arc<dyn Gossip>,
    outbox: Outbox,
    content: Arc<dyn Content>,
    evaluate: Option<Arc<dyn Evaluate>>,
    ethics: Arc<EthicsGate>,
    tools: Arc<dyn crate::ports::Tools>,
    authors: Arc<Mutex<Authors>>,
    review: Review,
    office: watch::Receiver<Option<Office>>,
    live: watch::Receiver<Arc<BTreeSet<Did>>>,
    snapshot: watch::Sender<Snapshot>,
    /// When each live node was first seen, in milliseconds.
    since: BTreeMap<Did, u64>,
    members: Arc<BTreeSet<Did>>,
    /// Announced artifacts that are not merged yet.
    announced: Intake,
    /// Announced heads that are not adopted yet.
    heads: Intake,
    /// The heads that each live node last announced and that this node does not have.
    said: BTreeMap<Did, BTreeSet<Cid>>,
    /// Heads that most of the swarm has and that are being fetched in stages.
    common: BTreeSet<Cid>,
    /// Bytes that members added recently, tracked while this node is MO.
    allowance: Allowance,
    /// When this node started, in milliseconds, until it has adopted a whole history.
    catching_up: Option<u64>,
    /// Artifacts that were fetched or published here and are not merged.
    backlog: Backlog<Waiting>,
    /// Artifacts that a person on this node rejected. The stored reasons cannot tell this: they are text, and
    /// some come from other nodes.
    rejected: BTreeSet<Cid>,
    /// Why artifacts were refused, for authors that missed the refusal.
    reasons: reasons::Reasons,
    /// Artifacts of this node that nobody merged yet.
    own: BTreeMap<Cid, offered::Offered>,
    /// The MO and term that `own` was last announced to. The term matters: a restarted MO knows none of them.
    told: Option<(Did, u64)>,
    /// Heads whose refusal is audited, and whether the user was told.
    noted: BTreeSet<(Cid, bool)>,
    merging: bool,
    /// Nodes that used up their task suite runs in the last merge. The next merge takes one artifact from each.
    unjudged: BTreeSet<Did>,
    /// Cancels the running merge, unless its revision is already being signed again.
    judging: CancellationToken,
    canary: trial::Canary,
    /// Merges that failed in a row.
    failures: u32,
    done: mpsc::Sender<Done>,
    tasks: TaskTracker,
    /// Cancels background work when the node stops.
    stop: CancellationToken,
}

pub(crate) struct LibraryParts {
    pub(crate) dag: Dag,
    pub(crate) identity: SigningIdentity,
    pub(crate) store: Store,
    pub(crate) gossip: Arc<dyn Gossip>,
    pub(crate) outbox: Outbox,
    pub(crate) content: Arc<dyn Content>,
    pub(crate) evaluate: Option<Arc<dyn Evaluate>>,
    pub(crate) ethics: Arc<EthicsGate>,
    pub(crate) tools: Arc<dyn crate::ports::Tools>,
    pub(crate) authors: Arc<Mutex<Authors>>,
    pub(crate) review: Review,
    pub(crate) canary: Option<canary::Config>,
    pub(crate) patience: Patience,
    pub(crate) office: watch::Receiver<Option<Office>>,
    pub(crate) live: watch::Receiver<Arc<BTreeSet<Did>>>,
    pub(crate) snapshot: watch::Sender<Snapshot>,
}

pub(crate) fn snapshot(dag: &Dag) -> Snapshot {
    Snapshot {
        head: dag.head(),
        heads: dag.heads(),
        genesis: dag.root(),
        revisions: dag.len(),
        state: dag.shared_state(),
        trial: None,
    }
}

async fn at(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

impl Library {
    pub(crate) async fn run(
        parts: LibraryParts,
        mut commands: mpsc::Receiver<Command>,
        stop: CancellationToken,
    ) {
        let (done, mut results) = mpsc::channel(64);
        let mut library = Self {
            known: history::terms(&parts.dag),
            dag: parts.dag,
            members: stored_members(&parts.store),
            identity: parts.identity,
            store: parts.store,
            gossip: parts.gossip,
            outbox: parts.outbox,
            content: parts.content,
            evaluate: parts.evaluate,
            ethics: parts.ethics,
            tools: parts.tools,
            authors: parts.authors,
            review: parts.review,
            office: parts.office,
            live: parts.live,
            snapshot: parts.snapshot,
            since: BTreeMap::new(),
            announced: Intake::new(ARTIFACTS, parts.patience),
            heads: Intake::new(HEADS, parts.patience),
            said: BTreeMap::new(),
            common: BTreeSet::new(),
            allowance: Allowance::default(),
            catching_up: Some(now_ms()),
            backlog: Backlog::new(),
            rejected: BTreeSet::new(),
            reasons: reasons::Reasons::default(),
            own: BTreeMap::new(),
            told: None,
            noted: BTreeSet::new(),
            merging: false,
            unjudged: BTreeSet::new(),
            judging: CancellationToken::new(),
            canary: trial::Canary::new(parts.canary),
            failures: 0,
            done,
            tasks: TaskTracker::new(),
            stop: stop.clone(),
        };
        if let Err(error) = library.take_up().await {
            tracing::error!(%error, "pending artifacts could not be taken up");
        }
        let mut remind = tokio::time::interval(REMIND);
        remind.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut office, mut live) = (library.office.clone(), library.live.clone());
        let (mut merge_at, mut elections): (Option<Instant>, bool) = (None, true);
        loop {
            library.fetch_due();
            let (due, trial_due) = (library.next_due(), library.trial_due());
            let outcome = tokio::select! {
                () = stop.cancelled() => break,
                Some(done) = results.recv() => library.finished(done).await,
                changed = office.changed(), if elections => match changed {
                    // The election has stopped on this node. It adopts no more revisions from others, but its
                    // own twins still learn, and it still answers requests.
                    Err(_) => {
                        elections = false;
                        Ok(())
                    }
                    Ok(()) => library.office_changed().await,
                },
                changed = live.changed() => match changed {
                    Err(_) => break,
                    Ok(()) => library.view_changed().await,
                },
                command = commands.recv() => match command {
                    None => break,
                    Some(command) => library.command(command).await,
                },
                _ = remind.tick() => library.remind().await,
                () = at(due) => Ok(()),
                () = at(trial_due) => library.trials().await,
                () = at(merge_at) => {
                    merge_at = None;
                    library.start_merge().await
                }
            };
            if let Err(error) = outcome {
                tracing::error!(%error, "the playbook library failed");
                library.failures = library.failures.saturating_add(1);
            }
            if merge_at.is_none() && library.has_work() {
                merge_at = Some(Instant::now() + library.pause());
            }
        }
        library.tasks.close();
        library.tasks.wait().await;
    }

    /// How long to wait before the next merge.
    fn pause(&self) -> Duration {
        GATHER
            .saturating_mul(1 << self.failures.min(10))
            .min(LONGEST_PAUSE)
    }

    fn my_office(&self) -> Option<Office> {
        self.office
            .borrow()
            .clone()
            .filter(|office| office.mo == *self.identity.did())
    }

    /// Whether this node, being MO, has artifacts to merge or heads to join.
    fn has_work(&self) -> bool {
        !self.merging
            && self.my_office().is_some()
            && (self.may_merge() || self.dag.heads().len() > 1)
    }

    /// Whether any ready artifact can be merged without waiting for a trial to end.
    fn may_merge(&self) -> bool {
        let mut ready = self.backlog.ready();
        ready.any(|(_, one)| !self.canary.is_busy() || one.reverts())
    }

    fn authors(&self) -> MutexGuard<'_, Authors> {
        self.authors.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn standing(&self) -> Standing {
        Standing {
            me: self.identity.did().clone(),
            live: self.live.borrow().clone(),
            members: self.members.clone(),
            office: self.office.borrow().clone(),
        }
    }

    async fn command(&mut self, command: Command) -> Result<(), HiveError> {
        match command {
            Command::Publish { artifact, reply } => self.publish(vec![*artifact], reply),
            Command::Revert {
                artifacts,
                reason,
                reply,
            } => self.revert(artifacts, reason, reply),
            Command::Review {
                cid,
                verdict,
                reply,
            } => {
                let _ = reply.send(self.reviewed(cid, verdict).await);
            }
            Command::ArtifactAnnounced { cid, from } => self.artifact_announced(cid, &from),
            Command::ArtifactRefused { cid, refused, from } => {
                self.refused_elsewhere(cid, refused, &from).await?;
            }
            Command::HeadsAnnounced { heads, from } => {
                self.heads_announced(heads, from);
            }
            Command::TrialAnnounced { offer, from } => {
                self.trial_announced(offer, &from).await?;
            }
            Command::OutcomesHeard {
                trial,
                report,
                from,
            } => {
                self.outcomes_heard(trial, &from, report);
            }
            Command::GoalEnded { reached } => {
                self.goal_ended(reached);
                self.trials().await?;
            }
            Command::Inspect(look) => look(&self.dag),
        }
        Ok(())
    }

    fn heads_announced(&mut self, heads: Vec<Cid>, from: Did) {
        let now = now_ms();
        let office = self.office.borrow().clone();
        let by_mo = office.is_some_and(|office| office.mo == from);
        let heads = heads.into_iter().take(HEADS.waiting);
        let unknown: BTreeSet<Cid> = heads.filter(|head| !self.dag.contains(head)).collect();
        for head in &unknown {
            if by_mo {
                self.heads.offer_by_mo(*head, &from, now);
            } else {
                self.heads.offer(*head, &from, now);
            }
        }
        if unknown.is_empty() {
            self.said.remove(&from);
        } else if self.said.len() < HEADS.total || self.said.contains_key(&from) {
            self.said.insert(from, unknown);
        }
    }

    async fn finished(&mut self, done: Done) -> Result<(), HiveError> {
        match done {
            Done::Artifact(fetched) => self.artifact_fetched(fetched).await,
            Done::Published(published) => self.published(published).await,
            Done::Head(fetched) => self.head_fetched(fetched).await,
            Done::Adopt(adopted) => self.adopt(adopted).await,
            Done::Merge(finished) => self.merged(*finished).await,
            Done::Trial(fetched) => self.trial_fetched(fetched).await,
        }
    }

    /// Starts every fetch that is due and within its quota.
    fn fetch_due(&mut self) {
        let now = now_ms();
        if self.my_office().is_some() {
            while let Some((cid, sources)) = self.announced.next(now) {
                self.fetch_artifact(cid, sources);
            }
        }
        while let Some((cid, sources)) = self.heads.next(now) {
            self.fetch_head(cid, sources);
        }
    }

    /// When the next fetch is due; none where nothing waits.
    fn next_due(&self) -> Option<Instant> {
        let artifacts = self
            .announced
            .next_due_ms()
            .filter(|_| self.my_office().is_some());
        let due = [artifacts, self.heads.next_due_ms()]
            .into_iter()
            .flatten()
            .min()?;
        // A fetch that is due but not started is blocked by a quota, so it waits for a result, not a timer.
        let wait = due.saturating_sub(now_ms());
        (wait > 0).then(|| Instant::now() + Duration::from_millis(wait))
    }

    /// Runs `work` in the background until the node stops. Its result is sent to the library task.
    fn beside(&self, work: impl Future<Output = Done> + Send + 'static) {
        let (done, stop) = (self.done.clone(), self.stop.clone());
        self.tasks.spawn(stop.run_until_cancelled_owned(async move {
            let _ = done.send(work.await).await;
        }));
    }

    fn blame(&self, sources: &[Did], reason: &str) {
        for peer in sources.iter().flat_map(Did::peer_id) {
            self.gossip.misbehaved(&peer, reason);
        }
    }
}
