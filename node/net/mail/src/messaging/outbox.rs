//! The outbox: retries messages until they are delivered, permanently refused or expired, and records the outcome.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use futures::{
    StreamExt,
    stream::{self, FuturesUnordered},
};
use pagi_api::{SureClock, messages::SentState, now_ms, now_text};
use pagi_messages::{
    Did,
    event::{from_unix_ms, rfc3339},
};
use pagi_store::{AuditRecord, Batch, MessageFate, OutboxMessage, SettledMessage};
use serde_json::json;

use super::{MOST_MESSAGES, letters::RECEIPT};
use crate::{
    Mail, MailError,
    messaging::ReceiveError,
    ports::{Delivered, DeliveryError},
};

/// Maximum number of recipients delivered to concurrently.
const AT_ONCE: usize = 16;
/// Maximum interval between two scans of the outbox.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// Number of attempts after which an undelivered message is retried less often. They take about an hour.
const MANY_TRIES: u32 = 120;
/// Maximum delay between two attempts for one message, in milliseconds (ten minutes).
const LONGEST_WAIT_MS: u64 = 600_000;

/// The outcome of a delivery attempt.
pub(super) enum Tried {
    /// The recipient has stored the message.
    Delivered,
    /// A mailbox holds the message for the recipient.
    Held(String),
    /// The message will be retried, for this reason.
    Waits(String),
    /// Delivery was abandoned, for this reason.
    Refused(String),
}

/// The retry delay after `attempts` attempts, in milliseconds. It starts at one second and doubles up to 30
/// seconds; after many attempts it is five minutes. A message held by every mailbox is retried after ten minutes,
/// as its recipient may be back by then. If only some hold it, the delay doubles up to ten minutes.
fn wait_ms(attempts: u32, held: bool, everywhere: bool) -> u64 {
    let growing = 1_000_u64 << attempts.saturating_sub(1).min(16);
    match held {
        true if everywhere => LONGEST_WAIT_MS,
        true => growing.min(LONGEST_WAIT_MS),
        false if attempts > MANY_TRIES => 300_000,
        false => growing.min(30_000),
    }
}

/// The status text for a message that a mailbox holds.
pub(super) fn held(by: &str) -> String {
    format!("the recipient is away; {by} holds it")
}

/// What is to be done with a message of the outbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Due {
    Wait,
    Try,
    GiveUp,
}

/// What to do with a message at `now_ms`. Expiry is checked against `sure_ms`, a time that has certainly been
/// reached. A delay above the maximum means that the clock was set back, so the message is tried now.
fn due(message: &OutboxMessage, now_ms: u64, sure_ms: u64) -> Due {
    let wait_ms = message.next_attempt_ms.saturating_sub(now_ms);
    if message.expires_at_ms <= sure_ms {
        Due::GiveUp
    } else if wait_ms == 0 || wait_ms > LONGEST_WAIT_MS {
        Due::Try
    } else {
        Due::Wait
    }
}

/// The due messages for one recipient, each with a flag for whether it has expired.
struct Round {
    /// The recipient's DID, or the URL that the messages are posted to.
    place: String,
    messages: Vec<(OutboxMessage, bool)>,
}

