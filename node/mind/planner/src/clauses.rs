//! The structure of a request: several clauses, an act under a condition, or a goal for later.
//!
//! Punctuation and conjunctions only propose where to split. The classifier decides, by reading each side.

use std::ops::Range;

use jiff::ZonedDateTime;
use pagi_readers::Language;
use serde_json::{Map, Value, json};

use crate::{
    arguments::runs,
    plan::{Call, Plan, Step, Understanding},
    planner::{Context, Planner, Reading},
    request::Request,
    schema::Kind,
    text::tokens,
    tool::locate,
};

/// The tool that runs a goal later: `{when, goal}`. Its examples teach how an order begins, and are no class of
/// their own.
pub const SCHEDULE_GOAL: &str = "schedule_goal";
/// Maximum number of clauses that are read one by one.
const MAX_CLAUSES: usize = 5;

/// `text` without the punctuation and conjunctions at its ends.
fn trimmed(text: &str) -> &str {
    let mut text = text.trim_matches([' ', '\n', ',', ';']);
    while let Some((first, rest)) = text.split_once(' ')
        && ["and", "then", "also"].contains(&first.to_lowercase().as_str())
    {
        text = rest.trim_start();
    }
    text.strip_suffix(" and")
        .unwrap_or(text)
        .trim_end_matches(',')
}

/// The byte offsets at which a new clause may begin.
fn boundaries(request: &Request<'_>) -> Vec<usize> {
    let tokens = &request.tokens;
    let sum = pagi_readers::arithmetic(&request.blanked)
        .map(|sum| sum.spans)
        .unwrap_or_default();
    let begins = |at: &usize| {
        let (token, before) = (&tokens[*at], &tokens[at - 1]);
        let is_conjunction = token.word == "and" || token.word == "then" && before.word != "and";
        let gap = &request.text[before.span.end..token.span.start];
        let is_new_sentence = token.follows_sentence() && gap.contains(char::is_whitespace);
        let in_sum = sum.iter().any(|span| span.end > token.span.start)
            && sum.iter().any(|span| span.start < token.span.start);
        let in_mention = request
            .mention_at(*at)
            .is_some_and(|mention| mention.span.start < token.span.start);
        (is_conjunction || is_new_sentence) && !in_sum && !in_mention
    };
    (1..tokens.len())
        .filter(begins)
        .map(|at| tokens[at].span.start)
        .collect()
}

/// The bytes of each clause.
fn clauses(request: &Request<'_>) -> Vec<Range<usize>> {
    let ends = boundaries(request);
    let starts = [0].into_iter().chain(ends.iter().copied());
    starts
        .zip(ends.iter().copied().chain([request.text.len()]))
        .map(|(start, end)| start..end)
        .collect()
}

impl Planner {
    /// What `text` asks for.
    #[must_use]
    pub fn understand(&self, text: &str, context: &Context<'_>) -> Understanding {
        let request = Request::read(text, Language::English, context.now);
        let whole = self.read(text, context);
        let is_whole =
            matches!(&whole, Reading::Tool(call) if call.is_certain() && call.limit.is_none());
        if let Some(later) = self.for_later(&request, is_whole, context) {
            return later;
        }
        self.at_once(&request, whole, context)
    }

    fn at_once(
        &self,
        request: &Request<'_>,
        whole: Reading,
        context: &Context<'_>,
    ) -> Understanding {
        let has_if =
            request.limit.is_some() && request.tokens.iter().any(|token| token.word == "if");
        let steps = has_if.then(|| self.conditional(request, context)).flatten();
        match steps.or_else(|| self.in_clauses(request, &whole, context)) {
            Some(steps) => Understanding::Sure(Plan {
                steps,
                reports_only_if: false,
            }),
            None => match self.settle(whole) {
                Understanding::Sure(plan) => Understanding::Sure(Plan {
                    reports_only_if: has_if,
                    ..plan
                }),
                other => other,
            },
        }
    }

