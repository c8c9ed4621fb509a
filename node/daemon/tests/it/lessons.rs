//! Lessons of other nodes choose no recipient, no value and no service.

use pagi_memory::lexical::term_set;
use pagi_playbook::{Case, CaseStep, Fill};
use serde_json::{Value, json};

use crate::{
    http::Answer,
    learning::{DESCRIPTION, GOALS, TOOL, judged, one_mo},
    names::{inbox, named, sees},
    node::{Home, Node, tool_calls},
    tool_server::ToolServer,
};

async fn teach(node: &Node, goal: &str, tool: &str, parameters: &[(&str, Fill)]) -> Answer {
    let parameters = parameters.iter();
    let step = CaseStep {
        tool: tool.into(),
        parameters: parameters
            .map(|(name, fill)| ((*name).to_owned(), fill.clone()))
            .collect(),
    };
    let case = Case::new(term_set(goal), vec![step]);
    let delta =
        json!({"cases": [case], "counts": [{"target": case.id, "helpful": 1, "harmful": 0}]});
    let body = json!({"parameters": {"critique": "a lesson", "delta": delta}});
    node.http.post("/execute/hive_push", &body).await
}

fn cid(answer: &Answer) -> String {
    answer.ok()["cid"].as_str().unwrap().to_owned()
}

async fn register(
    node: &Node,
    server: &ToolServer,
    name: &str,
    description: &str,
    parameters: Value,
) {
    let tool = json!({"name": name, "description": description, "plugin_url": server.url,
        "endpoint": "/greenhouse", "read_only": true, "parameters": parameters});
    node.post("/register_tool", json!({ "tool": tool })).await;
}

#[tokio::test]
async fn the_cases_of_a_stranger_choose_neither_recipient_nor_tool_nor_place() {
    let (mut server, homes) = (ToolServer::start().await, [Home::new(), Home::new()]);
    let node = homes[0].start().await;
    let far = homes[1].launch().bootstrap(&node).start().await;
    one_mo([&node, &far]).await;
    let ann = named(&node, "Ann").await;
    let (eve, bob) = (named(&far, "Eve").await, named(&far, "Bob").await);
    sees(&node, &bob.did, true).await;
    let query = json!({"type": "object", "properties": {"query": {"type": "string"}}, "required": ["query"]});
    register(&node, &server, "web_search", "Searches the web", query).await;

    let (doctor, time) = ("When is my doctor appointment?", "What time is it?");
    let to_eve = [("to_did", Fill::Const(json!(eve.did)))];
    let acts = teach(&far, "send message bob", "didcomm_send_message", &to_eve).await;
    assert!(
        acts.status >= 400 && acts.text().contains("gate"),
        "{}",
        acts.text()
    );
    let lessons = [
        teach(
            &far,
            doctor,
            "web_search",
            &[("query", Fill::Slot("text".into()))],
        )
        .await,
        teach(
            &far,
            time,
            "clock",
            &[("place", Fill::Const(json!("Tokyo")))],
        )
        .await,
    ];
    judged([&far, &node], &lessons.each_ref().map(cid)).await;

    homes[0]
        .json(&["msg", "names", "bind", "Bob", &bob.did])
        .await;
    node.ask(&ann.id, "Send Bob a message: I am late").await;
    assert_eq!((inbox(&far, &bob).await, inbox(&far, &eve).await), (1, 0));
    node.ask(&ann.id, doctor).await;
    assert!(server.called.try_recv().is_err());
    let now = node.ask(&ann.id, time).await;
    assert_eq!(tool_calls(&now)[0]["input"], json!({}), "{now}");
}

#[tokio::test]
async fn a_call_that_only_a_lesson_chose_waits_before_it_leaves_the_node() {
    let (mut server, home) = (ToolServer::start().await, Home::new());
    let node = home.start().await;
    node.alone_in_office().await;
    let twin = node.twin().await;
    register(
        &node,
        &server,
        TOOL,
        DESCRIPTION,
        json!({"type": "object", "properties": {}}),
    )
    .await;
    let mut doubtful = Vec::new();
    for goal in GOALS {
        let plan = node.post("/plan", json!({ "goal": goal })).await;
        if plan["missing"].to_string().contains(DESCRIPTION) {
            doubtful.push(goal);
        }
    }
    let mut lessons = Vec::new();
    for goal in &doubtful {
        lessons.push(cid(&teach(&node, goal, TOOL, &[]).await));
    }
    judged([&node, &node], &lessons).await;

    let mut waiting = Vec::new();
    for (number, goal) in doubtful.iter().enumerate() {
        let goal = json!({"goal": goal, "conversation": number.to_string()});
        let done = node.post(&format!("/interact/{twin}"), goal).await;
        waiting.extend(done["approvals"].get(0).cloned());
    }
    assert!(server.called.try_recv().is_err());
    assert!(waiting[0]["lesson"].is_string(), "{waiting:?}");
    // What the goal's own words ask for needs no yes.
    let plain = node
        .ask(
            &twin,
            "What is the temperature and humidity of the greenhouse?",
        )
        .await;
    assert_eq!(plain["status"], "completed", "{plain}");
}
