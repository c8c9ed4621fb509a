//! The parts of a goal: "list the twins and tell me the free disk space" asks for two things. Pure.
//!
//! A goal is split only where each side is a request by itself, so "check this machine's health and report
//! anything above 80 %" stays one part. The planner gives a reason for each part that it cannot do. A part that is
//! left undone keeps the whole goal from being completed.

use std::sync::LazyLock;

use regex::Regex;

use super::{
    condition::Condition,
    expression, is_question, orders,
    slots::{Slots, pattern, without_literals},
};
use crate::lexical::terms;

/// One thing a goal asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The part's text.
    pub goal: String,
    /// Why the planner leaves the part undone, if it does.
    pub undone: Option<&'static str>,
}

/// Maximum number of parts of one goal that are planned.
const MOST_PARTS: usize = 6;
const ON_A_CONDITION: &str = "the planner does not act on what it finds; a language model can";
const ON_A_FINDING: &str =
    "the planner does not keep, or go on with, what another part finds; a language model can";
const LATER: &str = "I keep no calendar; for later, say it as in \"Remind me tomorrow at 9 to …\" or \"Every hour check …\"";
const ON_A_FIGURE: &str =
    "the planner calculates with what the goal says, not with what it measures";
const TOO_MANY: &str = "that is more than the planner takes at once";
const ONE_LIMIT: &str = "the planner looks at one limit at a time";

