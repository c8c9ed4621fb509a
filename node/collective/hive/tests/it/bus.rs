//! A network in memory at the seam of the hive's ports, with partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use cid::Cid;
use pagi_election::Config;
use pagi_hive::{
    Hive, HiveConfig, Judgement, Review,
    fetch_queue::Patience,
    ports::{Content, Evaluate, EvaluateError, FetchError, Gossip, NetworkError, Topic},
};
use pagi_macros::dyn_async;
use pagi_messages::{
    ArtifactReason, ArtifactStatus, Capabilities, Did, Gate, SigningIdentity, TwinPresence,
    Verified, cid_of,
};
use pagi_playbook::{
    Artifact, Case, CaseStep, Count, Delta, Evidence, Genesis, State as Playbook, canary,
    evaluation::{Report, Suite, threshold},
};
use pagi_store::Store;

/// How long a test waits for what must come. Only one that fails waits so long.
/// After a partition, the hive itself may wait two minutes.
pub const PATIENCE: Duration = Duration::from_secs(300);

#[derive(Default)]
struct State {
    hives: BTreeMap<String, Hive>,
    blocks: BTreeMap<String, BTreeMap<Cid, Vec<u8>>>,
    /// Nodes of different groups do not reach each other; 0 unless set.
    groups: BTreeMap<String, u32>,
    verdicts: Vec<(String, Judgement)>,
    /// Who was reported to the network as misbehaving, by whom, and why.
    blamed: Vec<(String, String)>,
    /// Nodes whose blocks cannot be stored.
    full: BTreeSet<String>,
    /// Nodes whose gossip is never sent.
    stuck: BTreeSet<String>,
    /// Nodes that never answer when they are asked for what they do not have.
    silent: BTreeSet<String>,
    /// Nodes to which nobody has a direct way.
    remote: BTreeSet<String>,
    /// How often each block was asked for.
    asked: BTreeMap<Cid, usize>,
    /// What each node last said of the election.
    ballots: BTreeMap<String, Vec<u8>>,
    /// Task suites wait, from now on.
    suites_wait: bool,
    /// How many suites were run.
    suites_run: usize,
    /// How long nodes started from now on try what cannot be had.
    patience: Patience,
    /// Nodes started from now on do not trust an MO for long that says nothing.
    fickle: bool,
}

/// The network.
#[derive(Clone, Default)]
pub struct Bus(Arc<Mutex<State>>);

impl Bus {
    fn state<T>(&self, look: impl FnOnce(&mut State) -> T) -> T {
        look(&mut self.0.lock().unwrap())
    }

    pub fn split(&self, node: &Node, group: u32) {
        self.state(|state| state.groups.insert(node.peer.clone(), group));
    }

    /// Puts node `n` into a group before it is started.
    pub fn isolate(&self, n: u8, group: u32) {
        let peer = SigningIdentity::from_seed(&[n; 32])
            .did()
            .peer_id()
            .unwrap();
        self.state(|state| state.groups.insert(peer, group));
    }

    pub fn heal(&self) {
        let hives: Vec<Hive> = self.state(|state| {
            state.groups.clear();
            state.hives.values().cloned().collect()
        });
        for hive in hives {
            hive.peer_listens();
        }
    }

    /// Blocks of `node` cannot be stored any more, or can again.
    pub fn set_full(&self, peer: &str, full: bool) {
        self.state(|state| {
            if full {
                state.full.insert(peer.to_owned());
            } else {
                state.full.remove(peer);
            }
        });
    }

    /// What `peer` publishes never leaves it, and publishing never returns, from now on.
    pub fn set_stuck(&self, peer: &str) {
        self.state(|state| state.stuck.insert(peer.to_owned()));
    }

    /// Whoever asks `peer` for a block that nobody has waits for ever, from now on.
    pub fn set_silent(&self, peer: &str) {
        self.state(|state| state.silent.insert(peer.to_owned()));
    }

