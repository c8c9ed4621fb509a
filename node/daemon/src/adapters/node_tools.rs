//! The native tools that expose other components of the node: identity, swarm and hive.

use std::sync::Arc;

use futures::future::BoxFuture;
use pagi_api::{now_ms, twins::Twin};
use pagi_hive::{Hive, git::Bridge};
use pagi_macros::dyn_async;
use pagi_messages::{Did, SigningIdentity, Verified, to_dag_cbor};
use pagi_playbook::{Artifact, Bullet, Delta, Evidence, document, parse_toml, update};
use pagi_plugin_host::{Annotations, Caller, NativeTool, ToolError, ToolSpec};
use pagi_twin::Mind;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    announcements::Board, content::ContentNode, gateway::Gateway, swarm_tools, trust, work::Market,
};

type Run = dyn Fn(Caller, Value) -> BoxFuture<'static, Result<Value, ToolError>> + Send + Sync;

/// A native tool made of its specification and a function.
pub(super) struct Native {
    spec: ToolSpec,
    run: Box<Run>,
}

#[dyn_async]
impl NativeTool for Native {
    fn spec(&self) -> ToolSpec {
        self.spec.clone()
    }

    async fn call(&self, caller: &Caller, parameters: Value) -> Result<Value, ToolError> {
        (self.run)(caller.clone(), parameters).await
    }
}

pub(super) const READS: Annotations = Annotations {
    read_only: true,
    idempotent: true,
    open_world: false,
};
pub(super) const WRITES: Annotations = Annotations {
    read_only: false,
    idempotent: false,
    open_world: false,
};
pub(super) const SHARES: Annotations = Annotations {
    read_only: false,
    idempotent: false,
    open_world: true,
};

/// Domain separation prefix of artifact signatures, so that they are valid for nothing else.
const ARTIFACT_DOMAIN: &[u8] = b"pagi-signed/json-artifact/1\0";

/// Registers the native tools.
///
/// # Errors
/// [`ToolError`] if a tool cannot be registered, which is a bug.
pub fn register(
    gateway: &Gateway,
    (mind, mail): (&Mind, &pagi_mail::Mail),
    hive: &Hive,
    market: &Market,
    board: &Arc<Board>,
    files: &ContentNode,
    git: Option<&Bridge>,
) -> Result<(), ToolError> {
    let tools = [
        did_sign_artifact(mind.clone()),
        did_verify_artifact(),
        list_known_twins(mind.clone(), hive.clone()),
        broadcast_swarm_task(market.clone()),
        hive_pull(hive.clone(), git.cloned()),
        hive_push(mind.clone(), hive.clone(), git.cloned()),
    ];
    for tool in tools
        .into_iter()
        .chain(super::memory_tools::tools(mind))
        .chain(trust::tools(mind, mail, board))
        .chain(super::updates::tools(&board.updater))
        .chain(swarm_tools::tools(market, files))
    {
        gateway.host().register_native(Arc::new(tool))?;
    }
    Ok(())
}

/// Example user requests for these tools.
const REQUESTS: &str = include_str!("requests.tsv");

pub(super) fn native<F, Fut>(
    name: &str,
    description: &str,
    parameters: Value,
    annotations: Annotations,
    run: F,
) -> Native
where
    F: Fn(Caller, Value) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<Value, ToolError>> + Send + 'static,
{
    Native {
        spec: ToolSpec::native(name, description, parameters)
            .with_annotations(annotations)
            .with_examples(REQUESTS),
        run: Box::new(move |caller, parameters| Box::pin(run(caller, parameters))),
    }
}

pub(super) fn read<T: DeserializeOwned>(parameters: Value) -> Result<T, ToolError> {
    serde_json::from_value(parameters).map_err(|error| ToolError::failed(error.to_string()))
}

pub(super) fn failed(error: impl std::fmt::Display) -> ToolError {
    ToolError::failed(error.to_string())
}

/// The twin a call acts as: the calling twin, or the named one if the node's user calls.
pub(super) fn twin_of(caller: &Caller, named: Option<String>) -> Result<String, ToolError> {
    match (caller.twin_id.clone(), named) {
        (Some(caller), Some(named)) if caller != named => Err(ToolError::Denied {
            reason: format!("twin {caller} cannot act as twin {named}"),
        }),
        (Some(twin_id), _) | (None, Some(twin_id)) => Ok(twin_id),
        (None, None) => Err(ToolError::failed("say which twin: twin_id")),
    }
}

