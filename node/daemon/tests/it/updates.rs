//! Updates between real nodes. Builds are small scripts here; `scripts/swarm_updates.py` moves whole programs.

use serde_json::{Value, json};

use crate::{node::Home, wait::until};

const PAGI: &str = env!("CARGO_BIN_EXE_pagi");

async fn publish(home: &Home, version: &str, script: &str) {
    let file = home.root().join("build");
    std::fs::write(&file, format!("#!/bin/sh\n{script}\n")).unwrap();
    home.json(&["update", "publish", file.to_str().unwrap(), version])
        .await;
}

async fn status_when(home: &Home, holds: impl Fn(&Value) -> bool) -> Value {
    until("a status of updates", async || {
        let said = home.pagi(&["update", "check", "--json"]).await.stdout;
        serde_json::from_str(&said).ok().filter(&holds).ok_or(said)
    })
    .await
}

fn edit_state(home: &Home, edit: impl FnOnce(&mut Value)) {
    let (file, part) = (
        home.data().join("updates/state.json"),
        home.root().join("part"),
    );
    let mut state = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    edit(&mut state);
    std::fs::write(&part, state.to_string()).unwrap();
    std::fs::rename(part, file).unwrap();
}

#[tokio::test]
async fn a_release_needs_a_yes_and_its_true_signature_and_can_be_undone() {
    let (theirs, home) = (Home::new(), Home::new());
    let publisher = theirs.start().await;
    let node = home.launch().bootstrap(&publisher).start().await;
    let twin = node.twin().await;
    publish(&theirs, "9.0.0", &format!("exec '{PAGI}' \"$@\"")).await;
    assert_eq!(home.pagi(&["update", "apply"]).await.code, Some(1));
    assert!(!home.data().join("updates").exists());

    home.json(&["update", "trust", &publisher.ready.did]).await;
    let before = status_when(&home, |status| status["available"] == "9.0.0").await;
    edit_state(&theirs, |state| {
        state["releases"][0]["body"]["version"] = json!("10.0.0")
    });
    status_when(&home, |status| status["forgeries"].as_u64() > Some(0)).await;
    assert_eq!(
        node.tool("check_update", json!({})).await["available"],
        "9.0.0"
    );

    assert_eq!(home.json(&["update", "apply"]).await["current"], "9.0.0");
    assert_eq!(
        home.json(&["update", "rollback"]).await["current"],
        before["current"]
    );
    home.json(&["twin", "show", &twin]).await;
    assert!(node.terminate().await.success());
}

#[tokio::test]
async fn a_bad_build_is_caught_at_each_stage_and_the_data_stays() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    let before = home.json(&["update", "trust", &node.ready.did]).await;
    let faults = [
        ("checksum", "true"),
        ("trial", "rm -r \"$4/keys\"; exit 1"),
        ("compatibility", "echo other > \"$4/pagi.redb\""),
        ("health", "[ \"$1\" = update ]"),
    ];
    for (number, (stage, script)) in faults.into_iter().enumerate() {
        publish(&home, &format!("9.{number}.0"), script).await;
        if stage == "checksum" {
            edit_state(&home, |state| {
                state["releases"][0]["body"]["sha256"] = json!("0".repeat(64))
            });
        }
        assert_eq!(home.pagi(&["update", "apply"]).await.code, Some(1));
        let status = home.json(&["update", "check"]).await;
        assert_eq!(status["rejected"]["stage"], stage, "{status}");
        assert_eq!(status["current"], before["current"]);
        home.json(&["twin", "show", &twin]).await;
        assert!(!home.data().join("updates/trial").exists());
    }
}

#[tokio::test]
async fn a_rollback_during_the_trial_keeps_the_build_from_starting() {
    let home = Home::new();
    let node = home.start().await;
    home.json(&["update", "trust", &node.ready.did]).await;
    let (data, started) = (home.data(), home.root().join("started"));
    publish(&home, "9.0.0", &format!("[ $1 = update ] && exec {PAGI:?} update rollback --data-dir {data:?}; touch {started:?}")).await;
    assert_eq!(home.pagi(&["update", "apply"]).await.code, Some(1));
    assert_eq!(
        home.json(&["update", "check"]).await["rejected"]["stage"],
        "user"
    );
    assert!(!started.exists());

    // The copy that a crash leaves holds the keys.
    node.kill().await;
    std::fs::create_dir(data.join("updates/trial")).unwrap();
    let _node = home.start().await;
    assert!(!data.join("updates/trial").exists());
}
