//! Whether an answer is about what the goal asks for. Pure.
//!
//! A tool that matches some of a goal's words may answer a different question: disk instead of memory, twins
//! instead of files. So each thing a goal names is looked for in the descriptions of the answering tools, in their
//! results and in the answer. If one is missing, the goal was not reached.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use regex::{Captures, Regex};
use serde_json::Value;

use super::{
    is_question,
    slots::{pattern, without_literals},
    words::LIGHT,
};
use crate::lexical::terms;

/// Groups of synonyms.
const SAME: &[&[&str]] = &[
    &["memory", "ram"],
    &["cpu", "cpus", "processor", "core"],
    &[
        "disk",
        "drive",
        "storage",
        "hdd",
        "ssd",
        "partition",
        "volume",
        "space",
        "filesystem",
    ],
    &[
        "machine", "computer", "host", "pc", "laptop", "system", "server", "desktop", "device",
    ],
    &["health", "state", "status", "condition"],
    &["load", "workload"],
    &["process", "program", "task"],
    &["network", "net"],
    &["twin", "agent"],
    &["note", "memory", "notes", "reminder"],
    &["sum", "result", "calculation", "expression", "arithmetic"],
    &["temperature", "thermometer", "heat"],
    &["message", "mail"],
    &["word", "text"],
];

/// Nouns that count as "things". If the goal names one and the answer does not, the answer is off topic.
const THINGS: &str = "account address alarm album appointment archive article artifact battery bill \
    birthday bluetooth book bookmark branch browser bug calendar camera car certificate chat code \
    commit contact contract country cpu credential currency customer database date deadline device \
    diary dictionary directory disk document door download drive email event exchange expense file \
    flight folder forecast game gpu holiday hotel house image inbox internet invoice issue joke key \
    keyboard language letter license light list log mail map meeting memory message microphone money \
    monitor mouse movie music network news newspaper note order package page paper password payment \
    peer phone photo picture playbook playlist poem port price printer process processor project ram \
    receipt recipe repository reservation router salary schedule screen screenshot sensor server \
    service song sonnet speaker spreadsheet stock storage story swap swarm table temperature ticket \
    timer timetable traffic train translation twin update upload user video volume weather website \
    wifi window wine";

/// [`LIGHT`] words that still matter, because they select which answer is wanted.
const WHICH_ONE: &str = "average difference double first half highest largest last lowest mean next past \
    second third top";
/// Further words, such as units, that are ignored like [`LIGHT`] words.
const PLAIN: &str = "available data figure gb gib info kb kib load mb mib overview run running statistic \
    summary tb tib";
/// Words that only phrase a question about a note, so the note need not contain them.
const ASKING: &str = "appear ask asked date day do exact exactly find found go going happen have hour \
    information keep keeping kept know known list look memory mention mentioned moment note place put \
    recall remember remind said say search tell time told way";

static WHICH_STEMS: LazyLock<BTreeSet<String>> = LazyLock::new(|| stems(WHICH_ONE));
static PLAIN_STEMS: LazyLock<BTreeSet<String>> = LazyLock::new(|| stems(PLAIN));
static ASKING_STEMS: LazyLock<BTreeSet<String>> = LazyLock::new(|| stems(ASKING));
static ASIDE: LazyLock<Regex> = LazyLock::new(|| pattern(r"\([^)]*\)"));
/// Matches a possessive such as "Anna's phone", and captures the owner.
static OWNED: LazyLock<Regex> = LazyLock::new(|| pattern(r"([\p{L}-]+)['’]s\s+[\p{L}-]+"));
static WHOSE: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)\b(?:who|whose)\b"));
static DIGITS: LazyLock<Regex> = LazyLock::new(|| pattern(r"\d+"));
static THING_STEMS: LazyLock<BTreeSet<String>> = LazyLock::new(|| stems(THINGS));
static LIGHT_STEMS: LazyLock<BTreeSet<String>> = LazyLock::new(|| stems(LIGHT));
static GROUPS: LazyLock<BTreeMap<String, Vec<String>>> = LazyLock::new(|| {
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for group in SAME {
        let stems: Vec<String> = group.iter().flat_map(|word| terms(word)).collect();
        for stem in &stems {
            let of = groups.entry(stem.clone()).or_default();
            of.extend(stems.iter().cloned());
        }
    }
    groups
});

fn stems(words: &str) -> BTreeSet<String> {
    terms(words).into_iter().collect()
}

/// `words` (stems) plus all their synonyms.
#[must_use]
pub fn widened(words: &BTreeSet<String>) -> BTreeSet<String> {
    let same = words.iter().filter_map(|word| GROUPS.get(word)).flatten();
    words.iter().chain(same).cloned().collect()
}

