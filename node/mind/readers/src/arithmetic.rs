//! Reads the calculation in a sentence, in words or symbols, as an expression for the calculator.
//!
//! Part of an expression gives another result than the whole, and digits may be a date or a phone number. So there is
//! no expression if a number or an operator is left over, or if the words can be grouped in two ways.

mod phrases;

use std::ops::Range;

use crate::{
    MAX_TEXT_BYTES,
    numbers::{self, CURRENCY_SIGNS},
    tokens::{Words, back},
};

/// Maximum nesting of operands.
const MAX_DEPTH: usize = 24;
/// Maximum operands tried for one text, since a failed phrase is read again in other ways.
const MAX_STEPS: usize = 2000;
const PLUS: &str = "+|plus|added to";
const MINUS: &str = "-|−|–|minus|take away";
const TIMES: &str =
    "*|×|·|x|times by|times|multiplied by|multiplied with|multiply by|mal|fois|乘 以|乘";
const DIVIDED: &str = "/|÷|divided by|divide by|divided among|divided between|split between|split among|over|geteilt durch|durch|除 以";
const CURRENCIES: &str = "dollar|dollars|bucks|euro|euros|pound|pounds|cent|cents|$|€|£|¥";
/// Words that would change the calculation if they stood outside it.
const OPERATORS: &str = "+|*|×|÷|−|√|^|%|(|plus|minus|times|divided|multiplied|squared|cubed|power|root|percent|\
    percentage|half|double|twice|triple|hundred|thousand|million|billion|dozen|average|mean|median|factorial|round|rounded|\
    binary|hexadecimal|hex|remainder|negative|log|fraction|add|subtract|multiply|divide|square|cube|sin|cos|tan";
/// What may follow the calculation in its sentence.
const CLOSING: &str = "\"|”|,|=|:|and|then|please|pls|plz|tell|give|show|say|let|me|us|know|the|result|answer|value|total|\
    altogether|together|up|in total|come|comes|out|to|make|makes|equal|equals|is|be|now|again|exactly|for|what|\
    thanks|thank you|do you get|do i get|would|ist|等 于|是|多 少";
/// Words after which "5-3" and "24/7" are calculations.
const ASKING: &str = "what is|what does|what|whats|much is|calculate|compute|evaluate|solve|work out|result of|value of|answer to";

/// A calculation that a text asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arithmetic {
    /// The expression, as the `calculator` tool takes it.
    pub expression: String,
    /// Every word that was used: numbers, operators, and units or currency attached to the numbers.
    pub spans: Vec<Range<usize>>,
}

/// How tightly an expression holds together.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
enum Level {
    Sum,
    Product,
    Power,
    Atom,
}

#[derive(Clone, Debug)]
struct Term {
    text: String,
    level: Level,
    /// It has an operation, so it is more than a number.
    computes: bool,
    is_percent: bool,
    /// An operator after it could belong inside: "half of 10 plus 2".
    is_open: bool,
}

impl Term {
    fn new(text: String, level: Level) -> Self {
        Self {
            text,
            level,
            computes: true,
            is_percent: false,
            is_open: false,
        }
    }

    fn value(text: impl ToString) -> Self {
        Self {
            computes: false,
            ..Self::new(text.to_string(), Level::Atom)
        }
    }

    fn call(function: &str, argument: &Self) -> Self {
        Self::new(format!("{function}({})", argument.text), Level::Atom)
    }

    fn open(self) -> Self {
        Self {
            is_open: true,
            ..self
        }
    }

    /// The text, in parentheses if it holds together less than `level`.
    fn at(&self, level: Level) -> String {
        match self.level < level {
            true => format!("({})", self.text),
            false => self.text.clone(),
        }
    }