    /// What is for `peer` alone does not reach it, from now on.
    pub fn set_remote(&self, peer: &str) {
        self.state(|state| state.remote.insert(peer.to_owned()));
    }

    /// Task suites wait, or go on.
    pub fn hold_suites(&self, wait: bool) {
        self.state(|state| state.suites_wait = wait);
    }

    /// How many task suites were begun.
    pub fn suites(&self) -> usize {
        self.state(|state| state.suites_run)
    }

    /// Nodes started from now on soon give up what cannot be had.
    pub fn set_hasty(&self) {
        let patience = Patience {
            first_ms: 1,
            longest_ms: 20,
            ..Patience::default()
        };
        self.state(|state| state.patience = patience);
    }

    /// Nodes started from now on soon miss an MO that died. On a busy machine they miss a living one now and
    /// then, so this is for tests that hold whoever is MO.
    pub fn set_fickle(&self) {
        self.state(|state| state.fickle = true);
    }

    /// The last election message of `peer`.
    pub fn ballot_of(&self, peer: &str) -> Option<Vec<u8>> {
        self.state(|state| state.ballots.get(peer).cloned())
    }

    /// The reasons `peer` was reported for.
    pub fn blame_of(&self, peer: &str) -> Vec<String> {
        self.state(|state| {
            let all = state.blamed.iter().filter(|(who, _)| who == peer);
            all.map(|(_, why)| why.clone()).collect()
        })
    }

    /// How often a block was asked for that was not where it was asked for.
    pub fn times_asked(&self, cid: &Cid) -> usize {
        self.state(|state| state.asked.get(cid).copied().unwrap_or(0))
    }

    fn reachable(state: &State, one: &str, two: &str) -> bool {
        let group = |peer: &str| state.groups.get(peer).copied().unwrap_or(0);
        group(one) == group(two)
    }

    /// Puts a block where only `peer` has it.
    pub fn plant(&self, peer: &str, bytes: Vec<u8>) -> Cid {
        let cid = cid_of(&bytes);
        self.plant_as(peer, cid, bytes);
        cid
    }

    /// Puts bytes where only `peer` has them, under a name that need not be theirs.
    pub fn plant_as(&self, peer: &str, cid: Cid, bytes: Vec<u8>) {
        self.state(|state| {
            let blocks = state.blocks.entry(peer.to_owned()).or_default();
            blocks.insert(cid, bytes);
        });
    }

    /// What other nodes made of what `peer` sent, acceptances left out.
    pub fn complaints(&self, peer: &str) -> Vec<Judgement> {
        self.state(|state| {
            state
                .verdicts
                .iter()
                .filter(|(from, verdict)| from == peer && *verdict != Judgement::Accept)
                .map(|(_, verdict)| verdict.clone())
                .collect()
        })
    }

    /// Sends bytes as `peer` to everyone it reaches.
    pub fn send(&self, peer: &str, topic: Topic, data: &[u8]) {
        self.send_to(|_| true, peer, topic, data);
    }

    /// Sends bytes as `peer` to those of `wanted` that it reaches, and says to how many.
    fn send_to(
        &self,
        wanted: impl Fn(&str) -> bool,
        peer: &str,
        topic: Topic,
        data: &[u8],
    ) -> usize {
        let receivers: Vec<(String, Hive)> = self.state(|state| {
            let others = state.hives.iter().filter(|(other, _)| {
                *other != peer && wanted(other) && Self::reachable(state, peer, other)
            });
            others
                .map(|(to, hive)| (to.clone(), hive.clone()))
                .collect()
        });
        let count = receivers.len();
        for (to, hive) in receivers {
            let (bus, peer, data) = (self.clone(), peer.to_owned(), data.to_vec());
            tokio::spawn(async move {
                // What is still on its way when the two are parted is lost.
                if !bus.state(|state| Self::reachable(state, &peer, &to)) {
                    return;
                }
                let verdict = hive.gossip(topic, &peer, &data).await;
                bus.state(|state| state.verdicts.push((peer, verdict)));
            });
        }
        count
    }
}

