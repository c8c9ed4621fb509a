//! Rate limits for incoming messages (overall and per sender) and for outgoing receipts. Sans-IO.

use std::collections::BTreeMap;

/// Rate limit for messages from all senders together.
const ALL: Rate = Rate {
    burst: 300,
    per_h: 100 * 3_600,
};
/// Rate limit per carrier (one node, or all HTTP clients together). It is below the overall limit, so that one
/// carrier cannot starve the others.
const ONE_CARRIER: Rate = Rate {
    burst: 100,
    per_h: 25 * 3_600,
};
/// An unreadable message counts as this many messages against its carrier's limit.
const UNREADABLE: u64 = 10;
/// Rate limit per known sender.
const ONE: Rate = Rate {
    burst: 60,
    per_h: 5 * 3_600,
};
/// Rate limit per stranger, a sender the twin has never written to. All anonymous senders count as one stranger.
const STRANGER: Rate = Rate {
    burst: 20,
    per_h: 3_600,
};
/// Rate limit for all strangers together.
const STRANGERS: Rate = Rate {
    burst: 200,
    per_h: 10 * 3_600,
};
/// Rate limit for new messages stored from all strangers together. Each is remembered for thirty days, and thirty
/// days' worth fits into the half of that memory that strangers may use.
const NEW: Rate = Rate {
    burst: 10_000,
    per_h: 120,
};
/// Rate limit for new messages stored per stranger, so that one cannot use up the shared quota. All anonymous
/// senders count as one stranger.
const NEW_OF_ONE: Rate = Rate {
    burst: 200,
    per_h: 20,
};
/// Maximum number of senders tracked.
const MAX_SENDERS: usize = 4_096;
/// Minimum interval between receipts for the same letter, in milliseconds. A letter can arrive repeatedly: several
/// mailboxes hold it, and its sender retries.
const ONE_RECEIPT_MS: u64 = 3_600_000;
/// Maximum number of letters tracked for the receipt interval.
const MAX_LETTERS: usize = 4_096;
/// The cost of one message in bucket units. A rate of one message per hour refills one unit per millisecond.
const TOKEN: u64 = 3_600_000;

#[derive(Clone, Copy, Debug)]
struct Rate {
    burst: u64,
    per_h: u64,
}

/// A token bucket. It refills over time, and each message costs one [`TOKEN`].
#[derive(Clone, Copy, Debug)]
struct Bucket {
    left: u64,
    at_ms: u64,
}

impl Bucket {
    const fn full(rate: Rate, now_ms: u64) -> Self {
        Self {
            left: rate.burst * TOKEN,
            at_ms: now_ms,
        }
    }

    fn fill(&mut self, rate: Rate, now_ms: u64) {
        let passed = now_ms.saturating_sub(self.at_ms);
        let more = passed.saturating_mul(rate.per_h);
        self.left = self.left.saturating_add(more).min(rate.burst * TOKEN);
        self.at_ms = now_ms;
    }

    fn take(&mut self, rate: Rate, now_ms: u64) -> bool {
        self.fill(rate, now_ms);
        let enough = self.left >= TOKEN;
        if enough {
            self.left -= TOKEN;
        }
        enough
    }

    fn give_back(&mut self, rate: Rate) {
        self.left = self.left.saturating_add(TOKEN).min(rate.burst * TOKEN);
    }
}

/// The limits on incoming messages, and on receipts for them.
#[derive(Debug, Default)]
pub struct Throttle {
    all: Option<Bucket>,
    strangers: Option<Bucket>,
    new: Option<Bucket>,
    /// Buckets of strangers that recently sent a new message. The shared limit keeps this map small.
    newcomers: BTreeMap<String, Bucket>,
    senders: BTreeMap<String, Bucket>,
    carriers: BTreeMap<String, Bucket>,
    /// Letters that a receipt was written for, and when.
    receipts: BTreeMap<String, u64>,
}

impl Throttle {
    /// Whether the rate limits allow processing one more message from `carrier` at `now_ms` (milliseconds since
    /// any fixed epoch). The node's own messages have no carrier.
    pub fn admit_any(&mut self, carrier: Option<&str>, now_ms: u64) -> bool {
        if let Some(carrier) = carrier {
            let bucket = bucket(&mut self.carriers, carrier, ONE_CARRIER, now_ms);
            if !bucket.is_some_and(|bucket| bucket.take(ONE_CARRIER, now_ms)) {
                return false;
            }
        }
        self.all
            .get_or_insert(Bucket::full(ALL, now_ms))
            .take(ALL, now_ms)
    }

