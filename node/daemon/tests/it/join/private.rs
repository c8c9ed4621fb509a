//! The swarm that a fresh node is: who gets in with a yes, and who without.

use super::{
    invitations::{refusal, unseen, waits},
    *,
};
use crate::node::Launch;

/// Whether this machine lets a process take another user id in a user namespace.
fn has_user_namespaces() -> bool {
    let tried = std::process::Command::new("unshare")
        .args(["--map-user=61000", "true"])
        .status();
    let has = tried.is_ok_and(|status| status.success());
    if !has {
        crate::netns::say("not tried: this machine has no user namespaces");
    }
    has
}

/// A node of the user with this number, who is called `userNUMBER`.
fn of_user(home: &Home, number: u32) -> Launch<'_> {
    let id = 61_100 + number;
    home.launch()
        .after(&format!("exec unshare --map-user={id} \"$0\" \"$@\""))
        .env("USER", &format!("user{number}"))
}

/// Waits until `asker` shows its code, and gives it.
async fn code(asker: &Node) -> String {
    waits(asker, &["asked"], "pagi swarm admit").await;
    let members = asker.get("/swarm/members").await;
    members["waiting"]["code"].as_str().unwrap().to_owned()
}

/// Waits until `node` does not count `other` as a member.
async fn parted(node: &Node, other: &Node) {
    until("the node to be out", async || {
        let members = node.get("/swarm/members").await["members"].to_string();
        match members.contains(&other.ready.did) {
            true => Err(members),
            false => Ok(()),
        }
    })
    .await;
}

#[tokio::test]
async fn another_users_node_waits_for_a_yes_and_then_is_in_for_good() {
    if !has_user_namespaces() {
        return;
    }
    let homes = [Home::new(), Home::new(), Home::new()];
    let host = homes[0].start().await;
    let head = learn(&host).await;
    let stored = host.post("/ipfs/dag", json!({"secret": "at home"})).await;
    let block = format!("/ipfs/car/{}?timeout=3", stored["cid"].as_str().unwrap());
    let asker = of_user(&homes[1], 1).bootstrap(&host).start().await;
    asker.twin().await;
    let shown = code(&asker).await;
    for (home, text) in [
        (&homes[0], "user1@"),
        (&homes[0], " wants to join"),
        (&homes[1], "asks to join"),
    ] {
        let status = home.pagi(&["status"]).await.stdout;
        assert!(status.contains(text) && status.contains(&shown), "{status}");
    }
    assert_ne!(asker.http.get(&block).await.status, 200);
    assert_ne!(asker.get("/playbook").await["head"], head);
    unseen(&host, &asker).await;
    unseen(&asker, &host).await;
    let events = json!(host.events_after(0).await).to_string();
    assert_eq!(events.matches("join_requested").count(), 1, "{events}");
    let wrong = homes[0].pagi(&["swarm", "admit", "00000-00000"]).await;
    assert!(wrong.complaint(1).contains("no node asks"), "{wrong:?}");

    let typed = shown.to_lowercase();
    let admitted = homes[0].json(&["swarm", "admit", &typed]).await;
    assert_eq!(admitted["did"], asker.ready.did);
    together(&[&host, &asker]).await;
    assert_eq!(asker.http.get(&block).await.status, 200);
    assert_eq!(host.get("/swarm/members").await["requests"], json!([]));

    // Any member's yes counts for all, and no address or restart matters any more.
    let third = of_user(&homes[2], 2).bootstrap(&asker).start().await;
    homes[1]
        .json(&["swarm", "admit", &code(&third).await])
        .await;
    together(&[&host, &asker, &third]).await;
    for node in [host, asker, third] {
        node.kill().await;
    }
    let third = of_user(&homes[2], 2).start().await;
    let host = homes[0].launch().bootstrap(&third).start().await;
    together(&[&host, &third]).await;

    // The nodes that a member admitted are removed with it.
    let asker = of_user(&homes[1], 1).bootstrap(&host).start().await;
    together(&[&host, &asker, &third]).await;
    let revoked = homes[0].pagi(&["swarm", "revoke", &asker.ready.did]).await;
    assert!(revoked.stdout.contains(&third.ready.did), "{revoked:?}");
    waits(&asker, &["refused"], &asker.ready.did).await;
    parted(&host, &third).await;
    homes[0].json(&["swarm", "admit", &asker.ready.did]).await;
    standing(&asker, "member").await;
    together(&[&host, &asker]).await;
}

