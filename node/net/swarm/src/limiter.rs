//! How much one peer may send. Pure: time comes in as an argument.
//!
//! Each peer has a token bucket for requests and one for gossip on each topic. The caller drops the excess,
//! and it is recorded here as an offence. Offences decay; while there are many, the peer's gossip score
//! falls until the node disconnects it. Reconnecting does not reset a peer's buckets.
//!
//! Honest peers forward other authors' messages and must not be penalised for it. So forwarding is an
//! offence only above [`FORWARDED`] times the rate, and every node limits what it forwards to stay below
//! that. For this there are buckets per author, per forwarder for unknown authors, and per topic; their
//! excess is dropped without penalty. A topic allows [`TOPIC`] times a peer's rate, so that no peer can
//! fill it alone. In addition there are two reserves of half a peer's rate, each split equally among the
//! peers: one for a peer's own messages, however much it forwards, and one for quiet authors while the
//! topic is full. In total a node forwards at most [`TOPIC`] + 1 times the rate, which is below
//! [`FORWARDED`].

use std::{
    collections::HashMap,
    hash::Hash,
    time::{Duration, Instant},
};

use crate::config::Rate;

/// Offences that cost nothing: an honest peer may pass on what several others publish at once.
const FORGIVEN: f64 = 100.0;
/// Points lost per offence beyond those.
const WEIGHT: f64 = 0.5;
/// Most points a peer can lose here; well below the graylist threshold, so that no other merit
/// outweighs it.
const MAX_LOSS: f64 = 250.0;
/// Cap on a peer's offence count, so that its recovery time is bounded.
const MAX_OFFENCES: f64 = 1000.0;
/// After this long half of the offences are forgotten.
const HALF_LIFE: Duration = Duration::from_secs(60);
/// An author with no message for this long counts as unknown again.
const AUTHOR_KEPT: Duration = Duration::from_secs(3600);
/// Maximum peers tracked; beyond that, the least recently seen is evicted.
const MAX_PEERS: usize = 4096;
/// Topics with a bucket of their own for one peer; further topics share one.
const MAX_TOPICS: usize = 64;
/// What a peer may forward, as a multiple of the rate, before the excess is an offence.
const FORWARDED: u32 = 4;
/// What all peers together may send on a topic, as a multiple of the rate.
const TOPIC: u32 = 2;
/// An author whose messages are forwarded by others gets 1/`AUTHOR_PART` of a peer's rate.
const AUTHOR_PART: u32 = 4;
/// An author counts as quiet while its bucket is at least this full, as a fraction of the burst size.
const QUIET: f64 = 0.75;
/// Rate limit for messages of unknown authors that one peer forwards.
const STRANGERS: Rate = Rate {
    per_second: 20,
    burst: 400,
};
/// Key of the bucket shared by topics beyond [`MAX_TOPICS`]; no real topic has this name.
const OTHER_TOPICS: &str = "";

/// A token bucket.
#[derive(Debug)]
pub(crate) struct Bucket {
    tokens: f64,
    at: Instant,
}

impl Bucket {
    /// A full bucket.
    pub(crate) fn new(rate: Rate, now: Instant) -> Self {
        Bucket {
            tokens: f64::from(rate.burst),
            at: now,
        }
    }

    /// Whether there is a token.
    pub(crate) fn ready(&mut self, rate: Rate, now: Instant) -> bool {
        let passed = now.saturating_duration_since(self.at).as_secs_f64();
        self.at = self.at.max(now);
        self.tokens =
            (self.tokens + passed * f64::from(rate.per_second)).min(f64::from(rate.burst));
        self.tokens >= 1.0
    }

    /// Takes a token; false when there is none.
    pub(crate) fn take(&mut self, rate: Rate, now: Instant) -> bool {
        let ready = self.ready(rate, now);
        if ready {
            self.tokens -= 1.0;
        }
        ready
    }
}

/// What is remembered of every peer; see the module documentation.
#[derive(Debug)]
pub(crate) struct Limiter<P> {
    gossip: Option<Rate>,
    requests: Option<Rate>,
    peers: HashMap<P, Usage>,
    /// Authors whose messages were forwarded by other peers.
    authors: HashMap<P, Author>,
    /// All gossip of a topic together.
    topics: HashMap<String, Bucket>,
}

#[derive(Debug)]
struct Author {
    bucket: Bucket,
    seen: Instant,
}

/// The gossip of one peer on one topic.
#[derive(Debug)]
struct Lane {
    all: Bucket,
    forwarded: Bucket,
    /// The peer's own messages.
    said: Bucket,
    /// Reserve for the peer's own messages while it forwards a lot or the topic is full.
    own: Bucket,
    /// Reserve for messages of quiet authors that the peer forwards.
    quiet: Bucket,
}

