//! Borrowers and lenders on a simulated link, with simulated time.

use std::{
    collections::{BTreeSet, HashMap},
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, stream};
use pagi_api::models::{Completions, ModelFailure, Part, Parts};
use pagi_macros::dyn_async;
use pagi_messages::{Did, SigningIdentity};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Borrower, Lender, Lent, Link, LocalModels,
    borrower::{LAST_RESORT_TIMEOUT, text_of},
    file_range,
    lender::{ABANDONED_AFTER, DAY, MAX_ANSWERS_PER_NODE, MAX_FILE_BYTES_PER_DAY},
    offer_of,
    wire::MAX_BYTES,
};

const ANSWER: &str = "one two three four five six seven eight";
const WORD_TIME: Duration = Duration::from_millis(100);
const LATENCY: Duration = Duration::from_millis(5);

fn did(number: u8) -> Did {
    SigningIdentity::from_seed(&[number; 32]).did().clone()
}

/// Writes [`ANSWER`] a word at a time.
#[derive(Default)]
struct Model {
    /// It cannot go on with another model's answer.
    restarts: bool,
    reading_time: Duration,
    /// Its stream ends after so many words.
    breaks_after: Option<usize>,
    requests: Mutex<Vec<Value>>,
    /// Each running answer holds a clone.
    running: Arc<()>,
    file: Option<PathBuf>,
    is_stopped: AtomicBool,
}

impl Completions for Model {
    fn complete(&self, request: Value, begun: String) -> Parts {
        self.requests.lock().unwrap().push(request);
        let restart = (self.restarts && !begun.is_empty()).then_some(Part::Restart);
        let rest = &ANSWER[if self.restarts { 0 } else { begun.len() }..];
        let chunk = |delta| Part::Chunk(json!({"choices": [{"delta": delta}]}));
        let words = rest
            .split_inclusive(' ')
            .map(|word| chunk(json!({"content": word})));
        let words = words
            .chain([Part::Done])
            .take(self.breaks_after.unwrap_or(usize::MAX));
        let (running, reading) = (self.running.clone(), self.reading_time);
        let words = stream::iter(words.collect::<Vec<_>>())
            .enumerate()
            .then(move |(at, part)| {
                let _running = &running;
                async move {
                    sleep(if at == 0 { reading } else { WORD_TIME }).await;
                    part
                }
            });
        let first = restart
            .into_iter()
            .chain([chunk(json!({"role": "assistant"}))]);
        stream::iter(first).chain(words).map(Ok).boxed()
    }
}

struct Local(Arc<Model>);

#[dyn_async]
impl LocalModels for Local {
    fn lendable(&self) -> Result<Lent, String> {
        Ok(Lent {
            name: "counter".into(),
            model: self.0.clone(),
        })
    }
    fn is_stopped(&self) -> bool {
        self.0.is_stopped.load(Ordering::Relaxed)
    }
    fn shared(&self) -> Vec<String> {
        vec!["public".into()]
    }
    fn shared_file(&self, cid: &str) -> Option<PathBuf> {
        self.0.file.clone().filter(|_| cid == "known")
    }
    async fn lent(&self, _: &Did, _: &str, _: usize) {}
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The process is gone, and the connection is closed at once.
    Killed,
    /// The machine is off, and nothing says so.
    Silent,
}

/// Node 0 and the lenders 1, 2, … that it can reach.
struct Net {
    lenders: HashMap<Did, (Arc<Lender>, Arc<Model>)>,
    faults: Mutex<HashMap<Did, Fault>>,
}

#[dyn_async]
impl Link for Net {
    async fn request(&self, node: &Did, body: Vec<u8>, limit: Duration) -> Result<Vec<u8>, String> {
        let cable = async || {
            sleep(LATENCY).await;
            let fault = self.faults.lock().unwrap().get(node).copied();
            match fault {
                Some(Fault::Killed) => Err("closed".to_owned()),
                Some(Fault::Silent) => std::future::pending().await,
                None => Ok(()),
            }
        };
        let exchange = async {
            cable().await?;
            let reply = self.lenders[node].0.reply(&did(0), &body).await;
            cable().await?;
            reply.ok_or_else(|| "no reply".to_owned())
        };
        timeout(limit, exchange)
            .await
            .unwrap_or(Err("no reply in time".into()))
    }

    async fn is_connected(&self, _: &Did) -> bool {
        true
    }
}

