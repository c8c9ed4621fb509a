//! The bridge to clusters under Open Cluster Management.

fn main() {}
