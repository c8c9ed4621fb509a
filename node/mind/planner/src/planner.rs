//! The planner for one set of tools, and its decision on one clause.

use std::hash::{Hash, Hasher};

use jiff::ZonedDateTime;
use pagi_model::Vector;
use rustc_hash::{FxHashMap, FxHashSet, FxHasher};

use crate::{
    arguments::{Arguments, time_value},
    classifier::{Classifier, Comparison, Embed, Encoder, Evidence, embedded},
    clauses::SCHEDULE_GOAL,
    language,
    plan::{Call, Decline, Doubts},
    request::Request,
    schema::{Kind, Parameter, TimeFormat},
    text::{NUMBER, literals_in_words, terms},
    tool::{Profile, Role, Tool, describe},
    topics::{self, Need, TOPICS},
};

/// Minimum probability at which a tool is taken without asking.
const SURE: f32 = 0.8;
/// The same where the request has words that nothing known of the tool explains, or does not order it in so many
/// words: "improve my credit score" is not "show my credit score".
const SURE_DESPITE_WORDS: f32 = 0.94;
/// Minimum probability at which a new word before those that ask for a tool raises no doubt.
const CERTAIN: f32 = 0.95;
/// Minimum probability at which a tool is offered as a choice.
const POSSIBLE: f32 = 0.15;
/// Minimum probability of a further choice, as a fraction of the first one's.
const RUNNER_UP: f32 = 0.12;
/// Minimum cosine to the examples of an act for a request to count as one.
const MIN_RESEMBLANCE: f32 = 0.25;
/// Maximum number of choices in a question.
pub(crate) const MAX_CHOICES: usize = 3;
/// What a lesson of the swarm adds to a tool's log odds. It can end a doubt, but not make a tool out of nothing.
const LESSON: f32 = 1.5;
/// Fraction of the topics that are acts in which a term must occur to be a word of any order, as "please" is.
const ORDER_SHARE: f32 = 0.3;

/// What a request is understood with, besides the tools.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The user's date, time and time zone.
    pub now: &'a ZonedDateTime,
    /// Runs the model that the planner was made with.
    pub embed: Option<Embed<'a>>,
    /// Tools that the caller may not use. They still take part, so that their requests go to no other tool.
    pub unavailable: &'a [String],
    /// Tools that the swarm has learned for requests with these words.
    pub learned: &'a [String],
    /// A language model will work on goals for later, so these need not be understood now.
    pub has_model: bool,
}

impl<'a> Context<'a> {
    /// By words alone, with every tool available.
    #[must_use]
    pub fn at(now: &'a ZonedDateTime) -> Self {
        Self {
            now,
            embed: None,
            unavailable: &[],
            learned: &[],
            has_model: false,
        }
    }
}

/// A tool that may be meant, with what the calibration sees of it.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Scored {
    /// The tool's name.
    pub tool: String,
    /// Which network the features are for.
    pub evidence: Evidence,
    /// The network's inputs.
    pub features: Vec<f32>,
}

/// What one clause is for.
#[derive(Clone, Debug)]
#[allow(
    clippy::large_enum_variant,
    reason = "a request has only a few readings"
)]
pub(crate) enum Reading {
    /// The tool is certain; its arguments may not be.
    Tool(Call),
    /// The possible tools, the likeliest first.
    Choices(Vec<Call>),
    None(Decline),
}

/// A tool that a clause may be for.
struct Candidate {
    /// Its index among the planner's tools.
    tool: usize,
    role: Role,
    call: Call,
    /// The probability from which it is taken without asking.
    sure_from: f32,
}

/// Understands requests for a fixed set of tools.
pub struct Planner {
    profiles: Vec<Profile>,
    pub(crate) classifier: Classifier,
    /// What each topic needs.
    needs: Vec<Need>,
    /// The terms that any order may have.
    order_words: FxHashSet<String>,
}

