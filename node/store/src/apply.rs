//! Applies a batch to the tables, inside a transaction that the caller begins and ends.

use std::collections::BTreeMap;

use redb::{ReadableTable, ReadableTableMetadata, WriteTransaction};

use crate::{
    batch::{BatchOutcome, Prepared, PreparedOp, StoredArtifact, StoredMemory},
    documents,
    error::StoreError,
    events, messages,
    model::{MemoryEntry, MemoryKind, StoreLimits},
    swarms,
    tables::{ARTIFACT_BLOCKS, ARTIFACTS, AUDIT, BySeq, EVENTS, GRANTS, MEMORY, TOOLS},
};

/// Applies every operation of `batch` to `txn`, in order. After an error the transaction is to be
/// aborted: part of the batch may be in it.
pub(crate) fn apply(
    txn: &WriteTransaction,
    batch: &Prepared,
    limits: StoreLimits,
) -> Result<BatchOutcome, StoreError> {
    let mut outcome = BatchOutcome::default();
    for op in &batch.ops {
        apply_op(txn, op, limits, &mut outcome)?;
    }
    Ok(outcome)
}

fn apply_op(
    txn: &WriteTransaction,
    op: &PreparedOp,
    limits: StoreLimits,
    outcome: &mut BatchOutcome,
) -> Result<(), StoreError> {
    match op {
        PreparedOp::Put { table, key, bytes } => {
            txn.open_table(table.definition())?
                .insert(key.as_str(), bytes.as_slice())?;
        }
        PreparedOp::Remove { table, key } => {
            txn.open_table(table.definition())?.remove(key.as_str())?;
        }
        PreparedOp::RemoveTwin(twin_id) => crate::removal::remove_twin(txn, twin_id)?,
        PreparedOp::RemoveTool(name) => {
            if remove_tool(txn, name)? {
                outcome.removed_tools.push(name.clone());
            }
        }
        PreparedOp::Grant {
            twin_id,
            tool,
            bytes,
        } => {
            let key = (twin_id.as_str(), tool.as_str());
            txn.open_table(GRANTS.definition())?
                .insert(key, bytes.as_slice())?;
        }
        PreparedOp::Revoke(tool) => {
            txn.open_table(GRANTS.definition())?
                .retain(|(_, granted), _| granted != tool)?;
        }
        PreparedOp::Receive {
            message,
            stranger,
            bytes,
            replay_window,
        } => {
            if let Some(window) = replay_window {
                messages::note(txn, message, *stranger, *window, limits)?;
            }
            messages::make_room(txn, &message.twin_id, *stranger, limits)?;
            let stored = messages::receive(txn, message, *stranger, bytes)?;
            outcome.messages.push(stored);
        }
        PreparedOp::ReadMessages { twin_id, seqs } => {
            outcome.read += messages::mark_read(txn, twin_id, seqs)?;
        }
        PreparedOp::Outgoing { key, bytes } => messages::put_outgoing(txn, key, bytes, limits)?,
        PreparedOp::OutgoingTried {
            key,
            attempts,
            bytes,
        } => messages::put_tried(txn, key, *attempts, bytes)?,
        PreparedOp::OutgoingSettled {
            twin_id,
            id,
            fate,
            reason,
        } => messages::settle(txn, twin_id, id, *fate, reason.as_deref())?,
        PreparedOp::DocumentGone(name) => documents::remove(txn, name)?,
        PreparedOp::Memory { entry, bytes } if entry.is_forgotten() => {
            overwrite_memory(txn, entry, bytes)?;
        }
        PreparedOp::Memory { entry, bytes } => {
            outcome.memories.push(append_memory(txn, entry, bytes)?);
        }
        PreparedOp::Event { event, bytes } => {
            let seq = append(txn, EVENTS, bytes)?;
            events::note(txn, seq, event)?;
            outcome.events.push(seq);
        }
        PreparedOp::Audit { bytes } => outcome.audits.push(append(txn, AUDIT, bytes)?),
        PreparedOp::Replace { log, seq, bytes } => replace(txn, *log, *seq, bytes)?,
        PreparedOp::Artifact { cid, bytes, block } => {
            txn.open_table(ARTIFACTS.definition())?
                .insert(cid.as_str(), bytes.as_slice())?;
            txn.open_table(ARTIFACT_BLOCKS.definition())?
                .insert(cid.as_str(), block.as_slice())?;
        }
        PreparedOp::Log(op) => op.apply(txn)?,
        PreparedOp::Journal { swarm, bytes } => swarms::append(txn, swarm, bytes)?,
        PreparedOp::EnterSwarm { unnamed, swarm } => swarms::switch(txn, unnamed, swarm)?,
        PreparedOp::ArtifactStatus {
            cid,
            status,
            required,
        } => {
            let found = update_artifact(txn, cid, |artifact| artifact.status = status.clone())?;
            if !found {
                if *required {
                    return Err(ARTIFACTS.not_found(cid));
                }
                outcome.unknown_artifacts.push(cid.clone());
            }
        }
    }
    Ok(())
}

/// Removes a tool and returns whether it existed.
fn remove_tool(txn: &WriteTransaction, name: &str) -> Result<bool, StoreError> {
    let mut table = txn.open_table(TOOLS.definition())?;
    let found = table.remove(name)?.is_some();
    Ok(found)
}

