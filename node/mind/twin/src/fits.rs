//! Matches tools to a goal by meaning, if an embedding model is installed.

use std::{
    collections::{BTreeMap, hash_map::DefaultHasher},
    hash::{Hash, Hasher},
    sync::Arc,
};

use pagi_model::{Kept, Kinds, ModelFault, Text, Use, Vector};
use serde_json::{Map, Value, json};
use unicode_segmentation::UnicodeSegmentation;

use crate::{
    error::TwinError,
    mind::Mind,
    planner::{
        Example, Fits, Knowledge, RECALL, ToolInfo, best,
        filling::{misfits, told, told_by_user},
        is_known, is_question,
        slots::{IN_WORDS, Slots, in_words},
    },
};

/// Requests that no tool is for: to be answered in words.
const NO_TOOL: &str = include_str!("no_tool.txt");
/// The class name for requests that need no tool. The other classes are named after tools.
const TALK: &str = "";
/// Weight of a tool's description in its score, if the tool has example requests.
const DESCRIPTION: f32 = 0.25;
/// Weight of a tool's description if it has no examples. A request resembles a description much less than it
/// resembles another request.
const ALONE: f32 = 2.3;
/// Score penalty for each address, document or signature that a tool cannot use or that it lacks.
const MISFIT: f32 = 0.25;
/// Maximum number of sentences in a goal for them to be scored one by one as well.
const MOST_SENTENCES: usize = 4;
/// Maximum number of examples shown to the language model.
const MOST_SHOWN: usize = 5;
/// Maximum number of candidate tools shown to the language model.
const MOST_CANDIDATES: usize = 3;

/// The cache for the tools' example requests and descriptions.
pub(crate) type Requests = tokio::sync::Mutex<Option<Known>>;

/// One model's embeddings of requests and descriptions.
pub(crate) struct Known {
    /// The model.
    model: String,
    kept: Kept,
    /// Embeddings, by the hash of their text.
    meanings: BTreeMap<u64, Vector>,
    /// The classifier of requests, with the hash of the tools it was trained on.
    kinds: Option<(u64, Arc<Kinds>)>,
}

/// The hash that identifies a text, or several.
pub(crate) fn number(of: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    of.hash(&mut hasher);
    hasher.finish()
}

/// The sentences of a goal, without the text after a colon. Empty if the goal is a single
/// sentence or has too many.
fn sentences(goal: &str) -> Vec<String> {
    let order = goal.split(": ").next().unwrap_or(goal);
    let sentences = order.unicode_sentences().map(str::trim);
    // A greeting is no request.
    let sentences = sentences.filter(|sentence| sentence.contains(' ') && *sentence != goal.trim());
    let sentences: Vec<String> = sentences
        .take(MOST_SENTENCES + 1)
        .map(str::to_owned)
        .collect();
    if sentences.len() > MOST_SENTENCES {
        Vec::new()
    } else {
        sentences
    }
}

/// What a tool is, in one text.
fn about(tool: &ToolInfo) -> String {
    format!("{}: {}", tool.name.replace('_', " "), tool.description)
}

impl Mind {
    /// The embedding of each of `texts`. Each is computed once and cached.
    async fn meanings(
        &self,
        known: &mut Known,
        texts: &[String],
    ) -> Result<Vec<Vector>, TwinError> {
        let mut new = texts.to_vec();
        new.retain(|text| !known.meanings.contains_key(&number(text)));
        if !new.is_empty() {
            let read = self.models().meaning(new.clone()).await?;
            for (text, meaning) in new.iter().zip(read) {
                if let Err(error) = known.kept.add(number(text), &meaning) {
                    tracing::warn!(%error, "what requests mean was not kept");
                }
                let first = meaning.into_iter().next();
                known
                    .meanings
                    .extend(first.map(|first| (number(text), first)));
            }
        }
        let all = texts.iter().map(number);
        Ok(all
            .filter_map(|text| known.meanings.get(&text).cloned())
            .collect())
    }

    /// The embeddings made by `model`: `cached`, or loaded from disk.
    pub(crate) fn known(&self, cached: Option<Known>, model: String) -> Result<Known, TwinError> {
        Ok(match cached.filter(|known| known.model == model) {
            Some(known) => known,
            None => {
                let path = self.models().files().at(&model).join("requests");
                let (kept, found) = Kept::open(&path)?;
                let first =
                    |(text, meaning): (u64, Vec<Vector>)| Some((text, meaning.into_iter().next()?));
                Known {
                    model,
                    kept,
                    meanings: found.into_iter().filter_map(first).collect(),
                    kinds: None,
                }
            }
        })
    }

