//! The schedules in the store, and what the user does with them.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    path::Path,
    sync::Arc,
};

use jiff::tz::TimeZone;
use pagi_api::{ApiError, Thing, now_ms, schedules::*};
use pagi_macros::dyn_async;
use pagi_messages::{Event, EventType, event::from_unix_ms};
use pagi_store::{Batch, Store};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::sync::{Mutex, Notify};

use crate::{
    Host,
    runs::Job,
    trigger::{Trigger, local_text},
    words,
};

// Prefixes of documents, each followed by a number.
pub(crate) const SCHEDULES: &str = "schedules/";
pub(crate) const RUNS: &str = "schedule_runs/";
pub(crate) const JOBS: &str = "schedule_jobs/";
const LAST_SCHEDULE_ID: &str = "schedule_last_id";
/// The document with the highest number that a removed run may have had.
pub(crate) const LAST_RUN_ID: &str = "schedule_last_run";
const MAX_SCHEDULES: usize = 1000;

/// The name of a document; names sort as their numbers do.
pub(crate) fn name(prefix: &str, id: u64) -> String {
    format!("{prefix}{id:020}")
}

pub(crate) fn event(kind: EventType, twin_id: &str, payload: Value) -> Event {
    Event::new(
        uuid::Uuid::new_v4(),
        from_unix_ms(now_ms()),
        kind,
        "schedule",
        payload,
    )
    .about_twin(twin_id)
}

/// A schedule as it is stored.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) id: u64,
    pub(crate) spec: NewSchedule,
    /// The text of a reminder, which is delivered instead of running the goal.
    #[serde(default)]
    pub(crate) reminder: Option<String>,
    pub(crate) trigger: Trigger,
    pub(crate) state: ScheduleState,
    /// When it is due next, in Unix seconds.
    pub(crate) due: Option<i64>,
    /// The sequence number of the last event checked, or the folder's fingerprint.
    pub(crate) seen: u64,
    /// What triggered the schedule; set only until the run is created.
    #[serde(skip)]
    pub(crate) cause: Option<String>,
}

impl Entry {
    pub(crate) fn zone(&self) -> TimeZone {
        zone_of(&self.spec).unwrap_or_else(|_| TimeZone::system())
    }

    pub(crate) fn view(&self) -> Schedule {
        let zone = self.zone();
        let next = std::iter::successors(
            self.due.filter(|_| self.state == ScheduleState::Active),
            |at| self.trigger.next(*at, &zone),
        );
        let note = match &self.trigger {
            Trigger::Cron(line) if matches!(line.split(' ').nth(2), Some("29" | "30" | "31")) => {
                Some(
                    "months without that day are left out; there is also \"every month on the last day\"",
                )
            }
            Trigger::Event(EventType::Custom(_)) => {
                Some("the node has no event of that name, so it runs only when one is published")
            }
            _ => None,
        };
        Schedule {
            id: self.id,
            spec: self.spec.clone(),
            reminder: self.reminder.clone(),
            state: self.state,
            next: next.take(3).map(|at| local_text(at, &zone)).collect(),
            note: note.map(str::to_owned),
        }
    }
}

fn zone_of(spec: &NewSchedule) -> Result<TimeZone, ApiError> {
    let Some(name) = &spec.zone else {
        return Ok(TimeZone::system());
    };
    TimeZone::get(name).map_err(|_| {
        ApiError::invalid(format!(
            "`{name:.64}` is no time zone; they are named like Europe/Berlin"
        ))
    })
}

/// Changes whenever a file directly in `folder` does.
pub(crate) async fn fingerprint(folder: &Path) -> std::io::Result<u64> {
    let folder = folder.to_owned();
    tokio::task::spawn_blocking(move || {
        let hashes = std::fs::read_dir(folder)?.flatten().map(|file| {
            let mut hasher = DefaultHasher::new();
            (
                file.file_name(),
                file.metadata()
                    .ok()
                    .map(|about| (about.len(), about.modified().ok())),
            )
                .hash(&mut hasher);
            hasher.finish()
        });
        Ok(hashes.fold(0, u64::wrapping_add))
    })
    .await?
}

