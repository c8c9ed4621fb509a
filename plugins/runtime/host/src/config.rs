//! Limits the host applies, with their defaults.

use pagi_egress::AddressCheck;
use std::path::PathBuf;
use std::time::Duration;

/// Settings of a [`ToolHost`](crate::ToolHost).
#[derive(Debug, Clone)]
pub struct HostConfig {
    /// Longest time one call may take, whatever the transport. Default 30 s.
    pub call_timeout: Duration,
    /// Most tools held at once. Default 2,000.
    pub max_tools: usize,
    /// Limits of HTTP tools.
    pub http: HttpLimits,
    /// Limits of WebAssembly tools.
    pub wasm: WasmLimits,
    /// Directories that `wasm:///` addresses may name files in. Empty (the default) means none.
    /// Modules that a manifest names inside its own plugin folder load regardless.
    pub wasm_root: Vec<PathBuf>,
    /// Lets `wasm:///` addresses name any file of this machine. Default `false`.
    pub allow_any_path: bool,
    /// Checks every IP address that HTTP tools connect to, after DNS resolution. The connection uses exactly the
    /// checked address. `None` (the default) allows all.
    pub address_check: Option<AddressCheck>,
    /// Which hosts [`Web`](crate::Web) may reach.
    pub egress: pagi_policy::Egress,
    /// The node's data directory: compiled components are cached in it, and programs cannot see it.
    pub data_dir: Option<PathBuf>,
    /// The file that holds the passphrase of the node's keys. No tool can read it.
    pub passphrase_file: Option<PathBuf>,
}

impl HostConfig {
    /// What no tool may read, even inside a folder that it was given: the node's secrets and the user's.
    #[must_use]
    pub fn secret_paths(&self) -> Vec<PathBuf> {
        let own = self.data_dir.iter().chain(&self.passphrase_file).cloned();
        own.chain(pagi_sandbox::user_secrets()).collect()
    }
}

impl Default for HostConfig {
    fn default() -> Self {
        Self {
            call_timeout: Duration::from_secs(30),
            max_tools: 2000,
            http: HttpLimits::default(),
            wasm: WasmLimits::default(),
            wasm_root: Vec::new(),
            allow_any_path: false,
            address_check: None,
            egress: pagi_policy::Egress::default(),
            data_dir: None,
            passphrase_file: None,
        }
    }
}

/// Limits of HTTP tools.
#[derive(Debug, Clone)]
pub struct HttpLimits {
    /// Longest answer, in bytes. Default 1 MiB.
    pub max_response_bytes: usize,
    /// Most attempts for one call, the first included, where repeating is safe. Default 3.
    pub max_attempts: usize,
    /// Longest time to set up a connection. Default 5 s.
    pub connect_timeout: Duration,
}

impl Default for HttpLimits {
    fn default() -> Self {
        Self {
            max_response_bytes: 1 << 20,
            max_attempts: 3,
            connect_timeout: Duration::from_secs(5),
        }
    }
}

/// Limits of WebAssembly tools. All but the last two apply per call.
#[derive(Debug, Clone)]
pub struct WasmLimits {
    /// Units of fuel, roughly one per instruction. Default 2,000,000,000.
    pub fuel: u64,
    /// Most linear memory, in bytes. Default 64 MiB.
    pub max_memory_bytes: usize,
    /// Longest result, in bytes. Default 1 MiB.
    pub max_result_bytes: usize,
    /// Longest time to run. Default 5 s.
    pub deadline: Duration,
    /// Largest module file, in bytes. Default 16 MiB.
    pub max_module_bytes: u64,
    /// Most calls that run at the same time; more wait their turn. Default 8.
    pub max_concurrent: usize,
}

impl Default for WasmLimits {
    fn default() -> Self {
        Self {
            fuel: 2_000_000_000,
            max_memory_bytes: 64 << 20,
            max_result_bytes: 1 << 20,
            deadline: Duration::from_secs(5),
            max_module_bytes: 16 << 20,
            max_concurrent: 8,
        }
    }
}