    /// Penalises `carrier` for delivering an unreadable message.
    pub fn unreadable(&mut self, carrier: &str) {
        if let Some(bucket) = self.carriers.get_mut(carrier) {
            bucket.left = bucket.left.saturating_sub((UNREADABLE - 1) * TOKEN);
        }
    }

    /// Whether the rate limits allow one more message from `sender` (`None` if anonymous). `known` is false for
    /// strangers.
    pub fn admit(&mut self, sender: Option<&str>, known: bool, now_ms: u64) -> bool {
        let sender = sender.unwrap_or_default();
        let rate = if known { ONE } else { STRANGER };
        bucket(&mut self.senders, sender, rate, now_ms)
            .is_some_and(|bucket| bucket.take(rate, now_ms))
            && (known
                || self
                    .strangers
                    .get_or_insert(Bucket::full(STRANGERS, now_ms))
                    .take(STRANGERS, now_ms))
    }

    /// Whether the quota allows storing one more new message from a stranger (`None` if anonymous).
    pub fn admit_new(&mut self, sender: Option<&str>, now_ms: u64) -> bool {
        let all = self.new.get_or_insert(Bucket::full(NEW, now_ms));
        if !all.take(NEW, now_ms) {
            return false;
        }
        self.newcomers.retain(|_, bucket| {
            bucket.fill(NEW_OF_ONE, now_ms);
            bucket.left < NEW_OF_ONE.burst * TOKEN
        });
        let sender = sender.unwrap_or_default().to_owned();
        let one = self.newcomers.entry(sender);
        let admitted = one
            .or_insert(Bucket::full(NEW_OF_ONE, now_ms))
            .take(NEW_OF_ONE, now_ms);
        if !admitted {
            all.give_back(NEW);
        }
        admitted
    }

    /// Refunds the quota for a new message from `sender` that was admitted but not stored.
    pub fn not_stored(&mut self, sender: Option<&str>) {
        if let Some(all) = &mut self.new {
            all.give_back(NEW);
        }
        if let Some(one) = self.newcomers.get_mut(sender.unwrap_or_default()) {
            one.give_back(NEW_OF_ONE);
        }
    }

    /// Whether a receipt may be sent for the letter with this CID.
    pub fn admit_receipt(&mut self, letter: &str, now_ms: u64) -> bool {
        self.receipts
            .retain(|_, at_ms| now_ms.saturating_sub(*at_ms) < ONE_RECEIPT_MS);
        if self.receipts.contains_key(letter) || self.receipts.len() >= MAX_LETTERS {
            return false;
        }
        self.receipts.insert(letter.to_owned(), now_ms);
        true
    }
}

