//! Goals that run by themselves.

use serde_json::{Value, json};

use crate::{
    approvals::node,
    model_server::{ModelServer, Reply, call},
    node::{Home, Node},
    tool_server::ToolServer,
    wait::until,
};

async fn result(node: &Node, schedule: &Value) -> Value {
    until("a result", async || {
        let run = node
            .get(&format!("/schedules/runs?schedule={}", schedule["id"]))
            .await[0]
            .clone();
        if run.is_null() || run["status"] == "running" {
            Err(run.to_string())
        } else {
            Ok(run)
        }
    })
    .await
}

#[tokio::test]
async fn orders_for_later_become_schedules_and_statements_do_not() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    for goal in [
        "Remind me tomorrow at 9 to call Anna",
        "every Monday check the disk and tell me if it is above 80%",
        "Every Monday I swim",
        "Tomorrow is my birthday",
        "On Monday, what do I have?",
    ] {
        node.ask(&twin, goal).await;
    }
    let all = home.json(&["schedule", "list"]).await;
    let whens: Vec<&Value> = all
        .as_array()
        .unwrap()
        .iter()
        .map(|one| &one["when"])
        .collect();
    let [once, weekly] = whens[..] else {
        panic!("{all}")
    };
    assert!(once.as_str().unwrap().ends_with("T09:00:00"), "{all}");
    assert_eq!(weekly, "every Monday at 09:00");
    for (goal, status) in [
        ("check the disk and tell me if it is above 100%", "quiet"),
        ("check the disk and tell me if it is above 0%", "completed"),
        (
            &format!("Send a message to {}: hi", node.ready.did),
            "waiting",
        ),
    ] {
        let run = result(
            &node,
            &home.json(&["schedule", "add", "in 1 second", goal]).await,
        )
        .await;
        assert_eq!(run["status"], status, "{run}");
        if status == "waiting" {
            home.json(&["deny", &run["approvals"][0].to_string()]).await;
            assert_eq!(node.get("/schedules/runs").await[0]["status"], "failed");
        }
    }
}

#[tokio::test]
async fn what_happened_while_the_node_was_off_is_delivered_everywhere() {
    let (home, folder, mut hook) = (
        Home::new(),
        tempfile::tempdir().unwrap(),
        ToolServer::start().await,
    );
    let node = home.start().await;
    let (own, other) = (
        node.post("/twins", json!({})).await,
        node.post("/twins", json!({})).await,
    );
    let spec = json!({"when": format!("on change in {}", folder.path().display()), "goal": "Calculate 6 * 7",
        "twin_id": own["twin_id"], "to_did": other["did"], "webhook": format!("{}/greenhouse", hook.url)});
    let by_folder = node.post("/schedules", spec).await;
    node.kill().await;
    std::fs::write(folder.path().join("new"), "").unwrap();
    let node = home.start().await;
    assert_eq!(
        result(&node, &by_folder).await,
        hook.called.recv().await.unwrap()
    );
    for twin in [own, other] {
        until("one message", async || {
            let inbox = node
                .tool("didcomm_get_inbox", json!({"did": twin["did"]}))
                .await;
            (inbox["messages"].as_array().unwrap().len() == 1)
                .then_some(())
                .ok_or_else(|| inbox.to_string())
        })
        .await;
    }
    let by_event = node
        .post(
            "/schedules",
            json!({"when": "on door.opened", "goal": "Remind me to close it"}),
        )
        .await;
    node.post("/publish", json!({"event_type": "door.opened"}))
        .await;
    assert_eq!(result(&node, &by_event).await["status"], "completed");
}

#[tokio::test]
async fn a_model_that_never_finishes_is_held_to_the_budget() {
    let (home, mut model) = (
        Home::new(),
        ModelServer::start(|_| Reply::Stream(call("a", "clock", "{}"))).await,
    );
    let node = node(&home, &model).await;
    node.twin().await;
    for (budget, requests) in [(json!({"tokens": 10}), 0), (json!({"calls": 1}), 2)] {
        let made = node
            .post(
                "/schedules",
                json!({"when": "in 1 second", "goal": "Think", "budget": budget}),
            )
            .await;
        assert_eq!(result(&node, &made).await["status"], "failed");
        assert_eq!(model.asked().len(), requests);
    }
    assert!(node.get("/usage").await[0]["tokens"].as_u64() > Some(100));
}

