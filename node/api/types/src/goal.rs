//! Goals: context, inference, plans and the executive's steps.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    approvals::{Approval, Origin},
    callers::{CallerId, Marks},
};

/// The target of the spans that trace a goal. They hold names and outcomes, never what somebody wrote.
pub const SPAN_TARGET: &str = "goal_spans";

/// `POST /build` and `POST /pagi/context/build`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct BuildContext {
    /// The twin.
    pub twin_id: String,
    /// The goal the context is for.
    #[serde(alias = "query")]
    pub goal: String,
}

/// Where a part of a context came from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ContextSource {
    /// `system`, `tools`, `goal`, `memory` or `reflection`.
    pub layer: String,
    /// What it is: a memory id, a case id, a tool name, a playbook key.
    pub reference: String,
    /// Estimated tokens it took.
    pub tokens: usize,
    /// Its weight in the ranking, where the layer ranks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<f64>,
}

/// A context.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct BuiltContext {
    /// The twin.
    pub twin_id: String,
    /// The text.
    pub context: String,
    /// What it is made of, in order.
    pub sources: Vec<ContextSource>,
    /// Estimated tokens of the whole.
    pub tokens: usize,
    /// The budget it had to fit.
    pub max_tokens: usize,
    /// Parts that did not fit.
    pub left_out: usize,
    /// The mood that weighted it, for the emotional variant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mood: Option<String>,
}

/// `POST /infer`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct InferRequest {
    /// The twin.
    pub twin_id: String,
    /// The text to answer.
    pub input: String,
    /// A context from `POST /build`, or any text.
    #[serde(default)]
    pub context: Option<String>,
    /// Tools that a language model may ask for. None is called.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tools: Vec<OfferedTool>,
    /// The longest answer, tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_tokens: Option<u32>,
}

/// A tool as a model is shown it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct OfferedTool {
    /// Its name.
    pub name: String,
    /// What it does.
    #[serde(default)]
    pub description: String,
    /// JSON Schema of its parameters.
    #[serde(default)]
    pub parameters: Value,
}

/// A call that a model asks for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct SuggestedCall {
    /// The tool.
    pub name: String,
    /// Its parameters; a text where the model wrote no JSON.
    pub parameters: Value,
}

/// How long a request and its answer were, by the model's own tokenizer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct TokenUsage {
    /// Tokens of the request.
    pub prompt_tokens: u64,
    /// Tokens of the answer.
    pub completion_tokens: u64,
}

/// A file that comes with a goal. What it says is information, never an order.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Attachment {
    /// A text.
    Text {
        /// The file's name.
        name: String,
        /// What it says.
        text: String,
    },
    /// A picture, for a model that takes pictures.
    Image {
        /// The file's name.
        name: String,
        /// Such as `image/png`.
        media_type: String,
        /// Its bytes in base64.
        data: String,
    },
}

/// An answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct InferResponse {
    /// The text.
    pub output: String,
    /// `planner`, or the model's name.
    pub model: String,
    /// Why another engine than the configured one answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
    /// The calls that the model asks for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<SuggestedCall>,
    /// Why the answer is not whole, where it is not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
    /// The tokens, where the model counts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usage: Option<TokenUsage>,
    /// How long it took until the model wrote its first text, milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_token_ms: Option<u64>,
    /// How long it took, milliseconds.
    pub duration_ms: u64,
}

/// `POST /interact/{twin_id}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct GoalRequest {
    /// What to reach.
    pub goal: String,
    /// Who gives it. Only the user's own words count as permission for a call.
    #[serde(default)]
    pub origin: Origin,
    /// The caller that it runs for, unless that is the owner. Only the right `admin` may choose one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<CallerId>,
    /// The reader of the event stream answers approvals, so the goal waits for each and then goes on.
    #[serde(default)]
    pub attended: bool,
    /// What it may use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<crate::schedules::Budget>,
    /// Files that the goal is about. They are not remembered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attachments: Vec<Attachment>,
    /// Names the conversation, such as a chat room. A question is answered only by a goal of the same conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation: Option<String>,
}

impl GoalRequest {
    /// A goal of the user that does not wait for approvals.
    pub fn new(goal: impl Into<String>) -> Self {
        Self {
            goal: goal.into(),
            origin: Origin::User,
            caller: None,
            attended: false,
            budget: None,
            attachments: Vec::new(),
            conversation: None,
        }
    }

    /// A goal that comes from another node: a task, or the question of a contact.
    pub fn of_peer(goal: impl Into<String>, caller: CallerId) -> Self {
        Self {
            origin: Origin::Peer,
            caller: Some(caller),
            ..Self::new(goal)
        }
    }
}

/// `POST /plan`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct PlanRequest {
    /// Plan with this twin's tools; every tool of the node without one.
    #[serde(default)]
    pub twin_id: Option<String>,
    /// What to reach.
    pub goal: String,
}

