//! Tokenises text using a model's `tokenizer.json`, with the library that the models were trained with.

use std::path::Path;

use tokenizers::{ModelWrapper, Tokenizer};

use crate::error::ModelFault;

/// A space, as a byte-level vocabulary writes it.
const SPACE: &str = "\u{120}";

/// Turns texts into tokens and back. Input that looks like a control token is treated as plain text.
pub(crate) struct Tokens {
    tokenizer: Tokenizer,
}

impl Tokens {
    /// Reads `tokenizer.json`.
    ///
    /// # Errors
    /// [`ModelFault::Damaged`] if it is not a tokenizer file, or of an unsupported kind.
    pub(crate) fn open(path: &Path) -> Result<Self, ModelFault> {
        let damaged = |error: tokenizers::Error| ModelFault::damaged(path, &error.to_string());
        let text = std::fs::read_to_string(path).map_err(|error| ModelFault::file(path, &error))?;
        let mut tokenizer: Tokenizer = text.parse().map_err(damaged)?;
        // Callers split long texts themselves, and batch only texts of equal length.
        tokenizer.with_truncation(None).map_err(damaged)?;
        tokenizer.with_padding(None);
        tokenizer.set_encode_special_tokens(true);
        // A byte without a token would vanish, and join the fields that a barcode separator keeps apart.
        if let ModelWrapper::BPE(model) = tokenizer.get_model()
            && model.unk_token.is_none()
        {
            let mut model = model.clone();
            model.unk_token = Some(SPACE.to_owned());
            tokenizer.with_model(model);
        }
        Ok(Self { tokenizer })
    }

    /// The token ids of `text`, between the model's start and end tokens if it has any.
    pub(crate) fn read(&self, text: &str) -> Result<Vec<u32>, ModelFault> {
        let encoded = self.tokenizer.encode_fast(text, true);
        Ok(encoded.map_err(ModelFault::engine)?.get_ids().to_vec())
    }

    /// The token of this name, such as `<|im_end|>`.
    pub(crate) fn control(&self, name: &str) -> Option<u32> {
        self.tokenizer.token_to_id(name)
    }

    /// The bytes of each token of a byte-level vocabulary. Control tokens begin with 0xFF, as grammars expect.
    pub(crate) fn vocabulary(&self) -> Vec<Vec<u8>> {
        let controls = self.tokenizer.get_added_tokens_decoder();
        let word = |token: u32| {
            let mark = controls.contains_key(&token).then_some(0xff);
            mark.into_iter().chain(self.bytes(token)).collect()
        };
        let size = self.tokenizer.get_vocab_size(true);
        (0..).take(size).map(word).collect()
    }

    /// The text of `tokens` of a byte-level vocabulary; `None` where they end within a character.
    pub(crate) fn text(&self, tokens: &[u32]) -> Option<String> {
        let bytes = tokens.iter().flat_map(|token| self.bytes(*token));
        String::from_utf8(bytes.collect()).ok()
    }

    fn bytes(&self, token: u32) -> Vec<u8> {
        let letters = self.tokenizer.id_to_token(token).unwrap_or_default();
        letters.chars().filter_map(byte_of).collect()
    }
}

/// The byte that `letter` stands for in a byte-level vocabulary: printable bytes are written as themselves, and
/// the others, in order, as the characters from U+0100 on.
fn byte_of(letter: char) -> Option<u8> {
    let is_printable = |byte: &u8| matches!(byte, 0x21..=0x7e | 0xa1..=0xac | 0xae..=0xff);
    match (letter as usize).checked_sub(0x100) {
        Some(place) => (0..=u8::MAX).filter(|byte| !is_printable(byte)).nth(place),
        None => u8::try_from(letter).ok(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Map, Value, json};

    use super::*;

    fn numbered(words: &[&str]) -> Map<String, Value> {
        let words = words.iter().map(|word| (*word).to_owned());
        words.zip((0..).map(Value::from)).collect()
    }

    /// A tokenizer's file with the settings of the BERT models, and ten tokens.
    pub(crate) fn word_pieces() -> Value {
        let words = [
            "<s>", "</s>", "[UNK]", "cafe", "gruß", "##e", "天", "气", "?", "a",
        ];
        json!({
            "truncation": {"max_length": 8, "strategy": "LongestFirst", "stride": 0},
            "padding": {"strategy": {"Fixed": 8}, "direction": "Right", "pad_id": 2,
                "pad_type_id": 0, "pad_token": "[UNK]"},
            "normalizer": {"type": "BertNormalizer", "clean_text": true,
                "handle_chinese_chars": true, "lowercase": true, "strip_accents": null},
            "pre_tokenizer": {"type": "BertPreTokenizer"},
            "post_processor": {"type": "BertProcessing", "cls": ["<s>", 0], "sep": ["</s>", 1]},
            "model": {"type": "WordPiece", "unk_token": "[UNK]", "continuing_subword_prefix": "##",
                "max_input_chars_per_word": 100, "vocab": numbered(&words)}})
    }

    fn open(file: &Value) -> Result<Tokens, ModelFault> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("tokenizer.json");
        std::fs::write(&path, file.to_string()).unwrap();
        Tokens::open(&path)
    }

    fn byte_level(words: &[&str]) -> Tokens {
        let file = json!({
            "pre_tokenizer": {"type": "ByteLevel", "add_prefix_space": false, "trim_offsets": true},
            "model": {"type": "BPE", "vocab": numbered(words), "merges": []}});
        open(&file).unwrap()
    }

    #[test]
    fn texts_are_normalized_and_chinese_is_split_into_characters() {
        let tokens = open(&word_pieces()).unwrap();
        assert_eq!(tokens.read("Café Grüße").unwrap(), [0, 3, 4, 5, 1]);
        assert_eq!(tokens.read("天气好?").unwrap(), [0, 6, 7, 2, 8, 1]);
    }

    #[test]
    fn a_text_is_neither_cut_nor_padded() {
        let tokens = open(&word_pieces()).unwrap();
        assert_eq!(tokens.read("").unwrap(), [0, 1]);
        assert_eq!(tokens.read(&"a ".repeat(30)).unwrap().len(), 32);
    }

    #[test]
    fn what_a_vocabulary_lacks_keeps_its_place() {
        let tokens = byte_level(&["a", "b", SPACE]);
        assert_eq!(tokens.read("a\u{1d}b").unwrap(), [0, 2, 1]);
    }

    #[test]
    fn half_a_character_is_no_text() {
        // The two bytes of "ß", C3 and 9F.
        let tokens = byte_level(&["\u{c3}", "\u{141}", SPACE]);
        assert_eq!(tokens.read("ß ").unwrap(), [0, 1, 2]);
        assert_eq!(tokens.text(&[0]), None);
        assert_eq!(tokens.text(&[0, 1, 2]).as_deref(), Some("ß "));
        assert_eq!(tokens.vocabulary(), [[0xc3], [0x9f], [b' ']]);
    }

    #[test]
    fn what_is_no_tokenizer_is_refused() {
        let refused = open(&json!({"model": 1}));
        assert!(matches!(refused, Err(ModelFault::Damaged { .. })));
    }
}
