//! Who gets into an invited swarm, and what the others are told.

use super::*;

/// The ticket without its invitation, or without its key.
fn without(link: &str, change: impl FnOnce(&mut JoinTicket)) -> String {
    let mut ticket = JoinTicket::parse(link).unwrap();
    change(&mut ticket);
    ticket.to_link().unwrap()
}

/// Waits until `node` was refused, and gives the reason it was told.
pub(super) async fn refusal(node: &Node) -> String {
    until("the node to be told why it is refused", async || {
        let members = node.get("/swarm/members").await;
        match members["refused_by"][0]["reason"].as_str() {
            Some(reason) => Ok(reason.to_owned()),
            None => Err(members.to_string()),
        }
    })
    .await
}

/// Waits until `node` says that it waits in one of these states, and gives why.
pub(super) async fn waits(node: &Node, states: &[&str], next: &str) -> String {
    until("the node to say why it waits", async || {
        let members = node.get("/swarm/members").await;
        let waiting = &members["waiting"];
        if !states.iter().any(|state| waiting["state"] == *state) {
            return Err(members.to_string());
        }
        let said = waiting["next"].as_str().unwrap();
        assert!(said.contains(next), "{waiting}");
        Ok(waiting["reason"].as_str().unwrap().to_owned())
    })
    .await
}

/// Whether a node is nowhere in what another knows of its swarm and its election.
pub(super) async fn unseen(node: &Node, stranger: &Node) {
    let did = &stranger.ready.did;
    let swarm = node.get("/swarm").await;
    assert!(
        !swarm["nodes"].to_string().contains(did) && !swarm["twins"].to_string().contains(did),
        "{swarm}"
    );
    let mo = node.get("/mo").await;
    assert!(!mo["election"].to_string().contains(did), "{mo}");
    let members = node.get("/swarm/members").await;
    assert!(!members["members"].to_string().contains(did), "{members}");
}

#[tokio::test]
async fn three_invited_nodes_are_one_swarm_and_strangers_see_nothing_of_it() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let first = founder(&homes[0], &["--invited"]).await;
    standing(&first, "founder").await;
    let link = invite(&homes[0], &["--expires", "1h"]).await;
    assert!(link.starts_with("pagi://join/"));
    // One joins before it starts, one with its start.
    let second = join(&homes[1], &link).await;
    let third = homes[2].launch().arg("--join").arg(&link).start().await;
    let members = [&first, &second, &third];
    assert_eq!(first.ready.swarm, "crew");
    standing(&second, "member").await;
    standing(&third, "member").await;
    together(&members).await;
    agreed(&members, 2).await;

    let twin_id = second.twin().await;
    until(
        "a twin to be known to a node it is not connected by",
        async || {
            let swarm = third.get("/swarm").await;
            let found = swarm["twins"]
                .as_array()
                .unwrap()
                .iter()
                .any(|twin| twin["twin_id"] == twin_id && twin["node"] == second.ready.did);
            if found {
                Ok(())
            } else {
                Err(swarm.to_string())
            }
        },
    )
    .await;
    let document = json!({"secret": "of the crew"});
    let stored = first.post("/ipfs/dag", document.clone()).await;
    let cid = stored["cid"].as_str().unwrap();
    assert_eq!(third.get(&format!("/ipfs/dag/{cid}")).await, document);
    let path = format!("/ipfs/car/{cid}?timeout=3");
    assert_eq!(third.http.get(&path).await.status, 200);

    // One stranger knows the network's name alone, the other the whole genesis.
    let network = first.get("/swarm/members").await["network"].clone();
    let (by_name, by_genesis) = (Home::new(), Home::new());
    let by_name = by_name
        .launch()
        .arg("--swarm")
        .arg(network.as_str().unwrap())
        .bootstrap(&first)
        .start();
    let bare = without(&link, |ticket| {
        (ticket.invitation, ticket.secret) = (None, None);
    });
    let by_genesis = join(&by_genesis, &bare);
    let (by_name, by_genesis) = tokio::join!(by_name, by_genesis);
    for stranger in [&by_name, &by_genesis] {
        let (reason, fetched) = tokio::join!(refusal(stranger), stranger.http.get(&path));
        assert!(reason.contains("by invitation"), "{reason}");
        assert_ne!(fetched.status, 200, "{}", fetched.text());
        let swarm = stranger.get("/swarm").await;
        assert_eq!(swarm["nodes"], json!([stranger.ready.did]), "{swarm}");
        assert_eq!(swarm["twins"], json!([]), "{swarm}");
        for member in members {
            unseen(member, stranger).await;
        }
    }
    standing(&by_genesis, "waiting").await;
    waits(&by_genesis, &["uninvited"], "pagi swarm invite --for").await;
    let refused = first.get("/swarm/members").await["refused"].to_string();
    for stranger in [&by_name, &by_genesis] {
        assert!(refused.contains(&stranger.ready.did), "{refused}");
    }
    // Strangers keep nobody from agreeing.
    agreed(&members, 2).await;

    let metrics = first.http.get("/metrics").await.text().to_owned();
    for line in [
        "\npagi_swarm_members 3\n",
        "\npagi_swarm_banned ",
        "\npagi_swarm_connections ",
    ] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
}