/// `words`, with each word that is not in `known` replaced by its synonyms in `known`, if there are any.
#[must_use]
pub fn translated(words: &BTreeSet<String>, known: &BTreeSet<String>) -> BTreeSet<String> {
    let mut out = BTreeSet::new();
    for word in words {
        let same = GROUPS.get(word).map(Vec::as_slice).unwrap_or_default();
        let others: Vec<&String> = same.iter().filter(|other| known.contains(*other)).collect();
        if known.contains(word) || others.is_empty() {
            out.insert(word.clone());
        } else {
            out.extend(others.into_iter().cloned());
        }
    }
    out
}

/// Whether a stem is one of the nouns in `THINGS`.
#[must_use]
pub fn is_thing(stem: &str) -> bool {
    THING_STEMS.contains(stem)
}

/// Whether a stem is a light word: one with too little meaning to look for in an answer.
#[must_use]
pub fn is_light(stem: &str) -> bool {
    LIGHT_STEMS.contains(stem)
}

/// What a goal asks about, as (word, stem) pairs, excluding literals, names and light words.
fn asked(goal: &str) -> Vec<(String, String)> {
    let bare = without_literals(goal);
    let mut found = Vec::new();
    for (at, word) in bare.split_whitespace().enumerate() {
        let core = word.trim_matches(|c: char| !c.is_alphanumeric());
        let name = at > 0
            && core.starts_with(char::is_uppercase)
            && !core.chars().all(|c| c.is_uppercase());
        for stem in terms(core) {
            if !(is_light(&stem) || name && !is_thing(&stem)) {
                found.push((core.to_owned(), stem));
            }
        }
    }
    found
}

/// The words of `goal` that `known` (stems) does not cover, if they show that the goal was not reached: a thing is
/// missing, or more than half of the words. `literal` means that the goal's subject was a literal passed to a tool
/// (an expression, a URL); then only things count.
#[must_use]
pub fn missing(goal: &str, known: &BTreeSet<String>, literal: bool) -> Vec<String> {
    let known = widened(known);
    let asked = asked(goal);
    let missing: Vec<&(String, String)> = asked
        .iter()
        .filter(|(_, stem)| !known.contains(stem))
        .collect();
    let thing = missing.iter().any(|(_, stem)| is_thing(stem));
    if thing || !literal && 2 * missing.len() > asked.len() {
        missing.into_iter().map(|(word, _)| word.clone()).collect()
    } else {
        Vec::new()
    }
}

/// The stems of everything that `goal` asks about and `known` (stems) does not cover, with no threshold.
#[must_use]
pub fn unspoken(goal: &str, known: &BTreeSet<String>) -> BTreeSet<String> {
    let known = widened(known);
    let asked = asked(goal).into_iter().map(|(_, stem)| stem);
    asked.filter(|stem| !known.contains(stem)).collect()
}

/// The words of `goal`, including names, that `known` (stems) does not cover and that mean more than [`LIGHT`]
/// words. Words that say who an order is for are excluded.
#[must_use]
pub fn beside(goal: &str, known: &BTreeSet<String>) -> Vec<String> {
    let known = widened(known);
    let question = is_question(goal);
    let text = match question {
        true => goal.to_owned(),
        false => without_literals(&ASIDE.replace_all(goal, " ")),
    };
    let (mut found, mut for_whom, mut before) = (Vec::new(), false, "");
    for word in text.split_whitespace() {
        let core = word.trim_matches(|c: char| !c.is_alphanumeric());
        let stems = terms(core);
        let to_whom = core == "for" || core == "to" && ["report", "back"].contains(&before);
        for_whom = !question && (to_whom || for_whom && !stems.is_empty());
        before = core;
        let says = |stem: &String| {
            let light = is_light(stem) || PLAIN_STEMS.contains(stem);
            !known.contains(stem) && (!light || WHICH_STEMS.contains(stem))
        };
        if !for_whom && stems.iter().any(says) {
            found.push(core.to_owned());
        }
    }
    found
}

/// Whether `word` means more than a [`LIGHT`] word or a unit.
#[must_use]
pub fn says_much(word: &str) -> bool {
    let plain = |stem: &String| is_light(stem) || PLAIN_STEMS.contains(stem);
    !terms(word).iter().all(plain)
}

/// The words and numbers of `goal` that `note` would need in order to answer it, but lacks.
#[must_use]
pub fn not_noted(goal: &str, note: &str) -> Vec<String> {
    let lacking = |note: &str| -> Vec<String> {
        let known = widened(&stems(note));
        let figures: BTreeSet<&str> = DIGITS.find_iter(note).map(|one| one.as_str()).collect();
        let lacks = |word: &&str| {
            let said = |stem: &String| known.contains(stem) || ASKING_STEMS.contains(stem);
            let mut digits = DIGITS.find_iter(word);
            !terms(word).iter().all(said) || digits.any(|one| !figures.contains(one.as_str()))
        };
        let words = goal.split_whitespace();
        let words = words.map(|word| word.trim_matches(|c: char| !c.is_alphanumeric()));
        words.filter(lacks).map(str::to_owned).collect()
    };
    let missing = lacking(note);
    if !missing.is_empty() || WHOSE.is_match(goal) || !is_question(goal) {
        return missing;
    }
    // A note about "my sister's birthday" does not answer a question about "my birthday".
    let asked = stems(goal);
    let others = |owned: &Captures<'_>| {
        let part = |at| owned.get(at).map_or("", |part| part.as_str());
        let mut owner = terms(part(1)).into_iter();
        match owner.any(|stem| !is_light(&stem) && !asked.contains(&stem)) {
            true => String::new(),
            false => part(0).to_owned(),
        }
    };
    lacking(&OWNED.replace_all(note, others))
}

