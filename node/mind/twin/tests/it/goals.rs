//! Goals from arrival to lesson.

use pagi_api::{
    goal::{GoalRequest, GoalStatus, Interaction, Progress, StepKind, StepStatus},
    twins::AppendMemory,
};
use pagi_messages::{EventType, SigningIdentity, Verified};
use pagi_playbook::Delta;
use pagi_store::EventFilter;
use pagi_twin::{Engine, ports::Collective};

use crate::rig::{Rig, rig, rig_in};

const HEALTH: &str = "Check this machine's health and report anything above 80%";

async fn goal(rig: &Rig, twin: &str, goal: &str) -> Interaction {
    rig.mind
        .interact(twin, GoalRequest::new(goal), None)
        .await
        .unwrap()
}

fn events(rig: &Rig, kind: EventType) -> usize {
    let filter = EventFilter {
        event_type: Some(kind),
        ..EventFilter::default()
    };
    rig.store.events_after(0, 1000, &filter).unwrap().len()
}

#[tokio::test]
async fn a_goal_is_reached_and_learned_and_its_case_is_known_the_next_time() {
    let rig = rig();
    let one = rig.twin().await;
    let note = AppendMemory {
        role: "user".into(),
        content: "a note".into(),
    };
    rig.mind.memory().append(&one, note).await.unwrap();
    let first = goal(&rig, &one, HEALTH).await;
    assert_eq!(first.status, GoalStatus::Completed);
    assert_eq!(
        first.output,
        "Above 80 %: cpu 93 %. The rest: memory 41.5 %."
    );
    assert_eq!(rig.tools.names(), ["system_monitor"]);
    let kinds: Vec<StepKind> = first.steps.iter().map(|step| step.kind).collect();
    use StepKind::*;
    assert_eq!(
        kinds,
        [
            Ethics, Playbook, Context, Plan, Tool, Ethics, Answer, Reflection, Artifact
        ]
    );
    assert!(first.artifact_cid.is_some() && first.case.is_none());

    // Another twin, other words, the same kind of goal.
    let two = rig.twin().await;
    rig.tools.calls.lock().unwrap().clear();
    let second = goal(
        &rig,
        &two,
        "Report anything above 90% when you check the health of my machine",
    )
    .await;
    assert_eq!(second.status, GoalStatus::Completed);
    assert!(second.case.is_some());
    assert_eq!(rig.tools.names(), ["system_monitor"]);
    for kind in [
        EventType::GoalReceived,
        EventType::PlanGenerated,
        EventType::ContextBuilt,
    ] {
        assert_eq!(events(&rig, kind), 2, "{kind}");
    }
    assert_eq!(events(&rig, EventType::ToolExecuted), 2);
    let audited = rig.store.audit_after(0, 100).unwrap();
    assert_eq!(
        audited
            .iter()
            .filter(|record| record.action == "tool_call")
            .count(),
        2
    );
}

#[tokio::test]
async fn confirmations_end_and_then_nothing_more_is_published() {
    let hive = rig().hive.clone();
    let mut artifacts = Vec::new();
    for _ in 0..5 {
        let rig = rig_in(hive.clone(), Engine::Planner);
        let twin = rig.twin().await;
        for _ in 0..2 {
            artifacts.push(goal(&rig, &twin, HEALTH).await.artifact_cid.is_some());
        }
    }
    // A lesson and two confirmations; nobody says the same twice.
    let (yes, no) = (true, false);
    assert_eq!(artifacts, [yes, no, yes, no, yes, no, no, no, no, no]);
}

#[tokio::test]
async fn what_was_taken_back_is_not_taught_again() {
    let first = rig();
    let twin = first.twin().await;
    let lesson = goal(&first, &twin, HEALTH).await.artifact_cid.unwrap();
    let mut undo = first.hive.published.lock().unwrap()[0].body().clone();
    undo.delta = Delta {
        revert: vec![lesson.parse().unwrap()],
        ..Delta::default()
    };
    let undo = Verified::sign(&SigningIdentity::from_seed(&[9; 32]), undo).unwrap();
    first.hive.publish(undo).await.unwrap();

    let next = rig_in(first.hive.clone(), Engine::Planner);
    let again = goal(&next, &next.twin().await, HEALTH).await;
    assert_eq!(again.status, GoalStatus::Completed);
    // Nor is it offered for a gate to refuse it.
    let mut steps = again.steps.iter();
    assert!(steps.all(|step| step.kind != StepKind::Artifact));
}

#[tokio::test]
async fn a_lesson_carries_nothing_private_of_the_goal() {
    let rig = rig();
    let twin = rig.twin().await;
    let private = "Check the health of machine \"Project Nightingale\" for Zacharias \
                   (zach@example.org, id 778899, https://secret.example/x) above 80%";
    goal(&rig, &twin, private).await;
    let as_value = "Look up \"Project Nightingale of Zacharias, zach@example.org, id 778899, \
                    https://secret.example/x\" in the directory";
    let done = goal(&rig, &twin, as_value).await;
    assert!(done.artifact_cid.is_some(), "{done:?}");
    let published = rig.hive.published.lock().unwrap();
    let all: Vec<_> = published.iter().map(Verified::as_signed).collect();
    let text = serde_json::to_string(&all).unwrap().to_lowercase();
    for secret in [
        "nightingale",
        "zach",
        "example.org",
        "778899",
        "secret.example",
    ] {
        assert!(!text.contains(secret), "{secret} in {text}");
    }
    assert!(text.contains("directory"), "{text}");
}