struct Line {
    bus: Bus,
    peer: String,
}

#[dyn_async]
impl Gossip for Line {
    async fn publish(&self, topic: Topic, data: Vec<u8>) -> Result<(), NetworkError> {
        if self.bus.state(|state| state.stuck.contains(&self.peer)) {
            std::future::pending::<()>().await;
        }
        if topic == Topic::Election {
            let (peer, data) = (self.peer.clone(), data.clone());
            self.bus.state(|state| state.ballots.insert(peer, data));
        }
        self.bus.send(&self.peer, topic, &data);
        Ok(())
    }

    async fn tell(&self, member: &Did, data: Vec<u8>) -> Result<(), NetworkError> {
        let to = member
            .peer_id()
            .map_err(|error| NetworkError(error.to_string()))?;
        let is_near = !self.bus.state(|state| state.remote.contains(&to));
        let wanted = |other: &str| is_near && other == to;
        let told = self.bus.send_to(wanted, &self.peer, Topic::Election, &data);
        let lost = || NetworkError(format!("there is no way to {to}"));
        (told > 0).then_some(()).ok_or_else(lost)
    }

    fn misbehaved(&self, peer: &str, reason: &str) {
        let entry = (peer.to_owned(), reason.to_owned());
        self.bus.state(|state| state.blamed.push(entry));
    }
}

/// Judges a state by its cases alone: a goal of one keyword is reached by the tool of the best case
/// for it, or by the tool of its own name.
struct Judge(Bus);

/// No suite comes to an end under a playbook with a case for this keyword.
pub const ENDLESS: &str = "endless";

const SUITE: &str = "{\"goal\":\"disk\",\"tools\":[\"system_monitor\"]}\n\
    {\"goal\":\"sum\",\"tools\":[\"calculator\"]}";

#[dyn_async]
impl Evaluate for Judge {
    async fn evaluate(
        &self,
        current: Arc<Playbook>,
        candidate: Arc<Playbook>,
    ) -> Result<Report, EvaluateError> {
        self.0.state(|state| state.suites_run += 1);
        while self.0.state(|state| state.suites_wait) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let is_endless = |case: &Case| case.terms.iter().any(|term| term == ENDLESS);
        if candidate.cases().any(|(case, _)| is_endless(case)) {
            return Err(EvaluateError("it took too long".into()));
        }
        let suite = Suite::parse(SUITE).map_err(|error| EvaluateError(error.to_string()))?;
        let run = |state: &Playbook| -> Vec<bool> {
            let passes = suite.tasks.iter().map(|task| {
                let known = |case: &Case| case.terms.contains(&task.goal);
                let best = state
                    .cases()
                    .filter(|(case, _)| known(case))
                    .max_by_key(|(case, tally)| (tally.score(), case.id.clone()));
                best.is_none_or(|(case, _)| {
                    case.steps
                        .iter()
                        .all(|step| task.tools.contains(&step.tool))
                })
            });
            passes.collect()
        };
        let bar = threshold(&current);
        Ok(Report::new(&suite, &run(&current), &run(&candidate), bar))
    }
}

#[dyn_async]
impl Content for Line {
    async fn put(&self, block: Vec<u8>) -> Result<Cid, NetworkError> {
        if self.bus.state(|state| state.full.contains(&self.peer)) {
            return Err(NetworkError("the disk is full".into()));
        }
        Ok(self.bus.plant(&self.peer, block))
    }

    async fn get(&self, cid: &Cid, providers: &[String]) -> Result<Vec<u8>, FetchError> {
        // As on a network, whoever fetches much lets others go on.
        tokio::task::yield_now().await;
        let found = self
            .bus
            .state(|state| {
                let own = state.blocks.get(&self.peer);
                if own.is_none_or(|own| !own.contains_key(cid)) {
                    *state.asked.entry(*cid).or_default() += 1;
                }
                std::iter::once(&self.peer)
                    .chain(providers)
                    .filter(|peer| Bus::reachable(state, &self.peer, peer))
                    .find_map(|peer| state.blocks.get(peer)?.get(cid).cloned())
            })
            .ok_or_else(|| NetworkError(format!("nobody has {cid}")).into());
        let silent = |state: &mut State| providers.iter().any(|peer| state.silent.contains(peer));
        if found.is_err() && self.bus.state(silent) {
            std::future::pending::<()>().await;
        }
        found
    }

