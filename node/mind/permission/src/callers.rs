//! What the owner has opened to each caller by name.

use pagi_api::{
    approvals::Origin,
    callers::{CallerId, Callers, ChangeCaller, MemoryScope, OWNER, Opened},
    now_text,
};
use pagi_store::{AuditRecord, Batch};
use serde_json::json;

use crate::{
    Access, HARMLESS_TOOLS, PermissionError, Permissions, access::PERSONAL_TOOLS,
    rules::is_orphaned,
};

/// Name prefix of the documents that store what is opened, by caller.
const CALLERS: &str = "callers/";

/// Adds what is now `opened` to `caller`, and an audit record of it, to `batch`.
fn with_opened(batch: Batch, caller: &CallerId, opened: &Opened) -> Batch {
    let name = format!("{CALLERS}{caller}");
    let audit = AuditRecord::new(now_text(), "user", "caller_changed", "allowed");
    let batch = batch.audit(audit.about(caller.to_string()).with_detail(json!(opened)));
    match *opened == Opened::default() {
        true => batch.document_gone(name),
        false => batch.document(name, json!(opened)),
    }
}

impl Permissions {
    /// What a goal of `caller`, or of the owner, may use.
    ///
    /// # Errors
    /// Store errors.
    pub fn access(
        &self,
        origin: Origin,
        caller: Option<CallerId>,
    ) -> Result<Access, PermissionError> {
        // The owner's token can pass on the goal of a visitor that it does not name.
        let is_unnamed = matches!(origin, Origin::Visitor | Origin::Peer);
        let caller = caller.or_else(|| is_unnamed.then(|| CallerId::Token(OWNER.into())));
        let opened = caller.as_ref().map(|caller| self.opened(caller));
        let opened = opened.transpose()?.unwrap_or_default();
        Ok(Access::new(origin, caller, opened))
    }

    /// The memories that a tool shows to the caller of an [`Access`].
    ///
    /// # Errors
    /// Store errors.
    pub fn memories(&self, caller: Option<CallerId>) -> Result<MemoryScope, PermissionError> {
        Ok(match caller {
            None => MemoryScope::default(),
            // The goal's access has settled that this caller does not count as the owner.
            caller => self.access(Origin::Visitor, caller)?.memories(),
        })
    }

    fn opened(&self, caller: &CallerId) -> Result<Opened, PermissionError> {
        if let CallerId::Task(_) = caller {
            return Ok(Opened {
                tools: self.inner.task_tools.clone(),
                is_owner: false,
            });
        }
        let stored = self.store().document(&format!("{CALLERS}{caller}"))?;
        let opened = stored.and_then(|stored| serde_json::from_value(stored).ok());
        Ok(opened.unwrap_or_default())
    }

    /// What is open to callers by default and by name.
    ///
    /// # Errors
    /// Store errors.
    pub fn callers(&self) -> Result<Callers, PermissionError> {
        let stored = self.store().documents(CALLERS)?.into_iter();
        let named = stored.filter_map(|(name, opened)| {
            let caller = name.strip_prefix(CALLERS)?.parse().ok()?;
            Some((caller, serde_json::from_value(opened).ok()?))
        });
        Ok(Callers {
            harmless: HARMLESS_TOOLS.map(str::to_owned).into(),
            personal: PERSONAL_TOOLS.map(str::to_owned).into(),
            tasks: self.inner.task_tools.clone(),
            named: named.collect(),
        })
    }

    /// Opens and closes tools for a caller, and returns what is opened to it now.
    ///
    /// # Errors
    /// [`PermissionError::Denied`] for a change that would have no effect, and store errors.
    pub async fn change_caller(
        &self,
        caller: &CallerId,
        change: ChangeCaller,
    ) -> Result<Opened, PermissionError> {
        let refused = |why: String| Err(PermissionError::Denied(why));
        match caller {
            CallerId::Task(_) => {
                return refused("the tools of tasks are `[work] tools` in config.toml".into());
            }
            CallerId::Contact(_) if change.is_owner == Some(true) => {
                return refused("a contact cannot count as the owner; name its tools".into());
            }
            _ => {}
        }
        let _one = self.inner.approving.lock().await;
        let mut opened = self.opened(caller)?;
        if let Some(tool) = change.revoke.difference(&opened.tools).next() {
            return refused(format!(
                "`{tool}` was not opened to {caller}; `pagi caller list` shows what was"
            ));
        }
        opened.tools.extend(change.allow);
        opened.tools.retain(|tool| !change.revoke.contains(tool));
        opened.is_owner = change.is_owner.unwrap_or(opened.is_owner);
        let batch = with_opened(Batch::new(), caller, &opened);
        self.store().write(batch).await?;
        Ok(opened)
    }

    /// Closes the tools that were among `before` and are gone `now`, so that a later tool of the same name is not
    /// open to any caller.
    ///
    /// # Errors
    /// Store errors.
    pub async fn close_removed_tools(
        &self,
        before: &[String],
        now: &[String],
    ) -> Result<(), PermissionError> {
        let _one = self.inner.approving.lock().await;
        let mut batch = Batch::new();
        for (caller, mut opened) in self.callers()?.named {
            let count = opened.tools.len();
            opened.tools.retain(|name| !is_orphaned(name, before, now));
            if opened.tools.len() < count {
                batch = with_opened(batch, &caller, &opened);
            }
        }
        self.store().write(batch).await?;
        Ok(())
    }

    /// Closes all that was opened to a caller, removes its rules and refuses its pending calls, in one transaction.
    ///
    /// # Errors
    /// Store errors.
    pub async fn forget_caller(&self, caller: &CallerId) -> Result<(), PermissionError> {
        let _one = self.inner.approving.lock().await;
        let mut batch = self.withdrawal(caller)?;
        for (name, rule) in self.rules()? {
            if rule.caller.as_ref() == Some(caller) {
                batch = batch.document_gone(name);
            }
        }
        if self.opened(caller)? != Opened::default() {
            batch = with_opened(batch, caller, &Opened::default());
        }
        self.store().write(batch).await?;
        self.inner.settled.notify_waiters();
        Ok(())
    }
}