impl Net {
    fn of<const N: usize>(models: [Model; N]) -> (Arc<Self>, Borrower) {
        let lenders = models.into_iter().zip(1..).map(|(model, number)| {
            let model = Arc::new(model);
            let lender = Lender::new(did(number), Arc::new(Local(model.clone())));
            lender.lend_to([did(0)].into());
            (did(number), (lender, model))
        });
        let net = Arc::new(Self {
            lenders: lenders.collect(),
            faults: Mutex::default(),
        });
        let order = (1..=N as u8).map(did).collect();
        (
            net.clone(),
            Borrower::new(net, "counter", order, Duration::from_secs(120)),
        )
    }

    fn fail(&self, number: u8, fault: Fault) {
        self.faults.lock().unwrap().insert(did(number), fault);
    }

    fn running(&self, number: u8) -> usize {
        Arc::strong_count(&self.lenders[&did(number)].1.running) - 1
    }
}

/// An answer as its reader saw it.
#[derive(Debug, Default)]
struct Read {
    text: String,
    is_whole: bool,
    sources: usize,
    first_word: Duration,
    longest_pause: Duration,
    failure: Option<ModelFailure>,
}

/// Reads an answer. `at_word` is called with the number of words so far.
async fn read(borrower: &Borrower, mut at_word: impl FnMut(usize)) -> Read {
    let request = json!({"messages": [], "model": "another", "n": 100});
    let mut parts = borrower.complete(request, String::new());
    let (mut read, mut words, mut last) = (Read::default(), 0, Instant::now());
    while let Some(part) = parts.next().await {
        match part {
            Ok(Part::Done) => read.is_whole = true,
            Ok(Part::Restart) => read.text.clear(),
            Ok(Part::Source(_)) => read.sources += 1,
            Ok(chunk) => {
                read.text.push_str(text_of(&chunk).unwrap());
                match words {
                    0 => read.first_word = last.elapsed(),
                    _ => read.longest_pause = read.longest_pause.max(last.elapsed()),
                }
                (words, last) = (words + 1, Instant::now());
                at_word(words);
            }
            Err(failure) => read.failure = Some(failure),
        }
    }
    read
}

#[tokio::test(start_paused = true)]
async fn the_first_word_takes_one_round_trip_and_the_lender_chooses_the_model() {
    let (net, borrower) = Net::of([Model::default()]);
    let read = read(&borrower, |_| {}).await;
    assert_eq!((read.text.as_str(), read.is_whole), (ANSWER, true));
    assert!(read.first_word < 3 * LATENCY, "{read:?}");
    let asked = net.lenders[&did(1)].1.requests.lock().unwrap().clone();
    assert_eq!(asked, [json!({"messages": []})]);
}

