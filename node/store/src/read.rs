//! The reads of a [`Store`]. Each takes its own snapshot and never waits for the writer, but reads the disk if
//! a page is not cached.

use std::{borrow::Cow, collections::BTreeMap};

use pagi_messages::{ArtifactStatus, EventType};
use redb::{ReadTransaction, ReadableTable};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use crate::{
    batch::{StoredArtifact, StoredMemory},
    error::StoreError,
    model::{
        ArtifactRecord, AuditRecord, EmotionRecord, EventFilter, LoggedEvent, MemoryEntry,
        ToolRecord, TwinRecord,
    },
    store::Store,
    tables::{
        ARTIFACT_BLOCKS, ARTIFACTS, AUDIT, ByName, EMOTION, EVENTS, GRANTS, HEADS, MEMORY, NODE,
        PEERS, REVISIONS, SETTINGS, SWARM, TOOLS, TWINS,
    },
};

/// Every read returns [`StoreError::Closed`] after [`Store::close`], [`StoreError::Corrupt`] if a record it
/// needs is unreadable, and [`StoreError::Database`] if the file is unreadable.
impl Store {
    /// A twin.
    ///
    /// # Errors
    /// Those of every read.
    pub fn get_twin(&self, twin_id: &str) -> Result<Option<TwinRecord>, StoreError> {
        self.get(TWINS, twin_id)
    }

    /// Every twin, oldest first.
    ///
    /// # Errors
    /// Those of every read.
    pub fn list_twins(&self) -> Result<Vec<TwinRecord>, StoreError> {
        let mut twins: Vec<TwinRecord> = self.list(TWINS)?;
        twins.sort_by_cached_key(|twin| (place_in_time(&twin.created_at), twin.twin_id.clone()));
        Ok(twins)
    }

    /// A twin's memories: the newest `limit` of them, newest first, or else the oldest `limit`,
    /// oldest first.
    ///
    /// # Errors
    /// Those of every read.
    pub fn memories(
        &self,
        twin_id: &str,
        limit: Option<usize>,
        newest_first: bool,
    ) -> Result<Vec<MemoryEntry>, StoreError> {
        let table = self.begin_read()?.open_table(MEMORY.definition())?;
        let range = ReadableTable::range(&table, (twin_id, 0)..=(twin_id, u64::MAX))?;
        let limit = limit.unwrap_or(usize::MAX);
        let entry = |row: Result<_, redb::StorageError>| {
            let (key, bytes): (
                redb::AccessGuard<'_, (&str, u64)>,
                redb::AccessGuard<'_, &[u8]>,
            ) = row?;
            memory_entry(twin_id, key.value().1, bytes.value())
        };
        if newest_first {
            range.rev().map(entry).filter(is_kept).take(limit).collect()
        } else {
            range.map(entry).filter(is_kept).take(limit).collect()
        }
    }

    /// A twin's memories after the one with number `seq`, oldest first.
    ///
    /// # Errors
    /// Those of every read.
    pub fn memories_after(&self, twin_id: &str, seq: u64) -> Result<Vec<MemoryEntry>, StoreError> {
        let table = self.begin_read()?.open_table(MEMORY.definition())?;
        let range = (twin_id, seq.saturating_add(1))..=(twin_id, u64::MAX);
        let rows = ReadableTable::range(&table, range)?;
        rows.map(|row| {
            let (key, bytes) = row?;
            memory_entry(twin_id, key.value().1, bytes.value())
        })
        .filter(is_kept)
        .collect()
    }

    /// The memory of a twin with this number, if it is still kept.
    ///
    /// # Errors
    /// Those of every read.
    pub fn memory(&self, twin_id: &str, seq: u64) -> Result<Option<MemoryEntry>, StoreError> {
        let table = self.begin_read()?.open_table(MEMORY.definition())?;
        let bytes = table.get((twin_id, seq))?;
        let entry = bytes.map(|bytes| memory_entry(twin_id, seq, bytes.value()));
        entry.filter(is_kept).transpose()
    }

    /// How many memory entries of a twin are stored, including blanked (forgotten) ones.
    ///
    /// # Errors
    /// Those of every read.
    pub fn memory_count(&self, twin_id: &str) -> Result<u64, StoreError> {
        let table = self.begin_read()?.open_table(MEMORY.definition())?;
        let rows = ReadableTable::range(&table, (twin_id, 0)..=(twin_id, u64::MAX))?;
        Ok(rows.count() as u64)
    }

