//! Tool calls that change something wait here for the user's approval.
//!
//! The call is stored, not the goal. The caller immediately gets an answer that says what is pending. The call
//! runs when the user approves it, even a day and a restart later.

use std::time::Duration;

use jiff::Timestamp;
use pagi_api::{
    approvals::{
        Answer, AnswerApproval, Approval, ApprovalState, Approvals, Effect, Origin, Question,
        ToolRule,
    },
    callers::CallerId,
    now_ms, now_text,
};
use pagi_messages::{Event, EventType, event::from_unix_ms};
use pagi_store::{AuditRecord, Batch, StoreError};
use serde_json::{Value, json};
use tokio::sync::broadcast::error::RecvError;
use uuid::Uuid;

use crate::{PermissionError, Permissions, private::shown, rules::with_rule};

/// Name prefix of the documents that store the calls, by id.
const CALLS: &str = "approvals/";
/// The document with the highest id that a removed call may have had.
const LAST_ID: &str = "approval_last_id";
/// How long a pending call can be answered before it expires.
const LASTS: Duration = Duration::from_secs(24 * 3600);
/// Maximum number of stored calls of the owner, and of MCP clients. Pending ones are evicted last.
const MOST: usize = 200;
/// Maximum number of stored calls of each other caller. Pending ones are never evicted.
const MOST_PER_CALLER: usize = 20;
/// How long an MCP server waits for the user to answer its question.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(300);

/// How often a waiting goal checks whether its approval has expired.
const EXPIRY_CHECK: Duration = Duration::from_secs(60);

fn call_name(id: u64) -> String {
    // Padded to the width of `u64::MAX`, so that names sort in numeric order.
    format!("{CALLS}{id:020}")
}

/// The call's state at `now`: expired if its deadline has passed.
fn at(now: Timestamp, mut approval: Approval) -> Approval {
    let until = approval.expires_at.parse::<Timestamp>();
    if approval.state == ApprovalState::Waiting && until.is_ok_and(|until| until < now) {
        approval.state = ApprovalState::Expired;
    }
    approval
}

/// Whose share of the stored calls a call takes. A call only evicts others of the same share.
fn share(call: &Approval) -> (Option<&CallerId>, bool) {
    (call.provenance.caller.as_ref(), call.origin == Origin::Mcp)
}

impl Permissions {
    /// Pending and past approvals, newest first, and the user's standing rules.
    ///
    /// # Errors
    /// Store errors.
    pub fn approvals(&self) -> Result<Approvals, PermissionError> {
        let now = Timestamp::now();
        let calls = self.store().documents(CALLS)?.into_iter().rev();
        let calls = calls.filter_map(|(_, call)| serde_json::from_value(call).ok());
        Ok(Approvals {
            calls: calls.map(|call| at(now, call)).collect(),
            rules: self.rules()?.into_iter().map(|(_, rule)| rule).collect(),
        })
    }

    /// Stores a call until the user answers. If the same call is already pending, returns that one.
    ///
    /// # Errors
    /// [`PermissionError::TooManyPending`], and store errors.
    pub async fn ask_user(&self, draft: Approval) -> Result<Approval, PermissionError> {
        let (twin_id, tool) = (draft.twin_id.as_str(), draft.tool.as_str());
        let lasts = if draft.question.is_some() {
            QUESTION_TIMEOUT
        } else {
            LASTS
        };
        let _one = self.inner.approving.lock().await;
        let known = self.approvals()?.calls;
        let mut old: Vec<&Approval> = known.iter().rev().collect();
        old.retain(|call| share(call) == share(&draft));
        let same = old.iter().copied().find(|call| {
            let waits = call.state == ApprovalState::Waiting;
            waits
                && (&*call.twin_id, &*call.tool, &call.parameters)
                    == (twin_id, tool, &draft.parameters)
                && (&call.effect, call.origin, call.after_outside_text)
                    == (&draft.effect, draft.origin, draft.after_outside_text)
                && call.names == draft.names
                && draft.question.is_none()
        });
        if let Some(same) = same {
            return Ok(same.clone());
        }
        // Evict calls that are no longer pending first, oldest first.
        let is_pending =
            |call: &&Approval| matches!(call.state, ApprovalState::Waiting | ApprovalState::Begun);
        old.sort_by_key(is_pending);
        let is_owners = draft.provenance.caller.is_none();
        let most = if is_owners { MOST } else { MOST_PER_CALLER };
        old.truncate((old.len() + 1).saturating_sub(most));
        if !is_owners && old.iter().any(is_pending) {
            return Err(PermissionError::TooManyPending(most));
        }
        let now = Timestamp::now();
        let approval = Approval {
            id: self.last_id(&known)? + 1,
            asked_at: now_text(),
            expires_at: (now + lasts).to_string(),
            ..draft.clone()
        };
        let payload = json!({"approval": approval.id, "tool": tool, "state": approval.state});
        let mut event = event_now(EventType::ActionRequested, "approvals", payload);
        event.twin_id = draft.question.is_none().then(|| twin_id.to_owned());
        let mut batch = Batch::new()
            .document(call_name(approval.id), json!(approval))
            .event(event.about(tool));
        for call in old {
            batch = batch.document_gone(call_name(call.id));
        }
        self.store().write(batch).await?;
        Ok(approval)
    }

