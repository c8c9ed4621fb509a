//! Arguments that a reader finds by their type: sums, times, places, numbers, literals and the values of an `enum`.

use std::ops::Range;

use pagi_readers::{PlaceKind, Typed, Unclear, When};
use serde_json::{Value, json};

use super::{Arguments, only, taught::text_value};
use crate::{
    request::{Request, is_time},
    schema::{Kind, Parameter, TimeFormat},
    text::{Literal, Token, identifier_words, replace_literals, terms, tokens},
};

/// `when` as a parameter of this format takes it.
pub(crate) fn time_value(when: &When, format: TimeFormat) -> Value {
    json!(match format {
        TimeFormat::Schedule => when.schedule.clone(),
        TimeFormat::Date => when.start.date().to_string(),
        TimeFormat::Hour => when.start.strftime("%H:%M").to_string(),
        TimeFormat::Moment => when.start.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string(),
        TimeFormat::Words => when.words.clone(),
    })
}

/// `number` as JSON; `None` if a whole number is wanted and it is none.
pub(super) fn number_value(number: f64, is_whole: bool) -> Option<Value> {
    match number.fract() == 0.0 && number.abs() < 9e15 {
        true => Some(json!(number as i64)),
        false => (!is_whole).then(|| json!(number)),
    }
}

/// The words of a value of an `enum`.
fn tokens_of(value: &Value) -> Vec<Token> {
    tokens(&value.as_str().unwrap_or_default().replace('_', " "))
}

/// Whether these tokens spell a value of an `enum`.
pub(super) fn is_value_of(value: &Value, request: &Request<'_>, tokens: Range<usize>) -> bool {
    let (said, written) = (&request.tokens[tokens.clone()], request.words(tokens));
    // All numbers have the same term, so they are compared by value.
    match value
        .as_f64()
        .or_else(|| pagi_readers::parse_number(value.as_str()?))
    {
        Some(number) => pagi_readers::parse_number(written) == Some(number),
        None => {
            let wanted = tokens_of(value);
            let is_same = |(a, b): (&Token, &Token)| {
                a.word.trim_end_matches('s') == b.word.trim_end_matches('s')
            };
            !said.is_empty() && said.len() == wanted.len() && said.iter().zip(&wanted).all(is_same)
        }
    }
}

/// Whether these tokens differ from `value`, if only by a plural.
pub(super) fn is_inexact(value: &Value, request: &Request<'_>, tokens: Range<usize>) -> bool {
    let said = request.tokens[tokens].iter().map(|token| &token.word);
    !said.eq(tokens_of(value).iter().map(|token| &token.word))
}

/// Where the request spells `value`.
pub(super) fn places_of<'a>(
    value: &'a Value,
    request: &'a Request<'a>,
) -> impl Iterator<Item = Range<usize>> {
    let wanted = tokens_of(value);
    let length = wanted.len().max(1);
    let starts = 0..(request.tokens.len() + 1).saturating_sub(length);
    let begins = move |at: &usize| {
        wanted
            .first()
            .is_none_or(|first| first.term == request.tokens[*at].term)
    };
    let ranges = starts.filter(begins).map(move |at| at..at + length);
    ranges.filter(|tokens| is_value_of(value, request, tokens.clone()))
}

