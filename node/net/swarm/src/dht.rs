//! The behaviour's part in the swarm's DHT: which announcements and records are stored, and how query
//! results are handled.

use std::time::{Duration, Instant};

use libp2p::{
    PeerId,
    kad::{
        self, Quorum, Record, RecordKey,
        store::{MemoryStore, RecordStore},
    },
};
use pagi_api::now_ms;
use tokio::sync::mpsc;

use crate::{
    announcer::Announcer,
    behaviour::{Answer, NodeBehaviour},
    commands::Query,
    error::SwarmError,
    peers::usable,
    quota::Entry,
    whereabouts::{BadRecord, LIFETIME, check},
};

/// Penalty for sending an invalid record, counted as this many messages over the rate limit.
const BAD_RECORD: u32 = 20;

/// Why a record is not kept.
#[derive(Debug, thiserror::Error)]
enum NotKept {
    #[error(transparent)]
    Bad(#[from] BadRecord),
    #[error("a later one is here")]
    Older,
    #[error("its bearer brought too many")]
    TooMany,
    #[error("the store does not take it: {0}")]
    Store(kad::store::Error),
}

/// Makes the announcements that are due in a DHT, `first` before all others.
pub(crate) fn announce<T: PartialEq>(
    kad: &mut kad::Behaviour<MemoryStore>,
    announcer: &mut Announcer<T>,
    basis: Option<T>,
    first: Option<&RecordKey>,
    now: Instant,
) {
    let all = || {
        let own = kad.store_mut().provided();
        let mut keys: Vec<RecordKey> = own.map(|record| record.key.clone()).collect();
        keys.sort_by_key(|key| Some(key) != first);
        keys
    };
    let due = announcer.due(basis, all, now);
    for key in due {
        if let Err(error) = kad.start_providing(key.clone()) {
            tracing::debug!(%error, "content is not announced");
            announcer.ended(&key, true, now);
        }
    }
}

/// The announced key, and whether the announcement reached any peer.
pub(crate) fn told<'a>(
    result: &'a kad::AddProviderResult,
    stats: &kad::QueryStats,
) -> (&'a RecordKey, bool) {
    match result {
        Ok(told) => (&told.key, stats.num_successes() > 0),
        Err(error) => (error.key(), false),
    }
}

impl NodeBehaviour {
    pub(crate) fn on_kad(&mut self, event: kad::Event) {
        match event {
            kad::Event::RoutingUpdated {
                peer, addresses, ..
            } => {
                let addrs: Vec<_> = addresses.iter().cloned().collect();
                self.dialer
                    .learn(peer, usable(&addrs, None), Instant::now());
                if self.peers.contains_key(&peer) {
                    self.dialer.connected(peer);
                }
            }
            kad::Event::RoutablePeer { peer, address }
            | kad::Event::PendingRoutablePeer { peer, address }
                if !self.peers.contains_key(&peer) =>
            {
                self.dialer
                    .learn(peer, usable(&[address], None), Instant::now());
            }
            kad::Event::InboundRequest {
                request:
                    kad::InboundRequest::AddProvider {
                        record: Some(record),
                    },
            } if self.gate.is_in(&record.provider) => {
                let taken = self
                    .provided
                    .take(record.provider, &record.key, Instant::now());
                let Some(gone) = taken else {
                    self.counters.records_refused.add(1);
                    return;
                };
                let store = self.net.kad.store_mut();
                for (peer, key) in gone {
                    store.remove_provider(&key, &peer);
                }
                if let Err(error) = store.add_provider(record) {
                    tracing::debug!(%error, "provider record not kept");
                    self.counters.records_refused.add(1);
                }
            }
            kad::Event::InboundRequest {
                request:
                    kad::InboundRequest::PutRecord {
                        source,
                        record: Some(record),
                        ..
                    },
            } if self.gate.is_in(&source) => {
                if let Err(error) = self.keep_record(source, record) {
                    tracing::debug!(%source, %error, "record not kept");
                    self.counters.records_refused.add(1);
                    if matches!(error, NotKept::Bad(_)) && !self.spared(&source) {
                        self.limiter.fault(source, BAD_RECORD, Instant::now());
                    }
                }
            }
            kad::Event::OutboundQueryProgressed {
                id,
                result,
                stats,
                step,
            } => {
                if let kad::QueryResult::StartProviding(result) = &result {
                    let (key, heard) = told(result, &stats);
                    self.announcer.ended(key, heard, Instant::now());
                }
                self.on_query(id, result, step.last);
            }
            _ => {}
        }
    }