    async fn held(&self, cid: &Cid) -> Result<Vec<u8>, NetworkError> {
        let own = |state: &mut State| state.blocks.get(&self.peer)?.get(cid).cloned();
        let own = self.bus.state(own);
        own.ok_or_else(|| NetworkError(format!("{cid} is not here")))
    }
}

/// A node: its key, its hive and its store.
pub struct Node {
    pub identity: SigningIdentity,
    pub twin: SigningIdentity,
    pub peer: String,
    pub hive: Hive,
    pub store: Store,
}

/// What a node says of a twin.
pub fn presence(twin: &SigningIdentity, timestamp: u64) -> TwinPresence {
    TwinPresence {
        twin_id: twin.did().to_string(),
        did: twin.did().clone(),
        timestamp,
        capabilities: Capabilities::default(),
    }
}

/// Starts the nodes 1 to `N`, each with its store below `dir`.
pub async fn start_all<const N: usize>(bus: &Bus, dir: &Path) -> [Node; N] {
    let mut nodes = Vec::new();
    for n in (1..).take(N) {
        nodes.push(start(bus, n, &dir.join(n.to_string())).await);
    }
    nodes.try_into().unwrap_or_else(|_| unreachable!())
}

/// Starts node `n` with its store in `dir`.
pub async fn start(bus: &Bus, n: u8, dir: &Path) -> Node {
    start_with(bus, n, dir, Review::Auto).await
}

/// Starts node `n` with its store in `dir`, under `review`.
pub async fn start_with(bus: &Bus, n: u8, dir: &Path, review: Review) -> Node {
    start_as(bus, n, dir, review, None).await
}

/// Starts node `n` with its store in `dir`, trying artifacts as `canary` says.
pub async fn start_as(
    bus: &Bus,
    n: u8,
    dir: &Path,
    review: Review,
    canary: Option<canary::Config>,
) -> Node {
    let identity = SigningIdentity::from_seed(&[n; 32]);
    let peer = identity.did().peer_id().unwrap();
    let store = Store::open(dir).unwrap();
    let line = Arc::new(Line {
        bus: bus.clone(),
        peer: peer.clone(),
    });
    let genesis = Genesis::from_toml("test", pagi_playbooks::BASE).unwrap();
    // An MO is kept however busy the machine is, unless a test waits for the next one.
    let lease_ms = if bus.state(|state| state.fickle) {
        1_500
    } else {
        10_000
    };
    let election = Config {
        lease_ms,
        heartbeat_ms: 200,
        settle_ms: 300,
        ..Config::default()
    };
    let config = HiveConfig {
        tools: Arc::new(crate::NoTools),
        identity: identity.clone(),
        genesis,
        election,
        review,
        canary,
        patience: bus.state(|state| state.patience),
        evaluate: Some(Arc::new(Judge(bus.clone()))),
    };
    let hive = Hive::start(config, store.clone(), line.clone(), line)
        .await
        .unwrap();
    bus.state(|state| state.hives.insert(peer.clone(), hive.clone()));
    for hive in bus.state(|state| state.hives.values().cloned().collect::<Vec<_>>()) {
        hive.peer_listens();
    }
    let twin = SigningIdentity::from_seed(&[n + 100; 32]);
    hive.set_twin(presence(&twin, 0));
    Node {
        identity,
        twin,
        peer,
        hive,
        store,
    }
}

