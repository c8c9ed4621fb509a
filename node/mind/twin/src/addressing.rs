//! The recipient of a tool call, and whether the user's words hold its arguments.

use pagi_api::names::{NameLookup, NameQuestion};
use pagi_permission::{Risk, Wanted};
use serde_json::{Value, json};

use crate::{
    Mind, TwinError,
    name_book::{NameError, skeleton},
    outcome::Stop,
    permission::{INBOX, SEND},
    ports::{Adopted, CallFailure},
    trace::Trace,
};

/// The tool that lists the known twins.
const KNOWN: &str = "list_known_twins";

/// What the user has to be asked about the names in a call.
#[derive(Default)]
pub(crate) struct NameQuestions {
    /// The call waits until these are answered.
    unconfirmed: Vec<NameQuestion>,
    /// The recipient is away, and another key announces its name.
    change: Option<NameQuestion>,
}

/// The parameters that expect a DID, with their texts.
fn did_parameters(parameters: &Value) -> Vec<(String, String)> {
    let fields = parameters.as_object().into_iter().flatten();
    let fields = fields.filter(|(key, _)| *key == "did" || key.ends_with("_did"));
    let texts = fields.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    texts.collect()
}

fn is_did(text: &str) -> bool {
    text.starts_with("did:")
}

impl Mind {
    /// Replaces the names in a call with DIDs.
    ///
    /// # Errors
    /// [`TwinError::Name`] if a name is unknown or ambiguous, and store errors.
    pub(crate) fn address(
        &self,
        trace: &Trace,
        parameters: &mut Value,
    ) -> Result<NameQuestions, TwinError> {
        let mut questions = NameQuestions::default();
        for (key, name) in did_parameters(parameters) {
            if is_did(&name) {
                continue;
            }
            // The user's contacts are private.
            if trace.origin == pagi_api::approvals::Origin::Peer {
                return Err(NameError::Unknown(name).into());
            }
            parameters[&key] = match self.look_up_name(&trace.twin.twin_id, &name)? {
                NameLookup::Known { did, change } => {
                    questions.change = questions.change.or(change.filter(|_| key == "to_did"));
                    json!(did)
                }
                NameLookup::Unconfirmed { question } => {
                    let did = json!(question.did);
                    questions.unconfirmed.push(question);
                    did
                }
            };
        }
        Ok(questions)
    }

    /// The questions about the announced names of the DIDs in a call that does more than read here.
    pub(crate) fn questions_about_dids(
        &self,
        twin_id: &str,
        tool: &str,
        parameters: &Value,
    ) -> Result<Vec<(String, NameQuestion)>, TwinError> {
        let (dids, facts) = (
            did_parameters(parameters),
            self.inner.tools.facts(tool, parameters),
        );
        if dids.is_empty() || facts.is_some_and(|facts| facts.risk == Risk::Reads) {
            return Ok(Vec::new());
        }
        let book = self.name_book(twin_id)?;
        let about = |(key, did): (String, String)| Some((key, book.question_about(&did)?));
        Ok(dids.into_iter().filter_map(about).collect())
    }

    /// As [`Mind::address`], for a model, which may have turned a name into a DID by itself.
    fn address_for_model(
        &self,
        trace: &Trace,
        tool: &str,
        parameters: &mut Value,
    ) -> Result<NameQuestions, TwinError> {
        let (twin_id, goal) = (&trace.twin.twin_id, &trace.goal);
        let has_result = |tool| trace.results_of(tool).next().is_some();
        let mut unconfirmed = Vec::new();
        for (key, question) in self.questions_about_dids(twin_id, tool, parameters)? {
            let book = self.name_book(twin_id)?;
            let said: Vec<_> = book
                .trusted()
                .filter(|(name, _)| has_words(goal, name))
                .collect();
            if goal.contains(&question.did) || said.iter().any(|(_, did)| *did == question.did) {
                continue;
            }
            let meant = said
                .iter()
                .find(|(_, did)| question.known_did.as_deref() == Some(*did));
            match meant {
                // After reading mail, the model may rightly mean a sender of the same name.
                Some((name, _)) if !has_result(INBOX) => parameters[&key] = json!(name),
                _ if has_result(KNOWN) || skeleton(goal).contains(&skeleton(&question.name)) => {
                    unconfirmed.push(question);
                }
                _ => {}
            }
        }
        let mut questions = self.address(trace, parameters)?;
        questions.unconfirmed.extend(unconfirmed);
        Ok(questions)
    }

    /// Makes the call that a model asks for.
    pub(crate) async fn call_for_model(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tool: &str,
        parameters: Value,
    ) -> Result<Result<Value, CallFailure>, Stop> {
        let mut addressed = parameters.clone();
        match self.address_for_model(trace, tool, &mut addressed) {
            Ok(questions) => {
                self.call_addressed(trace, playbook, tool, addressed, questions)
                    .await
            }
            // Other people's tools may take more than twins for a DID.
            Err(TwinError::Name(_)) if tool != SEND => {
                self.call_tool(trace, playbook, tool, parameters).await
            }
            Err(TwinError::Name(error)) => Ok(Err(CallFailure {
                kind: "invalid_parameters".into(),
                message: error.to_string(),
            })),
            Err(error) => Err(error.into()),
        }
    }

