//! The memory alone, on a real store.
#![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

mod answers;
mod forgetting;
mod notes;

use pagi_api::{now_text, twins::AppendMemory};
use pagi_memory::{Memory, with_entry};
use pagi_model::Models;
use pagi_store::{Batch, MemoryKind, Role, Store, TwinRecord};
use serde_json::json;

const TWIN: &str = "twin";

struct Rig {
    memory: Memory,
    store: Store,
    models: Models,
    _dir: tempfile::TempDir,
}

impl Rig {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (store, models) = (Store::open(dir.path()).unwrap(), Models::open(dir.path()));
        let rig = Self {
            memory: Memory::new(store.clone(), models.clone()),
            store,
            models,
            _dir: dir,
        };
        rig.add_twin(TWIN).await;
        rig
    }

    /// A rig with MiniLM, if it can be downloaded.
    async fn with_model() -> Option<Self> {
        let rig = Self::new().await;
        let model = pagi_model::known("all-minilm-l6-v2").unwrap();
        if let Err(error) = rig.models.files().fetch(model, &mut |_| {}).await {
            eprintln!("skipped, since the model cannot be downloaded: {error}");
            return None;
        }
        Some(rig)
    }

    async fn add_twin(&self, twin_id: &str) {
        let twin = TwinRecord {
            twin_id: twin_id.into(),
            did: String::new(),
            state: json!({}),
            created_at: now_text(),
            updated_at: now_text(),
        };
        self.store.write(Batch::new().twin(twin)).await.unwrap();
    }

    /// Adds a note and returns its id.
    async fn note(&self, content: &str) -> String {
        let entry = AppendMemory {
            role: "user".into(),
            content: content.into(),
        };
        self.memory.append(TWIN, entry).await.unwrap().id
    }

    async fn goal(&self, text: &str) {
        let batch = with_entry(
            Batch::new(),
            (MemoryKind::Goal, Default::default()),
            TWIN,
            Role::User,
            text,
        );
        self.store.write(batch).await.unwrap();
    }

    async fn answer(&self, text: &str) {
        let batch = with_entry(
            Batch::new(),
            (MemoryKind::Answer, Default::default()),
            TWIN,
            Role::Assistant,
            text,
        );
        self.store.write(batch).await.unwrap();
    }

    fn contents(&self) -> Vec<String> {
        contents(self.memory.list(TWIN, None).unwrap())
    }

    async fn search(&self, query: &str, limit: usize) -> Vec<String> {
        contents(self.memory.search(TWIN, query, limit).await.unwrap())
    }

    async fn recall(&self, question: &str) -> Vec<String> {
        contents(self.memory.answer(TWIN, question).await.unwrap().memories)
    }
}

fn contents(entries: Vec<pagi_api::twins::Memory>) -> Vec<String> {
    entries.into_iter().map(|entry| entry.content).collect()
}
