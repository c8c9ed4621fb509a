//! Several writes as one atomic transaction.

mod prepared;

use pagi_api::callers::Provenance;
use pagi_messages::{ArtifactReason, ArtifactStatus, Event};
use pagi_task::Change;
use serde_json::Value;
use uuid::Uuid;

use self::prepared::{ArtifactState, Op};
use crate::{
    error::StoreError,
    messages::{InboxMessage, MessageFate, OutboxMessage},
    model::{
        ArtifactRecord, AuditRecord, EmotionRecord, LoggedEvent, MemoryEntry, MemoryKind, Role,
        ToolRecord, TwinRecord,
    },
    synced::LogOp,
};

pub(crate) use self::prepared::{Prepared, PreparedOp, StoredArtifact, StoredMemory};

/// Writes that happen together or not at all, in the order they were added.
#[derive(Clone, Debug, Default)]
#[must_use = "a batch does nothing until it is given to Store::write"]
pub struct Batch {
    ops: Vec<Op>,
    by_outsiders: bool,
}

/// The results of a committed [`Batch`], such as the sequence numbers the store assigned.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BatchOutcome {
    /// The memory entries, in the order they were added.
    pub memories: Vec<MemoryEntry>,
    /// The sequence numbers of the events, in the order they were added.
    pub events: Vec<u64>,
    /// The sequence numbers of the audit records, in the order they were added.
    pub audits: Vec<u64>,
    /// The removed tools that existed.
    pub removed_tools: Vec<String>,
    /// The received messages, in the order they were added.
    pub messages: Vec<InboxMessage>,
    /// How many messages of [`Batch::read_messages`] existed.
    pub read: usize,
    /// The artifacts of [`Batch::known_artifact_status`] that this node does not hold.
    pub unknown_artifacts: Vec<String>,
}

impl Batch {
    /// An empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether there is nothing to write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// Marks a batch that outsiders can trigger at will. Its events and audit records are rate-limited (dropped
    /// if there were many such batches lately), so that they cannot push other entries out of the logs.
    pub fn by_outsiders(mut self) -> Self {
        self.by_outsiders = true;
        self
    }

    pub(crate) const fn is_by_outsiders(&self) -> bool {
        self.by_outsiders
    }

    pub(crate) fn without_log_entries(mut self) -> Self {
        self.ops.retain(|op| !op.is_log_entry());
        self
    }

    /// Notes in the audit records how many preceding batches had their log entries dropped.
    pub(crate) fn noting_omitted(mut self, omitted: u64) -> Self {
        for op in &mut self.ops {
            if let Op::Audit(record) = op
                && let Value::Object(detail) = &mut record.detail
                && omitted > 0
            {
                detail.insert("omitted_before".to_owned(), omitted.into());
            }
        }
        self
    }

    #[cfg(test)]
    pub(crate) fn log_entries(&self) -> usize {
        self.ops.iter().filter(|op| op.is_log_entry()).count()
    }

    fn with(mut self, op: Op) -> Self {
        self.ops.push(op);
        self
    }

    /// Puts a twin, replacing one of the same id.
    pub fn twin(self, record: TwinRecord) -> Self {
        self.with(Op::Twin(record))
    }

    /// Removes a twin with its memory, emotion, grants, messages and events, and blanks the details of its audit
    /// records. Its documents and tools are not touched. `event` is logged first and must not name the twin as its
    /// `twin_id`: the next sequence number is derived from the newest event.
    pub fn remove_twin(self, twin_id: impl Into<String>, event: Event) -> Self {
        self.event(event).with(Op::RemoveTwin(twin_id.into()))
    }

    /// Appends something to be remembered to a twin's memory, with a fresh id. `ts` is RFC 3339.
    pub fn memory(
        self,
        twin_id: impl Into<String>,
        role: Role,
        content: impl Into<String>,
        ts: impl Into<String>,
    ) -> Self {
        let kind = (MemoryKind::Added, Provenance::default());
        self.memory_of_kind(kind, twin_id, role, content, ts)
    }