static CUT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\s*;\s*|[.?!]\s+|\s*\n\s*|,?\s+and\s+then\s+|,?\s+and\s+also\s+|,?\s+then\s+|,?\s+and\s+|,?\s+as\s+well\s+as\s+|,\s+",
    )
});
static QUOTE: LazyLock<Regex> = LazyLock::new(|| pattern(r#""[^"]*"|“[^”]*”"#));
static IF: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?is)^\s*(?:please\s+)?if\s+(?P<when>.+?)(?:,?\s+then\s+|,\s+)(?P<act>.+)$")
});
static QUESTION: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:then\s+)?(?:what|what's|how|which|when|where|who|why|is|are|does|do|can|could|would|will)\b",
    )
});
/// A request to store or send the result of an earlier part.
static KEEPS_FINDING: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:please\s+|then\s+|also\s+)*(?:remember|note|memori[sz]e|store|save|keep|write\s+down|send|broadcast)\s+(?:it|this|that|them|these|those|how|what|which|whether|where|the\s+(?:result|answer|outcome|finding|value|number|total|figure)s?)\b(?:\s+(?:down|is|are|was|it|they|full|much|many|high|low|to|for|me|us)\b)*[\s.!?]*$",
    )
});
/// Words that make a task recurring.
static RECURS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\b(?:every|each)\s+(?:other\s+)?(?:\d+\s+)?(?:seconds?|minutes?|hours?|days?|weeks?|months?|years?|mornings?|evenings?|nights?|monday|tuesday|wednesday|thursday|friday|saturday|sunday)\b|\b(?:hourly|nightly|from\s+now\s+on)\b",
    )
});
/// Names a later time: to do something then, or to ask about it.
static LATER_ON: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?i)\b(?:tomorrow|tonight)\b|\bin\s+\d+\s+(?:seconds|minutes|hours|days|weeks)\b")
});
/// An order to come back to something, later.
static REMIND: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:(?:please|(?:can|could|would|will)\s+you)\s+)*remind\s+(?:me|us)\s+(?:to|at|on|in|every|tomorrow|tonight|later)\b",
    )
});
/// "Tell me when lunch is" is a question to answer now, not a request to wait.
static WHEN_IT_IS: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"(?i)\btell\s+(?:me|us)\s+when\b.*\b(?:is|are|was|were)[\s.!?]*$"));
/// A request to wait for something to happen.
static WATCH: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:please\s+)?(?:warn|alert|notify|tell|inform|remind|wake|call)\s+(?:me|us)\s+(?:when|whenever|once|as\s+soon\s+as|before|after)\b|\bkeep\s+(?:an?\s+eye|watch)",
    )
});
static ARITHMETIC: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:please\s+)?(?:add|subtract|multiply|divide|double|triple|halve)\b.*\b(?:number|amount|count|size|load|usage|percentage|figure|total)s?\b",
    )
});
static EACH_LIMIT: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i),?\s+(?:and|or)\s+"));
/// The start of a part that is a request by itself.
static ASKS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^(?:please\s+|also\s+|then\s+|could you\s+|can you\s+)*(?:tell|show|give|let me know|list|check|report|find|search|look|read|fetch|get|open|count|calculate|compute|evaluate|measure|monitor|summari[sz]e|translate|convert|compare|sort|write|create|make|delete|remove|rename|move|copy|send|post|publish|broadcast|share|sign|verify|issue|recall|remember|remind|note|save|store|forget|greet|say|play|stop|start|run|restart|install|update|download|upload|backup|back up|draw|plan|book|buy|order|call|mail|email|notify|warn|what|what's|when|where|who|which|why|how|is|are|does|do|did)\b",
    )
});
/// A lead-in after which "and" belongs to the text.
static TEXT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:please\s+|can you\s+|could you\s+)*(?:remember|note|memori[sz]e|store|save|write down|say|send|broadcast|remind|(?:do\s+not|don['’]?t|never)\s+forget|(?:keep|bear)\s+in\s+mind|(?:make|take|add|keep)\s+an?\s+note)\b",
    )
});
static TO_ME: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?i)^(?:please\s+|also\s+)*(?:(?:tell|show|give)\s+me|what\b|how\s+(?:much|many)\b)")
});
/// A clause that only names the form or the recipient of the result. It is not a separate part.
static CONTINUES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^(?:please\s+)?(?:report|warn|alert|notify|inform)\s+(?:me\s+|us\s+)?(?:to|if|when|of|back|it|them|that|this|what|whatever|anything|everything)\b|^(?:please\s+|then\s+)*(?:tell|show|give|send|print|report|say|return|let\s+me\s+(?:know|see|have))\s+(?:(?:me|us|to|back|with)\s+)*(?:(?:the|your|its|their|a|full|final|exact)\s+)*(?:result|answer|outcome|finding|value|number|total|figure|sum|solution)s?[\s.!?]*$",
    )
});
static REPORTS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^(?:please\s+)?(?:report|tell|warn|alert|inform|say|show|let)(?:\s+(?:me|us|it|so|that|this|them|know|about|of|to))*[\s.!?]*$",
    )
});
/// An order not to remember something, at the start of a sentence or clause. "We never store …" does not match.
static NOT_KEPT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)(?:(?:^|[.,;:!?\n–—(])\s*(?:(?:please|also|and|but|so|then)\s+)*(?:never|don['’]?t|do\s+not|(?:you\s+)?(?:must\s+not|mustn['’]?t|shouldn['’]?t|should\s+not))|\b(?:and|but|please)\s+(?:don['’]?t|do\s+not))\s+(?:(?:you\s+)?ever\s+)?(?:remember|memori[sz]e|store|save|keep|note|record|log|write\s+(?:this\s+|that\s+|it\s+)?down)\b",
    )
});
/// A trailing clause that forbids something: "… but don't …", "… without …".
static FORBIDS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)(?:[,;]?\s+(?:but|and)\s+(?:please\s+)?(?:don['’]?t|do\s+not|never)|,?\s+without)\s+\w[^.?!;:]*[.!]?\s*$",
    )
});
/// A lead-in after which all text is to be remembered.
static KEPT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)(?:^|[.?!;\n])\s*(?:(?:please|also|then|can\s+you|could\s+you)\s+)*(?:remember|memori[sz]e|note|store|save|keep|record|write\s+down|make\s+a\s+note)\b",
    )
});
/// A question or an order to a twin. Many verbs are also nouns: "order number 4" is not an order.
static ASKS_OR_ORDERS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^(?:(?:please|kindly|now|then|also|(?:can|could|would|will)\s+you)[\s,]+)*(?:(?:what|when|where|who|whose|which|why|how)(?:['’]?s|\s+(?:is|are|was|were|do|does|did|has|have|can|could|should|would|will|much|many|long|far|often|old))\b|(?:is|are|was|were|does|did)\s|(?:recall|tell|find|fetch|calculate|compute|evaluate|work\s+out|translate|convert|summari[sz]e|explain|remind|forget|let\s+me|(?:look|search)\s+(?:for|up|memory))\s|(?:list|show|give|get|check|read|search|report|count|measure|monitor|compare|sort|write|create|make|build|delete|remove|rename|move|copy|send|post|publish|broadcast|sign|verify|draw|play|start|stop|restart|run|install|update|download|upload|print|open|close|book|buy|order|plan|call|mail|email|notify|warn|clean|free(?:\s+up)?|erase|wipe|kill|reboot|shut|reduce)\s+(?:the|an?|my|our|your|his|her|their|this|that|these|those|all|every|some|any|me|us|if|whether|how|what|which|where|when|who)\b)",
    )
});
static FORGET: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:please\s+|can you\s+|could you\s+)*(?:forget|unlearn|erase\s+(?:from\s+)?(?:your\s+)?memory|(?:delete|remove|erase|drop|clear)\s+(?:(?:the|my|that|this|all|of|your|our|every|any|last)\s+)*(?:notes?|memories|reminders?|memory\s+(?:of|about|that)))\b",
    )
});

