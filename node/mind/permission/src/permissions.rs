//! The handle that owns the mode, the rules and the approvals.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use pagi_api::{
    approvals::{Approval, Origin},
    callers::{Mark, Marks},
};
use pagi_store::Store;
use serde_json::Value;
use tokio::sync::{Notify, broadcast};

use crate::{
    CallFacts, Mode, Permission, PermissionError, Risk, Wanted, draft, policy::permission,
};

/// How long an MCP client's conversation is assumed to last, since the node cannot see it end.
const CLIENT_MEMORY: Duration = Duration::from_secs(3600);
/// Tools that give an MCP client text from strangers.
const READ_OUTSIDE_TEXT: [&str; 2] = ["didcomm_get_inbox", "ipfs_cat"];

/// A cloneable handle to a node's rules and approvals. Make one per store.
#[derive(Clone)]
pub struct Permissions {
    pub(crate) inner: Arc<Inner>,
}

pub(crate) struct Inner {
    store: Store,
    pub(crate) mode: Mode,
    /// The tools that are open to tasks of other nodes.
    pub(crate) task_tools: BTreeSet<String>,
    /// Held while an approval is created or decided, and while a caller is changed.
    pub(crate) approving: tokio::sync::Mutex<()>,
    /// Notified when a pending approval is settled.
    pub(crate) settled: Notify,
    /// Answers to questions of MCP servers, by approval id.
    pub(crate) answers: broadcast::Sender<(u64, Option<Value>)>,
    /// When an MCP client was last shown outside text.
    client_read_at: Mutex<Option<Instant>>,
}

impl Permissions {
    /// The rules and approvals in `store`. `mode` applies where no rule does. `task_tools` are open to tasks of
    /// other nodes.
    #[must_use]
    pub fn new(store: Store, mode: Mode, task_tools: BTreeSet<String>) -> Self {
        let inner = Inner {
            store,
            mode,
            task_tools,
            approving: tokio::sync::Mutex::default(),
            settled: Notify::new(),
            answers: broadcast::Sender::new(16),
            client_read_at: Mutex::default(),
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    pub(crate) fn store(&self) -> &Store {
        &self.inner.store
    }

    /// Decides on a call in a goal. `rule` is what [`Permissions::tool_rule`] says.
    #[must_use]
    pub fn evaluate(&self, rule: Option<bool>, wanted: Wanted) -> Permission {
        permission(self.inner.mode, rule, wanted)
    }

    /// Decides on a call that was only guessed from a goal. Only a rule grants it.
    ///
    /// # Errors
    /// Store errors.
    pub fn evaluate_guess(
        &self,
        call: &Approval,
        wanted: Wanted,
    ) -> Result<Permission, PermissionError> {
        let rule = self.tool_rule(call)?;
        let wanted = Wanted {
            risk: Risk::Acts,
            ..wanted
        };
        Ok(match self.evaluate(rule, wanted) {
            // The mode `auto` does not act on a guess.
            Permission::Granted if rule.is_none() => Permission::Ask,
            decision => decision,
        })
    }

    /// Decides on an MCP client's direct call. Also returns the call as the user would be shown it.
    ///
    /// # Errors
    /// Store errors.
    pub fn evaluate_client_call(
        &self,
        twin_id: &str,
        tool: &str,
        parameters: &Value,
        facts: Option<CallFacts>,
    ) -> Result<(Approval, Permission), PermissionError> {
        let (mut call, mut wanted) = draft(twin_id, tool, parameters, facts);
        let marks = self.client_marks();
        if READ_OUTSIDE_TEXT.contains(&tool) {
            self.show_client(&[Mark::Tool { name: tool.into() }].into());
        }
        call.after_outside_text = !marks.is_empty() && wanted.risk == Risk::Acts;
        wanted.after_outside_text = call.after_outside_text;
        call.origin = Origin::Mcp;
        call.provenance.marks = marks;
        let decision = self.evaluate(self.tool_rule(&call)?, wanted);
        Ok((call, decision))
    }

    /// Checks an MCP client's call that needs no approval, such as giving a goal. Only a rule can deny it.
    ///
    /// # Errors
    /// [`PermissionError::Denied`], and store errors.
    pub fn check_not_blocked(
        &self,
        twin_id: &str,
        tool: &str,
        parameters: &Value,
    ) -> Result<(), PermissionError> {
        let (mut call, _) = draft(twin_id, tool, parameters, None);
        call.origin = Origin::Mcp;
        let is_blocked = self.tool_rule(&call)? == Some(false);
        let denial = Permission::Never.denial(tool).filter(|_| is_blocked);
        denial.map_or(Ok(()), |reason| Err(PermissionError::Denied(reason)))
    }

    /// The marks of what an MCP client writes: one if a client was recently shown outside text.
    #[must_use]
    pub fn client_marks(&self) -> Marks {
        let read_at = self.inner.client_read_at.lock();
        let read_at = read_at.unwrap_or_else(PoisonError::into_inner);
        let recent = read_at.filter(|at| at.elapsed() < CLIENT_MEMORY);
        recent.map(|_| Mark::Client).into_iter().collect()
    }

    /// Records that an MCP client is shown a text with these marks.
    pub fn show_client(&self, marks: &Marks) {
        if !marks.is_empty() {
            let read_at = self.inner.client_read_at.lock();
            *read_at.unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        }
    }

    /// Checks that nothing has come to forbid a call since the user was asked. `facts` describe its tool now.
    ///
    /// # Errors
    /// [`PermissionError::ToolChanged`], [`PermissionError::Denied`], and store errors.
    pub fn recheck(
        &self,
        asked: &Approval,
        facts: Option<CallFacts>,
    ) -> Result<(), PermissionError> {
        let (now, wanted) = draft(&asked.twin_id, &asked.tool, &asked.parameters, facts);
        if now.effect != asked.effect {
            return Err(PermissionError::ToolChanged);
        }
        let decision = self.evaluate(self.tool_rule(asked)?.or(Some(true)), wanted);
        match decision.denial(&now.tool) {
            Some(reason) => Err(PermissionError::Denied(reason)),
            None => Ok(()),
        }
    }
}
