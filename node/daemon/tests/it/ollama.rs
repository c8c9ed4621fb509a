//! A node and an Ollama server, whose context holds 4,096 tokens unless more is asked for, and which cuts what
//! is longer without a word.

use axum::{
    Json, Router,
    routing::{get, post},
};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::node::Home;

/// A word is a token here.
async fn chat(Json(asked): Json<Value>) -> String {
    let room = asked["options"]["num_ctx"].as_u64().unwrap_or(4096) as usize;
    let messages = asked["messages"].as_array().unwrap();
    let goal = messages.last().unwrap()["content"].as_str().unwrap();
    let words: Vec<&str> = goal.split_whitespace().collect();
    let kept = words.get(words.len().saturating_sub(room)..).unwrap();
    let say = |text: &str, done: bool| json!({"model": asked["model"], "message": {"role": "assistant", "content": text}, "done": done});
    format!(
        "{}\n{}\n",
        say("It begins with ", false),
        say(kept.first().unwrap(), true)
    )
}

/// A server with a model that has room for `longest` tokens.
async fn start(longest: u64) -> String {
    let shown = json!({"model_info": {"llama.context_length": longest}, "capabilities": ["tools"]});
    let router = Router::new()
        .route(
            "/api/version",
            get(|| async { Json(json!({"version": "0.13.0"})) }),
        )
        .route("/api/show", post(|| async { Json(shown) }))
        .route("/api/chat", post(chat));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    url
}

/// Gives so many goals of 20,000 tokens and more to a model that has room for them, and to one that has not.
async fn long_goals(count: usize) {
    for (longest, expected) in [
        (65_536, None),
        (8192, Some("the model has room for 8192: shorten the goal")),
    ] {
        let url = start(longest).await;
        let home = Home::new();
        let launch = home.launch().env("PAGI_LLM_URL", &url);
        let node = launch.env("PAGI_LLM_MODEL", "m").start().await;
        let twin = node.twin().await;
        for number in 0..count {
            let word = ["word ", "7 ", "river ", "语 ", "a, "][number % 5];
            let long = format!("First{number} {}", word.repeat(20_000 + 37 * number));
            let done = node.ask(&twin, &long).await;
            let whole = format!("It begins with First{number}");
            let output = done["output"].as_str().unwrap();
            assert!(
                output.contains(expected.unwrap_or(&whole)),
                "{word}: {output}"
            );
        }
    }
}

#[tokio::test]
async fn a_long_goal_reaches_ollama_whole_or_is_refused() {
    long_goals(2).await;
}

#[tokio::test]
#[ignore = "long"]
async fn soak_fifty_long_goals_reach_ollama_whole_or_are_refused() {
    long_goals(50).await;
}