    /// Records the user's decision on a call or a question.
    ///
    /// `check` runs before a call is approved; if it fails, the call stays pending. An approved call is returned in
    /// the state [`ApprovalState::Begun`]: the caller makes it, and reports the outcome to [`Permissions::finish`].
    ///
    /// # Errors
    /// [`PermissionError::NoApproval`], [`PermissionError::Answered`] if it is no longer pending, the error of
    /// `check`, and store errors.
    pub async fn decide<E, F>(
        &self,
        id: u64,
        answer: AnswerApproval,
        check: impl FnOnce(Approval) -> F,
    ) -> Result<Approval, E>
    where
        E: From<PermissionError> + From<StoreError>,
        F: Future<Output = Result<(), E>>,
    {
        let AnswerApproval {
            decision: answer,
            mut values,
        } = answer;
        // One at a time, so that no call is made twice.
        let _one = self.inner.approving.lock().await;
        let mut approval = self.approval(id)?;
        if approval.state != ApprovalState::Waiting {
            return Err(PermissionError::Answered(id).into());
        }
        let is_yes = matches!(answer, Answer::Once | Answer::Always);
        if let Some(question) = &approval.question {
            for (name, field) in question.schema["properties"]
                .as_object()
                .into_iter()
                .flatten()
            {
                if let Some(default) = field.get("default") {
                    values.entry(name).or_insert_with(|| default.clone());
                }
            }
            approval.state = if is_yes {
                ApprovalState::Done
            } else {
                ApprovalState::Refused
            };
            self.store().write(settled(Batch::new(), &approval)).await?;
            // The values go to the server alone; they are not stored.
            let _ = self.inner.answers.send((id, is_yes.then(|| values.into())));
            return Ok(approval);
        }
        if is_yes {
            check(approval.clone()).await?;
        }
        approval.state = if is_yes {
            ApprovalState::Begun
        } else {
            ApprovalState::Refused
        };
        let mut batch = Batch::new();
        if let Answer::Always | Answer::Never = answer {
            let mut rule = ToolRule {
                tool: approval.tool.clone(),
                twin_id: Some(approval.twin_id.clone()),
                origin: is_yes.then_some(approval.origin),
                caller: approval.provenance.caller.clone().filter(|_| is_yes),
                allowed: is_yes,
                after_outside_text: approval.after_outside_text,
                fingerprint: approval.effect.fingerprint.clone().filter(|_| is_yes),
                ..ToolRule::default()
            };
            batch = with_rule(batch, &mut rule);
        }
        if !is_yes {
            batch = batch.event(refusal_event(&approval));
        }
        // Persist before calling, so that a crash cannot cause a second call.
        self.store().write(settled(batch, &approval)).await?;
        if !is_yes {
            self.inner.settled.notify_waiters();
        }
        Ok(approval)
    }

    /// A batch that refuses the pending calls of `caller`. They stay stored, so that their ids are not given again.
    pub(crate) fn withdrawal(&self, caller: &CallerId) -> Result<Batch, PermissionError> {
        let mut batch = Batch::new();
        for mut call in self.approvals()?.calls {
            if call.state == ApprovalState::Waiting && share(&call).0 == Some(caller) {
                call.state = ApprovalState::Refused;
                batch = settled(batch.event(refusal_event(&call)), &call);
            }
        }
        Ok(batch)
    }

    /// Records the outcome of an approved call: the tool's result, or why it failed.
    ///
    /// # Errors
    /// Store errors.
    pub async fn finish(
        &self,
        mut approval: Approval,
        outcome: Result<Value, String>,
    ) -> Result<Approval, PermissionError> {
        (approval.state, approval.result) = match outcome {
            Ok(result) => (ApprovalState::Done, result),
            Err(failure) => (ApprovalState::Failed, json!(failure)),
        };
        let status = if approval.state == ApprovalState::Done {
            "ok"
        } else {
            "failed"
        };
        let payload = json!({"tool": approval.tool, "status": status, "approval": approval.id});
        let event = event_now(EventType::ToolExecuted, "approvals", payload);
        let event = event.about_twin(&approval.twin_id).about(&approval.tool);
        self.store()
            .write(settled(Batch::new().event(event), &approval))
            .await?;
        self.inner.settled.notify_waiters();
        Ok(approval)
    }