    fn on_query(&mut self, id: kad::QueryId, result: kad::QueryResult, last: bool) {
        use kad::{GetProvidersOk, QueryResult};
        if let (
            Some(Query::Find(found)),
            QueryResult::GetProviders(Ok(GetProvidersOk::FoundProviders { providers, .. })),
        ) = (self.queries.get(&id), &result)
        {
            for provider in providers.iter().filter(|peer| **peer != self.local) {
                let _ = found.try_send(*provider);
            }
        }
        if let (
            Some(Query::Get(found)),
            QueryResult::GetRecord(Ok(kad::GetRecordOk::FoundRecord(peer_record))),
        ) = (self.queries.get(&id), &result)
        {
            let _ = found.try_send(peer_record.record.value.clone());
        }
        if !last {
            return;
        }
        let query = self.queries.remove(&id);
        if let Some(Query::Put(answer)) = query {
            let result = match result {
                QueryResult::PutRecord(Err(error)) => Err(SwarmError::NotPut(error.to_string())),
                _ => Ok(()),
            };
            let _ = answer.send(result);
        } else if let Some(Query::Provide(answer)) = query {
            // A timeout after reaching some peers counts as success; the announcement is repeated anyway.
            let _ = answer.send(Ok(()));
        }
    }

    /// Sends announcements that have reached no peer yet, and all of them when the node has peers again.
    pub(crate) fn announce_due(&mut self, now: Instant) {
        let kad = &mut self.net.kad;
        // The routing table alone is not enough: disconnected peers stay in it.
        let here =
            self.counters.connected.get() > 0 && kad.kbuckets().any(|bucket| !bucket.is_empty());
        announce(kad, &mut self.announcer, here.then_some(()), None, now);
    }

    /// Validates and stores a record from another node.
    fn keep_record(&mut self, source: PeerId, mut record: Record) -> Result<(), NotKept> {
        let (now, time) = (Instant::now(), now_ms());
        let new = check(&record.key, &record.value, time)?;
        let here = self.net.kad.store_mut().get(&record.key);
        let here = here.and_then(|here| check(&here.key, &here.value, time).ok());
        if here.is_some_and(|here| here.body().issued_ms > new.body().issued_ms) {
            return Err(NotKept::Older);
        }
        let gone = self.recorded.take(source, &record.key, now);
        self.remove_records(gone.ok_or(NotKept::TooMany)?);
        let left = Duration::from_millis(new.body().expires_ms.saturating_sub(time));
        record.expires = now.checked_add(left.min(LIFETIME));
        let store = self.net.kad.store_mut();
        store.put(record).map_err(NotKept::Store)
    }

    pub(crate) fn put_record(&mut self, key: RecordKey, value: Vec<u8>, answer: Answer<()>) {
        let mut record = Record::new(key, value);
        record.expires = Instant::now().checked_add(LIFETIME);
        match self.net.kad.put_record(record, Quorum::One) {
            Ok(id) => {
                self.queries.insert(id, Query::Put(answer));
            }
            Err(error) => {
                let _ = answer.send(Err(SwarmError::NotPut(error.to_string())));
            }
        }
    }

    pub(crate) fn get_record(&mut self, key: RecordKey, found: mpsc::Sender<Vec<u8>>) {
        if let Some(here) = self.net.kad.store_mut().get(&key) {
            let _ = found.try_send(here.value.clone());
        }
        let id = self.net.kad.get_record(key);
        self.queries.insert(id, Query::Get(found));
    }

    /// Removes evicted or expired records, unless this node published them or another peer also sent them.
    fn remove_records(&mut self, gone: Vec<Entry>) {
        let own = Some(self.local);
        let store = self.net.kad.store_mut();
        for (_, key) in gone {
            let others = store.get(&key).is_some_and(|here| here.publisher != own);
            if others && !self.recorded.has(&key) {
                store.remove(&key);
            }
        }
    }

    /// Removes expired records.
    pub(crate) fn forget_records(&mut self, now: Instant) {
        for (peer, key) in self.provided.expire(now).into_iter().flatten() {
            self.net.kad.store_mut().remove_provider(&key, &peer);
        }
        if let Some(gone) = self.recorded.expire(now) {
            self.remove_records(gone);
            let store = self.net.kad.store_mut();
            store.retain(|_, record| !record.is_expired(now));
        }
    }
}
