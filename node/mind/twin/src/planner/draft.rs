//! The planner's inputs and outputs.

use std::collections::BTreeMap;

use pagi_api::{
    goal::{Plan, PlannedStep},
    tools::ToolInfo,
};
use pagi_playbook::{Case, CaseStep};
use serde_json::Value;

use super::condition::Condition;

/// How well tools match a goal's meaning: about 2 for a perfect match, about 0 for none.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Fits {
    /// The score of each tool, by name.
    pub tools: BTreeMap<String, f32>,
    /// The score for answering in words, without a tool.
    pub talk: f32,
    /// A tool and the parameters that a language model wrote for it.
    pub parameters: Option<(String, Value)>,
}

/// What the swarm knows of a case.
#[derive(Clone, Debug, PartialEq)]
pub struct KnownCase {
    /// The case.
    pub case: Case,
    /// Times it helped.
    pub helpful: u64,
    /// Times it did not.
    pub harmful: u64,
}

/// What a plan is made from.
pub struct Knowledge<'a> {
    /// Tools the twin may call.
    pub tools: &'a [ToolInfo],
    /// Learned cases.
    pub cases: &'a [KnownCase],
    /// (helpful, harmful) of a tool by name.
    pub tool_tally: &'a (dyn Fn(&str) -> (u64, u64) + Sync),
    /// Whether the twin has any memories, so that searching them first can help.
    pub has_memories: bool,
    /// How well the tools match by meaning, if a model is available. Otherwise keyword matching decides.
    pub fits: Option<&'a Fits>,
}

/// A plan and how its calls can be repeated for another goal of the kind.
#[derive(Clone, Debug, PartialEq)]
pub struct Drafted {
    /// The plan.
    pub plan: Plan,
    /// For each step of the plan, the call with its parameters as slots.
    pub templates: Vec<CaseStep>,
    /// For each step, whether the answer may be based on it. False for a preliminary memory search.
    pub answers: Vec<bool>,
    /// The condition in the goal.
    pub condition: Option<Condition>,
    /// How the tools were chosen.
    pub by: By,
}

/// How a plan came about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum By {
    /// By the goal's keywords or by a lesson. The results must still be checked against the goal.
    #[default]
    Words,
    /// By what the goal means.
    Meaning,
    /// By what the goal means, with a tool that changes something. The call waits for the user's approval.
    MeaningHeld,
    /// The goal is to be answered in words, without tools.
    Talk,
}

impl Drafted {
    /// An empty draft for a goal.
    pub(super) fn of(goal: &str) -> Self {
        let condition = Condition::parse(goal);
        Self {
            plan: Plan {
                goal: goal.to_owned(),
                steps: Vec::new(),
                case: None,
                condition: condition.as_ref().map(Condition::words),
                missing: Vec::new(),
            },
            templates: Vec::new(),
            answers: Vec::new(),
            condition,
            by: By::Words,
        }
    }

    pub(super) fn push(
        &mut self,
        step: CaseStep,
        parameters: Value,
        why: String,
        score: f64,
        answers: bool,
    ) {
        let score = (score * 1000.0).round() / 1000.0;
        self.plan.steps.push(PlannedStep {
            tool: step.tool.clone(),
            parameters,
            why,
            score,
        });
        self.templates.push(step);
        self.answers.push(answers);
    }
}
