//! Removes a twin from every table.

use std::borrow::Cow;

use redb::{ReadableTable, WriteTransaction};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    error::StoreError,
    model::AuditRecord,
    tables::{
        AUDIT, EMOTION, EVENTS, EVENTS_OF_OTHERS, GRANTS, INBOX, INBOX_ENDS, INBOX_SEEN,
        INBOX_STRANGERS, MEMORY, OUTBOX, OUTBOX_SETTLED, TWINS,
    },
};

/// The field of a stored event that names its twin.
#[derive(Deserialize)]
struct Head<'a> {
    #[serde(default, borrow)]
    twin_id: Option<Cow<'a, str>>,
}

/// Does what [`crate::Batch::remove_twin`] describes.
pub(crate) fn remove_twin(txn: &WriteTransaction, twin_id: &str) -> Result<(), StoreError> {
    for table in [TWINS, EMOTION] {
        txn.open_table(table.definition())?.remove(twin_id)?;
    }
    for table in [MEMORY, INBOX, INBOX_STRANGERS, OUTBOX_SETTLED] {
        txn.open_table(table.definition())?
            .retain_in((twin_id, 0)..=(twin_id, u64::MAX), |_, _| false)?;
    }
    let prefix = format!("{twin_id}/");
    for table in [OUTBOX, INBOX_SEEN] {
        txn.open_table(table.definition())?
            .retain(|key, _| !key.starts_with(&prefix))?;
    }
    txn.open_table(INBOX_ENDS.definition())?
        .retain(|(_, key), _| !key.starts_with(&prefix))?;
    txn.open_table(GRANTS.definition())?
        .retain(|(twin, _), _| twin != twin_id)?;
    remove_events(txn, twin_id)?;
    blank_audit(txn, twin_id)
}

fn remove_events(txn: &WriteTransaction, twin_id: &str) -> Result<(), StoreError> {
    let mut events = txn.open_table(EVENTS.definition())?;
    let mut others = txn.open_table(EVENTS_OF_OTHERS.definition())?;
    let mut own = Vec::new();
    for row in events.iter()? {
        let (seq, bytes) = row?;
        let head: Result<Head<'_>, _> = EVENTS.read_json(seq.value(), bytes.value());
        if head.is_ok_and(|head| head.twin_id.as_deref() == Some(twin_id)) {
            own.push(seq.value());
        }
    }
    for seq in own {
        events.remove(seq)?;
        others.remove(seq)?;
    }
    Ok(())
}

/// The audit log keeps that the twin acted, but not with which values.
fn blank_audit(txn: &WriteTransaction, twin_id: &str) -> Result<(), StoreError> {
    let mut audit = txn.open_table(AUDIT.definition())?;
    let mut own = Vec::new();
    for row in audit.iter()? {
        let (seq, bytes) = row?;
        let record: Result<AuditRecord, _> = AUDIT.read_json(seq.value(), bytes.value());
        if let Ok(mut record) = record
            && (record.actor == twin_id || record.subject.as_deref() == Some(twin_id))
        {
            record.detail = Value::Null;
            own.push((seq.value(), AUDIT.json(&record)?));
        }
    }
    for (seq, bytes) in own {
        audit.insert(seq, bytes.as_slice())?;
    }
    Ok(())
}
