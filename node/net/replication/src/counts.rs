//! Statistics of the log and its sync.

use std::sync::atomic::{AtomicU64, Ordering};

use serde::Serialize;

/// Counters since the node started. The fields about the log's size and queue are current values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LogStats {
    /// Messages in the log now.
    pub sync_log_messages: u64,
    /// Their bytes.
    pub sync_log_bytes: u64,
    /// Own messages waiting for room now.
    pub sync_waiting: u64,
    /// Own messages added.
    pub sync_own: u64,
    /// Messages first received by gossip.
    pub sync_by_gossip: u64,
    /// Messages first received by sync.
    pub sync_by_sync: u64,
    /// Fetched messages that were not accepted.
    pub sync_refused: u64,
    /// Sessions begun with other nodes.
    pub sync_sessions: u64,
    /// Sessions after which nothing was missing.
    pub sync_complete: u64,
    /// Sessions in which the peer violated the protocol.
    pub sync_faults: u64,
    /// Requests of other nodes answered.
    pub sync_answered: u64,
    /// Requests of other nodes not answered: rate-limited or malformed.
    pub sync_limited: u64,
}

macro_rules! counts {
    ($($field:ident),* $(,)?) => {
        /// The live counters behind [`LogStats`].
        #[derive(Debug, Default)]
        pub(super) struct Counts { $(pub(super) $field: Count),* }

        impl Counts {
            pub(super) fn snapshot(&self) -> LogStats {
                LogStats { $($field: self.$field.0.load(Ordering::Relaxed)),* }
            }
        }
    };
}

counts!(
    sync_log_messages,
    sync_log_bytes,
    sync_waiting,
    sync_own,
    sync_by_gossip,
    sync_by_sync,
    sync_refused,
    sync_sessions,
    sync_complete,
    sync_faults,
    sync_answered,
    sync_limited,
);

/// One number.
#[derive(Debug, Default)]
pub(super) struct Count(AtomicU64);

impl Count {
    pub(super) fn one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn set(&self, n: usize) {
        self.0.store(n as u64, Ordering::Relaxed);
    }
}
