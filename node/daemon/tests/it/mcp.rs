//! Tools of a real MCP server: `mcp-server-time`, as its makers publish it. Where it cannot be installed, the test
//! says so and ends.

use std::{path::Path, process::Command};

use serde_json::json;

use crate::node::Home;

const PACKAGE: &str = "mcp-server-time==2026.10.19";

/// Installs the server into the target folder, unless an earlier run did; gives its program.
fn installed() -> Option<String> {
    let venv = Path::new(env!("CARGO_TARGET_TMPDIR")).join(PACKAGE.replace("==", "-"));
    // A virtual environment holds absolute paths, so one that was moved or lost its Python is made again.
    let (marker, path) = (venv.join("installed"), venv.display().to_string());
    let is_usable = std::fs::read_to_string(&marker).is_ok_and(|marked| marked == path)
        && venv.join("bin/python").exists();
    let done = |command: &mut Command| command.output().is_ok_and(|done| done.status.success());
    let install = || {
        done(
            Command::new("python3")
                .args(["-m", "venv", "--clear"])
                .arg(&venv),
        ) && done(Command::new(venv.join("bin/pip")).args(["install", "--quiet", PACKAGE]))
            && std::fs::write(&marker, &path).is_ok()
    };
    if is_usable || install() {
        return Some(venv.join("bin/mcp-server-time").display().to_string());
    }
    eprintln!("skipped, since mcp-server-time cannot be installed");
    None
}

#[tokio::test]
async fn the_tools_of_a_real_server_are_used_and_it_is_started_again_after_it_broke() {
    let home = Home::new();
    let Some(program) = installed() else {
        return;
    };
    let node = home.start().await;
    let args = [
        "mcp",
        "add",
        "time",
        "--env",
        "MARK=pagi-test",
        "--",
        &program,
    ];
    let added = home.json(&args).await;
    let tools = added["tools"].as_array().unwrap();
    assert!(tools.contains(&json!("time__convert_time")), "{added}");

    let question =
        json!({"source_timezone": "Europe/Berlin", "time": "12:00", "target_timezone": "UTC"});
    let answer = node.tool("time__convert_time", question.clone()).await;
    assert!(answer.to_string().contains("Europe/Berlin"), "{answer}");
    let wrong =
        json!({"source_timezone": "Nowhere/At_All", "time": "12:00", "target_timezone": "UTC"});
    let refused = node
        .http
        .post("/execute/time__convert_time", &json!({"parameters": wrong}))
        .await;
    assert!(refused.status >= 400, "{refused:?}");

    // Somebody kills it; the next call works.
    let killed = Command::new("pkill")
        .args(["-KILL", "-f", &program])
        .status();
    assert!(killed.unwrap().success());
    let _ = node
        .http
        .post(
            "/execute/time__convert_time",
            &json!({"parameters": question}),
        )
        .await;
    let answer = node.tool("time__convert_time", question.clone()).await;
    assert!(answer.to_string().contains("Europe/Berlin"), "{answer}");

    // After a restart it is there without being started.
    node.terminate().await;
    let node = home.start().await;
    assert_eq!(home.json(&["mcp", "list"]).await[0]["name"], "time");
    node.tool("time__convert_time", question).await;

    // Another server of its name does not inherit what was decided about its tools.
    let tools_of_twin = format!("/tools/{}", node.twin().await);
    let is_allowed = async || {
        let tools = node.get(&tools_of_twin).await;
        let mut tools = tools.as_array().unwrap().iter();
        let tool = tools.find(|tool| tool["name"] == "time__convert_time");
        tool.unwrap()["allowed"] == true
    };
    let at_first = is_allowed().await;
    let mut decide = vec!["tool", "allow", "time__convert_time"];
    decide.extend(at_first.then_some("--deny"));
    home.json(&decide).await;
    assert_ne!(is_allowed().await, at_first);
    home.json(&["mcp", "remove", "time"]).await;
    assert_eq!(home.json(&["mcp", "list"]).await, json!([]));
    home.json(&args).await;
    assert_eq!(is_allowed().await, at_first);
}

#[tokio::test]
async fn a_server_that_ends_early_is_quoted() {
    let home = Home::new();
    let _node = home.start().await;
    let script = "echo 'no key was given' >&2; exit 3";
    let failed = home
        .pagi(&["mcp", "add", "bad", "--", "sh", "-c", script])
        .await;
    assert!(failed.complaint(1).contains("no key was given"));
    let missing = home
        .pagi(&["mcp", "add", "bad", "--", "/no/such/program"])
        .await;
    assert!(missing.complaint(1).contains("/no/such/program"));
}

#[tokio::test]
async fn no_connection_outlives_its_server() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    let home = Home::new();
    let _node = home.start().await;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        drop(listener);
        while stream.read(&mut [0; 8192]).await.is_ok_and(|read| read > 0) {
            let _ = stream
                .write_all(b"HTTP/1.1 500 No\r\ncontent-length: 0\r\n\r\n")
                .await;
        }
    });
    home.pagi(&["mcp", "add", "remote", &url]).await;
    home.pagi(&["mcp", "remove", "remote"]).await;
    // A pool keeps an idle connection for 90 s.
    tokio::time::timeout(std::time::Duration::from_secs(60), server)
        .await
        .expect("the connection is closed")
        .unwrap();
}