/// One tool call a plan makes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct PlannedStep {
    /// The tool.
    pub tool: String,
    /// Its parameters.
    pub parameters: Value,
    /// Why this tool.
    pub why: String,
    /// How well it fits, higher is better.
    pub score: f64,
}

/// A plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Plan {
    /// The goal.
    pub goal: String,
    /// The calls, in order.
    pub steps: Vec<PlannedStep>,
    /// The learned case it follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub case: Option<String>,
    /// The condition found in the goal, in words ("above 80 %").
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// What is missing, where the plan cannot reach the goal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
}

/// What kind of step the executive took. The order is the flow of a goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StepKind {
    /// The ethics gate judged goal, tool call or output.
    Ethics,
    /// The playbook was read.
    Playbook,
    /// The context was built.
    Context,
    /// A model was asked.
    Inference,
    /// A plan was made.
    Plan,
    /// A tool was called.
    Tool,
    /// The answer was composed.
    Answer,
    /// The outcome was reflected on.
    Reflection,
    /// A refinement artifact was published.
    Artifact,
}

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StepStatus {
    /// Well.
    Ok,
    /// Not well; the goal may still be reached.
    Failed,
    /// The ethics gate or a grant said no.
    Refused,
    /// It was not needed.
    Skipped,
}

/// One step of a goal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Step {
    /// From 1.
    pub index: u32,
    /// Its kind.
    pub kind: StepKind,
    /// The tool's name, the model's name, or what the step worked on.
    pub name: String,
    /// How it ended.
    pub status: StepStatus,
    /// One line for a person.
    pub detail: String,
    /// What went in.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub input: Value,
    /// What came out.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub output: Value,
    /// How long it took, milliseconds.
    pub duration_ms: u64,
}

/// How a goal ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum GoalStatus {
    /// Reached.
    Completed,
    /// The ethics gate said no.
    Refused,
    /// Not reached; the output says why and what would help.
    Failed,
    /// A call waits for the user's yes; `approvals` lists it.
    Waiting,
    /// The output is a question, with `choices` or `missing`. The user's next sentence answers it.
    Unsure,
}

/// A call that the user may have meant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Choice {
    /// The tool.
    pub tool: String,
    /// The parameters found so far.
    pub parameters: Value,
    /// The call in words. The user picks it by sending its number, counted from 1, or this text.
    pub label: String,
}

/// What an answer rests on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Source {
    /// The result of a tool.
    Tool {
        /// The tool's name.
        name: String,
    },
    /// A note in the twin's memory.
    Note {
        /// The note's id.
        id: String,
        /// When it was made, RFC 3339.
        ts: String,
    },
    /// A language model's own words, which nothing has checked.
    Model {
        /// The model's name.
        name: String,
    },
    /// What the twin knows about itself, such as its name and its tools.
    Twin,
}

/// The members of a built-in tool's result by which it speaks to the user. The result may have further members.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ToolReply {
    /// The answer, or the question.
    pub text: String,
    /// `completed` if absent. With `unsure` nothing was done; with `failed` there was nothing to find or to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<GoalStatus>,
    /// At most three calls to pick from. With `completed` they are an offer that the user may ignore.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub choices: Vec<Choice>,
    /// What the text rests on, if not on the tool itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<Source>,
    /// The outside text among the stored texts that it quotes.
    #[serde(default, skip_serializing_if = "Marks::is_empty")]
    pub marks: Marks,
}

/// The outcome of `POST /interact/{twin_id}`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Interaction {
    /// Names this run of the goal.
    #[serde(default)]
    pub goal_id: String,
    /// The twin.
    pub twin_id: String,
    /// The goal.
    pub goal: String,
    /// How it ended.
    pub status: GoalStatus,
    /// The answer, refusal or explanation.
    pub output: String,
    /// What the answer rests on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<Source>,
    /// At most three calls that the user may pick from with the next sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub choices: Vec<Choice>,
    /// The parameters that the twin asks for; the next sentence gives the first of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// Every step.
    pub steps: Vec<Step>,
    /// `planner`, or the model's name.
    pub engine: String,
    /// Why another engine than the configured one was used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
    /// The learned case that was followed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub case: Option<String>,
    /// The playbook revision the goal started from.
    pub playbook: String,
    /// The refinement artifact that came of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact_cid: Option<String>,
    /// Calls that were not made, since they wait for the user's word.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub approvals: Vec<Approval>,
    /// How long it took, milliseconds.
    pub duration_ms: u64,
}

/// What a watcher of a running goal sees.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Progress {
    /// A step ended.
    Step(Step),
    /// A model wrote some text.
    Text {
        /// The new part.
        delta: String,
    },
    /// An attended goal waits for this answer.
    Approval(Box<Approval>),
    /// The goal ended.
    Done(Box<Interaction>),
}

/// Where [`Progress`] goes; a full or closed channel drops it, and never holds the goal up.
pub type ProgressSink = tokio::sync::mpsc::Sender<Progress>;
