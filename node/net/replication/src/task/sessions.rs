//! Comparing the log with those of other nodes.

use std::sync::Arc;

use futures::StreamExt;
use pagi_api::now_ms;
use pagi_messages::Did;
use pagi_sync::{Key, Request, Session, answer, wire};
use tokio::{sync::oneshot, time::Instant};
use uuid::Uuid;

use super::{
    AFTER_COMING, ANSWER_TIME, ASKED, BUSY, Done, JUDGED_AT_ONCE, LAST, LEFT_TO_GOSSIP, MAX_PEERS,
    MOST_WORK, MUCH, Peer, QUIET, Task, WORK, between, log_key,
};
use crate::{
    log::{Command, key_of},
    ports::Swarm,
};

impl Task {
    pub(super) fn peer(&mut self, peer_id: String, here: bool) {
        let now = Instant::now();
        match here {
            true => {
                if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&peer_id) {
                    return;
                }
                let due = now + between(AFTER_COMING.0, AFTER_COMING.1);
                let peer = self.peers.entry(peer_id).or_insert_with(|| Peer {
                    member: false,
                    gone: None,
                    due: None,
                    done: 0,
                    has: 0,
                    compared: now,
                    slow: None,
                    tokens: ASKED.0,
                    filled: now,
                });
                if peer.gone.take().is_some() {
                    peer.compared = now;
                }
                peer.due = Some(due);
            }
            false => {
                if let Some(peer) = self.peers.get_mut(&peer_id) {
                    peer.gone = Some(now);
                    peer.due = None;
                }
            }
        }
    }

    /// Updates which peers are members.
    pub(super) fn meet(&mut self, swarm: &Arc<dyn Swarm>) {
        let mut here = vec![self.own.clone()];
        for (peer_id, peer) in &mut self.peers {
            let Ok(did) = Did::from_peer_id(peer_id) else {
                continue;
            };
            peer.member = swarm.has(&did);
            if peer.member && peer.gone.is_none() {
                here.push(did);
            }
        }
        self.index.vouch(here);
    }

    /// Answers a request, unless its sender asks too often.
    pub(super) fn asked(&mut self, peer_id: &str, data: &[u8], reply: oneshot::Sender<Vec<u8>>) {
        let now = Instant::now();
        let allowed = self.peers.get_mut(peer_id).is_some_and(|peer| {
            let passed = now.saturating_duration_since(peer.filled).as_secs_f64();
            peer.filled = now;
            peer.tokens = (peer.tokens + passed * ASKED.1).min(ASKED.0);
            let allowed = peer.tokens >= 1.0;
            peer.tokens -= f64::from(u8::from(allowed));
            allowed
        });
        let question = allowed.then(|| wire::request(data));
        let Some(Ok(question)) = question else {
            self.counts.sync_limited.one();
            return; // without an answer
        };
        if let Request::Compare { done, .. } = &question
            && let Some(peer) = self.peers.get_mut(peer_id)
        {
            peer.has = peer.has.max(*done);
            peer.compared = now;
        }
        let store = &self.store;
        let response = answer(&self.index, &question, |author, stamp| {
            let key = log_key(&(author.clone(), *stamp));
            store.logged_message(&key).ok().flatten()
        });
        let encoded = wire::encode(&response);
        if let Some(peer) = self.peers.get_mut(peer_id) {
            let work = now.elapsed().as_secs_f64() / WORK.as_secs_f64();
            peer.tokens -= work.min(MOST_WORK);
        }
        match encoded {
            Ok(bytes) => {
                self.counts.sync_answered.one();
                // The requester may have disconnected.
                let _ = reply.send(bytes);
            }
            Err(error) => tracing::error!(%error, "an answer could not be encoded"),
        }
        self.log_waiting();
    }

    /// Begins a session, if one is due.
    pub(super) fn begin(&mut self, swarm: &Arc<dyn Swarm>) {
        if self.session.is_some() {
            return;
        }
        let now = Instant::now();
        let here = |peer: &Peer| peer.member && peer.gone.is_none();
        let quick = |peer: &Peer| peer.slow.is_none_or(|at| at.elapsed() >= LAST);
        let anybody = self.peers.values().any(|peer| here(peer) && quick(peer));
        let here = |peer: &Peer| here(peer) && (quick(peer) || !anybody);
        let due = self
            .peers
            .iter_mut()
            .find(|(_, peer)| here(peer) && peer.due.is_some_and(|due| due <= now));
        let chosen = match due {
            Some((peer_id, peer)) => {
                peer.due = None;
                Some(peer_id.clone())
            }
            None if now >= self.next || (self.news >= MUCH && now + QUIET >= self.next + BUSY) => {
                let count = self.peers.values().filter(|peer| here(peer)).count();
                let which = Uuid::new_v4().as_u128() as usize % count.max(1);
                let mut present = self.peers.iter().filter(|(_, peer)| here(peer));
                present.nth(which).map(|(peer_id, _)| peer_id.clone())
            }
            None => return,
        };
        self.next = now + QUIET;
        self.news = 0;
        let Some(peer_id) = chosen else {
            return;
        };
        let done = self.peers.get(&peer_id).map_or(0, |peer| peer.done);
        let left = u64::try_from(LEFT_TO_GOSSIP.as_millis()).unwrap_or(0);
        self.counts.sync_sessions.one();
        let session = Session::new(now_ms().saturating_sub(left), done);
        self.session = Some((peer_id, session));
        self.ask(swarm);
    }

    /// Asks the next question of the session, or ends it.
    pub(super) fn ask(&mut self, swarm: &Arc<dyn Swarm>) {
        let Some((peer_id, session)) = &mut self.session else {
            return;
        };
        let question = session.next(&self.index, now_ms());
        let question = question.map(|question| wire::encode(&question));
        match question {
            Some(Ok(bytes)) => {
                let (swarm, peer_id) = (swarm.clone(), peer_id.clone());
                let bytes = pagi_messages::Request::Sync.encode(&bytes);
                self.work.spawn(async move {
                    Done::Answer(swarm.request(&peer_id, bytes, ANSWER_TIME).await)
                });
            }
            Some(Err(error)) => {
                tracing::error!(%error, "a question could not be encoded");
                self.session = None;
            }
            None => self.end(),
        }
    }

    pub(super) fn end(&mut self) {
        let Some((peer_id, session)) = self.session.take() else {
            return;
        };
        match session.complete() {
            Some(to) => {
                self.counts.sync_complete.one();
                if let Some(peer) = self.peers.get_mut(&peer_id) {
                    let first = peer.done == 0;
                    peer.done = peer.done.max(to);
                    if first {
                        // Compare again soon, to cover the messages that were too recent for this session.
                        peer.due = Some(Instant::now() + BUSY);
                    }
                }
            }
            None => {
                if session.was_slow()
                    && let Some(peer) = self.peers.get_mut(&peer_id)
                {
                    tracing::debug!(peer_id, "another log gives nothing and takes its time");
                    peer.slow = Some(Instant::now());
                }
                self.soon();
            }
        }
    }

    pub(super) fn soon(&mut self) {
        self.next = self.next.min(Instant::now() + BUSY);
    }

    /// Handles an answer from the session's peer.
    pub(super) fn answered(&mut self, bytes: &[u8], swarm: &Arc<dyn Swarm>) {
        let Some((peer_id, session)) = &mut self.session else {
            return;
        };
        let messages = wire::response(bytes)
            .map_err(|error| error.to_string())
            .and_then(|response| {
                let messages = session.response(&self.index, response);
                messages.map_err(|fault| fault.to_string())
            })
            .and_then(|messages| {
                let mut keyed = Vec::with_capacity(messages.len());
                for data in messages {
                    let key =
                        key_of(self.glance, &data).ok_or("a message that is none of the log")?;
                    session
                        .came(&key.0, key.1)
                        .map_err(|fault| fault.to_string())?;
                    keyed.push((key, data));
                }
                Ok(keyed)
            });
        match messages {
            Ok(messages) if messages.is_empty() => {
                session.judged();
                self.ask(swarm);
            }
            Ok(messages) => {
                // The cause of the missing messages may persist, so compare again soon.
                self.soon();
                self.judge(messages, swarm);
            }
            Err(reason) => {
                tracing::warn!(peer_id, reason, "another log's answer breaks the rules");
                self.counts.sync_faults.one();
                self.session = None;
                self.soon();
            }
        }
    }

    /// Validates and applies fetched messages in the background.
    pub(super) fn judge(&mut self, messages: Vec<(Key, Vec<u8>)>, swarm: &Arc<dyn Swarm>) {
        let mut new = Vec::new();
        for (key, data) in messages {
            if !swarm.has(&key.0) {
                // The author may be a member that this node does not know yet. If so, the message is fetched
                // again.
                self.counts.sync_refused.one();
                continue;
            }
            if self.index.wants(&key.0, &key.1, now_ms()) && self.claimed.insert(key.clone()) {
                new.push((key, data));
            }
        }
        let Some(back) = self.back.upgrade() else {
            return;
        };
        let swarm = swarm.clone();
        self.work.spawn(async move {
            let swarm = &swarm;
            let mut settled = futures::stream::iter(new)
                .map(|(key, data)| async move {
                    let taken = swarm.take(&data).await;
                    if let Err(reason) = &taken {
                        tracing::debug!(author = %key.0, reason, "a fetched message was not taken");
                    }
                    let data = taken.is_ok().then_some(data);
                    Command::Settle {
                        key,
                        data,
                        synced: true,
                    }
                })
                // Run concurrently, so that their writes share commits.
                .buffered(JUDGED_AT_ONCE);
            while let Some(settled) = settled.next().await {
                if back.send(settled).await.is_err() {
                    break;
                }
            }
            Done::Judged
        });
    }
}
