//! A twin's automatic replies: to pings, to protocol queries, and to research questions from allowed senders.
//!
//! A research question runs as a goal of the twin, with the tools that are open to the sender and the twin's own
//! ethics gate. The question stays unread in the inbox until it is answered, so that it survives a restart.

use std::time::Duration;

use pagi_api::{goal::GoalStatus, now_ms, now_text};
use pagi_didcomm::{
    Content, DiscoverFeatures, Headers, Message, Packing, ProblemReport, Research, TrustPing,
    protocols::research::{self, Decline, Finding, Proposal},
};
use pagi_messages::{Did, SigningIdentity};
use pagi_store::{AuditRecord, Batch, InboxMessage, OutboxMessage, TwinRecord};
use serde_json::json;
use uuid::Uuid;

use super::{ANSWER_LIFE_S, ANSWERED_UP_TO, Address, LIFE_S, MOST_MESSAGES};
use crate::{Mail, MailError};

/// Longest answer to a research question, bytes.
const MAX_FINDING: usize = 32 * 1024;
/// How long one research question may take.
const RESEARCH_TIME: Duration = Duration::from_secs(300);

/// A received message that may need a reply.
pub(super) struct Asked<'a> {
    pub(super) twin: &'a TwinRecord,
    pub(super) identity: &'a SigningIdentity,
    pub(super) message: &'a Message,
    /// The reply address. Without one, no reply is sent.
    pub(super) sender: Option<Address>,
    /// Whether the sender's research questions are answered.
    pub(super) allowed: bool,
    pub(super) now_ms: u64,
}

/// How a received message is handled.
#[derive(Default)]
pub(super) struct Answer {
    /// The reply, queued in the same transaction that stores the received message.
    pub(super) outgoing: Option<OutboxMessage>,
    /// The message needs no further attention.
    pub(super) settled: bool,
    /// The message is a research question to work on.
    pub(super) research: bool,
}

impl Mail {
    pub(super) fn answer(&self, asked: &Asked<'_>, content: &Content) -> Result<Answer, MailError> {
        let mut answer = Answer {
            settled: matches!(
                content,
                Content::TrustPing(TrustPing::Ping {
                    response_requested: true
                }) | Content::DiscoverFeatures(DiscoverFeatures::Queries(_))
            ),
            ..Answer::default()
        };
        let Some(sender) = &asked.sender else {
            return Ok(answer);
        };
        let now_s = asked.now_ms / 1000;
        let stopped = self.inner.twins.stopped(Some(&asked.twin.did));
        let mut declined = "";
        if let Content::Research(Research::Propose(proposal)) = content {
            declined = if !asked.allowed {
                "this twin does not answer research questions of yours"
            } else if proposal.deadline.is_some_and(|deadline| deadline <= now_s) {
                "the deadline has passed"
            } else if let Some(stop) = &stopped {
                tracing::info!(%stop, "a research question is declined");
                "this twin was stopped when you asked"
            } else {
                answer.research = true;
                return Ok(answer);
            };
            answer.settled = true;
        } else if stopped.is_some() {
            // The outbox holds a stopped twin's messages, and this reply would be useless by the time it is sent.
            return Ok(answer);
        }
        if self.store().outbox_len()? >= ANSWERED_UP_TO && self.under_way()?.0 >= ANSWERED_UP_TO {
            return Ok(answer);
        }
        let headers = |life_s: u64| {
            let id = Uuid::new_v4().to_string();
            Headers::reply(id, asked.message, asked.identity.did(), now_s)
                .expires_at(now_s.saturating_add(life_s))
        };
        let (message, life_s) = match content {
            Content::TrustPing(TrustPing::Ping {
                response_requested: true,
            }) => (TrustPing::response(headers(ANSWER_LIFE_S)), ANSWER_LIFE_S),
            Content::DiscoverFeatures(DiscoverFeatures::Queries(queries)) => {
                let disclosed = DiscoverFeatures::answer(queries);
                let message = DiscoverFeatures::disclose(headers(ANSWER_LIFE_S), disclosed);
                (message, ANSWER_LIFE_S)
            }
            Content::Research(Research::Propose(_)) => {
                let step = Research::Decline(Decline {
                    reason: declined.to_owned(),
                });
                (step.message(headers(LIFE_S)), LIFE_S)
            }
            // A message of an unsupported protocol is left to the user. An allowed sender gets a problem report
            // that says so.
            Content::Other if asked.allowed => {
                let report = ProblemReport {
                    code: "w.m.msg.unsupported".to_owned(),
                    comment: Some("The type {1} is kept, and not acted upon.".to_owned()),
                    args: vec![asked.message.type_.clone()],
                    escalate_to: None,
                };
                let message = report.about(asked.message, headers(ANSWER_LIFE_S));
                (message, ANSWER_LIFE_S)
            }
            _ => return Ok(answer),
        };
        let outgoing =
            self.outgoing(&asked.twin.twin_id, asked.identity, sender, message, life_s)?;
        answer.outgoing = Some(outgoing);
        Ok(answer)
    }

