//! The numbers in a tool's result, and which of them a request names.

use serde_json::Value;

use crate::text::terms;

/// JSON keys whose value is the name of the record that contains them.
const NAMING_KEYS: [&str; 6] = ["name", "mount", "label", "title", "id", "device"];
/// Maximum number of figures taken from one result.
const MAX_FIGURES: usize = 500;
/// Maximum depth at which a result is searched for figures.
const MAX_DEPTH: usize = 8;

/// What a number measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    None,
    Percent,
    Bytes,
    Seconds,
}

/// A number in a tool's result.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Figure {
    /// What it measures, from the keys that lead to it: `cpu`, `disk /home used`.
    label: String,
    pub(crate) value: f64,
    pub(crate) unit: Unit,
}

/// As in `cpu 12.3 %` or `memory used 1.2 GiB`.
impl std::fmt::Display for Figure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.label, format_amount(self.value, self.unit))
    }
}

/// `value` with at most one decimal, in the largest multiple of `unit` that leaves at least 1.
pub(crate) fn format_amount(value: f64, unit: Unit) -> String {
    const KI: f64 = 1024.0;
    let multiples: &[(f64, &str)] = match unit {
        Unit::None => &[(1.0, "")],
        Unit::Percent => &[(1.0, " %")],
        Unit::Bytes => &[
            (1.0, " B"),
            (KI, " KiB"),
            (KI * KI, " MiB"),
            (KI * KI * KI, " GiB"),
            (KI * KI * KI * KI, " TiB"),
        ],
        Unit::Seconds => &[
            (1.0, " s"),
            (60.0, " min"),
            (3_600.0, " h"),
            (86_400.0, " d"),
        ],
    };
    let fitting = multiples.iter().rfind(|(size, _)| value.abs() >= *size);
    let (size, name) = fitting.unwrap_or(&multiples[0]);
    format!("{}{name}", (value / size * 10.0).round() / 10.0)
}

fn figure(path: &[String], value: f64) -> Figure {
    let words = path.join(" ").replace('_', " ");
    let mut unit = Unit::None;
    let mut label = Vec::new();
    for word in words.split_whitespace() {
        match word {
            "percent" | "pct" | "%" => unit = Unit::Percent,
            "bytes" => unit = Unit::Bytes,
            "seconds" => unit = Unit::Seconds,
            word => label.push(word),
        }
    }
    let label = if label.is_empty() {
        "value".to_owned()
    } else {
        label.join(" ")
    };
    Figure { label, value, unit }
}

fn collect(value: &Value, path: &mut Vec<String>, found: &mut Vec<Figure>) {
    if path.len() > MAX_DEPTH || found.len() >= MAX_FIGURES {
        return;
    }
    match value {
        Value::Number(number) => found.extend(number.as_f64().map(|value| figure(path, value))),
        Value::Array(items) => {
            let plural = path.pop().unwrap_or_default();
            path.push(plural.strip_suffix('s').unwrap_or(&plural).to_owned());
            for (index, item) in items.iter().enumerate() {
                let name = NAMING_KEYS.iter().find_map(|key| item.get(key)?.as_str());
                let number = (items.len() > 1).then(|| (index + 1).to_string());
                path.push(name.map(str::to_owned).or(number).unwrap_or_default());
                collect(item, path, found);
                path.pop();
            }
        }
        Value::Object(record) => {
            for (key, item) in record {
                let depth = path.len();
                path.push(key.clone());
                collect(item, path, found);
                path.truncate(depth);
            }
        }
        _ => {}
    }
}

/// Which amount of a resource a figure is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Amount {
    Free,
    Used,
}

impl Amount {
    /// `Free` wins, as in "how much of the used disk is free?".
    fn of_term(term: &str) -> Option<Self> {
        match term {
            "free" | "avail" | "left" | "remain" | "unus" | "spare" | "idl" => Some(Self::Free),
            "use" | "usag" | "occupi" | "full" | "busi" => Some(Self::Used),
            _ => None,
        }
    }

    fn of_text(text: &str) -> Option<Self> {
        let all = terms(text)
            .into_iter()
            .filter_map(|term| Self::of_term(&term));
        all.min_by_key(|amount| *amount == Self::Used)
    }
}

/// The figures of a result that a request is about.
pub(crate) struct Selection {
    pub(crate) figures: Vec<Figure>,
    /// The request names them, and leaves others out.
    pub(crate) is_named: bool,
}

/// Selects the figures of `result` in `unit`, if one is given, whose labels the request names; else all in that unit.
/// If it asks what is free, a percentage in use is turned into its remainder.
pub(crate) fn select(result: &Value, request: &str, unit: Option<Unit>) -> Selection {
    let mut figures = Vec::new();
    collect(result, &mut Vec::new(), &mut figures);
    let all = figures.len();
    figures.retain(|figure| match unit {
        None => true,
        Some(Unit::None) => figure.unit != Unit::Bytes,
        Some(unit) => figure.unit == unit,
    });
    let mut said = terms(request);
    said.retain(|term| Amount::of_term(term).is_none() && term.chars().all(char::is_alphabetic));
    let is_named = |figure: &Figure| terms(&figure.label).iter().any(|term| said.contains(term));
    let names_some = figures.iter().any(is_named);
    figures.retain(|figure| !names_some || is_named(figure));
    let wanted = Amount::of_text(request);
    if wanted == Some(Amount::Free) {
        for figure in &mut figures {
            if figure.unit == Unit::Percent && Amount::of_text(&figure.label) != wanted {
                figure.label = format!("{} free", figure.label.trim_end_matches(" used"));
                figure.value = 100.0 - figure.value;
            }
        }
    }
    let is_wanted = |figure: &Figure| {
        let in_use = (figure.unit == Unit::Percent).then_some(Amount::Used);
        Amount::of_text(&figure.label).or(in_use) == wanted
    };
    if wanted.is_some() && figures.iter().any(is_wanted) {
        figures.retain(is_wanted);
    }
    Selection {
        is_named: names_some && (figures.len() < all || wanted == Some(Amount::Free)),
        figures,
    }
}
