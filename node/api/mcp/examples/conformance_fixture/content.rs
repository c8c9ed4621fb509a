//! Content blocks, resources and prompts.

use rmcp::ErrorData;
use serde_json::{Value, json};

use crate::Reply;

/// One black pixel.
const PNG: &str =
    "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAAAAAA6fptVAAAACklEQVR4nGNgAAAAAgABSK+kcQAAAABJRU5ErkJggg==";
/// One silent sample.
const WAV: &str = "UklGRiYAAABXQVZFZm10IBAAAAABAAEAQB8AAIA+AAACABAAZGF0YQIAAAAAAA==";

pub(crate) fn text(text: &str) -> Value {
    json!({"type": "text", "text": text})
}

pub(crate) fn image() -> Value {
    json!({"type": "image", "data": PNG, "mimeType": "image/png"})
}

pub(crate) fn audio() -> Value {
    json!({"type": "audio", "data": WAV, "mimeType": "audio/wav"})
}

pub(crate) fn embedded(uri: &str) -> Value {
    json!({"type": "resource", "resource": {"uri": uri, "mimeType": "text/plain", "text": "Embedded."}})
}

pub(crate) fn resources() -> Value {
    let resources = ["static-text", "static-binary", "watched-resource"]
        .map(|name| json!({"uri": format!("test://{name}"), "name": name, "description": name}));
    json!({"resources": resources})
}

pub(crate) fn templates() -> Value {
    json!({"resourceTemplates": [{"uriTemplate": "test://template/{id}/data", "name": "data"}]})
}

pub(crate) fn resource(uri: &str) -> Reply<Value> {
    let id = uri
        .strip_prefix("test://template/")
        .and_then(|rest| rest.strip_suffix("/data"));
    let contents = match (uri, id) {
        ("test://static-text" | "test://watched-resource", _) => {
            json!({"uri": uri, "mimeType": "text/plain", "text": "Some text."})
        }
        ("test://static-binary", _) => json!({"uri": uri, "mimeType": "image/png", "blob": PNG}),
        (_, Some(id)) => {
            json!({"uri": uri, "mimeType": "text/plain", "text": format!("Data of {id}")})
        }
        _ => {
            return Err(ErrorData::resource_not_found(
                "there is no such resource",
                Some(json!({"uri": uri})),
            ));
        }
    };
    Ok(json!({"contents": [contents]}))
}

pub(crate) fn prompts() -> Value {
    let prompt = |name: &str, arguments: &[&str]| {
        let arguments: Value = arguments
            .iter()
            .map(|name| json!({"name": name, "required": true}))
            .collect();
        json!({"name": name, "description": name, "arguments": arguments})
    };
    json!({"prompts": [
        prompt("test_simple_prompt", &[]),
        prompt("test_prompt_with_arguments", &["arg1", "arg2"]),
        prompt("test_prompt_with_embedded_resource", &["resourceUri"]),
        prompt("test_prompt_with_image", &[]),
        prompt("test_input_required_result_prompt", &[]),
    ]})
}

pub(crate) fn prompt(name: &str, arguments: &Value) -> Reply<Value> {
    let content = match name {
        "test_simple_prompt" | "test_input_required_result_prompt" => text("Say hello."),
        "test_prompt_with_arguments" => text(&format!("Explain {arguments}.")),
        "test_prompt_with_embedded_resource" => {
            embedded(arguments["resourceUri"].as_str().unwrap_or_default())
        }
        "test_prompt_with_image" => image(),
        _ => return Err(ErrorData::invalid_params("there is no such prompt", None)),
    };
    Ok(json!({"messages": [{"role": "user", "content": content}]}))
}