    /// Like [`Batch::memory`], for goals and answers too, and with where the text came from.
    pub fn memory_of_kind(
        self,
        (kind, provenance): (MemoryKind, Provenance),
        twin_id: impl Into<String>,
        role: Role,
        content: impl Into<String>,
        ts: impl Into<String>,
    ) -> Self {
        self.with(Op::Memory(MemoryEntry {
            seq: 0,
            id: Uuid::new_v4().to_string(),
            twin_id: twin_id.into(),
            role,
            content: content.into(),
            ts: ts.into(),
            kind,
            provenance,
        }))
    }

    /// Blanks an entry of a twin's memory, so that no read returns it. Its sequence number is not reused.
    pub fn forget(self, entry: MemoryEntry) -> Self {
        self.with(Op::Memory(MemoryEntry {
            id: String::new(),
            content: String::new(),
            ..entry
        }))
    }

    /// Puts a twin's emotion. Its numbers must be finite.
    pub fn emotion(self, twin_id: impl Into<String>, record: EmotionRecord) -> Self {
        self.with(Op::Emotion {
            twin_id: twin_id.into(),
            record,
        })
    }

    /// Puts a tool, replacing one of the same name.
    pub fn tool(self, record: ToolRecord) -> Self {
        self.with(Op::Tool(record))
    }

    /// Removes a tool if it exists. Grants for its name are kept.
    pub fn remove_tool(self, name: impl Into<String>) -> Self {
        self.with(Op::RemoveTool(name.into()))
    }

    /// Sets whether a twin may call a tool.
    pub fn allow(self, twin_id: impl Into<String>, tool: impl Into<String>, allowed: bool) -> Self {
        self.with(Op::Allow {
            twin_id: twin_id.into(),
            tool: tool.into(),
            allowed,
        })
    }

    /// Removes all grants and denials for a tool.
    pub fn revoke(self, tool: impl Into<String>) -> Self {
        self.with(Op::Revoke(tool.into()))
    }

    /// Puts a message into its twin's inbox; the store assigns the sequence number. `until_s` is when the
    /// message expires and `now_s` is the current time, both in seconds since 1970. The whole batch fails with
    /// [`StoreError::Duplicate`] if the twin already received this id from this sender, with
    /// [`StoreError::Stale`] if that can no longer be determined, and with [`StoreError::Full`] if making room
    /// would evict an unread message.
    pub fn receive(self, message: InboxMessage, until_s: u64, now_s: u64) -> Self {
        self.with(Op::Receive {
            message,
            stranger: false,
            replay_window: Some((until_s, now_s)),
        })
    }

    /// Like [`Batch::receive`], for a message that this node wrote itself, which cannot be a replay.
    pub fn receive_own(self, message: InboxMessage) -> Self {
        self.with(Op::Receive {
            message,
            stranger: false,
            replay_window: None,
        })
    }

    /// Like [`Batch::receive`], for a sender the twin has not dealt with. Strangers share a limited part of the
    /// inbox and of the replay cache.
    pub fn receive_of_stranger(self, message: InboxMessage, until_s: u64, now_s: u64) -> Self {
        self.with(Op::Receive {
            message,
            stranger: true,
            replay_window: Some((until_s, now_s)),
        })
    }

    /// Marks messages of a twin's inbox as read, skipping those that do not exist.
    pub fn read_messages(self, twin_id: impl Into<String>, seqs: Vec<u64>) -> Self {
        self.with(Op::ReadMessages {
            twin_id: twin_id.into(),
            seqs,
        })
    }

    /// Puts a pending message into the outbox, replacing any earlier record of it. The whole batch fails with
    /// [`StoreError::Full`] if too many are pending.
    pub fn outgoing(self, message: OutboxMessage) -> Self {
        self.with(Op::Outgoing(message))
    }

    /// Updates an outbox message after a delivery attempt, if it is still pending and no other attempt has
    /// ended since it was read. A slow attempt thus cannot requeue a message that was delivered meanwhile.
    pub fn outgoing_tried(self, message: OutboxMessage) -> Self {
        self.with(Op::OutgoingTried(message))
    }

    /// Removes a message from the outbox and records its outcome. If it is no longer in the outbox, the only
    /// possible change is from expired to delivered.
    pub fn outgoing_settled(
        self,
        twin_id: impl Into<String>,
        id: impl Into<String>,
        fate: MessageFate,
        reason: Option<String>,
    ) -> Self {
        self.with(Op::OutgoingSettled {
            twin_id: twin_id.into(),
            id: id.into(),
            fate,
            reason,
        })
    }

