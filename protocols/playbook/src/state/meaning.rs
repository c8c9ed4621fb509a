//! Decides whether two bullets mean the same.
//!
//! Words are compared by stem, without filler words. Order matters: "Prefer memory, avoid search." has the same
//! words as its opposite. Only a word such as "first" may come either before or after a simple instruction:
//! "Check the units first." and "First, check the units." are one lesson. So some equivalent bullets stay
//! separate, but different ones are never merged.

use rust_stemmers::{Algorithm, Stemmer};

use crate::delta::Bullet;

/// Filler words that do not change the meaning of an instruction.
const LIGHT: &[&str] = &[
    "a", "also", "always", "am", "an", "are", "be", "did", "do", "does", "is", "it", "its", "just",
    "must", "please", "shall", "should", "that", "the", "these", "this", "those", "was", "were",
    "you", "your",
];

/// Words that mean the same before an instruction (with a comma) as after it.
const LOOSE: &[&str] = &[
    "finally",
    "first",
    "generally",
    "often",
    "sometimes",
    "usually",
];

/// Words that make an instruction complex, so that the position of a `LOOSE` word matters.
const PLACED: &[&str] = &[
    "above", "after", "against", "and", "as", "at", "because", "before", "below", "between", "but",
    "by", "cannot", "except", "for", "from", "if", "in", "instead", "into", "less", "more",
    "neither", "never", "no", "none", "nor", "not", "nothing", "of", "on", "only", "onto", "or",
    "out", "over", "rather", "since", "than", "then", "through", "till", "to", "under", "unless",
    "until", "via", "when", "where", "while", "with", "without",
];

/// A key for a bullet's meaning within its section; equal for bullets that mean the same.
pub(super) fn of(bullet: &Bullet) -> String {
    let stemmer = Stemmer::create(Algorithm::English);
    let text = bullet.text.replace(['’', '‘'], "'");
    let (mut words, mut placed, mut ended) = (Vec::new(), false, false);
    let mut loose = None;
    for written in text.split_whitespace() {
        let word = bare(written);
        if word.is_empty() {
            continue;
        }
        let comma = written.ends_with(',');
        if comma && loose.is_none() && words.is_empty() {
            let lower = word.to_lowercase();
            loose = LOOSE.iter().find(|word| **word == lower);
            if loose.is_some() {
                continue;
            }
        }
        placed |= comma;
        // More than one sentence.
        placed |= ended && !words.is_empty();
        let first = words.is_empty() || ended;
        ended = written.ends_with(['.', '!', '?', ';', ':']);
        let lower = word.to_lowercase();
        if lower.ends_with("n't") {
            placed = true;
            words.push("not".to_owned());
            continue;
        }
        placed |= PLACED.contains(&lower.as_str());
        // Names such as "plan A" and "US" are not ordinary words.
        let name = word
            .chars()
            .skip(usize::from(first))
            .all(char::is_uppercase)
            && word.chars().any(char::is_uppercase)
            && !(first && word.chars().count() == 1);
        if name || !word.chars().all(|c| c.is_alphabetic() || c == '\'') {
            words.push(word.to_owned());
        } else if !LIGHT.contains(&lower.as_str()) {
            let plain = lower.strip_suffix("'s").unwrap_or(&lower);
            words.push(stemmer.stem(plain).into_owned());
        }
    }
    if words.is_empty() {
        words.push(text.to_lowercase());
    } else if let Some(loose) = loose {
        let at = if placed { 0 } else { words.len() };
        words.insert(at, stemmer.stem(loose).into_owned());
    }
    let section = bullet.section.to_lowercase();
    format!("{section}\n{}", words.join(" "))
}

/// A word without the punctuation around it. A sign before a number belongs to it.
fn bare(written: &str) -> &str {
    let around = |c: char| "\"'`,;:!?()[]{}“”…".contains(c);
    written
        .trim_start_matches(around)
        .trim_end_matches(|c: char| around(c) || c == '.')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn same(one: &str, two: &str) -> bool {
        of(&Bullet::new("s", one)) == of(&Bullet::new("s", two))
    }

    #[test]
    fn wording_alone_makes_no_other_lesson() {
        for two in [
            "check the units first",
            "First, check the units.",
            "Always check units first!",
            "Please check the unit first",
            "You should check the \"units\" first.",
        ] {
            assert!(same("Check the units first.", two), "{two}");
        }
        assert!(same(
            "Don't call a tool twice.",
            "Do not call the tools twice"
        ));
        assert!(same("先に単位を確かめる。", "先に単位を確かめる。"));
    }

    #[test]
    fn what_differs_stays_apart() {
        for (one, two) in [
            ("Check the units.", "Never check the units."),
            ("Check the units.", "Don't check the units."),
            ("Wait 5 seconds.", "Wait 50 seconds."),
            ("Wait 5 seconds.", "Wait .5 seconds."),
            ("Add 5.", "Add -5."),
            ("Keep it below 5%.", "Keep it below 5."),
            ("Convert euros to dollars.", "Convert dollars to euros."),
            (
                "Use the calculator, not the memory.",
                "Use the memory, not the calculator.",
            ),
            ("Use memory NOT tools.", "Use tools NOT memory."),
            ("Round, then convert.", "Convert, then round."),
            (
                "Prefer memory, avoid search.",
                "Prefer search, avoid memory.",
            ),
            ("Memory beats search.", "Search beats memory."),
            ("First, round and convert.", "Round and convert first."),
            ("First users get help.", "Users get help first."),
            ("Round the sum. Convert it.", "Convert it. Round the sum."),
            ("Choose plan A.", "Choose plan B."),
            ("Choose plan A.", "Choose a plan."),
            ("Ask US colleagues.", "Ask colleagues."),
            ("List files with -l.", "List files with -L."),
            ("It is.", "It was."),
        ] {
            assert!(!same(one, two), "{one} / {two}");
        }
        let other = Bullet::new("t", "Check the units.");
        assert_ne!(of(&other), of(&Bullet::new("s", "Check the units.")));
    }
}
