//! The parts a mind is tested with: a toolbox of plain functions, and a hive of one that merges what
//! it is given at once.

use std::{
    path::Path,
    sync::{Arc, Mutex},
};

use cid::Cid;
use pagi_api::{
    callers::Provenance,
    tools::{Examples, ToolInfo},
    twins::CreateTwin,
};
use pagi_identity::KeyStore;
use pagi_macros::dyn_async;
use pagi_messages::{Action, Order, Rank, SigningIdentity, Verified};
use pagi_playbook::{Artifact, Dag, Genesis, Limits, Merged, block, validate_artifact};
use pagi_policy::EthicsConfig;
use pagi_store::Store;
use pagi_twin::{
    Engine, Mind, MindConfig,
    ports::{Adopted, CallFailure, Collective, PublishError, Tools},
};
use serde_json::{Value, json};

/// The example requests of the real tools that these stand in for.
const REQUESTS: &str = concat!(
    include_str!("../../../../../plugins/tools/builtin/src/requests.tsv"),
    include_str!("../../../../daemon/src/adapters/requests.tsv"),
    "greet\tGreet [Tom](name)\ngreet\tPlease greet [Maria](name) for me\ngreet\tGive [Paul](name) a greeting\n",
    "directory\tLook up [Tom](entry) in the directory\ndirectory\tFind [the front desk](entry) in the directory\n",
);

/// Tools by plain functions; calls are recorded.
#[derive(Default)]
pub struct Toolbox {
    pub calls: Mutex<Vec<(String, String, Value)>>,
    /// Tools that fail at present, with the kind of failure.
    pub broken: Mutex<Vec<(String, String)>>,
    /// Whose memory `remember`, `recall` and `forget` use.
    mind: Mutex<Option<Mind>>,
    /// A mind that is ordered to stop during the next call.
    pub stops: Mutex<Option<Mind>>,
}

/// Has a founder order the twins of `mind` to stop or to go on; of two orders the later one counts.
pub async fn order(mind: &Mind, action: Action, at_ms: u64) {
    let order = Order {
        swarm: "test".into(),
        twin: None,
        action,
        reason: "a drill".into(),
        at_ms,
    };
    let order = Verified::sign(&SigningIdentity::from_seed(&[9; 32]), order).unwrap();
    let rank = Some(Rank::Founder);
    mind.stop_orders().obey(order, "test", rank).await.unwrap();
}

#[dyn_async]
impl Tools for Toolbox {
    fn facts(&self, name: &str, _: &Value) -> Option<pagi_twin::ports::CallFacts> {
        use pagi_twin::ports::{CallFacts, Risk};
        let risk = match name {
            "greet" => Risk::Acts,
            "remember" | "forget" => Risk::Remembers,
            _ => Risk::Reads,
        };
        Some(CallFacts {
            tool: name.into(),
            risk,
            effect: Default::default(),
            returns_outside_text: false,
        })
    }

    async fn catalog(&self, _: &str) -> Vec<ToolInfo> {
        let tool = |name: &str, description: &str, parameters: Value, read_only| ToolInfo {
            name: name.into(),
            description: description.into(),
            parameters,
            read_only,
            examples: Examples::in_table(REQUESTS, name),
        };
        let text = |name: &str| json!({"type": "object", "properties": {name: {"type": "string"}}, "required": [name]});
        let parts = ["cpu", "memory", "disk", "load", "processes", "network"];
        vec![
            tool(
                "system_monitor",
                "Health of this machine: CPU, memory, disk",
                json!({"type": "object", "properties": {"include": {"type": "array", "items": {"enum": parts}}}}),
                true,
            ),
            tool(
                "thermometer",
                "Reads the temperature sensors",
                json!({"type": "object"}),
                true,
            ),
            tool(
                "calculator",
                "Evaluates an arithmetic expression",
                json!({"type": "object", "required": ["expression"],
                    "properties": {"expression": {"type": "string", "format": "arithmetic"}}}),
                true,
            ),
            tool(
                "recall",
                "Searches the twin's memory",
                json!({"type": "object", "properties": {"query": {"type": "string", "format": "request"}}}),
                true,
            ),
            tool(
                "forget",
                "Forgets a note of the twin",
                json!({"type": "object", "properties": {"about": {"type": "string"}, "id": {"type": "string"}}}),
                false,
            ),
            tool(
                "remember",
                "Keeps a text as a note of the twin",
                text("content"),
                false,
            ),
            tool(
                "list_known_twins",
                "Lists the twins known in the swarm",
                json!({"type": "object"}),
                true,
            ),
            tool(
                "directory",
                "Looks up an entry in the directory",
                text("entry"),
                true,
            ),
            tool("greet", "Greets a person by name", text("name"), false),
        ]
    }

