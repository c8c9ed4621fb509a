//! One real tool call, to see what a model can do.

use std::time::Instant;

use pagi_api::models::ModelTrial;
use pagi_api::tools::{Example, ToolInfo};
use serde_json::{Map, Value, json};

use super::{ChatModel, ModelError};

/// A request that needs the calculator.
const REQUEST: &str = "What is 17 times 23?";

impl ChatModel {
    /// Asks the model to call the calculator, the same way as for a goal.
    ///
    /// # Errors
    /// [`ModelError`].
    pub async fn trial(&self) -> Result<ModelTrial, ModelError> {
        let (start, tool) = (Instant::now(), calculator());
        let (call, told) = if self.is_small() {
            let parameters = self.parameters(&tool, REQUEST, &Map::new()).await?;
            let call = parameters
                .map(|parameters| (tool.name.clone(), Value::from(parameters).to_string()));
            (call, "it did not come to an end".to_owned())
        } else {
            let asked = [json!({"role": "user", "content": REQUEST})];
            let turn = self
                .turn(&asked, std::slice::from_ref(&tool), &mut |_| {})
                .await?;
            let told = match turn.toolless {
                Some(why) => format!("it takes no tools: {why}"),
                None => format!("it answered: {}", turn.text.trim()),
            };
            let call = turn.calls.into_iter().next();
            (call.map(|call| (call.name, call.arguments)), told)
        };
        Ok(ModelTrial {
            model: self.to_string(),
            request: REQUEST.to_owned(),
            calls_tools: call.as_ref().is_some_and(|(name, _)| *name == tool.name),
            right_parameters: call
                .as_ref()
                .is_some_and(|(_, arguments)| are_right(arguments)),
            seconds: start.elapsed().as_secs_f64(),
            told: call.map_or(told, |(name, arguments)| {
                format!("it called {name} {arguments}")
            }),
        })
    }
}

fn calculator() -> ToolInfo {
    ToolInfo {
        name: "calculator".into(),
        description: "Calculates the result of a mathematical expression".into(),
        parameters: json!({"type": "object", "required": ["expression"],
            "properties": {"expression": {"type": "string"}}}),
        read_only: true,
        examples: vec![Example {
            request: "How much is 4 plus 5?".into(),
            parameters: Some(json!({"expression": "4 + 5"})),
        }]
        .into(),
    }
}

/// Whether the expression in `arguments` has the two numbers and no other.
fn are_right(arguments: &str) -> bool {
    let arguments: Value = serde_json::from_str(arguments).unwrap_or_default();
    let mut figures = arguments["expression"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    figures.retain(|c| c.is_ascii_digit());
    ["1723", "2317"].contains(&figures.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_right_whatever_the_sign() {
        let arguments = |expression: &str| json!({"expression": expression}).to_string();
        for expression in ["17 * 23", "17*23", "23 x 17"] {
            assert!(are_right(&arguments(expression)));
        }
        assert!(!are_right(&arguments("17 + 3")) && !are_right("{}"));
    }
}
