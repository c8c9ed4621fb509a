//! Swarms that are made, invited to, joined and left: who gets in, who does not, and what each of
//! them sees.

mod bans;
mod invitations;
mod private;

use std::fs;

use pagi_bootstrap::JoinTicket;
use pagi_messages::SigningIdentity;
use serde_json::{Value, json};

use crate::{
    node::{Home, Node},
    sleeping::reaches,
    swarm::agreed,
    wait::until,
};

/// A founder's node in a swarm of its own.
async fn founder(home: &Home, create: &[&str]) -> Node {
    home.json(&[&["swarm", "create", "crew"], create].concat())
        .await;
    home.start().await
}

/// What `pagi swarm invite` prints.
async fn invite(home: &Home, options: &[&str]) -> String {
    let invitation = home.json(&[&["swarm", "invite"], options].concat()).await;
    invitation["link"].as_str().unwrap().to_owned()
}

/// A node that joined with `link` before its start.
async fn join(home: &Home, link: &str) -> Node {
    home.json(&["swarm", "join", link]).await;
    home.start().await
}

/// Waits until `node` is in.
async fn standing(node: &Node, wanted: &str) {
    until("the node to be in", async || {
        let members = node.get("/swarm/members").await;
        if members["standing"] == wanted {
            Ok(())
        } else {
            Err(members.to_string())
        }
    })
    .await;
}