fn order_words(topics: &[(Need, Vec<String>)]) -> FxHashSet<String> {
    let acts: Vec<_> = topics
        .iter()
        .filter(|(need, _)| *need == Need::Act)
        .collect();
    let mut counts: FxHashMap<String, f32> = FxHashMap::default();
    for (_, texts) in &acts {
        let used: FxHashSet<String> = texts.iter().flat_map(|text| terms(text)).collect();
        used.into_iter()
            .for_each(|term| *counts.entry(term).or_default() += 1.0);
    }
    counts.retain(|term, count| term != NUMBER && *count >= ORDER_SHARE * acts.len() as f32);
    counts.into_keys().collect()
}

/// A time in words; only its day, unless the user named an hour or the tool gets one.
fn said_back(profile: &Profile, when: &pagi_readers::When) -> String {
    let takes_hour = |one: &Parameter| {
        matches!(
            one.kind,
            Kind::Time(TimeFormat::Schedule | TimeFormat::Moment)
        )
    };
    match when.has_hour || when.repeats || profile.parameters.iter().any(takes_hour) {
        true => when.words.clone(),
        false => pagi_readers::day_in_words(when.start.date()),
    }
}

/// The texts of each tool, then of each topic.
fn classes(tools: &[Tool], topics: &[(Need, Vec<String>)]) -> Vec<Vec<String>> {
    let texts = |Tool { info, .. }: &Tool| {
        let examples = info.examples.iter().filter(|_| info.name != SCHEDULE_GOAL);
        let requests = examples.map(|example| example.request.clone());
        [describe(&info.name, &info.description)]
            .into_iter()
            .chain(requests)
            .collect()
    };
    tools
        .iter()
        .map(texts)
        .chain(topics.iter().map(|(_, texts)| texts.clone()))
        .collect()
}

impl Planner {
    /// Learns from the descriptions and examples of `tools`, by their words and, given an `encoder`, by their meaning.
    #[must_use]
    pub fn new(tools: Vec<Tool>, encoder: Option<Encoder>) -> Self {
        Self::with_topics(tools, TOPICS, encoder)
    }

    /// The texts whose vectors an [`Encoder`] for these tools and `topics` holds.
    #[must_use]
    pub fn texts_to_embed(tools: &[Tool], topics: &str) -> Vec<String> {
        embedded(&classes(tools, &topics::parse(topics)), tools.len())
            .flatten()
            .collect()
    }

    /// As [`Planner::new`], with other topics than [`TOPICS`]. The calibration leaves some out to stand for unknown ones.
    #[must_use]
    pub fn with_topics(tools: Vec<Tool>, topics: &str, encoder: Option<Encoder>) -> Self {
        let topics = topics::parse(topics);
        let (order_words, classes) = (order_words(&topics), classes(&tools, &topics));
        let needs = topics.into_iter().map(|(need, _)| need).collect();
        let classifier = Classifier::new(&classes, tools.len(), encoder);
        Self {
            profiles: tools
                .into_iter()
                .map(|tool| Profile::new(tool, &classifier.words))
                .collect(),
            classifier,
            needs,
            order_words,
        }
    }

    /// A hash of all that a planner learns from `tools`, to tell when a new one is needed.
    #[must_use]
    pub fn fingerprint(tools: &[Tool]) -> u64 {
        let mut hasher = FxHasher::default();
        for Tool { info, role } in tools {
            (
                &info.name,
                &info.description,
                &info.parameters,
                info.read_only,
                role,
            )
                .hash(&mut hasher);
            for example in info.examples.iter() {
                (&example.request, &example.parameters).hash(&mut hasher);
            }
        }
        hasher.finish()
    }

    /// Whether it compares by meaning too.
    #[must_use]
    pub fn has_meaning(&self) -> bool {
        self.classifier.has_meaning()
    }

    /// The tool of this name.
    #[must_use]
    pub fn tool(&self, name: &str) -> Option<&Tool> {
        self.profile(name).map(|profile| &profile.tool)
    }

    pub(crate) fn profile(&self, name: &str) -> Option<&Profile> {
        self.profiles
            .iter()
            .find(|profile| profile.tool.info.name == name)
    }

