//! Callers who are not the owner get harmless tools and their own memories, and more only by name.

use serde_json::{Value, json};

use crate::{
    agents::{a2a_as, saying},
    http::Http,
    model_server::{ModelServer, Reply, call, text, tool_result},
    node::{Home, Node},
    wait::until,
};

const DIARY: &str = "heliotrope";
const READ_DIARY: &str = "Read the file \"diary.txt\"";

async fn token(node: &Node, name: &str, rights: &[&str]) -> Http {
    let made = node.post("/tokens", json!({"name": name, "rights": rights}));
    let bearer = format!("Bearer {}", made.await["token"].as_str().unwrap());
    node.stranger().with("authorization", &bearer)
}

async fn ask(caller: &Http, twin: &str, goal: &str) -> Value {
    let (path, body) = (format!("/interact/{twin}"), json!({"goal": goal}));
    caller.post(&path, &body).await.ok()
}

async fn open_diary(home: &Home, node: &Node) {
    let folder = home.root().join("papers");
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("diary.txt"), DIARY).unwrap();
    node.post("/folders", json!({"path": folder, "open": true}))
        .await;
}

pub async fn did_of(node: &Node, twin: &str) -> String {
    let twin = node.get(&format!("/twins/{twin}")).await;
    twin["did"].as_str().unwrap().to_owned()
}

/// Puts a message of another twin into the inbox of `twin`.
pub async fn receive_mail(node: &Node, twin: &str, body: &str) {
    let (sender, to) = (node.twin().await, did_of(node, twin).await);
    let message = json!({"from_twin_id": sender, "to_did": to, "body": body});
    node.tool("didcomm_send_message", message).await;
}

#[tokio::test]
async fn a_contact_gets_files_pages_and_processes_only_by_name_and_forwarding_needs_a_yes() {
    let (here, there) = (Home::new(), Home::new());
    let near = here.start().await;
    let far = there.launch().bootstrap(&near).start().await;
    let (asker, twin) = (near.twin().await, far.twin().await);
    let (asker, did) = (did_of(&near, &asker).await, did_of(&far, &twin).await);
    open_diary(&there, &far).await;
    there.json(&["msg", "allow", &asker]).await;
    let path = format!("/a2a/{twin}");
    until("the far twin to be known", async || {
        let card = format!("{path}/.well-known/agent-card.json");
        let card = near.http.get(&card).await;
        (card.status == 200).then_some(()).ok_or(card.text())
    })
    .await;
    let reply = async |question: &str| {
        let asked = here.pagi(&["--json", "msg", "ask", &did, question]).await;
        serde_json::from_str::<Value>(&asked.stdout).unwrap()["reply"].take()
    };
    let is_declined = |reply: &Value| reply["msg_type"].as_str().unwrap().ends_with("/decline");
    let fetch = format!("Fetch http://{}/healthz", far.http.address());
    for question in [READ_DIARY, &fetch, "List the running processes"] {
        let reply = reply(question).await;
        assert!(is_declined(&reply), "{question}: {reply}");
    }
    assert!(reply("What is 6 * 7?").await.to_string().contains("42"));

    let contact = format!("contact:{asker}");
    there
        .json(&["caller", "allow", &contact, "read_file"])
        .await;
    assert!(reply(READ_DIARY).await.to_string().contains(DIARY));
    assert!(is_declined(&reply(&fetch).await));

    // What was opened to our twin is not open to our visitors.
    let agent = token(&near, "agent", &["ask", "approve"]).await;
    for (decision, state) in [
        ("no", "TASK_STATE_FAILED"),
        ("once", "TASK_STATE_COMPLETED"),
    ] {
        let task = a2a_as(&agent, &path, "SendMessage", saying(READ_DIARY, true)).await;
        assert_eq!(task["task"]["status"]["state"], "TASK_STATE_AUTH_REQUIRED");
        let call = near.get("/approvals").await["calls"][0].take();
        assert_eq!(call["parameters"]["question"], READ_DIARY);
        let approval = format!("/approvals/{}", call["id"]);
        let own_yes = agent.post(&approval, &json!({"decision": "once"})).await;
        assert_eq!(own_yes.status, 403);
        near.post(&approval, json!({"decision": decision})).await;
        let ended = until("the task to end", async || {
            let id = json!({"id": task["task"]["id"]});
            let task = a2a_as(&agent, "/a2a", "GetTask", id).await;
            let text = task.to_string();
            (task["status"]["state"] == state)
                .then_some(text.clone())
                .ok_or(text)
        })
        .await;
        assert_eq!(ended.contains(DIARY), decision == "once");
    }

    there.json(&["msg", "allow", &asker, "--undo"]).await;
    there.json(&["msg", "allow", &asker]).await;
    assert!(is_declined(&reply(READ_DIARY).await));
}

