//! What the twin asks when it is unsure, and how the next sentence answers it.

use pagi_api::goal::Choice;
use pagi_readers::{Language, Typed};
use serde_json::{Map, Value, json};

use crate::{
    answer::capital,
    arguments::{Arguments, only},
    plan::{Call, Doubts, Plan, Understanding},
    planner::{Context, Planner, Reading},
    request::Request,
    schema::{Kind, Parameter},
    text::{NUMBER, identifier_words, terms, tokens},
    tool::{Profile, Role, Tool},
};

/// Lines of `yes` or `no`, a tab, and a way to say it.
const YES_OR_NO: &str = include_str!("../data/yes_or_no.tsv");
/// Words that add nothing to a reply.
const COURTESIES: [&str; 2] = ["please", "thanks"];
/// The words that may stand around the number of a choice.
const AROUND_NUMBER: [&str; 7] = ["the", "number", "no", "option", "choice", "please", "yes"];
/// Maximum length of a reply that is taken as a text without a second question, in tokens.
const MAX_SHORT_REPLY: usize = 6;
/// Maximum length of a description or a value in a label, in characters.
const MAX_LABEL_CHARS: usize = 100;

/// A question to the user.
#[derive(Clone, Debug, PartialEq)]
pub struct Question {
    /// The question in words, with its choices numbered from 1.
    pub text: String,
    /// The calls to pick from, each with its label; or the one call whose first `missing` parameter is asked for.
    calls: Vec<(Call, String)>,
    asks_value: bool,
}

/// What the user's next sentence does with a question.
#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    /// It picks a choice or gives the value, which may lead to a further question.
    Answer(Understanding),
    /// It says no.
    No,
    /// It is a request of its own.
    Unrelated,
}

