//! `pagi ask` and `pagi plan`.

mod ending;
mod files;

use std::{io::IsTerminal, path::PathBuf};

use clap::Args;
use pagi_api::approvals::{ApprovalState, Approvals};
use pagi_api::goal::{Attachment, GoalRequest, GoalStatus, Interaction, Plan, PlanRequest, Step};
use serde::Deserialize;

use self::ending::{ending, how_to_answer};
use super::{
    CliError, Context, INTERRUPTED, approvals, context,
    select::{OptionalTwinArg, TwinArg},
};
use crate::{
    client::{Client, SseStream, encode, event_data},
    render,
};

/// `pagi ask`.
#[derive(Debug, Args)]
pub struct AskArgs {
    #[command(flatten)]
    twin: TwinArg,
    /// A text or picture that the goal is about; may be given several times
    #[arg(long = "file", value_name = "PATH")]
    files: Vec<PathBuf>,
    /// What to reach [default: a conversation in a terminal, else all of standard input]
    goal: Vec<String>,
}

/// `pagi plan`.
#[derive(Debug, Args)]
pub struct PlanArgs {
    #[command(flatten)]
    twin: OptionalTwinArg,
    /// What to reach
    #[arg(required = true)]
    goal: Vec<String>,
}

/// Joins the command-line words into a goal.
fn whole(words: &[String]) -> Result<String, CliError> {
    let goal = words.join(" ");
    // Strip the bullet of a goal that was copied from a list.
    let goal = ["- ", "* ", "• "].iter().fold(goal.trim(), |goal, mark| {
        goal.strip_prefix(mark).unwrap_or(goal).trim_start()
    });
    if goal.is_empty() {
        return Err(CliError::usage(
            "the goal is empty",
            "say what to reach, in quotes",
        ));
    }
    Ok(goal.to_owned())
}

/// The data of a `text` event.
#[derive(Debug, Deserialize)]
struct Text {
    delta: String,
}

/// Runs one goal, or an interactive conversation.
pub async fn ask(args: AskArgs, ctx: &Context) -> anyhow::Result<()> {
    let attachments = args.files.iter().map(|path| files::attachment(path));
    let attachments: Vec<Attachment> = attachments.collect::<Result<_, _>>()?;
    let goal = match (args.goal.is_empty(), std::io::stdin().is_terminal()) {
        (true, true) if !ctx.json => None,
        (true, false) => {
            let text = std::io::read_to_string(std::io::stdin());
            let text = text.map_err(|error| {
                CliError::usage(format!("cannot read the goal: {error}"), "give it as text")
            })?;
            Some(whole(&[text])?)
        }
        _ => Some(whole(&args.goal)?),
    };
    let client = ctx.client()?;
    let twin = args.twin.resolve(&client).await?;
    let path = format!("/interact/{}", encode(&twin.twin_id));
    let request = |goal| GoalRequest {
        attended: approvals::can_ask(ctx),
        attachments: attachments.clone(),
        ..GoalRequest::new(goal)
    };
    match goal {
        Some(goal) => {
            let named_twin = args.twin.is_given().then_some(twin.twin_id.as_str());
            ask_once(&client, &path, request, goal, named_twin, ctx).await
        }
        None => converse(&client, &path, request, ctx).await,
    }
}

/// Runs one goal, and on a terminal the answers to the twin's questions too. It names no conversation, so that the
/// next `pagi ask` can answer a question that stays open.
async fn ask_once(
    client: &Client,
    path: &str,
    request: impl Fn(String) -> GoalRequest,
    mut goal: String,
    named_twin: Option<&str>,
    ctx: &Context,
) -> anyhow::Result<()> {
    loop {
        let outcome = tokio::select! {
            reached = reach(client, path, request(goal), Live::new(ctx, ctx.quiet)) => reached?,
            Ok(()) = tokio::signal::ctrl_c() => return Err(left_alone().into()),
        };
        let next = how_to_answer(&outcome, named_twin);
        if outcome.status != GoalStatus::Unsure {
            if !outcome.choices.is_empty() && !ctx.json && !ctx.quiet {
                ctx.note(&next);
            }
            return Ok(());
        }
        goal = String::new();
        if approvals::can_ask(ctx) {
            goal = approvals::prompt("\nYour answer (Enter leaves it open): ").await?;
        }
        if goal.trim().is_empty() {
            return Err(CliError::after_output("the twin has a question", next).into());
        }
    }
}

