//! What becomes of the schedules of a twin that is not active, or is removed.

use std::collections::BTreeSet;

use pagi_api::{ApiError, schedules::*};
use pagi_store::Batch;

use crate::{
    Scheduler,
    scheduler::{JOBS, LAST_RUN_ID, RUNS, SCHEDULES, name, read_all},
};

impl Scheduler {
    /// Shows a schedule as paused while its twin is not active.
    pub(crate) fn shown(&self, mut schedule: Schedule) -> Schedule {
        if schedule.state == ScheduleState::Active && !self.host.is_active(&schedule.spec.twin_id) {
            schedule.state = ScheduleState::Paused;
            schedule.next.clear();
            schedule.note = Some(
                "its twin is not active; it runs again after `pagi twin state TWIN status=active`"
                    .into(),
            );
        }
        schedule
    }

    /// Removes a twin's schedules and runs in one transaction. The result of a run that is under way is dropped.
    ///
    /// # Errors
    /// Those of the store.
    pub async fn remove_twin(&self, twin_id: &str) -> Result<(), ApiError> {
        let mut state = self.state.lock().await;
        let entries = state.entries.values();
        let entries = entries.filter(|entry| entry.spec.twin_id == twin_id);
        let schedules: BTreeSet<u64> = entries.map(|entry| entry.id).collect();
        let jobs = state
            .jobs
            .iter()
            .filter(|(_, job)| job.spec.twin_id == twin_id);
        let mut runs = read_all::<Run>(&self.store, RUNS)?;
        // Older runs name only their schedule.
        runs.retain(|_, run| run.twin_id == twin_id || schedules.contains(&run.schedule_id));
        let batch = (schedules.iter().map(|id| name(SCHEDULES, *id)))
            .chain(jobs.map(|(id, _)| name(JOBS, *id)))
            .chain(runs.into_keys().map(|id| name(RUNS, id)))
            .fold(Batch::new(), Batch::document_gone);
        // Web hooks tell runs apart by their numbers, so none may be used again.
        let batch = batch.document(LAST_RUN_ID, state.last_run.into());
        self.store.write(batch).await?;
        state.entries.retain(|id, _| !schedules.contains(id));
        state.jobs.retain(|_, job| job.spec.twin_id != twin_id);
        Ok(())
    }
}
