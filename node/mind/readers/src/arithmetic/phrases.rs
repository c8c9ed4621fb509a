//! Calculations that are put into words: "the average of 3 and 4", "take 3 from 10".

use super::{Level, Parser, Term};
use crate::{clock, numbers};

/// The calculator's functions of one argument that may be written with parentheses.
const FUNCTIONS: &str =
    "sqrt|cbrt|sin|cos|tan|asin|acos|atan|ln|log2|log10|exp|abs|round|floor|ceil|factorial";
/// Functions by their names in words.
const NAMED: [(&str, &str); 7] = [
    ("square root|squareroot|sqrt|root|√", "sqrt"),
    ("cube root|cubic root|cubed root", "cbrt"),
    ("natural logarithm|natural log|ln", "ln"),
    ("logarithm|log", "log10"),
    ("factorial", "factorial"),
    ("absolute value", "abs"),
    ("exponential", "exp"),
];
/// Words that apply an operator with a fixed number.
const FIXED: [(&str, &str, u8); 6] = [
    ("half of|half", "/", 2),
    ("double of|double|twice", "*", 2),
    ("triple of|triple", "*", 3),
    ("halve", "/", 2),
    ("square of|square", "^", 2),
    ("cube of|cube", "^", 3),
];

impl Parser<'_> {
    /// An operand that begins with a word.
    pub(super) fn phrase(&mut self) -> Option<Term> {
        let readers = [
            Self::function,
            Self::listed,
            Self::command,
            Self::fraction,
            Self::fixed,
        ];
        readers.into_iter().find_map(|read| {
            self.attempt(|parser| {
                parser.take("the");
                read(parser)
            })
        })
    }

    /// A question that is a calculation as a whole.
    pub(super) fn question(&mut self) -> Option<Term> {
        let readers = [
            Self::goes_into,
            Self::share,
            Self::time_units,
            Self::remainder,
        ];
        readers.into_iter().find_map(|read| self.attempt(read))
    }

    fn function(&mut self) -> Option<Term> {
        let (words, name) = (self.words, self.words.get(self.at));
        if words.is(self.at, FUNCTIONS) && words.is(self.at + 1, "(") {
            self.at += 2;
            let argument = self.sum()?;
            self.expect(")")?;
            return Some(Term::call(name, &argument));
        }
        if self.take("log base|logarithm base|log to the base|logarithm to the base") {
            let base = self.atom()?;
            self.expect("of")?;
            return Some(Term::new(
                format!("log({}, {})", self.operand()?.text, base.text),
                Level::Atom,
            ));
        }
        if self.take("sine|sin|cosine|cos|tangent|tan") {
            self.take("of");
            let angle = self.atom()?;
            self.expect("degrees|°")?;
            return Some(Term::new(
                format!("{}({} * pi / 180)", &name[..3], angle.text),
                Level::Atom,
            ));
        }
        if let Some((degree, end)) = numbers::ordinal(words, self.at) {
            self.at = words.take(end, "root of")?;
            let exponent = Term::value(1).join("/", &Term::value(degree));
            return Some(self.operand()?.join("^", &exponent).open());
        }
        let (_, function) = NAMED.into_iter().find(|(names, _)| self.take(names))?;
        // "Log 5" may ask to record something.
        if !self.take("of|for") && words.follows(self.at, "log|root") && !words.is(self.at, "(") {
            return None;
        }
        Some(Term::call(function, &self.operand()?))
    }

    /// Two or more operands.
    fn list(&mut self, separators: &str) -> Option<Vec<Term>> {
        self.take("the numbers|these numbers");
        self.take(":");
        let mut terms = vec![self.operand()?];
        while let Some(term) = self.attempt(|parser| {
            parser.take(separators);
            // Without a separator, the minus of "3 - 4" is an operator.
            (parser.words.follows(parser.at, ",|and|to|by|with")
                || !parser.words.is(parser.at, "-|−|minus"))
            .then(|| parser.operand())?
        }) {
            terms.push(term);
        }
        (terms.len() > 1).then_some(terms)
    }

    fn listed(&mut self) -> Option<Term> {
        let fold = |terms: &[Term], operator| {
            let joined = terms
                .iter()
                .cloned()
                .reduce(|left, right| left.join(operator, &right));
            joined.map(Term::open)
        };
        let and = ", and|,|and|&";
        if self.take("add up|add together|add|sum of|sum up|sum|total of") {
            let terms = self.list(", and|,|and|&|to|plus|+")?;
            return match &terms[..] {
                [rate, whole] if rate.is_percent => Some(whole.join("+", rate).open()),
                _ => fold(&terms, "+"),
            };
        }
        if self.take("multiply|product of") {
            return fold(&self.list(", and|,|and|by|with|times|x|*")?, "*");
        }
        if self.take("average of|mean of|average") {
            let terms = self.list(and)?;
            return Some(
                fold(&terms, "+")?
                    .join("/", &Term::value(terms.len()))
                    .open(),
            );
        }
        let is_difference = self.take("difference between|difference of");
        if !is_difference {
            self.expect("quotient of")?;
        }
        match &self.list(and)?[..] {
            [left, right] if is_difference => {
                Some(Term::call("abs", &left.join("-", right)).open())
            }
            [left, right] => Some(left.join("/", right).open()),
            _ => None,
        }
    }

    fn command(&mut self) -> Option<Term> {
        let verb = self.words.get(self.at);
        self.expect(
            "subtract|take away|take|deduct|divide|split|share|increase|decrease|reduce|raise",
        )?;
        let first = self.operand()?;
        let (links, operator) = match verb {
            "divide" | "split" | "share" => (
                "by|among|amongst|between|evenly among|evenly between|equally among|equally between",
                "/",
            ),
            "increase" | "raise" => ("by", "+"),
            "decrease" | "reduce" => ("by", "-"),
            _ => {
                self.expect("away from|from")?;
                return Some(self.operand()?.join("-", &first).open());
            }
        };
        let has_link = self.take(links);
        let second = self.operand()?;
        let has_parts = operator == "/" && self.take("ways|people|persons|friends");
        (has_link || has_parts).then(|| first.join(operator, &second).open())
    }

    /// "A third of 90", "three quarters".
    fn fraction(&mut self) -> Option<Term> {
        let words = self.words;
        let (count, at) = numbers::whole(words, self.at).unwrap_or((1, words.skip(self.at, "a")));
        let name = words.get(at).trim_end_matches('s');
        let names = "half third quarter fifth sixth seventh eighth ninth tenth";
        let parts = numbers::index(names, if name == "fourth" { "quarter" } else { name })? + 2;
        let has_count = at > self.at;
        self.at = at + 1;
        if !self.take("of") {
            let text = format!("({count} / {parts})");
            return has_count.then(|| Term::value(text));
        }
        let whole = self.operand()?;
        let times = if count == 1 {
            whole
        } else {
            whole.join("*", &Term::value(count))
        };
        Some(times.join("/", &Term::value(parts)).open())
    }

    fn fixed(&mut self) -> Option<Term> {
        let (_, operator, number) = FIXED.into_iter().find(|(names, ..)| self.take(names))?;
        Some(self.operand()?.join(operator, &Term::value(number)).open())
    }

    /// "How many times does 7 go into 91".
    fn goes_into(&mut self) -> Option<Term> {
        self.expect("how many times|how often")?;
        self.take("does|can|will|do");
        let part = self.operand()?;
        self.expect("go into|goes into|fit into|fits into|fit in|go in to|go in")?;
        Some(self.operand()?.join("/", &part))
    }

    /// "What percent of 80 is 20", "20 is what percent of 80", "20 out of 80 as a percentage".
    fn share(&mut self) -> Option<Term> {
        let asks = "what percent|what percentage|what %|how many percent";
        let (part, whole) = if self.take(asks) {
            let whole_first = self.take("of");
            self.take("is");
            let first = self.operand()?;
            self.expect(if whole_first { "is" } else { "out of|of" })?;
            let second = self.operand()?;
            if whole_first {
                (second, first)
            } else {
                (first, second)
            }
        } else {
            let part = self.operand()?;
            let is_asked =
                self.take("is") && self.take(asks) || self.take("as a percentage|as a percent");
            self.expect("out of|of")?;
            let whole = self.operand()?;
            (is_asked || self.take("as a percentage|as a percent|in percent"))
                .then_some((part, whole))?
        };
        Some(part.join("/", &whole).join("*", &Term::value(100)))
    }

    /// "The remainder when 17 is divided by 5".
    fn remainder(&mut self) -> Option<Term> {
        self.expect("remainder of|remainder when you divide|remainder when")?;
        let dividend = self.operand()?;
        self.expect("is divided by|divided by|by|/")?;
        Some(dividend.join("mod", &self.operand()?))
    }

    /// "How many seconds are in 3 hours". Months and years have no fixed length.
    fn time_units(&mut self) -> Option<Term> {
        let unit = |parser: &mut Self| {
            parser.at += 1;
            let unit = clock::unit(parser.words, parser.at - 1).filter(|unit| unit.months == 0)?;
            Some(unit.in_seconds())
        };
        self.expect("how many")?;
        let into = unit(self)?;
        while self.take("are|is|has|have|make|does|do|there|in") {}
        let count = if self.take("a|an") {
            Term::value(1)
        } else {
            self.atom()?
        };
        let from = unit(self)?;
        self.take("have");
        Some(match from >= into {
            true => count.join("*", &Term::value(from / into)),
            false => count.join("/", &Term::value(into / from)),
        })
    }
}
