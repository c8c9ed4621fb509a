//! Gossip and requests as they come and go.

use std::time::Instant;

use libp2p::{PeerId, gossipsub, request_response, swarm::ConnectionId};

use super::{Exchange, SLOW, TOO_LONG};
use crate::{
    behaviour::{Answer, NodeBehaviour},
    codec::{Asked, TooLong},
    error::SwarmError,
    inbound::{GossipMessage, InboundRequest, PeerEvent, Reply, Verdict},
    pace::Id,
};

/// How often a request is sent again because its connection was replaced.
const RESENDS: u8 = 3;

/// A request of this node that waits for its reply.
pub(crate) struct Requested {
    data: Vec<u8>,
    answer: Answer<Vec<u8>>,
    resends_left: u8,
}

impl Requested {
    pub(crate) fn new(data: Vec<u8>, answer: Answer<Vec<u8>>) -> Self {
        Self {
            data,
            answer,
            resends_left: RESENDS,
        }
    }
}

impl NodeBehaviour {
    pub(super) fn on_gossip(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message {
                propagation_source,
                message_id,
                message,
            } => {
                self.on_message(propagation_source, message_id, message);
            }
            // Do not report topics this node is not subscribed to: a peer can make up any number of them.
            gossipsub::Event::Subscribed { topic, .. } if !self.topics.has(&topic) => {}
            gossipsub::Event::Subscribed { peer_id, topic } => {
                let topic = topic.into_string();
                self.tell(PeerEvent::Subscribed {
                    peer_id: peer_id.to_string(),
                    topic,
                });
            }
            gossipsub::Event::SlowPeer {
                peer_id,
                failed_messages,
            } => {
                let dropped = failed_messages.non_priority;
                tracing::warn!(%peer_id, dropped, "send queue full: messages dropped");
                self.counters.publish_dropped.add(dropped as u64);
            }
            _ => {}
        }
    }

    pub(super) fn on_message(
        &mut self,
        from: PeerId,
        id: gossipsub::MessageId,
        message: gossipsub::Message,
    ) {
        self.counters.received.add(1);
        if !self.gate.is_in(&from) {
            return self.message_dropped(Verdict::new(self.feedback_sender.clone(), id, from, 0));
        }
        let topic = message.topic.as_str();
        let author = message.source.unwrap_or(from);
        let peers = self.counters.connected.get() as usize;
        // Detect replays before charging the author's rate limit. Otherwise an attacker could silence an
        // author by replaying its messages.
        let replayed = author == self.local
            || Id::try_from(&id.0[..]).is_ok_and(|key| self.seen.contains(&key));
        let now = Instant::now();
        let taken = self.spared(&from)
            || match replayed {
                true => self.limiter.repeated(from, topic, now),
                false => self.limiter.message(from, author, topic, peers, now),
            };
        if !taken {
            self.counters.gossip_limited.add(1);
            return self.message_dropped(Verdict::new(self.feedback_sender.clone(), id, from, 0));
        }
        if replayed {
            self.counters.replayed.add(1);
            let verdict = Verdict::new(self.feedback_sender.clone(), id, from, 0);
            self.message_arrived(verdict.key());
            return verdict.ignore();
        }
        let bytes = message.data.len();
        let author = message
            .source
            .filter(|_| bytes <= self.limits.max_gossip_bytes);
        let verdict = Verdict::new(self.feedback_sender.clone(), id, from, bytes);
        self.inbound_bytes += bytes;
        let Some(author) = author else {
            return verdict.reject();
        };
        let full = self.inbound_bytes > self.limits.max_inbound_bytes;
        if full || !self.shares.take(author) {
            return self.message_dropped(verdict);
        }
        let verdict = verdict.of(author);
        let message = GossipMessage {
            topic: message.topic.into_string(),
            forwarder: from.to_string(),
            author_peer: author.to_string(),
            data: message.data,
            verdict,
        };
        if let Err(message) = self.gossip_out.push(message) {
            self.message_dropped(message.verdict);
        }
    }

    pub(super) fn message_dropped(&mut self, verdict: Verdict) {
        self.counters.inbound_dropped.add(1);
        self.message_arrived(verdict.key());
        verdict.ignore();
    }

    /// Records that a message was delivered to the application. Its arrival is confirmed only once the
    /// author uses at most half of its queue share, so an author that waits for confirmations never has
    /// messages dropped.
    pub(crate) fn handed_out(&mut self, id: Id, author: Option<PeerId>) {
        match author.filter(|author| self.shares.is_far_ahead(author)) {
            Some(author) => self.unconfirmed.entry(author).or_default().push_back(id),
            None => self.message_arrived(id),
        }
    }

    /// After a verdict on a message of `author`, sends the held-back confirmations if it has caught up.
    pub(crate) fn confirm(&mut self, author: &PeerId) {
        if !self.shares.is_far_ahead(author)
            && let Some(ids) = self.unconfirmed.remove(author)
        {
            for id in ids {
                self.message_arrived(id);
            }
        }
    }

    /// Answers publishers who wait for this message to arrive here.
    pub(crate) fn message_arrived(&mut self, id: Id) {
        for answer in self.arrivals.arrived(id) {
            let _ = self.net.pace.send_response(answer, Vec::new());
        }
    }

    pub(super) fn on_pace(&mut self, event: Exchange) {
        match event {
            request_response::Event::Message { peer, message, .. } => match message {
                request_response::Message::Request {
                    request, channel, ..
                } => {
                    let Some(request) = self.whole(peer, request) else {
                        return;
                    };
                    let Ok(id) = Id::try_from(request) else {
                        return;
                    };
                    if let Some(answer) = self.arrivals.asked(id, Instant::now(), channel) {
                        let _ = self.net.pace.send_response(answer, Vec::new());
                    }
                }
                request_response::Message::Response { request_id, .. } => {
                    if let Some(peer) = self.asked.remove(&request_id) {
                        self.pacer.answered(&peer);
                    }
                }
            },
            request_response::Event::OutboundFailure {
                request_id, error, ..
            } => {
                if let Some(peer) = self.asked.remove(&request_id) {
                    tracing::debug!(%peer, %error, "peer does not confirm messages");
                    self.pacer.failed(&peer, Instant::now());
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_request(&mut self, event: Exchange) {
        match event {
            request_response::Event::Message { peer, message, .. } => match message {
                request_response::Message::Request {
                    request,
                    channel,
                    request_id,
                } => {
                    let Some(request) = self.whole(peer, request) else {
                        return;
                    };
                    self.counters.requests_in.add(1);
                    let bytes = request.len();
                    let full = self.request_bytes + bytes > self.limits.max_pending_request_bytes;
                    let spared = self.spared(&peer);
                    if full || !(spared || self.limiter.request(peer, Instant::now())) {
                        tracing::debug!(%peer, "a request was not taken: too many");
                        self.counters.requests_limited.add(1);
                        return;
                    }
                    self.request_bytes += bytes;
                    self.serving.insert(request_id, peer);
                    if let Some(peer) = self.peers.get_mut(&peer) {
                        peer.asked = Some(Instant::now());
                    }
                    let reply =
                        Reply::new(self.feedback_sender.clone(), channel, request_id, bytes);
                    let peer_id = peer.to_string();
                    let request = InboundRequest {
                        peer_id,
                        data: request,
                        reply,
                    };
                    if self.requests_out.push(request).is_err() {
                        self.counters.inbound_dropped.add(1);
                    }
                }
                request_response::Message::Response {
                    request_id,
                    response,
                } => {
                    if let Some(requested) = self.requested.remove(&request_id) {
                        let _ = requested.answer.send(Ok(response));
                    }
                }
            },
            request_response::Event::OutboundFailure {
                peer,
                connection_id,
                request_id,
                error,
            } => {
                if let Some(requested) = self.requested.remove(&request_id) {
                    self.request_failed(peer, connection_id, requested, request_error(peer, error));
                }
            }
            request_response::Event::ResponseSent { request_id, .. } => {
                self.serving.remove(&request_id);
                self.replied(&request_id);
            }
            request_response::Event::InboundFailure {
                peer,
                request_id,
                error,
                ..
            } => {
                self.serving.remove(&request_id);
                self.replied(&request_id);
                // Only replies fail here: see [`Asked`] for requests.
                if let request_response::InboundFailure::Io(error) = &error
                    && error.kind() == std::io::ErrorKind::TimedOut
                {
                    self.bad_request(peer, SLOW, "a reply is not read");
                }
            }
        }
    }

    /// Sends a request, dialling the peer if need be.
    pub(crate) fn request(&mut self, peer: PeerId, requested: Requested) {
        let asked = Asked::Whole(requested.data.clone());
        let id = self.net.requests.send_request(&peer, asked);
        self.requested.insert(id, requested);
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.asked = Some(Instant::now());
        }
    }

    /// Handles a failed request. libp2p spreads requests over all connections with a peer, including one
    /// that is about to be closed for a better one. A request lost that way is sent again.
    fn request_failed(
        &mut self,
        id: PeerId,
        connection: ConnectionId,
        mut requested: Requested,
        error: SwarmError,
    ) {
        let peer = self.peers.get(&id);
        let lost = matches!(error, SwarmError::NoReply { .. })
            && peer.is_some_and(|peer| peer.has_replaced(connection));
        if lost && requested.resends_left > 0 && !requested.answer.is_closed() {
            tracing::debug!(peer = %id, "a request's connection was replaced: sending it again");
            requested.resends_left -= 1;
            self.request(id, requested);
        } else {
            let _ = requested.answer.send(Err(error));
        }
    }

    /// Returns the request's bytes. If it was too long or too slow, penalises the peer and returns `None`.
    pub(super) fn whole(&mut self, peer: PeerId, asked: Asked) -> Option<Vec<u8>> {
        match asked {
            Asked::Whole(request) => return Some(request),
            Asked::TooLong => self.bad_request(peer, TOO_LONG, "a request is too long"),
            Asked::Late => self.bad_request(peer, SLOW, "a request does not arrive"),
        }
        None
    }

    pub(super) fn bad_request(&mut self, peer: PeerId, weight: u32, what: &str) {
        tracing::debug!(%peer, what, "a bad request");
        self.counters.requests_bad.add(1);
        if !self.spared(&peer) {
            self.limiter.fault(peer, weight, Instant::now());
        }
    }
}

pub(super) fn request_error(peer: PeerId, error: request_response::OutboundFailure) -> SwarmError {
    use request_response::OutboundFailure;
    if let OutboundFailure::Io(error) = &error
        && let Some(long) = error
            .get_ref()
            .and_then(|error| error.downcast_ref::<TooLong>())
    {
        let TooLong { length, max } = *long;
        return SwarmError::TooLarge {
            size: length,
            limit: max,
        };
    }
    let reason = error.to_string();
    let peer = peer.to_string();
    match error {
        OutboundFailure::DialFailure => SwarmError::Unreachable { peer, reason },
        OutboundFailure::Timeout => SwarmError::Timeout,
        OutboundFailure::UnsupportedProtocols => SwarmError::Unsupported { peer },
        OutboundFailure::ConnectionClosed | OutboundFailure::Io(_) => {
            SwarmError::NoReply { peer, reason }
        }
    }
}
