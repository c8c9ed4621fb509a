//! The contexts that one credential needs: those that are built in, and those that the user gave.

use std::collections::{BTreeMap, BTreeSet};

use oxrdf::NamedNodeRef;
use serde_json::Value;

use super::ForeignError;
use crate::{
    context::{CREDENTIALS_V2, ED25519_2020},
    proof::cut,
};

/// The context every Verifiable Credential 1.1 starts with.
pub(super) const CREDENTIALS_V1: &str = "https://www.w3.org/2018/credentials/v1";
/// Longest context document, in bytes of JSON.
pub const MAX_CONTEXT_BYTES: usize = 512 * 1024;
/// Longest URL of a context, in bytes.
const MAX_URL: usize = 512;
/// Maximum number of contexts that one credential loads by URL, and of context URLs in the credential itself.
const MAX_CONTEXTS: usize = 32;
/// Most JSON values in the contexts written into a credential. They are processed again for each node.
const MAX_INLINE_VALUES: usize = 256;
/// Maximum bytes of text in the contexts written into a credential. A long prefix is copied into each statement.
const MAX_INLINE_BYTES: usize = 16 * 1024;

const BUILT_IN: [(&str, &str); 4] = [
    (
        CREDENTIALS_V1,
        include_str!("../../contexts/credentials-v1.json"),
    ),
    (
        CREDENTIALS_V2,
        include_str!("../../contexts/credentials-v2.json"),
    ),
    (
        ED25519_2020,
        include_str!("../../contexts/ed25519-2020-v1.json"),
    ),
    (
        "https://w3id.org/security/data-integrity/v2",
        include_str!("../../contexts/data-integrity-v2.json"),
    ),
];

/// Whether the context of this URL is part of the program. No given document takes its place.
#[must_use]
pub fn is_built_in(url: &str) -> bool {
    BUILT_IN.iter().any(|(known, _)| *known == url)
}

/// Checks that `document` can be given as the context of `url`.
///
/// # Errors
/// [`ForeignError::BadContext`].
pub fn check_context(url: &str, document: &Value) -> Result<(), ForeignError> {
    let why = if url.len() > MAX_URL || NamedNodeRef::new(url).is_err() {
        "its name is not an absolute URL of at most 512 bytes"
    } else if document.get("@context").is_none() {
        "it is not a JSON object with a member `@context`"
    } else if document.to_string().len() > MAX_CONTEXT_BYTES {
        "it is longer than 512 KiB"
    } else {
        return Ok(());
    };
    Err(ForeignError::BadContext(why))
}

/// All contexts of one credential.
#[derive(Debug, Default)]
pub(super) struct Contexts {
    /// The documents, by URL.
    pub(super) documents: BTreeMap<String, String>,
    /// Terms that some context defines so that data is dropped, or so that the top node can change.
    pub(super) lossy: BTreeSet<String>,
    /// How many contexts are written into the credential, scoped ones included.
    pub(super) inline: usize,
    /// URLs that were named and are not looked up yet.
    wanted: Vec<String>,
    inline_values: usize,
    inline_bytes: usize,
}

impl Contexts {
    /// Gathers the contexts that `document` names, and those that these name.
    pub(super) fn of(
        document: &Value,
        given: &dyn Fn(&str) -> Option<Value>,
    ) -> Result<Self, ForeignError> {
        let mut all = Self::default();
        all.find_in(document)?;
        let too_many = ForeignError::TooComplex("it has more than 32 contexts");
        if all.wanted.len() > MAX_CONTEXTS {
            return Err(too_many);
        }
        let mut missing = BTreeSet::new();
        while let Some(url) = all.wanted.pop() {
            if all.documents.contains_key(&url) {
                continue;
            }
            let found = match BUILT_IN.iter().find(|(known, _)| *known == url) {
                Some((_, text)) => serde_json::from_str(text).ok(),
                None => given(&url),
            };
            let Some(found) = found else {
                missing.insert(url.chars().take(MAX_URL).collect::<String>());
                continue;
            };
            check_context(&url, &found)?;
            all.scan(&found["@context"]);
            all.documents.insert(url, found.to_string());
            if all.documents.len() > MAX_CONTEXTS {
                return Err(too_many);
            }
        }
        if missing.is_empty() {
            return Ok(all);
        }
        let missing = missing.into_iter().take(MAX_CONTEXTS).collect();
        Err(ForeignError::MissingContexts(missing))
    }

    /// Notes every `@context` in a part of the credential.
    fn find_in(&mut self, value: &Value) -> Result<(), ForeignError> {
        match value {
            Value::Array(items) => items.iter().try_for_each(|item| self.find_in(item)),
            Value::Object(members) => members.iter().try_for_each(|(name, value)| {
                if name != "@context" {
                    return self.find_in(value);
                }
                for context in list(value).iter().filter(|context| !context.is_string()) {
                    self.check_inline("@context", context)?;
                }
                self.scan(value);
                Ok(())
            }),
            _ => Ok(()),
        }
    }

    /// A stranger writes these contexts, so they may only define terms: they cannot reset the protected
    /// ones, or have a large context processed again for each node.
    fn check_inline(&mut self, name: &str, value: &Value) -> Result<(), ForeignError> {
        self.inline += usize::from(name == "@context" && value.is_object());
        self.inline_values += 1;
        self.inline_bytes += name.len() + value.as_str().map_or(0, str::len);
        if self.inline_values > MAX_INLINE_VALUES || self.inline_bytes > MAX_INLINE_BYTES {
            return Err(ForeignError::TooComplex("it defines too many terms itself"));
        }
        match value {
            Value::Array(items) => items
                .iter()
                .try_for_each(|item| self.check_inline(name, item)),
            Value::Object(members) => members
                .iter()
                .try_for_each(|(name, value)| self.check_inline(name, value)),
            _ if matches!(name, "@context" | "@import" | "@propagate") => {
                Err(ForeignError::TooComplex(
                    "a context written into it resets or includes other contexts",
                ))
            }
            // As a prefix or a vocabulary, it would turn harmless names into keywords.
            Value::String(text) if text.starts_with('@') => match (name, text.as_str()) {
                ("@type" | "@container", _) | ("id", "@id") | ("type", "@type") => Ok(()),
                _ => Err(ForeignError::Unsigned(cut(name))),
            },
            _ => Ok(()),
        }
    }

    /// Notes the URLs and the lossy terms of a context (JSON-LD 1.1, section 9.15).
    fn scan(&mut self, context: &Value) {
        for context in list(context) {
            self.wanted.extend(context.as_str().map(str::to_owned));
            for (term, definition) in context.as_object().into_iter().flatten() {
                if term == "@import" {
                    self.scan(definition);
                } else if !term.starts_with('@') && is_lossy(term, definition) {
                    self.lossy.insert(term.clone());
                }
                if let Some(scoped) = definition.get("@context") {
                    self.scan(scoped);
                }
            }
        }
    }
}

fn is_lossy(term: &str, definition: &Value) -> bool {
    let meaningless = match definition.get("@id").unwrap_or(definition) {
        Value::Null => true,
        Value::String(meaning) => {
            let usual = matches!((term, meaning.as_str()), ("id", "@id") | ("type", "@type"));
            // A meaning that is no IRI names a keyword, or another term that may stand for one.
            let alias = !meaning.contains(':') && meaning != term;
            alias && !usual
        }
        _ => false,
    };
    meaningless
        || definition.get("@reverse").is_some()
        || list(&definition["@container"])
            .iter()
            .any(|kind| kind == "@index")
}

/// The items of a list, or the one value that stands for a list.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}
