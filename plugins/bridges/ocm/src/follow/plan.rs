//! What brings a node to a playbook, and takes back what earlier ones brought. Pure.
//!
//! The node's own list of artifacts is the only state: ours are known by a tag at the end of their critique.

use std::collections::BTreeSet;

use pagi_api::swarm::ArtifactView;
use pagi_messages::ArtifactStatus;
use pagi_playbook::{DocumentError, document::delta_between};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

/// Why this bridge made an artifact.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Origin<'a> {
    /// For the settings of a file, which have this digest.
    Settings(&'a str),
    /// For one lesson. Each has its own artifact, so that it can be taken back alone.
    Lesson,
    /// To revert an earlier one.
    Revert,
}

impl<'a> Origin<'a> {
    /// The critique of such an artifact: words for people, then the tag.
    pub fn critique(self) -> String {
        match self {
            Self::Settings(digest) => {
                format!("Settings from the cluster's ConfigMap #ocm/settings/{digest}")
            }
            Self::Lesson => "A lesson from the cluster's ConfigMap #ocm/lesson".to_owned(),
            Self::Revert => "The cluster's ConfigMap changed #ocm/revert".to_owned(),
        }
    }

    /// `None` for an artifact that this bridge did not make.
    fn of(artifact: &'a ArtifactView) -> Option<Self> {
        match artifact.critique.rsplit_once("#ocm/")?.1 {
            "lesson" => Some(Self::Lesson),
            "revert" => Some(Self::Revert),
            tag => tag.strip_prefix("settings/").map(Self::Settings),
        }
    }
}

/// One request to the node.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Reverts an artifact. To revert a revert brings back what it took.
    Revert(String),
    /// `hive_push` with these parameters, for all settings.
    Settings(Value),
    /// `hive_push` with these parameters, for one case or bullet.
    Lesson(Value),
}

/// Whether an artifact is ours and still to be judged. No plan holds until it is.
pub fn is_under_way(artifact: &ArtifactView) -> bool {
    Origin::of(artifact).is_some() && artifact.status == ArtifactStatus::Pending
}

/// The id of the one lesson in a delta.
fn lesson_id(delta: &Value) -> Option<&str> {
    let id = |list: &str| delta[list][0]["id"].as_str();
    id("cases").or(id("bullets"))
}

/// The lessons that `wanted` has and `present` lacks, each as a delta.
fn lessons(present: &Value, wanted: &Value) -> Result<Vec<Value>, DocumentError> {
    let delta = delta_between(present, wanted)?;
    let cases = delta.cases.iter().map(|one| json!({"cases": [one]}));
    let bullets = delta.bullets.iter().map(|one| json!({"bullets": [one]}));
    Ok(cases.chain(bullets).collect())
}

/// The steps from the `present` document to the `wanted` one. Settings come first, since they may be refused.
///
/// # Errors
/// [`DocumentError::Learned`] for a lesson that is not well formed.
pub fn plan(
    wanted: &Value,
    present: &Value,
    artifacts: &[ArtifactView],
) -> Result<Vec<Step>, DocumentError> {
    let mut settings = wanted.as_object().cloned().unwrap_or_default();
    settings.retain(|key, _| key != "learned");
    let digest = Sha256::digest(json!(settings).to_string());
    let digest = hex::encode(&digest[..6]);
    let origin = Origin::Settings(&digest);
    let merged = || (artifacts.iter()).filter(|one| one.status == ArtifactStatus::Merged);

    // An import only adds and overwrites, so the last file's settings have to go first.
    let standing = merged().filter(|one| matches!(Origin::of(one), Some(Origin::Settings(_))));
    let (same, others): (Vec<_>, Vec<_>) = standing
        .filter(|one| one.reverted.is_none())
        .partition(|one| Origin::of(one) == Some(origin));
    let revert = |cid: &String| Step::Revert(cid.clone());
    let mut steps: Vec<Step> = others.iter().map(|one| revert(&one.cid)).collect();
    if same.is_empty() && !settings.is_empty() {
        let parameters = json!({"critique": origin.critique(), "updated_playbook": settings});
        steps.push(Step::Settings(parameters));
    }

    let all = lessons(&json!({}), wanted)?;
    let wanted_ids: BTreeSet<_> = all.iter().map(lesson_id).collect();
    let mut offered = BTreeSet::new();
    for artifact in merged().filter(|one| Origin::of(one) == Some(Origin::Lesson)) {
        let id = lesson_id(&artifact.delta);
        offered.insert(id);
        match (&artifact.reverted, wanted_ids.contains(&id)) {
            (None, false) => steps.push(revert(&artifact.cid)),
            // A lesson that was taken back cannot be offered again.
            (Some(reverted), true) => steps.push(revert(&reverted.by)),
            _ => {}
        }
    }
    let lacking = lessons(present, wanted)?.into_iter();
    let new = lacking.filter(|delta| !offered.contains(&lesson_id(delta)));
    let critique = Origin::Lesson.critique();
    steps.extend(new.map(|delta| Step::Lesson(json!({"critique": critique, "delta": delta}))));
    Ok(steps)
}

#[cfg(test)]
mod tests {
    use pagi_api::swarm::RevertView;
    use pagi_playbook::Bullet;

    use super::*;

    fn document(top_k: u32, lessons: &[&str]) -> Value {
        let bullets: Vec<_> = lessons.iter().map(|one| Bullet::new("s", *one)).collect();
        json!({"context_engineering": {"retrieval_top_k": top_k}, "learned": {"bullets": bullets}})
    }

    /// The artifacts that these pushes become, named by their position.
    fn merged(steps: Vec<Step>) -> Vec<ArtifactView> {
        let artifact = |(index, step): (usize, Step)| {
            let (Step::Settings(pushed) | Step::Lesson(pushed)) = step else {
                panic!("{step:?}")
            };
            let view = json!({"cid": index.to_string(), "author": "", "status": "merged", "base": "",
                "critique": pushed["critique"], "delta": pushed["delta"], "ts": ""});
            serde_json::from_value(view).unwrap()
        };
        steps.into_iter().enumerate().map(artifact).collect()
    }

    #[test]
    fn only_what_a_file_brought_is_taken_back_and_it_can_return() {
        let (own, file) = (document(5, &["own"]), document(6, &["own", "one", "two"]));
        let mut artifacts = merged(plan(&file, &own, &[]).unwrap());
        assert_eq!(artifacts.len(), 3);
        assert_eq!(plan(&file, &file, &artifacts).unwrap(), []);
        let revert = |cid: &str| Step::Revert(cid.into());
        let no_file = plan(&json!({}), &file, &artifacts).unwrap();
        assert_eq!(no_file, ["0", "1", "2"].map(revert));

        let other = plan(&document(7, &["one"]), &file, &artifacts).unwrap();
        assert!(matches!(other[1], Step::Settings(_)));
        assert_eq!([&other[..1], &other[2..]].concat(), ["0", "2"].map(revert));

        artifacts[2].reverted = Some(RevertView {
            by: "undone".into(),
            ..RevertView::default()
        });
        let again = plan(&file, &document(6, &["own", "one"]), &artifacts).unwrap();
        assert_eq!(again, [revert("undone")]);
    }
}