/// Whether the goal asks not to be remembered: "Don't remember this: …".
#[must_use]
pub fn is_not_to_be_kept(goal: &str) -> bool {
    let bare = QUOTE.replace_all(goal, " ");
    NOT_KEPT.find(&bare).is_some_and(|order| {
        let before = bare.get(..order.start()).unwrap_or_default();
        !KEPT.is_match(before)
    })
}

/// Whether `text` is only a question or an order, and so carries no facts. An order to remember something does
/// carry a fact.
#[must_use]
pub fn only_asks(text: &str) -> bool {
    let text = text.trim();
    let asks = text.ends_with('?') && !KEPT.is_match(text);
    // "Tell Bob: the code is 4711" carries a fact that could be recalled later.
    let orders =
        (ASKS_OR_ORDERS.is_match(text) || expression::is_sum(text)) && !text.contains(": ");
    (asks || orders) && !text.contains('\n')
}

/// Whether the goal asks to delete something from memory.
#[must_use]
pub fn asks_to_forget(goal: &str) -> bool {
    FORGET.is_match(goal)
}

/// `goal` without a trailing prohibition, which is redundant because only ordered actions are run. A prohibition
/// on remembering is kept, as is one inside a text to remember or send.
fn without_forbidden(goal: &str) -> &str {
    let asked = FORBIDS
        .find(goal)
        .and_then(|clause| goal.get(..clause.start()));
    let told = TEXT.is_match(goal) || orders::note(goal).is_some() || is_not_to_be_kept(goal);
    asked
        .filter(|asked| !told && only_asks(asked))
        .unwrap_or(goal)
}

/// The parts of `goal`, in order; at least one.
#[must_use]
pub fn parts(goal: &str) -> Vec<Part> {
    let goal = without_forbidden(goal);
    let done = |goal: &str| Part {
        goal: goal.trim().to_owned(),
        undone: None,
    };
    let mut found: Vec<Part> = Vec::new();
    let conditional = IF.captures(goal);
    if conditional.as_ref().is_some_and(supposes) {
        found.push(done(goal));
    } else if let Some(conditional) = conditional {
        let when = conditional.name("when").map_or("", |part| part.as_str());
        let act = conditional.name("act").map_or("", |part| part.as_str());
        found.extend(limits(when).iter().map(|part| done(part)));
        if !REPORTS.is_match(act) {
            found.push(Part {
                goal: act.trim().to_owned(),
                undone: Some(ON_A_CONDITION),
            });
        }
    } else {
        for piece in pieces(goal) {
            found.extend(limits(&piece).iter().map(|part| done(part)));
        }
    }
    for part in found.iter_mut().skip(MOST_PARTS) {
        part.undone = Some(TOO_MANY);
    }
    for (at, part) in found.iter_mut().enumerate() {
        part.undone = part.undone.or_else(|| beyond(&part.goal, at > 0));
        if part.undone.is_none() && Condition::count(&part.goal) > 1 {
            part.undone = Some(ONE_LIMIT);
        }
    }
    if found.is_empty() {
        found.push(done(goal));
    }
    found
}

