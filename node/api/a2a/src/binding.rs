//! The two HTTP bindings, as one set of operations: JSON-RPC (section 9) and HTTP+JSON (section 11). Pure.

use a2a::{A2AError, error_code, methods};
use futures::{StreamExt, stream::BoxStream};
use pagi_api::agents::{A2aRequest, A2aResponse};
use serde_json::{Map, Value, json};

/// The path of a card below an agent's address (section 8.2).
pub const CARD_PATH: &str = ".well-known/agent-card.json";

/// One operation, independent of the binding it arrived by.
#[derive(Debug, PartialEq)]
pub struct Operation {
    /// The twin that the path or the `tenant` names.
    pub agent: Option<String>,
    /// Its name in JSON-RPC.
    pub method: String,
    /// Its request object.
    pub params: Map<String, Value>,
}

/// The result of an operation.
pub enum Reply {
    /// One object.
    One(Value),
    /// `StreamResponse` objects.
    Stream(BoxStream<'static, Value>),
}

/// How the caller wants its answer.
#[derive(Debug, PartialEq)]
pub enum Binding {
    /// In a JSON-RPC response with this id.
    JsonRpc(Value),
    /// As a plain HTTP+JSON body.
    Rest,
}

/// The twin whose card this request asks for.
#[must_use]
pub fn card_of(request: &A2aRequest) -> Option<&str> {
    let agent = request.path.strip_suffix(CARD_PATH)?;
    (request.method == "GET").then(|| agent.trim_matches('/'))
}

/// Reads a request. A path without an operation in it is a JSON-RPC endpoint.
pub fn read(request: &A2aRequest) -> (Binding, Result<Operation, A2AError>) {
    let path = request.path.trim_matches('/');
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    let (agent, route) = match first {
        "" | "tasks" | "message:send" | "message:stream" | "extendedAgentCard" => (None, path),
        agent => (Some(agent.to_owned()), rest),
    };
    let (binding, call) = if route.is_empty() && request.method == "POST" {
        json_rpc(request)
    } else {
        (Binding::Rest, rest_call(request, route))
    };
    let operation = call.and_then(|(method, params)| {
        check_version(request)?;
        let params = camel_case(params);
        let tenant = params
            .get("tenant")
            .and_then(Value::as_str)
            .filter(|tenant| !tenant.is_empty());
        Ok(Operation {
            agent: agent.or(tenant.map(str::to_owned)),
            method,
            params,
        })
    });
    (binding, operation)
}

type Call = (String, Map<String, Value>);

/// Renames keys to camelCase. ProtoJSON also allows protobuf names such as `task_id`, which a2a-lf
/// would silently ignore.
fn camel_case(members: Map<String, Value>) -> Map<String, Value> {
    fn inner(value: Value) -> Value {
        match value {
            Value::Object(members) => camel_case(members).into(),
            Value::Array(items) => items.into_iter().map(inner).collect(),
            other => other,
        }
    }
    let renamed = members.into_iter().map(|(name, value)| {
        // The keys inside these fields are the client's own, and stay unchanged.
        if name == "metadata" || name == "data" {
            return (name, value);
        }
        let mut words = name.split('_');
        let mut name = words.next().unwrap_or_default().to_owned();
        for mut letters in words.map(str::chars) {
            name.extend(
                letters
                    .next()
                    .map(|first| first.to_ascii_uppercase())
                    .into_iter()
                    .chain(letters),
            );
        }
        (name, inner(value))
    });
    renamed.collect()
}

/// No version means 0.3 (section 3.6.2).
fn check_version(request: &A2aRequest) -> Result<(), A2AError> {
    let in_query = request
        .query
        .iter()
        .find(|(name, _)| name == a2a::SVC_PARAM_VERSION);
    let version = request
        .version
        .as_ref()
        .or(in_query.map(|(_, version)| version));
    let version = version.map_or("", |version| version.trim());
    if version == a2a::VERSION || version.starts_with("1.0.") {
        return Ok(());
    }
    let shown = if version.is_empty() { "0.3" } else { version };
    Err(A2AError::new(
        error_code::VERSION_NOT_SUPPORTED,
        format!("this agent speaks A2A 1.0, not {shown:.16}: send the header `A2A-Version: 1.0`"),
    ))
}

fn body(request: &A2aRequest) -> Result<Value, A2AError> {
    let media_type = request.media_type.split(';').next().unwrap_or_default();
    let media_type = media_type.trim().to_ascii_lowercase();
    if !["application/json", "application/a2a+json"].contains(&media_type.as_str()) {
        return Err(A2AError::new(
            error_code::CONTENT_TYPE_NOT_SUPPORTED,
            "send `Content-Type: application/json`",
        ));
    }
    serde_json::from_slice(&request.body).map_err(|error| A2AError::parse_error(error.to_string()))
}

fn json_rpc(request: &A2aRequest) -> (Binding, Result<Call, A2AError>) {
    let mut body = match body(request) {
        Ok(body @ Value::Object(_)) => body,
        Ok(_) => {
            let error = A2AError::invalid_request("a request is one object");
            return (Binding::JsonRpc(Value::Null), Err(error));
        }
        Err(error) => return (Binding::JsonRpc(Value::Null), Err(error)),
    };
    let id = Some(body["id"].take()).filter(|id| id.is_string() || id.is_number());
    let params = body["params"].take();
    let call = match (body["method"].as_str(), params) {
        (None, _) => Err(A2AError::invalid_request("`method` is missing")),
        _ if body["jsonrpc"] != "2.0" || id.is_none() => Err(A2AError::invalid_request(
            "a request has `\"jsonrpc\": \"2.0\"` and an `id`",
        )),
        (Some(method), Value::Object(params)) => Ok((method.to_owned(), params)),
        (Some(method), Value::Null) => Ok((method.to_owned(), Map::new())),
        _ => Err(A2AError::invalid_params("`params` is an object")),
    };
    (Binding::JsonRpc(id.unwrap_or_default()), call)
}

fn rest_call(request: &A2aRequest, route: &str) -> Result<Call, A2AError> {
    const HOOKS: &str = "pushNotificationConfigs";
    let (route, verb) = route.rsplit_once(':').unwrap_or((route, ""));
    let segments: Vec<&str> = route.split('/').collect();
    let (method, ids): (_, &[(&str, &str)]) =
        match (request.method.as_str(), segments.as_slice(), verb) {
            ("POST", ["message"], "send") => (methods::SEND_MESSAGE, &[]),
            ("POST", ["message"], "stream") => (methods::SEND_STREAMING_MESSAGE, &[]),
            ("GET", ["extendedAgentCard"], "") => (methods::GET_EXTENDED_AGENT_CARD, &[]),
            ("GET", ["tasks"], "") => (methods::LIST_TASKS, &[]),
            ("GET", ["tasks", id], "") => (methods::GET_TASK, &[("id", id)]),
            ("POST", ["tasks", id], "cancel") => (methods::CANCEL_TASK, &[("id", id)]),
            // The specification's text says POST, and its protocol buffers say GET.
            ("GET" | "POST", ["tasks", id], "subscribe") => {
                (methods::SUBSCRIBE_TO_TASK, &[("id", id)])
            }
            ("POST", ["tasks", task, HOOKS], "") => {
                (methods::CREATE_PUSH_CONFIG, &[("taskId", task)])
            }
            ("GET", ["tasks", task, HOOKS], "") => {
                (methods::LIST_PUSH_CONFIGS, &[("taskId", task)])
            }
            ("GET", ["tasks", task, HOOKS, id], "") => {
                (methods::GET_PUSH_CONFIG, &[("taskId", task), ("id", id)])
            }
            ("DELETE", ["tasks", task, HOOKS, id], "") => {
                (methods::DELETE_PUSH_CONFIG, &[("taskId", task), ("id", id)])
            }
            (method, ..) => {
                return Err(A2AError::method_not_found(&format!(
                    "{method} {route:.100}"
                )));
            }
        };
    let mut params = match request.body.is_empty() {
        true => Map::new(),
        false => match body(request)? {
            Value::Object(params) => params,
            _ => return Err(A2AError::invalid_request("the body is an object")),
        },
    };
    for (name, text) in &request.query {
        let is_text = !["historyLength", "pageSize", "includeArtifacts"].contains(&name.as_str());
        let typed = text.parse().ok().filter(|_| !is_text);
        params.insert(name.clone(), typed.unwrap_or_else(|| json!(text)));
    }
    params.extend(ids.iter().map(|(name, id)| ((*name).to_owned(), json!(id))));
    Ok((method.to_owned(), params))
}

/// Writes the answer in the caller's binding.
#[must_use]
pub fn write(binding: Binding, reply: Result<Reply, A2AError>) -> A2aResponse {
    let json = |status, body| A2aResponse::Json { status, body };
    match (binding, reply) {
        (Binding::Rest, Ok(Reply::One(body))) => json(200, body),
        (Binding::Rest, Ok(Reply::Stream(events))) => A2aResponse::Events(events),
        (Binding::Rest, Err(error)) => {
            let (status, name) = match error.code {
                error_code::TASK_NOT_FOUND | error_code::METHOD_NOT_FOUND => (404, "NOT_FOUND"),
                error_code::INTERNAL_ERROR => (500, "INTERNAL"),
                error_code::TASK_NOT_CANCELABLE
                | error_code::UNSUPPORTED_OPERATION
                | error_code::VERSION_NOT_SUPPORTED => (400, "FAILED_PRECONDITION"),
                _ => (400, "INVALID_ARGUMENT"),
            };
            let details = error.to_jsonrpc_error().data;
            let error = json!({"code": status, "status": name, "message": error.message, "details": details});
            json(status, json!({"error": error}))
        }
        (Binding::JsonRpc(id), Ok(Reply::One(result))) => {
            json(200, json!({"jsonrpc": "2.0", "id": id, "result": result}))
        }
        (Binding::JsonRpc(id), Ok(Reply::Stream(events))) => {
            let wrap = move |result| json!({"jsonrpc": "2.0", "id": id, "result": result});
            A2aResponse::Events(events.map(wrap).boxed())
        }
        (Binding::JsonRpc(id), Err(error)) => json(
            200,
            json!({"jsonrpc": "2.0", "id": id, "error": error.to_jsonrpc_error()}),
        ),
    }
}
