//! A conversation in the words of a chat model, and what it writes next.

use crate::{
    error::ModelFault,
    language::{End, Language, best},
};

/// Who says something in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Who {
    /// The rules of the conversation.
    System,
    /// The one who asks.
    User,
    /// The model.
    Assistant,
}

impl Who {
    /// As the model knows it.
    fn name(self) -> &'static str {
        match self {
            Self::System => "system",
            Self::User => "user",
            Self::Assistant => "assistant",
        }
    }
}

/// Something that was said.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Saying {
    /// Who said it.
    pub(crate) who: Who,
    /// What.
    pub(crate) text: String,
}

impl Saying {
    /// `text` as said by `who`.
    pub(crate) fn new(who: Who, text: impl Into<String>) -> Self {
        Self {
            who,
            text: text.into(),
        }
    }
}

/// Begins and ends what somebody says, in models of the ChatML form.
const BEGIN: &str = "<|im_start|>";
const END: &str = "<|im_end|>";
/// A token that was written lately counts this much less, so that a small model does not go in circles.
const AGAIN: f32 = 1.1;
/// How many of the last tokens count as lately.
const LATELY: usize = 64;

impl Language {
    fn control(&self, name: &str) -> Result<u32, ModelFault> {
        let token = self.tokens().control(name);
        token.ok_or_else(|| ModelFault::engine(format!("the model knows no `{name}`")))
    }

    /// The token that ends what somebody says.
    pub(crate) fn end(&self) -> Result<u32, ModelFault> {
        self.control(END)
    }

    /// The tokens of a conversation, up to where the model goes on with `begun`.
    ///
    /// # Errors
    /// [`ModelFault::Engine`] where the model knows no such form.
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

    /// Adds what the model says next to the tokens of `text`, at most `most`; `on_text` gets it as it is written.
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
