//! Messages that the log does not fetch.

use std::collections::{BTreeMap, VecDeque};

use pagi_messages::Did;

use crate::index::{Key, Stamp};

/// Maximum number of refused messages to remember.
const MAX_REFUSED: usize = 1024;

/// Single messages that were refused, and authors whose messages have to wait.
#[derive(Clone, Debug, Default)]
pub(crate) struct Declined {
    refused: VecDeque<Key>,
    /// Until when each author waits, in milliseconds since 1970.
    paused: BTreeMap<Did, u64>,
}

impl Declined {
    pub(crate) fn refuse(&mut self, key: Key) {
        if self.refused.len() >= MAX_REFUSED {
            self.refused.pop_front();
        }
        self.refused.push_back(key);
    }

    pub(crate) fn pause(&mut self, author: Did, pause_ms: u64, now: u64) {
        self.paused.retain(|_, until| now < *until);
        self.paused.insert(author, now.saturating_add(pause_ms));
    }

    pub(crate) fn contains(&self, author: &Did, stamp: &Stamp, now: u64) -> bool {
        let is_same = |(did, refused): &Key| (did, refused) == (author, stamp);
        self.paused.get(author).is_some_and(|until| now < *until)
            || self.refused.iter().any(is_same)
    }
}

#[cfg(test)]
mod tests {
    use pagi_messages::SigningIdentity;

    use crate::{Index, Limits, stamp};

    #[test]
    fn the_messages_of_a_paused_author_are_wanted_again_later() {
        let [one, other] = [1, 2].map(|n| SigningIdentity::from_seed(&[n; 32]).did().clone());
        let (mut index, stamp) = (Index::new(Limits::default()), stamp(1000, b"x"));
        index.pause(one.clone(), 500, 1000);
        assert!(!index.wants(&one, &stamp, 1499) && index.wants(&other, &stamp, 1499));
        assert!(index.wants(&one, &stamp, 1500));
    }
}