    /// `tools`, the best for `goal` first: ranked by words, and by meaning if an embedding model is installed.
    pub(crate) async fn ranked<'a>(&self, goal: &str, tools: &'a [ToolInfo]) -> Vec<&'a ToolInfo> {
        let likeness = self
            .likeness(goal, tools)
            .await
            .inspect_err(|error| tracing::warn!(%error, "tools are chosen by their words alone"));
        crate::shortlist::rank(goal, tools, &likeness.unwrap_or_default())
    }

    async fn likeness(&self, goal: &str, tools: &[ToolInfo]) -> Result<Vec<f32>, TwinError> {
        let Some(model) = self.models().name(Use::Meaning) else {
            return Ok(Vec::new());
        };
        let mut guard = self.inner.requests.lock().await;
        let known = self.known(guard.take(), model)?;
        let abouts = self
            .meanings(
                guard.insert(known),
                &tools.iter().map(about).collect::<Vec<_>>(),
            )
            .await?;
        drop(guard);
        let wanted = self
            .models()
            .meaning(vec![goal.to_owned(), crate::shortlist::plain(goal)])
            .await?;
        let closest = |about: &Vector| {
            wanted
                .iter()
                .flatten()
                .map(|part| about.likeness(part))
                .fold(-1.0, f32::max)
        };
        Ok(abouts.iter().map(closest).collect())
    }

    /// Trains a classifier on `examples` and on descriptions (`about`), each labelled with its class name.
    pub(crate) async fn learn(
        &self,
        known: &mut Known,
        examples: Vec<(String, String)>,
        about: Vec<(String, Text)>,
    ) -> Result<Arc<Kinds>, TwinError> {
        let (names, texts): (Vec<String>, Vec<String>) = examples.into_iter().unzip();
        let mean = self.meanings(known, &texts).await?;
        let examples = names.into_iter().zip(texts.into_iter().zip(mean)).collect();
        let learned = tokio::task::spawn_blocking(|| Kinds::learn(examples, about)).await;
        Ok(Arc::new(
            learned.map_err(|error| ModelFault::Engine(error.to_string()))?,
        ))
    }

    /// The classifier of requests for `tools`, trained if needed, and the embeddings of their descriptions.
    async fn learned(
        &self,
        model: String,
        tools: &[ToolInfo],
    ) -> Result<(Arc<Kinds>, Vec<Vector>), TwinError> {
        let mut guard = self.inner.requests.lock().await;
        let mut known = self.known(guard.take(), model)?;
        let abouts: Vec<String> = tools.iter().map(about).collect();
        let abouts_mean = self.meanings(&mut known, &abouts).await?;
        let requests = tools.iter().flat_map(|tool| tool.examples.iter());
        let requests: Vec<&str> = requests.map(|one| one.request.as_str()).collect();
        let counts = tools.iter().map(|tool| (&tool.name, tool.examples.len()));
        let now = number((&abouts, &requests, counts.collect::<Vec<_>>()));
        let kinds = match known.kinds.take().filter(|(of, _)| *of == now) {
            Some((_, kinds)) => kinds,
            None => {
                let examples = tools.iter().flat_map(|tool| {
                    let texts = tool
                        .examples
                        .iter()
                        .map(|example| in_words(&example.request, |_| true));
                    texts.map(|text| (tool.name.clone(), text))
                });
                let talk = NO_TOOL
                    .lines()
                    .map(|line| (TALK.to_owned(), line.to_owned()));
                let names = tools.iter().map(|tool| tool.name.clone());
                let abouts = names
                    .zip(abouts.into_iter().zip(abouts_mean.clone()))
                    .collect();
                let examples = examples.chain(talk).collect();
                self.learn(&mut known, examples, abouts).await?
            }
        };
        known.kinds = Some((now, kinds.clone()));
        *guard = Some(known);
        Ok((kinds, abouts_mean))
    }

    /// Embeds examples and new notes in advance, if a model is installed, so that the first goal need not wait.
    pub async fn read_ahead(self) {
        let Some(model) = self.models().name(Use::Meaning) else {
            return;
        };
        if let Err(error) = self.feelings(model.clone()).await {
            tracing::warn!(%error, "the examples of feelings were not read");
        }
        for twin in self.twins().unwrap_or_default() {
            self.memory().prepare(&twin.twin_id);
            let tools = self.catalog(&twin.twin_id).await;
            if let Err(error) = self.learned(model.clone(), &tools).await {
                tracing::warn!(%error, "the tools' requests were not read");
            }
        }
    }

    /// How well each tool fits `goal`; `None` if no embedding model is available or needed.
    ///
    /// # Errors
    /// Store errors.
    pub(crate) async fn fits(
        &self,
        twin_id: Option<&str>,
        goal: &str,
        knowledge: &Knowledge<'_>,
    ) -> Result<Option<Fits>, TwinError> {
        let model = self.models().name(Use::Meaning);
        let Some(model) = model.filter(|_| !is_known(goal, knowledge)) else {
            return Ok(None);
        };
        let tools = knowledge.tools;
        match self.fits_by_meaning(model, twin_id, goal, tools).await {
            Err(TwinError::Model(error)) => {
                tracing::warn!(%error, "tools are chosen by their words alone");
                Ok(None)
            }
            fits => fits,
        }
    }

    async fn fits_by_meaning(
        &self,
        model: String,
        twin_id: Option<&str>,
        goal: &str,
        tools: &[ToolInfo],
    ) -> Result<Option<Fits>, TwinError> {
        let (kinds, abouts) = self.learned(model, tools).await?;
        let whole = in_words(goal, |_| true);
        let mut texts = sentences(&whole);
        texts.insert(0, whole);
        let read = self.models().meaning(texts.clone()).await?;
        let read = texts.into_iter().zip(read);
        let mut read = read.filter_map(|(text, parts)| Some((text, parts.into_iter().next()?)));
        let Some(whole) = read.next() else {
            return Ok(None);
        };
        let wanted = &whole.1;
        let (scores, slots) = (kinds.scores(&whole), Slots::parse(goal));
        let of_sentences: Vec<_> = read.map(|sentence| kinds.scores(&sentence)).collect();
        // One sentence holds the request and the others give context. For small talk, every sentence has to match.
        let score = |name: &str| {
            let of = |scores: &BTreeMap<&str, f32>| scores.get(name).copied().unwrap_or_default();
            let pick = if name == TALK { f32::min } else { f32::max };
            let telling = of_sentences.iter().map(of).reduce(pick);
            telling.map_or(of(&scores), |telling| {
                of(&scores).max(f32::midpoint(of(&scores), telling))
            })
        };
        let mut fits = Fits {
            tools: BTreeMap::new(),
            talk: score(TALK),
            parameters: None,
        };
        for (tool, about) in tools.iter().zip(&abouts) {
            let part = if tool.examples.is_empty() {
                ALONE
            } else {
                DESCRIPTION
            };
            let own = score(&tool.name) + part * about.likeness(wanted);
            let against = MISFIT * misfits(tool, &slots, goal) as f32;
            fits.tools.insert(tool.name.clone(), own - against);
        }
        // A matching note raises the score of the memory lookup.
        if let Some(twin_id) = twin_id.filter(|_| is_question(goal))
            && let Some(score) = fits.tools.get_mut(RECALL)
            && let Some(note) = self.memory().search_notes(twin_id, goal, 1).await?.pop()
            && let Some(best) = &note.score
        {
            *score += *best as f32;
        }
        let Some((tool, score)) = best(goal, &fits, tools) else {
            return Ok(Some(fits));
        };
        if tool.examples.is_empty()
            && let Some((name, parameters)) = self.chosen_call(goal, &fits, tools).await
        {
            fits.tools.insert(name.clone(), score.next_up());
            fits.parameters = Some((name, parameters));
        } else {
            let parameters = self.written(goal, wanted, tool).await;
            fits.parameters = parameters.map(|parameters| (tool.name.clone(), parameters));
        }
        Ok(Some(fits))
    }

    /// Lets a model trained for tool calling choose among the best tools. Descriptions alone
    /// distinguish tools poorly.
    async fn chosen_call(
        &self,
        goal: &str,
        fits: &Fits,
        tools: &[ToolInfo],
    ) -> Option<(String, Value)> {
        let model = self.assistant();
        let model = model.filter(|model| model.known().is_some_and(|known| known.calls_tools))?;
        let score = |tool: &ToolInfo| fits.tools.get(&tool.name).copied().unwrap_or_default();
        let mut candidates: Vec<&ToolInfo> = tools
            .iter()
            .filter(|tool| tool.examples.is_empty())
            .collect();
        candidates.sort_by(|a, b| score(b).total_cmp(&score(a)));
        candidates.truncate(MOST_CANDIDATES);
        let offered: Vec<ToolInfo> = candidates
            .iter()
            .map(|tool| offer(tool, Vec::new()))
            .collect();
        let asked = [json!({"role": "user", "content": goal})];
        let turn = model.turn(&asked, &offered, &mut |_| {}).await;
        let turn = turn
            .inspect_err(|error| tracing::warn!(%error, "the tool is chosen by its description"));
        let call = turn.ok()?.calls.into_iter().next()?;
        let parameters: Map<String, Value> = serde_json::from_str(&call.arguments).ok()?;
        are_told(goal, &parameters).then(|| (call.name, parameters.into()))
    }

    /// The examples of `tool` that have parameters and are most similar to a goal, the most similar last.
    async fn likest<'a>(&self, tool: &'a ToolInfo, meaning: &Vector) -> Vec<&'a Example> {
        let guard = self.inner.requests.lock().await;
        let likeness = |example: &Example| {
            let text = number(in_words(&example.request, |_| true));
            let known = guard.as_ref().and_then(|known| known.meanings.get(&text));
            known.map_or(0.0, |known| known.likeness(meaning))
        };
        let told = tool.examples.iter().filter(|one| one.parameters.is_some());
        let mut scored: Vec<(f32, &Example)> = told.map(|one| (likeness(one), one)).collect();
        scored.sort_by(|a, b| a.0.total_cmp(&b.0));
        let first = scored.len().saturating_sub(MOST_SHOWN);
        scored.drain(first..).map(|(_, one)| one).collect()
    }

    /// The parameters for a call of `tool`: those that the goal states unambiguously, and the rest as the language
    /// model writes them. `None` if they are incomplete, and for `RECALL`, whose query is the goal itself.
    async fn written(&self, goal: &str, meaning: &Vector, tool: &ToolInfo) -> Option<Value> {
        let told = told(tool, &Slots::parse(goal), goal);
        if tool.name == RECALL {
            return None;
        }
        if told.is_all {
            return Some(told.parameters.into());
        }
        let model = self.assistant()?;
        let examples = self.likest(tool, meaning).await;
        let (offer, shown) = (offer(tool, examples), told.shown);
        let request = in_words(goal, |slot| told.slots.contains(slot));
        match model.parameters(&offer, &request, &shown).await {
            Ok(Some(mut parameters))
                if are_told(goal, &parameters) && !is_copied(&parameters, goal, tool) =>
            {
                parameters.extend(told.parameters);
                Some(parameters.into())
            }
            Ok(parameters) => {
                tracing::debug!(?parameters, "the model made figures up, or left some out");
                None
            }
            Err(error) => {
                tracing::warn!(%error, "parameters are taken from the goal's words");
                None
            }
        }
    }
}

