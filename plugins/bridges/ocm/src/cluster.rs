//! Managed clusters (`cluster.open-cluster-management.io/v1`), and which of them a user means.

use std::collections::BTreeMap;

use kube::api::DynamicObject;
use serde::Serialize;
use serde_json::Value;

/// A cluster as the hub knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cluster {
    /// Its name, which is also the hub's namespace for its works.
    pub name: String,
    /// Whether it takes work.
    pub state: State,
    /// Its version of Kubernetes.
    pub kubernetes: Option<String>,
    /// What selectors choose it by.
    pub labels: BTreeMap<String, String>,
}

/// Whether a cluster takes work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// It does.
    Available,
    /// The hub's owner has not let it in.
    NotAccepted,
    /// Its agent does not report, or reports that the cluster is down.
    Offline,
    /// It runs, but a `NoSelect` or `NoSelectIfNew` taint keeps new work away.
    Tainted,
}

impl State {
    /// In words.
    pub fn words(self) -> &'static str {
        match self {
            Self::Available => "available",
            Self::NotAccepted => "not accepted by the hub",
            Self::Offline => "offline",
            Self::Tainted => "tainted",
        }
    }
}

/// The items of a JSON list; none where it is no list.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The condition of this type in a status.
pub fn condition<'a>(status: &'a Value, kind: &str) -> Option<&'a Value> {
    items(&status["conditions"]).find(|one| one["type"] == kind)
}

impl From<DynamicObject> for Cluster {
    fn from(object: DynamicObject) -> Self {
        let (spec, status) = (&object.data["spec"], &object.data["status"]);
        let available = condition(status, "ManagedClusterConditionAvailable");
        let state = if spec["hubAcceptsClient"] != true {
            State::NotAccepted
        } else if available.is_none_or(|one| one["status"] != "True") {
            State::Offline
        } else if items(&spec["taints"]).any(|taint| taint["effect"] != "PreferNoSelect") {
            State::Tainted
        } else {
            State::Available
        };
        Self {
            name: object.metadata.name.unwrap_or_default(),
            state,
            kubernetes: status["version"]["kubernetes"].as_str().map(str::to_owned),
            labels: object.metadata.labels.unwrap_or_default(),
        }
    }
}

/// Which clusters are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement<'a> {
    /// Every one.
    All,
    /// The one of this name.
    Named(&'a str),
    /// Those that fit a label selector, which the hub reads.
    Labelled(&'a str),
}

impl<'a> Placement<'a> {
    /// Reads `all`, a name or a label selector. An empty text is `None`, because as a selector it would mean all.
    pub fn parse(text: &'a str) -> Option<Self> {
        match text.trim() {
            "all" => Some(Self::All),
            name if is_name(name) => Some(Self::Named(name)),
            selector if selector.contains(['=', '!', '(']) => Some(Self::Labelled(selector)),
            _ => None,
        }
    }
}

/// Whether a cluster can have this name: an RFC 1123 label, as for a namespace.
pub fn is_name(text: &str) -> bool {
    let fits = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    (1..=63).contains(&text.len()) && text.chars().all(fits) && text.trim_matches('-') == text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_accepted_running_untainted_cluster_takes_work() {
        for (accepted, available, effect, state) in [
            (true, "True", "PreferNoSelect", State::Available),
            (true, "True", "NoSelect", State::Tainted),
            (true, "Unknown", "NoSelect", State::Offline),
            (false, "True", "PreferNoSelect", State::NotAccepted),
        ] {
            let object = json!({"metadata": {"name": "a"},
                "spec": {"hubAcceptsClient": accepted, "taints": [{"effect": effect}]},
                "status": {"conditions": [{"type": "ManagedClusterConditionAvailable", "status": available}]}});
            let object: DynamicObject = serde_json::from_value(object).unwrap();
            assert_eq!(Cluster::from(object).state, state);
        }
    }

    #[test]
    fn nothing_but_the_word_all_means_all() {
        assert_eq!(Placement::parse("all"), Some(Placement::All));
        assert_eq!(Placement::parse(" a-1"), Some(Placement::Named("a-1")));
        assert_eq!(Placement::parse("a=b"), Some(Placement::Labelled("a=b")));
        for unclear in ["", " ", "the big ones", "../x", "a,b", "-a"] {
            assert_eq!(Placement::parse(unclear), None, "{unclear}");
        }
    }
}
