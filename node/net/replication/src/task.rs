//! The task that owns the index of the log.

mod sessions;

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
    time::{Duration, SystemTime},
};

use pagi_api::{
    SureClock,
    budget::{Kind, Overrun},
    now_ms,
};
use pagi_messages::{Did, wire::MAX_GOSSIP_BYTES};
use pagi_store::{Batch, LogKey, Store, StoreError};
use pagi_sync::{Id, Index, Key, Limits, Outcome, Session, Stamp};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::Instant,
};
use uuid::Uuid;

use crate::{
    counts::Counts,
    log::{Command, NotLogged},
    ports::{Glance, Swarm},
};

/// Messages younger than this are not synced, because gossip may still deliver them.
const LEFT_TO_GOSSIP: Duration = Duration::from_secs(3);
/// Interval between checks for due work.
const TICK: Duration = Duration::from_secs(1);
/// Minimum and maximum delay between a peer connecting and the first sync with it.
const AFTER_COMING: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(2));
/// Normal interval between syncs with a random peer.
const QUIET: Duration = Duration::from_secs(30);
/// Interval between syncs when there are many new messages, or messages were missing.
const BUSY: Duration = Duration::from_secs(5);
/// Number of new messages since the last sync at which the `BUSY` interval applies.
const MUCH: u64 = 500;
/// Timeout for one sync request.
const ANSWER_TIME: Duration = Duration::from_secs(20);
/// Age after which own messages may be evicted even if a peer still lacks them.
const HELD: Duration = Duration::from_secs(3600);
/// How long a disconnected peer is remembered.
const GONE: Duration = Duration::from_secs(120);
/// A peer that has not asked to sync for this long no longer blocks eviction of own messages.
const COMPARES: Duration = Duration::from_secs(600);
/// How long a peer that was slow and delivered nothing is used only as a last resort.
const LAST: Duration = Duration::from_secs(600);
/// How long the messages of an author that is over its storage budget are not fetched, in seconds.
const BUDGET_PAUSE_S: u64 = 60;
/// Maximum number of fetched messages validated concurrently.
const JUDGED_AT_ONCE: usize = 64;
/// Maximum number of peers tracked.
const MAX_PEERS: usize = 4096;
/// Rate limit for each peer's requests: burst size, and requests per second.
const ASKED: (f64, f64) = (60.0, 20.0);
/// Processing time of an answer that is charged as one extra request against the rate limit.
const WORK: Duration = Duration::from_millis(10);
/// Maximum number of extra requests charged for one answer. A stall of this machine is not the peer's fault.
const MOST_WORK: f64 = 30.0;

/// A node of the swarm.
struct Peer {
    /// Whether it is admitted. Non-members are tracked only in case they are admitted later.
    member: bool,
    /// When it disconnected; `None` while it is connected.
    gone: Option<Instant>,
    /// When to sync with it, in addition to the random choice.
    due: Option<Instant>,
    /// The time up to which this node last had all of the peer's messages.
    done: u64,
    /// The time up to which the peer last had all of this node's messages.
    has: u64,
    /// When it connected or last asked to sync.
    compared: Instant,
    /// When it was last slow and delivered nothing.
    slow: Option<Instant>,
    /// Rate-limit tokens left, one per request.
    tokens: f64,
    filled: Instant,
}

/// A message of this node that waits for room.
struct Waiting {
    key: Key,
    data: Vec<u8>,
    done: oneshot::Sender<Result<(), NotLogged>>,
}

/// The result of background work.
enum Done {
    /// A message could not be stored.
    NotStored(Key),
    /// A message was stored.
    Logged,
    Stored,
    /// The other node's answer.
    Answer(Result<Vec<u8>, String>),
    /// The hive has validated the fetched messages.
    Judged,
}

pub(super) struct Task {
    store: Store,
    own: Did,
    glance: Glance,
    index: Index,
    /// The clock by which messages expire.
    clock: SureClock,
    commands: mpsc::Receiver<Command>,
    /// Lets validation tasks send their results back.
    back: mpsc::WeakSender<Command>,
    counts: Arc<Counts>,
    peers: HashMap<String, Peer>,
    /// Messages being validated.
    claimed: HashSet<Key>,
    waiting: VecDeque<Waiting>,
    session: Option<(String, Session)>,
    /// New messages since the last session.
    news: u64,
    /// Messages that are being stored.
    storing: usize,
    /// When to compare with a random node.
    next: Instant,
    work: JoinSet<Done>,
}

