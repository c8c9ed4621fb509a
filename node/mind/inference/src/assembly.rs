//! An answer, put together from the parts in which it comes.

use std::time::Duration;

use pagi_api::goal::TokenUsage;
use serde_json::{Map, Value, json};

use super::{
    opening::{Opening, THOUGHT},
    tool_names::ToolNames,
    written,
};

/// Maximum text accepted from one answer, in bytes.
const MAX_TEXT: usize = 256 * 1024;
/// Maximum tool calls accepted from one answer.
const MAX_CALLS: usize = 16;
/// The fields of a tool call that are read.
const KNOWN: [&str; 4] = ["index", "id", "type", "function"];
/// Where servers put a model's reasoning.
const REASONING: [&str; 3] = ["reasoning_content", "reasoning_details", "reasoning"];

/// A tool call a model asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WantedCall {
    /// The model's name for the call.
    pub id: String,
    /// The tool.
    pub name: String,
    /// The name under which the tool was offered.
    offered: String,
    /// Its parameters as JSON text, not checked yet.
    pub arguments: String,
    /// Fields that the server wants back as they were, such as signatures.
    pub(crate) more: Map<String, Value>,
}

impl WantedCall {
    /// Whether the parameters are a whole JSON object.
    fn is_whole(&self) -> bool {
        serde_json::from_str::<Map<String, Value>>(&self.arguments).is_ok()
    }

    /// The call as it is sent back to the server. Some servers reject arguments that are not a JSON object.
    fn echoed(&self) -> Value {
        let arguments = if self.is_whole() {
            &self.arguments
        } else {
            "{}"
        };
        let mut call = self.more.clone();
        call.insert("id".into(), json!(self.id));
        call.insert("type".into(), json!("function"));
        let function = json!({"name": self.offered, "arguments": arguments});
        call.insert("function".into(), function);
        Value::Object(call)
    }

    /// Whether a chunk with this id and name continues this call. Ollama gives all calls of an answer the same
    /// index.
    fn goes_on(&self, id: Option<&str>, name: Option<&str>) -> bool {
        match id {
            Some(id) if !self.id.is_empty() => self.id == id,
            _ => name.is_none() || !self.is_whole(),
        }
    }
}

/// Why an answer is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// The server cut it off.
    #[error("the model came to its limit of tokens")]
    Limit,
    /// The connection ended or timed out.
    #[error("the model's server stopped in the middle of it")]
    Connection,
}

/// One answer of a model.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Turn {
    /// The text meant for the user.
    pub text: String,
    /// The calls it asks for.
    pub calls: Vec<WantedCall>,
    /// It said that it did not reach the goal.
    pub unreached: bool,
    /// Why the answer is incomplete, if it is.
    pub broken: Option<Broken>,
    /// Reasoning that the server wants back with the calls.
    pub(crate) more: Map<String, Value>,
    /// The server's error, if it rejected the tools and the model was asked without them.
    pub toolless: Option<String>,
    /// The models of other nodes that wrote it, one after the other.
    pub sources: Vec<String>,
    /// How long it took until the model wrote its first text.
    pub first_token: Option<Duration>,
    /// Token usage, if the model reports it.
    pub usage: Option<TokenUsage>,
}

impl Turn {
    /// The answer as it goes back to the server, with its calls.
    #[must_use]
    pub fn message(&self) -> Value {
        let mut message = self.more.clone();
        message.insert("role".into(), json!("assistant"));
        message.insert("content".into(), json!(self.text));
        let calls = self.calls.iter().map(WantedCall::echoed);
        message.insert("tool_calls".into(), calls.collect());
        Value::Object(message)
    }
}

/// Puts an answer together from its chunks.
#[derive(Default)]
pub(super) struct Assembly {
    opening: Opening,
    text: String,
    /// The tool calls with their indices, in order of arrival.
    calls: Vec<(u64, WantedCall)>,
    /// The answer had more than [`MAX_CALLS`] calls.
    full: bool,
    /// The server cut the answer off at a limit of tokens.
    cut: bool,
    /// The server marked the answer as complete.
    ended: bool,
    chunks: usize,
    names: ToolNames,
    /// The text may be tool calls that the server did not parse, so it is not shown yet.
    kept_back: bool,
    usage: Option<TokenUsage>,
    pub(crate) more: Map<String, Value>,
}

impl Assembly {
    /// For an answer to a request that offered tools under these `names`.
    pub(super) fn new(plain: bool, names: ToolNames) -> Self {
        Self {
            opening: Opening::new(plain),
            names,
            ..Self::default()
        }
    }

    /// Whether no chunk of the answer has arrived.
    pub(super) fn is_empty(&self) -> bool {
        self.chunks == 0
    }

    /// Whether the model is known not to write reasoning without an opening tag.
    pub(super) fn is_plain(&self) -> bool {
        self.opening.plain
    }

    /// Records that the server marked the answer as complete.
    pub(super) fn done(&mut self) {
        self.ended = true;
    }

    pub(super) fn add(&mut self, chunk: &Value, on_text: &mut (dyn FnMut(&str) + Send)) {
        if let Ok(usage) = serde_json::from_value(chunk["usage"].clone()) {
            self.usage = Some(usage);
        }
        let Some(choice) = chunk.pointer("/choices/0") else {
            return;
        };
        self.chunks += 1;
        self.cut |= choice["finish_reason"] == "length";
        // Some servers send whole messages even when asked to stream.
        let message = choice.get("message").filter(|message| message.is_object());
        self.ended |= !choice["finish_reason"].is_null() || message.is_some();
        let Some(part) = choice.get("delta").or(message) else {
            return;
        };
        self.add_reasoning(part);
        self.add_text(part.get("content"), on_text);
        self.add_calls(part.get("tool_calls"));
    }

