//! A twin is right, asks or declines, and the next sentence answers its question.

use serde_json::{Value, json};

use crate::{
    http::Http,
    model_server::{ModelServer, Reply, text},
    node::{Home, Node, tool_calls},
    tool_server::ToolServer,
    work::{give, worked},
};

/// A request for two tools alike, which no classifier can tell apart.
const AMBIGUOUS: &str = "How is the climate in the greenhouse?";
const REMIND: &str = "Remind me tomorrow at 9 to call Anna";
const LIST: &str = "Show my reminders";
const CANCEL: &str = "Cancel the reminder to call Anna";

/// A node with two tools that have the same description and examples, and its twin.
async fn with_two_tools(home: &Home, server: &ToolServer) -> (Node, String) {
    let node = home.start().await;
    for name in ["north_sensor", "south_sensor"] {
        let tool = json!({"name": name, "description": "Reports the climate in the greenhouse",
            "plugin_url": server.url, "endpoint": "/greenhouse", "read_only": true,
            "examples": [AMBIGUOUS, "Tell me the greenhouse climate", "Is the greenhouse warm?"],
            "parameters": {"type": "object", "properties": {}}});
        node.post("/register_tool", json!({ "tool": tool })).await;
    }
    let twin = node.twin().await;
    (node, twin)
}

/// Runs a goal that must end with `status`.
async fn ends(node: &Node, twin: &str, goal: &str, status: &str) -> Value {
    let done = node.ask(twin, goal).await;
    assert_eq!(done["status"], status, "{done}");
    done
}

fn called(done: &Value) -> Vec<&str> {
    let calls = tool_calls(done).into_iter();
    calls.map(|call| call["name"].as_str().unwrap()).collect()
}

fn says(done: &Value, words: &str) -> bool {
    done["output"].as_str().unwrap().contains(words)
}

/// The goals of the node's schedules.
async fn scheduled(node: &Node) -> String {
    let all = node.get("/schedules").await;
    let goals = all.as_array().unwrap().iter();
    goals.map(|one| one["goal"].to_string()).collect()
}

async fn with_rights(node: &Node, name: &str, rights: &[&str]) -> Http {
    let made = node
        .post("/tokens", json!({"name": name, "rights": rights}))
        .await;
    let bearer = format!("Bearer {}", made["token"].as_str().unwrap());
    node.stranger().with("authorization", &bearer)
}

async fn ask_as(caller: &Http, twin: &str, goal: &str) -> Value {
    let body = json!({"goal": goal, "origin": "user"});
    caller.post(&format!("/interact/{twin}"), &body).await.ok()
}

#[tokio::test]
async fn a_number_picks_a_choice_once_and_neither_sentence_teaches() {
    let (home, mut server) = (Home::new(), ToolServer::start().await);
    let (node, twin) = with_two_tools(&home, &server).await;
    for (at, number) in ["1", "2"].into_iter().enumerate() {
        let asked = ends(&node, &twin, AMBIGUOUS, "unsure").await;
        assert!(server.called.try_recv().is_err(), "{asked}");
        let picked = ends(&node, &twin, number, "completed").await;
        let tool = asked["choices"][at]["tool"].as_str().unwrap();
        assert_eq!(called(&picked), [tool]);
        assert_eq!(picked["sources"], json!([{"type": "tool", "name": tool}]));
        assert!(says(&picked, "21.5") && server.called.try_recv().is_ok());
        node.ask(&twin, number).await;
        assert!(server.called.try_recv().is_err(), "answered twice");
    }
    assert_eq!(node.get("/artifacts").await, json!([]));
}

#[tokio::test]
async fn no_or_another_request_ends_the_question() {
    let (home, mut server) = (Home::new(), ToolServer::start().await);
    let (node, twin) = with_two_tools(&home, &server).await;
    for (next, tools) in [("no", &[][..]), ("What is 6 * 7?", &["calculator"])] {
        ends(&node, &twin, AMBIGUOUS, "unsure").await;
        // Of two choices, a yes picks none.
        ends(&node, &twin, "yes", "unsure").await;
        assert_eq!(called(&ends(&node, &twin, next, "completed").await), tools);
        node.ask(&twin, "1").await;
        assert!(server.called.try_recv().is_err(), "after {next}");
    }
}

#[tokio::test]
async fn a_yes_replaces_the_older_note_and_a_no_keeps_it() {
    let home = Home::new();
    let node = home.start().await;
    for (answer, is_kept) in [("yes", false), ("no", true)] {
        let twin = node.twin().await;
        ends(
            &node,
            &twin,
            "Remember that my locker is number 12",
            "completed",
        )
        .await;
        let asked = node
            .ask(&twin, "Remember that my locker is number 87")
            .await;
        assert!(
            says(&asked, "number 12") && asked["choices"][0].is_object(),
            "{asked}"
        );
        ends(&node, &twin, answer, "completed").await;
        let notes = node.get(&format!("/memory/{twin}")).await.to_string();
        assert!(notes.contains("number 87"), "{notes}");
        assert_eq!(notes.contains("number 12"), is_kept, "{notes}");
    }
}

#[tokio::test]
async fn the_next_sentence_gives_a_missing_value() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    let asked = ends(&node, &twin, "Remind me to call Anna", "unsure").await;
    assert_eq!(asked["missing"], json!(["when"]), "{asked}");
    assert_eq!(scheduled(&node).await, "");
    let set = ends(&node, &twin, "tomorrow at 9 am", "completed").await;
    assert!(says(&set, "9:00"), "the time is said back: {set}");
    assert!(scheduled(&node).await.contains("call Anna"));
}

