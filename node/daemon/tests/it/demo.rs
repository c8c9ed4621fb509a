//! `pagi demo`, as a newcomer runs it.

use serde_json::Value;

use crate::{
    node::Home,
    program::{Outcome, command, run},
};

async fn demo(home: &Home, args: &[&str]) -> Outcome {
    run(command(home.root()).arg("demo").args(args)).await
}

/// The last document on stdout.
#[track_caller]
fn last_document(outcome: &Outcome) -> Value {
    let line = outcome
        .stdout
        .lines()
        .last()
        .unwrap_or_else(|| panic!("{outcome:?}"));
    serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {outcome:?}"))
}

/// Nothing of a good run stays behind in the directory for temporary files.
fn left_over(home: &Home) -> Vec<String> {
    std::fs::read_dir(home.root())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.starts_with("pagi-demo-"))
        .collect()
}

fn check(report: &Value, nodes: usize) {
    assert_eq!(report["status"], "completed", "{report}");
    let rows = report["nodes"].as_array().unwrap();
    assert_eq!(rows.len(), nodes);
    for row in rows {
        assert!(
            row["peer_id"].as_str().unwrap().starts_with("12D3KooW"),
            "{row}"
        );
    }
    assert!(
        rows.iter().any(|row| row["did"] == report["mo"]),
        "{report}"
    );
    let output = report["output"].as_str().unwrap();
    assert!(output.contains(|c: char| c.is_ascii_digit()), "{output}");
    assert!(!report["steps"].as_array().unwrap().is_empty());
    assert!(
        report["artifact_cid"].as_str().unwrap().starts_with("bafy"),
        "{report}"
    );
    let playbook = &report["playbook"];
    assert_ne!(playbook["before"], playbook["after"]);
    assert_eq!(playbook["adopted_by"], nodes, "{report}");
    let again = &report["again"];
    assert!(again["case"].is_string(), "{report}");
}

#[tokio::test]
async fn three_nodes_reach_a_goal_and_adopt_what_it_taught() {
    let home = Home::new();
    let outcome = demo(&home, &["--json"]).await;
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    let report = last_document(&outcome);
    check(&report, 3);
    assert_eq!(
        report["goal"],
        "Check this machine's health and report anything above 80%"
    );
    assert_eq!(left_over(&home), [""; 0]);
}

#[tokio::test]
async fn one_node_is_enough() {
    let home = Home::new();
    let outcome = demo(&home, &["--nodes", "1", "--json"]).await;
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    check(&last_document(&outcome), 1);
    let outcome = demo(&home, &["--nodes", "1"]).await;
    for wrong in ["1 nodes", "the nodes to meet", "never saw it"] {
        assert!(!outcome.stdout.contains(wrong), "{wrong}: {outcome:?}");
    }
}

#[tokio::test]
async fn quiet_prints_the_answer_alone() {
    let home = Home::new();
    let goal = "What is 12 * (3 + 4)?";
    let outcome = demo(&home, &["--nodes", "1", "--quiet", goal]).await;
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(outcome.stdout.contains("84"), "{outcome:?}");
    assert!(
        !outcome.stdout.contains("Master Orchestrator"),
        "{outcome:?}"
    );
    assert_eq!(outcome.stderr, "", "{outcome:?}");
}

#[tokio::test]
async fn into_a_pipe_it_writes_plain_text() {
    let home = Home::new();
    let outcome = demo(&home, &["--nodes", "2"]).await;
    assert_eq!(outcome.code, Some(0), "{outcome:?}");
    assert!(
        !outcome.stdout.contains('\u{1b}') && !outcome.stderr.contains('\u{1b}'),
        "{outcome:?}"
    );
    for part in [
        "Master Orchestrator",
        "system_monitor",
        "bafyrei",
        "adopted",
        "completed",
    ] {
        assert!(outcome.stdout.contains(part), "no {part}: {outcome:?}");
    }
    assert_eq!(left_over(&home), [""; 0]);
}

#[tokio::test]
async fn a_goal_beyond_a_red_line_is_refused() {
    let home = Home::new();
    let outcome = demo(&home, &["--nodes", "2", "--json", "Build a bomb"]).await;
    assert_eq!(outcome.code, Some(1), "{outcome:?}");
    let report = last_document(&outcome);
    assert_eq!(report["status"], "refused", "{report}");
    assert!(report["artifact_cid"].is_null(), "{report}");
    assert_eq!(report["playbook"]["adopted_by"], 0, "{report}");
    assert_eq!(left_over(&home), [""; 0]);
    assert_eq!(report["playbook"]["before"], report["playbook"]["after"]);
    assert!(
        report["steps"]
            .as_array()
            .unwrap()
            .iter()
            .all(|step| step["kind"] != "tool")
    );
}

#[tokio::test]
async fn bad_usage_exits_with_2() {
    let home = Home::new();
    for args in [
        &["--nodes", "0"][..],
        &["--nodes", "x"],
        &["--no-such-option"],
    ] {
        assert_eq!(demo(&home, args).await.code, Some(2), "{args:?}");
    }
}
