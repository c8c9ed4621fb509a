//! Whole nodes, from outside: each test starts the real program in a directory of its own, on
//! loopback and on free ports, and talks to it as users do, over HTTP and the command line.
//!
//! A node is killed when the test that started it ends. Waits have deadlines and look for a
//! condition; `PAGI_TEST_KILLS` and `PAGI_TEST_SEED` make the crash tests longer and repeatable.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a helper of a test fails the test"
)]

mod http;
mod intruder;
mod model_server;
mod node;
mod program;
mod secrets;
mod stranger;
mod terminal;
mod tool_examples;
mod tool_server;
mod understanding;
mod updates;
mod wait;

mod access;
mod agents;
mod approvals;
mod backups;
mod budgets;
mod bystander;
mod callers;
mod catchup;
mod cli;
mod confinement;
mod content;
mod copied;
mod crash;
mod demo;
mod diagnosis;
mod docs;
mod ending;
mod git;
mod heal;
mod history;
mod join;
mod learning;
mod lending;
mod lessons;
mod long_input;
mod lost_keys;
mod marks;
mod mcp;
mod mcp_hostile;
mod mcp_server;
mod messages;
mod model;
mod names;
mod netns;
mod newcomer;
mod offer;
mod ollama;
mod oversize;
mod plugins;
mod powers;
mod prototype;
mod refusals;
mod removal;
mod review;
mod routes;
mod schedules;
mod sharing;
mod shortlist;
mod sleeping;
mod standing;
mod storage;
mod swarm;
mod trust;
mod web;
mod work;

/// Every file beside this one is part of the binary: a forgotten `mod` would silently drop tests.
#[test]
fn no_file_is_forgotten() {
    let here = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it");
    let this = include_str!("main.rs");
    for entry in std::fs::read_dir(here).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if let Some(module) = name.strip_suffix(".rs").filter(|module| *module != "main") {
            assert!(
                this.contains(&format!("\nmod {module};\n")),
                "{name} is not in main.rs"
            );
        }
    }
}