    /// Whether `text` orders this very call, which a language model wants to make. Every word of one clause has to be
    /// in its `parameters` or to ask for the tool, and every other clause has to be understood, since it might hold
    /// a condition. So might a text that no colon or quotation marks set off.
    #[must_use]
    pub fn orders(&self, text: &str, tool: &str, parameters: &Value, now: &ZonedDateTime) -> bool {
        let Some(profile) = self.profile(tool) else {
            return false;
        };
        let given = || parameters.as_object().into_iter().flatten();
        let values: Vec<String> = given()
            .map(|(_, value)| {
                value
                    .as_str()
                    .map_or_else(|| value.to_string(), str::to_owned)
            })
            .collect();
        let is_typed = |name: &str| {
            let mut all = profile.parameters.iter();
            all.any(|one| {
                one.name == name && matches!(one.kind, Kind::Time(_) | Kind::Number { .. })
            })
        };
        let is_text: Vec<bool> = given().map(|(name, _)| !is_typed(name)).collect();
        // A name stands for a DID that the text does not have.
        let names = values
            .iter()
            .filter(|value| value.starts_with("did:") && !text.contains(*value))
            .count();
        let is_order = |clause: &str| {
            let request = Request::read(clause, Language::English, now);
            let all = &request.tokens;
            let mut slots = vec![None; all.len()];
            for (slot, value) in values.iter().enumerate() {
                locate(value, all, &mut slots, slot);
            }
            let texts = (0..values.len()).filter(|slot| is_text[*slot]);
            let pieces = |slot| runs((0..all.len()).filter(|at| slots[*at] == Some(slot)));
            if texts
                .flat_map(pieces)
                .any(|piece| self.hides_condition(&request, piece, tool))
            {
                return false;
            }
            if (0..all.len()).any(|at| slots[at].is_none() && request.mention_at(at).is_some()) {
                return false;
            }
            let frame: Vec<&String> = all
                .iter()
                .zip(slots)
                .filter(|(_, slot)| slot.is_none())
                .map(|(token, _)| &token.term)
                .collect();
            profile.is_named_by(frame.iter().map(|term| term.as_str()))
                && frame
                    .iter()
                    .filter(|term| !self.is_plain(profile, term))
                    .count()
                    <= names
        };
        let clauses = clauses(&Request::read(text, Language::English, now));
        let (orders, others): (Vec<&str>, Vec<&str>) = clauses
            .into_iter()
            .map(|range| trimmed(&text[range]))
            .partition(|clause| is_order(clause));
        let is_understood = |clause: &&str| {
            self.certain(clause, &Context::at(now))
                .is_some_and(|call| call.is_ordered && call.limit.is_none())
        };
        is_order(text)
            || !orders.is_empty() && others.len() < MAX_CLAUSES && others.iter().all(is_understood)
    }

    /// Whether these tokens, which a model takes for a text in a call of `tool`, may be a condition of that call. A
    /// model can take any words, so several unmarked ones count only if the planner reads the same order.
    fn hides_condition(&self, request: &Request<'_>, tokens: Range<usize>, tool: &str) -> bool {
        let is_unmarked = tokens.len() > 1 && request.tokens[tokens.start].after != Some(':');
        let planner_agrees = || {
            self.certain(request.text, &Context::at(request.now))
                .is_some_and(|call| call.tool == tool && call.is_ordered)
        };
        request.may_hold_condition(tokens) || is_unmarked && !planner_agrees()
    }

    /// The call that a clause asks for, if nothing about it is in doubt.
    fn certain(&self, clause: &str, context: &Context<'_>) -> Option<Call> {
        match self.read(trimmed(clause), context) {
            Reading::Tool(call) if call.is_certain() => Some(call),
            _ => None,
        }
    }

    pub(crate) fn is_small_talk(&self, call: &Call) -> bool {
        self.tool(&call.tool)
            .is_some_and(|tool| tool.role.is_small_talk())
    }

    fn only_reads(&self, call: &Call) -> bool {
        self.tool(&call.tool)
            .is_some_and(|tool| tool.info.read_only)
    }

