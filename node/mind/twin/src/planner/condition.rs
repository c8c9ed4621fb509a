//! The condition in a goal ("anything above 80 %") and the figures it is checked against.

use std::{collections::BTreeSet, sync::LazyLock};

use regex::Regex;
use serde_json::Value;

use super::coverage::{is_thing, widened};
use crate::lexical::term_set;

/// Which side of the limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `>`
    Above,
    /// `>=`
    AtLeast,
    /// `<`
    Below,
    /// `<=`
    AtMost,
}

/// A limit that figures are checked against.
#[derive(Clone, Debug, PartialEq)]
pub struct Condition {
    /// Which side of the limit counts.
    pub comparison: Comparison,
    /// The limit.
    pub limit: f64,
    /// The limit is a percentage.
    pub percent: bool,
    /// The limit is an amount of bytes.
    pub bytes: bool,
    /// The limit is a time, in seconds.
    pub seconds: bool,
}

#[allow(
    clippy::expect_used,
    reason = "the pattern is a literal, compiled in a test"
)]
static CONDITION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?ix)
        (?P<at_least>at\s+least|no\s+less\s+than|>=|≥)
        |(?P<at_most>at\s+most|no\s+more\s+than|up\s+to|<=|≤)
        |(?P<above>above|over|more\s+than|greater\s+than|higher\s+than|exceed(?:s|ing)?|beyond|>)
        |(?P<below>below|under|less\s+than|lower\s+than|fewer\s+than|<)",
    )
    .expect("a literal pattern compiles")
});
#[allow(
    clippy::expect_used,
    reason = "the pattern is a literal, compiled in a test"
)]
static LIMIT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?ix)^\s*(-?\d+(?:\.\d+)?)\s*(?:
        (?P<percent>%|percent|per\s+cent)
        |(?P<bytes>[kmgt])i?b(?:ytes?)?\b
        |(?P<time>s(?:ec(?:ond)?s?)?|min(?:ute)?s?|h(?:ou)?rs?|h|d(?:ays?)?|weeks?)\b
        |(?P<other>(?:k|m|ms|milliseconds?|months?|years?|[ckm]m|miles?|(?:kilo)?met(?:er|re)s?|k?g
            |(?:kilo)?grams?|lit(?:er|re)s?|degrees?|celsius|fahrenheit|k?wh?|watts?|volts?|[kmg]?hz
            |[kmgt]?bits?|[kmgt]bps|rpm|fps|euros?|dollars?)\b|[°€$£])
        )?",
    )
    .expect("a literal pattern compiles")
});

impl Condition {
    /// The first condition in `goal`.
    #[must_use]
    pub fn parse(goal: &str) -> Option<Self> {
        Self::all(goal).next()
    }

    /// How many conditions `goal` has.
    #[must_use]
    pub fn count(goal: &str) -> usize {
        Self::all(goal).count()
    }

    fn all(goal: &str) -> impl Iterator<Item = Self> {
        CONDITION.captures_iter(goal).filter_map(move |found| {
            let end = found.get(0)?.end();
            let limit = LIMIT.captures(goal.get(end..)?)?;
            let comparison = if found.name("at_least").is_some() {
                Comparison::AtLeast
            } else if found.name("at_most").is_some() {
                Comparison::AtMost
            } else if found.name("above").is_some() {
                Comparison::Above
            } else {
                Comparison::Below
            };
            // Figures never carry these units, so the limit cannot be checked.
            if limit.name("other").is_some() {
                return None;
            }
            let initial = |unit: &str| {
                let unit = limit.name(unit)?.as_str().chars().next()?;
                Some(unit.to_ascii_lowercase())
            };
            let (bytes, time) = (initial("bytes"), initial("time"));
            let factor = match (bytes, time) {
                (Some('k'), _) => 1024.0,
                (Some('m'), _) => 1_048_576.0,
                (Some('g'), _) => 1_073_741_824.0,
                (Some('t'), _) => 1_099_511_627_776.0,
                (_, Some('m')) => 60.0,
                (_, Some('h')) => 3_600.0,
                (_, Some('d')) => 86_400.0,
                (_, Some('w')) => 604_800.0,
                _ => 1.0,
            };
            Some(Self {
                comparison,
                limit: limit.get(1)?.as_str().parse::<f64>().ok()? * factor,
                percent: limit.name("percent").is_some(),
                bytes: bytes.is_some(),
                seconds: time.is_some(),
            })
        })
    }

