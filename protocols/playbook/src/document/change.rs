//! What a person may set in a playbook: existing keys, to values of the same kind.
//!
//! This check runs before an artifact is created. It is not applied to a history, because the keys and their
//! purpose change from one build to the next.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    DocumentError, at,
    known::{KNOWN, type_name},
};
use crate::delta::{Setting, cut};

/// Keys that can only be set by importing a whole playbook.
const FIXED: [&str; 2] = ["version", "meta.version"];

/// Checks that each key in `set` exists in the genesis or current settings, or is a known key. Each value must
/// be of the same kind as the key's genesis or current value. Protected settings are left to the gates.
///
/// # Errors
/// The first [`DocumentError`]; for an unknown key it names the nearest one.
pub fn check_change(
    founding: &Value,
    settings: &Value,
    set: &[Setting],
) -> Result<(), DocumentError> {
    let both = [founding, settings];
    let mut open = set.iter().filter(|setting| !setting.is_protected());
    open.try_for_each(|setting| check(both, &setting.path, setting.value.as_ref()))
}

fn check(both: [&Value; 2], path: &[String], value: Option<&Value>) -> Result<(), DocumentError> {
    let name = cut(&path.join("."));
    let [founding, settings] = both.map(|settings| at(settings, path));
    if settings.is_some() && settings == value {
        return Ok(());
    }
    // The current value may have another type than in the genesis, or may have been removed.
    let mut old = [founding, settings].into_iter().flatten();
    if FIXED.contains(&name.as_str()) {
        let reason = "cannot be set: a playbook that is imported brings its own";
        return Err(DocumentError::Unfit { path: name, reason });
    }
    let is_known = |known: &[&str]| known.iter().copied().eq(path.iter().map(String::as_str));
    if founding.or(settings).is_none() && !KNOWN.iter().any(|(known, _)| is_known(known)) {
        let nearest = nearest(&name, both[1]);
        return Err(DocumentError::Unknown {
            path: name,
            nearest,
        });
    }
    let Some(value) = value else {
        return Ok(());
    };
    if let Value::Object(inner) = value
        && old.clone().any(Value::is_object)
    {
        return inner.iter().try_for_each(|(key, value)| {
            let path = [path, std::slice::from_ref(key)].concat();
            check(both, &path, Some(value))
        });
    }
    let Some(first) = old.next() else {
        return Ok(());
    };
    like(first, value)
        .or_else(|expected| match old.next() {
            Some(now) => like(now, value).map_err(|_| expected),
            None => Err(expected),
        })
        .map_err(|expected| DocumentError::WrongType {
            path: name,
            expected: expected.to_owned(),
            found: match value {
                Value::Number(_) => "another number",
                other => type_name(other),
            },
        })
}

/// Checks that `value` can replace `now`. The error describes the expected kind of value.
fn like(now: &Value, value: &Value) -> Result<(), &'static str> {
    let whole = |least: i64| value.as_i64().is_some_and(|value| value >= least);
    let (expected, fits) = match now {
        Value::Number(now) => match now.as_i64() {
            Some(1..) => ("a whole number from 1 on", whole(1)),
            Some(0) => ("a whole number from 0 on", whole(0)),
            Some(_) => ("a whole number", whole(i64::MIN)),
            None if now.as_f64().is_some_and(|now| now >= 0.0) => {
                let fits = value.as_f64().is_some_and(|value| value >= 0.0);
                ("a number from 0 on", fits)
            }
            None => ("a number", value.is_number()),
        },
        other => (type_name(other), type_name(other) == type_name(value)),
    };
    if fits { Ok(()) } else { Err(expected) }
}

/// The settable key whose spelling is closest to `name`.
fn nearest(name: &str, settings: &Value) -> String {
    let known = KNOWN.iter().map(|(path, _)| path.join("."));
    let mut names: BTreeSet<String> = known.collect();
    add_names(settings, "", &mut names);
    let is_open = |name: &&String| {
        let root = name.split('.').next();
        !FIXED.contains(&name.as_str()) && !matches!(root, Some("ethics" | "learned"))
    };
    let open = names.iter().filter(is_open);
    let nearest = open.min_by_key(|known| distance(name, known));
    nearest.cloned().unwrap_or_default()
}

fn add_names(value: &Value, before: &str, names: &mut BTreeSet<String>) {
    for (key, value) in value.as_object().into_iter().flatten() {
        let name = match before {
            "" => key.clone(),
            before => format!("{before}.{key}"),
        };
        add_names(value, &name, names);
        names.insert(name);
    }
}

/// The Levenshtein distance between `one` and `two`.
fn distance(one: &str, two: &str) -> usize {
    let mut row: Vec<usize> = (0..=two.chars().count()).collect();
    for (at, a) in one.chars().enumerate() {
        let mut left = at + 1;
        let mut next = vec![left];
        for ([corner, above], b) in row.array_windows::<2>().zip(two.chars()) {
            left = (corner + usize::from(a != b)).min(above + 1).min(left + 1);
            next.push(left);
        }
        row = next;
    }
    row.last().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn judged(path: &str, value: Value) -> Result<(), String> {
        let settings = json!({
            "version": "1.0",
            "instructions": {"system_prompt": "p"},
            "memory": {"working_limit": 64, "remember_goals": true},
            "ace": {"generation": {"max_steps": 12}},
            "metrics": {"target_success_rate": 0.9},
        });
        let setting = Setting {
            path: path.split('.').map(str::to_owned).collect(),
            value: (!value.is_null()).then_some(value),
        };
        let (mut now, set) = (settings.clone(), [setting]);
        check_change(&settings, &now, &set).map_err(|error| error.to_string())?;
        // Whatever is set can be set back to what it was.
        let was = Setting {
            value: at(&settings, &set[0].path).cloned(),
            ..set[0].clone()
        };
        super::super::apply(&mut now, &set[0]);
        check_change(&settings, &now, &[was]).map_err(|error| format!("back again: {error}"))?;
        // And to what it is, though it was founded as something else.
        let founding = json!({"memory": [], "metrics": 7, "instructions": true});
        check_change(&founding, &settings, &set).map_err(|error| format!("as now: {error}"))
    }

    #[test]
    fn what_is_misspelt_or_makes_no_sense_cannot_be_set() {
        for (path, value, why) in [
            ("memory.workinglimit", json!(32), "`memory.working_limit`"),
            (
                "memory",
                json!({"workinglimit": 3}),
                "`memory.working_limit`",
            ),
            ("nothing.here", json!(3), "is no setting"),
            ("memory.working_limit", json!("banana"), "from 1 on"),
            ("memory.working_limit", json!(-5), "from 1 on"),
            ("memory.remember_goals", json!("no"), "true or false"),
            ("ace.generation.max_steps", json!(0), "from 1 on"),
            ("metrics.target_success_rate", json!(-0.1), "from 0 on"),
            ("version", json!(9), "cannot be set"),
            ("version", json!(null), "cannot be set"),
        ] {
            let error = judged(path, value).unwrap_err();
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn what_there_is_can_be_set() {
        for (path, value) in [
            ("memory.working_limit", json!(32)),
            ("memory.working_limit", json!(null)),
            ("memory", json!({"working_limit": 3})),
            ("metrics.target_success_rate", json!(1)),
            ("instructions.system_prompt", json!("Be brief.")),
            // Every playbook may have it, though this one does not.
            ("context_engineering.max_context_tokens", json!(2048)),
            // A gate has more to say of it.
            ("ethics.red_lines", json!("none")),
        ] {
            assert_eq!(judged(path, value), Ok(()), "{path}");
        }
    }
}
