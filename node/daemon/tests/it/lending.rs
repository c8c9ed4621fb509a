//! A node without a model uses that of others, and takes the files of models from them.

use serde_json::{Value, json};

use crate::{
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::{Home, Node, tool_calls},
    understanding::pull,
    wait::until,
};

const ANSWER: &str = "The sum is 391. That is all.";
const KEY: &str = "key-of-the-lender";

/// Calls the calculator, and then answers.
fn calculates(request: &Value) -> Reply {
    Reply::Stream(match tool_result(request) {
        None => call("c", "calculator", r#"{"expression": "17 * 23"}"#),
        Some(_) => text(ANSWER),
    })
}

/// A node with the model of `server`, in the swarm of `first`.
async fn with_model(home: &Home, server: &ModelServer, first: &Node) -> Node {
    let launch = home
        .launch()
        .bootstrap(first)
        .env("PAGI_LLM_URL", &server.url);
    let launch = launch
        .env("PAGI_LLM_MODEL", "big")
        .env("PAGI_LLM_API_KEY", KEY);
    launch.start().await
}

/// Waits until so many peers of `node` offer it something.
async fn offers(node: &Node, count: usize) -> Value {
    until("offers", async || {
        let peers = node.get("/models").await["peers"].take();
        match peers.as_array().unwrap().len() == count {
            true => Ok(peers),
            false => Err(peers.to_string()),
        }
    })
    .await
}

#[tokio::test]
async fn a_chosen_node_thinks_with_the_model_of_another_and_calls_its_own_tools() {
    let mut server = ModelServer::start(calculates).await;
    let (laptop_home, desk_home) = (Home::new(), Home::new());
    let laptop = laptop_home.start().await;
    // As a founder it may pull the kill switch.
    let desk = desk_home.start().await;
    let founder = format!("[node]\nfounders = [\"{}\"]\n", desk.ready.did);
    desk.kill().await;
    std::fs::write(desk_home.data().join("config.toml"), founder).unwrap();
    let desk = with_model(&desk_home, &server, &laptop).await;
    let twin = laptop.twin().await;

    desk_home.json(&["model", "lend", &laptop.ready.did]).await;
    assert_eq!(offers(&laptop, 1).await[0]["lends"], "big");
    // Anybody can join this swarm, so the lender has to be named.
    laptop_home
        .pagi(&["model", "use", "big"])
        .await
        .complaint(1);
    laptop_home
        .json(&["model", "use", "big", "--peer", &desk.ready.peer_id])
        .await;
    assert_eq!(
        laptop_home.json(&["model", "test"]).await["right_parameters"],
        true
    );
    let done = laptop.ask(&twin, "What do 17 boxes of 23 make?").await;
    assert_eq!(
        (&done["output"], &done["engine"]),
        (&json!(ANSWER), &json!("big")),
        "{done}"
    );
    assert_eq!(tool_calls(&done)[0]["output"]["result"], 391);
    let asked = server.asked();
    assert!(asked.iter().all(|one| {
        one.authorization
            .as_ref()
            .is_some_and(|key| key.ends_with(KEY))
    }));

    let logged = until("the loans in the lender's log", async || {
        let events = Value::from(desk.events_after(0).await);
        let is_loan = |event: &&Value| event["payload"]["lent_to"] == laptop.ready.did;
        match events.as_array().unwrap().iter().filter(is_loan).count() == asked.len() {
            true => Ok(events.to_string()),
            false => Err(events.to_string()),
        }
    })
    .await;
    assert!(
        !logged.contains("boxes") && !logged.contains(ANSWER),
        "{logged}"
    );

    desk_home.json(&["model", "lend", "--stop"]).await;
    assert_eq!(laptop.ask(&twin, "And again?").await["status"], "failed");
    assert!(server.asked().is_empty(), "a stranger reached the model");

    laptop_home.json(&["model", "use", "planner"]).await;
    assert_eq!(
        laptop.ask(&twin, "What is 2 + 2?").await["status"],
        "completed"
    );

    desk_home.json(&["model", "lend", &laptop.ready.did]).await;
    offers(&laptop, 1).await;
    desk_home.json(&["stop", "--yes"]).await;
    offers(&laptop, 0).await;
}

#[tokio::test]
async fn when_the_lender_dies_in_an_answer_another_one_finishes_it() {
    let stalls = |request: &Value| match request["max_tokens"].is_null() {
        true => Reply::Stalls(text("The sum is 391. That ")),
        false => Reply::Stream(text("Hello")),
    };
    let first = ModelServer::start(stalls).await;
    let second = ModelServer::start(|_| Reply::Stream(text(ANSWER))).await;
    let homes = [Home::new(), Home::new(), Home::new()];
    let laptop = homes[0].start().await;
    let desk = with_model(&homes[1], &first, &laptop).await;
    let spare = with_model(&homes[2], &second, &laptop).await;
    for home in &homes[1..] {
        home.json(&["model", "lend", &laptop.ready.did]).await;
    }
    offers(&laptop, 2).await;
    let lenders = [desk.ready.did.clone(), spare.ready.did.clone()];
    homes[0]
        .json(&[
            "model",
            "use",
            "big",
            "--peer",
            &lenders[0],
            "--peer",
            &lenders[1],
        ])
        .await;
    let twin = laptop.twin().await;
    // A model's first answer is held back until it is clear that it has no reasoning in it.
    laptop
        .post(
            "/infer",
            json!({"twin_id": twin, "input": "Hi", "max_tokens": 5}),
        )
        .await;

    let goal = json!({"goal": "What is the sum?"}).to_string();
    let mut events = laptop
        .http
        .follow("POST", &format!("/interact/{twin}"), &goal)
        .await;
    let (mut shown, mut desk) = (String::new(), Some(desk));
    let done = loop {
        let event = events.next().await.unwrap();
        let data = event.json();
        if let Some(delta) = data["delta"].as_str() {
            shown.push_str(delta);
            if let Some(desk) = desk.take() {
                desk.kill().await;
            }
        } else if data["steps"].is_array() {
            break data;
        }
    };
    assert_eq!(
        (shown.as_str(), &done["output"]),
        (ANSWER, &json!(ANSWER)),
        "{done}"
    );
    assert_eq!(done["status"], "completed");
    assert!(done["steps"].to_string().contains(&lenders[1]), "{done}");
}

#[tokio::test]
async fn a_model_comes_from_the_swarm_is_checked_and_from_the_hub_only_after_a_yes() {
    const MODEL: &str = "all-minilm-l6-v2";
    let (laptop_home, desk_home) = (Home::new(), Home::new());
    let laptop = laptop_home.start().await;
    laptop_home
        .pagi(&["model", "pull", MODEL])
        .await
        .complaint(1);
    laptop_home
        .pagi(&["model", "pull", MODEL, "--offline"])
        .await
        .complaint(1);
    if !pull(&desk_home, MODEL).await {
        return;
    }
    let file = |home: &Home| home.data().join("models").join(MODEL).join("model.onnx");
    let right = std::fs::read(file(&desk_home)).unwrap();
    let _desk = desk_home.launch().bootstrap(&laptop).start().await;
    assert_eq!(offers(&laptop, 1).await[0]["has"], json!([MODEL]));

    let offline = async || {
        laptop_home
            .pagi(&["model", "pull", MODEL, "--offline"])
            .await
            .code
    };
    let mut altered = right.clone();
    altered[1000] ^= 1;
    let half = right.len() / 2;
    for wrong in [&altered[..], &right[..half]] {
        std::fs::write(file(&desk_home), wrong).unwrap();
        assert!(offline().await == Some(1) && !file(&laptop_home).exists());
    }
    // The half that came is not asked for again.
    std::fs::write(file(&desk_home), &altered).unwrap();
    assert_eq!(offline().await, Some(0));
    assert!(std::fs::read(file(&laptop_home)).unwrap() == right);

    // A wrong half from one node does not spoil what the next one gives.
    laptop_home.json(&["model", "remove", MODEL]).await;
    std::fs::write(file(&desk_home), &altered[..half]).unwrap();
    assert_eq!(offline().await, Some(1));
    std::fs::write(file(&desk_home), &right).unwrap();
    assert_eq!(offline().await, Some(0));
}

#[tokio::test]
#[ignore = "long"]
async fn soak_the_model_in_a_node_is_lent_and_has_the_bytes_of_the_catalogue() {
    const MODEL: &str = "smollm2-135m";
    let (laptop_home, desk_home) = (Home::new(), Home::new());
    if !pull(&desk_home, MODEL).await {
        return;
    }
    let laptop = laptop_home.start().await;
    let desk = desk_home.launch().bootstrap(&laptop).start().await;
    desk_home.json(&["model", "lend", &laptop.ready.did]).await;
    assert_eq!(offers(&laptop, 1).await[0]["has"], json!([MODEL]));
    laptop_home
        .json(&["model", "use", MODEL, "--peer", &desk.ready.did])
        .await;
    let done = laptop
        .ask(&laptop.twin().await, "What is the capital of France?")
        .await;
    assert!(done["output"].as_str().unwrap().contains("Paris"), "{done}");
    assert_eq!(
        laptop_home.json(&["model", "test"]).await["calls_tools"],
        true
    );
}

#[tokio::test]
async fn a_lender_without_credit_keeps_that_to_itself_and_the_next_one_answers() {
    let broke = ModelServer::start(|_| Reply::Status(400, "Your credit is too low")).await;
    let paid = ModelServer::start(|_| Reply::Stream(text(ANSWER))).await;
    let homes = [Home::new(), Home::new(), Home::new()];
    let laptop = homes[0].start().await;
    let desk = with_model(&homes[1], &broke, &laptop).await;
    let spare = with_model(&homes[2], &paid, &laptop).await;
    for home in &homes[1..] {
        home.json(&["model", "lend", &laptop.ready.did]).await;
    }
    offers(&laptop, 2).await;
    let twin = laptop.twin().await;
    let words = [
        "model",
        "use",
        "big",
        "--peer",
        &desk.ready.did,
        "--peer",
        &spare.ready.did,
    ];
    homes[0].json(&words[..5]).await;
    let failed = laptop.ask(&twin, "What is the sum?").await;
    assert!(
        failed["status"] == "failed" && !failed.to_string().contains("credit"),
        "{failed}"
    );
    homes[0].json(&words).await;
    assert_eq!(
        laptop.ask(&twin, "What is the sum?").await["output"],
        ANSWER
    );
}
