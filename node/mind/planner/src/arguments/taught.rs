//! Arguments that a tool's examples teach to find.

use std::ops::Range;

use pagi_readers::{Language, Typed};
use serde_json::{Value, json};

use super::{
    Arguments, ENOUGH_ANNOTATED, runs,
    typed::{is_inexact, is_value_of, number_value, places_of},
};
use crate::{
    classifier::WordIndex,
    request::Request,
    schema::{Kind, Parameter},
    tagger::{Labelled, Observation, Tagger, feature},
    text::Literal,
    tool::Profile,
};

/// Minimum probability of each word's slot for the tagger to be believed.
const MIN_CONFIDENCE: f32 = 0.85;
/// The same from [`MANY_EXAMPLES`] on, where what is left in doubt is mostly where a text ends.
const MIN_CONFIDENCE_OF_MANY: f32 = 0.55;
const MANY_EXAMPLES: usize = 80;
/// Stands for a stretch of words that a typed reader took.
const TYPED: &str = "<typed>";

/// The text of these tokens as an argument. It keeps signs that stick to its ends, as those of a password do.
pub(super) fn text_value(request: &Request<'_>, tokens: Range<usize>) -> Value {
    let (text, all) = (request.text, &request.tokens);
    match &all[tokens.clone()] {
        [only] if only.literal == Some(Literal::Json) => {
            serde_json::from_str(only.value(text)).unwrap_or_default()
        }
        [only] if only.literal.is_some() => json!(only.value(text)),
        [] => json!(""),
        some => {
            let (start, end) = (some[0].span.start, some[some.len() - 1].span.end);
            let before = &text[tokens.start.checked_sub(1).map_or(0, |at| all[at].span.end)..start];
            let after = &text[end..all
                .get(tokens.end)
                .map_or(text.len(), |next| next.span.start)];
            let before = before
                .rsplit_once(char::is_whitespace)
                .map_or("", |(_, signs)| signs);
            let after = after.split(char::is_whitespace).next().unwrap_or_default();
            let after = after
                .strip_suffix(['.', ',', ';', ':', '?', '-'])
                .unwrap_or(after);
            json!(format!("{before}{}{after}", &text[start..end]))
        }
    }
}

/// The request as the tagger sees it: one position for each free token, and one for each stretch that is `taken`.
fn positions(taken: &[bool]) -> Vec<usize> {
    (0..taken.len())
        .filter(|at| *at == 0 || !(taken[*at] && taken[at - 1]))
        .collect()
}