#[tokio::test]
async fn tokens_agents_chats_and_their_schedules_get_a_file_only_by_name() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    open_diary(&home, &node).await;
    let child = token(&node, "child", &["ask"]).await;
    let parent = token(&node, "parent", &["ask", "approve"]).await;
    let path = format!("/interact/{twin}");
    let readers = async |child: &Http| {
        let by_chat = json!({"goal": READ_DIARY, "caller": "chat:@anna:example.org"});
        [
            ask(child, &twin, READ_DIARY).await,
            a2a_as(child, "/a2a", "SendMessage", saying(READ_DIARY, true)).await,
            // Only an admin chooses the caller.
            parent.post(&path, &by_chat).await.ok(),
            node.post(&path, by_chat).await,
        ]
        .map(|answer| answer.to_string().contains(DIARY))
    };
    assert_eq!(readers(&child).await, [false; 4]);
    let later = json!({"when": "in 1 second", "goal": READ_DIARY});
    assert_eq!(parent.post("/schedules", &later).await.status, 201);
    until("the token's schedule to fail", async || {
        let runs = node.get("/schedules/runs").await;
        assert!(!runs.to_string().contains(DIARY), "{runs}");
        (runs[0]["status"] == "failed")
            .then_some(())
            .ok_or(runs.to_string())
    })
    .await;

    home.json(&["caller", "allow", "token:child", "read_*"])
        .await;
    home.json(&["caller", "allow", "chat:@anna:example.org", "--as-owner"])
        .await;
    node.kill().await;
    let node = home.start().await;
    let listed = home.json(&["caller", "list"]).await;
    assert_eq!(listed["named"]["token:child"]["tools"], json!(["read_*"]));
    let by_chat = json!({"goal": READ_DIARY, "caller": "chat:@anna:example.org"});
    let reads = async || node.post(&path, by_chat.clone()).await["status"] == "completed";
    assert!(reads().await);
    home.json(&["caller", "revoke", "chat:@anna:example.org"])
        .await;
    assert!(!reads().await);

    // A new token of the same name starts with nothing.
    home.json(&["token", "revoke", "child"]).await;
    let child = token(&node, "child", &["ask"]).await;
    assert_eq!(ask(&child, &twin, READ_DIARY).await["status"], "failed");
    home.json(&["caller", "allow", "token:child", "read_file", "fetch_url"])
        .await;
    let fetch = format!("Fetch http://{}/healthz", node.http.address());
    for goal in [READ_DIARY, &fetch] {
        assert_eq!(ask(&child, &twin, goal).await["status"], "completed");
    }
    let task = a2a_as(&child, "/a2a", "SendMessage", saying(READ_DIARY, true)).await;
    assert!(task.to_string().contains(DIARY), "{task}");
    // A name goes with its tool.
    let tool = json!({"name": "sensor", "description": "Reads", "plugin_url": "http://127.0.0.1:1", "endpoint": "/"});
    node.post("/register_tool", json!({"tool": tool})).await;
    home.json(&["caller", "allow", "token:child", "sensor"])
        .await;
    home.json(&["tool", "remove", "sensor"]).await;
    assert!(!node.get("/callers").await.to_string().contains("sensor"));
    for wrong in [
        ["token:nobody", "read_file"],
        ["token:child", "no_such_tool"],
        ["token:child", "--as-owner"],
    ] {
        let command = [&["caller", "allow"][..], &wrong].concat();
        home.pagi(&command).await.complaint(1);
    }
}

