//! What a goal holds that can fill a tool's parameters.

use std::{collections::BTreeMap, sync::LazyLock};

use regex::Regex;
use serde_json::{Value, json};

use super::{expression::expression, orders};

/// Compiles a pattern in which `\d` is an ASCII digit: no other parses as a number, and Unicode classes are large.
#[allow(
    clippy::expect_used,
    reason = "the patterns are literals, compiled in a test"
)]
pub(crate) fn pattern(text: &str) -> Regex {
    Regex::new(&text.replace(r"\d", "[0-9]")).expect("a literal pattern compiles")
}

static QUOTED: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#""([^"]+)"|“([^”]+)”|(?:^|\s)'([^']+)'(?:\s|[.,;:!?]|$)"#));
static URL: LazyLock<Regex> = LazyLock::new(|| pattern(r#"\bhttps?://[^\s"'<>]+"#));
/// Roughly the letters and digits of all scripts. The exact class `\w` takes a megabyte in [`EMAIL`].
const LETTER: &str = r"[0-9A-Za-z_\u{c0}-\u{1fff}\u{3040}-\u{d7ff}-]";
static EMAIL: LazyLock<Regex> =
    LazyLock::new(|| pattern(&format!(r"\b[{LETTER}.+]+@{LETTER}+(?:\.{LETTER}+)+\b")));
static DID: LazyLock<Regex> = LazyLock::new(|| pattern(r"\bdid:[a-z0-9]+:[A-Za-z0-9._:%-]+"));
static CID: LazyLock<Regex> = LazyLock::new(|| pattern(r"\bbaf[a-z2-7]{50,}\b"));
/// A place, as in "the time in New York". Numbers do not match.
static PLACE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\bin\s+((?:\p{L}[\p{L}/_.'’-]*\s*){1,3}?)(?:(?:right\s+)?now|today|at\s+the\s+moment|please)?\s*[?.!]*$",
    )
});
/// Operations written as words. If one is present, the numbers alone would give the wrong expression.
pub(crate) static IN_WORDS: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)\b(?:half|third|quarter|double|twice|triple|average)\b"));
/// A signature, a hash or a key, in hex or base64.
static CODE: LazyLock<Regex> = LazyLock::new(|| pattern(r"[0-9A-Za-z_+/-]{40,}=*"));
/// What follows a colon or "that": "write to Bob: I am late", "tell Bob that I am late".
static AFTER: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(?:[^:]+:\s+|(?:\S+\s+){1,8}?that\s+)(\S.*)$"));
static PATH: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?:^|\s)((?:~|\.{1,2})?/[^\s,;]+|[A-Za-z]:\\[^\s,;]+)"));
static NUMBER: LazyLock<Regex> = LazyLock::new(|| pattern(r"-?\d+(?:[.,]\d+)?"));
pub(super) static POLITE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:(?:please|kindly|(?:can|could|would|will)\s+you|i(?:\s+(?:want|need|would\s+like)|['’]d\s+like)\s+you\s+to)\s+)+",
    )
});
/// Capitalised words that do not begin the sentence.
static NAME: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"[^\s.!?]\s+(\p{Lu}[\p{L}'’-]*(?:\s+\p{Lu}[\p{L}'’-]*)*)"));
/// Lead-ins after which the rest of the sentence is the argument.
pub(super) static LEAD_IN: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:please\s+|kindly\s+|can you\s+|could you\s+)*(?:(?:remember|note|memori[sz]e|store|save|write down)(?:\s+that)?|(?:recall|what do you (?:know|remember) about|remind me (?:of|about)|tell me about|search(?:\s+(?:for|memory for))?|look up|find)|broadcast|send|say|count (?:the )?\w+ (?:in|of)|summari[sz]e)[:\s]+",
    )
});

/// The parts of a goal that parameters can be filled from.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Slots {
    values: BTreeMap<&'static str, Vec<Value>>,
}

