//! Extracts the arithmetic expression (a "sum") that a goal asks to calculate. Pure.
//!
//! Part of an expression gives a different result than the whole, and a run of digits may be a date or a phone
//! number. So if there is any doubt about what to calculate, no expression is returned.

use std::{ops::Range, sync::LazyLock};

use regex::{Captures, Regex};

use super::slots::pattern;

/// `1,200`, including the preceding character.
static THOUSANDS: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?:^|[^\d.,])\d{1,3}(?:,\d{3})+\b"));
/// `15% of 80`, `3/4 of 100`.
static SHARE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?i)(?:\d+(?:\.\d+)?\s*(?:%|percent)|\d+\s*/\s*\d+)\s+of\s+\d+(?:\.\d+)?")
});
/// `20% off 80`.
static OFF: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?i)(\d+(?:\.\d+)?)\s*(?:%|percent)\s+off\s+(?:of\s+)?(\d+(?:\.\d+)?)")
});
/// `add 3, 4 and 5`, `the average of 3 and 4`.
static LISTED: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:(?P<sum>add(?:\s+up)?|(?:sum|total)\s+of)|(?P<mean>(?:average|mean)\s+of)|(?P<product>multiply|product\s+of)|(?P<quotient>divide)|(?P<gap>difference\s+between))\s+(?P<list>\d+(?:\.\d+)?(?:(?:,\s+(?:and\s+)?|\s+(?:and|to|by|with)\s+)\d+(?:\.\d+)?)+)",
    )
});
/// `subtract 5 from 17`.
static FROM: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:subtract|take|deduct)\s+(\d+(?:\.\d+)?)\s+(?:away\s+)?from\s+(\d+(?:\.\d+)?)",
    )
});
/// `half of 30`, `double 15`.
static TIMES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:(?P<half>half)|(?P<third>(?:a|one)\s+third)|(?P<quarter>(?:a|one)\s+quarter)|(?P<double>double|twice))\s+(?:of\s+)?(\d+(?:\.\d+)?)",
    )
});
/// Finds questions about units of time, such as `how many seconds are in 3 hours`.
static UNITS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\bhow\s+many\s+(second|minute|hour|day|week)s\s+(?:(?:are|is|has|have|make|does|do|there|in)\s+)+(an?|one|\d+(?:\.\d+)?)\s+(second|minute|hour|day|week)s?\b",
    )
});
static EXPRESSION: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)(?:(?:sqrt|sin|cos|tan|ln|log|log2|log10|exp|abs|round|floor|ceil)\s*\(|\.?[\d(]|-[\d(])(?:[\d\s.+*/^()×÷−-]|sqrt|sin|cos|tan|ln|log10|log2|log|exp|abs|round|floor|ceil)*[\d)]",
    )
});
static WORD_OPERATORS: LazyLock<Vec<(Regex, &'static str)>> = LazyLock::new(|| {
    [
        (r"(?i)(\d|\))\s+plus\s+(-?\d|\()", "$1 + $2"),
        (r"(?i)(\d|\))\s+minus\s+(-?\d|\()", "$1 - $2"),
        (
            r"(?i)(\d|\))\s+(?:times|multiplied\s+by|x)\s+(-?\d|\()",
            "$1 * $2",
        ),
        (
            r"(?i)(\d|\))\s+(?:divided\s+by|over)\s+(-?\d|\()",
            "$1 / $2",
        ),
        (
            r"(?i)(\d|\))\s+to\s+the\s+power\s+of\s+(-?\d|\()",
            "$1 ^ $2",
        ),
        (r"(?i)(\d|\))\s+squared\b", "$1^2"),
        (r"(?i)square\s+root\s+of\s+(\d+(?:\.\d+)?)", "sqrt($1)"),
    ]
    .into_iter()
    .map(|(from, to)| (pattern(from), to))
    .collect()
});
/// The percent sign that follows an expression, with an optional label such as "tax" or "tip".
static PERCENT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:%|percent\b)(?:\s+(?:(?:sales\s+)?tax|vat|tip|service|interest|discount)\b)?",
    )
});
static FIGURE: LazyLock<Regex> = LazyLock::new(|| pattern(r"\d+(?:\.\d+)?"));
/// Text that is not arithmetic: dates, phone numbers, versions, and numbers with no operator between them.
static NO_SUM: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"\b(?:19|20)\d\d[-/]\d{1,2}[-/]\d{1,2}\b|\b\d{1,2}[-/]\d{1,2}[-/](?:\d{4}|\d{2})\b|(?:^|[^\d.])0\d|\d\.\d+\.\d|[\d).]\s+[\d(.]",
    )
});
/// `555-1234`, `24/7`: arithmetic only if the goal explicitly asks to calculate it.
static JOINED: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\(*\d+(?:[-/]\d+)+\)*$"));
/// A request to calculate the expression, which has been replaced by `#`.
static ASKED: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"(?i)\b(?:what(?:['’]?s|\s+is|\s+does)|how\s+much\s+is|calculate|compute|evaluate|solve|work\s+out|result\s+of|value\s+of)[\s:"“]+#"#,
    )
});
/// The start of a goal that asks for a calculation.
static BEGINS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:(?:and|please|so|ok|hey|then|(?:can|could|would)\s+you|tell\s+me)[\s,]+)*(?:(?:what(?:['’]?s|\s+is|\s+are|\s+does)|how\s+much\s+(?:is|are)|calculate|compute|evaluate|solve|work\s+out|add(?:\s+up)?|subtract|multiply|divide|(?:what(?:['’]?s|\s+is)\s+)?(?:the\s+)?(?:sum|total|average|mean|product|difference|result)\s+(?:of|between))[\s:]+)?[-(.]?\d",
    )
});
/// Text that continues or modifies the expression, which has been replaced by `#`.
static GOES_ON: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)[\p{L}\d]#|#[\p{L}\d]|[-/]\s*#|#\s*[-/]|[%×÷−√^*+]|\b(?:plus|minus|times|divided|multiplied|squared|cubed|power|root|percent|half|double|twice|hundred|thousand|million|billion|dozen|average|mean|median|factorial|rounded|binary|hexadecimal)\b",
    )
});
/// `the square of #`: asks for something other than the expression's value.
static OF_IT: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)(\p{L}+)\s+of\s+(?:the\s+)?#"));
const SAME_AS_IT: [&str; 5] = ["result", "value", "answer", "sum", "total"];
/// What may follow an expression up to the end of the sentence. Anything else might change the calculation.
static ENDS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"(?i)^["”)]?(?:[\s,=:]|\b(?:and|then|please|tell|give|show|say|let|me|us|know|the|result|answer|value|total|altogether|in\s+total|comes?|to|makes?|equals?|equal|is|now|again|exactly|for|euros?|dollars?|pounds?|cents?)\b|[€$£])*(?:[.?!;\n]|$)"#,
    )
});
/// Maximum passes that replace words with operators. In "2 plus 3 plus 4", one pass replaces only the first.
const MOST_READINGS: usize = 8;