/// Numbers that a calculation may need although the goal omits them: hours, minutes, months, and so on.
const UNITS: [f64; 9] = [7.0, 12.0, 24.0, 30.0, 52.0, 60.0, 100.0, 365.0, 1000.0];

/// Whether the numbers that a model wrote are those of the goal. A small model fills gaps with numbers from an
/// example, and drops one if there are many.
fn are_told(goal: &str, written: &Map<String, Value>) -> bool {
    let figures = |text: &str| -> Vec<f64> {
        let parts = text.split(|c: char| !c.is_ascii_digit() && c != '.');
        parts
            .filter_map(|part| part.trim_matches('.').parse().ok())
            .collect()
    };
    let (said, used) = (
        figures(goal),
        figures(&Value::from(written.clone()).to_string()),
    );
    let is_sum = written.contains_key("expression");
    let small = |figure: &f64| is_sum && (UNITS.contains(figure) || *figure <= 10.0);
    let spelled = spelled_numbers(goal);
    let known = |figure: &f64| {
        let mut scales = [1.0, 10.0, 100.0].iter();
        spelled.contains(figure) || scales.any(|scale| said.contains(&(figure * scale)))
    };
    used.iter().all(|figure| known(figure) || small(figure))
        && (!is_sum || said.iter().all(|figure| used.contains(figure)))
        // "Half of 8" needs a number that is not in the goal.
        && (!is_sum || !IN_WORDS.is_match(goal) || used.len() > said.len())
}

