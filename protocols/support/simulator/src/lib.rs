//! The parts that all simulations share. For tests only.
//!
//! One seed decides a whole run, so a failure can be repeated from its seed.

mod network;
mod random;
mod timeline;

pub use network::Network;
pub use random::Random;
pub use timeline::{EPOCH_MS, Timeline};
