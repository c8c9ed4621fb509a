//! Networks that loopback cannot show, by `scripts/interop/netns/run.sh`: routers, multicast, loss,
//! delay and partition, in network namespaces. The script says so where it cannot work, for want of root
//! or of a tool, and the test passes on what it said.

use std::{
    io::{Write, stderr},
    path::Path,
    process::Stdio,
    time::Duration,
};

use tokio::{process::Command, time::timeout};

/// Prints a line beside those of the test runner, which keeps `eprintln!` of a test that passes to
/// itself: a test that tried nothing must not look like one that did.
pub fn say(line: &str) {
    stderr()
        .write_all(format!("\n{line}\n").as_bytes())
        .unwrap();
}

/// Runs scenarios with the program under test, and prints the summary line of each.
async fn run(scenarios: &[&str], patience: Duration) {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts/interop/netns/run.sh");
    let child = Command::new(script)
        .args(scenarios)
        .env("PAGI", env!("CARGO_BIN_EXE_pagi"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let output = timeout(patience, child.wait_with_output())
        .await
        .expect("an end in time")
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let said = format!("{text}\n{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{said}");
    if let Some(why) = text.lines().find(|line| line.starts_with("SKIP: ")) {
        say(&format!("no networks of their own: {why}"));
        return;
    }
    for name in scenarios {
        let skipped = format!("skip {name}:");
        if let Some(line) = text.lines().find(|line| line.starts_with(&skipped)) {
            say(line);
            continue;
        }
        let start = format!("ok   {name} ");
        let line = text.lines().find(|line| line.starts_with(&start));
        let line = line.unwrap_or_else(|| panic!("nothing of {name}: {said}"));
        assert!(
            line.contains("one swarm") || line.contains("one whole answer"),
            "{line}"
        );
        say(line);
    }
}

#[tokio::test]
async fn nodes_of_a_local_network_find_each_other() {
    run(&["mdns"], Duration::from_secs(300)).await;
}

#[tokio::test]
async fn nodes_of_two_users_share_nothing_until_the_yes_and_then_stay_one_swarm() {
    run(&["joining"], Duration::from_secs(300)).await;
}

#[tokio::test]
async fn nodes_behind_routers_are_one_swarm() {
    run(&["lans"], Duration::from_secs(400)).await;
}

#[tokio::test]
#[ignore = "long"]
async fn soak_relayed_over_bad_cables_and_after_a_partition_it_is_one_swarm() {
    let all = ["lans_relayed", "loss", "partition"];
    run(&all, Duration::from_secs(1800)).await;
}

#[tokio::test]
#[ignore = "long"]
async fn soak_a_model_is_borrowed_through_routers_and_survives_its_lender() {
    run(&["lending", "lending_relayed"], Duration::from_secs(900)).await;
}
