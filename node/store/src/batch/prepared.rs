//! Write operations, encoded before they reach the writer thread.

use pagi_messages::{ArtifactReason, ArtifactStatus, Event};
use pagi_task::Change;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    error::StoreError,
    messages::{self, InboxMessage, MessageFate, OutboxMessage},
    model::{
        ArtifactRecord, AuditRecord, EmotionRecord, LoggedEvent, MemoryEntry, MemoryKind, Role,
        ToolRecord, TwinRecord,
    },
    synced::LogOp,
    tables::{
        ARTIFACT_BLOCKS, ARTIFACTS, AUDIT, ByName, BySeq, DOCUMENTS, EMOTION, EVENTS, GRANTS,
        HEADS, JOURNAL, MEMORY, NODE, OUTBOX, PEERS, REVISIONS, SETTINGS, TOOLS, TWINS,
    },
    tasks,
};

#[derive(Clone, Debug)]
pub(super) enum Op {
    Twin(TwinRecord),
    Memory(MemoryEntry),
    Emotion {
        twin_id: String,
        record: EmotionRecord,
    },
    Tool(ToolRecord),
    RemoveTwin(String),
    RemoveTool(String),
    Allow {
        twin_id: String,
        tool: String,
        allowed: bool,
    },
    Revoke(String),
    Receive {
        message: InboxMessage,
        stranger: bool,
        /// When the message id expires from the replay cache, and the current time; Unix seconds.
        replay_window: Option<(u64, u64)>,
    },
    ReadMessages {
        twin_id: String,
        seqs: Vec<u64>,
    },
    Outgoing(OutboxMessage),
    OutgoingTried(OutboxMessage),
    OutgoingSettled {
        twin_id: String,
        id: String,
        fate: MessageFate,
        reason: Option<String>,
    },
    Event(Event),
    Audit(AuditRecord),
    ReplaceEvent(LoggedEvent),
    ReplaceAudit(AuditRecord),
    Artifact(ArtifactRecord),
    ArtifactStatus {
        cid: String,
        status: ArtifactState,
        required: bool,
    },
    Revision {
        cid: String,
        bytes: Vec<u8>,
    },
    Heads(Vec<String>),
    Setting {
        key: String,
        value: Value,
    },
    Peers(Vec<String>),
    Task(Change),
    Log(LogOp),
    Journal {
        swarm: String,
        entry: Value,
    },
    EnterSwarm {
        unnamed: String,
        swarm: String,
    },
    Document {
        name: String,
        value: Value,
    },
    DocumentGone(String),
}

/// A batch whose records are encoded. Applying it changes nothing in it, so it can be applied again
/// after a transaction was aborted.
#[derive(Debug)]
pub(crate) struct Prepared {
    pub(crate) ops: Vec<PreparedOp>,
    /// Bytes of all records.
    pub(crate) bytes: usize,
}

#[derive(Debug)]
pub(crate) enum PreparedOp {
    Put {
        table: ByName,
        key: String,
        bytes: Vec<u8>,
    },
    /// Removes a record if it exists.
    Remove {
        table: ByName,
        key: String,
    },
    RemoveTwin(String),
    RemoveTool(String),
    Grant {
        twin_id: String,
        tool: String,
        bytes: Vec<u8>,
    },
    Memory {
        entry: MemoryEntry,
        bytes: Vec<u8>,
    },
    Revoke(String),
    Receive {
        message: Box<InboxMessage>,
        stranger: bool,
        bytes: Vec<u8>,
        /// When the message id expires from the replay cache, and the current time; Unix seconds.
        replay_window: Option<(u64, u64)>,
    },
    ReadMessages {
        twin_id: String,
        seqs: Vec<u64>,
    },
    Outgoing {
        key: String,
        bytes: Vec<u8>,
    },
    OutgoingTried {
        key: String,
        attempts: u32,
        bytes: Vec<u8>,
    },
    OutgoingSettled {
        twin_id: String,
        id: String,
        fate: MessageFate,
        reason: Option<String>,
    },
    DocumentGone(String),
    Event {
        event: Box<Event>,
        bytes: Vec<u8>,
    },
    Audit {
        bytes: Vec<u8>,
    },
    /// Overwrites a record of a log if it exists.
    Replace {
        log: BySeq,
        seq: u64,
        bytes: Vec<u8>,
    },
    Artifact {
        cid: String,
        bytes: Vec<u8>,
        block: Vec<u8>,
    },
    ArtifactStatus {
        cid: String,
        status: ArtifactState,
        required: bool,
    },
    Log(LogOp),
    Journal {
        swarm: String,
        bytes: Vec<u8>,
    },
    EnterSwarm {
        unnamed: String,
        swarm: String,
    },
}

