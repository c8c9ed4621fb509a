//! Answers a request of the chat completions API: with text, with JSON for a schema, or with tool calls.

use serde_json::{Value, json};

use crate::{
    error::ModelFault,
    grammar::simplified,
    language::{End, Language, best},
    talk::{Saying, Who},
};

/// Maximum answer length in tokens, if the request sets no limit.
const MAX_ANSWER_TOKENS: usize = 1024;
/// Maximum number of tool calls in one answer.
const MAX_CALLS: usize = 8;
/// The tag that opens tool calls, in the format that SmolLM2 was trained on.
const CALLS: &str = "<tool_call>";
/// Tool-calling instructions. They precede the tool list, so that all requests share them as a cached prefix.
const HOW_TO_CALL: &str = "You are an expert in composing function calls. Make all the calls that the question \
    needs, with its own values as arguments. If none of the functions is for the question, make no call.\n\
    Answer in this format and with nothing else, with an empty list for no call:\n\
    <tool_call>[{\"name\": \"func_name1\", \"arguments\": {\"argument1\": \"value1\"}}, ...]</tool_call>\n\n\
    You have access to the following tools:\n";

/// What a model answered.
#[derive(Clone, Debug, PartialEq)]
pub struct Completion {
    /// The requested tool calls, each `{"name", "arguments"}`. Any text was already streamed to the caller.
    pub calls: Vec<Value>,
    /// How it ended.
    pub end: End,
    /// Tokens of the request, by the model's own tokenizer.
    pub prompt_tokens: usize,
    /// Tokens of the answer.
    pub answer_tokens: usize,
}

impl Language {
    /// Answers `request`, using its `messages`, `tools`, `response_format.json_schema.schema` and `max_tokens`. If
    /// the last message is the assistant's, the model continues it. `on_text` receives the new text.
    ///
    /// # Errors
    /// [`ModelFault::TooLong`], [`ModelFault::Schema`], [`ModelFault::NoText`], [`ModelFault::Engine`], and
    /// [`ModelFault::Stopped`] once `stopped` returns true.
    pub fn complete(
        &mut self,
        request: &Value,
        on_text: &mut dyn FnMut(&str),
        stopped: &dyn Fn() -> bool,
    ) -> Result<Completion, ModelFault> {
        let mut said = conversation(&request["messages"])?;
        let begun = said.pop_if(|last| last.who == Who::Assistant);
        let tools = request["tools"].as_array().into_iter().flatten();
        let tools: Vec<&Value> = tools.map(|tool| &tool["function"]).collect();
        if !tools.is_empty() {
            offer(&tools, &mut said);
        }
        let most = request["max_tokens"].as_u64();
        let most = most.map_or(MAX_ANSWER_TOKENS, |most| most as usize);
        let mut text = self.prompt(&said, begun.as_ref().map_or("", |begun| &begun.text))?;
        let prompt_tokens = text.len();
        let mut calls = Vec::new();
        let end = if let Some(schema) = request.pointer("/response_format/json_schema/schema") {
            let schema = simplified(schema, "");
            let (written, end) = self.write_json(&mut text, &schema, most, stopped)?;
            on_text(&written);
            end
        } else if !tools.is_empty() && begun.is_none() && self.begins_calls(&text, stopped)? {
            text.extend(self.tokens().read(CALLS)?);
            let (written, end) =
                self.write_json(&mut text, &calls_schema(&tools), most, stopped)?;
            calls = serde_json::from_str(&written).unwrap_or_default();
            end
        } else {
            self.write(&mut text, most, on_text, stopped)?
        };
        Ok(Completion {
            calls,
            end,
            prompt_tokens,
            answer_tokens: text.len() - prompt_tokens,
        })
    }

    /// Whether the model's most likely next token starts a tool call rather than text.
    fn begins_calls(
        &mut self,
        text: &[u32],
        stopped: &dyn Fn() -> bool,
    ) -> Result<bool, ModelFault> {
        let first = best(&self.next(text, stopped)?);
        let first = self.tokens().text(&[first]).unwrap_or_default();
        Ok(first.starts_with(['<', '[', '{']))
    }
}

/// The messages of a request. Calls and their results become text.
fn conversation(messages: &Value) -> Result<Vec<Saying>, ModelFault> {
    let saying = |message: &Value| {
        let text = match &message["content"] {
            Value::String(text) => text.clone(),
            Value::Null => String::new(),
            _ => return Err(ModelFault::NoText),
        };
        let calls = message["tool_calls"].as_array().into_iter().flatten();
        let calls = calls.map(|call| {
            let function = &call["function"];
            let arguments = function["arguments"].as_str().unwrap_or("{}");
            format!(
                r#"{{"name": {}, "arguments": {arguments}}}"#,
                function["name"]
            )
        });
        let calls = calls.collect::<Vec<_>>().join(", ");
        Ok(match message["role"].as_str() {
            Some("system") => Saying::new(Who::System, text),
            Some("assistant") if calls.is_empty() => Saying::new(Who::Assistant, text),
            Some("assistant") => {
                Saying::new(Who::Assistant, format!("{CALLS}[{calls}]</tool_call>"))
            }
            Some("tool") => {
                Saying::new(Who::User, format!("<tool_response>{text}</tool_response>"))
            }
            _ => Saying::new(Who::User, text),
        })
    };
    let messages = messages.as_array().into_iter().flatten();
    messages.map(saying).collect()
}

/// Appends `tools` to the system message, where the model was trained to expect them.
fn offer(tools: &[&Value], said: &mut Vec<Saying>) {
    let tools = tools
        .iter()
        .map(|tool| json!({"type": "function", "function": tool}));
    let tools = format!("{HOW_TO_CALL}<tools>{}</tools>", spaced(&tools.collect()));
    match said.first_mut().filter(|first| first.who == Who::System) {
        Some(system) => system.text = format!("{}\n\n{tools}", system.text),
        None => said.insert(0, Saying::new(Who::System, tools)),
    }
}

/// The schema of a list of calls of `tools`.
fn calls_schema(tools: &[&Value]) -> Value {
    let calls = tools.iter().enumerate().map(|(at, tool)| {
        let place = format!("/items/anyOf/{at}/properties/arguments");
        json!({"type": "object", "required": ["name", "arguments"], "additionalProperties": false,
            "properties": {"name": {"const": tool["name"]},
                "arguments": simplified(&tool["parameters"], &place)}})
    });
    json!({"type": "array", "maxItems": MAX_CALLS, "items": {"anyOf": calls.collect::<Value>()}})
}

/// `value` as JSON with a space after each colon and comma, as models saw it in training.
#[must_use]
pub fn spaced(value: &Value) -> String {
    match value {
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(spaced).collect();
            format!("[{}]", items.join(", "))
        }
        Value::Object(fields) => {
            let field = |(name, value)| format!("{}: {}", json!(name), spaced(value));
            let fields: Vec<String> = fields.iter().map(field).collect();
            format!("{{{}}}", fields.join(", "))
        }
        plain => plain.to_string(),
    }
}