/// Waits until all see each other's nodes.
async fn together(nodes: &[&Node]) {
    until("the nodes to see each other", async || {
        for node in nodes {
            let swarm = node.get("/swarm").await;
            let seen = swarm["nodes"].as_array().unwrap();
            if !nodes
                .iter()
                .all(|other| seen.contains(&json!(other.ready.did)))
            {
                return Err(format!("{} sees {seen:?}", node.ready.did));
            }
        }
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn a_node_comes_back_though_its_bootstrap_node_is_gone() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let first = founder(&homes[0], &["--invited"]).await;
    let link = invite(&homes[0], &[]).await;
    let second = join(&homes[1], &link).await;
    let third = join(&homes[2], &link).await;
    together(&[&first, &second, &third]).await;
    until("the third to be connected with the second", async || {
        let peers = third.get("/peers").await;
        if peers.to_string().contains(&second.ready.peer_id) {
            Ok(())
        } else {
            Err(peers.to_string())
        }
    })
    .await;
    let standing_before = third.get("/swarm/members").await["members"].clone();
    assert_eq!(standing_before.as_array().unwrap().len(), 3);
    assert_eq!(third.terminate().await.code(), Some(0));
    first.kill().await;
    // Its ticket knows the first alone; what it remembers knows the second.
    let third = homes[2].start().await;
    together(&[&second, &third]).await;
    agreed(&[&second, &third], 2).await;
    let members = third.get("/swarm/members").await;
    assert_eq!(members["members"], standing_before, "{members}");
    assert_eq!(members["standing"], "member");
}

#[tokio::test]
async fn swarms_are_made_shown_and_left_with_and_without_a_running_node() {
    let home = Home::new();
    let made = home.json(&["swarm", "create", "crew", "--open"]).await;
    assert_eq!(made["restart_needed"], false, "{made}");
    assert_eq!(made["admission"], "open");
    let shown = home.json(&["swarm", "show"]).await;
    assert_eq!(shown["chosen"]["id"], made["id"]);
    assert_eq!(shown["running"], Value::Null);

    // An open swarm lets everybody in who has its genesis.
    let node = home.start().await;
    let members = node.get("/swarm/members").await;
    assert_eq!(
        (&members["id"], &members["standing"]),
        (&made["id"], &json!("founder"))
    );
    let link = invite(&home, &[]).await;
    let other = Home::new();
    let guest = join(&other, &link).await;
    together(&[&node, &guest]).await;
    standing(&guest, "open").await;
    agreed(&[&node, &guest], 2).await;
    guest.terminate().await;

    // What it learns here stays here.
    let head = learn(&node).await;

    // A second one is made while the node runs: the node goes on where it is.
    let lab = ["swarm", "create", "lab", "--invited"];
    let complaint = home.pagi(&lab).await.complaint(1);
    assert!(
        complaint.contains("belongs to crew (crew-") && complaint.contains("--switch"),
        "{complaint}"
    );
    let second = home.json(&[&lab[..], &["--switch"]].concat()).await;
    assert_eq!(second["left"], made["network"], "{second}");
    assert_eq!(second["restart_needed"], true, "{second}");
    let shown = home.json(&["swarm", "show"]).await;
    assert_eq!(shown["running"]["id"], made["id"]);
    assert_eq!(shown["restart_needed"], true);
    assert_eq!(
        home.json(&["swarm", "list"])
            .await
            .as_array()
            .unwrap()
            .len(),
        2
    );
    node.terminate().await;
    let node = home.start().await;
    assert_eq!(node.ready.swarm, "lab");
    node.alone_in_office().await;
    assert_ne!(node.get("/playbook").await["head"], head);
    assert_eq!(node.get("/playbook/verify").await["valid"], true);
    node.terminate().await;

    named_for_one_run(&home, &made, &head).await;

    // And for good, by the command that says so.
    let back = home
        .json(&["swarm", "switch", made["id"].as_str().unwrap()])
        .await;
    assert_eq!(
        (&back["id"], &back["left"]),
        (&made["id"], &second["network"]),
        "{back}"
    );
    let node = home.start().await;
    assert_eq!(node.ready.swarm, "crew");
    assert_eq!(node.get("/playbook").await["head"], head);
    let again = home.json(&["swarm", "switch", "lab"]).await;
    assert_eq!(again["restart_needed"], true, "{again}");
    let complaint = home.pagi(&["swarm", "switch", "none"]).await.complaint(1);
    assert!(complaint.contains("pagi swarm list"), "{complaint}");
    node.terminate().await;

    let left = home.json(&["swarm", "leave", "--forget"]).await;
    assert_eq!(left["left"], second["network"], "{left}");
    let complaint = home.pagi(&["swarm", "leave"]).await.complaint(1);
    assert!(complaint.contains("no swarm"), "{complaint}");
    assert_eq!(home.start().await.ready.swarm, "pagi");

    for (bad, code) in [
        (&["swarm", "create", "No Such"][..], 2),
        (&["swarm", "join", "http://example.org"][..], 2),
        (&["swarm", "join", "pagi://join/abc"][..], 2),
    ] {
        home.pagi(bad).await.complaint(code);
    }
}

/// The playbook's head, once the lesson of a goal is merged.
async fn learn(node: &Node) -> Value {
    let learned = node
        .ask(
            &node.twin().await,
            "Check this machine's health and report anything above 80%",
        )
        .await;
    assert_eq!(learned["status"], "completed", "{learned}");
    until("the lesson to be merged", async || {
        let playbook = node.get("/playbook").await;
        if playbook["revisions"].as_u64() > Some(0) {
            Ok(playbook["head"].clone())
        } else {
            Err(playbook.to_string())
        }
    })
    .await
}

/// By its name on the command line, and back where it learned.
async fn named_for_one_run(home: &Home, made: &Value, head: &Value) {
    let named = home.launch().arg("--swarm").arg("elsewhere").start().await;
    assert_eq!(named.ready.swarm, "elsewhere");
    assert_eq!(named.get("/swarm/members").await["admission"], "approved");
    named.terminate().await;
    let node = home
        .launch()
        .arg("--swarm")
        .arg(made["network"].as_str().unwrap())
        .start()
        .await;
    assert_eq!(node.get("/playbook").await["head"], *head);
    assert_eq!(node.get("/playbook/verify").await["valid"], true);
    node.terminate().await;
}

#[tokio::test]
async fn an_invited_swarm_starts_though_the_node_was_in_the_public_dht() {
    let home = Home::new();
    std::fs::create_dir_all(home.data()).unwrap();
    let config = home.data().join("config.toml");
    let entry = "/ip4/127.0.0.1/tcp/9/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp";
    std::fs::write(&config, format!("[network]\npublic_dht = [\"{entry}\"]\n")).unwrap();
    let open = home.start().await;
    assert_eq!(open.get("/network").await["public_dht_peers"], 0);
    open.terminate().await;
    let invited = founder(&home, &["--invited"]).await;
    let network = invited.get("/network").await;
    assert!(network["public_dht_peers"].is_null(), "{network}");
    invited.terminate().await;

    // What cannot be used is named, with where to mend it.
    std::fs::write(&config, "[network]\nmax_connections = 0\n").unwrap();
    let complaint = home.pagi(&["run", "--no-control-tcp"]).await.complaint(1);
    assert!(
        complaint.contains("max_connections") && complaint.contains("config.toml"),
        "{complaint}"
    );
}

#[tokio::test]
async fn a_meeting_point_relays_and_brings_others_together() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let point = homes[0].launch_as("bootstrap").start().await;
    let network = point.get("/network").await;
    assert_eq!(network["relays_for_others"], true, "{network}");
    assert_eq!(network["limits"]["max_connections"], 1024, "{network}");
    // What it grants as a relay stands beside what of it is taken.
    let metrics = point.http.get("/metrics").await.text().to_owned();
    for (limit, used) in [
        ("relay_reservations", "reservations"),
        ("relay_circuits", "circuits"),
        ("relay_circuits_per_peer", "relay_refused"),
        ("relay_circuit_seconds", "relay_refused"),
        ("relay_circuit_bytes", "relay_refused"),
    ] {
        assert!(network["limits"][limit].is_u64(), "{limit}: {network}");
        assert!(network["stats"][used].is_u64(), "{used}: {network}");
        let line = format!("\npagi_swarm_limit_{limit} ");
        assert!(metrics.contains(&line), "{line} is not in {metrics}");
    }
    assert_eq!(point.get("/twins").await, json!([]));
    let one = homes[1].launch().bootstrap(&point).start().await;
    let other = homes[2].launch().bootstrap(&point).start().await;
    together(&[&one, &other]).await;
    // It keeps mail for those who are away.
    one.twin().await;
    reaches(&point, "pagi_mail_boxes ", 1.0).await;
}
