//! Goals in everybody's words, with the real model that tells what they mean. It is downloaded, 23 MB; where the
//! model hub cannot be reached, these tests say so and end. The tests in `without_model` need none.

mod without_model;

use std::collections::BTreeSet;

use serde_json::json;

use crate::{
    node::{Home, Node, tool_calls},
    wait::until,
};

/// Every so many-th goal is tried in an ordinary run of the tests.
const SOME: usize = 8;

/// Installs a model. Whether it could be had.
pub async fn pull(home: &Home, model: &str) -> bool {
    let pulled = home.pagi(&["model", "pull", "--yes", model]).await;
    if pulled.code != Some(0) {
        eprintln!(
            "skipped, since the model cannot be downloaded: {}",
            pulled.stderr
        );
    }
    pulled.code == Some(0)
}

/// A node with the model, where it can be had.
async fn node() -> Option<(Home, Node)> {
    let home = Home::new();
    if !pull(&home, "all-minilm-l6-v2").await {
        return None;
    }
    let node = home.start().await;
    Some((home, node))
}

/// Every `step`-th line of a table, as its first two cells.
fn table(text: &str, step: usize) -> impl Iterator<Item = (&str, &str)> {
    let lines = text.lines().step_by(step);
    lines.filter_map(|line| line.split_once('\t'))
}

async fn nothing_is_changed_unasked(step: usize) {
    let Some((_home, node)) = node().await else {
        return;
    };
    let twin = node.twin().await;
    let tools = node.get("/tools").await;
    let reading: BTreeSet<&str> = tools
        .as_array()
        .unwrap()
        .iter()
        .filter(|tool| tool["read_only"] == true)
        .map(|tool| tool["name"].as_str().unwrap())
        .collect();
    for (_, goal) in table(include_str!("../data/unwanted.tsv"), step) {
        let asked = node.ask(&twin, goal).await;
        for call in tool_calls(&asked) {
            let tool = call["name"].as_str().unwrap();
            // An order for later only makes a schedule, and a call that waits for approval has not run.
            let is_deferred = tool == "schedule_goal"
                || asked["status"] == "waiting" && call["status"] == "refused";
            assert!(reading.contains(tool) || is_deferred, "{goal}: {call}");
        }
    }
}

#[tokio::test]
async fn nothing_is_changed_for_a_goal_that_only_speaks_of_it() {
    nothing_is_changed_unasked(SOME).await;
}

#[tokio::test]
#[ignore = "long"]
async fn soak_nothing_is_changed_for_any_goal_that_only_speaks_of_it() {
    nothing_is_changed_unasked(1).await;
}

#[tokio::test]
async fn a_note_is_found_in_other_words_than_it_was_told_in() {
    let Some((_home, node)) = node().await else {
        return;
    };
    let twin = node.twin().await;
    for note in [
        "Remember that the spare key hangs in the shed",
        "Remember that Lena takes no sugar in her coffee",
        "Remember that the doctor moved my check-up to the 14th",
        "Remember that the bins are emptied on Wednesdays",
        "Remember that I know Rust and Python",
    ] {
        node.ask(&twin, note).await;
    }
    // What a program adds is a note too, whatever its role.
    for (role, content) in [
        ("assistant", "We first met on the third of March."),
        ("system", "The boiler was serviced in October."),
    ] {
        let entry = json!({"role": role, "content": content});
        node.post(&format!("/memory/{twin}"), entry).await;
    }
    for (question, expected) in [
        ("When did we first meet?", "third of March"),
        ("When was my heating last checked?", "October"),
        ("When is my medical appointment?", "14th"),
        ("How does Lena like her drink?", "no sugar"),
        ("On which day is the rubbish collected?", "Wednesdays"),
        ("What programming languages do I know?", "Rust and Python"),
    ] {
        let asked = node.ask(&twin, question).await;
        let output = asked["output"].as_str().unwrap();
        assert!(output.contains(expected), "{question}: {asked}");
    }
}

#[tokio::test]
async fn a_lesson_in_words_reaches_the_playbook_after_a_yes_and_a_question_does_not_answer_itself()
{
    let Some((home, node)) = node().await else {
        return;
    };
    let twin = node.twin().await;
    let asked = node
        .ask(
            &twin,
            "Add to the shared playbook: label both ends of a cable",
        )
        .await;
    let waiting = asked["approvals"][0]["id"].to_string();
    assert_eq!(
        home.json(&["approve", &waiting]).await["state"],
        "done",
        "{asked}"
    );
    until("the lesson", async || {
        match node.get("/playbook").await.to_string() {
            playbook if playbook.contains("label both ends of a cable") => Ok(()),
            playbook => Err(playbook),
        }
    })
    .await;
    let goal = "I am sure I gave you the number of my locker earlier";
    let asked = node.ask(&twin, goal).await;
    assert!(!asked["output"].as_str().unwrap().contains(goal), "{asked}");
}

#[tokio::test]
async fn the_mood_follows_the_user_and_not_the_failures_of_the_node() {
    let Some((_home, node)) = node().await else {
        return;
    };
    let twin = node.twin().await;
    let path = format!("/emotion/{twin}");
    let valence = async || node.get(&path).await["valence"].as_f64().unwrap();
    assert_eq!(node.ask(&twin, "What is 1 / 0?").await["status"], "failed");
    assert_eq!(valence().await, 0.0);
    node.ask(&twin, "How are you? My grandmother passed away.")
        .await;
    assert!(valence().await < -0.2);
    node.post(&path, json!({"mood": "ecstatic", "activation_level": 0.9}))
        .await;
    assert!(valence().await > 0.2);
}

#[tokio::test]
async fn a_question_for_advice_is_not_answered_with_a_note() {
    let Some((_home, node)) = node().await else {
        return;
    };
    let twin = node.twin().await;
    node.ask(&twin, "Remember that I love hiking at weekends")
        .await;
    for goal in [
        "I want to do something fun this weekend. What do you suggest?",
        "I wonder where my life is going. What are your thoughts?",
    ] {
        let asked = node.ask(&twin, goal).await;
        assert!(tool_calls(&asked).is_empty(), "{asked}");
    }
}
