//! Our two ManifestWorks (`work.open-cluster-management.io/v1`): what is written, and what their status says.
//!
//! The names of what they touch in a managed cluster are those of `scripts/kubernetes/node.yaml`.

use std::collections::BTreeSet;

use kube::api::DynamicObject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::{condition, items};

/// The work that carries the playbook, and the ConfigMap in it.
pub const PLAYBOOK: &str = "pagi-playbook";
/// The work that sets the number of nodes.
pub const NODES: &str = "pagi-nodes";
/// The namespace and the StatefulSet of the nodes; also our field manager, and our mark on a work.
pub const PAGI: &str = "pagi";
/// The label that holds that mark.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// What OCM's webhook allows for all manifests of a work, bytes.
const MAX_BYTES: usize = 500 * 1024;

/// A revision of the playbook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Playbook {
    /// The CID of the revision.
    pub cid: String,
    /// Its text.
    pub toml: String,
}

/// Why OCM would refuse a work. A hub without OCM's webhook takes it, and fails later.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    /// It has no manifest.
    #[error("the work is empty")]
    Empty,
    /// A manifest has no name of its own, or that of another.
    #[error("manifest {0} of the work has no name of its own")]
    Name(usize),
    /// The manifests have so many bytes.
    #[error("the work has {0} bytes, and OCM takes {MAX_BYTES}")]
    TooLarge(usize),
}

/// Checks the `spec` of a work as OCM's webhook does.
///
/// # Errors
/// [`Unfit`].
pub fn check(spec: &Value) -> Result<(), Unfit> {
    let (mut names, mut bytes) = (BTreeSet::new(), 0);
    for (index, manifest) in items(&spec["workload"]["manifests"]).enumerate() {
        let meta = &manifest["metadata"];
        let name = [&manifest["kind"], &meta["namespace"], &meta["name"]].map(Value::as_str);
        let named = name[2].is_some_and(|name| !name.is_empty()) && meta["generateName"].is_null();
        if !named || !names.insert(name) {
            return Err(Unfit::Name(index));
        }
        // The hub measures its own JSON, where each of these is an escape of six bytes.
        let text = manifest.to_string();
        let escaped = text.matches(['<', '>', '&', '\u{2028}', '\u{2029}']);
        bytes += text.len() + escaped.map(|one| 6 - one.len()).sum::<usize>();
    }
    match bytes {
        0 => Err(Unfit::Empty),
        1..=MAX_BYTES => Ok(()),
        _ => Err(Unfit::TooLarge(bytes)),
    }
}

fn stateful_set() -> Value {
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": PAGI, "namespace": PAGI}})
}

/// How the cluster's agent treats the StatefulSet, and which of its figures it reports.
fn stateful_set_config(strategy: &Value) -> Value {
    json!({
        "resourceIdentifier": {"group": "apps", "resource": "statefulsets", "namespace": PAGI, "name": PAGI},
        "updateStrategy": strategy,
        "feedbackRules": [{"type": "JSONPaths", "jsonPaths": [
            {"name": "replicas", "path": ".status.replicas"},
            {"name": "readyReplicas", "path": ".status.readyReplicas"},
        ]}],
    })
}

/// The `spec` of the work [`PLAYBOOK`]. It only reads the StatefulSet, to learn whether its nodes are ready.
pub fn playbook_spec(playbook: &Playbook) -> Value {
    json!({
        "workload": {"manifests": [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": PAGI}},
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": PLAYBOOK, "namespace": PAGI},
             "data": {"playbook.toml": playbook.toml, "cid": playbook.cid}},
            stateful_set(),
        ]},
        "manifestConfigs": [stateful_set_config(&json!({"type": "ReadOnly"}))],
        // Deleting the work must not take the namespace along, and the nodes in it.
        "deleteOption": {"propagationPolicy": "SelectivelyOrphan", "selectivelyOrphans": {"orphaningRules": [
            {"group": "", "resource": "namespaces", "name": PAGI},
            {"group": "apps", "resource": "statefulsets", "namespace": PAGI, "name": PAGI},
        ]}},
    })
}

