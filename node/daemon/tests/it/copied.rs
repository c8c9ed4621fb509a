//! One data directory that runs twice.

use std::process::Command;

use crate::{node::Home, wait::until};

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
    let copied = Command::new("cp")
        .arg("-r")
        .arg(home.data())
        .arg(copy_home.data())
        .status();
    assert!(copied.unwrap().success());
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
