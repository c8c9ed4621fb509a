//! The Agent2Agent protocol: twins as agents, and other agents as tools.