/// The `spec` of the work [`NODES`]. It owns one field of the StatefulSet and leaves the rest alone.
pub fn nodes_spec(replicas: u32) -> Value {
    let mut manifest = stateful_set();
    manifest["spec"] = json!({"replicas": replicas});
    let strategy = json!({"type": "ServerSideApply",
        "serverSideApply": {"force": true, "fieldManager": "work-agent-pagi"}});
    json!({
        "workload": {"manifests": [manifest]},
        "manifestConfigs": [stateful_set_config(&strategy)],
        "deleteOption": {"propagationPolicy": "Orphan"},
    })
}

/// What a cluster says of a work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "health", content = "reason", rename_all = "snake_case")]
pub enum Health {
    /// It is applied, and all nodes there are ready.
    Healthy,
    /// Not so, but that may still come.
    Waiting(String),
    /// The cluster could not apply it, or calls it degraded.
    Failed(String),
}

impl Health {
    /// In words.
    pub fn words(&self) -> &str {
        match self {
            Self::Healthy => "healthy",
            Self::Waiting(why) | Self::Failed(why) => why,
        }
    }
}

/// The pods of a cluster's StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Nodes {
    /// How many there are.
    pub replicas: u64,
    /// How many are ready.
    pub ready: u64,
}

/// A work as it stands on the hub.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Work {
    /// Its `resourceVersion`. A write names it, so that it fails if the work has changed since.
    pub version: Option<String>,
    /// Whether it has our mark.
    pub ours: bool,
    /// The playbook in it; none while the work is being deleted.
    pub playbook: Option<Playbook>,
    /// The number of nodes that it asks for.
    pub wanted: Option<u64>,
    /// The nodes that the cluster reports.
    pub nodes: Option<Nodes>,
    /// What the cluster says of the present `spec`.
    pub health: Health,
}

impl From<DynamicObject> for Work {
    fn from(object: DynamicObject) -> Self {
        let (meta, status) = (object.metadata, &object.data["status"]);
        let manifests = &object.data["spec"]["workload"]["manifests"];
        let playbook = items(manifests).find_map(|manifest| {
            Some(Playbook {
                cid: manifest["data"]["cid"].as_str()?.to_owned(),
                toml: manifest["data"]["playbook.toml"].as_str()?.to_owned(),
            })
        });
        let wanted = items(manifests).find_map(|manifest| manifest["spec"]["replicas"].as_u64());
        let labels = meta.labels.unwrap_or_default();
        Self {
            version: meta.resource_version,
            ours: labels.get(MANAGED_BY).is_some_and(|by| by == PAGI),
            playbook: playbook.filter(|_| meta.deletion_timestamp.is_none()),
            wanted,
            nodes: nodes(status),
            health: health(status, meta.generation, wanted),
        }
    }
}

/// The status of the manifest of this kind.
fn resource<'a>(status: &'a Value, kind: &str) -> Option<&'a Value> {
    items(&status["resourceStatus"]["manifests"]).find(|one| one["resourceMeta"]["kind"] == kind)
}

fn nodes(status: &Value) -> Option<Nodes> {
    let values = &resource(status, "StatefulSet")?["statusFeedback"]["values"];
    let figure = |name: &str| {
        items(values).find(|one| one["name"] == name)?["fieldValue"]["integer"].as_u64()
    };
    Some(Nodes {
        replicas: figure("replicas")?,
        // Kubernetes leaves this one out when it is zero.
        ready: figure("readyReplicas").unwrap_or(0),
    })
}

fn health(status: &Value, generation: Option<i64>, wanted: Option<u64>) -> Health {
    // A condition of an earlier generation is about what the work held before.
    let current = |kind: &str, value: &str| {
        condition(status, kind).filter(|one| {
            one["observedGeneration"].as_i64() == generation && one["status"] == value
        })
    };
    let available = |kind: &str| {
        let found = resource(status, kind).and_then(|one| condition(one, "Available"));
        found.and_then(|one| one["status"].as_str())
    };
    if let Some(bad) = current("Applied", "False").or(current("Degraded", "True")) {
        return Health::Failed(failure(status, bad));
    }
    if current("Applied", "True").is_none() {
        return Health::Waiting("the cluster has not reported on it yet".into());
    }
    if current("Available", "True").is_none() {
        // A cluster may get its playbook before it has any node.
        let only_nodes_lack = current("Available", "False").is_some()
            && available("ConfigMap") == Some("True")
            && available("StatefulSet") == Some("False");
        return if only_nodes_lack {
            Health::Healthy
        } else {
            Health::Waiting("it is applied, but not available".into())
        };
    }
    let Some(Nodes { replicas, ready }) = nodes(status) else {
        return Health::Waiting("the cluster has not counted its nodes yet".into());
    };
    match wanted.unwrap_or(replicas) {
        wanted if wanted == ready => Health::Healthy,
        wanted => Health::Waiting(format!("{ready} of {wanted} nodes are ready")),
    }
}

