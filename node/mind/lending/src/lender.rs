//! The lending side: a node that lets other nodes use its language model.

use std::{
    collections::{BTreeSet, HashMap},
    io::SeekFrom,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::StreamExt;
use pagi_api::models::{Completions, ModelFailure, Part, Parts, PeerModels};
use pagi_macros::dyn_async;
use pagi_messages::Did;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncSeekExt},
    sync::{Notify, watch},
    time::{Instant, timeout},
};
use uuid::Uuid;

use crate::{
    HEARTBEAT,
    wire::{Ask, Batch, MAX_BYTES, encode},
};

/// Maximum number of answers generated concurrently for one borrower.
pub(crate) const MAX_ANSWERS_PER_NODE: usize = 2;
/// Maximum number of answers generated concurrently for all borrowers together.
const MAX_ANSWERS: usize = 4;
/// Maximum number of answers stored per borrower, including finished ones.
const MAX_KEPT_PER_NODE: usize = 16;
/// An answer that is not polled for this long is stopped and discarded.
pub(crate) const ABANDONED_AFTER: Duration = Duration::from_secs(20);
/// Maximum encoded size of one answer, in bytes.
const MAX_ANSWER_BYTES: usize = 8 * 1024 * 1024;
/// Maximum bytes of model files served per day to all nodes together, so that none can exhaust the bandwidth.
pub(crate) const MAX_FILE_BYTES_PER_DAY: u64 = 8 * 1024 * 1024 * 1024;
pub(crate) const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// The request fields a borrower may set. It cannot choose the model or any other server setting.
const BORROWER_FIELDS: [&str; 4] = ["messages", "tools", "response_format", "max_tokens"];

/// A model that can be lent.
#[derive(Clone)]
pub struct Lent {
    /// Its name.
    pub name: String,
    /// The model that generates the answers.
    pub model: Arc<dyn Completions>,
}

/// The models of the node that lends.
#[dyn_async]
pub trait LocalModels: Send + Sync {
    /// The language model that this node runs itself or reaches through a server.
    ///
    /// # Errors
    /// A human-readable reason why no model is available now.
    fn lendable(&self) -> Result<Lent, String>;
    /// Whether the node's kill switch is pulled.
    fn is_stopped(&self) -> bool;
    /// The names of the models whose files other nodes may download.
    fn shared(&self) -> Vec<String>;
    /// The path of the shared model file with this CID.
    fn shared_file(&self, cid: &str) -> Option<PathBuf>;
    /// Reports that `borrower` used `model`. `bytes` is the approximate size of request and answer together.
    async fn lent(&self, borrower: &Did, model: &str, bytes: usize);
}

/// Answers other nodes' requests about models.
pub struct Lender {
    me: Did,
    models: Arc<dyn LocalModels>,
    borrowers: watch::Sender<BTreeSet<Did>>,
    answers: Mutex<HashMap<(Did, Uuid), Arc<Answer>>>,
    /// The start of the current quota day, and the bytes of files served since then.
    pub(crate) given: Mutex<(Instant, u64)>,
}

/// An answer that is being generated, or waiting to be fetched.
struct Answer {
    /// Everything generated so far.
    written: watch::Sender<Batch>,
    /// Notified whenever the borrower polls the answer.
    asked: Notify,
    stop: Notify,
}

impl Answer {
    fn has_ended(&self) -> bool {
        let written = self.written.borrow();
        written.failure.is_some() || written.parts.last() == Some(&Part::Done)
    }

    /// The parts from `from` on, as soon as there are some or a heartbeat is due.
    async fn next(&self, from: usize) -> Batch {
        self.asked.notify_one();
        let mut written = self.written.subscribe();
        let is_news = |all: &Batch| all.parts.len() > from || all.failure.is_some();
        let _ = timeout(HEARTBEAT, written.wait_for(is_news)).await;
        let all = written.borrow();
        let mut bytes = 0;
        let fits = |part: &&Part| {
            bytes += encode(part).len() + 1;
            bytes <= MAX_BYTES
        };
        let parts: Vec<Part> = all
            .parts
            .iter()
            .skip(from)
            .take_while(fits)
            .cloned()
            .collect();
        let is_all = from.saturating_add(parts.len()) >= all.parts.len();
        Batch {
            model: all.model.clone(),
            failure: all.failure.clone().filter(|_| is_all),
            parts,
        }
    }

