//! A swarm that learns: a node whose tool has examples teaches a node that knows the tool by its description alone.

use serde_json::json;

use crate::{
    node::{Home, Node},
    tool_server::ToolServer,
    wait::until,
};

pub const TOOL: &str = "greenhouse_climate";
pub const DESCRIPTION: &str = "Reports the temperature and humidity of the greenhouse";
/// The teacher's examples, from close to the description to far from it, so that some leave the learner in doubt.
pub const GOALS: [&str; 12] = [
    "How is the climate in the greenhouse?",
    "Is the air in the greenhouse dry?",
    "Check the humidity",
    "Is the climate good for the plants?",
    "What temperature do the plants have?",
    "Is the temperature high or low for the plants?",
    "Is the air temperature good enough for the young plants?",
    "Do the plants need more water or more humidity?",
    "Report on the plants",
    "Give me a report on the air for the plants",
    "Is it too hot for the plants?",
    "Do the plants have enough water in the air?",
];
/// Goals that share words with the lessons, but are not for the tool.
const OTHERS: [&str; 4] = [
    "Buy more plants for the greenhouse",
    "Water the plants",
    "How warm is it in Rome?",
    "Check the disk",
];
/// A goal of the teacher with a word that must stay on its node.
const PRIVATE: (&str, &str) = (
    "How is the climate in the greenhouse of Zacharias?",
    "zachar",
);

async fn equip(node: &Node, server: &ToolServer, examples: &[&str]) -> String {
    let tool = json!({"name": TOOL, "description": DESCRIPTION,
        "plugin_url": server.url, "endpoint": "/greenhouse", "read_only": true, "examples": examples,
        "parameters": {"type": "object", "properties": {}}});
    node.post("/register_tool", json!({ "tool": tool })).await;
    node.twin().await
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Certainty {
    NotOffered,
    Unsure,
    Sure,
}

/// How sure `node` is that each goal is for the tool. A plan runs nothing, so it teaches nothing.
async fn certainties(node: &Node, goals: &[&str]) -> Vec<Certainty> {
    let mut all = Vec::new();
    for goal in goals {
        let plan = node.post("/plan", json!({ "goal": goal })).await;
        let is_offered = plan["missing"].to_string().contains(DESCRIPTION);
        all.push(match (plan["steps"][0]["tool"] == TOOL, is_offered) {
            (true, _) => Certainty::Sure,
            (false, true) => Certainty::Unsure,
            (false, false) => Certainty::NotOffered,
        });
    }
    all
}

/// Everything a node shares of what it learned.
async fn shared(node: &Node) -> String {
    let mut all = node.get("/playbook").await["document"]["learned"].to_string();
    for artifact in node.get("/artifacts").await.as_array().unwrap() {
        let cid = artifact["cid"].as_str().unwrap();
        all.push_str(&node.get(&format!("/artifacts/{cid}")).await.to_string());
    }
    words(&all)
}

/// The words of a text between single spaces; CIDs, DIDs and signatures, in which short ones occur by
/// chance, are left out.
fn words(text: &str) -> String {
    let lower = text.to_lowercase();
    let words = lower.split(|c: char| !c.is_alphanumeric());
    let short: Vec<&str> = words.filter(|word| (1..30).contains(&word.len())).collect();
    format!(" {} ", short.join(" "))
}

#[tokio::test]
async fn a_node_that_did_no_work_becomes_sure_by_the_lessons_of_another_and_nothing_leaks() {
    let server = ToolServer::start().await;
    let homes = [Home::new(), Home::new()];
    let teacher = homes[0].start().await;
    let learner = homes[1].launch().bootstrap(&teacher).start().await;
    let nodes = [&teacher, &learner];
    one_mo(nodes).await;
    let twin = equip(&teacher, &server, &[&GOALS[..], &[PRIVATE.0]].concat()).await;
    equip(&learner, &server, &[]).await;
    let before = certainties(&learner, &GOALS).await;
    let others = certainties(&learner, &OTHERS).await;

    let mut lessons = Vec::new();
    for goal in [PRIVATE.0].iter().chain(&GOALS) {
        let done = teacher.ask(&twin, goal).await;
        lessons.extend(done["artifact_cid"].as_str().map(str::to_owned));
    }
    judged(nodes, &lessons).await;

    let everything = shared(&teacher).await + &shared(&learner).await;
    assert!(everything.contains(" terms "), "nothing was learned");
    assert!(!everything.contains(PRIVATE.1), "a name leaked");
    for secret in GOALS.iter().chain(&["21.5", "percent 64"]) {
        assert!(!everything.contains(&words(secret)), "{secret} leaked");
    }

    let after = certainties(&learner, &GOALS).await;
    let changes: Vec<_> = before.into_iter().zip(after).collect();
    assert!(
        changes.iter().all(|(before, after)| after >= before),
        "{changes:?}"
    );
    assert!(
        changes.contains(&(Certainty::Unsure, Certainty::Sure)),
        "{changes:?}"
    );
    assert_eq!(certainties(&learner, &OTHERS).await, others);
}

pub async fn one_mo(nodes: [&Node; 2]) {
    until("one MO", async || {
        let mut seen = Vec::new();
        for node in nodes {
            seen.push(node.get("/mo").await["mo"].clone());
        }
        let here = nodes.iter().any(|node| seen[0] == node.ready.did.as_str());
        match here && seen.iter().all(|mo| *mo == seen[0]) {
            true => Ok(()),
            false => Err(format!("{seen:?}")),
        }
    })
    .await;
}

/// Waits for the `lessons` of the first node, given as CIDs.
pub async fn judged(nodes: [&Node; 2], lessons: &[String]) {
    until("every lesson to be judged and on all nodes", async || {
        for cid in lessons {
            let one = nodes[0].get(&format!("/artifacts/{cid}")).await;
            if one["status"] != "merged" && one["status"] != "rejected" {
                return Err(one.to_string());
            }
        }
        let mut heads = Vec::new();
        for node in nodes {
            heads.push(node.get("/playbook").await["heads"].clone());
        }
        match heads.iter().all(|head| *head == heads[0]) && heads[0].as_array().unwrap().len() == 1
        {
            true => Ok(()),
            false => Err(format!("{heads:?}")),
        }
    })
    .await;
}
