//! The node as an MCP server. `scripts/interop/mcp` tries it with the official clients.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use crate::{node::Home, program::command};

/// Calls a tool through `pagi mcp serve`, and returns its structured result.
async fn call(home: &Home, name: &str, arguments: Value) -> Value {
    let mut serve = command(home.root())
        .arg("--data-dir")
        .arg(home.data())
        .args(["mcp", "serve"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let meta = json!({"io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientInfo": {"name": "test", "version": "1"},
        "io.modelcontextprotocol/clientCapabilities": {}});
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call",
        "params": {"name": name, "arguments": arguments, "_meta": meta}});
    serve
        .stdin
        .as_mut()
        .unwrap()
        .write_all(format!("{request}\n").as_bytes())
        .await
        .unwrap();
    let line = BufReader::new(serve.stdout.as_mut().unwrap())
        .lines()
        .next_line()
        .await
        .unwrap()
        .unwrap();
    assert!(serve.wait().await.unwrap().success());
    let mut answer: Value = serde_json::from_str(&line).unwrap();
    assert!(
        answer["result"]["content"][0]["text"].is_string(),
        "{answer}"
    );
    answer["result"]["structuredContent"].take()
}

#[tokio::test]
async fn a_client_reads_freely_and_acts_only_with_the_users_word() {
    let home = Home::new();
    let node = home.start().await;
    node.twin().await;
    assert_eq!(node.stranger().post("/mcp", &json!({})).await.status, 401);
    call(&home, "remember", json!({"content": "The boat is blue"})).await;
    assert_eq!(
        call(&home, "recall", json!({"query": "boat"})).await["memories"][0]["content"],
        "The boat is blue"
    );
    assert!(call(&home, "hive_pull", json!({})).await["playbook"].is_string());
    assert_eq!(
        call(&home, "ask_twin", json!({"goal": "Calculate 6 * 7"})).await["status"],
        "completed"
    );
    let did = call(&home, "list_known_twins", json!({})).await["twins"][0]["did"].take();

    let approved = async |tool, arguments| {
        let id = call(&home, tool, arguments).await["approval_id"].take();
        let id_text = id.to_string();
        let approve = ["approve", &id_text];
        tokio::join!(
            call(&home, "wait_for_approval", json!({"id": id})),
            home.json(&approve)
        )
        .0
    };
    let stored = approved("ipfs_add", json!({"text": "hello"})).await;
    let proposed = approved(
        "hive_push",
        json!({"lesson": "Name the unit of each figure.", "reason": "It was missing."}),
    )
    .await;
    assert!(proposed["cid"].is_string(), "{proposed}");

    // From the user this goal would be its own permission.
    let goal = format!("Send a message to {}: hello", did.as_str().unwrap());
    let asked = call(&home, "ask_twin", json!({"goal": goal})).await;
    assert_eq!(asked["approvals"][0]["approval_id"], 3, "{asked}");
    home.json(&["deny", "3"]).await;
    assert_eq!(
        call(&home, "wait_for_approval", json!({"id": 3})).await["state"],
        "refused"
    );
    for (origin, waits) in [("user", true), ("mcp", false)] {
        home.json(&["approvals", "allow", "ipfs_add", "--origin", origin])
            .await;
        assert_eq!(
            call(&home, "ipfs_add", json!({"text": "more"})).await["cid"].is_null(),
            waits
        );
    }

    // After what others wrote, the rule is not enough.
    assert_eq!(
        call(&home, "ipfs_cat", json!({"cid": stored["cid"]})).await["text"],
        "hello"
    );
    assert_eq!(
        call(&home, "didcomm_get_inbox", json!({})).await["messages"],
        json!([])
    );

    assert!(call(&home, "ipfs_add", json!({"text": "more"})).await["approval_id"].is_u64());
}

#[tokio::test]
async fn a_rule_can_block_the_goals_of_clients() {
    let home = Home::new();
    let node = home.start().await;
    node.twin().await;
    home.json(&["approvals", "block", "ask_twin"]).await;
    let asked = call(&home, "ask_twin", json!({"goal": "Calculate 6 * 7"})).await;
    assert!(
        asked["error"].is_string() && asked["output"].is_null(),
        "{asked}"
    );
}
