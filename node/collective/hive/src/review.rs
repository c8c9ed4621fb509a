//! Manual control of the playbook: reviews and reverts.

use std::{collections::BTreeSet, sync::Arc};

use cid::Cid;
use pagi_api::{
    ApiError, Thing, parse_cid,
    swarm::{ArtifactView, EvidenceView, RevertPlaybook, RevertView},
};
use pagi_messages::{ArtifactReason, ArtifactStatus, Did};
use pagi_playbook::{Artifact, Merged, Revision, State, block};
use pagi_store::{ArtifactRecord, Store};

use crate::{Hive, HiveError, difference::changes};

/// Longest reason, in characters.
const MAX_REASON: usize = 400;
/// Maximum number of revisions searched for artifacts to revert.
const SEARCHED: usize = 100_000;

/// An artifact and, until it is merged, what it would change of the adopted playbook.
///
/// # Errors
/// [`ApiError::Internal`] where the stored artifact cannot be read.
pub fn with_changes(state: &Arc<State>, record: ArtifactRecord) -> Result<ArtifactView, ApiError> {
    let cid = parse_cid(&record.cid)?;
    let artifact = block::open::<Artifact>(&cid, &record.bytes).map_err(ApiError::internal)?;
    let mut view = artifact_view(record)?;
    if !state.applied(&cid) {
        let merged = Merged {
            artifact: cid,
            author: artifact.author().clone(),
            delta: artifact.body().delta.clone(),
        };
        view.changes = changes(state, &state.preview(vec![merged]));
    }
    Ok(view)
}

/// Adds to an artifact's view what its record lacks: that another node judges it, or that it was reverted.
pub fn placed(hive: &Hive, store: &Store, mut view: ArtifactView) -> ArtifactView {
    if view.status == ArtifactStatus::Pending {
        let judge = other_mo(hive);
        view.elsewhere = judge.map(|mo| {
            format!("it is for the MO to judge: {mo}, where a person may have to approve it")
        });
    }
    let cid = view.cid.parse::<Cid>().ok();
    let by = cid.and_then(|cid| hive.playbook().state.reverted_by(&cid));
    view.reverted = by.map(|by| RevertView {
        by: by.to_string(),
        reason: reason_of(store, &by),
    });
    view
}

/// A note for the user who rejects an already offered artifact: only the MO can reject it for the swarm.
pub fn left_to_others(hive: &Hive) -> Option<String> {
    let mo = other_mo(hive)?;
    Some(format!(
        "it is no longer offered from here; the MO's node, {mo}, may have it, and only there it can be \
         rejected for the swarm"
    ))
}

/// The MO, where that is not this node.
fn other_mo(hive: &Hive) -> Option<Did> {
    let mo = hive.office()?.mo;
    (mo != *hive.did()).then_some(mo)
}

/// Why an artifact was made, in its author's words.
pub fn reason_of(store: &Store, cid: &Cid) -> String {
    let record = store.get_artifact(&cid.to_string()).ok().flatten();
    let artifact = record.and_then(|record| block::open::<Artifact>(cid, &record.bytes).ok());
    artifact.map_or_else(
        || "its reason is not on this node".to_owned(),
        |artifact| artifact.body().critique.clone(),
    )
}

/// Approves (`Ok`) or rejects an artifact.
///
/// # Errors
/// [`ApiError::NotFound`], [`ApiError::Conflict`] where it does not wait for a judgement, and
/// [`ApiError::Forbidden`] where a gate refuses it by now.
pub async fn review(hive: &Hive, cid: &str, verdict: Result<(), String>) -> Result<(), ApiError> {
    let cid = parse_cid(cid)?;
    let verdict = match verdict {
        Err(reason) => Err(one_line(&reason, "a person rejected it")?),
        Ok(()) => Ok(()),
    };
    let Err(error) = hive.review(cid, verdict).await else {
        return Ok(());
    };
    let is_pending = matches!(
        &error,
        HiveError::NotWaiting {
            status: ArtifactStatus::Pending,
            ..
        }
    );
    match other_mo(hive).filter(|_| is_pending) {
        Some(mo) => {
            let detail =
                format!("the artifact {cid} does not wait here: it is for the MO to judge: {mo}");
            let next = format!("run `pagi artifact approve {cid}` on the MO's node, {mo}");
            Err(ApiError::OrchestratorOnly(detail).with_next(next))
        }
        None => Err(ApiError::from(error)),
    }
}