    /// Appends to the event log.
    pub fn event(self, event: Event) -> Self {
        self.with(Op::Event(event))
    }

    /// Appends to the event log, in order.
    pub fn events(mut self, events: impl IntoIterator<Item = Event>) -> Self {
        self.ops.extend(events.into_iter().map(Op::Event));
        self
    }

    /// Appends to the audit log. The record's `seq` is ignored.
    pub fn audit(self, record: AuditRecord) -> Self {
        self.with(Op::Audit(record))
    }

    /// Overwrites a logged event, if the log still has it. Subscribers are not notified.
    pub fn replace_event(self, logged: LoggedEvent) -> Self {
        self.with(Op::ReplaceEvent(logged))
    }

    /// Overwrites the audit record with the same `seq`, if the log still has it.
    pub fn replace_audit(self, record: AuditRecord) -> Self {
        self.with(Op::ReplaceAudit(record))
    }

    /// Puts an artifact under its `cid`, replacing what was there.
    pub fn artifact(self, record: ArtifactRecord) -> Self {
        self.with(Op::Artifact(record))
    }

    /// Changes an artifact's status. The whole batch fails with [`StoreError::NotFound`] where this
    /// node does not hold the artifact.
    pub fn artifact_status(
        self,
        cid: impl Into<String>,
        status: ArtifactStatus,
        reason: Option<ArtifactReason>,
    ) -> Self {
        let status = ArtifactState { status, reason };
        self.with(Op::ArtifactStatus {
            cid: cid.into(),
            status,
            required: true,
        })
    }

    /// Changes an artifact's status where this node holds the artifact; where it does not, the cid
    /// is in [`BatchOutcome::unknown_artifacts`].
    pub fn known_artifact_status(
        self,
        cid: impl Into<String>,
        status: ArtifactStatus,
        reason: Option<ArtifactReason>,
    ) -> Self {
        let status = ArtifactState { status, reason };
        self.with(Op::ArtifactStatus {
            cid: cid.into(),
            status,
            required: false,
        })
    }

    /// Puts the block of a playbook revision under its CID.
    pub fn revision(self, cid: impl Into<String>, bytes: Vec<u8>) -> Self {
        self.with(Op::Revision {
            cid: cid.into(),
            bytes,
        })
    }

    /// Replaces the playbook heads.
    pub fn heads(self, cids: Vec<String>) -> Self {
        self.with(Op::Heads(cids))
    }

    /// Puts a setting, replacing what was under `key`.
    pub fn setting(self, key: impl Into<String>, value: Value) -> Self {
        self.with(Op::Setting {
            key: key.into(),
            value,
        })
    }

    /// Replaces the remembered peers' multiaddrs.
    pub fn peers(self, multiaddrs: Vec<String>) -> Self {
        self.with(Op::Peers(multiaddrs))
    }

    /// Puts or removes a task's record.
    pub fn task(self, change: Change) -> Self {
        self.with(Op::Task(change))
    }

    pub(crate) fn with_log(self, op: LogOp) -> Self {
        self.with(Op::Log(op))
    }

    pub(crate) fn with_journal(self, swarm: String, entry: Value) -> Self {
        self.with(Op::Journal { swarm, entry })
    }

    pub(crate) fn entering(self, unnamed: String, swarm: String) -> Self {
        self.with(Op::EnterSwarm { unnamed, swarm })
    }

    /// Puts a document under its name, replacing what was there.
    pub fn document(self, name: impl Into<String>, value: Value) -> Self {
        self.with(Op::Document {
            name: name.into(),
            value,
        })
    }

    /// Removes a document if it exists.
    pub fn document_gone(self, name: impl Into<String>) -> Self {
        self.with(Op::DocumentGone(name.into()))
    }

    /// Encodes the records up front, so that the writer thread need not and an invalid record fails here.
    pub(crate) fn prepare(self) -> Result<Prepared, StoreError> {
        let ops = self
            .ops
            .into_iter()
            .map(Op::prepare)
            .collect::<Result<Vec<_>, _>>()?;
        let bytes = ops.iter().map(PreparedOp::bytes).sum();
        Ok(Prepared { ops, bytes })
    }
}
