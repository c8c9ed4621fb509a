//! Implements the hive's ports over the swarm and the mind's port over the hive.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cid::Cid;
use pagi_api::now_ms;
use pagi_hive::{
    Hive, HiveError, Judgement,
    ports::{Content, FetchError, Gossip, NetworkError, Topic},
};
use pagi_macros::dyn_async;
use pagi_membership::{Gate, Neighbours};
use pagi_messages::{Did, Verified};
use pagi_playbook::Artifact;
use pagi_replication::Log;
use pagi_swarm::{Keep, Swarm, SwarmError};
use pagi_twin::ports::{Adopted, Collective, PublishError};
use tokio::sync::Semaphore;

use super::{blocks, peeked::Peeked, votes};

/// Timeout for fetching one block.
const FETCH_TIME: Duration = Duration::from_secs(20);
/// How long a misbehaving peer is banned.
const BAN: Duration = Duration::from_secs(600);

/// Maximum number of this node's messages that are durably logged but not yet sent. Beyond it, publishing waits.
const UNDER_WAY: usize = 1024;

/// The names of the gossip topics.
pub struct Topics {
    pub coordination: String,
    pub election: String,
    pub work: String,
}

/// The swarm as the hive sees it.
pub struct Network {
    pub swarm: Swarm,
    pub topics: Topics,
    pub log: Log,
    /// One permit for each message being sent.
    under_way: Arc<Semaphore>,
    /// How often each peer misbehaved. Behind a lock, because the hive reports from any task.
    strikes: Mutex<pagi_swarm::Strikes>,
    peeked: Mutex<Peeked>,
}

impl Network {
    pub fn new(swarm: Swarm, topics: Topics, log: Log) -> Self {
        Self {
            swarm,
            topics,
            log,
            under_way: Arc::new(Semaphore::new(UNDER_WAY)),
            strikes: Mutex::default(),
            peeked: Mutex::default(),
        }
    }
}

impl Network {
    fn peeked(&self) -> MutexGuard<'_, Peeked> {
        self.peeked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn fetch(
        &self,
        cid: &Cid,
        providers: &[String],
        keep: Keep,
    ) -> Result<Vec<u8>, FetchError> {
        let fetched = blocks::fetch(&self.swarm, cid, providers, FETCH_TIME, keep).await;
        fetched.map_err(|error| match error {
            SwarmError::TooLarge { size, .. } => FetchError::TooLarge(size),
            other => failed(other).into(),
        })
    }

    /// Gossips a logged message in the background. Slow receivers block the author only when many messages are
    /// pending. A failed send is repaired when peers compare logs.
    async fn send_soon(&self, data: Vec<u8>) -> Result<(), NetworkError> {
        let place = self.under_way.clone().acquire_owned().await;
        let place = place.map_err(failed)?;
        let (swarm, topic) = (self.swarm.clone(), self.topics.coordination.clone());
        pagi_api::spawn(async move {
            if let Err(error) = swarm.publish(&topic, data).await {
                tracing::debug!(%error, "a logged message was not gossiped");
            }
            drop(place);
        });
        Ok(())
    }
}

pub fn failed(error: impl std::fmt::Display) -> NetworkError {
    NetworkError(error.to_string())
}

#[dyn_async]
impl Gossip for Network {
    async fn publish(&self, topic: Topic, data: Vec<u8>) -> Result<(), NetworkError> {
        if topic == Topic::Coordination {
            // Once logged, the message cannot be lost, even if sending it fails.
            let logged = self.log.put(&data).await.map_err(failed)?;
            if logged {
                return self.send_soon(data).await;
            }
        }
        let sent = match topic {
            Topic::Coordination => self.swarm.publish(&self.topics.coordination, data).await,
            // Sent with priority: a heartbeat stuck behind a thousand other messages costs the MO its office.
            Topic::Election => self.swarm.publish_first(&self.topics.election, data).await,
        };
        sent.map(drop).map_err(failed)
    }

    async fn tell(&self, member: &Did, data: Vec<u8>) -> Result<(), NetworkError> {
        votes::send(&self.swarm, member, &data).await
    }