/// Why a work failed, on one short line. The manifest's own condition has the cause; the work's only counts.
fn failure(status: &Value, of_work: &Value) -> String {
    let of_manifest = items(&status["resourceStatus"]["manifests"])
        .filter_map(|one| condition(one, "Applied"))
        .find(|one| one["status"] == "False");
    let message = of_manifest.unwrap_or(of_work)["message"].as_str();
    let message = message.unwrap_or_default().replace(char::is_control, " ");
    format!("the cluster reports a failure: {message:.300}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn playbook(toml: String) -> Playbook {
        let cid = "bafy".into();
        Playbook { cid, toml }
    }

    /// A work of generation 2 with this status.
    fn read(spec: &Value, status: &Value) -> Work {
        let object = json!({"metadata": {"generation": 2}, "spec": spec, "status": status});
        Work::from(serde_json::from_value::<DynamicObject>(object).unwrap())
    }

    fn status(generation: u32, applied: &str, exists: &str, figures: &[(&str, u64)]) -> Value {
        let values = figures.iter();
        let values = values.map(|(name, n)| json!({"name": name, "fieldValue": {"integer": n}}));
        json!({"conditions": [
            {"type": "Applied", "status": applied, "observedGeneration": generation},
            {"type": "Available", "status": exists, "observedGeneration": generation}],
        "resourceStatus": {"manifests": [
            {"resourceMeta": {"kind": "ConfigMap"}, "conditions": [{"type": "Available", "status": "True"}]},
            {"resourceMeta": {"kind": "StatefulSet"}, "conditions": [{"type": "Available", "status": exists}],
             "statusFeedback": {"values": values.collect::<Vec<_>>()}}]}})
    }

    #[test]
    fn health_needs_a_report_on_this_generation_and_all_nodes_ready() {
        let sent = playbook("a = 1".into());
        let spec = playbook_spec(&sent);
        assert_eq!(read(&spec, &Value::Null).playbook, Some(sent));
        let all = [("replicas", 2), ("readyReplicas", 2)];
        let health = |status| read(&spec, &status).health;
        assert_eq!(health(status(2, "True", "True", &all)), Health::Healthy);
        assert_eq!(health(status(2, "True", "False", &[])), Health::Healthy);
        let failed = health(status(2, "False", "True", &all));
        assert!(matches!(failed, Health::Failed(_)));
        for waits in [
            Value::Null,
            status(1, "True", "True", &all),
            status(1, "False", "True", &all),
            status(2, "True", "True", &all[..1]),
            status(2, "True", "True", &[]),
            status(2, "True", "Unknown", &[]),
        ] {
            assert!(matches!(health(waits), Health::Waiting(_)));
        }
    }

    #[test]
    fn scaling_is_done_when_the_wanted_number_is_ready() {
        let two = status(2, "True", "True", &[("replicas", 2), ("readyReplicas", 2)]);
        assert_eq!(read(&nodes_spec(2), &two).health, Health::Healthy);
        for other in [0, 3] {
            assert_ne!(read(&nodes_spec(other), &two).health, Health::Healthy);
        }
    }

    #[test]
    fn what_the_webhook_refuses_is_refused_before_it_is_sent() {
        let sized = |text: &str, n| check(&playbook_spec(&playbook(text.repeat(n))));
        assert_eq!(sized("a", 499 * 1024), Ok(()));
        assert!(matches!(sized("a", MAX_BYTES), Err(Unfit::TooLarge(_))));
        assert!(matches!(sized("<", 100 * 1024), Err(Unfit::TooLarge(_))));
        assert_eq!(check(&nodes_spec(1)), Ok(()));
        let of = |manifests| check(&json!({"workload": {"manifests": manifests}}));
        assert_eq!(of(json!([])), Err(Unfit::Empty));
        assert_eq!(of(json!([{"kind": "Pod"}])), Err(Unfit::Name(0)));
        let twice = json!([stateful_set(), stateful_set()]);
        assert_eq!(of(twice), Err(Unfit::Name(1)));
    }
}