    fn join(&self, operator: &str, right: &Self) -> Self {
        let (left, right_text, level) = match operator {
            // In "80 minus 20%", people mean 20 % of the 80.
            "+" | "-" if right.is_percent && !self.is_percent => (
                self.text.clone(),
                format!("{} of {}", right.text, self.at(Level::Atom)),
                Level::Sum,
            ),
            "+" | "-" => (self.text.clone(), right.at(Level::Product), Level::Sum),
            "^" => (self.at(Level::Atom), right.at(Level::Atom), Level::Power),
            _ => (
                self.at(Level::Product),
                right.at(Level::Power),
                Level::Product,
            ),
        };
        let space = if operator == "^" { "" } else { " " };
        Self {
            is_open: right.is_open,
            ..Self::new(format!("{left}{space}{operator}{space}{right_text}"), level)
        }
    }
}

struct Parser<'a> {
    words: &'a Words<'a>,
    at: usize,
    depth: usize,
    steps: usize,
    /// The unit of the numbers; a second one would need a conversion.
    unit: Option<String>,
}

impl Parser<'_> {
    fn take(&mut self, phrases: &str) -> bool {
        let end = self.words.take(self.at, phrases);
        self.at = end.unwrap_or(self.at);
        end.is_some()
    }

    fn expect(&mut self, phrases: &str) -> Option<()> {
        self.take(phrases).then_some(())
    }

    /// Reads with `read`, and goes back if it fails.
    fn attempt(&mut self, read: impl FnOnce(&mut Self) -> Option<Term>) -> Option<Term> {
        let (at, unit) = (self.at, self.unit.clone());
        let term = read(self);
        if term.is_none() {
            (self.at, self.unit) = (at, unit);
        }
        term
    }

    fn sum(&mut self) -> Option<Term> {
        let mut left = self.product()?;
        loop {
            let operator = match () {
                () if left.is_open => return Some(left),
                () if self.take(PLUS) || self.take("加") => "+",
                () if self.take(MINUS) || self.take("减") => "-",
                () if self.take("subtracted from|taken from") => {
                    return Some(self.operand()?.join("-", &left).open());
                }
                () => return Some(left),
            };
            left = left.join(operator, &self.product()?);
        }
    }

    fn product(&mut self) -> Option<Term> {
        let mut left = self.operand()?;
        loop {
            let operator = match () {
                () if left.is_open => return Some(left),
                () if self.take(TIMES) => "*",
                () if self.take(DIVIDED) => "/",
                () if self.take("mod|modulo|modulus") => "mod",
                () if left.text.contains('/') && self.take("of") => {
                    return Some(left.join("of", &self.operand()?).open());
                }
                () => return Some(left),
            };
            left = left.join(operator, &self.operand()?);
        }
    }

    fn operand(&mut self) -> Option<Term> {
        self.steps += 1;
        if self.depth >= MAX_DEPTH || self.steps > MAX_STEPS {
            return None;
        }
        self.depth += 1;
        let term = self.signed();
        self.depth -= 1;
        term
    }

    fn signed(&mut self) -> Option<Term> {
        if self.take("-|−|minus|negative") {
            let term = self.operand()?;
            let text = format!("-{}", term.at(Level::Power));
            return Some(Term {
                text,
                level: Level::Power,
                is_percent: false,
                ..term
            });
        }
        let mut term = self
            .phrase()
            .or_else(|| self.attempt(Self::fraction_in_digits))
            .or_else(|| self.atom())?;
        while !term.is_open {
            let is_factorial =
                self.words.is(self.at, "!") && self.words.is_glued(self.at) && self.is_factorial();
            term = if self.take("squared|²") {
                term.join("^", &Term::value(2))
            } else if self.take("cubed|³") {
                term.join("^", &Term::value(3))
            } else if self.take("factorial") || is_factorial && self.take("!") {
                Term::call("factorial", &term)
            } else if let Some(exponent) = self.attempt(Self::exponent) {
                term.join("^", &exponent)
            } else if !term.is_percent && self.take("%|percent|per cent|prozent") {
                self.percentage(&term)?
            } else {
                break;
            };
        }
        Some(term)
    }

    /// "1/2" next to a word is one number, as in "6 divided by 1/2". Among symbols the usual precedence holds.
    fn fraction_in_digits(&mut self) -> Option<Term> {
        let (words, at) = (self.words, self.at);
        let start = at - usize::from(words.follows(at, "-|−"));
        let is_word = |at| words.get(at).starts_with(char::is_alphabetic);
        let is_fraction = words.is(at + 1, "/")
            && words.is_glued(at + 1)
            && words.is_glued(at + 2)
            && numbers::digits(words.get(at))
                .and(numbers::digits(words.get(at + 2)))
                .is_some();
        let is_bound = words.follows(start, "/|÷|^")
            || words.take(back(start, 2), "* *|remainder of").is_some()
            || words.take(at + 3, "/|^|* *|²|³|%").is_some()
            || words.is(at + 3, "!") && at + 4 < words.len();
        if !is_fraction || is_bound || !is_word(back(start, 1)) && !is_word(at + 3) {
            return None;
        }
        let numerator = self.atom()?;
        self.expect("/")?;
        Some(numerator.join("/", &self.atom()?))
    }

    /// Whether the "!" ahead is an operator: the one that ends "2 plus 3!" is not.
    fn is_factorial(&self) -> bool {
        let mut earlier = 0..self.at - 1;
        self.at + 1 < self.words.len()
            && self.words.is_break(self.at + 1)
            && !self.words.is(self.at + 1, "!")
            || earlier.all(|at| numbers::number(self.words, at).is_none())
                && self.words.is(back(self.at, 2), "is|calculate|compute")
    }

    fn exponent(&mut self) -> Option<Term> {
        self.take("raised");
        if self.take("^|* *|to the power of|to the power|to power") {
            return self.operand();
        }
        self.expect("to the")?;
        let (power, end) = numbers::ordinal(self.words, self.at)?;
        self.at = self.words.skip(end, "power");
        Some(Term::value(power))
    }

    /// What follows a percent sign: "of 80", "off 50", "tip on 40", or nothing.
    fn percentage(&mut self, rate: &Term) -> Option<Term> {
        let text = format!("{}%", rate.at(Level::Atom));
        let rate = Term {
            is_percent: true,
            ..Term::value(text)
        };
        if self.take("off of|off") {
            return Some(self.operand()?.join("-", &rate).open());
        }
        let is_charge = self.take("sales tax|tax|vat|tip|service|interest");
        if self.take("of|von") || is_charge && self.take("on|for") {
            self.take("a bill of|a|an|my");
            let whole = self.operand()?;
            self.take("bill|check|meal");
            // "The total with a 15% tip on 40" asks for more than the tip.
            let asks_total =
                (0..self.words.len()).any(|at| self.words.is(at, "total|with|including|after"));
            return (!is_charge || !asks_total).then(|| rate.join("of", &whole).open());
        }
        // "80 plus a 20% discount" would go the wrong way.
        if (0..self.at).any(|at| self.words.is(at, "minus|-")) {
            self.take("discount");
        }
        Some(rate)
    }

    fn atom(&mut self) -> Option<Term> {
        let words = self.words;
        if self.take("(") {
            let inner = self.sum()?;
            self.expect(")")?;
            let text = format!("({})", inner.text);
            return Some(Term {
                text,
                level: Level::Atom,
                is_open: false,
                is_percent: false,
                ..inner
            });
        }
        if self.take("pi|π") {
            return Some(Term::value("pi"));
        }
        if words.is(self.at, CURRENCY_SIGNS) {
            self.take_unit()?;
        }
        let (word, (value, end)) = (words.get(self.at), numbers::number(words, self.at)?);
        // A leading zero marks a phone number or a date.
        if word.starts_with('0') && word[1..].starts_with(|c: char| c.is_ascii_digit()) {
            return None;
        }
        let is_plain = end == self.at + 1 && numbers::digits(word).is_some();
        let term = Term::value(if is_plain {
            word.replace(',', "")
        } else {
            value.to_string()
        });
        self.at = end;
        let is_operator = |at| {
            [PLUS, MINUS, TIMES, DIVIDED]
                .iter()
                .any(|list| words.take(at, list).is_some())
        };
        let next = words.get(end);
        let is_noun = next.len() > 1
            && next.is_ascii()
            && !words.is_break(end)
            && !is_operator(end)
            && !words.is(end, OPERATORS)
            && !words.is(end, "and|or|then|is|to|by|of|am|pm|th|st|nd|rd")
            && numbers::number(words, end).is_none();
        let is_same = self.unit.as_deref() == Some(next.trim_end_matches('s'));
        if words.is(end, CURRENCIES) || is_noun && (is_same || is_operator(end + 1)) {
            self.take_unit()?;
        }
        Some(term)
    }

    fn take_unit(&mut self) -> Option<()> {
        let unit = match self.words.get(self.at) {
            "$" | "bucks" => "dollar",
            "€" => "euro",
            "£" => "pound",
            word => word.trim_end_matches('s'),
        };
        self.at += 1;
        (self.unit.get_or_insert_with(|| unit.to_owned()) == unit).then_some(())
    }
}

