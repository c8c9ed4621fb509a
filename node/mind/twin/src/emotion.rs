//! A twin's emotion: valence and activation (Russell's circumplex). It follows what its user feels, and decays to
//! rest. Pure.

use std::{collections::HashMap, sync::LazyLock};

use pagi_store::EmotionRecord;

/// A place in the circumplex.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Feeling {
    /// From -1, unpleasant, to 1, pleasant.
    pub valence: f64,
    /// From 0, asleep, to 1, agitated.
    pub activation: f64,
}

/// The kinds of feelings of [`examples`], each with its valence and activation.
const FEELINGS: [(&str, f64, f64); 7] = [
    ("glad", 0.7, 0.8),
    ("fond", 0.7, 0.45),
    ("easy", 0.5, 0.25),
    ("sad", -0.6, 0.25),
    ("angry", -0.6, 0.85),
    ("afraid", -0.6, 0.8),
    ("tired", -0.45, 0.1),
];
/// The kind of the examples that show no feeling.
pub(crate) const NO_FEELING: &str = "-";
/// The fraction of the distance to its user's feeling that a twin's emotion moves in one step.
const SYMPATHY: f64 = 0.6;

impl Feeling {
    /// The feeling of a kind of [`examples`].
    pub(crate) fn of_kind(kind: &str) -> Option<Self> {
        let &(_, valence, activation) = FEELINGS.iter().find(|(name, ..)| *name == kind)?;
        Some(Self {
            valence,
            activation,
        })
    }
}

/// Kinds of feelings, each with a word for it (in lower case) or a sentence that shows it.
pub(crate) fn examples() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("feelings.tsv").lines();
    lines.filter_map(|line| line.split_once('\t'))
}

/// Half-life of an emotion's deviation from rest, in milliseconds.
pub const HALF_LIFE_MS: u64 = 30 * 60 * 1000;
/// Activation at rest.
pub const REST_ACTIVATION: f64 = 0.3;
/// Valence at rest.
pub const REST_VALENCE: f64 = 0.0;

/// The emotion of a twin nothing has happened to.
#[must_use]
pub fn at_rest(now_ms: u64) -> EmotionRecord {
    EmotionRecord {
        mood: mood(REST_VALENCE, REST_ACTIVATION).to_owned(),
        activation_level: REST_ACTIVATION,
        valence: REST_VALENCE,
        updated_at_ms: now_ms,
    }
}

/// The word for a state.
#[must_use]
pub fn mood(valence: f64, activation: f64) -> &'static str {
    match (valence, activation) {
        (v, a) if v > 0.2 && a >= 0.5 => "excited",
        (v, _) if v > 0.2 => "content",
        (v, a) if v < -0.2 && a >= 0.5 => "tense",
        (v, _) if v < -0.2 => "low",
        (_, a) if a >= 0.6 => "alert",
        _ => "calm",
    }
}

/// The valence of a mood word, where it is one of the commonest.
#[must_use]
pub fn valence_of(mood: &str) -> Option<f64> {
    static KINDS: LazyLock<HashMap<&str, &str>> =
        LazyLock::new(|| examples().map(|(kind, text)| (text, kind)).collect());
    let kind = KINDS.get(mood.to_lowercase().as_str())?;
    Some(Feeling::of_kind(kind).map_or(REST_VALENCE, |feeling| feeling.valence))
}

/// The emotion at `now_ms`. A clock that went backwards changes nothing.
#[must_use]
pub fn decayed(emotion: &EmotionRecord, now_ms: u64) -> EmotionRecord {
    let elapsed = now_ms.saturating_sub(emotion.updated_at_ms);
    if elapsed == 0 {
        return emotion.clone();
    }
    let keep = 0.5_f64.powf(elapsed as f64 / HALF_LIFE_MS as f64);
    let towards = |value: f64, rest: f64| rest + (value - rest) * keep;
    let valence = towards(emotion.valence, REST_VALENCE);
    let activation = towards(emotion.activation_level, REST_ACTIVATION);
    // Keep a mood word that the user chose until half of the feeling has decayed.
    let word = if keep > 0.5 {
        emotion.mood.clone()
    } else {
        mood(valence, activation).to_owned()
    };
    EmotionRecord {
        mood: word,
        activation_level: activation,
        valence,
        updated_at_ms: now_ms,
    }
}

/// The emotion after the user showed `feeling` at `now_ms`.
#[must_use]
pub fn moved(emotion: &EmotionRecord, feeling: Feeling, now_ms: u64) -> EmotionRecord {
    let now = decayed(emotion, now_ms);
    let towards = |from: f64, to: f64| from + SYMPATHY * (to - from);
    let valence = towards(now.valence, feeling.valence);
    let activation = towards(now.activation_level, feeling.activation);
    EmotionRecord {
        mood: mood(valence, activation).to_owned(),
        activation_level: activation,
        valence,
        updated_at_ms: now_ms,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(kind: &str) -> Feeling {
        Feeling::of_kind(kind).unwrap()
    }

    #[test]
    fn each_example_is_of_a_known_kind_and_common_words_need_no_model() {
        assert!(examples().all(|(kind, _)| kind == NO_FEELING || Feeling::of_kind(kind).is_some()));
        assert!(valence_of("Loving") > Some(0.5) && valence_of("lonely").unwrap() < 0.0);
        assert_eq!((valence_of("calm"), valence_of("table")), (Some(0.0), None));
    }

    #[test]
    fn feelings_move_and_time_heals() {
        let rest = at_rest(0);
        assert_eq!(rest.mood, "calm");
        let bad = moved(&moved(&rest, of("angry"), 1), of("angry"), 2);
        assert_eq!(bad.mood, "tense");
        assert!(bad.valence < -0.5 && bad.activation_level > 0.6);
        let later = decayed(&bad, 2 + 10 * HALF_LIFE_MS);
        assert_eq!(later.mood, "calm");
        assert!(later.valence.abs() < 0.01);
        let good = moved(&rest, of("easy"), 1);
        assert_eq!(good.mood, "content");
    }

    #[test]
    fn a_clock_that_was_ahead_does_not_keep_a_mood() {
        let ahead = moved(&at_rest(0), of("angry"), 1000 * HALF_LIFE_MS);
        let after = moved(&ahead, of("angry"), 1);
        assert_eq!(after.updated_at_ms, 1);
        assert_eq!(decayed(&after, 10 * HALF_LIFE_MS).mood, "calm");
    }

    #[test]
    fn a_chosen_word_stays_for_half_a_life() {
        let chosen = EmotionRecord {
            mood: "curious".into(),
            activation_level: 0.9,
            valence: 0.4,
            updated_at_ms: 0,
        };
        assert_eq!(decayed(&chosen, HALF_LIFE_MS / 2).mood, "curious");
        assert_ne!(decayed(&chosen, HALF_LIFE_MS * 2).mood, "curious");
    }

    proptest! {
        #[test]
        fn levels_stay_in_range(valence in -1.0..1.0f64, activation in 0.0..1.0f64, at: u64, now: u64, which in 0..FEELINGS.len()) {
            let start = EmotionRecord { mood: "x".into(), activation_level: activation, valence, updated_at_ms: at };
            let end = moved(&start, of(FEELINGS[which].0), now);
            prop_assert!((-1.0..=1.0).contains(&end.valence));
            prop_assert!((0.0..=1.0).contains(&end.activation_level));
        }
    }
}