    /// `goal` without its comparison words: "higher than" says nothing about what is compared.
    #[must_use]
    pub fn blanked(goal: &str) -> String {
        CONDITION.replace_all(goal, " ").into_owned()
    }

    /// Whether `value` satisfies the condition.
    #[must_use]
    pub fn holds(&self, value: f64) -> bool {
        match self.comparison {
            Comparison::Above => value > self.limit,
            Comparison::AtLeast => value >= self.limit,
            Comparison::Below => value < self.limit,
            Comparison::AtMost => value <= self.limit,
        }
    }

    /// `above 80 %`.
    #[must_use]
    pub fn words(&self) -> String {
        let side = match self.comparison {
            Comparison::Above => "above",
            Comparison::AtLeast => "at least",
            Comparison::Below => "below",
            Comparison::AtMost => "at most",
        };
        if self.bytes {
            return format!("{side} {}", bytes(self.limit));
        }
        if self.seconds {
            return format!("{side} {}", span(self.limit));
        }
        let unit = if self.percent { " %" } else { "" };
        format!("{side} {}{unit}", tidy(self.limit))
    }
}

/// A number in a tool's result, with the words that name it.
#[derive(Clone, Debug, PartialEq)]
pub struct Figure {
    /// What it measures: `cpu`, `disk /home used`.
    pub label: String,
    /// The value.
    pub value: f64,
    /// It is a percentage.
    pub percent: bool,
    /// It is a time, in seconds.
    pub seconds: bool,
}

impl Figure {
    /// Whether the figure is a count, rather than a percentage, duration or size.
    #[must_use]
    pub fn counts(&self) -> bool {
        !(self.percent || self.seconds || self.label.ends_with("bytes"))
    }

    /// `cpu 12.3 %`, `memory used 1.2 GiB`.
    #[must_use]
    pub fn words(&self) -> String {
        match self.label.strip_suffix("bytes") {
            Some(label) => format!("{label}{}", bytes(self.value)),
            None if self.percent => format!("{} {} %", self.label, tidy(self.value)),
            None if self.seconds => format!("{} {}", self.label, span(self.value)),
            None => format!("{} {}", self.label, tidy(self.value)),
        }
    }
}

/// `value` with at most one decimal, none where it is whole.
#[must_use]
pub fn tidy(value: f64) -> String {
    let rounded = (value * 10.0).round() / 10.0;
    if rounded.fract() == 0.0 {
        format!("{rounded:.0}")
    } else {
        format!("{rounded:.1}")
    }
}

/// `value` bytes in the largest binary unit that leaves at least 1.
fn bytes(value: f64) -> String {
    let mut value = value;
    for unit in ["B", "KiB", "MiB", "GiB"] {
        if value.abs() < 1024.0 {
            return format!("{} {unit}", tidy(value));
        }
        value /= 1024.0;
    }
    format!("{} TiB", tidy(value))
}

/// `seconds` in the largest unit that leaves at least 1.
fn span(seconds: f64) -> String {
    for (unit, length) in [("d", 86_400.0), ("h", 3_600.0), ("min", 60.0)] {
        if seconds.abs() >= length {
            return format!("{} {unit}", tidy(seconds / length));
        }
    }
    format!("{} s", tidy(seconds))
}

/// JSON keys whose value is the name of the record that contains them.
const NAMING_KEYS: &[&str] = &["name", "mount", "label", "title", "id", "device"];

/// Every number in `result`.
#[must_use]
pub fn figures(result: &Value) -> Vec<Figure> {
    let mut found = Vec::new();
    collect(result, &mut Vec::new(), &mut found, 0);
    found
}

