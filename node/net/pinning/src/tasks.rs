//! The two background tasks: one talks to other nodes, the other fetches and releases content. When
//! idle they wait without a timer.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cid::Cid;
use futures::future::BoxFuture;
use pagi_api::{ApiError, parse_cid, storage::PLAYBOOK};
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::{
    Pinning, copies,
    report::{Policy, Report},
    room::State,
    service,
};

const TICK: Duration = Duration::from_secs(1);
/// The minimum pause between two iterations of a task, so that a flood of requests cannot make it spin.
const BREATH: Duration = Duration::from_millis(20);
/// The pause after content could not be released.
const RETRY: Duration = Duration::from_secs(10);
/// Maximum concurrent fetches for policies; the limit per owner is below. Friends have fetches of their own.
const FETCHES: usize = 4;
const FETCHES_PER_OWNER: usize = 2;
/// Maximum number of roots announced in the DHT at startup.
const ANNOUNCED: usize = 2000;

#[derive(Clone)]
enum Job {
    Friend(service::Fetch),
    Swarm(copies::Fetch),
}

impl Job {
    fn root(&self) -> &str {
        match self {
            Self::Friend(fetch) => &fetch.root,
            Self::Swarm(fetch) => &fetch.cid,
        }
    }
}

/// A running fetch; dropping this cancels it.
struct Running {
    job: Job,
    ended: CancellationToken,
    _ends: DropGuard,
}

async fn pause(wake: &Notify, limit: Option<Duration>) {
    tokio::time::sleep(BREATH).await;
    match limit {
        Some(limit) => drop(tokio::time::timeout(limit, wake.notified()).await),
        None => wake.notified().await,
    }
}

fn spawn_until(end: CancellationToken, task: BoxFuture<'static, ()>) {
    pagi_api::spawn(end.run_until_cancelled_owned(task));
}

impl Pinning {
    pub(crate) fn spawn_tasks(self: Arc<Self>) {
        self.spawn(Box::pin(self.clone().watch()));
        self.spawn(Box::pin(self.clone().fetch()));
        self.spawn(Box::pin(self.clone().announce_all()));
    }

    /// Announces the stored roots again, because DHT announcements do not survive a restart.
    async fn announce_all(self: Arc<Self>) {
        let state = self.state.lock().await;
        let roots = state.copies.roots().map(|root| (root, false));
        let roots = roots.chain(state.service.roots().map(|root| (root, true)));
        let roots = roots.filter_map(|(root, publicly)| Some((parse_cid(root).ok()?, publicly)));
        let roots: Vec<(Cid, bool)> = roots.take(ANNOUNCED).collect();
        drop(state);
        for (root, publicly) in roots {
            self.host.announce(root, publicly).await;
        }
    }

    /// Announces a friend's content in public IPFS too. For a swarm's copy, that is left to its owner.
    fn announce(self: Arc<Self>, root: Cid, for_friend: bool) {
        let this = self.clone();
        self.spawn(Box::pin(async move {
            this.host.announce(root, for_friend).await
        }));
    }

    pub(crate) fn spawn(&self, task: BoxFuture<'static, ()>) {
        spawn_until(self.stopped.clone(), task);
    }

    /// Saves from a background task, which can only log an error. A store failure stops the node anyway.
    async fn settle(&self, state: &mut State) {
        if let Err(error) = self.save(state, false).await {
            tracing::error!(%error, "a change of pins or copies was not stored");
        }
    }

    async fn watch(self: Arc<Self>) {
        loop {
            let mut state = self.state.lock().await;
            let requests = state.copies.step(&self.host.nodes(), self.now_ms());
            self.settle(&mut state).await;
            let tick = state.copies.is_active().then_some(TICK);
            drop(state);
            for (node, request) in requests {
                let this = self.clone();
                self.spawn(Box::pin(async move {
                    let answer = this.host.ask(&node, request.encode()).await;
                    let answer = answer.and_then(|bytes| Report::decode(&bytes));
                    let mut state = this.state.lock().await;
                    state.copies.answered(&node, answer, this.now_ms());
                    this.wake_watcher.notify_one();
                }));
            }
            pause(&self.wake_watcher, tick).await;
        }
    }

    async fn fetch(self: Arc<Self>) {
        let (mut running, mut kept_head) = (Vec::new(), None);
        loop {
            self.follow_playbook(&mut kept_head).await;
            // Free the space of failed and dropped content before fetching anything new.
            if let Err(error) = self.release(&mut running).await {
                tracing::warn!(%error, "content that is no longer kept stays on disk for now");
                tokio::time::sleep(RETRY).await;
                continue;
            }
            let mut state = self.state.lock().await;
            self.start_fetches(&mut state, &mut running);
            let waits = state.service.has_queued()
                || !state.copies.fetches(u64::MAX).is_empty()
                || self.playbook_policy(&state).is_some();
            drop(state);
            pause(&self.wake_fetcher, waits.then_some(5 * TICK)).await;
        }
    }

