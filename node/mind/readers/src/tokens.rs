//! Splits a text into lower-case words, numbers and symbols that keep their place in the text.

use std::ops::Range;

pub(crate) struct Token {
    /// Lower case, without a possessive ending; "p.m." is `pm` and "o'clock" is `oclock`.
    pub(crate) word: String,
    pub(crate) span: Range<usize>,
}

/// The tokens of a text. Positions past the end read as the empty word, so grammars can look ahead freely.
pub(crate) struct Words<'a> {
    pub(crate) text: &'a str,
    pub(crate) tokens: Vec<Token>,
}

impl<'a> Words<'a> {
    pub(crate) fn new(text: &'a str) -> Self {
        let mut tokens = Vec::new();
        for chunk in text.split_whitespace() {
            let start = chunk.as_ptr().addr() - text.as_ptr().addr();
            split(chunk, start, &mut tokens);
        }
        Self { text, tokens }
    }

    pub(crate) fn len(&self) -> usize {
        self.tokens.len()
    }

    pub(crate) fn get(&self, at: usize) -> &str {
        self.tokens.get(at).map_or("", |token| &token.word)
    }

    /// Whether the word at `at` is one of `choices`, which are separated by `|`.
    pub(crate) fn is(&self, at: usize, choices: &str) -> bool {
        let word = self.get(at);
        choices.split('|').any(|choice| choice == word)
    }

    /// Whether the word before `at` is one of `choices`.
    pub(crate) fn follows(&self, at: usize, choices: &str) -> bool {
        self.is(back(at, 1), choices)
    }

    /// The position after the first of `phrases` that stands at `at`: `"from now|later"`.
    pub(crate) fn take(&self, at: usize, phrases: &str) -> Option<usize> {
        phrases.split('|').find_map(|phrase| {
            phrase
                .split(' ')
                .try_fold(at, |at, word| (self.get(at) == word).then_some(at + 1))
        })
    }

    /// As [`Self::take`], for optional words.
    pub(crate) fn skip(&self, at: usize, phrases: &str) -> usize {
        self.take(at, phrases).unwrap_or(at)
    }

    /// Whether no word or number stands at `at`.
    pub(crate) fn is_break(&self, at: usize) -> bool {
        !self.get(at).contains(char::is_alphanumeric)
    }

    /// Whether `range` is the whole text, apart from punctuation.
    pub(crate) fn is_all(&self, range: Range<usize>) -> bool {
        (0..self.len()).all(|at| range.contains(&at) || self.is(at, ",|.|!|?"))
    }

    /// Whether no space separates the token at `at` from the one before.
    pub(crate) fn is_glued(&self, at: usize) -> bool {
        let pair = self.tokens.get(back(at, 1)).zip(self.tokens.get(at));
        pair.is_some_and(|(left, right)| left.span.end == right.span.start)
    }

    /// The bytes of a range of tokens.
    pub(crate) fn span(&self, range: Range<usize>) -> Range<usize> {
        let end = range.end.min(self.len());
        let tokens = self.tokens.get(range.start..end).unwrap_or_default();
        let ends = tokens.first().zip(tokens.last());
        ends.map_or(0..0, |(first, last)| first.span.start..last.span.end)
    }

    /// A range of tokens as it was written.
    pub(crate) fn written(&self, range: Range<usize>) -> &'a str {
        self.text.get(self.span(range)).unwrap_or_default()
    }

    /// The tokens that overlap these bytes.
    pub(crate) fn covering(&self, bytes: Range<usize>) -> Range<usize> {
        let start = self.tokens.partition_point(|t| t.span.end <= bytes.start);
        start..self.tokens.partition_point(|t| t.span.start < bytes.end)
    }
}

/// The position `count` tokens before `at`. Before the start of the text it is one that reads as the empty word.
pub(crate) fn back(at: usize, count: usize) -> usize {
    at.checked_sub(count).unwrap_or(usize::MAX / 2)
}

