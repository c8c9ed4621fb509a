//! Ollama's own API, `/api/chat`, as its `api/types.go` has it (0.13).
//!
//! Ollama's `/v1` API cannot set the context size. The server's default applies, often 4,096 tokens, and a longer
//! conversation is silently truncated. Here each request asks for the context size it needs. Requests and answers
//! are translated from and to those of the chat completions API.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::{attachments, tokens};

/// Context reserved for reasoning and the answer, in tokens.
const FOR_THE_ANSWER: u64 = 4096;
/// The context size grows in steps of this many tokens, because Ollama reloads the model whenever it changes.
const STEP: u64 = 4096;

/// What is known of a model on an Ollama server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ollama {
    /// The model's maximum context length in tokens, if reported.
    pub(super) longest: Option<u64>,
}

/// A conversation is longer than the model's context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "this takes about {needed} tokens, and the model has room for {longest}: shorten the goal, or choose a \
     model with a longer context"
)]
pub(super) struct TooLong {
    needed: u64,
    longest: u64,
}

impl Ollama {
    /// From the answer of `/api/show`.
    pub(super) fn read(shown: &Value) -> Self {
        let info = shown["model_info"].as_object().into_iter().flatten();
        let mut lengths = info.filter(|(name, _)| name.ends_with(".context_length"));
        Self {
            longest: lengths.next().and_then(|(_, length)| length.as_u64()),
        }
    }

    /// Translates a chat completions `request` for `/api/chat`.
    ///
    /// # Errors
    /// [`TooLong`].
    pub(super) fn request(self, request: &Value) -> Result<Value, TooLong> {
        let said = request["messages"]
            .as_array()
            .map_or(&[][..], Vec::as_slice);
        let tools = request["tools"].to_string();
        let count =
            |count: fn(&str) -> usize| (attachments::tokens(said, count) + count(&tools)) as u64;
        let wanted = (count(at_most) + FOR_THE_ANSWER).next_multiple_of(STEP);
        let room = match self.longest {
            Some(longest) => {
                let needed = count(tokens);
                if needed >= longest {
                    return Err(TooLong { needed, longest });
                }
                wanted.min(longest)
            }
            None => wanted,
        };
        let mut translated = json!({
            "model": request["model"], "stream": request["stream"],
            "messages": messages(&request["messages"]),
            "options": {"num_ctx": room},
            // If the request still does not fit, the server must reject it rather than truncate it.
            "truncate": false, "shift": false,
        });
        if let Some(tools) = request.get("tools") {
            translated["tools"] = tools.clone();
        }
        if let Some(most) = request.get("max_tokens") {
            translated["options"]["num_predict"] = most.clone();
        }
        if let Some(schema) = request.pointer("/response_format/json_schema/schema") {
            translated["format"] = schema.clone();
        }
        Ok(translated)
    }
}

/// A high estimate of the tokens in `text`, above what common tokenizers produce.
fn at_most(text: &str) -> usize {
    let tenths = text.chars().map(|c| match c {
        ' ' => 2,
        'a'..='z' | 'A'..='Z' => 4,
        '!'..='/' | ':'..='@' | '['..='`' | '{'..='~' => 6,
        '\0'..='\u{2e7f}' => 10,
        '\u{2e80}'..='\u{ffff}' => 15,
        _ => 30,
    });
    tenths.sum::<usize>().div_ceil(10)
}

/// Translates the messages for Ollama: call arguments become objects, and results get the tool's name.
fn messages(messages: &Value) -> Vec<Value> {
    let mut names: BTreeMap<&str, &str> = BTreeMap::new();
    let mut translated = Vec::new();
    for message in messages.as_array().into_iter().flatten() {
        let text = |key: &str| message.get(key).and_then(Value::as_str);
        let (content, pictures) = attachments::parts(message);
        let mut next = json!({"role": message["role"], "content": content});
        if !pictures.is_empty() {
            next["images"] = pictures.into();
        }
        let calls = message["tool_calls"].as_array().into_iter().flatten();
        let calls: Vec<Value> = calls
            .map(|call| {
                let function = &call["function"];
                if let (Some(id), Some(name)) = (call["id"].as_str(), function["name"].as_str()) {
                    names.insert(id, name);
                }
                let arguments = function["arguments"].as_str().unwrap_or_default();
                let arguments = serde_json::from_str::<Map<String, Value>>(arguments);
                json!({"id": call["id"], "function": {
                    "name": function["name"], "arguments": arguments.unwrap_or_default()}})
            })
            .collect();
        if !calls.is_empty() {
            next["tool_calls"] = calls.into();
        }
        if let Some(thoughts) = text("reasoning") {
            next["thinking"] = thoughts.into();
        }
        if let Some(id) = text("tool_call_id") {
            next["tool_call_id"] = id.into();
            next["tool_name"] = names.get(id).copied().into();
        }
        translated.push(next);
    }
    translated
}