/// An in-memory copy of the stored state, updated only after the store is written.
pub(crate) struct State {
    pub(crate) entries: BTreeMap<u64, Entry>,
    pub(crate) jobs: BTreeMap<u64, Job>,
    pub(crate) last_run: u64,
}

/// The schedules of a node.
pub struct Scheduler {
    pub(crate) store: Store,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) state: Mutex<State>,
    pub(crate) changed: Notify,
}

pub(crate) fn read_all<T: DeserializeOwned>(
    store: &Store,
    prefix: &str,
) -> Result<BTreeMap<u64, T>, ApiError> {
    let read = |(name, value): (String, Value)| {
        let value = serde_json::from_value(value)
            .inspect_err(|error| tracing::warn!(name, %error, "a record cannot be read"));
        Some((name.strip_prefix(prefix)?.parse().ok()?, value.ok()?))
    };
    Ok(store
        .documents(prefix)?
        .into_iter()
        .filter_map(read)
        .collect())
}

fn missing(id: u64) -> ApiError {
    ApiError::NotFound {
        what: Thing::Schedule,
        id: id.to_string(),
    }
}

fn changed(batch: Batch, entry: &Entry) -> Batch {
    batch.event(event(
        EventType::ScheduleChanged,
        &entry.spec.twin_id,
        json!({"schedule_id": entry.id}),
    ))
}

impl Scheduler {
    /// Reads the schedules. None runs before [`Scheduler::drive`].
    ///
    /// # Errors
    /// Those of the store.
    pub fn open(store: Store, host: Arc<dyn Host>) -> Result<Arc<Self>, ApiError> {
        let last_run = read_all::<Value>(&store, RUNS)?
            .into_keys()
            .next_back()
            .max(store.document(LAST_RUN_ID)?.and_then(|id| id.as_u64()))
            .unwrap_or_default();
        let mut entries = read_all::<Entry>(&store, SCHEDULES)?;
        let mut jobs = read_all::<Job>(&store, JOBS)?;
        // Older records have a reminder only in the words of their goal.
        let of_entries = entries
            .values_mut()
            .map(|entry| (&mut entry.reminder, &entry.spec));
        for (reminder, spec) in
            of_entries.chain(jobs.values_mut().map(|job| (&mut job.reminder, &job.spec)))
        {
            *reminder = reminder.take().or_else(|| words::reminder(&spec.goal));
        }
        let state = Mutex::new(State {
            entries,
            jobs,
            last_run,
        });
        Ok(Arc::new(Self {
            store,
            host,
            state,
            changed: Notify::new(),
        }))
    }

    /// Activates a schedule from now on. An overdue one-time schedule stays due.
    async fn activate(&self, entry: &mut Entry) -> Result<(), ApiError> {
        entry.state = ScheduleState::Active;
        match &entry.trigger {
            Trigger::Once(at) => entry.due = Some(*at),
            Trigger::Event(_) => entry.seen = self.store.last_event_seq()?,
            Trigger::Folder(folder) => {
                let seen = fingerprint(folder)
                    .await
                    .ok()
                    .filter(|_| folder.is_absolute());
                entry.seen = seen.ok_or_else(|| {
                    ApiError::invalid(format!(
                        "{} is not the absolute path of a readable folder",
                        folder.display()
                    ))
                })?;
            }
            // Setting the clock back must not repeat a run.
            repeating => {
                entry.due = repeating
                    .next(self.host.now().as_second(), &entry.zone())
                    .max(entry.due)
            }
        }
        Ok(())
    }

