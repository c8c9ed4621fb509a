//! `pagi-ocm follow`: runs next to a node, and keeps the node's playbook in step with a mounted ConfigMap.
//!
//! All goes through the node's socket and its gates. What an earlier file brought and the present one lacks is
//! reverted, so a rollback really undoes; what the node learned by itself stays.

mod plan;

use std::{fs, io, path::Path, process::ExitCode, time::Duration};

use pagi_api::{
    swarm::{ArtifactView, MoView, PlaybookView},
    twins::Twin,
};
use pagi_bridge::{Node, NodeError};
use pagi_messages::ArtifactStatus;
use pagi_playbook::{DocumentError, parse_toml, toml_form::parse_toml_bytes};
use serde_json::{Value, json};

use self::plan::{Origin, Step, is_under_way, plan};

/// Kubernetes swaps a link to change the file, which is found most simply by reading it again.
const READ_EVERY: Duration = Duration::from_secs(1);
/// How long the node may take for one playbook. What is done by then is not done again.
const TAKE_WITHIN: Duration = Duration::from_secs(120);
/// The pause between two questions whether the node has judged an artifact.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// This file is in the data directory while the node has the playbook it should have.
const READY: &str = "playbook.ready";

/// Why the node does not have the playbook.
#[derive(Debug, thiserror::Error)]
enum NotTaken {
    /// Only another file helps.
    #[error("the playbook is refused, so correct it and deploy it again: {0}")]
    Refused(String),
    /// It is tried again.
    #[error("waiting: {0}")]
    Later(String),
}

impl From<NodeError> for NotTaken {
    fn from(error: NodeError) -> Self {
        Self::Later(error.to_string())
    }
}

impl From<DocumentError> for NotTaken {
    fn from(error: DocumentError) -> Self {
        Self::Refused(error.to_string())
    }
}

/// `pagi-ocm ready`, the pod's readiness probe. A pod that is not ready makes the hub's rollout turn back.
pub fn ready(data_dir: &Path) -> ExitCode {
    if data_dir.join(READY).exists() {
        return ExitCode::SUCCESS;
    }
    eprintln!("the node does not have its playbook; the log of `pagi-ocm follow` says why");
    ExitCode::FAILURE
}

