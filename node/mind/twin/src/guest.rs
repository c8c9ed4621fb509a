//! What a node offers to other nodes, and what they get to see of its goals.
//!
//! A goal of another node runs through the same executive and the same ethics gate as the user's own.
//! [`pagi_permission::Access`] says which tools and memories it gets.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering},
};

use pagi_api::{approvals::Origin, callers::CallerId, tools::ToolInfo};
use pagi_policy::{Subject, Verdict};

use crate::{
    error::TwinError,
    mind::Mind,
    vocabulary::{known_words, shareable_terms, tool_words},
};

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

    /// The tools of `twin_id` that are open to tasks of other nodes.
    ///
    /// # Errors
    /// Store errors.
    pub async fn task_tools(&self, twin_id: &str) -> Result<Vec<ToolInfo>, TwinError> {
        // Every node's tasks get the same tools.
        let any = CallerId::Task(String::new());
        let access = self.permissions().access(Origin::Peer, Some(any))?;
        let mut tools = self.catalog(twin_id).await;
        tools.retain(|tool| access.may_call(&tool.name, !tool.read_only));
        Ok(tools)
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
