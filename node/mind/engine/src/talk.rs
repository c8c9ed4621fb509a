//! Formats a conversation for a chat model, and generates the reply.

use crate::{
    error::ModelFault,
    language::{End, Language, best},
};

/// The role of a message's author.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Who {
    /// The system prompt.
    System,
    /// The user.
    User,
    /// The model.
    Assistant,
}

impl Who {
    /// The role's name in the prompt.
    fn name(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::User => "user",
            Self::Assistant => "assistant",
        }
    }
}

/// One message of a conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Saying {
    /// The author's role.
    pub(crate) who: Who,
    /// The message text.
    pub(crate) text: String,
}

impl Saying {
    /// A message with `text` from `who`.
    pub(crate) fn new(who: Who, text: impl Into<String>) -> Self {
        Self {
            who,
            text: text.into(),
        }
    }
}

/// The ChatML token that begins a message; `END` ends one.
const BEGIN: &str = "<|im_start|>";
const END: &str = "<|im_end|>";
/// Repetition penalty: the factor that lowers the score of a recent token, so that a small model does not loop.
const AGAIN: f32 = 1.1;
/// Number of most recent tokens that the repetition penalty applies to.
const LATELY: usize = 64;

impl Language {
    fn control(&self, name: &str) -> Result<u32, ModelFault> {
        let token = self.tokens().control(name);
        token.ok_or_else(|| ModelFault::engine(format!("the model knows no `{name}`")))
    }

    /// The token that ends a message.
    pub(crate) fn end(&self) -> Result<u32, ModelFault> {
        self.control(END)
    }

    /// The prompt tokens for a conversation. They end with `begun`, the start of the reply for the model to
    /// continue.
    ///
    /// # Errors
    /// [`ModelFault::Engine`] if the model lacks the ChatML tokens.
    pub(crate) fn prompt(&self, said: &[Saying], begun: &str) -> Result<Vec<u32>, ModelFault> {
        let tokens = self.tokens();
        let (begin, end) = (self.control(BEGIN)?, self.end()?);
        let mut prompt = Vec::new();
        for Saying { who, text } in said {
            prompt.push(begin);
            prompt.extend(tokens.read(&format!("{}\n{text}", who.name()))?);
            prompt.push(end);
            prompt.extend(tokens.read("\n")?);
        }
        prompt.push(begin);
        prompt.extend(tokens.read(&format!("{}\n{begun}", Who::Assistant.name()))?);
        Ok(prompt)
    }

    /// Generates at most `most` tokens and appends them to `text`. The new text is streamed to `on_text`.
    ///
    /// # Errors
    /// Those of [`Language::next`].
    pub(crate) fn write(
        &mut self,
        text: &mut Vec<u32>,
        most: usize,
        on_text: &mut dyn FnMut(&str),
        stopped: &dyn Fn() -> bool,
    ) -> Result<End, ModelFault> {
        let (end, begun) = (self.end()?, text.len());
        let room = self.room(begun)?.min(most);
        let mut told = begun;
        for _ in 0..room {
            let mut scores = self.next(text, stopped)?;
            let lately = text.get(begun..).unwrap_or_default();
            for token in lately.iter().rev().take(LATELY) {
                if let Some(score) = scores.get_mut(*token as usize) {
                    *score = if *score > 0.0 {
                        *score / AGAIN
                    } else {
                        *score * AGAIN
                    };
                }
            }
            let token = best(&scores);
            if token == end {
                return Ok(End::Said);
            }
            text.push(token);
            // A token may end within a character.
            let new = text.get(told..).unwrap_or_default();
            if let Some(new) = self.tokens().text(new) {
                told = text.len();
                on_text(&new);
            }
        }
        Ok(End::Limit)
    }
}