#[tokio::test(start_paused = true)]
async fn wherever_a_lender_dies_another_finishes_the_answer_within_two_seconds() {
    for fault in [Fault::Killed, Fault::Silent] {
        for (restarts, word) in [false, true]
            .into_iter()
            .flat_map(|r| (1..8).map(move |w| (r, w)))
        {
            let second = Model {
                restarts,
                ..Model::default()
            };
            let (net, borrower) = Net::of([Model::default(), second]);
            let die = |words| {
                if words == word {
                    net.fail(1, fault);
                }
            };
            let first = read(&borrower, die).await;
            let seen = format!("{fault:?} at word {word}: {first:?}");
            assert!(
                first.text == ANSWER && first.is_whole && first.sources == 2,
                "{seen}"
            );
            assert!(first.longest_pause < Duration::from_secs(2), "{seen}");
            let next = read(&borrower, |_| {}).await;
            assert!(
                next.first_word < WORD_TIME,
                "the dead one is asked last: {next:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_model_is_no_dead_one_and_a_broken_one_is_left() {
    let slow = Model {
        reading_time: Duration::from_secs(60),
        ..Model::default()
    };
    let (_net, borrower) = Net::of([slow, Model::default()]);
    let slowly = read(&borrower, |_| {}).await;
    assert!(slowly.is_whole && slowly.sources == 1 && slowly.first_word.as_secs() == 60);

    let broken = Model {
        breaks_after: Some(3),
        ..Model::default()
    };
    let (_net, borrower) = Net::of([broken, Model::default()]);
    let mended = read(&borrower, |_| {}).await;
    assert!(mended.text == ANSWER && mended.sources == 2, "{mended:?}");
}

#[tokio::test(start_paused = true)]
async fn an_only_lender_is_waited_for_and_half_an_answer_is_not_called_whole() {
    for comes_back in [true, false] {
        let (net, borrower) = Net::of([Model::default()]);
        let cut = |words| {
            if words == 2 {
                net.fail(1, Fault::Killed);
                let net = net.clone();
                tokio::spawn(async move {
                    sleep(LAST_RESORT_TIMEOUT / 2).await;
                    net.faults.lock().unwrap().retain(|_, _| !comes_back);
                });
            }
        };
        let read = read(&borrower, cut).await;
        let expected = if comes_back { ANSWER } else { "one two " };
        assert_eq!((read.text.as_str(), read.is_whole), (expected, comes_back));
    }
}

#[tokio::test(start_paused = true)]
async fn only_chosen_nodes_borrow_and_only_while_they_are_chosen() {
    let (net, borrower) = Net::of([Model::default()]);
    let lender = &net.lenders[&did(1)].0;
    assert!(offer_of(&*net, &did(1)).await.unwrap().lends.is_some());
    let cut = read(&borrower, |_| lender.lend_to(BTreeSet::new())).await;
    assert!(!cut.is_whole && net.running(1) == 0, "{cut:?}");
    let refused = read(&borrower, |_| {}).await;
    assert!(matches!(
        refused.failure,
        Some(ModelFailure::Unavailable(_))
    ));
    let offer = offer_of(&*net, &did(1)).await.unwrap();
    assert_eq!((offer.lends, offer.has), (None, vec!["public".into()]));
    assert_eq!(net.lenders[&did(1)].1.requests.lock().unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_model_stops_when_nobody_reads_and_one_node_gets_only_its_share() {
    let slow = Model {
        reading_time: Duration::from_secs(100),
        ..Model::default()
    };
    let (net, borrower) = Net::of([slow]);
    let ask = |_| borrower.complete(json!({}), String::new());
    let mut answers: Vec<Parts> = (0..MAX_ANSWERS_PER_NODE).map(ask).collect();
    sleep(WORD_TIME).await;
    assert!(read(&borrower, |_| {}).await.failure.is_some());
    assert_eq!(net.running(1), MAX_ANSWERS_PER_NODE);
    answers.truncate(1);
    sleep(WORD_TIME).await;
    assert_eq!(net.running(1), 1);
    net.fail(1, Fault::Silent);
    sleep(ABANDONED_AFTER * 2).await;
    assert_eq!(net.running(1), 0);
}

#[tokio::test]
async fn only_files_of_public_models_are_given() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("model.onnx");
    let bytes: Vec<u8> = (0..MAX_BYTES + 10).map(|at| at as u8).collect();
    std::fs::write(&path, &bytes).unwrap();
    let (net, _) = Net::of([Model {
        file: Some(path.clone()),
        ..Model::default()
    }]);
    let range = async |cid: &str, offset| file_range(&*net, &did(1), cid, offset).await.unwrap();
    let whole = [
        range("known", 0).await,
        range("known", MAX_BYTES as u64).await,
    ];
    assert_eq!(whole.concat(), bytes);
    assert!(range("known", u64::MAX).await.is_empty());
    assert!(range(path.to_str().unwrap(), 0).await.is_empty());
    assert_eq!(net.lenders[&did(1)].0.reply(&did(0), b"{").await, None);

    net.lenders[&did(1)].0.given.lock().unwrap().1 = MAX_FILE_BYTES_PER_DAY;
    assert!(range("known", 0).await.is_empty());
    tokio::time::pause();
    sleep(DAY).await;
    tokio::time::resume();
    assert_eq!(range("known", 0).await.len(), MAX_BYTES);
}

#[tokio::test(start_paused = true)]
async fn the_kill_switch_ends_an_answer_under_way() {
    let (net, borrower) = Net::of([Model::default()]);
    let model = &net.lenders[&did(1)].1;
    let cut = read(&borrower, |_| {
        model.is_stopped.store(true, Ordering::Relaxed)
    })
    .await;
    assert!(!cut.is_whole && net.running(1) == 0, "{cut:?}");
    assert!(read(&borrower, |_| {}).await.failure.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_request_reaches_only_the_chosen_model_and_makes_it_fetch_nothing() {
    let (net, borrower) = Net::of([Model::default()]);
    let is_answered = async |borrower: &Borrower, request| {
        let first = borrower.complete(request, String::new()).next().await;
        first.unwrap().is_ok()
    };
    let another = Borrower::new(net.clone(), "another", vec![did(1)], DAY);
    assert!(!is_answered(&another, json!({})).await);
    let with = |part: Value| json!({"messages": [{"role": "user", "content": [part]}]});
    let picture = |url| with(json!({"type": "image_url", "image_url": {"url": url}}));
    for request in [
        picture("http://127.0.0.1/picture.png"),
        with(json!({"type": "file", "file": {"file_id": "f"}})),
        with(json!({"type": "text", "text": "", "more": 1})),
        json!({"tools": [{"type": "web_search"}]}),
    ] {
        assert!(!is_answered(&borrower, request).await);
    }
    assert!(net.lenders[&did(1)].1.requests.lock().unwrap().is_empty());
    assert!(is_answered(&borrower, picture("data:image/png;base64,AA==")).await);
}