/// Reverts artifacts, all artifacts of given revisions, or everything merged after a revision.
///
/// # Errors
/// [`ApiError::OrchestratorOnly`] where this node is not the MO, [`ApiError::NotFound`] for a CID that is
/// neither a merged artifact nor a revision.
pub async fn revert(hive: &Hive, request: RevertPlaybook) -> Result<Cid, ApiError> {
    let reason = one_line(&request.reason.unwrap_or_default(), "reverted by a person")?;
    let log = hive.log(SEARCHED).await?;
    let state = hive.playbook().state;
    let merged_by = |cid: &Cid| {
        let found = log.iter().find(|(revision, _)| revision == cid);
        found.map(|(_, one)| one.body().merged.iter().map(|merged| merged.artifact))
    };
    let merged: Vec<&Merged> = log.iter().flat_map(|(_, one)| &one.body().merged).collect();
    let mut wanted = BTreeSet::new();
    for cid in &request.cids {
        let cid = parse_cid(cid)?;
        if let Some(artifacts) = merged_by(&cid) {
            wanted.extend(artifacts);
        } else if state.applied(&cid) {
            wanted.insert(cid);
        } else {
            return Err(ApiError::NotFound {
                what: Thing::Merged,
                id: cid.to_string(),
            });
        }
    }
    if let Some(to) = &request.to {
        let to = parse_cid(to)?;
        let then = hive.state_at(to).await?;
        let then = then.ok_or_else(|| ApiError::NotFound {
            what: Thing::Revision,
            id: to.to_string(),
        })?;
        wanted.extend(since(&then, &state, &merged));
    }
    let wanted = still_to_revert(wanted, &state, &merged);
    if wanted.is_empty() {
        return Err(ApiError::invalid("there is nothing to take back"));
    }
    hive.revert(wanted.into_iter().collect(), reason)
        .await
        .map_err(ApiError::from)
}

/// The artifacts merged after `then`. Empty if the same lessons are in effect now as then.
fn since(then: &State, now: &State, merged: &[&Merged]) -> BTreeSet<Cid> {
    let in_effect = |state: &State, cid: &Cid| state.applied(cid) && !state.is_reverted(cid);
    let mut lessons = merged.iter().filter(|one| !one.delta.only_reverts());
    if lessons.all(|one| in_effect(then, &one.artifact) == in_effect(now, &one.artifact)) {
        return BTreeSet::new();
    }
    let all = merged.iter().map(|one| one.artifact);
    all.filter(|artifact| !then.applied(artifact)).collect()
}

/// The artifacts of `wanted` that a revert must list. One that a person already reverted is listed again if
/// that revert is being reverted too, since it would otherwise come back.
fn still_to_revert(mut wanted: BTreeSet<Cid>, now: &State, merged: &[&Merged]) -> BTreeSet<Cid> {
    let undone = merged.iter().filter(|one| wanted.contains(&one.artifact));
    let loosened: BTreeSet<Cid> = undone
        .flat_map(|one| one.delta.revert.iter().copied())
        .collect();
    wanted.retain(|artifact| !now.is_barred(artifact) || loosened.contains(artifact));
    wanted
}

/// A reason as one line; `otherwise` where there is none.
fn one_line(reason: &str, otherwise: &str) -> Result<String, ApiError> {
    let line = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    if line.chars().count() > MAX_REASON {
        return Err(ApiError::invalid(format!(
            "a reason has {MAX_REASON} characters at the most"
        )));
    }
    Ok(if line.is_empty() {
        otherwise.to_owned()
    } else {
        line
    })
}