    fn add_text(&mut self, content: Option<&Value>, on_text: &mut (dyn FnMut(&str) + Send)) {
        let text = content.and_then(Value::as_str).unwrap_or_default();
        if self.text.len() + self.opening.held() + text.len() <= MAX_TEXT {
            let text = self.opening.take(text);
            self.show(&text, on_text);
        }
    }

    fn show(&mut self, text: &str, on_text: &mut (dyn FnMut(&str) + Send)) {
        if text.is_empty() {
            return;
        }
        let waiting = self.kept_back || self.text.trim().is_empty();
        self.text.push_str(text);
        let may_be_calls = !self.names.is_empty() && written::may_be_calls(&self.text);
        if waiting && may_be_calls {
            self.kept_back = true;
        } else if std::mem::take(&mut self.kept_back) {
            on_text(&self.text);
        } else {
            on_text(text);
        }
    }

    /// Collects the reasoning, which reasoning models expect to be sent back with their tool calls.
    fn add_reasoning(&mut self, part: &Value) {
        for name in REASONING {
            let room = self.more.get(name).map_or(0, |kept| kept.to_string().len());
            if room > MAX_TEXT {
                continue;
            }
            match (self.more.get_mut(name), part.get(name)) {
                (_, None | Some(Value::Null)) => {}
                (Some(Value::String(kept)), Some(Value::String(next))) => kept.push_str(next),
                (Some(Value::Array(kept)), Some(Value::Array(next))) => {
                    kept.extend(next.iter().cloned());
                }
                (_, Some(next)) => drop(self.more.insert(name.to_owned(), next.clone())),
            }
        }
    }

    fn add_calls(&mut self, parts: Option<&Value>) {
        let parts = parts.and_then(Value::as_array).into_iter().flatten();
        for (position, part) in parts.enumerate() {
            let index = part
                .get("index")
                .and_then(Value::as_u64)
                .unwrap_or(position as u64);
            let text = |path: &str| {
                let text = part.pointer(path).and_then(Value::as_str);
                text.filter(|text| !text.is_empty())
            };
            let (id, name) = (text("/id"), text("/function/name"));
            let known = self
                .calls
                .iter()
                .rposition(|(at, call)| *at == index && call.goes_on(id, name));
            self.full |= known.is_none() && self.calls.len() >= MAX_CALLS;
            // Ignore all later chunks: those of a dropped call could be mistaken for more of the last kept call.
            if self.full {
                return;
            }
            let at = known.unwrap_or(self.calls.len());
            if known.is_none() {
                self.calls.push((index, WantedCall::default()));
            }
            let Some((_, call)) = self.calls.get_mut(at) else {
                continue;
            };
            if let Some(id) = id {
                id.clone_into(&mut call.id);
            }
            for (field, value) in part.as_object().into_iter().flatten() {
                if !KNOWN.contains(&field.as_str()) && !value.is_null() {
                    call.more.insert(field.clone(), value.clone());
                }
            }
            // Some servers repeat the name in each chunk.
            if let Some(name) = name.filter(|name| *name != call.name) {
                call.name.push_str(name);
            }
            match part.pointer("/function/arguments") {
                Some(Value::String(arguments))
                    if call.arguments.len() + arguments.len() <= MAX_TEXT =>
                {
                    call.arguments.push_str(arguments);
                }
                // Some servers send the parameters as an object.
                Some(object @ Value::Object(_)) => call.arguments = object.to_string(),
                _ => {}
            }
        }
    }

    /// Returns the assembled answer after the last chunk.
    pub(super) fn finish(&mut self, on_text: &mut (dyn FnMut(&str) + Send)) -> Turn {
        let rest = self.opening.finish();
        self.show(&rest, on_text);
        let broken = match (self.cut, self.ended) {
            (true, _) => Some(Broken::Limit),
            (false, false) => Some(Broken::Connection),
            (false, true) => None,
        };
        // An incomplete answer might have been reasoning, so it does not show that the model is plain.
        self.opening.plain &= broken.is_none() && !self.text.contains(THOUGHT);
        let mut text = std::mem::take(&mut self.text);
        let calls = std::mem::take(&mut self.calls).into_iter();
        let mut calls: Vec<WantedCall> = calls
            .map(|(_, call)| call)
            .filter(|call| !call.name.is_empty())
            .collect();
        if calls.is_empty() && broken.is_none() && !self.names.is_empty() {
            let is_tool = |name: &str| self.names.is_offered(name);
            for (name, arguments) in written::calls(&text, is_tool).into_iter().flatten() {
                calls.push(WantedCall {
                    name,
                    arguments,
                    ..WantedCall::default()
                });
            }
            if !calls.is_empty() {
                text.clear();
                self.kept_back = false;
            }
        }
        if std::mem::take(&mut self.kept_back) {
            on_text(&text);
        }
        for (at, call) in calls.iter_mut().enumerate() {
            if call.id.is_empty() {
                call.id = format!("call_{at}");
            }
            call.offered = std::mem::take(&mut call.name);
            call.name = self.names.own(&call.offered).to_owned();
        }
        Turn {
            text,
            calls,
            unreached: self.opening.unreached,
            broken,
            more: std::mem::take(&mut self.more),
            usage: self.usage,
            ..Turn::default()
        }
    }
}

#[cfg(test)]
mod tests;