fn observe(
    profile: &Profile,
    request: &Request<'_>,
    taken: &[bool],
    words: &WordIndex,
) -> Vec<Observation> {
    let positions = positions(taken);
    let mut listed = vec![Vec::new(); taken.len()];
    for (slot, parameter) in profile.parameters.iter().enumerate() {
        if let Kind::Enum { values, .. } = &parameter.kind {
            for tokens in values.iter().flat_map(|value| places_of(value, request)) {
                tokens
                    .clone()
                    .for_each(|at| listed[at].push((slot, at == tokens.start)));
            }
        }
    }
    let token = |position: Option<usize>| positions.get(position?).copied();
    let term = |position| {
        token(position).map_or("", |at| {
            if taken[at] {
                TYPED
            } else {
                &request.tokens[at].term
            }
        })
    };
    let is_common = |term: &str| {
        term.is_empty()
            || term == TYPED
            || profile.frame.contains(term)
            || words.is_function_word(term)
    };
    let shape = |position| {
        let at = token(position).filter(|at| !taken[*at])?;
        let mention = request.mention_at(at).map(|mention| match &mention.value {
            Typed::Number(_) | Typed::Percent(_) | Typed::Ordinal(_) => (1, None),
            Typed::Place(place) => (2, Some(place.kind)),
            _ => (3, None),
        });
        Some((
            request.is_capitalised_within(at),
            mention,
            words.is_function_word(term(position)),
        ))
    };
    let mut last_common = "";
    let observe = |(position, at): (usize, &usize)| {
        let near = |offset: isize| position.checked_add_signed(offset);
        let mut seen = Observation::default();
        let mut add = |name: u8, terms: &[&str]| {
            let list = if terms.iter().all(|term| is_common(term)) {
                &mut seen.features
            } else {
                &mut seen.rare
            };
            list.push(feature((name, terms)));
        };
        for (name, offset) in (0..).zip(-2..=2) {
            add(name, &[term(near(offset))]);
        }
        for (name, offset) in (5..).zip(-2..=1) {
            add(name, &[term(near(offset)), term(near(offset + 1))]);
        }
        let own = term(near(0));
        add(9, &[term(Some(0))]);
        add(10, &[last_common]);
        add(
            11,
            &[(position + 1..)
                .map(|next| term(Some(next)))
                .take(8)
                .find(|next| is_common(next))
                .unwrap_or("?")],
        );
        add(12, &[]);
        last_common = if is_common(own) { own } else { last_common };
        let mark = |offset| token(near(offset)).and_then(|at| request.tokens[at].after);
        seen.features
            .extend((-1..=1).map(|offset| feature((20, offset, shape(near(offset))))));
        seen.features
            .extend([0, 1].map(|offset| feature((21, offset, mark(offset)))));
        seen.features
            .extend(listed[*at].iter().map(|listing| feature((22, listing))));
        seen.features
            .push(feature((23, shape(near(0)).map(|shape| shape.1))));
        seen.features
            .push(feature((24, shape(near(0)).map(|shape| shape.0))));
        seen.features.push(feature((
            25,
            words.is_function_word(own),
            profile.is_frequent(own),
        )));
        let written = request.words(*at..at + 1);
        let is_code = written.len() < 4 && written.chars().all(|c| c.is_ascii_uppercase());
        seen.features.push(feature((26, is_code)));
        // A value may begin before the mention in it ends, but not inside it.
        seen.features.push(feature((
            27,
            request
                .mention_at(*at)
                .map(|one| one.span.start < request.tokens[*at].span.start),
        )));
        seen
    };
    positions.iter().enumerate().map(observe).collect()
}

/// Whether the tagger has to tell numbers, times and places from other words.
fn needs_mentions(profile: &Profile) -> bool {
    let taught = (0..profile.parameters.len()).filter(|slot| profile.is_taught(*slot));
    let mut kinds = taught.map(|slot| &profile.parameters[slot].kind);
    kinds.any(|kind| matches!(kind, Kind::Place | Kind::Time(_) | Kind::Number { .. }))
}

fn train(profile: &Profile, now: &jiff::ZonedDateTime, words: &WordIndex) -> Tagger {
    let with_mentions = needs_mentions(profile);
    let label = |example: &crate::tool::Annotated| -> Labelled {
        let request = match with_mentions {
            true => Request::read(&example.text, Language::English, now),
            false => Request::without_mentions(&example.text, Language::English, now),
        };
        let is_taken =
            |slot: &Option<usize>| slot.is_some_and(|slot| profile.parameters[slot].has_format);
        let taken: Vec<bool> = example.slots.iter().map(is_taken).collect();
        let positions = positions(&taken);
        let slot = |position: usize| example.slots[*positions.get(position)?];
        // A text goes on across a time that stands in its middle.
        let around = |position: usize| {
            slot(position.checked_sub(1)?).filter(|before| slot(position + 1) == Some(*before))
        };
        let slots = positions.iter().enumerate().map(|(position, at)| {
            if taken[*at] {
                around(position)
            } else {
                slot(position)
            }
        });
        (observe(profile, &request, &taken, words), slots.collect())
    };
    let examples: Vec<Labelled> = profile.annotated.iter().map(label).collect();
    Tagger::train(profile.parameters.len(), &examples)
}

