//! Remembers twins that went offline, so that a user can learn when one was last seen.
//!
//! The hive forgets a twin shortly after its node goes silent. This module keeps the twin's last presence,
//! across restarts, for [`KEPT_MS`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use pagi_api::{SureClock, budget::Kind, now_ms};
use pagi_hive::Hive;
use pagi_messages::{Did, EventType, TwinPresence};
use pagi_store::{Batch, EventFilter, Store, StoreError};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// Interval between checks of which twins are online.
const GLANCE: Duration = Duration::from_secs(5);
/// Interval at which last-seen times are saved even if nothing else changed.
const HOUR: Duration = Duration::from_secs(3600);
/// How long an offline twin is remembered, in milliseconds (thirty days).
const KEPT_MS: u64 = 30 * 24 * 3_600_000;
/// Maximum number of twins remembered.
const MAX_KEPT: usize = 512;
/// Maximum bytes of the saved sightings.
const MAX_SAVED_BYTES: usize = 500_000;

/// A twin of another node as it was last seen.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sighting {
    /// The presence it announced.
    pub presence: TwinPresence,
    /// The node that announced it.
    pub node: Did,
    /// When it was last seen, in milliseconds since the Unix epoch.
    pub seen_ms: u64,
}

/// All sightings, by twin and node. Does no I/O.
#[derive(Debug, Default)]
struct Sightings {
    all: BTreeMap<(String, Did), Sighting>,
    /// The twins that were online at the last check.
    there: BTreeSet<(String, Did)>,
    /// Whether a twin appeared, left or changed its capabilities since the last save.
    changed: bool,
    /// The clock used to expire offline twins.
    clock: SureClock,
}

impl Sightings {
    /// Records the twins that are online at `now`; `wall_ms` is the wall-clock time.
    fn glance(&mut self, live: Vec<Sighting>, wall_ms: u64, now: Instant) {
        let sure_ms = self.clock.sure(wall_ms, now);
        self.look(live, sure_ms);
    }

    /// Records the twins that are online now.
    fn look(&mut self, live: Vec<Sighting>, now_ms: u64) {
        let mut there = BTreeSet::new();
        for sighting in live {
            let key = (sighting.presence.twin_id.clone(), sighting.node.clone());
            there.insert(key.clone());
            let said = sighting.presence.capabilities.clone();
            let before = self.all.insert(key, sighting);
            self.changed |= before.is_none_or(|before| before.presence.capabilities != said);
        }
        self.all
            .retain(|_, one| now_ms.saturating_sub(one.seen_ms) <= KEPT_MS);
        while self.all.len() > MAX_KEPT {
            let oldest = self.all.iter().min_by_key(|(_, one)| one.seen_ms);
            let Some(oldest) = oldest.map(|(key, _)| key.clone()) else {
                break;
            };
            self.all.remove(&oldest);
        }
        self.changed |= there != self.there;
        self.there = there;
    }

    fn list(&self) -> Vec<Sighting> {
        self.all.values().cloned().collect()
    }

    /// The sightings that fit [`MAX_SAVED_BYTES`]. Other nodes choose their size, so the largest are left out.
    fn saved(&self) -> Vec<Sighting> {
        let size = |one: &Sighting| serde_json::to_vec(one).map_or(0, |json| json.len());
        let mut sized: Vec<_> = self.all.values().map(|one| (size(one), one)).collect();
        sized.sort_by_key(|(size, _)| *size);
        let mut total = 0;
        let fitting = sized.into_iter().take_while(|(size, _)| {
            total += size;
            total <= MAX_SAVED_BYTES
        });
        fitting.map(|(_, one)| one.clone()).collect()
    }
}

/// Which twins were seen in a swarm, and when.
pub struct Heard {
    hive: Hive,
    store: Store,
    /// The name of the store document that holds the sightings.
    document: String,
    sightings: watch::Sender<Sightings>,
}

impl Heard {
    /// Loads the saved sightings of `network`.
    ///
    /// # Errors
    /// [`StoreError`] if they cannot be read.
    pub fn open(hive: Hive, store: Store, network: &str) -> Result<Self, StoreError> {
        let document = format!("sightings/{network}");
        let mut sightings = Sightings::default();
        if let Some(kept) = store.document(&document)? {
            match serde_json::from_value::<Vec<Sighting>>(kept) {
                Ok(kept) => sightings.look(kept, now_ms()),
                // Not fatal: the list is a convenience, and another release may use another format.
                Err(error) => tracing::warn!(%error, "the twins heard before cannot be read"),
            }
        }
        (sightings.changed, sightings.there) = (false, BTreeSet::new());
        Ok(Self {
            hive,
            store,
            document,
            sightings: watch::Sender::new(sightings),
        })
    }

    /// All twins seen so far.
    pub fn list(&self) -> Vec<Sighting> {
        self.look();
        self.sightings.borrow().list()
    }