fn collect(value: &Value, path: &mut Vec<String>, found: &mut Vec<Figure>, depth: usize) {
    if depth > 8 || found.len() >= 500 {
        return;
    }
    match value {
        Value::Number(number) => {
            if let Some(value) = number.as_f64().filter(|value| value.is_finite()) {
                let key = path.last().map(String::as_str).unwrap_or("");
                let percent = key.contains("percent") || key.contains("pct") || key.ends_with('%');
                let seconds = key.ends_with("seconds");
                let label = path
                    .iter()
                    .map(|part| part.replace("percent", "").replace("pct", ""))
                    .map(|part| part.trim_end_matches("seconds").replace('_', " "))
                    .map(|part| part.trim().to_owned())
                    .filter(|part| !part.is_empty())
                    .collect::<Vec<_>>()
                    .join(" ");
                let label = if label.is_empty() {
                    "value".to_owned()
                } else {
                    label
                };
                found.push(Figure {
                    label,
                    value,
                    percent,
                    seconds,
                });
            }
        }
        Value::Array(items) => {
            let singular = path.pop();
            for (index, item) in items.iter().enumerate() {
                let base = singular.clone().unwrap_or_default();
                let base = base.strip_suffix('s').unwrap_or(&base).to_owned();
                let own = item.as_object().and_then(|record| {
                    NAMING_KEYS
                        .iter()
                        .find_map(|key| record.get(*key).and_then(Value::as_str))
                });
                let before = path.len();
                path.push(base);
                match own {
                    Some(own) => path.push(own.to_owned()),
                    None if items.len() > 1 => path.push((index + 1).to_string()),
                    None => {}
                }
                collect(item, path, found, depth + 1);
                path.truncate(before);
            }
            path.extend(singular);
        }
        Value::Object(record) => {
            for (key, item) in record {
                path.push(key.clone());
                collect(item, path, found, depth + 1);
                path.pop();
            }
        }
        _ => {}
    }
}

/// The figures of `result` that `condition` applies to: percentages for a percentage limit, byte amounts for a
/// byte limit. If the goal names some of those, only they are returned. For a bare number, only figures that the
/// goal names are returned.
#[must_use]
pub fn relevant(result: &Value, condition: &Condition, goal: &str) -> Vec<Figure> {
    let bare = !condition.percent && !condition.bytes;
    let mut all = sided(&figures(result), Side::of_goal(goal));
    all.retain(|figure| {
        let bytes = figure.label.ends_with("bytes");
        if condition.seconds {
            figure.seconds
        } else if bare {
            !bytes
        } else {
            figure.percent == condition.percent && bytes == condition.bytes
        }
    });
    let named = named(&all, goal);
    if named.is_empty() && !bare && !names_a_thing(goal) {
        all
    } else {
        named
    }
}

/// Whether `goal` names a thing other than the machine itself.
fn names_a_thing(goal: &str) -> bool {
    let machine = |term: &String| widened(&[term.clone()].into()).contains("machin");
    let terms = term_set(goal);
    terms.iter().any(|term| is_thing(term) && !machine(term))
}

/// Qualifiers that select a figure of a resource ("free", "total"), rather than the resource.
const WHICH: &str = "free available used occupied total left average maximum minimum full empty";
/// Resources for which a percentage means how full or busy they are.
const FILLED: &str = "memory ram swap cpu processor core disk drive volume partition storage";

static WHICH_STEMS: LazyLock<BTreeSet<String>> = LazyLock::new(|| term_set(WHICH));
static FILLED_STEMS: LazyLock<BTreeSet<String>> = LazyLock::new(|| term_set(FILLED));
#[allow(
    clippy::expect_used,
    reason = "the pattern is a literal, compiled in a test"
)]
static SIDES: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?ix)\b(?:
        (?P<free>free|available|left|remain(?:s|ing)?|unused|spare|idle|empty)
        |(?P<used>us(?:e|es|ed|ing|age)|occup(?:y|ies|ied)|taken?|takes|full|busy)
        |(?P<total>total|altogether|overall|capacity|size|installed)
        )\b",
    )
    .expect("a literal pattern compiles")
});

/// Which amount of a resource is meant: free, used or total.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Free,
    Used,
    Total,
}

