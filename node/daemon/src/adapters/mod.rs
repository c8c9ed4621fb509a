//! Wires the node's components together. Each declares what it needs as small traits; only this module connects
//! one component to another.
//!
//! [`start`] opens the components one after the other. They stop in reverse order, so that nothing is
//! acknowledged that can no longer be stored.

mod activity;
mod agents;
mod announcements;
mod api;
mod blocks;
pub mod checkup;
mod content;
mod desktop;
mod directory;
mod evaluate;
mod gateway;
mod inbound;
mod joining;
mod last_seen;
mod mail;
mod memory_tools;
mod models;
mod network;
mod node_tools;
mod offer;
mod peeked;
mod peer_exchange;
mod pinning;
mod place;
mod reach;
mod reputation;
mod schedules;
mod snapshots;
mod start;
mod swarm_tools;
mod trust;
mod updates;
pub mod upkeep;
mod views;
mod votes;
mod work;

use std::sync::Arc;

use pagi_cli::CliError;
use pagi_control::Control;
use pagi_store::StoreError;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub use self::{api::PagiNode, gateway::Gateway};

/// A running node.
pub struct Running {
    /// The node as the control API uses it.
    pub node: Arc<PagiNode>,
    pumps: Vec<JoinHandle<()>>,
    work: JoinHandle<()>,
    schedules: JoinHandle<()>,
    stop_work: CancellationToken,
    /// Notified when the node was let into a swarm that it has to restart for.
    joined: Arc<tokio::sync::Notify>,
}

/// The error for a component that could not be opened.
fn cannot(what: &str, error: &dyn std::fmt::Display, next: &str) -> CliError {
    CliError::new(format!("{what}: {error}"), next.to_owned())
}

impl Running {
    /// Waits until the store closes because its disk failed or is full; returns the cause.
    pub async fn failed(&self) -> StoreError {
        self.node.store.closed().await.unwrap_or(StoreError::Closed)
    }

    /// Waits until the node should restart into another build of the program, or into another swarm.
    pub async fn restart_wanted(&self) {
        tokio::select! {
            () = self.node.board.updater.restart_wanted() => {}
            () = self.joined.notified() => {}
        }
    }

    /// Stops everything, in order.
    pub async fn stop(self, control: Option<Control>) {
        if let Some(control) = control {
            control.shutdown(std::time::Duration::from_secs(5)).await;
        }
        // Stop schedules before their tools, or runs that could resume at the next start would fail.
        self.schedules.abort();
        self.node.pinning.stop();
        self.stop_work.cancel();
        if let Err(error) = self.work.await {
            tracing::error!(%error, "the work of the swarm did not end well");
        }
        self.node.a2a.get().inspect(|a2a| a2a.stop());
        tokio::join!(self.node.mcp_servers.end(), self.node.gateway.end());
        self.node.heard.keep_all().await;
        self.node.hive.shutdown().await;
        reach::remember_peers(&self.node.store, &self.node.swarm).await;
        // The step-down message is queued; the network needs a moment to send it.
        self.node.swarm.shutdown().await;
        for pump in self.pumps {
            pump.abort();
        }
        self.node.snapshotter.take_last().await;
        self.node.store.close().await;
    }
}

#[cfg(test)]
mod tests {
    use std::{io, sync::Arc};

    use pagi_cli::store_advice;

    use super::*;

    #[test]
    fn each_trouble_with_the_store_has_its_own_advice() {
        let refused = |kind: io::ErrorKind| StoreError::Io {
            path: "pagi.redb".into(),
            source: Arc::new(kind.into()),
        };
        let in_use = StoreError::InUse { dir: "x".into() };
        let newer = StoreError::SchemaTooNew {
            path: "pagi.redb".into(),
            found: 2,
            supported: 1,
        };
        for (error, word) in [
            (in_use, "other node"),
            (newer, "newer program"),
            (refused(io::ErrorKind::StorageFull), "make room"),
            (refused(io::ErrorKind::PermissionDenied), "yours to write"),
            (refused(io::ErrorKind::Other), "failing"),
        ] {
            let advice = store_advice(&error);
            assert!(advice.contains(word), "{error}: {advice}");
        }
    }
}
