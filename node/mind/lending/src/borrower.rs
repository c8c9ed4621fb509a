//! The borrowing side: a node that uses another node's language model.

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

/// Timeout (three heartbeats) after which the borrower switches from a silent lender to another one.
pub(crate) const TAKEOVER_AFTER: Duration = Duration::from_millis(1200);
/// Timeout for a lender when no other one answers. It allows for dialling and for a change of relay.
pub(crate) const LAST_RESORT_TIMEOUT: Duration = Duration::from_secs(15);
/// Minimum interval between requests for one answer or file: a node accepts 100 requests a second per peer.
const REQUEST_INTERVAL: Duration = Duration::from_millis(30);
/// Timeout for asking a node which models it offers.
const OFFER_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for downloading one range of a file.
const RANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum size of one received answer, in bytes.
const MAX_ANSWER_BYTES: usize = 16 * 1024 * 1024;
/// Maximum number of answer parts queued for the reader.
const QUEUED_PARTS: usize = 64;

/// A language model borrowed from other nodes. If one lender fails, the next continues the answer.
#[derive(Clone)]
pub struct Borrower {
    link: Arc<dyn Link>,
    model: String,
    /// The lender that answered last comes first: it has the conversation in its cache.
    lenders: Arc<Mutex<Vec<Did>>>,
    /// How long a reachable lender's model may produce no output.
    patience: Duration,
}

/// The part of an answer that the reader has received so far.
struct Received {
    reader: mpsc::Sender<Result<Part, ModelFailure>>,
    text: String,
    /// Chunks were passed on, so starting over requires a [`Part::Restart`].
    has_chunks: bool,
    /// Part of a tool call was passed on. Another model cannot continue that.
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
        // If the reader is dropped, the whole answer is cancelled.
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

/// An answer in progress on a lender. Dropping this tells the lender to stop it.
struct Loan {
    link: Arc<dyn Link>,
    lender: Did,
    id: Uuid,
}

impl Drop for Loan {
    fn drop(&mut self) {
        let (link, lender) = (self.link.clone(), self.lender.clone());
        let stop = encode(&Ask::Stop { id: self.id });
        // If this request is lost, the lender abandons the answer after a timeout.
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { link.request(&lender, stop, OFFER_TIMEOUT).await });
        }
    }
}

impl Borrower {
    /// Borrows `model` from `lenders` only. `patience` is how long the model may produce no output.
    #[must_use]
    pub fn new(link: Arc<dyn Link>, model: &str, lenders: Vec<Did>, patience: Duration) -> Self {
        Self {
            link,
            model: model.to_owned(),
            lenders: Arc::new(Mutex::new(lenders)),
            patience,
        }
    }

    /// The lenders to try, with timeouts: first the connected ones with a short timeout, then all with a long one.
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

    /// Streams the answer, or the rest of it, from one lender.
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
                    // A lender must not be able to claim who is answering.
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

    /// Fetches the parts from index `from`. A last-resort lender is retried until `timeout`, as it may reconnect.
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
        pagi_api::spawn(async move {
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

/// The models that `node` offers to this node; `None` if it gives no valid reply.
pub async fn offer_of(link: &dyn Link, node: &Did) -> Option<PeerModels> {
    let reply = link.request(node, encode(&Ask::Offer), OFFER_TIMEOUT).await;
    let offer: PeerModels = serde_json::from_slice(&reply.ok()?).ok()?;
    Some(PeerModels {
        // A node cannot speak for another one.
        node: node.to_string(),
        ..offer
    })
}

/// Fetches the next range of a model file from `node`, unverified. Empty past the end of the file, or if the node
/// does not have it.
///
/// # Errors
/// A human-readable reason why the node did not reply.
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