impl Side {
    /// If the goal mentions several, `Free` wins: "how much of the total memory is free?"
    fn of_goal(goal: &str) -> Option<Self> {
        let said = |side| {
            SIDES
                .captures_iter(goal)
                .any(|found| found.name(side).is_some())
        };
        let sides = [
            ("free", Self::Free),
            ("used", Self::Used),
            ("total", Self::Total),
        ];
        sides
            .into_iter()
            .find_map(|(name, side)| said(name).then_some(side))
    }

    fn of_figure(figure: &Figure) -> Option<Self> {
        let fills = figure.percent && !term_set(&figure.label).is_disjoint(&FILLED_STEMS);
        Self::of_goal(&figure.label).or_else(|| fills.then_some(Self::Used))
    }
}

/// The figures for `side`. If there are none, falls back to figures without a side, except for `Free`. A used
/// percentage is converted to a free percentage when needed.
fn sided(figures: &[Figure], side: Option<Side>) -> Vec<Figure> {
    let Some(side) = side else {
        return figures.to_vec();
    };
    let turned = |figure: &Figure| {
        let used = figure.percent && Side::of_figure(figure) == Some(Side::Used);
        if side != Side::Free || !used || !(0.0..=100.0).contains(&figure.value) {
            return figure.clone();
        }
        let of = figure
            .label
            .split_whitespace()
            .filter(|word| *word != "used");
        Figure {
            label: of.chain(["free"]).collect::<Vec<_>>().join(" "),
            value: 100.0 - figure.value,
            ..figure.clone()
        }
    };
    let all: Vec<Figure> = figures.iter().map(turned).collect();
    let of = |wanted| {
        let fits = all.iter().filter(|one| Side::of_figure(one) == wanted);
        fits.cloned().collect::<Vec<_>>()
    };
    match of(Some(side)) {
        said if said.is_empty() && side != Side::Free => of(None),
        said => said,
    }
}

