//! Converts the components' errors and records for the control API.

use pagi_api::{ApiError, EventFilter, LoggedEvent};
use pagi_messages::EventType;
use serde_json::{Value, json};

pub(super) fn logged(event: pagi_store::LoggedEvent) -> LoggedEvent {
    LoggedEvent {
        seq: event.seq,
        event: event.event,
    }
}

/// Maximum size of a published task or shared event payload, in bytes of JSON.
const MAX_SHARED_TASK: usize = 64 * 1024;

/// The part of a published event that goes to the swarm: the task of a `task_broadcast`.
pub(super) fn shared_task(kind: EventType, payload: &Value) -> Result<Option<Value>, ApiError> {
    if kind != EventType::TaskBroadcast {
        return Ok(None);
    }
    let task = payload.get("task").unwrap_or(payload);
    if task.is_null() {
        return Err(ApiError::invalid(
            "a task_broadcast goes to the swarm and needs a payload: {\"task\":{\"goal\":\"…\"}}",
        ));
    }
    let bytes = task.to_string().len();
    if bytes > MAX_SHARED_TASK {
        return Err(ApiError::TooLarge(format!(
            "the task has {bytes} bytes; at most {MAX_SHARED_TASK} go to the swarm"
        )));
    }
    Ok(Some(task.clone()))
}

pub(super) fn filter(filter: EventFilter) -> pagi_store::EventFilter {
    pagi_store::EventFilter {
        event_type: filter.event_type,
        twin_id: filter.twin_id,
        source: filter.source,
    }
}

pub(super) type Ipld = ipld_core::ipld::Ipld;

/// IPLD as JSON: links as `{"/": CID}` and bytes as `{"/": {"bytes": base64}}` (DAG-JSON).
pub(super) fn ipld_json(value: Ipld) -> Value {
    match value {
        Ipld::Null => Value::Null,
        Ipld::Bool(value) => json!(value),
        Ipld::Integer(value) => i64::try_from(value)
            .map(|value| json!(value))
            .or_else(|_| u64::try_from(value).map(|value| json!(value)))
            .unwrap_or_else(|_| json!(value.to_string())),
        Ipld::Float(value) => json!(value),
        Ipld::String(value) => json!(value),
        Ipld::Bytes(value) => {
            let text =
                base64::Engine::encode(&base64::engine::general_purpose::STANDARD_NO_PAD, value);
            json!({"/": {"bytes": text}})
        }
        Ipld::List(items) => items.into_iter().map(ipld_json).collect(),
        Ipld::Map(items) => items
            .into_iter()
            .map(|(key, value)| (key, ipld_json(value)))
            .collect(),
        Ipld::Link(cid) => json!({"/": cid.to_string()}),
    }
}

/// Only small events of a user's own types can be shared.
pub(super) fn check_shareable(event: &pagi_messages::Event) -> Result<(), ApiError> {
    if matches!(event.event_type, EventType::Custom(_))
        && event.payload.to_string().len() <= MAX_SHARED_TASK
    {
        return Ok(());
    }
    Err(ApiError::invalid(format!(
        "a shared event has a type of your own and at most {MAX_SHARED_TASK} bytes"
    )))
}