/// The parts of `goal` for planning by meaning. Context that leads up to a request stays with it: "I had 12 eggs,
/// 5 broke. How many are left?" is one part.
#[must_use]
pub fn parts_by_meaning(goal: &str) -> Vec<Part> {
    let found = parts(goal);
    let is_request = |text: &str| {
        ASKS.is_match(&without_literals(text))
            || is_question(text)
            || has_literal(text)
            || orders::change(text).is_some()
            || orders::note(text).is_some()
    };
    let is_plain = found.iter().all(|part| part.undone.is_none());
    let leads_up = |(at, part): (usize, &Part)| {
        let is_preamble = at == 0 && is_plain && !is_request(&part.goal);
        let tells = super::only_tells(&part.goal) && !ASKS.is_match(&without_literals(&part.goal));
        is_preamble || part.undone.is_none() && tells
    };
    let leads_up: Vec<bool> = found.iter().enumerate().map(leads_up).collect();
    let requests = leads_up.iter().filter(|leads_up| !**leads_up).count();
    if requests < 2 && requests < found.len() && found.len() > 1 {
        return vec![Part {
            goal: goal.to_owned(),
            undone: None,
        }];
    }
    let (mut joined, mut before) = (Vec::new(), String::new());
    for (at, (part, leads_up)) in found.iter().zip(leads_up).enumerate() {
        // An order is recognised by its first words, so nothing may be prepended to it.
        let takes_it = |next: &Part| {
            orders::note(&next.goal).is_none() && orders::change(&next.goal).is_none()
        };
        if leads_up && found.get(at + 1).is_some_and(takes_it) {
            before.push_str(&format!("{}. ", part.goal.trim_end_matches('.')));
        } else {
            let goal = std::mem::take(&mut before) + &part.goal;
            joined.push(Part {
                goal,
                ..part.clone()
            });
        }
    }
    joined
}

/// Why the planner cannot do `part`, judging by its wording. `after` is true if other parts precede it.
fn beyond(part: &str, after: bool) -> Option<&'static str> {
    let bare = QUOTE.replace_all(part, "_");
    if after && KEEPS_FINDING.is_match(&bare) {
        Some(ON_A_FINDING)
    } else if REMIND.is_match(&bare) {
        Some(LATER)
    } else if TEXT.is_match(&bare) || orders::note(part).is_some() {
        None // What is to be remembered or sent may say anything.
    } else if WATCH.is_match(&bare) && !WHEN_IT_IS.is_match(&bare)
        || (RECURS.is_match(&bare) || LATER_ON.is_match(&bare))
            && !is_question(part)
            && !orders::states(part)
            && !is_habit(&bare)
    {
        Some(LATER)
    } else if ARITHMETIC.is_match(&bare) && Slots::parse(part).first("expression").is_none() {
        Some(ON_A_FIGURE)
    } else {
        None
    }
}

/// Whether `part` describes the user's own habit or plan, as in "From now on I take the bus".
fn is_habit(part: &str) -> bool {
    static OF_ME: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)^\W*(?:i|we|my|our)\b"));
    static WANTS: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"(?i)\b(?:you|want|need|like|should|must|expect|please)\b"));
    let untimed = RECURS.replace_all(part, "");
    OF_ME.is_match(&LATER_ON.replace_all(&untimed, "")) && !WANTS.is_match(part)
}

