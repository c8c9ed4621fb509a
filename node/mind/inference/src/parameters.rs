//! Has a small model write the parameters for one tool, guided by examples and constrained by the tool's schema.

use pagi_api::tools::ToolInfo;
use pagi_model::spaced;
use serde_json::{Map, Value, json};

use super::{ChatModel, ModelError, Question};

/// Maximum length of a description shown to the model, in bytes.
const MAX_DESCRIPTION_BYTES: usize = 200;
/// Maximum number of examples shown to the model.
const MAX_EXAMPLES: usize = 3;
/// Maximum length of the generated parameters, in tokens.
const MAX_TOKENS: u32 = 400;

impl ChatModel {
    /// The parameters for a call of `tool` that does what `request` asks; the tool's examples are shown first. The
    /// `given` parameters stay as they are. `None` if the model did not finish.
    pub async fn parameters(
        &self,
        tool: &ToolInfo,
        request: &str,
        given: &Map<String, Value>,
    ) -> Result<Option<Map<String, Value>>, ModelError> {
        let question = Question {
            messages: &conversation(tool, request),
            schema: Some(&with_given(&tool.parameters, given)),
            max_tokens: Some(MAX_TOKENS),
            ..Question::default()
        };
        let turn = self.ask(question, &mut |_| {}).await?;
        Ok(serde_json::from_str(&turn.text).ok())
    }
}

/// `schema` with the `given` values as constants. They come first, and then what else is required.
fn with_given(schema: &Value, given: &Map<String, Value>) -> Value {
    let mut required: Vec<Value> = given.keys().map(|name| json!(name)).collect();
    let named = schema["required"].as_array().into_iter().flatten();
    required.extend(
        named
            .filter(|name| name.as_str().is_some_and(|name| !given.contains_key(name)))
            .cloned(),
    );
    let all = schema["properties"].as_object().into_iter().flatten();
    let mut open: Vec<(&String, &Value)> =
        all.filter(|(name, _)| !given.contains_key(*name)).collect();
    open.sort_by_key(|(name, _)| !required.contains(&json!(name)));
    let fixed = given
        .iter()
        .map(|(name, value)| (name.clone(), json!({"const": value})));
    let open = open
        .into_iter()
        .map(|(name, property)| (name.clone(), property.clone()));
    let mut schema = schema.as_object().cloned().unwrap_or_default();
    schema.insert("type".into(), json!("object"));
    schema.insert("properties".into(), fixed.chain(open).collect());
    schema.insert("required".into(), required.into());
    schema.into()
}

/// The prompt. Its prefix is the same for all requests, so that the model has to process it only once.
fn conversation(tool: &ToolInfo, request: &str) -> Vec<Value> {
    let short = |text: &str| {
        text.split_at(text.floor_char_boundary(MAX_DESCRIPTION_BYTES))
            .0
            .to_owned()
    };
    let mut about = format!("The tool is `{}`: {}", tool.name, short(&tool.description));
    for (name, property) in tool.parameters["properties"]
        .as_object()
        .into_iter()
        .flatten()
    {
        let description = property["description"]
            .as_str()
            .unwrap_or("as its name says");
        about.push_str(&format!("\n- {name}: {}", short(description)));
    }
    let say = |role: &str, text: &str| json!({"role": role, "content": text});
    let rules = "You fill in the parameters of a tool. Answer with JSON alone. Take all values from the request.";
    // The description comes from the tool's author, so it does not go into the system message.
    let mut messages = vec![
        say("system", rules),
        say("user", &about),
        say("assistant", "Ready."),
    ];
    let filled = tool.examples.iter().filter_map(|example| {
        let parameters = example.parameters.as_ref()?;
        (*parameters != json!({})).then_some((&example.request, parameters))
    });
    for (request, parameters) in filled.take(MAX_EXAMPLES) {
        messages.push(say("user", request));
        messages.push(say("assistant", &spaced(parameters)));
    }
    messages.push(say("user", request));
    messages
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_given_is_fixed_and_comes_first() {
        let schema = json!({"required": ["body", "to"], "properties":
            {"urgent": {"type": "boolean"}, "body": {"type": "string"}, "to": {"type": "string"}}});
        let given = Map::from_iter([("to".to_owned(), json!("Bob"))]);
        let fixed = with_given(&schema, &given);
        let names: Vec<&String> = fixed["properties"].as_object().unwrap().keys().collect();
        assert_eq!(names, ["to", "body", "urgent"]);
        assert_eq!(fixed["properties"]["to"], json!({"const": "Bob"}));
        assert_eq!(fixed["required"], json!(["to", "body"]));
    }
}
