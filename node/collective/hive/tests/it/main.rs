//! Hives in one process over a network in memory: real stores, real DAGs, real election machines.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod bus;
mod canary;
mod collective;
mod curation;
mod hostile;
mod joining;
mod peer_exchange;
mod safety;
mod stages;

/// A node without tools.
struct NoTools;

impl pagi_hive::ports::Tools for NoTools {
    fn acts(&self, _: &str) -> bool {
        false
    }
}
