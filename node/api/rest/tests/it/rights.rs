//! Tokens with rights, and the listener for phones.

use std::{net::SocketAddr, os::unix::fs::PermissionsExt, path::Path};

use pagi_control::{ControlConfig, ControlError, serve};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use crate::{
    DEADLINE, Running, SECRET,
    client::{Client, status_of},
    config, start, start_with, until,
};

/// All that is open below `admin`: rights, whether for one twin too, method and paths.
const GRANTED: &[(&str, bool, &str, &str)] = &[
    ("", true, "GET", "/whoami /twins /approvals /events"),
    ("", true, "POST", "/ui/logins /ui/logout"),
    (
        "read",
        true,
        "GET",
        "/events/log /twins/t1 /twins/t1/did /memory/t1 /memory/t1/search /emotion/t1 /tools/t1 \
         /messages/t1 /messages/t1/sent /contacts/t1 /schedules /schedules/runs",
    ),
    (
        "read",
        false,
        "GET",
        "/status /audit /usage /tools /models /halt /network /peers /mo /swarm /swarm/twins /swarm/members \
         /swarm/tasks /swarm/tasks/task_id /playbook /playbook/log /playbook/diff /artifacts /artifacts/cid",
    ),
    ("ask", true, "POST", "/interact/t1 /plan"),
    ("approve", true, "POST", "/approvals/approval"),
    ("ask approve", true, "DELETE", "/schedules/schedule"),
    (
        "ask approve",
        true,
        "POST",
        "/memory/t1 /memory/t1/forget /messages/t1 /messages/t1/read /schedules \
         /schedules/schedule/pause /schedules/schedule/resume /interact/t1/stop",
    ),
];

fn showing(client: &Client, made: &Value) -> Client {
    client.with(
        "authorization",
        &format!("Bearer {}", made["token"].as_str().unwrap()),
    )
}

async fn create(server: &Running, name: &str, rights: &str, twin: Option<&str>) -> Value {
    let rights: Vec<_> = rights.split(' ').collect();
    let grant = json!({"name": name, "rights": rights, "twin_id": twin});
    server.client().post("/tokens", &grant).await.json()
}

fn code_of(link: &Value) -> Value {
    json!({"code": link["url"].as_str().unwrap().split('=').nth(1)})
}

#[tokio::test]
async fn every_route_is_closed_to_a_token_unless_it_is_listed_here() {
    let server = start().await;
    for _ in ["t1", "t2"] {
        server.client().send("POST", "/twins", "").await;
    }
    let mut routes =
        Vec::from(["GET", "POST", "DELETE"].map(|method| (method.to_owned(), "/mcp".to_owned())));
    for (template, item) in pagi_control::openapi()["paths"].as_object().unwrap() {
        let path = template.replace("{twin_id}", "t1").replace(['{', '}'], "");
        let guarded = item
            .as_object()
            .unwrap()
            .iter()
            .filter(|(_, row)| row["security"].is_null());
        routes.extend(guarded.map(|(method, _)| (method.to_uppercase(), path.clone())));
    }
    assert!(routes.len() > 100);
    for rights in ["read", "ask", "approve", "read ask approve"] {
        for twin in [None, Some("t1"), Some("t2")] {
            let user = showing(
                &server.stranger(),
                &create(&server, "u", rights, twin).await,
            );
            for (method, path) in &routes {
                let granted = GRANTED.iter().any(|(needs, per_twin, by, paths)| {
                    by == method
                        && paths.split(' ').any(|listed| listed == path)
                        && needs.split(' ').all(|right| rights.contains(right))
                        && twin
                            .is_none_or(|own| *per_twin && (own == "t1" || !path.contains("/t1")))
                });
                let status = user.open(method, path, "").await.status();
                assert!(
                    status != 401 && (status != 403) == granted,
                    "{method} {path} with {rights} for {twin:?}: {status}"
                );
            }
            server.client().send("DELETE", "/tokens/u", "").await;
        }
    }
}

#[tokio::test]
async fn no_token_gets_into_the_conversation_of_another() {
    let server = start().await;
    server.client().send("POST", "/twins", "").await;
    let reached = async |client: &Client, conversation: Value| {
        let goal = json!({"goal": "name the conversation", "conversation": conversation});
        client.post("/interact/t1", &goal).await.json()["output"].take()
    };
    let anna = showing(
        &server.stranger(),
        &create(&server, "anna", "ask", None).await,
    );
    let ben = showing(
        &server.stranger(),
        &create(&server, "ben", "ask", None).await,
    );
    let hers = reached(&anna, Value::Null).await;
    assert_eq!(reached(&anna, Value::Null).await, hers);
    assert_ne!(reached(&server.client(), Value::Null).await, hers);
    for guess in [Value::Null, hers.clone()] {
        assert_ne!(reached(&ben, guess).await, hers);
    }
}

#[tokio::test]
async fn a_login_has_its_makers_rights_and_ends_by_logout_or_with_its_maker() {
    let server = start().await;
    let anna = showing(
        &server.stranger(),
        &create(&server, "anna", "read", None).await,
    );
    let code = async || code_of(&anna.post("/ui/logins", &json!({})).await.json());
    let unused = code().await;
    for logs_out in [true, false] {
        let browser = showing(&anna, &anna.post("/ui/session", &code().await).await.json());
        browser.get("/settings").await.problem(403, "forbidden");
        let mut events = browser.follow("GET", "/events", "").await;
        match logs_out {
            true => browser.send("POST", "/ui/logout", "").await,
            false => server.client().send("DELETE", "/tokens/anna", "").await,
        };
        assert_eq!(events.next().await.unwrap().json()["status"], 401);
        assert_eq!(events.next().await, None);
        assert_eq!(browser.get("/whoami").await.status, 401);
        assert_eq!(anna.get("/whoami").await.status == 200, logs_out);
    }
    assert_eq!(anna.post("/ui/session", &unused).await.status, 401);
}