    /// Whether a call takes its clause as it stands, as a note or a search does. Any words could be that.
    pub(crate) fn takes_all(call: &Call) -> bool {
        let clause = call.request.trim_end_matches(['.', '!', '?']);
        call.parameters
            .values()
            .any(|value| value.as_str().is_some_and(|text| text.starts_with(clause)))
    }

    /// Whether an argument such as "the result" may stand for what an earlier clause gives.
    fn refers_back(&self, call: &Call) -> bool {
        let is_short_phrase = |text: &str| matches!(tokens(text).as_slice(), [first, _] if self.classifier.words.is_function_word(&first.term));
        call.parameters
            .values()
            .filter_map(Value::as_str)
            .any(is_short_phrase)
    }

    /// The steps of a request with several clauses; `None` if it is one request.
    fn in_clauses(
        &self,
        request: &Request<'_>,
        whole: &Reading,
        context: &Context<'_>,
    ) -> Option<Vec<Step>> {
        let clauses = clauses(request);
        if !(2..=MAX_CLAUSES).contains(&clauses.len()) {
            return None;
        }
        let context = &Context {
            learned: &[],
            ..*context
        };
        let mut steps: Vec<Step> = Vec::new();
        let mut before = 0;
        for Range { start, end } in clauses {
            let clause = trimmed(&request.text[start..end]);
            let call = self.certain(clause, context).filter(|call| {
                steps.is_empty()
                    || self.only_reads(call)
                    || !Self::takes_all(call) && !self.refers_back(call)
            });
            // A clause that asks for nothing may go on with the one before: "… to buy milk and eggs".
            if call.is_none()
                && let Some(Step::Call(last)) = steps.last_mut()
                && let Some(longer) = self
                    .certain(&request.text[before..end], context)
                    .filter(|longer| longer.tool == last.tool)
            {
                *last = longer;
                continue;
            }
            before = start;
            steps.push(call.map_or_else(|| Step::Undone(clause.to_owned()), Step::Call));
        }
        // A limit or an unknown word in one clause may be a condition of another, so then no act counts as ordered.
        let is_plain = |step: &Step| matches!(step, Step::Call(call) if call.is_ordered && call.limit.is_none());
        let are_plain = steps.iter().all(is_plain);
        for step in &mut steps {
            if let Step::Call(call) = step {
                call.is_ordered &= are_plain;
            }
        }
        steps.retain(|step| !matches!(step, Step::Call(call) if self.is_small_talk(call)));
        let plan = Plan {
            steps,
            reports_only_if: false,
        };
        let calls: Vec<&Call> = plan.calls().collect();
        let is_complete = calls.len() == plan.steps.len();
        let is_better = match whole {
            Reading::Tool(call) if call.is_certain() => {
                is_complete && calls.iter().any(|one| one.tool != call.tool)
            }
            // What was not understood may be a condition of an act, or its denial.
            Reading::Tool(call) => {
                is_complete || self.only_reads(call) && calls.iter().all(|one| self.only_reads(one))
            }
            _ => {
                is_complete
                    || calls
                        .iter()
                        .all(|call| self.only_reads(call) && !Self::takes_all(call))
            }
        };
        (is_better && !calls.is_empty()).then_some(plan.steps)
    }

