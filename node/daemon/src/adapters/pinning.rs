//! Gives the pinning component access to the network, the blocks, the playbook and the tools.

use std::{sync::Arc, time::Duration};

use cid::Cid;
use pagi_api::{ApiError, content::CidProfile};
use pagi_hive::Hive;
use pagi_macros::dyn_async;
use pagi_messages::{Did, Request};
use pagi_pinning::{Host, Pinning, TOOLS};
use pagi_plugin_host::Annotations;
use pagi_swarm::Swarm;

use super::{
    Gateway,
    content::{ContentNode, content_error},
    node_tools::{READS, SHARES, failed, native},
};

const ANSWER_TIME: Duration = Duration::from_secs(10);

pub(super) struct Rooms {
    pub swarm: Swarm,
    pub hive: Hive,
    pub files: ContentNode,
    pub gateway: Arc<Gateway>,
}

#[dyn_async]
impl Host for Rooms {
    async fn hold(&self, root: Cid, providers: &[String], max_bytes: u64) -> Result<u64, ApiError> {
        let held = self.swarm.hold_dag(root, providers, max_bytes).await;
        held.map_err(content_error)
    }

    async fn release_others(&self, wanted: &[Cid]) -> Result<(), ApiError> {
        let released = self
            .swarm
            .release_holds(wanted, &self.files.needed()?)
            .await;
        released.map_err(content_error)
    }

    async fn announce(&self, root: Cid, publicly: bool) {
        if publicly {
            let _ = self.swarm.provide_publicly(&root).await;
        }
        let _ = self.swarm.provide(&root).await;
    }

    fn playbook_head(&self) -> Cid {
        self.hive.playbook().head
    }

    async fn playbook_file(&self) -> Result<Cid, ApiError> {
        let toml = Ok(self.hive.playbook().state.to_toml().into_bytes());
        let body: pagi_api::content::ByteStream = Box::pin(futures::stream::iter([toml]));
        let added = self.swarm.add_file(body, CidProfile::default(), None).await;
        Ok(added.map_err(content_error)?.cid)
    }

    fn nodes(&self) -> Vec<Did> {
        self.hive.nodes()
    }

    async fn ask(&self, node: &Did, report: Vec<u8>) -> Option<Vec<u8>> {
        let request = Request::Keep.encode(&report);
        self.swarm
            .request_node(node, request, ANSWER_TIME)
            .await
            .ok()
    }

    async fn addresses(&self) -> Vec<String> {
        let public = self.swarm.reach().await.map(|reach| reach.external_addrs);
        let own = self.swarm.listen_addrs().await;
        [public, own].into_iter().flatten().flatten().collect()
    }

    async fn dial(&self, addresses: &[String]) {
        self.swarm.dial_all(addresses).await;
    }

    fn offer_tools(&self, room: Option<Arc<Pinning>>) {
        for tool in TOOLS {
            let Some(room) = room.clone() else {
                self.gateway.host().remove_native(tool.name);
                continue;
            };
            let run = move |_, parameters| {
                let room = room.clone();
                async move { tool.call(&room, parameters).await.map_err(failed) }
            };
            let hints = Annotations {
                open_world: true,
                ..if tool.read_only { READS } else { SHARES }
            };
            let made = native(tool.name, tool.description, tool.parameters(), hints, run);
            if let Err(error) = self.gateway.host().register_native(Arc::new(made)) {
                tracing::warn!(tool.name, %error, "a tool for pinning services is not offered");
            }
        }
    }
}