#[tokio::test]
async fn each_invitation_that_does_not_hold_is_refused_for_its_own_reason() {
    let home = Home::new();
    let first = founder(&home, &["--invited"]).await;

    // Stored while it holds, used when it has expired: the others come meanwhile.
    let late = Home::new();
    let brief = invite(&home, &["--expires", "20s"]).await;
    late.json(&["swarm", "join", &brief]).await;
    let stored = std::time::Instant::now();

    // Used up.
    let link = invite(&home, &["--uses", "1"]).await;
    let (one, two) = (Home::new(), Home::new());
    let member = join(&one, &link).await;
    standing(&member, "member").await;
    let second = join(&two, &link).await;

    // A node of another swarm gets an error and stays in that swarm.
    // For somebody else: refused here, and by the gate where the file was taken over.
    let owner = Home::new();
    let thief = Home::new();
    owner.json(&["swarm", "create", "x"]).await;
    thief.json(&["swarm", "create", "x"]).await;
    let did = owner.json(&["swarm", "list"]).await[0]["founders"][0].clone();
    let link = invite(&home, &["--for", did.as_str().unwrap()]).await;
    let complaint = thief.pagi(&["swarm", "join", &link]).await.complaint(1);
    assert!(
        complaint.contains("belongs to x (x-") && complaint.contains("swarm join --switch"),
        "{complaint}"
    );
    let complaint = thief
        .pagi(&["swarm", "join", "--switch", &link])
        .await
        .complaint(1);
    assert!(complaint.contains("the invitation is for"), "{complaint}");
    let still = thief.json(&["swarm", "show"]).await;
    assert_eq!(still["chosen"]["name"], "x", "{still}");
    owner.json(&["swarm", "join", "--switch", &link]).await;
    copy_swarms(&owner, &thief);
    let thief = thief.start().await;

    // Revoked, by the string it was given out in.
    let link = invite(&home, &[]).await;
    home.json(&["swarm", "revoke", &link]).await;
    let revoked = Home::new();
    let revoked = join(&revoked, &link).await;

    // Expired after it was stored, before it was used.
    until("the invitation to expire", async || {
        let age = stored.elapsed();
        if age > std::time::Duration::from_millis(20_500) {
            Ok(())
        } else {
            Err(format!("{age:?}"))
        }
    })
    .await;
    let complaint = late.pagi(&["swarm", "join", &brief]).await.complaint(1);
    assert!(complaint.contains("expired"), "{complaint}");
    // One that stands in a service file starts the node all the same.
    let late = late.launch().arg("--join").arg(&brief).start().await;

    for (node, wanted, state) in [
        (&late, "expired", "expired"),
        (&second, "used", "refused"),
        (&thief, "the invitation is for", "refused"),
        (&revoked, "revoked", "refused"),
    ] {
        let reason = refusal(node).await;
        assert!(reason.contains(wanted), "{wanted}: {reason}");
        assert!(!reason.contains("since 1970"), "{reason}");
        let next = format!("pagi swarm invite --for {}", node.ready.did);
        let why = waits(node, &[state], &next).await;
        assert!(why.contains(wanted), "{wanted}: {why}");
        unseen(&first, node).await;
    }
    let owner = owner.start().await;
    standing(&owner, "member").await;
    together(&[&first, &member, &owner]).await;

    put_out(&home, &member, [&first, &owner]).await;
    // Only founders revoke and invite; a founder stays.
    let audit = first.get("/audit").await;
    assert!(audit.to_string().contains("put_out"), "{audit}");
    let complaint = one.pagi(&["swarm", "invite"]).await.complaint(1);
    assert!(complaint.contains("only founders"), "{complaint}");
    let complaint = one
        .pagi(&["swarm", "revoke", &owner.ready.did])
        .await
        .complaint(1);
    assert!(complaint.contains("only founders"), "{complaint}");
}