impl PreparedOp {
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Put { bytes, .. }
            | Self::Grant { bytes, .. }
            | Self::Memory { bytes, .. }
            | Self::Receive { bytes, .. }
            | Self::Outgoing { bytes, .. }
            | Self::OutgoingTried { bytes, .. }
            | Self::Event { bytes, .. }
            | Self::Journal { bytes, .. }
            | Self::Replace { bytes, .. }
            | Self::Audit { bytes } => bytes.len(),
            Self::Artifact { bytes, block, .. } => bytes.len() + block.len(),
            Self::Log(op) => op.bytes(),
            Self::Remove { .. }
            | Self::RemoveTwin(_)
            | Self::RemoveTool(_)
            | Self::Revoke(_)
            | Self::ReadMessages { .. }
            | Self::OutgoingSettled { .. }
            | Self::DocumentGone(_)
            | Self::ArtifactStatus { .. }
            | Self::EnterSwarm { .. } => 0,
        }
    }
}

impl Op {
    pub(super) const fn is_log_entry(&self) -> bool {
        matches!(self, Self::Event(_) | Self::Audit(_))
    }

    pub(super) fn prepare(self) -> Result<PreparedOp, StoreError> {
        match self {
            Self::Twin(twin) => put(TWINS, &twin.twin_id, &twin),
            Self::Emotion { twin_id, record } => put_emotion(twin_id, &record),
            Self::Tool(tool) => put(TOOLS, &tool.name, &tool),
            Self::Setting { key, value } => put(SETTINGS, key, &value),
            Self::Heads(cids) => put(NODE, HEADS, &cids),
            Self::Peers(multiaddrs) => put(NODE, PEERS, &multiaddrs),
            Self::Revision { cid, bytes } => Ok(PreparedOp::Put {
                table: REVISIONS,
                key: cid,
                bytes: REVISIONS.raw(&bytes)?,
            }),
            Self::Task(change) => tasks::prepare(&change),
            Self::RemoveTwin(twin_id) => Ok(PreparedOp::RemoveTwin(twin_id)),
            Self::RemoveTool(name) => Ok(PreparedOp::RemoveTool(name)),
            Self::Allow {
                twin_id,
                tool,
                allowed,
            } => Ok(PreparedOp::Grant {
                twin_id,
                tool,
                bytes: GRANTS.json(&allowed)?,
            }),
            Self::Memory(entry) => prepare_memory(entry),
            Self::Revoke(tool) => Ok(PreparedOp::Revoke(tool)),
            Self::Receive {
                message,
                stranger,
                replay_window,
            } => Ok(PreparedOp::Receive {
                bytes: messages::encode(&message)?,
                stranger,
                message: Box::new(message),
                replay_window,
            }),
            Self::ReadMessages { twin_id, seqs } => Ok(PreparedOp::ReadMessages { twin_id, seqs }),
            Self::Outgoing(message) => Ok(PreparedOp::Outgoing {
                key: message.key(),
                bytes: OUTBOX.json(&message)?,
            }),
            Self::OutgoingTried(message) => Ok(PreparedOp::OutgoingTried {
                key: message.key(),
                attempts: message.attempts,
                bytes: OUTBOX.json(&message)?,
            }),
            Self::OutgoingSettled {
                twin_id,
                id,
                fate,
                reason,
            } => Ok(PreparedOp::OutgoingSettled {
                twin_id,
                id,
                fate,
                reason,
            }),
            Self::Document { name, value } => put(DOCUMENTS, name, &value),
            Self::DocumentGone(name) => Ok(PreparedOp::DocumentGone(name)),
            Self::Event(event) => Ok(PreparedOp::Event {
                bytes: EVENTS.json(&event)?,
                event: Box::new(event),
            }),
            Self::Audit(mut audit) => {
                audit.seq = 0;
                let bytes = AUDIT.json(&audit)?;
                Ok(PreparedOp::Audit { bytes })
            }
            Self::ReplaceEvent(logged) => replace(EVENTS, logged.seq, &logged.event),
            Self::ReplaceAudit(audit) => replace(AUDIT, audit.seq, &audit),
            Self::Artifact(artifact) => prepare_artifact(artifact),
            Self::Log(op) => Ok(PreparedOp::Log(op.prepare()?)),
            Self::Journal { swarm, entry } => Ok(PreparedOp::Journal {
                bytes: JOURNAL.json(&entry)?,
                swarm,
            }),
            Self::EnterSwarm { unnamed, swarm } => Ok(PreparedOp::EnterSwarm { unnamed, swarm }),
            Self::ArtifactStatus {
                cid,
                status,
                required,
            } => Ok(PreparedOp::ArtifactStatus {
                cid,
                status,
                required,
            }),
        }
    }
}