impl Arguments<'_> {
    /// Fills parameters with what the tool's tagger finds.
    pub(super) fn read_taught(&mut self) {
        let (profile, request) = (self.profile, self.request);
        let tagger = profile
            .tagger
            .get_or_init(|| train(profile, request.now, self.words));
        let bare = Request::without_mentions(request.text, request.language, request.now);
        let seen = if needs_mentions(profile) {
            request
        } else {
            &bare
        };
        let taken = self.used.clone();
        let positions = positions(&taken);
        let tagged = tagger.tag(&observe(profile, seen, &taken, self.words));
        let says_something = |at: &usize| {
            let token = &request.tokens[*at];
            !taken[*at]
                && (!self.words.is_function_word(&token.term)
                    || request.mention_at(*at).is_some()
                    || token.literal.is_some())
        };
        let least = if profile.annotated.len() < MANY_EXAMPLES {
            MIN_CONFIDENCE
        } else {
            MIN_CONFIDENCE_OF_MANY
        };
        self.tagger_confidence =
            tagged.confidence.iter().sum::<f32>() / positions.len().max(1) as f32;
        let mut confidences = positions.iter().zip(&tagged.confidence);
        let mut is_doubtful =
            confidences.any(|(at, confidence)| says_something(at) && *confidence < least);
        let mut found: Vec<(&Parameter, Value, Vec<Range<usize>>)> = Vec::new();
        for (slot, span) in tagged.spans {
            let parameter = &profile.parameters[slot];
            let own: Vec<usize> = positions[span]
                .iter()
                .copied()
                .filter(|at| !taken[*at])
                .collect();
            let mut pieces = runs(own.iter().copied());
            // An argument does not end in the middle of "New York".
            for piece in &mut pieces {
                let place = request
                    .mention_at(piece.end - 1)
                    .filter(|one| matches!(one.value, Typed::Place(_)));
                piece.end = place.map_or(piece.end, |place| request.within(&place.span).end);
            }
            // "It" or "that" points at something that the request does not hold.
            let is_empty =
                parameter.kind == Kind::Text && own.len() < 2 && !own.iter().any(says_something);
            match value(request, &parameter.kind, &pieces).filter(|_| !is_empty) {
                Some(value) if found.iter().all(|(other, ..)| *other != parameter) => {
                    found.push((parameter, value, pieces))
                }
                _ => is_doubtful = true,
            }
        }
        // A handful of examples cannot teach which of several parameters a word belongs to.
        let is_untrained =
            profile.annotated.len() < ENOUGH_ANNOTATED && profile.parameters.len() > 1;
        self.is_doubtful |= is_doubtful || is_untrained && !found.is_empty();
        for (parameter, value, pieces) in found {
            for tokens in pieces {
                self.tagged += tokens.len();
                self.may_hold_condition |=
                    parameter.kind == Kind::Text && request.may_hold_condition(tokens.clone());
                self.set(parameter, value.clone(), tokens);
            }
        }
    }
}

/// The words of `pieces` as a value of this kind; `None` if they are none.
fn value(request: &Request<'_>, kind: &Kind, pieces: &[Range<usize>]) -> Option<Value> {
    let first = pieces.first()?.clone();
    match kind {
        Kind::Number { is_whole } => {
            number_value(pagi_readers::parse_number(request.words(first))?, *is_whole)
        }
        Kind::Enum { values, is_list } => {
            let spelled = values
                .iter()
                .filter(|value| is_value_of(value, request, first.clone()));
            let value = spelled.min_by_key(|value| is_inexact(value, request, first.clone()))?;
            Some(if *is_list {
                json!([value])
            } else {
                value.clone()
            })
        }
        Kind::Arithmetic => Some(json!(
            pagi_readers::arithmetic(request.words(first))?.expression
        )),
        Kind::Other => None,
        _ if pieces.len() == 1 => Some(text_value(request, first)),
        _ => Some(json!(
            pieces
                .iter()
                .map(|tokens| request.words(tokens.clone()))
                .collect::<Vec<_>>()
                .join(" ")
        )),
    }
}
