//! Classifies a goal by its wording: storing a note, asking for notes, or ordering a change. Pure.

use std::{collections::BTreeSet, ops::Range, sync::LazyLock};

use regex::Regex;

use super::{
    is_question,
    parts::only_asks,
    slots::{POLITE, pattern},
};
use crate::lexical::terms;

/// An order to remember the text that follows.
static KEEP: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?is)^\s*(?:(?:please|kindly|also|and|so|then|ok|okay|hey|(?:can|could|would|will)\s+you|always|you\s+(?:must|should))[\s,]+)*(?:(?P<plain>remember|memori[sz]e|(?:keep|bear)\s+(?:this\s+|that\s+)?in\s+mind|(?:do\s+not|don['’]?t|never)\s+(?:let\s+me\s+)?forget|note\s+to\s+self|(?:note|write|jot)\s+down)(?:\s+(?:this|the\s+following)\s*:|\s*[:,]|\s+that\b)?|(?:make|take|save|add|keep|write|leave|create|store)\s+(?:me\s+)?(?:an?\s+)?(?:(?:new|quick|short)\s+)?(?:note|memo)(?:\s*:|\s+(?:that|of|saying|to\s+self)\b:?)|(?:add|save|put|write)\s+(?:this\s+)?(?:to|in|into)\s+(?:my|your)\s+notes(?:\s*:|\s+that\b)|(?:note|save|store|keep|record)(?:\s+(?:this|the\s+following)(?:\s+for\s+later)?)?(?:\s*:|\s+that\b))\s+(?P<text>\S.*)$",
    )
});
/// An order at the end of a goal to remember the preceding text.
static KEPT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)(?:\s*[,;:.!–—-]+\s*|\s+(?:and|so|but|please)\s+)(?:(?:and|so|but|please|also|you\s+(?:must|should))[\s,]+)*(?:remember|(?:remember|memori[sz]e|note|save|store|keep|(?:do\s+not|don['’]?t|never)\s+forget)\s+(?:that|this|it)|(?:write|note|jot)\s+(?:that|this|it)\s+down|(?:keep|bear)\s+(?:that|this|it)\s+in\s+mind|(?:make|take)\s+a\s+note(?:\s+of\s+(?:that|this|it))?)(?:\s+(?:for\s+(?:me|later)|down|please))*[\s.!]*$",
    )
});
/// The start of a goal that asks to remember something later or conditionally, so nothing can be stored now.
static LATER: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:if|unless|once|when|after|as\s+soon\s+as|later|tomorrow|tonight|next\s+\w+)\b[^:]*,",
    )
});
/// Maximum length of a trailing order to remember, in bytes.
const LONGEST_ORDER: usize = 160;
/// Text after "remember" that only refers to something said or found elsewhere, such as "that" or "what …".
static ELSEWHERE: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^(?:(?:that|this|it|them|in\s+mind)$|(?:what|how|where|when|which|who|whether)\b)",
    )
});
/// A reference to the twin's notes.
static OF_NOTES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)\bi\s+(?:ever\s+)?(?:tell|told|ask(?:ed)?)\s+you\b|\byou\s+(?:(?:still|do|have|did)\s+)?(?:remember(?:ed)?|noted?|memori[sz]ed?|kept)\b|\b(?:my|your|all|the|any|many|which|what)\s+(?:notes?|memories)\b",
    )
});
/// A request for information, such as "tell me" or "look up".
static TO_ME: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?i)^\s*(?:(?:tell|give|show|remind)\s+me|find|look\s+up|search)\b")
});
/// Words in a question about notes that say nothing about the notes' content.
const OF_ANY: &str = "list everything note notes memory memories remember remembered recall told know \
    known noted keep kept far ever still ask asked many";
/// Verbs that only ask for information or a calculation.
const TELLING: &str = "analyse analyze ask calculate check compare compute consult convert count \
    describe determine display divide estimate evaluate examine explain fetch figure find get give \
    identify inspect list look measure monitor multiply name print query read recall remember remind \
    report review say search see show solve sort subtract sum summarise summarize tell test translate \
    verify view warn watch work";
