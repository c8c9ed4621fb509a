//! Bans that a user sets and takes back.

use super::*;

#[tokio::test]
async fn bans_are_kept_over_restarts_and_taken_back() {
    let homes = [Home::new(), Home::new()];
    let one = homes[0].launch().arg("--swarm").arg("bans").start().await;
    let other = homes[1]
        .launch()
        .arg("--swarm")
        .arg("bans")
        .bootstrap(&one)
        .start()
        .await;
    together(&[&one, &other]).await;
    let banned = homes[0].json(&["peers", "ban", &other.ready.did]).await;
    assert_eq!(
        banned["bans"][0]["peer_id"], other.ready.peer_id,
        "{banned}"
    );
    assert_eq!(banned["bans"][0]["by_user"], true);
    assert_eq!(banned["bans"][0]["reason"], "by this node's user");
    let apart = async || {
        let peers = one.get("/peers").await;
        if peers == json!([]) {
            Ok(())
        } else {
            Err(peers.to_string())
        }
    };
    until("the banned peer to be gone", apart).await;
    let metrics = one.http.get("/metrics").await.text().to_owned();
    assert!(metrics.contains("\npagi_swarm_banned 1\n"), "{metrics}");
    assert_eq!(one.terminate().await.code(), Some(0));

    let one = homes[0]
        .launch()
        .arg("--swarm")
        .arg("bans")
        .bootstrap(&other)
        .start()
        .await;
    assert_eq!(one.get("/peers").await, json!([]));
    let network = homes[0].json(&["peers", "network"]).await;
    assert_eq!(
        network["bans"][0]["peer_id"], other.ready.peer_id,
        "{network}"
    );
    assert_eq!(network["limits"]["max_connections"], 256, "{network}");
    let metrics = one.http.get("/metrics").await.text().to_owned();
    // Both places show the limits together with the usage.
    for (limit, used) in [
        ("max_connections_per_peer", "connections"),
        ("max_connections_per_ip", "refused_connections"),
        ("max_streams_per_peer", "requests_open"),
        ("max_pending_request_bytes", "request_bytes"),
        ("max_inbound_bytes", "inbound_bytes"),
        ("max_gossip_bytes", "gossip_limited"),
        ("gossip_per_second", "requests_limited"),
        ("max_wants_per_peer", "wants"),
        ("max_wants", "wants"),
        ("max_unasked_bytes", "blocks_unasked"),
        ("max_dht_records", "dht_records"),
        ("max_dht_provided", "dht_provided"),
        ("max_dht_keys_per_peer", "dht_provided"),
        ("max_memory_bytes", "memory_bytes"),
    ] {
        assert!(network["limits"][limit].is_u64(), "{limit}: {network}");
        assert!(network["stats"][used].is_u64(), "{used}: {network}");
        for line in [
            format!("\npagi_swarm_limit_{limit} "),
            format!("\npagi_swarm_{used}"),
        ] {
            assert!(metrics.contains(&line), "{line} is not in {metrics}");
        }
    }
    assert!(network["stats"]["memory_bytes"].as_u64() > Some(0));
    let shown = homes[0].pagi(&["peers"]).await;
    assert!(
        shown.stdout.contains(&other.ready.peer_id) && shown.stdout.contains("for good"),
        "{shown:?}"
    );
    let pardoned = homes[0]
        .json(&["peers", "unban", &other.ready.peer_id])
        .await;
    assert_eq!(pardoned["bans"], json!([]), "{pardoned}");
    let complaint = homes[0]
        .pagi(&["peers", "unban", &other.ready.peer_id])
        .await
        .complaint(1);
    assert!(complaint.contains("no ban"), "{complaint}");
    together(&[&one, &other]).await;
    homes[0]
        .pagi(&["peers", "ban", "nobody"])
        .await
        .complaint(1);
}

#[tokio::test]
async fn bans_that_come_at_once_are_all_kept() {
    let home = Home::new();
    let node = home.start().await;
    let bans = (1..=8).map(|n| {
        let did = SigningIdentity::from_seed(&[n; 32]).did().to_string();
        node.post("/peers/bans", json!({"peer": did}))
    });
    futures::future::join_all(bans).await;
    node.terminate().await;
    let node = home.start().await;
    let network = node.get("/network").await;
    assert_eq!(network["bans"].as_array().unwrap().len(), 8, "{network}");
}
