//! The bridge to Matrix: goals, results and approvals in a chat.

fn main() {}