/// Verbs that order a change whatever follows.
const CHANGING: &str = "cancel close decrease defragment delete disable enable ensure erase increase \
    install keep kill optimise optimize pause quit reboot reduce remove rename restart resume shutdown \
    start stop terminate uninstall upgrade wipe";
/// Words that typically follow an imperative verb, and rarely a noun.
const AFTER_VERBS: &str = "a an the this that these those my your our his her its their it them all some \
    every everything up down off on out so";
/// Verbs of orders that address a person.
const TO_SOMEBODY: [&str; 6] = ["tell", "ask", "inform", "remind", "warn", "notify"];
/// Words after such a verb that do not name another person.
const NOBODY_ELSE: &str = "me us what when where who whom whose which why how if whether about of";

/// A sentence that is a statement.
static STATES: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?i)^\s*(?:i|my|we|our|the|he|she|it|they|there|his|her|their)\b.*(?:\b(?:is|are|was|were|am|has|have|had|will)\b|['’](?:m|ve|re|ll)\b)",
    )
});
/// Verbs that ask for something to be remembered.
const KEEPING: &str = "remember memorise memorize save store keep note record";

/// The text that `goal` asks the twin to remember, as in "remember that …", "save a note: …" and "…, remember
/// that". A mere question or order does not count as such a text.
pub(super) fn note(goal: &str) -> Option<&str> {
    let text = |range: Range<usize>| {
        let text = goal.get(range)?.trim().trim_end_matches(['.', '?', '!']);
        let text = text.trim();
        let elsewhere = ELSEWHERE.is_match(text) && !text.contains(':');
        (!text.is_empty() && !elsewhere).then_some(text)
    };
    if let Some(found) = KEEP.captures(goal) {
        // "Can you remember my locker number?" is a question.
        let asks = goal.trim_end().ends_with('?') && found.name("plain").is_some();
        let told = found.name("plain").is_some_and(|verb| {
            let after = goal.get(verb.end()..).unwrap_or_default().trim_start();
            after.starts_with([':', ',']) || after.to_lowercase().starts_with("that ")
        });
        return text(found.name("text")?.range()).filter(|_| !asks || told);
    }
    if LATER.is_match(goal) {
        return None;
    }
    let mut from = goal.len().saturating_sub(LONGEST_ORDER)..=goal.len();
    let from = from.find(|at| goal.is_char_boundary(*at))?;
    let order = KEPT.find(goal.get(from..)?)?;
    text(0..from + order.start()).filter(|text| tells(text))
}

/// Whether `text` states something rather than asking or ordering it.
fn tells(text: &str) -> bool {
    let asks = is_question(text) || only_asks(text) || begins(text, TELLING);
    !asks && change(text).is_none() && !terms(text).is_empty()
}

/// Whether `goal` orders the twin to remember something, even if it does not say what.
pub(super) fn is_to_keep(goal: &str) -> bool {
    note(goal).is_some() || !is_question(goal) && begins(goal, "remember memorise memorize")
}

/// Whether `goal` is only a statement, so that there is nothing to do.
pub(super) fn states(goal: &str) -> bool {
    STATES.is_match(goal) && tells(goal) && !goal.split(", ").any(only_asks)
}

/// Whether `goal` probably wants something remembered, without clearly saying what.
pub(super) fn may_keep(goal: &str) -> bool {
    begins(goal, KEEPING) || states(goal)
}

/// Whether `goal` asks for the twin's notes.
pub(super) fn asks_for_notes(goal: &str) -> bool {
    // "For your notes: …" gives a note instead of asking for one.
    let tells = goal.contains(": ") && !is_question(goal);
    !tells && OF_NOTES.is_match(goal)
}

/// Whether `query` asks for all notes, rather than for specific content.
#[must_use]
pub fn asks_for_all(query: &str) -> bool {
    let any: BTreeSet<String> = terms(OF_ANY).into_iter().collect();
    let asked = terms(query);
    !asked.is_empty() && asked.iter().all(|term| any.contains(term))
}

/// Whether `goal` is a request for information, which the twin's notes may answer.
pub(super) fn asks_to_be_told(goal: &str) -> bool {
    TO_ME.is_match(&POLITE.replace(goal, ""))
}

