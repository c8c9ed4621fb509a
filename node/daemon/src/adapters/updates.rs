//! The swarm as updates need it, and the tools `check_update` and `apply_update`.

use std::sync::{Arc, Weak};

use pagi_api::updates::Updates;
use pagi_macros::dyn_async;
use pagi_messages::{Notice, Release, Signed};
use pagi_update::{Peers, Updater};
use serde_json::json;

use super::{
    announcements::Board,
    node_tools::{Native, READS, WRITES, failed, native},
};

pub(super) const CHECK: &str = "check_update";
pub(super) const APPLY: &str = pagi_api::updates::APPLY_UPDATE;
const PEERS_ASKED: usize = 8;

pub(super) struct BoardPeers(pub(super) Weak<Board>);

#[dyn_async]
impl Peers for BoardPeers {
    async fn announce(&self, release: Signed<Release>) {
        if let Some(board) = self.0.upgrade() {
            board.post(Notice::Release { release }).await;
        }
    }

    async fn ask(&self) {
        let Some(board) = self.0.upgrade() else {
            return;
        };
        let peers = board.let_in().await;
        futures::future::join_all(peers.iter().take(PEERS_ASKED).map(|peer| board.ask(peer))).await;
    }

    async fn any(&self) -> bool {
        let Some(board) = self.0.upgrade() else {
            return false;
        };
        !board.let_in().await.is_empty()
    }
}

pub(super) fn tools(updater: &Arc<Updater>) -> [Native; 2] {
    [
        (CHECK, "Looks for a newer signed release of pagi", READS),
        (
            APPLY,
            "Installs the newest signed release of pagi and restarts the node",
            WRITES,
        ),
    ]
    .map(|(name, description, annotations)| {
        let updater = updater.clone();
        native(
            name,
            description,
            json!({"type": "object", "properties": {}}),
            annotations,
            move |_, _| {
                let updater = updater.clone();
                async move {
                    let mut status = updater.check().await;
                    if name == APPLY {
                        status = updater.apply().await;
                    }
                    Ok(json!(status.map_err(failed)?))
                }
            },
        )
    })
}
