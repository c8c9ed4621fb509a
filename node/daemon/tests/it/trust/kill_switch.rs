//! Who may stop a swarm or a twin, and who may let it go on.

use super::*;

#[tokio::test]
async fn a_founder_stops_the_swarm_in_seconds_and_over_restarts_and_a_user_goes_on() {
    let homes = [Home::new(), Home::new()];
    let founder = homes[0].start().await;
    let founders = format!("[node]\nfounders = [\"{}\"]\n", founder.ready.did);
    founder.kill().await;
    for home in &homes {
        std::fs::create_dir_all(home.data()).unwrap();
        std::fs::write(home.data().join("config.toml"), &founders).unwrap();
    }
    let founder = homes[0].start().await;
    let member = homes[1].launch().bootstrap(&founder).start().await;
    let (alice, bob) = (founder.twin().await, member.twin().await);
    let bob_did = did(&member, &bob).await;
    knows(&founder, &bob_did).await;
    let goal = json!({"goal": "What is 12 * (3 + 4)?"});
    let path = format!("/interact/{bob}");
    assert_eq!(
        member.post(&path, goal.clone()).await["status"],
        "completed"
    );

    // Nobody can be asked whether the swarm is meant, so nothing is stopped.
    let unsaid = homes[0].pagi(&["stop"]).await.complaint(2);
    assert!(unsaid.contains("--yes"), "{unsaid}");
    assert!(founder.get("/halt").await["stopped"].is_null());
    let halt = homes[0]
        .json(&["stop", "--yes", "--reason", "a drill of the fire brigade"])
        .await;
    assert!(halt["stopped"].is_string(), "{halt}");
    stopped(&member, true).await;
    for (node, twin) in [(&founder, &alice), (&member, &bob)] {
        refuses_all_work(node, twin, &bob_did, &goal).await;
    }
    // It is shown, and it is there after a restart; a newcomer hears of it as well.
    member.kill().await;
    let member = homes[1].launch().bootstrap(&founder).start().await;
    let refused = member.http.post(&path, &goal).await;
    assert_eq!(refused.status, 403, "{}", refused.text());
    let shown = homes[1].pagi(&["status"]).await;
    assert!(shown.stdout.contains("STOPPED"), "{shown:?}");
    let late = Home::new();
    std::fs::create_dir_all(late.data()).unwrap();
    std::fs::write(late.data().join("config.toml"), &founders).unwrap();
    let newcomer = late.launch().bootstrap(&member).start().await;
    stopped(&newcomer, true).await;

    // The node's own user has the last word there, and there alone.
    let halt = homes[1].json(&["resume", "--override"]).await;
    assert!(halt["stopped"].is_null(), "{halt}");
    assert_eq!(
        member.post(&path, goal.clone()).await["status"],
        "completed"
    );
    let refused = founder
        .http
        .post(&format!("/interact/{alice}"), &goal)
        .await;
    assert_eq!(refused.status, 403);
    homes[0].json(&["resume"]).await;
    stopped(&founder, false).await;
    stopped(&newcomer, false).await;

    // One twin is stopped alone.
    homes[0].json(&["stop", "--twin", &bob_did]).await;
    until("the twin to be stopped", async || {
        let answer = member.http.post(&path, &goal).await;
        match answer.status {
            403 => Ok(()),
            _ => Err(answer.text().to_owned()),
        }
    })
    .await;
    let other = member.twin().await;
    let done = member
        .post(&format!("/interact/{other}"), goal.clone())
        .await;
    assert_eq!(done["status"], "completed", "{done}");
    // Who is neither founder nor orchestrator gives no orders.
    for (home, node) in [(&homes[1], &member), (&late, &newcomer)] {
        if node.get("/mo").await["is_me"] == false {
            let refused = home.pagi(&["stop", "--yes"]).await;
            refused.complaint(1);
        }
    }
}

/// Waits until `node` is stopped, or until it is not.
async fn stopped(node: &Node, wanted: bool) {
    until("the order to be obeyed", async || {
        let halt = node.http.get("/halt").await.ok();
        match halt["stopped"].is_string() == wanted {
            true => Ok(()),
            false => Err(halt.to_string()),
        }
    })
    .await;
}

