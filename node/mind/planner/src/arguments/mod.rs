//! Fills a tool's parameters from a request: by typed readers, then by what its examples teach.
//!
//! Whatever is not certain is recorded, so that the twin asks: a required value that is missing, a day, place, name
//! or number that no parameter took, and words that may be an argument.

mod taught;
mod typed;

use std::ops::Range;

use pagi_readers::{Typed, When};
use serde_json::{Map, Value};

use crate::{
    classifier::WordIndex,
    limit::Limit,
    request::{Request, is_time},
    schema::{Kind, Parameter},
    text::Literal,
    tool::{Profile, Role},
};
pub(crate) use typed::time_value;

/// Maximum number of words that are taken as an argument only because they are all that is new in a request.
const MAX_GUESSED_WORDS: usize = 4;
/// Minimum specificity of a word that asks for a tool; see [`WordIndex::specificity`].
const MIN_OWN_SPECIFICITY: f32 = 0.2;
/// Maximum specificity of a new word that may be a mere filler: many classes use it.
const MAX_FILLER_SPECIFICITY: f32 = 0.62;
/// Minimum number of annotated examples from which the tagger is believed when it leaves a word out.
const ENOUGH_ANNOTATED: usize = 10;

/// The arguments of one tool for one request.
#[derive(Clone)]
pub(crate) struct Arguments<'a> {
    profile: &'a Profile,
    request: &'a Request<'a>,
    words: &'a WordIndex,
    pub(crate) values: Map<String, Value>,
    /// For each token, whether an argument holds it.
    used: Vec<bool>,
    /// Some value is a guess.
    pub(crate) is_doubtful: bool,
    /// The time that was read.
    pub(crate) time: Option<When>,
    /// Why the time in the request could not be used.
    pub(crate) problem: Option<String>,
    /// The parameter of a time that has several readings, and these.
    pub(crate) readings: Option<(&'a Parameter, Vec<When>)>,
    pub(crate) limit: Option<Limit>,
    /// Number of tokens that the tagger took.
    pub(crate) tagged: usize,
    /// A text without quotation marks or a colon holds a time or a denial, which may be a condition of the call.
    pub(crate) may_hold_condition: bool,
    /// The mean probability of its labels; 1 if it did not run.
    pub(crate) tagger_confidence: f32,
}

impl<'a> Arguments<'a> {
    fn empty(profile: &'a Profile, request: &'a Request<'a>, words: &'a WordIndex) -> Self {
        Self {
            profile,
            request,
            words,
            values: Map::new(),
            used: vec![false; request.tokens.len()],
            is_doubtful: false,
            time: None,
            problem: None,
            readings: None,
            limit: None,
            tagged: 0,
            may_hold_condition: false,
            tagger_confidence: 1.0,
        }
    }

    /// Only what the typed readers find.
    pub(crate) fn typed(
        profile: &'a Profile,
        request: &'a Request<'a>,
        words: &'a WordIndex,
    ) -> Self {
        let mut read = Self::empty(profile, request, words);
        read.read_typed(|_| true);
        read
    }

    /// All that can be found. The tagger runs only if `may_tag`, since it knows only the language of the examples.
    pub(crate) fn read(
        profile: &'a Profile,
        request: &'a Request<'a>,
        words: &'a WordIndex,
        may_tag: bool,
    ) -> Self {
        let mut declared = Self::empty(profile, request, words);
        declared.read_typed(|parameter| parameter.has_format);
        let mut read = declared.clone();
        read.read_typed(|parameter| !parameter.has_format);
        let is_taught = (0..profile.parameters.len()).any(|slot| profile.is_taught(slot));
        if !(is_taught && may_tag) {
            read.read_marked_text();
            read.guess_text();
        } else if !read.is_complete() || profile.annotated.len() >= ENOUGH_ANNOTATED {
            read = declared;
            read.read_taught();
            read.read_typed(|parameter| !parameter.has_format);
            read.read_marked_text();
        }
        read.read_limit();
        read
    }

    fn is_complete(&self) -> bool {
        !self.is_doubtful
            && self.missing().is_empty()
            && self.leftovers().is_empty()
            && self.new_words(&self.profile.frame).next().is_none()
    }

