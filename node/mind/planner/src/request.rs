//! A request with what the typed readers found in it.

use std::ops::Range;

use jiff::ZonedDateTime;
use pagi_readers::{Language, Mention, Typed};

use crate::{
    limit::Limit,
    text::{Literal, Token, replace_literals, tokens},
};

/// A request, or one clause of it.
pub(crate) struct Request<'a> {
    pub(crate) text: &'a str,
    pub(crate) tokens: Vec<Token>,
    /// The text with spaces in place of its literals, so that no reader looks into them.
    pub(crate) blanked: String,
    pub(crate) mentions: Vec<Mention>,
    /// A comparison with a number, and its bytes.
    pub(crate) limit: Option<(Limit, Range<usize>)>,
    pub(crate) language: Language,
    pub(crate) now: &'a ZonedDateTime,
}

impl<'a> Request<'a> {
    pub(crate) fn read(text: &'a str, language: Language, now: &'a ZonedDateTime) -> Self {
        let mut request = Self::without_mentions(text, language, now);
        request.mentions = pagi_readers::mentions(&request.blanked, now, language);
        request
    }

    /// Without the readers of numbers, times and places, which are too slow for hundreds of examples.
    pub(crate) fn without_mentions(
        text: &'a str,
        language: Language,
        now: &'a ZonedDateTime,
    ) -> Self {
        let tokens = tokens(text);
        let blanked = replace_literals(text, &tokens, |_, literal| " ".repeat(literal.len()));
        Self {
            mentions: Vec::new(),
            limit: Limit::find(text, &tokens),
            text,
            tokens,
            blanked,
            language,
            now,
        }
    }

    /// The indexes of the tokens that overlap `span`.
    pub(crate) fn within(&self, span: &Range<usize>) -> Range<usize> {
        let start = self
            .tokens
            .partition_point(|token| token.span.end <= span.start);
        let end = self
            .tokens
            .partition_point(|token| token.span.start < span.end);
        start..end.max(start)
    }

    /// The mention that the token `at` is part of.
    pub(crate) fn mention_at(&self, at: usize) -> Option<&Mention> {
        let span = &self.tokens[at].span;
        let overlaps = |one: &&Mention| one.span.start < span.end && span.start < one.span.end;
        self.mentions.iter().find(overlaps)
    }

    /// The words of these tokens as the user wrote them; a single quotation loses its marks.
    pub(crate) fn words(&self, range: Range<usize>) -> &'a str {
        match &self.tokens[range] {
            [] => "",
            [only] => only.value(self.text),
            [first, .., last] => &self.text[first.span.start..last.span.end],
        }
    }

    /// Whether the token `at` is capitalised where grammar does not ask for it.
    pub(crate) fn is_capitalised_within(&self, at: usize) -> bool {
        let token = &self.tokens[at];
        self.language == Language::English
            && token.is_capitalised
            && token.literal.is_none()
            && at > 0
            && !token.follows_sentence()
            && token.after != Some(':')
    }

    /// Whether it names a time, a duration or a repetition.
    pub(crate) fn has_time(&self) -> bool {
        self.mentions.iter().any(|mention| is_time(&mention.value))
    }

    /// Whether these tokens hold a time or a denial, and no colon marks them as a text.
    pub(crate) fn may_hold_condition(&self, mut tokens: Range<usize>) -> bool {
        let names_time = |at: usize| self.mention_at(at).is_some_and(|one| is_time(&one.value));
        self.tokens[tokens.start].after != Some(':')
            && tokens.any(|at| names_time(at) || self.tokens[at].is_denial())
    }

    /// The indexes of its literals of this kind.
    pub(crate) fn literals(&self, kind: Literal) -> impl Iterator<Item = usize> {
        (0..self.tokens.len()).filter(move |at| self.tokens[*at].literal == Some(kind))
    }
}

pub(crate) fn is_time(value: &Typed) -> bool {
    matches!(value, Typed::Time | Typed::Repeat | Typed::Duration { .. })
}
