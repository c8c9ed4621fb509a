//! The life cycle of a run: claimed from its schedule, executed, recorded and delivered.

use std::{sync::Arc, time::Duration};

use pagi_api::{ApiError, schedules::*};
use pagi_messages::EventType;
use pagi_store::{Batch, EventFilter};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    Scheduler,
    scheduler::{Entry, JOBS, RUNS, SCHEDULES, event, fingerprint, name},
    trigger::{Trigger, local_text},
};

/// Maximum seconds between reads of the wall clock, because timers pause while the machine is suspended.
const CLOCK_CHECK_S: i64 = 15;
/// The polling interval for events and folders, in seconds. All changes within one interval cause one run.
const WATCH_S: i64 = 2;
/// A run that is more than this many seconds late counts as missed.
const GRACE_S: i64 = 120;
/// A due time more than this many seconds later than expected is assumed to come from a wrong clock.
const WRONG_CLOCK_S: i64 = 2 * 24 * 3600;
/// Maximum starts of one run, so that a goal that crashes the node cannot cause a crash loop.
const MAX_STARTS: u32 = 3;
/// Maximum attempts to post to a web hook. The backoff doubles up to an hour, so they span about a day.
const MAX_POSTS: u32 = 32;
const HISTORY: u64 = 2000;
const GOALS_AT_ONCE: usize = 2;
const MAX_OUTPUT_BYTES: usize = 16 * 1024;

/// A run with work left: the goal, or the post to its web hook.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) spec: NewSchedule,
    #[serde(default)]
    pub(crate) reminder: Option<String>,
    run: Run,
    is_skipped: bool,
    /// How often the goal was started.
    starts: u32,
    /// An earlier start could have changed something.
    may_have_acted: bool,
    posts: u32,
    #[serde(skip)]
    is_taken: bool,
    #[serde(skip)]
    retry_at: Option<Instant>,
}

impl Scheduler {
    /// Runs what is due, until it is dropped.
    pub async fn drive(self: Arc<Self>) {
        let (mut running, places) = (JoinSet::new(), Arc::new(Semaphore::new(GOALS_AT_ONCE)));
        let mut next_watch = Instant::now();
        loop {
            let watches = next_watch <= Instant::now();
            if watches {
                next_watch = Instant::now() + Duration::from_secs(WATCH_S.unsigned_abs());
            }
            let pause = self.claim_due(watches).await.unwrap_or_else(|error| {
                tracing::warn!(%error, "the schedules cannot be run");
                CLOCK_CHECK_S
            });
            for job in self.take_jobs().await {
                let (scheduler, places) = (self.clone(), places.clone());
                running.spawn(async move { scheduler.work(job, &places).await });
            }
            tokio::select! {
                () = sleep(Duration::from_secs(pause.unsigned_abs())) => {}
                () = self.changed.notified() => {}
                Some(ended) = running.join_next() => if !matches!(ended, Ok(Ok(()))) {
                    tracing::error!(?ended, "a run broke off; it is taken up at the next start");
                },
            }
        }
    }

    /// If `entry` is due, returns when it became due and advances it to its next occurrence.
    async fn advance(&self, entry: &mut Entry, now: i64) -> Result<Option<i64>, ApiError> {
        let before = entry.seen;
        match &entry.trigger {
            Trigger::Event(kind) => {
                entry.seen = self.store.last_event_seq()?;
                if entry.seen == before {
                    return Ok(None);
                }
                let found = self.store.events_after(
                    before,
                    1,
                    &EventFilter {
                        event_type: Some(*kind),
                        // A twin cannot read another's messages.
                        twin_id: (*kind == EventType::DidcommReceived)
                            .then(|| entry.spec.twin_id.clone()),
                        ..EventFilter::default()
                    },
                )?;
                let first = found.first().filter(|one| one.seq <= entry.seen);
                entry.cause = first
                    .filter(|one| {
                        one.event
                            .twin_id
                            .as_ref()
                            .is_none_or(|id| *id == entry.spec.twin_id)
                    })
                    .and_then(|one| one.event.subject.as_ref())
                    .map(|subject| format!("{kind} {subject:.200}"));
                Ok(first.map(|_| now))
            }
            Trigger::Folder(folder) => {
                entry.seen = fingerprint(folder).await.unwrap_or(before);
                Ok((entry.seen != before).then_some(now))
            }
            trigger => {
                let Some(due) = entry
                    .due
                    .filter(|due| *due <= now || *due > now + WRONG_CLOCK_S)
                else {
                    return Ok(None);
                };
                let zone = entry.zone();
                let next = trigger.next(now, &zone);
                if due > now {
                    entry.due = next
                        .filter(|next| {
                            *next > now + WRONG_CLOCK_S
                                || trigger.next(now + WRONG_CLOCK_S, &zone) < Some(due)
                        })
                        .or(entry.due);
                    return Ok(None);
                }
                entry.due = next;
                if next.is_none() {
                    entry.state = ScheduleState::Done;
                }
                // A run that is on time takes the place of missed ones.
                let on_time = trigger
                    .next(now - GRACE_S, &zone)
                    .filter(|at| (due..=now).contains(at));
                Ok(on_time.or(Some(due)))
            }
        }
    }