#[tokio::test]
async fn the_owners_mail_is_in_no_callers_answer_or_prompt() {
    const WORD: &str = "marzipan";
    const QUESTION: &str = "What do you remember about the parcel code word?";
    let own_did = std::sync::Arc::new(std::sync::OnceLock::<String>::new());
    let did = own_did.clone();
    let mut model = ModelServer::start(move |request| {
        let is_owner = request["tools"].to_string().contains("didcomm_get_inbox");
        Reply::Stream(match tool_result(request) {
            None if is_owner => call(
                "a",
                "didcomm_get_inbox",
                &json!({"did": did.get()}).to_string(),
            ),
            None => call("a", "recall", "{}"),
            Some(mail) if is_owner && mail.contains("messages") => {
                let note = json!({"content": format!("The parcel code word is {WORD}")});
                call("b", "remember", &note.to_string())
            }
            Some(_) if is_owner => text(&format!("The parcel code word is {WORD}.")),
            Some(notes) => text(&notes),
        })
    })
    .await;
    let home = Home::new();
    let node = crate::approvals::node(&home, &model).await;
    let twin = node.twin().await;
    own_did.set(did_of(&node, &twin).await).unwrap();
    receive_mail(&node, &twin, &format!("The parcel code word is {WORD}")).await;
    let read = node.ask(&twin, "Show my inbox messages").await;
    assert!(read["output"].as_str().unwrap().contains(WORD), "{read}");
    node.post("/approvals/1", json!({"decision": "once"})).await;
    model.asked();

    for (name, rights) in [("child", &["ask"][..]), ("parent", &["ask", "approve"])] {
        let caller = token(&node, name, rights).await;
        for has_notes in [false, true] {
            if has_notes {
                let caller = format!("token:{name}");
                home.json(&["caller", "allow", &caller, "recall"]).await;
            }
            let by_rest = ask(&caller, &twin, QUESTION).await;
            let by_a2a = a2a_as(&caller, "/a2a", "SendMessage", saying(QUESTION, true)).await;
            let seen = format!("{by_rest} {by_a2a} {:?}", model.asked());
            assert!(!seen.contains(WORD), "{name}: {seen}");
            assert_eq!(seen.contains("below 90%"), has_notes, "{name}: {seen}");
        }
    }
}

#[tokio::test]
async fn a_caller_keeps_notes_of_its_own_and_finds_no_others() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    node.ask(&twin, "Remember that the locker code is 4711")
        .await;
    let parent = token(&node, "parent", &["ask", "approve"]).await;
    let noted = ask(&parent, &twin, "Remember that the locker code is 1234").await;
    assert!(
        !noted.to_string().contains("locker code is 4711"),
        "{noted}"
    );
    let found = ask(&parent, &twin, "What is the locker code?").await["output"].to_string();
    assert!(found.contains("1234") && !found.contains("4711"), "{found}");
    let child = token(&node, "child", &["ask"]).await;
    let found = ask(&child, &twin, "What is the locker code?").await;
    assert!(!found.to_string().contains("locker code is"), "{found}");
    let notes = node.get(&format!("/memory/{twin}/search?q=locker")).await;
    assert_eq!(notes[0]["caller"], "token:parent", "{notes}");
}

#[tokio::test]
async fn a_visitor_has_a_share_of_the_waiting_calls_which_ends_with_its_token() {
    let home = Home::new();
    let node = home.start().await;
    let twin = node.twin().await;
    let later = json!({"when": "in 1 second", "goal": "Sign the artifact \"report\""});
    node.post("/schedules", later).await;
    let run_is = async |status: &str| {
        until("the run to stand so", async || {
            let runs = node.get("/schedules/runs").await;
            (runs[0]["status"] == status)
                .then_some(())
                .ok_or(runs.to_string())
        })
        .await;
    };
    run_is("waiting").await;
    let child = token(&node, "child", &["ask"]).await;
    for number in 0..200 {
        ask(
            &child,
            &twin,
            &format!("Remember that box {number} is empty"),
        )
        .await;
    }
    let waiting = async || {
        let calls = home.json(&["approvals"]).await;
        let calls = calls["calls"].as_array().unwrap().iter();
        calls
            .map(|call| call["id"].as_u64().unwrap())
            .collect::<Vec<_>>()
    };
    assert_eq!(waiting().await, (1..=21).rev().collect::<Vec<_>>());

    // "Always" is for that token alone, and the owner's own rule for no visitor.
    home.json(&["approvals", "allow", "remember"]).await;
    home.json(&["approve", "--always", "21"]).await;
    let other = token(&node, "other", &["ask"]).await;
    for (caller, status) in [(&child, "completed"), (&other, "waiting")] {
        let done = ask(caller, &twin, "Remember that the shed is locked").await;
        assert_eq!(done["status"], status, "{done}");
    }
    home.json(&["token", "revoke", "child"]).await;
    assert_eq!(waiting().await, [22, 1]);
    assert_eq!(
        node.get("/approvals").await["rules"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    assert_eq!(home.json(&["approve", "1"]).await["state"], "done");
    run_is("completed").await;
}