/// As [`twin_of`], but the node's user need not name the default twin.
pub(super) fn twin_or_default(
    mind: &Mind,
    by: &Caller,
    named: Option<String>,
) -> Result<String, ToolError> {
    if by.twin_id.is_some() || named.is_some() {
        return twin_of(by, named);
    }
    let twin = Twin::default_of(mind.twins().map_err(failed)?).map(|twin| twin.twin_id);
    twin.ok_or_else(|| failed("there is no twin yet: run `pagi twin create`"))
}

/// The bytes an artifact's signature covers: a domain, then its DAG-CBOR.
fn artifact_bytes(artifact: &Value) -> Result<Vec<u8>, ToolError> {
    let mut bytes = ARTIFACT_DOMAIN.to_vec();
    bytes.extend(to_dag_cbor(artifact).map_err(failed)?);
    Ok(bytes)
}

fn did_sign_artifact(mind: Mind) -> Native {
    #[derive(Deserialize)]
    struct In {
        twin_id: Option<String>,
        artifact: Value,
    }
    native(
        "did_sign_artifact",
        "Signs an artifact with the key of a twin's DID",
        json!({"type": "object", "required": ["artifact"], "properties": {
            "twin_id": {"type": "string", "description": "the signing twin"},
            "artifact": {"description": "any JSON"}}}),
        WRITES,
        move |caller, parameters| {
            let mind = mind.clone();
            async move {
                let input: In = read(parameters)?;
                let twin_id = twin_or_default(&mind, &caller, input.twin_id)?;
                let identity = identity(&mind, &twin_id)?;
                let signature = identity.sign(&artifact_bytes(&input.artifact)?);
                Ok(json!({"did": identity.did(), "signature": signature,
                          "artifact": input.artifact}))
            }
        },
    )
}

pub(super) fn identity(mind: &Mind, twin_id: &str) -> Result<SigningIdentity, ToolError> {
    let twin = mind.twin(twin_id).map_err(failed)?;
    mind.keys().twin(twin_id, &twin.did).map_err(failed)
}

fn did_verify_artifact() -> Native {
    #[derive(Deserialize)]
    struct In {
        did: String,
        signature: String,
        artifact: Value,
    }
    native(
        "did_verify_artifact",
        "Verifies the signature of a DID over an artifact",
        json!({"type": "object", "required": ["did", "signature", "artifact"], "properties": {
            "did": {"type": "string"}, "signature": {"type": "string"},
            "artifact": {"description": "any JSON"}}}),
        READS,
        |_, parameters| async move {
            let input: In = read(parameters)?;
            let bytes = artifact_bytes(&input.artifact)?;
            let checked = match input.did.parse::<Did>() {
                Ok(did) => did
                    .verify(&bytes, &input.signature)
                    .map_err(|why| why.to_string()),
                Err(why) => Err(why.to_string()),
            };
            Ok(match checked {
                Ok(()) => json!({"valid": true}),
                Err(reason) => json!({"valid": false, "reason": reason}),
            })
        },
    )
}

fn list_known_twins(mind: Mind, hive: Hive) -> Native {
    native(
        "list_known_twins",
        "Lists the twins known in the swarm: agents online on this and other nodes, with their tools",
        json!({"type": "object", "properties": {}}),
        READS,
        move |_, _| {
            let (mind, hive) = (mind.clone(), hive.clone());
            async move {
                let mut twins: Vec<Value> = mind
                    .twins()
                    .map_err(failed)?
                    .into_iter()
                    // Inactive twins are not announced, so they are not revealed here either.
                    .filter(|twin| twin.is_active())
                    .map(|twin| {
                        let named = |key: &str| twin.state.get(key).filter(|one| one.is_string());
                        json!({"twin_id": twin.twin_id, "did": twin.did, "node": hive.did(),
                               "local": true, "name": named("name"), "role": named("role")})
                    })
                    .collect();
                twins.extend(hive.known_twins().into_iter().map(|seen| {
                    json!({"twin_id": seen.presence.twin_id, "did": seen.presence.did,
                           "node": seen.node, "local": false,
                           "name": seen.presence.capabilities.name,
                           "role": seen.presence.capabilities.role,
                           "tools": seen.presence.capabilities.tools})
                }));
                Ok(json!({"twins": twins}))
            }
        },
    )
}

fn broadcast_swarm_task(market: Market) -> Native {
    #[derive(Deserialize)]
    struct In {
        task: Value,
    }
    native(
        "broadcast_swarm_task",
        "Broadcasts a task to the swarm, for every node to see and an able one to do",
        json!({"type": "object", "required": ["task"], "properties": {
            "task": {"type": ["string", "object"], "description": "the goal, or an object with \
                `goal` and, as wanted, `id`, `needs` (names of tools) and `deadline_s`"}}}),
        SHARES,
        move |caller, parameters| {
            let market = market.clone();
            async move {
                let input: In = read(parameters)?;
                let task = match input.task {
                    Value::String(goal) => json!({"goal": goal}),
                    other => other,
                };
                let asked = market.broadcast(task, caller.twin_id).await;
                let (id, task_id) = asked.map_err(failed)?;
                Ok(json!({"text": "The task is broadcast.", "id": id, "task_id": task_id}))
            }
        },
    )
}