/// The single expression in `goal`, in the calculator's syntax. `None` if there are several, or if leftover text
/// may belong to it.
pub(super) fn expression(goal: &str) -> Option<String> {
    let text = in_signs(goal);
    let found = sums(&text);
    let [(range, sum)] = found.as_slice() else {
        return None;
    };
    let (before, mut after) = (text.get(..range.start)?, text.get(range.end..)?);
    let mut sum = sum.clone();
    if let Some(percent) = PERCENT.find(after) {
        sum = with_percent(&sum)?;
        after = after.get(percent.end()..)?;
    }
    let rest = format!("{before}#{after}");
    // "If each of 3 disks holds 512, what is 3 * 512?" leaves nothing over.
    let used = |figure: &str| FIGURE.find_iter(&sum).any(|one| one.as_str() == figure);
    let left_over = GOES_ON.is_match(&rest)
        || !ENDS.is_match(after)
        || FIGURE.find_iter(&rest).any(|one| !used(one.as_str()));
    let of = OF_IT.captures(&rest).and_then(|of| of.get(1));
    let of_it = of.is_some_and(|of| !SAME_AS_IT.contains(&of.as_str().to_lowercase().as_str()));
    let quoted = before.ends_with(['"', '“']);
    let other =
        NO_SUM.is_match(&sum) || (quoted || JOINED.is_match(&sum)) && !ASKED.is_match(&rest);
    (!left_over && !of_it && !other).then_some(sum)
}

/// Whether `goal` asks for a calculation whose expression is ambiguous.
pub(super) fn is_unclear(goal: &str) -> bool {
    BEGINS.is_match(goal) && expression(goal).is_none() && !sums(&in_signs(goal)).is_empty()
}

/// Whether `text` only asks for a calculation.
pub(super) fn is_sum(text: &str) -> bool {
    BEGINS.is_match(text) && expression(text).is_some()
}

