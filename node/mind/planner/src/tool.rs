//! A tool, and what its description and examples teach about the requests for it.

use std::sync::OnceLock;

use pagi_api::tools::ToolInfo;
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use crate::{
    classifier::WordIndex,
    schema::{self, Kind, Parameter},
    tagger::Tagger,
    text::{Token, identifier_words, terms, tokens},
};

/// Minimum number of examples from which a tool's vocabulary can be taken as complete.
const MANY_EXAMPLES: usize = 20;
/// Maximum expected number of new words in a request for a vocabulary to count as complete.
const MAX_NOVELTY: f32 = 0.7;

/// How readily a tool is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Whenever the classifier finds it.
    Ordinary,
    /// Only when a request orders it by name, since it signs, publishes or speaks to the whole swarm.
    Outright,
    /// A kind of small talk. It is never offered as a choice, and gives way to any request in the same text.
    SmallTalk,
    /// Small talk that may be about anything, such as bad news.
    Remark,
}

impl Role {
    /// Whether it is [`Role::SmallTalk`] or a [`Role::Remark`].
    #[must_use]
    pub fn is_small_talk(self) -> bool {
        matches!(self, Self::SmallTalk | Self::Remark)
    }
}

/// A tool that a request may be for.
#[derive(Clone, Debug)]
pub struct Tool {
    /// Its name, description, schema and examples.
    pub info: ToolInfo,
    /// How readily it is chosen.
    pub role: Role,
}

/// A name and a description as one text.
#[must_use]
pub fn describe(name: &str, description: &str) -> String {
    format!("{}: {description}", identifier_words(name))
}

/// An example whose arguments were found in its request.
pub(crate) struct Annotated {
    pub(crate) text: String,
    pub(crate) tokens: Vec<Token>,
    /// For each token, the index of the parameter that it fills.
    pub(crate) slots: Vec<Option<usize>>,
    /// Values that the request does not spell out, such as a flag, by parameter.
    constants: Vec<(usize, Value)>,
}

/// Marks the tokens that spell `value` as `slot`. They may come in several pieces, in order.
pub(crate) fn locate(
    value: &str,
    tokens_of_text: &[Token],
    slots: &mut [Option<usize>],
    slot: usize,
) -> bool {
    let bare = |word: &str| word.trim_matches(['"', '“', '”', '‘']).to_owned();
    let words: Vec<String> = tokens_of_text
        .iter()
        .map(|token| bare(&token.word))
        .collect();
    let free = |at: &usize| slots[*at].is_none();
    // A quotation is one token, whatever it holds.
    let whole = bare(&value.to_lowercase().replace(['\'', '’'], ""));
    let mut found: Vec<usize> = (0..words.len())
        .filter(free)
        .rfind(|at| words[*at] == whole)
        .into_iter()
        .collect();
    let wanted: Vec<String> = tokens(value)
        .iter()
        .map(|token| bare(&token.word))
        .collect();
    let mut rest = if found.is_empty() {
        wanted.as_slice()
    } else {
        &[]
    };
    while !rest.is_empty() {
        let run = |start: usize| {
            let pairs = (start..words.len()).zip(rest);
            pairs
                .take_while(|(at, word)| free(at) && words[*at] == **word)
                .count()
        };
        let from = found.last().map_or(0, |last| last + 1);
        let Some(start) = (from..words.len())
            .max_by_key(|at| run(*at))
            .filter(|at| run(*at) > 0)
        else {
            return false;
        };
        let length = run(start);
        found.extend(start..start + length);
        rest = &rest[length..];
    }
    found.iter().for_each(|at| slots[*at] = Some(slot));
    !found.is_empty()
}