async fn refuses_all_work(node: &Node, twin: &str, bob_did: &str, goal: &Value) {
    let refused = node.http.post(&format!("/interact/{twin}"), goal).await;
    assert_eq!(refused.status, 403, "{}", refused.text());
    assert!(
        refused.text().contains("fire brigade"),
        "{}",
        refused.text()
    );
    let call = json!({"twin_id": twin, "parameters": {"expression": "1"}});
    let message = json!({"to_did": bob_did, "body": "hello"});
    let claim = json!({"type": "reputation", "score": 1});
    let question = "What is 12 * (3 + 4)?";
    for (path, body) in [
        ("/execute/calculator".to_owned(), call),
        (
            "/infer".to_owned(),
            json!({"twin_id": twin, "input": question}),
        ),
        (
            "/plan".to_owned(),
            json!({"twin_id": twin, "goal": question}),
        ),
        ("/plan".to_owned(), json!({"goal": question})),
        (format!("/messages/{twin}"), message),
        (
            "/credentials/issue".to_owned(),
            json!({"twin_id": twin, "subject": bob_did, "claim": claim}),
        ),
    ] {
        let refused = node.http.post(&path, &body).await;
        assert_eq!(refused.status, 403, "{path}: {}", refused.text());
    }
}

#[tokio::test]
async fn an_elected_node_stops_others_that_agreed_to_it_and_only_while_it_is_in_office() {
    let homes = [Home::new(), Home::new()];
    for home in &homes {
        home.configure("[node]\nobey_orchestrator = true\n");
    }
    let first = homes[0].start().await;
    let second = homes[1].launch().bootstrap(&first).start().await;
    let nodes = [&first, &second];
    let mo = agreed(&nodes, 2).await;
    let other = 1 - mo;
    let twin = nodes[other].twin().await;
    let goal = json!({"goal": "What is 12 * (3 + 4)?"});
    let path = format!("/interact/{twin}");
    // The other one is nobody to give orders.
    homes[other].pagi(&["stop", "--yes"]).await.complaint(1);
    let obeys = async |wanted: u16| {
        until("the order to be obeyed", async || {
            let answer = nodes[other].http.post(&path, &goal).await;
            match answer.status == wanted {
                true => Ok(answer.text()),
                false => Err(answer.text()),
            }
        })
        .await
    };
    obeys(200).await;
    homes[mo]
        .json(&["stop", "--yes", "--reason", "the elected says so"])
        .await;
    let refused = obeys(403).await;
    assert!(refused.contains("the elected says so"), "{refused}");
    let orders = nodes[other].get("/halt").await["orders"].clone();
    assert_eq!(orders[0]["rank"], "orchestrator", "{orders}");
    assert_eq!(orders[0]["by"], nodes[mo].ready.did, "{orders}");
    homes[mo].json(&["resume"]).await;
    obeys(200).await;
    homes[mo].json(&["stop", "--yes"]).await;
    obeys(403).await;
    nodes[mo].signal(rustix::process::Signal::KILL);
    obeys(200).await;
}

#[tokio::test]
async fn a_stranger_that_was_elected_stops_nobody() {
    let homes = [Home::new(), Home::new()];
    let first = homes[0].start().await;
    let second = homes[1].launch().bootstrap(&first).start().await;
    let nodes = [&first, &second];
    let mo = agreed(&nodes, 2).await;
    let other = nodes[1 - mo];
    let twin = other.twin().await;
    homes[mo].json(&["stop", "--yes"]).await;
    // What was said after the order arrives after it: the other node has judged both.
    let said =
        json!({"event_type": "task_broadcast", "source": "test", "payload": {"task": "later"}});
    nodes[mo].post("/publish", said).await;
    until("what was said after the order", async || {
        let events = other.events_after(0).await;
        match events
            .iter()
            .any(|event| event["event_type"] == "task_broadcast")
        {
            true => Ok(()),
            false => Err(format!("{} events", events.len())),
        }
    })
    .await;
    assert_eq!(other.get("/halt").await["orders"], json!([]));
    let answer = other.ask(&twin, "What is 12 * (3 + 4)?").await;
    assert_eq!(answer["status"], "completed", "{answer}");
}
