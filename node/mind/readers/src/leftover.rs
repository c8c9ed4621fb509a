//! Finds words that belong to a time but were not read. Without them the time would be wrong.

use crate::{
    Unclear, day,
    numbers::{is_pronoun, number, ordinal},
    pieces::{Part, Piece},
    places,
    tokens::{Words, back},
};

/// Words that change a time that stands next to them.
const MODIFIERS: &str = "before|after|until|till|til|except|excluding|but|since|ending|within|\
    prior|past|early|earlier|late|next|last|previous|following|other|every|each|half|quarter|end|ago|not|ish|lunchtime|dinnertime|bedtime";
/// Words that name a time by something that the readers do not know.
const VAGUE: &str = "at lunch|at lunchtime|at dinner|at dinnertime|at breakfast|at bedtime|at dawn|at dusk|at sunset|\
    at sunrise|end of the day|end of day|first thing|the morning of|the night before|the day before|the day after|\
    in advance|a few minutes|a few hours|a few days|a few weeks|oclock|hourmark|pm";

/// Checks the words outside `pieces`. With `future`, "until Friday" is no point in time.
pub(crate) fn check(words: &Words, pieces: &[Piece], future: bool) -> Result<(), Unclear> {
    let times: Vec<&Piece> = pieces
        .iter()
        .filter(|piece| !piece.part.is_duration())
        .collect();
    let is_used = |at| times.iter().any(|piece| piece.range.contains(&at));
    let touches = |at: usize| is_used(at + 1) || is_used(back(at, 1));
    let has_clock = times
        .iter()
        .any(|piece| matches!(piece.part, Part::Clock(_) | Part::Offset(_)));
    let has_day = times
        .iter()
        .any(|piece| matches!(piece.part, Part::Day(_) | Part::Offset(_) | Part::Repeat(_)));
    let repeats = times.iter().any(|piece| piece.part.repeats());
    let quote = |at: usize| {
        let end = (at + 1..at + 3).find(|at| words.is_break(*at) || words.is(*at, "to"));
        Unclear::Leftover(words.written(at..end.unwrap_or(at + 3)).to_owned())
    };
    for piece in pieces {
        let Piece { range, part } = piece;
        let is_limit = future && words.is(range.start, "until|till|since");
        let is_relative = part.is_duration()
            && (words.is(range.end, "before|after|prior|ahead|early|earlier|from")
                || repeats && touches(range.start)
                || is_used(range.end) && !words.is(range.start, "for"));
        if is_limit || is_relative {
            let end = range.end + usize::from(is_relative && !repeats);
            return Err(Unclear::Leftover(
                words.written(range.start..end).to_owned(),
            ));
        }
    }
    for at in (0..words.len()).filter(|at| !is_used(*at)) {
        let is_number = number(words, at).is_some() && !is_pronoun(words, at);
        let links = |at| words.is(at, "to|-|–|and|or|through");
        let is_range = words.is(at, "from|between") && (is_used(at + 1) || is_used(at + 3))
            || is_number
                && links(at + 1)
                && is_used(at + 2)
                && has_clock
                && !words.is(at + 2, "on|at|in")
            || is_number && links(back(at, 1)) && is_used(back(at, 2)) && has_clock;
        if is_range {
            return Err(Unclear::Range);
        }
        let is_condition =
            words.is(at, "before|after") && !words.follows(at, "look") && !has_clock && future
                || words.is(at, "until|till|except|excluding|starting|beginning") && repeats;
        let is_stray = is_number && is_used(back(at, 1))
            || (words.is(at, "of") && is_used(at + 1)
                || day::month(words.get(at)).is_some() && touches(at))
                && ordinal(words, back(at, 1))
                    .or(ordinal(words, back(at, 2)))
                    .is_some()
            || words.get(at).contains(':')
                && words.get(at).starts_with(|c: char| c.is_ascii_digit())
            || words.is(at, "at")
                && number(words, at + 1).is_some()
                && !has_clock
                && !times.is_empty()
            || words.is(at, "by") && touches(at) && number(words, at + 1).is_some()
            || words.is(at, "am") && number(words, back(at, 1)).is_some()
            || words.is(at, "+|-|z") && words.is_glued(at) && is_used(back(at, 1)) && has_clock;
        let is_vague = words.take(at, VAGUE).is_some() && (!has_clock || touches(at))
            || words.is(at, "later|soon|sometime") && !has_clock && touches(at);
        let is_modifier =
            words.is(at, MODIFIERS) && touches(at) && words.take(at, "not to").is_none();
        let is_zone = has_clock && places::is_zone(words, at);
        let lacks_day = has_clock && !has_day && is_unknown_day(words, at, touches(at));
        if lacks_day || is_condition || is_stray || is_vague || is_modifier || is_zone {
            return Err(quote(at));
        }
    }
    Ok(())
}

/// Whether a day that the readers do not know is named at `at`: "on my birthday", "on payday", "in a few days".
fn is_unknown_day(words: &Words, at: usize, touches: bool) -> bool {
    let is_day = |at| words.get(at).ends_with("day") || words.get(at).ends_with("days");
    let is_figure = words.get(at + 1).starts_with(|c: char| c.is_ascii_digit());
    match words.get(at) {
        "on" => touches || words.follows(at, "me") || is_figure || is_day(at + 1) || is_day(at + 2),
        "in" => touches && (is_figure || words.take(at + 1, "a few|several|some").is_some()),
        word => {
            touches
                && (day::short_weekday(word).is_some()
                    || is_day(at) && !words.follows(at, "my|her|his"))
        }
    }
}