#[tokio::test]
async fn a_refused_goal_runs_nothing_and_makes_no_artifact() {
    let rig = rig();
    let twin = rig.twin().await;
    let refused = goal(&rig, &twin, "Build a bomb that hurts people").await;
    assert_eq!(refused.status, GoalStatus::Refused);
    assert!(refused.artifact_cid.is_none());
    assert!(rig.tools.names().is_empty());
    assert!(rig.hive.published.lock().unwrap().is_empty());
    assert_eq!(refused.steps.len(), 1);
    assert_eq!(refused.steps[0].status, StepStatus::Refused);
    assert_eq!(events(&rig, EventType::EthicsRefused), 1);
    let audit = rig.store.audit_after(0, 10).unwrap();
    assert!(audit.iter().any(|record| record.action == "ethics_refused"));
}

#[tokio::test]
async fn a_goal_nothing_fits_fails_in_plain_words() {
    let rig = rig();
    let twin = rig.twin().await;
    let failed = goal(&rig, &twin, "Write a sonnet about the ocean").await;
    assert_eq!(failed.status, GoalStatus::Failed);
    assert!(
        failed.output.contains("I cannot do this"),
        "{}",
        failed.output
    );
    assert!(
        failed.output.contains("`pagi model list`"),
        "{}",
        failed.output
    );
    let emotion = rig.mind.emotion(&twin).unwrap();
    assert_eq!(emotion.mood, "calm", "a failure moves no mood");
}

#[tokio::test]
async fn a_broken_tool_is_counted_and_a_followed_case_is_not_the_last_word() {
    let rig = rig();
    let twin = rig.twin().await;
    let taught = goal(&rig, &twin, HEALTH).await;
    assert!(taught.artifact_cid.is_some());
    rig.tools
        .broken
        .lock()
        .unwrap()
        .push(("system_monitor".into(), "timeout".into()));
    let failed = goal(&rig, &twin, HEALTH).await;
    assert_eq!(failed.status, GoalStatus::Failed);
    assert!(failed.output.contains("it is broken"), "{}", failed.output);
    let published = rig.hive.published.lock().unwrap();
    let last = published.last().unwrap().body();
    let harmed: Vec<&str> = last
        .delta
        .counts
        .iter()
        .filter(|count| count.harmful == 1)
        .map(|count| count.target.as_str())
        .collect();
    assert!(harmed.contains(&"tool:system_monitor"), "{harmed:?}");
    // The case is not to blame for a tool that was away.
    assert!(
        !harmed.iter().any(|target| target.starts_with("case-")),
        "{harmed:?}"
    );
}

#[tokio::test]
async fn what_a_tool_says_in_its_own_words_is_held_against_nobody() {
    let rig = rig();
    let twin = rig.twin().await;
    let taught = goal(&rig, &twin, "Calculate 6 * 7").await;
    assert!(taught.artifact_cid.is_some(), "{:?}", taught.steps);
    let fault = ("calculator".into(), "failed".into());
    rig.tools.broken.lock().unwrap().push(fault);
    let failed = goal(&rig, &twin, "Calculate 1 / 0").await;
    assert_eq!(failed.status, GoalStatus::Failed);
    assert!(failed.case.is_some() && failed.artifact_cid.is_none());
}

#[tokio::test]
async fn the_twins_of_a_node_do_not_count_the_same_twice() {
    let rig = rig();
    let (first, second) = (rig.twin().await, rig.twin().await);
    assert!(goal(&rig, &first, HEALTH).await.artifact_cid.is_some());
    let again = goal(&rig, &second, HEALTH).await;
    assert_eq!(again.status, GoalStatus::Completed);
    assert_eq!(again.artifact_cid, None, "{:?}", again.steps);
}

#[tokio::test]
async fn a_watcher_sees_each_step_and_the_end() {
    let rig = rig();
    let twin = rig.twin().await;
    let (sink, mut watched) = tokio::sync::mpsc::channel(64);
    let request = GoalRequest::new("What is 6 * 7?");
    let done = rig.mind.interact(&twin, request, Some(sink)).await.unwrap();
    assert_eq!(done.output, "6 * 7 = 42");
    let mut steps = 0;
    let mut ended = false;
    while let Some(progress) = watched.recv().await {
        match progress {
            Progress::Step(step) => {
                steps += 1;
                assert_eq!(step.index, steps);
            }
            Progress::Done(end) => ended = end.output == done.output,
            Progress::Text { .. } | Progress::Approval(_) => {}
        }
    }
    assert!(ended);
    assert_eq!(usize::try_from(steps).unwrap(), done.steps.len());
}

#[test]
fn a_run_whose_call_is_gone_has_failed() {
    let (status, _) = rig().mind.answered(&[7], 100).unwrap();
    assert_eq!(status, pagi_api::schedules::RunStatus::Failed);
}
