//! A model is shown the tools that fit, and can search for the others.

use serde_json::json;

use crate::{
    approvals::node,
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::Home,
};

#[tokio::test]
async fn a_hundred_wordy_tools_fit_the_budget_and_a_hidden_one_can_be_found() {
    let mut model = ModelServer::start(|request| {
        Reply::Stream(match tool_result(request) {
            None => call("a", "search_tools", r#"{"query":"zebras"}"#),
            Some(_) => text("Done."),
        })
    })
    .await;
    let home = Home::new();
    let node = node(&home, &model).await;
    for name in (0..98)
        .map(|n| format!("filler_{n}"))
        .chain(["water_roses".into(), "zebra_census".into()])
    {
        let wordy = "Lorem ipsum dolor. ".repeat(40);
        let parameters = json!({"type": "object", "required": ["a"], "properties": {"a": {"type": "string", "description": wordy}}});
        let tool = json!({"name": name, "description": wordy, "plugin_url": "http://127.0.0.1:9", "endpoint": "/", "parameters": parameters});
        node.post("/register_tool", json!({"tool": tool})).await;
    }
    node.ask(&node.twin().await, "The roses look dry").await;
    let shown: Vec<String> = model
        .asked()
        .iter()
        .map(|asked| asked.body["tools"].to_string())
        .collect();
    assert!(
        shown
            .iter()
            .all(|tools| tools.len() < 8000 && tools.contains("water_roses"))
    );
    let offered = r#""name":"zebra_census""#;
    assert!(
        shown[0].contains("zebra_census")
            && !shown[0].contains(offered)
            && shown[1].contains(offered)
    );
}
