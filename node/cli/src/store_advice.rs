//! What to do about the node's store.

use std::path::Path;

use pagi_backup::{Snapshot, Snapshots};
use pagi_messages::event::rfc3339;
use pagi_store::StoreError;
use time::OffsetDateTime;

use crate::{CliError, context::program_for, render};

/// What to do about a store that does not open or has stopped working.
pub fn store_advice(error: &StoreError) -> String {
    use std::io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
    let advice = match error {
        StoreError::InUse { .. } => {
            "stop the other node that uses this directory, or choose another --data-dir"
        }
        StoreError::SchemaTooNew { .. } => {
            "start the node with the newer program; its data are left as they are"
        }
        StoreError::Damaged { path, .. } => return after_damage(path),
        _ if error.is_out_of_room() => {
            "make room on the disk, then start the node again: what was acknowledged is kept"
        }
        _ if matches!(error.refusal(), Some(PermissionDenied | ReadOnlyFilesystem)) => {
            "make the data directory and the files in it yours to write: another user, such as root, may \
             have started a node there"
        }
        _ => "see whether the disk is failing, then start the node again",
    };
    advice.to_owned()
}

/// Offers the newest good snapshot in place of the damaged store `file`, or else what is left to do.
fn after_damage(file: &Path) -> String {
    let dir = file.parent().unwrap_or(file);
    match Snapshots::of(dir).good().next() {
        Some((snapshot, _)) => offer_snapshot(dir, &snapshot),
        None => format!(
            "there is no good snapshot; {}. Without one, move {} away: the folder `keys` stays valid, so the \
             node and its twins start with the same identity, but without their names, notes, messages, \
             schedules and rules",
            offer_backup(dir),
            file.display()
        ),
    }
}

pub(crate) fn offer_snapshot(dir: &Path, snapshot: &Snapshot) -> String {
    format!(
        "`{} restore --snapshot {}` goes back to the good snapshot of {}; the present store is kept",
        program_for(dir),
        snapshot.name,
        time_and_age(snapshot.taken_at)
    )
}

/// When a snapshot or a backup was made, for a person.
pub(crate) fn time_and_age(made_at: OffsetDateTime) -> String {
    let (made_at, now) = (rfc3339(made_at), OffsetDateTime::now_utc());
    format!(
        "{} ({})",
        render::moment(&made_at, now),
        render::ago(&made_at, now)
    )
}

pub(crate) fn offer_backup(dir: &Path) -> String {
    format!(
        "`{} restore --replace FILE` restores a backup",
        program_for(dir)
    )
}

/// Checks that no restore into `dir` was interrupted.
///
/// # Errors
/// [`CliError`] if one was: the directory may hold parts of two nodes.
pub fn check_restore_finished(dir: &Path) -> Result<(), CliError> {
    if !pagi_backup::is_restore_unfinished(dir) {
        return Ok(());
    }
    Err(CliError::new(
        format!("a restore into {} was interrupted", dir.display()),
        "run the same `pagi restore` again, with --replace; nothing was deleted",
    ))
}