    /// Turns due schedules into jobs, and returns the seconds until the next check. With `watches`
    /// it also polls events and folders.
    pub(crate) async fn claim_due(&self, watches: bool) -> Result<i64, ApiError> {
        let state = &mut *self.state.lock().await;
        let (now, mut pause) = (self.host.now().as_second(), CLOCK_CHECK_S);
        for stored in state
            .entries
            .values_mut()
            .filter(|entry| entry.state == ScheduleState::Active)
            .filter(|entry| self.host.is_active(&entry.spec.twin_id))
        {
            // Runs of one schedule never overlap.
            if state
                .jobs
                .values()
                .any(|job| job.run.schedule_id == stored.id && job.run.status == RunStatus::Running)
            {
                continue;
            }
            let mut entry = stored.clone();
            if (watches || entry.trigger.goes_by_time())
                && let Some(due) = self.advance(&mut entry, now).await?
            {
                let id = state.last_run + 1;
                let run = Run {
                    id,
                    schedule_id: entry.id,
                    twin_id: entry.spec.twin_id.clone(),
                    goal: entry.spec.goal.clone(),
                    cause: entry.cause.take(),
                    due_at: local_text(due, &entry.zone()),
                    ..Run::default()
                };
                let is_skipped = entry.spec.missed == Missed::Skip && now - due > GRACE_S;
                let job = Job {
                    spec: entry.spec.clone(),
                    reminder: entry.reminder.clone(),
                    run,
                    is_skipped,
                    starts: 0,
                    may_have_acted: false,
                    posts: 0,
                    is_taken: false,
                    retry_at: None,
                };
                let batch = Batch::new()
                    .document(name(SCHEDULES, entry.id), json!(entry))
                    .document(name(JOBS, id), json!(job))
                    .document(name(RUNS, id), json!(job.run))
                    .document_gone(name(RUNS, id.saturating_sub(HISTORY)));
                self.store.write(batch).await?;
                state.last_run = id;
                state.jobs.insert(id, job);
            }
            pause = pause.min(entry.due.map_or(WATCH_S, |due| due - now));
            *stored = entry;
        }
        Ok(pause)
    }

    /// Claims the jobs that are ready and not yet in progress.
    pub(crate) async fn take_jobs(&self) -> Vec<Job> {
        let mut state = self.state.lock().await;
        let ready = state
            .jobs
            .values_mut()
            .filter(|job| !job.is_taken && job.retry_at.is_none_or(|at| at <= Instant::now()));
        ready
            .map(|job| {
                let copy = job.clone();
                job.is_taken = true;
                copy
            })
            .collect()
    }

