//! Splits a text into tokens. An address, a document or a quotation is one token.

use std::{ops::Range, sync::LazyLock};

use rust_stemmers::{Algorithm, Stemmer};
use serde_json::Value;

static STEMMER: LazyLock<Stemmer> = LazyLock::new(|| Stemmer::create(Algorithm::English));

/// The term of every number.
pub(crate) const NUMBER: &str = "<number>";
/// The words of English grammar that deny or except, without apostrophes.
const DENIALS: &str =
    "not never dont doesnt didnt isnt arent wont shouldnt mustnt except excluding unless without";
/// Minimum length of a signature, hash or key, in bytes.
const MIN_CODE_BYTES: usize = 40;
/// Maximum number of quotations and documents looked for, since each search may read the rest of the text.
const MAX_SEARCHES: usize = 64;

/// A value that its form gives away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Literal {
    Url,
    Email,
    Did,
    Cid,
    Path,
    Json,
    /// A signature, a hash or a key.
    Code,
    Quoted,
}

impl Literal {
    /// Its term, and the words that stand for it where a model reads the text.
    fn placeholders(self) -> (&'static str, &'static str) {
        match self {
            Self::Url => ("<url>", "a web address"),
            Self::Email => ("<email>", "an email address"),
            Self::Did => ("<did>", "Bob"),
            Self::Cid => ("<cid>", "a content id"),
            Self::Path => ("<path>", "a file"),
            Self::Json => ("<json>", "this document"),
            Self::Code => ("<code>", "a code"),
            Self::Quoted => ("<quoted>", "this text"),
        }
    }

    fn of_word(word: &str) -> Option<Self> {
        let is_code = |c: char| c.is_ascii_alphanumeric() || "_+/-=".contains(c);
        let starts = |prefixes: &[&str]| prefixes.iter().any(|prefix| word.starts_with(prefix));
        let has_ending = word.rsplit_once('.').is_some_and(|(name, ending)| {
            name.len() > 1
                && (2..=4).contains(&ending.len())
                && ending.starts_with(|c: char| c.is_ascii_lowercase())
                && ending.chars().all(|c| c.is_ascii_alphanumeric())
        });
        Some(match word {
            _ if starts(&["http://", "https://", "www."]) => Self::Url,
            _ if starts(&["did:"]) && word.matches(':').count() > 1 => Self::Did,
            _ if word.contains('@') && has_ending => Self::Email,
            _ if starts(&["baf"]) && word.len() > 50 => Self::Cid,
            _ if word.len() >= MIN_CODE_BYTES
                && word.chars().all(is_code)
                && word.contains(|c: char| c.is_ascii_digit())
                && word.matches('/').count() < 3 =>
            {
                Self::Code
            }
            _ if starts(&["/", "~/", "./", "../"]) && word.contains(char::is_alphabetic) => {
                Self::Path
            }
            _ if has_ending && word.is_ascii() => Self::Path,
            _ => return None,
        })
    }
}

/// A word, a number, a sign of arithmetic or a [`Literal`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Token {
    /// Its bytes in the text; for a quotation, with the marks.
    pub(crate) span: Range<usize>,
    /// In lower case, without apostrophes.
    pub(crate) word: String,
    /// Its stem, or a placeholder for a number or a literal.
    pub(crate) term: String,
    pub(crate) literal: Option<Literal>,
    pub(crate) is_capitalised: bool,
    /// The last punctuation mark between the token before and this one.
    pub(crate) after: Option<char>,
}

impl Token {
    /// Whether a sentence ends before it.
    pub(crate) fn follows_sentence(&self) -> bool {
        self.after.is_some_and(|mark| ".?!;\n。？！".contains(mark))
    }

    /// Whether it is a negation or begins an exception.
    pub(crate) fn is_denial(&self) -> bool {
        DENIALS.split(' ').any(|word| word == self.word)
    }

    /// Its text, without the marks of a quotation.
    pub(crate) fn value<'a>(&self, text: &'a str) -> &'a str {
        let mut chars = text[self.span.clone()].chars();
        if self.literal == Some(Literal::Quoted) {
            chars.next();
            chars.next_back();
        }
        chars.as_str()
    }
}

/// Whether `c` is of a script that is written without spaces.
fn is_unspaced(c: char) -> bool {
    matches!(c, '\u{0e00}'..='\u{0e7f}' | '\u{3040}'..='\u{9fff}' | '\u{ac00}'..='\u{d7af}')
}

/// The length of the quotation or JSON object at the start of `rest`.
fn enclosed(rest: &str) -> Option<(usize, Literal)> {
    let open = rest.chars().next()?;
    if open == '{' {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<Value>();
        values.next()?.ok()?;
        return Some((values.byte_offset(), Literal::Json));
    }
    let close = match open {
        '“' => '”',
        '‘' => '’',
        other => other,
    };
    // An apostrophe inside a word closes nothing.
    let closes = |(at, mark): (usize, &str)| {
        let end = at + mark.len();
        (at > open.len_utf8() && !rest[end..].starts_with(char::is_alphanumeric)).then_some(end)
    };
    Some((rest.match_indices(close).find_map(closes)?, Literal::Quoted))
}