/// The calculation in `text`, if every number is used and the operation is certain.
#[must_use]
pub fn arithmetic(text: &str) -> Option<Arithmetic> {
    if text.len() > MAX_TEXT_BYTES {
        return None;
    }
    let words = Words::new(text);
    let mut parser = Parser {
        words: &words,
        at: 0,
        depth: 0,
        steps: 0,
        unit: None,
    };
    let (term, range) = (0..words.len()).find_map(|start| {
        (parser.at, parser.unit) = (start, None);
        let term = parser.question().or_else(|| parser.sum())?;
        term.computes.then_some((term, start..parser.at))
    })?;
    if parser.steps > MAX_STEPS || !stands_alone(&words, &range) {
        return None;
    }
    let mut spans = vec![words.span(range.clone())];
    for at in (0..words.len()).filter(|at| !range.contains(at)) {
        let word = words.get(at);
        let is_number = word.contains(|c: char| c.is_ascii_digit())
            || numbers::number(&words, at).is_some() && !numbers::is_pronoun(&words, at);
        // "If each of 3 disks holds 512, what is 3 * 512?" leaves nothing over.
        let is_repeated = at + 2 < range.start && range.clone().any(|used| words.get(used) == word);
        if words.is(at, OPERATORS) || is_number && !is_repeated {
            return None;
        }
        spans.extend(is_number.then(|| words.span(at..at + 1)));
    }
    spans.sort_by_key(|span| span.start);
    Some(Arithmetic {
        expression: term.text,
        spans,
    })
}

