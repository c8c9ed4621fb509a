//! The `calculator` tool: one expression in, one number out.

use crate::HARMLESS;
use crate::expression::{LONGEST, evaluate};
use pagi_macros::dyn_async;
use pagi_plugin_host::{Caller, NativeTool, ToolError, ToolSpec};
use serde::Deserialize;
use serde_json::{Number, Value, json};

/// Evaluates arithmetic; see [`evaluate`](crate::evaluate) for the language.
#[derive(Debug, Clone, Copy, Default)]
pub struct Calculator;

#[derive(Deserialize)]
struct Parameters {
    expression: String,
}

#[dyn_async]
impl NativeTool for Calculator {
    fn spec(&self) -> ToolSpec {
        ToolSpec::native(
            "calculator",
            "Calculates the result of a mathematical expression: arithmetic with + - * / ^ and \
             parentheses, remainder and percentages (\"15% of 80\"), and functions such as sqrt, \
             sin, ln, log10, min, max, round. Use it to compute, add, sum, subtract, multiply, \
             divide or evaluate numbers.",
            json!({
                "type": "object",
                "required": ["expression"],
                "additionalProperties": false,
                "properties": {
                    "expression": {
                        "type": "string",
                        "format": "arithmetic",
                        "minLength": 1,
                        "maxLength": LONGEST,
                        "description": "The expression, for example (2 + 3) * 4 ^ 2"
                    }
                }
            }),
        )
        .with_annotations(HARMLESS)
        .with_examples(crate::REQUESTS)
    }

    async fn call(&self, _caller: &Caller, parameters: Value) -> Result<Value, ToolError> {
        let Parameters { expression } = serde_json::from_value(parameters)
            .map_err(|error| ToolError::failed(error.to_string()))?;
        let result = evaluate(&expression).map_err(|error| ToolError::failed(error.to_string()))?;
        Ok(json!({"expression": expression, "result": number(rounded(result, &expression))}))
    }
}

/// Whether `value` is a whole number that a double holds exactly.
fn is_exact(value: f64) -> bool {
    const LARGEST: f64 = 9_007_199_254_740_992.0; // 2^53
    value.fract() == 0.0 && value.abs() <= LARGEST
}

/// Rounds the value of `expression` to 14 significant digits, to hide floating-point error: 0.1 + 0.2 is 0.3.
/// A whole number that comes from whole numbers has no such error, and keeps all its digits.
fn rounded(value: f64, expression: &str) -> f64 {
    if is_exact(value) && !expression.contains('.') {
        return value;
    }
    format!("{value:.13e}").parse().unwrap_or(value)
}

/// Whole numbers that a double holds exactly are written without a fraction.
fn number(value: f64) -> Value {
    if is_exact(value) {
        #[allow(clippy::cast_possible_truncation, reason = "whole and within 2^53")]
        let whole = value as i64;
        Value::from(whole)
    } else {
        Number::from_f64(value).map_or(Value::Null, Value::Number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_have_no_fraction() {
        assert_eq!(number(4.0), json!(4));
        assert_eq!(number(rounded(0.1 + 0.2, "0.1 + 0.2")), json!(0.3));
        assert_eq!(rounded(8.2 * 1e15, "8.2 * 10^15"), 8.2e15);
        assert_eq!(number(-0.0), json!(0));
        assert_eq!(number(0.5), json!(0.5));
        assert_eq!(number(1e300), json!(1e300));
    }

    #[test]
    fn every_digit_of_an_exact_whole_number_is_kept() {
        for power in 0..=53 {
            let whole = 1_i64 << power;
            for exact in [whole, whole - 1, -whole] {
                assert_eq!(
                    number(rounded(exact as f64, &exact.to_string())),
                    json!(exact)
                );
            }
        }
    }
}