impl Slots {
    /// Finds the slots of `goal`. Names: `quoted url email did cid path number expression
    /// json code place after text rest name goal`; `rest` is what follows the first word, `name` what looks like a name.
    #[must_use]
    pub fn parse(goal: &str) -> Self {
        let mut values: BTreeMap<&'static str, Vec<Value>> = BTreeMap::new();
        let mut add =
            |name: &'static str, value: Value| values.entry(name).or_default().push(value);
        let (document, outside) = match document(goal) {
            Some((document, outside)) => (Some(document), outside),
            None => (None, goal.to_owned()),
        };
        for found in QUOTED.captures_iter(&outside) {
            if let Some(text) = (1..=3).find_map(|group| found.get(group)) {
                add("quoted", json!(text.as_str()));
            }
        }
        for (name, regex) in [
            ("url", &URL),
            ("email", &EMAIL),
            ("did", &DID),
            ("cid", &CID),
        ] {
            for found in regex.find_iter(goal) {
                let text = found
                    .as_str()
                    .trim_end_matches(['.', ',', ';', ':', '!', '?', ')']);
                add(name, json!(text));
            }
        }
        let bare = without_literals(goal);
        for found in PATH.captures_iter(&URL.replace_all(goal, " ")) {
            if let Some(path) = found.get(1) {
                add(
                    "path",
                    json!(path.as_str().trim_end_matches(['.', '?', '!'])),
                );
            }
        }
        if let Some(place) = PLACE.captures(goal).and_then(|found| found.get(1)) {
            add("place", json!(place.as_str().trim()));
        }
        for found in CODE.find_iter(&DID.replace_all(&outside, " ")) {
            add("code", json!(found.as_str()));
        }
        let without_dids = named(&outside, &DID, "Bob");
        if let Some(text) = AFTER.captures(&without_dids).and_then(|found| found.get(1)) {
            let start = goal.len().checked_sub(text.as_str().len());
            let text = start
                .and_then(|start| goal.get(start..))
                .filter(|rest| *rest == text.as_str());
            if let Some(text) = text {
                add("after", json!(text.trim().trim_end_matches('.')));
            }
        }
        for found in NUMBER.find_iter(&bare) {
            if let Ok(number) = found.as_str().replace(',', ".").parse::<f64>() {
                add("number", number_value(number));
            }
        }
        if let Some(expression) = expression(goal).filter(|_| !IN_WORDS.is_match(goal)) {
            add("expression", json!(expression));
        }
        if let Some(document) = document {
            add("json", document);
        }
        let text = match orders::note(goal) {
            None => LEAD_IN.replace(goal, ""),
            Some(note) => note.into(),
        };
        let text = text.trim().trim_end_matches(['.', '?', '!']).trim();
        if !text.is_empty() {
            add("text", json!(text));
        }
        let order = POLITE.replace(goal, "");
        if let Some((verb, rest)) = order.trim().split_once(char::is_whitespace) {
            let rest = rest.trim().trim_end_matches(['.', '?', '!']).trim();
            if !rest.is_empty() && verb.chars().all(char::is_alphabetic) {
                add("rest", json!(rest));
            }
        }
        for found in NAME.captures_iter(order.trim()) {
            if let Some(name) = found.get(1).filter(|name| name.as_str() != "I") {
                add("name", json!(name.as_str()));
            }
        }
        add("goal", json!(goal.trim()));
        Self { values }
    }

    /// The first value of a slot.
    #[must_use]
    pub fn first(&self, name: &str) -> Option<&Value> {
        self.values.get(name).and_then(|values| values.first())
    }

    /// Whether `done` mentions every name in the goal: a time alone does not answer "the time in Tokyo".
    #[must_use]
    pub fn names_are_in(&self, done: &str) -> bool {
        let done = done.to_lowercase();
        let names = self.values.get("name").into_iter().flatten();
        let mut names = names.filter_map(Value::as_str);
        names.all(|name| done.contains(&name.to_lowercase()))
    }

    /// Every slot with its values.
    pub(super) fn all(&self) -> impl Iterator<Item = (&'static str, &Vec<Value>)> {
        self.values.iter().map(|(slot, values)| (*slot, values))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Whether the text says more than what is quoted in it.
    pub(super) fn quotes_in_passing(&self) -> bool {
        let text = |slot| self.first(slot).and_then(Value::as_str);
        let marks = ['"', '“', '”', '\''];
        text("text").is_some_and(|all| text("quoted") != Some(all.trim_matches(marks)))
    }
}

/// `goal` with quoted texts, URLs, mail addresses, DIDs, CIDs and paths blanked out. What is left shows the kind
/// of goal, without its private data.
#[must_use]
pub fn without_literals(goal: &str) -> String {
    let mut text = QUOTED.replace_all(goal, " ").into_owned();
    for regex in [&URL, &EMAIL, &DID, &CID, &PATH] {
        text = regex.replace_all(&text, " ").into_owned();
    }
    text
}

/// `goal` with placeholder words for the literals of the slots that are `replaced`. Addresses, documents and the
/// like say nothing about the intent, and a model mistakes a long one for the goal's subject.
#[must_use]
pub fn in_words(goal: &str, replaced: impl Fn(&str) -> bool) -> String {
    let mut text = match document(goal).filter(|_| replaced("json")) {
        Some((_, outside)) => outside,
        None => goal.to_owned(),
    };
    for (slot, regex, word) in [
        ("url", &URL, "the web page"),
        ("email", &EMAIL, "Bob"),
        ("did", &DID, "Bob"),
        ("cid", &CID, "the file"),
        ("path", &PATH, " the file"),
        ("code", &CODE, "this code"),
    ] {
        if replaced(slot) {
            text = named(&text, regex, word);
        }
    }
    text
}

/// Replaces each match of `regex` in `text` with `word`. Trailing punctuation is kept.
fn named(text: &str, regex: &Regex, word: &str) -> String {
    let name = |found: &regex::Captures<'_>| {
        let found = found.get(0).map_or("", |found| found.as_str());
        let bare = found.trim_end_matches(['.', ',', ';', ':', '!', '?', ')']);
        format!("{word}{}", found.get(bare.len()..).unwrap_or_default())
    };
    regex.replace_all(text, name).into_owned()
}

