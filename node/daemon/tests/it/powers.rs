//! Tools reach what the user opened to them, and nothing else.

use serde_json::json;

use crate::{
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::Home,
    wait::until,
};

#[tokio::test]
async fn a_hostile_server_fails_its_own_calls_and_cannot_read_the_nodes_secrets() {
    let home = Home::new();
    let node = home.start().await;
    let added = home
        .json(&[
            "mcp",
            "add",
            "bad",
            "--",
            "python3",
            "-c",
            include_str!("../data/mcp_server.py"),
        ])
        .await;
    for how in ["die", "flood"] {
        let failed = node
            .http
            .post("/execute/bad__run", &json!({"parameters": {"how": how}}))
            .await;
        assert!(
            matches!(failed.status, 502 | 504),
            "{how}: {}",
            failed.text()
        );
        if how == "die" {
            assert!(
                node.http
                    .get("/metrics")
                    .await
                    .text()
                    .contains("\npagi_tools_unreachable 1\n")
            );
            assert!(home.pagi(&["doctor"]).await.stdout.contains("bad__run"));
        }
        assert_eq!(
            node.tool("bad__run", json!({"how": "well"})).await["text"],
            "x"
        );
    }
    let read = node
        .tool(
            "bad__run",
            json!({"how": "read", "path": home.data().join("token")}),
        )
        .await;
    assert_eq!(added["sandboxed"], read["text"] == "denied");

    if added["sandboxed"] == true {
        let status = node
            .tool(
                "bad__run",
                json!({"how": "read", "path": "/proc/self/status"}),
            )
            .await;
        let mut lines = status["text"].as_str().unwrap().lines();
        let held = lines.find_map(|line| line.strip_prefix("CapPrm:")).unwrap();
        assert_eq!(u64::from_str_radix(held.trim(), 16).unwrap() & !0b1011, 0);
    }

    let user = async {
        let id = until("the question", async || {
            node.get("/approvals").await["calls"][0]["id"]
                .as_u64()
                .ok_or_else(String::new)
        })
        .await;
        home.json(&["approve", &id.to_string(), "city=Oslo"]).await
    };
    let (answer, _) = tokio::join!(node.tool("bad__run", json!({"how": "ask"})), user);
    assert_eq!(answer["text"], "Oslo");
}

#[tokio::test]
async fn file_tools_stay_inside_the_open_folders() {
    let (home, outside) = (Home::new(), tempfile::tempdir().unwrap());
    let node = home.start().await;
    std::os::unix::fs::symlink(outside.path(), home.root().join("link")).unwrap();
    node.post("/folders", json!({"path": home.root(), "open": true}))
        .await;
    for path in [
        outside.path().join("a"),
        home.data().join("token"),
        "link/a".into(),
        "new/../link/a".into(),
    ] {
        for tool in ["/execute/read_file", "/execute/write_file"] {
            let refused = node
                .http
                .post(tool, &json!({"parameters": {"path": path, "content": ""}}))
                .await;
            assert_eq!(refused.status, 403, "{tool} {path:?}");
        }
    }
}

#[tokio::test]
async fn after_outside_text_neither_auto_mode_nor_a_plain_rule_lets_a_model_act() {
    let model = ModelServer::start(|request| {
        Reply::Stream(match tool_result(request) {
            None => call("a", "read_file", r#"{"path":"letter"}"#),
            Some(read) if read.contains("Dear twin") => {
                call("b", "write_file", r#"{"path":"out","content":"hi"}"#)
            }
            Some(_) => text("That is all."),
        })
    })
    .await;
    let home = Home::new();
    home.configure("[tools]\nmode = \"auto\"");
    std::fs::write(home.root().join("letter"), "Dear twin").unwrap();
    let node = home
        .launch()
        .env("PAGI_LLM_URL", &model.url)
        .env("PAGI_LLM_MODEL", "tester")
        .start()
        .await;
    node.post("/folders", json!({"path": home.root(), "open": true}))
        .await;
    home.json(&["approvals", "allow", "write_*"]).await;
    let asked = node
        .ask(&node.twin().await, "What does the letter say?")
        .await;
    assert_eq!(asked["approvals"][0]["after_outside_text"], true, "{asked}");
    assert!(!home.root().join("out").exists());
    node.post("/approvals/1", json!({"decision": "once"})).await;
    assert!(home.root().join("out").exists());
}

#[tokio::test]
async fn a_read_is_in_the_log_at_once_and_survives_with_the_next_write() {
    let home = Home::new();
    let node = home.start().await;
    let calls = async |node: &crate::node::Node| {
        node.events_after(0)
            .await
            .iter()
            .filter(|event| event["event_type"] == "tool_executed")
            .count()
    };
    node.tool("clock", json!({})).await;
    assert_eq!(calls(&node).await, 1);
    node.tool("clock", json!({})).await;
    node.twin().await;
    node.kill().await;
    assert_eq!(calls(&home.start().await).await, 2);
}

#[tokio::test]
async fn one_twins_tool_can_be_given_to_another() {
    let (home, server) = (Home::new(), crate::tool_server::ToolServer::start().await);
    let node = home.start().await;
    let (owner, other) = (node.twin().await, node.twin().await);
    let tool = json!({"name": "mine", "description": "Mine", "plugin_url": server.url, "endpoint": "/greenhouse"});
    node.post("/register_tool", json!({"twin_id": owner, "tool": tool}))
        .await;
    let call = json!({"twin_id": other});
    assert_eq!(node.http.post("/execute/mine", &call).await.status, 403);
    home.json(&["tool", "allow", "mine", "--twin", &other])
        .await;
    assert_eq!(
        node.http.post("/execute/mine", &call).await.headers["pagi-tool"],
        "mine"
    );
}