/// Follows `file` until the program is stopped.
pub fn run(data_dir: &Path, file: &Path) -> ExitCode {
    let ended = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .and_then(|runtime| {
            runtime.block_on(async {
                // The first process of a container ignores a signal that it does not handle.
                let kind = tokio::signal::unix::SignalKind::terminate();
                let mut terminate = tokio::signal::unix::signal(kind)?;
                tokio::select! {
                    _ = terminate.recv() => Ok(()),
                    ended = follow(data_dir, file) => ended,
                }
            })
        });
    if let Err(error) = ended {
        eprintln!("{error}; check that the file can be read and the data directory written");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn absent_is_none<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

async fn follow(data_dir: &Path, file: &Path) -> io::Result<()> {
    let marker = data_dir.join(READY);
    absent_is_none(fs::remove_file(&marker))?;
    let (mut settled, mut good, mut said) = (None, None::<Vec<u8>>, String::new());
    let mut ticks = tokio::time::interval(READ_EVERY);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        // No ConfigMap is an empty playbook, so the rollback of a first rollout undoes it too.
        let bytes = absent_is_none(fs::read(file))?.unwrap_or_default();
        if settled.as_ref() == Some(&bytes) {
            continue;
        }
        let line = match take(data_dir, &bytes).await {
            Ok(line) => {
                fs::write(&marker, "")?;
                (settled, good) = (Some(bytes.clone()), Some(bytes));
                line
            }
            Err(error) => {
                absent_is_none(fs::remove_file(&marker))?;
                settled = matches!(error, NotTaken::Refused(_)).then_some(bytes);
                // The settings of the last file were reverted to make room for these.
                if let Some(good) = good.as_ref().filter(|_| settled.is_some())
                    && take(data_dir, good).await.is_err()
                {
                    settled = None;
                }
                error.to_string()
            }
        };
        if line != said {
            eprintln!("{line}");
            said = line;
        }
    }
}

/// Brings the node to the playbook in `bytes`. Returns a line for the log.
async fn take(data_dir: &Path, bytes: &[u8]) -> Result<String, NotTaken> {
    let wanted = parse_toml_bytes(bytes)?;
    let node = Node::new(&data_dir.join("control.sock"));
    let node = node.map_err(|fault| NotTaken::Later(fault.cause))?;
    let taken = tokio::time::timeout(TAKE_WITHIN, bring(&node, &wanted)).await;
    taken.unwrap_or_else(|_| Err(NotTaken::Later("the node is slow".into())))
}

async fn bring(node: &Node, wanted: &Value) -> Result<String, NotTaken> {
    let office: MoView = node.get("/mo").await?;
    if office.mo.is_none() {
        return Err(NotTaken::Later("no Master Orchestrator yet".into()));
    }
    if !office.is_me {
        return Ok("this node has its playbook from its swarm's Master Orchestrator".into());
    }
    let twins: Vec<Twin> = node.get("/twins").await?;
    let twin = twins.iter().find(|twin| twin.state["status"] == "active");
    let twin = twin.ok_or_else(|| NotTaken::Later("no twin yet to sign with".into()))?;
    let artifacts: Vec<ArtifactView> = node.get("/artifacts?limit=1000").await?;
    if artifacts.iter().any(is_under_way) {
        return Err(NotTaken::Later("the last offer is not judged yet".into()));
    }
    let present: PlaybookView = node.get("/playbook").await?;
    let (mut lessons, mut reverting) = (Vec::new(), Vec::new());
    for step in plan(wanted, &parse_toml(&present.toml)?, &artifacts)? {
        match step {
            Step::Revert(cid) => {
                let body = json!({"cids": [cid], "reason": Origin::Revert.critique()});
                node.post::<Value>("/playbook/revert", &body).await?;
                reverting.push(cid);
            }
            Step::Settings(parameters) => {
                // The node offers only what differs, so it must not see the old settings any more.
                reverted(node, &reverting).await?;
                merged(node, push(node, twin, parameters).await).await?;
            }
            // The node merges many at once, so all are offered before any is waited for.
            Step::Lesson(parameters) => lessons.push(push(node, twin, parameters).await),
        }
    }
    reverted(node, &reverting).await?;
    for pushed in lessons {
        match merged(node, pushed).await {
            // The node works without a lesson, as it does without any other that its gates refuse.
            Err(NotTaken::Refused(why)) => eprintln!("a lesson is left out: {why}"),
            other => other?,
        }
    }
    let now: PlaybookView = node.get("/playbook").await?;
    Ok(format!("the playbook is taken, as revision {}", now.head))
}

/// The CID of an artifact that was offered; `None` where it would change nothing.
type Pushed = Result<Option<String>, NotTaken>;

async fn push(node: &Node, twin: &Twin, mut parameters: Value) -> Pushed {
    parameters["twin_id"] = json!(twin.twin_id);
    let body = json!({"parameters": parameters});
    let pushed: Value = match node.post("/execute/hive_push", &body).await {
        // A gate's refusal comes as a failure of the tool (502); 503 and 504 pass by themselves.
        Err(NodeError::Problem(problem)) if !matches!(problem.status, 429 | 500 | 503 | 504) => {
            return Err(NotTaken::Refused(problem.detail));
        }
        other => other?,
    };
    Ok(pushed["cid"].as_str().map(str::to_owned))
}

/// Waits until what was offered is merged.
async fn merged(node: &Node, pushed: Pushed) -> Result<(), NotTaken> {
    let Some(cid) = pushed? else {
        return Ok(());
    };
    loop {
        let artifact: ArtifactView = node.get(&format!("/artifacts/{cid}")).await?;
        match artifact.status {
            ArtifactStatus::Merged => return Ok(()),
            ArtifactStatus::Pending => tokio::time::sleep(ASK_EVERY).await,
            // `review = "manual"` is the word of the node's owner, and goes before the hub's.
            ArtifactStatus::Review | ArtifactStatus::Ignored | ArtifactStatus::Rejected => {
                let status = artifact.status.as_str();
                let why = artifact.reason.unwrap_or_default();
                return Err(NotTaken::Refused(format!("{cid} ({status}): {why}")));
            }
        }
    }
}

/// Waits until these artifacts are out of the playbook: the node answers a revert before it has merged it.
async fn reverted(node: &Node, cids: &[String]) -> Result<(), NotTaken> {
    for path in cids.iter().map(|cid| format!("/artifacts/{cid}")) {
        while node.get::<ArtifactView>(&path).await?.reverted.is_none() {
            tokio::time::sleep(ASK_EVERY).await;
        }
    }
    Ok(())
}