    /// A twin's emotion.
    ///
    /// # Errors
    /// Those of every read.
    pub fn get_emotion(&self, twin_id: &str) -> Result<Option<EmotionRecord>, StoreError> {
        self.get(EMOTION, twin_id)
    }

    /// A tool.
    ///
    /// # Errors
    /// Those of every read.
    pub fn get_tool(&self, name: &str) -> Result<Option<ToolRecord>, StoreError> {
        self.get(TOOLS, name)
    }

    /// Every tool, by name.
    ///
    /// # Errors
    /// Those of every read.
    pub fn list_tools(&self) -> Result<Vec<ToolRecord>, StoreError> {
        self.list(TOOLS)
    }

    /// Whether a twin may call a tool; `None` if neither was set.
    ///
    /// # Errors
    /// Those of every read.
    pub fn allowed(&self, twin_id: &str, tool: &str) -> Result<Option<bool>, StoreError> {
        let table = self.begin_read()?.open_table(GRANTS.definition())?;
        let Some(bytes) = ReadableTable::get(&table, (twin_id, tool))? else {
            return Ok(None);
        };
        GRANTS
            .read_json(format_args!("{twin_id}/{tool}"), bytes.value())
            .map(Some)
    }

    /// A twin's grants and denials, by tool.
    ///
    /// # Errors
    /// Those of every read.
    pub fn grants(&self, twin_id: &str) -> Result<BTreeMap<String, bool>, StoreError> {
        let table = self.begin_read()?.open_table(GRANTS.definition())?;
        let mut grants = BTreeMap::new();
        for row in ReadableTable::range(&table, (twin_id, "")..)? {
            let (key, bytes) = row?;
            let (owner, tool) = key.value();
            if owner != twin_id {
                break;
            }
            let allowed = GRANTS.read_json(format_args!("{twin_id}/{tool}"), bytes.value())?;
            grants.insert(tool.to_owned(), allowed);
        }
        Ok(grants)
    }

    /// The first `limit` events after `seq` that pass `filter`. If the events after `seq` are no longer kept,
    /// it begins at [`Store::first_event_seq`]. A filter that matches few events scans much of the log.
    ///
    /// # Errors
    /// Those of every read.
    pub fn events_after(
        &self,
        seq: u64,
        limit: usize,
        filter: &EventFilter,
    ) -> Result<Vec<LoggedEvent>, StoreError> {
        let mut events = Vec::new();
        let Some(from) = seq.checked_add(1).filter(|_| limit > 0) else {
            return Ok(events);
        };
        let table = self.begin_read()?.open_table(EVENTS.definition())?;
        for row in ReadableTable::range(&table, from..)? {
            let (key, bytes) = row?;
            let seq = key.value();
            if !filter.is_empty() {
                let head: EventHead<'_> = EVENTS.read_json(seq, bytes.value())?;
                if !filter.passes(head.event_type, head.twin_id.as_deref(), &head.source) {
                    continue;
                }
            }
            events.push(LoggedEvent {
                seq,
                event: EVENTS.read_json(seq, bytes.value())?,
            });
            if events.len() == limit {
                break;
            }
        }
        Ok(events)
    }

    /// The sequence number of the newest event, 0 where there never was one.
    ///
    /// # Errors
    /// Those of every read.
    pub fn last_event_seq(&self) -> Result<u64, StoreError> {
        let table = self.begin_read()?.open_table(EVENTS.definition())?;
        Ok(table.last()?.map_or(0, |(seq, _)| seq.value()))
    }

    /// The sequence number of the oldest event still kept, `None` where there is none.
    ///
    /// # Errors
    /// Those of every read.
    pub fn first_event_seq(&self) -> Result<Option<u64>, StoreError> {
        let table = self.begin_read()?.open_table(EVENTS.definition())?;
        Ok(table.first()?.map(|(seq, _)| seq.value()))
    }

