//! Simulated time and the events that lie ahead.

use std::collections::BTreeMap;

/// The wall-clock time at which a simulation starts, in milliseconds since the Unix epoch.
pub const EPOCH_MS: u64 = 1_700_000_000_000;

/// A queue of events that owns the clock. Events of the same millisecond come in the order they were added.
#[derive(Debug)]
pub struct Timeline<E> {
    now_ms: u64,
    added: u64,
    events: BTreeMap<(u64, u64), E>,
}

impl<E> Default for Timeline<E> {
    fn default() -> Self {
        Self {
            now_ms: 0,
            added: 0,
            events: BTreeMap::new(),
        }
    }
}

impl<E> Timeline<E> {
    /// Milliseconds since the start.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.now_ms
    }

    /// What a clock shows that is wrong by `error_ms`, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn wall_clock(&self, error_ms: i64) -> u64 {
        (EPOCH_MS + self.now_ms).saturating_add_signed(error_ms)
    }

    /// Adds an event that happens after `delay_ms`.
    pub fn push(&mut self, delay_ms: u64, event: E) {
        self.added += 1;
        self.events
            .insert((self.now_ms + delay_ms, self.added), event);
    }

    /// Moves the clock to the next event and returns it. If none is due by `until_ms`, moves it there instead.
    pub fn advance(&mut self, until_ms: u64) -> Option<E> {
        let next = self.events.first_entry();
        let due = next.filter(|entry| entry.key().0 <= until_ms);
        self.now_ms = due.as_ref().map_or(until_ms, |entry| entry.key().0);
        due.map(|entry| entry.remove())
    }
}
