//! Example requests, from which the planner learns what a tool is for.

use std::{
    borrow::Cow,
    ops::Deref,
    sync::{Arc, OnceLock},
};

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A request that a tool is for. It is read from a text, or from `{"request": …, "parameters": {…}}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value")]
pub struct Example {
    /// What somebody says.
    pub request: String,
    /// The parameters of the call that does it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Value>,
}

impl TryFrom<Value> for Example {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        const SHAPE: &str = r#"an example is a text, or {"request": "…", "parameters": {…}}"#;
        let mut members = match value {
            Value::Object(members) => members,
            text => Map::from_iter([("request".to_owned(), text)]),
        };
        let request = members.remove("request");
        let parameters = members.remove("parameters").filter(|one| !one.is_null());
        match (request, members.keys().next()) {
            (_, Some(unknown)) => Err(format!("`{unknown:.64}` is unknown: {SHAPE}")),
            (Some(Value::String(request)), None) if parameters.iter().all(Value::is_object) => {
                Ok(Self {
                    request,
                    parameters,
                })
            }
            _ => Err(SHAPE.to_owned()),
        }
    }
}

impl JsonSchema for Example {
    fn schema_name() -> Cow<'static, str> {
        "Example".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "A request that a tool is for, alone or with the parameters of its call.",
            "anyOf": [
                {"type": "string"},
                {
                    "type": "object",
                    "required": ["request"],
                    "additionalProperties": false,
                    "properties": {"request": {"type": "string"}, "parameters": {"type": "object"}}
                }
            ]
        })
    }
}

/// A tool's examples. Clones share them, since each goal copies the list of tools.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(from = "Vec<Example>", into = "Vec<Example>")]
pub struct Examples(Arc<Table>);

#[derive(Debug, Default)]
struct Table {
    text: &'static str,
    tool: String,
    /// Parsed at their first use, so that a node starts without reading them.
    examples: OnceLock<Vec<Example>>,
}

impl Examples {
    /// The examples of `tool` in a table whose lines are `tool<TAB>request[<TAB>{json}]`.
    ///
    /// A request marks the values of parameters as `[value](name)`. An example has the request without marks, and
    /// always an object of parameters: the marked values as strings, those of one name joined by a space, and then
    /// the members of the JSON column. Lines that start with `#`, or whose third column is no JSON object, are skipped.
    ///
    /// ```
    /// # use pagi_api::tools::Examples;
    /// let examples = Examples::in_table("weather\tIs it cold in [Oslo](city)?", "weather");
    /// assert_eq!(examples[0].request, "Is it cold in Oslo?");
    /// assert_eq!(examples[0].parameters, Some(serde_json::json!({"city": "Oslo"})));
    /// ```
    #[must_use]
    pub fn in_table(text: &'static str, tool: &str) -> Self {
        Self(Arc::new(Table {
            text,
            tool: tool.to_owned(),
            examples: OnceLock::new(),
        }))
    }
}

/// The example in one line of a table, if that line is for `tool`.
fn parse_line(line: &str, tool: &str) -> Option<Example> {
    let mut cells = line.splitn(3, '\t');
    if line.starts_with('#') || cells.next()? != tool {
        return None;
    }
    let (request, mut parameters) = strip_marks(cells.next()?);
    if let Some(json) = cells.next().filter(|json| !json.trim().is_empty()) {
        parameters.extend(serde_json::from_str::<Map<String, Value>>(json).ok()?);
    }
    Some(Example {
        request,
        parameters: Some(parameters.into()),
    })
}

/// The text without its marks, and the marked values by name.
fn strip_marks(marked: &str) -> (String, Map<String, Value>) {
    let (mut plain, mut values) = (String::new(), Map::new());
    let mut rest = marked;
    while let Some((before, inside)) = rest.split_once('[') {
        plain.push_str(before);
        let Some((value, name, after)) = split_mark(inside) else {
            plain.push('[');
            rest = inside;
            continue;
        };
        plain.push_str(value);
        let joined = match values.get(name).and_then(Value::as_str) {
            Some(earlier) => format!("{earlier} {value}"),
            None => value.to_owned(),
        };
        values.insert(name.to_owned(), joined.into());
        rest = after;
    }
    plain.push_str(rest);
    (plain, values)
}

