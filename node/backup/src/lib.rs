//! Encrypted backups of a node, and the snapshots that it keeps by itself.
