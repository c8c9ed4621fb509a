//! Schedules under a simulated clock.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering::SeqCst},
    },
};

use jiff::{Timestamp, ZonedDateTime};
use pagi_api::{goal::GoalStatus, schedules::*};
use pagi_store::Store;
use serde_json::{Value, json};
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
        ("tomorrow at 9", "01-16T09:00"), ("at 9", "01-15T21:00"), ("at 5:30 pm", "01-15T17:30"),
        ("tonight at 8", "01-15T20:00"), ("Tomorrow evening", "01-16T18:00"), ("on Monday", "01-18T09:00"),
        ("next friday at noon", "01-22T12:00"), ("2027-02-01 08:15", "02-01T08:15"), ("2027-02-01T08:15Z", "02-01T09:15"),
        ("on January 3rd", "01-03T09:00"), ("3 feb at 3", "02-03T15:00"), ("tomorrow 9am", "01-16T09:00"),
        ("tonight at 1", "01-16T01:00"), ("2027-02-01", "02-01T09:00"), ("at 6 p.m.", "01-15T18:00"),
        ("every year on October 15th", "10-15T09:00 10-15T09:00 10-15T09:00"), ("2027-02-01 08:15:30", "02-01T08:15"),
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
    for when in ["", "soon", "every", "at 25", "every 0 seconds", "every other monday", "every 2 days at 9", "in -1 hour",
        "tomorrow or so", "every day except Friday"] {
        assert_eq!(error(when), WhenError::Unreadable, "{when}");
    }
    assert_eq!(["today at 8am", "0 0 30 2 *", "on tool_executed"].map(error), [WhenError::Never, WhenError::Never, WhenError::Loop]);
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
fn a_goal_that_begins_with_remind_me_is_a_reminder() {
    for goal in ["Remind me to call Anna", "please remind us: call Anna", "Could you remind me to call Anna"] {
        assert_eq!(words::reminder(goal).as_deref(), Some("call Anna"), "{goal}");
    }
    for goal in ["Remind me if the disk is full", "Remind members to pay", "Remind me", "Check the disk"] {
        assert_eq!(words::reminder(goal), None, "{goal}");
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
    fn is_active(&self, _: &str) -> bool {
        true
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

/// A rig whose twin `a` has the reminders 2, 3 and 4.
async fn with_reminders() -> Rig {
    let rig = Rig::new(Missed::Run).await;
    for (when, text) in [
        ("2027-01-05T12:00", "call Anna"),
        ("2027-01-06T12:00", "call the dentist"),
        ("every Friday at 12:00", "water the plants"),
    ] {
        rig.scheduler
            .set_reminder("a".into(), when.into(), text, Default::default())
            .await
            .unwrap();
    }
    rig
}

fn selection(value: Value) -> Selection {
    serde_json::from_value(value).unwrap()
}

#[tokio::test]
async fn a_twin_lists_its_own_reminders_by_day_and_by_words() {
    let rig = with_reminders().await;
    for (twin, asked, ids) in [
        ("a", json!({}), vec![2, 3, 4]),
        ("a", json!({"date": "2027-01-06"}), vec![3]),
        ("a", json!({"date": "15 January"}), vec![4]),
        ("a", json!({"date": "2026-12-25"}), vec![]),
        ("a", json!({"about": "my calls"}), vec![2, 3]),
        ("b", json!({}), vec![]),
    ] {
        let (found, reply) = rig
            .scheduler
            .list_reminders(twin, &selection(asked.clone()))
            .await
            .unwrap();
        let mut found: Vec<u64> = found.iter().map(|one| one.id).collect();
        found.sort_unstable();
        assert_eq!((found, reply.status), (ids, None), "{asked}");
    }
}

#[tokio::test]
async fn only_a_clear_match_is_cancelled_without_a_question() {
    let mut rig = with_reminders().await;
    let cancel = async |twin, asked| {
        rig.scheduler
            .cancel_reminder(twin, &selection(asked))
            .await
            .unwrap()
    };
    for (twin, asked, status, choices) in [
        ("a", json!({}), GoalStatus::Unsure, 3),
        ("a", json!({"about": "call"}), GoalStatus::Unsure, 2),
        ("a", json!({"about": "visit Anna"}), GoalStatus::Unsure, 1),
        ("a", json!({"date": "2027-01-08"}), GoalStatus::Unsure, 1),
        (
            "a",
            json!({"all": true, "about": "Anna"}),
            GoalStatus::Unsure,
            1,
        ),
        (
            "a",
            json!({"about": "the tax return"}),
            GoalStatus::Failed,
            0,
        ),
        ("b", json!({"id": 2}), GoalStatus::Failed, 0),
    ] {
        let (gone, reply) = cancel(twin, asked.clone()).await;
        assert_eq!(
            (gone, reply.status, reply.choices.len()),
            (vec![], Some(status), choices),
            "{asked}"
        );
    }
    assert_eq!(
        cancel("a", json!({"about": "watering my plants"})).await.0,
        [4]
    );
    let (_, mut question) = cancel("a", json!({"all": true})).await;
    assert_eq!(
        cancel("a", question.choices.remove(0).parameters).await.0,
        [2, 3]
    );
    rig.restart();
    assert_eq!(rig.scheduler.list().await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_reminder_is_said_back_and_delivered_whatever_its_words() {
    let mut rig = Rig::new(Missed::Run).await;
    rig.scheduler.remove(1).await.unwrap();
    let set = rig.scheduler.set_reminder(
        "a".into(),
        "2027-01-05T12:00".into(),
        "if in doubt, rest",
        Default::default(),
    );
    let (made, reply) = set.await.unwrap();
    assert_eq!(made.spec.goal, "Remind me: if in doubt, rest");
    assert!(
        reply.text.contains("Tuesday, 5 January 2027 at 12:00"),
        "{}",
        reply.text
    );

    let name = scheduler::name(scheduler::SCHEDULES, made.id);
    let mut older = rig.scheduler.store.document(&name).unwrap().unwrap();
    older.as_object_mut().unwrap().remove("reminder");
    (older["id"], older["spec"]["goal"]) = (json!(9), json!("Remind me to call Anna"));
    let batch = Batch::new().document(scheduler::name(scheduler::SCHEDULES, 9), older);
    rig.scheduler.store.write(batch).await.unwrap();
    rig.restart();
    rig.pass(9 * DAY).await;
    assert_eq!(
        (rig.statuses().await, rig.host.goals.load(SeqCst)),
        (vec![RunStatus::Completed; 2], 0)
    );
}