/// Splits `value](name)rest` into its three parts. The value may hold balanced brackets.
fn split_mark(text: &str) -> Option<(&str, &str, &str)> {
    let mut depth = 1_usize;
    let end = text.find(|c| {
        depth = depth + usize::from(c == '[') - usize::from(c == ']');
        depth == 0
    })?;
    let (value, rest) = text.split_at(end);
    let (name, rest) = rest.strip_prefix("](")?.split_once(')')?;
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_name.then_some((value, name, rest))
}

impl Deref for Examples {
    type Target = [Example];

    fn deref(&self) -> &[Example] {
        let Table {
            text,
            tool,
            examples,
        } = &*self.0;
        let example = |line| parse_line(line, tool);
        examples.get_or_init(|| text.lines().filter_map(example).collect())
    }
}

impl PartialEq for Examples {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Examples {}

impl FromIterator<Example> for Examples {
    fn from_iter<I: IntoIterator<Item = Example>>(examples: I) -> Self {
        Vec::from_iter(examples).into()
    }
}

impl From<Vec<Example>> for Examples {
    fn from(examples: Vec<Example>) -> Self {
        Self(Arc::new(Table {
            examples: examples.into(),
            ..Table::default()
        }))
    }
}

impl From<Examples> for Vec<Example> {
    fn from(examples: Examples) -> Self {
        examples.to_vec()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn parsed(line: &str) -> Value {
        json!(parse_line(line, "t"))
    }

    #[test]
    fn marks_become_parameters_and_leave_the_request() {
        assert_eq!(
            parsed("t\tRemind me [tomorrow](when) to [call Zoë](text) [at 9](when)"),
            json!({"request": "Remind me tomorrow to call Zoë at 9",
                "parameters": {"when": "tomorrow at 9", "text": "call Zoë"}})
        );
        assert_eq!(
            parsed("t\tSum [[1, 2] * (3)](expression)."),
            json!({"request": "Sum [1, 2] * (3).", "parameters": {"expression": "[1, 2] * (3)"}})
        );
    }

    #[test]
    fn the_json_column_adds_to_the_marks() {
        assert_eq!(
            parsed("t\tThe [top](order) five\t{\"limit\": 5}")["parameters"],
            json!({"order": "top", "limit": 5})
        );
        assert_eq!(parsed("t\tHello\t")["parameters"], json!({}));
        for broken in ["t\tHello\t{", "t\tHello\t[1]", "t"] {
            assert_eq!(parsed(broken), Value::Null, "{broken}");
        }
    }

    #[test]
    fn brackets_that_are_no_mark_stay() {
        for text in ["a [b] (c)", "a [b](c d)", "[b]()", "a ](b) [c", "[a](b"] {
            let plain = json!({"request": text, "parameters": {}});
            assert_eq!(parsed(&format!("t\t{text}")), plain);
        }
        assert_eq!(parsed("t\t[a [b](c)")["request"], "[a b");
    }

    #[test]
    fn a_table_gives_a_tool_only_its_own_lines() {
        let table = "# t\tcomment\n#t\tcomment\n\nt\tone\nt2\tother\nt\ttwo\r\n";
        let examples = Examples::in_table(table, "t");
        let requests: Vec<&str> = examples.iter().map(|one| &*one.request).collect();
        assert_eq!(requests, ["one", "two"]);
        assert!(Examples::in_table(table, "#t").is_empty());
    }

    #[test]
    fn an_example_is_a_text_or_a_request_with_parameters() {
        let read = |value| serde_json::from_value::<Example>(value).map(|example| json!(example));
        assert_eq!(read(json!("Hi")).unwrap(), json!({"request": "Hi"}));
        let whole = json!({"request": "Hi Ada", "parameters": {"name": "Ada"}});
        assert_eq!(read(whole.clone()).unwrap(), whole);
        for bad in [
            json!(7),
            json!(["Hi", {}]),
            json!({"parameters": {}}),
            json!({"request": "Hi", "parameters": "Ada"}),
            json!({"request": "Hi", "arguments": {}}),
        ] {
            assert!(read(bad.clone()).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn every_word_of_a_value_is_in_the_request(text in "[aé \\[\\]()]{0,24}") {
            let (plain, values) = strip_marks(&text);
            for word in values.values().flat_map(|value| value.as_str().unwrap().split(' ')) {
                prop_assert!(plain.contains(word));
            }
        }
    }
}