/// Whether the words around `range` leave it a calculation of its own.
fn stands_alone(words: &Words, range: &Range<usize>) -> bool {
    let mut end = range.end;
    while let Some(next) = words.take(end, CLOSING) {
        end = next;
    }
    let start = range.start - usize::from(words.follows(range.start, "\"|“"));
    let is_quoted = start < range.start;
    let lead = start - usize::from(words.follows(start, ":"));
    let is_asked =
        lead == 0 || (lead.saturating_sub(2)..lead).any(|at| words.take(at, ASKING) == Some(lead));
    let written = words.written(range.clone());
    let is_joined = written
        .chars()
        .all(|c| c.is_ascii_digit() || "-/".contains(c));
    let fields: Vec<&str> = written.split(['-', '/']).collect();
    let is_date = is_joined
        && fields.len() == 3
        && (fields[1].len() <= 2 && fields[2].len() > 1
            || fields[2].len() == 4
            || fields[0].len() == 4);
    // "The cosine of 2 + 3" asks for something else than the sum.
    let is_argument =
        words.follows(start, "of") && !words.is(back(start, 2), "result|value|answer|sum|total");
    // The minus of "x - 2 * 3" is no sign.
    let is_signed = words.is(range.start, MINUS);
    words.is(end, "|.|?|!|;|？|。")
        && !words.follows(start, "-|/|=")
        && !words.follows(start, CURRENCY_SIGNS)
        && !is_argument
        && !is_date
        && (is_asked || !is_joined && !is_quoted && !is_signed)
}