/// `goal` with operator words ("plus", "times") replaced by symbols.
fn in_signs(goal: &str) -> String {
    let plain = |found: &Captures<'_>| found.get(0).map_or("", |all| all.as_str()).replace(',', "");
    let mut text = THOUSANDS.replace_all(goal, plain).into_owned();
    for _ in 0..MOST_READINGS {
        let before = text.clone();
        for (from, to) in WORD_OPERATORS.iter() {
            text = from.replace_all(&text, *to).into_owned();
        }
        if text == before {
            break;
        }
    }
    text
}

/// Every expression in `text`, with its byte range.
fn sums(text: &str) -> Vec<(Range<usize>, String)> {
    let mut found: Vec<(Range<usize>, String)> = Vec::new();
    let group = |all: &Captures<'_>, at| all.get(at).map_or("", |one| one.as_str()).to_owned();
    for all in LISTED.captures_iter(text) {
        let listed = all.name("list").map_or("", |list| list.as_str());
        let figures: Vec<&str> = FIGURE.find_iter(listed).map(|one| one.as_str()).collect();
        let sum = if all.name("sum").is_some() {
            figures.join(" + ")
        } else if all.name("mean").is_some() {
            format!("({}) / {}", figures.join(" + "), figures.len())
        } else if all.name("product").is_some() {
            figures.join(" * ")
        } else if all.name("quotient").is_some() {
            figures.join(" / ")
        } else {
            format!("abs({})", figures.join(" - "))
        };
        found.extend(all.get(0).map(|all| (all.range(), sum)));
    }
    for all in FROM.captures_iter(text) {
        let sum = format!("{} - {}", group(&all, 2), group(&all, 1));
        found.extend(all.get(0).map(|all| (all.range(), sum)));
    }
    for all in OFF.captures_iter(text) {
        let (part, whole) = (group(&all, 1), group(&all, 2));
        let sum = format!("{whole} - {part}% of {whole}");
        found.extend(all.get(0).map(|all| (all.range(), sum)));
    }
    for all in TIMES.captures_iter(text) {
        let (of, is) = (group(&all, 5), |name| all.name(name).is_some());
        let sum = if is("double") {
            format!("2 * {of}")
        } else {
            let parts = if is("half") {
                2
            } else if is("third") {
                3
            } else {
                4
            };
            format!("{of} / {parts}")
        };
        found.extend(all.get(0).map(|all| (all.range(), sum)));
    }
    for all in UNITS.captures_iter(text) {
        let (into, of) = (seconds(&group(&all, 1)), seconds(&group(&all, 3)));
        let many = match group(&all, 2) {
            many if many.starts_with(|c: char| c.is_ascii_digit()) => many,
            _ => "1".to_owned(),
        };
        let sum = match of >= into {
            true => format!("{many} * {}", of / into),
            false => format!("{many} / {}", into / of),
        };
        found.extend(all.get(0).map(|all| (all.range(), sum)));
    }
    for one in SHARE.find_iter(text) {
        found.push((one.range(), one.as_str().replace("percent", "%")));
    }
    let within =
        |one: &Range<usize>, other: &Range<usize>| other.start <= one.start && one.end <= other.end;
    for one in EXPRESSION.find_iter(text) {
        if calculates(one.as_str()) && !found.iter().any(|(other, _)| within(&one.range(), other)) {
            found.push((one.range(), one.as_str().to_owned()));
        }
    }
    found
}

/// The length of a time unit, in seconds.
fn seconds(unit: &str) -> u32 {
    match unit.to_lowercase().as_str() {
        "minute" => 60,
        "hour" => 3_600,
        "day" => 86_400,
        "week" => 604_800,
        _ => 1,
    }
}

/// Rewrites `sum`, whose last number is a percentage. In "80 - 20%", people mean 20 % of the 80.
fn with_percent(sum: &str) -> Option<String> {
    let at = sum.rfind(['+', '-', '−', '*', '/', '×', '÷', '^', '(', ')'])?;
    let (left, last) = (sum.get(..at)?.trim(), sum.get(at..)?);
    let plain = !left.is_empty() && !left.contains('%') && !sum.contains('%');
    let balanced = left.matches('(').count() == left.matches(')').count();
    if last.starts_with(['*', '/', '×', '÷']) {
        return Some(format!("{sum}%"));
    }
    if !plain || !balanced || !last.starts_with(['+', '-', '−']) {
        return None;
    }
    let alone = left.chars().all(|c| c.is_ascii_digit() || c == '.');
    let of = if alone {
        left.to_owned()
    } else {
        format!("({left})")
    };
    Some(format!("{left} {}% of {of}", last.trim()))
}