fn hive_pull(hive: Hive, git: Option<Bridge>) -> Native {
    native(
        "hive_pull",
        "Pulls the hive's newest playbook",
        json!({"type": "object", "properties": {}}),
        READS,
        move |caller, _| {
            let (hive, git) = (hive.clone(), git.clone());
            async move {
                let snapshot = hive.playbook();
                let text = format!(
                    "The playbook is at {}, {} revisions from its genesis, with {} learned cases.",
                    snapshot.head,
                    snapshot.revisions,
                    snapshot.state.cases().count()
                );
                let mut told = json!({"text": text, "cid": snapshot.head.to_string(),
                                      "revisions": snapshot.revisions,
                                      "playbook": snapshot.state.to_toml()});
                // A twin may work for strangers, who must not learn about the Git forge.
                let done = match git {
                    Some(git) if caller.twin_id.is_none() => git.playbook(snapshot.head).await,
                    Some(git) => git.queue_playbook(snapshot.head),
                    None => Ok(()),
                };
                if let Err(error) = done {
                    told["text"] = json!(format!("{text} It is not written to Git: {error}"));
                    told["git_error"] = json!(error.to_string());
                }
                Ok(told)
            }
        },
    )
}

fn hive_push(mind: Mind, hive: Hive, git: Option<Bridge>) -> Native {
    #[derive(Deserialize)]
    struct In {
        twin_id: Option<String>,
        critique: String,
        updated_playbook: Option<Value>,
        delta: Option<Delta>,
        #[serde(default)]
        evidence: String,
    }
    native(
        "hive_push",
        "Pushes a refinement artifact of the playbook to the hive, signed by a twin",
        json!({"type": "object", "required": ["critique"], "properties": {
            "twin_id": {"type": "string", "description": "the signing twin"},
            "critique": {"type": "string", "description": "what was learned"},
            "updated_playbook": {"type": ["string", "object"], "description": "the playbook as it \
                should be, as TOML or JSON; parts it does not have stay"},
            "delta": {"type": "object", "description": "or only what changes"},
            "evidence": {"type": "string", "default": "", "description": "what it rests on"}}}),
        SHARES,
        move |caller, parameters| {
            let (mind, hive, git) = (mind.clone(), hive.clone(), git.clone());
            async move {
                let input: In = read(parameters)?;
                let twin_id = twin_or_default(&mind, &caller, input.twin_id)?;
                let identity = identity(&mind, &twin_id)?;
                let snapshot = hive.playbook();
                // With no playbook or delta given, the critique itself becomes the lesson.
                let lesson = input
                    .updated_playbook
                    .is_none()
                    .then(|| Bullet::new("lessons", &input.critique));
                let mut delta = input.delta.unwrap_or_else(|| Delta {
                    bullets: lesson.into_iter().collect(),
                    ..Delta::default()
                });
                let settings = snapshot.state.settings();
                document::check_change(snapshot.state.founding(), settings, &delta.set)
                    .map_err(failed)?;
                if let Some(wanted) = input.updated_playbook {
                    let wanted = match wanted {
                        Value::String(toml) => parse_toml(&toml).map_err(failed)?,
                        document => {
                            document::check(&document).map_err(failed)?;
                            document
                        }
                    };
                    delta.set.extend(update(settings, &wanted));
                    if delta == Delta::default() {
                        return Ok(json!({"cid": null, "status": "unchanged"}));
                    }
                }
                let artifact = Artifact {
                    twin_id,
                    base: snapshot.head,
                    critique: input.critique,
                    delta,
                    evidence: Evidence {
                        status: "by hand".into(),
                        note: input.evidence,
                        ..Evidence::default()
                    },
                    timestamp: now_ms(),
                    nonce: Uuid::new_v4().to_string(),
                };
                let signed = Verified::sign(&identity, artifact).map_err(failed)?;
                // A refusal names its gate.
                let cid = hive.publish(signed.clone()).await.map_err(failed)?;
                let mut told = json!({"cid": cid.to_string(), "status": "pending"});
                if let Some(git) = git {
                    // The artifact stays published even if its Git branch fails.
                    match git.artifact(cid, &signed) {
                        Ok(branch) => told["git_branch"] = json!(branch),
                        Err(error) => told["git_error"] = json!(error.to_string()),
                    }
                }
                Ok(told)
            }
        },
    )
}