impl Annotated {
    fn new(text: &str, arguments: &Value, parameters: &[Parameter]) -> Self {
        let tokens = tokens(text);
        let (mut slots, mut constants) = (vec![None; tokens.len()], Vec::new());
        let given = parameters
            .iter()
            .enumerate()
            .filter(|(_, one)| one.kind != Kind::Request);
        let mut given: Vec<(usize, &Value)> = given
            .filter_map(|(at, parameter)| Some((at, arguments.get(&parameter.name)?)))
            .collect();
        // A long value may hold the words of a short one.
        given.sort_by_key(|(_, value)| std::cmp::Reverse(value.to_string().len()));
        for (slot, value) in given {
            let is_located = match value {
                Value::String(text) => locate(text, &tokens, &mut slots, slot),
                Value::Number(number) => {
                    let spells = |at: &usize| {
                        slots[*at].is_none()
                            && pagi_readers::parse_number(&tokens[*at].word) == number.as_f64()
                    };
                    (0..tokens.len())
                        .find(spells)
                        .map(|at| slots[at] = Some(slot))
                        .is_some()
                }
                _ => false,
            };
            let is_closed =
                matches!(parameters[slot].kind, Kind::Enum { .. }) || value.is_boolean();
            match value {
                _ if is_located || !is_closed => {}
                Value::Array(items) => {
                    constants.extend(items.iter().map(|item| (slot, item.clone())))
                }
                value => constants.push((slot, value.clone())),
            }
        }
        Self {
            text: text.to_owned(),
            tokens,
            slots,
            constants,
        }
    }

    /// The terms that come right before an argument.
    fn leads(&self) -> impl Iterator<Item = String> {
        let is_lead = |at: &usize| self.slots[at - 1].is_none() && self.slots[*at].is_some();
        (1..self.slots.len())
            .filter(is_lead)
            .map(|at| self.tokens[at - 1].term.clone())
    }

    /// The terms outside its arguments.
    fn frame(&self) -> impl Iterator<Item = &str> {
        let pairs = self.tokens.iter().zip(&self.slots);
        pairs
            .filter(|(_, slot)| slot.is_none())
            .map(|(token, _)| token.term.as_str())
    }
}

/// What is known of the requests for a tool.
pub(crate) struct Profile {
    pub(crate) tool: Tool,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) name_terms: Vec<String>,
    pub(crate) annotated: Vec<Annotated>,
    /// The terms that ask for the tool, as opposed to those of arguments.
    pub(crate) frame: FxHashSet<String>,
    /// `frame`, and the terms of examples that do not say which words are arguments.
    pub(crate) vocabulary: FxHashSet<String>,
    /// The terms that come right before an argument in an example, such as "in".
    pub(crate) leads: FxHashSet<String>,
    /// The terms that several examples have outside their arguments.
    frequent: FxHashSet<String>,
    /// The number of new words to expect in a request: those that only one example has, for each example (Good-Turing).
    pub(crate) novelty: f32,
    /// Terms that stand for a value: "RAM" for `memory`.
    pub(crate) synonyms: Vec<(String, usize, Value)>,
    /// Trained when a request first needs it.
    pub(crate) tagger: OnceLock<Tagger>,
}

/// The terms that come with the same constant wherever they stand, at least three times.
fn synonyms(annotated: &[Annotated], words: &WordIndex) -> Vec<(String, usize, Value)> {
    let mut by_term: FxHashMap<&str, Vec<&Annotated>> = FxHashMap::default();
    for example in annotated {
        for term in example.frame().filter(|term| !words.is_function_word(term)) {
            by_term.entry(term).or_default().push(example);
        }
    }
    let mut found = Vec::new();
    for (term, examples) in by_term
        .into_iter()
        .filter(|(_, examples)| examples.len() > 2)
    {
        let in_all = |constant: &&(usize, Value)| {
            examples.iter().all(|one| one.constants.contains(constant))
        };
        let constants = examples[0].constants.iter().filter(in_all);
        found.extend(constants.map(|(slot, value)| (term.to_owned(), *slot, value.clone())));
    }
    found.sort_by(|a, b| a.0.cmp(&b.0));
    found
}