/// The figures whose label names something that `goal` names, directly or by a synonym. If `goal` has a qualifier
/// (free, used, total, how many), only the matching figures are kept.
#[must_use]
pub fn named(figures: &[Figure], goal: &str) -> Vec<Figure> {
    let words = widened(&term_set(goal));
    let shared = |figure: &Figure| -> BTreeSet<String> {
        term_set(&figure.label)
            .intersection(&words)
            .cloned()
            .collect()
    };
    let things: Vec<Figure> = figures
        .iter()
        .filter(|figure| !shared(figure).is_subset(&WHICH_STEMS))
        .cloned()
        .collect();
    // "How much free RAM?" must not be answered with another resource that is free.
    let pool: Vec<Figure> = match things.is_empty() {
        false => things,
        true if names_a_thing(goal) => Vec::new(),
        true => figures
            .iter()
            .filter(|figure| !shared(figure).is_empty())
            .cloned()
            .collect(),
    };
    let mut chosen = sided(&pool, Side::of_goal(goal));
    if goal.to_lowercase().contains("how many") && chosen.iter().any(Figure::counts) {
        chosen.retain(Figure::counts);
    }
    let which = |figure: &Figure| !shared(figure).is_disjoint(&WHICH_STEMS);
    if chosen.iter().any(which) {
        chosen.retain(which);
    }
    chosen
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn conditions_are_found_in_words() {
        for (goal, words) in [
            (
                "Check this machine's health and report anything above 80%",
                "above 80 %",
            ),
            ("warn me if memory is at least 90 percent", "at least 90 %"),
            ("disks under 10.5% free", "below 10.5 %"),
            ("more than 3 processes", "above 3"),
            ("load <= 2", "at most 2"),
            ("memory over 2 GB", "above 2 GiB"),
            ("uptime over 3 days", "above 3 d"),
            ("uptime below 90 minutes", "below 1.5 h"),
        ] {
            assert_eq!(Condition::parse(goal).unwrap().words(), words, "{goal}");
        }
        for goal in [
            "fly over the sea",
            "what is above us",
            "under the mat",
            "is it above 30 degrees?",
            "is the uptime over 2 months?",
        ] {
            assert_eq!(Condition::parse(goal), None, "{goal}");
        }
    }

    #[test]
    fn figures_carry_the_names_around_them() {
        let result = json!({
            "cpu_percent": 12.34,
            "disks": [{"mount": "/", "used_percent": 91, "free_bytes": 5}],
            "load_average": [0.5, 0.25],
        });
        let words: Vec<String> = figures(&result).iter().map(Figure::words).collect();
        assert_eq!(
            words,
            [
                "cpu 12.3 %",
                "disk / used 91 %",
                "disk / free 5 B",
                "load average 1 0.5",
                "load average 2 0.3"
            ]
        );
        let condition = Condition::parse("above 80%").unwrap();
        let percent = relevant(&result, &condition, "above 80%");
        assert_eq!(percent.len(), 2);
        assert!(condition.holds(percent[1].value) && !condition.holds(percent[0].value));
        let disk = relevant(&result, &condition, "is the disk above 80% full?");
        assert_eq!(
            disk.iter().map(Figure::words).collect::<Vec<_>>(),
            ["disk / used 91 %"]
        );
        let room = Condition::parse("less than 10 MB").unwrap();
        let free = relevant(&result, &room, "is the free disk less than 10 MB?");
        assert!(free.len() == 1 && room.holds(free[0].value), "{free:?}");
        let bare = Condition::parse("above 80").unwrap();
        assert!(relevant(&result, &bare, "anything above 80").is_empty());
        assert_eq!(bytes(1.5 * 1024.0 * 1024.0 * 1024.0), "1.5 GiB");
        let load = Condition::parse("load over 0.3").unwrap();
        assert_eq!(relevant(&result, &load, "load over 0.3").len(), 2);
    }

    #[test]
    fn what_is_free_used_or_all_is_told_apart() {
        let result = json!({
            "cpu_cores": 2, "cpu_percent": 95, "memory_percent": 5, "memory_used_bytes": 1024,
            "memory_free_bytes": 19_456, "memory_total_bytes": 20_480,
            "disks": [{"mount": "/", "used_percent": 30, "free_bytes": 2048, "total_bytes": 3072}],
        });
        let told = |found: &[Figure]| {
            let mut words: Vec<String> = found.iter().map(Figure::words).collect();
            words.sort();
            words.join(", ")
        };
        let free = "memory free 19 KiB, memory free 95 %";
        for (goal, words) in [
            ("how much memory is free?", free),
            ("How much memory is available?", free),
            ("how much memory is used?", "memory used 1 KiB"),
            ("How much RAM do I have in total?", "memory total 20 KiB"),
            (
                "How much disk space is left?",
                "disk / free 2 KiB, disk / free 70 %",
            ),
            ("How full is the disk?", "disk / used 30 %"),
            ("How many CPUs does this machine have?", "cpu cores 2"),
        ] {
            assert_eq!(told(&named(&figures(&result), goal)), words, "{goal}");
        }
        for (goal, words) in [
            (
                "Do I have less than 10 KB of free memory?",
                "memory free 19 KiB",
            ),
            ("Is more than 90% of the memory free?", "memory free 95 %"),
            ("Is less than 10% of the disk free?", "disk / free 70 %"),
        ] {
            let condition = Condition::parse(goal).unwrap();
            assert_eq!(told(&relevant(&result, &condition, goal)), words, "{goal}");
        }
    }

    #[test]
    fn times_are_compared_in_seconds() {
        let result = json!({"load": 5, "uptime_seconds": 172_800});
        let goal = "Is the uptime over 3 days?";
        let condition = Condition::parse(goal).unwrap();
        let found = relevant(&result, &condition, goal);
        let words: Vec<String> = found.iter().map(Figure::words).collect();
        assert_eq!(words, ["uptime 2 d"]);
        assert!(!condition.holds(found[0].value));
        assert!(relevant(&result, &condition, "Is the load over 3 days?").is_empty());
    }

    proptest! {
        #[test]
        fn never_panics(goal in ".{0,80}", limit in proptest::num::f64::ANY) {
            let _ = Condition::parse(&goal);
            let _ = tidy(limit);
        }
    }
}
