//! The bridge to the Fediverse: twins as ActivityPub actors.

fn main() {}
