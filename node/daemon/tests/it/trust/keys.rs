//! Key rotation, passphrases and backups.

use super::*;

#[tokio::test]
async fn a_twins_key_is_changed_and_mail_to_the_old_one_still_arrives() {
    let homes = [Home::new(), Home::new()];
    let first = homes[0].start().await;
    let second = homes[1].launch().arg("-vv").bootstrap(&first);
    let second = second.start().await;
    let (alice, bob) = (first.twin().await, second.twin().await);
    let old = did(&second, &bob).await;
    knows(&first, &old).await;
    // Alice believes Bob, and answers his questions.
    homes[0].json(&["cred", "issue", &old, "1"]).await;
    homes[0].json(&["msg", "allow", &old]).await;
    let path = format!("/messages/{alice}");
    let message = |text: &str| json!({"to_did": old, "body": text});
    first.post(&path, message("before")).await;

    let rotated = homes[1].json(&["key", "rotate"]).await;
    let new = rotated["new"].as_str().unwrap().to_owned();
    assert_eq!(
        (&rotated["old"], did(&second, &bob).await),
        (&json!(old), new.clone())
    );
    // The one who writes to the old DID hears of the new one, and writes to that.
    let sent: Value = until("the statement to arrive", async || {
        let sent = first.post(&path, message("after")).await;
        match sent["to"] == new && sent["status"] == "delivered" {
            true => Ok(sent),
            false => Err(sent.to_string()),
        }
    })
    .await;
    let inbox = second.get(&format!("/messages/{bob}")).await;
    // Not the last one, perhaps: what was written while the statement was on its way may come later.
    let mut arrived = inbox.as_array().unwrap().iter();
    assert!(
        arrived.any(|message| message["id"] == sent["id"]),
        "{inbox}"
    );
    // Trust goes on for the new key, and after Alice has another one herself.
    let contacts = homes[0].json(&["msg", "contacts"]).await;
    assert_eq!(contacts["research"], json!([new]), "{contacts}");
    let standing = async || {
        let seen = first.get(&format!("/reputation?did={new}")).await;
        seen["standing"].as_f64().unwrap()
    };
    assert!((standing().await - 0.8).abs() < 0.001);
    homes[0].json(&["key", "rotate"]).await;
    assert!((standing().await - 0.8).abs() < 0.001);
    // Over a restart the new key is in force.
    second.kill().await;
    let second = homes[1].launch().bootstrap(&first).start().await;
    assert_eq!(did(&second, &bob).await, new);
    secrets::none_shown(&homes[1], &second).await;
}

#[tokio::test]
async fn a_passphrase_is_changed_for_another_one_alone() {
    let home = Home::new();
    let run = async |args: &[&str], passphrase: &str| {
        let mut command = program::command(home.root());
        command.args(args).arg("--data-dir").arg(home.data());
        program::run(command.env("PAGI_PASSPHRASE", passphrase)).await
    };
    let encrypt = ["key", "encrypt"];
    let done = run(&encrypt, "correct horse").await;
    assert_eq!(done.code, Some(0), "{done:?}");
    // The variable that opens the keys is no new passphrase.
    let same = run(&encrypt, "correct horse").await.complaint(2);
    assert!(same.contains("--new-passphrase-file"), "{same}");
    let file = home.root().join("new");
    std::fs::write(&file, "another horse\n").unwrap();
    let change = [
        encrypt.as_slice(),
        &["--new-passphrase-file", file.to_str().unwrap()],
    ]
    .concat();
    let refused = run(&change, "correct horse").await.complaint(1);
    assert!(refused.contains("others may read"), "{refused}");
    std::fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
    let done = run(&change, "correct horse").await;
    assert_eq!(done.code, Some(0), "{done:?}");
    let decrypt = ["key", "decrypt"];
    run(&decrypt, "correct horse").await.complaint(1);
    let done = run(&decrypt, "another horse").await;
    assert_eq!(done.code, Some(0), "{done:?}");
}