impl<'a> Arguments<'a> {
    /// Fills the open parameters that `is_wanted` picks.
    pub(super) fn read_typed(&mut self, is_wanted: impl Fn(&Parameter) -> bool) {
        let open: Vec<&Parameter> = self
            .unfilled()
            .filter(|parameter| is_wanted(parameter))
            .collect();
        let of_kind = |is: &dyn Fn(&Kind) -> bool| -> Vec<&'a Parameter> {
            open.iter()
                .copied()
                .filter(|parameter| is(&parameter.kind))
                .collect()
        };
        let request = self.request;
        // Of two lists, the one with the longer value in the request goes first.
        let longest = |parameter: &&Parameter| match &parameter.kind {
            Kind::Enum { values, .. } => values
                .iter()
                .flat_map(|value| places_of(value, request))
                .map(|tokens| tokens.len())
                .max(),
            _ => Some(usize::MAX),
        };
        let mut in_order = open.clone();
        in_order.sort_by_cached_key(|parameter| std::cmp::Reverse(longest(parameter)));
        for parameter in in_order {
            match &parameter.kind {
                Kind::Request => self.set(parameter, json!(request.text.trim()), 0..0),
                Kind::Arithmetic => self.read_arithmetic(parameter),
                Kind::Enum { values, is_list } => self.read_enum(parameter, values, *is_list),
                Kind::Other => self.read_enum(parameter, &[], false),
                _ => {}
            }
        }
        self.read_time(&of_kind(&|kind| matches!(kind, Kind::Time(_))));
        for kind in [
            Literal::Url,
            Literal::Email,
            Literal::Did,
            Literal::Cid,
            Literal::Path,
            Literal::Json,
            Literal::Code,
        ] {
            let found = request
                .literals(kind)
                .map(|at| (text_value(request, at..at + 1), at..at + 1));
            self.assign(
                &of_kind(&|one| *one == Kind::Literal(kind)),
                found.collect(),
            );
        }
        let mentioned = |value_of: &dyn Fn(&Typed, Range<usize>) -> Option<Value>| {
            let mentions = request
                .mentions
                .iter()
                .map(|one| (&one.value, request.within(&one.span)));
            mentions
                .filter_map(|(typed, tokens)| Some((value_of(typed, tokens.clone())?, tokens)))
                .collect()
        };
        let places = mentioned(&|typed, tokens| {
            matches!(typed, Typed::Place(_)).then(|| json!(request.words(tokens)))
        });
        self.assign(&of_kind(&|kind| *kind == Kind::Place), places);
        let limit = request.limit.as_ref().map(|(_, span)| request.within(span));
        let numbers = mentioned(&|typed, tokens| match typed {
            _ if limit
                .as_ref()
                .is_some_and(|limit| limit.contains(&tokens.start)) =>
            {
                None
            }
            Typed::Number(number) | Typed::Percent(number) => number_value(*number, false),
            _ => None,
        });
        self.assign(
            &of_kind(&|kind| matches!(kind, Kind::Number { .. })),
            numbers,
        );
    }

    fn read_arithmetic(&mut self, parameter: &Parameter) {
        let request = self.request;
        // A sum may stand in quotation marks.
        let text = replace_literals(request.text, &request.tokens, |kind, literal| match kind {
            Literal::Quoted if literal.starts_with('"') => literal.replace('"', " "),
            _ => " ".repeat(literal.len()),
        });
        if let Some(found) = pagi_readers::arithmetic(&text) {
            self.set(parameter, json!(found.expression), 0..0);
            self.mark(&found.spans);
            // The reader has accounted for every number.
            let numbers = request
                .mentions
                .iter()
                .filter(|one| matches!(one.value, Typed::Number(_)));
            self.mark(&numbers.map(|one| one.span.clone()).collect::<Vec<_>>());
        }
    }

    fn mark(&mut self, spans: &[Range<usize>]) {
        for span in spans {
            self.used[self.request.within(span)].fill(true);
        }
    }

    /// Takes the values that the request spells, or that it names by a word which examples use for them.
    fn read_enum(&mut self, parameter: &Parameter, values: &[Value], is_list: bool) {
        let (request, mut found) = (self.request, Vec::<(Value, Range<usize>)>::new());
        for value in values {
            let says_something = |tokens: &Range<usize>| {
                let mut said = request.tokens[tokens.clone()].iter();
                // In "from euros to dollars", a parameter's name says whose value comes next.
                let before = tokens
                    .start
                    .checked_sub(1)
                    .map(|at| &request.tokens[at].word);
                let is_others = self.profile.parameters.iter().any(|other| {
                    other != parameter
                        && other.kind == parameter.kind
                        && Some(&other.name) == before
                });
                !is_others
                    && (value.is_number()
                        || parameter.is_required
                        || said.any(|token| !self.words.is_function_word(&token.term)))
            };
            found.extend(
                places_of(value, request)
                    .filter(says_something)
                    .map(|tokens| (value.clone(), tokens)),
            );
        }
        let synonyms = self.profile.synonyms.iter();
        for (term, _, value) in
            synonyms.filter(|(_, slot, _)| self.profile.parameters[*slot] == *parameter)
        {
            let at = request.tokens.iter().position(|token| token.term == *term);
            found.extend(at.map(|at| (value.clone(), at..at + 1)));
        }
        // "Movie schedule" goes before "schedule".
        found.sort_by_key(|(value, tokens)| {
            (
                std::cmp::Reverse(tokens.len()),
                is_inexact(value, request, tokens.clone()),
            )
        });
        let mut chosen: Vec<Value> = Vec::new();
        for (value, tokens) in found {
            if self.is_free(&tokens) {
                self.used[tokens].fill(true);
                chosen.extend(Some(value).filter(|value| !chosen.contains(value)));
            }
        }
        if let Some(first) = chosen.first().cloned() {
            self.is_doubtful |= chosen.len() > 1 && !is_list;
            self.set(parameter, if is_list { json!(chosen) } else { first }, 0..0);
        }
    }

    /// Fills `parameters` from the one time that the request names. A day and an hour may go to one each.
    fn read_time(&mut self, parameters: &[&'a Parameter]) {
        let request = self.request;
        let times = request
            .mentions
            .iter()
            .filter(|mention| is_time(&mention.value));
        let mut times = times
            .map(|one| request.within(&one.span))
            .filter(|tokens| self.is_free(tokens));
        let with = |format| {
            parameters
                .iter()
                .copied()
                .find(|one| one.kind == Kind::Time(format))
        };
        let (Some(first), Some(time)) = (parameters.first(), times.next()) else {
            return;
        };
        let is_single = times.next().is_none();
        let is_ahead = with(TimeFormat::Schedule).is_some() || !self.profile.tool.info.read_only;
        let read = pagi_readers::when(&request.blanked, request.now, request.language, is_ahead);
        if let ([parameter], Kind::Time(TimeFormat::Words), true) =
            (parameters, &first.kind, is_single)
        {
            self.time = read.ok();
            return self.set(parameter, json!(request.words(time.clone())), time);
        }
        let when = match read {
            Ok(when) => when,
            Err(Unclear::Ambiguous(readings)) if parameters.len() == 1 => {
                readings.iter().for_each(|when| self.mark(&when.spans));
                return self.readings = Some((first, readings));
            }
            Err(why) => {
                // The user is asked for a required time, so its words belong to no other argument.
                self.used[time].fill(is_single && first.is_required);
                return self.problem = Some(why.to_string());
            }
        };
        let whole = [TimeFormat::Moment, TimeFormat::Words]
            .into_iter()
            .find_map(with);
        let takers = match (with(TimeFormat::Schedule), with(TimeFormat::Date)) {
            (Some(schedule), _) => vec![Some(schedule)],
            _ if when.repeats => return,
            (None, Some(date)) if when.has_hour => {
                vec![Some(date), with(TimeFormat::Hour).or(whole)]
            }
            (None, Some(date)) => vec![Some(date)],
            (None, None) => vec![whole.or(with(TimeFormat::Hour).filter(|_| !when.has_day))],
        };
        // A part of the time that no parameter takes leaves all of it over.
        for parameter in takers
            .into_iter()
            .collect::<Option<Vec<_>>>()
            .unwrap_or_default()
        {
            if let Kind::Time(format) = parameter.kind {
                self.set(parameter, time_value(&when, format), 0..0);
                self.mark(&when.spans);
                self.time = Some(when.clone());
            }
        }
    }

    /// Gives each value to the parameter that a neighbouring word names, or else to the only one of its kind.
    fn assign(&mut self, parameters: &[&'a Parameter], mut found: Vec<(Value, Range<usize>)>) {
        found.retain(|(_, tokens)| self.is_free(tokens));
        let takes = |parameter: &Parameter, value: &Value| {
            parameter.kind != Kind::Number { is_whole: true } || value.is_i64()
        };
        let mut open = parameters.to_vec();
        found.retain(|(value, tokens)| {
            let all = &self.request.tokens;
            let neighbours = [tokens.start.checked_sub(1), Some(tokens.end)];
            let neighbours: Vec<&String> = neighbours
                .into_iter()
                .flatten()
                .filter_map(|at| Some(&all.get(at)?.term))
                .collect();
            let kind = match self
                .request
                .mention_at(tokens.start)
                .map(|mention| &mention.value)
            {
                Some(Typed::Place(place)) => terms(match place.kind {
                    PlaceKind::City => "city",
                    PlaceKind::State => "state",
                    PlaceKind::Country => "country",
                    PlaceKind::Zone => "timezone",
                })
                .pop(),
                _ => None,
            };
            let is_named = |parameter: &Parameter| {
                let name = terms(&identifier_words(&parameter.name));
                if name.len() == 1 && name.first() == kind.as_ref() {
                    return true;
                }
                let described = |term: &&String| {
                    parameter.terms.contains(term) && !self.words.is_function_word(term)
                };
                neighbours
                    .first()
                    .is_some_and(|before| name.contains(before))
                    || neighbours.iter().any(described)
            };
            let named =
                only((0..open.len()).filter(|at| is_named(open[*at]) && takes(open[*at], value)));
            named
                .map(|at| self.set(open.remove(at), value.clone(), tokens.clone()))
                .is_none()
        });
        let required = only(open.iter().filter(|parameter| parameter.is_required));
        if let ([(value, tokens)], Some(parameter)) =
            (found.as_slice(), required.or(only(open.iter())))
            && takes(parameter, value)
        {
            // Any number could be taken for an optional one, such as a page size.
            self.is_doubtful |= value.is_number() && !parameter.is_required;
            self.set(parameter, value.clone(), tokens.clone());
        }
    }
}
