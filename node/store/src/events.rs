//! Which events go when the log is full: what this node heard of others goes before what it did itself,
//! for others may say as much as they like.

use std::borrow::Cow;

use pagi_messages::{Event, EventType};
use redb::{ReadableTable, ReadableTableMetadata, WriteTransaction};
use serde::Deserialize;

use crate::{
    error::StoreError,
    tables::{EVENTS, EVENTS_OF_OTHERS},
};

/// One in so many events may be of others before theirs go first.
const SHARE_OF_OTHERS: u64 = 16;

/// Whether an event tells of another node: of a twin there, or of a task it offers.
fn is_of_others(kind: EventType, source: &str, subject: Option<&str>) -> bool {
    let told = match kind {
        EventType::TwinOnline => true,
        // That of this node has no subject.
        EventType::TaskBroadcast | EventType::Custom(_) => subject.is_some(),
        _ => false,
    };
    told && source == "swarm"
}

/// Notes the event at `seq`, which was just appended, where it is of others.
pub(crate) fn note(txn: &WriteTransaction, seq: u64, event: &Event) -> Result<(), StoreError> {
    if is_of_others(event.event_type, &event.source, event.subject.as_deref()) {
        let mut others = txn.open_table(EVENTS_OF_OTHERS.definition())?;
        others.insert(seq, &b""[..])?;
    }
    Ok(())
}

/// Takes events out until there are `max`: the oldest of others while these have more than their share,
/// else the oldest of all. The newest always stays, for the next number follows from it.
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

/// As much of a stored event as tells whether it is of others.
#[derive(Deserialize)]
struct Head<'a> {
    event_type: EventType,
    #[serde(default, borrow)]
    subject: Option<Cow<'a, str>>,
    #[serde(borrow)]
    source: Cow<'a, str>,
}

/// Notes all events of others, in a store of an earlier program.
pub(crate) fn note_all(txn: &WriteTransaction) -> Result<(), StoreError> {
    let events = txn.open_table(EVENTS.definition())?;
    let mut others = txn.open_table(EVENTS_OF_OTHERS.definition())?;
    for row in events.iter()? {
        let (seq, bytes) = row?;
        let head: Result<Head<'_>, _> = EVENTS.read_json(seq.value(), bytes.value());
        // One that cannot be read counts as this node's own.
        let told = head
            .is_ok_and(|head| is_of_others(head.event_type, &head.source, head.subject.as_deref()));
        if told {
            others.insert(seq.value(), &b""[..])?;
        }
    }
    Ok(())
}
