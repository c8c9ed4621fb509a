//! The mind of a node's twins: one handle that the control API and the executive share.

use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::{Arc, Mutex, OnceLock, PoisonError, RwLock, atomic::AtomicUsize},
};

use cid::Cid;
use pagi_api::{callers::Provenance, now_ms, tools::ToolInfo};
use pagi_identity::KeyStore;
use pagi_memory::Memory;
use pagi_messages::{Event, EventType, event::from_unix_ms};
use pagi_model::Models;
use pagi_permission::{Mode, Permissions};
use pagi_playbook::Playbook;
use pagi_policy::{EthicsConfig, EthicsGate, HarmCategory};
use pagi_store::{Store, TwinRecord};
use serde_json::Value;
use uuid::Uuid;

use crate::{
    Engine, StopOrders, UsageMeter,
    embeddings::Embeddings,
    error::TwinError,
    feelings::Feelings,
    planners::Planners,
    ports::{Adopted, Collective, Directory, Tools},
    questions::OpenQuestions,
    removal::Removals,
};

/// How a mind is set up.
pub struct MindConfig {
    /// The engine goals go to at first.
    pub engine: Engine,
    /// The node's own ethics rules; the playbook's are added to them.
    pub ethics: EthicsConfig,
    /// Acts twins may do: `notify`, `write_file`, `call_tool`.
    pub allowed_acts: BTreeSet<String>,
    /// The folder in which each twin has a folder of its own.
    pub files: PathBuf,
    /// What happens to calls that change something.
    pub permission: Mode,
    /// The tools that are open to tasks of other nodes.
    pub task_tools: BTreeSet<String>,
    /// The models that run here.
    pub models: Models,
}

/// A cloneable handle to the twin stack.
#[derive(Clone)]
pub struct Mind {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) store: Store,
    pub(crate) keys: KeyStore,
    pub(crate) tools: Arc<dyn Tools>,
    pub(crate) collective: Arc<dyn Collective>,
    pub(crate) directory: OnceLock<Arc<dyn Directory>>,
    pub(crate) removals: Removals,
    pub(crate) config: MindConfig,
    /// The engine goals go to now.
    pub(crate) engine: RwLock<Engine>,
    /// Cache of the compiled ethics gate, with the playbook head it was compiled for.
    gate: Mutex<Option<(Cid, Arc<EthicsGate>)>>,
    /// Held from reading a twin's state to writing it back, so that no patch is lost.
    pub(crate) patching: tokio::sync::Mutex<()>,
    /// How many goals of the user run now.
    pub(crate) running: AtomicUsize,
    /// The stop and resume orders.
    pub(crate) stop_orders: StopOrders,
    /// The rules and approvals for tool calls.
    permissions: Permissions,
    /// The ids of twins whose goals the user stops.
    pub(crate) stops: tokio::sync::broadcast::Sender<String>,
    /// How much the models were used.
    pub(crate) usage: UsageMeter,
    memory: Memory,
    pub(crate) planners: Planners,
    pub(crate) questions: OpenQuestions,
    /// The cached classifier of feelings.
    pub(crate) feelings: Feelings,
}

