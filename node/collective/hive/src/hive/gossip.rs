//! Handles incoming gossip.

use std::sync::{MutexGuard, PoisonError};

use pagi_api::{budget::Kind, now_ms};
use pagi_election::ElectionMessage;
use pagi_messages::{Coordination, Did, Event, EventType, Verified, event::from_unix_ms};
use pagi_playbook::canary;
use pagi_store::{Batch, StoreError};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use uuid::Uuid;

use super::{Hive, clocks, outcomes};
use crate::{
    catchup, election,
    error::HiveError,
    inbox::{self, Judgement, Rejection},
    library,
    ports::Topic,
};

/// Bytes of a message's key in the sync log.
const LOG_KEY_BYTES: u64 = 96;
/// Bytes that the MO logs when it refuses an artifact.
const REFUSAL_BYTES: u64 = 1024;

/// Bytes that accepting a message stores, apart from its event.
fn logged_bytes(message: &Coordination, data: &[u8]) -> u64 {
    let entry = pagi_store::file_bytes(data.len() as u64 + LOG_KEY_BYTES);
    match message {
        Coordination::ArtifactPublished { .. } => entry + REFUSAL_BYTES,
        message if catchup::is_kept(message) => entry,
        _ => 0,
    }
}

impl Hive {
    /// Handles a gossip message. Returns the verdict for gossipsub.
    pub async fn gossip(&self, topic: Topic, publisher: &str, data: &[u8]) -> Judgement {
        let now = now_ms();
        let judged = match topic {
            Topic::Election => match inbox::election(publisher, data, now) {
                Err(rejection) => return self.turned_away(publisher, &rejection, now),
                Ok(message) => {
                    self.clock_heard(message.author(), message.body().timestamp(), now);
                    self.election_message(message).await
                }
            },
            Topic::Coordination => match inbox::coordination(publisher, data, now) {
                Err(rejection) => return self.turned_away(publisher, &rejection, now),
                Ok(message) => {
                    self.clock_heard(message.author(), message.body().timestamp(), now);
                    let acted = self.coordination(message, data, now).await;
                    acted.map(|()| Judgement::Accept)
                }
            },
        };
        judged.unwrap_or_else(|error| Judgement::Ignore(error.to_string()))
    }

    /// The gossipsub verdict for a rejected message. One that is too old or too new also gives a clock sample.
    pub(super) fn turned_away(
        &self,
        publisher: &str,
        rejection: &Rejection,
        now: u64,
    ) -> Judgement {
        if let Some(sent) = rejection.sent_ms(now)
            && let Ok(author) = Did::from_peer_id(publisher)
        {
            self.clock_heard(&author, sent, now);
        }
        rejection.judgement()
    }

    /// Compares this machine's clock, that shows `now`, with that of a message's author.
    pub(super) fn clock_heard(&self, author: &Did, sent: u64, now: u64) {
        let since = self.running_ms();
        let found = self.clocks().heard(author, sent, now, since);
        if let Some(difference) = found {
            tracing::warn!(
                "{difference}. Nodes whose clocks are more than two minutes apart do not hear each \
                 other: set the clock, for example with `timedatectl set-ntp true`"
            );
        }
    }