/// Whether `known` (stems) covers anything that `goal` asks about or names.
#[must_use]
pub fn touches(goal: &str, known: &BTreeSet<String>) -> bool {
    let known = widened(known);
    let all = terms(&without_literals(goal));
    all.iter()
        .any(|stem| !is_light(stem) && known.contains(stem))
}

/// The stems of the keys and strings in a tool's result. At most 2,000 values are visited.
#[must_use]
pub fn spoken_of(result: &Value) -> BTreeSet<String> {
    fn walk(value: &Value, left: &mut usize, out: &mut BTreeSet<String>) {
        if *left == 0 {
            return;
        }
        *left -= 1;
        match value {
            Value::String(text) => {
                let end = (0..=text.len().min(4096))
                    .rev()
                    .find(|at| text.is_char_boundary(*at));
                out.extend(terms(text.get(..end.unwrap_or(0)).unwrap_or_default()));
            }
            Value::Array(items) => items.iter().for_each(|item| walk(item, left, out)),
            Value::Object(record) => {
                for (key, item) in record {
                    out.extend(terms(key));
                    walk(item, left, out);
                }
            }
            _ => {}
        }
    }
    let (mut out, mut left) = (BTreeSet::new(), 2000);
    walk(result, &mut left, &mut out);
    out
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    fn lacks(goal: &str, known: &str) -> Vec<String> {
        missing(goal, &stems(known), false)
    }

    #[test]
    fn a_thing_that_is_not_spoken_of_is_missing() {
        assert_eq!(lacks("list files", "list the twins known"), ["files"]);
        assert_eq!(lacks("How much free RAM is there?", "disk free"), ["RAM"]);
        assert!(lacks("How much free RAM is there?", "memory used").is_empty());
        assert!(lacks("tell me the free disk space", "disk free total").is_empty());
        let health = "Health of this machine: CPU, memory, disk";
        for goal in [
            "Check this machine's health and report anything above 80%",
            "Is the health of this machine fine, or above 90%?",
            "How full is the disk?",
            "Check the health of machine \"Project Nightingale\" for Zacharias",
        ] {
            assert!(
                lacks(goal, health).is_empty(),
                "{goal}: {:?}",
                lacks(goal, health)
            );
        }
        assert!(!lacks("What is the weather?", health).is_empty());
    }

    #[test]
    fn results_speak_of_their_keys_and_texts() {
        let spoken = spoken_of(&json!({"memories": [{"content": "the backup runs at 3"}]}));
        assert!(missing("When does the backup run?", &spoken, false).is_empty());
        assert!(!missing("When does the train leave?", &spoken, false).is_empty());
    }

    #[test]
    fn a_note_answers_only_what_it_speaks_of() {
        let anna = "Anna's phone number is 555-1234";
        let sister = "my sister's birthday is on June 5th";
        for (goal, note, lacking) in [
            ("What is Anna's phone number?", anna, ""),
            ("Whose number is 555-1234?", anna, ""),
            ("What is Tom's phone number?", anna, "Tom's"),
            ("What is my phone number?", anna, "phone"),
            ("When is my sister's birthday?", sister, ""),
            ("When is my brother's birthday?", sister, "brother's"),
            ("When is my birthday?", sister, "birthday"),
            ("Who sits in room 212?", "Bob sits in room 211", "212"),
            ("When was the last backup?", "the backup runs at 3", "last"),
            ("Where did I put the key?", "the key is under the mat", ""),
        ] {
            assert_eq!(not_noted(goal, note).join(" "), lacking, "{goal}");
        }
    }

    #[test]
    fn names_and_qualifying_words_are_looked_for() {
        let health = stems("Health of this machine: CPU, memory, disk");
        for (goal, besides) in [
            ("How much memory does this machine use?", ""),
            ("how much memory does firefox use?", "firefox"),
            ("how hot is the cpu?", "hot"),
            ("What is the highest memory use?", "highest"),
            ("Check the disk of Anna's computer", "Anna's"),
            // For whom it is done is no part of it.
            ("Check the health of this machine for Zacharias", ""),
            ("check the disk and report to nightingale", ""),
        ] {
            assert_eq!(beside(goal, &health).join(" "), besides, "{goal}");
        }
    }

    proptest! {
        #[test]
        fn never_panics(goal in ".{0,80}", text in ".{0,80}") {
            let _ = not_noted(&goal, &text);
            let _ = beside(&goal, &stems(&text));
            let _ = missing(&goal, &spoken_of(&json!({ "a": [text] })), false);
        }
    }
}
