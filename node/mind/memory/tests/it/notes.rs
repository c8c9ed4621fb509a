//! Adding, listing and searching.

use pagi_api::{
    goal::GoalStatus,
    twins::{AppendMemory, EntryKind},
};
use pagi_memory::{FORGET, MemoryError};
use pagi_store::{Batch, Role};

use crate::{Rig, TWIN};

#[tokio::test]
async fn entries_stay_in_order_and_bad_ones_are_refused() {
    let rig = Rig::new().await;
    rig.goal("Hello").await;
    rig.answer("Hello!").await;
    for content in ["one", "two", "three"] {
        rig.note(content).await;
    }
    for (role, content) in [("king", "x"), ("user", "  "), ("user", &"x".repeat(70_000))] {
        let entry = AppendMemory {
            role: role.into(),
            content: content.into(),
        };
        let refused = rig.memory.append(TWIN, entry).await;
        assert!(matches!(refused, Err(MemoryError::Invalid(_))));
    }
    assert!(matches!(
        rig.memory.list("nobody", None),
        Err(MemoryError::UnknownTwin(_))
    ));
    assert_eq!(rig.contents(), ["Hello", "Hello!", "one", "two", "three"]);
    assert_eq!(rig.memory.list(TWIN, Some(1)).unwrap()[0].content, "three");
    for (count, expected) in [(0, &[][..]), (1, &[2]), (5, &[1, 2])] {
        let history = rig.memory.history(TWIN, count).unwrap();
        assert_eq!(
            history.iter().map(|entry| entry.seq).collect::<Vec<_>>(),
            expected
        );
    }
}

#[tokio::test]
async fn one_sentence_leaves_one_note_and_replaces_none_unasked() {
    let rig = Rig::new().await;
    let remember = async |content: &str| rig.memory.remember(TWIN, content).await.unwrap();
    let (first, again) = tokio::join!(
        remember("my locker is number 12"),
        remember("My locker is number 12.")
    );
    assert_eq!(first.id, again.id);
    assert_eq!(remember("I prefer tea").await.reply.choices, []);

    let second = remember("my locker is number 87").await.reply;
    assert_eq!(second.status, Some(GoalStatus::Completed));
    let [choice] = second.choices.as_slice() else {
        panic!("{second:?}")
    };
    assert_eq!(choice.tool, FORGET);
    assert_eq!(choice.parameters["id"], first.id);
    assert_eq!(rig.contents().len(), 3);

    // The fact changes back.
    remember("my locker is number 12").await;
    assert_eq!(
        rig.recall("Which locker is mine?").await,
        ["my locker is number 12", "my locker is number 87"]
    );
    assert_eq!(rig.contents().len(), 3);
}

#[tokio::test]
async fn a_search_lists_notes_and_then_goals_that_left_none() {
    let rig = Rig::new().await;
    rig.goal("Remember that the boat is blue").await;
    rig.note("the boat is blue").await;
    rig.answer("Noted: the boat is blue").await;
    rig.goal("Remember that the boat is blue!").await;
    rig.goal("I sold the boat trailer").await;
    rig.goal("Boat?").await;
    let found = rig.memory.search(TWIN, "boat", 10).await.unwrap();
    let found: Vec<_> = found
        .iter()
        .map(|entry| (entry.kind, entry.content.as_str()))
        .collect();
    assert_eq!(
        found,
        [
            (EntryKind::Note, "the boat is blue"),
            (EntryKind::Goal, "I sold the boat trailer")
        ]
    );
}

#[tokio::test]
async fn scripts_without_spaces_are_found_and_reach_the_context() {
    let rig = Rig::new().await;
    let goal = "请记住：备份在星期一晚上运行";
    let (korean, japanese) = ("백업은 월요일에 실행됩니다", "猫の薬は棚にあります");
    rig.goal(goal).await;
    rig.answer("好的。").await;
    rig.note(korean).await;
    rig.note(japanese).await;
    for number in 1..=4 {
        rig.goal(&format!("第{number}个问题：今天吃什么？")).await;
        rig.answer("好的。").await;
    }
    for (query, expected) in [
        ("备份", goal),
        ("备份 星期一", goal),
        ("备份什么时候运行", goal),
        ("백업", korean),
        ("猫の薬はどこ？", japanese),
        ("猫", japanese),
    ] {
        assert_eq!(rig.search(query, 1).await, [expected], "{query}");
    }
    let context = rig
        .memory
        .context(TWIN, "备份什么时候运行？")
        .await
        .unwrap();
    assert!(context.iter().any(|entry| entry.content == goal));
}

#[tokio::test]
async fn the_first_of_20_000_notes_is_found() {
    const FIRST: &str = "The spare key is under the blue flowerpot.";
    let rig = Rig::new().await;
    rig.note(FIRST).await;
    let more = (1..20_000).fold(Batch::new(), |batch, n| {
        batch.memory(
            TWIN,
            Role::User,
            format!("Parcel {n} came."),
            "2026-01-01T00:00:00Z",
        )
    });
    rig.store.write(more).await.unwrap();
    assert_eq!(rig.recall("Where is the spare key?").await, [FIRST]);
    assert_eq!(rig.search("flowerpot", 5).await, [FIRST]);
}