    fn misbehaved(&self, peer: &str, reason: &str) {
        let mut strikes = self.strikes.lock().unwrap_or_else(PoisonError::into_inner);
        let (strikes, kept_away) = strikes.note(peer, now_ms());
        tracing::warn!(peer, reason, strikes, "a peer misbehaved");
        if !kept_away {
            return;
        }
        let (swarm, peer, reason) = (self.swarm.clone(), peer.to_owned(), reason.to_owned());
        pagi_api::spawn(async move {
            if let Err(error) = swarm.ban_peer(&peer, Some(BAN), &reason).await {
                tracing::debug!(peer, %error, "a peer could not be kept away");
            }
        });
    }
}

#[dyn_async]
impl Content for Network {
    async fn put(&self, block: Vec<u8>) -> Result<Cid, NetworkError> {
        let cid = self.swarm.put_block(block, true).await.map_err(failed)?;
        // Finding the block through the DHT is a convenience; gossip names who has it.
        let swarm = self.swarm.clone();
        pagi_api::spawn(async move {
            if let Err(error) = swarm.provide(&cid).await {
                tracing::debug!(%cid, %error, "the block was not announced in the DHT");
            }
        });
        Ok(cid)
    }

    async fn get(&self, cid: &Cid, providers: &[String]) -> Result<Vec<u8>, FetchError> {
        self.fetch(cid, providers, Keep::OnDisk).await
    }

    async fn peek(&self, cid: &Cid, providers: &[String]) -> Result<Vec<u8>, FetchError> {
        if let Some(block) = self.peeked().get(cid) {
            return Ok(block);
        }
        let block = self.fetch(cid, providers, Keep::No).await?;
        self.peeked().insert(*cid, &block);
        Ok(block)
    }

    async fn held(&self, cid: &Cid) -> Result<Vec<u8>, NetworkError> {
        let block = self.swarm.local_block(cid).await.map_err(failed)?;
        block.ok_or_else(|| failed(SwarmError::NotFound(*cid)))
    }
}

/// The hive as the mind and the gate see it.
pub struct HivePort(pub Hive);

impl pagi_mail::Directory for HivePort {
    fn nodes_of(&self, twins: &[Did]) -> Vec<Did> {
        let known = self.0.known_twins().into_iter();
        let theirs = known.filter(|seen| twins.contains(&seen.presence.did));
        theirs.map(|seen| seen.node).collect()
    }
}

#[dyn_async]
impl Neighbours for HivePort {
    fn listens(&self) {
        self.0.peer_listens();
    }

    async fn gone(&self, peer_id: &str) {
        self.0.peer_gone(peer_id).await;
    }
}

#[dyn_async]
impl Collective for HivePort {
    fn playbook(&self) -> Adopted {
        let snapshot = self.0.playbook();
        Adopted {
            head: snapshot.head,
            state: snapshot.in_force().clone(),
        }
    }

    fn orchestrator(&self) -> Option<Did> {
        self.0.office().map(|office| office.mo)
    }

    fn goal_ended(&self, reached: bool) {
        self.0.goal_ended(reached);
    }

    async fn publish(&self, artifact: Verified<Artifact>) -> Result<Cid, PublishError> {
        self.0.publish(artifact).await.map_err(|error| match error {
            HiveError::Refused(refused) => PublishError::Refused(refused.to_string()),
            other => PublishError::Store(other.to_string()),
        })
    }
}

/// The swarm as the log sees it.
pub struct Members {
    pub swarm: Swarm,
    pub hive: Hive,
    pub gate: Gate,
}

#[dyn_async]
impl pagi_replication::Swarm for Members {
    fn has(&self, node: &Did) -> bool {
        self.gate.has(node)
    }

    async fn take(&self, data: &[u8]) -> Result<(), String> {
        match self.hive.caught_up(data).await {
            Judgement::Accept => Ok(()),
            Judgement::Reject(why) | Judgement::Blame(why) | Judgement::Ignore(why) => Err(why),
        }
    }

    async fn request(
        &self,
        peer_id: &str,
        data: Vec<u8>,
        time: Duration,
    ) -> Result<Vec<u8>, String> {
        let answer = self.swarm.request(peer_id, data, time).await;
        answer.map_err(|error| error.to_string())
    }
}

/// The claimed author and timestamp of a coordination message, if it is of a kind that is logged.
pub fn glance(data: &[u8]) -> Option<(Did, u64)> {
    let (author, body) = pagi_hive::catchup::glance(data)?;
    Some((author, body.timestamp()))
}