impl Mind {
    /// Creates a mind from its parts.
    ///
    /// # Errors
    /// [`TwinError::Ethics`] where the node's own rules cannot be compiled.
    pub fn new(
        store: Store,
        keys: KeyStore,
        tools: Arc<dyn Tools>,
        collective: Arc<dyn Collective>,
        config: MindConfig,
    ) -> Result<Self, TwinError> {
        EthicsGate::new(config.ethics.clone())?;
        let (gate, patching) = (Mutex::new(None), tokio::sync::Mutex::new(()));
        let stop_orders = StopOrders::open(store.clone())?;
        let task_tools = config.task_tools.clone();
        let permissions = Permissions::new(store.clone(), config.permission, task_tools);
        let memory = Memory::new(store.clone(), config.models.clone());
        let planners = Planners::new(Embeddings::new(config.models.clone()));
        let usage = UsageMeter::new(store.clone());
        for twin in store.list_twins()? {
            if !keys.is_removed(&twin.twin_id) {
                keys.finish_rotation(&twin.twin_id, &twin.did)?;
            }
        }
        let inner = Inner {
            store,
            keys,
            tools,
            collective,
            directory: OnceLock::new(),
            removals: Removals::default(),
            engine: RwLock::new(config.engine.clone()),
            config,
            gate,
            patching,
            running: AtomicUsize::new(0),
            stop_orders,
            permissions,
            memory,
            stops: tokio::sync::broadcast::Sender::new(16),
            usage,
            feelings: Feelings::default(),
            planners,
            questions: OpenQuestions::default(),
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    /// The rules and approvals for tool calls.
    #[must_use]
    pub fn permissions(&self) -> &Permissions {
        &self.inner.permissions
    }

    /// The lock to hold from reading a twin's record to writing it back.
    #[must_use]
    pub fn record_lock(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.patching
    }

    /// The models that run here.
    #[must_use]
    pub fn models(&self) -> &Models {
        &self.inner.config.models
    }

    /// The notes and the conversation history of the twins.
    #[must_use]
    pub fn memory(&self) -> &Memory {
        &self.inner.memory
    }

    /// The memory as a tool call with this provenance finds it and adds to it.
    ///
    /// # Errors
    /// Store errors.
    pub fn memory_for(&self, call: &Provenance) -> Result<Memory, TwinError> {
        let scope = self.permissions().memories(call.caller.clone())?;
        Ok(self.memory().within(scope, call.marks.clone()))
    }

    /// The keys of the twins.
    #[must_use]
    pub fn keys(&self) -> &KeyStore {
        &self.inner.keys
    }

    pub(crate) fn store(&self) -> &Store {
        &self.inner.store
    }

    /// The twin, or [`TwinError::UnknownTwin`].
    pub(crate) fn require(&self, twin_id: &str) -> Result<TwinRecord, TwinError> {
        self.store()
            .get_twin(twin_id)?
            .filter(|_| !*self.inner.removals.of(twin_id).borrow())
            .ok_or_else(|| TwinError::UnknownTwin(twin_id.chars().take(64).collect()))
    }

    /// The gate of the node's rules and those of `adopted`.
    pub(crate) fn gate(&self, adopted: &Adopted) -> Result<Arc<EthicsGate>, TwinError> {
        let cached = self
            .inner
            .gate
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        if let Some((_, gate)) = cached.filter(|(head, _)| *head == adopted.head) {
            return Ok(gate);
        }
        let playbook = Playbook::from_document(adopted.state.settings()).unwrap_or_default();
        let theirs = EthicsConfig {
            red_lines: playbook.ethics.red_lines,
            harm_categories: playbook
                .ethics
                .harm_categories
                .into_iter()
                .map(|category| HarmCategory {
                    name: category.name,
                    terms: category.terms,
                })
                .collect(),
            refusal_response: playbook.ethics.refusal_response,
            alignment_check: playbook.ethics.alignment_check,
        };
        let merged = self.inner.config.ethics.clone().merge(&theirs);
        let gate = Arc::new(EthicsGate::new(merged)?);
        *self
            .inner
            .gate
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Some((adopted.head, gate.clone()));
        Ok(gate)
    }

    pub(crate) async fn catalog(&self, twin_id: &str) -> Vec<ToolInfo> {
        let mut tools = self.inner.tools.catalog(twin_id).await;
        tools.sort_by(|a, b| a.name.cmp(&b.name));
        tools
    }
}

/// An event with the current time and a fresh id.
#[must_use]
pub fn event_now(kind: EventType, source: &str, payload: Value) -> Event {
    Event::new(
        Uuid::new_v4(),
        from_unix_ms(now_ms()),
        kind,
        source,
        payload,
    )
}