fn put<T: Serialize>(
    table: ByName,
    key: impl Into<String>,
    value: &T,
) -> Result<PreparedOp, StoreError> {
    let bytes = table.json(value)?;
    Ok(PreparedOp::Put {
        table,
        key: key.into(),
        bytes,
    })
}

fn replace<T: Serialize>(log: BySeq, seq: u64, value: &T) -> Result<PreparedOp, StoreError> {
    let bytes = log.json(value)?;
    Ok(PreparedOp::Replace { log, seq, bytes })
}

fn put_emotion(twin_id: String, record: &EmotionRecord) -> Result<PreparedOp, StoreError> {
    if !(record.activation_level.is_finite() && record.valence.is_finite()) {
        let reason = "activation_level and valence must be finite".to_owned();
        return Err(StoreError::Invalid {
            table: EMOTION.name,
            reason,
        });
    }
    put(EMOTION, twin_id, record)
}

fn prepare_memory(entry: MemoryEntry) -> Result<PreparedOp, StoreError> {
    let stored = StoredMemory {
        id: entry.id.clone(),
        role: entry.role,
        content: entry.content.clone(),
        ts: entry.ts.clone(),
        kind: entry.kind,
        provenance: entry.provenance.clone(),
    };
    let bytes = MEMORY.json(&stored)?;
    Ok(PreparedOp::Memory { entry, bytes })
}

fn prepare_artifact(artifact: ArtifactRecord) -> Result<PreparedOp, StoreError> {
    let stored = StoredArtifact {
        author: artifact.author,
        twin_id: artifact.twin_id,
        status: ArtifactState {
            status: artifact.status,
            reason: artifact.reason,
        },
        base: artifact.base,
        ts: artifact.ts,
    };
    Ok(PreparedOp::Artifact {
        cid: artifact.cid,
        bytes: ARTIFACTS.json(&stored)?,
        block: ARTIFACT_BLOCKS.raw(&artifact.bytes)?,
    })
}

/// A memory entry without the fields in its key.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredMemory {
    pub(crate) id: String,
    pub(crate) role: Role,
    pub(crate) content: String,
    pub(crate) ts: String,
    #[serde(default)]
    pub(crate) kind: MemoryKind,
    #[serde(flatten)]
    pub(crate) provenance: pagi_api::callers::Provenance,
}

/// An artifact's status and the reason for it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ArtifactState {
    pub(crate) status: ArtifactStatus,
    pub(crate) reason: Option<ArtifactReason>,
}

/// An artifact without its bytes and without the fields in its key.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredArtifact {
    pub(crate) author: String,
    pub(crate) twin_id: String,
    #[serde(flatten)]
    pub(crate) status: ArtifactState,
    pub(crate) base: Option<String>,
    pub(crate) ts: String,
}