/// The founder at `home` revokes `member`: the others forget it, and it hears why.
async fn put_out(home: &Home, member: &Node, others: [&Node; 2]) {
    home.json(&["swarm", "revoke", &member.ready.did]).await;
    let reason = refusal(member).await;
    assert!(reason.contains("revoked"), "{reason}");
    for node in others {
        until("the member to be forgotten", async || {
            let swarm = node.get("/swarm").await;
            let mo = node.get("/mo").await;
            let known = swarm["nodes"].to_string() + &mo["election"].to_string();
            if known.contains(&member.ready.did) {
                Err(known)
            } else {
                Ok(())
            }
        })
        .await;
        unseen(node, member).await;
    }
}

fn copy_swarms(from: &Home, to: &Home) {
    for entry in fs::read_dir(from.data().join("swarms")).unwrap() {
        let entry = entry.unwrap();
        fs::copy(
            entry.path(),
            to.data().join("swarms").join(entry.file_name()),
        )
        .unwrap();
    }
}

#[tokio::test]
async fn a_member_that_is_put_out_does_not_come_back_by_its_invitation() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let first = founder(&homes[0], &["--invited"]).await;
    let link = invite(&homes[0], &[]).await;
    let member = join(&homes[1], &link).await;
    standing(&member, "member").await;
    let revoked = homes[0].pagi(&["swarm", "revoke", &member.ready.did]).await;
    assert!(revoked.stdout.contains("the invitation"), "{revoked:?}");
    let again = join(&homes[2], &link).await;
    assert!(refusal(&again).await.contains("revoked"));
    unseen(&first, &again).await;
}

#[tokio::test]
async fn a_newcomer_whose_founder_is_away_is_told_so_until_it_gets_in() {
    let homes = [Home::new(), Home::new()];
    let first = founder(&homes[0], &["--invited"]).await;
    let listen = first.ready.listen[0].clone();
    let link = invite(&homes[0], &[]).await;
    first.terminate().await;
    let newcomer = join(&homes[1], &link).await;
    let why = waits(&newcomer, &["unreached"], "pagi doctor").await;
    assert!(why.contains(&listen), "{why}");
    for command in [&["swarm", "status"][..], &["status"]] {
        let shown = homes[1].pagi(command).await;
        assert_eq!(shown.code, Some(0), "{shown:?}");
        assert!(
            shown.stdout.contains("waiting: no member was reached yet"),
            "{shown:?}"
        );
    }
    let doctor = homes[1].pagi(&["doctor", "--json"]).await.document_of(1);
    assert!(
        doctor.to_string().contains("no member was reached yet"),
        "{doctor}"
    );
    let first = homes[0].launch().listen(&listen).start().await;
    standing(&newcomer, "member").await;
    assert_eq!(newcomer.get("/swarm/members").await["waiting"], Value::Null);
    together(&[&first, &newcomer]).await;
}

#[tokio::test]
async fn who_does_not_have_the_swarms_key_does_not_get_past_the_handshake() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let first = founder(&homes[0], &["--invited", "--psk"]).await;
    let link = invite(&homes[0], &[]).await;
    let keyless = without(&link, |ticket| ticket.psk = None);
    let stranger = join(&homes[1], &keyless).await;
    let member = join(&homes[2], &link).await;
    together(&[&first, &member]).await;
    agreed(&[&first, &member], 2).await;
    // The stranger has dialled all the while; nobody knows it, not even as one that was refused.
    for node in [&first, &member] {
        let peers = node.get("/peers").await;
        assert_eq!(peers.as_array().unwrap().len(), 1, "{peers}");
        unseen(node, &stranger).await;
        let members = node.get("/swarm/members").await;
        assert_eq!(members["refused"], json!([]), "{members}");
        assert_eq!(members["pre_shared_key"], true);
    }
    assert_eq!(stranger.get("/peers").await, json!([]));
    let stats = stranger.get("/network").await["stats"].clone();
    assert_eq!(stats["connections"], 0, "{stats}");
    // With the key, the same node gets in.
    stranger.terminate().await;
    let friend = join(&homes[1], &link).await;
    together(&[&first, &member, &friend]).await;
    // The key is shown nowhere.
    let ticket = JoinTicket::parse(&link).unwrap();
    let shown = homes[0].pagi(&["swarm", "show"]).await;
    assert!(
        !shown
            .stdout
            .contains(&format!("{:?}", ticket.psk.unwrap().as_bytes()))
    );
}
