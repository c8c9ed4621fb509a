//! Skills, events and servers that come from elsewhere.

use serde_json::json;

use crate::{node::Home, wait::until};

#[tokio::test]
async fn what_one_node_learned_is_a_signed_skill_on_another() {
    let (here, there) = (Home::new(), Home::new());
    let first = here.start().await;
    let second = there.launch().bootstrap(&first).start().await;
    first
        .ask(&first.twin().await, "How full is the disk?")
        .await;
    let exported = until("a lesson", async || {
        let done = here
            .pagi(&[
                "--json",
                "skill",
                "export",
                "--out",
                here.root().to_str().unwrap(),
            ])
            .await;
        if done.code == Some(0) {
            Ok(done.document())
        } else {
            Err(done.stderr)
        }
    })
    .await;
    let cid = exported["cid"].as_str().unwrap();

    let mut forged: serde_json::Value =
        serde_json::from_str(&there.pagi(&["ipfs", "cat", cid]).await.stdout).unwrap();
    forged["files"]["extra"] = json!("");
    let forged = second
        .tool("ipfs_add", json!({"text": forged.to_string()}))
        .await;
    there
        .pagi(&["skill", "install", forged["cid"].as_str().unwrap()])
        .await
        .complaint(1);
    there
        .pagi(&["skill", "install", cid, "--author", &second.ready.did])
        .await
        .complaint(1);

    assert_eq!(
        there.json(&["skill", "install", cid]).await["author"],
        exported["author"]
    );
    assert!(
        std::fs::read_to_string(there.data().join("skills/swarm-lessons/SKILL.md"))
            .unwrap()
            .contains("system_monitor")
    );

    until("a shared event", async || {
        first
            .post(
                "/publish",
                json!({"event_type": "door.opened", "shared": true}),
            )
            .await;
        let arrived = second
            .events_after(0)
            .await
            .iter()
            .any(|event| event["event_type"] == "door.opened");
        arrived.then_some(()).ok_or_else(String::new)
    })
    .await;
}

#[tokio::test]
async fn servers_of_other_clients_are_shown_first_and_their_secrets_never() {
    let home = Home::new();
    let node = home.start().await;
    let args = json!(["-c", include_str!("../data/mcp_server.py")]);
    let server = json!({"command": "python3", "args": args, "env": {"KEY": "${UNSET:-swordfish}", "PORT": 1}});
    for (file, text) in [
        (
            ".cursor/mcp.json",
            json!({"mcpServers": {"My Server": server, "off": {"disabled": true}}}).to_string(),
        ),
        (
            ".claude.json",
            format!("// mine\n{{\"servers\": {{\"org/second\": {server},}},}}"),
        ),
        (
            ".codex/config.toml",
            format!("[mcp_servers.third]\ncommand = 'python3'\nargs = {args}"),
        ),
    ] {
        let path = home.root().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let shown = home.json(&["mcp", "import", "--dry-run"]).await.to_string();
    assert!(shown.contains("KEY") && !shown.contains("swordfish"));
    assert_eq!(home.pagi(&["mcp", "import"]).await.code, Some(1));
    assert_eq!(node.get("/mcp/servers").await, json!([]));
    home.json(&["mcp", "import", "--yes"]).await;
    for server in ["My-Server", "second", "third"] {
        node.tool(&format!("{server}__run"), json!({"how": "well"}))
            .await;
    }
    assert!(
        !std::fs::read_to_string(home.data().join("config.toml"))
            .unwrap()
            .contains("swordfish")
    );
}
