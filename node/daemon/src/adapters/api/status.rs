//! The node, its swarm and its counters at a glance.

use std::collections::BTreeSet;

use pagi_api::{
    ApiError,
    budget::DiskView,
    disk::Disk,
    now_text,
    swarm::{KnownTwin, NodeInfo, Peer, SwarmView},
    twins::Twin,
};
use pagi_messages::{
    Capabilities, Did, TwinPresence,
    event::{from_unix_ms, rfc3339},
};
use pagi_twin::ports::Tools;

use super::PagiNode;
use crate::adapters::reach;

impl PagiNode {
    pub(super) async fn glance(&self) -> Result<NodeInfo, ApiError> {
        let reserve = self.store.budgets().reserve();
        Ok(NodeInfo {
            peer_id: self.swarm.peer_id().to_owned(),
            did: self.identity.did().to_string(),
            swarm: self.swarm_name.clone(),
            listen: self.swarm.listen_addrs().await?,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_s: self.started.elapsed().as_secs(),
            twins: self.store.list_twins()?.len(),
            tools: self.gateway.host().list().len(),
            peers: self
                .swarm
                .peers()
                .await?
                .iter()
                .filter(|peer| peer.admitted)
                .count(),
            bootstrap: self.bootstrap.clone(),
            disk: DiskView {
                free_bytes: Disk::of(&reserve.dir).map(|disk| disk.free),
                reserve_bytes: reserve.bytes,
                over_budget: self.store.budgets().overruns(),
            },
            inference: self.mind.engine().to_string(),
            inference_url: self.mind.engine().server_url().map(str::to_owned),
            keys: if self.mind.keys().is_encrypted() {
                "encrypted"
            } else {
                "plain files"
            }
            .to_owned(),
            stopped: self.mind.stopped(None).map(|stop| stop.to_string()),
            models: self.mind.model_names(),
            clock: self.hive.clock_difference(),
            copy_seen_by: self.copies.witness().map(|node| node.to_string()),
            copy_at: self.swarm.copy().await?,
            git_error: self.git.as_ref().and_then(|git| git.problem()),
        })
    }

    pub(super) async fn counters(&self) -> Result<String, ApiError> {
        let snapshot = self.hive.playbook();
        let mut text = String::new();
        let mut put = |name: &str, kind: &str, help: &str, value: f64| {
            text.push_str(&format!(
                "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n"
            ));
        };
        put(
            "pagi_uptime_seconds",
            "gauge",
            "Time since start.",
            self.started.elapsed().as_secs_f64(),
        );
        put(
            "pagi_twins",
            "gauge",
            "Twins on this node.",
            self.store.list_twins()?.len() as f64,
        );
        put(
            "pagi_tools",
            "gauge",
            "Tools registered.",
            self.gateway.host().list().len() as f64,
        );
        put(
            "pagi_tools_unreachable",
            "gauge",
            "Tools that their last call did not reach.",
            self.gateway.host().count_unreachable() as f64,
        );
        put(
            "pagi_nodes_known",
            "gauge",
            "Other nodes heard lately.",
            self.hive.nodes().len() as f64,
        );
        put(
            "pagi_twins_known",
            "gauge",
            "Twins of other nodes heard lately.",
            self.hive.known_twins().len() as f64,
        );
        put(
            "pagi_event_log_last_seq",
            "gauge",
            "Sequence number of the newest event.",
            self.store.last_event_seq()? as f64,
        );
        put(
            "pagi_playbook_revisions",
            "gauge",
            "Playbook revisions held.",
            snapshot.revisions as f64,
        );
        put(
            "pagi_playbook_heads",
            "gauge",
            "Playbook heads; more than 1 is a fork to be joined.",
            snapshot.heads.len() as f64,
        );
        for (name, help, count) in self.activity.read() {
            put(name, "counter", help, count as f64);
        }
        let (boxes, letters, bytes) = self.keeper.held().await;
        put(
            "pagi_mail_boxes",
            "gauge",
            "Boxes leased to twins of others.",
            boxes as f64,
        );
        put(
            "pagi_mail_letters",
            "gauge",
            "Letters kept in them.",
            letters as f64,
        );
        put("pagi_mail_bytes", "gauge", "Their bytes.", bytes as f64);
        let term = self.hive.office().map_or(0, |office| office.term);
        put(
            "pagi_mo_term",
            "gauge",
            "Term of the MO in office; 0 without one.",
            term as f64,
        );
        let members = self.gate.membership().await?.members.len();
        text.push_str(&reach::metrics(&self.swarm, &self.log, members, self.relays).await?);
        Ok(text)
    }