    fn compare(
        &self,
        request: &Request<'_>,
        is_foreign: bool,
        context: &Context<'_>,
    ) -> (Comparison<'_>, Option<Vector>) {
        let terms: Vec<String> = request
            .tokens
            .iter()
            .map(|token| token.term.clone())
            .collect();
        let embed = context.embed.filter(|_| self.classifier.has_meaning());
        let vector = embed.and_then(|embed| embed(&literals_in_words(request.text)));
        let by_meaning = is_foreign && vector.is_some() && self.classifier.is_multilingual();
        let comparison = self
            .classifier
            .compare((!by_meaning).then_some(&terms), vector.as_ref());
        (comparison, vector)
    }

    fn candidates(&self, comparison: &Comparison<'_>) -> impl Iterator<Item = usize> + use<'_> {
        comparison
            .candidates()
            .into_iter()
            .filter(|tool| self.profiles[*tool].tool.info.name != SCHEDULE_GOAL)
    }

    /// Whether `term` may stand in an order for this tool without changing it.
    pub(crate) fn is_plain(&self, profile: &Profile, term: &str) -> bool {
        profile.frame.contains(term) || self.order_words.contains(term)
    }

    /// A tool's arguments, and all its features.
    fn weigh<'a>(
        &'a self,
        tool: usize,
        request: &'a Request<'a>,
        comparison: &Comparison<'_>,
    ) -> (Arguments<'a>, Vec<f32>) {
        let (profile, words) = (&self.profiles[tool], &self.classifier.words);
        let by_words = comparison.evidence() != Evidence::Meaning;
        let arguments = Arguments::read(profile, request, words, by_words);
        let mut features = comparison.features(tool);
        if by_words {
            let new: Vec<f32> = arguments
                .unexplained()
                .map(|term| words.specificity(term))
                .collect();
            let is_own =
                |term: &&str| profile.vocabulary.contains(*term) && !words.is_function_word(term);
            let own: f32 = arguments
                .frame()
                .filter(is_own)
                .map(|term| words.specificity(term))
                .sum();
            let (unexplained, length) =
                (new.iter().sum::<f32>(), request.tokens.len().max(1) as f32);
            let unknown = new
                .iter()
                .filter(|specificity| **specificity >= 1.0)
                .count() as f32;
            let unused = arguments
                .frame()
                .filter(|term| !profile.vocabulary.contains(*term))
                .count();
            features.extend([
                unexplained.ln_1p(),
                unknown.ln_1p(),
                own.ln_1p(),
                unexplained / (unexplained + own + 0.1),
                unused as f32 / length,
                profile.novelty.ln(),
                (unexplained / profile.novelty).ln_1p(),
                arguments.tagged as f32 / length,
                self.name_share(profile, &arguments),
                arguments.tagger_confidence,
            ]);
            // The words of a title or a note can resemble any other tool.
            let frame: Vec<String> = arguments.frame().map(str::to_owned).collect();
            let scores = words.log_probabilities(&frame);
            let rival = scores
                .iter()
                .enumerate()
                .filter(|(class, _)| *class != tool)
                .map(|(_, score)| *score);
            features.extend([
                scores[tool] / 10.0,
                (scores[tool] - rival.fold(-30.0, f32::max)) / 10.0,
            ]);
        }
        (arguments, features)
    }

    /// The fraction of the words of a tool's name that the request has outside the arguments.
    fn name_share(&self, profile: &Profile, arguments: &Arguments<'_>) -> f32 {
        let is_said = |term: &&String| arguments.frame().any(|said| said == *term);
        profile.name_terms.iter().filter(is_said).count() as f32
            / profile.name_terms.len().max(1) as f32
    }

    /// The tools that may be meant by `text`, with their features, for fitting the calibration.
    #[must_use]
    pub fn scores(&self, text: &str, context: &Context<'_>) -> Vec<Scored> {
        let (language, is_foreign) = language::detect(text, &self.classifier.words);
        let request = Request::read(text, language, context.now);
        let (comparison, _) = self.compare(&request, is_foreign, context);
        let score = |tool: usize| Scored {
            tool: self.profiles[tool].tool.info.name.clone(),
            evidence: comparison.evidence(),
            features: self.weigh(tool, &request, &comparison).1,
        };
        self.candidates(&comparison).map(score).collect()
    }

