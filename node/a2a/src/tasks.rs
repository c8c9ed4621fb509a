//! The tasks of a node. A change is on disk before anybody is shown it.

use std::collections::BTreeMap;

use a2a::{A2AError, StreamResponse};
use pagi_store::{Batch, Store};
use serde_json::json;
use tokio::sync::{Mutex, broadcast};
use tokio_util::sync::CancellationToken;

use crate::record::Record;

/// The documents of tasks, by their ids. Only the open ones are read when the node starts.
const OPEN: &str = "a2a/open/";
const CLOSED: &str = "a2a/closed/";
/// Closed tasks that are kept; the oldest go first.
const KEPT: usize = 500;
/// Open tasks of one token.
const MAX_OPEN: usize = 64;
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

/// A task as it is now, and all that happens to it from now on.
pub(crate) struct Watched {
    pub(crate) record: Record,
    /// Closed when the task is.
    pub(crate) events: broadcast::Receiver<StreamResponse>,
    pub(crate) ended: CancellationToken,
}

pub(crate) struct Tasks {
    store: Store,
    /// Held across each write, so that all streams see the same order.
    open: Mutex<BTreeMap<String, Live>>,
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
    /// The tasks in `store`, and the ids of the open ones.
    pub(crate) fn open(store: Store) -> Result<(Self, Vec<String>), A2AError> {
        let records = read(&store, OPEN)?.into_iter();
        let open: BTreeMap<_, _> = records
            .map(|record| (record.task.id.clone(), Live::new(record)))
            .collect();
        let ids = open.keys().cloned().collect();
        let open = Mutex::new(open);
        Ok((Self { store, open }, ids))
    }

    async fn write(&self, record: &Record) -> Result<(), A2AError> {
        let id = &record.task.id;
        let (to, from) = if record.is_open() {
            (OPEN, CLOSED)
        } else {
            (CLOSED, OPEN)
        };
        let mut batch = Batch::new().document_gone(format!("{from}{id}"));
        // With some slack, so that not every task pays for reading all others.
        if !record.is_open()
            && self.store.count_documents(CLOSED).map_err(internal)? > KEPT + KEPT / 10
        {
            let closed = self.store.documents(CLOSED).map_err(internal)?;
            // Ids begin with their time.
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
        if open
            .values()
            .filter(|live| live.record.owner == record.owner)
            .count()
            >= MAX_OPEN
        {
            return Err(A2AError::unsupported_operation(format!(
                "{MAX_OPEN} of your tasks are open: wait for one, or cancel one"
            )));
        }
        self.write(&record).await?;
        open.insert(record.task.id.clone(), Live::new(record));
        Ok(())
    }

    fn closed(&self, id: &str) -> Result<Record, A2AError> {
        let id = format!("{id:.64}");
        let stored = self
            .store
            .document(&format!("{CLOSED}{id}"))
            .map_err(internal)?;
        serde_json::from_value(stored.ok_or_else(|| A2AError::task_not_found(&id))?)
            .map_err(internal)
    }

    pub(crate) async fn watch(&self, id: &str) -> Result<Watched, A2AError> {
        let watched = |live: &Live| Watched {
            record: live.record.clone(),
            events: live.events.subscribe(),
            ended: live.ended.clone(),
        };
        match self.open.lock().await.get(id) {
            Some(live) => Ok(watched(live)),
            None => Ok(watched(&Live::new(self.closed(id)?))),
        }
    }

    pub(crate) async fn get(&self, id: &str) -> Result<Record, A2AError> {
        Ok(self.watch(id).await?.record)
    }

    /// Every task of one token, the oldest first.
    pub(crate) async fn of(&self, owner: &str) -> Result<Vec<Record>, A2AError> {
        let open = self.open.lock().await;
        let mut records = read(&self.store, CLOSED)?;
        records.extend(open.values().map(|live| live.record.clone()));
        records.retain(|record| record.owner == owner);
        Ok(records)
    }

    /// Changes a task durably and sends the events that `change` returns. After an error nothing has changed.
    pub(crate) async fn change(
        &self,
        id: &str,
        change: &mut (dyn FnMut(&mut Record) -> Result<Vec<StreamResponse>, A2AError> + Send),
    ) -> Result<Record, A2AError> {
        let mut open = self.open.lock().await;
        let mut record = match open.get(id) {
            Some(live) => live.record.clone(),
            None => self.closed(id)?,
        };
        let events = change(&mut record)?;
        self.write(&record).await?;
        if let Some(live) = open.get_mut(id) {
            live.record = record.clone();
            for event in events {
                let _ = live.events.send(event);
            }
            if record.has_ended() {
                live.ended.cancel();
            }
        }
        if !record.is_open() {
            open.remove(id);
        }
        Ok(record)
    }

    /// Shows a piece of the answer. It is not stored: the whole answer follows.
    pub(crate) async fn show_text(&self, id: &str, delta: &str) {
        if let Some(live) = self.open.lock().await.get_mut(id) {
            for event in live.record.add_text(delta) {
                let _ = live.events.send(event);
            }
        }
    }
}