/// The whole numbers below a million that `text` has in English words.
fn spelled_numbers(text: &str) -> Vec<f64> {
    const ONES: &str = "zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen \
        fifteen sixteen seventeen eighteen nineteen";
    const TENS: &str = "twenty thirty forty fifty sixty seventy eighty ninety";
    let (mut numbers, mut thousands, mut rest) = (Vec::new(), 0.0, None::<f64>);
    for word in text.to_lowercase().split([' ', '-']).chain([""]) {
        let word = word.trim_matches(|c: char| !c.is_alphabetic());
        let place = |words: &str| {
            words
                .split(' ')
                .position(|one| one == word)
                .map(|at| at as f64)
        };
        rest = match (place(ONES).or(place(TENS).map(|at| 20.0 + 10.0 * at)), word) {
            (Some(value), _) => Some(rest.unwrap_or(0.0) + value),
            (_, "hundred") => Some(100.0 * rest.unwrap_or(1.0)),
            (_, "thousand") => {
                thousands = 1000.0 * rest.unwrap_or(1.0);
                Some(0.0)
            }
            // As in "two hundred and five".
            (_, "and") if rest.is_some_and(|rest| rest % 100.0 == 0.0) => rest,
            _ => {
                numbers.extend(rest.map(|rest| rest + std::mem::take(&mut thousands)));
                None
            }
        };
    }
    numbers
}

