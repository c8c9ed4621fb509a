//! A model behind the OpenAI chat completions API, streamed, with tool calls.
//!
//! Requests and answers are JSON values rather than types: servers differ in the fields they leave out, and a
//! missing field must not cost an answer.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use serde_json::{Value, json};

use super::{
    ModelConfig,
    assembly::{Assembly, Turn},
    schema,
    server::{Part, Server, complaint, words},
    tool_names::ToolNames,
};
use crate::SPAN_TARGET;
use crate::planner::ToolInfo;

/// Why a model gave no answer.
#[derive(Debug, thiserror::Error)]
pub enum ModelError {
    /// No connection.
    #[error(
        "the model server at {url} cannot be reached: {cause}; start it or correct PAGI_LLM_URL"
    )]
    Unreachable {
        /// The server.
        url: String,
        /// The cause.
        cause: String,
    },
    /// The server said no.
    #[error("the model server at {url} refused: {cause}")]
    Refused {
        /// The server.
        url: String,
        /// What it said.
        cause: String,
    },
    /// The answer did not come in time.
    #[error("the model server at {url} did not answer within {seconds} s")]
    Timeout {
        /// The server.
        url: String,
        /// The limit.
        seconds: u64,
    },
    /// The answer is not of the API's shape.
    #[error(
        "the model server at {url} sent an answer that is not of the chat completions API: {cause}"
    )]
    Malformed {
        /// The server.
        url: String,
        /// The reason, for a person.
        cause: String,
    },
    /// The URL or client configuration cannot be used.
    #[error("PAGI_LLM_URL cannot be used: {0}")]
    Config(String),
}

impl ModelError {
    /// Whether the server refused the tools or their schemas.
    fn is_about_tools(&self) -> bool {
        let Self::Refused { cause, .. } = self else {
            return false;
        };
        let cause = cause.to_lowercase();
        ["tool", "function", "schema", "grammar"]
            .iter()
            .any(|word| cause.contains(word))
    }
}

/// A configured model.
#[derive(Clone)]
pub struct ChatModel {
    server: Server,
    model: String,
    /// The model is known to write no reasoning that cannot be told from its answer; see
    /// [`Opening`](super::opening::Opening).
    plain: Arc<AtomicBool>,
    /// At most so many turns with tool calls for one goal.
    pub max_turns: u32,
    /// Let the planner step in while the model is away.
    pub fall_back_to_planner: bool,
}

/// The API's base for a user's URL: no trailing `/chat/completions`, and `/v1` where there is no
/// path.
///
/// # Errors
/// [`ModelError::Config`] where it is no http(s) URL.
pub fn chat_base(url: &str) -> Result<String, ModelError> {
    let trimmed = url
        .trim()
        .trim_end_matches('/')
        .trim_end_matches("/chat/completions");
    let rest = trimmed
        .strip_prefix("http://")
        .or(trimmed.strip_prefix("https://"))
        .filter(|rest| !rest.is_empty())
        .ok_or_else(|| ModelError::Config(format!("`{url}` is not an http(s) URL")))?;
    Ok(if rest.contains('/') {
        trimmed.to_owned()
    } else {
        format!("{trimmed}/v1")
    })
}

impl ChatModel {
    /// A client for the configured model. Nothing is sent yet.
    ///
    /// # Errors
    /// [`ModelError::Config`].
    pub fn new(config: &ModelConfig) -> Result<Self, ModelError> {
        let base = chat_base(&config.url)?;
        Ok(Self {
            server: Server::new(config, base)?,
            model: config.model.clone(),
            plain: Arc::default(),
            max_turns: config.max_turns,
            fall_back_to_planner: config.fall_back_to_planner,
        })
    }

