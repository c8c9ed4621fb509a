//! Works off the stored jobs. A job is removed only after its answer, so a crash repeats it and never loses it.

use std::{sync::Arc, time::Duration};

use crate::{
    documents::with_context,
    messages,
    records::{FOLLOWERS, JOBS, Job, NOTES, Work, key},
    remote::RemoteError,
    schedule::Step,
    site::{Site, lock, now_s},
    store::{Order, Read, StoreError, Transaction, under},
};

/// A job is given up when a try fails so many seconds after it was queued.
const GIVE_UP_S: u64 = 7 * 24 * 3600;

/// What came of one try.
#[derive(Debug)]
enum Outcome {
    Delivered,
    /// A later change to the note has taken its place.
    Pointless,
    /// It may work later, after so many seconds at the earliest.
    Later(u64, String),
    Refused(String),
    /// The inbox is gone for good.
    Gone,
}

/// Runs for ever.
pub async fn run(site: Arc<Site>) {
    loop {
        let due_s = {
            let mut schedule = lock(&site.schedule);
            while let Some(queue) = schedule.take(now_s()) {
                tokio::spawn(work_on(site.clone(), queue));
            }
            schedule.next_due_s()
        };
        match due_s.map(|due_s| Duration::from_secs(due_s.saturating_sub(now_s()))) {
            Some(pause) => drop(tokio::time::timeout(pause, site.changed.notified()).await),
            None => site.changed.notified().await,
        }
    }
}

async fn work_on(site: Arc<Site>, queue: String) {
    let step = step(&site, &queue).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "a delivery has to wait");
        Step::Later(0)
    });
    lock(&site.schedule).finish(queue, step, now_s());
    site.changed.notify_one();
}

/// Tries the first job of a queue.
///
/// # Errors
/// [`StoreError`].
pub async fn step(site: &Site, queue: &str) -> Result<Step, StoreError> {
    let keys = under(&key(queue, ""));
    let mut first = site.store.find(&JOBS, &keys, (Order::Up, 1), |_| true)?;
    let Some((place, job)) = first.pop() else {
        return Ok(Step::Empty);
    };
    let outcome = attempt(site, queue, &job).await?;
    match &outcome {
        Outcome::Later(pause_s, why) if now_s() < job.queued_s + GIVE_UP_S => {
            tracing::info!("a delivery to {queue} will be tried again: {why}");
            return Ok(Step::Later(*pause_s));
        }
        Outcome::Later(_, why) | Outcome::Refused(why) => {
            tracing::warn!("a delivery to {queue} is given up: {why}");
        }
        _ => {}
    }
    let queue = queue.to_owned();
    let settled = site.store.write(move |tx| {
        // A repeated `Follow` may have put a newer `Accept` in its place.
        if tx.get(&JOBS, &place)?.as_ref() == Some(&job) {
            tx.remove(&JOBS, &place)?;
        }
        account_for(tx, &queue, &job, &outcome)
    });
    settled.await.map(|()| Step::Settled)
}

async fn attempt(site: &Site, inbox: &str, job: &Job) -> Result<Outcome, StoreError> {
    let Some(us) = site.actor(&job.account) else {
        return Ok(Outcome::Refused(
            "the settings no longer name its account".to_owned(),
        ));
    };
    let origin = &site.settings.origin;
    let activity = match &job.work {
        Work::Message { id, tidings } => {
            let handed = messages::hand_over(site, us, (id, job.queued_s), tidings);
            return Ok(match handed.await {
                Ok(()) => Outcome::Delivered,
                Err(error) if error.is_passing() => Outcome::Later(0, error.to_string()),
                Err(error) => Outcome::Refused(error.to_string()),
            });
        }
        Work::Accept {
            follower,
            follow_id,
        } => Some(origin.accept(&us.name, follower, follow_id, job.queued_s)),
        Work::Note { id, updated_s } => {
            let note = site.store.get(&NOTES, &key(&us.name, id))?;
            note.and_then(|note| origin.change(&us.name, &note, *updated_s))
        }
    };
    let Some(activity) = activity.map(with_context) else {
        return Ok(Outcome::Pointless);
    };
    let Err(error) = site.remote.post(inbox, &activity, &us.signer).await else {
        return Ok(Outcome::Delivered);
    };
    Ok(match error {
        RemoteError::Status { status: 410, .. } => Outcome::Gone,
        _ if !error.is_passing() => Outcome::Refused(error.to_string()),
        RemoteError::Status { retry_after_s, .. } => {
            Outcome::Later(retry_after_s, error.to_string())
        }
        _ => Outcome::Later(0, error.to_string()),
    })
}

/// Counts a settled job for its note, and drops the followers behind an inbox that is gone.
fn account_for(
    tx: &mut Transaction<'_>,
    inbox: &str,
    job: &Job,
    outcome: &Outcome,
) -> Result<(), StoreError> {
    if matches!(outcome, Outcome::Gone) {
        for (_, follower) in tx.all(&FOLLOWERS, &key(&job.account, ""))? {
            if follower.peer.inbox == inbox || follower.peer.shared_inbox == inbox {
                follower.remove(tx, &job.account)?;
            }
        }
    }
    if let Work::Note { id, updated_s } = &job.work
        && let Some(mut note) = tx.get(&NOTES, &key(&job.account, id))?
        && note.updated_s == *updated_s
    {
        let counts = &mut note.deliveries;
        counts.waiting = counts.waiting.saturating_sub(1);
        match outcome {
            Outcome::Delivered => counts.delivered += 1,
            _ => counts.failed += 1,
        }
        tx.put(&NOTES, &key(&job.account, id), &note)?;
    }
    Ok(())
}
