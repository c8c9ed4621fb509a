//! Answers in words, by the small model that helps the planner.

use std::time::Instant;

use jiff::ZonedDateTime;
use pagi_api::goal::Source;
use pagi_inference::{Broken, ChatModel, Question, attachments, tokens};
use pagi_store::{MemoryKind, Role};
use serde_json::{Value, json};

use crate::{
    TwinError,
    context::advice,
    conversation::{date_line, time_zone, unfounded_claim},
    execution::Execution,
    marks,
    outcome::{Outcome, Stop},
    speech::Held,
};

/// Prompt for a user who feels bad. Without it, a small model takes the bad day for its own, or for a good one.
const CONSOLE: &str =
    "\nThe user feels bad. Say that you are sorry to hear it, and ask what happened.";
/// The longest answer, tokens.
const LONGEST: u32 = 400;
/// Number of recent question-and-answer pairs repeated in the prompt.
const EXCHANGES: usize = 2;
/// Longest question-and-answer pair repeated in the prompt, in bytes. A small model takes seconds to read more.
const MAX_EXCHANGE_BYTES: usize = 800;
/// Longest name or role included in the prompt, in bytes.
const MAX_ROLE_BYTES: usize = 300;

impl Execution<'_> {
    /// The last questions of the user with their answers, as messages.
    fn lately(&mut self) -> Result<Vec<Value>, TwinError> {
        if !self.trace.is_remembered() {
            return Ok(Vec::new());
        }
        let mut entries = self
            .memory()
            .history(&self.trace.twin.twin_id, 2 * EXCHANGES + 1)?;
        marks::drop_inherited(&mut entries);
        let exchanges = entries.array_windows().filter(|[asked, answer]| {
            let is_short = asked.content.len() + answer.content.len() <= MAX_EXCHANGE_BYTES;
            asked.kind == MemoryKind::Goal && answer.role == Role::Assistant && is_short
        });
        let messages =
            exchanges.flat_map(|[asked, answer]| [("user", asked), ("assistant", answer)]);
        Ok(messages
            .inspect(|(_, entry)| self.trace.read(marks::of_entry(entry)))
            .map(|(role, entry)| json!({"role": role, "content": entry.content}))
            .collect())
    }

    /// Who the twin is and how it speaks.
    fn manner(&self) -> Result<String, TwinError> {
        let trace = &self.trace;
        let said = |key: &str| {
            let text = trace.twin.state.get(key)?.as_str()?.trim();
            (!text.is_empty() && text.len() <= MAX_ROLE_BYTES).then_some(text)
        };
        let mut system = format!(
            "You are {}, a helpful assistant who knows a lot. Answer in one or two short sentences.",
            said("name").unwrap_or("pagi")
        );
        let is_own = trace.is_remembered() && trace.access.caller().is_none();
        if let Some(role) = said("role").or(said("note").filter(|_| is_own)) {
            system.push_str(&format!("\nYour role: {role}"));
        }
        // The parts that change come last, so that the rest stays in the model's prompt cache.
        system.push_str(&format!(
            "\n{}",
            date_line(&ZonedDateTime::now(), time_zone().as_deref())
        ));
        let asks_nothing = !trace.goal.trim_end().ends_with('?') && trace.attachments.is_empty();
        if asks_nothing && trace.feeling.is_some_and(|feeling| feeling.valence < 0.0) {
            system.push_str(CONSOLE);
        } else if is_own {
            system.push_str(&format!(
                "\n{}",
                advice(&self.mind.emotion_record(&trace.twin.twin_id)?)
            ));
        }
        Ok(system.trim_end().to_owned())
    }

    /// Lets `model` answer the goal, which no tool is for.
    pub(crate) async fn talk(&mut self, model: &ChatModel) -> Result<Outcome, Stop> {
        let name = model.name().to_owned();
        let mut messages = vec![json!({"role": "system", "content": self.manner()?})];
        messages.extend(self.lately()?);
        let trace = &mut *self.trace;
        messages.push(attachments::message(&trace.goal, &trace.attachments));
        let tokens = attachments::tokens(&messages, tokens) as u64;
        trace.afford(0, tokens).map_err(Stop::Cut)?;
        let start = Instant::now();
        trace.model_asked(&name).await?;
        let gate = self.mind.gate(self.playbook)?;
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
                return Ok(Outcome::failed(format!("I cannot do this: {error}.")));
            }
        };
        trace.model_answered(&name, &turn, tokens, start).await?;
        if let Some(refusal) = held.finish() {
            return Err(Stop::Refused(Box::new(refusal)));
        }
        let mut text = turn.text.trim().to_owned();
        let is_whole = !text.is_empty() && turn.broken != Some(Broken::Connection);
        if let Some(why) = turn.broken {
            text.push_str(&format!(" \u{2026}\n(The answer is not whole: {why}.)"));
        }
        let outcome = match pagi_planner::claims_act(&text, false, false) {
            true => unfounded_claim(&name),
            false if is_whole => Outcome::completed(text, Source::Model { name: name.clone() }),
            false => Outcome::failed(text),
        };
        Ok(Outcome {
            engine: Some(name),
            ..outcome
        })
    }
}
