//! The node that has no model.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures::StreamExt;
use pagi_api::models::{Completions, ModelFailure, Part, Parts, PeerModels};
use pagi_messages::Did;
use serde_json::Value;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use uuid::Uuid;

use crate::{
    Link,
    wire::{Ask, Batch, MAX_BYTES, encode},
};

/// A lender that is silent for this long, three heartbeats, is left for another one.
pub(crate) const TAKEOVER_AFTER: Duration = Duration::from_millis(1200);
/// How long a lender is waited for when no other one answers. It covers dialling, and a relay that is changed.
pub(crate) const LAST_RESORT_TIMEOUT: Duration = Duration::from_secs(15);
/// The least time between two requests for one answer, or for a file: a node takes 100 a second from a peer.
const REQUEST_INTERVAL: Duration = Duration::from_millis(30);
/// How long a node may take to say what it offers.
const OFFER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a range of a file may take.
const RANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most bytes of one answer that are taken.
const MAX_ANSWER_BYTES: usize = 16 * 1024 * 1024;
/// Parts that wait for their reader.
const QUEUED_PARTS: usize = 64;

/// The language model of other nodes. When one of them is lost, the next goes on with the answer.
#[derive(Clone)]
pub struct Borrower {
    link: Arc<dyn Link>,
    model: String,
    /// The one that answered last is first: it has the conversation in its cache.
    lenders: Arc<Mutex<Vec<Did>>>,
    /// The longest silence of a model whose node is alive.
    patience: Duration,
}

/// What the reader has got of an answer.
struct Received {
    reader: mpsc::Sender<Result<Part, ModelFailure>>,
    text: String,
    /// There were chunks, so that a new beginning has to be said.
    has_chunks: bool,
    /// There was a part of a tool call, which no other model can go on with.
    has_calls: bool,
}

impl Received {
    async fn pass(&mut self, part: Part) {
        match &part {
            Part::Chunk(chunk) => {
                self.text.push_str(text_of(&part).unwrap_or_default());
                self.has_chunks = true;
                self.has_calls |= chunk["choices"][0]["delta"]["tool_calls"][0].is_object();
            }
            Part::Restart => (self.text, self.has_chunks, self.has_calls) = Default::default(),
            Part::Done | Part::Source(_) => {}
        }
        // A reader that is gone ends the whole answer.
        let _ = self.reader.send(Ok(part)).await;
    }
}

/// The text that a part adds to an answer.
pub(crate) fn text_of(part: &Part) -> Option<&str> {
    let Part::Chunk(chunk) = part else {
        return None;
    };
    chunk.pointer("/choices/0/delta/content")?.as_str()
}

/// An answer that a lender keeps. Dropping this tells the lender to end it.
struct Loan {
    link: Arc<dyn Link>,
    lender: Did,
    id: Uuid,
}

impl Drop for Loan {
    fn drop(&mut self) {
        let (link, lender) = (self.link.clone(), self.lender.clone());
        let stop = encode(&Ask::Stop { id: self.id });
        // Where this is lost, the lender gives the answer up by itself.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { link.request(&lender, stop, OFFER_TIMEOUT).await });
        }
    }
}

impl Borrower {
    /// Borrows `model` from `lenders`, and from no other node. A model may be silent for `patience`.
    #[must_use]
    pub fn new(link: Arc<dyn Link>, model: &str, lenders: Vec<Did>, patience: Duration) -> Self {
        Self {
            link,
            model: model.to_owned(),
            lenders: Arc::new(Mutex::new(lenders)),
            patience,
        }
    }

    /// The nodes to ask, and how long to wait for each: those that are connected briefly, then all with patience.
    async fn attempts(&self) -> Vec<(Did, Duration)> {
        let lenders = self
            .lenders
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let mut attempts = Vec::new();
        for lender in lenders.iter().filter(|_| lenders.len() > 1) {
            if self.link.is_connected(lender).await {
                attempts.push((lender.clone(), TAKEOVER_AFTER));
            }
        }
        let (connected, others): (Vec<Did>, Vec<Did>) = lenders
            .into_iter()
            .partition(|lender| attempts.iter().any(|(tried, _)| tried == lender));
        let patiently = others.into_iter().chain(connected);
        attempts.extend(patiently.map(|lender| (lender, LAST_RESORT_TIMEOUT)));
        attempts
    }

    async fn answer(&self, request: &Value, received: &mut Received) -> Result<(), ModelFailure> {
        let mut reasons: Vec<String> = Vec::new();
        for (lender, timeout) in self.attempts().await {
            match self.answer_by(&lender, timeout, request, received).await {
                Err(ModelFailure::Unavailable(why)) => {
                    tracing::info!(%lender, why, "a lender of the model does not answer");
                    let reason = format!("{lender}: {why:.300}");
                    if !reasons.contains(&reason) {
                        reasons.push(reason);
                    }
                }
                ended => {
                    let mut lenders = self.lenders.lock().unwrap_or_else(PoisonError::into_inner);
                    lenders.sort_by_key(|other| *other != lender);
                    return ended;
                }
            }
        }
        // The reader keeps the text that it has, and sees that the end is missing.
        if !received.text.is_empty() {
            return Ok(());
        }
        Err(ModelFailure::Unavailable(format!(
            "no node that lends it answers ({})",
            reasons.join("; ")
        )))
    }

