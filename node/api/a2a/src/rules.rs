//! Which messages a task takes, and how tasks are listed. Pure.

use std::time::SystemTime;

use a2a::{A2AError, ListTasksRequest, Message, Role, StreamResponse, TaskState, error_code};
use serde_json::{Value, json};

use crate::{
    Place, parts,
    record::{Record, Stage, with_history},
};

const MAX_MESSAGES: usize = 32;
const MAX_ID_BYTES: usize = 256;
/// The maximum size of a message without the content of its parts, in bytes.
const MAX_ENVELOPE_BYTES: usize = 16 * 1024;

pub(crate) fn count(name: &str, number: Option<i32>) -> Result<Option<usize>, A2AError> {
    let count = number.map(usize::try_from).transpose();
    count.map_err(|_| A2AError::invalid_params(format!("`{name}` is not negative")))
}

pub(crate) fn check(message: &Message) -> Result<(), A2AError> {
    let labels = message
        .parts
        .iter()
        .map(|part| (&part.metadata, &part.filename, &part.media_type));
    let envelope = json!([
        &message.message_id,
        &message.metadata,
        &message.extensions,
        &message.reference_task_ids,
        labels.collect::<Vec<_>>()
    ]);
    let why = if message.role != Role::User {
        "the role of a client's message is ROLE_USER"
    } else if message.parts.is_empty() {
        "a message has at least one part"
    } else if message.message_id.is_empty() {
        "`messageId` is missing"
    } else if message
        .context_id
        .as_ref()
        .is_some_and(|id| id.len() > MAX_ID_BYTES)
    {
        "`contextId` is too long"
    } else if envelope.to_string().len() > MAX_ENVELOPE_BYTES {
        "the metadata of the message is too long"
    } else {
        return Ok(());
    };
    Err(A2AError::invalid_params(why))
}

/// Adds a client's message to a task that is new or is waiting for input (section 3.4).
pub(crate) fn take_message(
    record: &mut Record,
    message: Message,
    now: SystemTime,
) -> Result<Vec<StreamResponse>, A2AError> {
    if message
        .context_id
        .as_ref()
        .is_some_and(|id| *id != record.task.context_id)
    {
        return Err(A2AError::invalid_params(
            "the task belongs to another context",
        ));
    }
    let is_asked_for = matches!(record.stage, Stage::NeedsGoal | Stage::NeedsAnswer { .. })
        && record.history().len() < MAX_MESSAGES;
    if !record.history().is_empty() && !is_asked_for {
        return Err(A2AError::unsupported_operation(
            "this task takes no more messages: send yours with its `contextId` and no `taskId`",
        ));
    }
    record.add_message(message);
    let asked = parts::asked(record.history())?;
    if record.agent.place == Place::Swarm && !asked.attachments.is_empty() {
        let why = "a twin on another node takes text only";
        return Err(A2AError::new(error_code::CONTENT_TYPE_NOT_SUPPORTED, why));
    }
    if asked.goal.is_empty() {
        record.stage = Stage::NeedsGoal;
        return Ok(record.set_status(
            TaskState::InputRequired,
            Some("What shall I do with this?"),
            now,
        ));
    }
    record.stage = Stage::Ready;
    Ok(record.set_status(TaskState::Submitted, None, now))
}

/// One page of tasks, the latest change first (section 3.1.4). The page token is the sort key of its last task.
pub(crate) fn page(records: Vec<Record>, wanted: &ListTasksRequest) -> Result<Value, A2AError> {
    let size = count("pageSize", wanted.page_size)?.unwrap_or(50);
    if !(1..=100).contains(&size) {
        return Err(A2AError::invalid_params("`pageSize` is 1 to 100"));
    }
    let length = count("historyLength", wanted.history_length)?;
    let place = |task: &a2a::Task| {
        (
            task.status
                .timestamp
                .map_or(0, |time| time.timestamp_micros()),
            task.id.clone(),
        )
    };
    let token = wanted
        .page_token
        .as_deref()
        .filter(|token| !token.is_empty());
    let after = token.map(|token| {
        let place = token
            .split_once('_')
            .and_then(|(time, id)| Some((time.parse::<i64>().ok()?, id.to_owned())));
        place.ok_or_else(|| A2AError::invalid_params("`pageToken` is not one of this agent's"))
    });
    let after = after.transpose()?;
    let mut tasks: Vec<_> = records.into_iter().map(|record| record.task).collect();
    tasks.retain(|task| {
        wanted
            .context_id
            .as_ref()
            .is_none_or(|id| id.is_empty() || *id == task.context_id)
            && wanted
                .status
                .as_ref()
                .is_none_or(|state| [&TaskState::Unspecified, &task.status.state].contains(&state))
            && task.status.timestamp >= wanted.status_timestamp_after
    });
    let total = tasks.len();
    tasks.retain(|task| after.as_ref().is_none_or(|after| place(task) < *after));
    tasks.sort_by_cached_key(|task| std::cmp::Reverse(place(task)));
    let last = tasks
        .get(size - 1)
        .filter(|_| tasks.len() > size)
        .map(place);
    let next = last
        .map(|(time, id)| format!("{time}_{id}"))
        .unwrap_or_default();
    let shown = tasks.into_iter().take(size).map(|mut task| {
        task.artifacts
            .take_if(|_| wanted.include_artifacts != Some(true));
        with_history(task, length)
    });
    Ok(
        json!({"tasks": shown.collect::<Vec<_>>(), "nextPageToken": next, "pageSize": size, "totalSize": total}),
    )
}
