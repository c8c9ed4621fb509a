//! The offer of a first model: once, on a terminal or in the web interface, while the node works.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Child,
    time::timeout,
};

use crate::{
    http::Http,
    node::Home,
    program,
    wait::{DEADLINE, until},
};

const OFFER: &str = "/models/offer";
const QUESTION: &str = "[y/n]";
/// A model hub where nothing listens.
const NO_HUB: &str = "http://127.0.0.1:1";

/// `pagi up` on a pseudo-terminal, which `script` provides.
struct Up {
    script: Child,
    screen: Vec<u8>,
}

impl Up {
    /// `more` is the rest of the shell's command line.
    fn start(home: &Home, more: &str) -> Self {
        let up = "up --no-mdns --control 127.0.0.1:0 --listen /ip4/127.0.0.1/tcp/0";
        let script = program::another("script", home.root())
            .args(["-qefc", &format!("exec \"$PAGI\" {up} {more}"), "/dev/null"])
            .env("SHELL", "/bin/sh")
            .env("PAGI", env!("CARGO_BIN_EXE_pagi"))
            .env("PAGI_DATA_DIR", home.data())
            .env("HF_ENDPOINT", NO_HUB)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn();
        Self {
            script: script.expect("the program `script` of util-linux"),
            screen: Vec::new(),
        }
    }

    fn screen(&self) -> String {
        String::from_utf8_lossy(&self.screen).into_owned()
    }

    /// Reads what the program prints next; false once it has ended.
    async fn read(&mut self) -> bool {
        let output = self.script.stdout.as_mut().unwrap();
        let read = timeout(DEADLINE, output.read_buf(&mut self.screen)).await;
        read.unwrap_or_else(|_| panic!("nothing after:\n{}", self.screen()))
            .unwrap()
            > 0
    }

    async fn wait_for(&mut self, text: &str) {
        while !self.screen().contains(text) {
            assert!(self.read().await, "no `{text}` in:\n{}", self.screen());
        }
    }

    async fn type_in(&mut self, keys: &str) {
        let input = self.script.stdin.as_mut().unwrap();
        input.write_all(keys.as_bytes()).await.unwrap();
    }

    /// The node's control API, as its owner.
    async fn api(&mut self, home: &Home) -> Http {
        self.wait_for("Ctrl-C stops").await;
        let screen = self.screen();
        let (_, address) = screen.split_once("http://").unwrap();
        let address = address.split_whitespace().next().unwrap();
        let token = std::fs::read_to_string(home.data().join("token")).unwrap();
        let http = Http::new(address.parse().unwrap());
        http.with("authorization", &format!("Bearer {}", token.trim()))
    }

    /// Presses Ctrl-C, which must end the node well. Everything that it printed.
    async fn stop(mut self) -> String {
        self.type_in("\x03").await;
        while self.read().await {}
        let status = self.script.wait().await.unwrap();
        assert!(status.success(), "{status}:\n{}", self.screen());
        self.screen()
    }
}

/// Whether `pagi up MORE` asks while it runs long enough to answer a goal.
async fn asks(home: &Home, more: &str) -> bool {
    let up = Up::start(home, more);
    until("an answer", async || {
        let outcome = home.pagi(&["ask", "What is 6 * 7?"]).await;
        outcome
            .stdout
            .contains("42")
            .then_some(())
            .ok_or(outcome.stderr)
    })
    .await;
    up.stop().await.contains(QUESTION)
}

#[tokio::test]
async fn the_node_works_while_the_question_waits_and_it_is_asked_once() {
    let home = Home::new();
    for more in ["--json", "--quiet", "</dev/null", ">/dev/null"] {
        assert!(!asks(&home, more).await, "{more}");
    }
    let mut up = Up::start(&home, "");
    up.wait_for(QUESTION).await;
    let answer = home.pagi(&["ask", "What is 6 * 7?"]).await;
    assert!(answer.stdout.contains("42"), "{answer:?}");
    up.stop().await;
    assert!(!asks(&home, "").await);
}

#[tokio::test]
async fn a_failed_download_names_the_next_step_and_the_answer_counts_for_the_web() {
    let home = Home::new();
    let mut up = Up::start(&home, "");
    let api = up.api(&home).await;
    up.wait_for(QUESTION).await;
    // The second line declines a model server, should one run on this machine.
    up.type_in("y\nn\n").await;
    up.wait_for("model pull all-minilm-l6-v2` tries again")
        .await;
    let offer = api.get(OFFER).await.ok();
    assert_eq!(offer["open"], false);
    assert_eq!(offer["download"]["state"], "failed");
    up.stop().await;
}

#[tokio::test]
async fn an_answer_in_the_web_interface_ends_the_question_on_the_terminal() {
    let home = Home::new();
    let mut up = Up::start(&home, "");
    let api = up.api(&home).await;
    up.wait_for(QUESTION).await;
    assert_eq!(api.get(OFFER).await.ok()["open"], true);
    api.post(OFFER, &json!({"download": false})).await.ok();
    up.wait_for("answered in the web interface").await;
    up.stop().await;
}

#[tokio::test]
async fn an_answer_outlasts_a_restart_and_a_wrong_one_does_not_count() {
    let home = Home::new();
    let node = home.start().await;
    let elsewhere = json!({"download": false, "server": {"url": NO_HUB, "model": "any"}});
    assert_eq!(node.http.post(OFFER, &elsewhere).await.status, 422);
    assert_eq!(node.get(OFFER).await["open"], true);
    let offer = node.post(OFFER, json!({"download": false})).await;
    assert_eq!(
        (&offer["open"], &offer["download"]),
        (&json!(false), &Value::Null)
    );
    node.kill().await;
    assert!(!asks(&home, "").await);
}

#[tokio::test]
async fn a_node_that_has_a_model_offers_none() {
    let home = Home::new();
    home.configure(&format!(
        "[inference]\nurl = \"{NO_HUB}\"\nmodel = \"any\"\n"
    ));
    assert_eq!(home.start().await.get(OFFER).await["open"], false);
}