/// A random duration between `least` and `most`.
fn between(least: Duration, most: Duration) -> Duration {
    let random = Uuid::new_v4().as_u128() as u32;
    least + (most - least).mul_f64(f64::from(random) / f64::from(u32::MAX))
}

/// Sends the result to the caller, if one is waiting.
fn tell(done: Option<oneshot::Sender<Result<(), NotLogged>>>, result: Result<(), NotLogged>) {
    if let Some(done) = done {
        // It may have given up waiting.
        let _ = done.send(result);
    }
}

fn log_key((author, stamp): &Key) -> LogKey {
    LogKey {
        author: author.to_string(),
        at: stamp.at,
        id: stamp.id.0,
    }
}

impl Task {
    pub(super) fn new(
        store: Store,
        own: Did,
        glance: Glance,
        commands: mpsc::Receiver<Command>,
        back: mpsc::Sender<Command>,
        counts: Arc<Counts>,
    ) -> Result<Self, StoreError> {
        let mut index = Index::new(Limits::default());
        index.keep_own(own.clone());
        index.vouch([own.clone()]);
        for (author, at) in store.log_floors()? {
            if let Ok(author) = author.parse() {
                index.restore_floor(author, at);
            }
        }
        for (key, size) in store.logged_messages()? {
            let id = Id(key.id);
            if let Ok(author) = key.author.parse() {
                index.restore(author, Stamp { at: key.at, id }, size);
            }
        }
        Ok(Self {
            store,
            own,
            glance,
            index,
            clock: SureClock::default(),
            commands,
            back: back.downgrade(),
            counts,
            peers: HashMap::new(),
            claimed: HashSet::new(),
            waiting: VecDeque::new(),
            session: None,
            news: 0,
            storing: 0,
            next: Instant::now() + BUSY,
            work: JoinSet::new(),
        })
    }

    pub(super) async fn run(mut self, swarm: Arc<dyn Swarm>) {
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut looked = SystemTime::now();
        loop {
            tokio::select! {
                command = self.commands.recv() => match command {
                    Some(command) => self.command(command, &swarm),
                    None => return,
                },
                Some(done) = self.work.join_next() => match done {
                    Ok(done) => self.done(done, &swarm),
                    Err(error) => tracing::error!(%error, "work of the log failed"),
                },
                _ = tick.tick() => {
                    let now = SystemTime::now();
                    let asleep = now.duration_since(looked).unwrap_or_default() > 5 * TICK;
                    looked = now;
                    self.look(asleep, &swarm);
                }
            }
            self.counts.sync_waiting.set(self.waiting.len());
        }
    }

    fn command(&mut self, command: Command, swarm: &Arc<dyn Swarm>) {
        match command {
            Command::Log { key, data, done } => {
                self.waiting.push_back(Waiting { key, data, done });
                self.log_waiting();
            }
            Command::Claim { key, new } => {
                let wanted = self.index.wants(&key.0, &key.1, now_ms());
                // A message that the log rejects because it is full is still new to the hive.
                let known = self.index.contains(&key.0, &key.1);
                let free = (wanted || !known) && self.claimed.insert(key.clone());
                if new.send(free).is_err() && free {
                    self.claimed.remove(&key);
                }
            }
            Command::Settle { key, data, synced } => {
                self.claimed.remove(&key);
                match data {
                    Some(data) => {
                        match synced {
                            true => self.counts.sync_by_sync.one(),
                            false => self.counts.sync_by_gossip.one(),
                        }
                        self.put(key, data, None);
                    }
                    None if synced && self.lacks_budget(&key.0) => {
                        self.index.pause(key.0, BUDGET_PAUSE_S * 1000, now_ms());
                    }
                    None if synced => {
                        self.counts.sync_refused.one();
                        self.index.refuse(key.0, key.1);
                    }
                    None => {}
                }
            }
            // The gate has already dropped requests from non-members.
            Command::Asked {
                peer_id,
                data,
                reply,
            } => self.asked(&peer_id, &data, reply),
            Command::Peer { peer_id, here } => {
                self.peer(peer_id, here);
                self.meet(swarm);
            }
        }
    }

    /// Whether a message of `author` may have been refused for want of room, and should be fetched again later.
    fn lacks_budget(&self, author: &Did) -> bool {
        let (budgets, peer) = (self.store.budgets(), Kind::Peer.named(author));
        let is_over = |it: &Overrun| it.party == peer && it.seconds_ago < BUDGET_PAUSE_S;
        budgets.overruns().iter().any(is_over) || !budgets.reserve().allows(MAX_GOSSIP_BYTES as u64)
    }

    // ---- the log ----