/// Reads goals from the terminal in a loop. The twin remembers the earlier turns, and a line answers its last question.
async fn converse(
    client: &Client,
    path: &str,
    request: impl Fn(String) -> GoalRequest,
    ctx: &Context,
) -> anyhow::Result<()> {
    ctx.note("Type a goal. Ctrl-C stops the twin's goals under way; Ctrl-D ends the conversation.");
    let conversation = format!("terminal/{}/{}", std::process::id(), pagi_api::now_ms());
    let request = |goal| GoalRequest {
        conversation: Some(conversation.clone()),
        ..request(goal)
    };
    loop {
        let line = match approvals::line("> ").await {
            Ok(Some(line)) => line,
            Ok(None) => break,
            // As in a shell, Ctrl-C drops what was typed.
            Err(error) if is_interruption(&error) => {
                ctx.note("\nCtrl-D ends the conversation");
                continue;
            }
            Err(error) => return Err(error),
        };
        let Ok(goal) = whole(&[line]) else {
            continue;
        };
        // Hide the steps by default: they would drown out the conversation.
        let live = Live::new(ctx, ctx.verbose == 0);
        let ended = tokio::select! {
            ended = reach(client, path, request(goal), live) => ended,
            Ok(()) = tokio::signal::ctrl_c() => Err(left_alone().into()),
        };
        match ended
            .as_ref()
            .map_err(anyhow::Error::downcast_ref::<CliError>)
        {
            Err(Some(error)) if error.code == INTERRUPTED => {
                let stop = format!("{path}/stop");
                let _: serde_json::Value = client.post(&stop, &serde_json::json!({})).await?;
                ctx.note("\nstopped");
            }
            // The printed answer already explains why the goal was not reached.
            Err(Some(error)) if error.reported => {}
            Err(Some(error)) if error.status.is_some() => {
                ctx.note(&format!("{}; {}", error.cause, error.next))
            }
            _ => {
                ended?;
                continue;
            }
        }
        let Approvals { calls, .. } = client.get("/approvals").await?;
        if calls
            .iter()
            .any(|call| call.state == ApprovalState::Waiting)
        {
            ctx.note("`pagi approvals` shows what still waits for your word");
        }
    }
    ctx.note("");
    Ok(())
}

fn is_interruption(error: &anyhow::Error) -> bool {
    error
        .downcast_ref::<CliError>()
        .is_some_and(|error| error.code == INTERRUPTED)
}

/// Runs a goal: shows its steps as they end, then its output. A question is no error: the caller gets it.
async fn reach(
    client: &Client,
    path: &str,
    request: GoalRequest,
    live: Live<'_>,
) -> anyhow::Result<Interaction> {
    let ctx = live.ctx;
    let mut stream = client.post_stream(path, &request).await?;
    let outcome = crate::mcp::attend(client, ctx, watch(client, &mut stream, &live)).await?;
    if ctx.json {
        ctx.document(&outcome)?;
    } else {
        ctx.print(&ending(&outcome, live.is_brief, ctx.quiet))?;
    }
    let has_calls = !outcome.approvals.is_empty();
    let is_settled = has_calls && approvals::ask_now(client, &outcome.approvals, ctx).await?;
    let (cause, next) = match outcome.status {
        GoalStatus::Completed | GoalStatus::Unsure => return Ok(outcome),
        GoalStatus::Waiting if is_settled => return Ok(outcome),
        GoalStatus::Waiting => (
            "not all was done",
            "`pagi approvals` shows what waits, and how to answer",
        ),
        GoalStatus::Refused => (
            "the goal was refused",
            "`pagi audit` shows by which rule; `pagi playbook show` shows the rules",
        ),
        GoalStatus::Failed => (
            "the goal was not reached",
            "see the output for what is missing; `pagi tool list` shows what the twin can use",
        ),
    };
    Err(CliError::after_output(cause, next).into())
}

/// The error for Ctrl-C. The node keeps running the goal, so that no work is left half done.
fn left_alone() -> CliError {
    CliError {
        code: INTERRUPTED,
        ..CliError::new(
            "the goal goes on in the node, without anybody watching",
            "`pagi events --follow` shows what it does and how it ends",
        )
    }
}

