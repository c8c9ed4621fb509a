//! Puts a tool's result into words, and checks it against a limit.

use serde_json::{Number, Value};

use crate::{
    figures::{Figure, Unit, format_amount, select},
    limit::Limit,
};

/// Maximum number of lines of one tool's result that go into an answer.
const MAX_LINES: usize = 20;
/// Maximum number of figures that a request may name and still be answered with only those.
const MAX_NAMED: usize = 8;

fn list<'a>(figures: impl IntoIterator<Item = &'a Figure>) -> String {
    let words: Vec<String> = figures.into_iter().map(Figure::to_string).collect();
    words.join(", ")
}

/// The figures of `result` that `request` asks for by name, or else the whole result; `None` if it is empty.
#[must_use]
pub fn answer(request: &str, result: &Value) -> Option<String> {
    let is_record = result
        .as_object()
        .is_some_and(|record| !record.contains_key("result"));
    let named = select(result, request, None);
    if is_record && named.is_named && named.figures.len() <= MAX_NAMED {
        return Some(list(&named.figures));
    }
    in_words(result)
}

/// Whether any figure of `result` that `request` is about passes `limit`, and that finding in words. `None` if the
/// result has no such figure.
#[must_use]
pub fn check(request: &str, result: &Value, limit: &Limit) -> Option<(bool, String)> {
    let selected = select(result, request, Some(limit.unit));
    // A number without a unit could be compared with anything.
    if limit.unit == Unit::None && !selected.is_named && selected.figures.len() > 1 {
        return None;
    }
    let figures = selected.figures.iter();
    let (hits, rest): (Vec<_>, Vec<_>) = figures.partition(|figure| limit.holds(figure.value));
    let heading = capital(&limit.to_string());
    Some(match (hits.is_empty(), rest.is_empty()) {
        (true, true) => return None,
        (true, false) => (
            false,
            format!("Nothing is {limit}. Measured: {}.", list(rest)),
        ),
        (false, true) => (true, format!("{heading}: {}.", list(hits))),
        (false, false) => (
            true,
            format!("{heading}: {}. The rest: {}.", list(hits), list(rest)),
        ),
    })
}

/// Formats `result` as text; `None` if it is empty.
#[must_use]
pub fn in_words(result: &Value) -> Option<String> {
    match result {
        Value::Null => None,
        Value::Bool(value) => Some(if *value { "yes" } else { "no" }.to_owned()),
        Value::Number(number) => Some(plain(number)),
        Value::String(text) if text.trim().is_empty() => None,
        Value::String(text) => Some(text.clone()),
        Value::Array(items) => {
            let lines: Vec<String> = items
                .iter()
                .take(MAX_LINES)
                .filter_map(inline)
                .map(|l| format!("- {l}"))
                .collect();
            let more = items.len().saturating_sub(MAX_LINES);
            let more = (more > 0).then(|| format!("- … and {more} more"));
            (!lines.is_empty())
                .then(|| lines.into_iter().chain(more).collect::<Vec<_>>().join("\n"))
        }
        Value::Object(record) => {
            for key in ["answer", "result", "output", "text", "content"] {
                if let Some(words) = record.get(key).and_then(in_words) {
                    let input = record.get("expression").and_then(Value::as_str);
                    return Some(match input {
                        Some(input) => format!("{input} = {words}"),
                        None => words,
                    });
                }
            }
            // A record whose only list is empty says that nothing was found.
            let lists: Vec<&Vec<Value>> = record.values().filter_map(Value::as_array).collect();
            if !lists.is_empty() && lists.iter().all(|list| list.is_empty()) {
                return None;
            }
            let lines: Vec<String> = record
                .iter()
                .take(MAX_LINES)
                .filter_map(|(key, value)| {
                    let key = key.replace('_', " ");
                    match value {
                        Value::Array(_) | Value::Object(_) => {
                            in_words(value).map(|words| format!("{key}:\n{words}"))
                        }
                        _ => inline(value).map(|words| format!("{key}: {words}")),
                    }
                })
                .collect();
            (!lines.is_empty()).then(|| lines.join("\n"))
        }
    }
}

/// Formats `number` without floating-point noise: 114.24 for 114.24000000000001.
fn plain(number: &Number) -> String {
    let value = number.as_f64().filter(|_| number.is_f64());
    let short = value.and_then(|value| format!("{value:.12e}").parse::<f64>().ok());
    match short.filter(|short| short.abs() < 1e15) {
        Some(short) => short.to_string(),
        None => number.to_string(),
    }
}

fn inline(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(
            number
                .as_f64()
                .filter(|_| number.is_f64())
                .map_or(number.to_string(), |value| format_amount(value, Unit::None)),
        ),
        Value::Object(record) => {
            if let Some(Value::String(text)) = record.get("content") {
                return Some(text.clone());
            }
            let parts: Vec<String> = record
                .iter()
                .filter_map(|(key, value)| {
                    inline(value).map(|words| format!("{} {words}", key.replace('_', " ")))
                })
                .collect();
            (!parts.is_empty()).then(|| parts.join(", "))
        }
        Value::Array(items) => {
            let parts: Vec<String> = items.iter().take(8).filter_map(inline).collect();
            (!parts.is_empty()).then(|| parts.join(" "))
        }
        Value::Bool(value) => Some(value.to_string()),
    }
}

pub(crate) fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| {
        first.to_uppercase().chain(chars).collect()
    })
}
