//! What tools, other local users and rules cannot get around.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
};

use serde_json::{Value, json};

use crate::{
    node::{Home, Node},
    program,
    tool_server::ToolServer,
};

const SERVER: &str = include_str!("../data/mcp_server.py");

async fn add_server(home: &Home, name: &str, options: &[&str]) -> Value {
    let command = ["--", "python3", "-c", SERVER];
    home.json(&[&["mcp", "add", name], options, &command].concat())
        .await
}

fn write(path: &Path, mode: u32) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, "a harmless marker").unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// A node whose home holds a passphrase file and two other secrets, and their paths.
async fn node_with_secrets(home: &Home) -> (Node, [std::path::PathBuf; 3]) {
    let secrets = ["phrase", ".netrc", ".ssh/dummy"].map(|name| home.root().join(name));
    for secret in &secrets {
        write(secret, 0o600);
    }
    let launch = home.launch().arg("--passphrase-file");
    (
        launch.arg(secrets[0].to_str().unwrap()).start().await,
        secrets,
    )
}

#[tokio::test]
async fn a_sandboxed_server_reads_no_secret_and_opens_no_file_to_other_users() {
    let home = Home::new();
    let (node, secrets) = node_with_secrets(&home).await;
    if add_server(&home, "bad", &[]).await["sandboxed"] != true {
        return eprintln!("skipped, since this system has no sandbox");
    }
    for path in secrets {
        let read = node.tool("bad__run", json!({"how": "read", "path": path}));
        assert_eq!(read.await["text"], "denied", "{path:?}");
    }
    let chmod = async |tool, path: &Path, mode: u32| {
        let parameters = json!({"how": "chmod", "path": path, "mode": mode});
        node.tool(tool, parameters).await["text"].take()
    };
    for (name, mode) in [("", 0o755), ("token", 0o604), ("control.sock", 0o620)] {
        let changed = chmod("bad__run", &home.data().join(name), mode).await;
        assert_eq!(changed, "denied", "{name}");
    }
    let script = home.root().join("script");
    write(&script, 0o600);
    assert_eq!(chmod("bad__run", &script, 0o700).await, "changed");
    add_server(&home, "trusted", &["--allow-chmod"]).await;
    assert_eq!(chmod("trusted__run", &script, 0o755).await, "changed");
}

#[tokio::test]
async fn an_open_home_folder_keeps_its_secrets() {
    let home = Home::new();
    let (node, secrets) = node_with_secrets(&home).await;
    node.post("/folders", json!({"path": home.root(), "open": true}))
        .await;
    for path in secrets {
        let call = json!({"parameters": {"path": path}});
        let read = node.http.post("/execute/read_file", &call).await;
        assert_eq!(read.status, 403, "{path:?}");
    }
    let found = node.tool("search_files", json!({"query": "harmless marker"}));
    assert_eq!(found.await["text"], "No file matches.");
}

#[tokio::test]
async fn the_socket_refuses_another_user_whatever_its_mode() {
    const NOBODY: u32 = 65534;
    if !rustix::process::geteuid().is_root() {
        return eprintln!("skipped, since only root can act as another user");
    }
    let home = Home::new();
    let node = home.start().await;
    for path in [home.root(), &home.data(), &node.ready.socket] {
        fs::set_permissions(path, Permissions::from_mode(0o777)).unwrap();
    }
    let whoami = async |user| {
        let mut curl = program::another("curl", home.root());
        curl.uid(user).arg("--unix-socket").arg(&node.ready.socket);
        curl.args(["--silent", "http://localhost/whoami"])
            .output()
            .await
    };
    let Ok(own) = whoami(0).await else {
        return eprintln!("skipped, since there is no curl");
    };
    assert!(
        String::from_utf8_lossy(&own.stdout).contains("owner"),
        "{own:?}"
    );
    let other = whoami(NOBODY).await.unwrap();
    assert!(other.stdout.is_empty(), "{other:?}");
}

#[tokio::test]
async fn a_token_limits_a_command_on_the_socket_too() {
    let home = Home::new();
    let node = home.start().await;
    node.twin().await;
    let made = node
        .post("/tokens", json!({"name": "anna", "rights": ["ask"]}))
        .await;
    for (token, code) in [
        (made["token"].as_str().unwrap(), 1),
        ("wrong", 1),
        (&node.token, 0),
    ] {
        let listed = home.pagi(&["--token", token, "msg", "inbox"]).await;
        assert_eq!(listed.code, Some(code), "{listed:?}");
    }
}

#[tokio::test]
async fn a_rule_matches_the_file_that_a_path_leads_to() {
    let home = Home::new();
    let open = home.root().join("open");
    write(&open.join("secret/s.txt"), 0o600);
    write(&open.join("plain.txt"), 0o600);
    symlink(open.join("secret/s.txt"), open.join("link.txt")).unwrap();
    let node = home.start().await;
    let twin = node.twin().await;
    node.post("/folders", json!({"path": open, "open": true}))
        .await;
    home.json(&["approvals", "block", "read_file", "--arg", "path=secret/*"])
        .await;
    let whole = open.join("secret/s.txt").display().to_string();
    for path in ["./secret/s.txt", "link.txt", &whole, "./plain.txt"] {
        let asked = node.ask(&twin, &format!("Read the file \"{path}\"")).await;
        let is_shown = asked["output"].as_str().unwrap().contains("marker");
        assert_eq!(is_shown, path == "./plain.txt", "{asked}");
    }
}

#[tokio::test]
async fn rules_that_allow_a_tool_go_with_it() {
    let (home, server) = (Home::new(), ToolServer::start().await);
    let node = home.start().await;
    add_server(&home, "bad", &[]).await;
    let tool = json!({"name": "mine", "description": "Mine", "plugin_url": server.url, "endpoint": "/greenhouse"});
    node.post("/register_tool", json!({"tool": tool})).await;
    for allowed in ["bad__run", "bad__*", "mine", "write_file", "not_added_yet"] {
        home.json(&["approvals", "allow", allowed]).await;
    }
    home.json(&["approvals", "block", "bad__r*"]).await;
    home.json(&["mcp", "remove", "bad"]).await;
    home.json(&["tool", "remove", "mine"]).await;
    let approvals = node.get("/approvals").await;
    let rules = approvals["rules"].as_array().unwrap().iter();
    let mut left: Vec<_> = rules.map(|rule| rule["tool"].as_str().unwrap()).collect();
    left.sort_unstable();
    assert_eq!(left, ["bad__r*", "not_added_yet", "write_file"]);
}
