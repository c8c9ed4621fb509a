//! Understands a request: sure of a plan, unsure, or no tool.
