//! What a goal is for: the planner's reading of it, as a new request or as the answer to an open question.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use pagi_api::{
    goal::{self, PlannedStep},
    tools::ToolInfo,
};
use pagi_permission::Access;
use pagi_planner::{Call, Context, Decline, Planner, Reply, Role, Step, Tool, Understanding};
use pagi_playbook::{Case, State};

use crate::{
    Engine, Mind, TwinError,
    appointments::is_calendar,
    cases::{related_cases, similar_cases},
    intents::{self, Intent},
    planners::Circumstances,
    questions::Conversation,
};

/// A goal as the planner read it.
pub(crate) struct Analysis {
    pub(crate) planner: Arc<Planner>,
    pub(crate) circumstances: Circumstances,
    /// The tools and memories that the goal gets.
    pub(crate) access: Access,
    /// The tools that the goal may call.
    pub(crate) tools: Vec<ToolInfo>,
    /// The twin's tools that the user has not allowed yet.
    withheld: Vec<String>,
    /// How a command names the twin: ` --twin ID`, or nothing on a node with one twin.
    twin_option: String,
    /// `None` if the goal says no to a question.
    pub(crate) understanding: Option<Understanding>,
    /// The goal answers a question.
    pub(crate) is_reply: bool,
    /// The learned cases that resemble it.
    cases: Vec<Case>,
    /// The tools that act or leave the node, and that a learned case suggests although the goal's own words do not
    /// clearly ask for them; each with the id of that case.
    pub(crate) lesson_tools: BTreeMap<String, String>,
}

impl Analysis {
    /// The calls of its plan, or those that its question is about.
    pub(crate) fn calls(&self) -> Vec<&Call> {
        match &self.understanding {
            Some(Understanding::Sure(plan)) => plan.calls().collect(),
            Some(Understanding::Unsure(question)) => question.calls().collect(),
            _ => Vec::new(),
        }
    }

    /// The goal's one call, if the planner was sure of it without asking.
    pub(crate) fn sure_call(&self) -> Option<&Call> {
        match &self.understanding {
            Some(Understanding::Sure(plan)) if !self.is_reply => plan.only_call(),
            _ => None,
        }
    }

    /// Whether the goal may have this intent.
    pub(crate) fn may_be(&self, intent: Intent) -> bool {
        self.calls()
            .iter()
            .any(|call| Intent::named(&call.tool) == Some(intent))
    }

    /// Whether the goal orders this intent, and has no part that is not understood.
    pub(crate) fn orders(&self, intent: Intent) -> bool {
        let is_ordered = |step: &Step| matches!(step, Step::Call(call) if call.is_ordered);
        self.may_be(intent)
            && matches!(&self.understanding, Some(Understanding::Sure(plan)) if plan.steps.iter().all(is_ordered))
    }

    /// The learned case that agrees with its one call.
    pub(crate) fn case(&self) -> Option<String> {
        let call = self.sure_call()?;
        let agrees =
            |case: &&Case| matches!(case.steps.as_slice(), [step] if step.tool == call.tool);
        self.cases.iter().find(agrees).map(|case| case.id.clone())
    }

    /// Why no tool is called, and what the user can do.
    pub(crate) fn reason(&self, why: &Decline) -> String {
        match why {
            Decline::Unavailable(tool) if self.withheld.contains(tool) => format!(
                "`{tool}` may do it, but this twin may not call it yet: `pagi tool allow {tool}{}` lets it",
                self.twin_option
            ),
            Decline::Unavailable(tool) => self.access.denial(tool),
            Decline::Language => "I do not understand this language. Say it in English, or get the multilingual \
                model (`pagi model list`)"
                .to_owned(),
            Decline::Needs(_) if self.tools.is_empty() => "this twin may call no tool: allow one with `pagi tool allow`".to_owned(),
            Decline::Needs(_) => "no tool of this twin fits the goal, and no note answers it. Ask “What can you do?”, \
                register a tool (`pagi tool register`), or get a language model (`pagi model list`)"
                .to_owned(),
        }
    }

    /// The plan as the control API shows it. If the twin is unsure, its steps are the choices.
    pub(crate) fn plan(&self, goal: &str) -> goal::Plan {
        let is_sure = matches!(self.understanding, Some(Understanding::Sure(_)));
        let step = |call: &&Call| PlannedStep {
            tool: call.tool.clone(),
            parameters: call.parameters.clone().into(),
            why: if is_sure {
                "the goal asks for it"
            } else {
                "the goal may ask for it"
            }
            .to_owned(),
            score: f64::from((call.confidence * 1000.0).round()) / 1000.0,
        };
        let undone = |step: &Step| match step {
            Step::Undone(clause) => Some(format!("“{clause}” is not understood")),
            _ => None,
        };
        let calls = self.calls();
        goal::Plan {
            goal: goal.to_owned(),
            steps: calls.iter().map(step).collect(),
            case: self.case(),
            condition: calls
                .iter()
                .find_map(|call| Some(call.limit.as_ref()?.to_string())),
            missing: match &self.understanding {
                Some(Understanding::Sure(plan)) => plan.steps.iter().filter_map(undone).collect(),
                Some(Understanding::Unsure(question)) => vec![question.text.clone()],
                Some(Understanding::NoTool(why)) => vec![self.reason(why)],
                None => Vec::new(),
            },
        }
    }
}

