//! Forgetting removes every copy, and nothing on a guess.

use pagi_api::{goal::GoalStatus, now_text};
use pagi_memory::MemoryError;
use pagi_messages::{Event, EventType, event::from_unix_ms};
use pagi_store::{AuditRecord, Batch, EventFilter};
use serde_json::json;

use crate::{Rig, TWIN};

#[tokio::test]
async fn no_copy_stays_in_history_logs_or_approvals() {
    let rig = Rig::new().await;
    let goal = "The thing on my bike opens with seven seven three three, keep that";
    let note = "my bike lock is 7733";
    rig.goal(goal).await;
    let id = rig.note(note).await;
    rig.answer("I will.").await;
    rig.note(note).await;
    rig.goal("What is my bike lock?").await;
    rig.answer("The code is 7733.").await;
    rig.note("my bike is red").await;
    rig.goal("What is 2 + 2?").await;
    rig.answer("4").await;
    let event = |kind, payload| {
        Event::new(uuid::Uuid::new_v4(), from_unix_ms(0), kind, "test", payload).about_twin(TWIN)
    };
    let steps = json!({"steps": [{"tool": "remember", "parameters": {"content": note}}]});
    let batch = Batch::new()
        .event(event(EventType::GoalReceived, json!({"goal": goal})))
        .event(event(EventType::GoalReceived, json!({"goal": "What is 2 + 2?"})))
        .event(event(EventType::PlanGenerated, steps.clone()))
        .audit(AuditRecord::new(now_text(), TWIN, "tool_call", "ok").with_detail(steps))
        .document(
            "approvals/1",
            json!({"twin_id": TWIN, "goal": goal, "parameters": {"content": note}, "state": "waiting"}),
        );
    rig.store.write(batch).await.unwrap();
    assert_eq!(rig.search("bike lock", 1).await, [note]);

    let reply = rig.memory.forget(TWIN, &id).await.unwrap();
    assert_eq!(
        rig.contents(),
        [
            "What is my bike lock?",
            "my bike is red",
            "What is 2 + 2?",
            "4"
        ]
    );
    assert_eq!(rig.search("bike lock", 1).await, ["my bike is red"]);
    let events = rig
        .store
        .events_after(0, 100, &EventFilter::default())
        .unwrap();
    let payloads: Vec<_> = events
        .into_iter()
        .map(|logged| logged.event.payload)
        .collect();
    let audit = rig.store.audit_after(0, 100).unwrap().remove(0).detail;
    let approval = rig.store.document("approvals/1").unwrap().unwrap();
    let all = json!([payloads, audit, approval, reply]).to_string();
    assert!(!all.contains("7733") && !all.contains("seven"), "{all}");
    assert!(all.contains("2 + 2") && all.contains("remember"), "{all}");
    assert_eq!(approval["state"], "expired");
    assert!(matches!(
        rig.memory.forget(TWIN, &id).await,
        Err(MemoryError::UnknownEntry(_))
    ));
}

#[tokio::test]
async fn an_answer_in_other_words_goes_and_a_corrected_note_stays() {
    let rig = Rig::new().await;
    let id = rig.note("the wifi password is pear").await;
    rig.goal("How do I get on the wifi?").await;
    rig.answer("Type pear.").await;
    rig.note("The WiFi password is Pear").await;
    rig.memory.forget(TWIN, &id).await.unwrap();
    assert_eq!(
        rig.contents(),
        ["How do I get on the wifi?", "The WiFi password is Pear"]
    );
}

#[tokio::test]
async fn only_a_clear_description_removes_a_note() {
    use GoalStatus::{Completed, Failed, Unsure};
    let rig = Rig::new().await;
    for note in [
        "my bike lock is 7733",
        "My bike lock is 7733.",
        "my bike is red",
        "Anna likes jazz",
        "I don't like olives",
        "I like tea",
    ] {
        rig.note(note).await;
    }
    for (description, status, choices, remaining) in [
        ("", Failed, 0, 6),
        ("everything", Failed, 0, 6),
        ("my passport", Failed, 0, 6),
        ("my bike", Unsure, 2, 6),
        ("that I like jazz", Unsure, 3, 6),
        ("that I like olives", Unsure, 3, 6),
        ("the kind of tea", Unsure, 1, 6),
        ("my bike lock", Completed, 0, 4),
        ("that I like tea", Completed, 0, 3),
        ("what I told you about Anna", Completed, 0, 2),
    ] {
        let reply = rig.memory.forget_matching(TWIN, description).await.unwrap();
        assert_eq!(
            (reply.status, reply.choices.len(), rig.contents().len()),
            (Some(status), choices, remaining),
            "{description}"
        );
    }
}
