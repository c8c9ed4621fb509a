//! Writes JSON that fits a schema: the model may choose only among the tokens that the schema allows.
//!
//! A small model can often fill in a field even though it cannot write valid JSON. The grammar comes from
//! `llguidance`. Text that the schema forces is fed in as input instead of being generated, which is faster.

use std::sync::Arc;

use llguidance::{
    Matcher, ParserFactory,
    api::TopLevelGrammar,
    toktrie::{ApproximateTokEnv, InferenceCapabilities, TokEnv, TokRxInfo, TokTrie},
};
use serde_json::{Map, Value, json};

use crate::{
    error::ModelFault,
    language::{End, Language, best},
    tokens::Tokens,
};

/// Schema keywords that are passed on unchanged. The others help little or are rejected by the grammar; the caller
/// validates the call against the full schema.
const KEPT: [&str; 8] = [
    "type", "enum", "const", "required", "minimum", "maximum", "minItems", "maxItems",
];
/// The largest `maxLength` that is kept, in characters. Larger ones are dropped because the grammar grows with
/// them.
const MAX_COUNTED_CHARS: u64 = 64;

/// Makes grammars for one vocabulary.
pub(crate) struct Grammars(ParserFactory);

impl Grammars {
    /// Creates the factory for the vocabulary `tokens`. `end` is the token that ends an answer.
    pub(crate) fn new(tokens: &Tokens, end: u32) -> Result<Self, ModelFault> {
        let words = tokens.vocabulary();
        let trie = TokTrie::from(&TokRxInfo::new(words.len() as u32, end), &words);
        let environment: TokEnv = Arc::new(ApproximateTokEnv::new(trie));
        let factory = ParserFactory::new(&environment, InferenceCapabilities::default(), &[]);
        let mut factory = factory.map_err(ModelFault::engine)?;
        factory.quiet();
        Ok(Self(factory))
    }

    fn matcher(&self, schema: &Value) -> Result<Matcher, ModelFault> {
        let mut schema = schema.clone();
        // The spacing that models saw in training.
        schema["x-guidance"] = json!({"item_separator": ", ", "key_separator": ": ",
            "whitespace_flexible": false, "lenient": true});
        let parser = self
            .0
            .create_parser(TopLevelGrammar::from_json_schema(schema));
        let parser = parser.map_err(|error| ModelFault::Schema(error.to_string()))?;
        Ok(Matcher::new(Ok(parser)))
    }
}

/// Reduces `schema` to what a grammar supports. `place` is the JSON pointer at which the result will be embedded;
/// references are rewritten to match.
pub(crate) fn simplified(schema: &Value, place: &str) -> Value {
    let inner = |schema: &Value| simplified(schema, place);
    let mut simple = Map::new();
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        let (keyword, value) = match (keyword.as_str(), value) {
            ("properties" | "$defs" | "definitions", Value::Object(named)) => {
                let named = named.iter().map(|(name, one)| (name.clone(), inner(one)));
                (keyword.as_str(), named.collect())
            }
            ("anyOf" | "oneOf", Value::Array(some)) => ("anyOf", some.iter().map(inner).collect()),
            ("allOf", Value::Array(all)) => ("allOf", all.iter().map(inner).collect()),
            ("items", Value::Object(_)) => ("items", inner(value)),
            ("$ref", Value::String(path)) => match path.strip_prefix('#') {
                Some(path) => ("$ref", json!(format!("#{place}{path}"))),
                None => continue,
            },
            ("maxLength", _) if value.as_u64().is_some_and(|n| n <= MAX_COUNTED_CHARS) => {
                ("maxLength", value.clone())
            }
            (kept, _) if KEPT.contains(&kept) => (kept, value.clone()),
            _ => continue,
        };
        simple.insert(keyword.to_owned(), value);
    }
    if let Some(Value::Object(properties)) = simple.get("properties") {
        let mut required = simple
            .get("required")
            .and_then(Value::as_array)
            .into_iter()
            .flatten();
        let is_listed = |name: &Value| {
            name.as_str()
                .is_some_and(|name| properties.contains_key(name))
        };
        // A model invents extra fields if it is allowed to.
        if required.all(is_listed) {
            simple.insert("additionalProperties".into(), false.into());
        }
    }
    simple.into()
}

impl Language {
    /// Generates JSON for a [`simplified`] `schema`, appending at most `most` tokens to `text`.
    ///
    /// # Errors
    /// [`ModelFault::Schema`], and those of [`Language::next`].
    pub(crate) fn write_json(
        &mut self,
        text: &mut Vec<u32>,
        schema: &Value,
        most: usize,
        stopped: &dyn Fn() -> bool,
    ) -> Result<(String, End), ModelFault> {
        let mut matcher = self.grammars()?.matcher(schema)?;
        let end = self.end()?;
        let begun = text.len();
        let limit = begun + self.room(begun)?.min(most);
        let mut ending = End::Said;
        while !matcher.is_stopped() {
            if let Ok(forced) = String::from_utf8(matcher.compute_ff_bytes()) {
                let mut forced = self.tokens().read(&forced)?;
                // The last token may be the beginning of a longer one.
                forced.pop();
                let taken = matcher.try_consume_tokens(&forced);
                text.extend(forced.iter().take(taken.map_err(ModelFault::engine)?));
            }
            if text.len() >= limit {
                ending = End::Limit;
                break;
            }
            let token = best_allowed(&mut matcher, self.next(text, stopped)?)?;
            if token == end {
                break;
            }
            matcher.consume_token(token).map_err(ModelFault::engine)?;
            text.push(token);
        }
        let written = self.tokens().text(text.get(begun..).unwrap_or_default());
        Ok((written.unwrap_or_default(), ending))
    }
}

/// The token with the highest score among those that the grammar allows.
fn best_allowed(matcher: &mut Matcher, mut scores: Vec<f32>) -> Result<u32, ModelFault> {
    let token = best(&scores);
    // The model's top choice is usually allowed, and checking one token is much faster than checking all.
    if matcher
        .validate_tokens(&[token])
        .map_err(ModelFault::engine)?
        == 1
    {
        return Ok(token);
    }
    let allowed = matcher.compute_mask_or_eos().map_err(ModelFault::engine)?;
    for (token, score) in scores.iter_mut().enumerate() {
        if token >= allowed.len() || !allowed.is_allowed(token as u32) {
            *score = f32::NEG_INFINITY;
        }
    }
    Ok(best(&scores))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_keeps_its_shape_and_its_references_follow_it() {
        let schema = json!({"type": "object", "title": "A call", "required": ["pattern"],
            "properties": {
                "pattern": {"type": "string", "pattern": "^(?!\\.)", "maxLength": 4096},
                "place": {"oneOf": [{"$ref": "#/$defs/place"}, {"$ref": "https://example.org/"}]}},
            "$defs": {"place": {"type": "array", "items": {"type": "string", "maxLength": 3}}}});
        let expected = json!({"type": "object", "required": ["pattern"],
            "properties": {
                "pattern": {"type": "string"},
                "place": {"anyOf": [{"$ref": "#/items/$defs/place"}, {}]}},
            "$defs": {"place": {"type": "array", "items": {"type": "string", "maxLength": 3}}},
            "additionalProperties": false});
        assert_eq!(simplified(&schema, "/items"), expected);
    }
}