    /// The first `limit` audit records after `seq` that are still kept.
    ///
    /// # Errors
    /// Those of every read.
    pub fn audit_after(&self, seq: u64, limit: usize) -> Result<Vec<AuditRecord>, StoreError> {
        let Some(from) = seq.checked_add(1) else {
            return Ok(Vec::new());
        };
        let table = self.begin_read()?.open_table(AUDIT.definition())?;
        ReadableTable::range(&table, from..)?
            .take(limit)
            .map(|row| {
                let (key, bytes) = row?;
                let seq = key.value();
                let record: AuditRecord = AUDIT.read_json(seq, bytes.value())?;
                Ok(AuditRecord { seq, ..record })
            })
            .collect()
    }

    /// An artifact this node holds.
    ///
    /// # Errors
    /// Those of every read.
    pub fn get_artifact(&self, cid: &str) -> Result<Option<ArtifactRecord>, StoreError> {
        let txn = self.begin_read()?;
        let artifacts = txn.open_table(ARTIFACTS.definition())?;
        let Some(bytes) = ReadableTable::get(&artifacts, cid)? else {
            return Ok(None);
        };
        let known = (cid.to_owned(), ARTIFACTS.read_json(cid, bytes.value())?);
        Ok(with_bytes(&txn, vec![known])?.pop())
    }

    /// Every artifact this node holds, oldest first, with its bytes.
    ///
    /// # Errors
    /// Those of every read.
    pub fn list_artifacts(&self) -> Result<Vec<ArtifactRecord>, StoreError> {
        self.artifacts_of(|_| true)
    }

    /// The artifacts this node holds whose status is `wanted`, oldest first, with their bytes. The bytes of
    /// other artifacts are not read.
    ///
    /// # Errors
    /// Those of every read.
    pub fn artifacts_of(
        &self,
        wanted: impl Fn(ArtifactStatus) -> bool,
    ) -> Result<Vec<ArtifactRecord>, StoreError> {
        let txn = self.begin_read()?;
        let mut known = known_artifacts(&txn)?;
        known.retain(|(_, stored)| wanted(stored.status.status));
        with_bytes(&txn, known)
    }

    /// The newest `limit` artifacts this node holds, newest first, with their bytes.
    ///
    /// # Errors
    /// Those of every read.
    pub fn newest_artifacts(&self, limit: usize) -> Result<Vec<ArtifactRecord>, StoreError> {
        let txn = self.begin_read()?;
        let mut known = known_artifacts(&txn)?;
        known.reverse();
        known.truncate(limit);
        with_bytes(&txn, known)
    }

    /// The block of a playbook revision.
    ///
    /// # Errors
    /// Those of every read.
    pub fn get_revision(&self, cid: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let table = self.begin_read()?.open_table(REVISIONS.definition())?;
        let Some(bytes) = ReadableTable::get(&table, cid)? else {
            return Ok(None);
        };
        REVISIONS.read_raw(cid, bytes.value()).map(Some)
    }

    /// Every playbook revision: CID and block, in the order of the CIDs' text.
    ///
    /// # Errors
    /// Those of every read.
    pub fn revisions(&self) -> Result<Vec<(String, Vec<u8>)>, StoreError> {
        let table = self.begin_read()?.open_table(REVISIONS.definition())?;
        table
            .iter()?
            .map(|row| {
                let (key, bytes) = row?;
                let cid = key.value();
                Ok((cid.to_owned(), REVISIONS.read_raw(cid, bytes.value())?))
            })
            .collect()
    }

    /// The CIDs of the playbook heads, as they were set.
    ///
    /// # Errors
    /// Those of every read.
    pub fn heads(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.get(NODE, HEADS)?.unwrap_or_default())
    }

    /// The swarm whose playbook, election and remembered peers are in use, if one was ever set.
    ///
    /// # Errors
    /// Those of every read.
    pub fn swarm(&self) -> Result<Option<String>, StoreError> {
        self.get(NODE, SWARM)
    }

    /// A setting.
    ///
    /// # Errors
    /// Those of every read.
    pub fn get_setting(&self, key: &str) -> Result<Option<Value>, StoreError> {
        self.get(SETTINGS, key)
    }

    /// The remembered peers' multiaddrs, as they were put.
    ///
    /// # Errors
    /// Those of every read.
    pub fn peers(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.get(NODE, PEERS)?.unwrap_or_default())
    }

    fn get<T: DeserializeOwned>(&self, table: ByName, key: &str) -> Result<Option<T>, StoreError> {
        let opened = self.begin_read()?.open_table(table.definition())?;
        let Some(bytes) = ReadableTable::get(&opened, key)? else {
            return Ok(None);
        };
        table.read_json(key, bytes.value()).map(Some)
    }

    fn list<T: DeserializeOwned>(&self, table: ByName) -> Result<Vec<T>, StoreError> {
        let opened = self.begin_read()?.open_table(table.definition())?;
        opened
            .iter()?
            .map(|row| {
                let (key, bytes) = row?;
                table.read_json(key.value(), bytes.value())
            })
            .collect()
    }
}