#[tokio::test]
async fn revoking_ends_a_held_back_request_and_an_mcp_connection() {
    let server = start().await;
    let upgrade = format!(
        "Connection: upgrade\r\nUpgrade: {}",
        pagi_api::mcp::STDIO_UPGRADE
    );
    for (line, headers, status) in [
        (
            "POST /twins",
            "Expect: 100-continue\r\nContent-Length: 2",
            100,
        ),
        ("GET /mcp", upgrade.as_str(), 101),
    ] {
        let made = create(&server, "root", "admin", None).await;
        let token = made["token"].as_str().unwrap();
        let head = format!(
            "{line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token}\r\n{headers}\r\n\r\n"
        );
        let (mut stream, mut answer) = (
            TcpStream::connect(server.addr()).await.unwrap(),
            vec![0; 12],
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(status_of(&answer), status);
        server.client().send("DELETE", "/tokens/root", "").await;
        assert!(
            timeout(DEADLINE, stream.read_to_end(&mut answer))
                .await
                .is_ok()
        );
    }
    assert!(server.node.writes().is_empty());
}

#[tokio::test]
async fn a_grant_that_could_be_misread_is_refused() {
    let server = start().await;
    for (grant, status) in [
        (
            json!({"name": "a", "rights": ["admin"], "twin_id": "t1"}),
            422,
        ),
        (json!({"name": "a", "rights": ["read"], "twin": "t1"}), 422),
        (json!({"name": "a", "rights": ["read"], "twin_id": ""}), 404),
        (json!({"name": "..", "rights": ["read"]}), 422),
        (json!({"name": "owner", "rights": ["read"]}), 409),
    ] {
        assert_eq!(
            server.client().post("/tokens", &grant).await.status,
            status,
            "{grant}"
        );
    }
    let wish = json!({"grant": {"name": "a", "rights": ["admin"]}, "address": "127.0.0.1"});
    assert_eq!(server.client().post("/phones", &wish).await.status, 422);
}

fn keeping(file: &Path) -> ControlConfig {
    ControlConfig {
        access_file: Some(file.into()),
        ..config()
    }
}

#[tokio::test]
async fn a_phone_pairs_once_outlasts_a_restart_and_is_thrown_out() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("access.json");
    let server = start_with(keeping(&file)).await;
    let owner = server.client();
    assert_eq!(owner.get("/phones").await.json()["url"], Value::Null);
    let wish = json!({"grant": {"name": "p", "rights": ["approve"]}, "address": "127.0.0.1"});
    let replaced = code_of(&owner.post("/phones", &wish).await.json());
    let pairing = owner.post("/phones", &wish).await.json();
    let address: SocketAddr = pairing["url"]
        .as_str()
        .unwrap()
        .split('/')
        .nth(2)
        .unwrap()
        .parse()
        .unwrap();
    let stranger = Client::tls(address, pairing["fingerprint"].as_str().unwrap());

    let (code, login) = (
        code_of(&pairing),
        code_of(&owner.post("/ui/logins", &json!({})).await.json()),
    );
    for (at, wrong) in [(&stranger, &replaced), (&stranger, &login), (&owner, &code)] {
        assert_eq!(at.post("/ui/session", wrong).await.status, 401);
    }
    let paired = stranger.post("/ui/session", &code).await.json();
    assert_eq!(stranger.post("/ui/session", &code).await.status, 401);
    let named = create(&server, "anna", "read", None).await;
    for (at, wrong) in [
        (&stranger, &json!({"token": SECRET})),
        (&stranger, &named),
        (&owner, &paired),
    ] {
        assert_eq!(showing(at, wrong).get("/whoami").await.status, 401);
    }
    for path in ["/metrics", "/receive", "/mcp"] {
        assert_eq!(stranger.get(path).await.status, 401);
    }
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(
        [&named, &paired]
            .iter()
            .all(|made| !text.contains(made["token"].as_str().unwrap()))
    );
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    server.control.shutdown(DEADLINE).await;
    let server = start_with(keeping(&file)).await;
    let phone = showing(&stranger, &paired);
    assert_eq!(phone.send("POST", "/ui/logins", "").await.status, 403);
    let mut events = phone.follow("GET", "/events", "").await;
    for source in ["executive", "approvals"] {
        let event = json!({"event_type": "goal_received", "source": source, "payload": "private"});
        server.client().post("/publish", &event).await;
    }
    let hint = events.next().await.unwrap();
    assert!(hint.json()["source"] == "approvals" && !hint.data.contains("private"));
    server.client().send("DELETE", "/phones/p", "").await;
    assert_eq!(events.next().await.unwrap().json()["status"], 401);
    until("the port closes", || {
        std::net::TcpStream::connect(address).is_err()
    })
    .await;

    std::fs::write(&file, "{").unwrap();
    let broken = serve(keeping(&file), server.node).await;
    assert!(matches!(broken, Err(ControlError::AccessFile { .. })));
}
