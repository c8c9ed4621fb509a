//! What a tool's JSON Schema says about the values that its parameters take.

use pagi_api::tools::ToolInfo;
use serde_json::Value;

use crate::text::{Literal, identifier_words, terms};

/// The kind of value that a parameter takes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Kind {
    /// The user's whole request.
    Request,
    Arithmetic,
    Time(TimeFormat),
    Place,
    Number {
        is_whole: bool,
    },
    Enum {
        values: Vec<Value>,
        is_list: bool,
    },
    Literal(Literal),
    Text,
    /// A flag or a structure, which only examples can teach.
    Other,
}

/// How a time is written in an argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimeFormat {
    /// As the scheduler takes it; it lies in the future and may repeat.
    Schedule,
    /// `2027-03-01`.
    Date,
    /// `14:30`.
    Hour,
    /// RFC 3339.
    Moment,
    /// The user's own words.
    Words,
}

/// A parameter that the user gives.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Parameter {
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) kind: Kind,
    pub(crate) is_required: bool,
    /// The schema's `format` gave the kind, so a reader fills it and examples need not teach it.
    pub(crate) has_format: bool,
    /// The terms of its name and description.
    pub(crate) terms: Vec<String>,
}

fn has_type(property: &Value, wanted: &str) -> bool {
    match &property["type"] {
        Value::Array(types) => types.iter().any(|one| one == wanted),
        one => one == wanted,
    }
}

fn kind_by_format(property: &Value) -> Option<Kind> {
    Some(match property["format"].as_str()? {
        "request" => Kind::Request,
        "arithmetic" => Kind::Arithmetic,
        "when" => Kind::Time(TimeFormat::Schedule),
        "date" => Kind::Time(TimeFormat::Date),
        "time" => Kind::Time(TimeFormat::Hour),
        "date-time" => Kind::Time(TimeFormat::Moment),
        "place" => Kind::Place,
        "uri" | "url" => Kind::Literal(Literal::Url),
        "email" => Kind::Literal(Literal::Email),
        _ => return None,
    })
}

/// Most schemas give no `format`, so the usual names of parameters stand in for it.
fn kind_by_name(name: &str) -> Option<Kind> {
    let kind = |word: &str| {
        Some(match word {
            "question" | "request" | "prompt" | "utterance" => Kind::Request,
            "expression" => Kind::Arithmetic,
            "date" | "day" => Kind::Time(TimeFormat::Date),
            "datetime" | "start" => Kind::Time(TimeFormat::Moment),
            "time" | "when" | "period" => Kind::Time(TimeFormat::Words),
            "city" | "town" | "place" | "location" | "country" | "state" | "destination"
            | "origin" | "timezone" => Kind::Place,
            "url" | "uri" | "link" => Kind::Literal(Literal::Url),
            "email" => Kind::Literal(Literal::Email),
            "did" => Kind::Literal(Literal::Did),
            "cid" => Kind::Literal(Literal::Cid),
            "path" | "file" | "filename" | "folder" | "directory" => Kind::Literal(Literal::Path),
            "signature" | "hash" => Kind::Literal(Literal::Code),
            _ => return None,
        })
    };
    let words = identifier_words(name);
    let head = words.trim_end_matches(" range");
    kind(head.rsplit(' ').next()?)
}

fn kind(name: &str, property: &Value) -> Kind {
    let is_list = has_type(property, "array");
    let single = if is_list {
        &property["items"]
    } else {
        property
    };
    if let Some(values) = single["enum"].as_array() {
        let values = values.clone();
        return Kind::Enum { values, is_list };
    }
    let is_whole = has_type(property, "integer");
    if has_type(property, "string") {
        kind_by_name(name).unwrap_or(Kind::Text)
    } else if is_whole || has_type(property, "number") {
        Kind::Number { is_whole }
    } else if has_type(property, "object") {
        Kind::Literal(Literal::Json)
    } else if property["type"].is_null() {
        kind_by_name(name).unwrap_or(Kind::Text)
    } else {
        Kind::Other
    }
}

/// Whether the node fills this parameter with the calling twin's id or DID.
fn is_caller(tool: &str, name: &str) -> bool {
    name == "twin_id" || name.ends_with("_twin_id") || (tool, name) == ("didcomm_get_inbox", "did")
}

/// The parameters of `tool` that the user gives.
pub(crate) fn parameters(tool: &ToolInfo) -> Vec<Parameter> {
    let schema = user_schema(tool);
    let required = schema["required"].as_array();
    let properties = schema["properties"].as_object().into_iter().flatten();
    let parameter = |(name, property): (&String, &Value)| {
        let description = property["description"].as_str().unwrap_or_default();
        let by_format = kind_by_format(property);
        Parameter {
            name: name.clone(),
            description: description.to_owned(),
            has_format: by_format.is_some(),
            kind: by_format.unwrap_or_else(|| kind(name, property)),
            is_required: required.is_some_and(|names| names.iter().any(|one| one == name)),
            terms: terms(&format!("{} {description}", identifier_words(name))),
        }
    };
    properties.map(parameter).collect()
}

/// The schema of `tool` without the parameters that name the calling twin.
#[must_use]
pub fn user_schema(tool: &ToolInfo) -> Value {
    let mut schema = tool.parameters.clone();
    if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
        properties.retain(|name, _| !is_caller(&tool.name, name));
    }
    if let Some(required) = schema.get_mut("required").and_then(Value::as_array_mut) {
        required.retain(|name| {
            name.as_str()
                .is_some_and(|name| !is_caller(&tool.name, name))
        });
    }
    schema
}

/// Adds the `did` of the calling twin to `parameters`, where `tool` takes it from the node.
pub fn add_own_did(tool: &str, parameters: &mut Value, did: &str) {
    if let Some(parameters) = parameters
        .as_object_mut()
        .filter(|_| is_caller(tool, "did"))
    {
        parameters.entry("did").or_insert_with(|| did.into());
    }
}