    pub(crate) fn call(
        &self,
        profile: &Profile,
        text: &str,
        arguments: &Arguments<'_>,
        confidence: f32,
    ) -> Call {
        let is_plain = |term: &str| self.is_plain(profile, term);
        let is_named = profile.is_named_by(arguments.frame());
        let has_examples = !profile.tool.info.examples.is_empty();
        let mut call = Call {
            tool: profile.tool.info.name.clone(),
            parameters: arguments.values.clone(),
            missing: arguments.missing(),
            confidence,
            request: text.trim().to_owned(),
            is_ordered: arguments.frame().all(is_plain)
                && (is_named || has_examples)
                && !arguments.may_hold_condition,
            limit: arguments.limit.clone(),
            time: arguments.time.as_ref().map(|when| said_back(profile, when)),
            has_hour: arguments.time.as_ref().is_some_and(|when| when.has_hour),
            doubts: Doubts {
                is_guess: arguments.is_doubtful,
                leftovers: arguments.leftovers(),
                problem: arguments.problem.clone(),
                readings: Vec::new(),
            },
        };
        if let Some((parameter, readings)) = &arguments.readings
            && let Kind::Time(format) = parameter.kind
        {
            let with = |when: &pagi_readers::When| {
                let mut call = call.clone();
                call.parameters
                    .insert(parameter.name.clone(), time_value(when, format));
                call.missing.retain(|name| *name != parameter.name);
                (call.time, call.has_hour) = (Some(said_back(profile, when)), when.has_hour);
                call
            };
            call.doubts.readings = readings.iter().take(MAX_CHOICES).map(with).collect();
        }
        call
    }

    /// In another language, only the nearest example tells that a request gives a value that no reader found.
    fn lacks_value(&self, tool: usize, vector: Option<&Vector>, call: &Call) -> bool {
        let nearest = vector.and_then(|vector| self.classifier.nearest_example(tool, vector));
        let given = nearest.and_then(|at| {
            self.profiles[tool]
                .tool
                .info
                .examples
                .get(at)?
                .parameters
                .as_ref()?
                .as_object()
        });
        // A tool needs no argument for the present day.
        let is_lost = |(name, value): (&String, &serde_json::Value)| {
            !call.parameters.contains_key(name)
                && !value
                    .as_str()
                    .is_some_and(|text| text.eq_ignore_ascii_case("today"))
        };
        given.is_some_and(|given| given.iter().any(is_lost))
    }

