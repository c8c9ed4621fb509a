//! `pagi approvals`: tool calls that change something and wait for the user's approval.

use std::io::IsTerminal;

use clap::{Args, Subcommand};
use pagi_api::approvals::{
    Answer, AnswerApproval, Approval, ApprovalState, Approvals, Origin, ToolRule,
};
use serde_json::Value;
use time::OffsetDateTime;

use super::{
    CliError, Context, context::write_stderr_part, interrupted, select::OptionalTwinArg, tool,
};
use crate::{
    client::{Client, encode},
    render::{self, Table},
};

/// `pagi approvals`.
#[derive(Debug, Args)]
pub struct ApprovalsArgs {
    #[command(subcommand)]
    command: Option<ApprovalsCommand>,
    /// Show those that were answered as well
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Subcommand)]
enum ApprovalsCommand {
    /// Let all calls that match run without asking
    Allow(RuleArgs),
    /// Never run calls that match
    Block(RuleArgs),
    /// Remove rules, so that you are asked again
    Forget {
        /// A rule's id, or its tool
        tool: String,
    },
}

#[derive(Debug, Args)]
struct RuleArgs {
    /// The tool; `*` stands for any text, as in 'files__read_*'
    tool: String,
    /// Only where this argument matches
    #[arg(long = "arg", value_name = "NAME=PATTERN")]
    arguments: Vec<String>,
    /// Only for goals and calls from there
    #[arg(long, value_parser = ["user", "peer", "mcp", "schedule", "visitor"])]
    origin: Option<String>,
    #[command(flatten)]
    twin: OptionalTwinArg,
}

/// `pagi approve` and `pagi deny`.
#[derive(Debug, Args)]
pub struct AnswerArgs {
    /// The number that `pagi approvals` shows
    id: u64,
    /// The answer holds for this twin and tool from now on
    #[arg(long)]
    always: bool,
    /// Answers to a server's question
    #[arg(value_name = "NAME=VALUE")]
    values: Vec<String>,
}

/// Runs a `pagi approvals` command.
pub async fn approvals(args: ApprovalsArgs, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    let (args, allowed) = match args.command {
        None => {
            let mut found: Approvals = client.get("/approvals").await?;
            if !args.all {
                found
                    .calls
                    .retain(|call| call.state == ApprovalState::Waiting);
            }
            return ctx.show(&found, || listed(&found, ctx.width));
        }
        Some(ApprovalsCommand::Forget { tool }) => {
            let path = format!("/rules/{}", encode(&tool));
            let done: Value = client.delete(&path).await?;
            return ctx.show(&done, || format!("the rules of `{tool}` are removed"));
        }
        Some(ApprovalsCommand::Allow(args)) => (args, true),
        Some(ApprovalsCommand::Block(args)) => (args, false),
    };
    let rule = ToolRule {
        tool: args.tool,
        origin: serde_json::from_value(args.origin.into())?,
        twin_id: args.twin.resolve(&client).await?,
        arguments: crate::mcp::variables(&args.arguments)?,
        allowed,
        ..ToolRule::default()
    };
    let rule: ToolRule = client.post("/rules", &rule).await?;
    ctx.show(&rule, || {
        format!("added; `pagi approvals forget {}` removes it", rule.id)
    })
}

/// Runs `pagi approve` or `pagi deny`.
pub async fn decide(args: AnswerArgs, is_yes: bool, ctx: &Context) -> anyhow::Result<()> {
    let client = ctx.client()?;
    let decision = match (is_yes, args.always) {
        (true, true) => Answer::Always,
        (true, false) => Answer::Once,
        (false, true) => Answer::Never,
        (false, false) => Answer::No,
    };
    let all: Approvals = client.get("/approvals").await?;
    let question = all
        .calls
        .iter()
        .find(|call| call.id == args.id)
        .and_then(|call| call.question.as_ref());
    let values = crate::pairs::parameters(&args.values, question.map(|question| &question.schema))?;
    let call = answer(&client, args.id, decision, values).await?;
    ctx.show(&call, || settled(&call))?;
    failed(&call)
}

async fn answer(
    client: &Client,
    id: u64,
    decision: Answer,
    values: Value,
) -> Result<Approval, CliError> {
    client
        .post(
            &format!("/approvals/{id}"),
            &AnswerApproval {
                decision,
                values: values.as_object().cloned().unwrap_or_default(),
            },
        )
        .await
}

fn failed(call: &Approval) -> anyhow::Result<()> {
    if call.state == ApprovalState::Failed {
        let next = "`pagi tool list` shows the tool; ask again to have it tried again";
        return Err(CliError::after_output("the call failed", next).into());
    }
    Ok(())
}

