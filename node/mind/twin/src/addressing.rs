//! Resolves names of twins to their DIDs before anything is sent.

use serde_json::{Value, json};

use crate::mind::Mind;

/// The tool that lists the known twins.
const KNOWN: &str = "list_known_twins";

/// The parameters that expect a DID but hold a name.
fn names(parameters: &Value) -> Vec<(String, String)> {
    let fields = parameters.as_object().into_iter().flatten();
    let named = fields.filter_map(|(key, value)| {
        let name = value.as_str()?;
        let takes_did = key == "did" || key.ends_with("_did");
        (takes_did && !name.starts_with("did:")).then(|| (key.clone(), name.to_owned()))
    });
    named.collect()
}

/// Name and DID of each twin in the tool's result that has both.
fn named_twins(known: &Value) -> impl Iterator<Item = (&str, &str)> {
    let twins = known.get("twins").and_then(Value::as_array);
    let twins = twins.into_iter().flatten();
    twins.filter_map(|twin| Some((twin.get("name")?.as_str()?, twin.get("did")?.as_str()?)))
}

/// The DIDs of the twins called `name` in the tool's result.
fn called<'a>(known: &'a Value, name: &str) -> Vec<&'a str> {
    let wanted = name.trim().to_lowercase().replace('’', "'");
    // "Anna's twin" is the twin called Anna.
    let wanted = wanted.trim_end_matches(" twin").trim_end_matches("'s");
    let same = named_twins(known).filter(|(own, _)| own.trim().to_lowercase() == wanted);
    let mut dids: Vec<&str> = same.map(|(_, did)| did).collect();
    dids.sort_unstable();
    dids.dedup();
    dids
}

impl Mind {
    /// Replaces names in a call with DIDs. Returns an error text if a name is unknown or ambiguous.
    pub(crate) async fn address(&self, twin_id: &str, parameters: &mut Value) -> Option<String> {
        let named = names(parameters);
        if named.is_empty() {
            return None;
        }
        let known = self.inner.tools.call(twin_id, KNOWN, json!({})).await;
        let known = known.unwrap_or_default();
        for (key, name) in named {
            match called(&known, &name).as_slice() {
                [did] => {
                    if let Some(fields) = parameters.as_object_mut() {
                        fields.insert(key, json!(did));
                    }
                }
                [] => {
                    return Some(format!(
                        "nobody here is called \u{201c}{name}\u{201d}: `pagi swarm twins` lists who is there, and a \
                         DID always works"
                    ));
                }
                several => {
                    return Some(format!(
                        "{} twins are called \u{201c}{name}\u{201d}: say which by its DID ({})",
                        several.len(),
                        several.join(", ")
                    ));
                }
            }
        }
        None
    }
}

/// Whether `goal` contains every text and number in `parameters`, so that none was made up.
/// `named` maps a DID to its names.
fn tells(goal: &str, parameters: &Value, named: &dyn Fn(&str) -> Vec<String>) -> bool {
    let said = goal.to_lowercase();
    // Match whole words only: "Bo" is not in "Bob", nor "/home" in "/home/me".
    let is_said = |text: &str| {
        let text = text.to_lowercase();
        let text = text.trim().trim_end_matches(['.', '!']);
        let joins = |c: char| c.is_ascii_alphanumeric() || "/_-@".contains(c);
        said.match_indices(text).any(|(at, _)| {
            !said[..at].trim_end_matches('.').ends_with(joins)
                && !said[at + text.len()..]
                    .trim_start_matches('.')
                    .starts_with(joins)
        }) && !text.is_empty()
    };
    match parameters {
        Value::Null | Value::Bool(_) => true,
        Value::Number(number) => is_said(&number.to_string()),
        Value::String(text) => {
            is_said(text)
                || text.starts_with("did:") && named(text).iter().any(|name| is_said(name))
        }
        Value::Array(items) => items.iter().all(|item| tells(goal, item, named)),
        Value::Object(fields) => fields.iter().all(|(key, value)| match value {
            // For a flag or null, the key is the only information.
            Value::Null | Value::Bool(_) => is_said(key),
            _ => tells(goal, value, named),
        }),
    }
}

impl Mind {
    /// Whether `goal` contains every parameter value of a call.
    pub(crate) async fn tells_all(&self, twin_id: &str, goal: &str, parameters: &Value) -> bool {
        let has_did = parameters.to_string().contains("did:");
        let known = match has_did {
            true => self.inner.tools.call(twin_id, KNOWN, json!({})).await,
            false => Ok(Value::Null),
        };
        let known = known.unwrap_or_default();
        let named = |did: &str| {
            let same = named_twins(&known).filter(|(_, own)| *own == did);
            same.map(|(name, _)| name.to_owned()).collect()
        };
        tells(goal, parameters, &named)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_goal_does_not_say_was_made_up() {
        let named = |_: &str| vec!["Bob".to_owned()];
        let goal = "Send Bob a message: I am ill, 2 days";
        let tells = |parameters: Value| tells(goal, &parameters, &named);
        assert!(tells(
            json!({"to_did": "did:key:b", "body": "I am ill", "days": 2})
        ));
        assert!(!tells(
            json!({"to_did": "did:key:b", "body": "I am very ill"})
        ));
        for made_up in [
            json!({"days": 3}),
            json!({"to": "Bo"}),
            json!({"recursive": true}),
            json!({"path": "."}),
        ] {
            assert!(!tells(made_up));
        }
        assert!(!super::tells(
            "Delete /home/me/a.txt",
            &json!("/home/me"),
            &named
        ));
    }

    #[test]
    fn a_name_is_somebody_s_alone() {
        let known = json!({"twins": [{"name": "Anna", "did": "did:key:a"}, {"name": "Ben", "did": "did:key:b"},
            {"name": "ben", "did": "did:key:c"}, {"name": null, "did": "did:key:d"}]});
        assert_eq!(called(&known, " anna"), ["did:key:a"]);
        assert_eq!(called(&known, "Ben").len(), 2);
        assert!(called(&known, "Cleo").is_empty());
        let parameters = json!({"to_did": "Anna", "subject_did": "did:key:b", "body": "Ben"});
        assert_eq!(
            names(&parameters),
            [("to_did".to_owned(), "Anna".to_owned())]
        );
    }
}
