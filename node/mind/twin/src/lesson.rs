//! What a finished goal teaches, and how that reaches the swarm.

use std::{collections::BTreeSet, time::Instant};

use pagi_api::{
    goal::{StepKind, StepStatus},
    now_ms,
};
use pagi_messages::{Did, Verified};
use pagi_playbook::Artifact;
use uuid::Uuid;

use crate::{
    Mind, TwinError,
    about::covers,
    evidence,
    executive::Outcome,
    planner::{self, ToolInfo},
    ports::Adopted,
    reflection::{Finished, Lesson, reflect, shareable_terms},
    trace::Trace,
};

/// What `outcome` teaches, if anything. `household` are the twins of this node, which share one vote.
pub(crate) fn reflect_on(
    trace: &mut Trace,
    playbook: &Adopted,
    tools: &[ToolInfo],
    outcome: &Outcome,
    household: &BTreeSet<Did>,
) -> Option<Lesson> {
    let start = Instant::now();
    let vocabulary = planner::known_words(tools, &playbook.state);
    let keywords = shareable_terms(&trace.goal, &vocabulary);
    let reading: BTreeSet<String> = tools
        .iter()
        .filter(|tool| tool.read_only)
        .map(|tool| tool.name.clone())
        .collect();
    let finished = Finished {
        goal: &trace.goal,
        case: outcome
            .case
            .as_deref()
            .filter(|_| outcome.judged.reached || outcome.whole),
        failed_case: trace.failed_case.as_deref(),
        calls: &outcome.calls,
        templates: &outcome.templates,
        judged: &outcome.judged,
        teaches: outcome.whole && covers(&trace.goal, tools, outcome, &keywords),
        vocabulary: &vocabulary,
        spoken: &planner::spoken_words(tools.iter().map(|tool| tool.description.as_str())),
        reading: &reading,
    };
    let mut lesson = reflect(&finished, &playbook.state);
    // Each author, and each node, has one vote: repeating it would change nothing.
    if let Ok(author) = trace.twin.did.parse::<Did>()
        && let Some(lesson) = &mut lesson
    {
        let counts = &mut lesson.delta.counts;
        counts.retain(|count| {
            let mut speakers = playbook.state.speakers(&count.target);
            !playbook.state.has_said(&author, count)
                && !speakers.any(|other| *other != author && household.contains(other))
        });
    }
    let lesson = lesson.filter(|lesson| !lesson.delta.is_empty());
    let (status, detail) = match &lesson {
        Some(lesson) => (StepStatus::Ok, lesson.critique.clone()),
        None => (
            StepStatus::Skipped,
            "nothing the playbook does not know".to_owned(),
        ),
    };
    trace.step(StepKind::Reflection, "lesson", status, &detail, start);
    lesson
}

impl Mind {
    /// Signs `lesson` and gives it to the swarm. The CID of its artifact, unless that failed.
    pub(crate) async fn publish(
        &self,
        trace: &mut Trace,
        (playbook, tools): (&Adopted, &[ToolInfo]),
        outcome: &Outcome,
        lesson: Lesson,
    ) -> Result<Option<String>, TwinError> {
        let start = Instant::now();
        let identity = self.inner.keys.twin(&trace.twin.twin_id, &trace.twin.did)?;
        let has_memories = self.store().memory_count(&trace.twin.twin_id)? > 1;
        let evidence = evidence::gather(
            &trace.goal,
            (playbook, tools, has_memories),
            outcome,
            &lesson,
            identity.did(),
        );
        let artifact = Artifact {
            twin_id: trace.twin.twin_id.clone(),
            base: playbook.head,
            critique: lesson.critique,
            delta: lesson.delta,
            evidence,
            timestamp: now_ms(),
            nonce: Uuid::new_v4().to_string(),
        };
        let signed = Verified::sign(&identity, artifact)?;
        match self.inner.collective.publish(signed).await {
            Ok(cid) => {
                let cid = cid.to_string();
                let detail = format!("signed by {}", identity.did());
                trace.published(&cid, &detail, start).await?;
                Ok(Some(cid))
            }
            Err(error) => {
                let detail = error.to_string();
                trace.step(
                    StepKind::Artifact,
                    "artifact",
                    StepStatus::Failed,
                    &detail,
                    start,
                );
                Ok(None)
            }
        }
    }
}