/// Whether a model copied a text from an example rather than from the goal.
fn is_copied(written: &Map<String, Value>, goal: &str, tool: &ToolInfo) -> bool {
    let bare = |text: &str| text.trim_matches(['\'', '"', '.', ' ']).to_lowercase();
    let goal = goal.to_lowercase();
    let of_examples = |text: &str| {
        let parameters = tool
            .examples
            .iter()
            .filter_map(|one| one.parameters.as_ref());
        let fields = parameters
            .filter_map(Value::as_object)
            .flat_map(Map::values);
        let mut texts = fields.filter_map(Value::as_str);
        texts.any(|one| bare(one) == text)
    };
    let mut texts = written.values().filter_map(Value::as_str).map(bare);
    texts.any(|text| !goal.contains(&text) && of_examples(&text))
}

/// A tool as the language model is shown it.
fn offer(tool: &ToolInfo, examples: Vec<&Example>) -> ToolInfo {
    let mut parameters = tool.parameters.clone();
    if let Some(parameters) = parameters.as_object_mut() {
        let told = told_by_user(tool);
        if let Some(required) = parameters.get_mut("required").and_then(Value::as_array_mut) {
            required.retain(|name| name.as_str().is_some_and(|name| told.contains_key(name)));
        }
        parameters.insert("properties".to_owned(), told.into());
    }
    let shown = examples.into_iter().filter_map(|one| {
        // Present each example in the same form as the goal.
        let request = in_words(&one.request, |_| true);
        let mut parameters = one.parameters.clone()?;
        let told = told(tool, &Slots::parse(&one.request), &one.request);
        for (name, value) in parameters.as_object_mut()? {
            if let Some(shown) = told.shown.get(name) {
                *value = shown.clone();
            }
        }
        Some(Example {
            request,
            parameters: Some(parameters),
        })
    });
    ToolInfo {
        read_only: tool.read_only,
        name: tool.name.clone(),
        description: tool.description.clone(),
        parameters,
        examples: shown.collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_that_nobody_said_are_made_up() {
        let sum = |goal: &str, expression: &str| {
            let written = Map::from_iter([("expression".to_owned(), expression.into())]);
            are_told(goal, &written)
        };
        assert!(sum("Four of us share 137.20", "137.20 / 4"));
        assert!(sum("How many minutes are 3 days?", "3 * 24 * 60"));
        assert!(!sum("A shirt for 40 is 15% off", "15% of 60"));
        assert!(!sum("3 boxes of 12 eggs, 5 broke", "3 * 12"));
        assert!(!sum("half of 250 plus 10", "250 + 10"));
        assert!(sum("half of 250 plus 10", "250 / 2 + 10"));
        assert!(sum("Seventy-three plus fifty-nine?", "73 + 59"));
        assert!(sum(
            "add sixteen and two thousand three hundred and five",
            "16 + 2305"
        ));
        assert!(!sum("Seventy-three plus fifty-nine?", "73 + 95"));
        let body = Map::from_iter([("body".to_owned(), "It is 1234".into())]);
        assert!(!are_told("Tell Bob the password", &body));
    }
}