/// The length of the word or number at the start of `rest`.
fn word_length(rest: &str) -> usize {
    let is_letter = |c: char| c.is_alphanumeric() && !is_unspaced(c);
    let mut chars = rest.char_indices().peekable();
    let mut before = ' ';
    while let Some((at, c)) = chars.next() {
        let next = chars.peek().map_or(' ', |(_, next)| *next);
        let joins = "'’".contains(c) && is_letter(next)
            || ".,:".contains(c) && before.is_ascii_digit() && next.is_ascii_digit();
        if !is_letter(c) && !joins {
            return at;
        }
        before = c;
    }
    rest.len()
}

/// The tokens of `text`, in order.
pub(crate) fn tokens(text: &str) -> Vec<Token> {
    let (mut found, mut at, mut after, mut searches) = (Vec::new(), 0, None, 0);
    while let Some(c) = text[at..].chars().next() {
        let rest = &text[at..];
        let starts_word =
            at == 0 || text[..at].ends_with(|c: char| c.is_whitespace() || "(:".contains(c));
        let mut literal = None;
        if starts_word && "{\"“'‘".contains(c) && searches < MAX_SEARCHES {
            searches += 1;
            literal = enclosed(rest);
        } else if starts_word && !c.is_whitespace() && !text[..at].ends_with(['(', ':']) {
            let word = rest.split(char::is_whitespace).next().unwrap_or(rest);
            let word = word.trim_end_matches(['.', ',', ';', ':', '!', '?', ')']);
            literal = Literal::of_word(word).map(|kind| (word.len(), kind));
        }
        let length = match literal {
            Some((length, _)) => length,
            None if is_unspaced(c) || "+*/^%=<>×÷√$€£".contains(c) => c.len_utf8(),
            None if c.is_alphanumeric() => word_length(rest),
            None => {
                after = after.filter(|mark| *mark == '.' || c.is_whitespace());
                after = after.or((c == '\n' || !c.is_whitespace()).then_some(c));
                at += c.len_utf8();
                continue;
            }
        };
        let literal = literal.map(|(_, kind)| kind);
        let word = rest[..length].to_lowercase().replace(['\'', '’'], "");
        let term = match literal {
            Some(kind) => kind.placeholders().0.to_owned(),
            None if c.is_ascii_digit() || pagi_readers::is_number_word(&word) => NUMBER.to_owned(),
            None => STEMMER.stem(&word).into_owned(),
        };
        found.push(Token {
            span: at..at + length,
            word,
            term,
            literal,
            is_capitalised: c.is_uppercase(),
            after: after.take(),
        });
        at += length;
    }
    found
}

/// The terms of `text`.
pub(crate) fn terms(text: &str) -> Vec<String> {
    tokens(text).into_iter().map(|token| token.term).collect()
}

/// An identifier such as `partySize` or `party_size` as words.
#[must_use]
pub fn identifier_words(name: &str) -> String {
    let (mut words, mut before) = (String::new(), ' ');
    for c in name.chars() {
        if c.is_uppercase() && before.is_lowercase() {
            words.push(' ');
        }
        words.extend(if c.is_alphanumeric() { c } else { ' ' }.to_lowercase());
        before = c;
    }
    words.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// `text` with each literal replaced by `with(kind, literal)`.
pub(crate) fn replace_literals(
    text: &str,
    tokens: &[Token],
    with: impl Fn(Literal, &str) -> String,
) -> String {
    let (mut replaced, mut from) = (String::new(), 0);
    for token in tokens {
        if let Some(kind) = token.literal {
            replaced.push_str(&text[from..token.span.start]);
            replaced.push_str(&with(kind, &text[token.span.clone()]));
            from = token.span.end;
        }
    }
    replaced + &text[from..]
}

/// `text` with its addresses, documents and quotations named by their kind, as a model for meaning reads it best.
#[must_use]
pub fn literals_in_words(text: &str) -> String {
    replace_literals(text, &tokens(text), |kind, _| {
        kind.placeholders().1.to_owned()
    })
}

/// `text` without its addresses, documents and quotations.
#[must_use]
pub fn without_literals(text: &str) -> String {
    replace_literals(text, &tokens(text), |_, _| " ".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_are_one_token_each() {
        let text = "Don't send 'it's 5' and {\"a\": 1} to did:key:z6Mk, ann@example.org or ~/a.txt: 1,200.50!";
        let expected = "dont send <quoted> and <json> to <did> <email> or <path> <number>";
        assert_eq!(terms(text).join(" "), expected);
        assert_eq!(tokens(text)[2].value(text), "it's 5");
    }

    proptest::proptest! {
        #[test]
        fn tokens_lie_in_order_within_any_text(text in "[ a-c1.,:'\"“”{}/@备é]{0,40}") {
            let mut end = 0;
            for token in tokens(&text) {
                assert!(end <= token.span.start && token.span.start < token.span.end);
                token.value(&text);
                end = token.span.end;
            }
        }
    }
}