/// The bucket of `name`; none where [`MAX_SENDERS`] others are in use.
fn bucket<'a>(
    buckets: &'a mut BTreeMap<String, Bucket>,
    name: &str,
    rate: Rate,
    now_ms: u64,
) -> Option<&'a mut Bucket> {
    if !buckets.contains_key(name) && buckets.len() >= MAX_SENDERS {
        // Evict idle buckets, which have refilled completely.
        buckets.retain(|_, bucket| {
            bucket.fill(rate, now_ms);
            bucket.left < rate.burst * TOKEN
        });
        if buckets.len() >= MAX_SENDERS {
            return None;
        }
    }
    let bucket = buckets.entry(name.to_owned());
    Some(bucket.or_insert(Bucket::full(rate, now_ms)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_has_a_burst_and_then_a_rate_and_others_are_not_held_up() {
        let mut throttle = Throttle::default();
        let admitted = |throttle: &mut Throttle, sender, now| {
            (0..200)
                .filter(|_| throttle.admit(Some(sender), true, now))
                .count()
        };
        assert_eq!(admitted(&mut throttle, "a", 1_000), 60);
        assert_eq!(admitted(&mut throttle, "a", 1_199), 0);
        assert_eq!(admitted(&mut throttle, "a", 2_200), 6);
        assert_eq!(admitted(&mut throttle, "b", 2_200), 60);
        assert_eq!(admitted(&mut throttle, "a", 9_000_000), 60);
        // A clock that goes back gives nothing.
        assert_eq!(admitted(&mut throttle, "a", 0), 0);
        // A stranger has less, and strangers together have a limit.
        let mut throttle = Throttle::default();
        let strange = |throttle: &mut Throttle, sender: &str| {
            (0..200)
                .filter(|_| throttle.admit(Some(sender), false, 1_000))
                .count()
        };
        let each: Vec<usize> = (0..15)
            .map(|n| strange(&mut throttle, &n.to_string()))
            .collect();
        assert_eq!((each[0], each.iter().sum::<usize>()), (20, 200));
        assert_eq!(admitted(&mut throttle, "friend", 1_000), 60);
    }

    #[test]
    fn all_together_are_limited_too_and_memory_is_bounded() {
        let mut throttle = Throttle::default();
        let mut admitted = |carrier, now| {
            let brought = 0..1_000;
            brought.filter(|_| throttle.admit_any(carrier, now)).count()
        };
        // One that brings without end leaves most to the others.
        assert_eq!(admitted(Some("a"), 5), 100);
        assert_eq!(admitted(Some("b"), 5), 100);
        assert_eq!(admitted(None, 5), 100);
        assert_eq!(admitted(None, 15), 1);
        for n in 0..MAX_SENDERS {
            assert!(throttle.admit(Some(&n.to_string()), true, 5));
        }
        assert!(!throttle.admit(Some("one more"), true, 5));
        // Those that have been quiet for long make room.
        assert!(throttle.admit(Some("one more"), true, 60_000));
        assert_eq!(throttle.senders.len(), 1);
    }

    #[test]
    fn who_brings_what_cannot_be_read_soon_brings_nothing() {
        let mut throttle = Throttle::default();
        let read = (0..1_000).filter(|_| {
            let admitted = throttle.admit_any(Some("a"), 5);
            throttle.unreadable("a");
            admitted
        });
        assert_eq!(read.count(), 10);
        assert!(throttle.admit_any(Some("b"), 5));
    }

    #[test]
    fn what_strangers_bring_in_thirty_days_fits_into_their_half_of_the_memory() {
        const HOUR_MS: u64 = 3_600_000;
        let mut throttle = Throttle::default();
        let names: Vec<String> = (0..100).map(|n| n.to_string()).collect();
        let mut admit = |n: u64, now_ms| {
            let sender = names.get((n % 100) as usize);
            throttle.admit_new(sender.map(String::as_str), now_ms)
        };
        let taken: usize = (0..30 * 24)
            .map(|hour| {
                let flood = 0..11_000;
                flood.filter(|n| admit(*n, hour * HOUR_MS)).count()
            })
            .sum();
        let half = pagi_store::StoreLimits::default().max_messages_remembered / 2;
        assert!(taken > 50_000 && taken as u64 <= half, "{taken}");
        // However often it is asked, the next hour gives as much as this one.
        let end = 30 * 24 * HOUR_MS;
        let more = (0..36_000).filter(|n| admit(*n, end + n * 100));
        assert_eq!(more.count(), 120 + 119);
    }

    #[test]
    fn one_stranger_and_what_is_not_stored_leave_room_for_first_contacts() {
        const HOUR_MS: u64 = 3_600_000;
        let mut throttle = Throttle::default();
        let flood = |throttle: &mut Throttle, sender, now_ms| {
            let sent = 0..20_000;
            sent.filter(|_| throttle.admit_new(sender, now_ms)).count()
        };
        assert_eq!(flood(&mut throttle, Some("a"), 5), 200);
        assert_eq!(flood(&mut throttle, None, 5), 200);
        assert_eq!(flood(&mut throttle, Some("a"), 5 + HOUR_MS), 20);
        // An inbox that is full takes nothing, however much is brought.
        for _ in 0..20_000 {
            assert!(throttle.admit_new(Some("b"), 5));
            throttle.not_stored(Some("b"));
        }
        assert_eq!(flood(&mut throttle, Some("b"), 5), 200);
        assert!(throttle.admit_new(Some("c"), 5));
    }

    #[test]
    fn a_letter_gets_one_receipt_in_an_hour() {
        let mut throttle = Throttle::default();
        assert!(throttle.admit_receipt("a", 5) && throttle.admit_receipt("b", 5));
        assert!(!throttle.admit_receipt("a", ONE_RECEIPT_MS));
        assert!(throttle.admit_receipt("a", 5 + ONE_RECEIPT_MS));
        for n in 0..2 * MAX_LETTERS {
            throttle.admit_receipt(&n.to_string(), 5 + ONE_RECEIPT_MS);
        }
        assert_eq!(throttle.receipts.len(), MAX_LETTERS);
    }
}