impl Lane {
    fn new(rate: Rate, now: Instant) -> Self {
        Lane {
            all: Bucket::new(rate, now),
            forwarded: Bucket::new(times(rate, FORWARDED), now),
            said: Bucket::new(rate, now),
            own: Bucket::new(rate, now),
            quiet: Bucket::new(rate, now),
        }
    }
}

fn times(rate: Rate, n: u32) -> Rate {
    Rate {
        per_second: rate.per_second.saturating_mul(n),
        burst: rate.burst.saturating_mul(n),
    }
}

fn part(rate: Rate, n: u32) -> Rate {
    let cut = |value: u32| (value / n.max(1)).max(1);
    Rate {
        per_second: cut(rate.per_second),
        burst: cut(rate.burst),
    }
}

#[derive(Debug)]
struct Usage {
    gossip: HashMap<String, Lane>,
    strangers: Bucket,
    requests: Option<Bucket>,
    offences: f64,
    /// Total offences without decay, for display.
    total: u64,
    faded: Instant,
    seen: Instant,
}

impl Usage {
    fn new(now: Instant) -> Self {
        Usage {
            gossip: HashMap::new(),
            strangers: Bucket::new(STRANGERS, now),
            requests: None,
            offences: 0.0,
            total: 0,
            faded: now,
            seen: now,
        }
    }

    fn lane(&mut self, topic: &str, rate: Rate, now: Instant) -> &mut Lane {
        let topic = match self.gossip.len() < MAX_TOPICS || self.gossip.contains_key(topic) {
            true => topic,
            false => OTHER_TOPICS,
        };
        self.gossip
            .entry(topic.to_owned())
            .or_insert_with(|| Lane::new(rate, now))
    }

    fn fade(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.faded).as_secs_f64();
        self.faded = self.faded.max(now);
        self.offences *= 0.5f64.powf(passed / HALF_LIFE.as_secs_f64());
    }

    fn offend(&mut self, weight: u32, now: Instant) {
        self.fade(now);
        self.offences = (self.offences + f64::from(weight)).min(MAX_OFFENCES);
        self.total += u64::from(weight);
    }
}

impl<P: Copy + Eq + Hash> Limiter<P> {
    /// A limiter; `None` is no limit.
    pub(crate) fn new(gossip: Option<Rate>, requests: Option<Rate>) -> Self {
        Limiter {
            gossip,
            requests,
            peers: HashMap::new(),
            authors: HashMap::new(),
            topics: HashMap::new(),
        }
    }

    /// Counts a gossip message by `author` received from `peer`, while `peers` peers are connected. Returns
    /// false if it exceeds a limit.
    pub(crate) fn message(
        &mut self,
        peer: P,
        author: P,
        topic: &str,
        peers: usize,
        now: Instant,
    ) -> bool {
        let Some(rate) = self.gossip else {
            return true;
        };
        let own = author == peer;
        let known = self.authors.contains_key(&author);
        let peers = u32::try_from(peers).unwrap_or(u32::MAX);
        let share = part(rate, peers.saturating_mul(2));
        let usage = self.usage(peer, now);
        let lane = usage.lane(topic, rate, now);
        let within = lane.all.take(rate, now);
        let tolerated = lane.forwarded.take(times(rate, FORWARDED), now);
        if own {
            if !lane.said.take(rate, now) {
                usage.offend(1, now);
                return false;
            }
            return within && self.topic(topic, rate, now)
                || self.lane(peer, topic, rate, now).own.take(share, now);
        }
        if !within {
            if !tolerated {
                usage.offend(1, now);
            }
            return false;
        }
        if !known && !usage.strangers.take(STRANGERS, now) {
            return false;
        }
        let Some(quiet) = self.author(author, rate, now) else {
            return false;
        };
        self.topic(topic, rate, now)
            || quiet && self.lane(peer, topic, rate, now).quiet.take(share, now)
    }

    fn lane(&mut self, peer: P, topic: &str, rate: Rate, now: Instant) -> &mut Lane {
        self.usage(peer, now).lane(topic, rate, now)
    }

    /// Counts a replayed message against `peer` only, not against its author or the topic. Returns false if
    /// it exceeds the limit.
    pub(crate) fn repeated(&mut self, peer: P, topic: &str, now: Instant) -> bool {
        let Some(rate) = self.gossip else {
            return true;
        };
        let usage = self.usage(peer, now);
        let lane = usage.lane(topic, rate, now);
        let within = lane.all.take(rate, now);
        if !lane.forwarded.take(times(rate, FORWARDED), now) {
            usage.offend(1, now);
        }
        within
    }

