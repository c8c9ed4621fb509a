//! Asks neighbours which other nodes are online. The hive defines the content; see `pagi_hive::peer_exchange`.
//!
//! The request is [`Request::Roll`] without a body; the reply is what [`Hive::roll`] returns.

use std::{
    hash::{BuildHasher, RandomState},
    time::Duration,
};

use pagi_hive::Hive;
use pagi_membership::Gate;
use pagi_messages::Request;
use pagi_swarm::Swarm;
use tokio::task::JoinHandle;

/// How long a neighbour may take to answer.
const ANSWER_TIME: Duration = Duration::from_secs(10);
/// Delays before asking further neighbours; the first is asked at once. When many nodes start together, the
/// first neighbour knows few nodes itself.
const AGAIN: [Duration; 3] = [
    Duration::from_secs(4),
    Duration::from_secs(12),
    Duration::from_secs(40),
];

/// Asks neighbours, one at a time, whenever a node appears that no peer had reported.
pub fn spawn(swarm: Swarm, hive: Hive, gate: Gate) -> JoinHandle<()> {
    pagi_api::spawn(async move {
        let chance = RandomState::new();
        let mut round = 0_u64;
        loop {
            hive.roll_wanted().await;
            for pause in [Duration::ZERO].into_iter().chain(AGAIN) {
                tokio::time::sleep(pause).await;
                let Ok(mut peers) = swarm.peers().await else {
                    return;
                };
                peers.retain(|peer| gate.has_peer(&peer.peer_id));
                round += 1;
                let count = u64::try_from(peers.len()).unwrap_or(u64::MAX);
                let place = chance.hash_one(round).checked_rem(count);
                let place = place.and_then(|place| usize::try_from(place).ok());
                if let Some(peer) = place.and_then(|place| peers.get(place)) {
                    ask(&swarm, &hive, &gate, &peer.peer_id).await;
                }
            }
        }
    })
}

async fn ask(swarm: &Swarm, hive: &Hive, gate: &Gate, peer: &str) {
    let reply = match swarm
        .request(peer, Request::Roll.encode(b""), ANSWER_TIME)
        .await
    {
        Ok(reply) => reply,
        Err(error) => {
            tracing::debug!(peer, %error, "a neighbour did not tell who is there");
            return;
        }
    };
    match hive.take_roll(&reply, |did| gate.has(did)).await {
        Ok(new) => tracing::debug!(peer, new, "a neighbour told who is there"),
        Err(error) => tracing::warn!(%error, "a roll was not taken in"),
    }
}