    /// Logs as many waiting own messages as there is room for.
    fn log_waiting(&mut self) {
        while let Some(first) = self.waiting.front() {
            if first.done.is_closed() {
                self.waiting.pop_front(); // given up
                continue;
            }
            if !self.has_room() {
                return;
            }
            if let Some(Waiting { key, data, done }) = self.waiting.pop_front() {
                self.counts.sync_own.one();
                self.put(key, data, Some(done));
            }
        }
    }

    /// Whether an own message can be logged without evicting one that a peer still lacks.
    fn has_room(&self) -> bool {
        if self.index.fill(&self.own) < 0.98 {
            return true;
        }
        let Some(oldest) = self.index.oldest(&self.own) else {
            return true;
        };
        let lacking = self
            .peers
            .values()
            // A peer that never syncs is not waiting for any message.
            .any(|peer| peer.member && peer.has < oldest && peer.compared.elapsed() < COMPARES);
        let held = u64::try_from(HELD.as_millis()).unwrap_or(u64::MAX);
        !lacking || oldest < now_ms().saturating_sub(held)
    }

    /// Adds a message to the index and the store. `done` is notified when it is durable.
    fn put(
        &mut self,
        key: Key,
        data: Vec<u8>,
        done: Option<oneshot::Sender<Result<(), NotLogged>>>,
    ) {
        let now = now_ms();
        let evicted = match self.index.insert(&key.0, key.1, data.len(), now) {
            Outcome::Added { evicted } => evicted,
            Outcome::Known => {
                tell(done, Ok(()));
                return;
            }
            refused => {
                let reason = format!("the log does not take the message: {refused:?}");
                // Do not keep refetching a message that was handled but not kept.
                self.index.refuse(key.0, key.1);
                tell(done, Err(NotLogged(reason)));
                return;
            }
        };
        self.news += 1;
        self.counts.sync_log_bytes.set(self.index.bytes() as usize);
        let mut batch = Batch::new().log_message(log_key(&key), data);
        for gone in evicted {
            batch = batch
                .log_floor(gone.0.to_string(), self.index.floor(&gone.0))
                .forget_message(log_key(&gone));
        }
        let store = self.store.clone();
        self.storing += 1;
        self.work.spawn(async move {
            let written = store.write(batch).await;
            let failed = written.is_err();
            if let Err(error) = &written {
                tracing::error!(%error, "a coordination message was not logged");
            }
            tell(
                done,
                written
                    .map(drop)
                    .map_err(|error| NotLogged(error.to_string())),
            );
            match failed {
                true => Done::NotStored(key),
                false => Done::Logged,
            }
        });
    }

    /// Does the periodic work: expires messages and peers, and starts a sync if one is due.
    fn look(&mut self, asleep: bool, swarm: &Arc<dyn Swarm>) {
        let now = Instant::now();
        self.meet(swarm);
        let sure_ms = self.clock.sure(now_ms(), now.into_std());
        let expired = self.index.expire(sure_ms);
        if !expired.is_empty() {
            let mut batch = Batch::new();
            for key in &expired {
                batch = batch.forget_message(log_key(key));
                if self.index.floor(&key.0) <= self.index.horizon(sure_ms) {
                    batch = batch.forget_floor(key.0.to_string());
                }
            }
            let store = self.store.clone();
            self.work.spawn(async move {
                if let Err(error) = store.write(batch).await {
                    tracing::warn!(%error, "old messages stay in the log until the next start");
                }
                Done::Stored
            });
        }
        let logged = self.index.len().saturating_sub(self.storing);
        self.counts.sync_log_messages.set(logged);
        self.counts.sync_log_bytes.set(self.index.bytes() as usize);
        self.peers
            .retain(|_, peer| peer.gone.is_none_or(|gone| now < gone + GONE));
        if asleep {
            // This process was suspended and missed gossip, so sync now.
            self.next = now;
        }
        self.log_waiting();
        self.begin(swarm);
    }

    fn done(&mut self, done: Done, swarm: &Arc<dyn Swarm>) {
        match done {
            Done::Stored => {}
            Done::Logged => self.storing -= 1,
            Done::NotStored(key) => {
                self.storing -= 1;
                self.index.remove(&key.0, &key.1);
            }
            Done::Judged => {
                if let Some((_, session)) = &mut self.session {
                    session.judged();
                }
                self.ask(swarm);
            }
            Done::Answer(Ok(bytes)) => self.answered(&bytes, swarm),
            Done::Answer(Err(error)) => {
                if let Some((peer_id, _)) = self.session.take() {
                    tracing::debug!(peer_id, %error, "no answer of another log");
                }
                self.soon();
            }
        }
    }
}