#[tokio::test]
async fn keys_under_a_passphrase_open_with_it_alone_and_a_backup_restores_them() {
    let (home, other) = (Home::new(), Home::new());
    let node = home.start().await;
    let twin = node.twin().await;
    let (node_did, twin_did) = (node.ready.did.clone(), did(&node, &twin).await);
    // A running node's keys are left alone.
    let run = async |home: &Home, args: &[&str], passphrase: &str| {
        let mut command = program::command(home.root());
        command
            .args(args)
            .arg("--data-dir")
            .arg(home.data())
            .env("PAGI_PASSPHRASE", passphrase);
        program::run(&mut command).await
    };
    run(&home, &["key", "encrypt"], "correct horse")
        .await
        .complaint(1);
    assert!(node.terminate().await.success());
    let seeds = secrets::seeds(&home);
    let short = run(&home, &["key", "encrypt"], "short").await;
    short.complaint(2);
    let done = run(&home, &["key", "encrypt"], "correct horse").await;
    assert_eq!(done.code, Some(0), "{done:?}");

    let ended = home.launch().fail().await;
    assert_eq!(ended.code, Some(1), "{ended:?}");
    let said = format!("{}{}", ended.stdout, ended.stderr);
    assert!(said.contains("PAGI_PASSPHRASE"), "{said}");
    let wrong = home
        .launch()
        .env("PAGI_PASSPHRASE", "wrong horse")
        .fail()
        .await;
    assert_eq!(wrong.code, Some(1), "{wrong:?}");
    let node = home
        .launch()
        .env("PAGI_PASSPHRASE", "correct horse")
        .start()
        .await;
    assert_eq!(node.ready.did, node_did);
    assert_eq!(node.get("/status").await["keys"], "encrypted");
    let second = node.twin().await;
    assert!(node.terminate().await.success());
    for entry in std::fs::read_dir(home.data().join("keys/twins")).unwrap() {
        let bytes = std::fs::read(entry.unwrap().path()).unwrap();
        assert!(bytes.starts_with(b"{"), "a key is not sealed");
    }

    let backup = home.root().join("node.backup");
    let backup = backup.to_str().unwrap();
    let done = run(&home, &["backup", backup], "correct horse").await;
    assert_eq!(done.code, Some(0), "{done:?}");
    // From here on no key is to be read without the passphrase: in no file of the node, nor in the
    // backup, nor in what is said of a wrong passphrase.
    for file in secrets::files_below(home.root()) {
        let bytes = std::fs::read(&file).unwrap();
        secrets::not_in(&seeds, &file.display().to_string(), &bytes);
    }
    assert!(seeds.len() == 2 && std::fs::metadata(backup).unwrap().len() > 100);
    let wrong = run(&other, &["restore", "-q", backup], "wrong horse").await;
    let said = format!("{}{}", wrong.stdout, wrong.stderr);
    secrets::not_in(&seeds, "an error", said.as_bytes());
    wrong.complaint(1);
    let done = run(&other, &["restore", backup], "correct horse").await;
    assert_eq!(done.code, Some(0), "{done:?}");
    let unlocked = other.launch().env("PAGI_PASSPHRASE", "correct horse");
    let restored = unlocked.start().await;
    assert_eq!(restored.ready.did, node_did);
    assert_eq!(did(&restored, &twin).await, twin_did);
    assert!(!did(&restored, &second).await.is_empty());
    assert_eq!(restored.get("/status").await["keys"], "encrypted");

    // A command may give the passphrase, as a keyring's does.
    let bad = home
        .launch()
        .env("PAGI_PASSPHRASE_COMMAND", "exit 3")
        .fail()
        .await;
    let said = format!("{}{}", bad.stdout, bad.stderr);
    assert!(said.contains("PAGI_PASSPHRASE_COMMAND"), "{bad:?}");
    let node = home
        .launch()
        .env("PAGI_PASSPHRASE_COMMAND", "echo 'correct horse'")
        .start()
        .await;
    assert_eq!(node.ready.did, node_did);
    assert!(node.terminate().await.success());
    // Commands that need the node's key ask for the passphrase as well.
    let locked = home.pagi(&["swarm", "create", "crew"]).await.complaint(1);
    assert!(locked.contains("PAGI_PASSPHRASE"), "{locked}");
    let made = run(&home, &["swarm", "create", "crew"], "correct horse").await;
    assert_eq!(made.code, Some(0), "{made:?}");
}
