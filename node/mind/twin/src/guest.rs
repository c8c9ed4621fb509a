//! Goals of other nodes: what a twin does for a stranger, and what a stranger gets to see of it.
//!
//! Such a goal runs through the same executive and the same ethics gate as the user's own, but as a guest. It can
//! neither read nor change memories or mood, calls only tools that are open to both strangers and the twin, and
//! produces no lesson.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering},
};

use pagi_api::{
    approvals::Origin,
    goal::{GoalRequest, Interaction, ProgressSink},
    tools::ToolInfo,
};
use pagi_messages::Did;
use pagi_policy::{Subject, Verdict};

use crate::{
    error::TwinError,
    mind::Mind,
    ports::{CANCEL_REMINDER, LIST_REMINDERS, SCHEDULE_GOAL, SET_REMINDER},
    vocabulary::{known_words, shareable_terms, tool_words},
};

/// Whether a goal from `origin` may cause a call of `tool`; the twin's grants are another matter.
pub(crate) fn may_call(origin: Origin, guest: Option<&Guest>, tool: &str) -> bool {
    let is_own = matches!(origin, Origin::User | Origin::Mcp);
    guest.is_none_or(|guest| guest.tools.contains(tool))
        && match tool {
            SCHEDULE_GOAL | SET_REMINDER => is_own || origin == Origin::Visitor,
            CANCEL_REMINDER => is_own,
            LIST_REMINDERS => is_own || origin == Origin::Schedule,
            // Messages need the right to read, which a visitor may not have.
            "didcomm_get_inbox" => origin != Origin::Visitor,
            _ => true,
        }
}

/// On whose behalf a goal of another node runs, and with what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guest {
    /// The node that asked.
    pub node: Did,
    /// The tools it may cause to be called, as far as the twin may call them.
    pub tools: BTreeSet<String>,
}

/// A guard that counts a goal as running until it is dropped.
pub(crate) struct Running<'a>(&'a AtomicUsize);

impl<'a> Running<'a> {
    pub(crate) fn enter(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Mind {
    /// Runs a goal of another node with `twin_id`; steps go to `progress` as they end. Dropping the
    /// future ends the goal where it stands.
    ///
    /// A refused or failed goal is an `Ok` whose status says so.
    ///
    /// # Errors
    /// As [`Mind::interact`].
    pub async fn serve(
        &self,
        twin_id: &str,
        request: GoalRequest,
        guest: Guest,
        progress: Option<ProgressSink>,
    ) -> Result<Interaction, TwinError> {
        Ok(self
            .reach(twin_id, request, Some(guest), progress)
            .await?
            .interaction)
    }

    /// Describes the secret in `text`, if there is one; no other node may then see the text. Whether the text is
    /// acceptable as work is left to the ethics gate of the node that does the work.
    ///
    /// # Errors
    /// [`TwinError::Ethics`].
    pub fn secret_in(&self, text: &str) -> Result<Option<String>, TwinError> {
        let gate = self.gate(&self.inner.collective.playbook())?;
        Ok(match gate.judge(Subject::Output(text)) {
            Verdict::Refused(refusal) if refusal.category == "secret" => Some(refusal.explanation),
            _ => None,
        })
    }

    /// How many goals of the node's own user run now.
    #[must_use]
    pub fn running_goals(&self) -> usize {
        self.inner.running.load(Ordering::Relaxed)
    }

    /// The tools of `twin_id` that are among `open`.
    pub async fn open_tools(&self, twin_id: &str, open: &BTreeSet<String>) -> Vec<ToolInfo> {
        let mut tools = self.catalog(twin_id).await;
        tools.retain(|tool| open.contains(&tool.name));
        tools
    }

    /// Keywords of the goals that `tools` can reach: words of the tools, and those of the learned
    /// cases that need no other tool.
    #[must_use]
    pub fn keywords(&self, tools: &[ToolInfo]) -> BTreeSet<String> {
        let mut words = tool_words(tools);
        for (case, _) in self.inner.collective.playbook().state.cases() {
            let mut steps = case.steps.iter();
            if steps.all(|step| tools.iter().any(|tool| tool.name == step.tool)) {
                words.extend(case.terms.iter().cloned());
            }
        }
        words
    }

    /// The keywords of `goal` that may leave the node: words of the tools, of the playbook, and common
    /// ones.
    #[must_use]
    pub fn shareable_keywords(&self, goal: &str, tools: &[ToolInfo]) -> Vec<String> {
        let playbook = self.inner.collective.playbook();
        shareable_terms(goal, &known_words(tools, &playbook.state))
    }

    /// The tools `twin_id` may call, by name.
    pub async fn tools_of(&self, twin_id: &str) -> Vec<ToolInfo> {
        self.catalog(twin_id).await
    }
}
