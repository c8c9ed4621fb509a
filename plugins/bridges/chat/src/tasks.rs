//! The loops that carry out what the machine decides.
//!
//! An outage is waited out. What waiting cannot cure, such as a revoked token or a full disk, ends the program:
//! the node starts it again, and `pagi plugin list` shows the cause if it lasts.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use futures::StreamExt;
use pagi_api::{
    LoggedEvent, Problem,
    approvals::{ApprovalState, Approvals},
    callers::CallerId,
    goal::GoalRequest,
    now_ms,
    schedules::Run,
    twins::Twin,
};
use pagi_bridge::{Fault, Node, NodeError};
use pagi_egress::WebError;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    disk::Ledger,
    machine::{Machine, Request},
    matrix::{Homeserver, MatrixError},
    rooms::{Closed, Sync},
    settings,
    words::{self, Wish},
};

/// Between two tries to reach the node, or to take over from the program before.
const LOCAL_PAUSE: Duration = Duration::from_millis(500);
/// A room that fails so often is given up: it may be on a server that is gone for good.
const VISIT_TRIES: u32 = 6;

/// A loop ends only with a fault.
type Ended = Result<Infallible, Fault>;

/// What the loops share.
pub struct Link {
    /// The bot's homeserver.
    pub server: Homeserver,
    /// The machine.
    pub ledger: Ledger,
    /// The allowed Matrix ids.
    pub people: BTreeSet<String>,
    /// The node.
    pub node: Node,
    /// The twin that answers, if one was named.
    pub twin: Option<String>,
}

fn give_up(fault: &Fault) -> ! {
    tracing::error!("{fault}");
    std::process::exit(1)
}

/// Tries until `call` succeeds or fails for good.
async fn patiently<T, F>(call: impl Fn() -> F) -> Result<T, MatrixError>
where
    F: Future<Output = Result<T, MatrixError>>,
{
    let mut failures = 0;
    loop {
        match call().await {
            Err(error) => wait_out(error, &mut failures).await?,
            done => return done,
        }
    }
}

/// Pauses as long as `error` asks for, or gives it back if that cannot help.
async fn wait_out(error: MatrixError, failures: &mut u32) -> Result<(), MatrixError> {
    let Some(pause) = error.pause(*failures) else {
        return Err(error);
    };
    if *failures == 0 {
        tracing::warn!(%error, "waiting for the homeserver");
    }
    *failures = failures.saturating_add(1);
    sleep(pause).await;
    Ok(())
}

impl Link {
    /// Starts the loops. `first` is the first sync of a new account.
    ///
    /// # Errors
    /// A [`Fault`] if the state cannot be written.
    pub async fn begin(self: Arc<Self>, first: Option<Sync>) -> Result<(), Fault> {
        let installed_ms = now_ms();
        // The program of an earlier installation may still run until this one has started.
        let is_alone = self.take_over(first.as_ref(), installed_ms).await?;
        tokio::spawn(async move {
            let work = async {
                while !is_alone && !self.take_over(first.as_ref(), installed_ms).await? {
                    sleep(LOCAL_PAUSE).await;
                }
                tokio::select! {
                    ended = self.listen() => ended,
                    ended = self.visit() => ended,
                    ended = self.check() => ended,
                    ended = self.work() => ended,
                    ended = self.deliver() => ended,
                    ended = self.follow_approvals() => ended,
                    ended = self.follow_schedules() => ended,
                }
            };
            let Err(fault): Ended = work.await;
            give_up(&fault)
        });
        Ok(())
    }

    async fn take_over(&self, first: Option<&Sync>, now_ms: u64) -> Result<bool, Fault> {
        if !self.ledger.claim().await? {
            return Ok(false);
        }
        let begin = |machine: &mut Machine| {
            if let Some(first) = first {
                machine.installed(self.server.user(), first.next_batch.clone(), now_ms);
            }
            machine.restarted(&self.people);
            if let Some(first) = first {
                machine.invited(first);
            }
            true
        };
        self.ledger.change(begin).await
    }

