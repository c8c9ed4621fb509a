//! Whether a note answers a question. `pairs.tsv` has the expected outcome, the note and the question.

use pagi_api::goal::{GoalStatus, Source};

use crate::{Rig, TWIN, contents};

async fn check_pairs(rig: &Rig, has_model: bool) {
    let mut wrong = Vec::new();
    for (at, line) in include_str!("pairs.tsv").lines().enumerate() {
        let cells: Vec<&str> = line.split('\t').collect();
        let twin = format!("twin{at}");
        rig.add_twin(&twin).await;
        rig.memory.remember(&twin, cells[1]).await.unwrap();
        let recalled = rig.memory.answer(&twin, cells[2]).await.unwrap();
        let is_answered = recalled.reply.status == Some(GoalStatus::Completed);
        let is_shown = recalled.reply.text.contains(cells[1]);
        let is_right = match cells[0] {
            "answers" => is_answered && is_shown,
            "by meaning" => is_answered == has_model,
            "shown" => !is_answered && is_shown,
            "misses" => !is_answered,
            "unrelated" => !is_answered && recalled.memories.is_empty(),
            other => panic!("unknown outcome {other}"),
        };
        if !is_right {
            wrong.push(line);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

async fn check_corrections(rig: &Rig) {
    let corrections = [
        (
            "my locker is number 12",
            "my locker is number 87",
            "Which locker is mine?",
        ),
        (
            "the wifi password is apple",
            "I changed the wifi password to pear",
            "What is the wifi password?",
        ),
        (
            "my car is in the garage",
            "my new car is in the yard",
            "Where is my car?",
        ),
        (
            "the team meeting is on Monday",
            "the meeting was moved to Friday",
            "When is the team meeting?",
        ),
    ];
    for (old, new, _) in corrections {
        rig.note(old).await;
        rig.note(new).await;
    }
    for other in [
        "Anna's locker is number 5",
        "the wifi name is Home",
        "the email password is plum",
    ] {
        rig.note(other).await;
    }
    for (old, new, question) in corrections {
        assert_eq!(rig.recall(question).await, [new, old], "{question}");
    }
    assert_eq!(
        rig.search("locker number", 3).await[1..],
        ["my locker is number 87", "my locker is number 12"]
    );
}

#[tokio::test]
async fn a_note_answers_only_a_question_that_it_covers() {
    check_pairs(&Rig::new().await, false).await;
}

#[tokio::test]
async fn the_newest_of_close_notes_comes_first() {
    check_corrections(&Rig::new().await).await;
}

#[tokio::test]
async fn a_model_finds_more_and_answers_no_near_miss() {
    let Some(rig) = Rig::with_model().await else {
        return;
    };
    check_pairs(&rig, true).await;
    check_corrections(&rig).await;

    let boiler = "The boiler was serviced in October.";
    let id = rig.note(boiler).await;
    assert_eq!(
        rig.recall("When was my heating last checked?").await,
        [boiler]
    );
    let file = rig
        .models
        .files()
        .at("all-minilm-l6-v2")
        .join("notes")
        .join(TWIN);
    let size = || std::fs::metadata(&file).unwrap().len();
    let before = size();
    rig.memory.forget(TWIN, &id).await.unwrap();
    assert!(size() < before, "its embedding is still stored");
    let next = "the radiator in the hall leaks";
    rig.note(next).await;
    assert_eq!(rig.search("dripping heater", 1).await, [next]);
}

#[tokio::test]
async fn an_answer_names_its_notes_and_never_rests_on_history() {
    let rig = Rig::new().await;
    rig.goal("My sore throat began on Monday").await;
    rig.answer("A sore throat ends after a week.").await;
    assert_eq!(rig.recall("When did my sore throat begin?").await, [""; 0]);
    let id = rig.note("the boat is blue").await;
    let reply = rig
        .memory
        .answer(TWIN, "Is the boat blue?")
        .await
        .unwrap()
        .reply;
    assert!(matches!(reply.sources.as_slice(), [Source::Note { id: named, .. }] if *named == id));
}

#[tokio::test]
async fn all_notes_are_listed_newest_first() {
    let rig = Rig::new().await;
    rig.note("lunch is at noon").await;
    rig.goal("How much memory is free?").await;
    rig.note("the backup runs at 3").await;
    for query in [
        None,
        Some("Show my notes"),
        Some("List everything you remember"),
        Some("What do you know about me?"),
        Some("What notes do you have?"),
    ] {
        let found = rig.memory.recall(TWIN, query, None).await.unwrap().memories;
        assert_eq!(
            contents(found),
            ["the backup runs at 3", "lunch is at noon"],
            "{query:?}"
        );
    }
}