/// Describes everything the call would do, so that the user knows exactly what they approve.
fn wanted(call: &Approval) -> String {
    let line = render::clean_line;
    let mut text = format!("{}  {}", call.id, render::bold(&line(&call.tool)));
    if let Some(question) = &call.question {
        return format!(
            "{text} asks: {}\n     answer with NAME=VALUE for: {}",
            line(&question.message),
            line(&question.schema["properties"].to_string())
        );
    }
    for place in &call.effect.touches {
        text.push_str(&format!("\n     can touch: {}", line(place)));
    }
    for question in &call.names {
        text.push_str(&format!("\n     {}", render::warn(&line(&question.text))));
    }
    if let Some(case) = &call.lesson {
        text.push_str(&format!(
            "\n     careful: a lesson of the swarm ({}) chose this tool",
            line(case)
        ));
    } else if call.after_outside_text {
        text.push_str("\n     careful: the model wants this after reading text that others wrote");
    }
    for (name, value) in call.parameters.as_object().into_iter().flatten() {
        let value = match value {
            Value::String(text) => line(text),
            other => line(&other.to_string()),
        };
        text.push_str(&format!("\n     {}: {value}", line(name)));
    }
    for mark in &call.provenance.marks {
        text.push_str(&format!(
            "\n     after text from: {}",
            line(&mark.to_string())
        ));
    }
    if let Some(caller) = &call.provenance.caller {
        text.push_str(&format!(
            "\n     {} asks for this",
            line(&caller.to_string())
        ));
    }
    if call.origin == Origin::Mcp {
        text.push_str("\n     an MCP client asks for this");
    }
    if !call.goal.is_empty() {
        text.push_str(&render::dim(&format!("\n     for: {}", line(&call.goal))));
    }
    text
}

fn listed(found: &Approvals, width: Option<usize>) -> String {
    let now = OffsetDateTime::now_utc();
    let mut parts = Vec::new();
    for call in &found.calls {
        let state = match call.state {
            ApprovalState::Waiting => {
                format!("waits until {}", render::until(&call.expires_at, now))
            }
            ApprovalState::Begun => "begun; whether it was done is not known".to_owned(),
            ApprovalState::Done => "done".to_owned(),
            ApprovalState::Failed => "failed".to_owned(),
            ApprovalState::Refused => "refused".to_owned(),
            ApprovalState::Expired => "expired".to_owned(),
        };
        parts.push(format!("{}\n     {}", wanted(call), render::dim(&state)));
    }
    if found.calls.is_empty() {
        parts.push("nothing waits for your word".to_owned());
    } else {
        parts.push(
            "`pagi approve NUMBER` has it done, `pagi deny NUMBER` has it not done".to_owned(),
        );
    }
    if !found.rules.is_empty() {
        let mut table = Table::new(&["TOOL", "WITHOUT ASKING", "TWIN", "FROM", "ID", "ARGUMENTS"]);
        for rule in &found.rules {
            let allowed = if rule.allowed { "always" } else { "never" };
            table.row([
                rule.tool.clone(),
                allowed.to_owned(),
                rule.twin_id.clone().unwrap_or_else(|| "all".into()),
                match (&rule.caller, rule.origin) {
                    (Some(caller), _) => caller.to_string(),
                    (None, Some(origin)) => render::value(&serde_json::json!(origin)),
                    (None, None) => "all".into(),
                },
                rule.id.clone(),
                serde_json::json!(rule.arguments).to_string(),
            ]);
        }
        parts.push(table.render(width));
    }
    parts.join("\n\n")
}

fn settled(call: &Approval) -> String {
    match call.state {
        ApprovalState::Done => match tool::result_text(only_text(&call.result)) {
            text if text.trim().is_empty() => "done".to_owned(),
            text => text,
        },
        ApprovalState::Failed => format!(
            "it failed: {}",
            render::clean_line(&render::value(&call.result))
        ),
        _ => format!("`{}` is not called", render::clean_line(&call.tool)),
    }
}

/// The result's `text` if that is its only field, otherwise the whole result.
fn only_text(result: &Value) -> &Value {
    let is_alone = result.as_object().is_some_and(|members| members.len() == 1);
    result.get("text").filter(|_| is_alone).unwrap_or(result)
}

/// Asks the user to decide the calls that a goal left waiting, if the terminal is interactive. Returns whether
/// every call was decided and none failed.
pub async fn ask_now(client: &Client, calls: &[Approval], ctx: &Context) -> anyhow::Result<bool> {
    let mut all = true;
    for call in calls {
        if !can_ask(ctx) {
            if !ctx.json {
                ctx.print(&format!("\n{}", wanted(call)))?;
            }
            all = false;
            continue;
        }
        let Some(call) = ask_one(client, call).await? else {
            all = false;
            continue;
        };
        ctx.print(&settled(&call))?;
        all &= call.state != ApprovalState::Failed;
    }
    Ok(all)
}

