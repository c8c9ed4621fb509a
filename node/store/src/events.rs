//! Eviction from a full event log. Events about other nodes are evicted before this node's own, because other
//! nodes can send any number of them.

use std::borrow::Cow;

use pagi_messages::{Event, EventType};
use redb::{ReadableTable, ReadableTableMetadata, WriteTransaction};
use serde::Deserialize;

use crate::{
    error::StoreError,
    tables::{EVENTS, EVENTS_OF_OTHERS},
};

/// Events about other nodes are evicted first once they exceed 1/N of the log's capacity; this is N.
const SHARE_OF_OTHERS: u64 = 16;

/// Whether an event is about another node: one of its twins, or a task it offers.
fn is_of_others(kind: EventType, source: &str, subject: Option<&str>) -> bool {
    let told = match kind {
        EventType::TwinOnline => true,
        // This node's own events of these types have no subject.
        EventType::TaskBroadcast | EventType::Custom(_) => subject.is_some(),
        _ => false,
    };
    told && source == "swarm"
}

/// Indexes the just-appended event at `seq` if it is about another node.
pub(crate) fn note(txn: &WriteTransaction, seq: u64, event: &Event) -> Result<(), StoreError> {
    if is_of_others(event.event_type, &event.source, event.subject.as_deref()) {
        let mut others = txn.open_table(EVENTS_OF_OTHERS.definition())?;
        others.insert(seq, &b""[..])?;
    }
    Ok(())
}

/// Evicts events until `max` remain: the oldest about other nodes while those exceed their share, else the
/// oldest of all. The newest always stays, because the next sequence number is derived from it.
pub(crate) fn trim(txn: &WriteTransaction, max: u64) -> Result<(), StoreError> {
    let mut events = txn.open_table(EVENTS.definition())?;
    let mut others = txn.open_table(EVENTS_OF_OTHERS.definition())?;
    let share = (max / SHARE_OF_OTHERS).max(1);
    while events.len()? > max.max(1) {
        let oldest = if others.len()? > share {
            others.first()?.map(|(seq, _)| seq.value())
        } else {
            events.first()?.map(|(seq, _)| seq.value())
        };
        let Some(seq) = oldest else { break };
        others.remove(seq)?;
        events.remove(seq)?;
    }
    Ok(())
}

/// The fields of a stored event that tell whether it is about another node.
#[derive(Deserialize)]
struct Head<'a> {
    event_type: EventType,
    #[serde(default, borrow)]
    subject: Option<Cow<'a, str>>,
    #[serde(borrow)]
    source: Cow<'a, str>,
}

/// Indexes all events about other nodes, in a store written by an earlier version.
pub(crate) fn note_all(txn: &WriteTransaction) -> Result<(), StoreError> {
    let events = txn.open_table(EVENTS.definition())?;
    let mut others = txn.open_table(EVENTS_OF_OTHERS.definition())?;
    for row in events.iter()? {
        let (seq, bytes) = row?;
        let head: Result<Head<'_>, _> = EVENTS.read_json(seq.value(), bytes.value());
        // An unreadable event counts as this node's own.
        let told = head
            .is_ok_and(|head| is_of_others(head.event_type, &head.source, head.subject.as_deref()));
        if told {
            others.insert(seq.value(), &b""[..])?;
        }
    }
    Ok(())
}