    async fn call_with(
        &self,
        twin: &str,
        name: &str,
        parameters: Value,
        provenance: Provenance,
    ) -> Result<Value, CallFailure> {
        self.calls
            .lock()
            .unwrap()
            .push((twin.into(), name.into(), parameters.clone()));
        let stops = self.stops.lock().unwrap().take();
        if let Some(mind) = stops {
            order(&mind, Action::Stop, 1).await;
        }
        let broken = self.broken.lock().unwrap().clone();
        if let Some((_, kind)) = broken.into_iter().find(|(broken, _)| broken == name) {
            return Err(CallFailure {
                kind,
                message: "it is broken".into(),
            });
        }
        let mind = self.mind.lock().unwrap().clone().unwrap();
        let memory = mind.memory_for(&provenance).unwrap();
        let text = |name: &str| parameters[name].as_str();
        match name {
            "system_monitor" => Ok(match parameters["include"] == json!(["memory"]) {
                true => json!({"memory_percent": 41.5}),
                false => json!({"cpu_percent": 93.0, "memory_percent": 41.5}),
            }),
            "thermometer" => Ok(json!({"cpu_celsius": 55})),
            "calculator" => Ok(json!({"expression": parameters["expression"], "result": 42})),
            "recall" => Ok(json!(
                memory.recall(twin, text("query"), None).await.unwrap()
            )),
            "remember" => Ok(json!(
                memory
                    .remember(twin, text("content").unwrap())
                    .await
                    .unwrap()
            )),
            "forget" => Ok(json!(match text("id") {
                Some(id) => memory.forget(twin, id).await.unwrap(),
                None => memory
                    .forget_matching(twin, text("about").unwrap_or_default())
                    .await
                    .unwrap(),
            })),
            "directory" => Ok(json!({"room": 12})),
            "greet" => Ok(json!({"text": format!("Hello, {}!", parameters["name"])})),
            "list_known_twins" => Ok(json!({"twins": [{"name": "ada"}]})),
            _ => Err(CallFailure {
                kind: "unknown_tool".into(),
                message: "unknown".into(),
            }),
        }
    }

    fn replies_in_words(&self, name: &str) -> bool {
        ["remember", "recall", "forget"].contains(&name)
    }

    fn leaves_node(&self, _: &str) -> bool {
        false
    }
}

impl Toolbox {
    pub fn names(&self) -> Vec<String> {
        self.calls
            .lock()
            .unwrap()
            .iter()
            .map(|(_, name, _)| name.clone())
            .collect()
    }
}

/// A hive without a network: real validation, real revisions.
pub struct LoneHive {
    dag: Mutex<Dag>,
    mo: SigningIdentity,
    pub published: Mutex<Vec<Verified<Artifact>>>,
}

#[dyn_async]
impl Collective for LoneHive {
    fn playbook(&self) -> Adopted {
        let dag = self.dag.lock().unwrap();
        Adopted {
            head: dag.head(),
            state: Arc::new(dag.state()),
        }
    }

    async fn publish(&self, artifact: Verified<Artifact>) -> Result<Cid, PublishError> {
        let mut dag = self.dag.lock().unwrap();
        validate_artifact(dag.view(), artifact.body(), &Limits::default())
            .map_err(|refusal| PublishError::Refused(refusal.to_string()))?;
        let (cid, _) = block::seal(&artifact).unwrap();
        let merged = Merged {
            artifact: cid,
            author: artifact.author().clone(),
            delta: artifact.body().delta.clone(),
        };
        let revision = dag.next(vec![merged], 1, None, None, 0);
        let signed = Verified::sign(&self.mo, revision).unwrap();
        let (revision, _) = block::seal(&signed).unwrap();
        dag.insert(revision, &signed).unwrap();
        self.published.lock().unwrap().push(artifact);
        Ok(cid)
    }
}

/// A mind and what it is joined to.
pub struct Rig {
    pub mind: Mind,
    pub store: Store,
    pub tools: Arc<Toolbox>,
    pub hive: Arc<LoneHive>,
    _dir: tempfile::TempDir,
}

impl Drop for Rig {
    /// The mind and its toolbox hold each other.
    fn drop(&mut self) {
        if let Ok(mut mind) = self.tools.mind.lock() {
            mind.take();
        }
    }
}

impl Rig {
    /// Makes a twin and gives its id.
    pub async fn twin(&self) -> String {
        let made = self.mind.create_twin(CreateTwin::default()).await;
        made.unwrap().twin_id
    }
}

pub fn rig() -> Rig {
    rig_with(Engine::Planner)
}

/// A rig whose goals go to `engine`.
pub fn rig_with(engine: Engine) -> Rig {
    let genesis =
        Genesis::from_toml("test", "version = \"1\"\ninstructions = \"Help.\"\n").unwrap();
    let hive = Arc::new(LoneHive {
        dag: Mutex::new(Dag::new(genesis).unwrap()),
        mo: SigningIdentity::from_seed(&[9; 32]),
        published: Mutex::default(),
    });
    rig_in(hive, engine)
}

/// Another node of a hive.
pub fn rig_in(hive: Arc<LoneHive>, engine: Engine) -> Rig {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path()).unwrap();
    let tools = Arc::new(Toolbox::default());
    let mind = mind(
        dir.path(),
        store.clone(),
        tools.clone(),
        hive.clone(),
        engine,
    );
    *tools.mind.lock().unwrap() = Some(mind.clone());
    Rig {
        mind,
        store,
        tools,
        hive,
        _dir: dir,
    }
}

fn mind(
    dir: &Path,
    store: Store,
    tools: Arc<Toolbox>,
    hive: Arc<LoneHive>,
    engine: Engine,
) -> Mind {
    let config = MindConfig {
        engine,
        ethics: EthicsConfig::default(),
        allowed_acts: ["write_file".to_owned(), "call_tool".to_owned()].into(),
        files: dir.join("twins"),
        permission: Default::default(),
        task_tools: ["calculator", "no_such_tool"].map(str::to_owned).into(),
        models: pagi_model::Models::open(dir),
    };
    let keys = KeyStore::open(&dir.join("keys")).unwrap();
    Mind::new(store, keys, tools, hive, config).unwrap()
}
