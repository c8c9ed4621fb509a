//! The tasks of a node. A change is on disk before anybody is shown it.

use std::collections::BTreeMap;

use a2a::{A2AError, StreamResponse};
use pagi_store::{Batch, Store};
use serde_json::json;
use tokio::sync::{Mutex, broadcast};
use tokio_util::sync::CancellationToken;

use crate::{
    Place,
    record::{Record, Stage},
};

/// The document prefix of open tasks; the task's key follows. Only open tasks are read at startup.
const OPEN: &str = "a2a/open/";
const CLOSED: &str = "a2a/closed/";
/// How many closed tasks are kept per token; the oldest are deleted first.
const KEPT: usize = 200;
/// Maximum number of unfinished tasks per token.
const MAX_UNDER_WAY: usize = 64;
/// Maximum number of open tasks per token: unfinished ones, and those whose web hooks are still being retried.
const MAX_OPEN: usize = 512;
const EVENT_QUEUE: usize = 256;

struct Live {
    record: Record,
    events: broadcast::Sender<StreamResponse>,
    ended: CancellationToken,
}

impl Live {
    fn new(record: Record) -> Self {
        Self {
            record,
            events: broadcast::channel(EVENT_QUEUE).0,
            ended: CancellationToken::new(),
        }
    }
}

/// A snapshot of a task, and a subscription to its later events.
pub(crate) struct Watched {
    pub(crate) record: Record,
    /// The channel closes when the task is closed.
    pub(crate) events: broadcast::Receiver<StreamResponse>,
    pub(crate) ended: CancellationToken,
}

pub(crate) struct Tasks {
    store: Store,
    /// Held across each write, so that all streams see the same order.
    open: Mutex<BTreeMap<String, Live>>,
}

/// The storage key of a task. It includes the owner, so no token can name another's task (section 3.3.2).
pub(crate) fn key(owner: &str, id: &str) -> String {
    format!("{owner}/{id:.64}")
}

pub(crate) fn internal(error: impl std::fmt::Display) -> A2AError {
    A2AError::internal(error.to_string())
}

fn read(store: &Store, prefix: &str) -> Result<Vec<Record>, A2AError> {
    let documents = store.documents(prefix).map_err(internal)?.into_iter();
    let records = documents.filter_map(|(name, record)| {
        serde_json::from_value(record)
            .inspect_err(|error| tracing::warn!(name, %error, "a task of an agent cannot be read"))
            .ok()
    });
    Ok(records.collect())
}

impl Tasks {
    /// The tasks in `store`, and the keys of the open ones.
    pub(crate) fn open(store: Store) -> Result<(Self, Vec<String>), A2AError> {
        let records = read(&store, OPEN)?.into_iter();
        let open: BTreeMap<_, _> = records
            .map(|record| (record.key(), Live::new(record)))
            .collect();
        let keys = open.keys().cloned().collect();
        let open = Mutex::new(open);
        Ok((Self { store, open }, keys))
    }

    async fn write(&self, record: &Record) -> Result<(), A2AError> {
        let (id, own) = (record.key(), format!("{CLOSED}{}", key(&record.owner, "")));
        let (to, from) = if record.is_open() {
            (OPEN, CLOSED)
        } else {
            (CLOSED, OPEN)
        };
        let mut batch = Batch::new().document_gone(format!("{from}{id}"));
        // Prune with some slack, so that not every task has to read all the others.
        if !record.is_open()
            && self.store.count_documents(&own).map_err(internal)? > KEPT + KEPT / 10
        {
            let closed = self.store.documents(&own).map_err(internal)?;
            // Ids begin with a timestamp, so they sort by age.
            for (name, _) in closed.into_iter().rev().skip(KEPT) {
                batch = batch.document_gone(name);
            }
        }
        let batch = batch.document(format!("{to}{id}"), json!(record));
        self.store.write(batch).await.map(drop).map_err(internal)
    }

    /// Stores a new task.
    pub(crate) async fn add(&self, record: Record) -> Result<(), A2AError> {
        let mut open = self.open.lock().await;
        let own = open
            .values()
            .filter(|live| live.record.owner == record.owner);
        if own.clone().filter(|live| !live.record.has_ended()).count() >= MAX_UNDER_WAY {
            return Err(A2AError::unsupported_operation(format!(
                "{MAX_UNDER_WAY} of your tasks are under way: wait for one, or cancel one"
            )));
        }
        if own.count() >= MAX_OPEN {
            return Err(A2AError::unsupported_operation(
                "too many of your web hooks do not answer: mend them, or delete them",
            ));
        }
        self.write(&record).await?;
        open.insert(record.key(), Live::new(record));
        Ok(())
    }

    fn closed(&self, key: &str) -> Result<Record, A2AError> {
        let stored = self
            .store
            .document(&format!("{CLOSED}{key}"))
            .map_err(internal)?;
        serde_json::from_value(
            stored.ok_or_else(|| {
                A2AError::task_not_found(key.split_once('/').unwrap_or_default().1)
            })?,
        )
        .map_err(internal)
    }

