//! Tokenises text using a model's `tokenizer.json`.

use std::path::Path;

use rten_text::{
    Tokenizer,
    normalizers::{Bert, BertOptions, Normalizer},
};
use serde_json::Value;

use crate::error::ModelFault;

/// Turns texts into tokens and back. Input that looks like a control token is treated as plain text.
pub(crate) struct Tokens {
    tokenizer: Tokenizer,
    /// Applied here: `rten-text` 0.27 can panic when it maps tokens back through a normalizer of its own.
    normalizer: Option<Bert>,
    /// The size of the model's vocabulary.
    known: u32,
    /// Replaces tokens unknown to the model. It is a space, so that fields split by a barcode separator stay
    /// apart.
    unknown: u32,
    /// Control tokens, such as `<|im_end|>`.
    controls: Vec<u32>,
}

impl Tokens {
    /// Reads `tokenizer.json`.
    ///
    /// # Errors
    /// [`ModelFault::Damaged`] if it is not a tokenizer file, or of an unsupported kind.
    pub(crate) fn open(path: &Path) -> Result<Self, ModelFault> {
        let damaged = |reason: String| ModelFault::damaged(path, &reason);
        let text = std::fs::read(path).map_err(|error| ModelFault::file(path, &error))?;
        let mut file: Value =
            serde_json::from_slice(&text).map_err(|error| damaged(error.to_string()))?;
        let known = complete(&mut file).ok_or_else(|| damaged("it has no vocabulary".into()))?;
        let normalizer = take_normalizer(&mut file);
        let tokenizer =
            Tokenizer::from_json(&file.to_string()).map_err(|error| damaged(error.to_string()))?;
        let space = tokenizer
            .encode(" ", None)
            .map(|space| space.into_token_ids());
        let unknown = match space.as_deref() {
            Ok([space]) if *space < known => *space,
            _ => 0,
        };
        let controls = file["added_tokens"].as_array().into_iter().flatten();
        let controls = controls.filter_map(|token| u32::try_from(token["id"].as_u64()?).ok());
        Ok(Self {
            controls: controls.collect(),
            tokenizer,
            normalizer,
            known,
            unknown,
        })
    }

    /// The token ids of `text`, between the model's start and end tokens if it has any.
    pub(crate) fn read(&self, text: &str) -> Result<Vec<u32>, ModelFault> {
        let normal = self.normalizer.as_ref().map(|bert| bert.normalize(text));
        let normal = normal.transpose().map_err(ModelFault::engine)?;
        let text = normal.as_ref().map_or(text, |(text, _)| text);
        let encoded = self.tokenizer.encode(text, None);
        let mut tokens = encoded.map_err(ModelFault::engine)?.into_token_ids();
        for token in tokens.iter_mut().filter(|token| **token >= self.known) {
            *token = self.unknown;
        }
        Ok(tokens)
    }

    /// The token of this name, such as `<|im_end|>`.
    pub(crate) fn control(&self, name: &str) -> Option<u32> {
        self.tokenizer.get_token_id(name).ok()
    }

    /// The bytes of each token of a byte-level vocabulary. Control tokens begin with 0xFF, as grammars expect.
    pub(crate) fn vocabulary(&self) -> Vec<Vec<u8>> {
        let bytes = rten_text::models::char_to_byte();
        let word = |token: u32| {
            let letters = self
                .tokenizer
                .model()
                .get_token_str(token)
                .unwrap_or_default();
            let word = letters.chars().filter_map(|c| bytes.get(&c).copied());
            let mark = self.controls.contains(&token).then_some(0xff);
            mark.into_iter().chain(word).collect()
        };
        (0..self.known).map(word).collect()
    }

    /// The text of `tokens`; `None` where they end within a character.
    pub(crate) fn text(&self, tokens: &[u32]) -> Option<String> {
        self.tokenizer.decode(tokens).ok()
    }
}

/// Takes BERT's normalizer out of a tokenizer's file, if it has that one.
fn take_normalizer(file: &mut Value) -> Option<Bert> {
    let entry = file.get_mut("normalizer");
    let entry = entry
        .filter(|entry| entry["type"] == "BertNormalizer")?
        .take();
    let lowercase = entry["lowercase"] == true;
    Some(Bert::new(BertOptions {
        lowercase,
        strip_accents: entry["strip_accents"].as_bool().unwrap_or(lowercase),
    }))
}

/// Adds what the tokenizer library requires but some files omit: fields with default values, and a token for every
/// byte, even those that never occur in text. Returns the size of the model's vocabulary.
fn complete(file: &mut Value) -> Option<u32> {
    let model = file.get_mut("model")?.as_object_mut()?;
    model.entry("ignore_merges").or_insert(false.into());
    let is_bytes = model.get("type").is_some_and(|kind| kind == "BPE");
    let vocabulary = model.get_mut("vocab")?.as_object_mut()?;
    let known = vocabulary.values().filter_map(Value::as_u64).max()? + 1;
    if is_bytes {
        // A byte is written as a printable character: its own, or one of those from 256 on.
        let own = |byte: &u32| matches!(byte, 0x21..=0x7e | 0xa1..=0xac | 0xae..=0xff);
        let bytes = (0..256).filter(own).chain(256..256 + 68);
        let letters = bytes.filter_map(char::from_u32).map(String::from);
        let missing: Vec<String> = letters
            .filter(|letter| !vocabulary.contains_key(letter))
            .collect();
        for (letter, token) in missing.into_iter().zip(known..) {
            vocabulary.insert(letter, token.into());
        }
    }
    u32::try_from(known).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, json};

    use super::*;

    #[test]
    fn texts_are_normalized_before_the_tokenizer_sees_them() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokenizer.json");
        let file = json!({"added_tokens": [],
            "normalizer": {"type": "BertNormalizer", "lowercase": true, "strip_accents": null},
            "pre_tokenizer": {"type": "BertPreTokenizer"},
            "model": {"type": "WordPiece", "vocab": {"[CLS]": 0, "[SEP]": 1, "[UNK]": 2, "cafe": 3}}});
        std::fs::write(&path, file.to_string()).unwrap();
        let tokens = Tokens::open(&path).unwrap();
        assert_eq!(tokens.read("Caf\u{e9}").unwrap(), [0, 3, 1]);
        let alone = tokens.tokenizer.encode("Caf\u{e9}", None).unwrap();
        assert_eq!(alone.token_ids(), [0, 2, 1], "it must have no normalizer");
    }

    #[test]
    fn what_a_vocabulary_lacks_keeps_its_place() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokenizer.json");
        // "Ġ" is a space; the separator 1D has no token.
        let vocabulary = ["a", "b", "\u{120}"].iter().zip(0..);
        let vocabulary: Map<String, Value> = vocabulary
            .map(|(token, id)| ((*token).to_owned(), json!(id)))
            .collect();
        let file = json!({"added_tokens": [], "normalizer": null,
            "pre_tokenizer": {"type": "ByteLevel", "use_regex": true},
            "model": {"type": "BPE", "vocab": vocabulary, "merges": []}});
        std::fs::write(&path, file.to_string()).unwrap();
        let tokens = Tokens::open(&path).unwrap();
        assert_eq!(tokens.read("a\u{1d}b").unwrap(), [0, 2, 1]);
    }
}