    /// Makes a call once its names are confirmed. A message always goes to the key that its recipient's name is bound
    /// to; if that name has changed, a copy for the new key waits for the user.
    pub(crate) async fn call_addressed(
        &self,
        trace: &mut Trace,
        playbook: &Adopted,
        tool: &str,
        mut parameters: Value,
        questions: NameQuestions,
    ) -> Result<Result<Value, CallFailure>, Stop> {
        trace.name_questions = questions.unconfirmed;
        let result = self
            .call_tool(trace, playbook, tool, parameters.clone())
            .await;
        trace.name_questions.clear();
        let result = result?;
        if let Some(mut change) = questions.change.filter(|_| tool == SEND && result.is_ok()) {
            change.text +=
                " The message already waits for the key that you know; a yes sends a copy.";
            parameters["to_did"] = json!(change.did);
            trace.name_questions.push(change);
            let copy = self.clearance(trace, tool, &parameters).await;
            trace.name_questions.clear();
            trace.approvals.extend(copy?.ok().flatten());
        }
        Ok(result)
    }

    /// Whether the goal contains every parameter value of a call.
    pub(crate) fn tells_all(
        &self,
        trace: &Trace,
        parameters: &Value,
        wanted: Wanted,
    ) -> Result<bool, TwinError> {
        let book = match parameters.to_string().contains("did:") {
            true => self.name_book(&trace.twin.twin_id)?,
            false => Default::default(),
        };
        let said = book
            .trusted()
            .filter(|(name, _)| has_words(&trace.goal, name));
        let goal = Goal {
            text: &trace.goal,
            named_dids: said.map(|(_, did)| did).collect(),
            is_exact: wanted.risk == Risk::Browses
                || wanted.risk == Risk::Queries && wanted.after_outside_text,
        };
        Ok(goal.contains(parameters))
    }
}

/// Whether `text` is in `goal` as whole words: "Bo" is not in "Bob", nor "/home" in "/home/me".
fn has_exact_words(goal: &str, text: &str) -> bool {
    let joins = |c: char| c.is_ascii_alphanumeric() || "/_-@".contains(c);
    let is_whole = |(at, _)| {
        !goal[..at].trim_end_matches('.').ends_with(joins)
            && !goal[at + text.len()..]
                .trim_start_matches('.')
                .starts_with(joins)
    };
    !text.is_empty() && goal.match_indices(text).any(is_whole)
}

/// As [`has_exact_words`], apart from capitals and final punctuation.
fn has_words(goal: &str, text: &str) -> bool {
    let text = text.to_lowercase();
    has_exact_words(
        &goal.to_lowercase(),
        text.trim().trim_end_matches(['.', '!']),
    )
}

/// Whether `url` is in `goal` letter for letter, and only punctuation follows it.
fn has_url(goal: &str, url: &str) -> bool {
    let ends_there = |(at, _): (usize, &str)| {
        let rest = goal[at + url.len()..].chars();
        let mut rest = rest.take_while(|c| c.is_ascii_graphic() && !"\"<>`".contains(*c));
        rest.all(|c| ".,;:!?)]'".contains(c))
    };
    has_exact_words(goal, url) && goal.match_indices(url).any(ends_there)
}

/// The user's words, as the source of a call's arguments.
struct Goal<'a> {
    text: &'a str,
    /// The DIDs that its names are bound to.
    named_dids: Vec<&'a str>,
    /// Texts must match letter for letter, because other capitals or punctuation can carry data out.
    is_exact: bool,
}

impl Goal<'_> {
    /// Whether it has every text and number in `parameters`, so that none was made up.
    fn contains(&self, parameters: &Value) -> bool {
        match parameters {
            Value::Null | Value::Bool(_) => true,
            Value::Number(number) => has_words(self.text, &number.to_string()),
            Value::String(did) if self.named_dids.contains(&did.as_str()) => true,
            Value::String(url) if url.contains("://") && !url.trim().contains(' ') => {
                has_url(self.text, url)
            }
            Value::String(text) if self.is_exact || is_did(text) => {
                has_exact_words(self.text, text)
            }
            Value::String(text) => has_words(self.text, text),
            Value::Array(items) => items.iter().all(|item| self.contains(item)),
            Value::Object(fields) => fields.iter().all(|(key, value)| match value {
                // For a flag or null, the key is the only information.
                Value::Null | Value::Bool(_) => has_words(self.text, key),
                _ => self.contains(value),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn goal(text: &str) -> Goal<'_> {
        Goal {
            text,
            named_dids: vec!["did:key:b"],
            is_exact: false,
        }
    }

    #[test]
    fn what_the_goal_does_not_say_was_made_up() {
        let said = goal("Send Bob a message: I am ill, 2 days");
        assert!(said.contains(&json!({"to_did": "did:key:b", "body": "i am ill.", "days": 2})));
        for made_up in [
            json!({"to_did": "did:key:b", "body": "I am very ill"}),
            json!({"to_did": "did:key:c"}),
            json!({"days": 3}),
            json!({"to": "Bo"}),
            json!({"recursive": true}),
            json!({"path": "."}),
        ] {
            assert!(!said.contains(&made_up), "{made_up}");
        }
        assert!(!goal("Delete /home/me/a.txt").contains(&json!("/home/me")));
    }

    #[test]
    fn what_can_carry_data_out_is_compared_exactly() {
        let mut said = goal("Read (https://a.example/Page?id=7). Then search for red kites");
        assert!(said.contains(&json!("https://a.example/Page?id=7")));
        for other in [
            "https://a.example/pAgE?id=7",
            "https://a.example/Page?id=7!.!",
            "https://a.example/Page?id=7 ",
            "https://a.example/Page?id",
            "https://a.example/Page",
        ] {
            assert!(!said.contains(&json!(other)), "{other}");
        }
        said.is_exact = true;
        assert!(said.contains(&json!("red kites")) && !said.contains(&json!("rEd kiTes")));
    }
}
