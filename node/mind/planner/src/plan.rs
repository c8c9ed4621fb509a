//! What the planner makes of a request.

use serde_json::{Map, Value};

use crate::{Limit, Need, Question};

/// What a request is for.
#[derive(Clone, Debug, PartialEq)]
pub enum Understanding {
    /// The tools and their arguments are certain.
    Sure(Plan),
    /// The user has to pick a tool, confirm a value or give one.
    Unsure(Question),
    /// No tool is for it.
    NoTool(Decline),
}

/// Why no tool is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decline {
    /// None fits. Holds what the requests that resemble it most would take.
    Needs(Need),
    /// This tool would do it, but is not available.
    Unavailable(String),
    /// It is in a language that is not understood.
    Language,
}

/// What to do, in order.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// At least one of them makes a call.
    pub steps: Vec<Step>,
    /// The request asks for a report only if a limit is passed.
    pub reports_only_if: bool,
}

/// One part of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Make a call.
    Call(Call),
    /// Make the call `act` only if the result of `check` passes its limit.
    Conditional {
        /// A reading call with a limit.
        check: Call,
        /// Its `missing` parameters take the finding in words.
        act: Box<Call>,
    },
    /// These words of the request are not acted on, and the answer has to say so.
    Undone(String),
}

impl Plan {
    /// A plan of one call.
    #[must_use]
    pub fn of(call: Call) -> Self {
        Self {
            steps: vec![Step::Call(call)],
            reports_only_if: false,
        }
    }

    /// Every call that it may make.
    pub fn calls(&self) -> impl Iterator<Item = &Call> {
        let calls = self.steps.iter().flat_map(|step| match step {
            Step::Call(call) => [Some(call), None],
            Step::Conditional { check, act } => [Some(check), Some(&**act)],
            Step::Undone(_) => [None, None],
        });
        calls.flatten()
    }

    /// Its call, if that is all it does.
    #[must_use]
    pub fn only_call(&self) -> Option<&Call> {
        match self.steps.as_slice() {
            [Step::Call(call)] => Some(call),
            _ => None,
        }
    }
}

/// A tool with its arguments.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Call {
    /// The tool's name.
    pub tool: String,
    /// The arguments found so far.
    pub parameters: Map<String, Value>,
    /// The required parameters that have no argument yet.
    pub missing: Vec<String>,
    /// The probability that this tool is meant, 0 to 1.
    pub confidence: f32,
    /// The clause that asks for it.
    pub request: String,
    /// The user's own words order it: every word outside the arguments is one that asks for this tool.
    pub is_ordered: bool,
    /// What the figures of its result are checked against.
    pub limit: Option<Limit>,
    /// The time among its arguments, in words, to be said back.
    pub time: Option<String>,
    /// That time names an hour; otherwise its hour is a default.
    pub has_hour: bool,
    /// What the user has to confirm before it is made.
    pub(crate) doubts: Doubts,
}

/// What is uncertain about a call's arguments.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Doubts {
    /// Some value is a guess, or some word may be an argument.
    pub(crate) is_guess: bool,
    /// Days, places, names and numbers that no parameter took.
    pub(crate) leftovers: Vec<String>,
    /// Why the request's time could not be used.
    pub(crate) problem: Option<String>,
    /// The call with each reading of an ambiguous time.
    pub(crate) readings: Vec<Call>,
}

impl Call {
    /// A call that needs no confirmation.
    #[must_use]
    pub fn new(tool: &str, parameters: Map<String, Value>) -> Self {
        Self {
            tool: tool.to_owned(),
            parameters,
            confidence: 1.0,
            ..Self::default()
        }
    }

    /// What its result is searched for: its clause, and the listed values that the clause stands for.
    #[must_use]
    pub fn subject(&self) -> String {
        let listed = self
            .parameters
            .values()
            .filter_map(Value::as_array)
            .flatten();
        let words: Vec<&str> = listed.filter_map(Value::as_str).collect();
        format!("{} {}", self.request, words.join(" "))
    }

    /// Whether it can be made without asking.
    pub(crate) fn is_certain(&self) -> bool {
        self.missing.is_empty() && self.doubts == Doubts::default()
    }
}