    /// Counts a forwarded message against its author. Returns whether the author is quiet, or `None` if it
    /// exceeds its limit.
    fn author(&mut self, author: P, rate: Rate, now: Instant) -> Option<bool> {
        let rate = part(rate, AUTHOR_PART);
        if self.authors.len() >= MAX_PEERS && !self.authors.contains_key(&author) {
            let quiet = self.authors.iter().min_by_key(|(_, known)| known.seen);
            if let Some(quiet) = quiet.map(|(author, _)| *author) {
                self.authors.remove(&quiet);
            }
        }
        let known = self.authors.entry(author).or_insert_with(|| Author {
            bucket: Bucket::new(rate, now),
            seen: now,
        });
        known.seen = now;
        let taken = known.bucket.take(rate, now);
        taken.then_some(known.bucket.tokens >= QUIET * f64::from(rate.burst))
    }

    /// Counts a message against the topic's overall limit.
    fn topic(&mut self, topic: &str, rate: Rate, now: Instant) -> bool {
        let rate = times(rate, TOPIC);
        let topic = match self.topics.len() < MAX_TOPICS || self.topics.contains_key(topic) {
            true => topic,
            false => OTHER_TOPICS,
        };
        if !self.topics.contains_key(topic) {
            self.topics.insert(topic.into(), Bucket::new(rate, now));
        }
        self.topics
            .get_mut(topic)
            .is_none_or(|bucket| bucket.take(rate, now))
    }

    /// Penalises a peer for another offence, counted as `weight` messages over the limit.
    pub(crate) fn fault(&mut self, peer: P, weight: u32, now: Instant) {
        self.usage(peer, now).offend(weight, now);
    }

    /// Forgets a peer's offences and buckets.
    pub(crate) fn pardon(&mut self, peer: &P) {
        self.peers.remove(peer);
    }

    /// Whether a peer has the maximum penalty, regardless of the rest of its score.
    pub(crate) fn hopeless(&self, peer: &P) -> bool {
        self.peers
            .get(peer)
            .is_some_and(|usage| score(usage.offences) <= -MAX_LOSS)
    }

    /// Counts a peer's request. Returns false if it exceeds the limit.
    pub(crate) fn request(&mut self, peer: P, now: Instant) -> bool {
        let Some(rate) = self.requests else {
            return true;
        };
        let usage = self.usage(peer, now);
        let within = usage
            .requests
            .get_or_insert_with(|| Bucket::new(rate, now))
            .take(rate, now);
        if !within {
            usage.offend(1, now);
        }
        within
    }

    fn usage(&mut self, peer: P, now: Instant) -> &mut Usage {
        if self.peers.len() >= MAX_PEERS && !self.peers.contains_key(&peer) {
            let quiet = self.peers.iter().min_by_key(|(_, usage)| usage.seen);
            if let Some(quiet) = quiet.map(|(peer, _)| *peer) {
                self.peers.remove(&quiet);
            }
        }
        let usage = self.peers.entry(peer).or_insert_with(|| Usage::new(now));
        usage.seen = now;
        usage
    }

    /// A peer's total offences, without decay.
    pub(crate) fn offences(&self, peer: &P) -> u64 {
        self.peers.get(peer).map_or(0, |usage| usage.total)
    }

    /// The peers that offended, each with what it adds to its gossip score: zero or less.
    pub(crate) fn scores(&mut self, now: Instant) -> Vec<(P, f64)> {
        self.peers
            .iter_mut()
            .filter(|(_, usage)| usage.total > 0)
            .map(|(peer, usage)| {
                usage.fade(now);
                (*peer, score(usage.offences))
            })
            .collect()
    }

    /// Forgets peers whose buckets have refilled and whose offences have decayed, and inactive authors.
    pub(crate) fn sweep(&mut self, now: Instant) {
        let (gossip, requests) = (self.gossip, self.requests);
        let refill = |rate: Option<Rate>| {
            rate.map_or(0.0, |rate| {
                f64::from(rate.burst) / f64::from(rate.per_second.max(1))
            })
        };
        let full = Duration::from_secs_f64(refill(gossip).max(refill(requests)) + 1.0);
        self.peers.retain(|_, usage| {
            usage.fade(now);
            now.saturating_duration_since(usage.seen) < full || usage.offences >= 0.5
        });
        self.authors
            .retain(|_, known| now.saturating_duration_since(known.seen) < AUTHOR_KEPT);
    }
}

fn score(offences: f64) -> f64 {
    let beyond = (offences - FORGIVEN).max(0.0);
    match beyond > 0.0 {
        true => -(beyond * WEIGHT).min(MAX_LOSS),
        false => 0.0,
    }
}

#[cfg(test)]
mod tests;
