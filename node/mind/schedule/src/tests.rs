//! Schedules under a simulated clock.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering::SeqCst},
    },
};

use jiff::{Timestamp, ZonedDateTime};
use pagi_api::schedules::*;
use pagi_store::Store;
use tokio::sync::{Notify, Semaphore};

use super::{
    trigger::local_text,
    words::{WhenError, parse},
    *,
};

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

fn berlin(local: &str) -> ZonedDateTime {
    format!("{local}[Europe/Berlin]").parse().unwrap()
}

/// Up to three runs, as `MM-DDTHH:MM`.
fn next(when: &str, now: &str) -> String {
    let now = berlin(now);
    let (trigger, zone) = (parse(when, &now).expect(when), now.time_zone());
    let times = std::iter::successors(Some(now.timestamp().as_second()), |at| {
        trigger.next(*at, zone)
    });
    times
        .skip(1)
        .take(3)
        .map(|at| local_text(at, zone)[5..16].to_owned())
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
#[rustfmt::skip]
fn words_name_times() {
    let friday = "2027-01-15T10:00";
    for (when, times) in [
        ("in 2 hours", "01-15T12:00"), ("in an hour and ten minutes", "01-15T11:10"), ("in half an hour", "01-15T10:30"),
        ("tomorrow at 9", "01-16T09:00"), ("at 9", "01-16T09:00"), ("at 5:30 pm", "01-15T17:30"),
        ("tonight at 8", "01-15T20:00"), ("Tomorrow evening", "01-16T18:00"), ("on Monday", "01-18T09:00"),
        ("next friday at noon", "01-22T12:00"), ("2027-02-01 08:15", "02-01T08:15"), ("2027-02-01T08:15Z", "02-01T09:15"),
        ("on January 3rd", "01-03T09:00"), ("3 feb at 3", "02-03T15:00"), ("tomorrow 9am", "01-16T09:00"),
        ("tonight at 1", "01-16T01:00"), ("2027-02-01 08:15:30", "02-01T08:15"),
        ("every weekday at 9:00", "01-18T09:00 01-19T09:00 01-20T09:00"),
        ("every Monday and Thursday at 7pm", "01-18T19:00 01-21T19:00 01-25T19:00"),
        ("every night at 2", "01-16T02:00 01-17T02:00 01-18T02:00"),
        ("every 90 minutes", "01-15T11:30 01-15T13:00 01-15T14:30"),
        ("every month on the 31st", "01-31T09:00 03-31T09:00 05-31T09:00"),
        ("every month on the last day", "01-31T09:00 02-28T09:00 03-31T09:00"),
        ("0 9 * * 0", "01-17T09:00 01-24T09:00 01-31T09:00"),
    ] {
        assert_eq!(next(when, friday), times, "{when}");
    }
    let error = |when| parse(when, &berlin(friday)).expect_err(when);
    for when in ["", "soon", "every", "at 25", "every 0 seconds", "every other monday", "every 2 days at 9", "in -1 hour"] {
        assert_eq!(error(when), WhenError::Unreadable, "{when}");
    }
    assert_eq!(["today at 8", "0 0 30 2 *", "on tool_executed"].map(error), [WhenError::Never, WhenError::Never, WhenError::Loop]);
}

#[test]
#[rustfmt::skip]
fn a_change_of_the_clocks_neither_drops_nor_doubles_a_run() {
    assert_eq!(next("30 2,14 * * *", "2027-03-28T00:00"), "03-28T03:30 03-28T14:30 03-29T02:30");
    assert_eq!(next("30 2,14 * * *", "2027-10-31T00:00"), "10-31T02:30 10-31T14:30 11-01T02:30");
    assert_eq!(next("*/30 * * * *", "2027-10-31T02:10"), "10-31T02:30 10-31T02:00 10-31T02:30");
}

#[test]
#[rustfmt::skip]
fn goals_for_later_are_split_and_others_are_not() {
    let split = |goal| split_goal(goal, |what| what.starts_with("check")).map(|(when, what)| format!("{when}|{what}"));
    for goal in ["Remind me tomorrow at 9 to call Anna", "Remind me to call Anna tomorrow at 9.", "Can you remind me tomorrow to call Anna at 9?"] {
        assert_eq!(split(goal).unwrap(), "tomorrow at 9|Remind me to call Anna");
    }
    assert_eq!(split("every Monday, check the disk").unwrap(), "every Monday|check the disk");
    assert_eq!(split("Every day check it at 6pm").unwrap(), "Every day at 6pm|check it");
    assert_eq!(split("Remind me to pay on the 15th of every month").unwrap(), "on the 15th of every month|Remind me to pay");
    assert_eq!(split("Remind me of her birthday tomorrow").unwrap(), "tomorrow|Remind me of her birthday");
    assert_eq!(split("check the disk every hour").unwrap(), "every hour|check the disk");
    assert_eq!(split("Remind me in 5 minutes to book at 8").unwrap(), "in 5 minutes|Remind me to book at 8");
    for goal in ["Remind me to stretch every other day at 9", "Remind me to rest at 8am and 8pm", "Remind me to enjoy the sun",
        "Every Monday remind me at 5pm to call", "Remind me to call in March at 9", "Remind me Friday night at 1 to call",
        "Morning, check the disk", "Every Monday I swim", "Remind me what I do every Monday", "Don't remind me tomorrow to call", "check the disk"] {
        assert_eq!(split(goal), None, "{goal}");
    }
}

#[derive(Default)]
struct Fake {
    now: AtomicI64,
    hangs: AtomicBool,
    hanging: Notify,
    acts: AtomicBool,
    is_full: AtomicBool,
    goals: AtomicUsize,
}

#[dyn_async]
impl Host for Fake {
    fn now(&self) -> Timestamp {
        Timestamp::from_second(self.now.load(SeqCst)).unwrap()
    }
    async fn check(&self, _: &mut NewSchedule) -> Result<(), ApiError> {
        Ok(())
    }
    fn answered(&self, _: &[u64]) -> Option<(RunStatus, String)> {
        None
    }
    async fn run(&self, _: &NewSchedule, _: &mut Vec<u64>) -> (RunStatus, String) {
        self.goals.fetch_add(1, SeqCst);
        if self.hangs.swap(false, SeqCst) {
            self.hanging.notify_one();
            std::future::pending::<()>().await;
        }
        (RunStatus::Completed, String::new())
    }
    fn may_act(&self) -> bool {
        self.acts.load(SeqCst)
    }
    fn messages(&self, _: &NewSchedule, run: &Run) -> Result<Batch, ApiError> {
        if self.is_full.load(SeqCst) {
            return Err(ApiError::invalid("full"));
        }
        Ok(Batch::new().document(
            format!("inbox/{}", uuid::Uuid::new_v4()),
            run.due_at.clone().into(),
        ))
    }
    fn notify(&self, _: &Run) {}
    async fn post(&self, _: &str, _: &Run) -> Result<(), ApiError> {
        Ok(())
    }
}

struct Rig {
    host: Arc<Fake>,
    scheduler: Arc<Scheduler>,
    _folder: tempfile::TempDir,
}

impl Rig {
    async fn new(missed: Missed) -> Self {
        let (folder, host) = (tempfile::tempdir().unwrap(), Arc::new(Fake::default()));
        host.now
            .store(berlin("2027-01-01T12:00").timestamp().as_second(), SeqCst);
        let scheduler = Scheduler::open(Store::open(folder.path()).unwrap(), host.clone()).unwrap();
        let spec = NewSchedule {
            when: "every day at 2:30".into(),
            zone: Some("Europe/Berlin".into()),
            missed,
            ..NewSchedule::default()
        };
        scheduler.add(spec).await.unwrap();
        Self {
            host,
            scheduler,
            _folder: folder,
        }
    }

    fn restart(&mut self) {
        self.scheduler = Scheduler::open(self.scheduler.store.clone(), self.host.clone()).unwrap();
    }

    /// Moves the clock, and works until all is done or a goal hangs.
    async fn pass(&self, seconds: i64) {
        self.host.now.fetch_add(seconds, SeqCst);
        self.scheduler.claim_due(true).await.unwrap();
        let places = Semaphore::new(1);
        for job in self.scheduler.take_jobs().await {
            tokio::select! {
                done = self.scheduler.work(job, &places) => done.unwrap(),
                () = self.host.hanging.notified() => {}
            }
        }
    }

    async fn statuses(&self) -> Vec<RunStatus> {
        self.scheduler
            .runs(None, 9)
            .await
            .unwrap()
            .iter()
            .rev()
            .map(|run| run.status)
            .collect()
    }
}

#[tokio::test]
async fn a_thousand_results_arrive_once_through_crashes_clock_jumps_and_days_off() {
    let mut rig = Rig::new(Missed::Run).await;
    for round in 0..1000 {
        rig.host
            .now
            .fetch_add(if round % 17 == 0 { 4 * DAY } else { DAY }, SeqCst);
        if round % 23 == 0 {
            rig.scheduler.claim_due(true).await.unwrap();
            rig.restart();
        }
        if round % 19 == 0 {
            rig.host.hangs.store(true, SeqCst);
            rig.pass(0).await;
            rig.restart();
        }
        for jump in [0, -40 * HOUR, 20 * HOUR, 20 * HOUR] {
            rig.pass(jump).await;
        }
    }
    let inbox = rig.scheduler.store.documents("inbox/").unwrap();
    let days: BTreeSet<&str> = inbox
        .iter()
        .map(|(_, due)| &due.as_str().unwrap()[..10])
        .collect();
    assert_eq!((inbox.len(), days.len()), (1000, 1000));
}

#[tokio::test]
async fn a_goal_that_may_have_acted_is_not_started_again() {
    let mut rig = Rig::new(Missed::Run).await;
    rig.host.acts.store(true, SeqCst);
    rig.host.hangs.store(true, SeqCst);
    rig.pass(DAY).await;
    rig.restart();
    rig.pass(0).await;
    assert_eq!(
        (rig.statuses().await, rig.host.goals.load(SeqCst)),
        (vec![RunStatus::Interrupted], 1)
    );
}

#[tokio::test]
async fn missed_and_paused_runs_are_skipped_but_not_the_one_that_is_on_time() {
    let rig = Rig::new(Missed::Skip).await;
    rig.pass(DAY).await;
    rig.pass(3 * DAY + 14 * HOUR + 1805).await;
    for paused in [true, false] {
        rig.scheduler.set_paused(1, paused).await.unwrap();
        rig.pass(if paused { DAY } else { 0 }).await;
    }
    assert_eq!(
        rig.statuses().await,
        [RunStatus::Skipped, RunStatus::Completed]
    );
}

#[tokio::test]
async fn neither_a_clock_that_was_years_ahead_nor_a_full_inbox_silences_a_schedule() {
    let rig = Rig::new(Missed::Run).await;
    rig.host.is_full.store(true, SeqCst);
    for jump in [1000 * DAY, -1000 * DAY, DAY] {
        rig.pass(jump).await;
    }
    assert_eq!(rig.statuses().await, [RunStatus::Completed; 2]);
}

#[test]
fn an_appointment_is_read_whole_or_not_at_all() {
    let now = jiff::civil::date(2027, 3, 1).at(12, 0, 0, 0);
    let now = now.to_zoned_datetime(jiff::tz::TimeZone::UTC).unwrap();
    let read = |goal: &str| {
        let found = crate::words::appointment_at(goal, &now)?;
        let hours = (found.start_s - now.timestamp().as_second()) / 3600;
        Some((found.what, hours, found.has_hour))
    };
    for (goal, what, hours, has_hour) in [
        ("Schedule a meeting for tomorrow", "a meeting", 21, false),
        (
            "Could you set up a call with Anna on Wednesday at 3?",
            "a call with Anna",
            51,
            true,
        ),
        (
            "plan a team call tomorrow at noon.",
            "a team call",
            24,
            true,
        ),
        (
            "Arrange my dentist appointment for tomorrow afternoon",
            "my dentist appointment",
            27,
            true,
        ),
    ] {
        assert_eq!(
            read(goal),
            Some((what.to_owned(), hours, has_hour)),
            "{goal}"
        );
    }
    for goal in [
        "Schedule a meeting",
        "Schedule a meeting every Monday",
        "Schedule a meeting for today at 9",
        "Schedule a meeting if Anna is free tomorrow",
        "Schedule a meeting next month on Friday",
        "Schedule a backup for tomorrow",
        "Schedule a 3pm meeting with Anna for tomorrow",
        "Schedule an evening call for tomorrow",
        "Arrange my meeting notes for tomorrow",
        "Never schedule a meeting for tomorrow",
    ] {
        assert_eq!(read(goal), None, "{goal}");
    }
}