/// Shows what happens until the goal ends.
async fn watch(
    client: &Client,
    stream: &mut SseStream,
    live: &Live<'_>,
) -> anyhow::Result<Interaction> {
    let mut in_text = false;
    while let Some(event) = stream.next().await? {
        match event.event.as_str() {
            "text" => {
                let Text { delta } = event_data(&event)?;
                in_text |= live.text(&delta);
            }
            "step" => {
                if std::mem::take(&mut in_text) {
                    live.end_text();
                }
                live.step(&event_data(&event)?)?;
            }
            "approval" => {
                let answered = approvals::ask_one(client, &event_data(&event)?).await?;
                if answered.is_none() {
                    return Err(CliError::new(
                        "the call waits for your word",
                        "`pagi approvals` shows how to answer",
                    )
                    .into());
                }
            }
            "done" | "problem" => {
                if in_text {
                    live.end_text();
                }
                return Ok(event_data(&event)?);
            }
            // An event type from a later version.
            _ => {}
        }
    }
    let next = "`pagi events` shows how far it came";
    Err(CliError::new("the node ended the stream before the goal ended", next).into())
}

/// Where the progress of a goal is shown.
struct Live<'a> {
    ctx: &'a Context,
    /// Whether to stream the model's text. Only useful when a user is watching the terminal.
    shows_text: bool,
    /// Whether to show the answer without its steps and statistics.
    is_brief: bool,
}

impl<'a> Live<'a> {
    fn new(ctx: &'a Context, is_brief: bool) -> Self {
        let shows_text = !ctx.quiet && !ctx.json && std::io::stderr().is_terminal();
        Self {
            ctx,
            shows_text,
            is_brief,
        }
    }

    /// Prints a step: to stdout as text, or to stderr with `--json -v`.
    fn step(&self, step: &Step) -> anyhow::Result<()> {
        let mut text = render::step_line(step, self.ctx.width);
        if self.ctx.verbose > 0 {
            for (name, value) in [("in ", &step.input), ("out", &step.output)] {
                if !value.is_null() {
                    let value = render::clean_line(&value.to_string());
                    text.push_str(&format!(
                        "\n    {}",
                        render::dim(&format!("{name} {value}"))
                    ));
                }
            }
        }
        if self.ctx.quiet || self.is_brief {
            Ok(())
        } else if !self.ctx.json {
            self.ctx.print(&text)
        } else {
            if self.ctx.verbose > 0 {
                self.ctx.note(&text);
            }
            Ok(())
        }
    }

    /// Prints a chunk of the model's streamed text. Returns whether it was shown.
    fn text(&self, delta: &str) -> bool {
        if self.shows_text && !delta.is_empty() {
            context::write_stderr_part(&render::dim(&render::clean_text(delta)));
        }
        self.shows_text && !delta.is_empty()
    }

    fn end_text(&self) {
        context::write_stderr_part("\n");
    }
}

/// Shows the calls a goal would take.
pub async fn plan(args: PlanArgs, ctx: &Context) -> anyhow::Result<()> {
    let goal = whole(&args.goal)?;
    let client = ctx.client()?;
    let twin_id = args.twin.resolve(&client).await?;
    let plan: Plan = client.post("/plan", &PlanRequest { twin_id, goal }).await?;
    ctx.show(&plan, || plan_text(&plan))
}

fn plan_text(plan: &Plan) -> String {
    let line = render::clean_line;
    let mut lines = Vec::new();
    for (at, step) in plan.steps.iter().enumerate() {
        let parameters = line(&step.parameters.to_string());
        lines.push(format!(
            "{:>3} {} {parameters}",
            at + 1,
            render::bold(&line(&step.tool))
        ));
        lines.push(format!("    {}", render::dim(&line(&step.why))));
    }
    if plan.steps.is_empty() {
        lines.push("no tool call is planned".to_owned());
    }
    if let Some(condition) = &plan.condition {
        lines.push(format!("condition: {}", line(condition)));
    }
    if let Some(case) = &plan.case {
        lines.push(format!("follows the learned case {}", line(case)));
    }
    lines.extend(
        plan.missing
            .iter()
            .map(|what| format!("{} {}", render::warn("missing:"), line(what))),
    );
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_shows_calls_reasons_and_what_is_missing() {
        let plan = Plan {
            goal: "g".into(),
            steps: vec![pagi_api::goal::PlannedStep {
                tool: "calculator".into(),
                parameters: serde_json::json!({ "expression": "1+1" }),
                why: "the goal holds a sum".into(),
                score: 1.0,
            }],
            case: None,
            condition: Some("above 80 %".into()),
            missing: vec!["a tool that sends mail".into()],
        };
        let text = anstream::adapter::strip_str(&plan_text(&plan)).to_string();
        assert!(
            text.contains("1 calculator {\"expression\":\"1+1\"}"),
            "{text}"
        );
        assert!(
            text.contains("the goal holds a sum") && text.contains("above 80 %"),
            "{text}"
        );
        assert!(text.contains("missing: a tool that sends mail"), "{text}");
    }
}
