//! The plugin on the node that manages clusters: what each tool does.

use std::{path::PathBuf, sync::Arc};

use futures::{StreamExt, TryStreamExt, stream};
use pagi_api::swarm::PlaybookView;
use pagi_bridge::{Bridge, Context, Fault, FaultKind, Node, Tool};
use pagi_macros::dyn_async;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, Placement, State, is_name},
    driver::{Driver, Latest, observe},
    hub::{Access, Hub, PARALLEL, Write},
    rollout::{Rollout, Stage, Timing, Works, held},
    tools::{self, Deploy, List, Scale, Undo},
    work::{self, MANAGED_BY, PAGI, Playbook, Work},
};

/// How often a write is tried that a status report got in the way of.
const ATTEMPTS: usize = 3;
const SEE_CLUSTERS: &str = "see `pagi tool call list_clusters`";
const SEE_ROLLOUT: &str = "see `pagi tool call rollout_status`";

/// What `--set` gives.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    kubeconfig: Option<PathBuf>,
    context: Option<String>,
}

/// The bridge.
pub struct Ocm {
    node: Node,
    driver: Arc<Driver>,
}

#[dyn_async]
impl Bridge for Ocm {
    const NAME: &'static str = "ocm";
    const SETTINGS_HELP: &'static str = "\
kubeconfig=PATH  the hub's kubeconfig [default: $KUBECONFIG, ~/.kube/config, the pod's service account]
context=NAME     a context of it [default: its current one]

Next to a node in a managed cluster:
pagi-ocm follow DATA_DIR FILE  gives the node the playbook in FILE, also when that changes
pagi-ocm ready DATA_DIR        succeeds unless the node refused that playbook";
    type Settings = Settings;

    async fn start(settings: Settings, context: Context) -> Result<Self, Fault> {
        let path = settings.kubeconfig.as_ref();
        if path.is_some_and(|path| !path.is_absolute() || !path.is_file()) {
            // The value is not shown: with `@FILE` it is the file's text, secrets included.
            let cause = "`kubeconfig` is not the full path of a file";
            let next = "give it as --set kubeconfig=/PATH/TO/FILE";
            return Err(Fault::new(FaultKind::Invalid, cause, next));
        }
        let access = Access {
            kubeconfig: settings.kubeconfig,
            context: settings.context,
            egress: context.egress,
        };
        access.check().await?;
        let driver = Arc::new(Driver::open(access, &context.state_dir)?);
        tokio::spawn(driver.clone().run());
        let node = context.node;
        Ok(Self { node, driver })
    }

    fn tools(&self) -> Vec<Tool> {
        tools::all()
    }

    fn touches(&self) -> Vec<String> {
        let file = match &self.driver.access.kubeconfig {
            Some(path) => path.display().to_string(),
            None => "the default kubeconfig, or the pod's service account".into(),
        };
        vec![file, "the Kubernetes API server named there".into()]
    }

    async fn call(&self, tool: &str, _: Option<&str>, parameters: Value) -> Result<Value, Fault> {
        match tool {
            "list_clusters" => self.list(read(parameters)?).await,
            "deploy_playbook" => self.deploy(read(parameters)?).await,
            "scale_cluster" => self.scale(read(parameters)?).await,
            "rollout_status" => Ok(self.status().await),
            "undo_rollout" => self.undo(read(parameters)?).await,
            _ => Err(invalid(
                format!("there is no tool `{tool}`"),
                "see `pagi tool list`",
            )),
        }
    }
}

fn invalid(cause: impl std::fmt::Display, next: &str) -> Fault {
    Fault::new(FaultKind::Invalid, cause, next)
}

fn read<T: DeserializeOwned>(parameters: Value) -> Result<T, Fault> {
    serde_json::from_value(parameters)
        .map_err(|error| invalid(error, "see `pagi tool call TOOL --help`"))
}

fn placement(text: &str) -> Result<Placement<'_>, Fault> {
    Placement::parse(text).ok_or_else(|| {
        invalid(
            format!("`{text:.80}` names no clusters"),
            "give \"all\", a cluster's name, or a label selector such as \"env=prod\"; in a goal, in quotes",
        )
    })
}

/// Refuses to write over a work that we did not make.
fn claim(write: Write<'_>) -> Result<(), Fault> {
    let Write { cluster, name, .. } = write;
    if write.over.is_none_or(|work| work.ours) {
        return Ok(());
    }
    Err(Fault::new(
        FaultKind::Conflict,
        format!("{cluster} has a ManifestWork {name} that pagi did not make"),
        format!(
            "delete it, or hand it over: kubectl -n {cluster} label --overwrite manifestwork {name} {MANAGED_BY}={PAGI}"
        ),
    ))
}

fn busy(rollout: &Rollout) -> Fault {
    Fault::new(
        FaultKind::Conflict,
        format!("the rollout of {} still runs", rollout.playbook.cid),
        "wait for it (`pagi tool call rollout_status`), or end it (`pagi tool call undo_rollout`)",
    )
}

