//! What came of a goal, before it is recorded.

use std::collections::BTreeMap;

use pagi_api::goal::{GoalStatus, Source};
use pagi_inference::ModelError;
use pagi_planner::Question;
use pagi_policy::Refusal;
use serde_json::Value;

use crate::{error::TwinError, ports::CallFailure, usage::Cutoff};

/// A tool call that was made, and its result.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Executed {
    pub(crate) tool: String,
    pub(crate) result: Result<Value, CallFailure>,
}

/// The result of working on a goal, or on one part of it.
pub(crate) struct Outcome {
    pub(crate) status: GoalStatus,
    /// The answer, the question, or why there is none.
    pub(crate) output: String,
    pub(crate) sources: Vec<Source>,
    pub(crate) calls: Vec<Executed>,
    /// What the user's next sentence may answer.
    pub(crate) question: Option<Question>,
    /// The model that answered, if not the planner.
    pub(crate) engine: Option<String>,
    /// Why another engine than the configured one was used.
    pub(crate) fallback: Option<String>,
    /// Whether a figure passed the goal's limit, if it has one.
    pub(crate) passes_limit: Option<bool>,
}

impl Outcome {
    pub(crate) fn new(status: GoalStatus, output: impl Into<String>) -> Self {
        Self {
            status,
            output: output.into(),
            sources: Vec::new(),
            calls: Vec::new(),
            question: None,
            engine: None,
            fallback: None,
            passes_limit: None,
        }
    }

    pub(crate) fn failed(output: impl Into<String>) -> Self {
        Self::new(GoalStatus::Failed, output)
    }

    pub(crate) fn completed(output: impl Into<String>, source: Source) -> Self {
        Self {
            sources: vec![source],
            ..Self::new(GoalStatus::Completed, output)
        }
    }

    pub(crate) fn unsure(question: Question) -> Self {
        Self {
            question: Some(question.clone()),
            ..Self::new(GoalStatus::Unsure, question.text)
        }
    }

    pub(crate) fn is_completed(&self) -> bool {
        self.status == GoalStatus::Completed
    }

    /// The last result that each tool gave.
    pub(crate) fn last_results(&self) -> impl Iterator<Item = (&str, &Value)> {
        let calls = self.calls.iter();
        let results =
            calls.filter_map(|call| Some((call.tool.as_str(), call.result.as_ref().ok()?)));
        results.collect::<BTreeMap<_, _>>().into_iter()
    }

    /// Adds the outcome of the goal's next part. The goal is completed only if every part is.
    pub(crate) fn then(mut self, next: Self) -> Self {
        if self.is_completed() || next.status == GoalStatus::Unsure {
            self.status = next.status;
        }
        self.output = format!("{}\n{}", self.output, next.output);
        for source in next.sources {
            if !self.sources.contains(&source) {
                self.sources.push(source);
            }
        }
        self.calls.extend(next.calls);
        self.question = next.question.or(self.question);
        self.passes_limit = self.passes_limit.max(next.passes_limit);
        self
    }
}

/// What ends a goal early.
pub(crate) enum Stop {
    /// The ethics gate refused what the twin was about to do or say.
    Refused(Box<Refusal>),
    /// The model gave no answer. Holds the calls it had already made.
    Model(ModelError, Vec<Executed>),
    /// The user or the budget ended it.
    Cut(Cutoff),
    /// The node itself failed.
    Node(TwinError),
}

impl<E: Into<TwinError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Node(error.into())
    }
}