/// Whether "if" only introduces a question's premise: "if a disk holds 512, what do 3 hold?"
fn supposes(conditional: &regex::Captures<'_>) -> bool {
    let part = |name| conditional.name(name).map_or("", |part| part.as_str());
    QUESTION.is_match(part("act")) && Condition::count(part("when")) == 0
}

/// Whether `text` is a request by itself, rather than a continuation of the previous one.
fn stands_alone(text: &str) -> bool {
    if !ASKS.is_match(text.trim()) || CONTINUES.is_match(text.trim()) {
        return false;
    }
    // The verb alone asks for nothing.
    let words = terms(&without_literals(text));
    has_literal(text) || words.len() > usize::from(!begins_with_asking_word(text))
}

/// Whether `text` contains a literal that a tool could take unchanged.
fn has_literal(text: &str) -> bool {
    let slots = Slots::parse(text);
    ["expression", "url", "quoted", "path", "cid"]
        .iter()
        .any(|slot| slots.first(slot).is_some())
}

/// Whether the first word is a stop word, such as "tell" or "show". "List" and "find" are search terms.
fn begins_with_asking_word(text: &str) -> bool {
    text.split_whitespace()
        .next()
        .is_none_or(|word| terms(word).is_empty())
}

fn pieces(goal: &str) -> Vec<String> {
    // Quoted text is one piece, whatever is in it.
    let masked = QUOTE.replace_all(goal, |found: &regex::Captures<'_>| {
        "_".repeat(found.get(0).map_or(0, |quote| quote.as_str().len()))
    });
    let mut pieces: Vec<String> = Vec::new();
    let mut start = 0;
    for cut in CUT.find_iter(&masked) {
        let (Some(left), Some(right)) = (goal.get(start..cut.start()), goal.get(cut.end()..))
        else {
            continue;
        };
        // What follows up to the next cut.
        let next = masked
            .get(cut.end()..)
            .and_then(|rest| CUT.find(rest))
            .map_or(right.len(), |next| next.start());
        let sentence =
            matches!(cut.as_str().trim(), "." | "?" | "!" | ";") || cut.as_str().contains('\n');
        let end = cut.end() + next;
        let next = right.get(..next).unwrap_or(right);
        let keeps = KEEPS_FINDING.is_match(next) && !TEXT.is_match(left);
        // "I owe Bob 20 euros, remember that" is a single part.
        if keeps && orders::note(goal.get(start..end).unwrap_or_default()).is_some() {
            continue;
        }
        let another = sentence && (expression::is_sum(next) || orders::note(right).is_some());
        let alone = keeps || another || stands_alone(next) || stands_alone(right);
        let text = TEXT.is_match(left) && !sentence;
        let empty = terms(left).is_empty() && !has_literal(left) && pieces.is_empty();
        if !alone || empty || text && !TO_ME.is_match(right) {
            continue;
        }
        let mark = cut.as_str().trim();
        let keep = if mark == "?" { "?" } else { "" };
        pieces.push(format!("{}{keep}", left.trim()));
        start = cut.end();
    }
    if let Some(rest) = goal
        .get(start..)
        .map(str::trim)
        .filter(|rest| !rest.is_empty())
    {
        pieces.push(rest.to_owned());
    }
    pieces
}

/// Splits `text` at "and" or "or" where each side has its own limit.
fn limits(text: &str) -> Vec<String> {
    let mut parts = Vec::new();
    let mut start = 0;
    for cut in EACH_LIMIT.find_iter(text) {
        let (Some(left), Some(right)) = (text.get(start..cut.start()), text.get(cut.end()..))
        else {
            continue;
        };
        let named = |side: &str| Condition::count(side) > 0 && !terms(side).is_empty();
        if named(left) && named(right) {
            parts.push(left.trim().to_owned());
            start = cut.end();
        }
    }
    parts.push(text.get(start..).unwrap_or(text).trim().to_owned());
    parts
}

#[cfg(test)]
mod tests;