    /// "If the disk is above 80 %, send an alert", or "Check the disk and send an alert if it is above 80 %".
    fn conditional(&self, request: &Request<'_>, context: &Context<'_>) -> Option<Vec<Step>> {
        let (text, (_, limit)) = (request.text, request.limit.as_ref()?);
        let word = request
            .tokens
            .iter()
            .find(|token| token.word == "if" && token.span.end <= limit.start)?;
        let ends = boundaries(request);
        let lead = ends
            .iter()
            .copied()
            .rfind(|end| *end <= word.span.start)
            .unwrap_or_default();
        let (act, condition) = match trimmed(&text[lead..word.span.start]) {
            "" | "and" => {
                let is_break = |token: &&crate::text::Token| {
                    token.span.start >= limit.end
                        && (token.after == Some(',') || token.word == "then")
                };
                let end = request
                    .tokens
                    .iter()
                    .find(is_break)
                    .map_or(limit.end, |token| token.span.start);
                (trimmed(&text[end..]), &text[word.span.end..end])
            }
            act => (act, &text[word.span.end..]),
        };
        let Reading::Tool(mut act) = self.read(act, context) else {
            return None;
        };
        let profile = self
            .profile(&act.tool)
            .filter(|_| act.is_ordered && !self.only_reads(&act))?;
        let texts = profile
            .parameters
            .iter()
            .filter(|one| one.kind == Kind::Text && !act.parameters.contains_key(&one.name));
        let texts: Vec<String> = texts.map(|one| one.name.clone()).collect();
        if act.doubts != Default::default() || act.missing.iter().any(|name| !texts.contains(name))
        {
            return None;
        }
        if act.missing.is_empty() && act.parameters.is_empty() {
            act.missing.extend(texts.into_iter().next());
        }
        let check = self.certain(
            &format!("{} if {}", trimmed(&text[..lead]), trimmed(condition)),
            context,
        )?;
        let is_one_limit = check.limit.is_some()
            && check.is_ordered
            && !condition.contains(" and ")
            && !condition.contains(" or ");
        is_one_limit.then(|| {
            vec![Step::Conditional {
                check,
                act: Box::new(act),
            }]
        })
    }

    /// A time at either end of a request for a tool that takes none: "Every Monday at 9, check the disk".
    fn for_later(
        &self,
        request: &Request<'_>,
        is_whole: bool,
        context: &Context<'_>,
    ) -> Option<Understanding> {
        let is_available = !context.unavailable.iter().any(|tool| tool == SCHEDULE_GOAL);
        let scheduler = self
            .profile(SCHEDULE_GOAL)
            .filter(|_| is_available && request.has_time())?;
        let when =
            pagi_readers::when(&request.blanked, request.now, request.language, true).ok()?;
        let is_time = |at: &usize| {
            when.spans
                .iter()
                .any(|span| request.within(span).contains(at))
        };
        let rest: Vec<usize> = (0..request.tokens.len())
            .filter(|at| !is_time(at))
            .collect();
        let (first, last) = (*rest.first()?, *rest.last()?);
        let is_order = scheduler.has_value_starting("goal", &request.tokens[first].term);
        let is_at_end = last - first + 1 == rest.len();
        // At the end of a message or a note, a time is part of its text.
        if !(is_order && is_at_end && (when.repeats || when.has_hour)) || is_whole && first == 0 {
            return None;
        }
        let end = request
            .tokens
            .get(last + 1)
            .map_or(request.text.len(), |next| next.span.start);
        let goal = trimmed(&request.text[request.tokens[first].span.start..end]);
        let takes_time = |call: &Call| {
            let parameters = self
                .profile(&call.tool)
                .map(|profile| profile.parameters.iter());
            parameters.is_some_and(|mut all| {
                all.any(|one| {
                    matches!(one.kind, Kind::Time(_)) && (one.is_required || !when.repeats)
                })
            })
        };
        let reading = self.read(goal, context);
        match &reading {
            Reading::Tool(call) if takes_time(call) => return None,
            Reading::Choices(calls) if calls.iter().any(takes_time) => return None,
            _ => {}
        }
        let is_doable = match self.at_once(
            &Request::read(goal, request.language, request.now),
            reading,
            context,
        ) {
            Understanding::Sure(plan) => {
                plan.steps
                    .iter()
                    .all(|step| !matches!(step, Step::Undone(_)))
                    && plan
                        .calls()
                        .all(|call| !self.is_small_talk(call) && !Self::takes_all(call))
            }
            _ => context.has_model && (when.repeats || first > 0),
        };
        let parameters = [
            ("when".to_owned(), json!(when.schedule)),
            ("goal".to_owned(), json!(goal)),
        ];
        let call = Call {
            request: request.text.to_owned(),
            is_ordered: true,
            time: Some(when.words),
            ..Call::new(SCHEDULE_GOAL, Map::from_iter(parameters))
        };
        is_doable.then(|| Understanding::Sure(Plan::of(call)))
    }
}