    fn unfilled(&self) -> impl Iterator<Item = &'a Parameter> {
        let all = self.profile.parameters.iter();
        all.filter(|parameter| !self.values.contains_key(&parameter.name))
    }

    fn is_free(&self, tokens: &Range<usize>) -> bool {
        !self.used[tokens.clone()].contains(&true)
    }

    fn set(&mut self, parameter: &Parameter, value: Value, tokens: Range<usize>) {
        self.values.insert(parameter.name.clone(), value);
        self.used[tokens].fill(true);
    }

    /// The required parameters that have no value.
    pub(crate) fn missing(&self) -> Vec<String> {
        let required = self.unfilled().filter(|parameter| parameter.is_required);
        required.map(|parameter| parameter.name.clone()).collect()
    }

    /// The indexes of the tokens that say something, and that neither an argument, a reader nor `known` explains.
    fn new_words(&self, known: &rustc_hash::FxHashSet<String>) -> impl Iterator<Item = usize> {
        (0..self.used.len()).filter(move |at| {
            let token = &self.request.tokens[*at];
            !self.used[*at]
                && token.literal.is_none()
                && !known.contains(&token.term)
                && !self.words.is_function_word(&token.term)
                && self.request.mention_at(*at).is_none()
        })
    }

    /// The terms that nothing known of the tool explains.
    pub(crate) fn unexplained(&self) -> impl Iterator<Item = &'a str> {
        let new = self.new_words(&self.profile.vocabulary);
        new.map(|at| self.request.tokens[at].term.as_str())
    }

    /// The terms outside the arguments, function words too.
    pub(crate) fn frame(&self) -> impl Iterator<Item = &'a str> {
        let pairs = self.request.tokens.iter().zip(&self.used);
        pairs
            .filter(|(_, used)| !**used)
            .map(|(token, _)| token.term.as_str())
    }

    /// Whether a word outside the arguments denies or excepts something, in a way that no example of the tool does
    /// ("don't forget to …").
    pub(crate) fn is_denied(&self) -> bool {
        let tokens = &self.request.tokens;
        let denies = |at: usize| {
            let excepts = tokens[at].word == "but" && self.used.get(at + 1) == Some(&true);
            let next = tokens.get(at + 1).map_or("", |next| &next.term);
            !self.used[at]
                && (excepts || tokens[at].is_denial())
                && !self.profile.has_pair(&tokens[at].term, next)
        };
        !self.takes_request()
            && self.profile.tool.role != Role::Remark
            && (0..tokens.len()).any(denies)
    }

    /// Whether a parameter takes the whole request, so that no word is lost.
    fn takes_request(&self) -> bool {
        self.profile
            .parameters
            .iter()
            .any(|parameter| parameter.kind == Kind::Request)
    }

    fn is_name(&self, at: usize) -> bool {
        let term = &self.request.tokens[at].term;
        self.request.is_capitalised_within(at)
            && !self.profile.frame.contains(term)
            && !self.words.is_function_word(term)
    }

    /// Whether a new word may be an argument that would be lost, or may make it another request. If the tool is
    /// `certain`, a common word before those that ask for it is let through.
    pub(crate) fn may_drop_words(&self, is_certain: bool) -> bool {
        let is_unknown = |at: usize| self.words.classes_with(&self.request.tokens[at].term) == 0;
        let is_small_talk = self.profile.tool.role.is_small_talk();
        let follows_lead = |at: usize| {
            at > 0
                && self
                    .profile
                    .leads
                    .contains(&self.request.tokens[at - 1].term)
        };
        // A request may begin with a name for the assistant.
        let is_address = |at: usize| {
            at < 2 && is_unknown(at) && !follows_lead(at) && self.used.len() > at + 2
                || is_small_talk && self.is_name(at)
        };
        let new: Vec<usize> = self
            .new_words(&self.profile.frame)
            .filter(|at| !is_address(*at))
            .collect();
        if new.is_empty() || self.takes_request() {
            return false;
        }
        let could_take = |parameter: &Parameter| match parameter.kind {
            Kind::Text => true,
            Kind::Place | Kind::Literal(Literal::Path) => new.iter().any(|at| is_unknown(*at)),
            _ => false,
        };
        let is_own = |at: &usize| {
            let term = &self.request.tokens[*at].term;
            self.profile.frame.contains(term) && self.words.specificity(term) > MIN_OWN_SPECIFICITY
        };
        let last_own = (0..self.used.len()).rfind(is_own);
        self.profile.has_closed_vocabulary()
            && (!is_certain
                || new.iter().any(|at| {
                    Some(*at) > last_own
                        || self.words.specificity(&self.request.tokens[*at].term)
                            > MAX_FILLER_SPECIFICITY
                }))
            || self.profile.annotated.len() < ENOUGH_ANNOTATED && self.unfilled().any(could_take)
    }

    /// The days, places, names, numbers and literals that no argument holds, as the user wrote them.
    pub(crate) fn leftovers(&self) -> Vec<String> {
        if self.takes_request()
            || self.profile.tool.role.is_small_talk() && !self.asks_about_place()
        {
            return Vec::new();
        }
        let request = self.request;
        let is_left = |at: usize| match request.mention_at(at) {
            _ if self.used[at] => false,
            Some(mention) => {
                let own = request.within(&mention.span);
                // An argument may leave out the preposition of a time, and a tool's name may hold a number.
                self.is_free(&own) && !self.is_today(mention) && !self.is_in_description(own)
            }
            None => request.tokens[at].literal.is_some() || self.is_name(at),
        };
        let left = runs((0..self.used.len()).filter(|at| is_left(*at)));
        left.into_iter()
            .map(|run| request.words(run).to_owned())
            .collect()
    }

    /// "What can I do in Rome?" is no small talk, although "I had a bad day in Rome" is.
    fn asks_about_place(&self) -> bool {
        let mut mentions = self.request.mentions.iter();
        self.profile.has_closed_vocabulary()
            && mentions.any(|one| matches!(one.value, Typed::Place(_)))
    }

    /// A tool that takes no time works on the present day.
    fn is_today(&self, mention: &pagi_readers::Mention) -> bool {
        let request = self.request;
        let read = || {
            pagi_readers::when(
                &request.text[mention.span.clone()],
                request.now,
                request.language,
                false,
            )
        };
        mention.value == Typed::Time
            && read().is_ok_and(|when| !when.has_hour && when.start.date() == request.now.date())
    }

    fn is_in_description(&self, tokens: Range<usize>) -> bool {
        let description = crate::text::tokens(&self.profile.tool.info.description);
        let is_there = |at: usize| {
            description
                .iter()
                .any(|one| one.word == self.request.tokens[at].word)
        };
        self.profile.parameters.is_empty() && tokens.into_iter().all(is_there)
    }

    /// The one parameter that a free text would go to.
    fn text_parameter(&self) -> Option<&'a Parameter> {
        let takes_text = |parameter: &&Parameter| match parameter.kind {
            Kind::Text => true,
            Kind::Place | Kind::Literal(Literal::Path | Literal::Did) => parameter.is_required,
            _ => false,
        };
        let open: Vec<&Parameter> = self.unfilled().filter(takes_text).collect();
        only(open.iter().filter(|one| one.is_required))
            .or(only(open.iter()))
            .copied()
    }

    /// Takes a quotation, a document, or what follows a colon as the one text that the tool lacks.
    fn read_marked_text(&mut self) {
        let Some(parameter) = self.text_parameter() else {
            return;
        };
        let request = self.request;
        let marked = request
            .literals(Literal::Quoted)
            .chain(request.literals(Literal::Json));
        let after_colon = || {
            let is_after =
                |at: &usize| request.text[..request.tokens[*at].span.start].ends_with(": ");
            Some((1..self.used.len()).find(is_after)?..self.used.len())
        };
        let found = only(marked.filter(|at| !self.used[*at])).map(|at| at..at + 1);
        if let Some(tokens) = found
            .or_else(after_colon)
            .filter(|tokens| self.is_free(tokens))
        {
            self.set(
                parameter,
                taught::text_value(request, tokens.clone()),
                tokens,
            );
        }
    }

    /// Without examples, the only words that the tool's description does not explain may be its one text.
    fn guess_text(&mut self) {
        let Some(parameter) = self.text_parameter() else {
            return;
        };
        let mut new: Vec<usize> = self.new_words(&self.profile.frame).collect();
        let is_value = |at: &usize| {
            self.request.mention_at(*at).is_some() || self.request.tokens[*at].literal.is_some()
        };
        new.extend(
            (0..self.used.len())
                .filter(|at| !self.used[*at])
                .filter(is_value),
        );
        new.sort_unstable();
        let (Some(first), Some(last)) = (new.first().copied(), new.last()) else {
            return;
        };
        let tokens = first..last + 1;
        let is_frame = |at: usize| {
            let term = &self.request.tokens[at].term;
            self.profile.frame.contains(term) && !self.words.is_function_word(term)
        };
        let is_time = |at: usize| {
            self.request
                .mention_at(at)
                .is_some_and(|one| is_time(&one.value))
        };
        if first == 0
            || tokens.clone().any(is_time)
            || !self.is_free(&tokens)
            || tokens.clone().any(is_frame)
        {
            return;
        }
        // For an act, other words than a name could be a condition or a denial.
        let is_one_piece = new.len() == tokens.len() && new.len() <= MAX_GUESSED_WORDS;
        let is_named = tokens.clone().all(|at| self.is_name(at));
        self.is_doubtful |= !(is_one_piece
            && parameter.is_required
            && (is_named || parameter.kind == Kind::Text && self.profile.tool.info.read_only)
            && (0..first).any(is_frame));
        self.set(
            parameter,
            taught::text_value(self.request, tokens.clone()),
            tokens,
        );
    }

    /// A limit that no parameter took is checked against the figures that a reading tool returns.
    fn read_limit(&mut self) {
        if let Some((limit, span)) = &self.request.limit
            && self.profile.tool.info.read_only
            && self.is_free(&self.request.within(span))
        {
            self.used[self.request.within(span)].fill(true);
            self.limit = Some(limit.clone());
        }
    }
}

/// The item, if there is exactly one.
pub(crate) fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

/// Ascending indexes, grouped into ranges without gaps.
pub(crate) fn runs(indexes: impl Iterator<Item = usize>) -> Vec<Range<usize>> {
    let mut found: Vec<Range<usize>> = Vec::new();
    for at in indexes {
        match found.last_mut() {
            Some(run) if run.end == at => run.end += 1,
            _ => found.push(at..at + 1),
        }
    }
    found
}
