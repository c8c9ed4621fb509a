//! Credentials, their revocation, and the reputation they make.

use super::*;

#[tokio::test]
async fn a_node_that_never_heard_of_an_issuer_asks_whether_a_credential_was_revoked() {
    let homes = [Home::new(), Home::new(), Home::new()];
    let issuer = homes[0].start().await;
    let between = homes[1].launch().bootstrap(&issuer).start().await;
    issuer.twin().await;
    let subject = between.ready.did.clone();
    // None of it is published to the swarm.
    let issue = async |claim: &[&str]| {
        let issue = [&["cred", "issue", &subject], claim].concat();
        homes[0].json(&issue).await
    };
    let bad = issue(&["1"]).await;
    let good = issue(&["--role", "editor"]).await;
    let may = issue(&["--capability", "print", "--resource", "the printer"]).await;
    assert_eq!(good["credentialSubject"]["role"], "editor", "{good}");
    assert_eq!(good["credentialSubject"]["swarm"], "pagi", "{good}");
    assert_eq!(may["credentialSubject"]["resource"], "the printer", "{may}");
    let kept = homes[0].json(&["cred", "list"]).await;
    let kept = kept.as_array().unwrap();
    let id = kept.iter().find(|one| one["document"] == bad).unwrap()["id"].clone();
    homes[0]
        .json(&["cred", "revoke", id.as_str().unwrap()])
        .await;

    let verify = async |home: &Home, credential: &Value, code: i32| {
        let file = home.root().join("credential.json");
        std::fs::write(&file, credential.to_string()).unwrap();
        home.pagi(&["cred", "verify", "--json", file.to_str().unwrap()])
            .await
            .document_of(code)
    };
    let revoked = |checked: Value| {
        let reason = checked["reason"].as_str().unwrap().to_owned();
        assert!(reason.contains("was revoked by"), "{checked}");
    };
    for credential in [&good, &may] {
        assert_eq!(verify(&homes[1], credential, 0).await["valid"], true);
    }
    revoked(verify(&homes[1], &bad, 1).await);

    // A third node hears it of the second, when the issuer is gone.
    issuer.kill().await;
    let third = homes[2].launch().bootstrap(&between).start().await;
    until("the two to meet", async || {
        let peers = third.get("/peers").await;
        match peers.as_array().unwrap().is_empty() {
            false => Ok(()),
            true => Err(peers.to_string()),
        }
    })
    .await;
    revoked(verify(&homes[2], &bad, 1).await);
    assert_eq!(verify(&homes[2], &good, 0).await["valid"], true);

    // Who can ask nobody does not believe it, and says that this is the reason.
    let alone = Home::new();
    let _alone = alone.start().await;
    let unknown = verify(&alone, &good, 1).await;
    assert_eq!(unknown["revocation"], "unknown", "{unknown}");
    let mut never = good.clone();
    never["credentialSubject"]["role"] = json!("owner");
    let changed = verify(&alone, &never, 1).await;
    assert!(changed["revocation"].is_null(), "{changed}");
}

