//! Calls that change something wait for the user's word, through restarts too.

use serde_json::{Value, json};

use crate::{
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::{Home, Node},
    tool_server::ToolServer,
};

/// A model that wants to water whatever it is asked, and then says what came of it.
fn eager(request: &Value) -> Reply {
    match tool_result(request) {
        None => Reply::Stream(call("call_a", "water_garden", r#"{"unit":"litres"}"#)),
        Some(result) => Reply::Stream(text(&format!("The tool says {result}"))),
    }
}

async fn node(home: &Home, model: &ModelServer) -> Node {
    let launch = home.launch();
    let launch = launch.env("PAGI_LLM_URL", &model.url);
    launch.env("PAGI_LLM_MODEL", "tester").start().await
}

/// Registers a tool that acts.
async fn register(node: &Node, garden: &ToolServer) {
    let tool = json!({"name": "water_garden", "description": "Waters the garden",
        "plugin_url": garden.url, "endpoint": "/greenhouse",
        "parameters": {"type": "object", "properties": {"unit": {"type": "string"}}}});
    let registered = node
        .http
        .post("/register_tool", &json!({"tool": tool}))
        .await;
    assert_eq!(registered.status, 201);
}

#[tokio::test]
async fn what_a_model_would_change_waits_for_the_user_and_happens_once() {
    let model = ModelServer::start(eager).await;
    let mut garden = ToolServer::start().await;
    let home = Home::new();
    let first = node(&home, &model).await;
    register(&first, &garden).await;
    let twin = first.twin().await;

    let asked = first.ask(&twin, "How are the tomatoes?").await;
    let waiting = &asked["approvals"][0];
    assert_eq!(waiting["tool"], "water_garden", "{asked}");
    assert_eq!(waiting["parameters"], json!({"unit": "litres"}));
    // The same again is the same question.
    let again = first.ask(&twin, "How are the tomatoes?").await;
    assert_eq!(again["approvals"][0]["id"], waiting["id"]);
    let dry = first.ask(&twin, "Is it dry outside?").await;
    assert_eq!(dry["approvals"][0]["id"], waiting["id"]);
    assert!(garden.called.try_recv().is_err(), "nobody said yes");

    // The answer may come after a restart.
    first.kill().await;
    let second = node(&home, &model).await;
    let id = waiting["id"].to_string();
    let listed = home.json(&["approvals"]).await;
    assert_eq!(listed["calls"][0]["state"], "waiting", "{listed}");
    let done = home.json(&["approve", &id]).await;
    assert_eq!(done["state"], "done", "{done}");
    assert_eq!(garden.called.recv().await, Some(json!({"unit": "litres"})));
    home.pagi(&["approve", &id]).await.complaint(1);
    home.pagi(&["approve", "99"]).await.complaint(1);
    assert!(garden.called.try_recv().is_err(), "it was done twice");

    // "Never" holds for later goals too.
    let asked = second.ask(&twin, "How are the roses?").await;
    let id = asked["approvals"][0]["id"].to_string();
    home.json(&["deny", "--always", &id]).await;
    let never = second.ask(&twin, "Water the garden").await;
    assert!(never["approvals"].is_null(), "{never}");
    home.json(&["approvals", "forget", "water_garden"]).await;
    assert!(garden.called.try_recv().is_err(), "the user said never");

    // A goal that orders the call and says all that it needs is the user's word.
    let vague = second.ask(&twin, "Water the garden").await;
    assert_eq!(vague["approvals"][0]["parameters"]["unit"], "litres");
    assert!(garden.called.try_recv().is_err(), "the model made that up");
    second.ask(&twin, "Water the garden, by litres").await;
    assert_eq!(garden.called.recv().await, Some(json!({"unit": "litres"})));
}

#[tokio::test]
async fn a_node_that_only_reads_changes_nothing_and_one_on_its_own_asks_nobody() {
    let model = ModelServer::start(eager).await;
    let mut garden = ToolServer::start().await;
    for (mode, calls) in [("read-only", 0), ("auto", 1)] {
        let home = Home::new();
        home.configure(&format!("[tools]\nmode = \"{mode}\""));
        let node = node(&home, &model).await;
        register(&node, &garden).await;
        let twin = node.twin().await;
        let asked = node.ask(&twin, "How are the tomatoes?").await;
        assert!(asked["approvals"].is_null(), "{asked}");
        let mut called = 0;
        while garden.called.try_recv().is_ok() {
            called += 1;
        }
        assert_eq!(called, calls, "{mode}");
    }
}
