//! The handle to the hive, and the tasks behind it.

mod clocks;
mod gossip;
mod presence;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

use cid::Cid;
use pagi_api::now_ms;
use pagi_election::{Config, Input, Leader, Status};
use pagi_messages::{Coordination, Did, EventType, SigningIdentity, TwinPresence, Verified};
use pagi_playbook::{Artifact, Dag, Genesis, GenesisError, Revision, State, Verification, canary};
use pagi_store::{Batch, Store};
use serde_json::{Value, json};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use crate::{
    authors::Authors,
    checkup,
    election::{self, Driver, Office},
    error::HiveError,
    fetch_queue::Patience,
    gates,
    head_trust::Standing,
    library::{self, Library, LibraryParts, Review, Snapshot},
    live_view::{LiveView, SeenTwin},
    outbox::Outbox,
    ports::{Content, Evaluate, Gossip},
};

/// How a hive is set up.
pub struct HiveConfig {
    /// The node's key: its DID is that of the peer id.
    pub identity: SigningIdentity,
    /// The playbook every node of the swarm starts from.
    pub genesis: Genesis,
    /// Timing of the election.
    pub election: Config,
    /// Who decides what is merged.
    pub review: Review,
    /// Canary trial settings. `None`: artifacts are merged without a trial.
    pub canary: Option<canary::Config>,
    /// The retry policy for fetching announced artifacts and heads.
    pub patience: Patience,
    /// Runs the task suite for the MO. Other nodes adopt no merge of lessons without the suite's report, so
    /// if this is `None`, such merges apply only to this node.
    pub evaluate: Option<Arc<dyn Evaluate>>,
    /// Says which tools act, for the gates.
    pub tools: Arc<dyn crate::ports::Tools>,
}

/// A cloneable handle to the hive.
#[derive(Clone)]
pub struct Hive {
    inner: Arc<Inner>,
}

struct Inner {
    identity: SigningIdentity,
    store: Store,
    content: Arc<dyn Content>,
    outbox: Outbox,
    library: mpsc::Sender<library::Command>,
    election: mpsc::Sender<election::Command>,
    /// Presence updates about other nodes, for the election. Lower priority than `election`.
    members: mpsc::Sender<Input>,
    /// The recently seen nodes, including this one, for the library.
    live: watch::Sender<Arc<BTreeSet<Did>>>,
    snapshot: watch::Receiver<Snapshot>,
    office: watch::Receiver<Option<Office>>,
    view: Mutex<LiveView>,
    twins: Mutex<BTreeMap<String, TwinPresence>>,
    /// Which node each artifact author belongs to, for the library.
    authors: Arc<Mutex<Authors>>,
    /// Twins to be announced: new or changed ones.
    changed: watch::Sender<BTreeSet<String>>,
    greet: Notify,
    roll_wanted: Notify,
    /// This machine's clock skew, estimated from other nodes' messages.
    clocks: Mutex<clocks::Clocks>,
    started: Instant,
    stop: CancellationToken,
    tasks: TaskTracker,
}

fn outcomes((reached, failed): (u32, u32)) -> canary::Outcomes {
    canary::Outcomes { reached, failed }
}

impl Hive {
    /// Replays the stored history and starts the tasks.
    ///
    /// # Errors
    /// [`HiveError`] if the stored history is invalid.
    pub async fn start(
        config: HiveConfig,
        store: Store,
        gossip: Arc<dyn Gossip>,
        content: Arc<dyn Content>,
    ) -> Result<Self, HiveError> {
        let dag = checkup::replay(config.genesis, checkup::blocks(&store)?)?;
        let (_, genesis) = dag.genesis().block()?;
        content.put(genesis).await?;
        let (snapshot_tx, snapshot) = watch::channel(library::snapshot(&dag));
        let ethics = gates::ethics(&State::new(dag.genesis()).map_err(GenesisError::from)?)?;
        let (office_tx, office) = watch::channel(None);
        let alone = BTreeSet::from([config.identity.did().clone()]);
        let (live_tx, live) = watch::channel(Arc::new(alone));
        let (library_tx, library_rx) = mpsc::channel(256);
        let (election_tx, election_rx) = mpsc::channel(256);
        let (members_tx, members_rx) = mpsc::channel(1024);
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        let driver = Driver::new(
            config.election,
            config.identity.clone(),
            store.clone(),
            gossip.clone(),
            content.clone(),
            office_tx,
            stop.clone(),
        )?;
        tasks.spawn(driver.run(election_rx, members_rx));
        let (outbox, sending) = Outbox::new(gossip.clone(), config.identity.clone(), stop.clone());
        tasks.spawn(sending);
        let kept = store.get_setting(library::AUTHORS)?.unwrap_or_default();
        let authors = Arc::new(Mutex::new(Authors::restore(kept)));
        let parts = LibraryParts {
            dag,
            authors: authors.clone(),
            identity: config.identity.clone(),
            store: store.clone(),
            gossip,
            outbox: outbox.clone(),
            content: content.clone(),
            evaluate: config.evaluate,
            ethics,
            tools: config.tools,
            review: config.review,
            canary: config.canary,
            patience: config.patience,
            office: office.clone(),
            live,
            snapshot: snapshot_tx,
        };
        tasks.spawn(Library::run(parts, library_rx, stop.clone()));
        let hive = Self {
            inner: Arc::new(Inner {
                identity: config.identity,
                store,
                content,
                outbox,
                library: library_tx,
                election: election_tx,
                members: members_tx,
                live: live_tx,
                snapshot,
                office,
                view: Mutex::default(),
                twins: Mutex::default(),
                authors,
                changed: watch::Sender::default(),
                greet: Notify::new(),
                roll_wanted: Notify::new(),
                clocks: Mutex::default(),
                started: Instant::now(),
                stop,
                tasks,
            }),
        };
        hive.inner.tasks.spawn(hive.clone().presence());
        Ok(hive)
    }