    async fn listen(&self) -> Ended {
        loop {
            let since = self.ledger.look(Machine::since).await;
            let sync = match patiently(|| self.server.sync(&since, &self.people, None)).await {
                // Strangers can send invites without end, and must not make the bot deaf.
                Err(error @ MatrixError::Web(WebError::TooLarge(_))) => {
                    tracing::warn!(%error, "reading only the rooms where people last wrote");
                    let homes = self.ledger.look(Machine::status).await.rooms;
                    let homes: Vec<String> = homes.into_values().flatten().collect();
                    patiently(|| self.server.sync(&since, &self.people, Some(&homes))).await?
                }
                other => other?,
            };
            let synced = |machine: &mut Machine| machine.synced(&sync, now_ms());
            self.ledger.change(synced).await?;
        }
    }

    async fn visit(&self) -> Ended {
        loop {
            let visit = self.ledger.wait_for(Machine::next_visit).await;
            let (mut failures, mut tries) = (0, 0);
            let entered = loop {
                let entered = self.server.enter(visit.room.as_deref(), &visit.person);
                let error = match entered.await {
                    Ok(room) => break Some(room),
                    Err(error) if error.is(401) => return Err(error.into()),
                    Err(error) => error,
                };
                let is_away = matches!(error, MatrixError::Web(WebError::Unreachable(_)));
                tries += u32::from(!is_away && !error.is(429));
                if tries >= VISIT_TRIES || error.pause(failures).is_none() {
                    tracing::warn!(%error, person = visit.person, "no room; they can invite the bot");
                    break None;
                }
                wait_out(error, &mut failures).await?;
            };
            let visited = |machine: &mut Machine| machine.visited(visit, entered);
            self.ledger.change(visited).await?;
        }
    }

    async fn check(&self) -> Ended {
        loop {
            let room = self.ledger.wait_for(Machine::next_check).await;
            let audience = patiently(|| self.server.audience(&room, &self.people)).await?;
            let checked = |machine: &mut Machine| machine.checked(&audience);
            self.ledger.change(checked).await?;
        }
    }

    async fn deliver(&self) -> Ended {
        let mut failures = 0;
        loop {
            let (message, room) = self.ledger.wait_for(Machine::next_message).await;
            // Asked before every try: somebody may have been invited during a pause.
            let audience = patiently(|| self.server.audience(&room, &self.people)).await?;
            let clear = |machine: &mut Machine| machine.clear(&message, &room, &audience);
            if !self.ledger.change(clear).await? {
                continue;
            }
            match self.server.send(&room, &message).await {
                Ok(()) => failures = 0,
                Err(error) if error.is(403) || error.is(404) => {
                    tracing::warn!(%error, room, "the bot may not write there");
                    let close = |machine: &mut Machine| machine.close(&room, Closed::Gone);
                    self.ledger.change(close).await?;
                    continue;
                }
                Err(error) if error.is(400) || error.is(413) => {
                    tracing::error!(%error, room, "a message is not sent");
                }
                Err(error) => {
                    wait_out(error, &mut failures).await?;
                    continue;
                }
            }
            let sent = |machine: &mut Machine| machine.sent(&message.id);
            self.ledger.change(sent).await?;
        }
    }

    async fn work(self: &Arc<Self>) -> Ended {
        loop {
            let ready = |machine: &Machine| machine.can_start().then_some(());
            self.ledger.wait_for(ready).await;
            // A request counts as started only once the node is there to take it.
            let Ok(twins) = self.node.get::<Vec<Twin>>("/twins").await else {
                sleep(LOCAL_PAUSE).await;
                continue;
            };
            let twin = settings::pick(&twins, self.twin.as_deref());
            let twin = twin.map(|twin| twin.twin_id.clone());
            let Some(request) = self.ledger.change(Machine::start).await? else {
                continue;
            };
            let link = self.clone();
            tokio::spawn(async move {
                let answers = match link.answer(&request, twin).await {
                    Ok(answers) => answers,
                    Err(NodeError::Problem(problem)) => vec![problem.detail],
                    Err(NodeError::Unreachable(_)) => vec![words::INTERRUPTED.into()],
                };
                let ended = |machine: &mut Machine| machine.ended(&request, &answers);
                if let Err(fault) = link.ledger.change(ended).await {
                    give_up(&fault);
                }
            });
        }
    }