impl Profile {
    pub(crate) fn new(tool: Tool, words: &WordIndex) -> Self {
        let info = &tool.info;
        let parameters = schema::parameters(info);
        let (mut annotated, mut plain) = (Vec::new(), Vec::new());
        for example in info.examples.iter() {
            match &example.parameters {
                Some(arguments) => {
                    annotated.push(Annotated::new(&example.request, arguments, &parameters))
                }
                None => plain.extend(terms(&example.request)),
            }
        }
        let mut counts: FxHashMap<&str, usize> = FxHashMap::default();
        for term in annotated
            .iter()
            .flat_map(Annotated::frame)
            .chain(plain.iter().map(String::as_str))
        {
            *counts.entry(term).or_default() += 1;
        }
        let is_new =
            |(term, count): &(&&str, &usize)| **count == 1 && !words.is_function_word(term);
        let novelty =
            (counts.iter().filter(is_new).count() + 3) as f32 / (info.examples.len() + 1) as f32;
        let names = parameters
            .iter()
            .flat_map(|one| terms(&identifier_words(&one.name)));
        let mut frame: FxHashSet<String> = terms(&describe(&info.name, &info.description))
            .into_iter()
            .chain(names)
            .collect();
        frame.extend(
            annotated
                .iter()
                .flat_map(Annotated::frame)
                .map(str::to_owned),
        );
        // A word of a single plain example may be one of its arguments.
        frame.extend(
            plain
                .iter()
                .filter(|term| parameters.is_empty() || counts[term.as_str()] > 1)
                .cloned(),
        );
        Self {
            name_terms: terms(&identifier_words(&info.name)),
            vocabulary: frame.iter().cloned().chain(plain.iter().cloned()).collect(),
            frequent: counts
                .iter()
                .filter(|(_, count)| **count > 1)
                .map(|(term, _)| (*term).to_owned())
                .collect(),
            leads: annotated.iter().flat_map(Annotated::leads).collect(),
            synonyms: synonyms(&annotated, words),
            tagger: OnceLock::new(),
            tool,
            parameters,
            annotated,
            frame,
            novelty,
        }
    }

    /// Whether its description or an example has these two terms in a row.
    pub(crate) fn has_pair(&self, first: &str, second: &str) -> bool {
        let info = &self.tool.info;
        let plain = info
            .examples
            .iter()
            .filter(|example| example.parameters.is_none());
        let mut texts = plain
            .map(|example| &example.request)
            .chain([&info.description]);
        let in_frame = |example: &Annotated| {
            let is_pair = |at: usize| {
                example.slots[at - 1].is_none()
                    && example.tokens[at - 1].term == first
                    && example.tokens[at].term == second
            };
            (1..example.tokens.len()).any(is_pair)
        };
        self.annotated.iter().any(in_frame)
            || texts.any(|text| terms(text).windows(2).any(|pair| pair == [first, second]))
    }

    pub(crate) fn is_frequent(&self, term: &str) -> bool {
        self.frequent.contains(term)
    }

    /// Whether its examples are so many and so alike that a new word means another request.
    pub(crate) fn has_closed_vocabulary(&self) -> bool {
        match self.tool.role {
            Role::SmallTalk => true,
            Role::Remark => false,
            Role::Ordinary | Role::Outright => {
                self.has_many_examples() && self.novelty < MAX_NOVELTY
            }
        }
    }

    /// Whether these terms name what the tool does. Without examples, only the first word of its own name does: the
    /// verb in `files__delete_folder`.
    pub(crate) fn is_named_by<'a>(&self, mut said: impl Iterator<Item = &'a str>) -> bool {
        let own = self.tool.info.name.rsplit("__").next().unwrap_or_default();
        let mut wanted = terms(&identifier_words(own));
        wanted.truncate(if self.tool.info.examples.is_empty() {
            1
        } else {
            wanted.len()
        });
        said.any(|term| wanted.iter().any(|one| one == term))
    }

    pub(crate) fn has_many_examples(&self) -> bool {
        self.tool.info.examples.len() >= MANY_EXAMPLES
    }

    /// The examples that give a value for a parameter, each with the index of the first token of that value.
    pub(crate) fn values_of(&self, slot: usize) -> impl Iterator<Item = (&Annotated, usize)> {
        let start =
            move |example: &Annotated| example.slots.iter().position(|one| *one == Some(slot));
        self.annotated
            .iter()
            .filter_map(move |example| Some((example, start(example)?)))
    }

    /// Whether the tagger learns to fill this parameter.
    pub(crate) fn is_taught(&self, slot: usize) -> bool {
        !self.parameters[slot].has_format && self.values_of(slot).next().is_some()
    }

    /// Whether an example's value for the parameter `name` begins with `term`.
    pub(crate) fn has_value_starting(&self, name: &str, term: &str) -> bool {
        let slot = self.parameters.iter().position(|one| one.name == name);
        slot.is_some_and(|slot| {
            self.values_of(slot)
                .any(|(example, at)| example.tokens[at].term == term)
        })
    }
}
