//! Bounds on what an instance may take from the host.

use crate::config::WasmLimits;
use wasmtime::ResourceLimiter;

const MOST_TABLE_ELEMENTS: usize = 100_000;
/// Maximum refused allocations before the guest is stopped. A refusal costs the guest little fuel but the host
/// much time.
const MOST_REFUSALS: u32 = 16;

/// Refuses memory and table growth beyond the limits and records that it did. A guest that then fails is reported
/// as out of memory, not with the trap that followed.
#[derive(Debug)]
pub(super) struct Limiter {
    max_memory_bytes: usize,
    refusals: u32,
}

impl Limiter {
    pub(super) fn new(limits: &WasmLimits) -> Self {
        Self {
            max_memory_bytes: limits.max_memory_bytes,
            refusals: 0,
        }
    }

    /// Whether any allocation has been refused.
    pub(super) fn refused(&self) -> bool {
        self.refusals > 0
    }

    /// The memory limit, in bytes.
    pub(super) fn max_memory_bytes(&self) -> usize {
        self.max_memory_bytes
    }

    fn allow(&mut self, desired: usize, max: usize) -> wasmtime::Result<bool> {
        if desired <= max {
            return Ok(true);
        }
        self.refusals += 1;
        if self.refusals > MOST_REFUSALS {
            return Err(wasmtime::Error::msg("asked for memory too often"));
        }
        Ok(false)
    }
}

impl ResourceLimiter for Limiter {
    fn memory_growing(
        &mut self,
        _current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.allow(desired, self.max_memory_bytes)
    }

    fn table_growing(
        &mut self,
        _current: usize,
        desired: usize,
        _maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        self.allow(desired, MOST_TABLE_ELEMENTS)
    }

    fn instances(&self) -> usize {
        1
    }

    fn tables(&self) -> usize {
        8
    }

    fn memories(&self) -> usize {
        1
    }
}
