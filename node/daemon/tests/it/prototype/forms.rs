//! Requests in the shapes that only the prototype's clients send, and answers in the places where they
//! look.

use serde_json::{Value, json};

use crate::{node::Node, wait::until};

pub async fn forms(node: &Node, twin_id: &str) {
    let patch = json!({"state": {"rank": 4}});
    let path = format!("/twins/{twin_id}/state");
    let patched = node.http.patch(&path, &patch).await.ok();
    assert_eq!(patched["state"], json!({"status": "active", "rank": 4}));
    let document = node.get(&format!("/twins/{twin_id}/did")).await;
    assert_eq!(document["id"], patched["did"]);
    assert!(document["verificationMethod"].is_array(), "{document}");

    let query = json!({"twin_id": twin_id, "query": "When do backups run?"});
    assert!(node.post("/build", query).await["context"].is_string());

    let event = json!({"id": "6c1f3a52-4f54-4a0e-9d35-0c1de6f3b111", "ts": "2025-01-01T01:00:00+01:00",
        "event_type": "goal_received", "payload": {"test": "data"}});
    let kept = node.post("/publish", event.clone()).await;
    let expected = json!("2025-01-01T00:00:00Z");
    assert_eq!((&kept["id"], &kept["ts"]), (&event["id"], &expected));

    let call = async |tool: &str, parameters: Value| {
        let body = json!({"twin_id": twin_id, "parameters": parameters});
        node.http.post(&format!("/execute/{tool}"), &body).await
    };
    let figures = call("system_monitor", json!({"metric_type": "memory"}));
    let figures = figures.await.ok();
    assert!(figures["memory_percent"].is_number(), "{figures}");
    let nobody = json!({"did": "did:key:nobody", "signature": "z1", "artifact": 1});
    let judged = call("did_verify_artifact", nobody).await.ok();
    assert_eq!(judged["valid"], false, "{judged}");
    // The node is no gateway to itself: what a tool of its own cannot do is the caller's to mend.
    let division = call("calculator", json!({"expression": "1/0"})).await;
    division.problem(422, "invalid");
}

/// A playbook in the legacy form, as a document: it says little, and takes nothing else away.
pub async fn legacy_playbook(node: &Node, twin_id: &str) {
    let before = node.get("/playbook").await["document"].clone();
    let prompt = "Answer in one short sentence.";
    let playbook = json!({"instructions": prompt, "version": 7});
    let artifact = json!({"twin_id": twin_id, "critique": "shorter answers",
        "updated_playbook": playbook});
    let pushed = node.tool("hive_push", artifact).await;
    let cid = pushed["cid"].as_str().unwrap().to_owned();
    until("the legacy playbook to be merged", async || {
        let view = node.get(&format!("/artifacts/{cid}")).await;
        match view["status"] == "merged" {
            true => Ok(()),
            false => Err(view.to_string()),
        }
    })
    .await;
    let after = node.get("/playbook").await["document"].clone();
    assert_eq!(after["instructions"]["system_prompt"], prompt, "{after}");
    assert_eq!(after["version"], 7);
    for part in ["ethics", "context_engineering", "ace"] {
        assert_eq!(after[part], before[part], "{part}");
    }
}
