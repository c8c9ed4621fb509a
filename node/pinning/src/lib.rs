//! Storage that stays: pinning services, copies in the swarm, and Filecoin pieces.