    /// The call of `tool` that a request may ask for; `None` if its words rule the tool out.
    fn candidate(
        &self,
        tool: usize,
        request: &Request<'_>,
        (comparison, vector): &(Comparison<'_>, Option<Vector>),
        context: &Context<'_>,
    ) -> Option<Candidate> {
        let (profile, by_meaning) = (
            &self.profiles[tool],
            comparison.evidence() == Evidence::Meaning,
        );
        let Tool { info, role } = &profile.tool;
        let (arguments, features) = self.weigh(tool, request, comparison);
        let is_learned = info.read_only && context.learned.contains(&info.name);
        let odds = comparison.network().log_odds(&features) + if is_learned { LESSON } else { 0.0 };
        let mut call = self.call(
            profile,
            request.text,
            &arguments,
            1.0 / (1.0 + (-odds).exp()),
        );
        call.doubts.is_guess |= match by_meaning {
            true => self.lacks_value(tool, vector.as_ref(), &call),
            false => arguments.may_drop_words(call.confidence >= CERTAIN),
        };
        let is_plain =
            arguments.unexplained().next().is_none() && (call.is_ordered || info.read_only);
        // Any statement could be kept as a note, so its own words explain nothing.
        let keeps_all = !info.read_only && Self::takes_all(&call);
        let is_known = (is_plain || profile.has_many_examples() || by_meaning) && !keeps_all;
        let sure_from = if is_known { SURE } else { SURE_DESPITE_WORDS };
        let is_possible = (*role != Role::Outright || call.is_ordered && call.confidence >= SURE)
            && !arguments.is_denied();
        // Without the user's approval, such a tool runs only by its own name.
        call.is_ordered &= *role != Role::Outright || profile.is_named_by(arguments.frame());
        is_possible.then_some(Candidate {
            tool,
            role: *role,
            call,
            sure_from,
        })
    }

    /// What one clause is for.
    pub(crate) fn read(&self, text: &str, context: &Context<'_>) -> Reading {
        let (language, is_foreign) = language::detect(text, &self.classifier.words);
        let request = Request::read(text, language, context.now);
        let compared = self.compare(&request, is_foreign, context);
        let (comparison, by_meaning) = (&compared.0, compared.0.evidence() == Evidence::Meaning);
        let candidates = self
            .candidates(comparison)
            .filter_map(|tool| self.candidate(tool, &request, &compared, context));
        let mut found: Vec<Candidate> = candidates.collect();
        found.sort_by(|a, b| b.call.confidence.total_cmp(&a.call.confidence));
        // Between tools that the request resembles equally, any lead is chance.
        if let [first, others @ ..] = found.as_mut_slice() {
            let tied = others
                .iter_mut()
                .filter(|other| comparison.is_tie(first.tool, other.tool));
            tied.for_each(|other| other.call.confidence = first.call.confidence);
        }
        let total = found
            .iter()
            .map(|one| one.call.confidence)
            .sum::<f32>()
            .max(1.0);
        found
            .iter_mut()
            .for_each(|one| one.call.confidence /= total);
        // Words in another language match examples only by chance, unless they are all in an argument.
        found.retain(|one| !is_foreign || by_meaning || one.call.is_ordered);
        let best = found.first().map_or(0.0, |one| one.call.confidence);
        found.retain(|one| best >= POSSIBLE && one.call.confidence >= RUNNER_UP * best);
        let is_available = |call: &Call| !context.unavailable.contains(&call.tool);
        if let Some(Candidate {
            call,
            role,
            sure_from,
            ..
        }) = found.first()
        {
            if !is_available(call) {
                return Reading::None(Decline::Unavailable(call.tool.clone()));
            }
            if call.confidence >= *sure_from && (!role.is_small_talk() || call.is_certain()) {
                return Reading::Tool(call.clone());
            }
        }
        let offered = found
            .into_iter()
            .filter(|one| one.role == Role::Ordinary && is_available(&one.call));
        let choices: Vec<Call> = offered.map(|one| one.call).take(MAX_CHOICES).collect();
        match choices.is_empty() {
            false => Reading::Choices(choices),
            true if is_foreign && !by_meaning => Reading::None(Decline::Language),
            true => Reading::None(Decline::Needs(self.need_of(comparison))),
        }
    }

    fn need_of(&self, comparison: &Comparison<'_>) -> Need {
        let (class, resemblance) = comparison.nearest_class();
        let need = match self.profiles.get(class).map(|profile| &profile.tool) {
            Some(tool) if tool.role.is_small_talk() => Need::Knowledge,
            Some(tool) if tool.info.read_only => Need::Lookup,
            Some(_) => Need::Act,
            None => self
                .needs
                .get(class - self.profiles.len())
                .copied()
                .unwrap_or(Need::Act),
        };
        if need == Need::Act && resemblance < MIN_RESEMBLANCE {
            Need::Lookup
        } else {
            need
        }
    }

    /// What the requests that resemble `text` most would take.
    #[must_use]
    pub fn need(&self, text: &str, context: &Context<'_>) -> Need {
        let (language, is_foreign) = language::detect(text, &self.classifier.words);
        let request = Request::without_mentions(text, language, context.now);
        let (comparison, _) = self.compare(&request, is_foreign, context);
        match comparison.evidence() {
            Evidence::Words | Evidence::WordsAndMeaning if is_foreign => Need::Lookup,
            _ => self.need_of(&comparison),
        }
    }
}