/// A line of an answer as a chunk of the chat completions API. `calls` counts the calls before it.
pub(super) fn chunk(line: &Value, calls: &mut u64) -> Value {
    let Some(message) = line.get("message") else {
        // An error, which has the same form in both APIs.
        return line.clone();
    };
    let mut delta = json!({"content": message["content"]});
    if let Some(thoughts) = message["thinking"].as_str().filter(|text| !text.is_empty()) {
        delta["reasoning"] = thoughts.into();
    }
    let wanted = message["tool_calls"].as_array().into_iter().flatten();
    let wanted: Vec<Value> = wanted
        .map(|call| {
            let mut call = call.clone();
            call["index"] = (*calls).into();
            *calls += 1;
            call
        })
        .collect();
    if !wanted.is_empty() {
        delta["tool_calls"] = wanted.into();
    }
    let reason = match line["done"].as_bool() {
        Some(true) => line["done_reason"].as_str().or(Some("stop")),
        _ => None,
    };
    let mut chunk = json!({"choices": [{"index": 0, "delta": delta, "finish_reason": reason}]});
    if let Some(read) = line.get("prompt_eval_count") {
        chunk["usage"] = json!({"prompt_tokens": read, "completion_tokens": line["eval_count"]});
    }
    chunk
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(goal: &str) -> Value {
        json!({"model": "m", "stream": true, "messages": [{"role": "user", "content": goal}]})
    }

    #[test]
    fn a_request_asks_for_the_room_that_it_needs() {
        let room = |longest, goal: &str| {
            let request = Ollama { longest }.request(&asked(goal))?;
            Ok::<_, TooLong>(request["options"]["num_ctx"].as_u64().unwrap())
        };
        assert_eq!(room(None, "Hello"), Ok(8192));
        let long = "some words and 7 more, ".repeat(3000);
        assert!(room(None, &long).unwrap() > 25_000);
        assert_eq!(room(Some(32_768), &long), Ok(32_768));
        let refused = room(Some(8192), &long).unwrap_err();
        assert!(refused.needed > 15_000 && refused.longest == 8192);
        // A digit, a Chinese character or a mark may be a token by itself.
        assert!(room(None, &"7 ".repeat(20_000)).unwrap() > 24_000);
        assert!(room(None, &"语".repeat(20_000)).unwrap() > 24_000);
    }

    #[test]
    fn the_length_of_a_context_is_read() {
        let shown = json!({"model_info": {"general.architecture": "llama", "llama.context_length": 131_072}});
        assert_eq!(Ollama::read(&shown).longest, Some(131_072));
        assert_eq!(Ollama::read(&json!({})).longest, None);
    }

    #[test]
    fn calls_and_results_go_both_ways() {
        let function = json!({"name": "calculator", "arguments": "{\"expression\": \"1+1\"}"});
        let request = json!({"model": "m", "stream": true, "messages": [
            {"role": "assistant", "content": null, "reasoning": "a sum",
             "tool_calls": [{"id": "c1", "type": "function", "function": function}]},
            {"role": "tool", "tool_call_id": "c1", "content": "2"},
        ]});
        let translated = Ollama::default().request(&request).unwrap();
        let function = json!({"name": "calculator", "arguments": {"expression": "1+1"}});
        assert_eq!(
            translated["messages"],
            json!([
                {"role": "assistant", "content": "", "thinking": "a sum",
                 "tool_calls": [{"id": "c1", "function": function}]},
                {"role": "tool", "content": "2", "tool_call_id": "c1", "tool_name": "calculator"},
            ])
        );
        let line = json!({"message": {"role": "assistant", "content": "", "tool_calls": [
            {"function": function}, {"function": function}]}, "done": false});
        let mut calls = 0;
        let read = chunk(&line, &mut calls);
        assert_eq!(read["choices"][0]["delta"]["tool_calls"][1]["index"], 1);
        assert_eq!(
            (calls, &read["choices"][0]["finish_reason"]),
            (2, &Value::Null)
        );
        let end = json!({"message": {"content": "."}, "done": true, "done_reason": "length"});
        assert_eq!(
            chunk(&end, &mut calls)["choices"][0]["finish_reason"],
            "length"
        );
        let error = json!({"error": "no such model"});
        assert_eq!(chunk(&error, &mut calls), error);
    }
}
