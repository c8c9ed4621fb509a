//! Names of other nodes' twins stand for the keys that the user agreed to.

use serde_json::{Value, json};

use crate::{
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::{Home, Node},
    wait::until,
};

const TO_BOB: &str = "Send Bob a message: the key is under the mat";

pub struct Named {
    pub id: String,
    pub did: String,
}

pub async fn named(node: &Node, name: &str) -> Named {
    let state = json!({"initial_state": {"name": name}});
    let twin = node.post("/twins", state).await;
    let text = |key: &str| twin[key].as_str().unwrap().to_owned();
    Named {
        id: text("twin_id"),
        did: text("did"),
    }
}

/// Waits until `node` lists the twin with `did` as reachable, or as away.
pub async fn sees(node: &Node, did: &str, is_reachable: bool) {
    until("the twin to be listed", async || {
        let twins = node.get("/swarm/twins").await;
        let is_it = |twin: &Value| twin["did"] == did && twin["reachable"] == is_reachable;
        let is_listed = twins.as_array().unwrap().iter().any(is_it);
        is_listed.then_some(()).ok_or(twins.to_string())
    })
    .await;
}

pub async fn inbox(node: &Node, twin: &Named) -> usize {
    let messages = node.get(&format!("/messages/{}", twin.id)).await;
    messages.as_array().unwrap().len()
}

/// Answers the one call that a goal left waiting, which must ask about `did` for this reason.
async fn answer(node: &Node, done: &Value, (doubt, did): (&str, &str), decision: &str) {
    assert_eq!(done["status"], "waiting", "{done}");
    let call = &done["approvals"][0];
    let question = &call["names"][0];
    assert_eq!(
        [&question["doubt"], &question["did"]],
        [doubt, did],
        "{done}"
    );
    let path = format!("/approvals/{}", call["id"]);
    node.post(&path, json!({"decision": decision})).await;
}

#[tokio::test]
async fn mail_for_a_friend_who_is_away_waits_for_that_friend() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let node = homes[0].start().await;
    let friend = homes[1].launch().bootstrap(&node).start().await;
    let stranger = homes[2].launch().bootstrap(&node).start().await;
    let (ann, bob) = (named(&node, "Ann").await, named(&friend, "Bob").await);
    sees(&node, &bob.did, true).await;
    // No rule answers the question about a name.
    homes[0].json(&["approvals", "allow", "*"]).await;
    let first = node.ask(&ann.id, TO_BOB).await;
    answer(&node, &first, ("new", &bob.did), "once").await;
    assert_eq!(node.ask(&ann.id, TO_BOB).await["status"], "completed");
    assert_eq!(inbox(&friend, &bob).await, 2);

    friend.terminate().await;
    let fake = named(&stranger, "Bob").await;
    sees(&node, &bob.did, false).await;
    sees(&node, &fake.did, true).await;
    let changed = node.ask(&ann.id, TO_BOB).await;
    let shown = homes[0].pagi(&["approvals"]).await.stdout;
    assert!(
        shown.contains(&bob.did) && shown.contains(&fake.did),
        "{shown}"
    );
    let sent = homes[0].json(&["msg", "send", "bob", "hello"]).await;
    assert_eq!([&sent["to"], &sent["status"]], [&*bob.did, "queued"]);
    answer(&node, &changed, ("changed", &fake.did), "no").await;
    assert_eq!(node.ask(&ann.id, TO_BOB).await["status"], "completed");
    let card = node
        .get("/a2a/Bob/.well-known/agent-card.json")
        .await
        .to_string();
    assert!(
        card.contains(&bob.did) && !card.contains(&fake.did),
        "{card}"
    );
    let lent = homes[0].json(&["model", "lend", "Bob"]).await;

    let friend = homes[1].launch().bootstrap(&node).start().await;
    assert_eq!(lent["lends_to"], json!([friend.ready.did]));
    until("the queued messages", async || {
        let count = inbox(&friend, &bob).await;
        (count == 5).then_some(()).ok_or(count.to_string())
    })
    .await;
    assert_eq!(inbox(&stranger, &fake).await, 0);

    let rotate = format!("/twins/{}/rotate", bob.id);
    let rotated = friend.post(&rotate, json!({})).await;
    until("the name to follow the key", async || {
        let names = node.get(&format!("/names/{}", ann.id)).await;
        (names[0]["did"] == rotated["new"])
            .then_some(())
            .ok_or(names.to_string())
    })
    .await;
    assert_eq!(node.ask(&ann.id, TO_BOB).await["status"], "completed");
}

#[tokio::test]
async fn commands_and_agents_use_a_name_only_once_it_is_bound() {
    let (home, other) = (Home::new(), Home::new());
    let node = home.start().await;
    let far = other.launch().bootstrap(&node).start().await;
    named(&node, "Ann").await;
    let (bob, fake) = (named(&far, "Bob").await, named(&far, "B0b").await);
    sees(&node, &bob.did, true).await;
    sees(&node, &fake.did, true).await;
    let is_asked_about = async |name: &str, did: &str| {
        let commands: [&[&str]; 4] = [
            &["msg", "send", name, "hello"],
            &["msg", "ask", name, "What is 2 + 2?"],
            &["msg", "allow", name],
            &["model", "lend", name],
        ];
        for command in commands {
            let said = home.pagi(command).await.complaint(1);
            assert!(said.contains(&format!("names bind {name} {did}")), "{said}");
        }
        let card = format!("/a2a/{name}/.well-known/agent-card.json");
        node.http.get(&card).await.problem(409, "conflict");
    };
    is_asked_about("Bob", &bob.did).await;
    home.json(&["msg", "names", "bind", "Bob", &bob.did]).await;
    is_asked_about("B0b", &fake.did).await;
    let allowed = home.json(&["msg", "allow", "Bob"]).await;
    assert_eq!(allowed["research"], json!([bob.did]));
    assert_eq!(home.json(&["msg", "names"]).await[0]["did"], bob.did);
    assert_eq!(
        home.json(&["msg", "names", "forget", "bob"]).await,
        json!([])
    );
    is_asked_about("Bob", &bob.did).await;
    assert_eq!(inbox(&far, &bob).await + inbox(&far, &fake).await, 0);
}

#[tokio::test]
async fn a_model_that_picks_a_did_by_its_announced_name_is_held_to_the_binding() {
    let (home, other) = (Home::new(), Home::new());
    let far = other.start().await;
    let (bob, fake) = (named(&far, "Robert").await, named(&far, "Bob").await);
    let arguments = json!({"to_did": fake.did, "body": "the key is under the mat"}).to_string();
    let model = ModelServer::start(move |request| match tool_result(request) {
        None => Reply::Stream(call("1", "didcomm_send_message", &arguments)),
        Some(_) => Reply::Stream(text("That is all.")),
    })
    .await;
    let launch = home.launch().env("PAGI_LLM_URL", &model.url);
    let node = launch
        .env("PAGI_LLM_MODEL", "tester")
        .bootstrap(&far)
        .start()
        .await;
    let ann = named(&node, "Ann").await;
    sees(&node, &bob.did, true).await;
    sees(&node, &fake.did, true).await;
    home.json(&["approvals", "allow", "didcomm_send_message"])
        .await;

    let unbound = node.ask(&ann.id, TO_BOB).await;
    answer(&node, &unbound, ("new", &fake.did), "no").await;
    home.json(&["msg", "names", "bind", "Bob", &bob.did]).await;
    node.ask(&ann.id, TO_BOB).await;
    assert_eq!((inbox(&far, &bob).await, inbox(&far, &fake).await), (1, 0));
}
