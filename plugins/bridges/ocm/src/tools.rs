//! The tools as a node sees them, and their parameters.

use pagi_bridge::Tool;
use serde::Deserialize;
use serde_json::{Value, json};

/// Five minutes: a pod may see a new ConfigMap only after two.
const WATCH_S: u32 = 300;
const TIMEOUT_S: u32 = 600;
const DAY_S: u32 = 86_400;
const CLUSTERS: &str = "`all`, the name of a cluster, or a label selector such as env=prod";

/// The parameters of `list_clusters`.
#[derive(Deserialize)]
pub struct List {
    /// Which; all unless given.
    pub clusters: Option<String>,
}

/// The parameters of `deploy_playbook`.
#[derive(Deserialize)]
pub struct Deploy {
    /// Which. It has no default: a goal that is half understood must not reach every cluster.
    pub clusters: String,
    /// How long each stage must stay healthy, seconds.
    #[serde(default = "seconds::<WATCH_S>")]
    pub watch_s: u32,
    /// How long each stage may take to become healthy, seconds.
    #[serde(default = "seconds::<TIMEOUT_S>")]
    pub timeout_s: u32,
}

fn seconds<const N: u32>() -> u32 {
    N
}

/// The parameters of `scale_cluster`.
#[derive(Deserialize)]
pub struct Scale {
    /// The cluster's name.
    pub cluster: String,
    /// How many nodes it is to run.
    pub replicas: u32,
}

/// The parameters of `undo_rollout`.
#[derive(Deserialize)]
pub struct Undo {
    /// Ends the rollout without a write to the hub.
    #[serde(default)]
    pub abandon: bool,
}

fn tool(
    name: &str,
    description: &str,
    required: &[&str],
    properties: &Value,
    examples: &[(&str, Value)],
) -> Tool {
    let examples = examples.iter().cloned();
    Tool {
        name: name.into(),
        description: description.into(),
        parameters: json!({"type": "object", "properties": properties, "required": required,
            "additionalProperties": false}),
        read_only: false,
        publishes: false,
        examples: examples.map(|(said, meant)| (said.into(), meant)).collect(),
    }
}

fn reading() -> [Tool; 2] {
    let list = tool(
        "list_clusters",
        "Lists the Kubernetes clusters managed by OCM (Open Cluster Management), with their state",
        &[],
        &json!({"clusters": {"type": "string", "default": "all", "description": CLUSTERS}}),
        &[
            ("List all managed OCM clusters", json!({})),
            ("Which Kubernetes clusters are available?", json!({})),
            (
                "List the clusters labelled \"env=prod\"",
                json!({"clusters": "env=prod"}),
            ),
        ],
    );
    let status = tool(
        "rollout_status",
        "Shows the status of the latest rollout: its stage, how far it is, and why it was rolled back",
        &[],
        &json!({}),
        &[
            ("Show the status of the rollout", json!({})),
            ("How far is the rollout?", json!({})),
        ],
    );
    [list, status].map(|tool| Tool {
        read_only: true,
        ..tool
    })
}

fn writing() -> [Tool; 3] {
    let time = |default: u32, description: &str| {
        json!({"type": "integer", "minimum": 1, "maximum": DAY_S, "default": default,
            "description": description})
    };
    let deploy = tool(
        "deploy_playbook",
        "Deploys this node's playbook to clusters: a tenth first, then the rest, and back if health falls",
        &["clusters"],
        &json!({
            "clusters": {"type": "string", "description": CLUSTERS},
            "watch_s": time(WATCH_S, "seconds that each stage must stay healthy"),
            "timeout_s": time(TIMEOUT_S, "seconds that each stage may take to become healthy"),
        }),
        &[
            (
                "Deploy the playbook to the clusters labelled \"env=prod\"",
                json!({"clusters": "env=prod"}),
            ),
            (
                "Deploy the playbook to \"all\" clusters",
                json!({"clusters": "all"}),
            ),
        ],
    );
    let scale = tool(
        "scale_cluster",
        "Scales a cluster to a number of pagi nodes (replicas)",
        &["cluster", "replicas"],
        &json!({
            "cluster": {"type": "string", "description": "its name"},
            "replicas": {"type": "integer", "minimum": 0, "maximum": 1000, "description": "how many nodes"},
        }),
        &[(
            "Scale the cluster \"berlin\" to 3 nodes",
            json!({"cluster": "berlin", "replicas": 3}),
        )],
    );
    let undo = tool(
        "undo_rollout",
        "Undoes the latest rollout: each cluster gets back what it had",
        &[],
        &json!({"abandon": {"type": "boolean", "default": false,
            "description": "only end it, and leave every cluster as it is"}}),
        &[("Undo the rollout", json!({}))],
    );
    [deploy, scale, undo]
}

/// All tools.
pub fn all() -> Vec<Tool> {
    reading().into_iter().chain(writing()).collect()
}