impl Mail {
    /// Delivers and retries outbox messages in a loop; never returns. A slow recipient delays only its own
    /// messages.
    pub async fn run_outbox(&self) {
        let mut clock = SureClock::default();
        let mut busy = BTreeSet::new();
        let mut rounds = FuturesUnordered::new();
        loop {
            let now = now_ms();
            let sure = clock.sure(now, Instant::now());
            let pause = match self.rounds(now, sure, &busy) {
                Ok((ready, next)) => {
                    for round in ready {
                        if busy.len() == AT_ONCE {
                            break;
                        }
                        busy.insert(round.place.clone());
                        rounds.push(async move {
                            let place = round.place.clone();
                            if let Err(error) = self.try_round(round).await {
                                tracing::warn!(%error, "the outbox cannot be used");
                                tokio::time::sleep(LONGEST_PAUSE).await;
                            }
                            place
                        });
                    }
                    next.map_or(LONGEST_PAUSE, |next| {
                        Duration::from_millis(next.saturating_sub(now_ms()).max(50))
                    })
                }
                Err(error) => {
                    tracing::warn!(%error, "the outbox cannot be used");
                    LONGEST_PAUSE
                }
            };
            tokio::select! {
                Some(place) = rounds.next() => {
                    busy.remove(&place);
                }
                () = tokio::time::sleep(pause.min(LONGEST_PAUSE)) => {}
                () = self.inner.outbox.notified() => {}
                // Messages that a stop held back may now be due.
                () = self.inner.twins.orders_changed() => {}
            }
        }
    }

    /// Tries every outbox message that is due at `now_ms`, and gives up on expired ones. Messages of stopped twins
    /// wait until the twin resumes. Returns when the next message of a running twin is due.
    ///
    /// # Errors
    /// [`MailError::Store`].
    pub async fn deliver_due(&self, now_ms: u64) -> Result<Option<u64>, MailError> {
        let (ready, _) = self.rounds(now_ms, now_ms, &BTreeSet::new())?;
        let gone: Vec<Result<(), MailError>> = stream::iter(ready)
            .map(|round| self.try_round(round))
            .buffer_unordered(AT_ONCE)
            .collect()
            .await;
        gone.into_iter().collect::<Result<(), _>>()?;
        for message in self.store().outbox()? {
            if !self.is_silenced(&message)? {
                return Ok(Some(message.next_attempt_ms));
            }
        }
        Ok(None)
    }

    /// The due messages grouped by recipient, longest-waiting first, skipping `busy` recipients. Also returns when
    /// the next waiting message is due.
    fn rounds(
        &self,
        now_ms: u64,
        sure_ms: u64,
        busy: &BTreeSet<String>,
    ) -> Result<(Vec<Round>, Option<u64>), MailError> {
        let mut ready: Vec<Round> = Vec::new();
        let mut next = None;
        for message in self.store().outbox()? {
            let place = message.to_url.as_ref().unwrap_or(&message.to);
            if busy.contains(place) {
                continue;
            }
            let what = due(&message, now_ms, sure_ms);
            if what != Due::GiveUp && self.is_silenced(&message)? {
                continue;
            }
            if what == Due::Wait {
                next = next.or(Some(message.next_attempt_ms));
                continue;
            }
            let place = place.clone();
            let one = (message, what == Due::GiveUp);
            match ready.iter_mut().find(|round| round.place == place) {
                Some(round) => round.messages.push(one),
                None => ready.push(Round {
                    place,
                    messages: vec![one],
                }),
            }
        }
        Ok((ready, next))
    }

    /// Tries one recipient's messages in sequence, so that the courier's lookup for the first is reused for the
    /// rest.
    async fn try_round(&self, round: Round) -> Result<(), MailError> {
        for (message, void) in round.messages {
            if void {
                let why = match &message.held_by {
                    Some(by) => format!("{by} held it, and nobody said that it was picked up"),
                    None => message.last_error.clone().unwrap_or_default(),
                };
                self.give_up(&message, MessageFate::Expired, &why).await?;
            } else if !self.is_silenced(&message)? {
                self.attempt(message).await?;
            }
        }
        Ok(())
    }

    /// Whether the twin that wrote a message is stopped.
    fn is_silenced(&self, message: &OutboxMessage) -> Result<bool, MailError> {
        let twin = self.store().get_twin(&message.twin_id)?;
        let did = twin.as_ref().map(|twin| twin.did.as_str());
        Ok(self.inner.twins.stopped(did).is_some())
    }

