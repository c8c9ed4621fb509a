//! The server on a real store, with twins that the test answers for.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use a2a::error_code;
use pagi_api::{
    ApiError,
    agents::{A2aRequest, A2aResponse, A2aServer},
    goal::{GoalRequest, GoalStatus, Interaction, Progress, ProgressSink},
    messages::SentMessage,
};
use pagi_macros::dyn_async;
use pagi_messages::SigningIdentity;
use pagi_store::Store;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{
    Agent, Host, Place, Server, Skill,
    client::{ClientError, RemoteAgent},
    record::{Record, Stage},
};

/// Says which goals were begun. The goal "hang" never ends, "vague" ends unsure; any other is echoed, after a piece of it.
struct Echo(mpsc::UnboundedSender<GoalRequest>);

#[dyn_async]
impl Host for Echo {
    async fn agents(&self) -> Result<Vec<Agent>, ApiError> {
        let agent = |id: &str, name: &str, place| Agent {
            twin_id: id.into(),
            did: format!("did:{id}"),
            name: Some(name.into()),
            role: None,
            place,
        };
        Ok(vec![
            agent("a", "ada", Place::Here),
            agent("b", "bob", Place::Here),
            agent("c", "ada", Place::Swarm),
            agent("d", "twice", Place::Swarm),
            agent("e", "twice", Place::Swarm),
        ])
    }

    async fn bound_did(&self, _: &str, _: &str) -> Result<Option<String>, ApiError> {
        Ok(None)
    }

    async fn skills(&self, _: &Agent, _: Option<&str>) -> Result<Vec<Skill>, ApiError> {
        Ok(vec![Skill::lesson(
            "1",
            &["sums".into()],
            vec!["calculator"],
        )])
    }

    fn has_model(&self) -> bool {
        true
    }

    async fn run(
        &self,
        twin_id: &str,
        goal: GoalRequest,
        progress: ProgressSink,
    ) -> Result<Interaction, ApiError> {
        let _ = self.0.send(goal.clone());
        let delta = "a draft".to_owned();
        progress.send(Progress::Text { delta }).await.unwrap();
        if goal.goal == "hang" {
            std::future::pending::<()>().await;
        }
        let status = if goal.goal == "vague" {
            "unsure"
        } else {
            "completed"
        };
        let done = json!({"twin_id": twin_id, "goal": "", "status": status, "output": format!("{twin_id}: {}", goal.goal),
            "sources": [{"type": "twin"}], "steps": [], "engine": "", "playbook": "", "duration_ms": 0});
        Ok(serde_json::from_value(done).unwrap())
    }

    async fn await_approvals(&self, _: &[u64]) -> Result<(GoalStatus, String), ApiError> {
        unreachable!()
    }

    async fn withdraw(&self, _: &[u64]) {}

    async fn request_forwarding(
        &self,
        _: &str,
        _: &Agent,
        _: &str,
        _: &str,
        _: &str,
    ) -> Result<Option<u64>, ApiError> {
        unreachable!()
    }

    async fn send(&self, _: &str, _: &str, _: &str, _: Duration) -> Result<SentMessage, ApiError> {
        unreachable!()
    }

    async fn await_answer(
        &self,
        _: &str,
        _: &SentMessage,
        _: Duration,
    ) -> Result<Option<(GoalStatus, String)>, ApiError> {
        unreachable!()
    }
}

struct Bench {
    server: Arc<Server>,
    begun: mpsc::UnboundedReceiver<GoalRequest>,
    store: Store,
    _dir: Arc<tempfile::TempDir>,
}

impl Bench {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self::on(Store::open(dir.path()).unwrap(), Arc::new(dir))
    }

    fn on(store: Store, dir: Arc<tempfile::TempDir>) -> Self {
        let (sender, begun) = mpsc::unbounded_channel();
        let identity = SigningIdentity::from_seed(&[7; 32]);
        let server = Server::open(
            store.clone(),
            identity,
            Default::default(),
            Box::new(Echo(sender)),
        );
        Self {
            server: server.unwrap(),
            begun,
            store,
            _dir: dir,
        }
    }

    async fn rpc(&self, method: &str, params: Value) -> Value {
        self.serve(request(method, params)).await
    }

    async fn serve(&self, request: A2aRequest) -> Value {
        match self.server.serve(request).await.unwrap() {
            A2aResponse::Json { body, .. } => body,
            A2aResponse::Events(events) => {
                futures::StreamExt::collect::<Vec<_>>(events).await.into()
            }
        }
    }
}

fn request(method: &str, params: Value) -> A2aRequest {
    A2aRequest {
        caller: "one".into(),
        method: "POST".into(),
        version: Some("1.0".into()),
        media_type: "application/json".into(),
        body: json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
            .to_string()
            .into(),
        ..A2aRequest::default()
    }
}

fn saying(text: &str) -> Value {
    json!({"message": {"messageId": "m", "role": "ROLE_USER", "parts": [{"text": text}]}})
}

