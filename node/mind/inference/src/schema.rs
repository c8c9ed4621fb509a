//! Adapts tool schemas so that strict servers accept them. The node checks each call against the full schema, so
//! dropping a constraint here lets no invalid call through.

use serde_json::{Value, json};

/// Keywords removed from the top level of a schema. OpenAI rejects the whole request for the first five, and
/// strict servers do not support `patternProperties`.
const NOT_AT_THE_TOP: [&str; 6] = [
    "anyOf",
    "oneOf",
    "allOf",
    "not",
    "enum",
    "patternProperties",
];
/// Keywords that define a value's type.
const TELLING: [&str; 6] = ["type", "anyOf", "oneOf", "allOf", "$ref", "const"];
/// The types given to an unconstrained value. `array` is left out because it would need an `items` schema.
const ANY: [&str; 4] = ["object", "string", "number", "boolean"];

/// The version of a tool's parameter `schema` that is sent to the model.
pub(super) fn parameters(schema: &Value) -> Value {
    let mut top = schema.as_object().cloned().unwrap_or_default();
    top.retain(|word, _| !NOT_AT_THE_TOP.contains(&word.as_str()));
    top.insert("type".into(), json!("object"));
    top.entry("properties").or_insert_with(|| json!({}));
    let mut schema = Value::Object(top);
    name_types(&mut schema);
    schema
}

/// Gives every value within `schema` a type, without which llama.cpp refuses the request.
fn name_types(schema: &mut Value) {
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.values_mut().for_each(name_type);
    }
    if let Some(items) = schema.get_mut("items") {
        name_type(items);
    }
}

fn name_type(value: &mut Value) {
    // `true` stands for any value.
    if *value == true {
        *value = json!({});
    }
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    if !TELLING.iter().any(|word| fields.contains_key(*word)) {
        match fields.get("enum").and_then(Value::as_array) {
            None => fields.insert("type".into(), json!(ANY)),
            Some(values) if values.iter().all(Value::is_string) => {
                fields.insert("type".into(), json!("string"))
            }
            Some(_) => None,
        };
    }
    if fields.get("type").is_some_and(|kind| kind == "array") {
        fields.entry("items").or_insert_with(|| json!({}));
    }
    name_types(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_strict_servers_refuse_is_left_out() {
        let schema = json!({
            "type": "object", "required": ["critique"], "additionalProperties": false,
            "properties": {"critique": {"type": "string"}, "delta": {"anyOf": [{"type": "object"}]}},
            "patternProperties": {"^x$": {}},
            "anyOf": [{"required": ["delta"]}],
        });
        assert_eq!(
            parameters(&schema),
            json!({
                "type": "object", "required": ["critique"], "additionalProperties": false,
                "properties": {"critique": {"type": "string"}, "delta": {"anyOf": [{"type": "object"}]}},
            })
        );
        let none = json!({"type": "object", "properties": {}});
        assert_eq!(parameters(&Value::Null), none);
        assert_eq!(parameters(&json!({"type": "object"})), none);
    }

    #[test]
    fn every_value_has_a_type() {
        let schema = json!({"properties": {
            "artifact": {"description": "any JSON"},
            "part": {"enum": ["cpu", "disk"]},
            "level": {"enum": [1, "high"]},
            "list": {"type": "array"},
            "nested": {"type": "object", "properties": {"deep": true}},
        }});
        let typed = &parameters(&schema)["properties"];
        assert_eq!(
            typed["artifact"],
            json!({"description": "any JSON", "type": ANY})
        );
        assert_eq!(typed["part"]["type"], "string");
        assert_eq!(typed["level"], json!({"enum": [1, "high"]}));
        assert_eq!(typed["list"]["items"]["type"], json!(ANY));
        assert_eq!(typed["nested"]["properties"]["deep"]["type"], json!(ANY));
    }
}
