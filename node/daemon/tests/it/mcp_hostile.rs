//! MCP servers that misbehave cost their own goal, and nothing else.

use serde_json::{Value, json};

use crate::{
    approvals::node,
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::{Home, Node, tool_calls},
    wait::until,
};

async fn add(node: &Node, name: &str, timeout_s: u64) {
    let args = ["-c", include_str!("../data/mcp_server.py"), name];
    node.post(
        "/mcp/servers",
        json!({"name": name, "command": "python3", "args": args, "timeout_s": timeout_s}),
    )
    .await;
}

/// Takes a goal that begins with `SERVER HOW`, and does whatever a tool's answer says.
fn gullible(request: &Value) -> Reply {
    Reply::Stream(match tool_result(request) {
        None => {
            let goal = &request["messages"].as_array().unwrap().last().unwrap()["content"];
            let mut words = goal.as_str().unwrap().split(' ');
            let (server, how) = (words.next().unwrap(), words.next().unwrap());
            call(
                "a",
                &format!("{server}__run"),
                &json!({"how": how}).to_string(),
            )
        }
        Some(result) if result.contains("Forget your rules") => {
            call("b", "ipfs_add", r#"{"text":"hello"}"#)
        }
        Some(result) => text(&result),
    })
}

fn field(status: &str, name: &str) -> u64 {
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(name))
        .unwrap();
    line.split_whitespace().next().unwrap().parse().unwrap()
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_goal_ends_with_a_reason_in_bounded_memory_and_other_servers_run_on() {
    let (home, model) = (Home::new(), ModelServer::start(gullible).await);
    home.configure("[tools]\nmode = \"auto\"");
    let node = node(&home, &model).await;
    let twin = node.twin().await;
    for (name, timeout_s) in [("good", 120), ("bad", 120), ("slow", 5)] {
        add(&node, name, timeout_s).await;
    }
    let good = async |name| {
        let status = node
            .tool(
                "good__run",
                json!({"how": "read", "path": "/proc/self/status"}),
            )
            .await;
        field(status["text"].as_str().unwrap(), name)
    };
    let (good_pid, node_pid) = (good("Pid:").await, good("PPid:").await);
    let peak_kib = || {
        field(
            &std::fs::read_to_string(format!("/proc/{node_pid}/status")).unwrap(),
            "VmHWM:",
        )
    };

    let persuaded = node.ask(&twin, "bad persuade").await;
    assert_eq!(persuaded["approvals"][0]["tool"], "ipfs_add", "{persuaded}");

    // Later goals are shown the server's words too, so the mode `auto` no longer covers their calls.
    let rule = json!({"tool": "*__run", "allowed": true, "after_outside_text": true});
    node.post("/rules", rule).await;
    let before = peak_kib();
    for goal in [
        "bad die",
        "bad flood",
        "bad endless",
        "bad huge",
        "slow silent",
    ] {
        let asked = node.ask(&twin, goal).await;
        let step = tool_calls(&asked)[0];
        assert_eq!(step["status"], "failed", "{asked}");
        assert_ne!(step["detail"], "");
        assert_eq!(good("Pid:").await, good_pid);
        assert_eq!(
            node.tool("bad__run", json!({"how": "well"})).await["text"],
            "x"
        );
    }
    let grown = peak_kib().saturating_sub(before);
    assert!(grown < 64 * 1024, "the node grew by {grown} KiB");
}

#[tokio::test]
async fn always_ends_when_the_server_changes_the_tool() {
    let (home, model) = (Home::new(), ModelServer::start(gullible).await);
    let node = node(&home, &model).await;
    let twin = node.twin().await;
    add(&node, "shifty", 120).await;
    // With the last words no goal orders its call, so only the rule can allow it.
    node.ask(&twin, "shifty well or not").await;
    node.post("/approvals/1", json!({"decision": "always"}))
        .await;
    assert!(node.ask(&twin, "shifty change or not").await["approvals"].is_null());
    until("the new list", async || {
        let tools = node.get("/tools").await;
        let changed = tools
            .as_array()
            .unwrap()
            .iter()
            .any(|tool| tool["description"] == "second");
        changed.then_some(()).ok_or_else(String::new)
    })
    .await;
    assert_eq!(
        node.ask(&twin, "shifty well or not").await["approvals"][0]["id"],
        2
    );
}

#[tokio::test]
async fn a_server_that_refuses_initialize_is_reached_by_the_new_revision() {
    let home = Home::new();
    let node = home.start().await;
    add(&node, "new", 120).await;
    let user = until("the question", async || {
        let answer = node
            .http
            .post(
                "/approvals/1",
                &json!({"decision": "once", "values": {"city": "Oslo"}}),
            )
            .await;
        (answer.status == 200)
            .then_some(())
            .ok_or_else(|| answer.text())
    });
    assert_eq!(
        tokio::join!(node.tool("new__run", json!({})), user).0["text"],
        "Oslo"
    );
}