impl Mind {
    /// The planner for a twin's `allowed` tools and those that it could be allowed, and the names of the latter.
    async fn planner(
        &self,
        twin_id: &str,
        allowed: &[ToolInfo],
    ) -> Result<(Arc<Planner>, Vec<String>), TwinError> {
        let withheld = self.inner.tools.withheld(twin_id).await;
        let names = withheld.iter().map(|tool| tool.name.clone()).collect();
        let tool = |info: ToolInfo| Tool {
            role: if self.inner.tools.needs_outright_request(&info.name) {
                Role::Outright
            } else {
                Role::Ordinary
            },
            info,
        };
        // Requests for a calendar tool without examples are appointments.
        let all = allowed.iter().cloned().chain(withheld);
        let mut tools: Vec<Tool> = all
            .filter(|info| !is_calendar(info) || !info.examples.is_empty())
            .map(tool)
            .collect();
        tools.sort_by(|a, b| a.info.name.cmp(&b.info.name));
        tools.extend(intents::AS_TOOLS.iter().cloned());
        Ok((self.inner.planners.get(tools).await?, names))
    }

    /// Reads `goal` for a twin that may call those of its tools that `access` opens. In a `conversation` it may
    /// answer the open question.
    pub(crate) async fn analyse(
        &self,
        (twin_id, goal): (&str, &str),
        playbook: &State,
        access: &Access,
        conversation: Option<&Conversation>,
    ) -> Result<Analysis, TwinError> {
        let all = self.catalog(twin_id).await;
        let (planner, withheld) = self.planner(twin_id, &all).await?;
        let (tools, closed): (Vec<_>, Vec<_>) = all
            .into_iter()
            .partition(|tool| access.may_call(&tool.name, !tool.read_only));
        let cases = similar_cases(playbook, goal);
        let circumstances = Circumstances {
            unavailable: closed
                .into_iter()
                .map(|tool| tool.name)
                .chain(withheld.clone())
                .collect(),
            learned: cases
                .iter()
                .flat_map(|case| &case.steps)
                .map(|step| step.tool.clone())
                .collect(),
            has_model: matches!(self.engine(), Engine::Model(_)),
        };
        let question = conversation.and_then(|own| self.inner.questions.take(own, Instant::now()));
        let mut lesson_tools = match circumstances.has_model {
            true => self.risky_tools(&related_cases(playbook, goal), &tools),
            false => self.risky_tools(&cases, &tools),
        };
        if !lesson_tools.is_empty() {
            let goal = goal.to_owned();
            let unaided =
                self.inner
                    .planners
                    .run(&planner, &circumstances, move |planner, context| {
                        planner.understand(
                            &goal,
                            &Context {
                                learned: &[],
                                ..*context
                            },
                        )
                    });
            if let Understanding::Sure(plan) = unaided.await? {
                lesson_tools.retain(|tool, _| plan.calls().all(|call| call.tool != *tool));
            }
        }
        let goal = goal.to_owned();
        let read =
            self.inner.planners.run(
                &planner,
                &circumstances,
                move |planner, context| match question
                    .map(|question| planner.reply(&question, &goal, context))
                {
                    Some(Reply::Answer(understanding)) => (Some(understanding), true),
                    Some(Reply::No) => (None, true),
                    Some(Reply::Unrelated) | None => {
                        (Some(planner.understand(&goal, context)), false)
                    }
                },
            );
        let (understanding, is_reply) = read.await?;
        // A user who answers a question has seen the tool.
        lesson_tools.retain(|_, _| !is_reply);
        let twin_option = match !withheld.is_empty() && self.twins()?.len() > 1 {
            true => format!(" --twin {twin_id}"),
            false => String::new(),
        };
        Ok(Analysis {
            access: access.clone(),
            twin_option,
            planner,
            circumstances,
            tools,
            withheld,
            understanding,
            is_reply,
            cases,
            lesson_tools,
        })
    }

    /// The tools of `cases` that act or leave the node, each with the id of a case that has it.
    fn risky_tools(&self, cases: &[Case], tools: &[ToolInfo]) -> BTreeMap<String, String> {
        let is_risky = |name: &str| {
            self.inner.tools.leaves_node(name)
                || tools
                    .iter()
                    .any(|tool| tool.name == name && !tool.read_only)
        };
        let mut found = BTreeMap::new();
        for case in cases {
            let risky = case.steps.iter().filter(|step| is_risky(&step.tool));
            found.extend(risky.map(|step| (step.tool.clone(), case.id.clone())));
        }
        found
    }

    /// Embeds examples and new notes in advance, if a model is installed, so that the first goal need not wait.
    pub async fn read_ahead(self) {
        let Some(model) = self.inner.planners.embeddings.model() else {
            return;
        };
        for twin in self.twins().unwrap_or_default() {
            self.memory().prepare(&twin.twin_id);
            let tools = self.catalog(&twin.twin_id).await;
            if let Err(error) = self.planner(&twin.twin_id, &tools).await {
                tracing::warn!(%error, "the tools' examples were not read");
            }
        }
        if let Err(error) = self.feelings(model).await {
            tracing::warn!(%error, "the examples of feelings were not read");
        }
    }
}
