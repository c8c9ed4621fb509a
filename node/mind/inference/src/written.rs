//! Tool calls that a model wrote as text in its answer, because its server does not parse them.

use serde_json::{Deserializer, Value};

/// Markers around such calls, as used by Qwen and Hermes, Llama, Mistral, and Markdown.
const AROUND: [&str; 6] = [
    "<tool_call>",
    "</tool_call>",
    "<|python_tag|>",
    "[TOOL_CALLS]",
    "```json",
    "```",
];
/// Prefixes of an answer that may be a tool call. Such an answer is buffered until that is decided.
const BEGINNINGS: [&str; 6] = ["{", "[", "<tool_call>", "<|python_tag|>", "```json", "```"];

/// A call: the tool's name, and its parameters as JSON.
pub(super) type Written = (String, String);

/// Whether an answer that begins like `text` may be calls.
pub(super) fn may_be_calls(text: &str) -> bool {
    let text = text.trim_start();
    let begins = |start: &&str| text.starts_with(*start) || start.starts_with(text);
    !text.is_empty() && BEGINNINGS.iter().any(begins)
}

/// Parses `text` as tool calls; `None` if it holds anything else. `is_tool` checks a tool's name.
pub(super) fn calls(text: &str, is_tool: impl Fn(&str) -> bool) -> Option<Vec<Written>> {
    let mut bare = text.to_owned();
    for mark in AROUND {
        bare = bare.replace(mark, " ");
    }
    let mut found = Vec::new();
    for value in Deserializer::from_str(&bare).into_iter::<Value>() {
        match value.ok()? {
            Value::Array(calls) => {
                for call in &calls {
                    found.push(call_of(call, &is_tool)?);
                }
            }
            call => found.push(call_of(&call, &is_tool)?),
        }
    }
    (!found.is_empty()).then_some(found)
}

fn call_of(value: &Value, is_tool: &impl Fn(&str) -> bool) -> Option<Written> {
    let call = value.get("function").filter(|inner| inner.is_object());
    let call = call.unwrap_or(value);
    let name = call.get("name")?.as_str().filter(|name| is_tool(name))?;
    let parameters = call.get("arguments").or(call.get("parameters"));
    let parameters = match parameters {
        None | Some(Value::Null) => "{}".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(object @ Value::Object(_)) => object.to_string(),
        Some(_) => return None,
    };
    Some((name.to_owned(), parameters))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(text: &str) -> Option<Vec<Written>> {
        calls(text, |name| name == "calculator" || name == "recall")
    }

    #[test]
    fn calls_are_read_in_the_forms_of_the_usual_models() {
        let call = r#"{"name": "calculator", "parameters": {"expression": "17*23"}}"#;
        let expected = (
            "calculator".to_owned(),
            r#"{"expression":"17*23"}"#.to_owned(),
        );
        for text in [
            call.to_owned(),
            format!("<tool_call>\n{call}\n</tool_call>"),
            format!("```json\n{call}\n```"),
            format!("[TOOL_CALLS] [{call}]"),
            format!("<|python_tag|>{call}"),
            format!(r#"{{"type": "function", "function": {call}}}"#),
            call.replace("parameters", "arguments"),
        ] {
            assert!(may_be_calls(&text) || text.starts_with("[TOOL"), "{text}");
            assert_eq!(found(&text), Some(vec![expected.clone()]), "{text}");
        }
        let two = format!("<tool_call>{call}</tool_call>\n<tool_call>{call}</tool_call>");
        assert_eq!(found(&two).map(|calls| calls.len()), Some(2));
    }

    #[test]
    fn other_answers_are_no_calls() {
        for text in [
            "",
            "It is 391.",
            r#"{"name": "Anna", "age": 7}"#,
            r#"{"name": "no_such_tool", "parameters": {}}"#,
            r#"{"name": "calculator", "parameters": 7}"#,
            r#"Use {"name": "calculator", "parameters": {}} for that."#,
            r#"{"name": "calculator", "#,
        ] {
            assert_eq!(found(text), None, "{text}");
        }
        assert!(!may_be_calls("It is") && !may_be_calls(" ") && may_be_calls("<tool"));
    }
}