#[tokio::test]
async fn a_key_that_comes_back_from_a_backup_takes_no_revocation_back() {
    let (home, other, away) = (Home::new(), Home::new(), Home::new());
    let run = async |home: &Home, args: &[&str]| {
        let mut command = program::command(home.root());
        command.args(args).arg("--data-dir").arg(home.data());
        let done = program::run(command.env("PAGI_PASSPHRASE", "correct horse")).await;
        assert_eq!(done.code, Some(0), "{done:?}");
    };
    let node = home.start().await;
    node.twin().await;
    let subject = node.ready.did.clone();
    let backup = home.root().join("node.backup");
    let backup = backup.to_str().unwrap();
    let issue_and_revoke = async |home: &Home| {
        let issued = home.json(&["cred", "issue", &subject, "1"]).await;
        let kept = home.json(&["cred", "list"]).await;
        let mut kept = kept.as_array().unwrap().iter();
        let id = kept.find(|one| one["document"] == issued).unwrap()["id"].clone();
        home.json(&["cred", "revoke", id.as_str().unwrap()]).await;
        issued
    };
    let first = issue_and_revoke(&home).await;
    assert!(node.terminate().await.success());
    run(&home, &["backup", backup]).await;
    // One more after the backup: only the swarm remembers it.
    let node = home.start().await;
    let witness = away.launch().bootstrap(&node).start().await;
    let second = issue_and_revoke(&home).await;
    let is_revoked = async |home: &Home, credential: &Value| {
        let file = home.root().join("credential.json");
        std::fs::write(&file, credential.to_string()).unwrap();
        let checked = home
            .pagi(&["cred", "verify", "--json", file.to_str().unwrap()])
            .await
            .document_of(1);
        let reason = checked["reason"].as_str().unwrap();
        assert!(reason.contains("was revoked by"), "{checked}");
    };
    is_revoked(&away, &second).await;
    node.kill().await;

    run(&other, &["restore", backup]).await;
    let restored = other.launch().bootstrap(&witness).start().await;
    let third = issue_and_revoke(&other).await;
    let place = |credential: &Value| credential["credentialStatus"]["statusListIndex"].clone();
    assert_ne!(place(&third), place(&first));
    for credential in [&first, &third] {
        is_revoked(&other, credential).await;
    }
    until("the new list to arrive", async || {
        let file = away.root().join("credential.json");
        std::fs::write(&file, third.to_string()).unwrap();
        let checked = away
            .pagi(&["cred", "verify", "--json", file.to_str().unwrap()])
            .await;
        match checked.stdout.contains("was revoked by") {
            true => Ok(()),
            false => Err(format!("{checked:?}")),
        }
    })
    .await;
    for credential in [&first, &second, &third] {
        is_revoked(&away, credential).await;
    }
    drop(restored);
}

#[tokio::test]
async fn credentials_make_a_reputation_that_others_see_and_a_revocation_ends() {
    let homes = [Home::new(), Home::new()];
    let first = homes[0].start().await;
    let second = homes[1].launch().bootstrap(&first).start().await;
    let (alice, bob) = (first.twin().await, second.twin().await);
    let (alice_did, bob_did) = (did(&first, &alice).await, did(&second, &bob).await);
    let carol = SigningIdentity::from_seed(&[9; 32]).did().to_string();
    knows(&second, &alice_did).await;
    let standing = async |whom: &str| {
        let seen = second.get(&format!("/reputation?did={whom}")).await;
        seen["standing"].as_f64().unwrap()
    };
    assert_eq!(standing(&bob_did).await, 1.0);
    assert_eq!(standing(&carol).await, 0.0);
    // Bob believes Alice; Alice tells the swarm of Carol.
    homes[1].json(&["cred", "issue", &alice_did, "1"]).await;
    let vouch = homes[0]
        .json(&["cred", "issue", "--publish", &carol, "0.5"])
        .await;
    until("the vouch to arrive", async || {
        let seen = standing(&carol).await;
        match (seen - 0.32).abs() < 0.001 {
            true => Ok(()),
            false => Err(seen.to_string()),
        }
    })
    .await;
    let explained = homes[1].json(&["cred", "explain", &carol]).await;
    assert_eq!(explained["shares"][0]["issuer"], alice_did, "{explained}");
    let shown = homes[1].pagi(&["cred", "explain", &carol]).await;
    assert!(shown.stdout.contains("2 steps"), "{shown:?}");
    // A stranger's published word is not kept.
    let kept = homes[1].json(&["cred", "list"]).await;
    assert_eq!(kept.as_array().unwrap().len(), 2, "{kept}");

    let own = homes[0].json(&["cred", "list"]).await;
    let id = own[0]["id"].as_str().unwrap().to_owned();
    let revoked = homes[0].json(&["cred", "revoke", &id]).await;
    assert!(
        revoked["status"].as_str().unwrap().contains("revoked"),
        "{revoked}"
    );
    until("the revocation to arrive", async || {
        let seen = standing(&carol).await;
        match seen == 0.0 {
            true => Ok(()),
            false => Err(seen.to_string()),
        }
    })
    .await;
    let file = homes[1].root().join("credential.json");
    std::fs::write(&file, vouch.to_string()).unwrap();
    let checked = homes[1]
        .pagi(&["cred", "verify", "--json", file.to_str().unwrap()])
        .await
        .document_of(1);
    assert!(
        checked["reason"].as_str().unwrap().contains("revoked"),
        "{checked}"
    );
}