    /// Checks and stores a new schedule.
    pub(crate) async fn insert(
        &self,
        mut spec: NewSchedule,
        reminder: Option<String>,
    ) -> Result<Entry, ApiError> {
        let now = self.host.now().to_zoned_datetime(zone_of(&spec)?);
        let trigger = words::parse(&spec.when, &now)
            .map_err(|error| ApiError::invalid(format!("\"{:.100}\" {error}", spec.when)))?;
        if spec.to_did.is_some() && trigger == Trigger::Event(EventType::DidcommReceived) {
            return Err(ApiError::invalid(
                "a run after each message cannot send its result on: two such twins would never stop",
            ));
        }
        if spec.budget.seconds == 0 {
            return Err(ApiError::invalid("a run needs at least a second"));
        }
        self.host.check(&mut spec).await?;
        let mut state = self.state.lock().await;
        if state.entries.len() >= MAX_SCHEDULES {
            let done = state
                .entries
                .values()
                .find(|entry| entry.state == ScheduleState::Done);
            let oldest = done
                .ok_or_else(|| {
                    ApiError::invalid(format!(
                        "there are {MAX_SCHEDULES} schedules; `pagi schedule remove` makes room"
                    ))
                })?
                .id;
            self.store
                .write(Batch::new().document_gone(name(SCHEDULES, oldest)))
                .await?;
            state.entries.remove(&oldest);
        }
        let id = self
            .store
            .document(LAST_SCHEDULE_ID)?
            .and_then(|id| id.as_u64())
            .unwrap_or_default()
            + 1;
        let mut entry = Entry {
            id,
            spec,
            reminder,
            trigger,
            state: ScheduleState::Active,
            due: None,
            seen: 0,
            cause: None,
        };
        self.activate(&mut entry).await?;
        let batch = changed(Batch::new(), &entry).document(LAST_SCHEDULE_ID, id.into());
        self.save(&mut state, entry.clone(), batch).await?;
        Ok(entry)
    }

    /// Removes all of these schedules, or none, and returns them.
    pub(crate) async fn remove_all(&self, ids: &[u64]) -> Result<Vec<Entry>, ApiError> {
        let mut state = self.state.lock().await;
        let mut batch = Batch::new();
        for id in ids {
            let entry = state.entries.get(id).ok_or_else(|| missing(*id))?;
            batch = changed(batch, entry).document_gone(name(SCHEDULES, *id));
        }
        self.store.write(batch).await?;
        Ok(ids
            .iter()
            .filter_map(|id| state.entries.remove(id))
            .collect())
    }

    async fn save(
        &self,
        state: &mut State,
        entry: Entry,
        batch: Batch,
    ) -> Result<Schedule, ApiError> {
        self.store
            .write(batch.document(name(SCHEDULES, entry.id), json!(entry)))
            .await?;
        let view = self.shown(entry.view());
        state.entries.insert(entry.id, entry);
        self.changed.notify_one();
        Ok(view)
    }
}

#[dyn_async]
impl Schedules for Scheduler {
    async fn list(&self) -> Result<Vec<Schedule>, ApiError> {
        Ok(self
            .state
            .lock()
            .await
            .entries
            .values()
            .map(|entry| self.shown(entry.view()))
            .collect())
    }

    async fn add(&self, spec: NewSchedule) -> Result<Schedule, ApiError> {
        Ok(self.shown(self.schedule_goal(spec).await?.0))
    }

    async fn set_paused(&self, id: u64, paused: bool) -> Result<Schedule, ApiError> {
        let mut state = self.state.lock().await;
        let mut entry = state.entries.get(&id).ok_or_else(|| missing(id))?.clone();
        match (entry.state, paused) {
            (ScheduleState::Active, true) => entry.state = ScheduleState::Paused,
            (ScheduleState::Paused, false) => self.activate(&mut entry).await?,
            _ => return Ok(self.shown(entry.view())),
        }
        let batch = changed(Batch::new(), &entry);
        self.save(&mut state, entry, batch).await
    }

    async fn remove(&self, id: u64) -> Result<Schedule, ApiError> {
        let entry = self
            .remove_all(&[id])
            .await?
            .pop()
            .ok_or_else(|| missing(id))?;
        Ok(Entry {
            state: ScheduleState::Done,
            ..entry
        }
        .view())
    }

    async fn runs(&self, schedule: Option<u64>, limit: usize) -> Result<Vec<Run>, ApiError> {
        let runs = read_all::<Run>(&self.store, RUNS)?.into_values().rev();
        let mut runs: Vec<Run> = runs
            .filter(|run| schedule.is_none_or(|id| id == run.schedule_id))
            .take(limit)
            .collect();
        for run in runs
            .iter_mut()
            .filter(|run| run.status == RunStatus::Waiting)
        {
            if let Some(outcome) = self.host.answered(&run.approvals) {
                (run.status, run.output) = outcome;
                // Store the outcome, because runs are kept for longer than approvals.
                self.store
                    .write(Batch::new().document(name(RUNS, run.id), json!(run)))
                    .await?;
            }
        }
        Ok(runs)
    }
}