    /// Stops the tasks; an MO steps down first.
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        self.inner.tasks.close();
        self.inner.tasks.wait().await;
    }

    /// The node's DID.
    #[must_use]
    pub fn did(&self) -> &Did {
        self.inner.identity.did()
    }

    /// The playbook in force.
    #[must_use]
    pub fn playbook(&self) -> Snapshot {
        self.inner.snapshot.borrow().clone()
    }

    /// The MO in office.
    #[must_use]
    pub fn office(&self) -> Option<Office> {
        self.inner.office.borrow().clone()
    }

    /// The MO, if most of the live nodes elected it. Any node can certify itself; only such a mandate gives
    /// it power over others.
    #[must_use]
    pub fn mandate(&self) -> Option<Did> {
        let standing = Standing {
            me: self.did().clone(),
            live: self.inner.live.borrow().clone(),
            members: Arc::default(),
            office: self.office(),
        };
        let has_mandate = standing.has_mandate();
        standing
            .office
            .filter(|_| has_mandate)
            .map(|office| office.mo)
    }

    /// Subscribes to changes of the MO in office.
    #[must_use]
    pub fn watch_office(&self) -> watch::Receiver<Option<Office>> {
        self.inner.office.clone()
    }

    /// The election at a glance.
    ///
    /// # Errors
    /// [`HiveError::Closed`].
    pub async fn election(&self) -> Result<(Status, Option<Leader>), HiveError> {
        let (reply, answer) = oneshot::channel();
        let command = election::Command::Status(reply);
        self.inner
            .election
            .send(command)
            .await
            .map_err(|_| HiveError::Closed)?;
        answer.await.map_err(|_| HiveError::Closed)
    }

    /// Steps down as MO, or declines to become MO for the length of one lease.
    ///
    /// # Errors
    /// [`HiveError::Closed`].
    pub async fn step_down(&self) -> Result<(), HiveError> {
        self.election_input(Input::StepDown).await
    }

    async fn election_input(&self, input: Input) -> Result<(), HiveError> {
        let command = election::Command::Input(input);
        self.inner
            .election
            .send(command)
            .await
            .map_err(|_| HiveError::Closed)
    }

    /// Validates, stores, pins and announces an artifact of this node. Under manual review it is
    /// announced when a person has approved it.
    ///
    /// # Errors
    /// [`HiveError::Refused`] where this node's own gates refuse it.
    pub async fn publish(&self, artifact: Verified<Artifact>) -> Result<Cid, HiveError> {
        self.ask(|reply| library::Command::Publish {
            artifact: Box::new(artifact),
            reply,
        })
        .await
    }

    /// As [`Hive::publish`], for an artifact that the node signs with its own key.
    pub(crate) async fn publish_own(&self, artifact: Artifact) -> Result<Cid, HiveError> {
        self.publish(Verified::sign(&self.inner.identity, artifact)?)
            .await
    }

    /// As MO, reverts merged artifacts, up to 10,000 in one revision. Returns the CID of the revert artifact,
    /// or of the first if there are several.
    ///
    /// # Errors
    /// [`HiveError::NotMo`] if this node is not the MO, [`HiveError::Refused`] if one of the artifacts is not
    /// merged or all are already reverted.
    pub async fn revert(&self, artifacts: Vec<Cid>, reason: String) -> Result<Cid, HiveError> {
        self.ask(|reply| library::Command::Revert {
            artifacts,
            reason,
            reply,
        })
        .await
    }

    /// Applies a person's verdict to an artifact awaiting review: approved, or rejected with a reason.
    ///
    /// # Errors
    /// [`HiveError::UnknownArtifact`], [`HiveError::NotWaiting`], and [`HiveError::Refused`] where
    /// a gate refuses it by now.
    pub async fn review(&self, cid: Cid, verdict: Result<(), String>) -> Result<(), HiveError> {
        self.ask(|reply| library::Command::Review {
            cid,
            verdict,
            reply,
        })
        .await
    }

    /// A goal of this node's user ended. Counts for trials; returns at once.
    pub fn goal_ended(&self, reached: bool) {
        // If the queue is full, one sample of many is lost, which is harmless.
        let _ = self
            .inner
            .library
            .try_send(library::Command::GoalEnded { reached });
    }

    async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<Result<T, HiveError>>) -> library::Command,
    ) -> Result<T, HiveError> {
        let (reply, answer) = oneshot::channel();
        self.inner
            .library
            .send(command(reply))
            .await
            .map_err(|_| HiveError::Closed)?;
        answer.await.map_err(|_| HiveError::Closed)?
    }

    async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Dag) -> T + Send + 'static,
    ) -> Result<T, HiveError> {
        let (reply, answer) = oneshot::channel();
        let look = Box::new(move |dag: &Dag| {
            let _ = reply.send(look(dag));
        });
        let command = library::Command::Inspect(look);
        self.inner
            .library
            .send(command)
            .await
            .map_err(|_| HiveError::Closed)?;
        answer.await.map_err(|_| HiveError::Closed)
    }

    /// The newest revisions, newest first.
    ///
    /// # Errors
    /// [`HiveError::Closed`].
    pub async fn log(&self, limit: usize) -> Result<Vec<(Cid, Verified<Revision>)>, HiveError> {
        self.inspect(move |dag| {
            dag.log(limit)
                .into_iter()
                .map(|(cid, revision)| (cid, revision.clone()))
                .collect()
        })
        .await
    }

    /// The playbook as it was at a revision, or at the genesis; none where it is unknown.
    ///
    /// # Errors
    /// [`HiveError::Closed`].
    pub async fn state_at(&self, cid: Cid) -> Result<Option<State>, HiveError> {
        self.inspect(move |dag| dag.state_at(&cid)).await
    }

    /// Replays and verifies the history on disk, with all blocks it references.
    ///
    /// # Errors
    /// As [`checkup::verify`].
    pub async fn verify(&self) -> Result<Verification, HiveError> {
        let genesis = self.inspect(|dag| dag.genesis().clone()).await?;
        let inner = &self.inner;
        checkup::verify(genesis, &inner.store, inner.content.as_ref()).await
    }

    fn view<T>(&self, look: impl FnOnce(&mut LiveView) -> T) -> T {
        look(
            &mut self
                .inner
                .view
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }

    /// Tells the library who is alive.
    fn view_changed(&self) {
        let live = self.nodes().into_iter().chain([self.did().clone()]);
        self.inner.live.send_replace(Arc::new(live.collect()));
    }

    /// Recently seen nodes, excluding this one.
    #[must_use]
    pub fn nodes(&self) -> Vec<Did> {
        self.view(|view| view.nodes())
    }

    /// Recently seen twins of other nodes.
    #[must_use]
    pub fn known_twins(&self) -> Vec<SeenTwin> {
        self.view(|view| view.twins())
    }

    /// A peer connected and subscribed to the coordination topic: schedules a greeting.
    pub fn peer_listens(&self) {
        self.inner.greet.notify_one();
        self.inner.roll_wanted.notify_one();
    }

    /// Waits until a neighbour should be asked for its roll (its list of presence messages).
    pub async fn roll_wanted(&self) {
        self.inner.roll_wanted.notified().await;
    }

    /// A peer's last connection closed. In a small swarm that is the first sign of a dead node; in a
    /// large one, connections come and go.
    pub async fn peer_gone(&self, peer_id: &str) {
        let Ok(did) = Did::from_peer_id(peer_id) else {
            return;
        };
        if self.view(|view| view.peer_gone(&did, now_ms())) {
            self.view_changed();
            let _ = self.election_input(Input::MemberLost { did }).await;
        }
    }

    /// Offers a task to the swarm.
    ///
    /// # Errors
    /// [`HiveError`] where it was not recorded.
    pub async fn broadcast_task(&self, task: Value) -> Result<(), HiveError> {
        let event = self.event(EventType::TaskBroadcast, json!({"task": task, "own": true}));
        self.inner.store.write(Batch::new().event(event)).await?;
        self.share_task(task).await
    }

    /// As [`Hive::broadcast_task`], for a task whose event is logged already.
    ///
    /// # Errors
    /// [`HiveError`] where it was not sent.
    pub async fn share_task(&self, task: Value) -> Result<(), HiveError> {
        let message = Coordination::TaskBroadcast {
            task,
            timestamp: now_ms(),
        };
        self.inner.outbox.say_now(message).await
    }

    /// Sends an event of a custom type to the swarm.
    ///
    /// # Errors
    /// [`HiveError`] where it was not sent.
    pub async fn share_event(&self, event: pagi_messages::Event) -> Result<(), HiveError> {
        let message = Coordination::SharedEvent {
            id: event.id,
            event_type: event.event_type,
            payload: event.payload,
            timestamp: now_ms(),
        };
        self.inner.outbox.say_now(message).await
    }
}