    /// Signs the playbook's policy again when the playbook has changed since `kept_head`.
    async fn follow_playbook(&self, kept_head: &mut Option<Cid>) {
        if self.playbook_policy(&*self.state.lock().await).is_none() {
            *kept_head = None;
            return;
        }
        let head = Some(self.host.playbook_head());
        if head == *kept_head {
            return;
        }
        let renewed = async {
            let cid = self.host.playbook_file().await?.to_string();
            let same_terms = |old: Option<&Policy>| {
                let old = old.filter(|old| old.copies > 0 && old.cid != cid)?;
                Some((old.copies, old.patience_s))
            };
            self.keep(PLAYBOOK, &cid, &same_terms).await
        };
        match renewed.await {
            Ok(()) => *kept_head = head,
            Err(error) => {
                tracing::warn!(%error, "the copies of the playbook are not brought up to date");
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    /// Ends fetches that nobody wants any more, and removes what is not kept from the disk.
    async fn release(&self, running: &mut Vec<Running>) -> Result<(), ApiError> {
        let _releasing = self.releasing.lock().await;
        let mut state = self.state.lock().await;
        running.retain(|fetch| match &fetch.job {
            _ if fetch.ended.is_cancelled() => false,
            Job::Friend(fetch) => state.service.fetching(fetch),
            Job::Swarm(fetch) => state.copies.still_allows(fetch),
        });
        // Persist the release of content before its blocks are removed.
        self.save(&mut state, false).await?;
        let mut wanted = BTreeSet::new();
        let roots = state.service.roots().chain(state.copies.roots());
        let roots = roots.chain(running.iter().map(|fetch| fetch.job.root()));
        for root in roots.chain(state.adding.keys().map(String::as_str)) {
            wanted.insert(root.to_owned());
        }
        let on_disk = state.on_disk.as_ref();
        if on_disk.is_some_and(|on_disk| on_disk.is_subset(&wanted)) {
            return Ok(());
        }
        drop(state);
        let roots = wanted.iter().map(|root| parse_cid(root));
        let roots: Vec<Cid> = roots.collect::<Result<_, _>>()?;
        self.host.release_others(&roots).await?;
        self.state.lock().await.on_disk = Some(wanted);
        Ok(())
    }

    fn start_fetches(self: &Arc<Self>, state: &mut State, running: &mut Vec<Running>) {
        // A fetch that ended since the last release may have left blocks behind.
        if running.iter().any(|fetch| fetch.ended.is_cancelled()) {
            return;
        }
        let now = self.now_ms();
        let friends = state.service.fetches(now).into_iter().map(Job::Friend);
        for job in friends.chain(state.copies.fetches(now).into_iter().map(Job::Swarm)) {
            let owners = running.iter().filter_map(|fetch| match &fetch.job {
                Job::Swarm(fetch) => Some(&fetch.owner),
                Job::Friend(_) => None,
            });
            let starts = match &job {
                job if running.iter().any(|other| other.job.root() == job.root()) => false,
                Job::Friend(fetch) => state.service.fetching(fetch),
                Job::Swarm(fetch) => {
                    owners.clone().count() < FETCHES
                        && owners.filter(|it| **it == fetch.owner).count() < FETCHES_PER_OWNER
                }
            };
            if !starts {
                continue;
            }
            if let Some(on_disk) = &mut state.on_disk {
                on_disk.insert(job.root().to_owned());
            }
            let ended = self.stopped.child_token();
            let run = self.clone().run(job.clone(), ended.clone());
            spawn_until(ended.clone(), Box::pin(run));
            let _ends = ended.clone().drop_guard();
            running.push(Running { job, ended, _ends });
        }
    }

    async fn run(self: Arc<Self>, job: Job, ended: CancellationToken) {
        let (providers, max_bytes) = match &job {
            Job::Friend(fetch) => (fetch.origins.clone(), fetch.max_bytes),
            Job::Swarm(fetch) => {
                let peers = fetch.sources.iter().filter_map(|it| it.peer_id().ok());
                (peers.collect(), fetch.bytes)
            }
        };
        let hold = async {
            let root = parse_cid(job.root())?;
            let bytes = self.host.hold(root, &providers, max_bytes).await?;
            self.clone().announce(root, matches!(job, Job::Friend(_)));
            Ok(bytes)
        };
        let end: Result<u64, ApiError> = hold.await;
        if let Err(error) = &end {
            tracing::info!(cid = job.root(), %error, "content to be kept was not fetched");
        }
        let (mut state, now) = (self.state.lock().await, self.now_ms());
        // The fetch was cancelled while it waited for the lock, so its blocks may be gone already.
        if ended.is_cancelled() {
            return;
        }
        match &job {
            Job::Friend(fetch) => state.service.fetched(fetch, end, now),
            Job::Swarm(fetch) => state.copies.fetched(&fetch.key, &fetch.cid, end.ok(), now),
        }
        self.settle(&mut state).await;
        ended.cancel();
        self.wake_fetcher.notify_one();
    }
}
