//! The gateway between a node and its tools.
//!
//! A [`ToolHost`] holds every tool a twin may call, however it is implemented: Rust code of this node
//! ([`NativeTool`]), an HTTP service, or a function of a WebAssembly module. Callers see one [`ToolSpec`] and one
//! [`ToolHost::execute`]; the host checks the parameters against the tool's JSON Schema, applies time and size
//! limits, and turns every failure into a [`ToolError`].
//!
//! Where things are:
//!
//! | file | holds |
//! |---|---|
//! | `spec` | what a tool looks like from outside, and the rules for its name |
//! | `config` | limits, with their defaults |
//! | `schema` | compiled parameter schemas |
//! | `host` | the registry and `execute` |
//! | `http` | the HTTP transport and its retry rule |
//! | `wasm` | the WebAssembly transport (core ABI) |
//! | `component` | WebAssembly components (WASI 0.2) |
//! | `process`, `library` | programs and shared libraries, each in a sandboxed process |
//! | `web` | pages, under the egress rules |
//! | `manifest` | `manifest.toml`, parsed and checked without touching the disk |
//! | `discover` | the scan of a plugin directory |
//!
//! A core module can only compute. Other plugins get the powers that the user granted, and no others.

mod component;
mod config;
mod discover;
mod error;
mod host;
mod http;
pub mod library;
mod manifest;
mod process;
mod schema;
mod spec;
mod wasm;
mod web;

pub use config::{HostConfig, HttpLimits, WasmLimits};
pub use discover::{Discovery, FailedPlugin, LoadedPlugin};
pub use error::{ToolError, Violation};
pub use host::ToolHost;
pub use manifest::{Manifest, ManifestTool, PluginType};
pub use pagi_api::tools::Example;
pub use pagi_egress::AddressCheck;
pub use process::run_program;
pub use spec::{Annotations, Caller, NativeTool, ToolSource, ToolSpec};
pub use web::{Page, Web};
