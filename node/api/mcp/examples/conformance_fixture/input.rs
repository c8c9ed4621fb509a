//! What the fixture asks the client: by request (revision 2025-11-25) or in input rounds (2026-07-28).

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use rmcp::{ErrorData, model::InputRequiredResult};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use crate::{Reply, content::text, internal, typed};

fn form(message: &str, properties: Value) -> Value {
    json!({"method": "elicitation/create", "params": {
        "message": message,
        "requestedSchema": {"type": "object", "properties": properties},
    }})
}

/// A form with one field.
pub(crate) fn question(field: &str, kind: &str) -> Value {
    form("Please fill this in.", json!({field: {"type": kind}}))
}

fn sampling(prompt: &str) -> Value {
    json!({"method": "sampling/createMessage", "params": {
        "messages": [{"role": "user", "content": text(prompt)}],
        "maxTokens": 100,
    }})
}

/// The request that a tool sends to the client during its call, if any.
pub(crate) fn request(tool: &str, arguments: &Value) -> Option<Value> {
    let argument = |name: &str| arguments[name].as_str().unwrap_or_default();
    let plain = json!({"type": "string", "enum": ["a", "b"]});
    let titled = json!([{"const": "a", "title": "A"}, {"const": "b", "title": "B"}]);
    Some(match tool {
        "test_sampling" => sampling(argument("prompt")),
        "test_elicitation" => form(
            argument("message"),
            json!({"username": {"type": "string"}, "email": {"type": "string"}}),
        ),
        "test_elicitation_sep1034_defaults" => form(
            "Are these right?",
            json!({
                "name": {"type": "string", "default": "John Doe"},
                "age": {"type": "integer", "default": 30},
                "score": {"type": "number", "default": 95.5},
                "status": {"type": "string", "enum": ["active", "inactive", "pending"], "default": "active"},
                "verified": {"type": "boolean", "default": true},
            }),
        ),
        "test_elicitation_sep1330_enums" => form(
            "Please choose.",
            json!({
                "untitledSingle": plain,
                "titledSingle": {"type": "string", "oneOf": titled},
                "legacyEnum": {"type": "string", "enum": ["a", "b"], "enumNames": ["A", "B"]},
                "untitledMulti": {"type": "array", "items": plain},
                "titledMulti": {"type": "array", "items": {"anyOf": titled}},
            }),
        ),
        _ => return None,
    })
}

/// The input requests of a tool or prompt, round by round.
fn rounds(name: &str, capabilities: &Value) -> Vec<Value> {
    let (user, model) = (question("name", "string"), sampling("Name a capital."));
    let roots = json!({"method": "roots/list", "params": {}});
    let declares = |capability: &str| capabilities[capability].is_object();
    match name.trim_start_matches("test_input_required_result_") {
        "elicitation" | "test_streaming_elicitation" | "test_tool_with_task" => {
            vec![json!({"user_name": user})]
        }
        "sampling" => vec![json!({"capital_question": model})],
        "list_roots" => vec![json!({"client_roots": roots})],
        "request_state" | "tampered_state" => vec![json!({"confirm": question("ok", "boolean")})],
        "multiple_inputs" => {
            vec![json!({"user_name": user, "greeting": model, "client_roots": roots})]
        }
        "multi_round" => vec![
            json!({"step1": user}),
            json!({"step2": question("color", "string")}),
        ],
        "prompt" => vec![json!({"user_context": question("context", "string")})],
        "capabilities" if declares("elicitation") => vec![json!({"user_name": user})],
        "capabilities" if declares("sampling") => vec![json!({"greeting": model})],
        _ => Vec::new(),
    }
}

/// The round that each issued `requestState` stands for; states are random, so none can be forged.
#[derive(Clone, Default)]
pub(crate) struct Rounds(Arc<Mutex<HashMap<String, usize>>>);

impl Rounds {
    /// What the client still has to answer before the request with these `params` can run.
    pub(crate) fn missing(
        &self,
        params: &Value,
        capabilities: &Value,
    ) -> Reply<Option<InputRequiredResult>> {
        let rounds = rounds(params["name"].as_str().unwrap_or_default(), capabilities);
        let mut issued = self.0.lock().map_err(internal)?;
        let round = params["requestState"]
            .as_str()
            .map_or(Some(0), |state| issued.get(state).copied());
        let mut round = round
            .ok_or_else(|| ErrorData::invalid_params("the request state was changed", None))?;
        let mut asked = rounds
            .get(round)
            .and_then(Value::as_object)
            .into_iter()
            .flat_map(Map::keys);
        if asked.all(|key| params["inputResponses"][key].is_object()) {
            round += 1;
        }
        let Some(requests) = rounds.get(round) else {
            return Ok(None);
        };
        let state = Uuid::new_v4().to_string();
        issued.insert(state.clone(), round);
        typed(
            json!({"resultType": "input_required", "inputRequests": requests, "requestState": state}),
        )
    }
}