fn clipped(text: &str) -> String {
    match text.char_indices().nth(MAX_LABEL_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn quoted(texts: &[String]) -> String {
    let all: Vec<String> = texts
        .iter()
        .map(|text| format!("“{}”", clipped(text)))
        .collect();
    all.join(" or ")
}

impl Question {
    /// A question that a tool asked itself.
    #[must_use]
    pub fn of_tool(text: String, choices: &[Choice]) -> Self {
        let call = |choice: &Choice| {
            let parameters = choice.parameters.as_object().cloned().unwrap_or_default();
            (Call::new(&choice.tool, parameters), choice.label.clone())
        };
        Self::with_choices(text, choices.iter().map(call).collect())
    }

    fn with_choices(mut text: String, calls: Vec<(Call, String)>) -> Self {
        for (number, (_, label)) in (1..).zip(&calls) {
            text.push_str(&format!("\n{number}. {label}"));
        }
        text.push_str(if calls.len() == 1 {
            "\nSay yes or no."
        } else {
            "\nSay its number, or “none”."
        });
        Self {
            text,
            calls,
            asks_value: false,
        }
    }

    /// The calls that it is about.
    pub fn calls(&self) -> impl Iterator<Item = &Call> {
        self.calls.iter().map(|(call, _)| call)
    }

    /// The choices; none if it asks for a value.
    #[must_use]
    pub fn choices(&self) -> Vec<Choice> {
        let choice = |(call, label): &(Call, String)| Choice {
            tool: call.tool.clone(),
            parameters: call.parameters.clone().into(),
            label: label.clone(),
        };
        self.calls
            .iter()
            .filter(|_| !self.asks_value)
            .map(choice)
            .collect()
    }

    /// The parameters that are missing, the one that it asks for first; none if it offers choices.
    #[must_use]
    pub fn missing(&self) -> Vec<String> {
        let asked = self.calls().filter(|_| self.asks_value);
        asked.flat_map(|call| call.missing.clone()).collect()
    }
}

/// `Some(true)` for a plain yes, `Some(false)` for a plain no.
fn yes_or_no(text: &str) -> Option<bool> {
    let words = |text: &str| {
        tokens(text)
            .into_iter()
            .map(|token| token.word)
            .collect::<Vec<_>>()
    };
    let mut said = words(text);
    said.retain(|word| !COURTESIES.contains(&word.as_str()));
    let mut lines = YES_OR_NO.lines().filter_map(|line| line.split_once('\t'));
    lines
        .find(|(_, way)| words(way) == said)
        .map(|(answer, _)| answer == "yes")
}

impl Planner {
    /// A call in words: what the tool does, and its arguments.
    fn label(&self, call: &Call) -> String {
        let profile = self.profile(&call.tool);
        let description = profile.map_or("", |profile| profile.tool.info.description.trim());
        let first = description.split([':', '\n']).next().unwrap_or_default();
        let first = first
            .split(". ")
            .next()
            .unwrap_or_default()
            .trim_end_matches('.');
        // What follows a comma is detail, unless too little comes before it.
        let head = first
            .split(',')
            .next()
            .filter(|head| head.matches(' ').count() > 3);
        let first = head.unwrap_or(first);
        let what = if first.is_empty() {
            capital(&identifier_words(&call.tool))
        } else {
            clipped(first)
        };
        let shown = |(name, value): (&String, &Value)| {
            let kind =
                profile.and_then(|profile| profile.parameters.iter().find(|one| one.name == *name));
            let text = match (kind.map(|one| &one.kind), &call.time) {
                (Some(Kind::Request), _) => return None,
                (Some(Kind::Time(_)), Some(time)) => time.clone(),
                _ => value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned),
            };
            Some(format!("{}: {}", identifier_words(name), clipped(&text)))
        };
        let arguments: Vec<String> = call.parameters.iter().filter_map(shown).collect();
        match arguments.is_empty() {
            true => what,
            false => format!("{what} ({})", arguments.join("; ")),
        }
    }

    /// Asks the user to pick one of `calls`.
    #[must_use]
    pub fn offer(&self, calls: Vec<Call>) -> Question {
        let text = match calls.as_slice() {
            [only] if !only.doubts.leftovers.is_empty() && only.missing.is_empty() => {
                format!(
                    "I have no use for {}. Shall I do this all the same?",
                    quoted(&only.doubts.leftovers)
                )
            }
            [_] => "I am not sure. Do you mean this?".to_owned(),
            _ => "I am not sure. Which do you mean?".to_owned(),
        };
        let labels: Vec<String> = calls.iter().map(|call| self.label(call)).collect();
        // Two tools may have the same description.
        let distinct = |(call, label): (&Call, &String)| match labels
            .iter()
            .filter(|other| *other == label)
            .count()
        {
            1 => label.clone(),
            _ => format!("{label}, with `{}`", call.tool),
        };
        let labels: Vec<String> = calls.iter().zip(&labels).map(distinct).collect();
        Question::with_choices(text, calls.into_iter().zip(labels).collect())
    }

    /// Asks the user to confirm the missing arguments of `call` as a language model `guessed` them. `None` unless
    /// each is a part of the request, or a sum of just its numbers.
    #[must_use]
    pub fn offer_guess(&self, call: &Call, guessed: &Map<String, Value>) -> Option<Question> {
        let (profile, request) = (self.profile(&call.tool)?, call.request.to_lowercase());
        let numbers = |text: &str| {
            tokens(text)
                .iter()
                .filter_map(|token| pagi_readers::parse_number(&token.word))
                .collect::<Vec<_>>()
        };
        let mut call = call.clone();
        for name in std::mem::take(&mut call.missing) {
            let value = guessed.get(&name)?;
            let text = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_lowercase);
            let is_from_request = match profile.parameters.iter().find(|one| one.name == name)?.kind
            {
                Kind::Time(_) => false,
                Kind::Arithmetic => {
                    !numbers(&request).is_empty()
                        && numbers(&request)
                            .iter()
                            .all(|one| numbers(&text).contains(one))
                }
                _ => {
                    !text.is_empty()
                        && request.contains(&text)
                        && 4 * text.len() < 3 * request.len()
                }
            };
            call.parameters
                .insert(name, Some(value).filter(|_| is_from_request)?.clone());
        }
        call.doubts.leftovers.retain(|left| {
            !guessed
                .values()
                .any(|value| value.to_string().contains(left))
        });
        Some(self.offer(vec![call]))
    }

    fn ask_value(&self, call: Call, parameter: &Parameter) -> Question {
        let name = identifier_words(&parameter.name);
        let wanted = match &parameter.kind {
            Kind::Time(_) => "When?".to_owned(),
            Kind::Arithmetic => {
                "What shall I calculate? Give one sum, such as (2 + 3) * 4.".to_owned()
            }
            Kind::Enum { values, .. } => {
                let values = values.iter().map(|value| {
                    value
                        .as_str()
                        .map_or_else(|| value.to_string(), str::to_owned)
                });
                format!(
                    "What shall “{name}” be: {}?",
                    clipped(&values.collect::<Vec<_>>().join(", "))
                )
            }
            _ if parameter.description.is_empty() => format!("What shall “{name}” be?"),
            _ => format!(
                "What shall “{name}” be ({})?",
                clipped(&parameter.description)
            ),
        };
        let label = self.label(&call);
        let wanted = match &call.doubts.problem {
            Some(why) if why.contains('?') => why.clone(),
            Some(why) => format!("{why} {wanted}"),
            None => wanted,
        };
        Question {
            text: format!("{label}. {wanted}"),
            calls: vec![(call, label)],
            asks_value: true,
        }
    }

    /// The parameter that has to be asked for first.
    fn wanted(&self, call: &Call) -> Option<&Parameter> {
        let name = call.missing.first()?;
        self.profile(&call.tool)?
            .parameters
            .iter()
            .find(|one| one.name == *name)
    }

    /// Turns a reading into a plan, or into the question that it needs.
    pub(crate) fn settle(&self, reading: Reading) -> Understanding {
        Understanding::Unsure(match reading {
            Reading::None(why) => return Understanding::NoTool(why),
            Reading::Choices(calls) => self.offer(calls),
            Reading::Tool(call) if call.is_certain() => return Understanding::Sure(Plan::of(call)),
            Reading::Tool(call) if !call.doubts.readings.is_empty() => {
                self.offer(call.doubts.readings)
            }
            Reading::Tool(call) => match self.wanted(&call) {
                Some(parameter) => self.ask_value(call, parameter),
                None => self.offer(vec![call]),
            },
        })
    }

    /// Reads the user's next sentence as the answer to `question`.
    #[must_use]
    pub fn reply(&self, question: &Question, text: &str, context: &Context<'_>) -> Reply {
        let request = Request::read(text, Language::English, context.now);
        let answer = match (yes_or_no(text), question.calls.as_slice()) {
            (Some(false), _) => return Reply::No,
            (Some(true), [(call, _)]) if !question.asks_value => Some(confirmed(call)),
            (Some(true), _) => return Reply::Answer(Understanding::Unsure(question.clone())),
            (None, [(call, _)]) if question.asks_value => self.with_value(call, &request, context),
            (None, calls) => {
                // A time says yes to the only choice that lacks one.
                let lacks_time = |call: &&Call| {
                    self.wanted(call)
                        .is_some_and(|one| matches!(one.kind, Kind::Time(_)))
                };
                let with_time = || {
                    self.with_value(
                        &confirmed(only(question.calls().filter(lacks_time))?),
                        &request,
                        context,
                    )
                };
                self.pick(calls, &request, context)
                    .map(confirmed)
                    .or_else(with_time)
            }
        };
        // A word or two that ask for nothing are a failed attempt at the value, so the question stands.
        let is_request = || matches!(self.read(text, context), Reading::Tool(call) if !self.is_small_talk(&call));
        match answer {
            Some(call) => Reply::Answer(self.settle(Reading::Tool(call))),
            None if question.asks_value && request.tokens.len() <= 2 && !is_request() => {
                Reply::Answer(Understanding::Unsure(question.clone()))
            }
            None => Reply::Unrelated,
        }
    }

    /// The choice that a reply names by its number, its label, or words that only its label has.
    fn pick<'a>(
        &self,
        calls: &'a [(Call, String)],
        reply: &Request<'_>,
        context: &Context<'_>,
    ) -> Option<&'a Call> {
        let said = reply.text.trim();
        if let Some((call, _)) = calls
            .iter()
            .find(|(_, label)| label.eq_ignore_ascii_case(said))
        {
            return Some(call);
        }
        let words = &self.classifier.words;
        let is_content = |at: &usize| {
            !words.is_function_word(&reply.tokens[*at].term) && reply.mention_at(*at).is_none()
        };
        let content: Vec<&String> = (0..reply.tokens.len())
            .filter(is_content)
            .map(|at| &reply.tokens[at].term)
            .collect();
        if reply.tokens.len() > 4 || said.ends_with('?') {
            return None;
        }
        let number = reply
            .mentions
            .first()
            .and_then(|mention| match mention.value {
                Typed::Ordinal(number) => Some(number as f64),
                Typed::Number(number) if reply.mentions.len() == 1 => Some(number),
                _ => None,
            });
        if let Some(number) =
            number.or_else(|| pagi_readers::parse_number(said.trim_end_matches('.')))
        {
            let numbered = (1..).zip(calls).find(|(own, _)| f64::from(*own) == number);
            let is_part = |at: usize| {
                reply.mention_at(at).is_some()
                    || reply.tokens[at].term == NUMBER
                    || AROUND_NUMBER.contains(&reply.tokens[at].word.as_str())
            };
            return numbered
                .filter(|_| (0..reply.tokens.len()).all(is_part))
                .map(|(_, (call, _))| call);
        }
        let has_all = |(_, label): &&(Call, String)| {
            let own = terms(label);
            content.iter().all(|term| own.contains(term))
        };
        let is_request =
            matches!(self.read(said, context), Reading::Tool(call) if call.is_certain());
        let named = only(calls.iter().filter(has_all))
            .filter(|_| calls.len() > 1 && !content.is_empty() && !is_request);
        named.map(|(call, _)| call)
    }

    /// `call` with the reply as the value of its first missing parameter; `None` if the reply is something else.
    fn with_value(&self, call: &Call, reply: &Request<'_>, context: &Context<'_>) -> Option<Call> {
        let (profile, parameter) = (self.profile(&call.tool)?, self.wanted(call)?);
        let is_other_request = |other: &Call| {
            other.tool != call.tool
                && !Self::takes_all(other)
                && (other.is_certain() || reply.mentions.is_empty())
        };
        if matches!(self.read(reply.text, context), Reading::Tool(other) if is_other_request(&other))
        {
            return None;
        }
        let mut call = call.clone();
        let value = match self.typed_value(profile, parameter, reply) {
            Some(read) if read.missing.is_empty() => {
                call.has_hour |= read.has_hour;
                call.time = read.time.or(call.time);
                (call.doubts.problem, call.doubts.leftovers) = (None, Vec::new());
                read.parameters.get(&parameter.name)?.clone()
            }
            Some(read) => {
                // The reply is of the right kind but unclear, so the question is put again with the reason.
                let complete = |one: Call| {
                    let mut whole = Call {
                        time: one.time,
                        has_hour: one.has_hour,
                        ..call.clone()
                    };
                    whole.parameters.extend(one.parameters);
                    whole.missing.remove(0);
                    whole
                };
                call.doubts.readings = read.doubts.readings.into_iter().map(complete).collect();
                call.doubts.problem = read.doubts.problem;
                return Some(call);
            }
            None if matches!(parameter.kind, Kind::Text | Kind::Place | Kind::Literal(_)) => {
                let (text, is_guess) = self.text_value(profile, parameter, reply)?;
                call.doubts.is_guess |= is_guess;
                json!(text)
            }
            None => return None,
        };
        call.parameters.insert(call.missing.remove(0), value);
        Some(call)
    }

    /// Reads a reply that is nothing but a value of the parameter's kind.
    fn typed_value(
        &self,
        profile: &Profile,
        parameter: &Parameter,
        reply: &Request<'_>,
    ) -> Option<Call> {
        let mut info = profile.tool.info.clone();
        let property = info.parameters["properties"][&parameter.name].take();
        info.parameters =
            json!({"required": [parameter.name], "properties": {&parameter.name: property}});
        (info.examples, info.name, info.description) = Default::default();
        let words = &self.classifier.words;
        let alone = Profile::new(
            Tool {
                info,
                role: Role::Ordinary,
            },
            words,
        );
        let arguments = Arguments::typed(&alone, reply, words);
        let read = self.call(&alone, reply.text, &arguments, 1.0);
        let is_unclear = read.doubts.problem.is_some() || !read.doubts.readings.is_empty();
        let is_only_value = arguments.unexplained().next().is_none()
            && (parameter.kind == Kind::Arithmetic || arguments.frame().count() <= 3 || is_unclear)
            && (is_unclear || read.missing.is_empty() && read.doubts.leftovers.is_empty());
        Some(read).filter(|_| {
            is_only_value && parameter.kind != Kind::Text && !reply.text.trim_end().ends_with('?')
        })
    }

    /// The reply as a free text, and whether it has to be confirmed, since it may be a new request.
    fn text_value(
        &self,
        profile: &Profile,
        parameter: &Parameter,
        reply: &Request<'_>,
    ) -> Option<(String, bool)> {
        let all = &reply.tokens;
        if let [only] = all.as_slice()
            && only.literal.is_some()
        {
            return Some((only.value(reply.text).to_owned(), false));
        }
        if reply.text.trim_end().ends_with('?') {
            return None;
        }
        // "To call Anna" repeats the word that comes before such a value in the examples.
        let slot = profile.parameters.iter().position(|one| one == parameter)?;
        let first = all.first()?;
        let leads = profile
            .values_of(slot)
            .filter(|(example, at)| *at > 0 && example.tokens[at - 1].term == first.term)
            .count();
        let starts = profile
            .values_of(slot)
            .filter(|(example, at)| example.tokens[*at].term == first.term)
            .count();
        let start = all
            .get(usize::from(leads > starts || first.word == parameter.name))?
            .span
            .start;
        let courtesy = all
            .last()
            .filter(|last| COURTESIES.contains(&last.word.as_str()) && last.span.start > start);
        let end = courtesy.map_or(reply.text.len(), |last| last.span.start);
        let is_familiar = leads + starts > 0 && all.len() <= MAX_SHORT_REPLY;
        let is_name = all.len() <= 3
            && all
                .iter()
                .all(|token| !self.classifier.words.is_function_word(&token.term));
        Some((
            reply.text[start..end]
                .trim()
                .trim_end_matches(['.', ','])
                .to_owned(),
            !is_familiar && !is_name,
        ))
    }
}

/// A call that the user has seen with its arguments and picked.
fn confirmed(call: &Call) -> Call {
    Call {
        is_ordered: true,
        doubts: Doubts {
            readings: call.doubts.readings.clone(),
            problem: call
                .doubts
                .problem
                .clone()
                .filter(|_| !call.missing.is_empty()),
            ..Doubts::default()
        },
        ..call.clone()
    }
}