#[tokio::test]
async fn results_of_the_same_moment_all_reach_the_inbox() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.post("/twins", json!({})).await;
    for _ in 0..5 {
        node.post(
            "/schedules",
            json!({"when": "on bell", "goal": "Remind me to go"}),
        )
        .await;
    }
    node.post("/publish", json!({"event_type": "bell"})).await;
    for id in 1..=5 {
        result(&node, &json!({"id": id})).await;
    }
    let inbox = node
        .tool("didcomm_get_inbox", json!({"did": twin["did"]}))
        .await;
    assert_eq!(inbox["messages"].as_array().unwrap().len(), 5);
}

#[tokio::test]
async fn a_run_says_which_node_left() {
    let (home, other_home) = (Home::new(), Home::new());
    let node = home.start().await;
    node.twin().await;
    let schedule = home
        .json(&["schedule", "add", "on node_left", "Remind me to look"])
        .await;
    let other = other_home.launch().bootstrap(&node).start().await;
    let (twin, did) = (other.twin().await, other.ready.did.clone());
    until("the other twin", async || {
        let log = node
            .get("/events/log?event_type=twin_online")
            .await
            .to_string();
        log.contains(&twin).then_some(()).ok_or(log)
    })
    .await;
    other.terminate().await;
    assert_eq!(
        result(&node, &schedule).await["cause"],
        format!("node_left {did}")
    );
}

#[tokio::test]
async fn an_appointment_goes_into_a_calendar_tool_or_becomes_a_reminder() {
    let mut calendar = ToolServer::start().await;
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    node.ask(&twin, "Remember that I prefer meetings in the afternoon")
        .await;
    let asked = node.ask(&twin, "Schedule a meeting for tomorrow").await;
    assert_eq!(asked["status"], "completed", "{asked}");
    let made = &home.json(&["schedule", "list"]).await[0];
    assert_eq!(made["goal"], "Remind me: a meeting");
    assert!(made["when"].as_str().unwrap().contains("15:00"), "{made}");

    let text = json!({"type": "string"});
    let tool = json!({"name": "create_event", "description": "Enters an event into the calendar",
        "plugin_url": calendar.url, "endpoint": "/greenhouse",
        "parameters": {"type": "object", "properties": {"title": text, "start": text}}});
    node.http
        .post("/register_tool", &json!({"tool": tool}))
        .await;
    let asked = node
        .ask(&twin, "Set up a call with Anna tomorrow at 11")
        .await;
    home.json(&["approve", &asked["approvals"][0]["id"].to_string()])
        .await;
    let entered = calendar.called.recv().await.unwrap();
    assert_eq!(entered["title"], "a call with Anna");
    assert!(
        entered["start"].as_str().unwrap().contains("T11:00"),
        "{entered}"
    );
    assert!(home.json(&["schedule", "list"]).await[1].is_null());
}

#[tokio::test]
async fn the_tools_set_list_and_cancel_a_reminder() {
    let home = Home::new();
    let node = home.start().await;
    node.twin().await;
    let asked = json!({"when": "every year on October 15th", "text": "our anniversary"});
    let made = node.tool("set_reminder", asked).await;
    assert!(
        made["next"][0].as_str().unwrap().contains("-10-15T09:00"),
        "{made}"
    );
    assert_eq!(
        node.get("/schedules").await[0]["goal"],
        "Remind me: our anniversary"
    );
    let listed = node.tool("list_reminders", json!({})).await;
    assert_eq!(listed["reminders"][0]["id"], made["id"]);
    let question = node.tool("cancel_reminder", json!({"all": true})).await;
    assert_eq!(question["status"], "unsure");
    let gone = node
        .tool(
            "cancel_reminder",
            question["choices"][0]["parameters"].clone(),
        )
        .await;
    assert_eq!(gone["cancelled"], json!([made["id"]]));
    assert_eq!(node.get("/schedules").await, json!([]));
    assert!(node.tool("now", json!({"place": "dallas"})).await["time"].is_string());
}