    /// Builds an outbox message that is due immediately.
    pub(super) fn outgoing(
        &self,
        twin_id: &str,
        identity: &SigningIdentity,
        to: &Address,
        message: Message,
        life_s: u64,
    ) -> Result<OutboxMessage, MailError> {
        let now = now_ms();
        Ok(OutboxMessage {
            packed: to.seal(&message, Packing::HiddenAuthcrypt, identity)?,
            id: message.id,
            twin_id: twin_id.to_owned(),
            to: to.did().to_string(),
            to_url: to.url(),
            msg_type: message.type_,
            created_at: now_text(),
            expires_at_ms: now.saturating_add(life_s.saturating_mul(1000)),
            attempts: 0,
            next_attempt_ms: now,
            last_error: None,
            held_by: None,
            automatic: true,
        })
    }

    /// Researches the questions that an earlier run of the node left unanswered.
    ///
    /// # Errors
    /// [`MailError::Store`].
    pub fn resume_research(&self) -> Result<(), MailError> {
        let kind = format!("{}/1.0/propose", research::PROTOCOL);
        for twin in self.store().list_twins()? {
            let waiting = self.store().inbox(&twin.twin_id, true, MOST_MESSAGES)?;
            for message in waiting {
                if message.msg_type == kind {
                    self.start_research(message);
                }
            }
        }
        Ok(())
    }

    pub(super) fn start_research(&self, question: InboxMessage) {
        let mail = self.clone();
        pagi_api::spawn(async move {
            let Ok(_place) = mail.inner.researching.acquire().await else {
                return;
            };
            if let Err(error) = mail.research(&question).await {
                tracing::warn!(id = question.id, %error, "a research question was not answered");
            }
        });
    }

    async fn research(&self, question: &InboxMessage) -> Result<(), MailError> {
        let twin = self.require(&question.twin_id)?;
        let identity = self.inner.keys.twin(&twin.twin_id, &twin.did)?;
        let proposal: Proposal = serde_json::from_value(question.body.clone())
            .map_err(|error| MailError::Invalid(error.to_string()))?;
        let Some(from) = &question.from else {
            return Ok(());
        };
        let to: Did = from.parse()?;
        let mut goal = proposal.question;
        if let Some(share) = proposal.share {
            goal = format!("{goal}\n{share}");
        }
        let time = proposal.deadline.map_or(RESEARCH_TIME, |deadline| {
            let left = deadline.saturating_sub(now_ms() / 1000);
            Duration::from_secs(left).min(RESEARCH_TIME)
        });
        let done = self.inner.twins.research(&twin.twin_id, &to, goal);
        let (step, verdict) = match tokio::time::timeout(time, done).await {
            Ok(Ok(done)) if done.status == GoalStatus::Completed => {
                let finding = Finding {
                    summary: cut(&done.output),
                    artifact_cid: done.artifact_cid,
                    confidence: None,
                };
                (Research::Finding(finding), "done")
            }
            Ok(Ok(done)) => {
                let reason = cut(&done.output);
                let verdict = if done.status == GoalStatus::Refused {
                    "refused"
                } else {
                    "failed"
                };
                (Research::Decline(Decline { reason }), verdict)
            }
            Ok(Err(error @ (MailError::Invalid(_) | MailError::Stopped(_)))) => {
                let reason = cut(&error.to_string());
                (Research::Decline(Decline { reason }), "refused")
            }
            Ok(Err(error)) => return Err(error),
            Err(_) => {
                let reason = "the deadline has passed".to_owned();
                (Research::Decline(Decline { reason }), "failed")
            }
        };
        let now_s = now_ms() / 1000;
        let mut headers = Headers::new(Uuid::new_v4().to_string(), identity.did(), &to, now_s)
            .expires_at(now_s.saturating_add(LIFE_S));
        headers.thid = Some(question.thid.clone());
        let message = step.message(headers);
        let to = Address::of_twin(&to)?;
        let outgoing = self.outgoing(&twin.twin_id, &identity, &to, message, LIFE_S)?;
        let audit = AuditRecord::new(now_text(), &twin.twin_id, "research_done", verdict)
            .about(from)
            .with_detail(json!({"id": question.id, "thid": question.thid}));
        let batch = Batch::new()
            .read_messages(&twin.twin_id, vec![question.seq])
            .outgoing(outgoing)
            .audit(audit);
        self.store().write(batch).await?;
        self.inner.outbox.notify_one();
        Ok(())
    }
}

fn cut(text: &str) -> String {
    let mut end = text.len().min(MAX_FINDING);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text[..end].to_owned()
}