/// The placeholder words for a slot's value, as in [`in_words`].
#[must_use]
pub(super) fn word_for(slot: &str) -> Option<&'static str> {
    Some(match slot {
        "url" => "the web page",
        "email" | "did" => "Bob",
        "cid" | "path" => "the file",
        "json" => "this document",
        "code" => "this code",
        _ => return None,
    })
}

/// The first JSON object or array in a text, and the text with a placeholder instead of it.
fn document(text: &str) -> Option<(Value, String)> {
    let starts = text.match_indices(['{', '[']);
    let mut found = starts.filter_map(|(at, _)| {
        let rest = text.get(at..)?;
        let mut values = serde_json::Deserializer::from_str(rest).into_iter();
        let value: Value = values.next()?.ok()?;
        let after = rest.get(values.byte_offset()..)?;
        let is_credential = value.get("credentialSubject").is_some()
            || value
                .get("type")
                .is_some_and(|kind| kind.to_string().contains("Credential"));
        let word = if is_credential {
            "credential"
        } else {
            "document"
        };
        Some((value, format!("{}this {word}{after}", text.get(..at)?)))
    });
    found.next()
}

fn number_value(number: f64) -> Value {
    if number.fract() == 0.0 && number.abs() < 9.0e15 {
        json!(number as i64)
    } else {
        json!(number)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn first(goal: &str, slot: &str) -> Option<Value> {
        Slots::parse(goal).first(slot).cloned()
    }

    #[test]
    fn slots_are_found() {
        assert_eq!(
            first("What is 12 * (3 + 4)?", "expression"),
            Some(json!("12 * (3 + 4)"))
        );
        assert_eq!(
            first("what is 12 plus 30", "expression"),
            Some(json!("12 + 30"))
        );
        assert_eq!(
            first("compute 15% of 80", "expression"),
            Some(json!("15% of 80"))
        );
        assert_eq!(
            first("square root of 144 please", "expression"),
            Some(json!("sqrt(144)"))
        );
        assert_eq!(first("Meet at 10", "expression"), None);
        assert_eq!(first("report anything above 80%", "expression"), None);
        assert_eq!(
            first("fetch https://example.org/a?b=1.", "url"),
            Some(json!("https://example.org/a?b=1"))
        );
        assert_eq!(
            first("say \"hello there\" now", "quoted"),
            Some(json!("hello there"))
        );
        assert_eq!(
            first("Remember that the key is under the mat.", "text"),
            Some(json!("the key is under the mat"))
        );
        assert_eq!(
            first("read /etc/hostname.", "path"),
            Some(json!("/etc/hostname"))
        );
        assert_eq!(first("wait 2.5 seconds", "number"), Some(json!(2.5)));
        assert_eq!(
            first("What time is it in new york right now?", "place"),
            Some(json!("new york"))
        );
        assert_eq!(first("What is the date in 3 days?", "place"), None);
        let told = "Write to did:key:z6Mk: see you at 8:30";
        assert_eq!(first(told, "after"), Some(json!("see you at 8:30")));
        let signed = "Sign {\"vote\": [1, \"yes\"]} for \"the board\"";
        assert_eq!(first(signed, "json"), Some(json!({"vote": [1, "yes"]})));
        assert_eq!(first(signed, "quoted"), Some(json!("the board")));
    }

    proptest! {
        #[test]
        fn parsing_never_panics(goal in ".{0,120}") {
            let _ = Slots::parse(&goal);
            let _ = without_literals(&goal);
        }
    }

    #[test]
    fn a_long_sentence_without_spaces_is_no_signature() {
        assert!(!Slots::parse(&"今天天气很好".repeat(8)).has("code"));
        assert!(Slots::parse(&format!("Check {}", "a1B2".repeat(12))).has("code"));
    }

    #[test]
    fn mail_addresses_are_found_in_any_script() {
        for address in [
            "a.b+c@d-e.example",
            "jörg@bücher.example",
            "иван@почта.example",
            "用户@例子.example",
        ] {
            let slots = Slots::parse(&format!("Write to “{address}”, please"));
            assert_eq!(slots.first("email"), Some(&json!(address)));
        }
    }
}