fn answer(task: &Value) -> &Value {
    &task["artifacts"][0]["parts"][0]["text"]
}

#[tokio::test]
async fn the_whole_answer_replaces_what_was_streamed_and_a_context_is_remembered() {
    let mut bench = Bench::new();
    let events = bench.rpc("SendStreamingMessage", saying("first")).await;
    let updates: Vec<_> = events
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|event| event["result"].get("artifactUpdate"))
        .collect();
    let last = updates.last().unwrap();
    assert_eq!(
        (&last["artifact"]["parts"][0]["text"], &last["append"]),
        (&json!("a: first"), &Value::Null)
    );
    let mut second = saying("second");
    second["message"]["context_id"] = last["contextId"].clone();
    bench.rpc("SendMessage", second.clone()).await;
    let of_another = A2aRequest {
        caller: "two".into(),
        ..request("SendMessage", second)
    };
    bench.serve(of_another).await;
    let shown: Vec<usize> = std::iter::from_fn(|| bench.begun.try_recv().ok())
        .map(|goal| goal.attachments.len())
        .collect();
    assert_eq!(shown, [0, 1, 0]);
}

/// A message whose `field` has this id.
fn saying_in(field: &str, id: &Value, text: &str) -> Value {
    let mut params = saying(text);
    params["message"][field] = id.clone();
    params
}

#[tokio::test]
async fn a_question_needs_input_and_the_next_message_alone_answers_it() {
    let mut bench = Bench::new();
    let asked = bench.rpc("SendMessage", saying("vague")).await["result"]["task"].take();
    assert_eq!(asked["status"]["state"], "TASK_STATE_INPUT_REQUIRED");
    assert_eq!(asked["status"]["message"]["parts"][0]["text"], "a: vague");
    let of_another = A2aRequest {
        caller: "two".into(),
        ..request(
            "SendMessage",
            saying_in("contextId", &asked["contextId"], "2"),
        )
    };
    bench.serve(of_another).await;
    let pick = saying_in("taskId", &asked["id"], "1");
    let done = bench.rpc("SendMessage", pick).await["result"]["task"].take();
    assert_eq!(answer(&done), "a: 1");
    assert_eq!(
        done["artifacts"][0]["metadata"]["sources"][0]["type"],
        "twin"
    );
    let [question, foreign, own] = [(); 3].map(|()| bench.begun.try_recv().unwrap().conversation);
    assert!(question == own && question != foreign);
}

#[tokio::test]
async fn a_later_question_of_the_context_cancels_the_earlier_one() {
    let bench = Bench::new();
    let first = bench.rpc("SendMessage", saying("vague")).await["result"]["task"].take();
    let again = saying_in("contextId", &first["contextId"], "vague");
    let second = bench.rpc("SendMessage", again).await["result"]["task"].take();
    assert_eq!(second["status"]["state"], "TASK_STATE_INPUT_REQUIRED");
    let late = bench
        .rpc("SendMessage", saying_in("taskId", &first["id"], "1"))
        .await;
    assert_eq!(late["error"]["code"], error_code::UNSUPPORTED_OPERATION);
}

#[tokio::test]
async fn a_question_that_has_expired_fails_its_task() {
    let before = Bench::new();
    let id = before.rpc("SendMessage", saying("vague")).await["result"]["task"]["id"].take();
    before.server.stop();
    let key = crate::tasks::key("one", id.as_str().unwrap());
    let mut expire = |record: &mut Record| {
        record.stage = Stage::NeedsAnswer { until_ms: 0 };
        Ok(Vec::new())
    };
    before.server.tasks.change(&key, &mut expire).await.unwrap();
    let after = Bench::on(before.store.clone(), before._dir.clone());
    after.rpc("SubscribeToTask", json!({"id": id})).await;
    let task = after.rpc("GetTask", json!({"id": id})).await;
    assert_eq!(task["result"]["status"]["state"], "TASK_STATE_FAILED");
}

#[tokio::test]
async fn a_goal_that_a_stop_cut_off_fails_and_is_not_begun_again() {
    let mut before = Bench::new();
    let mut hang = saying("hang");
    hang["configuration"] = json!({"returnImmediately": true});
    let id = before.rpc("SendMessage", hang).await["result"]["task"]["id"].take();
    before.begun.recv().await.unwrap();
    before.server.stop();
    let mut after = Bench::on(before.store.clone(), before._dir.clone());
    after.rpc("SubscribeToTask", json!({"id": id})).await;
    let task = after.rpc("GetTask", json!({"id": id})).await;
    assert_eq!(task["result"]["status"]["state"], "TASK_STATE_FAILED");
    assert!(after.begun.try_recv().is_err());
}

