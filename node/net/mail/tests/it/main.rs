//! Mail over a real store and real keys, with twins and a courier of the test's own.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod hostile;
mod messages;
mod outsiders;
mod rig;
