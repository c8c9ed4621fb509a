//! Chat request backends for a model server and for the model in the node.

use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use pagi_api::models::{Completions, ModelFailure, Part, Parts};
use pagi_model::{Completion, End, ModelFault, Models};
use serde_json::{Value, json};

use super::{
    ModelError,
    server::{Answer, Server, complaint, words},
};

/// The parts of an answer. The stream ends without [`Part::Done`] if the connection ended first.
pub(super) type Streamed = BoxStream<'static, Result<Part, ModelError>>;

/// An answer of a server that is being read.
struct Reading {
    server: Server,
    answer: Answer,
    /// The request, for as long as it may be sent again without streaming.
    request: Option<Value>,
}

impl Reading {
    async fn next(&mut self) -> Result<Option<Part>, ModelError> {
        loop {
            let part = self.answer.next().await?;
            if let Some(Part::Chunk(chunk)) = &part {
                // A chunk may carry an error instead of the answer, even mid-stream.
                if let Some(complaint) = complaint(chunk) {
                    return Err(ModelError::Refused {
                        url: self.server.base.clone(),
                        cause: words(complaint),
                        is_too_long: false,
                    });
                }
                self.request
                    .take_if(|_| chunk.pointer("/choices/0").is_some());
                return Ok(part);
            }
            // A server that cannot stream may return nothing at all, so retry without streaming.
            let Some(mut request) = self.request.take() else {
                return Ok(part);
            };
            request["stream"] = json!(false);
            self.answer = self.server.ask(&request).await?;
        }
    }
}

impl Server {
    /// Sends a request to the server's model, and gives the answer as it comes.
    pub(super) async fn parts(&self, mut request: Value) -> Result<Streamed, ModelError> {
        request["model"] = json!(self.model);
        request["stream"] = json!(true);
        let reading = Reading {
            answer: self.ask(&request).await?,
            server: self.clone(),
            request: Some(request),
        };
        let next = |mut reading: Reading| async move {
            Ok(reading.next().await?.map(|part| (part, reading)))
        };
        Ok(stream::try_unfold(reading, next).boxed())
    }
}

impl Completions for Server {
    fn complete(&self, request: Value, begun: String) -> Parts {
        let server = self.clone();
        let parts = async move {
            // Restart instead of continuing `begun`: a server may treat a partial answer as finished and add
            // another. In Ollama this depends on the model's template.
            let restart = stream::iter((!begun.is_empty()).then_some(Ok(Part::Restart)));
            Ok(restart.chain(server.parts(request).await?))
        };
        stream::once(parts)
            .try_flatten()
            .map_err(for_borrower)
            .boxed()
    }
}

/// The failure as reported to a borrower. It omits the server's address and messages about the key or the account.
fn for_borrower(error: ModelError) -> ModelFailure {
    tracing::info!(%error, "the model server gave no answer for another node");
    let is_about_tools = error.is_about_tools();
    match error {
        ModelError::Refused {
            cause,
            is_too_long: true,
            ..
        } => ModelFailure::Refused(cause),
        ModelError::Refused { .. } if is_about_tools => {
            ModelFailure::Refused("its model server takes no tools".into())
        }
        ModelError::Refused { .. } => {
            ModelFailure::Unavailable("its model server refused; the log there says why".into())
        }
        _ => ModelFailure::Unavailable("its model server does not answer".into()),
    }
}

/// The language model that runs in the node.
pub(super) struct BuiltIn(pub(super) Models);

impl Completions for BuiltIn {
    fn complete(&self, mut request: Value, begun: String) -> Parts {
        if let Some(messages) = request["messages"]
            .as_array_mut()
            .filter(|_| !begun.is_empty())
        {
            messages.push(json!({"role": "assistant", "content": begun}));
        }
        let models = self.0.clone();
        let (send, mut parts) = tokio::sync::mpsc::unbounded_channel();
        let (texts, reader) = (send.clone(), send.clone());
        let written = async move {
            let completion = models.text(move |language, stopped| {
                let mut on_text = |text: &str| {
                    // The receiver may have been dropped; `stopped` reports that.
                    let _ = texts.send(Ok(Part::Chunk(
                        json!({"choices": [{"delta": {"content": text}}]}),
                    )));
                };
                language.complete(&request, &mut on_text, stopped)
            });
            let _ = send.send(completion.await.map(last_chunk).map_err(failure));
        };
        tokio::spawn(async move {
            tokio::select! {
                () = written => {}
                () = reader.closed() => {}
            }
        });
        stream::poll_fn(move |context| parts.poll_recv(context)).boxed()
    }
}

fn last_chunk(completion: Completion) -> Part {
    let calls = completion.calls.iter().enumerate();
    let calls: Value = calls
        .map(|(index, call)| json!({"index": index, "function": call}))
        .collect();
    let reason = match completion.end {
        End::Said => "stop",
        End::Limit => "length",
    };
    Part::Chunk(json!({
        "choices": [{"delta": {"tool_calls": calls}, "finish_reason": reason}],
        "usage": {"prompt_tokens": completion.prompt_tokens, "completion_tokens": completion.answer_tokens},
    }))
}

fn failure(fault: ModelFault) -> ModelFailure {
    match fault {
        ModelFault::TooLong { .. } | ModelFault::Schema(_) | ModelFault::NoText => {
            ModelFailure::Refused(fault.to_string())
        }
        _ => ModelFailure::Unavailable(fault.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_borrower_learns_that_its_request_is_too_long_and_nothing_of_the_account() {
        for (cause, is_too_long) in [
            ("too long", true),
            ("no credit", false),
            ("no tools on plan 7", false),
        ] {
            let url = "http://server".to_owned();
            let error = ModelError::Refused {
                url,
                cause: cause.into(),
                is_too_long,
            };
            let told = for_borrower(error).to_string();
            assert!(
                told.contains(cause) == is_too_long && !told.contains("http"),
                "{told}"
            );
        }
    }
}