    pub(super) fn clocks(&self) -> MutexGuard<'_, clocks::Clocks> {
        let clocks = self.inner.clocks.lock();
        clocks.unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn running_ms(&self) -> u64 {
        u64::try_from(self.inner.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// How far this machine's clock is from those of other nodes, in words; none where they agree.
    #[must_use]
    pub fn clock_difference(&self) -> Option<String> {
        let found = self.clocks().found(self.running_ms());
        found.map(|difference| difference.to_string())
    }

    pub(super) async fn election_message(
        &self,
        message: Verified<ElectionMessage>,
    ) -> Result<Judgement, HiveError> {
        let (judged, judgement) = oneshot::channel();
        let message = Box::new(message);
        self.inner
            .election
            .send(election::Command::Message { message, judged })
            .await
            .map_err(|_| HiveError::Closed)?;
        judgement.await.map_err(|_| HiveError::Closed)
    }

    pub(super) async fn coordination(
        &self,
        message: Verified<Coordination>,
        data: &[u8],
        now: u64,
    ) -> Result<(), HiveError> {
        let from = message.author().clone();
        if self.node_heard(&from, now) {
            // In a small swarm every node greets a newcomer; in a large one that would be a message storm. A
            // node that did not know this peer may be missing others too, so it requests a roll.
            if self.view(|view| view.is_small()) {
                self.inner.greet.notify_one();
            }
            self.inner.roll_wanted.notify_one();
        }
        self.act_on(message, from, data, now).await
    }

    /// Acts on a message, whether it arrived by gossip or by sync. One that its author has no storage budget
    /// for is an error, so it is neither logged nor forwarded.
    pub(crate) async fn act_on(
        &self,
        message: Verified<Coordination>,
        from: Did,
        data: &[u8],
        now: u64,
    ) -> Result<(), HiveError> {
        let (budgets, peer) = (self.inner.store.budgets(), Kind::Peer.named(&from));
        let logged = logged_bytes(message.body(), data);
        if logged > 0 {
            budgets.charge(&peer, logged).map_err(StoreError::from)?;
        }
        let acted = self
            .carry_out(message.body().clone(), from, data, now)
            .await;
        acted.inspect_err(|_| budgets.refund(&peer, logged))
    }

    /// Logs an event that the node `from` caused, within that node's storage budget.
    pub(super) async fn log_for(&self, from: &Did, event: Event) -> Result<(), StoreError> {
        let (peer, batch) = (Kind::Peer.named(from), Batch::new().event(event));
        self.inner.store.write_for(&peer, batch).await.map(drop)
    }

    async fn carry_out(
        &self,
        message: Coordination,
        from: Did,
        data: &[u8],
        now: u64,
    ) -> Result<(), HiveError> {
        let command = match message {
            Coordination::TwinOnline(presence) => {
                return self.twin_heard(&from, presence, data, now).await;
            }
            Coordination::SharedEvent {
                id,
                event_type,
                payload,
                ..
            } => {
                if let EventType::Custom(_) = event_type {
                    let mut event = self.event(event_type, payload).about(from.to_string());
                    event.id = id.chars().take(128).collect();
                    self.log_for(&from, event).await?;
                }
                return Ok(());
            }
            Coordination::TaskBroadcast { task, .. } => {
                let event = self.event(EventType::TaskBroadcast, json!({"task": task}));
                self.log_for(&from, event.about(from.to_string())).await?;
                return Ok(());
            }
            Coordination::NodeOnline { heads, .. } => {
                self.view(|view| view.keep(&from, None, data, now));
                library::Command::HeadsAnnounced { heads, from }
            }
            Coordination::PlaybookUpdate { cid, .. } => library::Command::HeadsAnnounced {
                heads: vec![cid],
                from,
            },
            Coordination::ArtifactPublished { cid, .. } => {
                library::Command::ArtifactAnnounced { cid, from }
            }
            Coordination::CanaryOpened {
                trial,
                artifacts,
                bar,
                until,
                ..
            } => library::Command::TrialAnnounced {
                offer: canary::Offer {
                    id: trial,
                    artifacts,
                    bar,
                    until_ms: until,
                },
                from,
            },
            Coordination::CanaryOutcomes {
                trial,
                before,
                since,
                ..
            } => library::Command::OutcomesHeard {
                trial,
                report: canary::Report {
                    before: outcomes(before),
                    since: outcomes(since),
                },
                from,
            },
            Coordination::ArtifactRefused {
                cid, gate, reason, ..
            } => library::Command::ArtifactRefused {
                cid,
                refused: (gate, reason),
                from,
            },
        };
        self.tell_library(command).await
    }

    pub(super) async fn tell_library(&self, command: library::Command) -> Result<(), HiveError> {
        self.inner
            .library
            .send(command)
            .await
            .map_err(|_| HiveError::Closed)
    }

    pub(super) fn event(&self, kind: EventType, payload: Value) -> Event {
        Event::new(
            Uuid::new_v4(),
            from_unix_ms(now_ms()),
            kind,
            "swarm",
            payload,
        )
    }

    /// Records the claim of `node` that `twin` belongs to it.
    pub(super) fn author_heard(&self, twin: &Did, node: &Did, heard_ms: u64) {
        let authors = self.inner.authors.lock();
        let mut authors = authors.unwrap_or_else(PoisonError::into_inner);
        authors.heard(twin, node, heard_ms);
    }
}