    /// Buffers the model's output until it ends.
    async fn write(&self, mut parts: Parts) -> Result<(), ModelFailure> {
        let (mut bytes, mut is_finished) = (0, false);
        while let Some(part) = parts.next().await {
            let part = part?;
            let size = encode(&part).len();
            bytes += size;
            if size >= MAX_BYTES || bytes > MAX_ANSWER_BYTES {
                return Err(ModelFailure::Refused(
                    "the answer is too long to be sent".into(),
                ));
            }
            match &part {
                Part::Done => {
                    is_finished = true;
                    break;
                }
                Part::Chunk(chunk) if is_blank(chunk) => continue,
                Part::Chunk(chunk) => is_finished |= finishes(chunk),
                Part::Restart | Part::Source(_) => {}
            }
            self.written.send_modify(|all| all.parts.push(part));
        }
        if !is_finished {
            return Err(ModelFailure::Unavailable(
                "its model stopped in the middle of the answer".into(),
            ));
        }
        self.written.send_modify(|all| all.parts.push(Part::Done));
        Ok(())
    }

    async fn abandoned(&self) {
        while timeout(ABANDONED_AFTER, self.asked.notified())
            .await
            .is_ok()
        {}
    }
}

/// Whether a chunk carries only the role. Sending it would delay the first word until the next request.
fn is_blank(chunk: &Value) -> bool {
    let says = |(name, value): (&String, &Value)| name != "role" && !value.is_null() && value != "";
    let delta = chunk.pointer("/choices/0/delta").and_then(Value::as_object);
    delta.is_some_and(|delta| !delta.iter().any(says)) && !finishes(chunk)
}

/// Whether a chunk marks the answer as complete. Some servers send no `[DONE]` after it.
fn finishes(chunk: &Value) -> bool {
    let choice = &chunk["choices"][0];
    !choice["finish_reason"].is_null() || choice["message"].is_object()
}

/// Whether a request needs nothing but the model. Otherwise a server could fetch a URL or run a built-in tool
/// using the lender's network and API key.
fn is_self_contained(request: &Value) -> bool {
    fn list(value: &Value) -> impl Iterator<Item = &Value> {
        value.as_array().into_iter().flatten()
    }
    // Some servers act on extra fields, regardless of `type`.
    let is_pair = |value: &Value| value.as_object().is_some_and(|members| members.len() == 2);
    let is_inline = |part: &Value| match part["type"].as_str().filter(|_| is_pair(part)) {
        Some("text") => part["text"].is_string(),
        Some("image_url") => part["image_url"]["url"]
            .as_str()
            .is_some_and(|url| url.starts_with("data:")),
        _ => false,
    };
    let is_plain = |message: &Value| {
        !message["content"].is_object() && list(&message["content"]).all(is_inline)
    };
    !request["messages"].is_object()
        && !request["tools"].is_object()
        && list(&request["messages"]).all(is_plain)
        && list(&request["tools"]).all(|tool| is_pair(tool) && tool["type"] == "function")
}

impl Lender {
    /// A lender on the node `me`. It lends to nobody yet.
    #[must_use]
    pub fn new(me: Did, models: Arc<dyn LocalModels>) -> Arc<Self> {
        Arc::new(Self {
            me,
            models,
            borrowers: watch::Sender::default(),
            answers: Mutex::default(),
            given: Mutex::new((Instant::now(), 0)),
        })
    }

    /// Sets the nodes that may borrow. Answers in progress for any other node are stopped.
    pub fn lend_to(&self, nodes: BTreeSet<Did>) {
        self.borrowers.send_replace(nodes);
    }

    /// The nodes it lends to.
    #[must_use]
    pub fn borrowers(&self) -> BTreeSet<Did> {
        self.borrowers.borrow().clone()
    }

    /// Handles a request from the member `node`. Returns `None` if `body` is not an [`Ask`].
    pub async fn reply(self: &Arc<Self>, node: &Did, body: &[u8]) -> Option<Vec<u8>> {
        let may_borrow = self.borrowers.borrow().contains(node);
        Some(match serde_json::from_slice(body).ok()? {
            Ask::Offer => encode(&PeerModels {
                node: self.me.to_string(),
                lends: self
                    .models
                    .lendable()
                    .ok()
                    .filter(|_| may_borrow && !self.models.is_stopped())
                    .map(|lent| lent.name),
                has: self.models.shared(),
            }),
            Ask::File { cid, offset } => self.range(&cid, offset).await.unwrap_or_default(),
            Ask::Start { .. } | Ask::Next { .. } if !may_borrow => encode(&Batch::unavailable(
                format!("it does not lend to this node; run `pagi model lend {node}` there"),
            )),
            Ask::Start {
                id,
                model,
                request,
                begun,
            } => match self.start((node.clone(), id), &model, request, begun) {
                Ok(answer) => encode(&answer.next(0).await),
                Err(why) => encode(&Batch::unavailable(why)),
            },
            Ask::Next { id, .. } if self.models.is_stopped() => {
                self.stop(node, id);
                encode(&Batch::unavailable("its kill switch is pulled"))
            }
            Ask::Next { id, from } => match self.find(node, id) {
                Some(answer) => encode(&answer.next(from).await),
                None => encode(&Batch::unavailable("it no longer has the answer")),
            },
            Ask::Stop { id } => {
                self.stop(node, id);
                Vec::new()
            }
        })
    }