    /// Makes one delivery attempt for an outbox message, and stores the outcome.
    ///
    /// # Errors
    /// [`MailError::Store`].
    pub(super) async fn attempt(&self, message: OutboxMessage) -> Result<Tried, MailError> {
        let mut safe = false;
        let (tried, held_by, last_error) = match self.transport(&message).await {
            // The mailbox delivers the message when the recipient is back, and the recipient sends a receipt. The
            // message is still retried, because a mailbox may be lost. Receipts are not worth retrying.
            Ok(Delivered::Held { by, everywhere }) if message.msg_type != RECEIPT => {
                safe = everywhere;
                let by = by.to_string();
                (Tried::Held(by.clone()), Some(by), None)
            }
            Ok(_) => {
                let fate = MessageFate::Delivered;
                let done = Batch::new().outgoing_settled(&message.twin_id, &message.id, fate, None);
                self.store().write(done).await?;
                return Ok(Tried::Delivered);
            }
            Err(DeliveryError::Later(why)) => {
                let held_by = message.held_by.clone();
                (Tried::Waits(why.clone()), held_by, Some(why))
            }
            Err(DeliveryError::Never(why)) => {
                self.give_up(&message, MessageFate::Refused, &why).await?;
                return Ok(Tried::Refused(why));
            }
        };
        let attempts = message.attempts.saturating_add(1);
        let waiting = OutboxMessage {
            attempts,
            next_attempt_ms: now_ms().saturating_add(wait_ms(attempts, held_by.is_some(), safe)),
            last_error,
            held_by,
            ..message
        };
        let batch = Batch::new().outgoing_tried(waiting);
        self.store().write(batch).await?;
        Ok(tried)
    }

    async fn give_up(
        &self,
        message: &OutboxMessage,
        fate: MessageFate,
        why: &str,
    ) -> Result<(), MailError> {
        let verdict = if fate == MessageFate::Expired {
            "expired"
        } else {
            "failed"
        };
        tracing::info!(id = message.id, verdict, why, "a message was given up");
        let audit = AuditRecord::new(now_text(), &message.twin_id, "message_sent", verdict)
            .about(&message.to)
            .with_detail(
                json!({"id": message.id, "msg_type": message.msg_type, "reason": why,
                                "attempts": message.attempts}),
            );
        let why = Some(why.to_owned()).filter(|why| !why.is_empty());
        let mut batch = Batch::new().outgoing_settled(&message.twin_id, &message.id, fate, why);
        // Otherwise strangers could fill the audit log with undeliverable receipts.
        if message.msg_type != RECEIPT {
            batch = batch.audit(audit);
        }
        self.store().write(batch).await?;
        Ok(())
    }

    /// Delivers a packed message to its recipient, locally if the recipient is a twin of this node.
    async fn transport(&self, message: &OutboxMessage) -> Result<Delivered, DeliveryError> {
        let (url, packed) = (message.to_url.as_deref(), message.packed.as_str());
        let Ok(to) = &message.to.parse::<Did>() else {
            // The recipient is not a twin, so the swarm cannot find it.
            let url = url.ok_or_else(|| DeliveryError::Never("it has no endpoint".to_owned()))?;
            self.inner.courier.post(url, packed).await?;
            return Ok(Delivered::Stored);
        };
        // The recipient may have rotated its key since.
        let here = self
            .current_did(to)
            .and_then(|did| self.twin_with(did.as_str()))
            .map_err(|error| DeliveryError::Later(error.to_string()))?;
        if here.is_none() {
            let courier = &self.inner.courier;
            return match message.msg_type == RECEIPT {
                true => courier.deliver_quietly(to, packed).await,
                false => courier.deliver(to, url, packed).await,
            };
        }
        match self.receive_message(packed).await {
            Ok(_) | Err(ReceiveError::Replayed) => Ok(Delivered::Stored),
            Err(error) if error.is_passing() => Err(DeliveryError::Later(error.to_string())),
            Err(error) => Err(DeliveryError::Never(error.to_string())),
        }
    }

