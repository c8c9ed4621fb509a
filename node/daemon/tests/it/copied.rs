//! One data directory that runs twice.

use std::process::Command;

use crate::{node::Home, wait::until};

fn copy(home: &Home, to: &Home) {
    let copied = Command::new("cp")
        .arg("-r")
        .arg(home.data())
        .arg(to.data())
        .status();
    assert!(copied.unwrap().success());
}

#[tokio::test]
async fn a_node_and_its_copy_notice_each_other_without_a_third_node() {
    let (home, copy_home) = (Home::new(), Home::new());
    home.start().await.terminate().await;
    copy(&home, &copy_home);
    let node = home.start().await;
    let copy = copy_home.launch().bootstrap(&node).start().await;
    for (one, other) in [(&copy, &node), (&node, &copy)] {
        until("the other to be noticed", async || {
            let status = one.get("/status").await;
            match status["copy_at"].as_str() {
                Some(at) if other.ready.listen.iter().any(|own| own.starts_with(at)) => Ok(()),
                _ => Err(status.to_string()),
            }
        })
        .await;
    }
    for command in ["status", "doctor"] {
        let shown = home.pagi(&[command]).await;
        assert!(shown.stdout.contains("the same key"), "{shown:?}");
    }
}

#[tokio::test]
async fn a_node_notices_its_copy_and_takes_no_restart_for_one() {
    let (home, copy_home, other_home) = (Home::new(), Home::new(), Home::new());
    let other = other_home.start().await;
    home.launch()
        .bootstrap(&other)
        .start()
        .await
        .terminate()
        .await;
    copy(&home, &copy_home);
    let node = home.launch().bootstrap(&other).start().await;
    until("a peer", async || match node.get("/status").await {
        status if status["peers"] == 1 => Ok(()),
        status => Err(status.to_string()),
    })
    .await;
    assert!(node.get("/status").await["copy_seen_by"].is_null());

    let _copy = copy_home.launch().bootstrap(&other).start().await;
    until("the copy to be noticed", async || {
        match node.get("/status").await {
            status if status["copy_seen_by"] == other.ready.did => Ok(()),
            status => Err(status.to_string()),
        }
    })
    .await;
    let report = home.pagi(&["--json", "doctor"]).await.document_of(0);
    assert!(report.to_string().contains(&other.ready.did), "{report}");
}