impl Node {
    /// Ends the node without a goodbye: nobody hears from it again.
    pub async fn die(self, bus: &Bus) {
        let others = bus.state(|state| {
            state.hives.remove(&self.peer);
            state.groups.insert(self.peer.clone(), u32::MAX);
            state.hives.values().cloned().collect::<Vec<_>>()
        });
        self.hive.shutdown().await;
        self.store.close().await;
        for hive in others {
            hive.peer_gone(&self.peer).await;
        }
    }

    /// Makes and signs an artifact that teaches one case.
    pub fn lesson(&self, terms: &[&str], tool: &str) -> Verified<Artifact> {
        let case = Case::new(
            terms.iter().map(|term| (*term).to_owned()),
            vec![CaseStep {
                tool: tool.to_owned(),
                parameters: BTreeMap::new(),
            }],
        );
        let count = Count {
            target: case.id.clone(),
            helpful: 1,
            harmful: 0,
        };
        let delta = Delta {
            cases: vec![case],
            counts: vec![count],
            ..Delta::default()
        };
        self.artifact("goals of this kind are reached by one tool", delta)
    }

    pub fn artifact(&self, critique: &str, delta: Delta) -> Verified<Artifact> {
        let artifact = Artifact {
            twin_id: "t".into(),
            base: self.hive.playbook().head,
            critique: critique.to_owned(),
            delta,
            evidence: Evidence {
                status: "completed".into(),
                steps: 1,
                tools: Vec::new(),
                before: BTreeMap::new(),
                after: BTreeMap::new(),
                note: String::new(),
            },
            timestamp: 1,
            nonce: "n".into(),
        };
        Verified::sign(&self.twin, artifact).unwrap()
    }

    pub fn status_of(&self, cid: &Cid) -> Option<ArtifactStatus> {
        self.store
            .get_artifact(&cid.to_string())
            .unwrap()
            .map(|record| record.status)
    }

    pub fn reason_of(&self, cid: &Cid) -> Option<ArtifactReason> {
        let record = self.store.get_artifact(&cid.to_string()).unwrap();
        record.and_then(|record| record.reason)
    }

    pub fn refused_by(&self, cid: &Cid) -> Option<Gate> {
        match self.reason_of(cid)? {
            ArtifactReason::Refused { gate, .. } => Some(gate),
            _ => None,
        }
    }

    pub fn is_mo(&self) -> bool {
        self.hive
            .office()
            .is_some_and(|office| office.mo == *self.identity.did())
    }
}

/// Waits until `look` holds.
pub async fn until(what: &str, look: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !look() {
        assert!(Instant::now() < deadline, "waited in vain: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Has `from` give its office back until `is_next` holds: on a busy machine it may be elected again.
pub async fn step_down(from: &Node, is_next: impl Fn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_next() {
        assert!(
            Instant::now() < deadline,
            "the next MO was waited for in vain"
        );
        if from.is_mo() {
            from.hive.step_down().await.unwrap();
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Waits until all nodes follow one MO whose electorate speaks for most of them.
pub async fn one_mo(nodes: &[&Node]) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut claims = Vec::new();
        for node in nodes {
            let (status, _) = node.hive.election().await.unwrap();
            claims.push((status.mo, status.term, status.electorate.len()));
        }
        let first = claims[0].clone();
        if first.0.is_some()
            && 2 * first.2 > nodes.len()
            && claims.iter().all(|claim| *claim == first)
            && nodes
                .iter()
                .all(|node| node.hive.office().map(|office| office.mo) == first.0)
        {
            return;
        }
        assert!(Instant::now() < deadline, "no common MO: {claims:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until all nodes have the same head and it contains every artifact.
pub async fn same_head(nodes: &[&Node], artifacts: &[Cid]) {
    until("the same head with every artifact on every node", || {
        let first = nodes[0].hive.playbook();
        nodes.iter().all(|node| {
            let playbook = node.hive.playbook();
            playbook.head == first.head
                && playbook.heads.len() == 1
                && artifacts.iter().all(|cid| playbook.state.applied(cid))
        })
    })
    .await;
}