impl Ocm {
    async fn list(&self, asked: List) -> Result<Value, Fault> {
        let placement = placement(asked.clusters.as_deref().unwrap_or("all"))?;
        let hub = self.driver.access.connect().await?;
        let clusters = hub.clusters(placement).await?;
        let (playbooks, sizes) =
            futures::try_join!(hub.works(work::PLAYBOOK), hub.works(work::NODES))?;
        let mut lines = vec![format!("Managed clusters: {}", clusters.len())];
        let mut rows = Vec::new();
        for cluster in &clusters {
            let name = &cluster.name;
            let (line, row) = describe(cluster, playbooks.get(name), sizes.get(name));
            lines.push(line);
            rows.push(row);
        }
        Ok(json!({"text": lines.join("\n"), "clusters": rows}))
    }

    async fn deploy(&self, asked: Deploy) -> Result<Value, Fault> {
        let placement = placement(&asked.clusters)?;
        let mut turn = self.driver.turn().await;
        if let Some(rollout) = self.driver.running() {
            return Err(busy(&rollout));
        }
        let hub = self.driver.access.connect().await?;
        let (mut names, mut skipped) = (Vec::new(), Vec::new());
        for Cluster { name, state, .. } in hub.clusters(placement).await? {
            match state {
                State::Available => names.push(name),
                other => skipped.push(format!("{name} ({})", other.words())),
            }
        }
        if names.is_empty() {
            let cause = format!("no available cluster fits `{:.80}`", asked.clusters);
            return Err(invalid(cause, SEE_CLUSTERS));
        }
        let PlaybookView { head, toml, .. } = self.node.get("/playbook").await?;
        let works = hub.works(work::PLAYBOOK).await?;
        let timing = Timing {
            watch_ms: u64::from(asked.watch_s) * 1000,
            timeout_ms: u64::from(asked.timeout_s) * 1000,
        };
        let playbook = Playbook { cid: head, toml };
        let mut answer = match Rollout::new(&hub.url, playbook.clone(), &names, &works, timing) {
            None => {
                json!({"text": format!("These clusters have playbook {} already.", playbook.cid),
                "stage": "unchanged", "cid": playbook.cid})
            }
            Some(rollout) => {
                rehearse(&hub, &rollout, &works).await?;
                turn.store(&rollout)?;
                turn.step(&hub).await.map_err(|fault| Fault {
                    next: format!("the rollout is stored and goes on by itself; {SEE_ROLLOUT}"),
                    ..fault
                })?;
                drop(turn);
                self.status().await
            }
        };
        if let Some(text) = answer["text"].as_str().filter(|_| !skipped.is_empty()) {
            answer["text"] = format!("{text}\nLeft out: {}", skipped.join(", ")).into();
        }
        answer["skipped"] = skipped.into();
        Ok(answer)
    }

    async fn scale(&self, asked: Scale) -> Result<Value, Fault> {
        let Scale { cluster, replicas } = asked;
        let unknown = || invalid(format!("there is no cluster `{cluster:.80}`"), SEE_CLUSTERS);
        if !is_name(&cluster) {
            return Err(unknown());
        }
        let _turn = self.driver.turn().await;
        // Nodes that are still starting would look like falling health.
        let touches = |one: &Rollout| one.targets.iter().any(|target| target.cluster == cluster);
        if let Some(rollout) = self.driver.running().filter(touches) {
            return Err(busy(&rollout));
        }
        let hub = self.driver.access.connect().await?;
        let found = hub.clusters(Placement::Named(&cluster)).await?;
        let state = found.first().ok_or_else(unknown)?.state;
        let before = resize(&hub, &cluster, replicas).await?;
        let text = format!(
            "{cluster} ({}) is to run {replicas} nodes; list_clusters shows how many are ready.",
            state.words()
        );
        Ok(json!({"text": text, "cluster": cluster, "replicas": replicas, "before": before}))
    }

    async fn undo(&self, asked: Undo) -> Result<Value, Fault> {
        let mut turn = self.driver.turn().await;
        let rollout = self.driver.latest().rollout;
        let mut rollout = rollout.ok_or_else(|| invalid("there was no rollout", SEE_CLUSTERS))?;
        if !asked.abandon {
            rollout.roll_back("it was undone by hand".into());
        } else if rollout.stage.is_running() {
            rollout.stage = Stage::Abandoned;
        }
        turn.store(&rollout)?;
        if let Ok(hub) = self.driver.access.connect().await {
            // It is stored, so it goes on by itself; the status names what holds it up.
            let _ = turn.step(&hub).await;
        }
        drop(turn);
        Ok(self.status().await)
    }

