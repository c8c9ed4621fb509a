//! The accounts behind the budgets: a leaky bucket for each party, and one for each kind of party. Sans-IO.

use std::collections::BTreeMap;

use super::{Kind, Overrun, Party, Rates};

const HOUR_MS: u64 = 3_600_000;
/// All parties of one kind together get this many times the budget of one.
const POOL: u64 = 2;
/// Maximum number of parties whose refusals are remembered.
const MAX_OVERRUNS: usize = 64;

#[derive(Clone, Copy, Debug, Default)]
struct Bucket {
    /// Bytes times [`HOUR_MS`], so that frequent small steps lose nothing to rounding.
    level: u64,
    at_ms: u64,
}

impl Bucket {
    fn level(self, per_hour: u64, now_ms: u64) -> u64 {
        let drained = per_hour.saturating_mul(now_ms.saturating_sub(self.at_ms));
        self.level.saturating_sub(drained)
    }

    fn bytes(self, per_hour: u64, now_ms: u64) -> u64 {
        self.level(per_hour, now_ms).div_ceil(HOUR_MS)
    }

    fn add(&mut self, bytes: i64, per_hour: u64, now_ms: u64) {
        let change = bytes.saturating_mul(HOUR_MS as i64);
        self.level = self.level(per_hour, now_ms).saturating_add_signed(change);
        self.at_ms = now_ms;
    }
}

/// What each party has stored lately. Times are milliseconds of a monotonic clock.
#[derive(Debug)]
pub(super) struct Ledger {
    rates: Rates,
    parties: BTreeMap<Party, Bucket>,
    pools: BTreeMap<Kind, Bucket>,
    /// The bytes refused to a party, and the time of its last refusal.
    refused: BTreeMap<Party, (u64, u64)>,
}

impl Ledger {
    pub(super) fn new(rates: Rates) -> Self {
        Self {
            rates,
            parties: BTreeMap::new(),
            pools: BTreeMap::new(),
            refused: BTreeMap::new(),
        }
    }

    /// Whether `party` may store `bytes` more. It may hold no more than is left of the pool, so parties that use
    /// little are still served when heavy ones are not.
    pub(super) fn has_room(&self, party: &Party, bytes: u64, now_ms: u64) -> bool {
        let rate = self.rates.of(party.kind);
        let pool = rate.saturating_mul(POOL);
        let used = |bucket: Option<&Bucket>, rate| bucket.map_or(0, |it| it.bytes(rate, now_ms));
        let left = pool.saturating_sub(used(self.pools.get(&party.kind), pool));
        let own = used(self.parties.get(party), rate).saturating_add(bytes);
        own <= rate.min(left)
    }

    /// Adds `bytes` to the account of `party`, even beyond its budget. A negative number gives bytes back.
    pub(super) fn add(&mut self, party: &Party, bytes: i64, now_ms: u64) {
        let rates = self.rates;
        if !self.parties.contains_key(party) {
            self.parties
                .retain(|party, bucket| bucket.level(rates.of(party.kind), now_ms) > 0);
        }
        let rate = rates.of(party.kind);
        let own = self.parties.entry(party.clone()).or_default();
        own.add(bytes, rate, now_ms);
        let pool = self.pools.entry(party.kind).or_default();
        pool.add(bytes, rate.saturating_mul(POOL), now_ms);
    }

    pub(super) fn refuse(&mut self, party: &Party, bytes: u64, now_ms: u64) {
        self.refused
            .retain(|_, (_, at_ms)| now_ms.saturating_sub(*at_ms) < HOUR_MS);
        let (total, at_ms) = self.refused.entry(party.clone()).or_default();
        (*total, *at_ms) = (total.saturating_add(bytes), now_ms);
        if self.refused.len() > MAX_OVERRUNS {
            let others = self.refused.iter().filter(|(other, _)| *other != party);
            let least = others.min_by_key(|(_, (total, _))| *total);
            if let Some(least) = least.map(|(party, _)| party.clone()) {
                self.refused.remove(&least);
            }
        }
    }

    /// The parties that were refused within the last hour, most refused bytes first.
    pub(super) fn overruns(&self, now_ms: u64) -> Vec<Overrun> {
        let all = self.refused.iter().map(|(party, (bytes, at_ms))| Overrun {
            party: party.clone(),
            refused_bytes: *bytes,
            seconds_ago: now_ms.saturating_sub(*at_ms) / 1000,
        });
        let mut all: Vec<_> = all.filter(|it| it.seconds_ago < HOUR_MS / 1000).collect();
        all.sort_by_key(|overrun| std::cmp::Reverse(overrun.refused_bytes));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: u64 = 1_000_000;

    fn ledger() -> Ledger {
        Ledger::new(Rates {
            peer: RATE,
            token: RATE,
            lessons: RATE,
        })
    }

    /// Stores records of `size` bytes until one does not fit; returns the bytes stored.
    fn fill(ledger: &mut Ledger, party: &Party, size: u64, now_ms: u64) -> u64 {
        let mut stored = 0;
        while ledger.has_room(party, size, now_ms) {
            ledger.add(party, size as i64, now_ms);
            stored += size;
        }
        ledger.refuse(party, size, now_ms);
        stored
    }

    #[test]
    fn a_budget_ends_and_refills_within_an_hour() {
        let (mut ledger, peer) = (ledger(), Kind::Peer.named("a"));
        assert_eq!(fill(&mut ledger, &peer, 1000, 0), RATE);
        assert_eq!(fill(&mut ledger, &peer, 1000, HOUR_MS / 4), RATE / 4);
        assert_eq!(fill(&mut ledger, &peer, 1000, 9 * HOUR_MS), RATE);
        assert_eq!(ledger.overruns(9 * HOUR_MS)[0].party, peer);
        assert_eq!(ledger.overruns(10 * HOUR_MS), []);
    }

    #[test]
    fn fresh_keys_share_one_pool_and_leave_other_kinds_alone() {
        let mut ledger = ledger();
        let fresh = |n: u64| fill(&mut ledger, &Kind::Peer.named(n), 60_000, n * 60);
        let stored: u64 = (0..10_000).map(fresh).sum();
        let now_ms = HOUR_MS / 6;
        assert!(stored <= POOL * RATE * 7 / 6, "{stored}");
        assert!(ledger.parties.len() < 100 && ledger.refused.len() <= MAX_OVERRUNS);
        assert!(ledger.has_room(&Kind::Contact.named("friend"), RATE, now_ms));
    }

    #[test]
    fn heavy_peers_leave_room_for_a_light_one() {
        let mut ledger = ledger();
        for heavy in 0..4 {
            fill(&mut ledger, &Kind::Peer.named(heavy), 100, 0);
        }
        assert!(ledger.has_room(&Kind::Peer.named("light"), RATE / 10, 0));
    }
}