    /// Does a job's next step.
    pub(crate) async fn work(&self, mut job: Job, places: &Semaphore) -> Result<(), ApiError> {
        if job.run.status != RunStatus::Running {
            return self.post(job).await;
        }
        (job.run.status, job.run.output) = self.outcome(&mut job, places).await?;
        if job.run.output.len() > MAX_OUTPUT_BYTES {
            job.run
                .output
                .truncate(job.run.output.floor_char_boundary(MAX_OUTPUT_BYTES));
            job.run.output.push_str("… (the rest is left out)");
        }
        let is_news = !matches!(job.run.status, RunStatus::Quiet | RunStatus::Skipped);
        let record = async |job: &Job, batch: Batch| {
            let batch = batch.event(event(
                EventType::ScheduleRan,
                &job.spec.twin_id,
                json!(job.run),
            ));
            self.commit(job, batch, is_news && job.spec.webhook.is_some())
                .await
        };
        if !is_news {
            return record(&job, Batch::new()).await;
        }
        // A full inbox or outbox must not cause the result to be lost.
        if let Err(error) =
            async { record(&job, self.host.messages(&job.spec, &job.run)?).await }.await
        {
            job.run.delivery_error = Some(error.to_string());
            let own = NewSchedule {
                to_did: None,
                ..job.spec.clone()
            };
            if record(&job, self.host.messages(&own, &job.run).unwrap_or_default())
                .await
                .is_err()
            {
                record(&job, Batch::new()).await?;
            }
        }
        self.host.notify(&job.run);
        Ok(())
    }

    async fn outcome(
        &self,
        job: &mut Job,
        places: &Semaphore,
    ) -> Result<(RunStatus, String), ApiError> {
        if job.is_skipped {
            return Ok((RunStatus::Skipped, "It could not start in time.".into()));
        }
        if let Some(text) = &job.reminder {
            return Ok((RunStatus::Completed, format!("Reminder: {text}")));
        }
        if job.may_have_acted || job.starts >= MAX_STARTS {
            return Ok((
                RunStatus::Interrupted,
                "The node stopped during this run. `pagi audit` shows what was done.".into(),
            ));
        }
        let _place = places.acquire().await;
        if !self
            .state
            .lock()
            .await
            .entries
            .contains_key(&job.run.schedule_id)
        {
            return Ok((RunStatus::Skipped, "Its schedule was removed.".into()));
        }
        if !self.host.is_active(&job.spec.twin_id) {
            return Ok((RunStatus::Skipped, "Its twin is not active.".into()));
        }
        (job.starts, job.may_have_acted) = (job.starts + 1, self.host.may_act());
        self.store
            .write(Batch::new().document(name(JOBS, job.run.id), json!(job)))
            .await?;
        Ok(self.host.run(&job.spec, &mut job.run.approvals).await)
    }

    async fn post(&self, mut job: Job) -> Result<(), ApiError> {
        // On a retry, `delivery_error` is from the previous post, not from the messages, and is discarded.
        let of_messages = job.run.delivery_error.take().filter(|_| job.posts == 0);
        let failure = self
            .host
            .post(job.spec.webhook.as_deref().unwrap_or_default(), &job.run)
            .await
            .err();
        job.posts += 1;
        job.retry_at = Some(Instant::now() + Duration::from_secs(1 << job.posts.min(12)));
        job.run.delivery_error = failure.as_ref().map(ToString::to_string).or(of_messages);
        self.commit(
            &job,
            Batch::new(),
            failure.is_some() && job.posts < MAX_POSTS,
        )
        .await
    }

    /// Writes `batch` with the job's run, and keeps the job if it `has_more` to do.
    async fn commit(&self, job: &Job, mut batch: Batch, has_more: bool) -> Result<(), ApiError> {
        let (mut state, id) = (self.state.lock().await, job.run.id);
        // Its twin was removed meanwhile.
        if !state.jobs.contains_key(&id) {
            self.store
                .write(Batch::new().document_gone(name(JOBS, id)))
                .await?;
            return Ok(());
        }
        let is_in_history = id + HISTORY > state.last_run;
        if is_in_history {
            batch = batch.document(name(RUNS, id), json!(job.run));
        }
        // A dead web hook must not pile up jobs without end.
        if has_more
            && state.entries.contains_key(&job.run.schedule_id)
            && (is_in_history || job.posts == 0)
        {
            self.store
                .write(batch.document(name(JOBS, id), json!(job)))
                .await?;
            state.jobs.insert(id, job.clone());
        } else {
            self.store
                .write(batch.document_gone(name(JOBS, id)))
                .await?;
            state.jobs.remove(&id);
        }
        Ok(())
    }
}
