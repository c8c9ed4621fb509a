//! Storage that stays, between real nodes. The decisions have their tests in `node/net/pinning`.

use std::fs;

use serde_json::{Value, json};

use crate::{
    http::Http,
    node::{Home, Node},
    wait::until,
};

/// Adds a file of several blocks, which all differ with `seed`; gives its CID.
async fn add(home: &Home, seed: u32) -> String {
    let file = home.root().join("file");
    let content = (0..75_000).map(|n| format!("{seed}{n:07}"));
    fs::write(&file, content.collect::<String>()).unwrap();
    let added = home.pagi(&["ipfs", "add", file.to_str().unwrap()]).await;
    let mut words = added.stdout.split_whitespace();
    words
        .find(|word| word.starts_with("bafy"))
        .unwrap()
        .to_owned()
}

/// Whether all of it is on the node's own disk.
async fn has(home: &Home, cid: &str) -> bool {
    let read = home.pagi(&["ipfs", "cat", cid, "--timeout", "0"]).await;
    read.code == Some(0)
}

async fn until_gone(node: &Node, cid: &str) {
    until("blocks to go", async || {
        let listed = node.http.get(&format!("/ipfs/ls/{cid}?timeout=0")).await;
        (listed.status == 404).then_some(()).ok_or(listed.text())
    })
    .await;
}

#[tokio::test]
async fn a_friend_pins_within_a_quota_and_reaches_nothing_else() {
    let (here, there) = (Home::new(), Home::new());
    let (client, server) = tokio::join!(here.start(), there.start());
    let has_tool = async || {
        client
            .get("/tools")
            .await
            .to_string()
            .contains("pin_remote")
    };
    assert!(!has_tool().await);
    let friend = json!({"name": "anna", "quota": 1_000_000, "listen": "127.0.0.1:0"});
    let mut service = server.post("/storage/friends", friend).await;
    service["name"] = json!("bob");
    client.post("/storage/services", service.clone()).await;

    let address = service["endpoint"].as_str().unwrap().replace("http://", "");
    let with = |token: &str| {
        Http::new(address.parse().unwrap()).with("authorization", &format!("Bearer {token}"))
    };
    let friend = with(service["token"].as_str().unwrap());
    assert_eq!(friend.get("/twins").await.status, 404);
    assert_eq!(with(&server.token).get("/twins").await.status, 401);

    let (fits, too_much) = (add(&here, 1).await, add(&here, 2).await);
    for cid in [&fits, &too_much] {
        client.tool("pin_remote", json!({ "cid": cid })).await;
    }
    until("one pin to hold and one to fail", async || {
        let pins = client.tool("list_remote_pins", json!({})).await["pins"].take();
        let ended = pins[0]["status"] == "failed" && pins[1]["status"] == "pinned";
        ended.then_some(()).ok_or(pins.to_string())
    })
    .await;
    until_gone(&server, &too_much).await;

    // After a restart nothing is kept for being new.
    server.kill().await;
    let server = there.start().await;
    there.json(&["ipfs", "gc"]).await;
    assert!(has(&there, &fits).await);
    here.json(&["ipfs", "remote", "unpin", "bob", &fits]).await;
    until_gone(&server, &fits).await;
    here.json(&["ipfs", "remote", "rm", "bob"]).await;
    assert!(!has_tool().await);
}

#[tokio::test]
async fn a_friend_keeps_the_token_until_another_is_asked_for() {
    let home = Home::new();
    let node = home.start().await;
    let befriend = async |quota: &str| {
        let add = [
            "ipfs",
            "friend",
            "add",
            "anna",
            "--listen=127.0.0.1:0",
            quota,
        ];
        home.json(&add).await
    };
    let status = async |at: &Value, token: &Value| {
        let address = at["endpoint"].as_str().unwrap().replace("http://", "");
        let bearer = format!("Bearer {}", token.as_str().unwrap());
        let http = Http::new(address.parse().unwrap()).with("authorization", &bearer);
        http.get("/pins").await.status
    };
    let first = befriend("--quota=1MB").await;
    let second = befriend("--quota=2MB").await;
    assert!(second["token"].is_null(), "{second}");
    assert_eq!(node.get("/storage").await["friends"][0]["quota"], 2_000_000);
    assert_eq!(status(&second, &first["token"]).await, 200);

    let third = home
        .json(&[
            "ipfs",
            "friend",
            "add",
            "anna",
            "--quota=1MB",
            "--new-token",
        ])
        .await;
    assert_eq!(status(&third, &first["token"]).await, 401);
    assert_eq!(status(&third, &third["token"]).await, 200);
}

#[tokio::test]
async fn a_token_in_place_of_its_file_is_not_shown() {
    let home = Home::new();
    let _node = home.start().await;
    let add = [
        "ipfs",
        "remote",
        "add",
        "bob",
        "http://127.0.0.1:9",
        "pin_secret",
    ];
    let said = home.pagi(&add).await.complaint(2);
    assert!(!said.contains("pin_secret"), "{said}");
}

/// Waits until the node counts two copies, its own among them.
async fn two_copies(node: &Node) -> Value {
    until("two copies", async || {
        let policy = node.get("/storage").await["policies"][0].clone();
        let holders = policy["holders"].as_array().into_iter().flatten();
        let enough = holders.filter(|it| it["state"] == "holds").count() == 2;
        enough.then(|| policy.clone()).ok_or(policy.to_string())
    })
    .await
}

#[tokio::test]
async fn the_swarm_replaces_the_copy_of_a_dead_owner_and_lets_all_go_on_its_word() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let keeper = homes[0].start().await;
    let join = |n: usize| homes[n].launch().bootstrap(&keeper).start();
    let (owner, spare) = tokio::join!(join(1), join(2));
    homes[0].json(&["ipfs", "offer", "1MB"]).await;
    let cid = add(&homes[1], 1).await;
    let keep = ["ipfs", "keep", "add", &cid, "--copies=2", "--patience=5"];
    homes[1].json(&keep).await;
    let policy = two_copies(&owner).await;
    assert_eq!(policy["holders"][1]["node"], keeper.ready.did);

    owner.kill().await;
    homes[2].json(&["ipfs", "offer", "1MB"]).await;
    two_copies(&spare).await;
    assert!(has(&homes[2], &cid).await);

    // What the user pinned is not the swarm's to remove.
    homes[2].json(&["ipfs", "pin", &cid]).await;
    let _owner = join(1).await;
    homes[1].json(&["ipfs", "keep", "rm", &cid]).await;
    until_gone(&keeper, &cid).await;
    until("the room to be free", async || {
        let view = spare.get("/storage").await;
        (view["offer_used"] == 0)
            .then_some(())
            .ok_or(view.to_string())
    })
    .await;
    assert!(has(&homes[2], &cid).await);
}
