//! Checks of what a node can recover from: its snapshots, and keys whose twins the store lost.

use std::path::Path;

use pagi_api::twins::Twin;
use pagi_backup::Snapshots;
use pagi_identity::{RECOVERED_AT, twin_key_files};
use pagi_messages::event::rfc3339;
use time::{Duration, OffsetDateTime, format_description::well_known::Rfc3339};

use super::Check;
use crate::{render, store_advice};

/// How long a twin that was made again from its key is reported.
const REPORTED_FOR: Duration = Duration::WEEK;

/// Checks that the node in `dir`, which has a store, can take snapshots.
pub(super) fn snapshots(dir: &Path) -> Check {
    const NAME: &str = "snapshots";
    let snapshots = Snapshots::of(dir);
    if let Err(error) = snapshots.check_room() {
        let detail = format!("no more are taken: {error}");
        return Check::warn(NAME, detail, "make room on the disk");
    }
    let all = snapshots.list();
    let detail = match all.first() {
        None => "none yet".to_owned(),
        Some(newest) => {
            let age = render::ago(&rfc3339(newest.taken_at), OffsetDateTime::now_utc());
            format!("{}, the newest taken {age}", all.len())
        }
    };
    Check::ok(NAME, detail)
}

/// Reports a twin that has a key in `dir` and is not among the `stored` ids of a stopped node.
pub(super) fn missing_twin(dir: &Path, stored: &[String]) -> Option<Check> {
    let mut keys = twin_key_files(&dir.join("keys")).into_iter();
    let (twin_id, _) = keys.find(|(twin_id, _)| !stored.contains(twin_id))?;
    let detail = format!(
        "the twin {twin_id} has a key but is in no store: the next start takes it up with the same DID, \
         without its name, notes and schedules"
    );
    Some(lost_twin(dir, &twin_id, detail))
}

/// Reports a twin of a running node that was lately made again from its key.
pub(super) fn recovered_twin(dir: &Path, twins: &[Twin]) -> Option<Check> {
    let twin = twins.iter().find(|twin| {
        let at = twin.state[RECOVERED_AT].as_str().unwrap_or_default();
        let at = OffsetDateTime::parse(at, &Rfc3339);
        at.is_ok_and(|at| OffsetDateTime::now_utc() - at < REPORTED_FOR)
    })?;
    let detail = format!(
        "the twin {} was taken up from its key alone: it has the same DID, but its earlier name, notes and \
         schedules are not in this store",
        twin.twin_id
    );
    Some(lost_twin(dir, &twin.twin_id, detail))
}

fn lost_twin(dir: &Path, twin_id: &str, detail: String) -> Check {
    let snapshots = Snapshots::of(dir);
    let from_before = snapshots.good().find(|(_, held)| {
        let mut twins = held.twins.iter();
        twins.any(|twin| twin.twin_id == twin_id && twin.state[RECOVERED_AT].is_null())
    });
    let fix = match from_before {
        Some((snapshot, _)) => store_advice::offer_snapshot(dir, &snapshot),
        None => store_advice::offer_backup(dir),
    };
    Check::warn(
        "lost twins",
        detail,
        format!("with the node stopped, {fix}"),
    )
}