/// Whether the user can be prompted at the terminal.
pub fn can_ask(ctx: &Context) -> bool {
    !ctx.json && !ctx.quiet && std::io::stdin().is_terminal()
}

/// Reads a line that the user types after `prompt`.
pub async fn prompt(prompt: &str) -> anyhow::Result<String> {
    Ok(line(prompt).await?.unwrap_or_default())
}

/// Asks a question at the terminal. Only a clear yes counts.
pub async fn confirm(question: &str) -> anyhow::Result<bool> {
    let typed = prompt(&format!("{question} [y/N] ")).await?;
    Ok(read(&typed) == Some(Answer::Once))
}

/// As [`prompt`]; `None` at the end of the input.
pub async fn line(prompt: &str) -> anyhow::Result<Option<String>> {
    type Reading = tokio::task::JoinHandle<std::io::Result<Option<String>>>;
    // A blocking read cannot be cancelled, so a read left over from Ctrl-C is reused for the next line.
    static READING: tokio::sync::Mutex<Option<Reading>> = tokio::sync::Mutex::const_new(None);
    let mut reading = READING.lock().await;
    // Discard a line that was typed before this prompt.
    reading.take_if(|reading| reading.is_finished());
    write_stderr_part(prompt);
    let read = || tokio::task::spawn_blocking(|| std::io::stdin().lines().next().transpose());
    let line = tokio::select! {
        line = reading.get_or_insert_with(read) => line,
        Ok(()) = tokio::signal::ctrl_c() => return Err(interrupted().into()),
    };
    *reading = None;
    Ok(line??)
}

/// Asks the user to decide a call or answer a question; `None` if they leave it for later.
pub async fn ask_one(client: &Client, call: &Approval) -> anyhow::Result<Option<Approval>> {
    // One dialogue at a time, or a yes could answer the wrong one.
    static TERMINAL: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let terminal = TERMINAL.lock().await;
    let choices = match call.question {
        Some(_) => "Answer it? [y]es, [n]o",
        None => "Do it? [y]es, [a]lways, [n]o, ne[v]er",
    };
    let typed = prompt(&format!(
        "\n{}\n{choices}; anything else decides later: ",
        wanted(call)
    ))
    .await?;
    let Some(decision) = read(&typed) else {
        return Ok(None);
    };
    let schema = call
        .question
        .as_ref()
        .map(|question| &question.schema)
        .filter(|_| matches!(decision, Answer::Once | Answer::Always));
    let mut pairs = Vec::new();
    for (name, _) in schema
        .and_then(|schema| schema["properties"].as_object())
        .into_iter()
        .flatten()
    {
        let value = prompt(&format!("{}: ", render::clean_line(name))).await?;
        pairs.extend((!value.is_empty()).then(|| format!("{name}={value}")));
    }
    drop(terminal);
    Ok(Some(
        answer(
            client,
            call.id,
            decision,
            crate::pairs::parameters(&pairs, schema)?,
        )
        .await?,
    ))
}

fn read(word: &str) -> Option<Answer> {
    Some(match word.trim().to_lowercase().as_str() {
        "y" | "yes" => Answer::Once,
        "a" | "always" => Answer::Always,
        "n" | "no" => Answer::No,
        "v" | "never" => Answer::Never,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn call() -> Approval {
        Approval {
            origin: Origin::User,
            provenance: Default::default(),
            after_outside_text: false,
            effect: Default::default(),
            names: Vec::new(),
            lesson: None,
            question: None,
            id: 3,
            twin_id: "t".into(),
            tool: "send_message".into(),
            parameters: json!({"to": "Bob", "body": "I am late\u{1b}[2J"}),
            goal: "Bob should know".into(),
            asked_at: String::new(),
            expires_at: String::new(),
            state: ApprovalState::Waiting,
            result: Value::Null,
        }
    }

    #[test]
    fn everything_that_would_be_sent_is_shown() {
        let text = wanted(&call());
        assert!(text.contains("to: Bob") && text.contains("I am late"));
        assert!(
            !text.contains("\u{1b}[2J"),
            "a tool could hide what it does"
        );
    }

    #[test]
    fn only_a_clear_word_counts() {
        assert_eq!(read("Yes\n"), Some(Answer::Once));
        assert_eq!(read("v"), Some(Answer::Never));
        assert_eq!(read("\n"), None);
        assert_eq!(read("yep"), None);
    }
}
