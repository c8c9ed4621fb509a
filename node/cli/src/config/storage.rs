//! `[storage]`: budgets, the reserve and how much of the logs is kept.

use std::path::Path;

use pagi_api::{
    budget::Rates,
    disk::{Disk, MIB, Reserve},
};
use pagi_store::Retention;
use serde::Deserialize;

const DAY_MS: u64 = 24 * 3_600_000;

/// `[storage]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StorageSection {
    /// MiB an hour that one other node, or one contact, may make this node store.
    pub peer_mib_per_hour: u32,
    /// MiB an hour that one token may make this node store.
    pub token_mib_per_hour: u32,
    /// MiB an hour that one other node may add to the playbook's history.
    pub lessons_mib_per_hour: u32,
    /// MiB of the disk that files and other parties leave free.
    pub reserve_mib: u32,
    /// Maximum MiB of events.
    pub events_mib: u32,
    /// Maximum age of events, in days.
    pub events_days: u32,
    /// Maximum MiB of audit records.
    pub audit_mib: u32,
}

impl Default for StorageSection {
    fn default() -> Self {
        Self {
            peer_mib_per_hour: 2,
            token_mib_per_hour: 4,
            lessons_mib_per_hour: 4,
            reserve_mib: 256,
            events_mib: 128,
            events_days: 90,
            audit_mib: 64,
        }
    }
}

fn bytes(mib: u32) -> u64 {
    u64::from(mib) * MIB
}

/// `mib` in bytes, but at most 1/`parts` of the disk of `dir`.
fn within_disk(mib: u32, dir: &Path, parts: u64) -> u64 {
    bytes(mib).min(Disk::of(dir).map_or(u64::MAX, |disk| disk.total / parts))
}

impl StorageSection {
    /// The budgets, in bytes an hour.
    #[must_use]
    pub fn rates(&self) -> Rates {
        Rates {
            peer: bytes(self.peer_mib_per_hour),
            token: bytes(self.token_mib_per_hour),
            lessons: bytes(self.lessons_mib_per_hour),
        }
    }

    /// The reserve on the disk of `data_dir`: at most a quarter of it.
    #[must_use]
    pub fn reserve(&self, data_dir: &Path) -> Reserve {
        Reserve {
            dir: data_dir.to_owned(),
            bytes: within_disk(self.reserve_mib, data_dir, 4),
        }
    }

    /// How much of the logs is kept: events fill at most an eighth of the disk, audit records a sixteenth.
    #[must_use]
    pub fn retention(&self, data_dir: &Path) -> Retention {
        Retention {
            event_bytes: within_disk(self.events_mib, data_dir, 8),
            audit_bytes: within_disk(self.audit_mib, data_dir, 16),
            event_age_ms: u64::from(self.events_days) * DAY_MS,
        }
    }
}