/// Replaces the record of a memory entry, if it is still there.
fn overwrite_memory(
    txn: &WriteTransaction,
    entry: &MemoryEntry,
    bytes: &[u8],
) -> Result<(), StoreError> {
    let mut table = txn.open_table(MEMORY.definition())?;
    let key = (entry.twin_id.as_str(), entry.seq);
    if table.remove(key)?.is_some() {
        table.insert(key, bytes)?;
    }
    Ok(())
}

/// Appends to a twin's memory; returns the entry with its sequence number.
fn append_memory(
    txn: &WriteTransaction,
    entry: &MemoryEntry,
    bytes: &[u8],
) -> Result<MemoryEntry, StoreError> {
    let twin_id = entry.twin_id.as_str();
    let mut table = txn.open_table(MEMORY.definition())?;
    let last = last_of_twin(&table, twin_id)?;
    let seq = next(last).ok_or_else(|| MEMORY.corrupt(twin_id, "no numbers are left"))?;
    table.insert((twin_id, seq), bytes)?;
    let mut entry = entry.clone();
    entry.seq = seq;
    Ok(entry)
}

/// Updates an artifact's metadata and returns whether the artifact exists.
fn update_artifact(
    txn: &WriteTransaction,
    cid: &str,
    change: impl FnOnce(&mut StoredArtifact),
) -> Result<bool, StoreError> {
    let mut table = txn.open_table(ARTIFACTS.definition())?;
    let mut artifact = match table.get(cid)? {
        Some(bytes) => ARTIFACTS.read_json::<StoredArtifact>(cid, bytes.value())?,
        None => return Ok(false),
    };
    change(&mut artifact);
    let bytes = ARTIFACTS.json(&artifact)?;
    table.insert(cid, bytes.as_slice())?;
    Ok(true)
}

/// Appends to a log under the next sequence number. The newest record is never trimmed, so the next number can
/// be derived from it and no number is reused.
fn append(txn: &WriteTransaction, log: BySeq, bytes: &[u8]) -> Result<u64, StoreError> {
    let mut table = txn.open_table(log.definition())?;
    let last = table.last()?.map(|(seq, _)| seq.value());
    let seq = next(last).ok_or_else(|| log.corrupt(u64::MAX, "no numbers are left"))?;
    table.insert(seq, bytes)?;
    Ok(seq)
}

/// Overwrites a record of a log, unless it was evicted.
fn replace(txn: &WriteTransaction, log: BySeq, seq: u64, bytes: &[u8]) -> Result<(), StoreError> {
    let mut table = txn.open_table(log.definition())?;
    if table.remove(seq)?.is_some() {
        table.insert(seq, bytes)?;
    }
    Ok(())
}

fn next(last: Option<u64>) -> Option<u64> {
    last.unwrap_or(0).checked_add(1)
}

/// The sequence number of a twin's newest record in a table of twins' records.
pub(crate) fn last_of_twin(
    table: &impl ReadableTable<(&'static str, u64), &'static [u8]>,
    twin_id: &str,
) -> Result<Option<u64>, StoreError> {
    let newest = table
        .range((twin_id, 0)..=(twin_id, u64::MAX))?
        .next_back()
        .transpose()?;
    Ok(newest.map(|(key, _)| key.value().1))
}

/// Takes the oldest records out of the logs that `batches` made too long.
pub(crate) fn trim<'a>(
    txn: &WriteTransaction,
    batches: impl Iterator<Item = &'a Prepared>,
    limits: StoreLimits,
) -> Result<(), StoreError> {
    let (mut events, mut audit, mut twins) = (false, false, BTreeMap::new());
    let mut inboxes = false;
    for op in batches.flat_map(|batch| &batch.ops) {
        match op {
            PreparedOp::Event { .. } => events = true,
            PreparedOp::Audit { .. } => audit = true,
            PreparedOp::Memory { entry, .. } => {
                *twins.entry(entry.twin_id.as_str()).or_insert(0) += 1;
            }
            PreparedOp::Receive { .. } => inboxes = true,
            _ => {}
        }
    }
    if inboxes {
        messages::trim_seen(txn, limits.max_messages_remembered)?;
    }
    if events {
        events::trim(txn, limits.max_events)?;
    }
    if audit {
        trim_audit(txn, limits.max_audit)?;
    }
    for (twin_id, added) in twins {
        trim_memory(txn, twin_id, added, limits.max_memories_per_twin)?;
    }
    Ok(())
}

fn trim_audit(txn: &WriteTransaction, max: u64) -> Result<(), StoreError> {
    let mut table = txn.open_table(AUDIT.definition())?;
    for _ in max.max(1)..table.len()? {
        table.pop_first()?;
    }
    Ok(())
}

/// Removes the goals and answers that `added` new entries pushed out of a twin's newest `max`. Notes stay.
fn trim_memory(
    txn: &WriteTransaction,
    twin_id: &str,
    added: u64,
    max: u64,
) -> Result<(), StoreError> {
    let mut table = txn.open_table(MEMORY.definition())?;
    let last = last_of_twin(&table, twin_id)?.unwrap_or(0);
    let end = last.saturating_sub(max.max(1));
    for seq in end.saturating_sub(added)..=end {
        let is_note = table.get((twin_id, seq))?.is_some_and(|bytes| {
            let entry = MEMORY.read_json::<StoredMemory>(seq, bytes.value());
            entry.is_ok_and(|entry| entry.kind == MemoryKind::Added && !entry.id.is_empty())
        });
        if !is_note {
            table.remove((twin_id, seq))?;
        }
    }
    Ok(())
}
