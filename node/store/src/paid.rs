//! Writes that count against a storage budget.

use std::sync::atomic::{AtomicU64, Ordering};

use pagi_api::budget::{Budgets, Party, Payer};

use crate::{
    batch::{Batch, BatchOutcome, Prepared},
    error::StoreError,
    store::Store,
};

/// Bytes counted for the key and the index entries of each record.
const RECORD_OVERHEAD: usize = 64;
/// Bytes of the largest record that shares its page with another of its size.
const MAX_SHARING_A_PAGE: u64 = 2048;

/// Counts the bytes that are written, and who pays for them.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    budgets: Budgets,
    written: AtomicU64,
}

/// The bytes that a record of this size takes in the file: a large one gets a power of two of pages.
#[must_use]
pub const fn file_bytes(record_bytes: u64) -> u64 {
    match record_bytes > MAX_SHARING_A_PAGE {
        true => record_bytes.next_power_of_two(),
        false => record_bytes,
    }
}

fn cost(batch: &Prepared) -> u64 {
    file_bytes((batch.bytes + RECORD_OVERHEAD * batch.ops.len()) as u64)
}

impl Meter {
    /// Counts a batch, and bills it to the running task's payer if there is one.
    pub(crate) fn bill(&self, batch: &Prepared) {
        self.written.fetch_add(cost(batch), Ordering::Relaxed);
        if let Some(payer) = Payer::current() {
            payer.bill(cost(batch));
        }
    }
}

impl Store {
    /// The storage budgets of those who write to this store.
    #[must_use]
    pub fn budgets(&self) -> &Budgets {
        &self.meter().budgets
    }

    /// Bytes of records written since the store was opened.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.meter().written.load(Ordering::Relaxed)
    }

    /// Writes a batch if it fits the budget of `party`. The records count as they are stored, which may be
    /// several times their size on the wire.
    ///
    /// # Errors
    /// [`StoreError::NoBudget`], with nothing written; those of [`Store::write`].
    pub async fn write_for(&self, party: &Party, batch: Batch) -> Result<BatchOutcome, StoreError> {
        let batch = batch.prepare()?;
        let bytes = cost(&batch);
        self.budgets().charge(party, bytes)?;
        self.meter().written.fetch_add(bytes, Ordering::Relaxed);
        let written = self.commit(batch).await;
        written.inspect_err(|_| self.budgets().refund(party, bytes))
    }
}