/// Whether `c` belongs to a word. Each Chinese character is a token of its own.
fn is_letter(c: char) -> bool {
    c.is_alphabetic() && c < '\u{2e80}'
}

fn starts_with_date(text: &str) -> bool {
    let shape = |(at, byte): (usize, u8)| match at {
        4 | 7 => byte == b'-',
        _ => byte.is_ascii_digit(),
    };
    text.len() >= 10 && text.bytes().take(10).enumerate().all(shape)
}

/// Whether `chunk` is an address, path, file name or identifier, whose parts are no values.
fn is_opaque(chunk: &str) -> bool {
    let lower = chunk.to_lowercase();
    let is_formula = ["log10", "log2", "a.m", "p.m", "pi/"]
        .iter()
        .any(|part| lower.contains(part));
    if is_formula
        || starts_with_date(chunk) && chunk.len() <= 25
        || chunk.contains(|c| c >= '\u{2e80}')
    {
        return false;
    }
    let chars: Vec<char> = lower.chars().collect();
    chars.windows(2).enumerate().any(|(at, pair)| {
        let after_digit = at > 0 && chars[at - 1].is_ascii_digit();
        match *pair {
            ['x' | 'h' | 'e', next] if after_digit && next.is_ascii_digit() => false,
            ['/' | '\\' | '@' | '.', next] => is_letter(next),
            ['_', _] => true,
            [letter, next] => is_letter(letter) && next.is_ascii_digit(),
            _ => false,
        }
    })
}

/// The length in bytes of the start of `text` whose characters are `inner`, or a `joint` followed by one.
fn run(text: &str, inner: impl Fn(char) -> bool, joints: &[char]) -> usize {
    let mut chars = text.char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        let joins = joints.contains(&c) && chars.peek().is_some_and(|(_, next)| inner(*next));
        if !inner(c) && !joins {
            return at;
        }
    }
    text.len()
}

fn split(chunk: &str, start: usize, tokens: &mut Vec<Token>) {
    let opaque_end = match is_opaque(chunk) {
        true => chunk.trim_end_matches(['.', ',', '?', '!', ')']).len(),
        false => 0,
    };
    let mut at = 0;
    while let Some(first) = chunk[at..].chars().next() {
        let (head, rest) = chunk.split_at(at);
        let starts = |with: &str| {
            rest.get(..with.len())
                .is_some_and(|start| start.eq_ignore_ascii_case(with))
        };
        let after_digit = head.ends_with(|c: char| c.is_ascii_digit());
        let next = rest.chars().nth(1).unwrap_or(' ');
        let length = if at < opaque_end {
            opaque_end
        } else if starts_with_date(rest) {
            10
        } else if starts("a.m") || starts("p.m") {
            3 + usize::from(rest[3..].starts_with('.'))
        } else if first.is_ascii_digit()
            || first == '.' && next.is_ascii_digit() && !head.ends_with(char::is_alphanumeric)
        {
            run(rest, |c| c.is_ascii_digit(), &['.', ',', ':', '：'])
        } else if is_letter(first) && after_digit {
            run(rest, is_letter, &['\'', '’'])
        } else if is_letter(first) {
            run(rest, |c| is_letter(c) || c.is_ascii_digit(), &['\'', '’'])
        } else {
            first.len_utf8()
        };
        let mut word = rest[..length].to_lowercase().replace('’', "'");
        if word.starts_with("a.m") || word.starts_with("p.m") || word == "o'clock" {
            word.retain(char::is_alphabetic);
        }
        word.truncate(word.strip_suffix("'s").map_or(word.len(), str::len));
        // The hyphen of "twenty-one" or "5-minute" only joins words.
        let is_hyphen = first == '-' && head.ends_with(char::is_alphanumeric) && is_letter(next);
        if !is_hyphen {
            let span = start + at..start + at + length;
            tokens.push(Token { word, span });
        }
        at += length;
    }
}
