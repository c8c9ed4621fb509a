//! The tools `remember`, `recall` and `forget`. The decisions and the wording are in `pagi_memory`.

use pagi_memory::{FORGET, MemoryError};
use pagi_twin::Mind;
use serde::Deserialize;
use serde_json::json;

use super::node_tools::{Native, READS, WRITES, failed, native, read, twin_or_default};

pub(super) fn tools(mind: &Mind) -> [Native; 3] {
    [remember, recall, forget].map(|tool| tool(mind.clone()))
}

fn remember(mind: Mind) -> Native {
    #[derive(Deserialize)]
    struct In {
        twin_id: Option<String>,
        content: String,
    }
    native(
        "remember",
        "Remembers a text: keeps it as a note of the twin for later",
        json!({"type": "object", "required": ["content"], "properties": {
            "content": {"type": "string", "minLength": 1, "description": "the text to keep"},
            "twin_id": {"type": "string"}}}),
        WRITES,
        move |caller, parameters| {
            let mind = mind.clone();
            async move {
                let input: In = read(parameters)?;
                let twin_id = twin_or_default(&mind, &caller, input.twin_id)?;
                let memory = mind.memory_for(&caller.provenance).map_err(failed)?;
                let result = memory.remember(&twin_id, &input.content).await;
                Ok(json!(result.map_err(failed)?))
            }
        },
    )
}

fn recall(mind: Mind) -> Native {
    #[derive(Deserialize)]
    struct In {
        twin_id: Option<String>,
        query: Option<String>,
        limit: Option<usize>,
    }
    native(
        "recall",
        "Recalls what the twin remembers: searches its notes",
        json!({"type": "object", "properties": {
            "query": {"type": "string", "format": "request",
                      "description": "a question or keywords; without it, all notes"},
            "limit": {"type": "integer", "minimum": 1, "maximum": 50},
            "twin_id": {"type": "string"}}}),
        READS,
        move |caller, parameters| {
            let mind = mind.clone();
            async move {
                let input: In = read(parameters)?;
                let twin_id = twin_or_default(&mind, &caller, input.twin_id)?;
                let query = input.query.as_deref();
                let memory = mind.memory_for(&caller.provenance).map_err(failed)?;
                let result = memory.recall(&twin_id, query, input.limit).await;
                Ok(json!(result.map_err(failed)?))
            }
        },
    )
}

fn forget(mind: Mind) -> Native {
    #[derive(Deserialize)]
    struct In {
        twin_id: Option<String>,
        #[serde(default, rename = "about")]
        description: String,
        id: Option<String>,
    }
    native(
        FORGET,
        "Forgets a note of the twin: removes it and every copy of it",
        json!({"type": "object", "properties": {
            "about": {"type": "string", "description": "the user's words for the note"},
            "id": {"type": "string", "description": "or the note's id"},
            "twin_id": {"type": "string"}}}),
        WRITES,
        move |caller, parameters| {
            let mind = mind.clone();
            async move {
                let input: In = read(parameters)?;
                let twin_id = twin_or_default(&mind, &caller, input.twin_id)?;
                let memory = mind.memory_for(&caller.provenance).map_err(failed)?;
                let result = match input.id.filter(|id| !id.is_empty()) {
                    Some(id) => memory.forget(&twin_id, &id).await,
                    None => memory.forget_matching(&twin_id, &input.description).await,
                };
                match result {
                    Err(error @ MemoryError::UnknownEntry(_)) => Err(failed(format!(
                        "{error}; `pagi memory list --json` shows the ids"
                    ))),
                    other => Ok(json!(other.map_err(failed)?)),
                }
            }
        },
    )
}