    /// The delivery status of the newest `limit` messages that a twin sent, oldest first. Automatic replies are
    /// excluded.
    ///
    /// # Errors
    /// [`MailError::UnknownTwin`].
    pub fn sent(&self, twin_id: &str, limit: usize) -> Result<Vec<SentState>, MailError> {
        self.require(twin_id)?;
        let own = |message: &OutboxMessage| message.twin_id == twin_id && !message.automatic;
        let mut under_way = self.store().outbox()?;
        let settled = self.store().settled(twin_id)?;
        // A message may have been settled between the two reads.
        under_way.retain(|message| own(message) && !settled.iter().any(|one| one.id == message.id));
        let mut all: Vec<SentState> = settled.into_iter().map(over).collect();
        all.extend(under_way.into_iter().map(waiting));
        // Without the `Z`, timestamps within the same second also sort correctly.
        all.sort_by_cached_key(|one| one.sent_at.trim_end_matches('Z').to_owned());
        let older = all.len().saturating_sub(limit.min(MOST_MESSAGES));
        Ok(all.split_off(older))
    }
}

/// The state of a message that is still in the outbox.
fn waiting(message: OutboxMessage) -> SentState {
    let (status, reason) = match &message.held_by {
        Some(by) => ("held", Some(held(by))),
        None => ("queued", message.last_error),
    };
    SentState {
        id: message.id,
        to: message.to,
        msg_type: message.msg_type,
        sent_at: message.created_at,
        status: status.to_owned(),
        reason,
        next_try: Some(rfc3339(from_unix_ms(message.next_attempt_ms))),
    }
}

/// The state of a message that is settled.
fn over(message: SettledMessage) -> SentState {
    let status = match message.fate {
        MessageFate::Delivered => "delivered",
        MessageFate::Refused => "refused",
        MessageFate::Expired => "expired",
    };
    SentState {
        id: message.id,
        to: message.to,
        msg_type: message.msg_type,
        sent_at: message.created_at,
        status: status.to_owned(),
        reason: message.reason,
        next_try: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_and_are_longer_where_a_mailbox_holds_the_message() {
        let pause = |tries| wait_ms(tries, false, false);
        let pauses: Vec<u64> = (1..=7).map(pause).collect();
        assert_eq!(pauses, [1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000]);
        assert_eq!((pause(0), pause(u32::MAX)), (1_000, 300_000));
        for tries in [0, 1, 7, u32::MAX] {
            assert_eq!(wait_ms(tries, true, true), 600_000);
        }
        // Where it is missing from a mailbox, it soon comes there.
        let pauses = [1, 2, 10, 11, u32::MAX].map(|tries| wait_ms(tries, true, false));
        assert_eq!(pauses, [1_000, 2_000, 512_000, 600_000, 600_000]);
    }

    #[test]
    fn a_clock_that_is_ahead_for_a_moment_gives_nothing_up() {
        const LATE: u64 = 4 * 24 * 3_600_000;
        let mut message = OutboxMessage {
            id: "m".into(),
            twin_id: "t".into(),
            to: "did:key:z".into(),
            to_url: None,
            msg_type: "a/1.0/b".into(),
            packed: String::new(),
            created_at: String::new(),
            expires_at_ms: LATE - 1,
            attempts: 0,
            next_attempt_ms: 1_000,
            last_error: None,
            held_by: None,
            automatic: false,
        };
        assert_eq!(due(&message, 0, 0), Due::Wait);
        let mut clock = SureClock::default();
        let start = Instant::now();
        clock.sure(0, start);
        let sure = clock.sure(LATE, start + Duration::from_secs(30));
        assert_eq!(due(&message, LATE, sure), Due::Try);
        assert_eq!(due(&message, LATE, LATE), Due::GiveUp);
        // Nor does it wait for days when the clock is right again.
        message.next_attempt_ms = LATE + 1_000;
        assert_eq!(due(&message, 60_000, 60_000), Due::Try);
    }
}