#[tokio::test]
async fn tasks_belong_to_their_token_and_tokens_to_their_twin() {
    let bench = Bench::new();
    let id = bench.rpc("SendMessage", saying("mine")).await["result"]["task"]["id"].take();
    let other = |method, params| A2aRequest {
        caller: "two".into(),
        ..request(method, params)
    };
    for method in [
        "GetTask",
        "CancelTask",
        "SubscribeToTask",
        "ListTaskPushNotificationConfigs",
    ] {
        let refused = bench
            .serve(other(method, json!({"id": id, "taskId": id})))
            .await;
        assert_eq!(
            refused["error"]["code"],
            error_code::TASK_NOT_FOUND,
            "{method}"
        );
    }
    assert_eq!(
        bench.serve(other("ListTasks", json!({}))).await["result"]["totalSize"],
        0
    );
    for (path, only, by) in [
        ("", None, Some("a")),
        ("ada", None, Some("a")),
        ("did:b", None, Some("b")),
        ("", Some("b"), Some("b")),
        ("a", Some("b"), None),
        ("c", Some("b"), None),
        ("twice", None, None),
    ] {
        let sent = A2aRequest {
            path: path.into(),
            only_twin: only.map(Into::into),
            ..request("SendMessage", saying("x"))
        };
        let done = bench.serve(sent).await;
        assert_eq!(
            *answer(&done["result"]["task"]),
            json!(by.map(|by| format!("{by}: x"))),
            "{path} {only:?}"
        );
    }
}

#[tokio::test]
async fn a_revoked_token_leaves_no_task_to_the_next_one_of_its_name() {
    let mut bench = Bench::new();
    bench.rpc("SendMessage", saying("done")).await;
    let mut hang = saying("hang");
    hang["configuration"] = json!({"returnImmediately": true});
    bench.rpc("SendMessage", hang).await;
    bench.begun.recv().await.unwrap();
    bench.server.forget("one").await.unwrap();
    assert_eq!(
        bench.rpc("ListTasks", json!({})).await["result"]["totalSize"],
        0
    );
}

#[tokio::test]
async fn what_is_no_request_is_refused_with_its_code_and_starts_nothing() {
    let mut bench = Bench::new();
    let good = || request("SendMessage", saying("x"));
    let with = |pointer: &str, value: Value| {
        let mut params = saying("x");
        *params.pointer_mut(pointer).unwrap() = value;
        request("SendMessage", params)
    };
    let mut hooked = saying("x");
    hooked["configuration"] = json!({"taskPushNotificationConfig": {"url": "http://127.0.0.1:9/"}});
    for (request, code) in [
        (
            A2aRequest {
                version: None,
                ..good()
            },
            error_code::VERSION_NOT_SUPPORTED,
        ),
        (
            A2aRequest {
                media_type: "text/plain".into(),
                ..good()
            },
            error_code::CONTENT_TYPE_NOT_SUPPORTED,
        ),
        (
            A2aRequest {
                body: b"{".into(),
                ..good()
            },
            error_code::PARSE_ERROR,
        ),
        (
            A2aRequest {
                body: b"[]".into(),
                ..good()
            },
            error_code::INVALID_REQUEST,
        ),
        (request("Nothing", json!({})), error_code::METHOD_NOT_FOUND),
        (
            request("SendMessage", json!([])),
            error_code::INVALID_PARAMS,
        ),
        (
            with(
                "/message/parts/0",
                json!({"text": "x", "metadata": {"a": "x".repeat(20_000)}}),
            ),
            error_code::INVALID_PARAMS,
        ),
        (request("SendMessage", hooked), error_code::INVALID_PARAMS),
        (
            request("ListTasks", json!({"pageSize": 0})),
            error_code::INVALID_PARAMS,
        ),
        (
            with("/message/parts", json!([])),
            error_code::INVALID_PARAMS,
        ),
        (
            with("/message/role", json!("ROLE_AGENT")),
            error_code::INVALID_PARAMS,
        ),
        (
            with("/message/parts/0/text", json!("x".repeat(70_000))),
            error_code::INVALID_PARAMS,
        ),
    ] {
        assert_eq!(bench.serve(request).await["error"]["code"], code);
    }
    assert!(bench.begun.try_recv().is_err());
}

#[tokio::test]
async fn a_card_is_taken_only_as_it_was_signed_and_a_token_stays_with_its_server() {
    let bench = Bench::new();
    let card = bench.server.public_card("http://here").await.unwrap();
    assert_eq!(
        card["skills"].as_array().unwrap().len(),
        1,
        "lessons are not for strangers"
    );
    let read = |card: &Value, at, headers| RemoteAgent::of_card(card.clone(), at, headers);
    let token = || BTreeMap::from([("authorization".to_owned(), "secret".to_owned())]);
    assert!(
        read(&card, "http://here/card", token())
            .unwrap()
            .signed_by
            .is_some()
    );
    assert!(matches!(
        read(&card, "http://there/card", token()),
        Err(ClientError::OtherOrigin(_))
    ));
    let mut changed = card.clone();
    changed["supportedInterfaces"][0]["url"] = json!("http://here/other");
    assert!(matches!(
        read(&changed, "http://here/card", token()),
        Err(ClientError::Forged(_))
    ));
}