    pub(super) async fn surroundings(&self) -> Result<SwarmView, ApiError> {
        let mut nodes: Vec<String> = self
            .hive
            .nodes()
            .into_iter()
            .map(|did| did.to_string())
            .collect();
        nodes.push(self.identity.did().to_string());
        nodes.sort();
        let mut twins = self.everybody().await?;
        twins.retain(|twin| twin.reachable);
        Ok(SwarmView {
            name: self.swarm_name.clone(),
            node: self.glance().await?,
            nodes,
            twins,
            mo: self.hive.office().map(|office| office.mo.to_string()),
            playbook: self.hive.playbook().head.to_string(),
            stats: reach::statistics(&self.swarm, &self.log)?,
        })
    }

    /// All known twins: local ones first, then [`PagiNode::twins_elsewhere`].
    pub(in crate::adapters) async fn everybody(&self) -> Result<Vec<KnownTwin>, ApiError> {
        let mut twins = Vec::new();
        for twin in self.mind.twins()? {
            let tools = self.gateway.catalog(&twin.twin_id).await;
            twins.push(KnownTwin {
                node: self.identity.did().to_string(),
                last_seen: now_text(),
                tools: tools.into_iter().map(|tool| tool.name).collect(),
                inference: self.mind.engine().name().to_owned(),
                local: true,
                name: said(&twin, "name"),
                role: said(&twin, "role"),
                reach: "here".to_owned(),
                reachable: true,
                stopped: twin.stopped,
                twin_id: twin.twin_id,
                did: twin.did,
            });
        }
        twins.extend(self.twins_elsewhere().await?);
        Ok(twins)
    }

    /// The twins of other swarm members, offline ones last.
    pub(in crate::adapters) async fn twins_elsewhere(&self) -> Result<Vec<KnownTwin>, ApiError> {
        let peers = self.swarm.peers().await?;
        let connected: BTreeSet<Did> = peers
            .into_iter()
            .filter(|peer| peer.admitted)
            .filter_map(|peer| Did::from_peer_id(&peer.peer_id).ok())
            .collect();
        let present = self.hive.known_twins().into_iter().map(|seen| {
            let reach = if connected.contains(&seen.node) {
                "connected"
            } else {
                "heard"
            };
            self.seen(seen.presence, &seen.node, seen.heard_ms, reach)
        });
        let mut twins: Vec<KnownTwin> = present.collect();
        let mut away: Vec<KnownTwin> = self
            .heard
            .list()
            .into_iter()
            .filter(|one| self.gate.has(&one.node))
            .map(|one| self.seen(one.presence, &one.node, one.seen_ms, "away"))
            // A twin that changed its node or key is listed only where it was last seen.
            .filter(|one| {
                let same = |other: &KnownTwin| {
                    other.did == one.did || (other.twin_id == one.twin_id && other.node == one.node)
                };
                !twins.iter().any(same)
            })
            .collect();
        away.sort_by(|one, other| other.last_seen.cmp(&one.last_seen));
        twins.extend(away);
        Ok(twins)
    }

    /// Describes a twin of another node from its announced presence.
    fn seen(&self, presence: TwinPresence, node: &Did, seen_ms: u64, reach: &str) -> KnownTwin {
        let did = presence.did.to_string();
        let Capabilities {
            tools,
            inference,
            name,
            role,
        } = presence.capabilities;
        KnownTwin {
            twin_id: presence.twin_id,
            stopped: self.mind.stopped(Some(&did)).map(|stop| stop.to_string()),
            did,
            node: node.to_string(),
            last_seen: rfc3339(from_unix_ms(seen_ms)),
            tools,
            inference,
            local: false,
            name,
            role,
            reach: reach.to_owned(),
            reachable: reach != "away",
        }
    }

    pub(super) async fn connected(&self) -> Result<Vec<Peer>, ApiError> {
        let peers = self.swarm.peers().await?;
        Ok(peers
            .into_iter()
            .map(|peer| Peer {
                did: Did::from_peer_id(&peer.peer_id)
                    .ok()
                    .map(|did| did.to_string()),
                peer_id: peer.peer_id,
                addrs: peer.addrs,
                agent: peer.agent,
                admitted: peer.admitted,
                relayed: peer.relayed,
                in_mesh: peer.in_mesh,
                score: peer.score,
                connections: peer.connections,
                limited: peer.limited,
            })
            .collect())
    }
}

/// The value of `key` in a twin's state, if it is a non-blank string.
pub(in crate::adapters) fn said(twin: &Twin, key: &str) -> Option<String> {
    let text = twin.state.get(key)?.as_str()?.trim();
    (!text.is_empty()).then(|| text.to_owned())
}