    /// Has one lender write the answer, or the rest of it.
    async fn answer_by(
        &self,
        lender: &Did,
        timeout: Duration,
        request: &Value,
        received: &mut Received,
    ) -> Result<(), ModelFailure> {
        let continues = !received.has_calls && !received.text.is_empty();
        let loan = Loan {
            link: self.link.clone(),
            lender: lender.clone(),
            id: Uuid::new_v4(),
        };
        let start = encode(&Ask::Start {
            id: loan.id,
            model: self.model.clone(),
            request: request.clone(),
            begun: if continues {
                received.text.clone()
            } else {
                String::new()
            },
        });
        if start.len() > MAX_BYTES {
            return Err(ModelFailure::Refused(format!(
                "the request has {} bytes, and another node takes {MAX_BYTES}: shorten it",
                start.len()
            )));
        }
        let mut asked_at = Instant::now();
        let (mut batch, mut bytes) = self.batch(lender, start, timeout).await?;
        let (mut from, mut news_at) = (0, asked_at);
        loop {
            if from == 0 && !batch.parts.is_empty() {
                if received.has_chunks && !continues {
                    received.pass(Part::Restart).await;
                }
                let model: String = batch
                    .model
                    .chars()
                    .filter(|c| !c.is_control())
                    .take(100)
                    .collect();
                received
                    .pass(Part::Source(format!("{model} on {lender}")))
                    .await;
            }
            for part in batch.parts {
                (from, news_at) = (from + 1, Instant::now());
                match part {
                    Part::Done => {
                        received.pass(part).await;
                        return Ok(());
                    }
                    // Who answers is not for a lender to say.
                    Part::Source(_) => {}
                    part => received.pass(part).await,
                }
            }
            if let Some(failure) = batch.failure {
                return Err(failure);
            }
            if news_at.elapsed() > self.patience {
                return Err(ModelFailure::Unavailable(format!(
                    "its model said nothing for {} s; `timeout_s` under [inference] in the configuration gives it longer",
                    self.patience.as_secs()
                )));
            }
            if bytes > MAX_ANSWER_BYTES {
                return Err(ModelFailure::Unavailable(
                    "its model does not come to an end".into(),
                ));
            }
            sleep_until(asked_at + REQUEST_INTERVAL).await;
            asked_at = Instant::now();
            let size;
            (batch, size) = self.next_batch(&loan, from, timeout).await?;
            bytes += size;
        }
    }

    /// The parts from `from` on. The last resort is asked again while its connection may come back.
    async fn next_batch(
        &self,
        loan: &Loan,
        from: usize,
        timeout: Duration,
    ) -> Result<(Batch, usize), ModelFailure> {
        let deadline = Instant::now() + timeout;
        loop {
            let again = Instant::now() + TAKEOVER_AFTER;
            let next = encode(&Ask::Next { id: loan.id, from });
            match self.batch(&loan.lender, next, timeout).await {
                Err(_) if again < deadline => sleep_until(again).await,
                batch => return batch,
            }
        }
    }

    /// A batch, and its size in bytes.
    async fn batch(
        &self,
        lender: &Did,
        ask: Vec<u8>,
        timeout: Duration,
    ) -> Result<(Batch, usize), ModelFailure> {
        let reply = self.link.request(lender, ask, timeout).await;
        let reply = reply.map_err(ModelFailure::Unavailable)?;
        let batch = serde_json::from_slice(&reply).map_err(|error| {
            ModelFailure::Unavailable(format!("its reply cannot be read: {error}"))
        })?;
        Ok((batch, reply.len()))
    }
}

impl Completions for Borrower {
    fn complete(&self, request: Value, begun: String) -> Parts {
        let (reader, mut parts) = mpsc::channel(QUEUED_PARTS);
        let borrower = self.clone();
        tokio::spawn(async move {
            let mut received = Received {
                reader: reader.clone(),
                has_chunks: !begun.is_empty(),
                text: begun,
                has_calls: false,
            };
            let ended = tokio::select! {
                ended = borrower.answer(&request, &mut received) => ended,
                () = reader.closed() => return,
            };
            if let Err(failure) = ended {
                let _ = reader.send(Err(failure)).await;
            }
        });
        futures::stream::poll_fn(move |context| parts.poll_recv(context)).boxed()
    }
}

/// What `node` offers this one; `None` where it does not say.
pub async fn offer_of(link: &dyn Link, node: &Did) -> Option<PeerModels> {
    let reply = link.request(node, encode(&Ask::Offer), OFFER_TIMEOUT).await;
    let offer: PeerModels = serde_json::from_slice(&reply.ok()?).ok()?;
    Some(PeerModels {
        // A node cannot speak for another one.
        node: node.to_string(),
        ..offer
    })
}

/// The next bytes of a model's file from `node`, unchecked; none beyond its end or where the node lacks it.
///
/// # Errors
/// Why the node did not reply, for people.
pub async fn file_range(
    link: &dyn Link,
    node: &Did,
    cid: &str,
    offset: u64,
) -> Result<Vec<u8>, String> {
    let ask = Ask::File {
        cid: cid.to_owned(),
        offset,
    };
    let paced = Instant::now() + REQUEST_INTERVAL;
    let range = link.request(node, encode(&ask), RANGE_TIMEOUT).await;
    sleep_until(paced).await;
    range
}