    fn answers(&self) -> MutexGuard<'_, HashMap<(Did, Uuid), Arc<Answer>>> {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stop(&self, node: &Did, id: Uuid) {
        if let Some(answer) = self.answers().remove(&(node.clone(), id)) {
            answer.stop.notify_one();
        }
    }

    fn find(&self, node: &Did, id: Uuid) -> Option<Arc<Answer>> {
        self.answers().get(&(node.clone(), id)).cloned()
    }

    fn start(
        self: &Arc<Self>,
        key: (Did, Uuid),
        wanted: &str,
        request: Value,
        begun: String,
    ) -> Result<Arc<Answer>, String> {
        if !is_self_contained(&request) {
            return Err("it takes only text, pictures in the request itself, and functions".into());
        }
        let Value::Object(mut request) = request else {
            return Err("the request is no JSON object".into());
        };
        request.retain(|name, _| BORROWER_FIELDS.contains(&name.as_str()));
        if self.models.is_stopped() {
            return Err("its kill switch is pulled".into());
        }
        let Lent { name, model } = self.models.lendable()?;
        if name != wanted {
            return Err(format!(
                "it lends `{name}` now, which `pagi model use` can take"
            ));
        }
        let mut answers = self.answers();
        if let Some(answer) = answers.get(&key) {
            return Ok(answer.clone());
        }
        let open = answers.iter().filter(|(_, answer)| !answer.has_ended());
        let open: Vec<&Did> = open.map(|((node, _), _)| node).collect();
        if open.len() >= MAX_ANSWERS
            || open.iter().filter(|node| ***node == key.0).count() >= MAX_ANSWERS_PER_NODE
            || answers.keys().filter(|(node, _)| *node == key.0).count() >= MAX_KEPT_PER_NODE
        {
            return Err("its model is busy with other answers".into());
        }
        let answer = Arc::new(Answer {
            written: watch::Sender::new(Batch {
                model: name,
                ..Batch::default()
            }),
            asked: Notify::new(),
            stop: Notify::new(),
        });
        answers.insert(key.clone(), answer.clone());
        let asked = encode(&request).len();
        let parts = model.complete(request.into(), begun);
        pagi_api::spawn(self.clone().serve(key, answer.clone(), parts, asked));
        Ok(answer)
    }

    /// Runs the model and keeps the answer until the borrower is done with it. `asked` is the request size in
    /// bytes.
    async fn serve(
        self: Arc<Self>,
        key: (Did, Uuid),
        answer: Arc<Answer>,
        parts: Parts,
        asked: usize,
    ) {
        let mut borrowers = self.borrowers.subscribe();
        let work = async {
            if let Err(failure) = answer.write(parts).await {
                answer
                    .written
                    .send_modify(|all| all.failure = Some(failure));
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = work => {}
            () = answer.stop.notified() => {}
            () = answer.abandoned() => {}
            _ = borrowers.wait_for(|nodes| !nodes.contains(&key.0)) => {}
        }
        self.answers().remove(&key);
        let Batch { model, parts, .. } = answer.written.borrow().clone();
        let written: usize = parts
            .iter()
            .filter_map(crate::borrower::text_of)
            .map(str::len)
            .sum();
        self.models.lent(&key.0, &model, asked + written).await;
    }

    async fn range(&self, cid: &str, offset: u64) -> Option<Vec<u8>> {
        let path = self.models.shared_file(cid)?;
        let mut file = tokio::fs::File::open(path).await.ok()?;
        file.seek(SeekFrom::Start(offset)).await.ok()?;
        let mut bytes = Vec::with_capacity(MAX_BYTES);
        file.take(MAX_BYTES as u64)
            .read_to_end(&mut bytes)
            .await
            .ok()?;
        let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
        if given.0.elapsed() >= DAY {
            *given = (Instant::now(), 0);
        }
        given.1 = given.1.saturating_add(bytes.len() as u64);
        (given.1 <= MAX_FILE_BYTES_PER_DAY).then_some(bytes)
    }
}
