//! A model that is asked in the form of the OpenAI chat completions API, streamed, with tool calls.
//!
//! Requests and answers are JSON values rather than types: servers differ in the fields they leave out, and a
//! missing field must not make an answer fail.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Instant,
};

use futures::{StreamExt, TryStreamExt, stream};
use pagi_api::{
    goal::SPAN_TARGET,
    models::{Completions, ModelFailure, Part},
    tools::ToolInfo,
};
use pagi_model::{Known, Models, Use};
use serde_json::{Value, json};

use super::{
    ModelConfig,
    assembly::{Assembly, Turn},
    backends::{BuiltIn, Streamed},
    retelling::Retelling,
    schema,
    server::Server,
    tool_names::ToolNames,
};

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
    /// The server rejected the request.
    #[error("the model server at {url} refused: {cause}")]
    Refused {
        /// The server.
        url: String,
        /// The server's error message.
        cause: String,
        /// The request exceeds the model's context window.
        is_too_long: bool,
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
        /// Human-readable cause.
        cause: String,
    },
    /// The URL or client configuration cannot be used.
    #[error("PAGI_LLM_URL cannot be used: {0}")]
    Config(String),
    /// The model in the node, or that of other nodes, gave no answer.
    #[error("the model {model} gave no answer: {failure}")]
    Failed {
        /// Its name.
        model: String,
        /// Why.
        failure: ModelFailure,
    },
}

impl ModelError {
    /// Whether the server refused the tools or their schemas.
    pub(super) fn is_about_tools(&self) -> bool {
        let (Self::Refused { cause, .. }
        | Self::Failed {
            failure: ModelFailure::Refused(cause),
            ..
        }) = self
        else {
            return false;
        };
        let cause = cause.to_lowercase();
        ["tool", "function", "schema", "grammar"]
            .iter()
            .any(|word| cause.contains(word))
    }
}

/// Where a model runs.
#[derive(Clone)]
enum Backend {
    Server(Server),
    InNode(Models),
    /// On other nodes; the number is how many.
    Peers(usize, Arc<dyn Completions>),
}

/// What a model is asked.
#[derive(Clone, Copy, Default)]
pub struct Question<'a> {
    /// The conversation so far, as the API has it.
    pub messages: &'a [Value],
    /// The tools that it may call.
    pub tools: &'a [ToolInfo],
    /// The answer is to be JSON of this schema.
    pub schema: Option<&'a Value>,
    /// Maximum length of the answer, in tokens.
    pub max_tokens: Option<u32>,
}