    pub(crate) async fn watch(&self, key: &str) -> Result<Watched, A2AError> {
        let watched = |live: &Live| Watched {
            record: live.record.clone(),
            events: live.events.subscribe(),
            ended: live.ended.clone(),
        };
        match self.open.lock().await.get(key) {
            Some(live) => Ok(watched(live)),
            None => Ok(watched(&Live::new(self.closed(key)?))),
        }
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Record, A2AError> {
        Ok(self.watch(key).await?.record)
    }

    /// Every task of one token, the oldest first.
    pub(crate) async fn of(&self, owner: &str) -> Result<Vec<Record>, A2AError> {
        let mut records = BTreeMap::new();
        let open = self.open.lock().await;
        let own = open.iter().filter(|(_, live)| live.record.owner == owner);
        records.extend(own.map(|(key, live)| (key.clone(), live.record.clone())));
        // Reading may take a while. A task that closes meanwhile is found twice, and the later one counts.
        drop(open);
        let closed = read(&self.store, &format!("{CLOSED}{}", key(owner, "")))?;
        records.extend(closed.into_iter().map(|record| (record.key(), record)));
        Ok(records.into_values().collect())
    }

    /// Deletes every task of one token, ends the work on them, and returns the approvals that they waited for.
    pub(crate) async fn forget(&self, owner: &str) -> Result<Vec<u64>, A2AError> {
        let mut open = self.open.lock().await;
        let mut batch = Batch::new();
        for place in [OPEN, CLOSED] {
            let documents = self.store.documents(&format!("{place}{}", key(owner, "")));
            for (name, _) in documents.map_err(internal)? {
                batch = batch.document_gone(name);
            }
        }
        if !batch.is_empty() {
            self.store.write(batch).await.map_err(internal)?;
        }
        let mut approvals = Vec::new();
        for (_, live) in open.extract_if(.., |_, live| live.record.owner == owner) {
            live.ended.cancel();
            approvals.extend(live.record.approvals());
        }
        Ok(approvals)
    }

    /// Deletes every task that a twin of this node got or passed on, and ends the work on them.
    pub(crate) async fn remove_twin(&self, twin_id: &str) -> Result<(), A2AError> {
        let is_its = |record: &Record| match &record.stage {
            Stage::Sent { from_twin, .. } => from_twin == twin_id,
            _ => record.agent.place == Place::Here && record.agent.twin_id == twin_id,
        };
        let mut open = self.open.lock().await;
        let mut batch = Batch::new();
        for place in [OPEN, CLOSED] {
            for record in read(&self.store, place)?.into_iter().filter(is_its) {
                batch = batch.document_gone(format!("{place}{}", record.key()));
            }
        }
        self.store.write(batch).await.map_err(internal)?;
        for (_, live) in open.extract_if(.., |_, live| is_its(&live.record)) {
            live.ended.cancel();
        }
        Ok(())
    }

    /// The keys of the tasks that wait for an answer, and share the token, twin and context of `record`.
    pub(crate) async fn questions_in_context_of(&self, record: &Record) -> Vec<String> {
        let open = self.open.lock().await;
        let asking = open.values().map(|live| &live.record).filter(|other| {
            matches!(other.stage, Stage::NeedsAnswer { .. })
                && other.owner == record.owner
                && other.agent.did == record.agent.did
                && other.task.context_id == record.task.context_id
        });
        asking.map(Record::key).collect()
    }

    /// Those of `approvals` that no task waits for. Equal calls share one approval.
    pub(crate) async fn unwanted(&self, mut approvals: Vec<u64>) -> Vec<u64> {
        let open = self.open.lock().await;
        approvals.retain(|id| {
            !open
                .values()
                .any(|live| live.record.approvals().contains(id))
        });
        approvals
    }

    /// Changes a task durably and sends the events that `change` returns. After an error nothing has changed.
    pub(crate) async fn change(
        &self,
        key: &str,
        change: &mut (dyn FnMut(&mut Record) -> Result<Vec<StreamResponse>, A2AError> + Send),
    ) -> Result<Record, A2AError> {
        let mut open = self.open.lock().await;
        let mut record = match open.get(key) {
            Some(live) => live.record.clone(),
            None => self.closed(key)?,
        };
        let events = change(&mut record)?;
        self.write(&record).await?;
        if let Some(live) = open.get_mut(key) {
            live.record = record.clone();
            for event in events {
                let _ = live.events.send(event);
            }
            if record.has_ended() {
                live.ended.cancel();
            }
        }
        if !record.is_open() {
            open.remove(key);
        }
        Ok(record)
    }

    /// Streams a chunk of the answer to subscribers. It is not persisted: the whole answer follows.
    pub(crate) async fn show_text(&self, key: &str, delta: &str) {
        if let Some(live) = self.open.lock().await.get_mut(key) {
            for event in live.record.add_text(delta) {
                let _ = live.events.send(event);
            }
        }
    }
}
