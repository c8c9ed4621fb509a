//! What a finished goal teaches, and how that reaches the swarm.

use std::{collections::BTreeSet, time::Instant};

use pagi_api::{
    goal::{StepKind, StepStatus},
    now_ms,
};
use pagi_messages::{Did, Verified};
use pagi_playbook::{Artifact, Evidence};
use uuid::Uuid;

use crate::{
    TwinError,
    execution::Execution,
    outcome::Outcome,
    reflection::{Finished, Lesson, reflect},
    vocabulary::{known_words, spoken_words},
};

impl Execution<'_> {
    /// Publishes what the goal teaches, and gives the artifact's CID. Only a goal of which the planner was sure
    /// teaches, since nobody has judged the others.
    pub(crate) async fn teach(&mut self, outcome: &Outcome) -> Result<Option<String>, TwinError> {
        let start = Instant::now();
        // No lesson is drawn from a goal that a stop order interrupted.
        if !self.trace.is_remembered() || self.mind.stopped(Some(&self.trace.twin.did)).is_some() {
            return Ok(None);
        }
        let lesson = self.lesson(outcome)?;
        let (status, detail) = match (&lesson, self.analysis.sure_call()) {
            (Some(lesson), _) => (StepStatus::Ok, lesson.critique.as_str()),
            (None, Some(_)) => (StepStatus::Skipped, "nothing the playbook does not know"),
            (None, None) => (
                StepStatus::Skipped,
                "only one call of which the planner is sure teaches",
            ),
        };
        self.trace
            .step(StepKind::Reflection, "lesson", status, detail, start);
        match lesson {
            Some(lesson) => self.publish(outcome, lesson).await,
            None => Ok(None),
        }
    }

    fn lesson(&self, outcome: &Outcome) -> Result<Option<Lesson>, TwinError> {
        let (state, tools) = (&self.playbook.state, &self.analysis.tools);
        let (Some(call), [executed]) = (self.analysis.sure_call(), outcome.calls.as_slice()) else {
            return Ok(None);
        };
        let Some(tool) = tools
            .iter()
            .find(|tool| tool.name == call.tool && tool.name == executed.tool)
        else {
            return Ok(None);
        };
        let finished = Finished {
            goal: &self.trace.goal,
            call,
            only_reads: tool.read_only && self.trace.attachments.is_empty(),
            failure: executed.result.as_ref().err(),
            is_completed: outcome.is_completed(),
            case: self.analysis.case(),
            vocabulary: &known_words(tools, state),
            spoken: &spoken_words(tools.iter().map(|tool| tool.description.as_str())),
        };
        let (Some(mut lesson), Ok(author)) = (
            reflect(&finished, state),
            self.trace.twin.did.parse::<Did>(),
        ) else {
            return Ok(None);
        };
        // Each author, and each node, has one vote: repeating it would change nothing.
        let twins = self.mind.twins()?;
        let household: BTreeSet<Did> = twins
            .iter()
            .filter_map(|twin| twin.did.parse().ok())
            .collect();
        lesson.delta.counts.retain(|count| {
            let mut speakers = state.speakers(&count.target);
            !state.has_said(&author, count)
                && !speakers.any(|other| *other != author && household.contains(other))
        });
        Ok(Some(lesson).filter(|lesson| !lesson.delta.is_empty()))
    }

    /// Signs `lesson` and gives it to the swarm. The CID of its artifact, unless that failed.
    async fn publish(
        &mut self,
        outcome: &Outcome,
        lesson: Lesson,
    ) -> Result<Option<String>, TwinError> {
        let (start, twin) = (Instant::now(), &self.trace.twin);
        let identity = self.mind.keys().twin(&twin.twin_id, &twin.did)?;
        let artifact = Artifact {
            twin_id: twin.twin_id.clone(),
            base: self.playbook.head,
            critique: lesson.critique,
            delta: lesson.delta,
            evidence: Evidence {
                status: if outcome.is_completed() {
                    "completed"
                } else {
                    "failed"
                }
                .to_owned(),
                steps: 1,
                tools: outcome.calls.iter().map(|call| call.tool.clone()).collect(),
                ..Evidence::default()
            },
            timestamp: now_ms(),
            nonce: Uuid::new_v4().to_string(),
        };
        let published = self
            .mind
            .inner
            .collective
            .publish(Verified::sign(&identity, artifact)?)
            .await;
        let (name, status, detail) = match &published {
            Ok(cid) => (
                cid.to_string(),
                StepStatus::Ok,
                format!("signed by {}", identity.did()),
            ),
            Err(error) => ("artifact".to_owned(), StepStatus::Failed, error.to_string()),
        };
        self.trace
            .step(StepKind::Artifact, &name, status, &detail, start);
        Ok(published.ok().map(|cid| cid.to_string()))
    }
}