    /// Has the node do a request; gives what to answer.
    async fn answer(
        &self,
        request: &Request,
        twin: Option<String>,
    ) -> Result<Vec<String>, NodeError> {
        let text = match (&request.wish, twin) {
            (Wish::Reply(text), _) => text.clone(),
            (Wish::Approvals, _) => {
                let Approvals { mut calls, .. } = self.node.get("/approvals").await?;
                calls.retain(|call| call.state == ApprovalState::Waiting);
                if !calls.is_empty() {
                    let shown = calls.iter().rev().map(|call| words::approval(call).0);
                    return Ok(shown.collect());
                }
                words::NOTHING_WAITS.into()
            }
            (Wish::Decide(id, decision), _) => {
                let (path, body) = (format!("/approvals/{id}"), json!({"decision": decision}));
                words::settled(&self.node.post(&path, &body).await?)
            }
            (_, None) => words::NO_TWIN.into(),
            (Wish::Stop, Some(twin)) => {
                let path = format!("/interact/{twin}/stop");
                self.node.post::<Value>(&path, &json!({})).await?;
                words::STOPPED.into()
            }
            (Wish::Goal(goal), Some(twin)) => self.reach(request, goal, &twin).await?,
        };
        Ok(vec![text])
    }

    /// Runs a goal with the tools and memories of its person. It waits for each approval and then goes on.
    async fn reach(&self, request: &Request, goal: &str, twin: &str) -> Result<String, NodeError> {
        let body = GoalRequest {
            caller: Some(CallerId::Chat(request.person.clone())),
            attended: true,
            conversation: Some(request.conversation()),
            ..GoalRequest::new(goal)
        };
        let call = self
            .node
            .request(Method::POST, &format!("/interact/{twin}"));
        let mut events = Node::events(call.json(&body)).await?;
        while let Some(event) = events.next().await {
            let end = match event.event.as_str() {
                "done" => serde_json::from_str(&event.data).map(|done| words::answer(&done)),
                "problem" => serde_json::from_str(&event.data).map(|why: Problem| why.detail),
                "approval" => {
                    let waits = |machine: &mut Machine| machine.waits(request);
                    if let Err(fault) = self.ledger.change(waits).await {
                        give_up(&fault);
                    }
                    continue;
                }
                _ => continue,
            };
            return Ok(end.unwrap_or_else(|_| words::INTERRUPTED.into()));
        }
        Ok(words::INTERRUPTED.into())
    }

    async fn follow_approvals(&self) -> Ended {
        loop {
            let path = "/events?event_type=action_requested";
            // The list is read after the stream is open, so that no approval falls between them.
            if let Ok(mut events) = Node::events(self.node.request(Method::GET, path)).await {
                while let Ok(Approvals { calls, .. }) = self.node.get("/approvals").await {
                    let listed = |machine: &mut Machine| machine.approvals(&calls);
                    self.ledger.change(listed).await?;
                    if events.next().await.is_none() {
                        break;
                    }
                }
            }
            sleep(LOCAL_PAUSE).await;
        }
    }

    async fn follow_schedules(&self) -> Ended {
        loop {
            let after = self.ledger.look(Machine::last_run).await;
            let path = format!("/events?event_type=schedule_ran&after={after}");
            if let Ok(mut events) = Node::events(self.node.request(Method::GET, &path)).await {
                while let Some(event) = events.next().await {
                    if let Some((seq, at_ms, run)) = ended_run(&event.data) {
                        let ran = |machine: &mut Machine| machine.ran(seq, at_ms, &run);
                        self.ledger.change(ran).await?;
                    }
                }
            }
            sleep(LOCAL_PAUSE).await;
        }
    }
}

/// The place in the log, the time in Unix milliseconds and the run of a `schedule_ran` event.
fn ended_run(data: &str) -> Option<(u64, u64, Run)> {
    let LoggedEvent { seq, event } = serde_json::from_str(data).ok()?;
    let at_ms = event.ts.parse::<jiff::Timestamp>().ok()?.as_millisecond();
    let run = serde_json::from_value(event.payload).ok()?;
    Some((seq, u64::try_from(at_ms).ok()?, run))
}