    /// The model's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.model
    }

    /// The API's base URL.
    #[must_use]
    pub fn base(&self) -> &str {
        &self.server.base
    }

    /// Asks for the next turn of a conversation; `on_text` gets the text as it is written.
    ///
    /// # Errors
    /// [`ModelError`].
    #[tracing::instrument(target = SPAN_TARGET, level = "trace", name = "chat", skip_all,
        fields(gen_ai.operation.name = "chat", gen_ai.request.model = self.model))]
    pub async fn turn(
        &self,
        messages: &[Value],
        tools: &[ToolInfo],
        on_text: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Turn, ModelError> {
        let mut request = json!({"model": self.model, "messages": messages, "stream": true});
        let names = ToolNames::new(tools.iter().map(|tool| tool.name.as_str()));
        if !tools.is_empty() {
            let offered = tools.iter().map(|tool| function(tool, &names));
            request["tools"] = offered.collect();
        }
        let mut toolless = None;
        let answer = match self.server.ask(&request).await {
            Err(error) if !tools.is_empty() && error.is_about_tools() => {
                // Many models know no tools, and may answer all the same.
                toolless = Some(error.to_string());
                if let Some(fields) = request.as_object_mut() {
                    fields.remove("tools");
                }
                self.server.ask(&request).await?
            }
            answer => answer?,
        };
        let mut assembly = Assembly::new(self.plain.load(Ordering::Relaxed), names);
        self.read(answer, &mut assembly, on_text).await?;
        if assembly.is_empty() {
            // A server that cannot stream may say nothing at all when it is asked to.
            request["stream"] = json!(false);
            let answer = self.server.ask(&request).await?;
            self.read(answer, &mut assembly, on_text).await?;
        }
        if assembly.is_empty() {
            return Err(ModelError::Malformed {
                url: self.server.base.clone(),
                cause: "it has no `choices`".into(),
            });
        }
        let turn = assembly.finish(on_text);
        self.plain.store(assembly.is_plain(), Ordering::Relaxed);
        Ok(Turn { toolless, ..turn })
    }

    async fn read(
        &self,
        mut answer: super::server::Answer,
        assembly: &mut Assembly,
        on_text: &mut (dyn FnMut(&str) + Send),
    ) -> Result<(), ModelError> {
        loop {
            match answer.next().await? {
                Part::Chunk(chunk) => {
                    // What tells of an error in place of an answer, or of the rest of one.
                    if let Some(complaint) = complaint(&chunk) {
                        return Err(ModelError::Refused {
                            url: self.server.base.clone(),
                            cause: words(complaint),
                        });
                    }
                    assembly.add(&chunk, on_text);
                }
                Part::Done => {
                    assembly.done();
                    return Ok(());
                }
                Part::Over => return Ok(()),
            }
        }
    }
}

/// Estimated tokens that a tool takes in a request. JSON has more of them than prose of its length; on real tools
/// this is about a tenth above what SmolLM2's small vocabulary needs.
pub(crate) fn offered_tokens(tool: &ToolInfo) -> usize {
    let text = function(tool, &ToolNames::default()).to_string();
    let words = text
        .split(|c: char| !c.is_ascii_alphabetic())
        .map(|word| word.len().div_ceil(8));
    let thirds = text.chars().map(|c| match c {
        'a'..='z' | 'A'..='Z' | ' ' => 0,
        '{' | '}' | '[' | ']' => 1,
        '"' | ':' | ',' => 2,
        _ => 3,
    });
    words.sum::<usize>() + thirds.sum::<usize>().div_ceil(3)
}

fn function(tool: &ToolInfo, names: &ToolNames) -> Value {
    json!({"type": "function", "function": {
        "name": names.offered(&tool.name), "description": tool.description,
        "parameters": schema::parameters(&tool.parameters),
    }})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_taken_as_users_write_them() {
        for url in [
            "http://127.0.0.1:11434",
            "http://127.0.0.1:11434/",
            "http://127.0.0.1:11434/v1",
            "http://127.0.0.1:11434/v1/chat/completions",
        ] {
            assert_eq!(
                chat_base(url).unwrap(),
                "http://127.0.0.1:11434/v1",
                "{url}"
            );
        }
        assert_eq!(
            chat_base("https://h/openai/v1/").unwrap(),
            "https://h/openai/v1"
        );
        assert!(chat_base("localhost:80").is_err() && chat_base("http://").is_err());
    }
}
