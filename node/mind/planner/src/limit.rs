//! Reads a comparison with a number, such as "above 80 %".

use std::ops::Range;

use crate::{
    figures::{Unit, format_amount},
    text::{NUMBER, Token},
};

/// Which side of a limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Above,
    AtLeast,
    Below,
    AtMost,
}

/// The ways to write each comparison; the longer ones first.
const COMPARISONS: [(Comparison, &str); 4] = [
    (Comparison::AtLeast, "no less than,at least,> ="),
    (Comparison::AtMost, "no more than,at most,up to,< ="),
    (
        Comparison::Above,
        "more than,greater than,higher than,above,over,exceed,exceeds,exceeding,beyond,>",
    ),
    (
        Comparison::Below,
        "less than,lower than,fewer than,below,under,<",
    ),
];

/// A limit that a tool's figures are checked against.
#[derive(Clone, Debug, PartialEq)]
pub struct Limit {
    comparison: Comparison,
    /// In bytes or seconds, where the unit is one of these.
    value: f64,
    pub(crate) unit: Unit,
}

/// The unit that `word` names, and its size in bytes or seconds.
fn unit(word: &str) -> Option<(Unit, f64)> {
    let bytes = |power| Some((Unit::Bytes, 1024_f64.powi(power)));
    let seconds = |length| Some((Unit::Seconds, length));
    match word
        .strip_suffix('s')
        .filter(|rest| rest.len() > 1)
        .unwrap_or(word)
    {
        "%" | "percent" => Some((Unit::Percent, 1.0)),
        "kb" | "kib" | "kilobyte" => bytes(1),
        "mb" | "mib" | "megabyte" => bytes(2),
        "gb" | "gib" | "gigabyte" => bytes(3),
        "tb" | "tib" | "terabyte" => bytes(4),
        "s" | "sec" | "second" => seconds(1.0),
        "min" | "minute" => seconds(60.0),
        "h" | "hr" | "hour" => seconds(3_600.0),
        "d" | "day" => seconds(86_400.0),
        "week" => seconds(604_800.0),
        _ => None,
    }
}

impl Limit {
    /// The first limit in `text`, and its bytes.
    pub(crate) fn find(text: &str, tokens: &[Token]) -> Option<(Self, Range<usize>)> {
        let (at, (mut limit, mut span)) =
            (0..tokens.len()).find_map(|at| Some((at, Self::at_start(text, &tokens[at..])?)))?;
        if let Some(denial) = tokens[..at].last().filter(|token| token.is_denial()) {
            span.start = denial.span.start;
            limit.comparison = match limit.comparison {
                Comparison::Above => Comparison::AtMost,
                Comparison::AtLeast => Comparison::Below,
                Comparison::Below => Comparison::AtLeast,
                Comparison::AtMost => Comparison::Above,
            };
        }
        Some((limit, span))
    }

    fn at_start(text: &str, tokens: &[Token]) -> Option<(Self, Range<usize>)> {
        let forms = COMPARISONS
            .iter()
            .flat_map(|(side, forms)| forms.split(',').map(move |form| (*side, form)));
        let starts = |form: &str| {
            form.split(' ')
                .zip(tokens)
                .all(|(word, token)| token.word == word)
        };
        let (comparison, form) = forms.into_iter().find(|(_, form)| starts(form))?;
        let rest = tokens.get(form.split(' ').count()..)?;
        let length = rest.iter().take_while(|token| token.term == NUMBER).count();
        let (first, last) = (rest.first()?, rest.get(length.checked_sub(1)?)?);
        let written = &text[first.span.start..last.span.end];
        // The unit may follow the digits without a space, as in "2GB".
        let digits = written.trim_end_matches(char::is_alphabetic);
        let (value, named, end) = match pagi_readers::parse_number(digits) {
            Some(value) if digits.len() < written.len() => (
                value,
                Some(unit(&written[digits.len()..].to_lowercase())?),
                last,
            ),
            _ => {
                let next = rest
                    .get(length)
                    .and_then(|next| Some((unit(&next.word)?, next)));
                let (named, end) = next.unzip();
                (
                    pagi_readers::parse_number(written)?,
                    named,
                    end.unwrap_or(last),
                )
            }
        };
        let (unit, factor) = named.unwrap_or((Unit::None, 1.0));
        let sign = if text[..first.span.start].ends_with('-') {
            -1.0
        } else {
            1.0
        };
        let limit = Self {
            comparison,
            value: sign * value * factor,
            unit,
        };
        Some((limit, tokens.first()?.span.start..end.span.end))
    }

    /// Whether `value` is on the side that counts.
    pub(crate) fn holds(&self, value: f64) -> bool {
        match self.comparison {
            Comparison::Above => value > self.value,
            Comparison::AtLeast => value >= self.value,
            Comparison::Below => value < self.value,
            Comparison::AtMost => value <= self.value,
        }
    }
}

/// As in `above 80 %`.
impl std::fmt::Display for Limit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let side = match self.comparison {
            Comparison::Above => "above",
            Comparison::AtLeast => "at least",
            Comparison::Below => "below",
            Comparison::AtMost => "at most",
        };
        write!(f, "{side} {}", format_amount(self.value, self.unit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::tokens;

    #[test]
    fn a_limit_has_a_side_a_number_and_a_unit() {
        for (text, expected) in [
            ("anything above 80%?", Some("above 80 %")),
            ("is it no more than ninety percent", Some("at most 90 %")),
            ("less than 2GB left", Some("below 2 GiB")),
            ("up for >= 3 days", Some("at least 3 d")),
            ("a load over 1.5", Some("above 1.5")),
            ("if it is not above 5%", Some("at most 5 %")),
            ("over there", None),
            ("more than", None),
        ] {
            let found = Limit::find(text, &tokens(text)).map(|(limit, _)| limit.to_string());
            assert_eq!(found.as_deref(), expected, "{text}");
        }
    }
}