/// A language model.
#[derive(Clone)]
pub struct ChatModel {
    backend: Backend,
    model: String,
    /// The model is known not to write reasoning without an opening tag; see [`Opening`](super::opening::Opening).
    plain: Arc<AtomicBool>,
    /// Maximum turns with tool calls per goal.
    pub max_turns: u32,
    /// Use the planner while the model is unavailable.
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
            backend: Backend::Server(Server::new(config, base)?),
            model: config.model.clone(),
            plain: Arc::default(),
            max_turns: config.max_turns,
            fall_back_to_planner: config.fall_back_to_planner,
        })
    }

    /// The model `config.model`, borrowed from other nodes. `lenders` is their number; `config.url` is ignored.
    #[must_use]
    pub fn borrowed(
        config: &ModelConfig,
        lenders: usize,
        completions: Arc<dyn Completions>,
    ) -> Self {
        Self {
            backend: Backend::Peers(lenders, completions),
            model: config.model.clone(),
            plain: Arc::new(pagi_model::known(&config.model).is_some().into()),
            max_turns: config.max_turns,
            fall_back_to_planner: config.fall_back_to_planner,
        }
    }

    /// The language model that runs in the node, where one is installed.
    #[must_use]
    pub fn built_in(models: &Models) -> Option<Self> {
        Some(Self {
            model: models.name(Use::Text)?,
            backend: Backend::InNode(models.clone()),
            plain: Arc::new(true.into()),
            max_turns: 1,
            fall_back_to_planner: false,
        })
    }

    /// The model's catalogue entry, if it runs in a node.
    #[must_use]
    pub fn known(&self) -> Option<&'static Known> {
        pagi_model::known(&self.model).filter(|_| !matches!(self.backend, Backend::Server(_)))
    }

    /// Whether it is one of the small models that run in a node.
    #[must_use]
    pub fn is_small(&self) -> bool {
        matches!(self.backend, Backend::InNode(_)) || self.known().is_some()
    }

    /// The base URL of its server; `None` for a model that runs in a node.
    #[must_use]
    pub fn server_url(&self) -> Option<&str> {
        match &self.backend {
            Backend::Server(server) => Some(&server.base),
            Backend::InNode(_) | Backend::Peers(..) => None,
        }
    }

    /// Whether it runs on other nodes.
    #[must_use]
    pub fn is_borrowed(&self) -> bool {
        matches!(self.backend, Backend::Peers(..))
    }

    /// Raw access to the model, with no post-processing of its answers.
    #[must_use]
    pub fn completions(&self) -> Arc<dyn Completions> {
        match &self.backend {
            Backend::Server(server) => Arc::new(server.clone()),
            Backend::InNode(models) => Arc::new(BuiltIn(models.clone())),
            Backend::Peers(_, completions) => completions.clone(),
        }
    }

    /// The model's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.model
    }

    /// Asks for the next turn of a conversation; `on_text` gets the text as it is written.
    ///
    /// # Errors
    /// [`ModelError`].
    pub async fn turn(
        &self,
        messages: &[Value],
        tools: &[ToolInfo],
        on_text: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Turn, ModelError> {
        let question = Question {
            messages,
            tools,
            ..Question::default()
        };
        self.ask(question, on_text).await
    }

    /// As [`ChatModel::turn`], with an optional schema and token limit for the answer.
    ///
    /// # Errors
    /// [`ModelError`].
    #[tracing::instrument(target = SPAN_TARGET, level = "trace", name = "chat", skip_all,
        fields(gen_ai.operation.name = "chat", gen_ai.request.model = self.model))]
    pub async fn ask(
        &self,
        question: Question<'_>,
        on_text: &mut (dyn FnMut(&str) + Send),
    ) -> Result<Turn, ModelError> {
        let start = Instant::now();
        let names = || ToolNames::new(question.tools.iter().map(|tool| tool.name.as_str()));
        let request = |tools| Question { tools, ..question }.request(&names());
        let mut toolless = None;
        let mut parts = match self.parts(request(question.tools)).await {
            Err(error) if !question.tools.is_empty() && error.is_about_tools() => {
                // Many models do not support tools but can still answer, so retry without them.
                toolless = Some(error.to_string());
                self.parts(request(&[])).await?
            }
            parts => parts?,
        };
        let fresh = || Assembly::new(self.plain.load(Ordering::Relaxed), names());
        let (mut assembly, mut told) = (fresh(), Retelling::default());
        let (mut sources, mut first_token) = (Vec::new(), None);
        while let Some(part) = parts.try_next().await? {
            match part {
                Part::Chunk(chunk) => {
                    let text = chunk["choices"][0]["delta"]["content"].as_str();
                    if text.is_some_and(|text| !text.is_empty()) {
                        first_token.get_or_insert(start.elapsed());
                    }
                    assembly.add(&chunk, &mut |text| on_text(&told.take(text)));
                }
                Part::Done => assembly.done(),
                Part::Restart => {
                    assembly = fresh();
                    told.restart();
                }
                Part::Source(source) => sources.push(source),
            }
        }
        if assembly.is_empty() {
            return Err(match &self.backend {
                Backend::Server(server) => ModelError::Malformed {
                    url: server.base.clone(),
                    cause: "it has no `choices`".into(),
                },
                _ => self.failed()(ModelFailure::Unavailable("its answer is empty".into())),
            });
        }
        let turn = assembly.finish(&mut |text| on_text(&told.take(text)));
        // The models of the catalogue write no reasoning, even if an answer was cut short.
        self.plain
            .store(assembly.is_plain() || self.is_small(), Ordering::Relaxed);
        Ok(Turn {
            toolless,
            sources,
            first_token,
            ..turn
        })
    }

    /// The answer stream for `request`. Returns once the model has accepted the request.
    async fn parts(&self, request: Value) -> Result<Streamed, ModelError> {
        if let Backend::Server(server) = &self.backend {
            return server.parts(request).await;
        }
        let parts = self.completions().complete(request, String::new());
        let mut parts = parts.map_err(self.failed());
        let first = parts.try_next().await?;
        Ok(stream::iter(first.map(Ok)).chain(parts).boxed())
    }

    fn failed(&self) -> impl Fn(ModelFailure) -> ModelError + use<> {
        let model = self.model.clone();
        move |failure| ModelError::Failed {
            model: model.clone(),
            failure,
        }
    }
}

impl std::fmt::Display for ChatModel {
    /// Its name, and where it runs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.backend {
            Backend::Server(server) => write!(f, "{} at {}", self.model, server.base),
            Backend::InNode(_) => write!(f, "{} in the node", self.model),
            Backend::Peers(1, _) => write!(f, "{} on another node", self.model),
            Backend::Peers(count, _) => write!(f, "{} on {count} other nodes", self.model),
        }
    }
}

impl Question<'_> {
    fn request(&self, names: &ToolNames) -> Value {
        let mut request = json!({"messages": self.messages});
        if !self.tools.is_empty() {
            let offered = self.tools.iter().map(|tool| function(tool, names));
            request["tools"] = offered.collect();
        }
        if let Some(schema) = self.schema {
            request["response_format"] =
                json!({"type": "json_schema", "json_schema": {"name": "answer", "schema": schema}});
        }
        if let Some(most) = self.max_tokens {
            request["max_tokens"] = most.into();
        }
        request
    }
}

/// Estimated tokens that a tool takes in a request. JSON needs more tokens than prose of the same length. On real
/// tools the estimate is about 10% above the count with SmolLM2's small vocabulary.
pub fn offered_tokens(tool: &ToolInfo) -> usize {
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
