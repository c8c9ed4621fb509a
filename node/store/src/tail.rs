//! The event log as an endless stream: stored events first, then live ones, without gaps.

use std::collections::VecDeque;

use tokio::sync::broadcast::{Receiver, error::RecvError};

use crate::{
    error::StoreError,
    model::{EventFilter, LoggedEvent},
    store::Store,
};

/// Events read from the log at a time.
const PAGE: usize = 256;

/// The events after a sequence number, see [`Store::follow`].
#[derive(Debug)]
pub struct EventTail {
    store: Store,
    filter: EventFilter,
    live: Receiver<LoggedEvent>,
    /// The sequence number of the last event returned.
    after: u64,
    /// Events read from the log and not returned yet.
    backlog: VecDeque<LoggedEvent>,
    /// Whether the log may hold more events that are not among the live ones.
    behind: bool,
}

impl Store {
    /// Follows the event log from the event after `seq` on (0: from the first one kept).
    #[must_use]
    pub fn follow(&self, seq: u64, filter: EventFilter) -> EventTail {
        EventTail {
            // Subscribe before reading the log, so that no event is missed.
            live: self.subscribe(),
            store: self.clone(),
            filter,
            after: seq,
            backlog: VecDeque::new(),
            behind: true,
        }
    }
}

impl EventTail {
    fn read_page(&mut self) -> Result<Vec<LoggedEvent>, StoreError> {
        // A sequence number from another store's log may be ahead of ours; it must not hide new events.
        self.after = self.after.min(self.store.last_event_seq()?);
        self.store.events_after(self.after, PAGE, &self.filter)
    }

    /// Waits for the next event; `None` once the store is closed. A reader too slow for the live events gets
    /// them from the log. Dropping the future loses nothing.
    ///
    /// # Errors
    /// Those of [`Store::events_after`].
    pub async fn next(&mut self) -> Result<Option<LoggedEvent>, StoreError> {
        loop {
            if let Some(event) = self.backlog.pop_front() {
                self.after = event.seq;
                return Ok(Some(event));
            }
            if self.behind {
                match self.read_page() {
                    Ok(page) => {
                        self.behind = page.len() == PAGE;
                        self.backlog = page.into();
                        continue;
                    }
                    Err(StoreError::Closed) => return Ok(None),
                    Err(error) => return Err(error),
                }
            }
            match self.live.recv().await {
                Ok(event) if event.seq > self.after => {
                    if self.filter.matches(&event.event) {
                        self.after = event.seq;
                        return Ok(Some(event));
                    }
                }
                // Already read from the log.
                Ok(_) => {}
                Err(RecvError::Lagged(_)) => self.behind = true,
                Err(RecvError::Closed) => return Ok(None),
            }
        }
    }
}