    /// The stored rollout, with what the hub says of its clusters now, if it answers.
    async fn status(&self) -> Value {
        let Latest { rollout, problem } = self.driver.latest();
        let Some(rollout) = rollout else {
            return json!({"text": "There was no rollout yet.", "stage": null});
        };
        let seen = async { observe(&self.driver.access.connect().await?, &rollout).await }.await;
        let problem = seen.as_ref().err().or(problem.as_ref());
        report(&rollout, seen.as_ref().ok(), problem)
    }
}

/// Asks the hub whether it would take every write, so that a refusal comes before anything is changed.
async fn rehearse(hub: &Hub, rollout: &Rollout, works: &Works) -> Result<(), Fault> {
    let one = |cluster: String| async move {
        let mut write = Write {
            cluster: &cluster,
            name: work::PLAYBOOK,
            over: works.get(&cluster),
        };
        claim(write)?;
        write.over = None;
        let spec = work::playbook_spec(&rollout.playbook);
        hub.apply(write, spec, true).await
    };
    let clusters = rollout.targets.iter().map(|one| one.cluster.clone());
    let tried = stream::iter(clusters.collect::<Vec<_>>()).map(one);
    tried.buffer_unordered(PARALLEL).try_collect().await
}

/// Writes the number of nodes, unless somebody else does so at the same time. Returns the number before.
async fn resize(hub: &Hub, cluster: &str, replicas: u32) -> Result<Option<u64>, Fault> {
    let wanted = |work: &Option<Work>| work.as_ref().and_then(|work| work.wanted);
    let mut seen = hub.works(work::NODES).await?.remove(cluster);
    let (before, mut attempt) = (wanted(&seen), 1);
    loop {
        let write = Write {
            cluster,
            name: work::NODES,
            over: seen.as_ref(),
        };
        claim(write)?;
        let fault = match hub.apply(write, work::nodes_spec(replicas), false).await {
            Err(fault) if fault.kind == FaultKind::Conflict && attempt < ATTEMPTS => fault,
            Err(fault) if fault.kind == FaultKind::Unreachable => {
                let next =
                    format!("it may have been written; once the hub is back, {SEE_CLUSTERS}");
                return Err(Fault { next, ..fault });
            }
            other => return other.map(|()| before),
        };
        seen = hub.works(work::NODES).await?.remove(cluster);
        if wanted(&seen) != before {
            return Err(fault);
        }
        attempt += 1;
    }
}

/// A cluster with its two works, as a line and as JSON.
fn describe(cluster: &Cluster, playbook: Option<&Work>, size: Option<&Work>) -> (String, Value) {
    let mut line = format!("- {}: {}", cluster.name, cluster.state.words());
    let mut row = json!(cluster);
    if let Some((work, held)) = playbook.and_then(|work| Some((work, work.playbook.as_ref()?))) {
        line += &format!("; playbook {} ({})", held.cid, work.health.words());
        row["playbook"] = json!(work.health);
        row["playbook"]["cid"] = json!(held.cid);
    }
    if let Some((work, wanted)) = size.and_then(|work| Some((work, work.wanted?))) {
        line += &format!("; scaled to {wanted} ({})", work.health.words());
        row["scale"] = json!(work.health);
        row["scale"]["replicas"] = json!(wanted);
    }
    let nodes = [size, playbook].into_iter().find_map(|work| work?.nodes);
    row["nodes"] = json!(nodes);
    (line, row)
}

fn report(rollout: &Rollout, works: Option<&Works>, problem: Option<&Fault>) -> Value {
    let (cid, all) = (&rollout.playbook.cid, rollout.targets.len());
    let stage = match rollout.stage {
        Stage::Canary => format!("is tried on {} of {all} clusters", rollout.canaries()),
        Stage::All => format!("is watched on all {all} clusters"),
        Stage::Done => format!("was rolled out to {all} of {all} clusters"),
        Stage::RollingBack => "is being rolled back".into(),
        Stage::RolledBack => "was rolled back".into(),
        Stage::Abandoned => "is no longer rolled out: that was abandoned".into(),
    };
    let mut lines = vec![format!("Playbook {cid} {stage}.")];
    lines.extend(rollout.reason.iter().map(|why| format!("Reason: {why}")));
    lines.extend(problem.map(|fault| format!("Problem: {fault}")));
    let mut rows = Vec::new();
    for (index, target) in rollout.targets.iter().enumerate() {
        let name = &target.cluster;
        let holds = works.and_then(|works| held(works, name));
        let work = works.and_then(|works| works.get(name));
        let mut row = work.map_or_else(|| json!({}), |work| json!(work.health));
        row["name"] = json!(name);
        row["canary"] = json!(index < rollout.canaries());
        row["cid"] = json!(holds.map(|playbook| &playbook.cid));
        rows.push(row);
        if let Some(work) = work.filter(|_| holds == Some(&rollout.playbook)) {
            lines.push(format!("- {name}: {}", work.health.words()));
        }
    }
    json!({"text": lines.join("\n"), "stage": rollout.stage, "cid": cid, "reason": rollout.reason,
        "problem": problem, "clusters": rows})
}
