//! Several users of one node. The tests of `node/api/rest` walk all routes and pair a phone.

use serde_json::json;

use crate::{
    http::Http,
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::{Home, Node},
};

const REMIND: &str = "Remind me tomorrow at 9 to call Anna";

async fn create(home: &Home, args: &[&str]) -> String {
    let made = home.json(&[&["token", "create"], args].concat()).await;
    format!("Bearer {}", made["token"].as_str().unwrap())
}

fn user(node: &Node, bearer: &str) -> Http {
    node.stranger().with("authorization", bearer)
}

#[tokio::test]
async fn a_token_for_one_twin_sees_and_does_nothing_of_another() {
    let home = Home::new();
    let node = home.start().await;
    let (other, own) = (node.twin().await, node.twin().await);
    let anna = user(
        &node,
        &create(
            &home,
            &["anna", "--rights=read,ask,approve", "--twin", &own],
        )
        .await,
    );
    let mut events = anna.follow("GET", "/events?twin_id=", "").await;

    let mut ran = node
        .http
        .follow("GET", "/events?event_type=schedule_ran", "")
        .await;
    let theirs =
        json!({"when": "in 1 second", "goal": "Remind me of the secret", "twin_id": other});
    assert_eq!(node.http.post("/schedules", &theirs).await.status, 201);
    ran.next().await.unwrap();
    node.post(
        &format!("/interact/{other}"),
        json!({"goal": REMIND, "origin": "mcp"}),
    )
    .await;
    node.post(
        "/rules",
        json!({"tool": "x", "allowed": true, "twin_id": other}),
    )
    .await;
    for path in [
        "/twins",
        "/approvals",
        "/schedules",
        "/schedules/runs?schedule=1",
        "/events/log",
    ] {
        let tells = |text: String| text.contains(&other) || text.contains("secret");
        assert!(tells(node.get(path).await.to_string()), "{path}");
        assert!(!tells(anna.get(path).await.ok().to_string()), "{path}");
    }
    for path in ["/events?twin_id=", "/events/log?twin_id=", "/memory/"] {
        assert_eq!(anna.get(&format!("{path}{other}")).await.status, 403);
    }
    let url = "http://127.0.0.1:1";
    for (path, body, status) in [
        ("/plan", theirs.clone(), 403),
        ("/schedules", theirs, 403),
        ("/schedules/1/pause", json!({}), 404),
        ("/approvals/1", json!({"decision": "no"}), 404),
        (
            "/schedules",
            json!({"when": "in 1 hour", "goal": "x", "webhook": url}),
            403,
        ),
        (
            &format!("/messages/{own}"),
            json!({"to_did": "x", "to_url": url}),
            403,
        ),
        ("/schedules", json!({"when": "in 1 hour", "goal": "x"}), 201),
        ("/schedules/2/pause", json!({}), 200),
    ] {
        assert_eq!(anna.post(path, &body).await.status, status, "{path} {body}");
    }
    assert_eq!(anna.send("DELETE", "/schedules/1", "").await.status, 404);
    assert_eq!(node.get("/approvals").await["calls"][0]["state"], "waiting");
    assert_eq!(events.next().await.unwrap().json()["twin_id"], own);
}

#[tokio::test]
async fn asking_is_not_approving_and_tokens_outlast_a_crash() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    let asker = create(&home, &["child", "--rights=ask"]).await;
    let approver = create(&home, &["parent", "--rights=approve"]).await;
    let revoked = create(&home, &["guest"]).await;
    home.json(&["token", "revoke", "guest"]).await;
    node.kill().await;
    let node = home.start().await;
    let [asker, approver, revoked] = [asker, approver, revoked].map(|bearer| user(&node, &bearer));
    assert_eq!(revoked.get("/whoami").await.status, 401);
    home.pagi(&["token", "revoke", "guest"]).await.complaint(1);

    // From the owner, these words would be permission enough.
    let goal = json!({"goal": REMIND, "origin": "user"});
    asker.post(&format!("/interact/{twin}"), &goal).await.ok();
    assert_eq!(node.get("/schedules").await, json!([]));
    assert_eq!(asker.get("/approvals").await.ok()["calls"], json!([]));
    for (who, decision, status) in [
        (&asker, "once", 403),
        (&approver, "always", 403),
        (&approver, "never", 403),
        (&approver, "once", 200),
    ] {
        let answer = who
            .post("/approvals/1", &json!({"decision": decision}))
            .await;
        assert_eq!(answer.status, status, "{decision}");
    }
    assert_eq!(node.get("/schedules").await[0]["twin_id"], twin);
    assert_eq!(approver.get("/approvals").await.ok()["calls"], json!([]));
}

#[tokio::test]
async fn a_visitor_changes_nothing_even_in_the_mode_auto() {
    let home = Home::new();
    home.configure("[tools]\nmode = \"auto\"\n");
    let node = home.start().await;
    let twin = node.post("/twins", json!({})).await;
    let twin = twin["twin_id"].as_str().unwrap();
    let visitor = user(&node, &create(&home, &["child", "--rights=ask"]).await);
    for goal in [REMIND, "Remember that bedtime is at midnight"] {
        let done = visitor
            .post(&format!("/interact/{twin}"), &json!({"goal": goal}))
            .await
            .ok();
        assert_eq!(done["approvals"][0]["origin"], "visitor", "{done}");
    }
    for path in ["/schedules", "/artifacts", &format!("/memory/{twin}")] {
        assert_eq!(node.get(path).await, json!([]), "{path}");
    }
}

#[tokio::test]
async fn only_an_admin_approves_an_update_whatever_the_mode() {
    let model = ModelServer::start(|request| {
        Reply::Stream(match tool_result(request) {
            None => call("a", "apply_update", "{}"),
            Some(_) => text("It waits."),
        })
    })
    .await;
    let home = Home::new();
    home.configure("[tools]\nmode = \"auto\"\n");
    let node = crate::approvals::node(&home, &model).await;
    node.ask(&node.twin().await, "Apply the update").await;
    let approver = user(&node, &create(&home, &["parent", "--rights=approve"]).await);
    for (who, status) in [(&approver, 403), (&node.http, 200)] {
        assert_eq!(
            who.post("/approvals/1", &json!({"decision": "once"}))
                .await
                .status,
            status
        );
    }
}
