//! What an MCP tool answers, as one JSON value.

use base64::{Engine, engine::general_purpose::STANDARD};
use pagi_plugin_host::ToolError;
use serde_json::{Value, json};

/// Maximum size of an inline result, in bytes. A longer result is stored as a file.
pub(crate) const MAX_RESULT_BYTES: usize = 256 * 1024;
const MAX_FILES: usize = 64;

/// Removes pictures, sounds and blobs from the result of a tool, resource or prompt; returns media types and bytes.
pub(crate) fn take_files(result: &mut Value) -> Result<Vec<(Value, Vec<u8>)>, ToolError> {
    let (mut open, mut files) = (vec![result], Vec::new());
    while let Some(value) = open.pop() {
        match value {
            Value::Array(items) => open.extend(items.iter_mut().rev()),
            Value::Object(block) => {
                if let Some(Value::String(data)) =
                    block.remove("data").or_else(|| block.remove("blob"))
                {
                    let bytes = STANDARD.decode(data).map_err(|error| {
                        ToolError::failed(format!("a file in the answer is not base64: {error}"))
                    })?;
                    files.push((block.get("mimeType").cloned().unwrap_or_default(), bytes));
                }
                let inner = block.iter_mut().filter(|(key, _)| {
                    ["content", "contents", "messages", "resource"].contains(&key.as_str())
                });
                open.extend(inner.map(|(_, value)| value));
            }
            _ => {}
        }
    }
    if files.len() > MAX_FILES {
        return Err(ToolError::failed(format!(
            "the answer has more than {MAX_FILES} files"
        )));
    }
    Ok(files)
}

/// The answer, or why the tool failed.
///
/// Servers return the same result in several forms: structured, as text, or as JSON in a text. The structured form
/// wins, unless there are `files`, which it would duplicate.
pub(crate) fn read(mut answer: Value, files: Vec<Value>) -> Result<Value, ToolError> {
    let blocks = answer["content"].as_array().into_iter().flatten();
    let texts = blocks.filter_map(|block| {
        ["/text", "/resource/text", "/uri"]
            .iter()
            .find_map(|at| block.pointer(at)?.as_str())
    });
    let text = texts.collect::<Vec<_>>().join("\n");
    if answer["isError"] == true {
        return Err(ToolError::failed(match text.trim() {
            "" => "the tool failed and does not say why".to_owned(),
            text => format!("{text:.2000}"),
        }));
    }
    if !files.is_empty() {
        return Ok(json!({"text": text, "files": files}));
    }
    if let Some(value) = answer.get_mut("structuredContent") {
        return Ok(unwrapped(value.take()));
    }
    let parsed = serde_json::from_str::<Value>(&text).ok();
    Ok(
        match parsed.filter(|value| value.is_object() || value.is_array()) {
            Some(value) => value,
            None if text.trim().is_empty() => json!({"text": "Done; the tool had nothing to say."}),
            None => json!({"text": text}),
        },
    )
}

/// Unwraps `{"result": …}`, in which servers wrap values that are not objects.
fn unwrapped(value: Value) -> Value {
    match value {
        Value::Object(mut fields) if fields.len() == 1 && fields.contains_key("result") => {
            fields.remove("result").unwrap_or_default()
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_json(mut answer: Value) -> Result<Value, String> {
        let files = take_files(&mut answer)
            .unwrap()
            .into_iter()
            .map(|(kind, _)| kind)
            .collect();
        read(answer, files).map_err(|error| error.to_string())
    }

    #[test]
    fn the_same_answer_comes_in_many_forms() {
        let text = |text: &str| json!({"content": [{"type": "text", "text": text}]});
        assert_eq!(read_json(text("Hi")), Ok(json!({"text": "Hi"})));
        assert_eq!(read_json(text("{\"a\": 1}")), Ok(json!({"a": 1})));
        let both = json!({"content": [{"type": "text", "text": "[1]"}], "structuredContent": {"result": [1]}});
        assert_eq!(read_json(both), Ok(json!([1])));
        let empty = read_json(json!({"content": []})).unwrap();
        assert!(empty["text"].is_string(), "no output is no failure");
    }

    #[test]
    fn pictures_are_named_and_not_shown() {
        let picture = json!({"content": [{"type": "image", "mimeType": "image/png", "data": "AAAA"}],
            "structuredContent": {"content": [{"data": "AAAA"}]}});
        let shown = read_json(picture).unwrap().to_string();
        assert!(
            shown.contains("image/png") && !shown.contains("AAAA"),
            "{shown}"
        );
    }

    #[test]
    fn a_tool_that_failed_says_why() {
        let failed =
            json!({"content": [{"type": "text", "text": "no such file"}], "isError": true});
        assert_eq!(read_json(failed), Err("no such file".to_owned()));
    }
}