/// The fields of an event that a filter needs.
#[derive(Deserialize)]
struct EventHead<'a> {
    event_type: EventType,
    #[serde(default, borrow)]
    twin_id: Option<Cow<'a, str>>,
    #[serde(borrow)]
    source: Cow<'a, str>,
}

/// Every artifact's CID and metadata, oldest first.
fn known_artifacts(txn: &ReadTransaction) -> Result<Vec<(String, StoredArtifact)>, StoreError> {
    let mut known = txn
        .open_table(ARTIFACTS.definition())?
        .iter()?
        .map(|row| {
            let (key, bytes) = row?;
            let cid = key.value();
            Ok((cid.to_owned(), ARTIFACTS.read_json(cid, bytes.value())?))
        })
        .collect::<Result<Vec<(String, StoredArtifact)>, StoreError>>()?;
    known.sort_by_cached_key(|(cid, stored)| (place_in_time(&stored.ts), cid.clone()));
    Ok(known)
}

/// Loads the bytes of artifacts whose metadata is already read.
fn with_bytes(
    txn: &ReadTransaction,
    known: Vec<(String, StoredArtifact)>,
) -> Result<Vec<ArtifactRecord>, StoreError> {
    let blocks = txn.open_table(ARTIFACT_BLOCKS.definition())?;
    let whole = known.into_iter().map(|(cid, stored)| {
        let block = ReadableTable::get(&blocks, cid.as_str())?
            .ok_or_else(|| ARTIFACTS.corrupt(&cid, "its bytes are missing"))?;
        Ok(ArtifactRecord {
            author: stored.author,
            twin_id: stored.twin_id,
            status: stored.status.status,
            reason: stored.status.reason,
            base: stored.base,
            bytes: ARTIFACT_BLOCKS.read_raw(&cid, block.value())?,
            ts: stored.ts,
            cid,
        })
    });
    whole.collect()
}

/// The sort key of an RFC 3339 time. The strings do not sort correctly: `20Z` is earlier than `20.5Z`. Invalid
/// times come first, ordered by their text.
fn place_in_time(text: &str) -> (Option<OffsetDateTime>, String) {
    (OffsetDateTime::parse(text, &Rfc3339).ok(), text.to_owned())
}

fn is_kept(entry: &Result<MemoryEntry, StoreError>) -> bool {
    !entry.as_ref().is_ok_and(MemoryEntry::is_forgotten)
}

fn memory_entry(twin_id: &str, seq: u64, bytes: &[u8]) -> Result<MemoryEntry, StoreError> {
    let stored: StoredMemory = MEMORY.read_json(format_args!("{twin_id}/{seq}"), bytes)?;
    Ok(MemoryEntry {
        seq,
        id: stored.id,
        twin_id: twin_id.to_owned(),
        role: stored.role,
        content: stored.content,
        ts: stored.ts,
        kind: stored.kind,
        provenance: stored.provenance,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_sort_as_times() {
        let mut times = [
            "2026-01-01T00:00:20.5Z",
            "2026-01-01T01:00:00+02:00",
            "soon",
            "2026-01-01T00:00:20Z",
            "2026-01-01T00:00:20.25Z",
        ];
        times.sort_by_cached_key(|time| place_in_time(time));
        assert_eq!(
            times,
            [
                "soon",
                "2026-01-01T01:00:00+02:00",
                "2026-01-01T00:00:20Z",
                "2026-01-01T00:00:20.25Z",
                "2026-01-01T00:00:20.5Z",
            ]
        );
    }
}
