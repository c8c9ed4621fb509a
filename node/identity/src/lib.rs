//! The keys of a node and its twins.