#[tokio::test]
async fn a_stranger_that_admits_a_node_does_not_pull_it_into_its_swarm() {
    if !has_user_namespaces() {
        return;
    }
    let homes = [Home::new(), Home::new()];
    let fresh = homes[0].start().await;
    fresh.twin().await;
    let stranger = of_user(&homes[1], 1)
        .arg("--open")
        .bootstrap(&fresh)
        .start()
        .await;
    homes[1].json(&["swarm", "admit", &fresh.ready.did]).await;
    stranger.twin().await;
    code(&stranger).await;
    fresh.alone_in_office().await;
    stranger.alone_in_office().await;
    unseen(&fresh, &stranger).await;
    let twins = stranger.get("/swarm").await["twins"].to_string();
    assert!(!twins.contains(&fresh.ready.did), "{twins}");
}

#[tokio::test]
async fn an_invitation_needs_no_yes_and_ends_when_its_member_is_put_out() {
    if !has_user_namespaces() {
        return;
    }
    let homes = [Home::new(), Home::new(), Home::new()];
    let host = homes[0].launch().arg("--swarm").arg("home").start().await;
    let file = homes[0].root().join("invitation.txt");
    fs::write(&file, invite(&homes[0], &[]).await).unwrap();
    let invited = |number: usize| {
        let launch = of_user(&homes[number], number as u32);
        launch.arg("--join").arg(file.to_str().unwrap()).start()
    };
    let guest = invited(1).await;
    together(&[&host, &guest]).await;
    guest.terminate().await;
    let guest = of_user(&homes[1], 1).start().await;
    assert_eq!(guest.ready.swarm, "home");
    together(&[&host, &guest]).await;

    homes[0].json(&["swarm", "revoke", &guest.ready.did]).await;
    let again = invited(2).await;
    assert!(refusal(&again).await.contains("revoked"));
    unseen(&host, &again).await;
}

#[tokio::test]
async fn anybody_joins_an_open_swarm_and_its_user_is_told_what_that_means() {
    if !has_user_namespaces() {
        return;
    }
    let homes = [Home::new(), Home::new(), Home::new()];
    let open = homes[0].launch().arg("--open").start().await;
    let one = of_user(&homes[1], 1).bootstrap(&open).start().await;
    let other = of_user(&homes[2], 2).bootstrap(&open).start().await;
    together(&[&open, &one, &other]).await;
    let mut terminal = crate::terminal::Terminal::open(&[]);
    let said = terminal.type_in("pagi up --open").await;
    assert!(said.contains("may join without a yes"), "{said}");
}

#[tokio::test]
async fn a_founders_address_and_yes_lead_into_a_swarm_with_founders() {
    let homes = [Home::new(), Home::new()];
    let first = founder(&homes[0], &[]).await;
    let asker = homes[1].launch().bootstrap(&first).start().await;
    let shown = code(&asker).await;
    unseen(&first, &asker).await;
    homes[0].json(&["swarm", "admit", &shown]).await;
    until("the node to start again as a member", async || {
        let status = homes[1].pagi(&["--json", "status"]).await.stdout;
        let status: Value = serde_json::from_str(&status).unwrap_or_default();
        let nodes = status["swarm"]["nodes"].to_string();
        match status["swarm"]["name"] == "crew" && nodes.contains(&first.ready.did) {
            true => Ok(()),
            false => Err(status.to_string()),
        }
    })
    .await;
}
