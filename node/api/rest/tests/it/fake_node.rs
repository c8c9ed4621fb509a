//! A small node in memory. What a test wants of it, it says in the request: a goal `fail`, a tool
//! `hang`, and so on.

mod api;

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};

use futures::{StreamExt, stream};
use pagi_api::{
    ApiError, EventFilter, EventStream, LoggedEvent, Node, PublishEvent, PublishedEvent, Thing,
    Violation, content::Content, goal::*, membership::*, messages::*, swarm::*, tools::*, twins::*,
    work::*,
};
use pagi_macros::dyn_async;
use pagi_messages::{Event, EventType, event::from_unix_ms};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::{Notify, watch};
use uuid::Uuid;

use crate::fake_content::Counting;

/// The node.
pub struct FakeNode {
    pub twins: Mutex<Vec<Twin>>,
    pub memories: Mutex<Vec<Memory>>,
    pub events: Arc<Mutex<Vec<LoggedEvent>>>,
    pub documents: Mutex<Vec<Value>>,
    /// The calls that change something, and with what.
    pub writes: Mutex<Vec<String>>,
    /// Goals and tool calls that ran to their end.
    pub finished: AtomicUsize,
    /// Event streams being followed.
    pub followers: Arc<AtomicUsize>,
    /// Lets what hangs go on.
    pub release: Notify,
    pub ill: AtomicBool,
    /// Whether measuring waits for `release`.
    pub slow: AtomicBool,
    /// Callers of `metrics` that are being served.
    pub measuring: AtomicUsize,
    grown: watch::Sender<u64>,
}

impl Default for FakeNode {
    fn default() -> Self {
        Self {
            twins: Mutex::default(),
            memories: Mutex::default(),
            events: Arc::default(),
            documents: Mutex::default(),
            writes: Mutex::default(),
            finished: AtomicUsize::default(),
            followers: Arc::default(),
            release: Notify::new(),
            ill: AtomicBool::default(),
            slow: AtomicBool::default(),
            measuring: AtomicUsize::default(),
            grown: watch::Sender::new(0),
        }
    }
}

impl FakeNode {
    pub fn writes(&self) -> Vec<String> {
        self.writes.lock().unwrap().clone()
    }

    pub fn finished(&self) -> usize {
        self.finished.load(Ordering::SeqCst)
    }

    pub fn followers(&self) -> usize {
        self.followers.load(Ordering::SeqCst)
    }

    /// Adds an event to the log.
    pub fn log(&self, kind: EventType, twin_id: Option<&str>, source: &str) -> LoggedEvent {
        let mut events = self.events.lock().unwrap();
        let seq = events.len() as u64 + 1;
        let id = Uuid::from_u128(u128::from(seq));
        let mut event = Event::new(
            id,
            from_unix_ms(seq),
            kind,
            source,
            json!({ "text": "two\r\nlines" }),
        );
        event.twin_id = twin_id.map(str::to_owned);
        let logged = LoggedEvent { seq, event };
        events.push(logged.clone());
        self.grown.send_replace(seq);
        logged
    }

    pub fn wrote(&self, what: &str) {
        self.writes.lock().unwrap().push(what.into());
    }

    async fn pursue(
        &self,
        twin_id: &str,
        request: GoalRequest,
        progress: Option<ProgressSink>,
    ) -> Result<Interaction, ApiError> {
        self.wrote("interact");
        if request.goal == "refuse" {
            return Err(ApiError::NotFound {
                what: Thing::Twin,
                id: twin_id.into(),
            });
        }
        let step = |index: u32, name: &str| -> Step {
            shape(json!({
                "index": index, "kind": "tool", "name": name, "status": "ok", "detail": "",
                "duration_ms": 1,
            }))
        };
        let tell = |what: Progress| {
            if let Some(progress) = &progress {
                let _ = progress.try_send(what);
            }
        };
        let steps = vec![step(1, "calculator"), step(2, "notify")];
        tell(Progress::Step(steps[0].clone()));
        if request.goal.contains("hang") {
            self.release.notified().await;
        }
        if request.goal.contains("panic") {
            panic!("a goal that the node did not foresee");
        }
        if request.goal.contains("fail") {
            return Err(ApiError::Internal("the disk is gone".into()));
        }
        tell(Progress::Text {
            delta: "forty".into(),
        });
        tell(Progress::Step(steps[1].clone()));
        let output = match request.goal.as_str() {
            "name the conversation" => request.conversation.clone().unwrap_or_default(),
            _ => "forty-two".to_owned(),
        };
        let interaction: Interaction = shape(json!({
            "twin_id": twin_id, "goal": request.goal, "status": "completed", "output": output,
            "steps": steps, "engine": "planner", "playbook": "bafy", "duration_ms": 2,
        }));
        tell(Progress::Done(Box::new(interaction.clone())));
        self.finished.fetch_add(1, Ordering::SeqCst);
        Ok(interaction)
    }

    fn event_stream(&self, after: Option<u64>, filter: EventFilter) -> EventStream {
        // A source that breaks after what the log holds.
        let breaks = filter.source.as_deref() == Some("broken");
        let filter = if breaks {
            EventFilter::default()
        } else {
            filter
        };
        self.followers.fetch_add(1, Ordering::SeqCst);
        let follower = Follower {
            count: self.followers.clone(),
            events: self.events.clone(),
            grown: self.grown.subscribe(),
            seen: after.unwrap_or(self.events.lock().unwrap().len() as u64),
        };
        let follow = stream::unfold(follower, move |mut follower| {
            let filter = filter.clone();
            async move {
                loop {
                    match follower.newer() {
                        Some(logged) => {
                            follower.seen = logged.seq;
                            if passes(&filter, &logged.event) {
                                return Some((Ok(logged), follower));
                            }
                        }
                        None if breaks => {
                            let error = ApiError::Internal("the log broke".into());
                            return Some((Err(error), follower));
                        }
                        None => follower.grown.changed().await.ok()?,
                    }
                }
            }
        });
        follow.boxed()
    }
}

pub fn shape<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

fn task(goal: &str, status: &str) -> SwarmTask {
    shape(json!({
        "id": "1", "goal": goal, "asked_by": "did:key:z6Mk", "needs": [], "summary": "",
        "keywords": [], "deadline": "2026-01-01T00:00:00Z", "status": status, "attempt": 0,
    }))
}

fn passes(filter: &EventFilter, event: &Event) -> bool {
    filter
        .event_type
        .is_none_or(|kind| kind == event.event_type)
        && (filter.twin_id.is_none() || filter.twin_id == event.twin_id)
        && filter
            .source
            .as_ref()
            .is_none_or(|source| *source == event.source)
}

struct Follower {
    count: Arc<AtomicUsize>,
    events: Arc<Mutex<Vec<LoggedEvent>>>,
    grown: watch::Receiver<u64>,
    seen: u64,
}

impl Follower {
    fn newer(&self) -> Option<LoggedEvent> {
        self.events
            .lock()
            .unwrap()
            .iter()
            .find(|logged| logged.seq > self.seen)
            .cloned()
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::SeqCst);
    }
}