/// The verb (lower case) of a `goal` that orders a change rather than an answer.
pub(super) fn change(goal: &str) -> Option<String> {
    let order = POLITE.replace(goal, "").to_lowercase();
    let mut words = order.split_whitespace();
    let mut next = || {
        words
            .next()
            .unwrap_or("")
            .trim_matches(|c: char| !c.is_alphanumeric())
    };
    let (verb, then) = (next(), next());
    let among = |list: &str, word: &str| list.split_whitespace().any(|one| one == word);
    let orders = if is_question(goal) || verb.is_empty() {
        false
    } else if TO_SOMEBODY.contains(&verb) && !then.is_empty() {
        !among(NOBODY_ELSE, then) && !among(AFTER_VERBS, then) && !terms(then).is_empty()
    } else if among(TELLING, verb) {
        false
    } else {
        among(CHANGING, verb)
            || among(AFTER_VERBS, then) && (!terms(verb).is_empty() || verb == "make")
    };
    orders.then(|| verb.to_owned())
}

/// Whether `text` begins with one of `verbs`.
fn begins(text: &str, verbs: &str) -> bool {
    let order = POLITE.replace(text, "").to_lowercase();
    let first = order.split_whitespace().next();
    first.is_some_and(|first| verbs.split_whitespace().any(|verb| verb == first))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_to_keep_is_found_in_whatever_words() {
        for (goal, kept) in [
            (
                "Remember that the key is under the mat",
                "the key is under the mat",
            ),
            ("Remember: feed the cat at 8", "feed the cat at 8"),
            ("Add to my notes that tea is out", "tea is out"),
            ("Remember to call mum", "to call mum"),
            ("Save a note: dentist on Friday", "dentist on Friday"),
            (
                "Don't forget that the key is under the mat",
                "the key is under the mat",
            ),
            ("I owe Bob 20 euros, remember that", "I owe Bob 20 euros"),
            (
                "My wife's birthday is on the 3rd of May, please remember that",
                "My wife's birthday is on the 3rd of May",
            ),
            ("I am vegan. Remember that!", "I am vegan"),
            ("Could you remember that tea is out?", "tea is out"),
            (
                "Please note that the shop closes at 8",
                "the shop closes at 8",
            ),
        ] {
            assert_eq!(note(goal), Some(kept), "{goal}");
        }
        for goal in [
            "Can you remember my locker number?",
            "Do you remember my name?",
            "What is 2^10 and remember it",
            "check disk and remember it",
            "Remember this",
            "Remember what I said",
            "I can't remember that",
            "Save the file",
            "Restart this machine and remember that",
        ] {
            assert_eq!(note(goal), None, "{goal}");
        }
    }

    #[test]
    fn an_order_to_change_something_is_told_from_one_to_tell() {
        for (goal, verb) in [
            ("Restart this machine", "restart"),
            ("free up some disk space", "free"),
            ("clean the disk", "clean"),
            ("Stop using so much memory", "stop"),
            ("Tell Anna that lunch is ready", "tell"),
            ("Could you turn off the lights?", "turn"),
            ("I want you to restart this machine", "restart"),
        ] {
            assert_eq!(change(goal).as_deref(), Some(verb), "{goal}");
        }
        for goal in [
            "Check this machine's health and report anything above 80%",
            "Tell me the load",
            "free memory",
            "The disk is full",
            "Work out 128 * 256",
            "Departures to Lyon from the airport this evening",
            "How do I restart this machine?",
            "Greet Ada",
        ] {
            assert_eq!(change(goal), None, "{goal}");
        }
    }

    #[test]
    fn questions_about_notes_are_known_by_their_words() {
        for (goal, all) in [
            ("List everything you remember", true),
            ("Show my notes", true),
            ("What did I tell you about lunch?", false),
            ("Do you remember where I parked?", false),
        ] {
            assert!(asks_for_notes(goal), "{goal}");
            assert_eq!(asks_for_all(goal), all, "{goal}");
        }
        assert!(!asks_for_notes("How full is your memory?"));
    }
}
