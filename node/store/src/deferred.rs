//! Log records whose callers do not wait for the disk. They join the writer's next commit.

use crate::batch::Prepared;

/// Maximum bytes of deferred records. Beyond it callers wait, so that a slow disk cannot fill memory.
const MAX_BYTES: usize = 4 * 1024 * 1024;

#[derive(Debug, Default)]
pub(crate) struct Deferred {
    gathered: Option<Prepared>,
    /// Whether the writer has taken records and not committed them yet.
    in_flight: bool,
}

/// The state of the backlog after a record was added.
pub(crate) enum Backlog {
    Started,
    Growing,
    Full,
}

impl Deferred {
    pub(crate) fn add(&mut self, batch: Prepared) -> Backlog {
        let Some(gathered) = &mut self.gathered else {
            self.gathered = Some(batch);
            return Backlog::Started;
        };
        gathered.bytes += batch.bytes;
        gathered.ops.extend(batch.ops);
        if gathered.bytes < MAX_BYTES {
            Backlog::Growing
        } else {
            Backlog::Full
        }
    }

    /// Hands the records to the writer, which calls [`Deferred::committed`] afterwards.
    pub(crate) fn take(&mut self) -> Option<Prepared> {
        self.in_flight = self.gathered.is_some();
        self.gathered.take()
    }

    pub(crate) fn committed(&mut self) {
        self.in_flight = false;
    }

    pub(crate) fn is_written(&self) -> bool {
        self.gathered.is_none() && !self.in_flight
    }
}
