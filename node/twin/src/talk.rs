//! Answers in words, by the small model that helps the planner.

use std::time::Instant;

use jiff::ZonedDateTime;
use pagi_store::Role;
use serde_json::{Value, json};

use crate::{
    TwinError, attachments,
    context::tokens,
    conversation::{date_line, time_zone},
    executive::{Outcome, Stop},
    inference::{Broken, ChatModel, Question},
    mind::Mind,
    planner::answer::Judged,
    ports::Adopted,
    speech::Held,
    trace::Trace,
};

/// What a twin says of itself.
const ABOUT: &str = " You live on the user's own computer. You keep notes, calculate, tell the time, look after the \
    computer, and write to other agents.";
/// The longest answer, tokens.
const LONGEST: u32 = 400;
/// So many of the last questions and their answers are told again.
const EXCHANGES: usize = 2;
/// Longer ones are not: a small model takes seconds to read them, bytes.
const MAX_EXCHANGE_BYTES: usize = 800;

fn unanswered(output: String) -> Outcome {
    Outcome::planned(Judged {
        reached: false,
        output,
        contributed: Vec::new(),
    })
}

impl Mind {
    /// Answers a goal that comes with files.
    pub(crate) async fn talk_about_files(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
    ) -> Result<Outcome, Stop> {
        let Some(model) = self.assistant() else {
            let why =
                "I cannot do this: reading a file takes a language model (`pagi model list`).";
            return Ok(unanswered(why.to_owned()));
        };
        let goal = trace.goal.clone();
        self.talk(trace, playbook, &model, &goal).await
    }

    /// The last questions of the user with their answers, as messages.
    fn lately(&self, trace: &Trace) -> Result<Vec<Value>, TwinError> {
        if !trace.leaves_marks() {
            return Ok(Vec::new());
        }
        let mut entries =
            self.store()
                .memories(&trace.twin.twin_id, Some(2 * EXCHANGES + 1), true)?;
        entries.reverse();
        let exchanges = entries.array_windows().filter(|[asked, answer]| {
            let is_short = asked.content.len() + answer.content.len() <= MAX_EXCHANGE_BYTES;
            asked.is_goal && answer.role == Role::Assistant && is_short
        });
        let messages =
            exchanges.flat_map(|[asked, answer]| [("user", asked), ("assistant", answer)]);
        Ok(messages
            .map(|(role, entry)| json!({"role": role, "content": entry.content}))
            .collect())
    }

    /// Lets `model` answer `goal`, which no tool is for.
    pub(crate) async fn talk(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        model: &ChatModel,
        goal: &str,
    ) -> Result<Outcome, Stop> {
        let name = model.name().to_owned();
        let named = trace.twin.state.get("name").and_then(Value::as_str);
        // Told only where it is asked about: a small model speaks of nothing else then.
        let words = goal.to_lowercase();
        let mut words = words.split(|c: char| !c.is_alphabetic());
        let about = if words.any(|word| word == "you") {
            ABOUT
        } else {
            ""
        };
        let system = format!(
            "You are {}, a helpful assistant who knows a lot. Answer in one or two short sentences.{about}\n{}",
            named.filter(|name| !name.is_empty()).unwrap_or("pagi"),
            date_line(&ZonedDateTime::now(), time_zone().as_deref())
        );
        let mut messages = vec![json!({"role": "system", "content": system})];
        messages.extend(self.lately(trace)?);
        messages.push(attachments::message(goal, &trace.attachments));
        let tokens = attachments::tokens(&messages, tokens) as u64;
        trace.afford(0, tokens).map_err(Stop::Cut)?;
        let start = Instant::now();
        trace.model_asked(&name).await?;
        let gate = self.gate(playbook)?;
        let sink = trace.progress.clone();
        let mut held = Held::new(&gate, sink.as_ref());
        let question = Question {
            messages: &messages,
            max_tokens: Some(LONGEST),
            ..Question::default()
        };
        let turn = match model.ask(question, &mut |text| held.push(text)).await {
            Ok(turn) => turn,
            Err(error) => {
                trace.model_failed(&name, &error, start).await?;
                return Ok(unanswered(format!("I cannot do this: {error}.")));
            }
        };
        trace.model_answered(&name, &turn, tokens, start).await?;
        if let Some(refusal) = held.finish() {
            return Err(Stop::Refused(Box::new(refusal)));
        }
        let reached = !turn.text.trim().is_empty() && turn.broken != Some(Broken::Connection);
        let mut output = turn.text.trim().to_owned();
        if let Some(why) = turn.broken {
            output.push_str(&format!(" \u{2026}\n(The answer is not whole: {why}.)"));
        }
        let mut outcome = Outcome::planned(Judged {
            reached,
            output,
            contributed: Vec::new(),
        });
        outcome.engine = name;
        outcome.whole = false;
        Ok(outcome)
    }
}
