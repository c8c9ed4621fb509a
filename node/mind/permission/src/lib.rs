//! Rules and approvals for tool calls.