/// What a revision changed, in words; `reason` says why an artifact was made.
pub fn summary(revision: &Revision, reason: impl Fn(&Cid) -> String) -> String {
    if revision.merged.is_empty() {
        return format!("joins {} heads", revision.parents.len());
    }
    let mut parts = Vec::new();
    let mut count = |n: usize, what: &str| {
        if n > 0 {
            parts.push(format!("{n} {what}{}", if n == 1 { "" } else { "s" }));
        }
    };
    let deltas = || revision.merged.iter().map(|merged| &merged.delta);
    count(deltas().map(|delta| delta.cases.len()).sum(), "case");
    count(deltas().map(|delta| delta.bullets.len()).sum(), "bullet");
    count(deltas().map(|delta| delta.counts.len()).sum(), "count");
    count(deltas().map(|delta| delta.set.len()).sum(), "setting");
    for merged in &revision.merged {
        let Some((first, others)) = merged.delta.revert.split_first() else {
            continue;
        };
        let name = first.to_string();
        // All CIDs share a prefix, so show the end.
        let end: String = name.chars().skip(name.len().saturating_sub(6)).collect();
        let more = match others.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let why = reason(&merged.artifact);
        parts.push(format!("reverts bafy…{end}{more}: {why}"));
    }
    parts.join(", ")
}

/// An artifact as the control API shows it.
///
/// # Errors
/// [`ApiError::Internal`] where the stored artifact cannot be read.
pub fn artifact_view(record: ArtifactRecord) -> Result<ArtifactView, ApiError> {
    let cid = parse_cid(&record.cid)?;
    let artifact = block::open::<Artifact>(&cid, &record.bytes).map_err(ApiError::internal)?;
    let body = artifact.body();
    Ok(ArtifactView {
        cid: record.cid,
        author: record.author,
        status: record.status,
        gate: match &record.reason {
            Some(ArtifactReason::Refused { gate, .. }) => Some(*gate),
            _ => None,
        },
        reason: record.reason.map(|reason| reason.to_string()),
        elsewhere: None,
        reverted: None,
        base: body.base.to_string(),
        critique: body.critique.clone(),
        delta: serde_json::to_value(&body.delta).map_err(ApiError::internal)?,
        evidence: EvidenceView {
            status: body.evidence.status.clone(),
            tools: body.evidence.tools.clone(),
            before: body.evidence.before.clone(),
            after: body.evidence.after.clone(),
            note: body.evidence.note.clone(),
        },
        changes: Vec::new(),
        ts: record.ts,
    })
}

#[cfg(test)]
mod tests {
    use pagi_messages::{SigningIdentity, cid_of};
    use pagi_playbook::{Bullet, Delta, Genesis};

    use super::*;

    fn merged(name: &str, delta: Delta) -> Merged {
        Merged {
            artifact: cid_of(name.as_bytes()),
            author: SigningIdentity::from_seed(&[1; 32]).did().clone(),
            delta,
        }
    }

    fn lesson(name: &str) -> Merged {
        let delta = Delta {
            bullets: vec![Bullet::new("tips", format!("Lesson {name}."))],
            ..Delta::default()
        };
        merged(name, delta)
    }

    fn undo(name: &str, revert: Vec<Cid>) -> Merged {
        let delta = Delta {
            revert,
            ..Delta::default()
        };
        merged(name, delta)
    }

    #[test]
    fn going_back_restores_what_was_in_effect_with_its_reverts() {
        let cid = |name: &str| cid_of(name.as_bytes());
        let genesis = Genesis::from_toml("test", "version = \"1\"\n").unwrap();
        let mut state = State::new(&genesis).unwrap();
        let mut history = vec![lesson("a"), lesson("b"), undo("no a", vec![cid("a")])];
        history.iter().for_each(|one| state.put_on_top(one.clone()));
        let then = state.clone();
        let later = [
            undo("a again", vec![cid("no a")]),
            lesson("c"),
            undo("no c", vec![cid("c")]),
            lesson("d"),
        ];
        later.iter().for_each(|one| state.put_on_top(one.clone()));
        history.extend(later);
        assert_ne!(state.document(), then.document());

        let all: Vec<&Merged> = history.iter().collect();
        let wanted = still_to_revert(since(&then, &state, &all), &state, &all);
        let back = undo("back", wanted.into_iter().collect());
        state.put_on_top(back.clone());
        assert_eq!(state.document(), then.document());
        for (name, reverted) in [("a", true), ("b", false), ("c", true), ("d", true)] {
            assert_eq!(state.is_reverted(&cid(name)), reverted, "{name}");
        }
        // Said twice, there is nothing left to do.
        history.push(back);
        let all: Vec<&Merged> = history.iter().collect();
        assert!(since(&then, &state, &all).is_empty());
    }
}