/// Whether `text`, which is made of digits and operators, has something to calculate.
fn calculates(text: &str) -> bool {
    let operator = text
        .char_indices()
        .any(|(at, c)| at > 0 && "+-*/^×÷−".contains(c));
    (operator || text.contains('(') && text.starts_with(char::is_alphabetic))
        && text.contains(|c: char| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sum_is_read_whole() {
        for (goal, sum) in [
            ("What is 2 plus 3 plus 4?", "2 + 3 + 4"),
            ("What is 3 squared plus 2?", "3^2 + 2"),
            ("What is 5 times (3 plus 4)?", "5 * (3 + 4)"),
            ("What is 15% of 1,200?", "15% of 1200"),
            ("What is 1,000 * 3?", "1000 * 3"),
            ("What is 3 × 4?", "3 × 4"),
            ("What is 5-3?", "5-3"),
            ("Work out (100 - 1) / 3", "(100 - 1) / 3"),
            ("If each of 3 disks holds 512, what is 3 * 512?", "3 * 512"),
            ("What is 80 minus 20%?", "80 - 20% of 80"),
            ("What is 200 + 10%?", "200 + 10% of 200"),
            (
                "How much is 12 * 8 plus 19% tax?",
                "12 * 8 + 19% of (12 * 8)",
            ),
            ("what is 200 * 5%", "200 * 5%"),
            ("What is 20% off 80?", "80 - 20% of 80"),
            ("What is 3/4 of 100?", "3/4 of 100"),
            ("What is half of 30?", "30 / 2"),
            ("How much do I pay for 3 * 4.50 euros?", "3 * 4.50"),
            ("calculate \"3 + 4\"", "3 + 4"),
        ] {
            assert_eq!(expression(goal).as_deref(), Some(sum), "{goal}");
        }
    }

    #[test]
    fn sums_are_read_in_words() {
        for (goal, sum) in [
            ("add 3, 4 and 5", "3 + 4 + 5"),
            ("subtract 5 from 17", "17 - 5"),
            ("divide 12 by 4", "12 / 4"),
            ("average of 3, 5 and 10", "(3 + 5 + 10) / 3"),
            ("What's the difference between 5 and 17?", "abs(5 - 17)"),
            ("how many seconds are in 3 hours", "3 * 3600"),
            ("How many hours are 90 minutes?", "90 / 60"),
        ] {
            assert_eq!(expression(goal).as_deref(), Some(sum), "{goal}");
        }
    }

    #[test]
    fn a_part_of_a_sum_is_none() {
        for goal in [
            "What is 2+2 and 3*12?",
            "What is 15% of 80 plus 3?",
            "What is 10% of 50 and 20% of 60?",
            "What is 2,5 * 3?",
            "What is 7 % 3 + 1?",
            "What is 2 + 3 plus four?",
            "What is asin(0.5 + 0.2)?",
            "What is x - 2 * 3?",
            "What is the square of 2 + 3?",
            "What is half of 10 + 2?",
            "How long is \"3 + 4\"?",
        ] {
            assert_eq!(expression(goal), None, "{goal}");
        }
        for goal in [
            "what's 2,5 + 3,5",
            "what is 1.500,50 + 1",
            "what's 9:30 + 2 hours",
            "What is 12/25/2024 minus 10 days",
            "What is 10 + 5 minus three?",
            "What is 3 + 4, and then times 2?",
            "7 divided by 2, rounded",
            "What is 2 + 2 in binary?",
        ] {
            assert_eq!(expression(goal), None, "{goal}");
            assert!(is_unclear(goal), "{goal}");
        }
        for goal in [
            "What do I have on 24/12?",
            "What is 2 + 2?",
            "Is it over 30?",
        ] {
            assert!(!is_unclear(goal), "{goal}");
        }
    }

    #[test]
    fn dates_and_phone_numbers_are_no_sums() {
        for goal in [
            "What do I have on 2025-12-25?",
            "What do I have on 24/12?",
            "How many days are between 2025-01-01 and 2025-03-01?",
            "What is 24.12.2025-1?",
            "Whose number is 555-1234?",
            "Call 0171 555-1234",
            "Is the shop open 24/7?",
        ] {
            assert_eq!(expression(goal), None, "{goal}");
        }
    }
}