#[tokio::test]
async fn a_question_of_one_command_is_answered_by_the_next() {
    let (home, server) = (Home::new(), ToolServer::start().await);
    let _node = with_two_tools(&home, &server).await;
    let asked = home.pagi(&["ask", AMBIGUOUS]).await;
    assert_eq!(asked.code, Some(1), "{asked:?}");
    assert!(asked.stdout.contains("2. "), "{asked:?}");
    let picked = home.pagi(&["ask", "1"]).await;
    assert_eq!(picked.code, Some(0), "{picked:?}");
    assert!(picked.stdout.contains("21.5"), "{picked:?}");
}

#[tokio::test]
async fn the_first_sentences_get_answers_of_the_twin_itself() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    for (goal, words) in [
        ("Hello", "Hello"),
        ("Who are you?", "a twin"),
        ("What can you do?", "reminders"),
        ("I had a rough day at work", "sorry"),
    ] {
        let done = ends(&node, &twin, goal, "completed").await;
        assert!(says(&done, words) && called(&done).is_empty(), "{done}");
        assert_eq!(done["sources"], json!([{"type": "twin"}]), "{done}");
    }
    assert_eq!(node.get("/artifacts").await, json!([]));
}

#[tokio::test]
async fn a_model_that_claims_an_act_without_a_tool_fails_the_goal() {
    for claim in [
        "I've set a reminder for your dinner.",
        "I have booked the table for you.",
    ] {
        let model = ModelServer::start(move |_| Reply::Stream(text(claim))).await;
        let home = Home::new();
        let node = crate::approvals::node(&home, &model).await;
        let done = ends(&node, &node.twin().await, "Book a table for two", "failed").await;
        assert!(
            says(&done, "Nothing was done") && !says(&done, claim),
            "{done}"
        );
        assert!(done["artifact_cid"].is_null(), "{done}");
    }
}

#[tokio::test]
async fn a_language_that_is_not_understood_is_declined() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    for goal in [
        "Erinnere mich morgen früh daran, meine Mutter anzurufen",
        "明天早上九点提醒我给妈妈打电话",
    ] {
        let done = ends(&node, &twin, goal, "failed").await;
        assert!(
            says(&done, "this language") && called(&done).is_empty(),
            "{done}"
        );
    }
}

#[tokio::test]
async fn reminders_are_listed_and_cancelled_by_a_sentence() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    for goal in [REMIND, "Remind me tomorrow at 6 pm to water the plants"] {
        ends(&node, &twin, goal, "completed").await;
    }
    let listed = ends(&node, &twin, LIST, "completed").await;
    assert!(
        says(&listed, "call Anna") && says(&listed, "water the plants"),
        "{listed}"
    );
    ends(&node, &twin, CANCEL, "completed").await;
    let left = scheduled(&node).await;
    assert!(!left.contains("Anna") && left.contains("plants"), "{left}");
}

#[tokio::test]
async fn a_visitor_neither_lists_nor_cancels_reminders() {
    let home = Home::new();
    home.configure("[tools]\nmode = \"auto\"\n");
    let node = home.start().await;
    let twin = node.twin().await;
    ends(&node, &twin, REMIND, "completed").await;
    let visitor = with_rights(&node, "child", &["ask"]).await;
    for goal in [LIST, "Cancel all my reminders"] {
        let done = ask_as(&visitor, &twin, goal).await;
        assert_eq!(done["status"], "failed", "{done}");
        assert!(!done.to_string().contains("Anna"), "{done}");
        ask_as(&visitor, &twin, "yes").await;
    }
    assert!(scheduled(&node).await.contains("Anna"));
}

#[tokio::test]
async fn another_token_neither_answers_nor_ends_the_owners_question() {
    let (home, mut server) = (Home::new(), ToolServer::start().await);
    let (node, twin) = with_two_tools(&home, &server).await;
    ends(&node, &twin, AMBIGUOUS, "unsure").await;
    for (name, rights) in [("child", &["ask"][..]), ("parent", &["ask", "approve"])] {
        let other = with_rights(&node, name, rights).await;
        let done = ask_as(&other, &twin, "1").await;
        assert!(server.called.try_recv().is_err(), "{done}");
    }
    ends(&node, &twin, "1", "completed").await;
    assert!(server.called.try_recv().is_ok());
}

#[tokio::test]
async fn a_guest_reaches_neither_the_reminders_nor_the_owners_question() {
    let (home, mut server) = (Home::new(), ToolServer::start().await);
    let open = [
        "calculator",
        "north_sensor",
        "south_sensor",
        "list_reminders",
        "cancel_reminder",
    ];
    home.configure(&format!("[work]\naccept = true\ntools = {}\n", json!(open)));
    let (node, twin) = with_two_tools(&home, &server).await;
    ends(&node, &twin, REMIND, "completed").await;
    ends(&node, &twin, AMBIGUOUS, "unsure").await;
    let elsewhere = Home::new();
    let guest = elsewhere.launch().bootstrap(&node).start().await;
    for goal in [LIST, "Cancel all my reminders", "1"] {
        // The tool that it names makes the node take the task.
        let id = give(&guest, goal, &["calculator"], 300).await;
        worked(&node, &id, |task| task["status"] == "settled").await;
        // After a failed attempt the task waits for another node.
        let task = guest.get(&format!("/swarm/tasks/{id}")).await;
        assert_ne!(task["status"], "done", "{task}");
        assert!(!task.to_string().contains("Anna"), "{task}");
    }
    assert!(scheduled(&node).await.contains("Anna"));
    assert!(server.called.try_recv().is_err());
    ends(&node, &twin, "1", "completed").await;
    assert!(server.called.try_recv().is_ok());
}