    fn look(&self) {
        let live = self.hive.known_twins().into_iter().map(|seen| Sighting {
            presence: seen.presence,
            node: seen.node,
            seen_ms: seen.heard_ms,
        });
        let live: Vec<Sighting> = live.collect();
        self.sightings
            .send_modify(|sightings| sightings.glance(live, now_ms(), Instant::now()));
    }

    /// Updates and saves the sightings whenever a twin comes online, and periodically.
    pub async fn watch(self: Arc<Self>) {
        let from = self.store.last_event_seq().unwrap_or_default();
        let filter = EventFilter {
            event_type: Some(EventType::TwinOnline),
            ..EventFilter::default()
        };
        let mut arrivals = self.store.follow(from, filter);
        let mut glance = tokio::time::interval(GLANCE);
        glance.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut hour = tokio::time::interval_at(tokio::time::Instant::now() + HOUR, HOUR);
        let mut nodes = Vec::new();
        loop {
            tokio::select! {
                _ = glance.tick() => {}
                _ = hour.tick() => self.keep_all().await,
                arrived = arrivals.next() => match arrived {
                    Ok(Some(_)) => {}
                    // The store is closed: the node is stopping.
                    Ok(None) | Err(_) => return,
                },
            }
            self.look();
            self.keep().await;
            self.log_departures(&mut nodes).await;
        }
    }

    /// Logs which of `nodes` are gone, and brings the list up to date.
    async fn log_departures(&self, nodes: &mut Vec<Did>) {
        let before = std::mem::replace(nodes, self.hive.nodes());
        for did in before.iter().filter(|did| !nodes.contains(did)) {
            let event = pagi_twin::event_now(
                EventType::NodeLeft,
                "swarm",
                serde_json::json!({"did": did}),
            );
            let batch = Batch::new().event(event.about(did.as_str()));
            match self.store.write_for(&Kind::Peer.named(did), batch).await {
                Ok(_) | Err(StoreError::NoBudget(_)) => {}
                Err(error) => tracing::warn!(%error, "a departure was not logged"),
            }
        }
    }

    /// Saves all sightings with their current last-seen times.
    pub async fn keep_all(&self) {
        self.look();
        self.sightings
            .send_modify(|sightings| sightings.changed = true);
        self.keep().await;
    }

    /// Saves the sightings if they changed since the last save.
    async fn keep(&self) {
        let mut news = None;
        self.sightings.send_if_modified(|sightings| {
            if std::mem::take(&mut sightings.changed) {
                news = Some(sightings.saved());
            }
            false
        });
        let Some(Ok(value)) = news.map(serde_json::to_value) else {
            return;
        };
        let batch = Batch::new().document(&self.document, value);
        if let Err(error) = self.store.write(batch).await {
            tracing::warn!(%error, "the twins heard could not be kept");
        }
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::{Capabilities, SigningIdentity};

    use super::*;

    fn sighting(id: u16, seen_ms: u64) -> Sighting {
        let did = SigningIdentity::from_seed(&[1; 32]).did().clone();
        Sighting {
            presence: TwinPresence {
                twin_id: id.to_string(),
                did: did.clone(),
                timestamp: seen_ms,
                capabilities: Capabilities::default(),
            },
            node: did,
            seen_ms,
        }
    }

    #[test]
    fn who_is_gone_is_remembered_for_a_while() {
        let mut all = Sightings::default();
        all.look(vec![sighting(1, 10), sighting(2, 10)], 10);
        assert!(std::mem::take(&mut all.changed));
        all.look(vec![sighting(1, 20), sighting(2, 20)], 20);
        assert!(!all.changed, "nobody came or went");
        all.look(vec![sighting(2, 30)], 30);
        assert!(std::mem::take(&mut all.changed));
        let seen: Vec<u64> = all.list().iter().map(|one| one.seen_ms).collect();
        assert_eq!(seen, [20, 30], "the one that is gone as it was last heard");
        all.look(vec![sighting(2, 21 + KEPT_MS)], 21 + KEPT_MS);
        assert_eq!(all.list().len(), 1);
    }

    #[test]
    fn a_clock_that_is_ahead_for_a_moment_forgets_nobody() {
        let (mut all, start) = (Sightings::default(), Instant::now());
        all.glance(vec![sighting(1, 10)], 10, start);
        all.glance(Vec::new(), 2 * KEPT_MS, start + GLANCE);
        assert_eq!(all.list().len(), 1);
        all.glance(Vec::new(), 20_000, start + 2 * GLANCE);
        assert_eq!(all.list().len(), 1);
    }

    #[test]
    fn a_swarm_full_of_twins_is_not_remembered_whole() {
        let mut all = Sightings::default();
        let many = (0..2 * MAX_KEPT as u16).map(|id| sighting(id, u64::from(id)));
        all.look(many.collect(), 2_000);
        assert_eq!(all.list().len(), MAX_KEPT);
        assert!(all.list().iter().all(|one| one.seen_ms >= MAX_KEPT as u64));
    }
}
