//! Example requests and annotations of registered tools.

use serde_json::{Value, json};

use crate::node::{Home, Node};

async fn listed(node: &Node, name: &str) -> Value {
    let tools = node.get("/tools").await;
    let mut tools = tools.as_array().unwrap().iter();
    tools.find(|tool| tool["name"] == name).unwrap().clone()
}

#[tokio::test]
async fn examples_and_annotations_are_checked_listed_and_outlast_a_restart() {
    let home = Home::new();
    let node = home.start().await;
    let with_city = json!({"request": "Is it cold in Oslo?", "parameters": {"city": "Oslo"}});
    let mut request = json!({"tool": {
        "name": "weather", "plugin_url": "http://127.0.0.1:9",
        "parameters": {"type": "object", "properties": {"city": {"type": "string", "format": "place"}}},
        "annotations": {"readOnlyHint": true},
        "examples": ["Will it rain?", "Do I need a coat?", "Is it windy?", with_city],
    }});
    node.post("/register_tool", request.clone()).await;
    request["tool"]["examples"][3]["parameters"] = json!({"town": "Oslo"});
    assert_eq!(node.http.post("/register_tool", &request).await.status, 422);
    node.kill().await;

    let node = home.start().await;
    let weather = listed(&node, "weather").await;
    assert_eq!(weather["read_only"], true);
    assert_eq!(weather["examples"][0], json!({"request": "Will it rain?"}));
    assert_eq!(weather["examples"][3], with_city);
    let calculator = listed(&node, "calculator").await;
    assert_eq!(calculator["examples"].as_array().unwrap().len(), 3);
    assert!(calculator["example_count"].as_u64() > Some(3));
}
