//! Answers in words, by the language model that runs here.

use std::time::Instant;

use jiff::ZonedDateTime;
use pagi_model::{End, Saying, Use, Who};
use serde_json::Value;

use crate::{
    conversation::{date_line, time_zone},
    executive::{Outcome, Stop},
    inference::{Broken, Turn},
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
const LONGEST: usize = 400;

impl Mind {
    /// Lets the language model that runs here answer `goal`, which no tool is for.
    pub(crate) async fn talk(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        goal: &str,
    ) -> Result<Outcome, Stop> {
        let name = self.models().name(Use::Text).unwrap_or_default();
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
        let tokens = (crate::context::tokens(&system) + crate::context::tokens(goal)) as u64;
        trace.afford(0, tokens).map_err(Stop::Cut)?;
        let said = vec![
            Saying::new(Who::System, system),
            Saying::new(Who::User, goal),
        ];
        let start = Instant::now();
        trace.model_asked(&name).await?;
        let gate = self.gate(playbook)?;
        let sink = trace.progress.clone();
        let mut held = Held::new(&gate, sink.as_ref());
        let (tell, mut told) = tokio::sync::mpsc::unbounded_channel::<String>();
        let writing = self.models().text(move |language, stopped| {
            let mut tell = |text: &str| {
                // Whoever listened may be gone; then `stopped` says so.
                let _ = tell.send(text.to_owned());
            };
            language.write(&said, LONGEST, &mut tell, stopped)
        });
        let show = async {
            while let Some(text) = told.recv().await {
                held.push(&text);
            }
        };
        // The channel ends with the writing.
        let (written, ()) = tokio::join!(writing, show);
        let (text, end) = written.map_err(crate::TwinError::from)?;
        let turn = Turn {
            broken: (end == End::Limit).then_some(Broken::Limit),
            text,
            ..Turn::default()
        };
        trace.model_answered(&name, &turn, tokens, start).await?;
        if let Some(refusal) = held.finish() {
            return Err(Stop::Refused(Box::new(refusal)));
        }
        let reached = !turn.text.trim().is_empty();
        let mut output = turn.text.trim().to_owned();
        if turn.broken.is_some() {
            output.push_str(" \u{2026}");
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
