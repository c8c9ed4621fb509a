//! Votes, sent directly to one member. No other node needs them, and in a large swarm gossiped votes would be
//! most of an election's traffic.
//!
//! The request is [`Request::Vote`].

use std::{sync::Arc, time::Duration};

use pagi_hive::{
    Hive, Judgement,
    ports::{Gossip, NetworkError, Topic},
};
use pagi_messages::{Did, Request};
use pagi_swarm::{InboundRequest, Swarm, SwarmError};
use tokio::sync::mpsc;

use super::network::{Network, failed};

/// Timeout for delivering a vote. A candidate that still lacks the vote then asks again.
const ARRIVAL_TIME: Duration = Duration::from_secs(2);

/// Sends a message to a member. A timeout counts as success if the member is connected, because gossip would
/// not reach it sooner.
pub async fn send(swarm: &Swarm, member: &Did, data: &[u8]) -> Result<(), NetworkError> {
    let peer = member.peer_id().map_err(failed)?;
    let request = Request::Vote.encode(data);
    match swarm.request(&peer, request, ARRIVAL_TIME).await {
        Ok(_) => Ok(()),
        Err(SwarmError::Timeout) => {
            let peers = swarm.peers().await.map_err(failed)?;
            let is_connected = peers.iter().any(|known| known.peer_id == peer);
            let late = || failed(SwarmError::Timeout);
            is_connected.then_some(()).ok_or_else(late)
        }
        Err(error) => Err(failed(error)),
    }
}

/// Queues a request with an election message.
pub fn queue(queue: &mpsc::Sender<InboundRequest>, request: InboundRequest) {
    if let Err(full) = queue.try_send(request) {
        tracing::debug!("a vote was dropped: too many wait");
        full.into_inner().reply.send(Vec::new());
    }
}

/// Hands the queued messages to the hive, until the queue ends.
pub async fn count(network: Arc<Network>, hive: Hive, mut queue: mpsc::Receiver<InboundRequest>) {
    while let Some(request) = queue.recv().await {
        let peer = request.peer_id;
        let judgement = hive.gossip(Topic::Election, &peer, &request.data).await;
        // The hive itself reports the author of a well-formed message with bad content.
        if let Judgement::Reject(reason) = judgement {
            network.misbehaved(&peer, &reason);
        }
        request.reply.send(Vec::new());
    }
}