    /// The highest id so far, given the stored calls. An id is never used again, or a late yes could meet another call.
    fn last_id(&self, calls: &[Approval]) -> Result<u64, StoreError> {
        let removed = self.store().document(LAST_ID)?.and_then(|id| id.as_u64());
        Ok(removed
            .max(calls.first().map(|newest| newest.id))
            .unwrap_or(0))
    }

    /// Removes a twin's calls, pending or not, and the rules that are for it alone.
    ///
    /// # Errors
    /// Store errors.
    pub async fn remove_twin(&self, twin_id: &str) -> Result<(), PermissionError> {
        let _one = self.inner.approving.lock().await;
        let calls = self.approvals()?.calls;
        let own = calls.iter().filter(|call| call.twin_id == twin_id);
        let rules = self.rules()?.into_iter();
        let rules = rules.filter(|(_, rule)| rule.twin_id.as_deref() == Some(twin_id));
        let batch = own
            .map(|call| call_name(call.id))
            .chain(rules.map(|(name, _)| name))
            .fold(Batch::new(), Batch::document_gone)
            .document(LAST_ID, self.last_id(&calls)?.into());
        self.store().write(batch).await?;
        self.inner.settled.notify_waiters();
        Ok(())
    }

    /// Puts an MCP server's question to the user; `None` if they decline or do not answer in time.
    pub async fn ask_question(&self, server: &str, question: Question) -> Option<Value> {
        let mut answers = self.inner.answers.subscribe();
        let draft = Approval {
            tool: server.to_owned(),
            effect: Effect {
                server: Some(server.to_owned()),
                ..Effect::default()
            },
            question: Some(question),
            ..Approval::default()
        };
        let asked = self.ask_user(draft).await.ok()?;
        let answer = async {
            loop {
                match answers.recv().await {
                    Ok((id, values)) if id == asked.id => return values,
                    // Answers to other questions were skipped; this one's may still come.
                    Ok(_) | Err(RecvError::Lagged(_)) => {}
                    Err(RecvError::Closed) => return None,
                }
            }
        };
        tokio::time::timeout(QUESTION_TIMEOUT, answer).await.ok()?
    }

    /// Marks calls that were running when the node stopped as failed. Call this at startup.
    ///
    /// # Errors
    /// Store errors.
    pub async fn fail_interrupted_calls(&self) -> Result<(), PermissionError> {
        for mut call in self.approvals()?.calls {
            if call.state == ApprovalState::Begun {
                call.state = ApprovalState::Failed;
                call.result =
                    json!("the node stopped during the call; whether it was done is not known");
                self.store().write(settled(Batch::new(), &call)).await?;
            }
        }
        Ok(())
    }

    /// Waits until a call is done, has failed, is refused or has expired.
    ///
    /// # Errors
    /// [`PermissionError::NoApproval`], and store errors.
    pub async fn await_approval(&self, id: u64) -> Result<Approval, PermissionError> {
        loop {
            let settled = self.inner.settled.notified();
            let approval = self.approval(id)?;
            if !matches!(
                approval.state,
                ApprovalState::Waiting | ApprovalState::Begun
            ) {
                return Ok(approval);
            }
            let _ = tokio::time::timeout(EXPIRY_CHECK, settled).await;
        }
    }

    /// One call in its current state.
    ///
    /// # Errors
    /// [`PermissionError::NoApproval`], and store errors.
    pub fn approval(&self, id: u64) -> Result<Approval, PermissionError> {
        let known = self.store().document(&call_name(id))?;
        let known = known.and_then(|known| serde_json::from_value(known).ok());
        Ok(at(
            Timestamp::now(),
            known.ok_or(PermissionError::NoApproval(id))?,
        ))
    }
}

/// Adds the call's current state and an audit record of it to `batch`.
fn settled(batch: Batch, approval: &Approval) -> Batch {
    let detail = json!({"approval": approval.id, "state": approval.state,
        "result": shown(&approval.tool, &approval.result)});
    let audit = AuditRecord::new(now_text(), "user", "approval", "answered");
    batch
        .document(call_name(approval.id), json!(approval))
        .audit(audit.about(&approval.tool).with_detail(detail))
}

/// The event that notifies the pages that show a call that it was refused.
fn refusal_event(call: &Approval) -> Event {
    let payload = json!({"approval": call.id, "tool": call.tool, "state": call.state});
    event_now(EventType::ActionRequested, "approvals", payload).about_twin(&call.twin_id)
}

/// An event with the current time and a fresh id.
fn event_now(kind: EventType, source: &str, payload: Value) -> Event {
    Event::new(
        Uuid::new_v4(),
        from_unix_ms(now_ms()),
        kind,
        source,
        payload,
    )
}
