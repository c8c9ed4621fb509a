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

pub async fn node(home: &Home, model: &ModelServer) -> Node {
    let launch = home.launch();
    let launch = launch.env("PAGI_LLM_URL", &model.url);
    launch.env("PAGI_LLM_MODEL", "tester").start().await
}

/// Registers a tool that acts.
async fn register(node: &Node, garden: &ToolServer) {
    let tool = json!({"name": "water_garden", "description": "Waters the garden",
        "plugin_url": garden.url, "endpoint": "/greenhouse",
        "examples": [{"request": "Water the garden by buckets", "parameters": {"unit": "buckets"}}],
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
    home.json(&["approvals", "block", "water_*"]).await;
    assert_ne!(home.pagi(&["approve", &id]).await.code, Some(0));
    home.json(&["approvals", "forget", "water_*"]).await;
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
    let ordered = second.ask(&twin, "Water the garden, by litres").await;
    assert_eq!(
        garden.called.try_recv(),
        Ok(json!({"unit": "litres"})),
        "{ordered}"
    );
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

#[tokio::test]
async fn an_alert_needs_a_true_condition_and_a_yes_with_the_planner_and_with_a_model() {
    let model = ModelServer::start(|request| {
        Reply::Stream(match tool_result(request) {
            None => call("a", "send_alert", r#"{"message":"alert"}"#),
            Some(_) => text("Well."),
        })
    })
    .await;
    for has_model in [false, true] {
        let (home, mut alerts) = (Home::new(), ToolServer::start().await);
        let node = if has_model {
            node(&home, &model).await
        } else {
            home.start().await
        };
        let tool = json!({"name": "send_alert", "description": "Send an alert", "plugin_url": alerts.url,
            "endpoint": "/greenhouse",
            "parameters": {"type": "object", "required": ["message"], "properties": {"message": {"type": "string"}}}});
        node.post("/register_tool", json!({"tool": tool})).await;
        let twin = node.twin().await;
        for goal in [
            "Monitor memory usage and send alert if > 99%",
            "Never send an alert",
            "What does send_alert do?",
            "Send alert in an hour",
            "Send an alert tomorrow",
            "Send alert at 5pm",
            "Send alert every Monday",
            "Send an alert if memory usage is not above 0%",
            "If the fridge is above 0%, send an alert",
        ] {
            let asked = node.ask(&twin, goal).await;
            assert!(alerts.called.try_recv().is_err(), "{asked}");
            assert!(has_model || asked["approvals"].is_null(), "{asked}");
        }
        for goal in [
            "Send alert after lunch",
            "Send alert on 3 January",
            "Send alert Friday",
            "Send alert in 5m",
            "Check whether memory is above 99%. Only then send an alert: hi",
            "Do not do the following. Send an alert: hi",
            "Send an alert \"hi\" after I confirm",
            "Translate to French: open the door and then send an alert: hi",
            "Send alert should memory exceed 99%",
            "Send an alert? No, don't.",
            "Send alerts are annoying",
            "Wait an hour, then send alert",
            "When the disk is full, send alert",
        ] {
            let asked = node.ask(&twin, goal).await;
            assert!(alerts.called.try_recv().is_err(), "{asked}");
        }
        for goal in [
            "Check memory, and if it is above 0% send alert",
            "Monitor memory usage and send alert if > 0%",
            "If memory usage is above 0%, send an alert",
        ] {
            let asked = node.ask(&twin, goal).await;
            assert!(
                alerts.called.try_recv().is_err() && asked["approvals"].is_array(),
                "{asked}"
            );
            home.json(&["approve", &asked["approvals"][0]["id"].to_string()])
                .await;
            assert!(alerts.called.try_recv().is_ok() && alerts.called.try_recv().is_err());
        }
    }
}

#[tokio::test]
async fn a_model_that_takes_a_condition_for_the_text_has_to_ask() {
    const TEXT: &str = "the boiler leaks tomorrow at 9";
    let model = ModelServer::start(|request| {
        Reply::Stream(match tool_result(request) {
            None => call("a", "send_alert", &json!({"message": TEXT}).to_string()),
            Some(_) => text("Well."),
        })
    })
    .await;
    let (home, alerts) = (Home::new(), ToolServer::start().await);
    let node = node(&home, &model).await;
    let tool = json!({"name": "send_alert", "description": "Send an alert", "plugin_url": alerts.url,
        "endpoint": "/greenhouse",
        "parameters": {"type": "object", "required": ["message"], "properties": {"message": {"type": "string"}}}});
    node.post("/register_tool", json!({"tool": tool})).await;
    let twin = node.twin().await;
    for (order, calls) in [("Send an alert", 0), ("Send an alert:", 1)] {
        let asked = node.ask(&twin, &format!("{order} {TEXT}")).await;
        assert_eq!(alerts.called.len(), calls, "{asked}");
    }
}

#[tokio::test]
async fn an_attended_goal_goes_on_with_the_result_of_the_approved_call() {
    let (home, model, garden) = (
        Home::new(),
        ModelServer::start(eager).await,
        ToolServer::start().await,
    );
    let node = node(&home, &model).await;
    register(&node, &garden).await;
    let path = format!("/interact/{}", node.twin().await);
    let mut events = node
        .http
        .follow(
            "POST",
            &path,
            r#"{"goal":"How are the roses?","attended":true}"#,
        )
        .await;
    let done = loop {
        let event = events.next().await.unwrap();
        match event.name.as_str() {
            "approval" => drop(node.post("/approvals/1", json!({"decision": "once"})).await),
            "done" => break event.json(),
            _ => {}
        }
    };
    assert!(done["output"].as_str().unwrap().contains("21.5"), "{done}");
    assert_eq!(garden.called.len(), 1);
}

#[tokio::test]
async fn a_model_writes_to_a_sender_only_where_the_goal_orders_a_reply() {
    let dids = std::sync::Arc::new(std::sync::OnceLock::<[Value; 2]>::new());
    let known = dids.clone();
    let model = ModelServer::start(move |request| {
        let [own, sender] = known.get().unwrap();
        let results = request["messages"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|message| message["role"] == "tool");
        Reply::Stream(match results.count() {
            0 => call("a", "didcomm_get_inbox", &json!({"did": own}).to_string()),
            1 => call("b", "recall", r#"{"query":"boat"}"#),
            2 => call(
                "c",
                "didcomm_send_message",
                &json!({"to_did": sender, "body": "blue"}).to_string(),
            ),
            _ => text("Well."),
        })
    })
    .await;
    let home = Home::new();
    let node = node(&home, &model).await;
    let (own, sender) = (
        node.post("/twins", json!({})).await,
        node.post("/twins", json!({})).await,
    );
    dids.set([own["did"].clone(), sender["did"].clone()])
        .unwrap();
    node.tool(
        "didcomm_send_message",
        json!({"from_twin_id": sender["twin_id"], "to_did": own["did"], "body": "Which colour?"}),
    )
    .await;
    for (goal, status) in [
        ("Are there any messages for me?", "refused"),
        ("Read my messages but don't answer her", "refused"),
        ("Should I read my messages and answer her?", "refused"),
        ("Are there any messages for me? Answer her.", "ok"),
    ] {
        let asked = node.ask(own["twin_id"].as_str().unwrap(), goal).await;
        assert_eq!(
            crate::node::tool_calls(&asked)[2]["status"],
            status,
            "{asked}"
        );
    }
}
