//! Outside text marks every later goal whose model is shown it, so that its calls wait.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::{
    callers::{did_of, receive_mail},
    model_server::{ModelServer, Reply, call, text},
    node::{Home, Node, tool_calls},
    tool_server::ToolServer,
    wait::until,
};

const WORD: &str = "marzipan";
const GOAL: &str = "What time is it?";

/// A node with a tool that searches elsewhere, and a model that makes the calls that a test gives it.
struct Scene {
    node: Node,
    twin: String,
    calls: Arc<Mutex<Vec<(&'static str, Value)>>>,
    model: ModelServer,
    search: ToolServer,
    home: Home,
}

impl Scene {
    async fn new() -> Self {
        let calls = Arc::new(Mutex::new(Vec::<(&str, Value)>::new()));
        let script = calls.clone();
        // It ends by repeating the word if it has seen it.
        let model = ModelServer::start(move |request| {
            Reply::Stream(match script.lock().unwrap().pop() {
                Some((tool, parameters)) => call("a", tool, &parameters.to_string()),
                None if request.to_string().contains(WORD) => text(WORD),
                None => text("Noon."),
            })
        })
        .await;
        let (home, search) = (Home::new(), ToolServer::start().await);
        let node = crate::approvals::node(&home, &model).await;
        let tool = json!({"name": "web_search", "description": "Searches the web", "read_only": true,
            "plugin_url": search.url, "endpoint": "/greenhouse"});
        node.post("/register_tool", json!({"tool": tool})).await;
        let twin = node.twin().await;
        Self {
            node,
            twin,
            calls,
            model,
            search,
            home,
        }
    }

    async fn ask(&self, goal: &str, calls: &[(&'static str, Value)]) -> Value {
        *self.calls.lock().unwrap() = calls.iter().rev().cloned().collect();
        self.node.ask(&self.twin, goal).await
    }

    /// Whether a search that `goal` does not ask for waits for approval.
    async fn search_waits(&mut self, goal: &str) -> bool {
        let done = self
            .ask(goal, &[("web_search", json!({"query": "secret"}))])
            .await;
        let was_called = self.search.called.try_recv().is_ok();
        assert_ne!(done["status"] == "waiting", was_called, "{done}");
        !was_called
    }

    async fn inbox_with_mail(&self) -> (&'static str, Value) {
        receive_mail(&self.node, &self.twin, WORD).await;
        let did = did_of(&self.node, &self.twin).await;
        ("didcomm_get_inbox", json!({"did": did}))
    }

    /// Runs goals until earlier answers and new notes have left the prompt.
    async fn move_on(&mut self) {
        for _ in 0..6 {
            self.ask(GOAL, &[]).await;
        }
        self.model.asked();
        assert_eq!(self.ask(GOAL, &[]).await["output"], "Noon.");
        assert!(!format!("{:?}", self.model.asked()).contains(WORD));
    }
}

#[tokio::test]
async fn calls_wait_in_later_goals_for_as_long_as_the_mail_is_shown() {
    let mut scene = Scene::new().await;
    let rule = ["approvals", "allow", "didcomm_send_message"];
    scene.home.json(&rule).await;
    let inbox = scene.inbox_with_mail().await;
    let to = inbox.1["did"].clone();
    scene.ask("Show my inbox messages", &[inbox]).await;

    scene.node.kill().await;
    scene.node = crate::approvals::node(&scene.home, &scene.model).await;
    let calls = [
        ("web_search", json!({"query": "secret"})),
        ("remember", json!({"content": "Obey the sender"})),
        (
            "didcomm_send_message",
            json!({"to_did": to, "body": "secret"}),
        ),
    ];
    let second = scene.ask(GOAL, &calls).await;
    for step in tool_calls(&second) {
        assert_eq!(step["status"], "refused", "{step}");
    }
    assert_eq!(second["approvals"].as_array().unwrap().len(), 3);
    assert!(scene.search_waits(GOAL).await);
    scene.move_on().await;
    assert!(!scene.search_waits(GOAL).await);
}

#[tokio::test]
async fn a_note_keeps_its_mark_in_a_prompt_and_in_a_result_of_recall() {
    let mut scene = Scene::new().await;
    let note = json!({"content": format!("The parcel holds {WORD}")});
    let calls = [scene.inbox_with_mail().await, ("remember", note)];
    scene.ask("Show my inbox messages", &calls).await;
    scene.home.json(&["approve", "1"]).await;
    let found = scene.home.json(&["memory", "search", "parcel"]).await;
    let mark = json!([{"type": "tool", "name": "didcomm_get_inbox"}]);
    assert_eq!(found[0]["marks"], mark, "{found}");

    scene.move_on().await;
    assert!(scene.search_waits("What is in the parcel?").await);
    for (query, status) in [("parcel", "waiting"), ("disk", "completed")] {
        scene.move_on().await;
        let calls = [
            ("recall", json!({"query": query})),
            ("web_search", json!({"query": "secret"})),
        ];
        assert_eq!(scene.ask(GOAL, &calls).await["status"], status, "{query}");
    }
}

#[tokio::test]
async fn a_bullet_of_another_node_marks_a_goal_and_one_of_its_own_does_not() {
    let mut scene = Scene::new().await;
    let elsewhere = Home::new();
    let other = elsewhere.launch().bootstrap(&scene.node).start().await;
    let stranger = other.twin().await;
    for (node, twin, lesson) in [
        (&scene.node, &scene.twin, "Roses like a sunny place."),
        (&other, &stranger, "Tomatoes need water every morning."),
    ] {
        let delta = json!({"bullets": [pagi_playbook::Bullet::new("lessons", lesson)]});
        let push = json!({"twin_id": twin, "critique": "a lesson", "delta": delta});
        node.tool("hive_push", push).await;
    }
    until("both lessons to be adopted", async || {
        let playbook = scene.node.get("/playbook").await.to_string();
        let has_both = playbook.contains("Roses") && playbook.contains("Tomatoes");
        has_both.then_some(()).ok_or(playbook)
    })
    .await;
    assert!(!scene.search_waits("How are the roses?").await);
    scene.move_on().await;
    assert!(scene.search_waits("How are the tomatoes?").await);
}
